//! The calls of the C library that a [confined](crate::confined) node serves itself, in safe types.
//!
//! `overrides` converts the pointers of a call, and passes it to the node's [`Posix`]. Flags and
//! error numbers are those of Linux.

#[cfg(target_os = "linux")]
pub(crate) mod errors;

use std::ffi::OsString;
use std::io::{self, ErrorKind, Result, SeekFrom};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

pub use crate::overrides::has_stop_handler;
#[cfg(target_os = "linux")]
pub use crate::overrides::owned_descriptor;
pub use crate::overrides::threads::{Thread, is_pool_thread, on_run_thread, suspend};
pub use crate::real_files::{exists_on_real_disk, is_folder_of_test};
use crate::{Escape, in_turn, on_run};

/// A file descriptor.
pub type Fd = i32;

/// The descriptors of sockets and files, far above all real ones. They depend only on the run.
pub(crate) const DESCRIPTORS: Range<Fd> = 1 << 29..1 << 30;

/// The descriptors that a runtime opens for itself. A service never sees them, so each may be
/// unique in the whole program.
const RUNTIME_DESCRIPTORS: Range<Fd> = DESCRIPTORS.end..Fd::MAX;

/// A path on a node's disk.
#[derive(Clone, Copy)]
pub struct Location<'a> {
    /// The open directory at which a relative path starts; `None` for the working directory.
    pub directory: Option<Fd>,
    /// The path. With a directory, an empty one means that descriptor itself.
    pub path: &'a Path,
}

/// The result of stat(2).
pub struct Status {
    /// The number of the inode.
    pub inode: u64,
    /// The type and the permissions.
    pub mode: u32,
    /// The link count.
    pub links: u32,
    /// The length, in bytes.
    pub len: u64,
    /// The number of bytes that are not in holes.
    pub data_bytes: u64,
    /// The time of the last access, since 1970.
    pub accessed: Duration,
    /// The time of the last change of the content.
    pub modified: Duration,
    /// The time of the last change of the content or the attributes.
    pub changed: Duration,
    /// The time of its creation.
    pub created: Duration,
}

/// A time that utimensat(2) gives a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NewTime {
    /// The one that it has.
    Unchanged,
    /// The present.
    Now,
    /// This one, since 1970.
    At(Duration),
}

/// What renameat2(2) does if the new name is in use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IfExists {
    /// The other inode loses that name.
    Replace,
    /// `RENAME_NOREPLACE`.
    Fail,
    /// `RENAME_EXCHANGE`, which also needs the name to be in use.
    Exchange,
}

/// An entry of a directory.
pub struct Entry {
    /// Its name.
    pub name: OsString,
    /// The number of its inode.
    pub inode: u64,
    /// Whether it is a directory.
    pub is_directory: bool,
}

/// The result of recvmsg(2).
pub struct Received {
    /// The number of bytes that are now in the buffer.
    pub count: usize,
    /// The sender of a datagram.
    pub from: Option<SocketAddr>,
    /// The full length of a datagram, which may exceed the buffer.
    pub length: usize,
}

/// The sockets, files and blocking threads of the process that is running. Methods are named after
/// their calls, and have their errors.
#[expect(missing_docs, clippy::missing_errors_doc, reason = "each has a manual page")]
pub trait Posix {
    fn host_name(&self) -> String;
    /// Whether the process has ended, so that nothing which its code does counts.
    fn has_ended(&self) -> bool;
    /// Takes a line of the Antithesis SDK.
    fn report_assertion(&self, line: &[u8]);

    /// While the runtime is being built, a new descriptor for its epoll or its eventfd.
    fn open_for_runtime(&self) -> Option<Fd>;
    fn epoll_ctl(&self, fd: Fd, registration: Option<(u32, u64)>) -> Result<()>;
    /// Reports the events and the token of up to `count` descriptors. Returns whether the runtime
    /// has something to do.
    fn epoll_wait(&self, count: usize, report: &mut dyn FnMut(u32, u64)) -> bool;
    /// A write to the eventfd of a runtime.
    fn unpark(&self, fd: Fd);
    /// Takes descriptors with the events of interest, and returns the events of each.
    fn poll(&self, interests: &[(Fd, u32)], timeout: Option<Duration>) -> Result<Vec<u32>>;

    fn close(&self, fd: Fd);
    fn dup(&self, fd: Fd) -> Result<Fd>;
    fn status_flags(&self, fd: Fd) -> Result<i32>;
    fn set_nonblocking(&self, fd: Fd, is_nonblocking: bool) -> Result<()>;
    fn set_appending(&self, fd: Fd, appends: bool) -> Result<()>;
    fn read(&self, fd: Fd, buffer: &mut [MaybeUninit<u8>], offset: Option<u64>) -> Result<usize>;
    fn write(&self, fd: Fd, parts: &[&[u8]], offset: Option<u64>) -> Result<usize>;

    /// The error `WouldBlock` stands for `EAI_AGAIN`, and any other for `EAI_NONAME`.
    fn getaddrinfo(&self, name: &str) -> Result<Vec<IpAddr>>;
    fn socket(&self, domain: i32, style: i32) -> Result<Fd>;
    fn bind(&self, fd: Fd, address: SocketAddr) -> Result<()>;
    fn listen(&self, fd: Fd) -> Result<()>;
    fn accept(&self, fd: Fd, flags: i32) -> Result<(Fd, SocketAddr)>;
    fn connect(&self, fd: Fd, address: SocketAddr) -> Result<()>;
    fn getsockname(&self, fd: Fd) -> Result<SocketAddr>;
    fn getpeername(&self, fd: Fd) -> Result<SocketAddr>;
    fn getsockopt(&self, fd: Fd, level: i32, name: i32) -> Result<Vec<u8>>;
    fn setsockopt(&self, fd: Fd, level: i32, name: i32, value: &[u8]) -> Result<()>;
    fn shutdown(&self, fd: Fd, how: Shutdown) -> Result<()>;
    fn recv(&self, fd: Fd, buffer: &mut [MaybeUninit<u8>], flags: i32) -> Result<Received>;
    fn send(&self, fd: Fd, parts: &[&[u8]], flags: i32, to: Option<SocketAddr>) -> Result<usize>;

    fn open(&self, at: Location<'_>, flags: i32, mode: u32) -> Result<Fd>;
    fn stat(&self, at: Location<'_>) -> Result<Status>;
    fn realpath(&self, at: Location<'_>) -> Result<PathBuf>;
    fn chmod(&self, at: Location<'_>, mode: u32) -> Result<()>;
    /// Sets the times of the last access and of the last change of the content.
    fn set_times(&self, at: Location<'_>, times: [NewTime; 2]) -> Result<()>;
    fn mkdir(&self, at: Location<'_>, mode: u32) -> Result<()>;
    fn rmdir(&self, at: Location<'_>) -> Result<()>;
    fn unlink(&self, at: Location<'_>) -> Result<()>;
    fn rename(&self, from: Location<'_>, to: Location<'_>, if_exists: IfExists) -> Result<()>;
    fn link(&self, from: Location<'_>, to: Location<'_>) -> Result<()>;
    fn list(&self, fd: Fd) -> Result<Vec<Entry>>;
    fn seek(&self, fd: Fd, to: SeekFrom) -> Result<u64>;
    fn truncate(&self, fd: Fd, len: u64) -> Result<()>;
    fn sync(&self, fd: Fd, with_metadata: bool) -> Result<()>;
    fn flock(&self, fd: Fd, operation: i32) -> Result<()>;

    /// If the thread that is about to start is one of the runtime's pool, the code that it must run
    /// first.
    fn thread_prologue(&self) -> Option<Box<dyn FnOnce() + Send>>;
    /// Takes over that thread.
    fn adopt(&self, thread: Thread);
    /// Lets a thread of the pool wait for the futex at this address, or only for the time. Returns
    /// whether it was woken.
    fn wait(&self, futex: Option<usize>, timeout: Option<Duration>) -> bool;
    /// Whether a thread of the pool exists that could wake the runtime's thread.
    fn has_threads(&self) -> bool;
    /// Runs the threads of the pool while the runtime's thread waits for this futex. Returns
    /// whether one of them has woken it.
    fn block(&self, futex: usize) -> bool;
    /// Wakes up to `count` threads that wait for this futex, and returns their number.
    fn wake(&self, futex: usize, count: usize) -> usize;
}

/// A descriptor that no other socket or file of this run has.
#[must_use]
pub fn new_descriptor() -> Fd {
    let number = on_run(|run| run.descriptors.replace(run.descriptors.get().wrapping_add(1)));
    let number = number.expect("only the code of a run is served");
    DESCRIPTORS.start + (number % DESCRIPTORS.len() as u64) as Fd
}

/// A descriptor that no other runtime of this program has.
#[must_use]
pub fn new_runtime_descriptor() -> Fd {
    static COUNT: AtomicI32 = AtomicI32::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    RUNTIME_DESCRIPTORS.start + number.rem_euclid(RUNTIME_DESCRIPTORS.len() as Fd)
}

/// Fails the running node with this escape, and returns an error for its call.
#[must_use]
pub fn refuse(escape: Escape) -> io::Error {
    in_turn(|run| run.refuses(escape));
    ErrorKind::Unsupported.into()
}

/// Makes the run an error because of this escape, even if the run is discarded.
pub fn forbid(escape: Escape) {
    on_run(|run| run.forbid(escape));
}

/// Lets the clocks of a process that has ended or failed skip a wait, so that its code sees the
/// timeout.
pub fn skip_time(span: Duration) {
    in_turn(|run| {
        if !run.turns.is_acting() || run.refused.borrow().is_some() {
            run.advance_clocks(span);
        }
    });
}

/// An error of this kind. On Linux it has the number and the message of the real one.
#[must_use]
pub fn os_error(kind: ErrorKind) -> io::Error {
    #[cfg(target_os = "linux")]
    return io::Error::from_raw_os_error(errors::number_of(&kind.into()));
    #[cfg(not(target_os = "linux"))]
    kind.into()
}
