//! Decides which calls of a disk fail: the chosen one, and those that a full disk refuses after it.
//! It also lists the errors that each call could have had.

use std::collections::BTreeMap;
use std::ops::Range;

use elara_base::node::disk::{DiskError, FileId};
use elara_base::node::inodes::ErrorVisibility;
use elara_base::node::unsynced::{ChangeKind, FileSystem};

use crate::execution::FailingCall;
use crate::step::DiskStepKind;
use crate::step::InjectedErrorKind::{self, Close, Full, FullOnce, Io};

/// The unit in which ext4 gives space to a file.
const BLOCK_BYTES: u64 = 4096;

/// The number of calls that a full disk refuses. Then it has room again, because a program that
/// waits for room would never end.
const REFUSALS_MAX: u32 = 100;

/// The space that a call needs. A disk that has no room for a name has none for data either, but
/// one without room for data still has some in the blocks of its directories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Space {
    #[default]
    None,
    Name,
    Data,
}

/// A call that was made to fail, as the program has seen it.
#[derive(Clone, Debug)]
pub(crate) struct Hit {
    pub kind: DiskStepKind,
    pub error: DiskError,
    /// See [`DiskStep::short_at`](crate::step::DiskStep::short_at).
    pub short_at: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Injector {
    /// All errors that the calls so far could have had.
    pub possible: Vec<FailingCall>,
    /// The failed calls, by their numbers.
    pub hits: BTreeMap<u64, Hit>,
    /// Whether a call has failed in a way in which none does on ext4.
    pub needs_posix: bool,
    pub(super) visibility: ErrorVisibility,
    failing: Option<FailingCall>,
    is_posix: bool,
    /// The least space that a full disk lacks, and the number of calls that it will still refuse.
    lacks: Space,
    refusals: u32,
    /// The bytes that a short write has left over.
    rest: Option<(FileId, Range<u64>)>,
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
        self.refusals > 0
    }

    /// The error of a change of a name or a length, if it fails.
    pub(super) fn change(&mut self, number: u64, kind: ChangeKind, needs: Space) -> Option<Hit> {
        let errors: &[_] = match (kind, needs) {
            (_, Space::None) => &[Io],
            // open(2) and mkdir(2) have no `EIO`.
            (ChangeKind::Create | ChangeKind::MakeDirectory, _) => &[Full, FullOnce],
            _ => &[Io, Full],
        };
        let error = self.error(number, errors, needs)?;
        Some(self.hit(number, DiskStepKind::Change(kind), error, None))
    }

    /// The error of the sync of a file, or else of a directory, if it fails.
    pub(super) fn sync(&mut self, number: u64, file: Option<FileId>) -> Option<Hit> {
        if std::mem::take(&mut self.is_closing) {
            return Some(self.hit(number, DiskStepKind::Close, DiskError::Sync, None));
        }
        let kind = file.map_or(DiskStepKind::SyncDirectory, |file| {
            self.last_writes.remove(&file);
            DiskStepKind::Sync
        });
        let error = self.error(number, &[Io, Full], Space::None)?;
        let error = if error == DiskError::Full { error } else { DiskError::Sync };
        Some(self.hit(number, kind, error, None))
    }

    /// The error of a write to a file of this length, if it fails or is short.
    pub(super) fn write(
        &mut self,
        number: u64,
        file: FileId,
        bytes: Range<u64>,
        length: u64,
    ) -> Option<Hit> {
        if self.visibility == ErrorVisibility::Hidden {
            return None;
        }
        self.last_writes.insert(file, number);
        let cut = self.cut(bytes.start.max(length)..bytes.end).filter(|_| !self.is_full());
        let (errors, needs): (&[_], _) = match cut {
            Some(_) => (&[Io, Full, FullOnce], Space::Data),
            None if bytes.end > length => (&[Io, Full], Space::Data),
            None => (&[Io], Space::None),
        };
        let is_rest = self.rest.take_if(|it| it.0 == file).is_some_and(|it| it.1 == bytes);
        let error = if is_rest { DiskError::Full } else { self.error(number, errors, needs)? };
        let cut = cut.filter(|_| error == DiskError::Full && !is_rest);
        if let Some(cut) = cut {
            self.rest = Some((file, cut..bytes.end));
            self.needs_posix |= !cut.is_multiple_of(BLOCK_BYTES);
        }
        let continued = (self.visibility == ErrorVisibility::ShortCount).then_some(bytes.start);
        Some(self.hit(number, DiskStepKind::Write, error, cut.or(continued)))
    }

    /// Whether this close fails. Only one with unsynced data can, on a file system that writes
    /// them back then, as NFS does. ext4 does not.
    pub(super) fn fails_close(&mut self, file: FileId) -> bool {
        let write = self.last_writes.remove(&file).filter(|_| self.is_posix);
        self.is_closing = write.is_some_and(|number| self.choose(number, &[Close]).is_some());
        self.needs_posix |= self.is_closing;
        self.is_closing
    }

    /// An offset inside these new bytes of a file at which space can run out. On ext4, that is the
    /// end of a block.
    fn cut(&self, new: Range<u64>) -> Option<u64> {
        let middle = new.start.midpoint(new.end);
        let block = middle - middle % BLOCK_BYTES;
        let mut cuts =
            [block, block + BLOCK_BYTES].into_iter().chain(self.is_posix.then_some(middle));
        cuts.find(|&cut| new.start < cut && cut < new.end)
    }

    fn error(
        &mut self,
        number: u64,
        errors: &[InjectedErrorKind],
        needs: Space,
    ) -> Option<DiskError> {
        if self.visibility == ErrorVisibility::Hidden {
            return None;
        }
        if self.is_full() && needs >= self.lacks {
            self.refusals -= 1;
            return Some(DiskError::Full);
        }
        let chosen = self.choose(number, errors)?;
        if chosen == Full {
            self.lacks = if needs == Space::Name { Space::Name } else { Space::Data };
            self.refusals = REFUSALS_MAX;
        }
        Some(if chosen == Io { DiskError::Write } else { DiskError::Full })
    }

    /// Notes that a call can have these errors, and returns the one that it is to have.
    fn choose(&mut self, number: u64, errors: &[InjectedErrorKind]) -> Option<InjectedErrorKind> {
        self.possible.extend(errors.iter().map(|&kind| FailingCall { number, kind }));
        self.failing.filter(|it| it.number == number && errors.contains(&it.kind)).map(|it| it.kind)
    }

    fn hit(
        &mut self,
        number: u64,
        kind: DiskStepKind,
        error: DiskError,
        short_at: Option<u64>,
    ) -> Hit {
        let hit = Hit { kind, error, short_at };
        assert!(self.hits.insert(number, hit.clone()).is_none(), "a call fails once");
        hit
    }
}
