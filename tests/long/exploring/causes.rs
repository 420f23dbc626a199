//! How well sweeps group failures by their causes. A pattern that is switched off is a bug whose
//! failures are known.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use elara_explore::seeds::Seeds;
use elara_explore::summary::SweepReport;
use elara_explore::sweep::{SweepOptions, sweep};
use support::book::shipped;

/// Scenarios with random faults, and patterns that break something in them.
const BUGS: &[(&str, &[&str])] = &[
    ("quorum-kv", &["version-vector", "lamport-clock"]),
    ("txn-kv", &["versioned-value", "hybrid-clock"]),
    ("lsm-store", &["sequence-numbers", "bloom-filter"]),
    ("partition-log", &["high-water-mark", "single-socket-channel"]),
    ("raft-kv", &["idempotent-receiver", "majority-quorum", "read-index"]),
];

fn sweep_without(system: &str, without: &[&str], failures_max: Option<NonZeroU64>) -> SweepReport {
    let scenario = support::load(&format!("scenarios/{system}/swarm.json"));
    let without = without.iter().map(|&off| off.to_owned()).collect();

    // Without versioned values, only one seed in 15 fails.
    let to = if system == "txn-kv" { 100 } else { 30 };
    let options = SweepOptions {
        seeds: Seeds { from: 1, to },
        without,
        failures_max,
        ..SweepOptions::default()
    };

    let system = shipped(&scenario.system);
    sweep(system, &scenario, &options).expect("it runs")
}

#[test]
fn most_failures_of_a_bug_share_a_cause_and_other_bugs_have_others() {
    let failures_max = effort::sample_size(NonZeroU64::new(3), None);
    let mut failures = 0;
    let mut outside_main_cause = 0;
    for (system, patterns) in BUGS {
        let mut causes = BTreeMap::new();
        for pattern in *patterns {
            let report = sweep_without(system, &[pattern], failures_max);
            let main = report.causes.iter().max_by_key(|cause| cause.runs);
            let main = main.unwrap_or_else(|| panic!("nothing breaks without {pattern}"));
            println!("{system} without {pattern}: {:?}", report.causes);

            failures += report.failures.len() as u64;
            outside_main_cause += report.failures.len() as u64 - main.runs;
            let other = causes.insert(main.cause.clone(), pattern);
            assert_eq!(other, None, "{pattern} has the same cause: {}", main.cause);
        }
    }

    assert!(
        outside_main_cause * 10 <= failures,
        "{outside_main_cause} of {failures} are not in the main group"
    );
}

#[test]
fn two_bugs_in_one_program_are_two_causes() {
    let report = sweep_without("raft-kv", &["majority-quorum", "idempotent-receiver"], None);
    for rule in ["at-most-once", "leader-completeness"] {
        let mut causes = report.causes.iter();
        assert!(causes.any(|cause| cause.cause == rule), "{rule}: {:#?}", report.causes);
    }
}
