//! Failures that depend on time shrink to their cause: clocks of different rates, and an answer
//! that never comes. In both it matters which node is asked, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use elara::prelude::*;
use elara_base::history::Value;
use elara_base::node::Message;
use elara_base::primitives::time::WallTime;
use elara_base::system::Description;
use elara_explore::shrink::{ShrinkOptions, Shrunk, shrink};
use elara_run::options::RunOptions;
use elara_run::run_on;
use elara_scenario::ScenarioFile;
use support::clusters::Described;

/// When and where a value was written. `None`, for a key that was never written, is the earliest.
type Stamp = Option<(WallTime, NodeId)>;

#[derive(Clone, Debug, Hash)]
enum Word {
    Ask(u64, Value),
    Told(u64, Stamp, Value),
    Store(u64, Value, Stamp, Value),
    Stored(u64),
}
impl Message for Word {}

/// A request that waits for a majority.
struct Pending {
    token: ReplyToken,
    key: Value,
    stamp: Stamp,
    value: Value,
    answers: usize,
    reads: bool,
}

/// Keeps the last value of each key at a majority. Its bug: "last" is decided by the wall clocks of
/// the nodes that took the writes.
#[derive(Default)]
struct LastWriteWins {
    data: BTreeMap<Value, (Stamp, Value)>,
    pending: BTreeMap<u64, Pending>,
    requests: u64,
}

impl LastWriteWins {
    fn stored(&self, key: &Value) -> (Stamp, Value) {
        self.data.get(key).cloned().unwrap_or((None, Value::Nil))
    }

    fn store(&mut self, key: Value, stamp: Stamp, value: Value) {
        if stamp > self.stored(&key).0 {
            self.data.insert(key, (stamp, value));
        }
    }

    fn begin(&mut self, pending: Pending, ctx: &mut Context<'_, Self>) {
        self.requests += 1;
        let key = pending.key.clone();
        let stamp = pending.stamp;
        let value = pending.value.clone();

        if pending.reads {
            ctx.broadcast(&Word::Ask(self.requests, key));
        } else {
            self.store(key.clone(), stamp, value.clone());
            ctx.broadcast(&Word::Store(self.requests, key, stamp, value));
        }
        self.pending.insert(self.requests, pending);
    }

    /// Counts an answer; returns the request if a majority has answered.
    fn answered(&mut self, id: u64, nodes: usize) -> Option<Pending> {
        let pending = self.pending.get_mut(&id)?;
        pending.answers += 1;
        if pending.answers < nodes / 2 { None } else { self.pending.remove(&id) }
    }
}

impl Node for LastWriteWins {
    type Message = Word;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, from: NodeId, message: Word, ctx: &mut Context<'_, Self>) {
        match message {
            Word::Ask(id, key) => {
                let (stamp, value) = self.stored(&key);
                ctx.send(from, Word::Told(id, stamp, value));
            }
            Word::Store(id, key, stamp, value) => {
                self.store(key, stamp, value);
                ctx.send(from, Word::Stored(id));
            }
            Word::Told(id, stamp, value) => {
                if let Some(pending) =
                    self.pending.get_mut(&id).filter(|pending| pending.stamp < stamp)
                {
                    pending.stamp = stamp;
                    pending.value = value;
                }
                if let Some(read) = self.answered(id, ctx.cluster_size()) {
                    // A value that was read must stay readable.
                    self.begin(Pending { answers: 0, reads: false, ..read }, ctx);
                }
            }
            Word::Stored(id) => {
                if let Some(done) = self.answered(id, ctx.cluster_size()) {
                    ctx.reply(done.token, Reply::ok(done.value));
                }
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let Request { token, operation, .. } = request;
        let reads = operation.function == functions::READ;
        let (stamp, value) = if reads {
            self.stored(&operation.key)
        } else {
            (Some((ctx.wall_clock().time, ctx.id())), operation.value)
        };
        self.begin(Pending { token, key: operation.key, stamp, value, answers: 0, reads }, ctx);
    }
}

#[derive(Clone, Debug, Hash)]
enum Lock {
    Take(i64),
    Given(i64),
    Free(i64),
}
impl Message for Lock {}

/// The first node hands out a lock for each key, and nobody gives back the lock of a node that has
/// crashed: that is its bug.
#[derive(Default)]
struct Locks {
    working: BTreeMap<i64, Vec<ReplyToken>>,
    stored: BTreeSet<i64>,
    queue: Vec<(i64, NodeId)>,
}

impl Node for Locks {
    type Message = Lock;
    type Timer = i64;

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, from: NodeId, message: Lock, ctx: &mut Context<'_, Self>) {
        match message {
            Lock::Take(key) if self.stored.insert(key) => ctx.send(from, Lock::Given(key)),
            Lock::Take(key) => self.queue.push((key, from)),
            Lock::Given(key) => ctx.set_timer(key, Duration::from_millis(2)),
            Lock::Free(key) => match self.queue.iter().position(|(wanted, _)| *wanted == key) {
                Some(next) => ctx.send(self.queue.remove(next).1, Lock::Given(key)),
                None => {
                    self.stored.remove(&key);
                }
            },
        }
    }

    fn on_timer(&mut self, key: i64, ctx: &mut Context<'_, Self>) {
        for token in self.working.remove(&key).unwrap_or_default() {
            ctx.reply(token, Reply::ok(Value::Nil));
        }
        ctx.send(NodeId(0), Lock::Free(key));
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let key = request.operation.key.as_int().expect("keys are numbers");
        let working = self.working.entry(key).or_default();
        working.push(request.token);
        if working.len() == 1 {
            ctx.send(NodeId(0), Lock::Take(key));
        }
    }
}

fn stamps() -> Description {
    Description { promises: Some(vec!["linearizability"]), ..Description::new("last-write-wins") }
}
fn locks() -> Description {
    Description { promises: Some(vec!["progress"]), ..Description::new("locks") }
}

/// Reads a scenario of random operations that any node may be asked for.
fn scenario(system: &dyn System, rest: &str) -> Scenario {
    let name = system.description().name;
    let text = format!(
        r#"{{ "elara": 1, "name": "{name}", "system": {{ "kind": "{name}" }},
            "cluster": {{ "nodes": 3 }},
              "network": {{ "delay": {{ "uniform": ["0.5ms", "2ms"] }}, "loss": 0.001 }},
              {rest} }}"#
    );
    ScenarioFile::parse(slice::from_ref(system.description()), "it.json", text.as_bytes(), &[])
        .unwrap_or_else(|error| panic!("{error}"))
        .scenario
}

fn violates(system: &dyn System, scenario: &Scenario, seed: u64, checker: &str) -> bool {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    let run = run_on(system, scenario, &options).expect("it runs");
    run.violations.iter().any(|found| found.checker == checker)
}

/// Shrinks a failure of more than a hundred operations to at most six faults and six operations.
fn shrunk(system: &dyn System, scenario: &Scenario, checker: &str) -> Shrunk {
    let options = ShrinkOptions { checker: Some(checker.into()), ..ShrinkOptions::default() };
    let shrunk = shrink(system, scenario, &options).unwrap_or_else(|error| panic!("{error}"));

    let before = shrunk.before;
    let after = shrunk.after;
    assert!(before.operations > 100 && shrunk.complete, "{before:?}");
    assert!(after.faults <= 6 && after.operations <= 6, "{after:?}");

    let again = run_on(system, &shrunk.record.scenario, &RunOptions::default()).expect("it runs");
    assert!(again.violations.iter().any(|found| found.checker == checker));
    shrunk
}

#[test]
fn clocks_of_different_rates_need_time_and_two_writes() {
    let system = Described::new(stamps(), |_, _| LastWriteWins::default());
    let mut scenario = scenario(
        &system,
        r#""clock": { "drift-ppm": { "uniform": [-500, 500] } },
           "workload": { "clients": [{ "count": 4 }], "keys": 4, "routing": "roaming" },
           "duration": "15s""#,
    );

    let seed = (1..=50).find(|&seed| violates(&system, &scenario, seed, "linearizability"));
    scenario.seed = seed.expect("a later write gets an earlier stamp");
    let shrunk = shrunk(&system, &scenario, "linearizability");
    assert_ne!(shrunk.record.scenario.clock.drift_ppm, (0, 0), "the rates are the cause");
}

#[test]
fn an_unanswered_request_shrinks_to_the_operations_that_block_it() {
    let system = Described::new(locks(), |_, _| Locks::default());
    let mut scenario = scenario(
        &system,
        r#""workload": { "clients": [{ "count": 4 }], "routing": "roaming" },
           "nemesis": [
             { "partition": "random-sides", "every": { "exponential": "3s" },
               "for": { "uniform": ["0.2s", "3s"] } },
             { "crash": "any", "restart": "100ms", "every": { "exponential": "4s" } }
           ],
           "duration": "6s""#,
    );

    let fails = |seed: &u64| violates(&system, &scenario, *seed, "progress");
    let failing: Vec<u64> = (1..=50).filter(fails).take(2).collect();
    assert_eq!(failing.len(), 2, "a node crashes with a lock");
    for seed in failing {
        scenario.seed = seed;
        shrunk(&system, &scenario, "progress");
    }
}
