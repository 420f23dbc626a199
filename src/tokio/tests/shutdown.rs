//! The fault `stop` runs the code that a service has for it.

use elara::run::RunReport;
use elara_tokio::signal::ctrl_c;
use elara_tokio::{Cluster, HostContext, Result, claims, service};
use tokio::time::sleep;

use crate::common::{MILLISECOND, SECOND, expect_failure, run};

const STOP: &str = r#"{"at": "1s", "stop": "n1", "grace": "2s"}"#;

fn stopped(start: impl AsyncFn(HostContext) -> Result + Send + Sync + 'static) -> Cluster {
    service(start).nodes(1).set("nemesis=[]").set("duration=5s").set(format!("faults=[{STOP}]"))
}

/// Counts each tenth of a second after the signal, for as long as the process runs.
async fn count_after_signal() {
    ctrl_c().await.unwrap();
    loop {
        sleep(100 * MILLISECOND).await;
        claims::cover("tenth");
    }
}

fn tenths(run: &RunReport) -> u64 {
    assert!(!run.fails(), "{run}");
    run.coverage.get("tenth").copied().unwrap_or(0)
}

/// Its only task goes on after the signal.
fn lingering() -> Cluster {
    stopped(async |_| {
        tokio::spawn(count_after_signal());
        Ok(())
    })
}

#[test]
fn a_panic_after_the_signal_fails_the_test() {
    let cluster = stopped(async |_| {
        ctrl_c().await?;
        panic!("the drain is broken");
    });
    expect_failure(&cluster, &["the drain is broken"]);
}

#[test]
fn the_process_ends_when_its_service_returns_or_exits_and_else_after_the_grace() {
    let returns = stopped(async |_| {
        tokio::spawn(count_after_signal());
        ctrl_c().await?;
        sleep(SECOND / 4).await;
        Ok(())
    });
    assert_eq!(tenths(&run(&returns, 1)), 2);

    let exits = stopped(async |host| {
        tokio::spawn(count_after_signal());
        tokio::spawn(async move {
            _ = ctrl_c().await;
            sleep(SECOND / 3).await;
            host.exit("done");
        });
        Ok(())
    });
    assert_eq!(tenths(&run(&exits, 1)), 3);

    assert!((19..=20).contains(&tenths(&run(&lingering(), 1))));
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn the_process_ends_only_after_its_blocking_work_and_its_writes() {
    use tokio::io::AsyncWriteExt;

    async fn save_at_the_end() -> Result {
        let mut theirs = tokio::fs::File::create("theirs").await?;
        let mut ours = elara_tokio::fs::File::create("ours").await?;
        ctrl_c().await?;
        tokio::task::spawn_blocking(|| {
            std::thread::sleep(SECOND / 10);
            std::fs::write("blocking", "saved")
        });
        sleep(MILLISECOND).await;
        theirs.write_all(b"saved").await?;
        Ok(ours.write_all(b"saved").await?)
    }

    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let (started, start) = std::sync::mpsc::channel();
    let work = runtime.spawn_blocking(move || {
        started.send(()).unwrap();
        std::thread::sleep(SECOND / 10);
    });
    start.recv().unwrap();
    drop(runtime);
    assert!(work.is_finished(), "tokio waits for its blocking work");

    let cluster = stopped(async |_| {
        if !std::fs::exists("ours")? {
            return save_at_the_end().await;
        }
        for name in ["theirs", "ours", "blocking"] {
            assert_eq!(std::fs::read(name)?, b"saved", "{name}");
        }
        claims::cover("restarted");
        Ok(())
    });
    let cluster = cluster.set(r#"faults=[{"at": "1s", "stop": "n1", "restart": "1s"}]"#);
    for seed in 1..=10 {
        let run = run(&cluster, seed);
        assert!(!run.fails() && run.coverage.contains_key("restarted"), "{run}");
    }
}

#[test]
fn a_paused_process_gets_the_signal_when_it_resumes() {
    let pause = r#"{"at": "500ms", "for": "2s", "pause": "n1"}"#;
    let run = run(&lingering().set(format!("faults=[{pause}, {STOP}]")), 1);
    assert!((4..=5).contains(&tenths(&run)), "{}", tenths(&run));
}

#[test]
fn a_service_that_listens_only_to_tokio_is_told_that_its_shutdown_is_not_tested() {
    let omits_shutdown = |cluster: &Cluster| {
        let sentences = run(cluster, 1).exposure.not_tested(&[]);
        sentences.iter().any(|sentence| sentence.starts_with("shutdown code: each `stop`"))
    };
    assert!(!omits_shutdown(&stopped(async |_| Ok(ctrl_c().await?))));
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        assert!(omits_shutdown(&stopped(async |_| Ok(tokio::signal::ctrl_c().await?))));
    }
}
