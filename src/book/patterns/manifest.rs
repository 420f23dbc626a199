//! Manifest: a log records which files belong to the store, so that several files are replaced
//! atomically.
//!
//! **Problem**: A merge (compaction) writes new files and deletes the old ones that they replace.
//! No file system does this atomically. After a power failure, the directory may contain all the
//! new files and some of the old ones. A tombstone that was merged away is gone, but an old file
//! with the deleted value is still there: the key is back.
//!
//! **Rule**: A file belongs to the store only if the manifest says so. The manifest is a log of
//! *version edits*: one record adds and removes any number of files atomically. On restart, replay
//! the edits, and delete every file that is not live.
//!
//! **Invariant**: `recovery-equivalence`: the files after a restart are those of the last durable
//! edit.
//!
//! **What your code must do**: Keep this order: sync the new files and their directory; then append
//! the edit and sync it; only then delete the old files, and the part of the write-ahead log that
//! the new files cover. Never reuse a live file's number.
//!
//! **Source**: `LevelDB`, `doc/impl.md` (MANIFEST, version edits). What happens without the right
//! order: Pillai et al., *All File Systems Are Not Created Equal*, OSDI 2014.

use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedSet;

/// The number of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileNumber(pub u64);

/// A record of the manifest: a change of the set of live files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionEdit {
    /// The files that become live.
    pub added: Vec<FileNumber>,
    /// The files that are no longer live.
    pub removed: Vec<FileNumber>,
    /// The files contain all changes through this index, so the write-ahead log can be deleted up
    /// to it.
    pub flushed: LogIndex,
}

/// The files that belong to the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveFiles {
    /// Their numbers.
    pub numbers: SortedSet<FileNumber>,
    /// The files contain all changes of the write-ahead log through this index.
    pub flushed: LogIndex,
    /// The highest file number ever used.
    pub last_number: FileNumber,
}

impl LiveFiles {
    // The pattern:
    /// Applies the next edit.
    ///
    /// # Panics
    /// If a live file has the number of an added one.
    pub fn apply(&mut self, edit: &VersionEdit) {
        for &number in &edit.added {
            let is_new = self.numbers.insert(number);
            assert!(is_new, "{number:?} belongs to a live file");
            self.last_number = self.last_number.max(number);
        }
        for number in &edit.removed {
            self.numbers.remove(number);
        }

        self.flushed = self.flushed.max(edit.flushed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(added: &[u64], removed: &[u64], flushed: u64) -> VersionEdit {
        let numbers = |list: &[u64]| list.iter().copied().map(FileNumber).collect();
        VersionEdit { added: numbers(added), removed: numbers(removed), flushed: LogIndex(flushed) }
    }

    #[test]
    fn one_edit_replaces_several_files() {
        let mut files = LiveFiles::default();
        for edit in [edit(&[1], &[], 10), edit(&[2], &[], 25), edit(&[3, 4], &[1, 2], 0)] {
            files.apply(&edit);
        }
        assert_eq!(files.numbers, SortedSet::from([FileNumber(3), FileNumber(4)]));
        assert_eq!(files.flushed, LogIndex(25), "a merge flushes nothing");

        files.apply(&edit(&[], &[4], 0));
        assert_eq!(files.last_number, FileNumber(4), "the last number outlives its file");
    }

    #[test]
    #[should_panic(expected = "belongs to a live file")]
    fn the_number_of_a_live_file_is_not_reused() {
        let mut files = LiveFiles::default();
        files.apply(&edit(&[1], &[], 10));
        files.apply(&edit(&[1], &[], 20));
    }
}
