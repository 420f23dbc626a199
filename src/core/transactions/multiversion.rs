//! Transactions with timestamps, as the clients saw them, and the values that each transaction
//! should have read. `external-consistency` and `snapshot-read` share this model.
//!
//! The model covers transactions of `r` and `w`. It ignores reads of lists, and reads of keys that
//! the transaction itself has written. If the client does not know the outcome or the timestamp of
//! a write, the write may have any timestamp, so a read of its value is never a violation.

use std::fmt;

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;

use crate::txn::parse_operations;
use crate::{MicroFunction, MicroOperation};
use elara_checkers::{Evidence, Violation};

/// A key, and the value read from it or written to it.
pub(super) type KeyValuePair = (Value, Value);

/// The values that a transaction read from the state before it, and the last value that it wrote to
/// each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Accesses {
    pub reads: Vec<KeyValuePair>,
    pub writes: Vec<KeyValuePair>,
}

impl Accesses {
    /// The reads and writes of an operation; `None` if it is not a transaction of `r` and `w`.
    fn parse(operation: &Operation) -> Option<Self> {
        if operation.function != functions::TRANSACTION {
            return None;
        }

        let mut accesses = Self::default();
        for MicroOperation { function, key, value } in parse_operations(&operation.value)? {
            let written_index = accesses.writes.iter().position(|(written, _)| *written == key);
            match (function, written_index) {
                (MicroFunction::Read, None) => accesses.reads.push((key, value)),
                (MicroFunction::Read, Some(_)) => {}
                (MicroFunction::Write, None) => accesses.writes.push((key, value)),
                (MicroFunction::Write, Some(index)) => accesses.writes[index] = (key, value),
                (MicroFunction::Append, _) => return None,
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
    fn from(transaction: &StampedTransaction) -> Self {
        Self::from(transaction.to_string()).about(transaction.request)
    }
}

/// All transactions of a run, which the checkers of isolation keep too.
#[derive(Debug, Default)]
pub(super) struct MultiversionHistory {
    /// The time and the operation of each process's pending invocation.
    pending: SortedMap<u64, (Instant, Operation)>,
    committed: Vec<StampedTransaction>,
    /// The writes of unknown outcome or timestamp, which may have happened at any time.
    unknown_writes: SortedSet<KeyValuePair>,
    /// The writes of aborted transactions, each with the time of the abort.
    aborted: Vec<(KeyValuePair, Instant)>,
}

impl MultiversionHistory {
    /// The committed transactions, in the order of their ends.
    pub fn committed(&self) -> impl Iterator<Item = &StampedTransaction> {
        self.committed.iter()
    }

    /// Observes a line of the history. Returns the transaction that it commits, if there is one.
    pub fn observe(&mut self, history: &HistoryEvent) -> Option<&StampedTransaction> {
        if history.operation.function != functions::TRANSACTION {
            return None;
        }
        if history.phase == Phase::Invoke {
            self.pending.insert(history.process, (history.at, history.operation.clone()));
            return None;
        }

        let (invoked, operation) = self.pending.remove(&history.process)?;
        let is_committed = history.phase == Phase::Ok;
        // The `version` of a commit is its timestamp, or 0 if the client got none.
        if history.phase == Phase::Info || (is_committed && history.version == 0) {
            self.unknown_writes.extend(writes(&operation));
        }
        if history.phase == Phase::Fail {
            self.aborted.extend(writes(&operation).into_iter().map(|write| (write, history.at)));
        }
        if !is_committed {
            return None;
        }

        let &HistoryEvent { client, request, version: timestamp, at: ended, .. } = history;
        let accesses = Accesses::parse(&history.operation)?;
        let transaction =
            StampedTransaction { client, request, timestamp, invoked, ended, accesses };
        self.committed.push(transaction);
        self.committed.last()
    }

    /// The first read that differs from the state at its transaction's timestamp, for the
    /// transactions that are selected.
    pub fn find_wrong_read(
        &self,
        is_selected: impl Fn(&StampedTransaction) -> bool,
    ) -> Option<Violation> {
        let pending_writes = self.pending.values().flat_map(|(_, operation)| writes(operation));
        let unknown_writes: SortedSet<KeyValuePair> =
            self.unknown_writes.iter().cloned().chain(pending_writes).collect();

        // The versions of each key, by timestamp. Writes without one are in `unknown_writes`.
        let mut versions: SortedMap<&Value, SortedMap<u64, (&Value, &StampedTransaction)>> =
            SortedMap::new();
        for writer in self.committed.iter().filter(|transaction| transaction.timestamp > 0) {
            for (key, value) in &writer.accesses.writes {
                versions.entry(key).or_default().insert(writer.timestamp, (value, writer));
            }
        }

        let checked = self
            .committed
            .iter()
            .filter(|transaction| transaction.timestamp > 0 && is_selected(transaction));
        for reader in checked {
            for access in &reader.accesses.reads {
                let (key, value) = access;
                // This model does not cover appends, so it skips lists.
                if unknown_writes.contains(access) || matches!(value, Value::List(_)) {
                    continue;
                }

                // In a transaction that also writes, reads return the state just before its
                // timestamp.
                let snapshot = reader.timestamp - u64::from(!reader.is_read_only());
                let of_key = versions.get(key);
                let before = of_key.and_then(|of_key| of_key.range(..=snapshot).next_back());
                let expected = before.map(|(_, version)| *version);
                if expected.map_or(&Value::Nil, |(value, _)| value) == value {
                    continue;
                }

                let source = of_key
                    .and_then(|of_key| of_key.values().find(|(written, _)| *written == value))
                    .map(|(_, writer)| *writer);
                return Some(self.violation(reader, access, expected, source));
            }
        }
        None
    }

    /// `expected` is the version that the read should have returned, and `source` wrote the value
    /// that it did return.
    fn violation(
        &self,
        reader: &StampedTransaction,
        access @ (key, value): &KeyValuePair,
        expected: Option<(&Value, &StampedTransaction)>,
        source: Option<&StampedTransaction>,
    ) -> Violation {
        let StampedTransaction { request, timestamp, .. } = reader;
        let expected_value = expected.map_or(&Value::Nil, |(value, _)| value);
        let expected_writer = expected.map(|(_, writer)| writer);
        let origin = match source {
            Some(writer) if writer.timestamp >= *timestamp => "a later value",
            Some(_) => "an older value",
            None if *value == Value::Nil => "as if nobody had written it",
            None => "which no known transaction wrote",
        };

        let message = format!(
            "request {request} reads k{key} = {value} at timestamp {timestamp}, {origin}; expected \
             {expected_value}"
        );

        // The proof needs the outcome of the expected write, and of every write that could explain
        // the read.
        let ends = self.ends_of_writers(access).chain(expected_writer.map(|writer| writer.ended));
        let violation = Violation::new(ends.fold(reader.ended, Ord::max), message);
        let writers = expected_writer.into_iter().chain(source);
        let violation = violation.because_all(writers.clone()).because(reader).about(*request);
        writers.map(|writer| writer.request).fold(violation, Violation::about)
    }

    /// The times at which the transactions with this write committed or aborted.
    fn ends_of_writers(&self, write: &KeyValuePair) -> impl Iterator<Item = Instant> {
        let writers =
            self.committed.iter().filter(|transaction| transaction.accesses.writes.contains(write));
        let aborted = self.aborted.iter().filter(move |(aborted, _)| aborted == write);
        writers.map(|transaction| transaction.ended).chain(aborted.map(|(_, at)| *at))
    }
}

fn writes(operation: &Operation) -> Vec<KeyValuePair> {
    Accesses::parse(operation).unwrap_or_default().writes
}

#[cfg(test)]
mod tests {
    use crate::testing::{Script, assert_violation_at};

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
