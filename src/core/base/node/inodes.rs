//! The part of a disk that an operating system's file tree needs, beyond files and directories:
//! hard links, the exchange of two names, attributes, and holes.
//!
//! An *inode* is a file or a directory, independent of its names. Its *attributes* are a short
//! string of bytes that the disk does not interpret. A kernel keeps the mode, the owner, the times
//! and the target of a symbolic link in them.
//!
//! # A simplification
//!
//! A real kernel keeps inodes in a cache, and writes them with its journal. Here, looking at an
//! inode and setting its attributes are *free*: they take no time, no fault makes them fail, they
//! draw no random number, and they leave no event in the trace. Like any operation they are undone
//! if the node fails before it gets to them. Attributes that are set directly after a change of a
//! name are one atomic step with it, so no failure leaves a new inode without its attributes.
//!
//! The times that a kernel sets by itself cannot be lost alone. A change that a program asks for,
//! such as a `chmod`, can: see [`Disk::change_attribute`].

use std::ops::Range;
use std::time::Duration;

use crate::node::context::{Disk, Machine, Subject};
use crate::node::disk::{DiskAction, DiskResult, DiskTicket, FileId, TimedResult};
use crate::node::unsynced::{AttributeKind, ROOT_PATH};
use crate::primitives::time::Instant;

/// The greatest length of a file, in bytes. A longer one is reported as a full disk.
pub const FILE_BYTES_MAX: u64 = 1 << 40;

/// The greatest length of an inode's attributes, in bytes. It has room for the longest path of
/// Linux.
pub const ATTRIBUTE_BYTES_MAX: usize = 8192;

/// A way to refer to an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskTarget<'a> {
    /// The file or the directory with this path.
    Path(&'a str),
    /// An open file or a [held](Disk::hold) inode, which need not have a name.
    Open(FileId),
}

/// The part of a file that a sync makes durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncScope {
    /// The sectors with these bytes, and the length that is needed to read them.
    pub bytes: Range<u64>,
    /// Whether the rest of the inode is included, as with `fsync` and `O_SYNC`.
    pub has_inode: bool,
}

impl SyncScope {
    /// The whole file and its inode, as with `fsync`.
    pub const ALL: Self = Self { bytes: 0..u64::MAX, has_inode: true };

    /// Only data, as with `fdatasync`, `msync` and `O_DSYNC`.
    #[must_use]
    pub const fn data(bytes: Range<u64>) -> Self {
        Self { bytes, has_inode: false }
    }
}

/// The facts that the disk stores about an inode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskMetadata {
    /// The same for all names of a file, and across restarts. The root has 0. A removed inode's
    /// number may be used again.
    pub inode: u64,
    /// Whether it is a directory.
    pub is_directory: bool,
    /// The length in bytes; 0 for a directory.
    pub len: u64,
    /// The number of bytes that are not in holes.
    pub data_bytes: u64,
    /// The attributes; empty if none were set.
    pub attributes: Vec<u8>,
}

/// The size of a disk, and its use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The capacity in bytes, if the scenario sets one.
    pub capacity: Option<u64>,
    /// The total length of the files that have a name. Holes count, as if their space were
    /// reserved.
    pub used: u64,
    /// Whether a fault makes the disk full now.
    pub is_full: bool,
}

/// The way in which a program would learn that a call of its disk has failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ErrorVisibility {
    /// Its system call fails, unless it has made a file longer.
    #[default]
    Error,
    /// Its write returns a short count, because an earlier part has succeeded.
    ShortCount,
    /// The program does not learn of the failure.
    Hidden,
}

/// The driver behind the methods of [`Disk`] with the same names, which have the documentation.
#[expect(clippy::missing_errors_doc, reason = "the methods of `Disk` list the errors")]
pub trait InodeDriver {
    /// See [`Disk::link`].
    fn link(&mut self, now: Instant, file: FileId, path: &str) -> TimedResult<()>;
    /// See [`Disk::exchange`].
    fn exchange(&mut self, now: Instant, first: &str, second: &str) -> TimedResult<()>;
    /// See [`Disk::start_range_sync`]. Also returns the time at which `on_disk` is due.
    fn start_range_sync(
        &mut self,
        now: Instant,
        file: FileId,
        scope: SyncScope,
    ) -> (DiskTicket, Instant);
    /// See [`Disk::set_attributes`].
    fn set_attributes(&mut self, now: Instant, target: DiskTarget<'_>, bytes: &[u8]) -> DiskResult;
    /// See [`Disk::change_attribute`].
    fn change_attribute(
        &mut self,
        now: Instant,
        target: DiskTarget<'_>,
        kind: AttributeKind,
        bytes: &[u8],
    ) -> DiskResult;
    /// See [`Disk::install`].
    fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult;
    /// See [`Disk::hold`].
    fn hold(&mut self, path: &str) -> DiskResult<FileId>;
    /// See [`Disk::links`].
    fn links(&self, target: DiskTarget<'_>) -> DiskResult<u32>;
    /// See [`Disk::metadata`].
    fn metadata(&self, target: DiskTarget<'_>) -> DiskResult<DiskMetadata>;
    /// See [`Disk::names`].
    fn names(&self, path: &str) -> DiskResult<Vec<String>>;
    /// See [`Disk::next_data`].
    fn next_data(&self, file: FileId, offset: u64) -> Option<Range<u64>>;
    /// See [`Disk::space`].
    fn space(&self) -> DiskSpace;
    /// See [`Disk::fails_close`].
    fn fails_close(&mut self, _: FileId) -> bool {
        false
    }
    /// See [`Disk::replace_error_visibility`].
    fn replace_error_visibility(&mut self, _: ErrorVisibility) -> ErrorVisibility {
        ErrorVisibility::default()
    }
}

/// These methods need a driver with [inodes](crate::node::disk::DiskDriver::inodes), as every
/// simulated node has. They panic with another one.
#[doc(hidden)]
impl Disk<'_> {
    /// Gives an open file another name, even if it has none left. The name is durable after
    /// [`sync_directory`](Self::sync_directory).
    ///
    /// # Errors
    /// `NotFound`, `Exists`, `WrongKind`, `Full`, `Write`.
    #[track_caller]
    #[doc(hidden)]
    pub fn link(&mut self, file: FileId, path: &str) -> DiskResult {
        let now = self.effects.now;
        let timed = self.inodes().link(now, file, path);
        self.complete(DiskAction::Link, 0, timed, Subject::Path(path))
    }

    /// Swaps two names of files or directories. It is atomic, but only durable after a sync of a
    /// parent directory.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if one contains the other; `Write`.
    #[track_caller]
    #[doc(hidden)]
    pub fn exchange(&mut self, first: &str, second: &str) -> DiskResult {
        let now = self.effects.now;
        let timed = self.inodes().exchange(now, first, second);
        self.complete(DiskAction::Exchange, 0, timed, Subject::Renamed(first, second))
    }

    /// Like [`start_sync`](Self::start_sync), but only for this part of the file.
    #[track_caller]
    #[doc(hidden)]
    pub fn start_range_sync(&mut self, file: FileId, scope: SyncScope) -> DiskTicket {
        let now = self.effects.now;
        let started = self.inodes().start_range_sync(now, file, scope);
        self.continue_in_background(file, started)
    }

    /// Replaces the attributes of an inode by at most [`ATTRIBUTE_BYTES_MAX`] bytes. It is
    /// [free](self).
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if the path leads through a file.
    #[doc(hidden)]
    pub fn set_attributes(&mut self, target: DiskTarget<'_>, attributes: &[u8]) -> DiskResult {
        let now = self.effects.now;
        self.inodes().set_attributes(now, target, attributes)
    }

    /// Like [`set_attributes`](Self::set_attributes), at a program's request. It is a call, with an
    /// event in the trace. Until the inode is synced, a power failure may bring the old ones back.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if the path leads through a file.
    #[track_caller]
    #[doc(hidden)]
    pub fn change_attribute(
        &mut self,
        target: DiskTarget<'_>,
        kind: AttributeKind,
        attributes: &[u8],
    ) -> DiskResult {
        let now = self.effects.now;
        let result = self.inodes().change_attribute(now, target, kind, attributes);

        let subject = match target {
            DiskTarget::Path("") => Subject::Path(ROOT_PATH),
            DiskTarget::Path(path) => Subject::Path(path),
            DiskTarget::Open(file) => Subject::Open(file),
        };
        let timed = TimedResult { result, took: Duration::ZERO };
        self.complete(DiskAction::SetAttribute, 0, timed, subject)
    }

    /// Adds a file with this content, or else a directory, as if it had always been there. A kernel
    /// copies a real file with it. It is [free](self) and durable at once, no failure undoes it,
    /// and all that was pending stays so.
    ///
    /// # Errors
    /// `NotFound`, `Exists`, `WrongKind`.
    ///
    /// # Panics
    /// If a power failure could bring back another inode with this name.
    #[doc(hidden)]
    pub fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult {
        self.inodes().install(path, attributes, content)
    }

    /// A handle of a file or a directory, which follows it through renames and outlasts its name.
    /// That of a directory serves only as a [`DiskTarget`], and for [`path_of`](Self::path_of) and
    /// [`close`](Self::close). It is [free](self).
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if the path leads through a file.
    #[doc(hidden)]
    pub fn hold(&mut self, path: &str) -> DiskResult<FileId> {
        self.inodes().hold(path)
    }

    /// A path of an open inode; `None` if it has no name, and for the root. It is [free](self).
    #[must_use]
    #[doc(hidden)]
    pub fn path_of(&self, inode: FileId) -> Option<String> {
        Some(self.driver.describe(inode).0).filter(|path| !path.is_empty())
    }

    /// The link count of an inode, as on ext4: its names, and for a directory that has one, its `.`
    /// and the `..` of each subdirectory. It is [free](self), but walks the whole tree.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if the path leads through a file.
    #[doc(hidden)]
    pub fn links(&mut self, target: DiskTarget<'_>) -> DiskResult<u32> {
        self.inodes().links(target)
    }

    /// Looks at an inode. It is [free](self).
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if the path leads through a file.
    #[doc(hidden)]
    pub fn metadata(&mut self, target: DiskTarget<'_>) -> DiskResult<DiskMetadata> {
        self.inodes().metadata(target)
    }

    /// The names in a directory, sorted. Unlike [`list`](Self::list), it is [free](self).
    ///
    /// # Errors
    /// `NotFound`, `WrongKind`.
    #[doc(hidden)]
    pub fn names(&mut self, path: &str) -> DiskResult<Vec<String>> {
        self.inodes().names(path)
    }

    /// The first run of data at or after `offset`, up to the next hole or the end of the file.
    /// `None` if only a hole follows, or if the file is not open. Holes consist of whole sectors of
    /// 512 bytes. It is [free](self).
    #[doc(hidden)]
    pub fn next_data(&mut self, file: FileId, offset: u64) -> Option<Range<u64>> {
        self.inodes().next_data(file, offset)
    }

    /// The size of the disk, and its use. It is [free](self).
    #[doc(hidden)]
    pub fn space(&mut self) -> DiskSpace {
        self.inodes().space()
    }

    /// Whether an injected fault makes a program's `close` of this file fail. If so, the caller
    /// must sync the file next: that sync stands for the write-back, and returns the error. Asking
    /// is [free](self).
    #[doc(hidden)]
    pub fn fails_close(&mut self, file: FileId) -> bool {
        self.inodes().fails_close(file)
    }

    /// Tells a driver that injects errors how a program would see the errors of the next calls.
    /// Returns the value to restore after them. It is [free](self).
    #[doc(hidden)]
    pub fn replace_error_visibility(&mut self, visibility: ErrorVisibility) -> ErrorVisibility {
        self.inodes().replace_error_visibility(visibility)
    }

    /// The sequence number of the latest operation on this disk, counted from 1. Asking is
    /// [free](self): it takes no virtual time.
    #[must_use]
    #[doc(hidden)]
    pub fn last_call(&self) -> u64 {
        self.driver.last_effect().call
    }

    fn inodes(&mut self) -> &mut dyn InodeDriver {
        self.driver.inodes().expect("the disk of a simulated node has inodes")
    }
}

impl Machine<'_> {
    /// How often this node's power has failed, or its disk was wiped. If the number is the same as
    /// at the last start, then only the process has crashed, and the memory of the operating system
    /// has survived.
    #[must_use]
    #[doc(hidden)]
    pub fn power_failures(&self) -> u64 {
        self.disk.power_failures()
    }

    /// Whether a sync of this file would certainly have nothing to write.
    #[must_use]
    #[doc(hidden)]
    pub fn is_file_clean(&self, file: FileId) -> bool {
        self.disk.is_clean(file)
    }

    /// How often this node's disk was wiped, restored or damaged while the machine was off. Nothing
    /// that the operating system had to write before may be written afterwards.
    #[must_use]
    #[doc(hidden)]
    pub fn disk_alterations(&self) -> u64 {
        self.disk.alterations()
    }
}
