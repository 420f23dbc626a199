//! Code that needs a process of its own gets its true verdict.

use std::os::unix::process::CommandExt;
use std::sync::{OnceLock, mpsc};

use super::*;

/// Starts a service, cuts its power, and starts it again.
fn restarted(start: impl AsyncFn(HostContext) -> Result + Send + Sync + 'static) -> Cluster {
    let start = async move |host| {
        start(host).await?;
        cover("done");
        Ok(())
    };
    let script = async |sim: elara_tokio::ScriptContext| {
        sleep(SECOND / 10).await;
        sim.cut_power("n1").await.heal().await;
        sleep(SECOND / 10).await;
        Ok(())
    };
    service(start).nodes(2).script("script", script).traced().set("duration=1s")
}

#[test]
fn a_static_hides_no_lost_write() {
    static ID: OnceLock<u32> = OnceLock::new();
    let start = async |_| {
        if !fs::exists("id")? {
            fs::write("id", "7")?;
            File::open(".")?.sync_all()?;
        }
        ID.get_or_init(|| fs::read_to_string("id").unwrap().parse().expect("the file is whole"));
        Ok(())
    };
    expect_end(&restarted(start).set("disk.survival=0"), "the file is whole");
}

#[test]
fn each_process_sets_its_statics_and_its_logger_once() {
    static INDEX: OnceLock<u32> = OnceLock::new();
    let start = async |host: HostContext| {
        assert!(INDEX.set(host.index()).is_ok());
        Ok(tracing::subscriber::set_global_default(tracing::subscriber::NoSubscriber::new())?)
    };
    expect_done(&restarted(start), 3);
}

#[test]
fn blocking_work_ends_with_its_process() {
    let start = async |_| {
        tokio::task::spawn_blocking(|| mpsc::channel::<()>().1.recv_timeout(1_000 * SECOND));
        tokio::task::spawn_blocking(|| {
            for _ in 0..100 {
                if File::create("log").and_then(|log| log.sync_all()).is_err() {
                    std::process::abort();
                }
            }
        });
        Ok(())
    };
    expect_done(&restarted(start), 3);
}

#[test]
fn a_blocking_lock_across_an_await_is_a_deadlock() {
    async fn start(_: HostContext) -> Result {
        let lock = Arc::new(Mutex::new(()));
        let other = Arc::clone(&lock);
        let _guard = lock.lock();
        tokio::spawn(async move { drop(other.lock()) });
        sleep(MILLISECOND).await;
        Ok(())
    }
    expect_violation(&restarted(start), "exit", &["deadlocked", "across an `await`"]);
}

#[test]
fn a_long_wait_for_a_thread_is_none() {
    let check = async |_| {
        (0..4).for_each(|_| thread::spawn(|| thread::sleep(SECOND / 2)).join().unwrap());
        Ok(())
    };
    let pause = r#"faults=[{"at": "400ms", "for": "1s", "pause": "n1"}]"#;
    expect_done(&cluster(check).set(pause), 2);
}

#[test]
fn an_exec_ends_only_the_node() {
    let check = async |_| Err(std::process::Command::new("true").exec());
    expect_end(&cluster(check), "exited with code 0");
}

#[test]
fn a_node_has_its_own_name_and_folders_and_no_proxy() {
    let check = async |host: HostContext| {
        assert_eq!(fs::read_to_string("/proc/sys/kernel/hostname")?.trim(), host.name());
        assert!(std::env::vars().all(|(name, _)| !name.to_lowercase().ends_with("_proxy")));
        assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_none());

        let folder = temp_dir::TempDir::new()?;
        fs::write(folder.child("state"), "saved")?;
        assert_eq!(fs::read(folder.child("state"))?, b"saved");
        fs::write("/dev/null", "lost")
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn the_assertions_of_the_antithesis_sdk_are_judged() {
    let asserting = |condition: bool| {
        cluster(async move |_| {
            let assertion = serde_json::json!({ "antithesis_assert": {
                "assert_type": "always", "hit": true, "must_hit": true,
                "condition": condition, "message": "the books balance",
            }});
            let path = std::env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").unwrap();
            fs::write(path, format!("{assertion}\n"))
        })
    };
    asserting(true).expect_ok(1..=1);
    expect_violation(&asserting(false), "assertions", &["the books balance"]);
}
