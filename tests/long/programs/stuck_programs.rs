//! Maelstrom programs and real servers that are stuck never pass.

use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_workloads::WORKLOADS;
use serde_json::json;
use support::stuck::{Case, Defect, assert_none_passes};

use crate::programs::{parse, run_with, runnable};

fn run(host: &str, Case { workload, defect, set }: &Case) -> RunReport {
    let bug = defect.map_or("none".to_owned(), |Defect { function, symptom, key, from }| {
        format!("stuck,{symptom:?},{function},{},{}", key.unwrap_or(-1), from.as_millis())
    });
    let level = workload.default_level().unwrap().name;
    let store =
        format!("python3 tests/programs/workloads.py {} {bug} {host} {level}", workload.name);

    let mut scenario = json!({ "elara": 1, "name": "stuck", "recovery": "5s" });
    if host == "server" {
        let client = runnable("python3 tests/programs/workloads_client.py {server}");
        scenario["servers"] =
            json!({ "db": { "run": runnable(&store), "ready": { "port": 7000 } } });
        scenario["clients"] = json!({ "run": client });
    } else {
        scenario["system"] = json!({ "kind": host, "options": { "command": runnable(&store) } });
        scenario["cluster"] = json!({ "nodes": 1 });
    }

    run_with(&parse(&scenario.to_string(), set), &RunOptions::default())
}

#[test]
fn no_stuck_program_passes() {
    assert_none_passes(effort::sample_size(23, 200), |case| run("program", case));
}

#[test]
fn no_stuck_server_passes() {
    assert_none_passes(effort::sample_size(23, 200), |case| run("server", case));
}

/// This server reads one connection at a time, so it waits for the FIN of a killed client.
#[test]
fn a_server_is_not_stuck_because_the_fin_of_a_killed_client_was_lost() {
    let workload = WORKLOADS.iter().find(|workload| workload.name == "set").unwrap();
    for seed in 1..=6 {
        let set = vec![
            r#"workload={"kind":"set","timeout":"100ms","once":true}"#.to_owned(),
            "network.loss=0.2".to_owned(),
            "nemesis=[]".to_owned(),
            "duration=2s".to_owned(),
            format!("seed={seed}"),
        ];
        let report = run("server", &Case { workload, defect: None, set });
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    }
}
