//! A service that keeps state in a static is refused, and no other code's statics are held against
//! it. `tests/fast/simulation/statics.rs` has the cases that need no service.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, LazyLock, Mutex, OnceLock};

use elara_tokio::{Cluster, Result, service};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::common::{MILLISECOND, SECOND, expect_failure, failure_of, scripted};

/// Starts a service, cuts its power, and starts it again.
fn restarted(start: impl AsyncFn() -> Result + Send + Sync + 'static) -> Cluster {
    service(async move |_| start().await).nodes(1).script("script", async |sim| {
        sleep(100 * MILLISECOND).await;
        sim.cut_power("n1").await.heal().await;
        sleep(100 * MILLISECOND).await;
        Ok(())
    })
}

/// Expects an error that names this static and both remedies.
#[track_caller]
fn expect_refused(cluster: &Cluster, name: &str) {
    expect_failure(cluster, &[&format!("::{name}`."), "`.traced()`", &format!("::{name}\")")]);
}

#[test]
fn a_cache_cannot_hide_a_lost_write() {
    static CACHE: Mutex<Option<u8>> = Mutex::new(None);
    let serve = async |_| -> Result {
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let value = stream.read_u8().await?;
            if value != 0 {
                fs::write("value", [value])?;
                *CACHE.lock().unwrap() = Some(value);
            }
            let cached = *CACHE.lock().unwrap();
            stream.write_u8(cached.or_else(|| fs::read("value").ok()?.pop()).unwrap_or(0)).await?;
        }
    };
    let cluster = service(serve).nodes(1).script("client", async |sim| {
        for value in [7, 0] {
            sleep(SECOND).await;
            let mut stream = TcpStream::connect("n1:7000").await?;
            stream.write_u8(value).await?;
            assert_eq!(stream.read_u8().await?, 7, "the value is lost");
            sim.cut_power("n1").await.heal().await;
        }
        Ok(())
    });

    let expected = "\
        cannot run async: the nodes initialise or change the static \
        `async::statics::a_cache_cannot_hide_a_lost_write::CACHE`. All nodes and runs share a \
        static or a thread-local, and no crash resets it, so it can hide a bug or fake one. To \
        fix that, keep the state in the node, or give each node a process of its own with \
        `.traced()`. If that state is harmless, as a metric or a lazy constant is, add this line \
        to the cluster:\n    \
        .shares(\"async::statics::a_cache_cannot_hide_a_lost_write::CACHE\")";
    assert_eq!(failure_of(|| cluster.expect_ok(1..=20)), expected);
}

#[test]
fn an_id_that_is_read_once_cannot_hide_an_empty_file() {
    static ID: OnceLock<u32> = OnceLock::new();
    let cluster = restarted(async || {
        if !fs::exists("id")? {
            fs::write("id", "7")?;
            fs::File::open(".")?.sync_all()?;
        }
        ID.get_or_init(|| fs::read_to_string("id").unwrap().parse().expect("the file is whole"));
        Ok(())
    });
    expect_refused(&cluster, "ID");
}

#[test]
fn a_violation_that_a_static_has_faked_is_not_reported() {
    static INDEX: OnceLock<u32> = OnceLock::new();
    let cluster = service(async |host| {
        assert_eq!(*INDEX.get_or_init(|| host.index()), host.index(), "another node's index");
        Ok(())
    });
    let failure = failure_of(|| cluster.set("duration=1s").expect_ok(1..=2));
    assert!(failure.contains("::INDEX`.") && !failure.contains("another node's"), "{failure}");
}

#[test]
fn a_lazy_random_id_is_refused() {
    static ID: LazyLock<u64> = LazyLock::new(|| fastrand::u64(..));
    expect_refused(&restarted(async || Ok(_ = LazyLock::force(&ID))), "ID");
}

#[test]
fn a_lazy_static_in_blocking_work_is_refused() {
    static SETTINGS: OnceLock<bool> = OnceLock::new();
    let load = || _ = SETTINGS.get_or_init(|| fs::read("settings").is_ok());
    expect_refused(&restarted(async move || Ok(spawn_blocking(load).await?)), "SETTINGS");
}

#[test]
fn a_thread_local_is_refused_unless_its_thread_ends_with_the_node() {
    thread_local!(static STARTS: Cell<u8> = const { Cell::new(0) });
    let count = || STARTS.replace(STARTS.get() + 1);
    expect_refused(&restarted(async move || Ok(_ = count())), "STARTS");
    restarted(async move || Ok(_ = spawn_blocking(count).await?)).expect_ok(1..=2);
}

/// The lock is free again at the end of each run, but it has kept the nodes from racing.
#[test]
fn a_lock_that_changes_back_is_refused() {
    static HOLDERS: AtomicU8 = AtomicU8::new(0);
    let cluster = service(async |_| {
        while HOLDERS.swap(1, Ordering::Relaxed) == 1 {
            sleep(100 * MILLISECOND).await;
        }
        sleep(100 * MILLISECOND).await;
        HOLDERS.store(0, Ordering::Relaxed);
        Ok(())
    });
    let wait = async |_| {
        sleep(SECOND).await;
        Ok(())
    };
    expect_refused(&cluster.script("script", wait), "HOLDERS");
}

#[test]
fn state_behind_a_pointer_that_the_test_has_set_is_refused() {
    static SEEN: OnceLock<Arc<Mutex<BTreeMap<u8, u8>>>> = OnceLock::new();
    SEEN.get_or_init(Arc::default);
    let cluster = restarted(async || Ok(_ = SEEN.get().unwrap().lock().unwrap().insert(1, 1)));
    expect_refused(&cluster, "SEEN");
}

#[test]
fn the_statics_of_tracing_and_of_task_locals_need_no_declaration() {
    tokio::task_local!(static REQUEST: u32);
    let cluster = scripted(async |_| {
        let _span = tracing::info_span!("request").entered();
        let handle = async {
            sleep(MILLISECOND).await;
            tracing::info!("handled");
        };
        REQUEST.scope(1, handle).await;
        Ok(())
    });
    cluster.expect_ok(1..=2);
}
