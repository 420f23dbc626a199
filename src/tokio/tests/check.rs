//! The final check of a test, and the supervisor of a service.

use std::cell::Cell;
use std::future::pending;

use elara::run::RunReport;
use elara_tokio::{Cluster, Result, Value};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};

use crate::common::{SECOND, expect_failure, expect_violation, failure_of, run};

thread_local!(static ATTEMPTS: Cell<u32> = const { Cell::new(0) });

fn idle() -> Cluster {
    let cluster = elara_tokio::service(async |_| Ok(())).nodes(1).shares("ATTEMPTS");
    cluster.client(&["read"], async |_, _| Value::Nil).set("duration=1s").set("recovery=20s")
}

pub fn has_notice(run: &RunReport, kind: &str, reason: &str) -> bool {
    run.notices.iter().any(|notice| notice.kind == kind && notice.reason.contains(reason))
}

fn expect_pass(run: &RunReport) {
    assert!(run.violations.is_empty() && run.unknown_because.is_empty(), "{run}");
}

#[test]
fn a_check_is_repeated_until_it_succeeds() {
    let cluster = idle().set("nemesis=[]").check(async |host| {
        assert_eq!(host.name(), "auditor");
        ATTEMPTS.set(ATTEMPTS.get() + 1);
        if ATTEMPTS.get() < 4 { Err("not yet".into()) } else { Ok(()) }
    });
    let run = run(&cluster, 1);
    expect_pass(&run);
    assert!(run.coverage["check.succeeded"] > 0);
    assert!(has_notice(&run, "retried-check", "not yet"), "{:?}", run.notices);
}

#[test]
fn a_check_may_take_nearly_all_of_the_recovery() {
    let cluster = |seconds: u32| {
        let start = async move |_| {
            sleep(seconds * SECOND).await;
            let _listener = TcpListener::bind("0.0.0.0:80").await?;
            pending::<Result>().await
        };
        let check = async |_| Ok(TcpStream::connect("n1:80").await.map(drop)?);
        let cluster = elara_tokio::service(start).nodes(1).check(check);
        cluster.set("nemesis=[]").set("duration=1s").set("recovery=20s")
    };
    assert_eq!(run(&cluster(20), 1).violations, []);
    assert_eq!(run(&cluster(23), 1).violations[0].checker, "check");
}

#[test]
fn a_check_that_keeps_failing_names_the_cause_of_its_error() {
    #[derive(Debug)]
    struct Outer(std::io::Error);
    impl std::fmt::Display for Outer {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("db error")
        }
    }
    impl std::error::Error for Outer {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }

    let cluster = idle().check(async |_| Err(Outer(std::io::Error::other("no table")).into()));
    expect_violation(&cluster, "check", &["has not succeeded in", "db error: no table"]);
}

#[test]
fn a_check_that_hangs_or_panics_fails() {
    expect_violation(&idle().check(async |_| pending().await), "check", &["still running after"]);
    expect_failure(&idle().check(async |_| panic!("it differs")), &["it differs"]);
}

#[test]
fn a_check_runs_again_after_the_last_updates() {
    let client = async |_, _| {
        ATTEMPTS.set(ATTEMPTS.get() * 2);
        Value::Nil
    };
    let check = async |_| {
        ATTEMPTS.set(ATTEMPTS.get().max(1));
        if ATTEMPTS.get() == 1 { Ok(()) } else { Err("it has changed".into()) }
    };
    let cluster = elara_tokio::service(async |_| Ok(())).shares("ATTEMPTS");
    let cluster = cluster.client(&["write"], client).check(check).set("nemesis=[]");
    let run = run(&cluster.set("duration=1s"), 1);
    let mut messages = run.violations.iter().map(|found| &found.message);
    assert!(messages.any(|message| message.contains("no longer succeeds")), "{run}");
}

#[test]
fn a_cluster_has_one_check() {
    let twice = || drop(idle().check(async |_| Ok(())).check(async |_| Ok(())));
    assert!(failure_of(twice).contains("has a check already"));
}

/// A service that ends when it loses its connection to the host `db`, which crashes once.
fn dependent() -> Cluster {
    let start = async |_| {
        sleep(SECOND / 10).await;
        TcpStream::connect("db:80").await?.read_u8().await?;
        Ok(())
    };
    let database = async |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let mut streams = Vec::new();
        while let Ok(stream) = listener.accept().await {
            streams.push(stream);
        }
        Ok(())
    };
    let cluster = elara_tokio::service(start).nodes(1).host("db", database);
    let cluster = cluster.client(&["read"], async |_, _| Value::Nil).set("nemesis=[]");
    cluster.set("duration=5s").set(r#"faults=[{"at":"1s","crash":"db","restart":"2s"}]"#)
}

#[test]
fn only_a_supervised_service_may_exit() {
    assert_eq!(run(&dependent(), 1).violations[0].checker, "exit");

    let run = run(&dependent().supervised(), 1);
    assert_eq!(run.violations, [], "{run}");
    assert!(has_notice(&run, "exit", "refused"), "{:?}", run.notices);
}

#[test]
fn a_supervisor_excuses_no_crash_loop_no_panic_and_no_failed_shutdown() {
    let failing = elara_tokio::service(async |_| Result::<()>::Err("no settings".into()));
    expect_failure(&failing.supervised().set("nemesis=[]"), &["refuses to start", "no settings"]);

    let panicking = elara_tokio::service(async |_| -> Result { panic!("a bug") });
    expect_failure(&panicking.supervised(), &["a bug"]);

    let stopping = elara_tokio::service(async |_| {
        let began = Instant::now();
        elara_tokio::signal::ctrl_c().await?;
        Result::<()>::Err(format!("it cannot flush after {:?}", began.elapsed()).into())
    });
    let stop = r#"faults=[{"at":"1s","stop":"n1","restart":"1s"}]"#;
    expect_failure(&stopping.supervised().set("nemesis=[]").set(stop), &["cannot flush"]);
}
