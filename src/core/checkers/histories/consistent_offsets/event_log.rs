//! The knowledge of clients about one log, and the contradictions that a new answer can add.
//!
//! As in Kafka, clients *send* values to the log, and *poll* them from an offset on. A value in
//! the log is an *event*. The *witness* of an event is the first answer that showed it. Witnesses
//! are large and only evidence, so old events lose theirs.

use std::collections::VecDeque;
use std::ops::Range;

use elara_base::history::{HistoryEvent, Value};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};

use crate::Violation;
use crate::recent::CAPACITY;

/// An event at its offset.
#[derive(Debug)]
struct StoredEvent {
    value: Value,
    /// The time of the first answer that contained it.
    known_since: Instant,
    /// That answer, unless the event is old.
    witness: Option<Box<Event>>,
    /// The widest gap that a poll has passed over right before this event.
    gap: Option<Box<PolledGap>>,
}

impl StoredEvent {
    /// The violation of an answer that contradicts this event.
    fn contradicted_by(&self, answer: &Event, message: String) -> Violation {
        contradiction(self.witness.as_deref().unwrap_or(answer), answer, message)
    }
}

/// Offsets at which a poll found no event.
#[derive(Clone, Debug)]
struct PolledGap {
    /// The first of the offsets.
    from: i64,
    /// The answer of the poll.
    poll: Event,
}

/// The sends of one value.
#[derive(Debug, Default)]
struct Sends {
    /// The number of sends that have not failed. Each may store the value once.
    possible: usize,
    /// The end of the last send that failed.
    failure: Option<Box<Event>>,
    offsets: Vec<i64>,
}

/// All that the answers so far have shown about one log.
#[derive(Debug)]
pub(super) struct EventLog {
    key: Value,
    events: SortedMap<i64, StoredEvent>,
    sends: SortedMap<Value, Sends>,
    /// The offsets that were acknowledged and that no poll has returned.
    unpolled: SortedSet<i64>,
    /// The unpolled offsets that a consumer's poll had to return, each with the last empty answer.
    missed: SortedMap<i64, Event>,
    /// The offset of the last acknowledged send of each process.
    last_sent: SortedMap<u64, i64>,
    /// The greatest offset that a client has tried to commit.
    committed: Option<i64>,
    /// The offsets of the events that have their witnesses, oldest first.
    witnessed: VecDeque<i64>,
}

/// The history event of an answer.
pub(super) fn history_of(event: &Event) -> &HistoryEvent {
    match &event.fact {
        Fact::History(history) => history,
        _ => unreachable!("only events of the history are remembered"),
    }
}

/// A violation that one answer proves.
fn wrong_answer(answer: &Event, message: String) -> Violation {
    Violation::new(answer.at, message).because(answer).about(history_of(answer).request)
}

/// A violation that two answers prove, in any order. They may be the same.
pub(super) fn contradiction(one: &Event, other: &Event, message: String) -> Violation {
    let (first, last) = if one.number <= other.number { (one, other) } else { (other, one) };
    if first.number == last.number {
        return wrong_answer(last, message);
    }

    let violation = Violation::new(last.at, message).because_both(first, last);
    violation.about(history_of(last).request).about(history_of(first).request)
}

impl EventLog {
    pub fn new(key: Value) -> Self {
        Self {
            key,
            events: SortedMap::new(),
            sends: SortedMap::new(),
            unpolled: SortedSet::new(),
            missed: SortedMap::new(),
            last_sent: SortedMap::new(),
            committed: None,
            witnessed: VecDeque::new(),
        }
    }

    pub fn begin_send(&mut self, value: &Value) {
        self.sends.entry(value.clone()).or_default().possible += 1;
    }

    /// Records that a send has failed. That is a violation if the log now has the value more often
    /// than the other sends can explain.
    pub fn fail_send(&mut self, value: &Value, answer: &Event) -> Result<(), Violation> {
        let Some(sends) = self.sends.get_mut(value) else { return Ok(()) };
        sends.possible = sends.possible.saturating_sub(1);
        sends.failure = Some(Box::new(answer.clone()));
        self.check_copies(value, answer)
    }

    /// Records that a send has stored `value` at `offset`, and checks that against earlier answers.
    pub fn acknowledge_send(
        &mut self,
        value: &Value,
        offset: i64,
        answer: &Event,
    ) -> Result<(), Violation> {
        if self.record(offset, value, answer)? {
            self.unpolled.insert(offset);
        }

        // The offsets of the sends of one process must increase.
        let history = history_of(answer);
        let Some(before) = self.last_sent.insert(history.process, offset) else { return Ok(()) };
        if before <= offset {
            return Ok(());
        }
        let Some(earlier) = self.events.get(&before) else { return Ok(()) };

        let client = history.actor();
        let key = &self.key;
        let message = format!(
            "{client} sends {} and then {value} to log {key}, and their offsets decrease: \
             {before}, then {offset}",
            earlier.value
        );
        Err(earlier.contradicted_by(answer, message))
    }

    pub fn has_send_of(&self, value: &Value) -> bool {
        self.sends.contains_key(value)
    }

    /// The first answer that showed the value in this log.
    pub fn witness_of(&self, value: &Value) -> Option<&Event> {
        self.events[self.sends.get(value)?.offsets.first()?].witness.as_deref()
    }

    /// Records that an answer shows `value` at `offset`. Returns whether the event is new. Fails
    /// if the offset has another value, if the log now has the value too often, or if an earlier
    /// poll has passed over this offset.
    fn record(&mut self, offset: i64, value: &Value, answer: &Event) -> Result<bool, Violation> {
        let key = &self.key;
        let next = self.events.range(offset..).next();
        if let Some((&next_offset, known)) = next
            && next_offset == offset
        {
            if known.value == *value {
                return Ok(false);
            }
            let message =
                format!("offset {offset} of log {key} has two events: {} and {value}", known.value);
            return Err(known.contradicted_by(answer, message));
        }

        // A gap that a poll has passed over is stored with the event that follows it.
        let gap_before_next = next.and_then(|(_, next)| next.gap.clone());
        let witness = Some(Box::new(answer.clone()));
        let stored =
            StoredEvent { value: value.clone(), known_since: answer.at, witness, gap: None };
        self.events.insert(offset, stored);
        if let Some(sends) = self.sends.get_mut(value) {
            sends.offsets.push(offset);
            self.check_copies(value, answer)?;
        }
        if let Some(gap) = gap_before_next
            && gap.from <= offset
        {
            return Err(self.skipped(offset, &gap.poll));
        }

        self.witnessed.push_back(offset);
        if self.witnessed.len() > CAPACITY
            && let Some(oldest) = self.witnessed.pop_front()
            && let Some(event) = self.events.get_mut(&oldest)
        {
            event.witness = None;
        }
        Ok(true)
    }

    /// Checks that the log does not have a value more often than it was sent.
    fn check_copies(&self, value: &Value, answer: &Event) -> Result<(), Violation> {
        let key = &self.key;
        let Sends { possible, failure, offsets } = &self.sends[value];
        let witness = |offset: &i64| self.events[offset].witness.as_deref().unwrap_or(answer);

        match (&offsets[..], failure) {
            _ if offsets.len() <= *possible => Ok(()),
            ([offset], Some(failure)) => {
                let client = history_of(failure).actor();
                let message = format!(
                    "log {key} has {value} at offset {offset}, though {client}'s send of it had \
                     failed"
                );
                Err(contradiction(failure, witness(offset), message))
            }
            ([.., one, other], _) => {
                let low = one.min(other);
                let high = one.max(other);
                let message = format!(
                    "message {value} is duplicated in log {key}, at offsets {low} and {high}"
                );
                Err(contradiction(witness(one), witness(other), message))
            }
            _ => unreachable!("a value has no possible send only after a failure"),
        }
    }

    /// Adds the events that a poll has returned, in its order. `from` is the offset that it asked
    /// for, if that is known. The offsets must increase from `from` on, and no event may be in the
    /// gaps between them.
    pub fn add_polled(
        &mut self,
        from: Option<i64>,
        polled: &[(i64, &Value)],
        answer: &Event,
    ) -> Result<(), Violation> {
        let client = history_of(answer).actor();
        let key = &self.key;

        for (&(one, _), &(next, _)) in polled.iter().zip(polled.iter().skip(1)) {
            if one < next {
                continue;
            }
            let order =
                if one == next { "twice".to_owned() } else { format!("after offset {one}") };
            let message = format!("{client} polls log {key}, and gets offset {next} {order}");
            return Err(wrong_answer(answer, message));
        }

        let Some(&(first, _)) = polled.first() else { return Ok(()) };
        if let Some(from) = from
            && first < from
        {
            let message = format!(
                "{client} polls log {key} from offset {from} on, and gets the earlier offset \
                 {first}"
            );
            return Err(wrong_answer(answer, message));
        }

        for &(offset, value) in polled {
            self.record(offset, value, answer)?;
            self.unpolled.remove(&offset);
            self.missed.remove(&offset);
        }

        // A log need not begin at 0, and only `check_beginning` can tell where it does.
        let mut expected = from.filter(|from| *from > 0).unwrap_or(first);
        for &(offset, _) in polled {
            if expected < offset {
                self.add_gap(expected, offset, answer)?;
            }
            expected = offset.saturating_add(1);
        }
        Ok(())
    }

    /// Records that a poll has found no event at the offsets `from..until`. None may appear there,
    /// even later.
    fn add_gap(&mut self, from: i64, until: i64, answer: &Event) -> Result<(), Violation> {
        if let Some((&offset, _)) = self.events.range(from..until).next() {
            return Err(self.skipped(offset, answer));
        }
        // Keep the widest gap with the event that ends it. `record` checks new events against it.
        if let Some(end) = self.events.get_mut(&until)
            && end.gap.as_ref().is_none_or(|known| from < known.from)
        {
            end.gap = Some(Box::new(PolledGap { from, poll: answer.clone() }));
        }
        Ok(())
    }

    /// The violation of a poll that has passed over the event at `offset`.
    fn skipped(&self, offset: i64, poll: &Event) -> Violation {
        let event @ StoredEvent { value, .. } = &self.events[&offset];
        let client = history_of(poll).actor();
        let key = &self.key;
        let message = format!("{client}'s poll of log {key} skips {value} at offset {offset}");
        event.contradicted_by(poll, message)
    }

    /// Checks that a poll has skipped no event at its beginning. `passed_over` are the offsets from
    /// the requested one up to the first returned one. Only events that were known before the poll
    /// was invoked count. With `has_retention`, the log may have dropped the events that were
    /// polled before.
    pub fn check_beginning(
        &self,
        passed_over: Range<i64>,
        invoked_at: Instant,
        has_retention: bool,
        answer: &Event,
    ) -> Result<(), Violation> {
        let was_known = |offset: &&i64| self.events[*offset].known_since < invoked_at;
        let skipped = if has_retention {
            self.unpolled.range(passed_over).find(was_known)
        } else {
            self.events.range(passed_over).map(|(offset, _)| offset).find(was_known)
        };
        skipped.map_or(Ok(()), |&offset| Err(self.skipped(offset, answer)))
    }

    /// Checks an empty answer to a poll of this log alone: no event from offset `from` on may be
    /// due. `is_due` gets the time since which an event is known, and says whether the poll had to
    /// return it.
    pub fn check_end(
        &self,
        from: i64,
        is_due: impl Fn(Instant) -> bool,
        answer: &Event,
    ) -> Result<(), Violation> {
        let missing = self.events.range(from..).find(|(_, event)| is_due(event.known_since));
        let Some((offset, event @ StoredEvent { value, .. })) = missing else { return Ok(()) };

        let client = history_of(answer).actor();
        let key = &self.key;
        let message = format!(
            "{client} polls log {key} from offset {from} on, and does not get {value} at offset \
             {offset}"
        );
        Err(event.contradicted_by(answer, message))
    }

    /// Records an empty answer to a consumer's poll from offset `from`, if the next event that
    /// nobody has polled was due. `unseen` reports that event, unless another poll returns it.
    pub fn add_miss(&mut self, from: i64, is_due: impl Fn(Instant) -> bool, answer: &Event) {
        if let Some(&offset) = self.unpolled.range(from..).next()
            && is_due(self.events[&offset].known_since)
        {
            self.missed.insert(offset, answer.clone());
        }
    }

    /// The first event that was missed and never polled.
    pub fn unseen(&self) -> Option<Violation> {
        let (offset, poll) = self.missed.first_key_value()?;
        let key = &self.key;
        let event @ StoredEvent { value, .. } = &self.events[offset];
        let message = format!(
            "{value} was acknowledged at offset {offset} of log {key}, and no poll ever returns it"
        );
        Some(event.contradicted_by(poll, message))
    }

    pub fn unpolled_count(&self) -> u64 {
        self.unpolled.len() as u64
    }

    /// Records that a client tries to commit this offset. It counts from the invocation on, because
    /// the commit may take effect without an answer.
    pub fn begin_commit(&mut self, offset: i64) {
        self.committed = self.committed.max(Some(offset));
    }

    /// Checks that a consumer that starts at the listed offset skips only events that were
    /// committed.
    pub fn check_committed(&self, listed: i64, answer: &Event) -> Result<(), Violation> {
        let first_uncommitted = self.committed.map_or(i64::MIN, |offset| offset.saturating_add(1));
        let Some((&offset, event)) = self.events.range(first_uncommitted..).next() else {
            return Ok(());
        };
        if offset >= listed {
            return Ok(());
        }

        let client = history_of(answer).actor();
        let key = &self.key;
        let message = format!(
            "{client} gets {listed} as the committed offset of log {key}, but nobody has committed \
             {} at offset {offset}",
            event.value
        );
        Err(event.contradicted_by(answer, message))
    }
}
