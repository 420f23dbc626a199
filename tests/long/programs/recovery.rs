//! The recovery phase of real servers: it waits as long as there is doubt, and no longer.

use std::time::Duration;

use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use serde_json::{Value, json};
use support::folder::TestFolder;

use crate::programs::deployment::{IDLE, parse};
use crate::programs::servers::{commands, expect, folder};
use crate::programs::{run_with, runnable};

fn sweep(place: &TestFolder, options: &str) -> (Value, Option<i32>) {
    place.document(&format!("sweep s.json {options} --trust --no-remember --format json"))
}

/// The command of a server that runs `script` before each start but the first.
fn after_a_restart(script: &str) -> String {
    format!("if [ -e ran ]; then {script}; fi; : > ran; exec {}", runnable("python3 server.py"))
}

#[test]
fn a_server_that_never_starts_again_is_found_though_no_client_needs_it() {
    let place = folder(&json!({
        "servers": { "db": { "run": after_a_restart("exit 1") } },
        "workload": "commands", "clients": commands("true"),
        "faults": [{ "at": "1s", "crash": "db", "restart": "100ms" }], "recovery": "60s",
    }));
    expect(&place, 1, &["db1 refuses to start"]);
}

#[test]
fn message_loss_does_not_extend_the_limit() {
    for (recovery, code, part) in [("10s", 1, "Violation"), ("60s", 0, "Ok")] {
        let place = folder(&json!({
            "servers": { "db": { "run": after_a_restart("sleep 31") } },
            "network": { "loss": 0.0001 },
            "faults": [{ "at": "1s", "crash": "db" }], "recovery": recovery,
        }));
        expect(&place, code, &[part]);
    }
}

#[test]
fn clients_that_wait_on_dead_connections_get_their_turn() {
    let place = folder(&json!({
        "workload": { "timeout": "12s", "once": true },
        "faults": [
            { "at": "500ms", "pause": "db1", "for": "1s" },
            { "at": "1s", "power-failure": "db1", "restart": "100ms" },
        ],
        "recovery": "60s",
    }));
    expect(&place, 0, &["Ok"]);
}

#[test]
fn a_run_of_a_sweep_ends_soon_after_a_wrong_answer() {
    let place = folder(&json!({
        "faults": [{ "at": "2s", "power-failure": "db", "restart": "50ms" }],
        "disk": { "survival": 0 }, "workload": { "keys": 8 }, "duration": "60s",
    }));
    place.write("server.py", &place.read("server.py").replace("os.fsync", "id"));

    let (report, code) = sweep(&place, "--seeds 1");

    assert_eq!(code, Some(1), "{report}");
    assert!(report["virtual-ns"].as_u64().unwrap() < 10_000_000_000, "{report}");
}

#[test]
fn a_sweep_stops_if_no_set_up_succeeds() {
    let place = folder(&json!({ "setup": "false", "setup-timeout": "1s" }));

    let (report, code) = sweep(&place, "--seeds 50");

    assert_eq!((&report["runs"], code), (&json!(5), Some(3)), "{report}");
}

#[test]
fn a_duplicate_is_awaited_until_the_limit_but_no_longer_once_it_has_come() {
    let recovery_with = |copies: u32| {
        let script = format!(
            "import json\njobs = []\nfor line in open(0):\n    \
             job = json.loads(line).get(\"message\")\n    \
             jobs += [] if job is None else [job] * {copies}\n    \
             print(json.dumps(dict(messages=jobs) if job is None else dict()))"
        );
        let keys = json!({
            "servers": { "db": { "run": IDLE } }, "duration": "1s", "recovery": "30s",
            "clients": { "run": runnable(&format!("python3 -uc '{script}'")), "count": 1 },
            "workload": { "kind": "job-queue", "consistency": "exactly-once" },
        });
        let run = run_with(&parse(&keys).unwrap(), &RunOptions::default());
        let recovery = run.overview.phases.last().unwrap();
        (run.verdict, recovery.to.since(recovery.from) >= Duration::from_secs(30))
    };

    assert_eq!(recovery_with(1), (RunVerdict::Ok, true));
    assert_eq!(recovery_with(2), (RunVerdict::Violation, false));
}
