//! The workloads R1 and S1 of `docs/performance.md`: whole runs of raft-kv, with checkers and
//! digest on. And the cost of explaining a failure.

use std::time::Duration;

use elara_explanation::Explanation;
use elara_report::page::{self, RunPage};
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;

/// The calm part of R1: five nodes, eight clients that ask without a pause, for this many virtual
/// seconds.
const R1: &str = r#"{
  "elara": 1, "name": "r1", "seed": 1,
  "system": { "kind": "raft-kv" },
  "cluster": { "nodes": ["n1", "n2", "n3", "n4", "n5"] },
  "network": { "delay": { "uniform": ["0.5ms", "2ms"] } },
  "disk": { "sync": { "uniform": ["0.5ms", "3ms"] } },
  "workload": {
    "clients": [{ "count": 8 }], "operations": { "write": 1, "read": 1 }, "think": "0s"
  },
  "duration": "60s"
}"#;

fn west_coast() -> &'static str {
    let found = elara::book::SCENARIOS.iter().find(|(name, _)| *name == "west-coast-partition");
    found.expect("it comes with elara").1
}

fn scenario(text: &str) -> Scenario {
    support::parse("a benchmark", text.as_bytes(), &[]).expect("a sound scenario")
}

fn run(scenario: &Scenario, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    support::book::run(scenario, &options).expect("a run")
}

/// Returns how many operations ended ok.
pub fn r1(seconds: u64) -> u64 {
    let mut scenario = scenario(R1);
    scenario.duration = Duration::from_secs(seconds);
    run(&scenario, 1).operations.ok
}

/// The West Coast story with this many seeds; returns how many were ok.
pub fn s1(seeds: u64) -> u64 {
    let scenario = scenario(west_coast());
    (1..=seeds).filter(|&seed| run(&scenario, seed).as_expected).count() as u64
}

/// The West Coast story, this many times as long.
fn stretched(times: u64) -> Scenario {
    let times = [("faults[0].at", 10), ("faults[0].for", 60), ("duration", 90)]
        .map(|(key, seconds)| format!("{key}={}s", seconds * times))
        .into_iter()
        .chain([format!("watch.from={}s", 10 * times + 2), format!("watch.to={}s", 70 * times)]);
    let changes: Vec<String> = times.collect();
    support::parse("a benchmark", west_coast().as_bytes(), &changes).expect("a sound scenario")
}

/// The run that fails, as the command line makes it if it does not expect a failure: once for the
/// verdict, and once more for the explanation. Returns its events.
pub fn failing(times: u64) -> u64 {
    let (scenario, without) = (stretched(times), vec!["majority-quorum".to_owned()]);
    let options = RunOptions { without, ..RunOptions::default() };
    assert!(
        !support::book::run(&scenario, &options).expect("a run").violations.is_empty(),
        "it fails"
    );
    let run =
        support::book::run(&scenario, &RunOptions { keep_events: true, ..options }).expect("a run");
    assert!(Explanation::of_first(&scenario, &run).is_some_and(|it| it.first_mistake().is_some()));
    run.events
}

/// The run that fails, with its explanation and its page; returns its events.
pub fn page(times: u64) -> u64 {
    let (scenario, without) = (stretched(times), vec!["majority-quorum".to_owned()]);
    let options = RunOptions { without, keep_trace: true, ..RunOptions::default() };
    let run = support::book::run(&scenario, &options).expect("a run");
    let scene = Scene::of(&run, Explanation::of_first(&scenario, &run).as_ref());
    assert!(!page::render(&RunPage { run: &run, scene: &scene, scenario: "" }).is_empty());
    run.events
}
