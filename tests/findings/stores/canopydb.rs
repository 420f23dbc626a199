//! canopydb: commits with `sync`, through its write-ahead log.
use elara::crash_test::*;

struct Store(canopydb::Database);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let mut store = Self(canopydb::Database::new(folder)?);
        store.commit(Vec::new(), Vec::new()).map(|()| store)
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.begin_read()?.get_tree(b"t")?.ok_or("no tree")?.get(key)?.map(|it| it.to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let tx = self.0.begin_write()?;
        let mut tree = tx.get_or_create_tree(b"t")?;
        puts.into_iter().try_for_each(|(key, value)| tree.insert(&key, &value))?;
        deletes.into_iter().try_for_each(|key| tree.delete(&key).map(drop))?;
        drop(tree);
        Ok(tx.commit_with(true).map(drop)?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let tx = self.0.begin_read()?;
        let tree = tx.get_tree(b"t")?.ok_or("no tree")?;
        tree.iter()?.map(|it| Ok(it.map(|(k, v)| (k.to_vec(), v.to_vec()))?)).collect()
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
fn power_failures_during_the_creation() {
    let workload = StoreWorkload { batches: 1, crashes_creation: true, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
