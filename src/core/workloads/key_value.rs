//! Key-value stores: registers, with or without CAS, counters, lists and strings under keys.
//!
//! Sources: Jepsen's `linearizable-register`, Maelstrom's `lin-kv`, and Porcupine's model `kv`.

use std::time::Duration;

use elara_base::history::{
    Fails, Function, FunctionName, HistoryEvent, Operation, Phase, Phrases, Value, ValueShape,
    functions,
};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_checkers::histories::causal_consistency::{self, CausalStrength};
use elara_checkers::models::{KeyValue, Kv};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator, RunPlan};
use crate::level::{GUARANTEES, Level, Method};

/// The workload `register`.
pub static REGISTER: Workload = Workload {
    functions: &[(&READ, 1), (&WRITE, 1)],
    keys: 3,
    generators: |plan| plan.each(&KeyClient::new(plan)),
    levels,
    ..Workload::new("register", "Values that are read and written; nil until they are written.")
};

/// The workload `cas-register`.
pub static CAS_REGISTER: Workload = Workload {
    name: "cas-register",
    alias: Some("lin-kv"),
    about: "A key-value store with compare-and-set.",
    functions: &[(&READ, 3), (&WRITE, 1), (&CAS, 2), (&DELETE, 0)],
    // Maelstrom never expects `null`. No client writes 0.
    arguments: &[(functions::CAS, (0, 0))],
    ..REGISTER
};

/// The workload `key-value`.
pub static KEY_VALUE: Workload = Workload {
    name: "key-value",
    about: "The store of elara's own systems, which also has counters, lists and weaker reads.",
    functions: &[
        (&READ, 4),
        (&READ_BOUNDED, 0),
        (&READ_SESSION, 0),
        (&WRITE, 2),
        (&CAS, 2),
        (&DELETE, 1),
        (&INCREMENT, 1),
        (&APPEND, 1),
    ],
    ..REGISTER
};

/// A map of texts, to which clients also append.
pub static KV: Workload = Workload {
    functions: &[(&GET, 2), (&PUT, 1), (&CONCATENATE, 1)],
    keys: 3,
    generators: |plan| plan.each(&draw_on_string),
    levels: || Level::searches(&Kv).into(),
    ..Workload::new("kv", "Strings that are read, replaced and appended to; empty at first.")
};

static READ: Function = Function {
    synonyms: &["get"],
    example: [r#"{"type": "read", "key": 0}"#, r#"{"value": 3}"#],
    final_reads: |call| vec![Operation::new(&READ, call.key.clone(), Value::Nil)],
    words: |call| Phrases::new(call, "read[ of key $key]", "reads[ key $key]"),
    ..Function::read(functions::READ, "Returns the value of a key, or nil.")
};

static READ_BOUNDED: Function = Function {
    name: functions::READ_BOUNDED,
    about: "Returns a value of a key that is at most a stated time old, or refuses.",
    synonyms: &["read-stale"],
    example: [r#"{"type": "read_bounded", "key": 0}"#, r#"{"value": 3}"#],
    words: |call| {
        Phrases::new(call, "read[ of key $key]", "reads[ key $key], accepting older data")
    },
    ..READ
};

static READ_SESSION: Function = Function {
    name: functions::READ_SESSION,
    about: "Returns a value at least as new as what the session saw before, or refuses.",
    synonyms: &["read-your-writes"],
    argument: ValueShape::NumberOrNil,
    example: [r#"{"type": "read_session", "key": 0}"#, r#"{"value": 3}"#],
    words: |call| Phrases::new(call, "read[ of key $key]", "reads[ key $key] in its session"),
    scripted: |_| Some(Value::Nil),
    ..READ
};

static WRITE: Function = Function {
    synonyms: &["put", "set", "update"],
    result: ValueShape::Argument,
    request: &["value"],
    example: [r#"{"type": "write", "key": 0, "value": 3}"#, "{}"],
    fails: Fails::Never,
    final_reads: READ.final_reads,
    words: |call| {
        Phrases::new(call, "write of $value[ to key $key]", "writes $value[ to key $key]")
    },
    ..Function::new(functions::WRITE, "Sets a key to a value.")
};

static CAS: Function = Function {
    name: functions::CAS,
    about: "Sets a key to a new value if it has the expected one; fails otherwise.",
    synonyms: &["compare-and-swap", "compare-and-set"],
    argument: ValueShape::Pair,
    request: &["from", "to"],
    example: [r#"{"type": "cas", "key": 0, "from": 3, "to": 4}"#, "{}"],
    fails: Fails::OnConflict,
    observes: |_| true,
    words: |call| {
        Phrases::new(call, "CAS[ on key $key] ($0 to $1)", "sends a CAS[ on key $key] ($0 to $1)")
    },
    ..WRITE
};

static DELETE: Function = Function {
    name: functions::DELETE,
    about: "Removes a key, which need not be there.",
    synonyms: &["remove", "del"],
    argument: ValueShape::Nil,
    request: &[],
    example: [r#"{"type": "delete", "key": 0}"#, "{}"],
    words: |call| Phrases::new(call, "deletion[ of key $key]", "deletes[ key $key]"),
    ..WRITE
};

pub(crate) static INCREMENT: Function = Function {
    synonyms: &["incr", "inc"],
    argument: ValueShape::Number,
    result: ValueShape::NumberOrNil,
    request: &["delta"],
    reply: Some("value"),
    example: [r#"{"type": "increment", "key": 1000, "delta": 1}"#, r#"{"value": 4}"#],
    observes: |call| call.value != Value::Nil,
    final_reads: READ.final_reads,
    words: |call| {
        Phrases::new(call, "increment[ of key $key] by $value", "adds $value[ to key $key]")
    },
    ..Function::new(functions::INCREMENT, "Adds to a number, and returns the sum or nil.")
};

static APPEND: Function = Function {
    synonyms: &["push"],
    request: &["element"],
    reply: Some("value"),
    example: [r#"{"type": "append", "key": 2000, "element": 7}"#, r#"{"value": [2, 7]}"#],
    observes: |call| matches!(call.value, Value::List(_)),
    final_reads: READ.final_reads,
    words: |call| {
        Phrases::new(call, "append of $value[ to key $key]", "appends $value[ to key $key]")
    },
    ..Function::new(functions::APPEND, "Appends to the list at a key, and returns the list or nil.")
};

static GET: Function = Function {
    result: ValueShape::Text,
    example: [r#"{"type": "get", "key": 0}"#, r#"{"value": "3;7;"}"#],
    ..Function::read("get", "Returns the string at a key; nil stands for an empty one.")
};

static PUT: Function = Function {
    name: "put",
    about: "Replaces the string at a key.",
    synonyms: &[],
    argument: ValueShape::Text,
    example: [r#"{"type": "put", "key": 0, "value": "3;"}"#, "{}"],
    final_reads: |call| vec![Operation::new(&GET, call.key.clone(), Value::Nil)],
    words: Phrases::of_call,
    ..WRITE
};

static CONCATENATE: Function = Function {
    name: functions::APPEND,
    about: "Appends to the string at a key.",
    example: [r#"{"type": "append", "key": 0, "value": "7;"}"#, "{}"],
    words: APPEND.words,
    ..PUT
};

/// Whether a workload has registers, whose reads return nil before the first write.
#[must_use]
pub fn has_registers(workload: &Workload) -> bool {
    workload.drawn_functions().any(|function| FunctionName::from(function).is(&READ))
}

/// The consistency levels of registers. The `weak` ones can check only reads and writes.
fn levels() -> Vec<Level> {
    let [linearizable, sequential, bounded] = Level::searches(&KeyValue::ALL);
    let weak = |name, checker, about, method| Level {
        functions: &[functions::READ, functions::WRITE],
        model: Some(&KeyValue::REGISTER),
        ..Level::of(name, checker, about, method)
    };

    let mut levels = vec![
        linearizable,
        sequential,
        Level { model: Some(&KeyValue::WITH_BOUNDED_READS), ..bounded },
        weak(
            "causal",
            causal_consistency::NAME,
            "A process that sees an effect also sees its causes.",
            Method::Causal(CausalStrength::Causal),
        ),
        weak(
            "causal-convergence",
            causal_consistency::NAME,
            "Causal, and all processes agree on one order of the writes.",
            Method::Causal(CausalStrength::Convergent),
        ),
        weak(
            "session",
            "session-guarantees",
            "The four session guarantees, each alone and all together.",
            Method::Session(None),
        ),
    ];
    for (guarantee, name, about) in GUARANTEES {
        levels.push(weak(name, name, about, Method::Session(Some(guarantee))));
    }
    levels
}

/// The generator of [`KV`]. Each update has a unique text, such as `7;`.
fn draw_on_string(function: FunctionName, choices: &mut Choices<'_>) -> Operation {
    let text = if function.is(&GET) {
        Value::Nil
    } else {
        Value::from(format!("{};", choices.unique()).as_str())
    };
    Operation::new(function, choices.key(), text)
}

/// The generator of the workloads with registers.
#[derive(Clone)]
struct KeyClient {
    /// The first key of each range that some client writes. Reads pick among them.
    ranges: Vec<u64>,
    /// The last value that the client saw at each key, for its CAS.
    last_seen: SortedMap<Value, Value>,
    /// The newest version of the state that it saw, for `read-session`.
    version: u64,
}

/// The first key of the range that a function uses. Registers, counters and lists have separate
/// ranges: a write to a counter would hide lost increments.
fn first_key(function: FunctionName, plan: &RunPlan) -> u64 {
    let range_size = if plan.keys <= 1_000 { 1_000 } else { 1_000_000 };
    if function.is(&INCREMENT) {
        range_size
    } else if function.is(&APPEND) {
        2 * range_size
    } else {
        0
    }
}

impl KeyClient {
    fn new(plan: &RunPlan) -> Self {
        let mut ranges = SortedSet::new();
        for (function, weight) in &plan.functions {
            if *weight > 0 && functions::is_about_a_key(function) && !functions::is_read(function) {
                ranges.insert(first_key(*function, plan));
            }
        }

        let ranges = if ranges.is_empty() { vec![0] } else { ranges.into_iter().collect() };
        Self { ranges, last_seen: SortedMap::new(), version: 0 }
    }

    /// A call on this key, with a fresh argument.
    fn call(&self, function: FunctionName, key: Value, choices: &mut Choices<'_>) -> Operation {
        let value = match &*function {
            functions::WRITE | functions::APPEND => choices.unique().into(),
            functions::INCREMENT => Value::Int(1),
            functions::CAS => {
                // If the client has seen no value, it expects the lowest stated argument, or nil.
                let expected = match self.last_seen.get(&key) {
                    Some(seen) if *seen != Value::Nil => seen.clone(),
                    _ => choices.plan.range(&function).map_or(Value::Nil, |(low, _)| low.into()),
                };
                Value::list([expected, choices.unique().into()])
            }
            _ => Value::Nil,
        };
        Operation { function, key, value }
    }
}

impl OperationGenerator for KeyClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        let offset = choices.key_number();
        // An update stays in the range of its function. A read picks any range that is written.
        let first = if !functions::is_read(&function) {
            first_key(function, choices.plan)
        } else if let [only] = self.ranges[..] {
            only
        } else {
            *choices.stream.pick(&self.ranges).expect("there is always a range")
        };

        let key = choices.plan.key(first + offset);
        self.call(function, key, choices)
    }

    fn renew(&mut self, example: &Operation, choices: &mut Choices<'_>) -> Operation {
        self.call(example.function, example.key.clone(), choices)
    }

    /// A CAS succeeds only if the client knows the key's value, so it writes or reads the key. It
    /// prefers a write: a read may be stale, or return nil, which some workloads never expect.
    fn unblock(&mut self, failed: &Operation, choices: &mut Choices<'_>) -> Option<Operation> {
        if !failed.function.is(&CAS) {
            return None;
        }

        let has_writes = choices.plan.functions.iter().any(|(function, _)| function.is(&WRITE));
        // With a stated range, a CAS never expects nil, so reading an empty key would not help.
        let needs_write = choices.plan.range(functions::CAS).is_some();
        let function = if has_writes || needs_write { &WRITE } else { &READ };
        Some(self.call(function.into(), failed.key.clone(), choices))
    }

    /// Remembers the key's value for the next CAS, and the version for the next session read.
    fn learn(&mut self, _: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let Operation { function, key, value } = &ended.operation;
        self.version = self.version.max(ended.version);

        let seen = match (ended.phase, &**function) {
            (Phase::Ok, functions::READ | functions::WRITE) => value,
            (Phase::Ok, functions::CAS) => value.elements().get(1)?,
            (Phase::Ok, functions::DELETE) => &Value::Nil,
            _ => return None,
        };

        self.last_seen.insert(key.clone(), seen.clone());
        None
    }

    /// Gives a session read the newest version that this client has seen.
    fn complete(&mut self, operation: &mut Operation) {
        if operation.function.is(&READ_SESSION) {
            operation.value = Value::Int(self.version as i64);
        }
    }

    fn final_reads(&self, function: FunctionName, plan: &RunPlan) -> Vec<Operation> {
        let first = first_key(function, plan);
        let keys = (0..plan.keys.max(1)).map(|offset| plan.key(first + offset));
        keys.map(|key| Operation::new(&READ, key, Value::Nil)).collect()
    }
}
