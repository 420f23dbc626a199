//! Follower Reads: followers serve reads too, each with a stated consistency guarantee.
//!
//! **Problem**: The leader may be overloaded or far away. The followers have the data too, but
//! their state may be stale.
//!
//! **Rule**: Each guarantee has its own check. *Linearizable*: the follower asks the leader for its
//! commit index. The leader first proves that it still leads: a majority must answer a round of
//! heartbeats that *started after the read arrived*. The follower waits until it has applied that
//! index, and then reads. *Bounded staleness*: read only if the state was up to date at some time
//! within the bound, measured by the follower's own clock. *Session*: read only if the follower has
//! applied at least the index in the client's token, so clients read their own writes.
//!
//! **Invariant**: `linearizability`, `session-guarantees`; `no-dirty-read`: reads never see
//! uncommitted entries.
//!
//! **What your code must do**: A new leader's commit index may be behind what its predecessor
//! acknowledged: use the index of its own first entry, if that is higher. Wait until this index is
//! *applied*, not only committed. Answer all waiting clients when leadership changes.
//!
//! **Source**: Joshi (2023), ch. 16; the read index: Ongaro's dissertation (2014), §6.4.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;

/// A round of heartbeats that proves leadership. Rounds are numbered in the order in which they
/// start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Round(pub u64);

impl Round {
    /// The next round.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The leader's pending reads, which wait for proof that it still leads.
#[derive(Clone, Debug)]
pub struct ReadIndex<T> {
    /// The required round, the read index and the read, in ascending order of rounds.
    pending: VecDeque<(Round, LogIndex, T)>,
}

impl<T> Default for ReadIndex<T> {
    fn default() -> Self {
        Self { pending: VecDeque::new() }
    }
}

impl<T> ReadIndex<T> {
    /// Adds a read at `index`: the leader's commit index, or that of its own first entry if that is
    /// higher. The read needs a round that starts after `started`, the last started round.
    pub fn add(&mut self, started: Round, index: LogIndex, item: T) {
        let required = started.next();
        let is_in_order = self.pending.back().is_none_or(|(last, ..)| *last <= required);
        assert!(is_in_order, "rounds start in order");
        self.pending.push_back((required, index, item));
    }

    // The pattern:
    /// Removes the next read that the round `proven` confirms, and returns it with its index. Call
    /// it until it returns `None`.
    pub fn pop_confirmed(&mut self, proven: Round) -> Option<(LogIndex, T)> {
        let (required, ..) = self.pending.front()?;
        if *required > proven {
            return None;
        }
        self.pending.pop_front().map(|(_, index, item)| (index, item))
    }

    /// Whether a read waits for a round that has not started.
    #[must_use]
    pub fn wants_round_after(&self, started: Round) -> bool {
        self.pending.back().is_some_and(|(required, ..)| *required > started)
    }

    /// Removes all reads when leadership is lost.
    pub fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        std::mem::take(&mut self.pending).into_iter().map(|(_, _, item)| item)
    }

    /// Whether there are no pending reads.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }
}

/// Reads that wait until the state machine has applied an index.
#[derive(Clone, Debug)]
pub struct WaitForIndex<T> {
    waiting: SortedMap<(LogIndex, u64), T>,
    /// Breaks ties, so that reads with the same index leave in the order of arrival.
    arrivals: u64,
}

impl<T> Default for WaitForIndex<T> {
    fn default() -> Self {
        Self { waiting: SortedMap::new(), arrivals: 0 }
    }
}

impl<T> WaitForIndex<T> {
    /// Adds a read that needs the state at `index`.
    pub fn add(&mut self, index: LogIndex, item: T) {
        self.arrivals += 1;
        self.waiting.insert((index, self.arrivals), item);
    }

    // The pattern:
    /// Removes the next read whose index is at most `applied`. Call it until it returns `None`.
    pub fn pop_ready(&mut self, applied: LogIndex) -> Option<T> {
        let (_, item) = self.waiting.pop_first_if(|&(index, _)| index <= applied)?;
        Some(item)
    }

    /// Removes the next read for which `predicate` holds. Call it until it returns `None`.
    pub fn remove_where(&mut self, predicate: impl Fn(&T) -> bool) -> Option<T> {
        let (&key, _) = self.waiting.iter().find(|(_, item)| predicate(item))?;
        self.waiting.remove(&key)
    }

    /// The waiting reads, by index.
    pub fn items(&self) -> impl Iterator<Item = &T> {
        self.waiting.values()
    }
}

/// The staleness of a replica's state.
///
/// It uses only the replica's own clock, so message delays do not matter. The replica sends its
/// current time to the leader. The leader then proves its leadership in a later round, and returns
/// that time with its commit index. Once the replica has applied that index, its state is known to
/// have been up to date after that time.
#[derive(Clone, Debug, Default)]
pub struct Freshness {
    fresh_since: Option<LocalTime>,
}

impl Freshness {
    /// Records that the state was up to date at some time after `moment`.
    pub fn record(&mut self, moment: LocalTime) {
        self.fresh_since = self.fresh_since.max(Some(moment));
    }

    /// Whether the state was up to date at some time within the last `bound`.
    #[must_use]
    pub fn is_within(&self, bound: Duration, now: LocalTime) -> bool {
        self.fresh_since.is_some_and(|moment| now.since(moment) <= bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_needs_a_round_that_starts_after_it() {
        let mut reads = ReadIndex::default();
        reads.add(Round(4), LogIndex(10), 'r'); // round 4 is in flight when the read arrives

        assert!(reads.wants_round_after(Round(4)));
        assert_eq!(reads.pop_confirmed(Round(4)), None);
        assert_eq!(reads.pop_confirmed(Round(5)), Some((LogIndex(10), 'r')));
        assert_eq!(reads.pop_confirmed(Round(5)), None);
    }

    #[test]
    fn one_round_serves_all_earlier_reads() {
        let mut reads = ReadIndex::default();
        reads.add(Round(0), LogIndex(1), 'a');
        reads.add(Round(0), LogIndex(2), 'b');
        reads.add(Round(1), LogIndex(3), 'c');

        assert_eq!(reads.pop_confirmed(Round(1)), Some((LogIndex(1), 'a')));
        assert_eq!(reads.pop_confirmed(Round(1)), Some((LogIndex(2), 'b')));
        assert_eq!(reads.pop_confirmed(Round(1)), None);
    }

    #[test]
    fn losing_leadership_returns_all_reads() {
        let mut reads = ReadIndex::default();
        reads.add(Round(0), LogIndex(1), 'a');
        assert_eq!(reads.take_all().collect::<Vec<_>>(), ['a']);
        assert!(reads.is_empty());
    }

    #[test]
    fn a_read_waits_until_its_index_is_applied() {
        let mut waiting = WaitForIndex::default();
        waiting.add(LogIndex(5), 'b');
        waiting.add(LogIndex(3), 'a');

        assert_eq!(waiting.pop_ready(LogIndex(2)), None);
        assert_eq!(waiting.pop_ready(LogIndex(4)), Some('a'));
        assert_eq!(waiting.pop_ready(LogIndex(4)), None);
        assert_eq!(waiting.remove_where(|&item| item == 'b'), Some('b'));
    }

    #[test]
    fn a_state_becomes_stale_without_new_proof() {
        let at = LocalTime::from_nanos;
        let mut freshness = Freshness::default();
        assert!(!freshness.is_within(Duration::from_nanos(100), at(5)));

        freshness.record(at(50));
        freshness.record(at(20)); // an older proof that arrives late changes nothing
        assert!(freshness.is_within(Duration::from_nanos(100), at(150)));
        assert!(!freshness.is_within(Duration::from_nanos(100), at(151)));
    }
}
