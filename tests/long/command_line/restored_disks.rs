//! The page cache of a program does not outlive the disk that it belongs to.

use serde_json::json;
use support::folder::TestFolder;
use support::needs;

#[test]
fn stores_to_a_mapping_do_not_reach_a_restored_disk() {
    needs::ptrace();
    needs::tool("python3");

    let place = TestFolder::new();
    place.write("mapped.py", include_str!("../../programs/mapped.py"));
    let scenario = json!({
        "elara": 1, "name": "mapped", "duration": "3s",
        "servers": { "db": { "run": "python3 mapped.py", "ready": { "log": "finds" } } },
        "clients": { "run": "true" }, "workload": "commands",
        "faults": [{ "at": "2500ms", "restore": "db1", "age": "1600ms", "restart": "10ms" }],
    });
    place.write("mapped.json", &scenario.to_string());

    place.elara("run mapped.json --trust --trace trace.jsonl");
    assert_eq!(place.read("trace.jsonl").matches("finds a\"").count(), 2);
}
