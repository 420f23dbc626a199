//! Nodes in Rust that are stuck, or that diverge without being stuck, never pass.

use std::num::NonZeroU64;
use std::slice;

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara_explore::seeds::Seeds;
use elara_explore::summary::SweepReport;
use elara_explore::sweep::{SweepOptions, sweep};
use elara_scenario::ScenarioFile;
use proptest::sample::select;
use support::clusters::opaque;
use support::replicas::{self, Observer, Repair};
use support::stuck::{Store, assert_none_passes, settings};

use crate::sample::sample;

#[test]
fn no_stuck_node_passes() {
    let text = br#"{ "elara": 1, "name": "stuck", "system": { "kind": "own" },
        "cluster": { "nodes": 1 }, "network": { "delay": "1ms" } }"#;
    assert_none_passes(effort::sample_size(200, 1_000), |case| {
        let defect = case.defect;
        let system = opaque("own", move |_| Store::new(defect));
        let set = [&case.set[..], &[Store::CHECKS.to_owned()]].concat();
        let scenario =
            ScenarioFile::parse(slice::from_ref(system.description()), "stuck", text, &set)
                .unwrap()
                .scenario;
        run_on(&system, &scenario, &RunOptions::default()).unwrap()
    });
}

/// Each line has a key and its values, as for the stuck systems.
const REPLICA_SETTINGS: &str = r#"cluster.nodes 2 5
workload.clients [{"count":1}] [{"count":4}]
workload.keys 3 12
workload.think 5ms 200ms
network.loss 0.0001 0.01
recovery-heals all majority core"#;

/// A sweep of a swarm that ends at its first failure.
fn sweep_replicas(repair: Repair, observer: Observer, set: &[String], seeds: Seeds) -> SweepReport {
    let system = replicas::system(repair, observer);
    let set = [set, &["nemesis=swarm".to_owned()]].concat();
    let options =
        SweepOptions { seeds, failures_max: NonZeroU64::new(1), ..SweepOptions::default() };
    sweep(&system, &replicas::scenario(&system, &set), &options).unwrap()
}

#[test]
fn no_diverging_system_passes_a_sweep_and_its_correct_twin_does() {
    let defects =
        [Repair::Never, Repair::OnRead, Repair::SkipsKey, Repair::SkipsNode, Repair::OnlyNewest];
    let observers = [Observer::Invariant, Observer::Claims];
    let cases = (
        select(defects.to_vec()),
        select(observers.to_vec()),
        settings(REPLICA_SETTINGS),
        1..1_000_000_u64,
    );

    for (defect, observer, set, first) in sample(cases).take(effort::sample_size(40, 200)) {
        let seeds = |count| Seeds { from: first, to: first + count - 1 };
        let case = format!("{defect:?}, {observer:?}, {set:?}, from seed {first}");

        let broken = sweep_replicas(defect, observer, &set, seeds(100));
        let [cause] = &broken.causes[..] else { panic!("it passes: {case}") };
        assert_eq!(cause.example.checker, observer.checker(), "{case}");

        let twin_seeds = seeds(effort::sample_size(6, 100));
        let twin = sweep_replicas(Repair::AntiEntropy, observer, &set, twin_seeds);
        assert!(twin.as_expected(), "the twin does not pass: {case}: {twin:?}");
    }
}
