//! The commands that go through much of what elara ships: `new`, `list` and `ablate`.

use elara_scenario::ScenarioFile;
use std::fs;

use serde_json::Value;
use support::folder::TestFolder;
use support::program::{elara, out, refused};
use support::{schema, stderr};

/// The comments in the file promise it.
#[test]
fn a_new_scenario_passes_and_fails_without_each_pattern() {
    let place = TestFolder::new();
    place.elara("new first");
    let ScenarioFile { scenario, annotations } =
        schema::parse(&place.read("first.json")).expect("it is valid");
    for seed in effort::seeds(2, 50) {
        let report = support::run(&scenario, seed, &[]);
        assert!(report.as_expected, "{}", support::shown("first.json", &report));
    }

    assert!(!annotations.ablations.is_empty());
    for ablation in &annotations.ablations {
        let is_caught = (1..=ablation.within_seeds).any(|seed| {
            let report = support::run(&scenario, seed, &ablation.off);
            report.violations.iter().any(|found| ablation.violates.contains(&found.checker))
        });
        assert!(is_caught, "no violation without {:?}", ablation.off);
    }
}

#[test]
fn a_new_scenario_runs_and_is_never_overwritten() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    // Windows forbids double quotes in file names.
    let title = if cfg!(windows) { "my first" } else { "my \"first\"" };
    let name = folder.path().join(title);
    let file = folder.path().join(format!("{title}.json"));
    let name = name.to_str().expect("it is text");
    let file = file.to_str().expect("it is text");

    let made = elara(&["new", name]);
    assert_eq!(made.status.code(), Some(0), "{}", stderr(&made));
    assert!(out(&made).contains(&format!("elara run '{file}'\n")), "{}", out(&made));

    let run = elara(&["run", file, "-q"]);
    assert_eq!(run.status.code(), Some(0), "{}", out(&run));
    assert!(out(&run).starts_with(&format!("{title} seed 1: ok")), "{}", out(&run));
    refused(&elara(&["run", name]), &format!("did you mean `{file}`?"));

    fs::write(file, "mine").expect("it can be written");
    refused(&elara(&["new", file]), "exists already; choose another name, or remove it first");
    assert_eq!(fs::read_to_string(file).expect("it is there"), "mine");
    refused(&elara(&["new", "no/such/folder/first"]), "cannot write no/such/folder/first.json");
    refused(&elara(&["new", ""]), "a value is required");
}

#[test]
fn lists_and_explanations_come_from_the_registries() {
    let everything = out(&elara(&["list"]));
    for heading in ["systems", "patterns", "checkers", "faults", "workloads", "scenarios"] {
        assert!(everything.lines().any(|line| line == heading), "{heading}");
        let one = out(&elara(&["list", heading]));
        assert!(one.starts_with(heading) && everything.contains(&one), "{heading}");
    }

    let listed = out(&elara(&["list", "--format", "json"]));
    let listed: Value = serde_json::from_str(&listed).expect("it is JSON");
    assert!(listed.as_array().is_some_and(|entries| entries.len() > 100));

    refused(&elara(&["explain", "majority-qorum"]), "did you mean `majority-quorum`?");
    refused(&elara(&["explain", "majority"]), "did you mean `majority-quorum`, ");
}

#[test]
fn paired_runs_show_that_a_pattern_is_needed() {
    // The other systems have no such option, and nobody named them.
    let set = "system.options.window=8";
    let output = elara(&["ablate", "paxos", "--set", set, "--seeds", "1", "--format", "json"]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));

    let report: Value = serde_json::from_str(&out(&output)).expect("it is JSON");
    let row = &report["rows"][0];
    assert_eq!((&row["pattern"], &row["as-expected"]), (&"paxos".into(), &true.into()));

    // The replay command of the row reproduces its violation.
    let replay = row["off-result"]["replay"].as_str().expect("a command line");
    let arguments: Vec<&str> = replay.split(' ').skip(1).collect();
    let shown = elara(&arguments);
    assert_eq!(shown.status.code(), Some(1));
    assert!(out(&shown).contains(row["off-result"]["checker"].as_str().expect("a name")));
}
