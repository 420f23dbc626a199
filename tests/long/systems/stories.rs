//! The two stories must always work: over many seeds, each run is ok and none is vacuous, and
//! together the runs reach every coverage point that the stories are about.

use std::collections::BTreeSet;

use elara_run::report::RunVerdict;

use crate::common;

/// Enough to reach every coverage point. `elara sweep` looks at many more.
const SEEDS: u64 = 12;

fn holds(file: &str, coverage_points: &[&str]) {
    let scenario = common::load(file);
    let mut reached: BTreeSet<String> = BTreeSet::new();
    for seed in 1..=SEEDS {
        let report = common::run(&scenario, seed, &[]);
        assert!(report.verdict == RunVerdict::Ok, "{}", common::shown(file, &report));
        reached.extend(report.coverage.into_keys());
    }
    let missing: Vec<_> =
        coverage_points.iter().filter(|point| !reached.contains(**point)).collect();
    assert!(missing.is_empty(), "{file}: no run of {SEEDS} reached {missing:?}");
}

#[test]
fn the_west_waits_and_nothing_is_lost() {
    let coverage_points = ["raft.elected", "client.rejected-no-leader"];
    holds("scenarios/west-coast-partition.json", &coverage_points);
}

#[test]
fn after_a_total_power_failure_every_node_replays_its_log() {
    let coverage_points = [
        "raft.elected",
        "wal.torn-tail-cut",
        "recovery.log-behind-snapshot-replayed",
        "recovery.interrupted",
        "client.duplicate-suppressed",
    ];
    holds("scenarios/total-power-failure.json", &coverage_points);
}
