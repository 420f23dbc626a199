//! redb: every commit is durable by default.
use elara::crash_test::*;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("t");

struct Store(Database);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let mut store = Self(Database::create(folder.join("data"))?);
        store.commit(Vec::new(), Vec::new()).map(|()| store)
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.begin_read()?.open_table(TABLE)?.get(key)?.map(|it| it.value().to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let tx = self.0.begin_write()?;
        let mut table = tx.open_table(TABLE)?;
        puts.into_iter().try_for_each(|(key, value)| table.insert(&*key, &*value).map(drop))?;
        deletes.into_iter().try_for_each(|key| table.remove(&*key).map(drop))?;
        drop(table);
        Ok(tx.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let table = self.0.begin_read()?.open_table(TABLE)?;
        table.iter()?.map(|it| Ok(it.map(|(k, v)| (k.value().into(), v.value().into()))?)).collect()
    }
}

#[test]
fn power_failures() {
    let workload = StoreWorkload { batches: 4, reopens_after: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}

#[test]
#[should_panic(expected = "magic number mismatch")]
fn power_failures_during_the_creation() {
    let workload = StoreWorkload { batches: 1, crashes_creation: true, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
