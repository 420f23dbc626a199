//! `elara shrink` saves its progress, so that no work is lost if it is killed.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

const SPLIT_BRAIN: &str = r#"{
    "elara": 1, "name": "split", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
    "workload": { "clients": [{ "count": 3 }], "think": "50ms", "keys": 1 },
    "without": ["majority-quorum"], "duration": "2s",
    "faults": [{ "at": "0s", "partition": [["n1"], ["n2", "n3"]] }]
}"#;

#[test]
fn the_best_scenario_so_far_is_on_the_disk_when_shrinking_is_killed() {
    let folder = temp_dir::TempDir::new().expect("a folder");
    let elara = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_elara"));
        command.args(line.split(' ')).current_dir(folder.path());
        command
    };
    let best = || fs::read_to_string(folder.path().join("best.json")).unwrap_or_default();

    fs::write(folder.path().join("split.json"), SPLIT_BRAIN).expect("there is room");
    let shrink = "shrink split.json --jobs 1 -o best.json";
    let mut shrinker = elara(shrink).spawn().expect("the program starts");
    // A script in place of the random clients shows progress. Most of the work comes after that.
    while !best().contains("\"script\"") && shrinker.try_wait().expect("it is our child").is_none()
    {
        sleep(Duration::from_millis(1));
    }
    shrinker.kill().expect("it is our child");
    assert!(!shrinker.wait().expect("it ends").success(), "it was killed too late");

    assert!(best().contains("has not finished"), "{}", best());
    let run = elara("run best.json").output().expect("the program starts");
    assert_eq!(run.status.code(), Some(1));
}
