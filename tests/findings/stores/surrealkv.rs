//! surrealkv with `Durability::Immediate`. Each `close` writes a table, and four are compacted.
use elara::crash_test::{CrashTest, StoreResult};

/// Checks the keys before `acknowledged`, and writes further ones up to `end`.
async fn work(acknowledged: u8, end: u8) -> StoreResult<()> {
    let tree = surrealkv::TreeBuilder::new().with_path("db".into()).build()?;
    for key in 0..acknowledged {
        assert!(tree.begin()?.get(vec![key])? == Some(vec![key; 100]), "key {key} is lost");
    }
    for key in acknowledged..end {
        let mut tx = tree.begin()?;
        tx.set_durability(surrealkv::Durability::Immediate);
        tx.set(vec![key], vec![key; 100])?;
        tx.commit().await.map(|()| println!("committed key {key}"))?;
    }
    Ok(tree.close().await?)
}

#[test]
#[should_panic(expected = "Missing fsync of db/sstables/00000000000000000005.sst before")]
fn power_failures() {
    let work = |from, end| tokio::runtime::Runtime::new()?.block_on(work(from, end));
    CrashTest::new(|| work(4, 5), |printed| work(4 + printed.len() as u8, 0))
        .setup(|| (0..4).try_for_each(|key| work(key, key + 1)))
        .expect_ok();
}
