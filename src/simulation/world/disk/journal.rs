//! The rules of ext4: a journal for the changes of names and lengths, and the write-back of old data.
//!
//! The journal is not stored. Its entries are the pending changes of the tree and the resizes in the files' histories, in the
//! order of their calls, and a commit only moves a mark. Time is lazy too: a change is durable if it is old when somebody asks,
//! and old data are written back before the next operation on their file. All of this does nothing on `posix`.

use std::ops::Range;
use std::time::Duration;

use elara_base::node::unsynced::{ChangeKind, FileSystem};
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::background::SyncOutcome;
use crate::world::disk::differences::CallStamp;
use crate::world::disk::tree::{DirectoryChange, InodeId};
use crate::world::disk::undo_log::Undo;

/// ext4 commits its journal this often: the default of its mount option `commit`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// Linux writes a file back when it has been dirty for this long: the default of `vm.dirty_expire_centisecs`.
const WRITE_BACK_AFTER: Duration = Duration::from_secs(30);

/// The marks of the journal. Each is the number of a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalMarks {
    /// The changes up to this call are durable.
    committed: u64,
    /// A lying sync has claimed to commit the changes up to this call.
    reported: u64,
}

impl JournalMarks {
    /// Commits up to this call, as far as a sync with this outcome does.
    pub fn commit(&mut self, call: u64, outcome: SyncOutcome) {
        match outcome {
            SyncOutcome::Durable => self.committed = self.committed.max(call),
            SyncOutcome::Lied => self.reported = self.reported.max(call),
            SyncOutcome::Failed => {}
        }
    }

    /// Whether the change of this call is durable.
    pub fn has_committed(self, stamp: CallStamp, now: Instant) -> bool {
        stamp.call <= self.committed || stamp.began + COMMIT_INTERVAL <= now
    }

    /// Whether a lying sync has reported the change of this call as durable.
    pub const fn has_reported(self, call: u64) -> bool {
        call <= self.reported
    }
}

impl SimulatedDisk {
    pub(super) const fn has_journal(&self) -> bool {
        matches!(self.options.file_system, FileSystem::Ext4)
    }

    /// Whether the journal has made the change of this call durable.
    pub(super) fn is_committed(&self, stamp: CallStamp, now: Instant) -> bool {
        self.has_journal() && self.journal.has_committed(stamp, now)
    }

    /// The call up to which a sync of a file commits the journal, if it does: the last change of the file's inode. Later changes
    /// may stay pending, because the timer may have committed the journal right after that one.
    ///
    /// With a range it is a sync of data, such as `fdatasync`, for which a rename or a link of the file does not count.
    pub(super) fn sync_commits(
        &self,
        now: Instant,
        file: InodeId,
        range: Option<&Range<usize>>,
    ) -> Option<u64> {
        if !self.has_journal() {
            return None;
        }
        let names_it = |change: &&DirectoryChange| {
            let mut named = change.names.iter().filter_map(|entry| entry.after);
            (range.is_none() || change.kind == ChangeKind::Create)
                && named.any(|entry| self.tree.follow(entry) == file)
        };
        let changes = self.tree.pending().iter().rev();
        let mut pending = changes.take_while(|it| !self.journal.has_committed(it.stamp, now));
        let named = pending.find(names_it).map(|change| change.stamp.call);
        named.max(self.tree.file(file).last_change_of_inode(range.unwrap_or(&(0..usize::MAX))))
    }

    /// Commits the journal up to this call, during this span of the current one.
    pub(super) fn commit_journal(
        &mut self,
        (began, ended): (Instant, Instant),
        call: u64,
        outcome: SyncOutcome,
    ) {
        self.undo_log.push(began, ended, Undo::Commit(self.journal));
        self.journal.commit(call, outcome);
    }

    /// Writes a file back if it has been dirty for long.
    #[inline]
    pub(super) fn write_back_if_old(&mut self, now: Instant, file: InodeId) {
        if self.has_journal() {
            let history = &self.tree.file(file).unsynced().history;
            if history.first().is_some_and(|first| first.stamp.began + WRITE_BACK_AFTER <= now) {
                // The journal keeps its order: a resize takes all earlier changes with it.
                if let Some(resize) = history.iter().rfind(|edit| edit.is_resize()) {
                    self.commit_journal((now, now), resize.stamp.call, SyncOutcome::Durable);
                }
                self.write_back(now, file);
            }
        }
    }

    /// Makes a file's data and length durable, in no time.
    pub(super) fn write_back(&mut self, now: Instant, file: InodeId) {
        let old = self.tree.file_mut(file).sync(self.buffers.unsynced());
        self.undo_log.push(now, now, Undo::WriteBack(file, old));
    }

    /// Moves the committed changes of names to the platter, so that the pending ones stay few.
    pub(super) fn settle_journal(&mut self, now: Instant) {
        assert!(self.undo_log.records.is_empty(), "no commit can be undone any more");
        let journal = self.journal;
        self.tree.settle(|change| journal.has_committed(change.stamp, now));
    }
}
