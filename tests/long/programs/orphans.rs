//! The machine of a killed server retransmits its data and its FIN, as Linux does.

use std::process::Command;

use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use serde_json::json;

use crate::programs::{parse, run_with, runnable};

const PROGRAM: &str = "tests/programs/killed_writer.py";

#[test]
fn linux_delivers_the_data_and_the_fin_of_a_killed_process() {
    let output = Command::new("python3").args([PROGRAM, "linux"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn elara_delivers_the_data_and_the_fin_after_a_crash_but_not_after_a_power_failure() {
    for (kind, restart, verdict) in [
        ("crash", "10ms", RunVerdict::Ok),
        ("crash", "30s", RunVerdict::Ok),
        ("power-failure", "10ms", RunVerdict::Violation),
    ] {
        let scenario = json!({
            "elara": 1, "name": "orphans", "duration": "25s",
            "servers": { "app": { "run": runnable(&format!("python3 {PROGRAM} writer")) } },
            "clients": { "run": runnable(&format!("python3 {PROGRAM} reader app1")), "count": 1 },
            "workload": {
                "kind": "commands", "script": [{ "client": 0, "at": "1s", "do": "run" }],
            },
            "checks": { "all-but": ["progress"] },
            "faults": [
                { "at": "1.2s", "partition": { "isolate": "app1" }, "for": "2s" },
                { "at": "2s", kind: "app1", "restart": restart },
            ],
        });

        let run = run_with(&parse(&scenario.to_string(), &[]), &RunOptions::default());
        assert_eq!(run.verdict, verdict, "{kind} for {restart}: {run}");
    }
}
