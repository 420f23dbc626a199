//! The keys that a group owns, and how they move to another group.
//!
//! A key lies at a *point*: the number of its partition if partitions are fixed, or its position in
//! the order of keys if they are ranges. A group owns ranges of points, and a move is a sequence of
//! idempotent commands:
//!
//! ```text
//! source:  Release: stops serving the keys. Prepared transactions still finish.
//! target:  Adopt: stores the data, and serves the keys in a new epoch.
//! source:  Released: deletes its copy.
//! ```
//!
//! Between the first two commands, no group serves the keys, so no write can reach the wrong group.

use elara_base::history::Value;
use elara_base::primitives::ids::{Generation, GroupId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_patterns::fixed_partitions::FixedPartitions;
use elara_patterns::key_range_partitions::{KeyInterval, KeyRanges};

use crate::components::encodable::impl_encodable;

impl_encodable!(struct KeyInterval { first, last, epoch });
impl_encodable!(struct KeyRanges { ranges });
impl_encodable!(struct FixedPartitions<GroupId> { owners, epoch });

/// How keys are partitioned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioning {
    /// This many partitions, by the hash of the key.
    Fixed(usize),
    /// Ranges of neighbouring keys, which are split if they have more keys than this.
    Ranges(usize),
}

/// The point of a key in the order of keys. Whole numbers are in their order, and texts in the
/// order of their first bytes.
#[must_use]
pub fn point_in_order(key: &Value) -> u64 {
    match key {
        // With the sign bit flipped, negative numbers come first.
        Value::Int(number) => number.cast_unsigned() ^ (1 << 63),
        Value::Text(text) => {
            // The first eight bytes, padded with zeros, as a big-endian number.
            text.bytes().chain([0; 8]).take(8).fold(0, |point, byte| (point << 8) | u64::from(byte))
        }
        Value::Nil | Value::List(_) => 0,
    }
}

/// A range that its owner has released, and its target.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReleasedRange {
    /// The range, with the epoch that it will have at the target.
    pub range: KeyInterval,
    /// The target.
    pub to: GroupId,
}
impl_encodable!(struct ReleasedRange { range, to });

/// The ranges of one group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupRanges {
    /// The ranges that it serves.
    pub owned: KeyRanges,
    /// The ranges that it has released, until their targets have adopted them.
    pub leaving: SortedMap<u64, ReleasedRange>,
    /// The epochs of the adopted ranges, by first point. They detect a late duplicate of an `Adopt`
    /// command.
    adopted: SortedMap<u64, Generation>,
    /// The group that should own each fixed partition. Only the table of the first group is used.
    pub table: Option<FixedPartitions<GroupId>>,
}
impl_encodable!(struct GroupRanges { owned, leaving, adopted, table });

impl GroupRanges {
    /// The ranges of `group` in a new cluster. Fixed partitions are spread over `groups`. With
    /// ranges, the first of `groups` gets all keys.
    #[must_use]
    pub fn initial(group: GroupId, partitioning: Partitioning, groups: &[GroupId]) -> Self {
        let table = match partitioning {
            Partitioning::Fixed(count) => Some(FixedPartitions::new(count, groups)),
            Partitioning::Ranges(_) => None,
        };

        let epoch = Generation(1);
        let mut owned = KeyRanges::default();
        if let Some(table) = &table {
            for (partition, owner) in (0..).zip(&table.owners) {
                if *owner == group {
                    owned.insert(KeyInterval { first: partition, last: partition, epoch });
                }
            }
        } else if groups.first() == Some(&group) {
            owned.insert(KeyInterval { first: 0, last: u64::MAX, epoch });
        }

        Self { owned, leaving: SortedMap::new(), adopted: SortedMap::new(), table }
    }

    /// Whether the group serves a point, or keeps the data until the next owner has it.
    #[must_use]
    pub fn stores(&self, point: u64) -> bool {
        let mut leaving = self.leaving.values();
        self.owned.find(point).is_some() || leaving.any(|released| released.range.contains(point))
    }

    /// Stops serving the range that starts at `first`.
    pub fn release(&mut self, first: u64, to: GroupId) {
        if let Some(range) = self.owned.remove(first) {
            let range = KeyInterval { epoch: range.epoch.next(), ..range };
            self.leaving.insert(first, ReleasedRange { range, to });
        }
    }

    /// Whether the group has adopted this range, or a newer one with the same first point.
    #[must_use]
    pub fn has_adopted(&self, range: &KeyInterval) -> bool {
        self.adopted.get(&range.first).is_some_and(|&adopted| adopted >= range.epoch)
    }

    /// Takes over a range. Returns `false` for a duplicate.
    pub fn adopt(&mut self, range: KeyInterval) -> bool {
        if self.has_adopted(&range) {
            return false;
        }

        self.adopted.insert(range.first, range.epoch);
        // If any part of a range comes back, its move to another group is over.
        self.leaving.retain(|_, leaving| !leaving.range.overlaps(&range));
        self.owned.insert(range);
        true
    }

    /// Forgets a range that its target has taken over.
    pub fn finish_release(&mut self, range: &KeyInterval) {
        self.leaving.retain(|_, leaving| leaving.range != *range);
    }

    /// Where to split a range that has more than `keys_max` of these keys: the first point of the
    /// upper half.
    #[must_use]
    pub fn split_point(&self, points: &SortedSet<u64>, keys_max: usize) -> Option<u64> {
        self.owned.ranges.values().find_map(|range| {
            let inside: Vec<u64> = points.range(&range.first..=&range.last).copied().collect();
            if inside.len() <= keys_max {
                return None;
            }
            let middle = inside[inside.len() / 2];
            (middle > range.first).then_some(middle)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: GroupId = GroupId(0);
    const TWO: GroupId = GroupId(1);

    #[test]
    fn a_range_moves_there_and_back_and_late_copies_of_the_commands_do_nothing() {
        let initial = |group| GroupRanges::initial(group, Partitioning::Fixed(4), &[ONE, TWO]);
        let mut one = initial(ONE);
        let mut two = initial(TWO);

        one.release(2, TWO);
        assert_eq!((one.owned.find(2), one.owned.find(0).is_some()), (None, true));
        let first = one.leaving[&2].range;
        assert!(two.adopt(first) && !two.adopt(first));

        two.release(2, ONE);
        let second = two.leaving[&2].range;
        assert!(one.adopt(second), "it is back before the first move was finished");
        one.finish_release(&first);
        assert!(one.stores(2), "its data is needed");
        assert!(!two.adopt(first) && two.stores(2));

        two.finish_release(&second);
        assert!(!two.stores(2) && one.owned.find(2) == Some(second));
    }

    #[test]
    fn half_a_range_comes_back_and_a_late_copy_of_a_command_does_not_delete_it() {
        let initial = |group| GroupRanges::initial(group, Partitioning::Ranges(3), &[ONE, TWO]);
        let mut one = initial(ONE);
        let mut two = initial(TWO);

        one.release(0, TWO);
        let whole = one.leaving[&0].range;
        assert!(two.adopt(whole) && two.owned.split(50));

        two.release(50, ONE);
        assert!(one.adopt(two.leaving[&50].range));
        assert!(one.leaving.is_empty(), "the other group has had all of it");

        one.finish_release(&whole);
        assert!(one.stores(50) && !one.stores(49));
    }

    #[test]
    fn a_range_is_split_in_the_middle_of_its_keys() {
        let ranges = GroupRanges::initial(ONE, Partitioning::Ranges(3), &[ONE, TWO]);
        let points = |keys: &[u64]| keys.iter().copied().collect::<SortedSet<u64>>();
        assert_eq!(ranges.split_point(&points(&[5, 6, 7]), 3), None);
        assert_eq!(ranges.split_point(&points(&[5, 6, 7, 90]), 3), Some(7));
        assert_eq!(ranges.split_point(&points(&[0, 1, 2, 3]), 3), Some(2));
    }

    #[test]
    fn points_are_in_the_order_of_keys() {
        let points = [-5, 0, 7].map(|key| point_in_order(&Value::Int(key)));
        assert!(points.is_sorted());
        assert!(point_in_order(&"ab".into()) < point_in_order(&"b".into()));
    }
}
