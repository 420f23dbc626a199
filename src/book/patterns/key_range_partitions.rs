//! Key-Range Partitions: neighbouring keys are in the same partition, and a partition that grows is
//! split.
//!
//! **Problem**: A hash scatters neighbours over all partitions, so a client that reads an interval
//! of keys must ask every node. But fixed intervals fill unevenly, because the distribution of the
//! keys is not known in advance.
//!
//! **Rule**: A partition is a *range*, an interval of keys. A key is in the last range that begins
//! at or before it. When a range has too many keys, it is split in the middle, and either half may
//! move to another node.
//!
//! **Invariant**: `ownership-cover`: each key is in exactly one range, and only its owner accepts
//! writes.
//!
//! **What your code must do**: Replicate each range by a log, and split it by a command in that
//! log, so that all replicas split at the same entry. Each change increments the range's *epoch*. A
//! request contains the epoch that its sender knows, and is rejected if that epoch is stale: the
//! client must look up the new owner, and must not write to the old one.
//!
//! **Source**: Joshi (2023), ch. 20; Chang et al., *Bigtable* (2006), section 5.

use elara_base::primitives::ids::Generation;
use elara_base::primitives::sorted::SortedMap;

/// A range of keys. Keys are numbers here. For text keys, take their first bytes as a number: this
/// preserves their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyInterval {
    /// The first key.
    pub first: u64,
    /// The last key, which is included.
    pub last: u64,
    /// Increases with each split or move.
    pub epoch: Generation,
}

impl KeyInterval {
    /// Whether the range contains a key.
    #[must_use]
    pub const fn contains(&self, key: u64) -> bool {
        self.first <= key && key <= self.last
    }

    /// Whether two ranges have a key in common.
    #[must_use]
    pub const fn overlaps(&self, other: &Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// The ranges that a node owns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyRanges {
    /// The ranges, by their first keys. No two have a key in common.
    pub ranges: SortedMap<u64, KeyInterval>,
}

impl KeyRanges {
    // The pattern:
    /// The range that contains a key, if this node owns it.
    #[must_use]
    pub fn find(&self, key: u64) -> Option<KeyInterval> {
        let (_, range) = self.ranges.range(..=&key).next_back()?;
        if range.contains(key) { Some(*range) } else { None }
    }

    /// Takes over a range.
    pub fn insert(&mut self, range: KeyInterval) {
        let is_free = self.ranges.values().all(|owned| !owned.overlaps(&range));
        assert!(is_free, "a key has one owner");
        self.ranges.insert(range.first, range);
    }

    /// Gives up the range that begins with this key.
    pub fn remove(&mut self, first: u64) -> Option<KeyInterval> {
        self.ranges.remove(&first)
    }

    // The pattern:
    /// Splits a range: `at` is the first key of the upper half. Returns `false` if no range
    /// contains `at`, or one begins there.
    pub fn split(&mut self, at: u64) -> bool {
        let Some(whole) = self.find(at) else { return false };
        if whole.first >= at {
            return false;
        }

        let epoch = whole.epoch.next();
        self.ranges.insert(whole.first, KeyInterval { last: at - 1, epoch, ..whole });
        self.ranges.insert(at, KeyInterval { first: at, epoch, ..whole });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One range, with the keys 0 to 99.
    fn one_range() -> KeyRanges {
        let mut ranges = KeyRanges::default();
        ranges.insert(KeyInterval { first: 0, last: 99, epoch: Generation(1) });
        ranges
    }

    #[test]
    fn both_halves_of_a_split_have_a_new_epoch_and_no_key_is_lost() {
        let mut ranges = one_range();
        assert!(ranges.split(50));

        let found = [0, 49, 50, 99].map(|key| ranges.find(key).expect("it is in a range"));
        assert_eq!(found.map(|range| range.first), [0, 0, 50, 50]);
        assert!(found.iter().all(|range| range.epoch == Generation(2)));
        assert_eq!(ranges.find(100), None);
    }

    #[test]
    fn a_range_is_not_split_at_its_first_key() {
        let mut ranges = one_range();
        assert!(ranges.split(50));
        let before = ranges.clone();

        assert!(!ranges.split(50), "the command came twice");
        assert!(!ranges.split(100), "nobody has this key");
        assert_eq!(ranges, before);
    }

    #[test]
    #[should_panic(expected = "a key has one owner")]
    fn a_range_cannot_enclose_another_one() {
        let mut ranges = KeyRanges::default();
        ranges.insert(KeyInterval { first: 20, last: 30, epoch: Generation(1) });
        ranges.insert(KeyInterval { first: 10, last: 40, epoch: Generation(1) });
    }

    #[test]
    fn a_range_that_was_given_up_can_come_back() {
        let mut ranges = one_range();
        ranges.split(50);
        let upper = ranges.remove(50).expect("it was here");
        assert_eq!(ranges.find(50), None);
        assert_eq!(ranges.find(49).map(|range| range.last), Some(49));

        ranges.insert(KeyInterval { epoch: upper.epoch.next(), ..upper });
        assert_eq!(ranges.find(75).map(|range| range.epoch), Some(Generation(3)));
    }
}
