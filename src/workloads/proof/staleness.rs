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
    let is_read = functions::is_read(&read.invoked.operation.function);
    read.succeeded().filter(|_| is_read).map(|ended| &ended.operation.value)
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
            update.succeeded().is_none_or(|it| it.operation.value == *value)
        }
        _ => true,
    }
}

impl<'a> StaleRead<'a> {
    /// `None` unless the read is certainly stale. A CAS that succeeds counts as a read.
    pub fn of(history: &TracedHistory<'a>, read: &TracedOperation<'a>) -> Option<Self> {
        let (value, (end, _)) = (returned(read).or_else(|| replaced(read))?, read.end?);
        let function = &*read.invoked.operation.function;
        let allowed =
            if function == functions::READ_BOUNDED { history.staleness } else { Duration::ZERO };
        let earlier = history.words.index().operations_on(&read.invoked.operation.key, end.number);
        let is_update = |it: &&&TracedOperation<'_>| {
            !functions::is_read(&it.invoked.operation.function)
                && it.begin.number != read.begin.number
                && it.ended().is_none_or(|it| it.phase != Phase::Fail)
        };
        let updates = || earlier.iter().filter(is_update).copied();
        // A read in a session need only see the writes of that session.
        let is_required = |it: &&TracedOperation<'_>| {
            let is_own =
                it.invoked.request.client_session() == read.invoked.request.client_session();
            ends_before(it, read)
                && it.ended().is_some_and(|ended| ended.at + allowed <= read.invoked.at)
                && (is_own || function != functions::READ_SESSION)
        };
        let missed = updates().rfind(is_required).filter(|it| !may_produce(it, value))?;
        let mut sources: Vec<_> = updates().filter(|it| may_produce(it, value)).collect();
        let only_grows = updates().all(|it| {
            let operation = &it.invoked.operation;
            operation.function == functions::INCREMENT
                && operation.value.as_int().is_some_and(|by| by > 0)
        });
        if only_grows {
            sources.retain(|it| it.succeeded().is_some());
            return (*value < missed.ended()?.operation.value).then_some(Self {
                missed,
                sources,
                allowed,
            });
        }
        match sources[..] {
            // No update has written this value, so it is not an old one.
            [] if *value != Value::Nil => return None,
            [source] if !ends_before(source, missed) && *value != Value::Nil => {
                let saw_value = |it: &&&TracedOperation<'_>| {
                    returned(it) == Some(value) && ends_before(it, missed)
                };
                sources.push(earlier.iter().find(saw_value)?);
            }
            _ if sources.iter().all(|source| ends_before(source, missed)) => {
                // A function that may produce any value may not be about this register at all.
                let other = Value::List([value.clone()].into());
                let writer = sources.iter().rfind(|it| !may_produce(it, &other));
                sources = Vec::from_iter(writer.or(sources.last()).copied());
            }
            _ => return None,
        }
        Some(Self { missed, sources, allowed })
    }
}
