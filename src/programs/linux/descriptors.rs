//! Descriptors, and the objects behind them.
//!
//! As in POSIX, a descriptor refers to an open file [`Description`], which `dup` and `fork` share.
//! The description has the flags, and a [`File`]: a regular file, a pipe, a socket and so on.
//! Dropping the last reference closes it.

use std::any::Any;
use std::cell::Cell;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use nix::libc;

use crate::arguments::Fd;
use crate::buffers::Buffers;
use crate::call::Call;
use crate::errno::{EBADF, EINVAL, EMFILE, ENOTTY, ESPIPE, Result};
use crate::identity::{GROUP, USER};
use crate::memory::Pointer;
use crate::processes::Pid;
use crate::wait_queue::WaitQueue;

/// A set of the events of poll(2), such as `POLLIN`. Those of `epoll` have the same values.
pub(crate) type Events = i16;

pub(crate) const READABLE: Events = libc::POLLIN | libc::POLLRDNORM;
pub(crate) const WRITABLE: Events = libc::POLLOUT | libc::POLLWRNORM;

/// An object that a descriptor can refer to. The defaults are those of an object without the
/// operation.
pub(crate) trait File: Any + Debug {
    /// The target of its link in `/proc/self/fd`, such as `pipe:[7]`.
    fn name(&self, call: &Call<'_>) -> Vec<u8>;

    /// The result of `fstat`.
    fn status(&self, _call: &mut Call<'_>) -> Result<Status> {
        Ok(Status::anonymous(0o600, 1))
    }

    /// Reads, and returns the number of bytes. The caller has checked the access mode.
    fn read(&self, _call: &mut Call<'_>, _transfer: &Transfer<'_>) -> Result<usize> {
        Err(EINVAL)
    }

    /// Writes, and returns the number of bytes, including those of [earlier
    /// attempts](crate::call::Progress::transferred).
    fn write(&self, _call: &mut Call<'_>, _transfer: &Transfer<'_>) -> Result<usize> {
        Err(EINVAL)
    }

    /// Whether it has a position. If not, [`Transfer::offset`] is always `None`.
    fn is_seekable(&self) -> bool {
        false
    }

    fn seek(&self, _call: &mut Call<'_>, _offset: i64, _whence: i32) -> Result<u64> {
        Err(ESPIPE)
    }

    /// Handles a request that is not common to all descriptors, such as `FIONREAD`.
    fn ioctl(&self, _call: &mut Call<'_>, _request: u32, _argument: Pointer) -> Result<i64> {
        Err(ENOTTY)
    }

    /// The events that hold now.
    fn events(&self, _call: &Call<'_>) -> Events {
        READABLE | WRITABLE
    }

    /// The queues that are woken when there may be new events. They stay the same as long as the
    /// file is open. `None` if it is always ready, as a regular file is.
    fn queues(&self) -> Option<Queues> {
        None
    }

    /// A process has closed one of its descriptors for this file, not necessarily the last.
    fn on_close(&self, _process: Pid) {}
}

/// The queues of a file. An error or a hang-up wakes both.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queues {
    pub readable: WaitQueue,
    pub writable: WaitQueue,
}

impl Queues {
    pub fn wake_both(&self) {
        self.readable.wake();
        self.writable.wake();
    }
}

/// A read or a write.
#[derive(Debug)]
pub(crate) struct Transfer<'a> {
    pub buffers: &'a Buffers,
    /// The offset of `pread` or `pwrite`. Without it, the transfer uses and moves the file's
    /// position.
    pub offset: Option<u64>,
    /// The flags of the description, such as `O_APPEND`, and those that the call adds.
    pub flags: i32,
}

impl Transfer<'_> {
    pub const fn is_non_blocking(&self) -> bool {
        self.flags & libc::O_NONBLOCK != 0
    }
}

/// The fields of `struct stat`. Times count from 1970.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Status {
    pub device: u64,
    pub inode: u64,
    /// The type and the permissions.
    pub mode: u32,
    pub links: u32,
    pub user: u32,
    pub group: u32,
    /// The number of the device that a special file stands for.
    pub special_device: u64,
    pub size: u64,
    /// In units of 512 bytes.
    pub blocks: u64,
    pub accessed: Duration,
    pub modified: Duration,
    pub changed: Duration,
    /// Only `statx` has it, and only for the inodes of the tree.
    pub created: Option<Duration>,
}

impl Status {
    /// That of an object without a name. Its number comes from
    /// [`Kernel::new_inode`](crate::kernel::Kernel::new_inode).
    pub fn anonymous(mode: u32, inode: u64) -> Self {
        Self { device: 15, inode, mode, links: 1, user: USER, group: GROUP, ..Self::default() }
    }
}

/// An open file description.
#[derive(Debug)]
pub(crate) struct Description {
    pub file: Box<dyn File>,
    /// The access mode and the status flags, as `F_GETFL` returns them.
    pub flags: Cell<i32>,
    /// The argument of `F_SETOWN`.
    pub owner: Cell<Pid>,
}

impl Description {
    /// `flags` are those of `open`. Those that only concern the opening are dropped.
    pub fn new(file: impl File, flags: i32) -> Rc<Self> {
        let creation_flags =
            libc::O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_NOCTTY | libc::O_TRUNC;
        Rc::new(Self {
            file: Box::new(file),
            flags: Cell::new(flags & !creation_flags),
            owner: Cell::new(0),
        })
    }

    /// Its file, if that has this type.
    pub fn downcast<T: File>(&self) -> Option<&T> {
        (&*self.file as &dyn Any).downcast_ref()
    }

    pub fn is_non_blocking(&self) -> bool {
        self.flags.get() & libc::O_NONBLOCK != 0
    }

    /// Whether it was opened with `O_PATH`, and so only names a file.
    pub fn is_path_only(&self) -> bool {
        self.flags.get() & libc::O_PATH != 0
    }

    pub fn may_read(&self) -> bool {
        matches!(self.flags.get() & (libc::O_ACCMODE | libc::O_PATH), libc::O_RDONLY | libc::O_RDWR)
    }

    pub fn may_write(&self) -> bool {
        matches!(self.flags.get() & (libc::O_ACCMODE | libc::O_PATH), libc::O_WRONLY | libc::O_RDWR)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Descriptor {
    pub description: Rc<Description>,
    pub on_exec: OnExec,
}

/// The effect of `execve` on a descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnExec {
    Keep,
    /// `FD_CLOEXEC`.
    Close,
}

impl OnExec {
    /// `Close` if `flags` have this bit, such as `O_CLOEXEC`.
    pub const fn of(flags: i32, bit: i32) -> Self {
        if flags & bit == 0 { Self::Keep } else { Self::Close }
    }
}

/// The descriptors of a process.
#[derive(Debug)]
pub(crate) struct Descriptors {
    owner: Pid,
    slots: Vec<Option<Descriptor>>,
}

impl Descriptors {
    pub const fn new(owner: Pid) -> Self {
        Self { owner, slots: Vec::new() }
    }

    /// The copy that a child gets.
    pub fn fork(&self, child: Pid) -> Self {
        assert!(child != self.owner, "a child has its own id");
        Self { owner: child, slots: self.slots.clone() }
    }

    pub fn get(&self, fd: Fd) -> Result<&Rc<Description>> {
        let descriptor = self.slots.get(fd.0 as usize).and_then(Option::as_ref);
        descriptor.map(|descriptor| &descriptor.description).ok_or(EBADF)
    }

    pub fn descriptor_mut(&mut self, fd: Fd) -> Result<&mut Descriptor> {
        self.slots.get_mut(fd.0 as usize).and_then(Option::as_mut).ok_or(EBADF)
    }

    /// The open descriptors, in order.
    pub fn iter(&self) -> impl Iterator<Item = (Fd, &Descriptor)> {
        (0..).map(Fd).zip(&self.slots).filter_map(|(fd, slot)| Some((fd, slot.as_ref()?)))
    }

    /// The lowest free descriptor from `first` on. `EMFILE` if it is not below `limit`.
    pub fn lowest_free(&self, first: usize, limit: usize) -> Result<Fd> {
        let is_free = |number: &usize| self.slots.get(*number).is_none_or(Option::is_none);
        (first..limit).find(is_free).map(|number| Fd(number as i32)).ok_or(EMFILE)
    }

    /// The descriptor must be free, and below the limit of the process.
    pub fn insert(&mut self, fd: Fd, description: Rc<Description>, on_exec: OnExec) {
        assert!(fd.0 >= 0, "the caller has checked the descriptor");
        assert!(self.get(fd).is_err(), "the caller has closed the descriptor");

        let index = fd.0 as usize;
        self.slots.resize(self.slots.len().max(index + 1), None);
        self.slots[index] = Some(Descriptor { description, on_exec });
    }

    pub fn close(&mut self, fd: Fd) -> Result {
        let descriptor = self.slots.get_mut(fd.0 as usize).and_then(Option::take).ok_or(EBADF)?;
        descriptor.description.file.on_close(self.owner);
        Ok(())
    }

    /// Closes the descriptors for which the condition holds, in order.
    pub fn close_where(&mut self, condition: impl Fn(Fd, &Descriptor) -> bool) {
        let to_close: Vec<Fd> = self
            .iter()
            .filter(|(fd, descriptor)| condition(*fd, descriptor))
            .map(|(fd, _)| fd)
            .collect();
        for fd in to_close {
            self.close(fd).expect("it is open");
        }
    }
}
