//! `elara compare`: what makes two runs differ, and what is shown of them.

use std::fs;
use std::process::Command;

use serde_json::Value;

fn elara(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_elara")).args(arguments).output();
    let output = output.expect("the program starts");
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("it is text")
}

fn compared(arguments: &[&str]) -> Value {
    let document = elara(&[&["compare"], arguments, &["--format", "json"]].concat());
    serde_json::from_str(&document).expect("it is JSON")
}

/// The digest of a run, and its verdict.
fn run(arguments: &[&str]) -> [Value; 2] {
    let document = elara(&[&["run"], arguments, &["--format", "json"]].concat());
    let report: Value = serde_json::from_str(&document).expect("it is JSON");
    ["digest", "verdict"].map(|field| report[field].clone())
}

fn runs(comparison: &Value) -> [[Value; 2]; 2] {
    [0, 1].map(|side| {
        let report = &comparison["runs"][side]["report"];
        ["digest", "verdict"].map(|field| report[field].clone())
    })
}

#[test]
fn a_recorded_failure_is_compared_with_the_run_that_has_the_pattern() {
    let comparison = compared(&["without/write-ahead-log"]);

    let with = ["without/write-ahead-log", "--set", "without=[]", "--set", "expect=ok"];
    assert_eq!(runs(&comparison), [run(&with), run(&["without/write-ahead-log"])]);
    assert_eq!(comparison["runs"][0]["label"], "with write-ahead-log");
    assert_eq!(comparison["runs"][0]["report"]["violations"], Value::Array(Vec::new()));
    assert_eq!(comparison["runs"][1]["report"]["verdict"], "violation");

    let then = &comparison["divergence"]["then"];
    assert!(then[0].as_str().is_some_and(|text| text.contains("syncs a file")), "{then}");

    let steps = comparison["steps"].as_array().expect("it has steps");
    let causes: Vec<_> = steps.iter().filter(|step| step["is-wrong"] == true).collect();
    assert!(causes.iter().all(|step| step["run"] == "second") && causes.len() == 1, "{causes:?}");

    // Naming the pattern, here by a synonym, changes nothing.
    let named = compared(&["without/write-ahead-log", "--without", "wal"]);
    assert_eq!(runs(&named), runs(&comparison));
}

#[test]
fn compare_accepts_two_seeds_two_scenarios_or_an_override() {
    let name = "patterns/22-lamport-clock";
    let [one, other] = runs(&compared(&[name, "--seed", "2", "--seed", "3"]));
    assert_eq!([one, other], [run(&[name, "--seed", "2"]), run(&[name, "--seed", "3"])]);

    let [as_it_is, changed] = runs(&compared(&[name, "--set", "duration=1s"]));
    let short = run(&[name, "--set", "duration=1s"]);
    assert_eq!([as_it_is, changed], [run(&[name]), short.clone()]);

    // With a second scenario, the change applies to both.
    let second = "patterns/18-version-vector";
    let [one, other] = runs(&compared(&[name, second, "--set", "duration=1s"]));
    let expected = [short, run(&[second, "--set", "duration=1s"])];
    assert_eq!([one, other], expected);
}

#[test]
fn identical_runs_have_no_divergence() {
    let name = "without/write-ahead-log";
    let text = elara(&["compare", name, name]);
    assert!(text.contains("The two runs are the same"), "{text}");
    assert_eq!(compared(&[name, name])["divergence"], Value::Null);
}

#[test]
fn the_page_has_both_runs_and_their_animations() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let path = folder.path().join("page.json");
    let file = path.to_str().expect("it is text");
    elara(&["compare", "without/write-ahead-log", "-q", "--report", file]);

    let page: Value = serde_json::from_str(&fs::read_to_string(&path).expect("it was written"))
        .expect("it is JSON");

    for side in 0..2 {
        assert!(
            page["runs"][side]["animation"]["frames"]
                .as_array()
                .is_some_and(|frames| frames.len() > 1)
        );
        let digest = &page["runs"][side]["run"]["digest"];
        assert_eq!(digest, &page["compare"]["runs"][side]["report"]["digest"]);
    }
}

#[test]
fn a_swarm_keeps_the_values_of_set_as_it_does_in_a_run() {
    let arguments = "patterns/22-lamport-clock --seed 2 \
        --set nemesis=swarm --set duration=1s --set cluster.nodes=7";
    let arguments: Vec<&str> = arguments.split_whitespace().collect();

    let [_, changed] = runs(&compared(&arguments));
    assert_eq!(changed, run(&arguments));
}
