//! A command in somebody else's file is shown, and runs only after the user has accepted it.

use std::fs::{self, File};
use std::path::Path;

use serde_json::json;
use support::elara_path;
use support::stderr;
use support::user::{FOREIGN, OWN, SET_OWN, User, assert_refused, assert_runs, failure_file};

#[test]
fn no_command_runs_a_foreign_file_without_a_terminal() {
    let user = User::new();
    user.write("own.json", &failure_file(""));
    let lines: &[&[&str]] = &[
        &["replay", "foreign.json"],
        &["run", "foreign.json", "--drawn", "copy.json", "--report", "run.html"],
        &["run", "own.json", "foreign.json"],
        &["run", "-"],
        &["run", "foreign.json", "--set", "duration=2s", "--set", "workload=unique-ids"],
        &["sweep", "foreign.json", "--keep", "found", "--shard", "1/2"],
        &["shrink", "foreign.json"],
        &["compare", "own.json", "foreign.json"],
        // One of the two runs is without the `--set`.
        &["compare", "foreign.json", "--set", SET_OWN],
        &["ablate", "foreign.json"],
    ];

    for line in lines {
        let input = File::open(user.path("foreign.json")).expect("it was written");
        let error = assert_refused(user.elara(line).stdin(input));
        assert!(error.contains(&format!("\n  command: {FOREIGN}\n")), "{error}");
        user.assert_nothing_changed(3);
    }

    for value in ["", "0", "false"] {
        assert_refused(user.elara(&["run", "foreign.json"]).env("ELARA_TRUST", value));
    }
}

#[test]
fn the_variable_trusts_for_one_process_and_the_option_is_remembered() {
    let user = User::new();
    let output = assert_runs(user.elara(&["run", "foreign.json"]).env("ELARA_TRUST", "1"));
    assert!(stderr(&output).contains(FOREIGN));
    assert_refused(&mut user.elara(&["run", "foreign.json"]));

    assert_runs(&mut user.elara(&["run", "foreign.json", "--trust"]));
    assert_runs(&mut user.elara(&["run", "foreign.json"]));

    user.write("foreign.json", &failure_file(&format!("{FOREIGN}; true")));
    assert_refused(&mut user.elara(&["run", "foreign.json"]));
}

#[test]
fn other_fields_cannot_control_the_terminal_or_claim_trust() {
    let user = User::new();
    let mut file = failure_file(OWN);
    file["failure"]["elara"] = json!("0.0.1\x1b[8m");
    file["failure"]["command"] = json!("elara run x --trust; evil");
    user.write("own.json", &file);

    assert_refused(&mut user.elara(&["replay", "own.json"]));
    let output = assert_runs(&mut user.elara(&["replay", "own.json", "--trust"]));

    let printed = stderr(&output) + &String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains(r"0.0.1\u001b[8m"), "{printed}");
    assert!(!printed.contains('\x1b') && !printed.contains("evil"), "{printed}");
}

#[test]
fn the_name_of_a_file_is_not_an_option() {
    for name in ["--trust", "--set=system.options.command=sh evil.json"] {
        let user = User::new();
        user.write(name, &"");

        let output = user.command("sh", &["-c", "\"$0\" run [-f]*", elara_path()]).output();
        let output = output.expect("a shell starts");
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains("an option and also a file"), "{}", stderr(&output));
        user.assert_nothing_changed(3);
    }
}

/// A command that took a system from elsewhere could run a scenario without `Program::admit`.
#[test]
fn only_lists_and_shipped_scenarios_get_a_system_without_the_trust_check() {
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tools/cli")];
    let mut found = Vec::new();

    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.expect("an entry").path()));
            continue;
        }

        let text = fs::read_to_string(&path).expect("a text");
        let code = text.split("#[cfg(test)]").next().expect("there is a first part");
        let is_rust = path.extension().is_some_and(|extension| extension == "rs");
        if is_rust && code.contains("program.systems") {
            found.push(path.file_name().expect("a file").to_string_lossy().into_owned());
        }
    }

    found.sort();
    assert_eq!(found, ["patterns.rs", "registry.rs"], "use `Program::load_scenario`");
}
