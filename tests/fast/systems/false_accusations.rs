//! The scenario of a correct system causes no false violation: neither its clocks, nor its time
//! limits, its workload or its administrators.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::claim::Claim;
use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::history::{Phase, functions};
use elara_base::trace::Event;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::warnings::warnings;
use elara_scenario::{Scenario, ScenarioError, ScenarioFile};

fn parse(system: &str, set: &[&str]) -> Result<Scenario, ScenarioError> {
    let text = format!(
        r#"{{ "elara": 1, "name": "correct", "system": {{ "kind": "{system}" }},
            "cluster": {{ "nodes": 3 }},
            "network": {{ "delay": "1ms" }},
            "workload": {{ "clients": [{{ "count": 1 }}], "think": "100ms" }},
            "duration": "1s" }}"#
    );
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    support::parse("correct.json", text.as_bytes(), &set)
}

/// The warnings before a run, and the run.
fn run(system: &str, set: &[&str]) -> (Vec<String>, RunReport) {
    let scenario = parse(system, set).unwrap_or_else(|error| panic!("{error}"));
    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    let warnings = warnings(&ScenarioFile::from(&scenario))
        .into_iter()
        .map(|warning| warning.message)
        .collect();
    (warnings, support::book::run(&scenario, &options).expect("it can be run"))
}

#[test]
fn timestamps_may_be_ahead_by_the_bound_that_clocks_state() {
    let long_timeouts =
        ["system.options.request-deadline=5s", "workload.timeout=10s", "workload.retry=5s"];
    let in_a_fault = r#"faults=[{"at":"0.1s","clock":{"nodes":"all","bound":"700ms"}}]"#;

    // A fault that sets the bound may also make it a wrong one, which breaks an assumption.
    for (bound, verdict) in
        [("clock.bound=500ms", RunVerdict::Ok), (in_a_fault, RunVerdict::Unknown)]
    {
        let (warnings, run) =
            run("txn-kv", &[&long_timeouts[..], &[bound, "duration=3s"]].concat());
        assert_eq!((warnings, run.verdict), (Vec::new(), verdict), "{run}");
        assert!(run.held.contains(&"clock-bounds".to_owned()), "{:?}", run.held);
    }
}

#[test]
fn impossible_timings_give_a_warning_and_no_violation() {
    for (system, set, expected) in [
        ("txn-kv", "disk.sync=100ms", "10 syncs"),
        ("partition-log", "cpu.handler=100ms", "2 handlers"),
        ("paxos-kv", "network.delay=400ms", "a round trip"),
    ] {
        let (warnings, run) = run(system, &[set]);
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{set}: {warnings:?}");
        assert_eq!(run.verdict, RunVerdict::Unknown, "{set}: {run}");
        let mut reasons = run.unknown_because.iter();
        assert!(reasons.any(|reason| reason.contains("these settings cannot work")), "{run}");
    }
}

#[test]
fn impossible_timings_excuse_no_wrong_answer() {
    let cut = r#"faults=[{"at":"1s","partition":["n1",["n2","n3"]],"for":"2s"}]"#;
    let wrong =
        [r#"without=["majority-quorum"]"#, cut, "duration=4s", "workload.clients[0].count=3"];
    let (warnings, run) =
        run("raft-kv", &[&wrong[..], &["system.options.staleness-bound=1ms"]].concat());

    assert_eq!((warnings.len(), run.verdict), (1, RunVerdict::Violation), "{run}");
}

#[test]
fn a_minority_may_take_as_long_to_refuse_as_its_clients_wait() {
    let mut scenario = support::load("scenarios/west-coast-partition.json");
    let seconds = std::time::Duration::from_secs;
    scenario.workload.timeout = seconds(10);
    scenario.workload.backoff = seconds(2);
    scenario.workload.think =
        elara_base::primitives::distribution::Distribution::Constant(seconds(1));

    let run = support::run(&scenario, 1, &[]);
    assert!(run.held.contains(&"quiet-minority".to_owned()), "{run}");
}

#[test]
fn the_default_workload_of_a_log_sends_and_polls() {
    let (_, run) = run("partition-log", &[]);
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
}

#[test]
fn a_function_that_the_system_lacks_is_bad_input() {
    for (system, set, expected) in [
        (
            "partition-log",
            r#"workload.operations={"write":1}"#,
            "no function `write`; use `send` or `poll`",
        ),
        ("partition-log", r#"workload.operations={"txn":1}"#, "no function `txn`"),
        (
            "quorum-kv",
            r#"workload.clients[0].operations={"cas":1}"#,
            "quorum-kv has no function `cas`",
        ),
        (
            "gossip-membership",
            r#"workload.script=[{"client":0,"at":"0s","do":"delete","key":1}]"#,
            "no function `delete`",
        ),
    ] {
        let error = parse(system, &[set]).expect_err(set).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// The times of the changes of members in the report, and those of their requests in the history,
/// in milliseconds.
fn changes_in_a_partition(count: u64) -> (Vec<u64>, Vec<u64>) {
    let change = |index| {
        let members = [r#"["n1","n2","n3","n4"]"#, r#"["n2","n3","n4","n5"]"#][index as usize % 2];
        format!(r#"{{"at":"{}ms","reconfigure":{members}}}"#, 3_000 + 100 * index)
    };
    let changes: Vec<String> = (0..count).map(change).collect();
    let cut = r#"{"at":"1s","partition":[["n1"],["n2"],["n3"],["n4"],["n5"]],"for":"5s"}"#;
    let faults = format!("faults=[{cut},{}]", changes.join(","));

    let (_, run) = run("raft-kv", &["cluster.nodes=5", "duration=8s", &faults]);
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");

    let requests = run.recording.history.iter().filter(|event| {
        event.phase == Phase::Invoke && event.operation.function == functions::RECONFIGURE
    });
    let sent = requests.map(|event| event.at.as_nanos() / 1_000_000);
    // The first fault is the partition.
    let reported = run.overview.faults[1..].iter().map(|span| span.from.as_nanos() / 1_000_000);
    (reported.collect(), sent.collect())
}

#[test]
fn changes_of_the_members_overlap() {
    assert_eq!(changes_in_a_partition(2), (vec![3_000, 3_100], vec![3_000, 3_100]));
}

#[test]
fn a_change_that_waits_for_an_administrator_is_reported_when_it_is_sent() {
    let (reported, sent) = changes_in_a_partition(9);
    assert_eq!(reported, sent);
    assert!(sent[7] == 3_700 && sent[8] > 6_000, "{sent:?}");
}

#[test]
fn the_recovery_phase_heals_the_only_node_of_a_client() {
    let crash = r#"faults=[{"at":"0.5s","crash":"n1"}]"#;
    for seed in ["seed=1", "seed=2", "seed=3", "seed=4", "seed=5", "seed=6"] {
        let (_, run) =
            run("quorum-kv", &["workload.routing=fixed", "recovery-heals=core", crash, seed]);
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    }
}

#[test]
fn clients_that_cannot_follow_a_redirect_give_a_warning_and_no_violation() {
    let (warnings, run) =
        run("raft-kv", &["workload.routing=fixed", "workload.clients[0].count=3"]);
    assert!(warnings[0].contains("the routing `fixed` do not follow"), "{warnings:?}");
    assert_eq!(run.verdict, RunVerdict::Unknown, "{run}");
}

#[test]
fn the_backlog_of_a_fault_is_not_blamed_on_the_system() {
    for (fault, verdict) in [
        (r#""link":{"from":"all","to":"all","delay":"1h"}"#, RunVerdict::Ok),
        (r#""slow-cpu":{"nodes":"all","handler":"20s"}"#, RunVerdict::Ok),
        (r#""disk":{"nodes":"all","slower":10000}"#, RunVerdict::Ok),
        (r#""slow-cpu":{"nodes":"all","handler":"1h"}"#, RunVerdict::Unknown),
    ] {
        let faults = format!(r#"faults=[{{"at":"2s","for":"0.7s",{fault}}}]"#);
        let (_, run) =
            run("quorum-kv", &["network.ordered=true", "disk.sync=2ms", "duration=3s", &faults]);
        assert_eq!(run.verdict, verdict, "{fault}: {run}");
    }
}

#[test]
fn a_node_gets_time_for_the_inputs_that_have_piled_up_in_a_pause() {
    let pause = r#"faults=[{"at":"0.1s","pause":"n3"}]"#;
    let clients =
        r#"workload={"clients":[{"count":3}],"routing":"fixed","think":"50ms","timeout":"300ms"}"#;
    let (_, run) = run("quorum-kv", &[pause, clients, "duration=20s", "cpu.handler=3ms"]);
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
}

#[test]
fn a_backlog_hides_no_system_that_never_recovers() {
    let faults = r#"faults=[{"at":"0.9s","slow-cpu":{"nodes":"all","handler":"30s"}},
        {"at":"0.95s","crash":"leader"}]"#;
    let (_, run) = run("raft-kv", &[faults, r#"without=["heartbeat"]"#]);
    assert!(run.conclusive_violations().any(|found| found.checker == "progress"), "{run}");
}

/// The number of aborts that were decided after all participants had voted yes.
fn aborts_despite_all_votes(scenario: &Scenario) -> usize {
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = support::book::run(scenario, &options).expect("it can be run");
    assert!(run.violations.is_empty(), "{run}");

    let mut needed = BTreeMap::new();
    let mut votes: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    let mut aborts = 0;
    for (_, claim) in run.recording.trace.iter().filter_map(Event::claim) {
        let Claim::Agreement(agreement) = *claim else { continue };
        match agreement {
            Agreement::Began { transaction, participants } => {
                needed.insert(transaction, participants as usize);
            }
            Agreement::Voted { transaction, participant, vote: CommitVote::Yes } => {
                votes.entry(transaction).or_default().insert(participant);
            }
            Agreement::Decided { transaction, decision: Decision::Abort, .. } => {
                let count = votes.entry(transaction).or_default().len();
                aborts += usize::from(needed.get(&transaction) == Some(&count));
            }
            _ => {}
        }
    }
    aborts
}

#[test]
fn a_coordinator_may_abort_when_a_vote_is_late() {
    let slow_tail = r#"network={"delay":{"pareto":"5ms"},"ordered":true}"#;
    let set = [slow_tail, r#"workload.operations={"txn":1}"#, "workload.think=1ms", "duration=5s"];
    let scenario = parse("txn-kv", &set).unwrap();
    let mut seeded = (1..=40).map(|seed| Scenario { seed, ..scenario.clone() });
    assert!(seeded.any(|scenario| aborts_despite_all_votes(&scenario) > 0));
}

#[test]
fn txn_kv_does_not_abort_when_all_votes_are_in_time() {
    for name in ["prepare-just-before-the-deadline", "votes-wait-behind-a-timer"] {
        let scenario = support::load(&format!("scenarios/regressions/{name}.json"));
        assert_eq!(aborts_despite_all_votes(&scenario), 0, "{name}");
    }
}
