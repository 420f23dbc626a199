//! Decides which calls of a disk fail: the chosen one, and those that a full disk refuses after it.
//! It also lists the errors that each call could have had.

use std::collections::BTreeMap;
use std::ops::Range;

use elara_base::node::disk::{DiskError, FileId};
use elara_base::node::inodes::ErrorVisibility;
use elara_base::node::unsynced::{ChangeKind, FileSystem};

use crate::execution::FailingCall;
use elara_diagnosis::operation::DiskOperationKind;
use elara_diagnosis::operation::InjectedErrorKind::{self, Close, Full, FullOnce, Io};

/// The unit in which ext4 gives space to a file.
const BLOCK_BYTES: u64 = 4096;

/// The number of calls that a full disk refuses. Then it has room again, because a program that
/// waits for room would never end.
const REFUSALS_MAX: u32 = 100;

/// The space that a call needs. A disk that has no room for a name has none for data either, but
/// one without room for data still has some in the blocks of its directories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpaceNeeded {
    #[default]
    None,
    Name,
    Data,
}

/// A call that was made to fail, as the program sees it.
#[derive(Clone, Debug)]
pub(crate) struct InjectedFailure {
    pub kind: DiskOperationKind,
    pub error: DiskError,
    /// See [`DiskOperation::short_at`](elara_diagnosis::operation::DiskOperation::short_at).
    pub short_at: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Injector {
    /// All errors that the calls so far could have had.
    pub possible: Vec<FailingCall>,
    /// The failed calls, by their numbers.
    pub failures: BTreeMap<u64, InjectedFailure>,
    /// Whether a call has failed in a way in which none does on ext4.
    pub needs_posix: bool,
    pub(super) visibility: ErrorVisibility,
    failing: Option<FailingCall>,
    is_posix: bool,
    /// A full disk refuses the calls that need at least this space.
    refuses_from: SpaceNeeded,
    /// The number of calls that a full disk will still refuse.
    refusals_left: u32,
    /// The file and the bytes that the last short write did not store.
    unwritten: Option<(FileId, Range<u64>)>,
    /// The number of the last write to each file that has been neither synced nor closed since.
    last_writes: BTreeMap<FileId, u64>,
    /// Whether the next sync is the write-back of a close that fails.
    is_closing: bool,
}

impl Injector {
    pub(super) fn new(failing: Option<FailingCall>, file_system: FileSystem) -> Self {
        Self { failing, is_posix: file_system == FileSystem::Posix, ..Self::default() }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.refusals_left > 0
    }

    /// The error of a change of a name or a length, if it fails.
    pub(super) fn change(
        &mut self,
        number: u64,
        kind: ChangeKind,
        needs: SpaceNeeded,
    ) -> Option<InjectedFailure> {
        let errors: &[_] = match (kind, needs) {
            (_, SpaceNeeded::None) => &[Io],
            // open(2) and mkdir(2) have no `EIO`.
            (ChangeKind::Create | ChangeKind::MakeDirectory, _) => &[Full, FullOnce],
            _ => &[Io, Full],
        };
        let error = self.error_of_call(number, errors, needs)?;
        Some(self.record_failure(number, DiskOperationKind::Change(kind), error, None))
    }

    /// The error of a sync, if it fails. `file` is `None` for the sync of a directory.
    pub(super) fn sync(&mut self, number: u64, file: Option<FileId>) -> Option<InjectedFailure> {
        if std::mem::take(&mut self.is_closing) {
            return Some(self.record_failure(
                number,
                DiskOperationKind::Close,
                DiskError::Sync,
                None,
            ));
        }

        let kind = match file {
            Some(file) => {
                self.last_writes.remove(&file);
                DiskOperationKind::Sync
            }
            None => DiskOperationKind::SyncDirectory,
        };

        let error = self.error_of_call(number, &[Io, Full], SpaceNeeded::None)?;
        let error = if error == DiskError::Full { error } else { DiskError::Sync };
        Some(self.record_failure(number, kind, error, None))
    }

    /// The error of a write to a file of this length, if it fails or is short.
    pub(super) fn write(
        &mut self,
        number: u64,
        file: FileId,
        bytes: Range<u64>,
        length: u64,
    ) -> Option<InjectedFailure> {
        if self.visibility == ErrorVisibility::Hidden {
            return None;
        }
        self.last_writes.insert(file, number);

        // A disk that is full already takes no part of the write.
        let new_bytes = bytes.start.max(length)..bytes.end;
        let cut = if self.is_full() { None } else { self.short_write_end(new_bytes) };
        let (errors, needs): (&[_], _) = match cut {
            Some(_) => (&[Io, Full, FullOnce], SpaceNeeded::Data),
            None if bytes.end > length => (&[Io, Full], SpaceNeeded::Data),
            None => (&[Io], SpaceNeeded::None),
        };

        // If the program retries the rest of a short write, that fails too.
        let unwritten = self.unwritten.take_if(|(unwritten_file, _)| *unwritten_file == file);
        let is_retry = unwritten.is_some_and(|(_, rest)| rest == bytes);
        let error =
            if is_retry { DiskError::Full } else { self.error_of_call(number, errors, needs)? };

        let mut short_at = (self.visibility == ErrorVisibility::ShortCount).then_some(bytes.start);
        if let Some(cut) = cut
            && error == DiskError::Full
            && !is_retry
        {
            self.unwritten = Some((file, cut..bytes.end));
            self.needs_posix |= !cut.is_multiple_of(BLOCK_BYTES);
            short_at = Some(cut);
        }
        Some(self.record_failure(number, DiskOperationKind::Write, error, short_at))
    }

    /// Whether this close fails. Only one with unsynced data can, on a file system that writes
    /// them back then, as NFS does. ext4 does not.
    pub(super) fn fails_close(&mut self, file: FileId) -> bool {
        let last_write = self.last_writes.remove(&file);
        self.is_closing = self.is_posix
            && last_write.is_some_and(|number| self.choose(number, &[Close]).is_some());
        self.needs_posix |= self.is_closing;
        self.is_closing
    }

    /// An offset inside these new bytes of a file at which space can run out. On ext4, that is the
    /// end of a block.
    fn short_write_end(&self, new: Range<u64>) -> Option<u64> {
        let is_inside = |offset: u64| new.start < offset && offset < new.end;
        let middle = new.start.midpoint(new.end);
        let block = middle - middle % BLOCK_BYTES;

        if let Some(boundary) = [block, block + BLOCK_BYTES].into_iter().find(|&end| is_inside(end))
        {
            return Some(boundary);
        }
        (self.is_posix && is_inside(middle)).then_some(middle)
    }

    /// The error of a call, if a full disk refuses it or it is the chosen one.
    fn error_of_call(
        &mut self,
        number: u64,
        errors: &[InjectedErrorKind],
        needs: SpaceNeeded,
    ) -> Option<DiskError> {
        if self.visibility == ErrorVisibility::Hidden {
            return None;
        }

        if self.is_full() && needs >= self.refuses_from {
            self.refusals_left -= 1;
            return Some(DiskError::Full);
        }

        let chosen = self.choose(number, errors)?;
        if chosen == Full {
            self.refuses_from =
                if needs == SpaceNeeded::Name { SpaceNeeded::Name } else { SpaceNeeded::Data };
            self.refusals_left = REFUSALS_MAX;
        }
        Some(if chosen == Io { DiskError::Write } else { DiskError::Full })
    }

    /// Notes that a call can have these errors, and returns the one that it is to have.
    fn choose(&mut self, number: u64, errors: &[InjectedErrorKind]) -> Option<InjectedErrorKind> {
        self.possible.extend(errors.iter().map(|&kind| FailingCall { number, kind }));
        let failing = self.failing?;
        (failing.number == number && errors.contains(&failing.kind)).then_some(failing.kind)
    }

    fn record_failure(
        &mut self,
        number: u64,
        kind: DiskOperationKind,
        error: DiskError,
        short_at: Option<u64>,
    ) -> InjectedFailure {
        let failure = InjectedFailure { kind, error, short_at };
        assert!(self.failures.insert(number, failure.clone()).is_none(), "a call fails once");
        failure
    }
}
