//! The files that commit 7acd4902 wrote still open whole. They are never written again: if one of
//! these tests fails, users' stored files are broken too.
//!
//! A seed may give another run in a later release, so nothing here compares digests.

use std::fs;

use elara::prelude::Scenario;
use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;
use support::stderr;

const STORED: &str = "tests/release/stored";

/// A folder with a copy of the files, because a sweep may add to its seed file.
fn copy() -> TestFolder {
    let folder = TestFolder::new();
    for entry in fs::read_dir(STORED).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), folder.path(entry.file_name().to_str().unwrap())).unwrap();
    }
    folder
}

fn stored(file: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{STORED}/{file}")).unwrap()).unwrap()
}

/// Asserts that `new` has all that `old` has. It may have more keys, and no comments.
fn assert_contains(new: &Value, old: &Value, path: &str) {
    match (new, old) {
        (Value::Object(_), Value::Object(members)) => {
            for (key, old) in members.iter().filter(|(key, _)| *key != "$comment") {
                assert_contains(&new[key], old, &format!("{path}.{key}"));
            }
        }
        (Value::Array(new), Value::Array(old)) => {
            assert_eq!(new.len(), old.len(), "{path}");
            for (index, (new, old)) in new.iter().zip(old).enumerate() {
                assert_contains(new, old, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(new, old, "{path}"),
    }
}

#[test]
fn the_scenarios_and_the_records_keep_their_settings() {
    for file in ["new.json", "scenario.json", "timed.json", "stepped.json"] {
        let bytes = fs::read(format!("{STORED}/{file}")).unwrap();
        let scenario = Scenario::parse(file, &bytes, &[]).unwrap_or_else(|error| panic!("{error}"));
        let written: Value = serde_json::from_str(&scenario.to_json()).unwrap();

        // elara writes these keys as it reads them. It spells out some others, such as `cluster`.
        let mut settings = stored(file);
        let keys = ["name", "seed", "duration", "system", "steps", "without"];
        settings.as_object_mut().unwrap().retain(|key, _| keys.contains(&key.as_str()));
        assert_contains(&written, &settings, file);

        let count = |tree: &Value| tree["faults"].as_array().map_or(0, Vec::len);
        assert_eq!(count(&written), count(&stored(file)), "{file}");
    }
}

#[test]
fn the_records_show_their_violations() {
    let folder = copy();
    for file in ["timed.json", "stepped.json"] {
        let output = folder.elara(&format!("replay {file}"));
        assert_eq!(output.status.code(), Some(1), "{file}: {}{}", out(&output), stderr(&output));

        let checker = stored(file)["failure"]["checker"].as_str().unwrap().to_owned();
        assert!(out(&output).contains(&checker), "{file}: {}", out(&output));
    }
}

#[test]
fn a_sweep_runs_the_remembered_seeds() {
    let (sweep, _) = copy().document("sweep scenario.json --seeds 9..10 --no-shrink --format json");
    assert_eq!(sweep["remembered"]["runs"], 3);
}

#[test]
fn the_results_of_a_sweep_merge_as_they_did() {
    let (merged, code) = copy().document("merge shard-1.json shard-2.json --format json");
    assert_eq!(code, Some(1));

    let mut then = stored("merged.json");
    then.as_object_mut().unwrap().remove("elara");
    assert_contains(&merged, &then, "merged");
}

#[test]
fn the_history_has_its_violation_in_both_formats() {
    let folder = copy();
    for file in ["history.jsonl", "history.edn"] {
        let (report, _) = folder.document(&format!("check {file} --format json"));
        let then = json!({
            "model": "key-value", "consistency": "linearizable", "verdict": "violation",
            "operations": 67, "keys": { "all": 2, "failing": 1 }, "not-checked": [],
        });
        assert_contains(&report, &then, file);
    }
}
