//! Counters. Unlike a set, a counter shows an update that took effect twice.
//!
//! Source: Maelstrom's workloads `pn-counter` and `g-counter`.

use elara_base::history::{CallPart, Function, Operation, Phrases, Value, ValueShape, functions};
use elara_checkers::histories::eventual::Sum;
use elara_checkers::models::Counter;

use crate::level::Level;
use crate::{Workload, key_value};

/// A counter whose reads show each addition at once.
pub static COUNTER: Workload = Workload {
    functions: &[(&ADD, 1), (&READ, 1), (&INCREMENT, 0)],
    arguments: &[("add", (1, 4)), (functions::INCREMENT, (1, 1))],
    reads_every_node: true,
    levels: || [&Level::searches(&Counter)[..], &[eventual()]].concat(),
    ..Workload::new("counter", "A number, 0 at first, whose reads show each addition at once.")
};

/// A counter that goes up and down, and whose additions reach all nodes in the end.
pub static PN_COUNTER: Workload = Workload {
    name: "pn-counter",
    about: "A counter that goes up and down, and whose additions reach all nodes in the end.",
    functions: &[(&ADD, 1), (&READ, 1)],
    arguments: &[("add", (-5, 4))],
    levels: || [&[eventual()], &Level::searches(&Counter)[..]].concat(),
    ..COUNTER
};

/// Like [`PN_COUNTER`], but it only grows.
pub static G_COUNTER: Workload = Workload {
    name: "g-counter",
    about: "A counter that only goes up, and whose additions reach all nodes in the end.",
    // Maelstrom leaves out the negative half of the additions of `pn-counter`.
    functions: &[(&ADD, 1), (&READ, 2)],
    arguments: &[("add", (0, 4))],
    ..PN_COUNTER
};

static ADD: Function = Function {
    argument: ValueShape::Number,
    result: ValueShape::Acknowledgement,
    request: &["delta"],
    example: [r#"{"type": "add", "delta": 2}"#, "{}"],
    ignores_error_codes: true,
    final_reads: |_| vec![Operation::new(&READ, Value::Nil, Value::Nil)],
    words: |call| {
        Phrases::new(call, "addition of $value[ to key $key]", "adds $value[ to key $key]")
    },
    ..Function::new("add", "Adds to the number.")
};

static INCREMENT: Function = Function {
    example: [r#"{"type": "increment", "delta": 1}"#, r#"{"value": 4}"#],
    argument: ValueShape::NumberOrNil,
    // In a recorded history, an increment without an argument adds 1.
    import: |value, part| {
        if part == CallPart::Argument && *value == Value::Nil { 1.into() } else { value.clone() }
    },
    final_reads: ADD.final_reads,
    ..key_value::INCREMENT
};

static READ: Function = Function {
    result: ValueShape::Number,
    example: [r#"{"type": "read"}"#, r#"{"value": 12}"#],
    ignores_error_codes: true,
    words: |call| Phrases::new(call, "read[ of key $key]", "reads the counter[ $key]"),
    ..Function::read(functions::READ, "Returns the number.")
};

fn eventual() -> Level {
    let about = "The final reads return the sum of all acknowledged additions and of some whose \
        outcome is unknown.";
    let level = Level::new("eventual", about, |conditions| {
        Box::new(Sum::new(conditions.visibility.clone()))
    });
    Level { functions: &["add", "read"], ..level }
}
