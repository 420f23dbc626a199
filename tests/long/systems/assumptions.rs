//! The verdict when disks lie about syncs: unknown once a power failure has lost what they had
//! reported as durable.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::FaultKind;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_simulation::world::fault::{
    ConcreteFault, DiskFault, MachineFault, ScheduledFault, Target,
};

/// The total power failure at 8 s, while the syncs of these nodes lie from 4 s to 10 s.
fn lying(nodes: &[u32]) -> Scenario {
    let mut scenario = support::load(support::POWER_FAILURE);
    let target = Target::List(nodes.iter().map(|&node| Target::Node(NodeId(node))).collect());
    let effect = DiskFault { lying_sync: Some(Probability::ALWAYS), ..DiskFault::default() };
    let at = Instant::ZERO + Duration::from_secs(4);
    let lies = ScheduledFault::new(at, MachineFault::Disk(effect).on(target));
    scenario.faults.push(lies.lasting(Some(Duration::from_secs(6))));
    scenario
}

fn runs(scenario: &Scenario) -> impl Iterator<Item = RunReport> + '_ {
    (1..=effort::sample_size(1, 5)).map(|seed| support::run(scenario, seed, &[]))
}

#[test]
fn lost_writes_on_lying_disks_are_reported_but_prove_nothing() {
    let mut runs_with_loss = 0;
    for nodes in [&[0, 1, 2, 3, 4][..], &[0, 2, 4], &[1]] {
        for report in runs(&lying(nodes)) {
            let shown = support::shown(support::POWER_FAILURE, &report);
            assert!(report.verdict == RunVerdict::Unknown && !report.as_expected, "{shown}");
            assert!(report.overview.has_broken_assumption, "{shown}");
            runs_with_loss += usize::from(!report.violations.is_empty());
        }
    }
    assert!(runs_with_loss > 0, "a violation is reported where writes were lost");
}

/// A store on one machine whose disk lies, and then loses power.
const LYING: &str = r#"{ "elara": 1, "name": "lying", "system": { "kind": "lsm-store" },
  "cluster": { "nodes": 1 },
  "workload": {
    "clients": [{ "count": 3 }], "operations": { "write": 1, "read": 2 }, "keys": 20,
    "think": "50ms"
  },
  "network": { "delay": "1ms" }, "disk": { "sync": "1ms", "survival": 0 }, "duration": "6s",
  "faults": [{ "at": "2s", "disk": { "nodes": "all", "lying-sync": 1.0 }, "for": "1s" },
             { "at": "2.5s", "power-failure": "all", "restart": "1s" }] }"#;

/// No promise to clients holds on disks that lie. A weaker level must not report a conclusive
/// violation where a stronger one does not.
#[test]
fn no_consistency_level_blames_a_system_whose_disks_lied() {
    let levels =
        ["linearizability", "sequential-consistency", "causal-consistency", "session-guarantees"];
    let mut runs_with_loss = 0;
    for (level, seed) in levels.into_iter().flat_map(|level| (1..=5).map(move |seed| (level, seed)))
    {
        let mut scenario = support::parse("lying", LYING.as_bytes(), &[]).expect("it is valid");
        scenario.checks = Checks::Only(vec![level.to_owned()]);
        let report = support::run(&scenario, seed, &[]);
        assert_eq!(report.verdict, RunVerdict::Unknown, "{}", support::shown(level, &report));
        runs_with_loss += usize::from(!report.violations.is_empty());
    }
    assert!(runs_with_loss > 1, "the lost writes are reported all the same");
}

/// The other node that has a write is cut off. So a node that is unaware of its loss elects a
/// leader without the write.
#[test]
fn one_disk_that_lies_is_enough_to_lose_writes_but_proves_nothing() {
    let mut scenario = support::parse("one-lying-disk", ONE_LYING_DISK.as_bytes(), &[]).unwrap();
    let report = support::run(&scenario, 1, &[]);
    let shown = support::shown("one-lying-disk", &report);
    assert_eq!(report.verdict, RunVerdict::Unknown, "{shown}");
    assert!(report.violations.iter().any(|found| found.checker == "durability"), "{shown}");
    assert!(
        report.unknown_because[0].contains("when power failed at n1, its disk lost"),
        "{shown}"
    );

    scenario.faults.remove(0);
    let report = support::run(&scenario, 1, &[]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{}", support::shown("an honest disk", &report));
}

const ONE_LYING_DISK: &str = r#"{ "elara": 1, "name": "one-lying-disk",
  "system": { "kind": "raft-kv" },
  "cluster": { "nodes": 3 },
  "workload": { "clients": [{ "count": 3 }], "operations": { "write": 1 },
  "keys": 5, "think": "10ms" }, "network": { "delay": "1ms" },
  "disk": { "sync": "1ms", "survival": 0 },
  "duration": "9s",
  "faults": [{ "at": "2s", "disk": { "nodes": "n1", "lying-sync": 1.0 }, "for": "4s" },
             { "at": "2.5s", "partition": [["n1", "n2"], ["n3"]], "for": "2.5s" },
             { "at": "5s", "power-failure": "n1", "restart": "500ms" },
             { "at": "5s", "power-failure": "n2", "restart": "3s" }] }"#;

/// A node notices that its disk is empty, so an earlier lie does not matter.
#[test]
fn a_lying_disk_may_be_replaced() {
    let mut scenario = lying(&[1]);
    let wipe = ConcreteFault::Wipe { target: Target::Node(NodeId(1)), restart: None };
    scenario.faults.retain(|scheduled| scheduled.fault.kind() == FaultKind::Disk);
    scenario.faults.push(ScheduledFault::new(Instant::ZERO + Duration::from_secs(6), wipe));
    for report in runs(&scenario) {
        assert_eq!(report.verdict, RunVerdict::Ok, "{}", support::shown("replaced", &report));
    }
}

/// Only a power failure shows what a disk did not write.
#[test]
fn lying_disks_are_harmless_while_the_power_is_on() {
    let mut scenario = lying(&[0, 1, 2, 3, 4]);
    scenario.faults.retain(|scheduled| scheduled.fault.kind() == FaultKind::Disk);
    for report in runs(&scenario) {
        assert_eq!(report.verdict, RunVerdict::Ok, "{}", support::shown("lying", &report));
    }
}

/// No node leads after the power failure, so the final reads get no answer. Such a run is not ok,
/// even if its only checker finds nothing.
#[test]
fn failed_final_reads_make_the_run_unknown() {
    let mut scenario = support::load(support::POWER_FAILURE);
    scenario.checks = Checks::Only(vec!["linearizability".to_owned()]);
    let report = support::run(&scenario, 1, &["heartbeat".to_owned()]);

    let shown = support::shown(support::POWER_FAILURE, &report);
    assert!(report.verdict == RunVerdict::Unknown && report.violations.is_empty(), "{shown}");
    assert!(
        report.unknown_because.iter().any(|why| why.contains("final reads never succeeded")),
        "{shown}"
    );
}
