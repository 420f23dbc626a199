//! `elara new --server`, and the advice for a program that is not installed.
//! `scenarios/servers/run` runs the real servers.

use std::fs;
use std::path::Path;

use serde_json::json;
use support::program::{elara, out, refused};
use support::stderr;
use support::user::User;

fn shipped_names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry"));
    let shipped_names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    shipped_names.filter(|name| !name.starts_with(['.', '_']) && name != "run").collect()
}

#[test]
fn each_folder_is_written_and_trusted_and_says_how_to_install_its_programs() {
    let user = User::new();
    let shipped = Path::new("scenarios/servers");
    let without_programs = |arguments: &[&str]| {
        user.elara(arguments).env("PATH", "/nowhere").output().expect("the program starts")
    };

    let servers = shipped_names(shipped);
    assert!(servers.len() >= 7, "{servers:?}");
    for server in servers {
        let made = without_programs(&["new", "--server", &server]);
        assert_eq!(made.status.code(), Some(0), "{}", stderr(&made));

        let install = match server.as_str() {
            "mongodb" => "conda install ",
            "nats" => "go install ",
            _ => "sudo apt-get install ",
        };
        assert!(out(&made).contains(&format!("\n  {install}")), "{}", out(&made));

        for name in shipped_names(&shipped.join(&server)) {
            let file = format!("{server}/{name}");
            let written = fs::read_to_string(user.path(&file)).expect("it was written");
            let original = fs::read_to_string(shipped.join(&file)).expect("it is text");
            assert!(written.ends_with(&original[1..]), "{file}");
            if original.starts_with('{') {
                assert!(out(&made).contains(&format!("  elara run {file}\n")), "{}", out(&made));
                let run = without_programs(&["run", &file]);
                refused(&run, &format!("To install what the scenario needs: {install}"));
                assert!(!stderr(&run).contains("warning"), "{}", stderr(&run));
            }
        }
    }
}

#[test]
fn an_existing_folder_is_never_overwritten() {
    let user = User::new();
    let new = |arguments: &[&str]| user.elara(arguments).output().expect("the program starts");
    refused(&new(&["new", "--server", "etcd", "canary"]), "exists already");
    refused(&new(&["new", "--server", "postgres"]), "postgresql");
    user.assert_nothing_changed(2);
}

#[test]
fn a_program_that_only_a_shell_finds_missing_gets_the_advice_too() {
    let user = User::new();
    let scenario = json!({
        "elara": 1, "name": "missing", "install": "make install", "duration": "2s",
        "servers": { "db": { "run": "true; no-such-server", "ready": { "port": 1 } } },
        "clients": { "run": "true" }, "workload": "commands",
    });
    user.write("missing.json", &scenario);

    let run = user.elara(&["run", "missing.json", "--trust"]).output().expect("it starts");
    assert_eq!(run.status.code(), Some(3), "{}", out(&run));
    assert!(out(&run).contains("the scenario needs: make install"), "{}", out(&run));
}

#[test]
fn a_key_for_the_other_kind_of_scenario_says_which_kind_it_needs() {
    for key in ["system.kind=raft-kv", "cluster.nodes=3"] {
        let output = elara(&["run", "scenarios/servers/redis/safe.json", "--set", key]);
        refused(&output, "cannot be combined with `servers`");
    }

    let output = elara(&["run", "west-coast-partition", "--set", "forbid=[]"]);
    refused(&output, "only for real servers");
}
