//! The memory and the file descriptors of a traced process.

use std::cell::Cell;
use std::io::{IoSlice, IoSliceMut};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// The maximum number of bytes that one system call reads or writes. A program may ask for more, such as -1 bytes.
const TRANSFER_MAX: usize = 0x7fff_f000;
/// The maximum number of buffers in one system call.
const PARTS_MAX: u64 = libc::UIO_MAXIOV as u64;

#[derive(Debug)]
pub(crate) struct Process {
    pub id: Pid,
    pub parent: Pid,
    /// The address of its clock page; 0 if it has none.
    pub clock_page: Cell<u64>,
    handle: OwnedFd,
}

impl Process {
    /// The process with this id; `None` if it has ended.
    pub fn of(id: Pid, parent: Pid, clock_page: u64) -> Option<Self> {
        let number = rustix::process::Pid::from_raw(id.as_raw())?;
        Some(Self {
            id,
            parent,
            clock_page: Cell::new(clock_page),
            handle: pidfd_open(number, PidfdFlags::empty()).ok()?,
        })
    }

    /// Duplicates one of its descriptors into this process.
    pub fn descriptor(&self, number: i32) -> Option<OwnedFd> {
        pidfd_getfd(&self.handle, number, PidfdGetfdFlags::empty()).ok()
    }

    /// The symbolic link to an open file.
    pub fn link_to(&self, descriptor: u64) -> PathBuf {
        format!("/proc/{}/fd/{}", self.id, descriptor as i32).into()
    }

    /// The path of an open file.
    pub fn name_of(&self, descriptor: u64) -> PathBuf {
        self.link_to(descriptor).read_link().unwrap_or_default()
    }

    /// The flags with which a descriptor was opened; none if it is not open.
    pub fn flags(&self, descriptor: u64) -> OFlag {
        let flags =
            self.descriptor(descriptor as i32).and_then(|copy| fcntl(copy, FcntlArg::F_GETFL).ok());
        OFlag::from_bits_retain(flags.unwrap_or(0))
    }

    pub fn is_non_blocking(&self, descriptor: u64) -> bool {
        self.flags(descriptor).contains(OFlag::O_NONBLOCK)
    }

    /// The absolute path of a file name in a system call, relative to a directory.
    pub fn path(&self, directory: u64, name: u64) -> PathBuf {
        let is_current = directory as i32 == libc::AT_FDCWD;
        let current = || std::fs::read_link(format!("/proc/{}/cwd", self.id)).unwrap_or_default();
        let directory = if is_current { current() } else { self.name_of(directory) };
        directory.join(self.text(name))
    }

    /// Reads bytes at an address; zeros if the memory is not mapped.
    pub fn bytes<const COUNT: usize>(&self, at: u64) -> [u8; COUNT] {
        let mut bytes = [0; COUNT];
        let from = [RemoteIoVec { base: at as usize, len: COUNT }];
        // If this fails, the system call that contains the address fails too.
        let _ = process_vm_readv(self.id, &mut [IoSliceMut::new(&mut bytes)], &from);
        bytes
    }

    /// Reads `length` bytes at an address, or fewer if the memory is not mapped.
    pub fn content(&self, at: u64, length: usize) -> Vec<u8> {
        let length = length.min(TRANSFER_MAX);
        let mut bytes = vec![0; length];
        let from = [RemoteIoVec { base: at as usize, len: length }];
        let read = process_vm_readv(self.id, &mut [IoSliceMut::new(&mut bytes)], &from);
        bytes.truncate(read.unwrap_or(0));
        bytes
    }

    /// Writes to its memory. Does nothing if the memory is not mapped.
    pub fn write(&self, at: u64, bytes: &[u8]) {
        if at != 0 && !bytes.is_empty() {
            let to = [RemoteIoVec { base: at as usize, len: bytes.len() }];
            let _ = process_vm_writev(self.id, &[IoSlice::new(bytes)], &to);
        }
    }

    pub fn long(&self, at: u64) -> u64 {
        u64::from_le_bytes(self.bytes(at))
    }

    pub fn word(&self, at: u64) -> u32 {
        u32::from_le_bytes(self.bytes(at))
    }

    /// Reads a `timespec`, in nanoseconds.
    pub fn nanos(&self, at: u64) -> u64 {
        self.long(at).saturating_mul(1_000_000_000).saturating_add(self.long(at + 8))
    }

    /// Reads a `timeval`, in nanoseconds.
    pub fn timeval(&self, at: u64) -> u64 {
        let micros = self.long(at).saturating_mul(1_000_000).saturating_add(self.long(at + 8));
        micros.saturating_mul(1_000)
    }

    /// Reads the buffers of an array of `iovec`.
    pub fn read_vectored(&self, at: u64, count: u64) -> Vec<u8> {
        let parts = (0..count.min(PARTS_MAX)).map(|index| at + 16 * index);
        parts.flat_map(|at| self.content(self.long(at), self.long(at + 8) as usize)).collect()
    }

    /// Reads a path that ends with a zero.
    pub fn text(&self, at: u64) -> String {
        let bytes = self.content(at, libc::PATH_MAX as usize);
        let text = bytes.split(|&byte| byte == 0).next().unwrap_or_default();
        String::from_utf8_lossy(text).into_owned()
    }
}
