//! Crashes and pauses: they undo or postpone the rest of the current handler.
//!
//! A handler runs at once, but its disk operations have times in the future. So the disk already
//! shows all of them when an interruption comes, and the undo log says how to take them back.

use std::time::Duration;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::differences::{CallStamp, Differences};
use crate::world::disk::file::FileEdit;
use crate::world::disk::syncs::BackgroundSync;
use crate::world::disk::tree::{DirectoryChange, InodeId};
use crate::world::disk::undo_log::{CompletedSync, Interruption, Undo, UndoLog};

impl SimulatedDisk {
    /// Delays all operations that start after the interruption, because the node was paused.
    /// Running ones continue.
    pub fn postpone(&mut self, interruption: impl Into<Interruption>, delay: Duration) {
        let interruption = interruption.into();
        let is_later_call = |background: &BackgroundSync| {
            !interruption.comes_after(background.called_at, background.capture.call)
        };

        // Each `Undo::Completed` record has its background sync in this list, in the same order.
        let mut completed = self.undo_log.completed.iter_mut();
        for record in &mut self.undo_log.records {
            let is_later = match record.undo {
                Undo::Completed => {
                    is_later_call(&completed.next().expect("a record for each completion").sync)
                }
                _ => !record.has_begun(interruption),
            };
            if is_later {
                record.began = record.began + delay;
                record.ended = record.ended + delay;
                self.device_free_at = self.device_free_at.max(record.ended);
            }
        }

        // Background syncs move too, whether they are still running or have ended in the handler.
        let done = self.undo_log.completed.iter_mut().map(|completed| &mut completed.sync);
        for background in done.chain(&mut self.background_syncs).filter(|sync| is_later_call(sync))
        {
            background.called_at = background.called_at + delay;
            background.began = background.began + delay;
            background.ended = background.ended + delay;
            self.device_free_at = self.device_free_at.max(background.ended);
        }
    }

    /// The process crashes. Operations that had not begun never happen. A running write leaves a
    /// random prefix, a running sync has no effect, and a running change of a name or length is
    /// finished. The cache survives, background syncs continue, and all files are closed.
    pub fn crash(&mut self, interruption: impl Into<Interruption>) {
        let interruption = interruption.into();
        self.rewind(interruption);
        self.resume_syncs(interruption.at);
        self.forget_process();
        self.device_free_at =
            self.background_syncs.back().map_or(interruption.at, |background| background.ended);
        self.finalize_operations();
    }

    /// Whether something is unsynced at this point of the handler. It changes nothing, and is much
    /// cheaper than [`unsynced`](Self::unsynced); in return it also counts a few edits that no
    /// power failure could show.
    #[must_use]
    pub fn may_lose(&self, interruption: Interruption) -> bool {
        // The disk shows the end of the handler. The undo log has the state before the operations
        // and background syncs that end after the interruption.
        let UndoLog { records, completed, .. } = &self.undo_log;
        let mut later_records =
            records.iter().skip_while(|record| record.is_complete(interruption));
        let mut later_syncs = completed.iter().filter(|later| later.sync.ended > interruption.at);

        // Find the journal's marks as they were at the interruption.
        let mut journal = self.journal;
        for record in later_records.clone() {
            if let Undo::Commit(_, old_marks) = record.undo {
                journal = journal.min(old_marks);
            }
        }
        for later in later_syncs.clone() {
            journal = journal.min(later.old_marks);
        }

        let has_happened = |stamp: CallStamp| stamp.call <= interruption.completed_calls;
        let is_pending = |stamp: CallStamp| {
            has_happened(stamp)
                && !(self.has_journal() && journal.has_committed(stamp, interruption.at))
        };
        let has_pending_names = |changes: &[DirectoryChange]| {
            changes.iter().rev().any(|change| is_pending(change.stamp))
        };
        // The journal makes a resize durable, but not the data of a write.
        let has_pending_edits = |differences: &Differences| {
            differences.history.iter().any(|edit| {
                if edit.is_resize() { is_pending(edit.stamp) } else { has_happened(edit.stamp) }
            })
        };

        // Look at the present state, and then at the states that later syncs have replaced.
        has_pending_names(self.tree.pending())
            || self.tree.attribute_changes().iter().any(|change| is_pending(change.stamp))
            || self.tree.files().any(|(_, content)| has_pending_edits(content.unsynced()))
            || later_syncs.any(|later| has_pending_edits(&later.old_differences))
            || later_records.any(|record| match &record.undo {
                Undo::Sync(_, old) => has_pending_edits(old),
                Undo::SyncDirectory(Some(sync)) => has_pending_names(&sync.pending),
                _ => false,
            })
    }

    /// Undoes the operations that had not happened at the interruption. Returns the file whose sync
    /// was running, if any.
    pub(super) fn rewind(&mut self, interruption: Interruption) -> Option<InodeId> {
        let records = &self.undo_log.records;
        let complete_count =
            records.iter().take_while(|record| record.is_complete(interruption)).count();

        let mut syncing = None;
        while self.undo_log.records.len() > complete_count {
            let record = self.undo_log.records.pop().expect("more than `complete_count` records");
            let is_running = record.has_begun(interruption);
            match record.undo {
                Undo::Edit(file, edit) if is_running && edit.written > 0 => {
                    self.undo_partial_write(file, edit);
                }
                Undo::Edit(file, edit) => self.undo_edit(file, edit),
                Undo::Sync(file, old) => {
                    self.statistics.syncs -= 1;
                    self.buffers.recycle(self.tree.file_mut(file).undo_sync(old));
                    syncing = is_running.then_some(file);
                }
                Undo::WriteBack(file, old) => {
                    self.buffers.recycle(self.tree.file_mut(file).undo_sync(old));
                }
                Undo::WriteBackNames(sync) => self.tree.undo_sync(sync),
                Undo::Commit(inode, old) => *self.marks_mut(inode) = old,
                Undo::StartSync => self.undo_start_sync(),
                Undo::Completed => self.undo_completion(),
                Undo::Name => self.tree.undo(),
                Undo::Attributes(inode, old, marks) => {
                    self.tree.replace_attributes(inode, old);
                    self.inode_marks.insert(inode, marks);
                }
                Undo::AttributeChange => self.tree.undo_attribute_change(),
                Undo::SyncDirectory(sync) => {
                    self.statistics.syncs -= 1;
                    if let Some(sync) = sync {
                        self.tree.undo_sync(sync);
                    }
                }
            }
        }

        // Records are undone in reverse order, so background syncs that ended in time may have been
        // undone too. Redo them.
        self.complete_syncs_until(interruption.at);

        self.undo_log.calls = self.undo_log.calls.min(interruption.completed_calls);
        // Calls count from 1, so this keeps a later call from reporting an undone call's effect.
        self.effect.call = 0;
        // A sync that `add_sync` has inserted may be due after the last call that did happen.
        self.make_added_sync(interruption.at);
        syncing
    }

    fn undo_edit(&mut self, file: InodeId, edit: FileEdit) {
        if edit.written > 0 {
            self.statistics.writes -= 1;
            self.statistics.bytes -= edit.written as u64;
        }
        self.tree.file_mut(file).undo(edit, &mut self.undo_log.saved);
    }

    /// Undoes a running write, except for a random prefix.
    fn undo_partial_write(&mut self, file: InodeId, edit: FileEdit) {
        let offset = edit.offset;
        let prefix = self.power_stream.below(edit.written as u64) as usize;

        let content = self.tree.file(file);
        let stamp = content.unsynced().history.last().expect("it has this write").stamp;
        let mut surviving = vec![0; prefix];
        content.bytes().read(offset, &mut surviving);

        // Undo the whole write, and then write the prefix again, as part of the same call.
        self.undo_edit(file, edit);
        if !surviving.is_empty() {
            self.tree.file_mut(file).write(stamp, offset, &surviving, &mut self.undo_log.saved);
            self.statistics.writes += 1;
            self.statistics.bytes += prefix as u64;
        }
    }

    fn undo_start_sync(&mut self) {
        let background = self.background_syncs.pop_back().expect("a started sync is in the queue");
        self.statistics.syncs -= 1;
        self.buffers.recycle_capture(background.capture);
    }

    /// Puts the background sync that ended last back at the front of the queue.
    fn undo_completion(&mut self) {
        let CompletedSync { sync, old_differences, old_marks } =
            self.undo_log.completed.pop().expect("a record for each completion");
        self.buffers.recycle(self.tree.file_mut(sync.file).undo_sync(old_differences));
        if sync.commits.is_some() {
            *self.marks_mut(sync.file) = old_marks;
        }

        self.sync_results.retain(|&(ticket, _)| ticket != sync.ticket);
        self.background_syncs.push_front(sync);
    }
}
