//! Tests of async services, through the public API.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "services use clocks, hash maps and threads"
)]

mod conformance;
// Elsewhere, `SystemTime` is the real time.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod every_fault;
mod faults;
mod races;
mod scripts;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod sandbox;
#[allow(dead_code, reason = "the tests of programs use the rest")]
#[path = "../../../tests/common/stuck.rs"]
mod stuck;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod traced;
mod verdicts;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use elara::run::{RunOptions, RunReport, run_on};
use elara_tokio::{Cluster, Result, ScriptContext, service};

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// A script beside one idle node.
fn scripted(script: impl AsyncFn(ScriptContext) -> Result + Send + Sync + 'static) -> Cluster {
    service(async |_| Ok(())).nodes(1).script("script", script)
}

fn run<S: 'static>(cluster: &Cluster<S>, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, &cluster.scenario(), &options).expect("the scenario is valid")
}

/// The message with which a user's test fails.
#[track_caller]
fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    elara_base::node::hosted::panic_text(&*panic).to_owned()
}

/// Expects that a user's test of this cluster fails, with these parts in its message.
#[track_caller]
fn expect_failure<S: 'static>(cluster: &Cluster<S>, parts: &[&str]) {
    let failure = failure_of(|| cluster.expect_ok(1..=1));
    for part in parts {
        assert!(failure.contains(part), "no {part:?} in\n{failure}");
    }
}
