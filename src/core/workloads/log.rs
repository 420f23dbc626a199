//! Logs, to which events are sent and from which they are polled, as in Kafka. The forms of the
//! arguments and results are in [`elara_base::history::logs`].
//!
//! Sources: `jepsen.tests.kafka`, and Maelstrom's workload `kafka`.

mod consumer;
mod messages;
mod words;

use elara_base::history::{Fails, Function, Phrases, Value, ValueShape, functions, logs};
use elara_checkers::When;
use elara_checkers::histories::consistent_offsets;
use serde_json::json;

use crate::Workload;
use crate::level::{Level, Method};
use crate::log::consumer::LogPositions;

/// The workload `kafka`.
pub static KAFKA: Workload = Workload {
    // Maelstrom assigns logs once in 64 operations, which leaves most polls of a short run without
    // any.
    functions: &[(&SEND, 8), (&POLL, 8), (&LIST_COMMITTED, 1)],
    further_functions: &[
        &COMMIT,
        &Function::new(
            ASSIGN,
            "In Jepsen's histories: the logs that the process polls from now on.",
        ),
        &Function::new(SUBSCRIBE, "In Jepsen's histories: the same, but the system may move them."),
        &Function::new(CRASH, "In Jepsen's histories: the consumer is replaced."),
    ],
    keys: 10,
    writes_per_key: Some(16),
    generators: |plan| plan.each(&LogPositions::new(plan)),
    levels: || {
        let about =
            "Each event that was sent has one offset, and no poll skips, repeats or loses one.";
        let mut level =
            Level::of(consistent_offsets::NAME, consistent_offsets::NAME, about, Method::Offsets);
        // Its final polls must show all events.
        level.property.when = When::Eventually;
        vec![level]
    },
    ..Workload::new("kafka", "Logs to which events are sent, and from which they are polled.")
};

/// A function of Jepsen's consumers.
pub const ASSIGN: &str = "assign";
/// A function of Jepsen's consumers.
pub const SUBSCRIBE: &str = "subscribe";
/// A function of Jepsen's consumers.
pub const CRASH: &str = "crash";

static SEND: Function = Function {
    result: ValueShape::NumberOrNil,
    reply: Some("offset"),
    example: [r#"{"type": "send", "key": "1", "msg": 7}"#, r#"{"offset": 4}"#],
    encode: Some(|call| json!({ "key": messages::name(&call.key), "msg": call.value })),
    decode: Some(|_, json| crate::messages::integer(json, "offset").map(Value::Int)),
    words: |call| Phrases::new(call, "event $value in log $key", "sends $value to log $key"),
    ..Function::new(functions::SEND, "Appends an event to a log, and returns its offset.")
};

static POLL: Function = Function {
    result: ValueShape::State,
    reply: Some("msgs"),
    example: [r#"{"type": "poll", "offsets": {"1": 4}}"#, r#"{"msgs": {"1": [[4, 7]]}}"#],
    is_read: |_| true,
    encode: Some(messages::offsets),
    decode: Some(messages::polled),
    words: |call| match words::invocation(call) {
        Some(phrases) => phrases,
        None if call.key == Value::Nil => Phrases::new(call, "poll", "polls its logs"),
        None => Phrases::new(
            call,
            "poll of log $key from offset $value on",
            "polls log $key from offset $value on",
        ),
    },
    result_words: words::result_in_words,
    // A script leaves out a consumer's offsets, which come from earlier answers. But it keeps an
    // empty list of logs, which stands for a crash of the consumer.
    scripted: |call| {
        let has_offsets = logs::is_consumer_poll(call) && !call.value.elements().is_empty();
        Some(if has_offsets { Value::Nil } else { call.value.clone() })
    },
    ..Function::new(
        functions::POLL,
        "Returns the events of each log, starting at the given \
        offset.",
    )
};

static COMMIT: Function = Function {
    example: [r#"{"type": "commit_offsets", "offsets": {"1": 4}}"#, "{}"],
    encode: Some(messages::offsets),
    words: |call| words::invocation(call).unwrap_or_else(|| Phrases::of_call(call)),
    ..Function::follow_up(
        functions::COMMIT_OFFSETS,
        "Commits the last offsets that a poll returned.",
    )
};

static LIST_COMMITTED: Function = Function {
    result: ValueShape::NumbersByKey,
    reply: Some("offsets"),
    example: [r#"{"type": "list_committed_offsets", "keys": ["1"]}"#, r#"{"offsets": {"1": 4}}"#],
    is_read: |_| true,
    // It may fail for a log without a commit. Then its client polls nothing, and so never commits.
    fails: Fails::Freely,
    encode: Some(|call| {
        let keys: Vec<String> = call.value.elements().iter().map(messages::name).collect();
        json!({ "keys": keys })
    }),
    decode: Some(messages::committed),
    words: COMMIT.words,
    result_words: words::result_in_words,
    ..Function::new(
        functions::LIST_COMMITTED_OFFSETS,
        "Returns the committed offsets of logs, which the client then polls.",
    )
};
