//! Low-Water Mark: the index up to which the log can be deleted.
//!
//! **Problem**: The log grows forever, but recovery and slow followers still need some of its old
//! entries.
//!
//! **Rule**: Save a snapshot of the state from time to time. The low-water mark is the index of the
//! newest *durable* snapshot. Delete whole log segments that end at or before it, oldest first.
//! Keep the index and generation of the last deleted entry, because a leader still sends them as
//! the "previous entry" of the next one.
//!
//! **Invariant**: `recovery-equivalence`: snapshot and log have no gap between them.
//! `bounded-resources`: the disk usage is limited. `progress`: a slow follower gets either log
//! entries or a snapshot.
//!
//! **What your code must do**: Advance the mark only when the snapshot and its directory are
//! synced. Send a snapshot to a follower that needs deleted entries. If a follower has already
//! deleted the previous entry that a leader's message names, it accepts the message: deleted
//! entries are committed, so they match.
//!
//! **Source**: Joshi, chapter 5; Ongaro and Ousterhout, *In Search of an Understandable Consensus
//! Algorithm* (extended), 2014, section 7. Also: log compaction point, purge index, retention.

use elara_base::primitives::ids::{Generation, LogIndex};

/// The last deleted entry, which your code keeps with the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Boundary {
    /// Its index; 0 if nothing was deleted.
    pub index: LogIndex,
    /// Its generation.
    pub generation: Generation,
}

/// The index up to which the log can be deleted.
#[derive(Clone, Debug, Default)]
pub struct LowWaterMark(LogIndex);

impl LowWaterMark {
    /// Advances the mark to `index`, once the snapshot at this index is durable. The mark never
    /// decreases.
    pub fn advance(&mut self, index: LogIndex) {
        self.0 = self.0.max(index);
    }

    // The pattern:
    /// The number of segments that can be deleted, given the last index of each segment, oldest
    /// first.
    pub fn removable_segments(&self, last_indices: impl IntoIterator<Item = LogIndex>) -> usize {
        last_indices.into_iter().take_while(|&last| last <= self.0).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of removable segments, out of three, after snapshots at these indices.
    fn removable(snapshots: &[u64]) -> usize {
        let mut mark = LowWaterMark::default();
        for &index in snapshots {
            mark.advance(LogIndex(index));
        }
        mark.removable_segments([5, 9, 12].map(LogIndex))
    }

    #[test]
    fn nothing_is_deleted_before_the_first_snapshot() {
        assert_eq!(removable(&[]), 0);
    }

    #[test]
    fn segments_up_to_the_mark_can_be_deleted() {
        assert_eq!([removable(&[8]), removable(&[9]), removable(&[11])], [1, 2, 2]);
    }

    #[test]
    fn an_older_snapshot_does_not_decrease_the_mark() {
        assert_eq!(removable(&[10, 6]), 2);
    }
}
