//! `elara check` reads the history of every run without further options, and agrees with the run.

use std::time::Duration;

use elara_base::history::Phase;
use elara_history_check::{Assumed, CheckReport, History, Objects, read, remarks_of};
use elara_report::history::{edn, json_lines};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;

use crate::common;

/// The result for the history of a run, which is the same for both forms of the file.
pub fn checked(run: &RunReport) -> CheckReport {
    let history = &run.recording.history;
    let [first, second] = [json_lines, edn].map(|render| {
        let text = render(history, &remarks_of(run));
        match read("-", text.as_bytes(), (None, Objects::Guess), &elara_workloads::known(&[])) {
            Ok(History::Recording(recording)) => {
                let report =
                    recording.check(&recording.default_level(), &Assumed::default(), 4_000_000);
                report.unwrap_or_else(|error| panic!("{}: {error}", run.scenario))
            }
            Ok(History::Decided(report)) => *report,
            Err(error) => panic!("{}: {error}", run.scenario),
        }
    });
    assert_eq!(first, second, "{}", run.scenario);
    let invoked = history.iter().filter(|event| event.phase == Phase::Invoke);
    assert_eq!(first.operations, invoked.count() as u64, "{}", run.scenario);
    first
}

fn run(scenario: &Scenario, without: &[String], seed: u64) -> RunReport {
    let (seed, without) = (Some(seed), without.to_vec());
    let options = RunOptions { seed, without, keep_history: true, ..RunOptions::default() };
    elara_run::run(scenario, &options).expect("it runs")
}

#[test]
fn the_history_of_each_system_has_the_verdict_of_its_run() {
    let models = elara_systems::SYSTEMS.iter().map(|system| {
        let name = system.description.name;
        let mut scenario = common::load(&format!("scenarios/{name}/swarm.json"));
        scenario.duration = scenario.duration.min(Duration::from_secs(8));
        scenario.coverage.clear();
        let run = run(&scenario, &[], 1);
        assert!(run.violations.is_empty(), "{run}");
        let report = checked(&run);
        format!("{name}: {} {:?}", report.model, report.verdict)
    });
    assert_eq!(
        models.collect::<Vec<_>>(),
        [
            "raft-kv: key-value Ok",
            "paxos-kv: key-value Ok",
            "lsm-store: key-value Ok",
            // Its reads return members, and its checkers need the claims of the nodes.
            "gossip-membership: no model Unknown",
            "quorum-kv: key-value Ok",
            "consistent-core: key-value Ok",
            "partition-log: kafka Ok",
            "txn-kv: list-append Ok",
        ]
    );
}

/// With its pattern, no history is accused. Without it, a history is accused exactly if a checker
/// of histories accused the run.
#[test]
fn the_history_of_each_ablation_has_the_verdict_of_its_run() {
    let mut accused = Vec::new();
    for file in common::shipped().iter().filter(|file| file.starts_with("scenarios/patterns/")) {
        let scenario = common::load(file);
        let ablations = scenario.ablations.iter().map(|pair| &pair.off[..]);
        for without in ablations.chain([&[][..]]) {
            let run = run(&scenario, without, scenario.seed);
            let report = checked(&run);
            let checkers = [
                "linearizability",
                "bounded-staleness",
                "consistent-offsets",
                "strict-serializable",
            ];
            let is_visible = run.violations.iter().any(|found| {
                checkers.contains(&&*found.checker)
                    || (report.model == "bank" && found.checker == "snapshot-read")
            });
            assert_eq!(
                report.verdict == RunVerdict::Violation,
                is_visible,
                "{file} {without:?}: {report:?}"
            );
            accused.extend(is_visible.then_some(report.model));
        }
    }
    for model in ["key-value", "bank"] {
        assert!(accused.iter().any(|it| it == model), "{model} is not among {accused:?}");
    }
}
