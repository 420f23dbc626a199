//! An explanation has the operations of its proof and no others, and blames only a loss that
//! matters.

use elara_base::trace::Fact;
use elara_explanation::{Explanation, ExplanationStep};
use elara_explore::diagnosis::{Effort, add_diagnosis};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use support::proof;

/// A failing run of the swarm of a system, and its explanation.
fn failure(
    system: &str,
    off: &str,
    seed: u64,
    settings: &[&str],
) -> (Scenario, RunReport, Explanation) {
    let file = format!("scenarios/{system}/swarm.json");
    let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
    let text = std::fs::read(&file).expect("it is shipped");
    let scenario = support::parse(&file, &text, &settings).expect("it is valid");

    let seed = Some(seed);
    let without = vec![off.to_owned()];
    let options = RunOptions { seed, without, keep_events: true, ..RunOptions::default() };
    let run = support::book::run(&scenario, &options).expect("it runs");
    let explanation = Explanation::of_first(&scenario, &run).expect("it fails");
    (scenario, run, explanation)
}

#[test]
fn the_write_and_the_deletion_prove_that_a_value_has_come_back() {
    let (scenario, run, mut explanation) = failure("lsm-store", "tombstone-retention", 3, &[]);
    let function = |step: &ExplanationStep| match &run.recording.event(*step.events.first()?)?.fact
    {
        Fact::History(event) => Some(event.operation.function.to_string()),
        _ => None,
    };

    explanation.steps.retain(|step| function(step).is_some());
    let functions: Vec<String> = explanation.steps.iter().filter_map(function).collect();
    assert_eq!(functions, ["write", "delete", "read"]);
    assert_eq!(proof::problem(&scenario, &run, &explanation), None);

    for position in 0..explanation.steps.len() {
        let mut shorter = explanation.clone();
        shorter.steps.remove(position);
        assert!(proof::problem(&scenario, &run, &shorter).is_some(), "each one is needed");
    }
}

/// Each of these runs passes if its power failures lose nothing.
#[test]
fn a_loss_that_only_changes_the_timing_is_not_blamed() {
    let settings = ["duration=4s", r#"nemesis={"swarm":["power-failure"]}"#];
    for (system, off, seed, is_blamed) in [
        ("paxos-kv", "adopt", 2, false),
        ("raft-kv", "idempotent-receiver", 2, false),
        ("paxos-kv", "write-ahead-log", 3, true),
    ] {
        let (scenario, run, mut explanation) = failure(system, off, seed, &settings);
        let system = support::book::shipped(&scenario.system);
        add_diagnosis(system, &scenario, &run, &mut explanation, Effort::Brief, &|| false)
            .expect("it can be run");

        let text = explanation.lines().join("\n");
        assert_eq!(!explanation.experiments.is_empty(), is_blamed, "{text}");
        assert!(!text.contains("journal of ext4"), "{text}");
    }
}
