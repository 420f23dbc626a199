//! nebari: a transaction on one tree; every commit is durable.
use elara::crash_test::*;
use nebari::io::fs::StdFile;
use nebari::tree::{Root, Unversioned};

struct Store(nebari::Roots<StdFile>);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        Ok(Self(nebari::Config::default_for(folder).open()?))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.tree(Unversioned::tree("t"))?.get(key)?.map(|value| value.to_vec()))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        let tx = self.0.transaction(&[Unversioned::tree("t")])?;
        let mut tree = tx.tree::<Unversioned>(0).ok_or("no tree")?;
        puts.into_iter().try_for_each(|(key, value)| tree.set(key, value).map(drop))?;
        deletes.into_iter().try_for_each(|key| tree.remove(&key).map(drop))?;
        drop(tree);
        Ok(tx.commit()?)
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        let entries = self.0.tree(Unversioned::tree("t"))?.get_range(&(..))?;
        Ok(entries.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect())
    }
}

#[test]
#[should_panic(expected = "No entries found in an existing transaction log")]
fn power_failures() {
    let workload = StoreWorkload { batches: 4, reopens_after: 2, ..Default::default() };
    CrashTest::of_store::<Store>(workload).expect_ok();
}
