//! Decides whether a read is stale: whether an acknowledged update had certainly replaced the value that it returned.
//!
//! A read that differs from the last acknowledged write need not be stale, because a concurrent write may have come later. So
//! every update that could have produced its value must be known to precede that write.

use std::time::Duration;

use elara_base::history::{Phase, Value, functions};
use elara_base::trace::index::TracedOperation;

use crate::inquiry::{Inquiry, contains};

/// The other reads at the node that has missed an update. They tell a lag from a loss, and its time.
#[derive(Default)]
pub(super) struct Sightings<'a> {
    /// The update itself.
    pub update: Option<&'a TracedOperation<'a>>,
    /// The last read before the wrong answer that has the update.
    pub last_seen: Option<&'a TracedOperation<'a>>,
    /// The first read of a set that lacks it again, unless that is the wrong answer.
    pub first_miss: Option<&'a TracedOperation<'a>>,
    /// The first one after the wrong answer that has it.
    pub comeback: Option<&'a TracedOperation<'a>>,
}

impl<'a> Sightings<'a> {
    /// There are none unless the value identifies the update.
    pub fn of(inquiry: &Inquiry<'a>) -> Self {
        let missed = inquiry.missed_update().or_else(|| vanished_addition(inquiry));
        let Some((wrong, update)) = missed else { return Self::default() };
        let (key, value) = (&update.invoked.operation.key, &update.invoked.operation.value);
        let mut reads = inquiry.index.operations_on(key, u64::MAX);
        if reads.iter().filter(|it| contains(&it.invoked.operation.value, value)).count() != 1 {
            return Self::default();
        }
        let node = |it: &TracedOperation<'_>| inquiry.answer(it).and_then(|it| it.node);
        let reader = node(wrong);
        reads.retain(|it| returned(it).is_some() && reader.is_some() && node(it) == reader);
        let has = |it: &TracedOperation<'_>| returned(it).is_some_and(|it| contains(it, value));
        let mut earlier = reads.iter().copied().filter(|it| ends_before(it, wrong));
        let last_seen = earlier.clone().rfind(|it| has(it));
        let known = last_seen.or((node(update) == reader).then_some(update));
        let is_set = matches!(returned(wrong), Some(Value::List(_)));
        let first_miss =
            earlier.find(|it| is_set && known.is_some_and(|known| ends_before(known, it)));
        let comeback = reads.iter().copied().find(|it| ends_before(wrong, it) && has(it));
        Self { update: Some(update), last_seen, first_miss, comeback }
    }
}

/// If the proof is two reads of a set: the later one, and the addition of the least element that
/// has gone.
fn vanished_addition<'a>(
    inquiry: &Inquiry<'a>,
) -> Option<(&'a TracedOperation<'a>, &'a TracedOperation<'a>)> {
    let [later, earlier] = inquiry.named[..] else { return None };
    let (had, has) = (returned(earlier)?.elements(), returned(later)?.elements());
    let gone = had.iter().filter(|it| !has.contains(it)).min()?;
    let updates = inquiry.index.operations_on(&later.invoked.operation.key, later.begin.number);
    Some(later).zip(updates.into_iter().find(|it| it.invoked.operation.value == *gone))
}

/// A read that returned an old value.
pub(super) struct StaleRead<'a> {
    /// The acknowledged update that it had to see.
    pub missed: &'a TracedOperation<'a>,
    /// The operations that show the value to be older: its write, and an earlier read if the time of that write is unknown.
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

/// Whether the key may have this value right after the update. True for a function whose effect is not known here.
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
    /// `None` unless the read is certainly stale.
    pub fn of(inquiry: &Inquiry<'a>, read: &TracedOperation<'a>) -> Option<Self> {
        // No claim of a server shows a lost write, so a compare-and-set that finds an old value counts as a read too.
        let found = replaced(read).filter(|_| inquiry.run.overview.has_servers);
        let (value, (end, _)) = (returned(read).or(found)?, read.end?);
        let function = &*read.invoked.operation.function;
        let allowed = if function == functions::READ_BOUNDED {
            inquiry.run.overview.staleness
        } else {
            Duration::ZERO
        };
        let earlier = inquiry.index.operations_on(&read.invoked.operation.key, end.number);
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
