//! Named roles: a schedule that is about the leader, whichever node that is.

use elara_base::trace::Fact;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::{Scenario, ScenarioError};
use serde_json::json;

fn scenario(changes: &[&str]) -> Result<Scenario, ScenarioError> {
    let file = json!({
        "elara": 1, "name": "roles", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
        "duration": "4s", "checks": "safety", "network": { "delay": "1ms" },
        "roles": {
            "A": { "is": "leader" }, "B": { "is": "follower" }, "C": { "is": "follower" },
            "next": { "is": "leader", "at": "3s" },
        },
        "workload": {
            "clients": [{ "count": 1 }],
            "script": [{ "client": 0, "at": "0s", "to": "C", "do": "write", "key": 0, "value": 1 }],
        },
        "faults": [
            { "at": "0s", "pause": "there", "for": "1ms", "upon": { "file": "*", "of": "B" } },
            { "at": "1s", "crash": "A" },
            { "at": "3s", "restart": "A" },
            { "at": "3s", "pause": "next", "for": "1ms" },
        ],
    });
    let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
    support::parse("roles.json", file.to_string().as_bytes(), &changes)
}

fn run(change: &str) -> RunReport {
    let options = RunOptions { keep_events: true, ..RunOptions::default() };
    support::book::run(&scenario(&[change]).unwrap(), &options).unwrap()
}

#[test]
fn a_role_binds_to_the_first_matching_node_and_keeps_it() {
    let mut leaders = Vec::new();
    for seed in 1..=6 {
        let run = run(&format!("seed={seed}"));
        assert_eq!(run.verdict, RunVerdict::Ok, "{:?}", run.unknown_because);

        let [a, b, c, next] = [0, 1, 2, 3].map(|role| run.overview.roles[role].nodes[0]);
        assert_eq!(a, run.overview.leaders[0].node);
        assert!(a != b && b != c && c != a && next != a);
        let affected: Vec<_> = run.overview.faults.iter().map(|span| span.nodes[0]).collect();
        assert_eq!(affected, [b, a, a, next]);

        // The client is the endpoint after the three nodes.
        let first_request = run.recording.trace.iter().find_map(|event| match event.fact {
            Fact::Sent { from, to, .. } if from.0 == 3 => Some((event.at, to)),
            _ => None,
        });
        assert_eq!(first_request, Some((run.overview.roles[2].at, c.into())));
        leaders.push(a);
    }

    assert!(leaders.iter().any(|leader| *leader != leaders[0]));
}

#[test]
fn a_role_without_a_node_makes_the_run_unknown() {
    let run = run("cluster.nodes=2");
    assert_eq!(run.verdict, RunVerdict::Unknown);
    assert!(run.unknown_because.concat().contains("never bound"), "{:?}", run.unknown_because);
}

#[test]
fn a_role_that_cannot_work_is_refused() {
    for (change, part) in [
        ("roles.next.at=3.5s", "after faults[3] needs it"),
        ("roles.C.at=1ms", "after workload.script[0] needs it"),
        ("roles.A.at=1s", "in the order of their times"),
        ("roles.C.is=majority", "expected one node"),
        ("roles.A.is=B", "no node or region `B`"),
        ("roles.A.is=there", "no trigger"),
        ("roles.n1.is=any", "taken"),
    ] {
        let error = scenario(&[change]).unwrap_err().to_string();
        assert!(error.contains(part), "{change}: {error}");
    }
}

#[test]
fn no_random_fault_is_drawn_before_its_role() {
    let run = run(r#"nemesis=[{"every":"700ms","pause":"next","for":"1ms"}]"#);
    assert_eq!(run.faults["pause"], 2 + 2);
}
