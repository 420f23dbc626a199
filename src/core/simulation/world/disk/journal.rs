//! The rules of ext4: a journal for the changes of names, lengths and attributes, and the
//! write-back of old data.
//!
//! The journal is not stored. Its entries are the pending changes of the tree and the resizes in
//! the files' histories, in the order of their calls, and a commit only moves a high-water mark.
//! There are no timers either: a change counts as durable if it is old enough when it is checked,
//! and old data are written back before the next operation on their file.
//!
//! `posix` has no journal. There, each inode has marks of its own, which apply only to the changes
//! of its attributes.

use std::time::Duration;

use elara_base::node::inodes::SyncScope;
use elara_base::node::unsynced::{ChangeKind, FileSystem};
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::differences::CallStamp;
use crate::world::disk::syncs::{SyncOutcome, offsets};
use crate::world::disk::tree::{AttributeChange, DirectoryChange, InodeId};
use crate::world::disk::undo_log::Undo;

/// ext4 commits its journal this often: the default of its mount option `commit`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// Linux writes a file back when it has been dirty for this long: the default of
/// `vm.dirty_expire_centisecs`.
const WRITE_BACK_AFTER: Duration = Duration::from_secs(30);

/// The times of files come from a coarse clock. This is its longest tick, with `CONFIG_HZ=100`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// The facts about an inode's attributes that decide the effect of its sync.
#[derive(Clone, Copy, Debug, Default)]
pub struct InodeMarks {
    /// The last call after which Linux would have put new times into the journal.
    touched: u64,
    /// Until then, a write finds the time of modification up to date.
    next_tick: Instant,
    /// The inode's own marks, which `posix` uses instead of the journal's.
    own: JournalMarks,
}

impl InodeMarks {
    /// Notes whether the call `stamp` has changed the inode's timestamps, so that an `fsync` must
    /// commit the journal. A write does so at most once per clock tick. A change of a name always
    /// does, but sets the time of modification only if the inode `is_new`.
    pub fn touch(&mut self, stamp: CallStamp, is_new: bool, follows_name_change: bool) {
        if is_new || (!follows_name_change && self.next_tick <= stamp.began) {
            self.touched = stamp.call;
            self.next_tick = stamp.began + CLOCK_TICK;
        } else if follows_name_change {
            self.touched = stamp.call;
        }
    }
}

/// The high-water marks of the journal. Each is the number of a disk call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalMarks {
    /// The changes up to this call are durable.
    committed: u64,
    /// A lying sync has claimed to commit the changes up to this call.
    reported: u64,
}

impl JournalMarks {
    /// Records a sync that should make the changes up to disk call number `call` durable. A lying
    /// sync only reports them as durable, and a failed one does neither.
    pub fn commit(&mut self, call: u64, outcome: SyncOutcome) {
        match outcome {
            SyncOutcome::Durable => self.committed = self.committed.max(call),
            SyncOutcome::Lied => self.reported = self.reported.max(call),
            SyncOutcome::Failed => {}
        }
    }

    /// Whether the change of this disk call is durable: a sync has committed it, or it is old
    /// enough for the journal's periodic commit.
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

    /// The record of how far changes are committed, which a sync of this inode advances. All inodes
    /// share the journal's; without a journal, each has its own for its attributes.
    pub(super) fn marks(&self, inode: InodeId) -> JournalMarks {
        if self.has_journal() {
            return self.journal;
        }
        self.inode_marks.get(&inode).map(|marks| marks.own).unwrap_or_default()
    }

    pub(super) fn marks_mut(&mut self, inode: InodeId) -> &mut JournalMarks {
        if self.has_journal() {
            &mut self.journal
        } else {
            &mut self.inode_marks.entry(inode).or_default().own
        }
    }

    /// The changes of attributes that are not durable, the oldest first.
    pub(super) fn pending_attributes(
        &self,
        now: Instant,
    ) -> impl Iterator<Item = &AttributeChange> {
        self.tree.attribute_changes().iter().filter(move |change| {
            self.marks(change.inode).committed < change.stamp.call
                && !self.is_committed(change.stamp, now)
        })
    }

    /// The number of the last disk call that has changed an attribute of this inode; `None` if all
    /// such changes have become durable and were forgotten.
    pub(super) fn last_attribute_change(&self, inode: InodeId) -> Option<u64> {
        let last = self.tree.attribute_changes().iter().rfind(|change| change.inode == inode)?;
        Some(last.stamp.call)
    }

    /// The number of the disk call up to which a sync of this directory commits changes. A journal
    /// commits all so far. Without one, this covers only the directory's own attributes, and is
    /// `None` if no change of them is pending.
    pub(super) fn directory_sync_commits(&self, directory: InodeId) -> Option<u64> {
        if self.has_journal() {
            Some(self.undo_log.calls)
        } else {
            self.last_attribute_change(directory)
        }
    }

    /// The number of the disk call up to which a sync of `file` commits the journal; `None` if the
    /// sync commits nothing. It is the last call that has changed the file's inode. Later changes
    /// may stay pending, because the periodic commit may have come right after that call.
    ///
    /// For a sync of data, such as `fdatasync`, renames, links and attributes do not count.
    pub(super) fn sync_commits(
        &self,
        now: Instant,
        file: InodeId,
        scope: &SyncScope,
    ) -> Option<u64> {
        let attribute_changed =
            if scope.has_inode { self.last_attribute_change(file) } else { None };
        if !self.has_journal() {
            return attribute_changed;
        }

        let times_changed = match self.inode_marks.get(&file) {
            Some(marks) if scope.has_inode => Some(marks.touched),
            _ => None,
        };

        let gives_file_a_name = |change: &&DirectoryChange| {
            let mut named = change.names.iter().filter_map(|entry| entry.after);
            (scope.has_inode || change.kind == ChangeKind::Create)
                && named.any(|entry| self.tree.follow(entry) == file)
        };
        let changes = self.tree.pending().iter().rev();
        let mut pending = changes.take_while(|change| !self.is_committed(change.stamp, now));
        let name_changed = pending.find(gives_file_a_name).map(|change| change.stamp.call);

        // A resize, or a write that has lengthened the file or filled a hole.
        let size_changed = self.tree.file(file).last_change_of_inode(&offsets(&scope.bytes));
        name_changed.max(size_changed).max(attribute_changed).max(times_changed)
    }

    /// Commits the changes up to `call`, for a sync of `inode` that runs from `began` to `ended`.
    pub(super) fn commit_journal(
        &mut self,
        inode: InodeId,
        began: Instant,
        ended: Instant,
        call: u64,
        outcome: SyncOutcome,
    ) {
        self.undo_log.push(began, ended, Undo::Commit(inode, self.marks(inode)));
        self.marks_mut(inode).commit(call, outcome);
    }

    /// Writes a file back if it has been dirty for long.
    #[inline]
    pub(super) fn write_back_if_old(&mut self, now: Instant, file: InodeId) {
        if !self.has_journal() {
            return;
        }

        let history = &self.tree.file(file).unsynced().history;
        if history.first().is_some_and(|first| first.stamp.began + WRITE_BACK_AFTER <= now) {
            // The journal keeps its order: a resize takes all earlier changes with it.
            if let Some(resize) = history.iter().rfind(|edit| edit.is_resize()) {
                self.commit_journal(file, now, now, resize.stamp.call, SyncOutcome::Durable);
            }
            self.write_back(now, file);
        }
    }

    /// Makes a file's data and length durable, in no time.
    pub(super) fn write_back(&mut self, now: Instant, file: InodeId) {
        let old = self.tree.file_mut(file).sync(self.buffers.unsynced());
        self.undo_log.push(now, now, Undo::WriteBack(file, old));
    }

    /// Applies the committed changes of names to the durable directories, and forgets the committed
    /// changes of attributes. That keeps the lists of pending changes short.
    pub(super) fn settle_journal(&mut self, now: Instant) {
        assert!(self.undo_log.records.is_empty(), "no commit can be undone any more");

        if self.has_journal() {
            self.tree.settle(|change| self.journal.has_committed(change.stamp, now));
            self.tree.settle_attributes(|change| self.journal.has_committed(change.stamp, now));
        } else {
            self.tree.settle_attributes(|change| {
                self.inode_marks
                    .get(&change.inode)
                    .is_some_and(|marks| change.stamp.call <= marks.own.committed)
            });
        }
    }
}
