//! Published crates that reach the real machine without `std`: each gets the node's, or is refused.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use elara_tokio::{Cluster, Result, service};
use tokio::time::sleep;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SECOND: Duration = Duration::from_secs(1);

fn once(code: impl AsyncFn() -> Result + Send + Sync + 'static) -> Cluster {
    service(async |_| Ok(())).nodes(1).script("script", async move |_| code().await)
}

#[track_caller]
fn expect_failure(cluster: &Cluster, part: &str) {
    let test = AssertUnwindSafe(|| cluster.expect_ok(1..=1));
    let message: String = *catch_unwind(test).expect_err("it fails").downcast().expect("a text");
    assert!(message.contains(part) && message.contains("traced"), "{message}");
}

#[cfg(target_arch = "x86_64")]
#[test]
fn quanta_has_the_clock_of_the_node() {
    let cluster = once(async || {
        let start = quanta::Instant::now();
        sleep(60 * SECOND).await;
        assert_eq!(start.elapsed().as_millis().div_ceil(10), 6_000);
        Ok(())
    });
    cluster.set("duration=2m").expect_ok(1..=3);
}

#[test]
fn gethostname_has_the_name_of_the_node() {
    let cluster = service(async |host| {
        assert_eq!(gethostname::gethostname(), host.name());
        Ok(())
    });
    cluster.set("nemesis=[]").expect_ok(1..=1);
}

#[test]
fn an_old_rustix_and_a_global_pool_remove_no_real_file() {
    let file = tempfile::NamedTempFile::new().unwrap();

    let path = file.path().to_owned();
    let raw = once(async move || Ok(rustix::fs::unlink(&path)?));
    expect_failure(&raw, "the real system call `unlink");

    rayon_core::join(|| (), || ());
    // Its threads poll for a moment before they are idle.
    std::thread::sleep(SECOND);
    let path = file.path().to_owned();
    let pooled = once(async move || Ok(rayon_core::join(|| fs::remove_file(&path), || ()).0?));
    expect_failure(&pooled, "uses a thread that no node has started");

    assert!(file.path().exists());
}

#[test]
fn the_assertions_of_the_antithesis_sdk_are_judged() {
    let asserting = |holds: bool| {
        once(async move || {
            antithesis_sdk::assert_always!(holds, "books balance", &serde_json::json!({}));
            Ok(())
        })
    };
    asserting(true).expect_ok(1..=3);
    expect_failure(&asserting(false), r#"fails the assertion "books balance""#);
}
