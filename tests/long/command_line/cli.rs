//! Commands that take seconds without optimisation: `explain` with many words, `ablate`, and
//! `check` on whole runs.

use std::fs;

use elara_workloads::WORKLOADS;
use support::program::{SMALL, elara, elara_reading, out, refused};
use support::stderr;

#[test]
fn explain_knows_each_consistency_level_and_each_cycle() {
    let explain = |names: &[&str]| {
        let pages = elara(&[&["explain"], names].concat());
        assert_eq!(pages.status.code(), Some(0), "{}", stderr(&pages));
        out(&pages)
    };

    let levels = WORKLOADS.iter().flat_map(|workload| (workload.levels)());
    let levels: Vec<&str> = levels.map(|level| level.name).collect();
    let pages = explain(&levels);
    for level in levels {
        let headings = [format!("{level} (checker)"), format!("{level} (word in reports)")];
        assert!(pages.lines().any(|line| headings.contains(&line.to_owned())), "{level}");
    }
    assert!(pages.contains("Its checker is linearizability."));
    // `exactly-once` is also a synonym of this pattern.
    assert!(pages.contains("idempotent-receiver (pattern)"));

    let cycles: Vec<String> = ["G0", "G1c", "G-single", "G-nonadjacent", "G2-item"]
        .iter()
        .flat_map(|cycle| ["", "-process", "-realtime"].map(|order| format!("{cycle}{order}")))
        .collect();
    let pages = explain(&cycles.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(pages.matches("dependency-cycle (word in reports)").count(), cycles.len());

    // A workload and a checker have this name.
    refused(&elara(&["explain", "ique-id"]), "did you mean `unique-ids`?");
}

#[test]
fn commands_accept_common_synonyms() {
    let words = "wal term epoch lsm quorum 2pc hlc phi swim tombstone kill get raft";
    let phrases =
        ["split brain", "leader election", "Vector clock", "fencing_token", "heartbeat timeout"];
    // One unknown word fails the whole command.
    for word in [words].into_iter().chain(phrases) {
        let page = elara(&[&["explain"], &word.split(' ').collect::<Vec<_>>()[..]].concat());
        assert_eq!(page.status.code(), Some(0), "{word}: {}", stderr(&page));
    }

    assert!(out(&elara(&["explain", "split", "brain"])).starts_with("majority-quorum (pattern)\n"));
    assert!(out(&elara(&["explain", "Another failure"])).contains("or signature"));
    assert!(out(&elara(&["explain", "signature"])).starts_with("signature (word in reports)\n"));
    refused(&elara(&["explain", "fencing-tokne"]), "did you mean `fencing-token`?");
    assert_eq!(out(&elara(&["list", "nemeses"])), out(&elara(&["list", "faults"])));

    let report = elara_reading(&["run", "-", "--without", "WAL", "--format", "json"], SMALL);
    let report: serde_json::Value = serde_json::from_str(&out(&report)).expect("it is JSON");
    assert_eq!(report["without"], serde_json::json!(["write-ahead-log"]));
    refused(&elara_reading(&["run", "-", "--without", "lease"], SMALL), "has no pattern `lease`");
}

#[test]
fn ablate_finds_the_needed_patterns_of_a_scenario_without_paired_runs() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let path = folder.path().join("small.json");
    let scenario = r#"{ "elara": 1, "name": "small", "duration": "1s",
        "without": ["write-ahead-log"],
        "system": { "kind": "lsm-store" }, "cluster": { "nodes": 1 }, "disk": { "sync": "1ms" },
        "workload": { "clients": [{ "count": 2 }], "operations": { "write": 1 }, "think": "10ms" },
        "faults": [{ "at": "500ms", "power-failure": "n1", "restart": "100ms" }] }"#;
    fs::write(&path, scenario).expect("there is room");

    let output = elara(&["ablate", path.to_str().expect("it is text"), "--seeds", "2"]);
    assert_eq!(output.status.code(), Some(0), "{}", out(&output));
    assert!(out(&output).contains("--without write-ahead-log"), "{}", out(&output));
    let others = "found no violation that these prevent: segmented-log, low-water-mark, manifest";
    assert!(stderr(&output).contains(others), "{}", stderr(&output));
}

#[test]
fn check_gives_a_recorded_history_the_verdict_of_its_run() {
    let folder = temp_dir::TempDir::new().expect("a temporary folder");
    for (arguments, file, code, level) in [
        ("partition-log/isolated-leader", "log.jsonl", 0, "kafka, consistent-offsets"),
        ("west-coast-partition --without read-index", "stale.edn", 1, "key-value, "),
    ] {
        let path = folder.child(file).display().to_string();
        let run: Vec<&str> =
            ["run", "-q", "--history", &path].into_iter().chain(arguments.split(' ')).collect();
        assert_eq!(elara(&run).status.code(), Some(code), "{arguments}");

        let output = elara(&["check", &path]);
        assert_eq!(output.status.code(), Some(code), "{}{}", out(&output), stderr(&output));
        assert!(out(&output).contains(level), "{}", out(&output));
    }
}

/// Both inputs are endless.
#[cfg(target_os = "linux")]
#[test]
fn a_history_that_does_not_fit_into_the_memory_is_refused() {
    let text = "x".repeat(50_000);
    let entry = |phase| format!("{{:process 0 :type :{phase} :f :write :value {text}}}\n");
    let write = entry("invoke") + &entry("ok");
    for input in [r#"yes "$1""#, r#"(echo '{"value": ['; yes "\"$1\"," | tr -d '\n{}')"#] {
        let script = format!(r#"ulimit -v 150000; {input} | "$0" check - --model register"#);
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-c", &script, env!("CARGO_BIN_EXE_elara"), &write]).output();
        refused(&output.expect("there is a shell"), "there is not enough memory");
    }
}
