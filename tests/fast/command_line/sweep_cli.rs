//! `elara sweep` from outside, with few runs. `tests/long/command_line/sweep_cli.rs` has the rest.

use serde_json::Value;
use support::folder::{SPLIT, TestFolder};
use support::program::out;

#[test]
fn metrics_are_shown_unless_they_would_measure_the_faults_of_a_swarm() {
    let place = TestFolder::new();
    let shows_metrics = |options: &str| {
        let sweep = format!("sweep calm.json --seeds 1 --set duration=1s {options}");
        out(&place.elara(sweep.trim_end())).contains("\nMetrics ")
    };

    assert!(shows_metrics("--set nemesis=[]"));
    assert!(!shows_metrics("--set nemesis=swarm"));
    assert!(shows_metrics("--set nemesis=swarm -v"));
}

#[test]
fn a_sweep_without_a_swarm_names_no_search() {
    let sweep = "sweep calm.json --seeds 1 --set duration=1s --set nemesis=[]";
    let report = out(&TestFolder::new().elara(sweep));
    assert!(report.contains("\nFaults ") && !report.contains("Searches"), "{report}");
}

#[test]
fn bad_usage_is_reported_before_anything_runs() {
    let place = TestFolder::new();
    place.refused("sweep calm.json --seeds 9..3", "the range is empty");
    place.refused("sweep calm.json --shard 5/4", "1/4 to 4/4");
    place.refused("sweep calm.json --shard auto", "write --shard I/N");
    place.refused("sweep calm.json --jobs 0", "from 1 to");
    place.refused("sweep calm.json --for 10", "with a unit");
    place.refused("sweep calm.json --out no/such/folder.json", "cannot write no/such/folder.json");
    place.refused("sweep calm.json --keep split.json", "cannot make the folder split.json");
    place.refused("sweep calm.json calm.json --keep found", "two have the same");
    place.refused("merge nothing.json", "cannot read nothing.json");

    let mut kubernetes = place.command("sweep calm.json --seeds 2 --shard auto/2 --format json");
    let output = kubernetes.env("JOB_COMPLETION_INDEX", "1").output().expect("the program runs");
    let document: Value = serde_json::from_slice(&output.stdout).expect("a document");
    assert_eq!(document["shard"], serde_json::json!({ "index": 2, "of": 2 }));
}

#[test]
fn a_scenario_that_cannot_run_is_refused_before_the_first_sweep() {
    let place = TestFolder::new();
    let watched = r#"{ "kind": "raft-kv" }, "checks": { "only": ["stability"] }"#;
    place.write("blind.json", &SPLIT.replace(r#"{ "kind": "raft-kv" }"#, watched));

    // The first sweep would not end by itself.
    place.refused("sweep calm.json blind.json --seeds 1..1000000000", "cannot run blind.json");
}
