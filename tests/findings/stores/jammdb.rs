//! jammdb: every commit is durable.
use elara::crash_test::*;
struct Store(jammdb::DB);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        Ok(Self(jammdb::DB::open(folder.join("data"))?))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.tx(true)?.get_or_create_bucket("b")?.get_kv(key).map(|it| it.value().into()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let tx = self.0.tx(true)?;
        let bucket = tx.get_or_create_bucket("b")?;
        puts.into_iter().try_for_each(|(key, value)| bucket.put(key, value).map(drop))?;
        deletes.into_iter().try_for_each(|key| bucket.delete(key).map(drop))?;
        Ok(tx.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let tx = self.0.tx(true)?;
        let pairs = tx.get_or_create_bucket("b")?.kv_pairs();
        Ok(pairs.map(|it| (it.key().into(), it.value().into())).collect())
    }
}

#[test]
#[should_panic(expected = "Missing fsync of test-store/data before")]
fn power_failures() {
    CrashTest::of_store::<Store>(StoreWorkload::default()).expect_ok();
}
