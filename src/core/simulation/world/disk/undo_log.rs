//! The undo log of the current handler's disk operations, so that a crash can undo those that have
//! not happened yet.
//!
//! A handler runs in one call, but its operations have times in the future of the event loop. The
//! log keeps them until the next handler begins: by then all of them have happened.

use elara_base::primitives::time::Instant;

use crate::world::disk::differences::{Capture, Differences};
use crate::world::disk::file::{FileEdit, Overwritten};
use crate::world::disk::journal::{InodeMarks, JournalMarks};
use crate::world::disk::syncs::BackgroundSync;
use crate::world::disk::tree::{DirectorySync, InodeId};

/// The operations of the current handler, in order, with the data to undo them.
#[derive(Clone, Debug, Default)]
pub struct UndoLog {
    /// The number of operations called on this disk, without those that a crash undid.
    pub calls: u64,
    pub records: Vec<UndoRecord>,
    pub saved: Overwritten,
    /// The background syncs that ended during the handler.
    pub completed: Vec<CompletedSync>,
}

/// A background sync that has ended, with the state that it replaced.
#[derive(Clone, Debug)]
pub struct CompletedSync {
    pub sync: BackgroundSync,
    pub old_differences: Differences,
    pub old_marks: JournalMarks,
}

#[derive(Clone, Debug)]
pub struct UndoRecord {
    pub began: Instant,
    pub ended: Instant,
    /// The number of its call, from 1.
    pub call: u64,
    pub undo: Undo,
}

/// How to undo an operation, after all later ones are undone.
#[derive(Clone, Debug)]
pub enum Undo {
    /// A file was written, truncated or extended.
    Edit(InodeId, FileEdit),
    /// A file was synced; with its previous `Differences`.
    Sync(InodeId, Differences),
    /// A background sync was started; it is the last in the queue.
    StartSync,
    /// A background sync ended; it is the last in `completed`.
    Completed,
    /// A name was changed; it is the last pending change.
    Name,
    /// The attributes of an inode were set; with the previous ones, and its previous marks.
    Attributes(InodeId, Box<[u8]>, InodeMarks),
    /// A program has changed an attribute; it is the last such change.
    AttributeChange,
    /// A directory was synced; `None` if that left the tree as it was.
    SyncDirectory(Option<DirectorySync>),
    /// A file became durable without a call; with its previous `Differences`.
    WriteBack(InodeId, Differences),
    /// The names of a directory became durable without a call.
    WriteBackNames(DirectorySync),
    /// The journal was committed for this inode; with the previous marks.
    Commit(InodeId, JournalMarks),
}

impl UndoRecord {
    /// Whether the operation is complete if a crash interrupts the handler at this point.
    ///
    /// A change of a name or a length is atomic: the operating system finishes it once it has
    /// begun. A write may stop half-way, and a sync has no effect before its end.
    pub fn is_complete(&self, interruption: Interruption) -> bool {
        match &self.undo {
            Undo::Edit(_, edit) if edit.written == 0 => self.has_begun(interruption),
            Undo::Name | Undo::Attributes(..) | Undo::AttributeChange | Undo::StartSync => {
                self.has_begun(interruption)
            }
            Undo::Edit(..)
            | Undo::Sync(..)
            | Undo::SyncDirectory(_)
            | Undo::WriteBack(..)
            | Undo::WriteBackNames(_)
            | Undo::Commit(..) => interruption.comes_after(self.ended, self.call),
            // The device finishes it, even if the process crashes.
            Undo::Completed => self.ended <= interruption.at,
        }
    }

    pub fn has_begun(&self, interruption: Interruption) -> bool {
        interruption.comes_after(self.began, self.call)
    }
}

/// The point at which a crash, a power failure or a pause interrupts a handler.
///
/// Time alone is ambiguous: an operation begins in the same nanosecond in which the previous one
/// ends, and without latency all operations happen at one instant. So an interruption also has the
/// number of calls whose effects the event loop had performed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interruption {
    /// The time.
    pub at: Instant,
    /// The number of calls to this disk that had ended. A later call that starts exactly at `at`
    /// has not begun.
    pub completed_calls: u64,
}

impl Interruption {
    /// Whether the interruption comes after `moment`, the start or end of disk call number `call`.
    /// If the times are equal, it does only if that call had completed.
    pub(super) fn comes_after(self, moment: Instant, call: u64) -> bool {
        moment < self.at || (moment == self.at && call <= self.completed_calls)
    }
}

/// An interruption by time alone: an operation that starts exactly then has begun.
impl From<Instant> for Interruption {
    fn from(at: Instant) -> Self {
        Self { at, completed_calls: u64::MAX }
    }
}

/// Used buffers, kept so that a steady state allocates nothing.
#[derive(Debug, Default)]
pub struct BufferPool {
    unsynced: Vec<Differences>,
    captures: Vec<Capture>,
}

/// A clone is empty: the buffers may be large, and nothing in them is needed.
impl Clone for BufferPool {
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// The maximum number of buffers of each kind.
const BUFFERS_MAX: usize = 16;

impl BufferPool {
    /// A buffer for a file's unsynced changes. It may have old content, which the caller must
    /// clear.
    pub fn unsynced(&mut self) -> Differences {
        self.unsynced.pop().unwrap_or_default()
    }

    /// A buffer for the data of a background sync. It may have old content too.
    pub fn capture(&mut self) -> Capture {
        self.captures.pop().unwrap_or_default()
    }

    pub fn recycle(&mut self, unsynced: Differences) {
        if self.unsynced.len() < BUFFERS_MAX {
            self.unsynced.push(unsynced);
        }
    }

    pub fn recycle_capture(&mut self, capture: Capture) {
        if self.captures.len() < BUFFERS_MAX {
            self.captures.push(capture);
        }
    }
}

impl UndoLog {
    pub fn push(&mut self, began: Instant, ended: Instant, undo: Undo) {
        assert!(began <= ended, "an operation begins before it ends");
        let call = self.calls;
        self.records.push(UndoRecord { began, ended, call, undo });
    }

    /// The start time of the latest disk call, if that changed a name and has ended just `now`.
    /// Attributes that are set with the name get the same start, so a crash undoes both or neither.
    pub fn start_of_name_change(&self, now: Instant) -> Option<Instant> {
        let last =
            self.records.iter().rfind(|record| !matches!(record.undo, Undo::Attributes(..)))?;
        match last.undo {
            Undo::Name if last.ended == now && last.call == self.calls => Some(last.began),
            _ => None,
        }
    }

    /// Clears the log, because all of its operations have happened.
    pub fn clear(&mut self, buffers: &mut BufferPool) {
        for record in self.records.drain(..) {
            if let Undo::Sync(_, old) | Undo::WriteBack(_, old) = record.undo {
                buffers.recycle(old);
            }
        }
        for completed in self.completed.drain(..) {
            buffers.recycle(completed.old_differences);
            buffers.recycle_capture(completed.sync.capture);
        }
        self.saved.clear();
    }
}
