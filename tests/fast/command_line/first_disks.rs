//! The `files` and the `init` of a kind of server make its first disk.

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::needs;

/// A folder with the scenario `first.json`. At each start, its servers log the file that `init`
/// made, and whether they have used the disk before.
fn place(init: &str, faults: &Value) -> TestFolder {
    needs::ptrace();
    let place = TestFolder::new();

    let scenario = json!({
        "elara": 1, "name": "first", "faults": faults, "duration": "2s",
        "servers": { "db": {
            "count": 2, "files": { "conf/name": "{name}" }, "environment": { "KIND": "db" },
            "init": init,
            "run": "echo found $(cat made) $(ls used 2>/dev/null) .; : > used; sync; sleep 100",
        } },
        "clients": { "run": "true" }, "workload": "commands",
    });

    place.write("first.json", &scenario.to_string());
    place
}

#[test]
fn the_first_disk_is_durable_and_returns_after_a_wipe() {
    let faults = json!([
        { "at": "500ms", "power-failure": "db2", "restart": "10ms" },
        { "at": "1s", "wipe": "db2", "restart": "10ms" },
    ]);
    let place = place("sleep 5; echo $KIND {number} $(cat conf/name) > made", &faults);

    place.elara("run first.json --trust --set disk.survival=0 --trace trace.jsonl");
    let trace = place.read("trace.jsonl");

    let logged = trace.lines().filter_map(|line| line.split_once("writes: found "));
    let found = logged.filter_map(|(_, rest)| rest.split_once(" ."));
    let mut found: Vec<&str> = found.map(|(words, _)| words).collect();
    // The two servers start in any order.
    found[..2].sort_unstable();
    assert_eq!(found, ["db 1 db1", "db 2 db2", "db 2 db2 used", "db 2 db2"]);
}

#[test]
fn a_run_is_the_same_with_a_disk_that_was_made_for_another_seed() {
    let place = place("head -c 8 /dev/urandom | od -An -tx1 > made", &json!([]));
    let expected = "--trust --set expect={\"violation\":\"exit\"} --format json";

    let (sweep, _) =
        place.document(&format!("sweep first.json --seeds 2 --no-remember {expected}"));
    let (run, _) = place.document(&format!("run first.json --seed 2 {expected}"));

    assert!(run["digest"].is_string(), "{run:#}");
    assert_eq!(sweep["failures"][1]["digest"], run["digest"], "{sweep:#}");
}

#[test]
fn a_failed_init_is_an_error_that_shows_its_last_output() {
    for (init, because) in [
        ("echo no room for {name} >&2; exit 3", "db1 cannot be prepared: it exited with code 3"),
        ("echo no room for {name}; exit 3", "| no room for db1"),
        ("sleep 1000", "it did not end within"),
        ("no-such-tool", "there is no command no-such-tool"),
    ] {
        place(init, &json!([])).refused("run first.json --trust", because);
    }
}
