//! Compares the searches with brute force, which tries every order of every choice of operations, on random histories of every
//! model.

use std::cell::Cell;
use std::time::Duration;

use elara_base::history::{EndedBy, HistoryEvent, Operation, Phase, Value};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_checkers::histories::bounded_staleness;
use elara_checkers::histories::linearizability::{self, Linearizability};
use elara_checkers::histories::sequential_consistency;
use elara_checkers::models::{KeyValue, SequentialSpecification};
use elara_checkers::recorded::{HistoryVerdict, SearchOptions};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

/// The maximum number of operations in a history.
const OPERATIONS: usize = 7;
/// The number of sequential threads in a history.
const THREADS: u64 = 4;

type Model<'a> = &'a dyn SequentialSpecification<State = Value>;

/// An operation to execute on a real object, so that most histories are legal or nearly so.
#[derive(Clone, Debug)]
struct Planned {
    thread: u64,
    operation: Operation,
    end: Phase,
    /// A wrong answer that replaces the right one.
    mistake: Option<Value>,
}

/// An operation with its two lines in the history.
#[derive(Clone, Debug)]
struct Call {
    process: u64,
    operation: Operation,
    from: usize,
    to: usize,
    end: Phase,
    answer: Value,
}

/// The functions of a model, each with values to try.
fn functions(model: &str) -> Vec<(&'static str, Vec<Value>)> {
    let number = |numbers: std::ops::Range<i64>| numbers.map(Value::Int).collect::<Vec<_>>();
    let nil = || vec![Value::Nil];
    let pairs = || {
        let from = [Value::Nil, 0.into(), 1.into(), 2.into()];
        let pair = |from: &Value| (0..3).map(|to| Value::list([from.clone(), to.into()])).collect();
        from.iter().flat_map(|from| -> Vec<Value> { pair(from) }).collect::<Vec<_>>()
    };
    let texts = || vec![Value::from("a"), Value::from("b")];
    match model {
        "register" => vec![("read", nil()), ("write", number(0..3))],
        "cas-register" => vec![("read", nil()), ("write", number(0..3)), ("cas", pairs())],
        "kv" => vec![("get", nil()), ("put", texts()), ("append", texts())],
        "counter" => vec![("read", nil()), ("add", number(-1..3)), ("increment", nil())],
        "set" => vec![("read", nil()), ("add", number(0..3)), ("remove", number(0..3))],
        "multi-register" => vec![("txn", transactions())],
        "bank" => {
            let transfer = |numbers: [i64; 3]| Value::list(numbers.map(Value::Int));
            vec![
                ("read", nil()),
                ("transfer", [[0, 1, 1], [1, 0, 1], [1, 0, 2]].map(transfer).to_vec()),
            ]
        }
        "queue" => vec![("enqueue", number(0..3)), ("dequeue", nil())],
        "mutex" => {
            let owners = || vec![Value::Nil, 1.into(), 2.into()];
            vec![("acquire", owners()), ("release", owners())]
        }
        "fenced-lock" => {
            let tokens = [nil(), number(1..5)].concat();
            vec![("acquire", nil()), ("release", tokens)]
        }
        _ => vec![
            ("read", nil()),
            ("write", number(0..3)),
            ("delete", nil()),
            ("cas", pairs()),
            ("increment", number(0..3)),
            ("append", number(0..3)),
        ],
    }
}

/// Transactions that read or write one register, or both.
fn transactions() -> Vec<Value> {
    let read = |key: i64| Value::list(["r".into(), key.into(), Value::Nil]);
    let write = |key: i64, value: i64| Value::list(["w".into(), key.into(), value.into()]);
    let all = [
        vec![read(0)],
        vec![read(0), read(1)],
        vec![write(0, 1)],
        vec![write(0, 2), write(1, 2)],
        vec![read(1), write(0, 1)],
        vec![write(1, 1), read(1)],
    ];
    all.map(Value::list).to_vec()
}

/// Answers to try, right or wrong.
fn answers(model: &str) -> Vec<Value> {
    let list = |numbers: &[i64]| Value::list(numbers.iter().copied().map(Value::Int));
    match model {
        "kv" => ["", "a", "b", "ab", "ba", "aab"].map(Value::from).to_vec(),
        "set" => vec![list(&[]), list(&[0]), list(&[1, 0]), list(&[2]), list(&[1, 1])],
        "multi-register" => {
            let read = |key: i64, value: i64| Value::list(["r".into(), key.into(), value.into()]);
            [vec![read(0, 1)], vec![read(0, 2), read(1, 2)], vec![read(0, 1), read(1, 2)]]
                .map(Value::list)
                .to_vec()
        }
        "bank" => {
            let balances = |one: i64, other: i64| Value::list([list(&[0, one]), list(&[1, other])]);
            vec![balances(1, 2), balances(3, 0), balances(1, 1), balances(-1, 1), balances(0, 0)]
        }
        "fenced-lock" => (1..9).map(Value::Int).collect(),
        _ => vec![Value::Nil, 0.into(), 1.into(), 2.into(), 3.into()],
    }
}

/// The first function of a model is as frequent as all others together: it is mostly the read, which reveals most.
fn operations(model: &str, keys: i64) -> impl Strategy<Value = Operation> + use<> {
    let functions = functions(model);
    let others = functions.len() - 1;
    let function = functions.into_iter().enumerate().map(|(index, (function, values))| {
        let weight = if index == 0 { others.max(1) as u32 } else { 1 };
        (weight, proptest::sample::select(values).prop_map(move |value| (function, value)))
    });
    let function = proptest::strategy::Union::new_weighted(function.collect::<Vec<_>>());
    (0..keys, function).prop_map(|(key, (function, value))| Operation::new(function, key, value))
}

fn plans(model: &str, keys: i64) -> impl Strategy<Value = Vec<Planned>> + use<> {
    let end = prop_oneof![6 => Just(Phase::Ok), 3 => Just(Phase::Info), 1 => Just(Phase::Fail)];
    let mistake = prop_oneof![
        4 => Just(None),
        1 => proptest::sample::select(answers(model)).prop_map(Some),
    ];
    let planned = (0..THREADS, operations(model, keys), end, mistake)
        .prop_map(|(thread, operation, end, mistake)| Planned { thread, operation, end, mistake });
    proptest::collection::vec(planned, 1..=OPERATIONS)
}

/// The progress of a thread's operation.
#[derive(Clone, Copy)]
enum Stage {
    /// Invoked, but not in effect yet.
    Invoked(usize),
    /// Given up by the thread before it took effect.
    GivenUp,
    /// In effect; the answer is not sent yet.
    Done(usize),
}

/// A history under construction, and the objects behind it.
struct Execution<'a> {
    model: Model<'a>,
    states: SortedMap<Value, Value>,
    lines: Vec<HistoryEvent>,
    calls: Vec<Call>,
    /// The number of operations of unknown outcome in each thread: after each, the thread continues as another process.
    unknown: SortedMap<u64, u64>,
}

impl Execution<'_> {
    /// The operation takes effect if it can. Returns its answer.
    fn execute(&mut self, operation: &Operation) -> Option<Value> {
        let state = self.states.entry(operation.key.clone()).or_insert(self.model.initial());
        let (next, answer) = self.model.step(state, operation)?;
        *state = next;
        Some(answer)
    }

    fn invoke(&mut self, thread: u64, operation: Operation) -> usize {
        let process = thread + THREADS * self.unknown.get(&thread).copied().unwrap_or(0);
        let from = self.lines.len();
        self.lines.push(event(from, process, Phase::Invoke, operation.clone()));
        let (end, answer) = (Phase::Info, Value::Nil);
        self.calls.push(Call { process, operation, from, to: usize::MAX, end, answer });
        self.calls.len() - 1
    }

    fn end(&mut self, number: usize, phase: Phase) {
        let line = self.lines.len();
        let call = &mut self.calls[number];
        (call.to, call.end) = (line, phase);
        let mut operation = call.operation.clone();
        match phase {
            Phase::Ok => operation.value = call.answer.clone(),
            Phase::Info => *self.unknown.entry(call.process % THREADS).or_default() += 1,
            _ => {}
        }
        self.lines.push(event(line, call.process, phase, operation));
    }
}

/// Creates a history: each turn of a thread invokes its next operation, executes it, or ends it.
fn history(model: Model<'_>, plans: &[Planned], turns: &[u64]) -> (Vec<HistoryEvent>, Vec<Call>) {
    let mut execution = Execution {
        model,
        states: SortedMap::new(),
        lines: Vec::new(),
        calls: Vec::new(),
        unknown: SortedMap::new(),
    };
    let mut left: Vec<Planned> = plans.iter().rev().cloned().collect();
    let mut stages: SortedMap<u64, (Stage, Planned)> = SortedMap::new();
    for &turn in turns {
        match stages.remove(&turn) {
            None => {
                let next = left.iter().rposition(|planned| planned.thread == turn);
                let Some(next) = next else { continue };
                let planned = left.remove(next);
                let number = execution.invoke(turn, planned.operation.clone());
                stages.insert(turn, (Stage::Invoked(number), planned));
            }
            // Some operations take effect only after their thread gave them up, or never.
            Some((Stage::Invoked(number), planned))
                if planned.end == Phase::Info && number.is_multiple_of(2) =>
            {
                execution.end(number, Phase::Info);
                stages.insert(turn, (Stage::GivenUp, planned));
            }
            Some((Stage::GivenUp, planned)) => {
                execution.execute(&planned.operation);
            }
            Some((Stage::Invoked(number), planned)) => {
                let takes_effect = planned.end != Phase::Fail;
                let right_answer =
                    takes_effect.then(|| execution.execute(&planned.operation)).flatten();
                // A wrong answer may also claim success for an operation that failed.
                match planned.mistake.clone().filter(|_| takes_effect).or(right_answer) {
                    Some(answer) => {
                        execution.calls[number].answer = answer;
                        stages.insert(turn, (Stage::Done(number), planned));
                    }
                    None => execution.end(number, Phase::Fail),
                }
            }
            Some((Stage::Done(number), planned)) => execution.end(number, planned.end),
        }
    }
    (execution.lines, execution.calls)
}

/// Lines are one millisecond apart.
fn event(line: usize, process: u64, phase: Phase, operation: Operation) -> HistoryEvent {
    HistoryEvent {
        at: Instant::from_nanos(line as u64 * 1_000_000),
        process,
        client: ClientId((process % THREADS) as u32),
        request: RequestId { session: process, sequence: line as u64 },
        phase,
        operation,
        version: 0,
        reason: "",
        ended_by: if phase == Phase::Invoke { EndedBy::Nothing } else { EndedBy::Answer },
    }
}

/// Tries every order that respects `precedes`.
struct BruteForce<'a> {
    model: Model<'a>,
    /// The possible answers to an operation of unknown outcome.
    answers: &'a [Value],
    precedes: fn(&Call, &Call) -> bool,
}

impl BruteForce<'_> {
    /// Whether the remaining operations have a legal order that starts in these states.
    fn has_order(&self, rest: &[Call], states: &SortedMap<Value, Value>) -> bool {
        if rest.iter().all(|call| call.end != Phase::Ok) {
            return true;
        }
        (0..rest.len()).any(|index| {
            let next = &rest[index];
            let precedes = |other: &Call| other.end == Phase::Ok && (self.precedes)(other, next);
            if rest.iter().any(precedes) {
                return false;
            }
            let mut others = rest.to_vec();
            others.remove(index);
            let key = &next.operation.key;
            let state = states.get(key).cloned().unwrap_or(self.model.initial());
            self.after(&state, next).into_iter().any(|after| {
                let mut states = states.clone();
                states.insert(key.clone(), after);
                self.has_order(&others, &states)
            })
        })
    }

    /// All states in which the operation may leave its object.
    fn after(&self, state: &Value, call: &Call) -> Vec<Value> {
        let answered = |answer| self.model.step_with_answer(state, &call.operation, answer);
        if call.end == Phase::Ok {
            return answered(&call.answer).into_iter().collect();
        }
        let step = self.model.step(state, &call.operation).map(|(next, _)| next);
        let mut after: Vec<Value> = self.answers.iter().filter_map(answered).chain(step).collect();
        after.sort();
        after.dedup();
        after
    }
}

fn by_time(earlier: &Call, later: &Call) -> bool {
    earlier.to < later.from
}

fn by_process(earlier: &Call, later: &Call) -> bool {
    earlier.process == later.process && earlier.from < later.from
}

/// The maximum age of a read, in milliseconds and lines.
const STALENESS: usize = 4;

fn by_time_with_stale_reads(earlier: &Call, later: &Call) -> bool {
    let age = if later.operation.function == "read" { STALENESS } else { 0 };
    earlier.to + age < later.from
}

/// Compares the verdicts of a checker with brute force on random histories. Both verdicts must be frequent.
fn compare(
    name: &str,
    (model, keys, cases): (Model<'_>, i64, u32),
    precedes: fn(&Call, &Call) -> bool,
    check: impl Fn(&[HistoryEvent]) -> bool,
) {
    let verdicts = [Cell::new(0), Cell::new(0)];
    let answers = answers(name);
    let brute_force = BruteForce { model, answers: &answers, precedes };
    let turns = proptest::collection::vec(0..THREADS, 40);
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(config, random);
    let run = runner.run(&(plans(name, keys), turns), |(plans, turns)| {
        let (lines, mut calls) = history(model, &plans, &turns);
        calls.retain(|call| call.end != Phase::Fail);
        let expected = brute_force.has_order(&calls, &SortedMap::new());
        let found = check(&lines);
        verdicts[usize::from(found)].set(verdicts[usize::from(found)].get() + 1);
        prop_assert_eq!(found, expected, "{:#?}", lines);
        Ok(())
    });
    run.unwrap_or_else(|error| panic!("{name}: {error}"));
    let [violations, clean] = verdicts.map(|count| count.get());
    assert!(violations > cases / 30 && clean > cases / 30, "{name}: {violations} and {clean}");
}

/// Whether the property holds. A history without anything to check is fine; unknown is not.
fn holds(verdict: &HistoryVerdict) -> bool {
    assert!(!matches!(verdict, HistoryVerdict::Unknown(_)), "{verdict:?}");
    !matches!(verdict, HistoryVerdict::Violation(_))
}

fn all_models() -> impl Iterator<Item = (&'static str, Model<'static>)> {
    elara_workloads::WORKLOADS
        .iter()
        .filter_map(|it| Some((it.name, (it.levels)().first()?.model? as Model<'_>)))
}

#[test]
fn linearizability_of_recorded_histories_agrees_with_brute_force() {
    for (name, model) in all_models() {
        compare(name, (model, 1, 2_000), by_time, |lines| {
            holds(&linearizability::check(lines, model, SearchOptions::default()))
        });
    }
}

#[test]
fn online_linearizability_agrees_with_brute_force() {
    for (name, model) in all_models() {
        compare(name, (model, 1, 1_000), by_time, |lines| {
            is_linearizable(lines, model, 1 + lines.len() % 3)
        });
    }
}

/// The verdict of the online checker, which checks a segment as soon as it has this many new operations.
fn is_linearizable(lines: &[HistoryEvent], model: Model<'static>, segment: usize) -> bool {
    let mut checker = Linearizability::new(model).with_segment_min(segment);
    lines.iter().all(|line| checker.observe_line(line).is_ok()) && holds(&checker.finish_history())
}

#[test]
fn sequential_consistency_agrees_with_brute_force() {
    for (name, model) in all_models() {
        compare(name, (model, 2, 1_000), by_process, |lines| {
            holds(&sequential_consistency::check(lines, model, SearchOptions::default()))
        });
    }
}

#[test]
fn bounded_staleness_agrees_with_brute_force() {
    let bound = Duration::from_millis(STALENESS as u64);
    for (name, model) in all_models().filter(|(name, _)| name.contains("register")) {
        compare(name, (model, 1, 2_000), by_time_with_stale_reads, |lines| {
            holds(&bounded_staleness::check(lines, model, bound, SearchOptions::default()))
        });
    }
}

/// Histories that are too long for brute force, with at most one wrong answer.
fn long_plans() -> impl Strategy<Value = Vec<Planned>> {
    let end = prop_oneof![30 => Just(Phase::Ok), 1 => Just(Phase::Info), 1 => Just(Phase::Fail)];
    let planned = (0..THREADS, operations("key-value", 1), end)
        .prop_map(|(thread, operation, end)| Planned { thread, operation, end, mistake: None });
    let mistake = (0..300_usize, proptest::sample::select(answers("key-value")));
    (proptest::collection::vec(planned, 150), mistake).prop_map(|(mut plans, (index, answer))| {
        if let Some(planned) = plans.get_mut(index) {
            planned.mistake = Some(answer);
        }
        plans
    })
}

#[test]
fn both_checkers_of_linearizability_agree_on_long_histories() {
    let verdicts = [Cell::new(0), Cell::new(0)];
    let config = Config { cases: 300, failure_persistence: None, ..Config::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let turns = proptest::collection::vec(0..THREADS, 600);
    let run =
        TestRunner::new_with_rng(config, random).run(&(long_plans(), turns), |(plans, turns)| {
            let (lines, _) = history(&KeyValue::ALL, &plans, &turns);
            let recorded =
                holds(&linearizability::check(&lines, &KeyValue::ALL, SearchOptions::default()));
            let online = is_linearizable(&lines, &KeyValue::ALL, 1 + lines.len() % 60);
            prop_assert_eq!(online, recorded, "{:#?}", lines);
            verdicts[usize::from(recorded)].set(verdicts[usize::from(recorded)].get() + 1);
            Ok(())
        });
    run.unwrap_or_else(|error| panic!("{error}"));
    let [violations, clean] = verdicts.map(|count| count.get());
    assert!(violations > 30 && clean > 30, "{violations} and {clean}");
}
