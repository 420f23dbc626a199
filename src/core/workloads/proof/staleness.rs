//! Decides whether a read is stale: whether an acknowledged update had certainly replaced the value
//! that it returned.
//!
//! A read that differs from the last acknowledged write need not be stale, because a concurrent
//! write may have come later. So every update that could have produced its value must be known to
//! precede that write.

use std::time::Duration;

use elara_base::history::{Phase, Value, functions};
use elara_base::trace::index::TracedOperation;

use crate::proof::TracedHistory;

/// A read that returned an old value.
pub(super) struct StaleRead<'a> {
    /// The acknowledged update that it had to see.
    pub missed: &'a TracedOperation<'a>,
    /// The operations that show the value to be older: its write, and an earlier read if the time
    /// of that write is unknown.
    pub sources: Vec<&'a TracedOperation<'a>>,
    /// The staleness that is allowed: zero, unless it is a bounded read.
    pub allowed: Duration,
}

/// Whether an operation has succeeded before another one began.
pub(super) fn ends_before(one: &TracedOperation<'_>, other: &TracedOperation<'_>) -> bool {
    one.succeeded().is_some() && one.end.is_some_and(|(end, _)| end.number < other.begin.number)
}

/// The value that a successful read returned.
pub(super) fn returned<'a>(read: &TracedOperation<'a>) -> Option<&'a Value> {
    if !functions::is_read(&read.invoked.operation.function) {
        return None;
    }
    read.succeeded().map(|ended| &ended.operation.value)
}

/// The value that a successful compare-and-set has found.
pub(super) fn replaced<'a>(update: &TracedOperation<'a>) -> Option<&'a Value> {
    let operation = &update.invoked.operation;
    match (&*operation.function, &operation.value) {
        (functions::CAS, Value::List(values)) => update.succeeded().and(values.first()),
        _ => None,
    }
}

/// Whether the key may have this value right after the update. True for a function whose effect is
/// not known here.
fn may_produce(update: &TracedOperation<'_>, value: &Value) -> bool {
    let operation = &update.invoked.operation;
    match (&*operation.function, &operation.value, value) {
        (functions::WRITE, written, _) => written == value,
        (functions::CAS, Value::List(values), _) => values.last() == Some(value),
        (functions::DELETE, ..) => *value == Value::Nil,
        (functions::APPEND, element, Value::List(list)) => list.last() == Some(element),
        (functions::APPEND, _, Value::Nil | Value::Int(_))
        | (functions::INCREMENT, _, Value::Nil) => false,
        (functions::INCREMENT, ..) => {
            update.succeeded().is_none_or(|ended| ended.operation.value == *value)
        }
        _ => true,
    }
}

/// Whether an operation is an update that has not failed, and so may have taken effect.
fn is_possible_update(operation: &TracedOperation<'_>) -> bool {
    !functions::is_read(&operation.invoked.operation.function)
        && operation.ended().is_none_or(|ended| ended.phase != Phase::Fail)
}

fn is_positive_increment(update: &TracedOperation<'_>) -> bool {
    let operation = &update.invoked.operation;
    operation.function == functions::INCREMENT
        && operation.value.as_int().is_some_and(|delta| delta > 0)
}

/// Whether a read must show an update, if it may be stale by `allowed`.
fn must_see(read: &TracedOperation<'_>, update: &TracedOperation<'_>, allowed: Duration) -> bool {
    // A read in a session need only see the writes of that session.
    let is_session_read = read.invoked.operation.function == functions::READ_SESSION;
    let is_same_session =
        update.invoked.request.client_session() == read.invoked.request.client_session();

    ends_before(update, read)
        && update.ended().is_some_and(|ended| ended.at + allowed <= read.invoked.at)
        && (is_same_session || !is_session_read)
}

impl<'a> StaleRead<'a> {
    /// `None` unless the read is certainly stale. A CAS that succeeds counts as a read.
    pub fn of(history: &TracedHistory<'a>, read: &TracedOperation<'a>) -> Option<Self> {
        let value = returned(read).or_else(|| replaced(read))?;
        let (end, _) = read.end?;
        let is_bounded = read.invoked.operation.function == functions::READ_BOUNDED;
        let allowed = if is_bounded { history.staleness } else { Duration::ZERO };

        let earlier = history.words.index().operations_on(&read.invoked.operation.key, end.number);
        let updates = || {
            let others =
                earlier.iter().copied().filter(|other| other.begin.number != read.begin.number);
            others.filter(|other| is_possible_update(other))
        };

        // The last update that the read had to see must have replaced the value.
        let missed = updates().rfind(|update| must_see(read, update, allowed))?;
        if may_produce(missed, value) {
            return None;
        }
        let mut sources: Vec<_> = updates().filter(|update| may_produce(update, value)).collect();

        // The value of a counter that only grows is old if it is lower.
        if updates().all(is_positive_increment) {
            if *value >= missed.ended()?.operation.value {
                return None;
            }
            sources.retain(|source| source.succeeded().is_some());
            return Some(Self { missed, sources, allowed });
        }

        // Otherwise each update that may have written the value must be older than the missed one.
        match sources[..] {
            // No update has written this value, so it is not an old one.
            [] if *value != Value::Nil => return None,
            // The only source may be concurrent, but an earlier read can show that it came first.
            [source] if !ends_before(source, missed) && *value != Value::Nil => {
                let witness = earlier
                    .iter()
                    .find(|other| returned(other) == Some(value) && ends_before(other, missed))?;
                sources.push(witness);
            }
            _ if sources.iter().all(|source| ends_before(source, missed)) => {
                // Show one source. Prefer one that can produce only this value, because
                // `may_produce` accepts any value from a function that it does not know.
                let other_value = Value::List([value.clone()].into());
                let writer = sources.iter().rfind(|source| !may_produce(source, &other_value));
                sources = Vec::from_iter(writer.or(sources.last()).copied());
            }
            _ => return None,
        }
        Some(Self { missed, sources, allowed })
    }
}
