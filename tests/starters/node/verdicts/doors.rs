//! Each cluster of `table.json` gets one verdict: from both kinds of test, a sweep, its shards,
//! JSON and `JUnit`. `tests/browser/verdict.test.js` adds the page.

use std::process::Command;

use elara::prelude::*;
use elara::system::System;
use elara_proptest::cases;
use proptest::test_runner::TestRunner;
use serde_json::Value;
use temp_dir::TempDir;

use super::{assert_says, clusters, config, outcome_of};

const SEEDS: u64 = 12;

struct Row {
    name: String,
    verdict: String,
    exit: i32,
    says: String,
}

fn table() -> Vec<(Row, Cluster<clusters::Peer>)> {
    let rows: Vec<Value> = serde_json::from_str(include_str!("table.json")).expect("it is JSON");
    let clusters = clusters::all();
    assert_eq!(rows.len(), clusters.len());

    let row = |(row, cluster): (&Value, Cluster<_>)| {
        let text = |key: &str| row[key].as_str().expect("it is a text").to_owned();
        assert_eq!(text("cluster"), cluster.description().name);
        let exit = row["exit"].as_i64().expect("it is a number") as i32;
        (Row { name: text("cluster"), verdict: text("verdict"), exit, says: text("says") }, cluster)
    };
    rows.iter().zip(clusters).map(row).collect()
}

/// Expects the verdict of a row from a test that has passed, or has failed with this message.
#[track_caller]
fn assert_outcome(row: &Row, failure: Option<String>) {
    let Some(message) = failure else { return assert_eq!(row.verdict, "ok", "{}", row.name) };
    let message = message.trim_start_matches("Test failed: ");
    let verdict = row.verdict.replace('-', " ");
    assert!(message.to_lowercase().starts_with(&verdict), "{}: {message}", row.name);
    assert_says(message, &row.says);
}

/// The exit code and the output of the command line.
fn run(folder: &TempDir, arguments: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_verdicts"));
    let output = command.args(arguments.split(' ')).current_dir(folder.path()).output();
    let output = output.expect("it starts");
    (output.status.code().expect("it exits"), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn expect_ok_gives_each_verdict() {
    for (row, cluster) in table() {
        // Only its time limit can stop a test.
        let failure = outcome_of(|| match &*row.name {
            "interrupted" => cluster.expect_ok_for(Duration::ZERO),
            _ => cluster.expect_ok(1..=SEEDS),
        });
        assert_outcome(&row, failure);
    }
}

#[test]
fn a_property_test_gives_each_verdict_but_is_never_interrupted() {
    for (row, cluster) in table().into_iter().filter(|(row, _)| row.name != "interrupted") {
        let failure = outcome_of(|| {
            let mut runner = TestRunner::new(config(SEEDS as u32));
            let result = runner.run(&cases(), |case| case.check(&cluster).map(drop));
            result.unwrap_or_else(|error| panic!("{error}"));
        });
        assert_outcome(&row, failure);
    }
}

#[test]
fn a_sweep_its_documents_and_its_merged_shards_give_each_verdict() {
    for (Row { name, verdict, exit, says }, _) in table() {
        let folder = &TempDir::new().expect("there is room");
        let sweep = format!("sweep {name} --seeds {SEEDS} --no-shrink");

        let (code, text) = run(folder, &sweep);
        assert_eq!(code, exit, "{name}: {text}");
        assert_says(&text.split_whitespace().collect::<Vec<_>>().join(" "), &says);
        let headline = text.lines().next().expect("it has a first line");

        let (code, json) = run(folder, &format!("{sweep} --format json"));
        let json: Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!((code, json["verdict"].as_str()), (exit, Some(&*verdict)), "{name}");

        let (code, xml) = run(folder, &format!("{sweep} --format junit"));
        let problems = [xml.contains("<failure "), xml.contains("<error ")];
        assert_eq!((code, problems), (exit, [exit == 1, exit > 1]), "{name}: {xml}");

        let mut names = Vec::new();
        for shard in 1..=2 {
            let options = format!("--shard {shard}/2 --out {shard}.json --format junit");
            let (code, xml) = run(folder, &format!("{sweep} {options}"));
            assert!(code == exit || code == 0, "{name}: {xml}");
            assert!(name != "unreached" || code == 0, "another shard may reach it");
            let case = xml.lines().find(|line| line.contains("<testcase ")).expect("it has one");
            names.extend(
                case.split(" name=")
                    .nth(1)
                    .and_then(|rest| rest.split('"').nth(1))
                    .map(str::to_owned),
            );
        }
        assert_ne!(names[0], names[1]);

        let (code, merged) = run(folder, "merge 1.json 2.json");
        assert_eq!(code, exit, "{name}: {merged}");
        // The number of runs before the signal depends on timing.
        if name != "interrupted" {
            assert_eq!(merged.lines().next(), Some(headline));
            assert!(exit == 0 || xml.contains(headline), "{name}: {xml}");
        }
    }
}

#[test]
fn one_run_that_does_not_repeat_says_so_first() {
    let folder = &TempDir::new().expect("there is room");
    let (code, text) = run(folder, "run leaking --check-determinism");
    assert_eq!(
        (code, text.lines().next()),
        (4, Some("Not deterministic: two runs of seed 1 differ."))
    );
}
