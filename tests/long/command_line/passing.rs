//! Exit code 0 means "run and checked", in every command. A system that recovers has no violation.

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::stderr;

/// A folder whose `s.json` has three nodes of a system, and these keys.
fn folder(kind: &str, keys: &Value) -> TestFolder {
    let mut scenario = json!({
        "elara": 1, "name": "s", "system": { "kind": kind }, "cluster": { "nodes": 3 },
        "network": { "delay": "1ms" }, "workload": { "clients": [{ "count": 3 }] },
        "duration": "3s",
    });
    for (key, value) in keys.as_object().unwrap() {
        scenario[key] = value.clone();
    }

    let place = TestFolder::new();
    place.write("s.json", &scenario.to_string());
    place
}

#[track_caller]
fn expect(place: &TestFolder, arguments: &str, code: i32, part: &str) {
    let output = place.elara(arguments);
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(code) && line.contains(part), "{arguments}: {text}");
}

#[track_caller]
fn expect_ok(place: &TestFolder, run: &str) {
    let (report, code) = place.document(&format!("{run} --format json"));
    assert!(code == Some(0) && report["verdict"] == "ok", "{run}: {report}");
}

#[track_caller]
fn expect_violation(place: &TestFolder, run: &str, checker: &str) {
    let (report, code) = place.document(&format!("{run} --format json"));
    assert!(code == Some(1) && report["violations"][0]["checker"] == checker, "{run}: {report}");
}

#[test]
fn a_run_in_which_every_update_times_out_is_unknown() {
    for (kind, timeout) in [("txn-kv", "60ms"), ("quorum-kv", "5ms")] {
        let mut keys = json!({
            "disk": { "sync": "20ms" },
            "workload": { "clients": [{ "count": 3 }], "think": "300ms", "timeout": timeout },
            "faults": [{ "at": "2s", "power-failure": "all", "restart": "500ms" }],
        });
        if kind == "txn-kv" {
            keys["workload"]["operations"] = json!({ "txn": 1 });
        }
        let place = folder(kind, &keys);

        expect(&place, "run s.json", 3, "`workload.timeout`");
        expect(&place, "sweep s.json --seeds 5 --no-remember", 3, "`workload.timeout`");
        expect_ok(&place, "run s.json --set workload.timeout=2s");
    }
}

#[test]
fn replay_does_not_approve_a_fix_that_breaks_the_system() {
    let place = TestFolder::new();
    let record = std::fs::read_to_string("scenarios/without/read-index.json").unwrap();
    let mut record: Value = serde_json::from_str(&record).unwrap();
    record["expect"] = json!("ok");

    for (without, code) in [(json!(["randomized-timeout"]), 3), (json!([]), 0)] {
        record["without"] = without;
        place.write("record.json", &record.to_string());
        expect(&place, "replay record.json", code, "");
    }
}

#[test]
fn a_service_level_counts_an_outage_before_the_first_answer() {
    let keys = json!({
        "workload": { "clients": [{ "count": 5 }], "rate": 50 },
        "service-level": { "within": "100ms", "share": 0.8, "rate": 40 },
        "faults": [{ "at": "200ms", "power-failure": "all", "restart": "8s" }],
        "duration": "10s",
    });
    let place = folder("raft-kv", &keys);

    expect_violation(&place, "run s.json", "service-level");
    expect_ok(&place, "run s.json --set faults=[]");
}

#[test]
fn a_service_level_is_never_ignored_silently() {
    let place = TestFolder::new();
    let run = "run patterns/31-request-batch --without request-batch";

    expect_violation(&place, &format!("{run} --set budget=unlimited"), "service-level");
    expect(&place, &format!("{run} --set checks=safety"), 2, "service-level");
}

#[test]
fn one_slow_operation_among_a_few_neither_meets_nor_misses_a_share() {
    let write =
        |n| json!({ "client": 0, "at": format!("{n}s"), "do": "write", "key": 0, "value": n });
    let pause = |n| json!({ "at": format!("{}s", n + 2), "pause": "all", "for": "120ms" });
    let script: Value = (1..=5).map(write).collect();

    for (pauses, code) in [(0, 0), (1, 3), (2, 1)] {
        let keys = json!({
            "workload": { "clients": [{ "count": 1 }], "script": script },
            "service-level": { "within": "100ms", "share": 0.99 },
            "faults": (0..pauses).map(pause).collect::<Value>(),
            "duration": "6s",
        });
        expect(&folder("raft-kv", &keys), "run s.json", code, "");
    }
}

#[test]
fn the_pauses_of_the_recovery_phase_are_not_an_outage() {
    let keys = json!({
        "network": { "delay": "1ms", "loss": 0.001 },
        "workload": { "clients": [{ "count": 20 }], "timeout": "3s" },
        "service-level": { "within": "1s", "share": 0.9, "outage": "400ms" },
    });
    expect_ok(&folder("quorum-kv", &keys), "run s.json");
}

#[test]
fn a_merge_is_no_better_than_its_worst_shard() {
    let place = folder("raft-kv", &json!({}));

    expect(&place, "sweep s.json --seeds 4 --shard 1/2 --out 1.json", 0, "");
    expect(&place, "sweep s.json --seeds 4 --shard 2/2 --out 2.json --for 1ns", 3, "");
    expect(&place, "merge 1.json 2.json", 3, "shard");
}

#[test]
fn loss_overload_and_contention_are_not_violations() {
    let lossy = json!({
        "cluster": { "nodes": 5 },
        "network": { "delay": "1ms", "loss": 0.3, "ordered": true },
        "workload": { "clients": [{ "count": 6 }], "retry": "100ms", "backoff": "300ms" },
        "nemesis": [{ "pause": "minority", "every": "1s", "for": "1500ms" }],
    });
    let short_timeouts = json!({
        "network": { "delay": "1ms", "loss": 0.3 },
        "workload": {
            "clients": [{ "count": 3 }], "timeout": "5ms", "retry": "5ms", "backoff": "1ms",
        },
        "faults": [{ "at": "1s", "crash": "n1", "restart": "500ms" }],
    });
    let overloaded = json!({
        "system": { "kind": "raft-kv", "options": { "window": 1 } },
        "network": { "delay": "15ms", "client-delay": "100us", "corruption": 0.01 },
        "workload": { "clients": [{ "count": 14 }], "timeout": "100ms" },
        "nemesis": "swarm",
    });
    let contended = json!({
        "network": { "delay": "20ms" },
        "workload": { "clients": [{ "count": 30 }], "keys": 1, "think": "1ms" },
        "duration": "1s",
    });

    for (kind, keys) in [
        ("paxos-kv", lossy),
        ("quorum-kv", short_timeouts),
        ("raft-kv", overloaded),
        ("txn-kv", contended),
    ] {
        let place = folder(kind, &keys);
        for seed in 1..=effort::sample_size(3, 10) {
            let (report, _) = place.document(&format!("run s.json --seed {seed} --format json"));
            assert_eq!(report["violations"], json!([]), "{kind}, seed {seed}");
        }
    }
}

/// Howard and Abraham, "Raft does not guarantee liveness in the face of network faults", 2020.
#[test]
fn a_leader_that_receives_nothing_must_step_down() {
    let cut_to_leader = json!({ "one-way": { "from": ["n2", "n3"], "to": "n1" } });
    let keys = json!({
        "system": { "kind": "raft-kv", "options": { "first-leader": "n1" } },
        "workload": { "clients": [{ "count": 2 }], "operations": { "write": 1 } },
        "faults": [{ "at": "2s", "partition": cut_to_leader }],
        "recovery-heals": "core",
    });
    let place = folder("raft-kv", &keys);

    expect(&place, "sweep s.json --seeds 30 --no-remember", 0, "");
    expect_violation(&place, "run s.json --without check-quorum", "progress");
    expect_ok(&place, "run s.json --without check-quorum --set recovery-heals=all");
}

#[test]
fn a_long_client_timeout_needs_no_longer_recovery_limit() {
    expect_ok(&TestFolder::new(), "run gossip-membership/swarm --set workload.timeout=10s");
}

#[test]
fn too_many_partitions_are_refused() {
    let run = "run txn-kv/swarm --set system.options.partitions=4294967295";
    expect(&TestFolder::new(), run, 2, "partitions");
}
