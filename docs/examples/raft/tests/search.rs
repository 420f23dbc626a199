//! The search. Give it some hundred seeds in CI, and as long as you can at night.

use elara::explore::{Seeds, SweepOptions, sweep};
use elara::prelude::*;
use elara::testing::{expect_fixed, expect_ok_on, load_for};
use elara_raft::{NO_SNAPSHOT_REQUESTS, SYNCED_JOURNAL, UNIQUE_READS, cluster};

#[test]
fn raft_keeps_its_promises() {
    cluster().expect_ok(effort::seeds(200, 5_000));
}

#[test]
fn it_survives_cuts_and_power_failures() {
    let scenario = load_for(&cluster(), "scenarios/cuts-and-power.json");
    expect_ok_on(&cluster(), &scenario, 1..=10);
}

#[test]
fn old_bugs_stay_fixed() {
    expect_fixed(&cluster(), "scenarios/regressions");
}

/// The checker of the first failure among these seeds.
fn first_violation(scenario: &Scenario, seeds: u64) -> Option<String> {
    let options = SweepOptions {
        seeds: Seeds { from: 1, to: seeds },
        failures_max: 1.try_into().ok(),
        ..SweepOptions::default()
    };
    let report = sweep(&cluster(), scenario, &options).expect("the scenario is valid");
    Some(report.first_failure?.violations[0].checker.clone())
}

#[test]
fn the_search_notices_a_missing_fsync() {
    assert!(first_violation(&cluster().without(SYNCED_JOURNAL).scenario(), 50).is_some());
}

/// `findings.rs` shows this bug of raft without elara.
#[test]
fn the_search_finds_the_known_bug_with_request_snapshot() {
    let known = cluster().without(NO_SNAPSHOT_REQUESTS);
    let scenario = known.set(r#"checks={ "only": ["promises-are-kept"] }"#).scenario();
    assert_eq!(first_violation(&scenario, 3_000).as_deref(), Some("promises-are-kept"));
}

/// `findings.rs` shows this one too.
#[test]
fn the_search_finds_the_known_stale_read() {
    let known = cluster().without(UNIQUE_READS).scenario();
    assert_eq!(first_violation(&known, 1_000).as_deref(), Some("committed-log"));
}

/// These steps are written by hand. They also show that the safeguard prevents it.
#[test]
fn steps_show_the_known_stale_read() {
    let mut scenario = load_for(&cluster(), "scenarios/findings/repeated-read.json");
    assert_eq!(scenario.without, [UNIQUE_READS]);
    assert_eq!(first_violation(&scenario, 1).as_deref(), Some("committed-log"));

    scenario.without.clear();
    assert_eq!(first_violation(&scenario, 1), None);
}
