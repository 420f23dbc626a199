//! Sets. Each element is added once, so no later write can hide the loss of an earlier one.
//!
//! Sources: Jepsen's checker `set-full`, and Maelstrom's workloads `g-set` and `broadcast`.

use elara_base::history::{
    CallPart, Function, FunctionName, Operation, Phrases, Value, ValueShape, functions,
};
use elara_checkers::histories::eventual::Union;
use elara_checkers::models::Set;

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::Level;

/// A set whose reads show each change at once.
pub static SET: Workload = Workload {
    functions: &[(&ADD, 1), (&READ, 1), (&REMOVE, 0)],
    generators: |plan| plan.each(&SetClient::default()),
    reads_every_node: true,
    levels: || [&Level::searches(&Set)[..], &[every_read(), eventual()]].concat(),
    default_run_level: Some("every-read"),
    ..Workload::new("set", "A set, empty at first, whose reads show each change at once.")
};

/// A set that only grows, and whose elements reach all nodes in the end.
pub static G_SET: Workload = Workload {
    name: "g-set",
    about: "A set that only grows, and whose elements reach all nodes in the end.",
    functions: &[(&ADD, 1), (&READ, 1)],
    levels: || [&[eventual(), every_read()], &Level::searches(&Set)[..]].concat(),
    default_run_level: None,
    ..SET
};

/// The workload `broadcast`.
pub static BROADCAST: Workload = Workload {
    name: "broadcast",
    about: "Messages that reach all nodes in the end.",
    functions: &[(&BROADCAST_MESSAGE, 1), (&READ_MESSAGES, 1)],
    levels: || {
        let level = Level::new("eventual", EVENTUAL, |conditions| {
            Box::new(Union::new(
                "all-messages-arrive",
                BROADCAST_MESSAGE.name,
                conditions.visibility.clone(),
            ))
        });
        vec![level]
    },
    ..G_SET
};

pub(crate) static ADD: Function = Function {
    aliases: &["add-element"],
    result: ValueShape::Acknowledgement,
    request: &["element"],
    example: [r#"{"type": "add", "element": 7}"#, "{}"],
    ignores_error_codes: true,
    final_reads: |_| vec![Operation::new(&READ, Value::Nil, Value::Nil)],
    words: |call| {
        Phrases::new(call, "addition of $value to the set[ $key]", "adds $value to the set[ $key]")
    },
    ..Function::new("add", "Adds an element.")
};

static REMOVE: Function = Function {
    name: "remove",
    about: "Removes an element, which need not be there.",
    aliases: &[],
    example: [r#"{"type": "remove", "element": 7}"#, "{}"],
    words: |call| {
        Phrases::new(
            call,
            "removal of $value from the set[ $key]",
            "removes $value from the set[ $key]",
        )
    },
    ..ADD
};

static READ: Function = Function {
    result: ValueShape::List,
    example: [r#"{"type": "read"}"#, r#"{"value": [2, 7]}"#],
    ignores_error_codes: true,
    // Go writes an empty list as `null`, and Maelstrom records that.
    import: |value, part| {
        if part == CallPart::Result && *value == Value::Nil {
            Value::list([])
        } else {
            value.clone()
        }
    },
    words: |call| Phrases::new(call, "read[ of key $key]", "reads the set[ $key]"),
    ..Function::read(functions::READ, "Returns all elements, in any order.")
};

static BROADCAST_MESSAGE: Function = Function {
    result: ValueShape::Acknowledgement,
    request: &["message"],
    example: [r#"{"type": "broadcast", "message": 7}"#, "{}"],
    final_reads: |_| vec![Operation::new(&READ_MESSAGES, Value::Nil, Value::Nil)],
    words: |call| Phrases::new(call, "broadcast of $value", "broadcasts $value"),
    ..Function::new("broadcast", "Spreads a message to all nodes.")
};

static READ_MESSAGES: Function = Function {
    about: "Returns all messages, in any order.",
    reply: Some("messages"),
    example: [r#"{"type": "read"}"#, r#"{"messages": [2, 7]}"#],
    ignores_error_codes: false,
    words: |call| Phrases::new(call, "read", "reads the messages"),
    ..READ
};

const EVENTUAL: &str =
    "Reads return only values that were sent, and the final reads all that were acknowledged.";

fn eventual() -> Level {
    let level = Level::new("eventual", EVENTUAL, |conditions| {
        Box::new(Union::new("all-elements-stay", ADD.name, conditions.visibility.clone()))
    });
    Level { functions: &["add", "read"], ..level }
}

/// Jepsen's `set-full` with `:linearizable? true`. It needs no search, so unknown outcomes do not
/// slow it down.
fn every_read() -> Level {
    let about = "Each read returns only elements that were added, and all that were acknowledged \
        or read before it began.";
    let level = Level::new("every-read", about, |conditions| {
        Box::new(Union::new("complete-reads", ADD.name, conditions.visibility.at_once()))
    });
    Level { functions: &["add", "read"], ..level }
}

#[derive(Clone, Default)]
struct SetClient {
    /// The element that it has added last, and would remove.
    last: i64,
}

impl OperationGenerator for SetClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        let call = choices.call(function);
        // Only an update without a stated range of arguments still needs an element.
        if call.is_read() || call.value != Value::Nil {
            return call;
        }

        if !function.is(&REMOVE) {
            // As in Maelstrom, elements begin with 0, which some programs take for "no value".
            self.last = choices.unique() - 1;
        }
        Operation { value: self.last.into(), ..call }
    }
}
