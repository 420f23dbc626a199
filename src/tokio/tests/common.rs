//! Helpers of both test programs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use elara::run::{RunOptions, RunReport, run_on};
use elara_explore::testing::{CaseRole, ShrinkBudget, check_case};
use elara_tokio::{Cluster, HostContext, Result, ScriptContext};

pub const MILLISECOND: Duration = Duration::from_millis(1);
pub const SECOND: Duration = Duration::from_secs(1);

/// Begins a test that also runs on other platforms. On Linux it is not declared as portable, so it
/// takes the paths that most services take.
pub fn service<S: 'static>(
    start: impl AsyncFn(HostContext) -> Result<S> + Send + Sync + 'static,
) -> Cluster<S> {
    let cluster = elara_tokio::service(start);
    if elara_sandbox::is_available() { cluster } else { cluster.portable() }
}

/// Starts a service, cuts its power, and starts it again.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub fn restarted<T: 'static>(
    start: impl AsyncFn() -> Result<T> + Send + Sync + 'static,
) -> Cluster<T> {
    service(async move |_| start().await).nodes(1).script("script", async |sim| {
        tokio::time::sleep(SECOND / 10).await;
        sim.cut_power("n1").await.heal().await;
        tokio::time::sleep(SECOND / 10).await;
        Ok(())
    })
}

/// A script beside one idle node.
pub fn scripted(script: impl AsyncFn(ScriptContext) -> Result + Send + Sync + 'static) -> Cluster {
    service(async |_| Ok(())).nodes(1).script("script", script)
}

pub fn run<S: 'static, V: 'static>(cluster: &Cluster<S, V>, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, &cluster.scenario(), &options).expect("the scenario is valid")
}

/// The message with which a user's test fails.
#[track_caller]
pub fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    elara_base::node::hosted::panic_text(&*panic).to_owned()
}

/// Expects that a user's test of this cluster fails, with these parts in its message.
#[track_caller]
pub fn expect_failure<S: 'static, V: 'static>(cluster: &Cluster<S, V>, parts: &[&str]) {
    let failure = failure_of(|| cluster.expect_ok(1..=1));
    for part in parts {
        assert!(failure.contains(part), "no {part:?} in\n{failure}");
    }
}

/// The message of a user's test that finds a violation. Only the nightly build shrinks it.
#[track_caller]
pub fn violation_message<S: 'static, V: 'static>(cluster: &Cluster<S, V>) -> String {
    let mut budget = ShrinkBudget::default();
    budget.runs = effort::sample_size(0, budget.runs);
    match check_case(cluster, &cluster.scenario(), CaseRole::Later, Some(budget)) {
        Ok(run) => panic!("the test passes: {run}"),
        Err(message) => message,
    }
}

/// Expects that this checker finds the first violation, and that a user's test shows these parts.
#[track_caller]
pub fn expect_violation<S: 'static, V: 'static>(
    cluster: &Cluster<S, V>,
    checker: &str,
    parts: &[&str],
) {
    let run = run(cluster, 1);
    assert!(run.fails(), "{run}");
    assert_eq!(run.violations[0].checker, checker, "{run}");

    let message = violation_message(cluster);
    for part in parts {
        assert!(message.contains(part), "no {part:?} in\n{message}");
    }
}
