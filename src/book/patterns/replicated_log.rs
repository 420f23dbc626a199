//! Replicated Log: all nodes have the same commands at the same log indices, and execute them in
//! that order.
//!
//! **Problem**: Replicas stay equal only if they execute the same commands in the same order, even
//! when the leader changes.
//!
//! **Rule**: Each log entry has an index, and the generation of the leader that created it. When
//! the leader sends new entries, it adds the index and generation of the entry *before* them. A
//! follower rejects the message if its own log does not have that previous entry, and the leader
//! retries with earlier entries. If an existing entry *conflicts* with a new one (same index, other
//! generation), the follower truncates its log from there on. It never truncates without a
//! conflict: a delayed message may contain only entries that the follower already has.
//!
//! **Invariant**: `log-matching`: if two logs have the same generation at an index, they are equal
//! up to it.
//!
//! **What your code must do**: Sync accepted entries to disk before you acknowledge them, and a
//! truncation before the next append. Acknowledge only the index that the message *verified*, not
//! the last index of the log: later entries may conflict.
//!
//! **Source**: Joshi (2023), ch. 12; Ongaro and Ousterhout (2014), §5.3, including the faster
//! search for the conflict. The position of the last deleted entry is the *last included index* and
//! *term* of §7.

use std::collections::VecDeque;
use std::fmt;

use elara_base::primitives::ids::{Generation, LogIndex};

/// The index and generation of a log entry. They identify the entry and all entries before it.
///
/// Positions are compared like Raft's logs (§5.4.1): by generation (Raft's term), then by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The generation; 0 before the first entry.
    pub generation: Generation,
    /// The index.
    pub index: LogIndex,
}

/// A log entry.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct LogEntry<C> {
    /// The generation of the leader that created it.
    pub generation: Generation,
    /// The command.
    pub command: C,
}

impl<C: fmt::Debug> fmt::Debug for LogEntry<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {}", self.command, self.generation)
    }
}

/// The result of accepting a leader's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptedEntries {
    /// The first truncated index, if there was a conflict.
    pub truncated_from: Option<LogIndex>,
    /// The first appended index; the next free index if nothing was appended.
    pub new_from: LogIndex,
    /// The last index up to which this log is known to match the leader's.
    pub verified: LogIndex,
}

/// The entries were rejected, because this log does not have the previous entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The highest index up to which the logs may match: the leader retries after it.
    pub hint: LogIndex,
}

/// The log of one replica, in memory.
///
/// Invariant: indices are contiguous from the base; generations never decrease.
#[derive(Clone, Debug)]
pub struct ReplicatedLog<C> {
    /// The position of the last deleted entry.
    base: Position,
    entries: VecDeque<LogEntry<C>>,
}

impl<C> Default for ReplicatedLog<C> {
    fn default() -> Self {
        Self::after(Position::default())
    }
}

impl<C> ReplicatedLog<C> {
    /// An empty log whose first entry follows `base`.
    #[must_use]
    pub const fn after(base: Position) -> Self {
        Self { base, entries: VecDeque::new() }
    }

    /// The position of the last deleted entry.
    #[must_use]
    pub const fn base(&self) -> Position {
        self.base
    }

    /// The position of the last entry.
    #[must_use]
    pub fn last(&self) -> Position {
        let Some(entry) = self.entries.back() else { return self.base };
        Position { generation: entry.generation, index: self.last_index() }
    }

    /// The last index.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.base.index.0 + self.entries.len() as u64)
    }

    /// The entry at an index, if the log has it.
    #[must_use]
    pub fn get(&self, index: LogIndex) -> Option<&LogEntry<C>> {
        let offset = index.0.checked_sub(self.base.index.0 + 1)?;
        self.entries.get(offset as usize)
    }

    /// The generation at an index; `None` if the log does not have the entry.
    #[must_use]
    pub fn generation_at(&self, index: LogIndex) -> Option<Generation> {
        if index == self.base.index {
            return Some(self.base.generation);
        }
        self.get(index).map(|entry| entry.generation)
    }

    /// The position at an index, if its generation is known.
    #[must_use]
    pub fn position(&self, index: LogIndex) -> Option<Position> {
        self.generation_at(index).map(|generation| Position { generation, index })
    }

    /// At most `count` entries from `index` on, with their indices. Deleted entries are skipped.
    pub fn entries_from(
        &self,
        index: LogIndex,
        count: usize,
    ) -> impl Iterator<Item = (LogIndex, &LogEntry<C>)> {
        let first = index.max(self.base.index.next());
        let offset = (first.0 - self.base.index.next().0) as usize;
        let entries = self.entries.range(offset.min(self.entries.len())..);

        let indices = (first.0..).map(LogIndex);
        indices.zip(entries).take(count)
    }

    /// Appends an entry and returns its index. For leaders, and to load a log from disk.
    pub fn append(&mut self, generation: Generation, command: C) -> LogIndex {
        assert!(generation >= self.last().generation, "generations never decrease along a log");
        self.entries.push_back(LogEntry { generation, command });
        self.last_index()
    }

    // The pattern:
    /// Checks that this log has the entry before the leader's new entries. Deleted entries match,
    /// because they are committed.
    ///
    /// # Errors
    /// The highest index up to which the logs may match. On a conflict, all entries of the
    /// conflicting generation are skipped.
    pub fn check(&self, previous: Position) -> Result<(), Mismatch> {
        if previous.index < self.base.index {
            return Ok(());
        }

        let Some(generation) = self.generation_at(previous.index) else {
            return Err(Mismatch { hint: self.last_index() });
        };
        if generation == previous.generation {
            return Ok(());
        }

        // A conflict. Skip back over its whole generation, to save a round trip for each entry.
        let mut hint = previous.index.previous();
        while hint > self.base.index && self.generation_at(hint) == Some(generation) {
            hint = hint.previous();
        }
        Err(Mismatch { hint: hint.max(self.base.index) })
    }

    /// Truncates the log: removes the entries from `from` on.
    pub fn truncate_from(&mut self, from: LogIndex) {
        assert!(from > self.base.index, "discarded entries are committed and cannot be truncated");
        let kept = from.0 - self.base.index.next().0;
        self.entries.truncate(kept as usize);
    }

    /// Deletes the entries through `through`, which a durable snapshot covers.
    pub fn discard_through(&mut self, through: LogIndex) {
        let Some(base) = self.position(through) else { return };
        let discarded = through.0 - self.base.index.0;
        self.entries.drain(..discarded as usize);
        self.base = base;
    }
}

impl<C: Clone> ReplicatedLog<C> {
    /// Accepts the entries after `previous`, which [`check`](Self::check) has verified.
    pub fn accept(&mut self, previous: Position, entries: &[LogEntry<C>]) -> AcceptedEntries {
        let verified = LogIndex(previous.index.0 + entries.len() as u64);

        // Skip the entries that this log already has. Deleted entries are committed, so they match.
        let mut new_from = previous.index.next();
        let mut new_entries = entries;
        while let [entry, rest @ ..] = new_entries
            && (new_from <= self.base.index
                || self.generation_at(new_from) == Some(entry.generation))
        {
            new_from = new_from.next();
            new_entries = rest;
        }

        // Without a new entry there is no conflict, so nothing is truncated.
        let next_free = self.last_index().next();
        if new_entries.is_empty() {
            return AcceptedEntries { truncated_from: None, new_from: next_free, verified };
        }
        assert!(new_from <= next_free, "accepted entries leave no gap");

        // An existing entry at the first new index conflicts with the leader's.
        let mut truncated_from = None;
        if new_from < next_free {
            self.truncate_from(new_from);
            truncated_from = Some(new_from);
        }

        self.entries.extend(new_entries.iter().cloned());
        AcceptedEntries { truncated_from, new_from, verified }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(generations: &[u64]) -> ReplicatedLog<char> {
        let mut log = ReplicatedLog::default();
        for &generation in generations {
            log.append(Generation(generation), 'x');
        }
        log
    }

    fn at(index: u64, generation: u64) -> Position {
        Position { generation: Generation(generation), index: LogIndex(index) }
    }

    fn entries(generations: &[u64]) -> Vec<LogEntry<char>> {
        let entry =
            |&generation: &u64| LogEntry { generation: Generation(generation), command: 'y' };
        generations.iter().map(entry).collect()
    }

    #[test]
    fn a_gap_is_rejected() {
        assert_eq!(log(&[1, 1]).check(at(3, 1)), Err(Mismatch { hint: LogIndex(2) }));
    }

    #[test]
    fn a_conflict_skips_the_whole_generation() {
        // Raft §5.3: the follower's entries of generation 2 are at 2, 3 and 4; the leader has 3 at
        // index 4.
        let conflict = log(&[1, 2, 2, 2]).check(at(4, 3));
        assert_eq!(conflict, Err(Mismatch { hint: LogIndex(1) }));
    }

    #[test]
    fn a_conflict_truncates_from_the_conflicting_entry() {
        let mut log = log(&[1, 1, 2, 2]);
        let accepted = log.accept(at(1, 1), &entries(&[1, 3]));

        assert_eq!(accepted.truncated_from, Some(LogIndex(3)));
        assert_eq!(accepted.new_from, LogIndex(3));
        assert_eq!(log.last(), at(3, 3));
        assert_eq!(log.get(LogIndex(2)).expect("it is there").command, 'x'); // not rewritten
    }

    #[test]
    fn a_delayed_append_does_not_truncate() {
        let mut log = log(&[1, 1, 1, 1]);
        let accepted = log.accept(at(1, 1), &entries(&[1]));
        assert_eq!((accepted.truncated_from, accepted.new_from), (None, LogIndex(5)));
        assert_eq!(accepted.verified, LogIndex(2)); // not 4: the rest was not verified
        assert_eq!(log.last_index(), LogIndex(4));
    }

    #[test]
    fn an_empty_append_verifies_only_the_previous_entry() {
        let mut log = log(&[1, 1, 1]);
        let accepted = log.accept(at(2, 1), &[]);
        assert_eq!((accepted.verified, log.last_index()), (LogIndex(2), LogIndex(3)));
    }

    #[test]
    fn a_discarded_entry_does_not_conflict() {
        let mut log = log(&[1, 1, 2, 2]);
        log.discard_through(LogIndex(3));

        assert_eq!(log.base(), at(3, 2));
        assert_eq!(log.check(at(3, 2)), Ok(()));
        assert_eq!(log.check(at(1, 1)), Ok(()));

        let accepted = log.accept(at(1, 1), &entries(&[1, 2, 2, 2]));
        assert_eq!((accepted.truncated_from, accepted.new_from), (None, LogIndex(5)));
        assert_eq!(log.last_index(), LogIndex(5));
    }

    #[test]
    fn the_last_discarded_entry_keeps_its_generation() {
        let mut log = log(&[1, 2]);
        log.discard_through(LogIndex(2));
        assert_eq!(log.last(), at(2, 2));
        assert_eq!(log.check(at(2, 1)), Err(Mismatch { hint: LogIndex(2) }));
    }

    #[test]
    fn logs_compare_by_generation_first() {
        assert!(at(1, 3) > at(9, 2)); // §5.4.1: the later generation is more up to date
        assert!(at(5, 2) > at(4, 2)); // then the longer log
    }
}
