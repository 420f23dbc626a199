//! rusty-leveldb: `write` with `sync`, and a write buffer that is small enough to be flushed.
use elara::crash_test::*;
use rusty_leveldb::{DB, LdbIterator, Options, WriteBatch};
struct Store(DB);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        Ok(Self(DB::open(folder, Options { write_buffer_size: 16 << 10, ..Options::default() })?))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.get(key).map(|value| value.to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut changes = WriteBatch::default();
        puts.into_iter().for_each(|(key, value)| changes.put(&key, &value));
        deletes.into_iter().for_each(|key| changes.delete(&key));
        Ok(self.0.write(changes, true)?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let mut cursor = self.0.new_iter()?;
        Ok(std::iter::from_fn(|| cursor.next()).collect())
    }
}

#[test]
#[should_panic(expected = "Missing fsync of test-store/000003.log before")]
fn power_failures() {
    let workload = StoreWorkload { batches: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
