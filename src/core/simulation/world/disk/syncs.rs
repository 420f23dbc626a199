//! Syncs of files and directories: those that block, those in the background, and those that the
//! explanation of a failure adds to find a missing sync.
//!
//! Disk calls are numbered. A sync may *commit* the file system's journal up to such a number,
//! which makes the changes of names, lengths and attributes up to that call durable.

use std::ops::Range;

use elara_base::node::disk::{DiskError, DiskTicket, FileId, TimedResult};
use elara_base::node::inodes::SyncScope;
use elara_base::node::unsynced::{AddedSync, SyncTarget};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::differences::Capture;
use crate::world::disk::driver::DiskCall;
use crate::world::disk::tree::InodeId;
use crate::world::disk::undo_log::{CompletedSync, Undo};

/// The outcome of a blocking or background sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncOutcome {
    Durable,
    /// The sync reports success, but makes nothing durable.
    Lied,
    /// The sync reports an error, and drops the dirty data.
    Failed,
}

impl SyncOutcome {
    pub const fn result(self) -> Result<(), DiskError> {
        match self {
            Self::Durable | Self::Lied => Ok(()),
            Self::Failed => Err(DiskError::Sync),
        }
    }
}

/// A sync that runs while the node continues.
#[derive(Clone, Debug)]
pub struct BackgroundSync {
    pub ticket: DiskTicket,
    pub file: InodeId,
    pub called_at: Instant,
    /// The call up to which it commits the journal, if it does.
    pub commits: Option<u64>,
    /// When the device started it.
    pub began: Instant,
    pub ended: Instant,
    /// Whether it must not end yet, whatever `ended` says: see [`SimulatedDisk::stall_syncs`].
    pub is_held: bool,
    /// Its outcome, decided at the start.
    pub outcome: SyncOutcome,
    pub capture: Capture,
}

/// Converts a byte range to `usize`, saturating at `usize::MAX`.
pub fn offsets(bytes: &Range<u64>) -> Range<usize> {
    let offset = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX);
    offset(bytes.start)..offset(bytes.end)
}

impl SimulatedDisk {
    /// Does what a successful sync of the target does, but in no time. It does not count as a disk
    /// call and uses no random numbers, so later calls keep theirs. A missing target is ignored.
    pub fn sync_at_once(&mut self, target: &SyncTarget) {
        // The sync happens at the end of the node's last operation.
        let is_call = |undo: &Undo| !matches!(undo, Undo::Completed);
        let last = self.undo_log.records.iter().rfind(|record| is_call(&record.undo));
        self.sync_without_call(last.map_or(self.settled_at, |last| last.ended), target);
    }

    /// Does what `sync(2)` does, in the way of [`sync_at_once`](Self::sync_at_once).
    pub fn sync_all_at_once(&mut self) {
        let dirty = self.tree.files().filter(|(file, _)| self.needs_sync(*file));
        let files = dirty.map(|(file, _)| SyncTarget::File(file.number()));

        let names = self.tree.pending().iter().flat_map(|change| &change.names);
        let changed = self.tree.attribute_changes().iter().map(|change| change.inode);
        let changed = changed.filter(|inode| self.tree.is_directory(*inode));
        let directories: SortedSet<InodeId> =
            names.map(|name| name.directory).chain(changed).collect();
        let directories =
            directories.iter().map(|&inode| SyncTarget::Directory(self.tree.path(inode)));

        for target in files.chain(directories).collect::<Vec<_>>() {
            self.sync_at_once(&target);
        }
    }

    /// Whether a sync of this file would write anything.
    pub(super) fn needs_sync(&self, file: InodeId) -> bool {
        self.tree.file(file).needs_sync() || self.last_attribute_change(file).is_some()
    }

    /// Inserts a sync that the node never asks for, right after disk call number `sync.after_call`
    /// and in no time. If a failure then disappears, the node lacks that sync.
    pub fn add_sync(&mut self, sync: AddedSync) {
        self.added_sync = Some(sync);
    }

    /// Performs the sync that `add_sync` has inserted, if it is due after the latest disk call.
    /// Doing so twice changes nothing.
    #[cold]
    pub(super) fn make_added_sync(&mut self, now: Instant) {
        if let Some(sync) = &self.added_sync
            && sync.after_call == self.undo_log.calls
        {
            self.sync_without_call(now, &sync.target.clone());
        }
    }

    /// Makes the target durable at `now`, in no time, if it exists.
    fn sync_without_call(&mut self, now: Instant, target: &SyncTarget) {
        let (inode, commits) = match target {
            SyncTarget::File(number) => {
                let found = self.tree.files().find(|(file, _)| file.number() == *number);
                let Some((file, _)) = found else { return };
                let commits = self.sync_commits(now, file, &SyncScope::ALL);
                self.write_back(now, file);
                (file, commits)
            }
            SyncTarget::Directory(path) => {
                let Ok(directory) = self.tree.find_directory(path) else { return };
                if !self.has_journal() {
                    self.undo_log.push(now, now, Undo::WriteBackNames(self.tree.sync(directory)));
                }
                (directory, self.directory_sync_commits(directory))
            }
        };

        if let Some(last) = commits {
            self.commit_journal(inode, now, now, last, SyncOutcome::Durable);
        }
    }

    /// Syncs a file while the node waits.
    pub(super) fn sync_file(&mut self, now: Instant, file: InodeId) -> TimedResult<()> {
        // A sync of the whole file has no change and no byte range to report.
        self.note_effect(file, None, 0..0);
        let call = self.begin_blocking_sync(now, Some(file));
        let outcome = self.faults.sync_outcome(call.fault_draws());
        if let Some(last) = self.sync_commits(call.began, file, &SyncScope::ALL) {
            self.commit_journal(file, call.began, call.ended, last, outcome);
        }

        let spare = self.buffers.unsynced();
        let content = self.tree.file_mut(file);
        let old = match outcome {
            SyncOutcome::Durable => content.sync(spare),
            SyncOutcome::Failed => content.fail_sync(spare),
            SyncOutcome::Lied => content.lying_sync(spare),
        };

        self.statistics.syncs += 1;
        self.undo_log.push(call.began, call.ended, Undo::Sync(file, old));
        call.timed(now, outcome.result())
    }

    /// Syncs a directory while the node waits.
    pub(super) fn sync_names(&mut self, now: Instant, directory: InodeId) -> TimedResult<()> {
        let call = self.begin_blocking_sync(now, None);
        let outcome = self.faults.sync_outcome(call.fault_draws());
        if let Some(last) = self.directory_sync_commits(directory) {
            self.commit_journal(directory, call.began, call.ended, last, outcome);
        }

        let undo = Undo::SyncDirectory(match outcome {
            // With a journal, the commit above is the whole effect.
            _ if self.has_journal() => None,
            SyncOutcome::Durable => Some(self.tree.sync(directory)),
            SyncOutcome::Lied => Some(self.tree.lying_sync(directory)),
            SyncOutcome::Failed => None,
        });

        self.statistics.syncs += 1;
        self.undo_log.push(call.began, call.ended, undo);
        call.timed(now, outcome.result())
    }

    /// Starts a sync when the device is free: all earlier syncs have ended by then. `file` is
    /// `None` for the sync of a directory.
    fn begin_blocking_sync(&mut self, now: Instant, file: Option<InodeId>) -> DiskCall {
        // The device runs syncs in order, so no stall may hold an earlier one any longer.
        self.release_syncs(now, u64::MAX);
        self.complete_syncs_until(now.max(self.device_free_at));
        if let Some(file) = file {
            self.write_back_if_old(now, file);
        }
        self.queue_on_device(now)
    }

    /// Starts the sync of a file, or of a part of it. Returns the ticket with which the node gets
    /// the result, and the time at which the sync ends.
    pub(super) fn start_background_sync(
        &mut self,
        now: Instant,
        file: FileId,
        scope: &SyncScope,
    ) -> (DiskTicket, Instant) {
        self.count_call(now);
        let ticket = DiskTicket::new(self.next_ticket);
        self.next_ticket += 1;
        let Some(&file) = self.open.get(&file) else {
            self.failed_tickets.push((ticket.number, DiskError::NotFound));
            self.sync_results.push((ticket, Err(DiskError::NotFound)));
            return (ticket, now);
        };

        // In the record of a call, the empty range stands for no particular part of the file.
        let is_whole_file = scope.bytes == SyncScope::ALL.bytes;
        self.note_effect(file, None, if is_whole_file { 0..0 } else { scope.bytes.clone() });
        self.complete_syncs_until(now);
        self.write_back_if_old(now, file);

        // The content of the sync is fixed at its start: the journal up to a certain disk call, and
        // a copy of the sectors that are dirty now.
        let commits_up_to = self.sync_commits(now, file, scope);
        let range = offsets(&scope.bytes);
        let snapshot =
            self.tree.file(file).capture(self.undo_log.calls, range, self.buffers.capture());

        let call = self.queue_on_device(now);
        self.background_syncs.push_back(BackgroundSync {
            ticket,
            file,
            called_at: now,
            commits: commits_up_to,
            began: call.began,
            ended: call.ended,
            is_held: self.stalls_syncs,
            outcome: self.faults.sync_outcome(call.fault_draws()),
            capture: snapshot,
        });

        self.statistics.syncs += 1;
        // If a crash turns out to interrupt the node's handler before this call, it is undone.
        self.undo_log.push(now, now, Undo::StartSync);
        (ticket, call.ended)
    }

    /// Holds the background syncs that begin from now on, until they are released or the process
    /// ends. A blocking call that has to wait for one releases it.
    pub(crate) const fn stall_syncs(&mut self) {
        self.stalls_syncs = true;
    }

    pub(crate) const fn stalls_syncs(&self) -> bool {
        self.stalls_syncs
    }

    /// Ends the stall, and releases all syncs.
    pub(crate) fn resume_syncs(&mut self, now: Instant) {
        self.stalls_syncs = false;
        self.release_syncs(now, u64::MAX);
    }

    /// Releases the held syncs with ticket numbers up to `last_ticket`. None ends before `now`.
    pub(crate) fn release_syncs(&mut self, now: Instant, last_ticket: u64) {
        for background in &mut self.background_syncs {
            if background.is_held && background.ticket.number <= last_ticket {
                background.is_held = false;
                background.ended = background.ended.max(now);
            }
        }
    }

    /// Completes the background syncs that end by `now`, in order.
    #[inline]
    pub(super) fn complete_syncs_until(&mut self, now: Instant) {
        let has_ended =
            |background: &BackgroundSync| background.ended <= now && !background.is_held;
        while self.background_syncs.front().is_some_and(has_ended) {
            self.complete_next_sync();
        }
    }

    /// Ends the oldest background sync: applies the outcome that was decided at its start, and
    /// stores the result for the node. It logs the old state, since a crash may yet come before
    /// this time.
    fn complete_next_sync(&mut self) {
        let Some(background) = self.background_syncs.pop_front() else { return };
        let BackgroundSync { ticket, file, ended, outcome, ref capture, .. } = background;

        let spare = self.buffers.unsynced();
        let content = self.tree.file_mut(file);
        let old_differences = match outcome {
            _ if content.is_obsolete(capture) => content.skip_sync(spare),
            SyncOutcome::Durable => {
                let later = self.background_syncs.iter().filter(|later| later.file == file);
                content.finish_background_sync(capture, &later.map(|later| &later.capture), spare)
            }
            SyncOutcome::Failed => content.fail_background_sync(capture, spare),
            SyncOutcome::Lied => content.lying_sync(spare),
        };

        let old_marks = self.marks(file);
        if let Some(last) = background.commits {
            self.marks_mut(file).commit(last, outcome);
        }

        if outcome == SyncOutcome::Failed {
            self.failed_tickets.push((ticket.number, DiskError::Sync));
        }
        self.sync_results.push((ticket, outcome.result()));

        let completed = CompletedSync { sync: background, old_differences, old_marks };
        self.undo_log.completed.push(completed);
        self.undo_log.push(ended, ended, Undo::Completed);
    }
}
