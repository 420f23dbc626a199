//! Checkers and reports use the health of the cluster, not the names of its faults.

use std::path::Path;
use std::process::Command;

use elara_base::primitives::time::Instant;
use elara_explanation::faults::describe;
use elara_run::report::{RunReport, RunVerdict};

/// Runs `west-coast-partition` with slower clients and a partition from 3 s to 21 s. Returns the
/// exit code and the report.
fn west_coast(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_elara"))
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")))
        .args(["run", "west-coast-partition", "--set", "workload.think=300ms"])
        .args(["--set=duration=24s", "--set=faults[0].at=3s", "--set=faults[0].for=18s"])
        .args(["--set=watch.from=5s", "--set=watch.to=21s"])
        .args(arguments)
        .output()
        .expect("elara starts");
    (output.status.code(), String::from_utf8(output.stdout).expect("it is text"))
}

/// The number of cuts in the timeline of a node.
fn cuts_of(node: &str, report: &str) -> usize {
    let row = report.lines().find(|line| line.starts_with(&format!("  {node}  ")));
    row.unwrap_or_else(|| panic!("{report}")).matches("─╌").count()
}

#[test]
fn a_flapping_partition_is_three_cuts_and_the_minority_may_work_between_them() {
    let flapping = ["--set", "faults[0].flapping=3s"];
    let (code, report) = west_coast(&flapping);
    assert_eq!(code, Some(0), "{report}");
    assert_eq!([cuts_of("e1", &report), cuts_of("w1", &report)], [0, 3], "{report}");

    // Without pre-vote, the West raises its generation during each cut.
    let (code, report) =
        west_coast(&[&flapping[..], &["--without", "pre-vote", "--format=json"]].concat());
    assert_eq!(code, Some(1), "{report}");

    let report: serde_json::Value = serde_json::from_str(&report).expect("it is JSON");
    let violation = &report["violations"][0];
    assert_eq!(violation["checker"], "quiet-minority");
    assert!(violation["message"].to_string().contains("moves from generation"), "{violation}");
}

#[test]
fn links_that_lose_every_message_are_cut() {
    let fault = r#"{"at":"3s","link":{"between":["east","west"],"loss":1.0},"for":"18s"}"#;
    let (code, report) = west_coast(&["--set", &format!("faults=[{fault}]")]);
    assert_eq!(code, Some(0), "{report}");
    assert_eq!([cuts_of("e1", &report), cuts_of("w2", &report)], [0, 1], "{report}");

    let (code, report) =
        west_coast(&["--set", &format!("faults=[{}]", fault.replace("1.0", "0.2"))]);
    assert_eq!(code, Some(3), "{report}");
    assert_eq!(cuts_of("w2", &report), 0, "{report}");
}

#[test]
fn a_node_without_a_vote_does_not_make_its_side_a_majority() {
    let (code, report) = west_coast(&["--set", r#"system.options.members=["e1","e2","w1"]"#]);
    assert_eq!(code, Some(0), "{report}");
}

#[test]
fn a_disk_is_repaired_between_the_cuts_of_a_flapping_partition() {
    let verdict = |flapping: &str| {
        let json = format!(
            r#"{{ "elara": 1, "name": "repair", "system": {{ "kind": "raft-kv" }},
                "cluster": {{ "nodes": 3 }}, "duration": "65s",
                "workload": {{ "clients": [{{ "count": 1 }}], "think": "1s" }},
                "faults": [
                    {{ "at": "1s", "partition": {{ "isolate": "n3" }}, "for": "62s" {flapping} }},
                    {{ "at": "2s", "wipe": "n1", "restart": "100ms" }},
                    {{ "at": "55s", "wipe": "n2", "restart": "100ms" }}] }}"#
        );
        let scenario = support::parse("repair", json.as_bytes(), &[]);
        support::run(&scenario.unwrap_or_else(|error| panic!("{error}")), 1, &[]).verdict
    };

    assert_eq!(verdict(r#", "flapping": "30s""#), RunVerdict::Ok);
    assert_eq!(verdict(""), RunVerdict::Unknown);
}

fn run(faults: &str) -> RunReport {
    let json = format!(
        r#"{{ "elara": 1, "name": "faults", "system": {{ "kind": "raft-kv" }},
            "cluster": {{ "nodes": 3 }}, "checks": "safety",
            "workload": {{ "clients": [{{ "count": 1 }}], "think": "300ms" }},
            "duration": "5s", "faults": [{faults}] }}"#
    );
    let scenario = support::parse("faults", json.as_bytes(), &[]);
    support::run(&scenario.unwrap_or_else(|error| panic!("{error}")), 1, &[])
}

#[test]
fn a_fault_ends_with_its_effect_even_before_the_recovery_phase() {
    let faults = [
        r#""crash": "n1", "restart": "100ms""#,
        r#""stop": "n1", "restart": "100ms""#,
        r#""power-failure": "n1", "restart": "100ms""#,
        r#""wipe": "n1", "restart": "100ms""#,
        r#""upgrade": "all", "gap": "100ms""#,
        r#""drop-message": { "from": "all", "to": "all" }"#,
        r#""clock": { "nodes": "n1", "step": "1s" }"#,
        r#""disk": { "nodes": "n1", "bit-rot": 1 }"#,
        r#""pause": "n1" }, { "at": "1500ms", "crash": "n1", "restart": "100ms""#,
    ];

    let at = |seconds: u64| Instant::from_nanos(seconds * 1_000_000_000);
    for fault in faults {
        let run = run(&format!(r#"{{ "at": "1s", {fault} }}"#));
        let since = run.overview.health.fault_free_since(at(4));
        assert!(since.is_some_and(|since| at(1) <= since && since < at(2)), "{fault}: {since:?}");
    }

    for fault in [r#""crash": "n1""#, r#""clock": { "nodes": "n1", "drift-ppm": 100 }"#] {
        let health = run(&format!(r#"{{ "at": "1s", {fault} }}"#)).overview.health;
        assert_eq!([4, 6].map(|second| health.fault_free_since(at(second))), [None, Some(at(5))]);
    }
}

#[test]
fn a_fault_without_an_effect_says_why() {
    let second = |at: &str, fault: &str| {
        let first = r#"{ "at": "1s", "power-failure": "n1", "restart": "1s" }"#;
        let run = run(&format!(r#"{first}, {{ "at": "{at}", {fault} }}"#));
        assert_ne!(run.verdict, RunVerdict::Violation);
        describe(&run.overview, &run.overview.faults[1], Instant::MAX)
    };

    for fault in [
        r#""crash": "n1""#,
        r#""stop": "n1""#,
        r#""pause": "n1""#,
        r#""power-failure": "n1", "restart": "100ms""#,
    ] {
        let text = second("1500ms", fault);
        assert!(text.ends_with("(without effect: down already)"), "{text}");
        assert!(!second("2500ms", fault).contains("without effect"), "{fault}");
    }

    assert!(second("2500ms", r#""restart": "n1""#).ends_with("(without effect: running already)"));
    assert_eq!(second("1500ms", r#""restart": "n1""#), "n1 is started");
    assert_eq!(second("1500ms", r#""crash": ["n1", "n2"]"#), "n2 crashes for 3.5 s");
}
