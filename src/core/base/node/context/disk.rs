//! The file operations that a node calls during a handler.

use std::panic::Location;

use crate::node::disk::{
    DiskAction, DiskDriver, DiskError, DiskFile, DiskTicket, FileId, OpenMode, TimedResult,
};
use crate::node::effects::{Effect, Effects};
use crate::node::note::Note;
use crate::node::turn;
use crate::primitives::ids::GroupId;
use crate::primitives::time::Instant;
use crate::primitives::traced::Traced;

/// The disk. Each operation returns its result at once, and takes virtual time.
pub struct Disk<'a> {
    pub(in crate::node) driver: &'a mut dyn DiskDriver,
    pub(in crate::node) effects: &'a mut Effects,
    pub(super) group: GroupId,
}

/// The subject of a disk operation, for the trace.
#[derive(Clone, Copy)]
pub(in crate::node) enum Subject<'a> {
    Path(&'a str),
    Open(FileId),
    /// The old and the new path.
    Renamed(&'a str, &'a str),
}

impl<'a> Disk<'a> {
    /// A disk outside a simulation, for tests of code that stores something.
    #[doc(hidden)]
    pub fn new(driver: &'a mut dyn DiskDriver, effects: &'a mut Effects) -> Self {
        Self { driver, effects, group: GroupId(0) }
    }

    /// Opens or creates a file. The name of a new file is durable after
    /// [`sync_directory`](Self::sync_directory).
    ///
    /// # Errors
    /// `NotFound` or `Exists`, depending on `mode`; `WrongKind` for a directory; `Full`, `Write`.
    #[track_caller]
    pub fn open(&mut self, path: &str, mode: OpenMode) -> Result<FileId, DiskError> {
        let timed = self.driver.open(self.effects.now, path, mode);
        self.complete(DiskAction::Open, 0, timed, Subject::Path(path))
    }

    /// Closes a file, without syncing it.
    pub fn close(&mut self, file: FileId) {
        self.driver.close(file);
    }

    /// The length of a file, in bytes.
    ///
    /// # Errors
    /// `Read`.
    #[track_caller]
    pub fn len(&mut self, file: FileId) -> Result<u64, DiskError> {
        let timed = self.driver.len(self.effects.now, file);
        self.complete(DiskAction::Read, 0, timed, Subject::Open(file))
    }

    /// Reads from `offset` until the buffer is full or the file ends; returns the number of bytes.
    ///
    /// # Errors
    /// `Read`.
    #[track_caller]
    pub fn read(
        &mut self,
        file: FileId,
        offset: u64,
        buffer: &mut [u8],
    ) -> Result<usize, DiskError> {
        let timed = self.driver.read(self.effects.now, file, offset, buffer);
        let bytes = timed.result.unwrap_or(0) as u64;
        self.complete(DiskAction::Read, bytes, timed, Subject::Open(file))
    }

    /// Reads a whole file by name.
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`, `Read`.
    #[track_caller]
    pub fn read_all(&mut self, path: &str) -> Result<Vec<u8>, DiskError> {
        let file = self.open(path, OpenMode::Existing)?;
        let result = self.read_open_file(file);
        self.close(file);
        result
    }

    /// Reads all of an open file. This is not a closure, which would lose the caller's location.
    #[track_caller]
    fn read_open_file(&mut self, file: FileId) -> Result<Vec<u8>, DiskError> {
        let mut bytes = vec![0; self.len(file)? as usize];
        let read = self.read(file, 0, &mut bytes)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Writes all bytes at `offset`, into the cache.
    ///
    /// # Errors
    /// `Full`, `Write`; a prefix of the bytes may have been written.
    #[track_caller]
    pub fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let timed = self.driver.write(self.effects.now, file, offset, bytes);
        self.complete(DiskAction::Write, bytes.len() as u64, timed, Subject::Open(file))
    }

    /// Writes all bytes at the end of the file, into the cache; returns their offset.
    ///
    /// # Errors
    /// `Full`, `Write`; a prefix of the bytes may have been written.
    #[track_caller]
    pub fn append(&mut self, file: FileId, bytes: &[u8]) -> Result<u64, DiskError> {
        let timed = self.driver.append(self.effects.now, file, bytes);
        self.complete(DiskAction::Write, bytes.len() as u64, timed, Subject::Open(file))
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// `Full`, `Write`.
    #[track_caller]
    pub fn set_len(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        let timed = self.driver.set_len(self.effects.now, file, len);
        self.complete(DiskAction::SetLength, 0, timed, Subject::Open(file))
    }

    /// Makes the file's content and length durable.
    ///
    /// # Errors
    /// `Sync`: the unsynced writes are lost, and no later sync brings them back.
    #[track_caller]
    pub fn sync(&mut self, file: FileId) -> Result<(), DiskError> {
        let timed = self.driver.sync(self.effects.now, file);
        self.complete(DiskAction::Sync, 0, timed, Subject::Open(file))
    }

    /// Starts a background sync of all earlier writes to the file. `on_disk` reports the
    /// completion.
    #[track_caller]
    pub fn start_sync(&mut self, file: FileId) -> DiskTicket {
        let started = self.driver.start_sync(self.effects.now, file);
        self.continue_in_background(file, started)
    }

    /// Records a background sync that the driver has started, and that completes at `end`.
    #[track_caller]
    pub(in crate::node) fn continue_in_background(
        &mut self,
        file: FileId,
        (ticket, end): (DiskTicket, Instant),
    ) -> DiskTicket {
        let ticket = DiskTicket { group: self.group, ..ticket };
        let file = self.describe(Subject::Open(file));
        self.effects.push(Effect::Background(ticket, end, file));
        ticket
    }

    /// Waits for a pending background sync. `on_disk` is still called for it.
    ///
    /// Call it before you rely on a [`sync`](Self::sync) of the same file: if the background sync
    /// fails, it drops the dirty pages, and the next sync succeeds without them.
    ///
    /// # Errors
    /// `Sync`, as for [`sync`](Self::sync).
    pub fn finish_sync(&mut self, ticket: DiskTicket) -> Result<(), DiskError> {
        let TimedResult { result, took } = self.driver.finish_sync(self.effects.now, ticket);
        self.effects.now = self.effects.now + took;
        turn::advance(self.effects.now);
        result
    }

    /// Creates a directory; its parent must exist.
    ///
    /// # Errors
    /// `Exists`, `NotFound`, `WrongKind`, `Full`, `Write`.
    #[track_caller]
    pub fn create_directory(&mut self, path: &str) -> Result<(), DiskError> {
        let timed = self.driver.create_directory(self.effects.now, path);
        self.complete(DiskAction::Directory, 0, timed, Subject::Path(path))
    }

    /// The names in a directory, sorted.
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`, `Read`.
    #[track_caller]
    pub fn list(&mut self, path: &str) -> Result<Vec<String>, DiskError> {
        let timed = self.driver.list(self.effects.now, path);
        self.complete(DiskAction::Directory, 0, timed, Subject::Path(path))
    }

    /// Makes the names in a directory durable: creations, renames and removals. The root is `""`.
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`, `Sync`.
    #[track_caller]
    pub fn sync_directory(&mut self, path: &str) -> Result<(), DiskError> {
        let timed = self.driver.sync_directory(self.effects.now, path);
        self.complete(DiskAction::SyncDirectory, 0, timed, Subject::Path(path))
    }

    /// Renames a file or a directory, as POSIX does. It is atomic, but only durable after a sync of
    /// the parent directories.
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`, `Write`.
    #[track_caller]
    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let timed = self.driver.rename(self.effects.now, from, to);
        self.complete(DiskAction::Rename, 0, timed, Subject::Renamed(from, to))
    }

    /// Removes a file or an empty directory.
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`, `Write`.
    #[track_caller]
    pub fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        let timed = self.driver.remove(self.effects.now, path);
        self.complete(DiskAction::Remove, 0, timed, Subject::Path(path))
    }

    /// Records a coverage point, as [`Machine::cover`](super::Machine::cover) does.
    pub fn cover(&mut self, name: &'static str) {
        self.effects.push(Effect::CoveragePoint(name));
    }

    /// Adds a note to the trace, as [`Machine::note`](super::Machine::note) does.
    pub fn note<N: Into<Note>>(&mut self, note: impl FnOnce() -> N) {
        self.effects.note(self.group, note);
    }

    /// Advances the handler's time by the operation's latency, and records the operation. `bytes`
    /// is the amount of data read or written, and 0 for all other operations.
    #[track_caller]
    pub(in crate::node) fn complete<T>(
        &mut self,
        action: DiskAction,
        bytes: u64,
        timed: TimedResult<T>,
        file: Subject<'_>,
    ) -> Result<T, DiskError> {
        self.effects.now = self.effects.now + timed.took;
        turn::advance(self.effects.now);
        let error = timed.result.as_ref().err().copied();
        let file = self.describe(file);
        self.effects.push(Effect::Disk { action, bytes, error, file });
        timed.result
    }

    /// Describes a file for the trace, if one is kept.
    #[track_caller]
    fn describe(&self, file: Subject<'_>) -> Traced<DiskFile> {
        let caller = Some(Location::caller());
        Traced::when(self.effects.tracing, || {
            let (path, length, new_path) = match file {
                Subject::Path(path) => (path.into(), None, None),
                Subject::Open(file) => {
                    let (path, length) = self.driver.describe(file);
                    (path, Some(length), None)
                }
                Subject::Renamed(from, to) => (from.into(), None, Some(to.into())),
            };
            DiskFile { path, length, new_path, effect: self.driver.last_effect(), caller }
        })
    }
}
