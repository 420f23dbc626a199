//! The two stories must always work: over many seeds, each run is ok and none is vacuous, and
//! together the runs reach every coverage point that the stories are about.

use std::collections::BTreeSet;

use elara_run::report::RunVerdict;

/// Some coverage points are rare, but each must be reached within this many seeds.
const SEEDS_MAX: u64 = 50;

/// Checks that each run of a scenario is ok, and that together they reach these coverage points.
fn assert_ok_and_covers(file: &str, coverage_points: &[&str]) {
    let scenario = support::load(file);
    let seeds_min = effort::sample_size(4, SEEDS_MAX);
    let mut missing: BTreeSet<&str> = coverage_points.iter().copied().collect();

    for seed in 1..=SEEDS_MAX {
        let report = support::run(&scenario, seed, &[]);
        assert!(report.verdict == RunVerdict::Ok, "{}", support::shown(file, &report));
        if seed == 1 {
            assert_eq!(support::run(&scenario, seed, &[]).digest, report.digest, "{file}");
        }

        missing.retain(|point| !report.coverage.contains_key(*point));
        if missing.is_empty() && seed >= seeds_min {
            return;
        }
    }
    panic!("{file}: no run of {SEEDS_MAX} reached {missing:?}");
}

#[test]
fn the_west_coast_partition_loses_nothing() {
    let coverage_points = ["raft.elected", "raft.pre-vote-refused", "client.rejected-no-leader"];
    assert_ok_and_covers("scenarios/west-coast-partition.json", &coverage_points);
}

#[test]
fn after_a_total_power_failure_every_node_replays_its_log() {
    let coverage_points = [
        "raft.elected",
        "wal.torn-tail-cut",
        "wal.unsynced-survived",
        "recovery.log-behind-snapshot-replayed",
        "recovery.interrupted",
        "client.duplicate-suppressed",
    ];
    assert_ok_and_covers("scenarios/total-power-failure.json", &coverage_points);
}

#[test]
fn without_a_majority_quorum_the_cut_loses_acknowledged_writes() {
    let scenario = support::load("scenarios/west-coast-partition.json");
    let report = support::run(&scenario, scenario.seed, &["majority-quorum".to_owned()]);
    let violated: Vec<&str> = report.violations.iter().map(|found| &*found.checker).collect();
    for checker in ["quiet-minority", "durability"] {
        assert!(violated.contains(&checker), "{violated:?}");
    }
}
