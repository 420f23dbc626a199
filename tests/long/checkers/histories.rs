//! `elara check` reads the history of every run without further options, and agrees with the run.

use std::time::Duration;

use elara_base::history::Phase;
use elara_history_check::{Assumed, CheckReport, History, Objects, read, remarks_of};
use elara_report::history::{edn, json_lines};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::{Scenario, ScenarioFile};

/// A format of history files.
#[derive(Clone, Copy, Debug)]
enum Format {
    JsonLines,
    Edn,
}

const FORMATS: [Format; 2] = [Format::JsonLines, Format::Edn];

fn checked_as(format: Format, run: &RunReport) -> CheckReport {
    let history = &run.recording.history;
    let text = match format {
        Format::JsonLines => json_lines(history, &remarks_of(run)),
        Format::Edn => edn(history, &remarks_of(run)),
    };

    let known = elara_workloads::known(&[]);
    let report = match read("-", text.as_bytes(), (None, Objects::Guess), &known) {
        Ok(History::Recording(recording)) => {
            let report =
                recording.check(&recording.default_level(), &Assumed::default(), 4_000_000);
            report.unwrap_or_else(|error| panic!("{} as {format:?}: {error}", run.scenario))
        }
        Ok(History::Decided(report)) => *report,
        Err(error) => panic!("{} as {format:?}: {error}", run.scenario),
    };

    let invoked = history.iter().filter(|event| event.phase == Phase::Invoke);
    assert_eq!(report.operations, invoked.count() as u64, "{} as {format:?}", run.scenario);
    report
}

/// The result for the history of a run, which is the same in both formats.
pub fn checked(run: &RunReport) -> CheckReport {
    let [first, second] = FORMATS.map(|format| checked_as(format, run));
    assert_eq!(first, second, "{}", run.scenario);
    first
}

fn run(scenario: &Scenario, without: &[String], seed: u64) -> RunReport {
    let seed = Some(seed);
    let without = without.to_vec();
    let options = RunOptions { seed, without, keep_history: true, ..RunOptions::default() };
    support::book::run(scenario, &options).expect("it runs")
}

#[test]
fn the_history_of_each_system_has_the_verdict_of_its_run() {
    let models = elara_systems::SYSTEMS.iter().map(|system| {
        let name = system.description.name;
        let mut scenario = support::load(&format!("scenarios/{name}/swarm.json"));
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

/// Checks that a history has a violation exactly if a history checker found one in the run. It runs
/// the scenario of each pattern without each list of `patterns_off`. Returns the violated models.
fn violated_models(patterns_off: impl Fn(&ScenarioFile) -> Vec<Vec<String>>) -> Vec<String> {
    let checkers =
        ["linearizability", "bounded-staleness", "consistent-offsets", "strict-serializable"];
    // Parsing takes most of the time, so by default the formats take turns.
    let reads_both_formats = effort::sample_size(false, true);
    let files =
        support::shipped().into_iter().filter(|file| file.starts_with("scenarios/patterns/"));

    let mut violated = Vec::new();
    for (file, &format) in files.zip(FORMATS.iter().cycle()) {
        let content = support::load_file(&file);
        let scenario = content.scenario.clone();
        for without in patterns_off(&content) {
            let run = run(&scenario, &without, scenario.seed);
            let report = if reads_both_formats { checked(&run) } else { checked_as(format, &run) };
            let is_visible = run.violations.iter().any(|found| {
                checkers.contains(&&*found.checker)
                    || (report.model == "bank" && found.checker == "snapshot-read")
            });
            assert_eq!(
                report.verdict == RunVerdict::Violation,
                is_visible,
                "{file} {without:?}: {report:?}"
            );
            if is_visible {
                violated.push(report.model);
            }
        }
    }
    violated
}

#[test]
fn with_its_pattern_no_history_has_a_violation() {
    assert_eq!(violated_models(|_| vec![Vec::new()]), [""; 0]);
}

#[test]
fn the_history_of_each_ablation_has_the_verdict_of_its_run() {
    let violated = violated_models(|file| {
        file.annotations.ablations.iter().map(|pair| pair.off.clone()).collect()
    });
    for model in ["key-value", "bank"] {
        assert!(violated.iter().any(|name| name == model), "{model} is not among {violated:?}");
    }
}
