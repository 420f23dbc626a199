//! Tombstone Retention: decides which old versions and deletions a merge (compaction) may drop.
//!
//! **Problem**: Old versions and tombstones (deletions) fill the disk, and a merge of sorted files
//! is the time to drop them. But if a tombstone is dropped too early, an older value in a file
//! outside the merge is visible again. And snapshots may still need old versions.
//!
//! **Rule**: For each key, keep the newest version, and the version that each open snapshot sees.
//! Drop a tombstone only if all snapshots see it and no older file outside the merge may have the
//! key: then it hides nothing.
//!
//! **Invariant**: `linearizability`: a deleted key stays deleted.
//!
//! **What your code must do**: Process the versions of a key from newest to oldest, all in the same
//! merge. If you are not sure whether an older file has the key, assume that it does.
//!
//! **Source**: O'Neil et al., *The Log-Structured Merge-Tree*, Acta Informatica 33, 1996, section
//! 2.3 (deletions). The rule is that of `LevelDB`'s `DoCompactionWork`, with a version for each
//! snapshot as in `RocksDB`. Also: grace period of tombstones (Cassandra, where other replicas take
//! the role of the older files).

use elara_base::primitives::ids::LogIndex;

/// A version that a merge may keep or drop.
#[derive(Clone, Copy, Debug)]
pub struct MergedVersion<'a> {
    /// Its sequence number.
    pub sequence: LogIndex,
    /// Whether it is a tombstone.
    pub is_tombstone: bool,
    /// The sequence number of the next newer version of this key in the merge, dropped or not.
    pub newer: Option<LogIndex>,
    /// The open snapshots, in ascending order.
    pub snapshots: &'a [LogIndex],
    /// Whether an older file outside the merge may have the key.
    pub may_hide_older: bool,
}

impl MergedVersion<'_> {
    // The pattern:
    /// Whether the merge must keep this version.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        // A reader without a snapshot sees the newest version. A snapshot sees the last version
        // that was written up to its sequence number.
        let sees_version = |snapshot: &LogIndex| {
            self.sequence <= *snapshot && self.newer.is_none_or(|newer| *snapshot < newer)
        };
        let is_visible = self.newer.is_none() || self.snapshots.iter().any(sees_version);

        // A visible tombstone must stay while an older snapshot or an older file may have the key.
        let is_in_all_snapshots =
            self.snapshots.first().is_none_or(|oldest| self.sequence <= *oldest);
        let hides_nothing = self.is_tombstone && is_in_all_snapshots && !self.may_hide_older;

        is_visible && !hides_nothing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: MergedVersion<'_> = MergedVersion {
        sequence: LogIndex(5),
        is_tombstone: false,
        newer: None,
        snapshots: &[],
        may_hide_older: true,
    };
    const TOMBSTONE: MergedVersion<'_> = MergedVersion { is_tombstone: true, ..VALUE };

    #[test]
    fn only_the_newest_version_is_kept() {
        assert!(VALUE.is_needed());
        assert!(!MergedVersion { newer: Some(LogIndex(9)), ..VALUE }.is_needed());
    }

    #[test]
    fn a_version_is_kept_while_a_snapshot_sees_it() {
        let overwritten = MergedVersion { newer: Some(LogIndex(9)), ..VALUE };
        let needed = |snapshots: &[u64]| {
            let snapshots: Vec<_> = snapshots.iter().copied().map(LogIndex).collect();
            MergedVersion { snapshots: &snapshots, ..overwritten }.is_needed()
        };

        assert!(needed(&[5]) && needed(&[8]) && needed(&[2, 7, 12]));
        assert!(!needed(&[4]), "taken before it was written");
        assert!(!needed(&[9]), "sees the newer one");
    }

    #[test]
    fn a_tombstone_is_kept_while_an_older_file_may_have_the_key() {
        assert!(TOMBSTONE.is_needed());
        assert!(!MergedVersion { may_hide_older: false, ..TOMBSTONE }.is_needed());
    }

    /// The snapshot still sees the deleted value, so the merge keeps the value, and the tombstone
    /// must hide it.
    #[test]
    fn a_tombstone_is_kept_while_an_older_snapshot_is_open() {
        let last = MergedVersion { may_hide_older: false, ..TOMBSTONE };
        assert!(MergedVersion { snapshots: &[LogIndex(4)], ..last }.is_needed());
        assert!(!MergedVersion { snapshots: &[LogIndex(5)], ..last }.is_needed());
    }
}
