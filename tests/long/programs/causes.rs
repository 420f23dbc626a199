//! Two bugs of one program stay two failures, although both end it with the same exit code.

use serde_json::json;
use support::folder::TestFolder;

use super::runnable;

fn folder(think: &serde_json::Value) -> TestFolder {
    let place = TestFolder::new();
    let program =
        runnable(&format!("python3 {}/tests/programs/two_bugs.py", env!("CARGO_MANIFEST_DIR")));
    let scenario = json!({
        "elara": 1, "name": "two-bugs",
        "system": { "kind": "program", "options": { "command": program } },
        "cluster": { "nodes": 1 },
        "workload": {
            "kind": "echo", "clients": [{ "count": 1 }], "operations": { "echo": 1 }, "think": think
        },
        "duration": "1s", "checks": "safety",
    });
    place.write("two.json", &scenario.to_string());
    place
}

#[test]
fn a_sweep_has_one_cause_for_each_bug() {
    let place = folder(&json!({ "exponential": "50ms" }));
    let (sweep, _) =
        place.document("sweep two.json --seeds 10 --no-remember --trust --format json");

    let causes = sweep["causes"].as_array().expect("a list");
    let mut causes: Vec<String> =
        causes.iter().map(|cause| cause["cause"].as_str().expect("a text").into()).collect();
    causes.sort();
    let exit = |error| format!("exit: it exited with code 1 (# has {error})");
    assert_eq!(causes, [exit("no room for request #"), exit("waited # s")]);
}

#[test]
fn shrinking_keeps_the_bug_that_it_began_with() {
    let place = folder(&json!("60ms"));
    let (shrunk, _) = place.document("shrink two.json --runs 40 --trust --format json");
    assert!(shrunk["explanation"][0].to_string().contains("has no room"), "{shrunk:#}");
    assert_eq!(shrunk["after"]["operations"], 6);
}
