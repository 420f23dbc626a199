//! LMDB, through lmdb-rkv: every commit is durable by default.
use elara::crash_test::*;
use lmdb::{Cursor, Database, Environment, Transaction, WriteFlags};

struct Store(Environment, Database);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let store = Environment::new().set_map_size(16 << 20).open(folder)?;
        Ok(store.open_db(None).map(|database| Self(store, database))?)
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        match self.0.begin_ro_txn()?.get(self.1, &key) {
            Err(lmdb::Error::NotFound) => Ok(None),
            value => Ok(Some(value?.to_vec())),
        }
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut tx = self.0.begin_rw_txn()?;
        puts.into_iter()
            .try_for_each(|(key, value)| tx.put(self.1, &key, &value, WriteFlags::empty()))?;
        deletes.into_iter().try_for_each(|key| tx.del(self.1, &key, None))?;
        Ok(tx.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let tx = self.0.begin_ro_txn()?;
        let mut cursor = tx.open_ro_cursor(self.1)?;
        cursor.iter().map(|it| Ok(it.map(|(k, v)| (k.to_vec(), v.to_vec()))?)).collect()
    }
}

#[test]
fn power_failures() {
    let workload = StoreWorkload { batches: 4, reopens_after: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload)
        .file_system(FileSystem::Posix)
        .inject_errors()
        .expect_ok();
}

#[test]
#[should_panic(expected = "MDB_INVALID")]
fn power_failures_during_the_creation() {
    let workload = StoreWorkload { batches: 1, crashes_creation: true, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
