//! The fault `stop` runs the code that a service has for it.

use elara::run::RunReport;
use elara_tokio::signal::ctrl_c;
use elara_tokio::{Cluster, HostContext, Result, claims};
use tokio::time::sleep;

use crate::common::{MILLISECOND, SECOND, expect_failure, run, service};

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

/// A process that outlasts its grace violates `exit`.
fn tenths_until_killed(run: &RunReport) -> u64 {
    assert!(run.fails() && run.violations[0].checker == "exit", "{run}");
    run.coverage["tenth"]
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

    assert!((19..=20).contains(&tenths_until_killed(&run(&lingering(), 1))));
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
fn a_service_that_does_not_listen_is_told_that_its_shutdown_is_not_tested() {
    let omits_shutdown = |cluster: &Cluster| {
        let sentences = run(cluster, 1).exposure.not_tested(&[]);
        sentences.iter().any(|sentence| sentence.starts_with("shutdown code: each `stop`"))
    };
    assert!(!omits_shutdown(&stopped(async |_| Ok(ctrl_c().await?))));
    assert!(omits_shutdown(&stopped(async |_| Ok(()))));
}

/// tokio's handler belongs to the whole program, so this runs in one of its own.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn a_service_that_listens_to_tokio_runs_until_a_fault_stops_it() {
    let test = || {
        let listener = || stopped(async |_| Ok(tokio::signal::ctrl_c().await?));
        listener().set("faults=[]").expect_ok(1..=1);
        listener().expect_ok(7..=7);
    };
    let errors = support::failure_alone(test, &[]);
    assert!(errors.contains("with seed 7, a fault stops a node gracefully"), "{errors}");
    assert!(errors.contains("use `.traced()`"), "{errors}");
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn nor_does_it_pass_if_the_test_has_installed_that_handler() {
    use tokio::signal::unix::{SignalKind, signal};

    let test = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        runtime.block_on(async { drop(signal(SignalKind::terminate())) });
        stopped(async |_| Ok(signal(SignalKind::terminate())?.recv().await.ok_or("no signal")?))
            .expect_ok(1..=1);
    };
    let errors = support::failure_alone(test, &[]);
    assert!(errors.contains("a fault stops a node gracefully"), "{errors}");
}

#[test]
fn an_error_after_the_signal_fails_the_test() {
    let cluster = stopped(async |_| {
        ctrl_c().await?;
        Ok(elara_tokio::fs::rename("no-such-file", "checkpoint").await?)
    });
    expect_failure(&cluster, &["the program of n1 ended"]);
}

/// Each of two tasks holds something that saves a file once the task is dropped.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn the_tasks_are_dropped_first_so_destructors_write_and_workers_end() {
    use std::io::Write;

    let cluster = stopped(async |_| {
        if std::fs::exists("log")? {
            assert_eq!([std::fs::read("log")?, std::fs::read("worker")?], [b"saved"; 2]);
            claims::cover("restarted");
            return Ok(());
        }

        let mut writer = std::io::BufWriter::new(std::fs::File::create("log")?);
        writer.write_all(b"saved")?;
        let (sender, mut receiver) = tokio::sync::mpsc::channel::<()>(1);
        tokio::task::spawn_blocking(move || {
            while receiver.blocking_recv().is_some() {}
            std::fs::write("worker", "saved")
        });
        tokio::spawn(async move {
            let _held = (writer, sender);
            std::future::pending::<()>().await;
        });
        Ok(ctrl_c().await?)
    });
    let cluster = cluster.set(r#"faults=[{"at": "1s", "stop": "n1", "restart": "1s"}]"#);
    for seed in 1..=5 {
        let run = run(&cluster, seed);
        assert!(!run.fails() && run.coverage.contains_key("restarted"), "{run}");
    }
}
