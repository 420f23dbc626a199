//! fjall: batches with `PersistMode::SyncAll`, and a memtable that is small enough to be flushed.
use elara::crash_test::*;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};

struct Store(Keyspace, Database);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let store = Database::builder(folder).open()?;
        let options = || KeyspaceCreateOptions::default().max_memtable_size(16 << 10);
        Ok(Self(store.keyspace("k", options)?, store))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut changes = self.1.batch().durability(Some(PersistMode::SyncAll));
        puts.into_iter().for_each(|(key, value)| changes.insert(&self.0, key, value));
        deletes.into_iter().for_each(|key| changes.remove(&self.0, key));
        Ok(changes.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        self.0
            .iter()
            .map(|it| Ok(it.into_inner().map(|(k, v)| (k.to_vec(), v.to_vec()))?))
            .collect()
    }
}

#[test]
#[should_panic(expected = "ChecksumMismatch")]
fn power_failures() {
    let workload = StoreWorkload { batches: 4, reopens_after: 3, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}

#[test]
#[should_panic(expected = "AlreadyExists")]
fn power_failures_during_the_creation() {
    let workload = StoreWorkload { batches: 1, crashes_creation: true, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
