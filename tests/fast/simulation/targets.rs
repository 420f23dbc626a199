//! Random targets choose nodes that their fault can hit, and a sweep tolerates a rare miss.

use elara::prelude::*;
use elara_explore::sweep::{SweepOptions, sweep};
use elara_run::options::RunOptions;
use elara_run::run_on;
use serde_json::{Value as Json, json};
use support::clusters::with_state;

#[derive(Debug)]
struct Idle;

impl Node for Idle {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}
}

fn system() -> impl System {
    with_state("own", |_| Idle).always("anything", |_| true)
}

fn scenario(nodes: u32, faults: &Json) -> Scenario {
    let text = json!({
        "elara": 1, "name": "targets", "system": { "kind": "own" },
        "cluster": { "nodes": nodes }, "faults": faults, "duration": "1s",
    });
    support::parse("targets.json", text.to_string().as_bytes(), &[]).unwrap()
}

/// For each of 12 runs of three nodes, the nodes that the last fault affected.
fn affected_nodes(faults: &Json) -> Vec<Vec<NodeId>> {
    let scenario = scenario(3, faults);
    let runs = (1..=12).map(|seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(&system(), &scenario, &options).unwrap()
    });
    runs.map(|run| run.overview.faults.last().unwrap().nodes.clone()).collect()
}

#[test]
fn a_random_target_chooses_a_node_that_the_fault_can_hit() {
    for (first, nodes, second) in [
        ("crash", &["n1", "n2"][..], "crash"),
        ("crash", &["n1", "n2"], "stop"),
        ("crash", &["n1", "n2"], "pause"),
        ("pause", &["n1", "n2"], "pause"),
        ("power-failure", &["n1", "n2"], "power-failure"),
        ("crash", &["n3"], "restart"),
    ] {
        for target in ["any", "minority"] {
            let faults = json!([{ "at": "0.1s", first: nodes }, { "at": "0.5s", second: target }]);
            assert!(affected_nodes(&faults).iter().all(|nodes| *nodes == [NodeId(2)]), "{faults}");
        }
    }
}

#[test]
fn the_ends_of_a_random_link_differ() {
    for (from, to) in [("any", "any"), ("any", "n1"), ("n1", "any")] {
        let faults = json!([{ "at": "0.1s", "link": { "from": from, "to": to, "loss": 1 } }]);
        assert!(affected_nodes(&faults).iter().all(|nodes| nodes.len() == 2), "{faults}");
    }
}

#[test]
fn a_sweep_passes_if_a_fault_misses_in_a_minority_of_the_runs() {
    // Of nine nodes, n1 is down already in 11 %, 78 % and 100 % of the runs.
    for (first, passes) in [("any", true), ("most", false), ("all", false)] {
        let faults = json!([{ "at": "0.1s", "crash": first }, { "at": "0.5s", "crash": "n1" }]);
        let report = sweep(&system(), &scenario(9, &faults), &SweepOptions::default()).unwrap();
        assert!(report.unknown > 0, "{first}");
        assert_eq!(report.as_expected(), passes, "{first}: {:?}", report.unknown_because);
    }
}
