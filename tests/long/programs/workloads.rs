//! The matrix of workloads, levels and hosts: a correct store passes, a broken one fails, and
//! `elara check` agrees with the run. A new workload needs its store in
//! `tests/programs/workloads.py`.

use std::collections::BTreeSet;

use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_workloads::level::Level;
use elara_workloads::{WORKLOADS, Workload, messages};
use serde_json::{Value, json};
use support::folder::TestFolder;
use support::proof;

use crate::checkers::histories::checked;
use crate::programs::{parse, run_with, runnable};

/// A bug of the store that this level forbids.
fn bug(workload: &str, level: &str) -> &'static str {
    match (workload, level) {
        (_, "monotonic-writes" | "writes-follow-reads" | "same-value") => "garbage",
        // A store that forgets still has some order of its transactions.
        ("list-append" | "rw-register", _) if level != "strict-serializable" => "garbage",
        (_, "at-most-once" | "exactly-once") | ("pn-counter", _) => "repeats",
        (_, "fifo") => "stack",
        (_, "every-read") => "stale",
        (_, "constant-total") => "leaks",
        (_, "no-overdraft") => "overdraws",
        (_, "fenced") => "counts-down",
        ("lock", _) => "shares",
        _ => "forgets",
    }
}

/// A run in which clients call all functions that the level can judge. A correct server also pauses
/// and crashes, so that some outcomes are unknown. The explanation of a violation must prove it.
fn run(host: &str, workload: &Workload, level: &Level, bug: &str) -> RunReport {
    let kind = workload.name;
    let name = level.name;
    let store =
        runnable(&format!("python3 tests/programs/workloads.py {kind} {bug} {host} {name}"));
    let functions = workload.functions.iter().filter(|(function, _)| level.judges(function.name));
    let operations: Value =
        functions.map(|(function, weight)| (function.name, (2 * weight).max(1))).collect();
    let bound = level.bound.map_or("", |_| "=200ms");
    let mut scenario = json!({
        "elara": 1, "name": format!("{host} {kind} {name} {bug}"), "duration": "2s",
        "workload": {
            "kind": kind, "consistency": format!("{name}{bound}"), "operations": operations,
            "clients": [{ "count": 2 }], "keys": 2, "think": { "exponential": "50ms" },
        },
    });

    if host == "server" {
        scenario["servers"] = json!({ "db": { "run": store, "ready": { "port": 7000 } } });
        scenario["clients"] =
            json!({ "run": runnable("python3 tests/programs/workloads_client.py {server}") });
        scenario["recovery"] = json!(if bug == "late" { "30s" } else { "1s" });
        let faults = [
            json!({ "at": "0.5s", "pause": "db", "for": "0.7s" }),
            json!({ "at": "1.6s", "crash": "db", "restart": "0.1s" }),
        ];
        scenario["faults"] = json!(if bug == "none" { &faults[..] } else { &[] });
    } else {
        scenario["system"] = json!({ "kind": host, "options": { "command": store } });
        scenario["cluster"] = json!({ "nodes": 1 });
    }

    let scenario = parse(&scenario.to_string(), &[]);
    let options =
        RunOptions { keep_history: true, keep_events: bug != "none", ..RunOptions::default() };
    let run = run_with(&scenario, &options);
    if options.keep_events
        && let Some(explanation) = Explanation::of_first(&scenario, &run)
        && let Some(problem) = proof::problem(&scenario, &run, &explanation)
    {
        panic!("{}: {problem}", run.scenario);
    }
    run
}

/// Each request has the fields of its example in the documentation.
fn assert_requests_are_as_documented(run: &RunReport) {
    let fields = |object: &Value| object.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    for (_, event) in run.invoked() {
        let function = event.operation.function.definition();
        let [request, result] = function.example.map(|text| text.parse::<Value>().unwrap());
        let sent = messages::request(&event.operation);
        assert_eq!((&sent["type"], fields(&sent)), (&request["type"], fields(&request)));
        assert_eq!(fields(&result), function.reply.as_slice(), "{}", function.name);
    }
}

/// Checks that each level of each workload has this verdict. A server with its clients costs three
/// times as much as a program. So if a checker was already tested on a server, only the nightly
/// build uses one again, unless the level is the workload's default.
fn assert_matrix(host: &str, levels: fn(&Workload) -> Vec<Level>, verdict: RunVerdict) {
    let mut wrong = Vec::new();
    let mut checkers = BTreeSet::new();
    for workload in WORKLOADS {
        for level in levels(workload) {
            let is_default = workload.default_level().is_some_and(|own| own.name == level.name);
            let is_needed = checkers.insert(level.property.name) || is_default;
            let host = if is_needed { host } else { effort::sample_size("program", host) };

            let is_correct = verdict == RunVerdict::Ok;
            let run = run(
                host,
                workload,
                &level,
                if is_correct { "none" } else { bug(workload.name, level.name) },
            );
            assert_requests_are_as_documented(&run);
            let check = checked(&run);
            assert!(check.model == workload.name && check.consistency.starts_with(level.name));

            let violated = run.violations.iter().map(|violation| &violation.checker);
            let has_expected_checker = if is_correct {
                run.held.iter().any(|checker| checker == level.property.name)
            } else if workload.name == "bank" {
                // Once all money has leaked, no transfer succeeds any more.
                violated.filter(|checker| *checker != "progress").eq([level.property.name])
            } else {
                violated.eq([level.property.name])
            };
            if (run.verdict, check.verdict, has_expected_checker) != (verdict, verdict, true) {
                wrong.push(format!("{}: {run}\n  check: {}", run.scenario, check.summary));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_correct_server_passes_each_level() {
    assert_matrix("server", |workload| (workload.levels)(), RunVerdict::Ok);
}

#[test]
fn a_broken_server_fails_each_level() {
    assert_matrix("server", |workload| (workload.levels)(), RunVerdict::Violation);
}

#[test]
fn each_workload_also_checks_a_maelstrom_program() {
    for verdict in [RunVerdict::Ok, RunVerdict::Violation] {
        assert_matrix(
            "program",
            |workload| workload.default_level().into_iter().collect(),
            verdict,
        );
    }
}

#[test]
fn a_weaker_level_allows_the_bug_of_a_stronger_one() {
    for (kind, level, bug) in [
        ("queue", "at-least-once", "repeats"),
        ("queue", "at-most-once", "forgets"),
        ("queue", "exactly-once", "stack"),
        ("queue", "fifo", "repeats"),
        ("job-queue", "at-least-once", "repeats"),
        ("set", "eventual", "stale"),
        ("g-set", "eventual", "late"),
        ("bank", "constant-total", "overdraws"),
        ("lock", "exclusive", "counts-down"),
    ] {
        let workload = WORKLOADS.iter().find(|workload| workload.name == kind).unwrap();
        let level = elara_scenario::workload::level_named(workload, level).unwrap();
        let run = run("server", workload, &level, bug);
        assert_eq!(
            [run.verdict, checked(&run).verdict],
            [RunVerdict::Ok; 2],
            "{}: {run}",
            run.scenario
        );
        assert_eq!(run.figures.contains_key("duplicated-messages"), bug == "repeats");
    }
}

#[test]
fn a_failure_of_watches_shrinks_to_a_script() {
    let store = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/workloads.py");
    let program = runnable(&format!("python3 {store} watch repeats"));
    let scenario = json!({
        "elara": 1, "name": "watch",
        "system": { "kind": "program", "options": { "command": program } },
        "cluster": { "nodes": 1 }, "workload": { "kind": "watch", "keys": 1 }, "duration": "1s",
    });
    let place = TestFolder::new();
    place.write("watch.json", &scenario.to_string());

    place.elara("shrink watch.json --trust -o small.json");
    let small: Value = place.read("small.json").parse().unwrap();
    let script = small["workload"]["script"].as_array().unwrap_or_else(|| panic!("{small}"));
    assert!(script.len() <= 3 && script.iter().any(|call| call["do"] == "delete"), "{small}");
}
