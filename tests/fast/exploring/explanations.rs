//! Explanations that once said something false. `tests/long/exploring/true_explanations.rs` looks
//! for more.

use elara_base::claim::Claim;
use elara_base::history::Value;
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_explanation::{Explanation, ExplanationStep, side_by_side};
use elara_report::compare::{ComparedRun, Comparison, Side};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_on;
use elara_scenario::Scenario;
use support::clusters::opaque;
use support::judge;

/// One write, then all three machines lose power. A snapshot after each entry syncs the disk, but
/// not the log.
const SNAPSHOT_AFTER_EACH_ENTRY: &str = r#"{
  "elara": 1, "name": "snapshot-after-each-entry",
  "system": { "kind": "raft-kv", "options": { "snapshot-every": 1, "segment-bytes": 1 } },
  "cluster": { "nodes": 3 },
  "network": { "delay": "1ms" },
  "disk": { "access": "0s", "sync": "0s", "survival": 0, "tearing": 0 },
  "clock": { "offset": { "uniform": ["0s", "0s"] }, "drift-ppm": { "uniform": [0, 0] } },
  "cpu": { "handler": "0s" },
  "workload": {
    "clients": [{ "count": 1 }], "operations": { "write": 1, "read": 1 },
    "script": [{ "client": 0, "at": "320ms", "do": "write", "key": 0, "value": 10 }]
  },
  "faults": [{ "at": "340ms", "power-failure": "all", "within": "0s" }],
  "calm": "0s", "duration": "1s", "checks": { "only": ["durability"] }
}"#;

/// The runs with and without the write-ahead log.
fn runs() -> (Scenario, [RunReport; 2]) {
    let scenario =
        support::parse("test", SNAPSHOT_AFTER_EACH_ENTRY.as_bytes(), &[]).expect("it is right");
    let runs = [Vec::new(), vec!["write-ahead-log".to_owned()]].map(|without| {
        let options = RunOptions { without, keep_events: true, ..RunOptions::default() };
        support::book::run(&scenario, &options).expect("it runs")
    });
    (scenario, runs)
}

#[test]
fn a_snapshot_neither_ends_a_log_nor_syncs_it() {
    let (scenario, [_, run]) = runs();
    let explanation = Explanation::of_first(&scenario, &run).expect("the write is lost");

    assert_eq!(judge::problems(&explanation, &run), [""; 0]);
    let text = explanation.lines().join("\n");
    let mistake = explanation.first_mistake().map(ExplanationStep::sentence).unwrap_or_default();
    assert!(
        mistake.ends_with("through index 2, but had reported it as durable through index 3"),
        "{text}"
    );
}

#[test]
fn different_elections_at_the_same_time_are_not_one_step() {
    let (scenario, runs) = runs();

    let explanations = side_by_side(runs.each_ref().map(|run| (&scenario, run)));
    let compared = [0, 1].map(|side| ComparedRun {
        label: "",
        run: &runs[side],
        explanation: &explanations[side],
    });
    let steps = Comparison::of(compared).steps;

    let elections =
        steps.iter().filter(|step| step.text.contains("becomes leader of generation 2"));
    assert_eq!(
        elections.map(|step| step.run).collect::<Vec<_>>(),
        [Side::First, Side::Second],
        "{steps:#?}"
    );
}

/// The judge of explanations can fail: it objects to each of these changes.
#[test]
fn the_judge_rejects_an_explanation_with_a_false_word() {
    let (scenario, [_, run]) = runs();

    let explanation = Explanation::of_first(&scenario, &run).expect("the write is lost");
    let changes = [
        ("appends index 3", "appends index 4"),
        ("writes 10", "writes 20"),
        (" acknowledges it after ", " acknowledges it after 1"),
        ("leader of generation 2", "leader of generation 4"),
        ("the votes of n1", "the votes of"),
        ("n1, n2 and n3 lose", "n1 and n2 lose"),
    ];

    for (original, wrong) in changes {
        let step = explanation.steps.iter().find(|step| step.sentence().contains(original));
        let step =
            step.unwrap_or_else(|| panic!("{original:?} is not in {:#?}", explanation.lines()));
        assert!(
            judge::check_step(step, &step.sentence().replace(original, wrong), &run).is_err(),
            "{wrong}"
        );
    }
}

/// Syncs its vote as it should, writes something else, and does not read the vote after a restart.
struct Forgetful;

impl Node for Forgetful {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() != NodeId(0) {
            return;
        }

        let mut disk = ctx.disk();
        let has_restarted = disk.read_all("vote").is_ok();
        let file = disk.open("vote", OpenMode::Any).expect("the disk is sound");
        disk.write(file, 0, b"vote").expect("it is sound");
        disk.sync(file).expect("it is sound");
        disk.sync_directory("").expect("it is sound");

        let candidate = NodeId(1 + u32::from(has_restarted));
        ctx.claim(Claim::Vote { generation: Generation(1), candidate });
        ctx.note(|| "");
        ctx.disk().write(file, 4096, b"something else").expect("it is sound");
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

#[test]
fn a_vote_that_was_synced_is_not_blamed() {
    let text = r#"{ "elara": 1, "name": "forgetful", "system": { "kind": "own" },
        "cluster": { "nodes": 3 },
        "disk": { "survival": 0 }, "calm": "0s", "duration": "1s",
        "checks": { "only": ["binding-votes"] },
        "faults": [{ "at": "100ms", "power-failure": "n1", "restart": "10ms" }] }"#;

    let scenario = support::parse("forgetful", text.as_bytes(), &[]).expect("it is right");
    let options = RunOptions { keep_events: true, ..RunOptions::default() };
    let run = run_on(&opaque("own", |_| Forgetful), &scenario, &options).expect("it runs");

    let explanation = Explanation::of_first(&scenario, &run).expect("it votes twice");
    let text = explanation.lines().join("\n");
    assert!(text.contains("n1 loses 1 sector") && !text.contains("synced its vote"), "{text}");

    let cause = explanation.first_mistake().map(ExplanationStep::sentence).unwrap_or_default();
    assert_eq!(
        cause, "n1 votes for n3 in generation 1, though it had voted for n2 in it",
        "{text}"
    );
}

#[test]
fn each_outage_of_a_power_failure_that_repeats_is_a_step() {
    // The first outage is harmless. The second one loses the write.
    let json = r#"{ "elara": 1, "name": "again", "system": { "kind": "raft-kv" },
        "cluster": { "nodes": 1 }, "disk": { "sync": "1ms", "survival": 0 },
        "workload": { "clients": [{ "count": 1 }], "keys": 1,
            "script": [{ "client": 0, "at": "2350ms", "do": "write", "key": 0, "value": 7 }] },
        "faults": [{ "at": "1ms", "power-failure": "n1", "restart": "100ms",
            "again": 1.0, "again-within": "3s" }],
        "duration": "10s", "checks": { "only": ["linearizability"] } }"#;

    let scenario = support::parse("again", json.as_bytes(), &[]).expect("it is valid");
    let without = vec!["write-ahead-log".to_owned()];
    let options = RunOptions { without, keep_events: true, ..RunOptions::default() };
    let run = first_failure(|seed| {
        support::book::run(&Scenario { seed, ..scenario.clone() }, &options).expect("it runs")
    });

    let explanation = Explanation::of(&scenario, &run, &run.violations[0]);

    let steps: Vec<String> = explanation.steps.iter().map(ExplanationStep::sentence).collect();
    let outage = steps.iter().position(|step| step == "n1 loses power again for 100 ms");
    let outage = outage.unwrap_or_else(|| panic!("{steps:#?}"));
    assert!(steps[outage + 1].starts_with("n1 loses 1 sector"), "{steps:#?}");
    assert_eq!(steps.iter().filter(|step| step.contains("loses power")).count(), 4, "{steps:#?}");
}

/// A register of one byte that retries a failed fsync, though that has dropped the data.
struct Retrying;

impl Node for Retrying {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.disk().open("value", OpenMode::Any).expect("the disk is sound");
        ctx.disk().sync_directory("").expect("the disk is sound");
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if let Some(value) = request.operation.value.as_int() {
            let byte = u8::try_from(value).expect("a value has one byte");
            let file = ctx.disk().open("value", OpenMode::Any).expect("only fsyncs fail");
            ctx.disk().append(file, &[byte]).expect("only fsyncs fail");
            while ctx.disk().sync(file).is_err() {}
            return ctx.reply(request.token, Reply::ok(value));
        }

        let stored = match ctx.disk().read_all("value").as_deref() {
            Ok([.., byte @ (1..)]) => Value::Int(i64::from(*byte)),
            _ => Value::Nil,
        };
        ctx.reply(request.token, Reply::ok(stored));
    }
}

fn first_failure(run: impl Fn(u64) -> RunReport) -> RunReport {
    (1..=100).map(run).find(RunReport::fails).expect("some seed fails")
}

fn explanation_of_write(value: i64) -> String {
    let json = serde_json::json!({
        "elara": 1, "name": "retrying", "system": { "kind": "own" }, "cluster": { "nodes": 1 },
        "disk": { "sync": "2ms" }, "duration": "1s", "checks": { "only": ["linearizability"] },
        "workload": { "clients": [{ "count": 1 }], "keys": 1,
            "script": [{ "client": 0, "at": "100ms", "do": "write", "key": 0, "value": value }] },
        "faults": [
            { "at": "50ms", "disk": { "nodes": "n1", "sync-failure": 0.5 }, "for": "51ms" },
            { "at": "200ms", "power-failure": "n1", "restart": "100ms" },
        ],
    });
    let system = opaque("own", |_| Retrying);
    let scenario = elara::scenario::parse(&system, &json.to_string()).expect("it is valid");

    let options = RunOptions { keep_trace: true, ..RunOptions::default().explained() };
    let run = first_failure(|seed| {
        run_on(&system, &Scenario { seed, ..scenario.clone() }, &options).expect("it runs")
    });
    Explanation::of_first(&scenario, &run).expect("it fails").lines().join("\n")
}

#[test]
fn an_fsync_that_succeeds_after_a_failed_one_is_a_step() {
    let text = explanation_of_write(7);
    let (_, later) = text.split_once("sync failed (value)").unwrap_or_else(|| panic!("{text}"));
    assert!(later.contains("n1 syncs a file (value)") && !later.contains("not synced"), "{text}");
}

#[test]
fn the_request_whose_handler_panics_is_a_step() {
    let text = explanation_of_write(300);
    assert!(text.contains("100 ms: c0 writes 300 to key 0"), "{text}");
}
