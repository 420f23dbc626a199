//! The arguments and results of operations on logs.
//!
//! | function | key | argument | result |
//! |---|---|---|---|
//! | `send` | the log | the event | its offset |
//! | `poll` | the log | the first offset | `[[offset, event], ...]` |
//! | `poll` | none | `[[log, first offset], ...]` | `[[log, [[offset, event], ...]], ...]` |
//! | `commit-offsets` | none | `[[log, offset], ...]` | the argument |
//! | `list-committed-offsets` | none | `[log, ...]` | `[[log, offset], ...]` |
//!
//! The last three are the operations of a *consumer*: a client that polls all logs that are
//! assigned to it at once. The functions here skip the parts of a value that have another form.

use crate::history::{Operation, Value, functions};

/// Whether the operation polls all logs of a client at once, like a Kafka consumer. Such a poll has
/// no key, because its argument lists the logs.
#[must_use]
pub fn is_consumer_poll(operation: &Operation) -> bool {
    operation.function == functions::POLL && operation.key == Value::Nil
}

/// The pairs of a list.
fn pairs(list: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    list.elements().iter().filter_map(|pair| match pair.elements() {
        [first, second] => Some((first, second)),
        _ => None,
    })
}

/// Each log of an operation, with its part of the argument or of the result.
pub fn by_log(operation: &Operation) -> impl Iterator<Item = (&Value, &Value)> {
    let Operation { key, value, .. } = operation;

    // The key names a single log. Without a key, the value lists the logs.
    let single = (*key != Value::Nil).then_some((key, value));
    let listed = if single.is_some() { &Value::Nil } else { value };
    single.into_iter().chain(pairs(listed))
}

/// Each log of an operation, with its offset.
pub fn offsets(operation: &Operation) -> impl Iterator<Item = (&Value, i64)> {
    by_log(operation).filter_map(|(log, offset)| Some((log, offset.as_int()?)))
}

/// Reads the result of a poll for one log, which has the form `[[offset, event], ...]`.
pub fn events(list: &Value) -> impl Iterator<Item = (i64, &Value)> {
    pairs(list).filter_map(|(offset, event)| Some((offset.as_int()?, event)))
}

/// The list `[[log, offset], ...]`.
pub fn offset_list<'a>(offsets: impl IntoIterator<Item = (&'a Value, &'a i64)>) -> Value {
    Value::list(offsets.into_iter().map(|(log, &offset)| Value::list([log.clone(), offset.into()])))
}
