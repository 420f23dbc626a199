//! cacache: a cache may forget an entry, but must return no wrong data, and must work again when
//! the entry is written again.
use elara::crash_test::{CrashTest, StoreResult};

fn run() -> StoreResult<()> {
    for n in 1..=2 {
        cacache::write_sync("cache", "key", [n; 10_000])?;
    }
    Ok(())
}

fn check(_: &[&str]) -> StoreResult<()> {
    if let Ok(value) = cacache::read_sync("cache", "key") {
        assert!(value == [1; 10_000] || value == [2; 10_000], "the value is damaged");
    }
    cacache::write_sync("cache", "key", [2; 10_000])?;
    assert!(cacache::read_sync("cache", "key")? == [2; 10_000], "the new value is lost");
    Ok(())
}

#[test]
fn power_failures() {
    CrashTest::new(run, check).expect_ok();
}
