//! persy: an index; every commit is durable by default.
use elara::crash_test::*;
use persy::{ByteVec as Bytes, Config, Persy, ValueMode};

struct Store(Persy);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        Ok(Self(Persy::open_or_create_with(folder.join("data"), Config::new(), |store| {
            let mut tx = store.begin()?;
            tx.create_index::<Bytes, Bytes>("i", ValueMode::Replace)?;
            Ok(tx.commit()?)
        })?))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.one::<Bytes, Bytes>("i", &key.to_vec().into())?.map(Vec::from))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut tx = self.0.begin()?;
        puts.into_iter()
            .try_for_each(|(key, value)| tx.put::<Bytes, Bytes>("i", key.into(), value.into()))?;
        deletes.into_iter().try_for_each(|key| tx.remove::<Bytes, Bytes>("i", key.into(), None))?;
        Ok(tx.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let keys = self.0.range::<Bytes, Bytes, _>("i", ..)?;
        Ok(keys.flat_map(|(key, values)| values.map(move |it| (key.to_vec(), it.into()))).collect())
    }
}

#[test]
#[should_panic(expected = "Missing fsync of test-store/data before")]
fn power_failures() {
    let workload = StoreWorkload { batches: 4, reopens_after: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
