//! surrealkv: `Durability::Immediate`, and a memtable that is small enough to be compacted.
use elara::crash_test::{CrashTest, StoreResult};
use surrealkv::{Durability, TreeBuilder};

/// Checks the keys that were acknowledged, and writes further ones up to `end`.
async fn work(acknowledged: u8, end: u8) -> StoreResult<()> {
    let tree = TreeBuilder::new().with_path("db".into()).with_max_memtable_size(1 << 14).build()?;
    for key in 0..acknowledged {
        assert!(tree.begin()?.get(vec![key])? == Some(vec![key; 9000]), "key {key} is lost");
    }
    for key in acknowledged..end {
        let mut tx = tree.begin()?;
        tx.set_durability(Durability::Immediate);
        tx.set(vec![key], vec![key; 9000])?;
        tx.commit().await.map(|()| println!("committed key {key}"))?;
    }
    Ok(tree.close().await?)
}

#[test]
fn power_failures() {
    let work =
        |acknowledged, end| tokio::runtime::Runtime::new()?.block_on(work(acknowledged, end));
    CrashTest::new(|| work(0, 7), |printed| work(printed.len() as u8, 0)).expect_ok();
}
