//! A story has the operations of its proof and no others, and blames only a loss that matters.

use elara_explore::diagnosis::{DiagnosisEffort, add_diagnosis};
use elara_run::options::RunOptions;
use elara_run::report::{Fact, RunReport};
use elara_scenario::Scenario;
use elara_story::{Story, StoryStep};

use crate::common::proof;

/// A failing run of the swarm of a system, and its story.
fn failure(system: &str, off: &str, seed: u64, settings: &[&str]) -> (Scenario, RunReport, Story) {
    let file = format!("scenarios/{system}/swarm.json");
    let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
    let text = std::fs::read(&file).expect("it is shipped");
    let scenario = Scenario::parse(&file, &text, &settings).expect("it is valid");
    let (seed, without) = (Some(seed), vec![off.to_owned()]);
    let options = RunOptions { seed, without, keep_events: true, ..RunOptions::default() };
    let run = elara_run::run(&scenario, &options).expect("it runs");
    let story = Story::of_first(&scenario, &run).expect("it fails");
    (scenario, run, story)
}

#[test]
fn the_write_and_the_deletion_prove_that_a_value_has_come_back() {
    let (scenario, run, mut story) = failure("lsm-store", "tombstone-retention", 1, &[]);
    let function = |step: &StoryStep| match &run.recording.event(*step.events.first()?)?.fact {
        Fact::History(it) => Some(it.operation.function.to_string()),
        _ => None,
    };
    story.steps.retain(|step| function(step).is_some());
    let functions: Vec<String> = story.steps.iter().filter_map(function).collect();
    assert_eq!(functions, ["write", "delete", "read"]);
    assert_eq!(proof::problem(&scenario, &run, &story), None);
    for position in 0..story.steps.len() {
        let mut shorter = story.clone();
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
        let (scenario, run, mut story) = failure(system, off, seed, &settings);
        let system = elara_run::systems::shipped(&scenario.system).expect("it is shipped");
        add_diagnosis(system, &scenario, &run, &mut story, (DiagnosisEffort::Brief, &|| false));
        let text = story.lines().join("\n");
        assert_eq!(!story.experiments.is_empty(), is_blamed, "{text}");
        assert!(!text.contains("journal of ext4"), "{text}");
    }
}
