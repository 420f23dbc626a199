//! surrealkv: `Durability::Immediate`, and a memtable that is small enough to be flushed and
//! compacted.
use elara::crash_test::*;
use surrealkv::{Durability, LSMIterator, Tree, TreeBuilder};

struct Store(Tree, tokio::runtime::Runtime);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let runtime = tokio::runtime::Runtime::new()?;
        let builder = TreeBuilder::new().with_path(folder.into()).with_max_memtable_size(32 << 10);
        Ok(Self(runtime.block_on(async { builder.build() })?, runtime))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.begin()?.get(key)?)
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut tx = self.0.begin()?;
        tx.set_durability(Durability::Immediate);
        puts.into_iter().try_for_each(|(key, value)| tx.set(key, value))?;
        deletes.into_iter().try_for_each(|key| tx.delete(key))?;
        Ok(self.1.block_on(tx.commit())?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let (tx, mut entries) = (self.0.begin()?, Vec::new());
        let mut cursor = tx.range("a", "z")?;
        cursor.seek_first()?;
        while cursor.valid() {
            entries.push((cursor.key().user_key().to_vec(), cursor.value()?));
            cursor.next()?;
        }
        Ok(entries)
    }
    fn close(self) -> StoreResult<()> {
        Ok(self.1.block_on(self.0.close())?)
    }
}

#[test]
#[should_panic(expected = "batch 2 deleted key-00 and was acknowledged")]
fn power_failures() {
    let workload = StoreWorkload { batches: 3, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
