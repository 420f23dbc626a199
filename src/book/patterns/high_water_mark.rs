//! High-Water Mark: the index of the last log entry that a majority has stored.
//!
//! **Problem**: A leader may crash before it has replicated its last entries. The next leader lacks
//! them, so no client may see them.
//!
//! **Rule**: The leader tracks the last index that each follower has stored. The high-water mark is
//! the highest index that a majority has reached. Entries up to the mark are *committed*: apply
//! them, and answer their clients. The leader sends the mark to its followers with the next
//! message. A follower advances its own mark only as far as the message proved that the logs match.
//!
//! **Invariant**: `no-dirty-read`, `state-machine-safety`; a running node never decreases its mark.
//!
//! **What your code must do**: Count a node only after it has synced the entry to disk. Count only
//! entries of the leader's own generation; all earlier entries are then committed too (Raft §5.4.2,
//! fig. 8). Never truncate the log to a saved mark after a restart: the mark lags behind, and there
//! are acknowledged entries above it (Kafka before KIP-101).
//!
//! **Source**: Joshi (2023), ch. 10. *Commit index* in Raft.

use elara_base::primitives::ids::LogIndex;

/// The highest index that a majority is known to have stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HighWaterMark {
    mark: LogIndex,
}

impl HighWaterMark {
    /// Restores the mark of a log that is committed through `mark` (the index of a snapshot).
    #[must_use]
    pub const fn at(mark: LogIndex) -> Self {
        Self { mark }
    }

    /// The mark.
    #[must_use]
    pub const fn get(&self) -> LogIndex {
        self.mark
    }

    // The pattern:
    /// A majority has stored the log through `majority_index`. Returns the new mark if it advanced.
    pub fn advance(&mut self, majority_index: LogIndex) -> Option<LogIndex> {
        if majority_index <= self.mark {
            return None;
        }
        self.mark = majority_index;
        Some(majority_index)
    }

    /// A follower learns the leader's mark. The message has proved that the two logs match through
    /// `verified`, so the follower's mark goes no further. Returns the new mark if it advanced.
    pub fn learn(&mut self, leader_mark: LogIndex, verified: LogIndex) -> Option<LogIndex> {
        self.advance(leader_mark.min(verified))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_never_decreases() {
        let mut mark = HighWaterMark::at(LogIndex(5));
        assert_eq!(mark.advance(LogIndex(4)), None);
        assert_eq!(mark.advance(LogIndex(7)), Some(LogIndex(7)));
        assert_eq!(mark.get(), LogIndex(7));
    }

    #[test]
    fn unverified_entries_are_not_committed() {
        // The follower's log ends at 9, but the message verified it only through 4.
        let mut mark = HighWaterMark::at(LogIndex(3));
        assert_eq!(mark.learn(LogIndex(8), LogIndex(4)), Some(LogIndex(4)));
    }

    #[test]
    fn a_follower_commits_no_more_than_its_leader() {
        let mut mark = HighWaterMark::default();
        assert_eq!(mark.learn(LogIndex(2), LogIndex(9)), Some(LogIndex(2)));
    }
}
