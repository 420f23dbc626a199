//! sled: a batch, then `flush`.
use elara::crash_test::*;

struct Store(sled::Db);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        Ok(Self(sled::open(folder)?))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut changes = sled::Batch::default();
        puts.into_iter().for_each(|(key, value)| changes.insert(key, value));
        deletes.into_iter().for_each(|key| changes.remove(key));
        self.0.apply_batch(changes)?;
        Ok(self.0.flush().map(drop)?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        self.0.iter().map(|entry| Ok(entry.map(|(k, v)| (k.to_vec(), v.to_vec()))?)).collect()
    }
}

#[test]
#[should_panic(expected = "Missing fsync of test-store/db before")]
fn power_failures() {
    let workload = StoreWorkload { batches: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
