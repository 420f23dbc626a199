//! The search. Give it some hundred seeds in CI, and as long as you can at night.

use elara::explore::{Seeds, SweepOptions, sweep};
use elara::testing::{expect_ok_on, load_for};
use elara_omnipaxos::{COMPLETE_SNAPSHOTS, SYNCED_JOURNAL, cluster};

#[test]
fn omnipaxos_keeps_its_promises() {
    cluster().expect_ok(effort::seeds(200, 5_000));
}

#[test]
fn it_survives_cuts_and_power_failures() {
    let scenario = load_for(&cluster(), "scenarios/cuts-and-power.json");
    expect_ok_on(&cluster(), &scenario, 1..=10);
}

/// Whether one of 50 seeds shows different logs if this safeguard is off.
fn logs_differ_without(safeguard: &str) -> bool {
    let cluster = cluster().without(safeguard).set(r#"checks={ "only": ["decided-logs-agree"] }"#);
    let options = SweepOptions {
        seeds: Seeds { from: 1, to: 50 },
        failures_max: 1.try_into().ok(),
        ..SweepOptions::default()
    };
    let report = sweep(&cluster, &cluster.scenario(), &options).expect("the scenario is valid");
    report.first_failure.is_some()
}

#[test]
fn the_search_notices_a_missing_fsync() {
    assert!(logs_differ_without(SYNCED_JOURNAL));
}

/// `findings.rs` shows this bug of omnipaxos without elara.
#[test]
fn the_search_finds_the_known_bug_with_delta_snapshots() {
    assert!(logs_differ_without(COMPLETE_SNAPSHOTS));
}
