//! Stuck systems never pass. After a fault, a system hangs, refuses or rolls back one kind of
//! update, on all keys or on one. Each kind of host has a test that builds such systems.
//!
//! Each case also runs without its defect, and must then be ok, unless a lost message has kept it
//! from testing anything. So the defect is the reason.

use std::time::Duration;

use elara::run::{RunReport, RunVerdict};
use elara_base::history::{Operation, Value};
use elara_base::node::context::Context;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::time::LocalTime;
use elara_run::report::NO_UPDATE;
use elara_workloads::{WORKLOADS, Workload, messages};
use proptest::option::of;
use proptest::sample::{Index, select};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use serde_json::json;

/// Each line has a key and its values. A case sets about half of these keys.
const SETTINGS: &str = r#"workload.clients [{"count":1}] [{"count":4}]
workload.timeout 100ms 500ms 5s
workload.retry 50ms 3s
workload.backoff 5ms 200ms
workload.once true
network.loss 0.0001 0.01
network.delay 100us 5ms
recovery-heals all core"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    Hangs,
    Refuses,
    RollsBack,
}

#[derive(Clone, Copy, Debug)]
pub struct Defect {
    pub function: &'static str,
    pub symptom: Symptom,
    /// The only key that is stuck; `None`: all.
    pub key: Option<i64>,
    /// The age of the node from which on it is stuck.
    pub from: Duration,
}

#[derive(Clone, Debug)]
pub struct Case {
    pub workload: &'static Workload,
    pub defect: Option<Defect>,
    /// The values of `--set`, for a scenario with one node.
    pub set: Vec<String>,
}

impl Defect {
    fn hits(&self, operation: &Operation, age: Duration) -> bool {
        let request = messages::request(operation);
        let mut keys = vec![operation.key.as_int(), request["key"].as_i64()];
        if operation.function == "transfer" {
            keys.extend([request["from"].as_i64(), request["to"].as_i64()]);
        }
        let steps = request["txn"].as_array().into_iter().flatten();
        keys.extend(steps.filter(|step| step[0] != "r").map(|step| step[1].as_i64()));

        // The keys of counters and lists begin at 1,000 and 2,000.
        let has_key = |stuck| keys.iter().flatten().any(|key| key % 1_000 == stuck);
        let is_update = operation.function == self.function && !operation.is_read();
        self.from <= age && is_update && self.key.is_none_or(has_key)
    }
}

/// A store for any workload, which keeps only what makes clients send their follow-ups. No checker
/// but `progress` accepts it.
pub struct Store {
    defect: Option<Defect>,
    queued: Vec<Value>,
    sent: i64,
}

impl Store {
    pub const CHECKS: &str = r#"checks={"only":["progress"]}"#;

    pub const fn new(defect: Option<Defect>) -> Self {
        Self { defect, queued: Vec::new(), sent: 0 }
    }

    /// `None` if the operation hangs.
    pub fn execute(&mut self, operation: &Operation, age: Duration) -> Option<Reply> {
        if let Some(defect) = self.defect.filter(|defect| defect.hits(operation, age)) {
            return match defect.symptom {
                Symptom::Hangs => None,
                Symptom::Refuses => Some(Reply::Refused("read-only")),
                Symptom::RollsBack => Some(Reply::Fail("rolled back")),
            };
        }

        let argument = operation.value.clone();
        Some(Reply::ok(match &*operation.function {
            "enqueue" => {
                self.queued.push(argument);
                Value::Nil
            }
            "dequeue" => self.queued.pop().unwrap_or_default(),
            "send" => {
                self.sent += 1;
                self.sent.into()
            }
            "poll" => {
                let events = Value::list([Value::list([self.sent.into(), 0.into()])]);
                let logs = argument.elements().iter().map(|pair| pair.elements()[0].clone());
                Value::list(logs.map(|log| Value::list([log, events.clone()])))
            }
            _ => argument,
        }))
    }
}

impl Node for Store {
    type Message = ();
    type Timer = ();

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let now = ctx.now().since(LocalTime::ZERO);
        if let Some(reply) = self.execute(&request.operation, now) {
            ctx.reply(request.token, reply);
        }
    }
}

/// The updates of a workload, each with whether it has a key.
fn updates(workload: &Workload) -> Vec<(&'static str, bool)> {
    let drawn = workload.functions.iter().filter(|(_, weight)| *weight > 0);
    let drawn = drawn.map(|(function, _)| (*function, workload.keys > 0));
    // The further functions without an example are those of Jepsen.
    let follow_ups =
        workload.further_functions.iter().filter(|function| !function.example[0].is_empty());

    // With this argument, a transaction writes.
    let argument = Value::list([Value::Nil]);
    drawn
        .chain(follow_ups.map(|function| (*function, false)))
        .filter(|(function, _)| !Operation::new(*function, Value::Nil, argument.clone()).is_read())
        .map(|(function, has_key)| (function.name, has_key))
        .collect()
}

/// Values of `--set` for about half of the keys in `table`, which has a key and its values in each
/// line.
pub fn settings(table: &str) -> impl Strategy<Value = Vec<String>> + use<> {
    let choices = table.lines().map(|line| {
        let (key, values) = line.split_once(' ').unwrap();
        of(select(values.split(' ').map(|value| format!("{key}={value}")).collect::<Vec<_>>()))
    });
    choices.collect::<Vec<_>>().prop_map(|chosen| chosen.into_iter().flatten().collect())
}

fn cases(workload: &'static Workload) -> impl Strategy<Value = Case> {
    let symptoms = select(&[Symptom::Hangs, Symptom::Refuses, Symptom::RollsBack]);
    let keys = (select(&[2, 3, 12]), of(proptest::arbitrary::any::<Index>()));
    // In the second case, only the recovery phase can meet the defect.
    let times = select(&[1_500, 2_900]);

    let parts =
        (select(updates(workload)), symptoms, keys, times, settings(SETTINGS), 1..1_000_000);
    parts.prop_map(move |((function, has_key), symptom, (keys, key), millis, settings, seed)| {
        let fault = json!({ "at": format!("{millis}ms"), "pause": "all", "for": "200ms" });
        let mut set = vec![
            format!("workload={}", json!({ "kind": workload.name, "keys": keys, "think": "60ms" })),
            format!("faults=[{fault}]"),
            format!("seed={seed}"),
            "nemesis=[]".to_owned(),
            "duration=3s".to_owned(),
        ];
        set.extend(settings);

        let key = if has_key { key.map(|key| key.index(keys) as i64) } else { None };
        let defect = Defect { function, symptom, key, from: Duration::from_millis(millis) };
        Case { workload, defect: Some(defect), set }
    })
}

/// Whether a lost message has blocked the only client before its first acknowledged update, with a
/// timeout longer than the run. Such a run has tested nothing, and must be unknown.
fn is_blocked_by_loss(case: &Case, report: &RunReport) -> bool {
    let has = |setting: &str| case.set.iter().any(|other| other == setting);
    let can_block = has(r#"workload.clients=[{"count":1}]"#) && has("workload.timeout=5s");
    can_block && report.messages.lost > 0 && report.unknown_because == [NO_UPDATE]
}

/// Runs a sample of cases, with the workloads in turn.
pub fn assert_none_passes(size: usize, run: impl Fn(&Case) -> RunReport) {
    let has_updates =
        |workload: &&&Workload| workload.name != "commands" && !updates(workload).is_empty();
    let mut runner = TestRunner::default();
    let mut problems = Vec::new();
    let mut unknown = 0;

    for workload in WORKLOADS.iter().filter(has_updates).cycle().take(size) {
        let case = cases(workload).new_tree(&mut runner).unwrap().current();

        let without_defect = run(&Case { defect: None, ..case.clone() });
        let is_blocked = is_blocked_by_loss(&case, &without_defect);
        let expected = if is_blocked { RunVerdict::Unknown } else { RunVerdict::Ok };
        if without_defect.verdict != expected {
            problems.push(format!("the sound twin does not pass: {case:?}\n  {without_defect}"));
        }

        match run(&case).verdict {
            RunVerdict::Ok => problems.push(format!("a stuck system passes: {case:?}")),
            RunVerdict::Unknown => unknown += 1,
            RunVerdict::Violation => {}
        }
    }

    println!("of {size} stuck systems: {unknown} unknown, {} problems", problems.len());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(unknown <= size / 8, "most stuck systems must be violations");
}
