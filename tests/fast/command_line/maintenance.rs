//! The faults of operators, from scenario files. `tests/long/command_line/maintenance.rs` has those
//! of real servers and programs.

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;

#[test]
fn saved_random_faults_repeat_the_run() {
    let place = TestFolder::new();
    let nemesis = json!([
        {
            "every": "700ms", "stop": "there", "restart": "50ms",
            "upon": { "message": "append", "nth": 3 },
        },
        { "every": "1500ms", "upgrade": "all", "gap": "100ms" },
        {
            "every": "3s", "damage": { "nodes": "n1", "file": "*", "how": "flip" },
            "restart": "50ms", "upon": { "file": "*" },
        },
        { "every": "2s", "restore": "any", "age": "1s", "restart": "50ms" },
        { "every": "1s", "reconfigure": "all", "for": "1ms" },
    ]);
    let options = format!("--set budget=\"unlimited\" --set nemesis={nemesis} --format json");

    let (first, _) = place.document(&format!("run calm.json {options} --drawn drawn.json"));
    let (second, _) = place.document("run drawn.json --format json --trace trace.jsonl");

    assert!(first["digest"].is_string(), "{first:#}");
    assert_eq!(first["digest"], second["digest"]);

    let trace = place.read("trace.jsonl");
    for kind in ["stop-requested", "upgraded", "damaged", "restored", "given up"] {
        assert!(trace.contains(&format!("\"{kind}\"")), "{kind}");
    }
}

#[test]
fn a_reconfiguration_that_times_out_has_an_unknown_outcome_and_is_not_retried() {
    let place = TestFolder::new();
    let faults = json!([
        { "at": "1s", "pause": "all", "for": "2s" },
        { "at": "1100ms", "reconfigure": "all", "for": "500ms" },
    ]);

    let output = place.elara(&format!("run calm.json --set faults={faults} --trace trace.jsonl"));
    assert_eq!(output.status.code(), Some(0), "{}", out(&output));

    let trace = place.read("trace.jsonl");
    let is_reconfiguration =
        |line: &&str| line.contains("\"operation\"") && line.contains("reconfigure");
    let events: Vec<&str> = trace.lines().filter(is_reconfiguration).collect();
    assert_eq!(events.len(), 2, "{events:#?}");
    assert!(events[1].contains("\"info\"") && events[1].contains("1600000000"), "{events:#?}");
}

#[test]
fn a_restored_disk_breaks_an_assumption_of_raft_but_one_damaged_disk_does_not() {
    let run = |fault: Value| {
        let command = format!("run calm.json --set faults=[{fault}] --format json");
        let (report, _) = TestFolder::new().document(&command);
        report
    };
    let damage =
        |nodes| json!({ "at": "1s", "damage": { "nodes": nodes, "file": "*", "how": "flip" } });
    assert_eq!(run(damage("n1"))["verdict"], "ok");

    for (fault, reason) in [
        (
            json!({ "at": "1s", "restore": "n1", "age": "500ms" }),
            "a disk was replaced by an older copy",
        ),
        (damage("all"), "the disks of 3 of 3"),
    ] {
        let report = run(fault);
        assert_eq!(report["verdict"], "unknown");
        let reasons = report["unknown-because"].to_string();
        assert!(reasons.contains(&format!("assumption broken: {reason}")), "{reasons}");
    }
}
