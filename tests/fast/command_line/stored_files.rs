//! The files that earlier releases wrote still open whole. They are never written again: if one of
//! these tests fails, users' stored files are broken too.
//!
//! A seed may give another run in a later release, so nothing here compares digests.

use std::fs;

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;
use support::stderr;

/// It has a folder for each release, which is named after its commit.
const STORED: &str = "tests/release/stored";

/// A copy of the files of each release, because a sweep may add to its seed file.
fn releases() -> impl Iterator<Item = (&'static str, TestFolder)> {
    ["7acd4902", "00d1138b"].into_iter().map(|release| (release, copy(release)))
}

fn copy(release: &str) -> TestFolder {
    let folder = TestFolder::new();
    for entry in fs::read_dir(format!("{STORED}/{release}")).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), folder.path(entry.file_name().to_str().unwrap())).unwrap();
    }
    folder
}

fn stored(folder: &TestFolder, file: &str) -> Value {
    folder.read(file).parse().unwrap()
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

fn assert_keeps_settings(release: &str, folder: &TestFolder, file: &str) {
    let name = format!("{release}/{file}");
    let scenario = support::parse(&name, folder.read(file).as_bytes(), &[]);
    let written: Value =
        scenario.unwrap_or_else(|error| panic!("{error}")).to_json().parse().unwrap();

    // elara writes these keys as it reads them. It spells out some others, such as `cluster`.
    let mut settings = stored(folder, file);
    let keys = ["name", "seed", "duration", "system", "steps", "without"];
    settings.as_object_mut().unwrap().retain(|key, _| keys.contains(&key.as_str()));
    assert_contains(&written, &settings, &name);

    let count = |tree: &Value| tree["faults"].as_array().map_or(0, Vec::len);
    assert_eq!(count(&written), count(&stored(folder, file)), "{name}");
}

#[test]
fn the_scenarios_and_the_records_keep_their_settings() {
    for (release, folder) in releases() {
        for file in ["new.json", "scenario.json", "timed.json", "stepped.json"] {
            assert_keeps_settings(release, &folder, file);
        }
    }
    assert_keeps_settings("00d1138b", &copy("00d1138b"), "drawn.json");
}

#[test]
fn the_records_show_their_violations() {
    for (release, folder) in releases() {
        for file in ["timed.json", "stepped.json"] {
            let output = folder.elara(&format!("replay {file}"));
            let printed = format!("{release}/{file}: {}{}", out(&output), stderr(&output));
            assert_eq!(output.status.code(), Some(1), "{printed}");

            let record = stored(&folder, file);
            let checker = record["failure"]["checker"].as_str().unwrap();
            assert!(out(&output).contains(checker), "{printed}");
        }
    }
}

#[test]
fn a_sweep_runs_the_remembered_seeds() {
    for (release, folder) in releases() {
        let sweep = "sweep scenario.json --seeds 9..10 --no-shrink --format json";
        assert_eq!(folder.document(sweep).0["remembered"]["runs"], 3, "{release}");
    }
}

/// Asserts that `NAME-1.json` and `NAME-2.json` give the result in the file `whole`.
fn assert_merges(release: &str, folder: &TestFolder, name: &str, whole: &str) {
    let merge = format!("merge {name}-1.json {name}-2.json --format json");
    let (merged, code) = folder.document(&merge);
    assert_eq!(code, Some(1), "{release}");

    let mut then = stored(folder, whole);
    then.as_object_mut().unwrap().remove("elara");
    assert_contains(&merged, &then, &format!("{release}/{whole}"));
}

#[test]
fn the_results_of_shards_merge_as_they_did() {
    for (release, folder) in releases() {
        assert_merges(release, &folder, "shard", "merged.json");
    }
    assert_merges("00d1138b", &copy("00d1138b"), "crash", "crash-merged.json");
}

#[test]
fn the_history_has_its_violation_in_both_formats() {
    for (release, folder) in releases() {
        for file in ["history.jsonl", "history.edn"] {
            let (report, _) = folder.document(&format!("check {file} --format json"));
            let then = json!({
                "model": "key-value", "consistency": "linearizable", "verdict": "violation",
                "operations": 67, "keys": { "all": 2, "failing": 1 }, "not-checked": [],
            });
            assert_contains(&report, &then, &format!("{release}/{file}"));
        }
    }
}

/// They have no checksum, so nothing shows that they are unedited.
#[test]
fn no_output_replaces_them() {
    for (_, folder) in releases() {
        for command in [
            "run scenario.json --history history.jsonl",
            "shrink scenario.json --out timed.json",
            "sweep scenario.json --out merged.json",
        ] {
            folder.refused(command, "which lacks the checksum of an earlier output");
        }
    }
}
