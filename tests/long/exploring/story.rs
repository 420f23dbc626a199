//! The story of a failure names its cause: who did not know what, which message was lost, which disk forgot.

use std::ffi::OsStr;
use std::process::Command;

use elara_base::history::{HistoryEvent, Value};
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::NodeId;
use elara_explore::shrink::explained::explain;
use elara_report::shrink::story_text;
use elara_run::options::RunOptions;
use elara_run::run_on;
use elara_run::systems::{OwnSystem, shipped};
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Cluster;
use elara_story::{StepSeverity, Story};

use crate::common;

/// Systems whose rules few readers know. Their stories have few steps.
const SHORT: &[&str] = &["quorum-kv", "txn-kv", "consistent-core", "partition-log"];
const SHORT_STEPS_MAX: usize = 7;

/// How many lines a reader is given, at 80 columns.
const LINES_MAX: usize = 36;

/// Patterns that are off, and what the story of the shortest run without them must say: first the step at which it goes wrong.
const CAUSES: [(&str, &[&str]); 46] = [
    ("adopt", &["n2 proposes the no-op of a new leader for instance 2, though it had accepted"]),
    (
        "bloom-filter",
        &["n1 looks for key 1878 in runs", "though 5 of the bloom filters had excluded it"],
    ),
    (
        "check-quorum",
        &[
            "n1 answers nil after 2 ms, though n2 has won generation 2 by now",
            "(the link from n1 was cut)",
            "it answers without hearing from a majority",
        ],
    ),
    (
        "clock-bound-wait",
        &["n1 shows the change of key 0, which has the timestamp 0.638 s", "the state of 0.624 s"],
    ),
    (
        "consistent-core",
        &["it counts only data-1 as alive, though data-2 took over its partition at 0 s"],
    ),
    ("current-term-commit", &["n1 counts index 2 as committed, though it leads generation 3"]),
    (
        "durable-vote",
        &[
            "n3 votes for n1 in generation 1, though its disk has not synced that yet",
            "and had not synced its vote for n1",
            "n3 votes for n2 in generation 1, though it had voted for n1",
        ],
    ),
    ("fencing-token", &["by worker-1 with token 2, though it has accepted token 6"]),
    (
        "election-restriction",
        &["though its log ends at index 1 of generation 1, and lacks c0's write of 10"],
    ),
    ("emergent-leader", &["though its leader n2 is up", "n3 treats n1 as the leader"]),
    ("fixed-partitions", &["to partition 0, though this key was in partition 1 before"]),
    (
        "follower-reads",
        &["n3 sends a reader of key 0 on to n1, though it has a copy of the data itself"],
    ),
    ("read-index", &["n3 answers nil after 2 ms, though it has applied its log through index 2"]),
    (
        "generation-clock",
        &[
            "n2 truncates its log from index 2 on (3 entries)",
            "though n3 is the deposed leader of generation 1",
            "(n3 is paused)",
        ],
    ),
    (
        "gossip-dissemination",
        &["message records from n1 to n4 is lost, and with it the announcement"],
    ),
    (
        "heartbeat",
        &[
            "n1 waits for n2",
            "n3 does the same",
            "though n2 does not lead, and waits too",
            "n2 crashes",
        ],
    ),
    (
        "high-water-mark",
        &["shows a reader index 1 (c0's event 10 in log 0), though it is not committed yet"],
    ),
    (
        "idempotent-receiver",
        &[
            "n1 applies index 4",
            "it had executed the same request at index 3",
            "whose answer was lost, and asks it again",
        ],
    ),
    ("hybrid-clock", &["issues timestamp 1.015 s, though it has seen timestamp (1.041 s, 1)"]),
    ("incarnation", &["n2 announces that it is alive, though it uses the suspected incarnation"]),
    (
        "joint-consensus",
        &[
            "n1 changes the members in one step",
            "with the votes of n2 and n3 (counts n1, n2, n3 as members)",
        ],
    ),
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
        &["n1 issues timestamp -0.103690460 s, though it has seen timestamp 0.157517073 s"],
    ),
    (
        "lease",
        &[
            "core leaves partition 0 with data-1, though the process that got it has not reported",
            "data-1 crashes",
        ],
    ),
    ("lease-check", &["though data-1 took over its partition at 1.879 s"]),
    (
        "low-water-mark",
        &["n1 deletes its log through index 1, though its snapshot covers only index 0"],
    ),
    (
        "majority-quorum",
        &[
            "n2 acknowledges it after 101 ms, though only n1 and n2 had it in the log",
            "becomes leader of generation 2 with the votes of n3, n4 and n5 (3 of 5)",
        ],
    ),
    (
        "manifest",
        &[
            "n1 starts with runs 28, 29, 31, 32, 42, though its manifest has removed run 29",
            "n1 merges runs 41, 29 into nothing",
            "it finds the value of key 1 in run 29",
        ],
    ),
    (
        "paxos",
        &[
            "becomes leader of generation 6 with the promise of n1 (1 of 3: not a majority)",
            "two values are chosen for instance 2: c0's write of 10 to key 0 and c0's write of 20",
        ],
    ),
    (
        "phi-accrual",
        &["n5 counts n3 as failed after a fixed time", "messages from n3 are still in flight"],
    ),
    (
        "pre-vote",
        &[
            "asks for votes in generation 2 and does not win",
            "though nobody can hear it",
            "n2, the leader of generation 1, steps down",
            "though nobody but n3 has voted in it",
        ],
    ),
    (
        "promise-durable",
        &[
            "n2 promises n3 to accept nothing older than generation 5, though its disk has not",
            "and had not synced its promise to n3 in generation 5",
            "n2 accepts c1's write of 10 to key 0 of generation 3",
        ],
    ),
    (
        "replicated-log",
        &["appends index 2 of generation 1", "though n2, which sent it, has it at index 1"],
    ),
    ("request-batch", &["meanwhile it synced its disk 50 times"]),
    ("request-waiting-list", &["n1 acknowledges it after 2 ms, though only n1 had it in the log"]),
    (
        "segmented-log",
        &["n1 has no room for its log, one file of 128 kB", "n1 stops itself: the disk is full"],
    ),
    (
        "singular-update-queue",
        &["n2 tells n3 what it had accepted when n3 asked, though it has accepted more"],
    ),
    (
        "single-socket-channel",
        &[
            "n2 (group 0) appends index 1",
            "though n1, which sent it, has c0's event 10 in log 0 there",
        ],
    ),
    ("state-watch", &["data-2 owned its partition from 3.002 s to 3.502 s"]),
    ("swim", &["n1 counts n3 as failed after one ping without an answer"]),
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
        &[
            "though no disk had synced it by then",
            "n1 is back with an empty log; it had ended at index 1",
        ],
    ),
];

#[test]
fn the_story_of_each_failure_names_its_cause() {
    let wrong: Vec<String> =
        CAUSES.iter().filter_map(|(pattern, causes)| explained_wrongly(pattern, causes)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// In this run n1 leads, crashes, and only then removes entries or, with the pattern, is elected again.
#[test]
fn a_story_keeps_the_order_of_a_node_and_blames_no_deposed_leader_for_an_election() {
    let compare = ["compare", "without/generation-clock", "--format", "json"];
    let output = Command::new(env!("CARGO_BIN_EXE_elara")).args(compare).output();
    let text = String::from_utf8(output.expect("elara starts").stdout).expect("it is text");
    let (_, later) = text.rsplit_once("n1 crashes").expect("n1 restarts");
    for step in ["n1 truncates its log", "n1 becomes leader of generation 3"] {
        assert!(later.contains(step), "{step} is missing in {later}");
    }
}

/// The problem of the story of the failure without a pattern, if it has one.
fn explained_wrongly(pattern: &str, causes: &[&str]) -> Option<String> {
    let scenario = common::load(&format!("scenarios/without/{pattern}.json"));
    let system = shipped(&scenario.system).expect("it comes with elara");
    let checker = &scenario.failure.as_ref().expect("it records a failure").checker;
    let story = explain(system, &scenario, checker).expect("it fails").story;
    let text = story.lines().join("\n");
    let wrong: Vec<_> =
        story.steps.iter().filter(|step| step.severity == StepSeverity::RootCause).collect();
    let is_short = SHORT.contains(&scenario.system.description.name);
    let problem = if let Some(cause) = causes.iter().find(|cause| !text.contains(**cause)) {
        format!("lacks {cause:?}")
    } else if wrong.len() != 1 || !wrong[0].sentence().contains(causes[0]) {
        "has another wrong step, or several".into()
    } else if story_text(&story.lines(), 80).lines().count() > LINES_MAX
        || is_short && story.steps.len() > SHORT_STEPS_MAX
    {
        "is too long".into()
    } else {
        return None;
    };
    Some(format!("without {pattern}, the story {problem}:\n{text}"))
}

/// The events of a run with a trace have other numbers than those of a run without.
#[test]
fn a_story_is_the_same_with_and_without_a_trace() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let trace = folder.path().join("trace.jsonl");
    let story = |options: &[&OsStr]| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_elara"));
        let run = program.args(["replay", "without/swim"]).args(options).output();
        let text = String::from_utf8(run.expect("the program starts").stdout).expect("it is text");
        assert!(text.starts_with("Violation: "), "{text}");
        text
    };
    assert_eq!(story(&[]), story(&["--trace".as_ref(), trace.as_os_str()]));
}

/// Before the power fails, several clients get the acknowledgement of their writes too early.
#[test]
fn the_wrong_step_is_about_the_write_that_was_lost() {
    let scenario = common::load(common::POWER_FAILURE);
    let without = vec!["write-ahead-log".to_owned()];
    let options = RunOptions { without, keep_trace: true, ..RunOptions::default() };
    let run = elara_run::run(&scenario, &options).expect("it runs");
    let story = Story::of_first(&scenario, &run).expect("writes are lost");
    let found =
        run.violations.iter().find(|it| it.checker == story.checker).expect("it is reported");
    let is_first = |event: &&HistoryEvent| event.request == found.found.requests[0];
    let lost = run.recording.history.iter().find(is_first).expect("a write is lost");
    let lost = elara_base::words::operations::clause(&lost.operation);
    let wrong = story
        .steps
        .iter()
        .find(|step| step.severity == StepSeverity::RootCause)
        .expect("one is wrong");
    assert!(wrong.sentence().contains(&lost), "{lost}: {wrong:?}");
}

#[test]
fn of_a_long_run_the_story_has_only_what_matters() {
    let scenario = common::load("scenarios/west-coast-partition.json");
    let without = vec!["majority-quorum".to_owned()];
    let options = RunOptions { without, keep_trace: true, ..RunOptions::default() };
    let system = shipped(&scenario.system).expect("it comes with elara");
    let run = run_on(system, &scenario, &options).expect("it runs");
    let story = Story::of(&scenario, &run, &run.violations[0]);
    let text = story.lines().join("\n");
    assert!(story.violation.starts_with("Split brain: ") && story.violation.len() < 60, "{text}");
    assert!(story.violation.ends_with(" acknowledged writes are lost"), "{text}");
    for cause in [
        "the links between east (e1, e2 and e3) and west (w1 and w2) are cut",
        "root cause: w2, which has heard nothing from e1",
        "with the votes of w1 and w2 (2 of 5: not a majority)",
        "truncates its log from index",
    ] {
        assert!(text.contains(cause), "{cause:?} is missing:\n{text}");
    }
    assert!(story_text(&story.lines(), 80).lines().count() <= LINES_MAX, "too long:\n{text}");
}

#[test]
fn a_bounded_read_that_is_too_old_is_explained_by_what_it_had_to_see() {
    let text = r#"{ "elara": 1, "name": "slow-clock", "cluster": { "nodes": 3 }, "duration": "4s",
        "system": { "kind": "raft-kv", "options": { "staleness-bound": "500ms" } },
        "workload": { "keys": 1, "operations": { "write": 1 }, "clients": [{ "count": 2 },
            { "count": 2, "operations": { "read-bounded": 1 }, "routing": "reads-near" }] },
        "faults": [{ "at": "1s", "clock": { "nodes": "n3", "drift-ppm": -500000 } },
            { "at": "1.5s", "restart": "n1" }, { "at": "2s", "partition": [["n3"], ["n1", "n2"]] }],
        "checks": { "only": ["bounded-staleness"] } }"#;
    let scenario = Scenario::parse("slow-clock", text.as_bytes(), &[]).expect("it is right");
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = elara_run::run(&scenario, &options).expect("it runs");
    let story = Story::of_first(&scenario, &run).expect("n3 answers for too long");
    let text = story.lines().join("\n");
    assert!(story.violation.contains(", though the staleness bound is 500 ms"), "{text}");
    assert!(!text.contains("legal order") && !text.contains("that write"), "{text}");
    // n1 ran when it was to be started.
    assert!(text.contains("the clock of n3 drifts") && !text.contains("without effect"), "{text}");
}

/// Has no room for anything.
struct Full;

#[derive(Clone, Debug, Hash)]
struct Silence;
impl Message for Silence {}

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
fn a_write_that_fails_was_answered() {
    let scenario = Scenario {
        workload: WorkloadOptions::of(1, &[("write", 1)]),
        ..Scenario::new("full", SystemChoice::own(), Cluster::of_size(1))
    };
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = run_on(&OwnSystem::new(|_| Full), &scenario, &options).expect("it runs");
    let story = Story::of_first(&scenario, &run).expect("it makes no progress");
    assert!(story.violation.ends_with(" fails, though all faults are over: no room"), "{story:?}");
}

/// Writes its register to a new file, removes the old one, and only then gives the new one its name.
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
    let text = r#"{ "elara": 1, "name": "remover", "system": { "kind": "own" }, "cluster": { "nodes": 1 },
        "disk": { "access": "1ms", "sync": "1ms" }, "calm": "0s", "duration": "1s", "quiet": "1s",
        "workload": { "clients": [{ "count": 2 }], "script": [
            { "client": 1, "at": "150ms", "do": "read", "key": 0 },
            { "client": 0, "at": "10ms", "do": "write", "key": 0, "value": 1 },
            { "client": 0, "at": "100ms", "do": "write", "key": 0, "value": 2 }] },
        "faults": [{ "at": "50ms", "upon": { "disk-operation": 4 }, "crash": "there", "restart": "10ms" }] }"#;
    let scenario = Scenario::parse("remover", text.as_bytes(), &[]).expect("it is right");
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = run_on(&OwnSystem::new(|_| Remover), &scenario, &options).expect("it runs");
    let story = Story::of_first(&scenario, &run).expect("the register is gone");
    let text = story.lines().join("\n");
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
        let scenario = common::load(&format!("scenarios/{file}.json"));
        let options = RunOptions { keep_events: true, ..RunOptions::default() };
        let run = elara_run::run(&scenario, &options).expect("it runs");
        let words = run.words();
        let text: String = run.recording.trace.iter().map(|it| words.line(it)).collect();
        assert!(text.contains(&format!(" receives {name} from ")), "{file}");
        assert!(!text.contains("message core"), "{file}");
    }
}
