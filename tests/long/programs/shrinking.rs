//! A failure of real servers shrinks in few runs.

use serde_json::{Value, json};
use support::folder::TestFolder;

use super::runnable;

/// Only the aimed power failure matters, and one write before it.
fn folder() -> TestFolder {
    let place = TestFolder::new();
    let programs = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs");
    let program = runnable(&format!("python3 {programs}/forgetful.py"));
    let client = runnable(&format!("python3 {programs}/workloads_client.py {{server}}"));

    let scenario = json!({
        "elara": 1, "name": "forgetful", "duration": "6s", "recovery": "2s",
        "servers": {
            "db": { "run": program, "files": { "journal": "" }, "ready": { "port": 7000 } }
        },
        "clients": { "run": client, "count": 2 },
        "workload": { "kind": "lin-kv", "think": "150ms" },
        "disk": { "survival": 0.1 },
        "faults": [
            { "at": "1s", "pause": "db1", "for": "200ms" },
            { "at": "2s", "crash": "db1", "restart": "100ms" },
            { "at": "3s", "power-failure": "all", "restart": "100ms", "aim": "1s" },
            { "at": "5s", "pause": "db1", "for": "200ms" },
        ],
    });

    place.write("lost.json", &scenario.to_string());
    place
}

#[test]
fn a_lost_write_shrinks_to_one_fault_and_one_write_in_a_few_runs_with_any_number_of_threads() {
    let place = folder();
    let (shrunk, _) = place.document("shrink lost.json -o two.json --jobs 2 --trust --format json");

    let before = &shrunk["before"];
    let after = &shrunk["after"];
    assert!(before["operations"].as_u64() > Some(50), "{shrunk:#}");
    assert_eq!([&after["faults"], &after["operations"]], [1, 1], "{shrunk:#}");
    assert!(shrunk["complete"] == true && shrunk["runs"].as_u64() < Some(20), "{shrunk:#}");

    let record: Value = serde_json::from_str(&place.read("two.json")).expect("it is JSON");
    assert_eq!(record["faults"][0]["loses"], json!({ "db1": ["writes journal"] }));
    assert_eq!(place.elara("replay two.json --trust").status.code(), Some(1));

    place.elara("shrink lost.json -o one.json --jobs 1 --trust");
    assert_eq!(place.read("one.json"), place.read("two.json"));
}
