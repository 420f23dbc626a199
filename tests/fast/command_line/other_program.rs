//! A failure and another program that was built with elara: what fails here and not there, and
//! where a run differs.
#![cfg(unix)]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use crate::common::stderr;

const ELARA: &str = env!("CARGO_BIN_EXE_elara");
const SCENARIO: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/without/election-restriction.json");

fn elara(folder: &Path, arguments: &[&str]) -> Output {
    Command::new(ELARA).args(arguments).current_dir(folder).output().expect("the program starts")
}

/// A program in this folder that is a line of the shell.
fn program(folder: &Path, name: &str, line: &str) {
    let path = folder.join(name);
    fs::write(&path, format!("#!/bin/sh\n{line}\n")).expect("it can be written");
    fs::set_permissions(path, Permissions::from_mode(0o755)).expect("it is ours");
}

#[test]
fn only_what_another_program_runs_without_the_violation_is_kept() {
    let folder = temp_dir::TempDir::new().expect("a folder");
    let folder = folder.path();
    // The version in which the pattern is not missing.
    program(folder, "mended", &format!("exec '{ELARA}' \"$@\" --set 'without=[]'"));
    program(folder, "older", "echo 'error: there is no system raft-kv' >&2; exit 2");
    let shrink = |other: &str| {
        let how = ["shrink", SCENARIO, "--runs", "30", "-o", "it.json", "--against", other];
        elara(folder, &how)
    };
    let refused = shrink(ELARA);
    assert_eq!(refused.status.code(), Some(2));
    assert!(stderr(&refused).contains("in the other program too"), "{}", stderr(&refused));
    let refused = shrink("./older");
    assert_eq!(refused.status.code(), Some(2));
    assert!(stderr(&refused).contains("there is no system raft-kv"), "{}", stderr(&refused));
    assert!(!folder.join("it.json").exists());
    let kept = shrink("./mended");
    assert_eq!(kept.status.code(), Some(0), "{}", stderr(&kept));

    let replay = |other: &str| {
        let output = elara(folder, &["replay", "it.json", "-q", "--against", other]);
        assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
        stderr(&output)
    };
    assert!(replay(ELARA).contains("runs it in the same way"));
    let differs = replay("./mended");
    assert!(differs.contains("with ./mended: ok; the first event that differs"), "{differs}");
    let refused = elara(folder, &["replay", "it.json", "--against", "./nothing"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(stderr(&refused).contains("cannot start ./nothing"), "{}", stderr(&refused));
}

#[test]
fn the_best_scenario_so_far_is_on_the_disk_when_shrinking_is_killed() {
    let folder = temp_dir::TempDir::new().expect("a folder");
    let folder = folder.path();
    // It is asked about each scenario that fails here, before that becomes the best one. Its parent
    // is the shrinker.
    let kill = "echo >> calls; [ $(wc -l < calls) -lt 6 ] || kill -KILL $PPID; sleep 0.2";
    program(folder, "killer", &format!("{kill}; exec '{ELARA}' \"$@\" --set 'without=[]'"));
    let how = ["shrink", SCENARIO, "--jobs", "1", "-o", "it.json", "--against", "./killer"];
    assert_eq!(elara(folder, &how).status.code(), None);
    let best = fs::read_to_string(folder.join("it.json")).expect("it was written");
    assert!(best.contains("has not finished") && best.contains("\"script\""), "{best}");
    assert_eq!(elara(folder, &["run", "it.json"]).status.code(), Some(1));
}
