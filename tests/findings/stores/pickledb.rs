//! pickledb: it dumps all keys after each change, "in a crash-safe manner". Durability is not
//! demanded here.
use elara::crash_test::*;
use pickledb::{PickleDb, PickleDbDumpPolicy::AutoDump};

struct Store(PickleDb);

impl KeyValueStore for Store {
    fn open(folder: &std::path::Path) -> StoreResult<Self> {
        let path = folder.join("data");
        let create = || PickleDb::new_json(&path, AutoDump);
        Ok(Self(if path.exists() { PickleDb::load_json(&path, AutoDump)? } else { create() }))
    }
    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        Ok(self.0.get(str::from_utf8(key)?))
    }
    fn commit(&mut self, puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        for (key, value) in puts {
            self.0.set(str::from_utf8(&key)?, &value)?;
        }
        for key in deletes {
            self.0.rem(str::from_utf8(&key)?)?;
        }
        Ok(())
    }
    fn scan(&mut self) -> StoreResult<StoreEntries> {
        self.0
            .iter()
            .map(|it| Ok((it.get_key().into(), it.get_value().ok_or("no value")?)))
            .collect()
    }
}

#[test]
#[should_panic(expected = "before that rename")]
fn power_failures() {
    let sizes = StoreWorkload { batches: 3, batch_size: 1, ..Default::default() };
    CrashTest::of_store::<Store>(StoreWorkload { is_durable: false, ..sizes }).expect_ok();
}
