//! The explanation of a failure names its cause: who did not know what, which message was lost,
//! which disk forgot.

use std::ffi::OsStr;
use std::process::Command;

use elara_base::history::{HistoryEvent, Value};
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::ids::NodeId;
use elara_explanation::Explanation;
use elara_explore::shrink::explained::explain;
use elara_report::shrink::explanation_text;
use elara_run::options::RunOptions;
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Topology;
use support::book::shipped;
use support::clusters::opaque;

/// Systems whose rules few readers know. Their explanations have few steps.
const SHORT_SYSTEMS: &[&str] = &["quorum-kv", "txn-kv", "consistent-core", "partition-log"];
const SHORT_STEPS_MAX: usize = 10;

/// The length limit of an explanation, at 80 columns.
const LINES_MAX: usize = 36;

/// Patterns that are off, and what the explanation of the shortest run without them must say.
const CAUSES: [(&str, &[&str]); 46] = [
    ("adopt", &["n2 proposes the no-op of a new leader for instance 2", "violation of consensus"]),
    (
        "bloom-filter",
        &["n1 looks for key 1878 in runs", "though 5 of the bloom filters had excluded it"],
    ),
    (
        "check-quorum",
        &[
            "n1 becomes leader of generation 1",
            "n3 becomes leader of generation 2",
            "n1 answers nil",
        ],
    ),
    (
        "clock-bound-wait",
        &["n1 shows the change of key 0, which has the timestamp 0.638 s", "the state of 0.624 s"],
    ),
    ("consistent-core", &["it counts only data-1 as alive", "have both held the lease"]),
    ("current-term-commit", &["n1 commits index 2 of generation 1", "as leader of generation 3"]),
    (
        "durable-vote",
        &["n3 loses power", "n3 votes for n2 in generation 1, though it had voted for n1"],
    ),
    ("fencing-token", &["by worker-1 with token 2", "accepts token 2 after token 6"]),
    ("election-restriction", &["n3 leads generation 2 without the committed entry"]),
    ("emergent-leader", &["n3 treats n1 as the leader, because"]),
    ("fixed-partitions", &["is mapped to partition 1 and to partition 0"]),
    (
        "follower-reads",
        &["n3 sends a reader of key 0 on to n1, though it has a copy of the data itself"],
    ),
    ("read-index", &["n3 answers nil", "applied through index 2 only"]),
    (
        "generation-clock",
        &[
            "n3 is paused",
            "n2 truncates its log from index 2 on while handling AppendEntries from n3",
        ],
    ),
    (
        "gossip-dissemination",
        &["n1 announces that key 0 is 10", "message records from n1 to n4 is lost"],
    ),
    ("heartbeat", &["n2 crashes", "n1 waits for n2", "n2 waits for a leader"]),
    ("high-water-mark", &["shows a reader index 1", "as committed only through index 0"]),
    (
        "idempotent-receiver",
        &["message reply from n1 to c0 is lost", "was executed twice, at index 3 and at index 4"],
    ),
    ("hybrid-clock", &["gives stamp 1.015 s to an event whose cause has stamp (1.041 s, 1)"]),
    ("incarnation", &["n2 announces that it is alive, though it uses the suspected incarnation"]),
    ("joint-consensus", &["n1 changes the members in one step", "n2 counts n1, n2, n3 as members"]),
    (
        "key-range-partitions",
        &["n1 asks 3 groups for the keys 6 to 8, though these keys are neighbours"],
    ),
    (
        "range-epoch",
        &["n1 serves key 1 in group 0, though group 0 has given this key to another group"],
    ),
    (
        "lamport-clock",
        &["gives stamp -0.103690460 s to an event whose cause has stamp 0.157517073 s"],
    ),
    (
        "lease",
        &[
            "core leaves partition 0 with data-1, though the process that got it has not reported",
            "data-1 crashes",
        ],
    ),
    ("lease-check", &["data-2 is paused", "1.879 s: data-1 owns"]),
    (
        "low-water-mark",
        &["n1 deletes its log through index 1, though its snapshot covers only index 0"],
    ),
    (
        "majority-quorum",
        &["Split brain: ", "is durable on 2 of 5 nodes", "after the votes of n3, n4 and n5"],
    ),
    (
        "manifest",
        &[
            "though its manifest has removed run 29",
            "n1 merges runs 41, 29 into nothing",
            "finds the value of key 1 in run 29",
        ],
    ),
    (
        "paxos",
        &["becomes leader of generation 6, after the promise of n1.", "two values are chosen"],
    ),
    ("phi-accrual", &["n2 counts n1 as failed after a fixed time"]),
    (
        "pre-vote",
        &[
            "n3 asks for votes in generation 2",
            "AppendEntriesReply from n3: it saw a newer generation",
        ],
    ),
    (
        "promise-durable",
        &["n2 loses power", "though it had promised n3 to accept nothing older than generation 5"],
    ),
    ("replicated-log", &["violation of log-matching"]),
    ("request-batch", &["puts each update into a batch of its own"]),
    ("request-waiting-list", &["n1 acknowledges index 4 without waiting for its commit"]),
    (
        "segmented-log",
        &["n1 has no room for its log, one file of 128 kB", "n1 stops itself: the disk is full"],
    ),
    (
        "singular-update-queue",
        &["n2 tells n3 what it had accepted when n3 asked, though it has accepted more"],
    ),
    ("single-socket-channel", &["n2 (group 0) appends index 1", "where frame 9 was due"]),
    ("state-watch", &["was never notified of revision", "3.002 s: data-2 owns"]),
    ("swim", &["n3 counts n1 as failed after one ping without an answer"]),
    (
        "tombstone-retention",
        &["n1 drops the deletion of key 8, though run 2 may have an older value"],
    ),
    (
        "two-phase-commit",
        &["whose part in group 1 is not confirmed, though group 0 has applied its part already"],
    ),
    ("version-vector", &["by the newer cart [10], though nobody has taken 20 out"]),
    (
        "versioned-value",
        &["n2 reads 5 from key 2, though this value is newer than the read's timestamp"],
    ),
    (
        "write-ahead-log",
        &["they were not synced", "but had reported it as durable through index 1"],
    ),
];

#[test]
fn the_explanation_of_each_failure_names_its_cause() {
    let wrong: Vec<String> = CAUSES
        .iter()
        .filter_map(|(pattern, causes)| explanation_problem(pattern, causes))
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// In this run n1 leads, crashes, and only then is overruled or, with the pattern, elected again.
#[test]
fn an_explanation_keeps_the_order_of_a_node_and_blames_no_deposed_leader_for_an_election() {
    let compare = ["compare", "without/generation-clock", "--format", "json"];
    let output = Command::new(env!("CARGO_BIN_EXE_elara")).args(compare).output();
    let text = String::from_utf8(output.expect("elara starts").stdout).expect("it is text");

    let (_, later) = text.rsplit_once("n1 crashes").expect("n1 restarts");
    for step in ["n3 commits another entry", "n1 becomes leader of generation 3"] {
        assert!(later.contains(step), "{step} is missing in {later}");
    }
}

/// The problem of the explanation of the failure without a pattern, if it has one.
fn explanation_problem(pattern: &str, causes: &[&str]) -> Option<String> {
    let record = support::load_file(&format!("scenarios/without/{pattern}.json"));
    let scenario = &record.scenario;
    let system = shipped(&scenario.system);
    let checker = &record.annotations.failure.as_ref().expect("it records a failure").id.checker;
    let explanation = explain(system, &record, checker).expect("it fails").explanation;
    let text = explanation.lines().join("\n");

    let is_short = SHORT_SYSTEMS.contains(&scenario.system.description.name);
    let problem = if let Some(cause) = causes.iter().find(|cause| !text.contains(**cause)) {
        format!("lacks {cause:?}")
    } else if explanation_text(&explanation.lines(), 80).lines().count() > LINES_MAX
        || is_short && explanation.steps.len() > SHORT_STEPS_MAX
    {
        "is too long".into()
    } else {
        return None;
    };
    Some(format!("without {pattern}, the explanation {problem}:\n{text}"))
}

/// The events of a run with a trace have other numbers than those of a run without.
#[test]
fn an_explanation_is_the_same_with_and_without_a_trace() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let trace = folder.path().join("trace.jsonl");
    let explanation = |options: &[&OsStr]| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_elara"));
        let run = program.args(["replay", "without/swim"]).args(options).output();
        let text = String::from_utf8(run.expect("the program starts").stdout).expect("it is text");
        assert!(text.starts_with("Violation: "), "{text}");
        text
    };

    assert_eq!(explanation(&[]), explanation(&["--trace".as_ref(), trace.as_os_str()]));
}

/// Before the power fails, several clients get the acknowledgement of their writes too early.
#[test]
fn the_first_step_is_the_write_that_was_lost() {
    let scenario = support::load(support::POWER_FAILURE);
    let without = vec!["write-ahead-log".to_owned()];
    let options = RunOptions { without, keep_trace: true, ..RunOptions::default() };
    let run = support::book::run(&scenario, &options).expect("it runs");

    let explanation = Explanation::of_first(&scenario, &run).expect("writes are lost");
    let found = run
        .violations
        .iter()
        .find(|violation| violation.checker == explanation.checker)
        .expect("it is reported");
    let is_first = |event: &&HistoryEvent| event.request == found.found.requests[0];
    let lost = run.recording.history.iter().find(is_first).expect("a write is lost");

    let lost = elara_base::words::operations::clause(&lost.operation);
    assert!(explanation.steps[0].sentence().contains(&lost), "{lost}: {explanation:?}");
}

#[test]
fn the_explanation_of_a_long_run_has_only_the_relevant_steps() {
    let scenario = support::load("scenarios/west-coast-partition.json");
    let without = vec!["majority-quorum".to_owned()];
    let options = RunOptions { without, keep_trace: true, ..RunOptions::default() };
    let system = shipped(&scenario.system);
    let run = run_on(system, &scenario, &options).expect("it runs");

    let explanation = Explanation::of(&scenario, &run, &run.violations[0]);
    let text = explanation.lines().join("\n");
    assert!(
        explanation.violation.starts_with("Split brain: ") && explanation.violation.len() < 60,
        "{text}"
    );
    assert!(explanation.violation.ends_with(" acknowledged writes are lost"), "{text}");

    for cause in [
        "the links between east (e1, e2 and e3) and west (w1 and w2) are cut",
        "violation of majority-election: w2 becomes leader",
        "with the votes of w1 and w2 (2 of 5: not a majority)",
        "truncates its log from index",
    ] {
        assert!(text.contains(cause), "{cause:?} is missing:\n{text}");
    }
    assert!(
        explanation_text(&explanation.lines(), 80).lines().count() <= LINES_MAX,
        "too long:\n{text}"
    );
}

#[test]
fn a_stale_bounded_read_is_explained_by_the_staleness_bound() {
    let text = r#"{ "elara": 1, "name": "slow-clock", "cluster": { "nodes": 3 }, "duration": "4s",
        "system": { "kind": "raft-kv", "options": { "staleness-bound": "500ms" } },
        "workload": { "keys": 1, "operations": { "write": 1 }, "clients": [{ "count": 2 },
            { "count": 2, "operations": { "read-bounded": 1 }, "routing": "reads-near" }] },
        "faults": [{ "at": "1s", "clock": { "nodes": "n3", "drift-ppm": -500000 } },
            { "at": "1.5s", "restart": "n1" }, { "at": "2s", "partition": [["n3"], ["n1", "n2"]] }],
        "checks": { "only": ["bounded-staleness"] } }"#;
    let scenario = support::parse("slow-clock", text.as_bytes(), &[]).expect("it is right");

    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = support::book::run(&scenario, &options).expect("it runs");
    let explanation = Explanation::of_first(&scenario, &run).expect("n3 answers for too long");
    let text = explanation.lines().join("\n");

    assert!(explanation.violation.contains(", though the staleness bound is 500 ms"), "{text}");
    assert!(!text.contains("legal order") && !text.contains("that write"), "{text}");
    // n1 ran when it was to be started.
    assert!(text.contains("the clock of n3 drifts") && !text.contains("without effect"), "{text}");
}

/// Rejects every request.
struct Full;

#[derive(Clone, Debug, Hash)]
struct Silence;

impl Node for Full {
    type Message = Silence;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Silence, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.reply(request.token, Reply::Fail("no room"));
    }
}

#[test]
fn a_rejected_write_is_explained_with_its_error() {
    let scenario = Scenario {
        workload: WorkloadOptions::of(1, &[("write", 1)]),
        ..Scenario::new("full", SystemChoice::own(), Topology::of_size(1))
    };

    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = run_on(&opaque("own", |_| Full), &scenario, &options).expect("it runs");
    let explanation = Explanation::of_first(&scenario, &run).expect("it makes no progress");
    assert!(
        explanation.violation.ends_with(" fails, though all faults are over: no room"),
        "{explanation:?}"
    );
}

/// Writes its register to a new file, removes the old one, and only then gives the new one its
/// name.
struct Remover;

impl Node for Remover {
    type Message = Silence;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Silence, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let mut disk = ctx.disk();
        if request.operation.function == "read" {
            let held = disk.read_all("register").ok().and_then(|held| String::from_utf8(held).ok());
            let held = held.and_then(|held| held.parse().ok()).map_or(Value::Nil, Value::Int);
            return ctx.reply(request.token, Reply::ok(held));
        }

        let new = disk.open("new", OpenMode::Any).expect("the disk is sound");
        disk.write(new, 0, request.operation.value.to_string().as_bytes()).expect("it is sound");
        disk.sync(new).expect("it is sound");
        let _ = disk.remove("register");
        disk.rename("new", "register").expect("it is sound");
        disk.sync_directory("").expect("it is sound");
        ctx.reply(request.token, Reply::ok(request.operation.value));
    }
}

#[test]
fn a_crash_between_two_changes_of_the_disk_is_explained_as_one() {
    let text = r#"{ "elara": 1, "name": "remover", "system": { "kind": "own" },
        "cluster": { "nodes": 1 },
        "disk": { "access": "1ms", "sync": "1ms" }, "calm": "0s", "duration": "1s",
        "workload": { "clients": [{ "count": 2 }], "script": [
            { "client": 1, "at": "150ms", "do": "read", "key": 0 },
            { "client": 0, "at": "10ms", "do": "write", "key": 0, "value": 1 },
            { "client": 0, "at": "100ms", "do": "write", "key": 0, "value": 2 }] },
        "faults": [{ "at": "50ms", "upon": { "disk-operation": 4 }, "crash": "there",
            "restart": "10ms" }] }"#;
    let scenario = support::parse("remover", text.as_bytes(), &[]).expect("it is right");

    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = run_on(&opaque("own", |_| Remover), &scenario, &options).expect("it runs");
    let explanation = Explanation::of_first(&scenario, &run).expect("the register is gone");
    let text = explanation.lines().join("\n");

    let between = "n1 is interrupted between the removal of a file and the renaming of a file";
    assert!(text.contains(between), "{text}");
}

/// An explanation is made from a run without a full trace.
#[test]
fn messages_have_the_names_of_their_protocol_also_inside_a_wrapper() {
    for (file, name) in [
        ("without/paxos", "Accept"),
        ("without/durable-vote", "RequestVote"),
        ("patterns/25-consistent-core", "AppendEntries"),
    ] {
        let scenario = support::load(&format!("scenarios/{file}.json"));
        let options = RunOptions { keep_events: true, ..RunOptions::default() };
        let run = support::book::run(&scenario, &options).expect("it runs");

        let words = run.words();
        let text: String = run.recording.trace.iter().map(|event| words.line(event)).collect();
        assert!(text.contains(&format!(" receives {name} from ")), "{file}");
        assert!(!text.contains("message core"), "{file}");
    }
}
