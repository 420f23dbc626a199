//! Transactions with timestamps, as the clients saw them, and the values that each transaction should have read.
//! `external-consistency` and `snapshot-read` share this model.
//!
//! The model covers transactions of `r` and `w`. It ignores reads of lists, and reads of keys that the transaction itself has
//! written. If the client does not know the outcome or the timestamp of a write, the write may have any timestamp, so a read of
//! its value is never a violation.

use std::collections::VecDeque;
use std::fmt;

use crate::history::{HistoryEvent, Operation, Phase, Value, functions};
use crate::kernel::ids::{ClientId, RequestId};
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::Instant;
use crate::recent::CAPACITY;
use crate::transactions::txn::operations;
use crate::transactions::{Function, MicroOperation};
use crate::{Evidence, Violation};

/// A key, and the value read from it or written to it.
pub(super) type Access = (Value, Value);

/// The values that a transaction read from the state before it, and the last value that it wrote to each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Accesses {
    pub reads: Vec<Access>,
    pub writes: Vec<Access>,
}

impl Accesses {
    /// The reads and writes of an operation; `None` if it is not a transaction of `r` and `w`.
    fn of(operation: &Operation) -> Option<Self> {
        if operation.function != functions::TRANSACTION {
            return None;
        }
        let mut accesses = Self::default();
        for MicroOperation { function, key, value } in operations(&operation.value)? {
            let own = accesses.writes.iter().position(|(written, _)| *written == key);
            match (function, own) {
                (Function::Read, None) => accesses.reads.push((key, value)),
                (Function::Read, Some(_)) => {}
                (Function::Write, None) => accesses.writes.push((key, value)),
                (Function::Write, Some(index)) => accesses.writes[index].1 = value,
                (Function::Append, _) => return None,
            }
        }
        Some(accesses)
    }
}

/// A transaction that committed, as far as its client knows.
#[derive(Clone, Debug)]
pub(super) struct StampedTransaction {
    pub client: ClientId,
    pub request: RequestId,
    /// Its timestamp; 0 if the client got none.
    pub timestamp: u64,
    pub invoked: Instant,
    pub ended: Instant,
    pub accesses: Accesses,
}

impl StampedTransaction {
    pub fn is_read_only(&self) -> bool {
        self.accesses.writes.is_empty()
    }
}

impl fmt::Display for StampedTransaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, request, timestamp, invoked, ended, accesses } = self;
        write!(f, "{invoked} to {ended} {client} request {request} at timestamp {timestamp}:")?;
        for (key, value) in &accesses.reads {
            write!(f, " reads k{key} = {value}")?;
        }
        for (key, value) in &accesses.writes {
            write!(f, " writes k{key} = {value}")?;
        }
        Ok(())
    }
}

impl From<&StampedTransaction> for Evidence {
    fn from(done: &StampedTransaction) -> Self {
        Self::from(done.to_string()).about(done.request)
    }
}

/// The transactions of a run.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    open: SortedMap<u64, (Instant, Operation)>,
    done: VecDeque<StampedTransaction>,
    /// The writes of unknown outcome or timestamp, which may have happened at any time.
    unknown: SortedSet<Access>,
    /// The last writes of aborted transactions, each with the time of the abort.
    aborted: VecDeque<(Access, Instant)>,
    /// The highest timestamp of a forgotten transaction.
    forgotten: u64,
}

impl Transactions {
    /// The committed transactions, in the order of their ends.
    pub fn done(&self) -> impl Iterator<Item = &StampedTransaction> {
        self.done.iter()
    }

    /// Observes a line of the history. Returns the transaction that it commits, if there is one.
    pub fn observe(&mut self, history: &HistoryEvent) -> Option<&StampedTransaction> {
        if history.operation.function != functions::TRANSACTION {
            return None;
        }
        if history.phase == Phase::Invoke {
            self.open.insert(history.process, (history.at, history.operation.clone()));
            return None;
        }
        let (invoked, operation) = self.open.remove(&history.process)?;
        let is_done = history.phase == Phase::Ok;
        if history.phase == Phase::Info || (is_done && history.version == 0) {
            self.add_unknown(writes(&operation));
        }
        if history.phase == Phase::Fail {
            self.aborted.extend(writes(&operation).into_iter().map(|write| (write, history.at)));
            self.aborted.drain(..self.aborted.len().saturating_sub(CAPACITY));
        }
        if !is_done {
            return None;
        }
        let &HistoryEvent { client, request, version: timestamp, at: ended, .. } = history;
        let accesses = Accesses::of(&history.operation)?;
        if self.done.len() >= CAPACITY
            && let Some(oldest) = self.done.pop_front()
        {
            self.forgotten = self.forgotten.max(oldest.timestamp);
        }
        let done = StampedTransaction { client, request, timestamp, invoked, ended, accesses };
        self.done.push_back(done);
        self.done.back()
    }

    /// Adds writes of unknown outcome or timestamp.
    fn add_unknown(&mut self, writes: Vec<Access>) {
        self.unknown.extend(writes);
        if self.unknown.len() > CAPACITY {
            // Too little is known to check anything.
            self.unknown.clear();
            self.forgotten = u64::MAX;
        }
    }

    /// The first read that differs from the state at its transaction's timestamp, for the transactions that `about` selects.
    pub fn misread(&self, about: impl Fn(&StampedTransaction) -> bool) -> Option<Violation> {
        let pending = self.open.values().flat_map(|(_, operation)| writes(operation));
        let unknown: SortedSet<Access> = self.unknown.iter().cloned().chain(pending).collect();
        let mut versions: SortedMap<&Value, SortedMap<u64, (&Value, &StampedTransaction)>> =
            SortedMap::new();
        // Writes without a timestamp are in `unknown`.
        for writer in self.done.iter().filter(|done| done.timestamp > 0) {
            for (key, value) in &writer.accesses.writes {
                versions.entry(key).or_default().insert(writer.timestamp, (value, writer));
            }
        }
        let checked =
            self.done.iter().filter(|done| done.timestamp > self.forgotten && about(done));
        for reader in checked {
            for access in &reader.accesses.reads {
                let (key, value) = access;
                // This model does not cover appends, so it skips lists.
                if unknown.contains(access) || matches!(value, Value::List(_)) {
                    continue;
                }
                // In a transaction that also writes, reads return the state just before its timestamp.
                let through = reader.timestamp - u64::from(!reader.is_read_only());
                let before = versions.get(key).and_then(|of| of.range(..=through).next_back());
                let expected = before.map(|(_, version)| *version);
                // A forgotten transaction may have written a newer version than the newest that is left.
                let newest = expected.map_or(0, |(_, writer)| writer.timestamp);
                if expected.map_or(&Value::Nil, |(value, _)| value) == value
                    || newest < self.forgotten
                {
                    continue;
                }
                let source =
                    versions.get(key).and_then(|of| of.values().find(|(v, _)| *v == value));
                let source = source.map(|(_, writer)| *writer);
                // The proof needs the outcome of the expected write, and of every write that could explain the read.
                let ends = expected.map(|(_, writer)| writer.ended).into_iter();
                let at = ends.chain(self.ends_of_writers(access)).fold(reader.ended, Ord::max);
                return Some(misread(at, reader, access, (expected, source)));
            }
        }
        None
    }

    /// The times at which the transactions with this write committed or aborted.
    fn ends_of_writers(&self, write: &Access) -> impl Iterator<Item = Instant> {
        let committed = self.done.iter().filter(|done| done.accesses.writes.contains(write));
        let aborted = self.aborted.iter().filter(move |(aborted, _)| aborted == write);
        committed.map(|done| done.ended).chain(aborted.map(|(_, at)| *at))
    }
}

fn writes(operation: &Operation) -> Vec<Access> {
    Accesses::of(operation).unwrap_or_default().writes
}

/// The version that a read should have returned, and the writer of the value that it did return.
type Expected<'a> = (Option<(&'a Value, &'a StampedTransaction)>, Option<&'a StampedTransaction>);

fn misread(
    at: Instant,
    reader: &StampedTransaction,
    (key, value): &Access,
    (expected, source): Expected<'_>,
) -> Violation {
    let StampedTransaction { request, timestamp, .. } = reader;
    let there = expected.map_or(&Value::Nil, |(value, _)| value);
    let origin = match source {
        Some(writer) if writer.timestamp >= *timestamp => "a later value",
        Some(_) => "an older value",
        None if *value == Value::Nil => "as if nobody had written it",
        None => "which no known transaction wrote",
    };
    let message = format!(
        "request {request} reads k{key} = {value} at timestamp {timestamp}, {origin}; expected {there}"
    );
    let violation = Violation::new(at, message);
    let writers = expected.map(|(_, writer)| writer).into_iter().chain(source);
    writers.fold(violation, Violation::because).because(reader).about(*request)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_violation_at};
    use crate::trace::Fact;

    fn transactions_of(script: &Script) -> Transactions {
        let mut transactions = Transactions::default();
        for event in script.events() {
            let Fact::History(history) = &event.fact else { continue };
            transactions.observe(history);
        }
        transactions
    }

    #[test]
    fn memory_is_bounded_over_many_transactions() {
        let many = (1..=CAPACITY as u64 + 2).fold(Script::new(), |script, timestamp| {
            script.transaction(1, &[("w", "x", 5)], timestamp)
        });
        let transactions = transactions_of(&many);
        assert_eq!((transactions.done.len(), transactions.forgotten), (CAPACITY, 2));
        assert!(transactions.open.is_empty());
    }

    #[test]
    fn too_many_unknown_writes_end_all_checks() {
        let unknown = |count: usize| {
            (0..count).fold(Script::new(), |script, value| {
                script.invoke(1, Script::steps_of(&[("w", "x", value as i64)])).info(1)
            })
        };
        let (few, many) =
            (transactions_of(&unknown(CAPACITY)), transactions_of(&unknown(CAPACITY + 1)));
        assert_eq!((few.unknown.len(), few.forgotten), (CAPACITY, 0));
        assert_eq!((many.unknown.len(), many.forgotten), (0, u64::MAX));
    }

    #[test]
    fn a_wrong_read_is_dated_at_the_end_of_the_writer_that_proves_it() {
        let write = [("w", "x", 5)];
        let read = |value| {
            let writing = Script::new().invoke(1, Script::steps_of(&write));
            writing.transaction(2, &[("r", "x", value)], 20).at(50)
        };
        let missed = read(0).answered(1, &write, 10);
        let too_new = read(5).answered(1, &write, 30);
        let aborted = read(5).fail(1);
        for script in [missed, too_new, aborted] {
            assert_violation_at(
                &script.transaction(3, &[("w", "y", 1)], 40).check("snapshot-read"),
                50,
            );
        }
        let unrelated = read(7).fail(1);
        assert_violation_at(&unrelated.check("snapshot-read"), 2);
    }
}
