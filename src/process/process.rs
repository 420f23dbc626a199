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

use crate::memory::Memory;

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
}

impl Memory for Process {
    fn read(&self, at: u64, buffer: &mut [u8]) -> usize {
        let from = [RemoteIoVec { base: at as usize, len: buffer.len() }];
        process_vm_readv(self.id, &mut [IoSliceMut::new(buffer)], &from).unwrap_or(0)
    }

    fn write(&self, at: u64, bytes: &[u8]) {
        if at != 0 && !bytes.is_empty() {
            let to = [RemoteIoVec { base: at as usize, len: bytes.len() }];
            let _ = process_vm_writev(self.id, &[IoSlice::new(bytes)], &to);
        }
    }
}
