//! The system calls that change files. The kernel executes a change, and the [`Folder`](crate::folder::Folder) records it.

use std::fs::{File, Metadata};
use std::io::{Seek, SeekFrom};
use std::path::Path;
use std::rc::Rc;

use elara_base::node::context::Machine;
use elara_base::primitives::digest::Digest;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;

use crate::arch::{Syscall, sys};
use crate::calls::Next;
use crate::folder::{Change, FileNumber};
use crate::guest::{Guest, ThreadId};
use crate::memory::Memory;
use crate::process::Process;
use crate::start::WRITE_FLAGS;

/// The program stops at these calls unless they write to a standard stream. If such a stream is a file, the folder watches it.
pub(crate) const STREAM_WRITES: [i64; 2] = [sys::SYS_write, sys::SYS_writev];

/// The calls at which the program always stops.
pub(crate) const FILE_CALLS: [i64; 29] = [
    sys::SYS_open,
    sys::SYS_creat,
    sys::SYS_pwrite64,
    sys::SYS_pwritev,
    sys::SYS_pwritev2,
    sys::SYS_truncate,
    sys::SYS_ftruncate,
    sys::SYS_fallocate,
    sys::SYS_sendfile,
    sys::SYS_copy_file_range,
    sys::SYS_splice,
    sys::SYS_dup,
    sys::SYS_dup2,
    sys::SYS_dup3,
    sys::SYS_mknod,
    sys::SYS_mknodat,
    sys::SYS_mkdir,
    sys::SYS_mkdirat,
    sys::SYS_rename,
    sys::SYS_renameat,
    sys::SYS_renameat2,
    sys::SYS_rmdir,
    sys::SYS_unlink,
    sys::SYS_unlinkat,
    sys::SYS_link,
    sys::SYS_linkat,
    sys::SYS_symlink,
    sys::SYS_symlinkat,
    sys::SYS_getdents64,
];

pub(crate) fn is_file_call(call: i64) -> bool {
    FILE_CALLS.contains(&call)
        || STREAM_WRITES.contains(&call)
        || [sys::SYS_openat, sys::SYS_mmap].contains(&call)
}

impl Guest {
    pub fn file_call(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [first, second, third, fourth, fifth, _] = call.args;
        let path = |name| process.path(libc::AT_FDCWD as u64, name);
        let path_at = || process.path(first, second);
        match call.number {
            sys::SYS_open => return self.open(thread_id, call, &path(first), second as i32),
            sys::SYS_openat => return self.open(thread_id, call, &path_at(), third as i32),
            sys::SYS_creat => return self.open(thread_id, call, &path(first), libc::O_TRUNC),
            sys::SYS_mkdir => self.create_directory(thread_id, &path(first))?,
            sys::SYS_mkdirat => self.create_directory(thread_id, &path_at())?,
            sys::SYS_unlink | sys::SYS_rmdir => self.unlink(thread_id, &path(first))?,
            sys::SYS_unlinkat => self.unlink(thread_id, &path_at())?,
            sys::SYS_rename => self.rename(thread_id, &path(first), &path(second))?,
            sys::SYS_renameat2 if fifth as u32 & !libc::RENAME_NOREPLACE != 0 => {
                return self.refuse(
                    thread_id,
                    call,
                    libc::EINVAL,
                    "`renameat2` with these flags: use `rename`",
                );
            }
            sys::SYS_renameat | sys::SYS_renameat2 => {
                self.rename(thread_id, &path_at(), &process.path(third, fourth))?;
            }
            sys::SYS_link | sys::SYS_linkat | sys::SYS_symlink | sys::SYS_symlinkat => {
                return self.refuse(
                    thread_id,
                    call,
                    libc::EPERM,
                    "`link` or `symlink`: use `rename`",
                );
            }
            sys::SYS_truncate => self.truncate(thread_id, &path(first), second)?,
            sys::SYS_ftruncate => self.truncate(thread_id, &process.link_to(first), second)?,
            sys::SYS_fallocate | sys::SYS_sendfile => {
                self.execute_and_compare(thread_id, &process.link_to(first))?;
            }
            sys::SYS_copy_file_range => {
                self.execute_and_compare(thread_id, &process.link_to(third))?;
            }
            sys::SYS_splice if self.open_file(&process, third).is_some() => {
                return self.refuse(
                    thread_id,
                    call,
                    libc::EINVAL,
                    "`splice` to a file: use `write`",
                );
            }
            sys::SYS_mknod | sys::SYS_mknodat => {
                let mode = if call.number == sys::SYS_mknod { second } else { third };
                if mode as u32 & libc::S_IFMT != libc::S_IFIFO {
                    return self.refuse(thread_id, call, libc::EPERM, "`mknod`: use `open`");
                }
            }
            sys::SYS_splice => {}
            sys::SYS_dup | sys::SYS_dup2 | sys::SYS_dup3 => {
                let descriptor = self.execute(thread_id)?;
                self.watch_standard_stream(&process, descriptor);
            }
            sys::SYS_mmap => {
                // `mprotect` can make the memory writable later.
                if process.flags(fifth).contains(OFlag::O_RDWR) {
                    self.watch(&process.link_to(fifth));
                }
            }
            sys::SYS_getdents64 => self.list(thread_id, call, machine)?,
            _ => return self.write_file(thread_id, call, machine),
        }
        Ok(Next::Continue)
    }

    pub fn file_at(&self, path: &Path) -> Option<FileNumber> {
        self.folder.find(&path.metadata().ok()?)
    }

    /// The name and the metadata of a file or a directory on elara's disk. Pipes and sockets are not on it.
    pub fn entry_at(&self, path: &Path) -> Option<(String, Metadata)> {
        let real = path.symlink_metadata().ok();
        let real = real.filter(|real| real.is_dir() || self.folder.find(real).is_some())?;
        Some((self.folder.name_of(path)?, real))
    }

    fn open(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        path: &Path,
        flags: i32,
    ) -> nix::Result<Next> {
        if flags as u32 & WRITE_FLAGS == 0 {
            return Ok(Next::Continue);
        }
        if !self.folder.allows(path) {
            return self.finish(thread_id, call, -i64::from(libc::EACCES));
        }
        if path.to_string_lossy().contains(char::REPLACEMENT_CHARACTER) {
            return self.refuse(thread_id, call, libc::EILSEQ, "`open`: use file names in UTF-8");
        }
        let existing = self.file_at(path);
        if existing.is_none() && path.exists() {
            // A device or a pipe, which may block.
            return Ok(Next::Continue);
        }
        let descriptor @ 0.. = self.execute(thread_id)? else { return Ok(Next::Continue) };
        let process = Rc::clone(&self.threads[&thread_id].process);
        if let Some(file) = existing {
            if flags & libc::O_TRUNC != 0 {
                self.folder.record(Change::SetLength(file, 0));
            }
        } else if let (Ok(real), Some(name)) = (path.metadata(), self.folder.name_of(path)) {
            let file = self.folder.add(&real);
            self.folder.record(Change::Create(file, name));
        }
        self.watch_standard_stream(&process, descriptor);
        Ok(Next::Continue)
    }

    fn create_directory(&mut self, thread_id: ThreadId, path: &Path) -> nix::Result<()> {
        if let Some(name) = self.folder.name_of(path)
            && self.execute(thread_id)? == 0
        {
            self.folder.record(Change::CreateDirectory(name));
        }
        Ok(())
    }

    fn unlink(&mut self, thread_id: ThreadId, path: &Path) -> nix::Result<()> {
        if let Some((name, real)) = self.entry_at(path)
            && self.execute(thread_id)? == 0
        {
            self.folder.forget(&real);
            self.folder.record(Change::Remove(name));
        }
        Ok(())
    }

    fn rename(&mut self, thread_id: ThreadId, from: &Path, to: &Path) -> nix::Result<()> {
        let Some((from, _)) = self.entry_at(from) else { return self.unlink(thread_id, to) };
        let replaced = to.symlink_metadata();
        if let Some(to) = self.folder.name_of(to)
            && to != from
            && self.execute(thread_id)? == 0
        {
            if let Ok(replaced) = replaced {
                self.folder.forget(&replaced);
            }
            self.folder.record(Change::Rename { from, to });
        }
        Ok(())
    }

    fn truncate(&mut self, thread_id: ThreadId, path: &Path, length: u64) -> nix::Result<()> {
        if let Some(file) = self.file_at(path)
            && self.execute(thread_id)? == 0
        {
            self.folder.record(Change::SetLength(file, length));
        }
        Ok(())
    }

    /// Returns the file if the folder has not watched it before.
    fn watch(&mut self, path: &Path) -> Option<FileNumber> {
        self.file_at(path).filter(|&file| self.folder.watch(file, path))
    }

    fn watch_standard_stream(&mut self, process: &Process, descriptor: i64) {
        if (0..=i64::from(libc::STDERR_FILENO)).contains(&descriptor) {
            let path = process.link_to(descriptor as u64);
            self.watch(&path);
            if process.flags(descriptor as u64).contains(OFlag::O_DSYNC) {
                let file = self.file_at(&path);
                self.folder.synchronous.extend(file);
            }
        }
    }

    /// Executes a call whose arguments do not show the new content of the file.
    fn execute_and_compare(&mut self, thread_id: ThreadId, path: &Path) -> nix::Result<()> {
        if let Some(file) = self.watch(path) {
            self.execute(thread_id)?;
            self.folder.unwatch(file);
        }
        Ok(())
    }

    /// Lists a directory in an order that the seed decides. The real order depends on the machine's file system.
    fn list(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        machine: &mut Machine<'_>,
    ) -> nix::Result<()> {
        /// The offsets of two fields in `linux_dirent64`.
        const LENGTH_AT: usize = 16;
        const NAME_AT: usize = 19;
        let process = Rc::clone(&self.threads[&thread_id].process);
        if !process.name_of(call.args[0]).starts_with(&self.folder.path) {
            return Ok(());
        }
        let bytes = process.content(call.args[1], self.execute(thread_id)?.max(0) as usize);
        let (mut entries, mut rest) = (Vec::new(), &bytes[..]);
        while let Some(&[low, high]) = rest.get(LENGTH_AT..LENGTH_AT + 2) {
            let (entry, later) = rest.split_at(usize::from(u16::from_le_bytes([low, high])));
            entries.push(entry);
            rest = later;
        }
        let salt = machine.random().word();
        entries
            .sort_by_key(|it| Digest::of(&(salt, it[NAME_AT..].split(|&byte| byte == 0).next())));
        process.write(call.args[1], &entries.concat());
        Ok(())
    }

    /// The file behind a descriptor, and a copy of the descriptor.
    pub fn open_file(&self, process: &Process, descriptor: u64) -> Option<(FileNumber, File)> {
        let copy = File::from(process.descriptor(descriptor as i32)?);
        Some((self.folder.find(&copy.metadata().ok()?)?, copy))
    }

    fn write_file(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [descriptor, data, count, position, ..] = call.args;
        let Some((file, mut copy)) = self.open_file(&process, descriptor) else {
            return Ok(Next::Continue);
        };
        if let Err(error) = self.folder.save(machine) {
            return Ok(self.fail(thread_id, call, error));
        }
        let length_before = copy.metadata().map_err(|_| nix::Error::EBADF)?.len();
        let mut written @ 1.. = self.execute(thread_id)? else { return Ok(Next::Continue) };
        let kind = call.number;
        let mut bytes = match kind {
            sys::SYS_write | sys::SYS_pwrite64 => process.content(data, written as usize),
            _ => process.read_vectored(data, count),
        };
        bytes.truncate(written as usize);
        let open_flags = fcntl(&copy, FcntlArg::F_GETFL)?;
        let call_flags = if kind == sys::SYS_pwritev2 { call.args[5] as i32 } else { 0 };
        let has_position = !STREAM_WRITES.contains(&kind) && position != u64::MAX;
        let offset = if open_flags & libc::O_APPEND != 0 || call_flags & libc::RWF_APPEND != 0 {
            length_before
        } else if has_position {
            position
        } else {
            copy.stream_position().map_err(|_| nix::Error::EBADF)? - written as u64
        };
        let saved = self.folder.write(machine, file, offset, &bytes);
        self.clock.update(machine);
        if let Err((error, length)) = saved {
            // The real file must not be longer than the simulated one. If that has grown, this is a short write.
            let end = if length > length_before { length } else { offset };
            let position = if has_position { SeekFrom::Current(0) } else { SeekFrom::Start(end) };
            copy.set_len(length)
                .and_then(|()| copy.seek(position))
                .map_err(|_| nix::Error::EBADF)?;
            if end <= offset {
                return Ok(self.fail(thread_id, call, error));
            }
            written = (end - offset) as i64;
            self.disk_errors.on_error(self.clock.now(), error);
            self.finish(thread_id, call, written)?;
        }
        if open_flags & libc::O_DSYNC != 0 || call_flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0 {
            return Ok(self.sync_file(thread_id, call, (file, written), machine));
        }
        Ok(Next::Continue)
    }
}
