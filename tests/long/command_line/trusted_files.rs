//! The files that elara trusts without a question, and the changes that end that trust.

use std::fs;

use serde_json::{Value, json};
use support::user::{OWN, SET_OWN, User, assert_refused, assert_runs, mode};

#[test]
fn files_that_elara_writes_from_a_typed_command_run_without_a_question() {
    let writers: [(&[&str], &str); 3] = [
        (&["run", "--node", OWN, "--workload", "echo", "--drawn", "own.json"], "own.json"),
        (
            &["shrink", "foreign.json", "--set", SET_OWN, "--runs", "3", "-o", "own.json"],
            "own.json",
        ),
        (
            &["sweep", "foreign.json", "--set", SET_OWN, "--seeds", "1", "--keep", "found"],
            "found/looks-harmless-seed-1.json",
        ),
    ];
    for (line, file) in writers {
        let user = User::new();
        assert_runs(&mut user.elara(line));

        let text = fs::read_to_string(user.path(file)).expect("it was written");
        let mut edited: Value = text.parse().expect("it is JSON");
        edited["seed"] = json!(7);
        user.write("edited.json", &edited);
        assert_runs(&mut user.elara(&["run", "edited.json"]));
        assert_refused(&mut user.elara(&["run", "foreign.json"]));
        assert_eq!(mode(&user.path("canary/f")), 0o644);
    }
}

#[test]
fn damage_to_an_accepted_script_must_be_accepted_too() {
    let user = User::new();
    let run = |key: &str, file: &str, offset: u64| {
        let damage = json!({ "nodes": "db", "file": file, "how": "zero", "offset": offset });
        let time = if key == "faults" { "at" } else { "every" };
        let server =
            json!({ "run": "sh bin/start", "files": { "bin/start": ["#echo new", "sleep 99"] } });
        let scenario = json!({
            "elara": 1, "name": "s", "servers": { "db": server }, "clients": { "run": "true" },
            "workload": "commands", "duration": "100ms", key: [{ time: "50ms", "damage": damage }],
        });
        user.write("it.json", &scenario);
        user.elara(&["run", "it.json"])
    };

    let code = |command: &mut std::process::Command| command.output().unwrap().status.code();
    assert_ne!(code(run("faults", "start", 3).arg("--trust")), Some(2));
    for (file, offset) in [("start", 3), ("*.wal", 0), ("bin/*", 0)] {
        assert_ne!(code(&mut run("faults", file, offset)), Some(2), "{file}");
    }

    for (key, file) in [("faults", "start"), ("faults", "./b*/?*"), ("nemesis", "***")] {
        let error = assert_refused(&mut run(key, file, 0));
        assert!(error.contains("damage: {") && error.contains(r#""offset":0"#), "{error}");
    }
}
