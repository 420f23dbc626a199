//! The emulation of system calls about files. Those that work with names continue in `path_calls`.

use std::io::{Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;

use elara::node::context::Machine;
use elara::node::disk::DiskError;
use elara::process::memory::Memory;
use libc::{EBADF, EINVAL, ENOENT, ENOTDIR, O_ACCMODE};

use super::calls::sleep_until;
use super::descriptors::{Object, OpenKey};
use super::files::{DiskEntry, Inode, OpenFile, error_number, name_on_disk};
use super::process::{Awaited, Blocked, CallResult, GreenThread, NoResult, VirtualProcess};
use super::switch::Call;

/// The directory argument that means the working directory.
const HERE: u64 = libc::AT_FDCWD as u64;

impl VirtualProcess {
    /// Emulates a call that is not about the time, sockets or other descriptors.
    pub(super) fn file_call(
        &mut self,
        thread: &mut GreenThread,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let [first, second, third, fourth, fifth, _] = thread.call.args;
        match thread.call.number {
            libc::SYS_open => self.open(self.path(HERE, first)?, second as i32, machine),
            libc::SYS_openat => self.open(self.path(first, second)?, third as i32, machine),
            libc::SYS_fsync | libc::SYS_fdatasync => match &self.descriptors.find(first)?.object {
                Object::File(file) => Err(sync(&file.inode, 0, machine)),
                Object::Directory(directory) => {
                    match name_on_disk(&directory.path).map(str::to_owned) {
                        Some(name) => self.sync_node(thread, Some(&name), machine),
                        None => Ok(0),
                    }
                }
                _ => Err(EINVAL.into()),
            },
            libc::SYS_sync | libc::SYS_syncfs => self.sync_node(thread, None, machine),
            libc::SYS_lseek => self.seek(&thread.call),
            libc::SYS_ftruncate => self.resize(first, |_| second, machine),
            libc::SYS_fallocate if second as i32 == 0 => {
                self.resize(first, |length| length.max(third.saturating_add(fourth)), machine)
            }
            libc::SYS_flock => self.lock(thread),
            libc::SYS_fstat => Ok(self.status_of(first)?.write_to(&self.memory, second)),
            libc::SYS_newfstatat
                if fourth as i32 & libc::AT_EMPTY_PATH != 0 && self.memory.bytes(second) == [0] =>
            {
                Ok(self.status_of(first)?.write_to(&self.memory, third))
            }
            libc::SYS_newfstatat => {
                Ok(self.status(&self.path(first, second)?)?.write_to(&self.memory, third))
            }
            libc::SYS_stat | libc::SYS_lstat => {
                Ok(self.status(&self.path(HERE, first)?)?.write_to(&self.memory, second))
            }
            libc::SYS_access | libc::SYS_chmod => {
                Ok(self.status(&self.path(HERE, first)?).map(|_| 0)?)
            }
            libc::SYS_faccessat | libc::SYS_faccessat2 | libc::SYS_fchmodat => {
                Ok(self.status(&self.path(first, second)?).map(|_| 0)?)
            }
            // The disk has no permissions and no times. `sync_file_range` guarantees nothing.
            libc::SYS_fchmod
            | libc::SYS_fchown
            | libc::SYS_utimensat
            | libc::SYS_fadvise64
            | libc::SYS_sync_file_range => Ok(0),
            libc::SYS_readlink => self.read_link(&self.path(HERE, first)?, second, third),
            libc::SYS_readlinkat => self.read_link(&self.path(first, second)?, third, fourth),
            libc::SYS_getcwd => {
                let path = [self.files.working_directory.as_os_str().as_bytes(), b"\0"].concat();
                self.memory.write(
                    first,
                    Some(&path).filter(|it| it.len() as u64 <= second).ok_or(libc::ERANGE)?,
                );
                Ok(path.len() as i64)
            }
            libc::SYS_chdir => {
                let path = self.path(HERE, first)?;
                if self.status(&path)?.mode & libc::S_IFMT != libc::S_IFDIR {
                    return Err(ENOTDIR.into());
                }
                self.files.working_directory = path;
                Ok(0)
            }
            libc::SYS_getdents64 => self.list(&thread.call, machine),
            libc::SYS_mkdir => self.create_directory(&self.path(HERE, first)?, machine),
            libc::SYS_mkdirat => self.create_directory(&self.path(first, second)?, machine),
            libc::SYS_unlink => self.remove(&self.path(HERE, first)?, false, machine),
            libc::SYS_rmdir => self.remove(&self.path(HERE, first)?, true, machine),
            libc::SYS_unlinkat => self.remove(
                &self.path(first, second)?,
                third as i32 & libc::AT_REMOVEDIR != 0,
                machine,
            ),
            libc::SYS_rename => {
                self.rename([self.path(HERE, first)?, self.path(HERE, second)?], 0, machine)
            }
            number @ (libc::SYS_renameat | libc::SYS_renameat2) => {
                let flags = if number == libc::SYS_renameat2 { fifth as u32 } else { 0 };
                self.rename([self.path(first, second)?, self.path(third, fourth)?], flags, machine)
            }
            libc::SYS_link | libc::SYS_linkat | libc::SYS_symlink | libc::SYS_symlinkat => {
                self.refused_call = Some("`link` or `symlink`: use `rename`");
                Err(libc::EPERM.into())
            }
            _ => self.process_call(thread, machine),
        }
    }

    /// Converts an error of the disk to the end of a call. A fault takes some time.
    pub(super) fn fail(&mut self, error: DiskError) -> NoResult {
        match error {
            DiskError::NotFound => ENOENT.into(),
            DiskError::Exists => libc::EEXIST.into(),
            DiskError::WrongKind => ENOTDIR.into(),
            fault => {
                let (until, error) = self.disk_errors.on_error(self.clock.now(), fault);
                sleep_until(until, -i64::from(error))
            }
        }
    }

    /// Writes the buffer to a file. Without an offset, it writes at the file's position and moves it.
    pub(super) fn write_file(
        &mut self,
        key: OpenKey,
        offset: Option<u64>,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let flags = self.descriptors[key].flags;
        let Object::File(file) = &mut self.descriptors[key].object else {
            return Err(EBADF.into());
        };
        if self.buffer.is_empty() {
            return Ok(0);
        }
        let at = if flags & libc::O_APPEND != 0 {
            file.inode.length.get()
        } else {
            offset.unwrap_or(file.position)
        };
        let written = file.inode.write(machine, at, &self.buffer);
        self.clock.update(machine);
        let written = match written {
            Ok(()) => self.buffer.len() as u64,
            Err((error, 0)) => return Err(self.fail(error)),
            // A short write, after which a program may exit as after an error.
            Err((error, written)) => {
                self.disk_errors.on_error(self.clock.now(), error);
                written
            }
        };
        if offset.is_none() {
            file.position = at + written;
        }
        if flags & libc::O_DSYNC == 0 {
            Ok(written as i64)
        } else {
            Err(sync(&file.inode, written as i64, machine))
        }
    }

    /// Syncs a directory, or the whole disk. This blocks the node, so its earlier output is sent first.
    fn sync_node(
        &mut self,
        thread: &GreenThread,
        only: Option<&str>,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        if !thread.has_waited {
            return Err(NoResult::Blocks(Blocked::on(Awaited::AllBlocked)));
        }
        let mut entries =
            self.files.entries().filter(|(name, _)| only.is_none_or(|only| only == *name));
        let synced = entries.try_for_each(|(name, entry)| match entry {
            DiskEntry::File(inode) => machine.disk().sync(inode.handle),
            DiskEntry::Directory => machine.disk().sync_directory(name),
        });
        drop(entries);
        synced.map(|()| 0).map_err(|error| self.fail(error))
    }

    fn seek(&mut self, call: &Call) -> CallResult {
        let (distance, whence) = (call.args[1] as i64, call.args[2] as i32);
        let to = |position: u64, length: u64| {
            let from = [0, position, length].get(whence as usize).copied().ok_or(EINVAL)?;
            from.checked_add_signed(distance).ok_or(EINVAL)
        };
        let position = match &mut self.descriptors.find(call.args[0])?.object {
            Object::File(file) => {
                file.position = to(file.position, file.inode.length.get())?;
                file.position
            }
            Object::RealFile(file) => {
                let length = file.metadata().map_err(error_number)?.len();
                let position = to(file.stream_position().map_err(error_number)?, length)?;
                file.seek(SeekFrom::Start(position)).map_err(error_number)?
            }
            Object::Directory(directory) if distance == 0 && whence == libc::SEEK_SET => {
                directory.unread = None;
                0
            }
            _ => return Err(libc::ESPIPE.into()),
        };
        Ok(position as i64)
    }

    /// Changes the length of a file to `length(old length)`.
    fn resize(
        &mut self,
        descriptor: u64,
        length: impl Fn(u64) -> u64,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let open = self.descriptors.find(descriptor)?;
        let (Object::File(file), 1..) = (&open.object, open.flags & O_ACCMODE) else {
            return Err(EINVAL.into());
        };
        let resized = file.inode.set_length(machine, length(file.inode.length.get()));
        resized.map(|()| 0).map_err(|error| self.fail(error))
    }

    /// Emulates `flock`.
    fn lock(&mut self, thread: &mut GreenThread) -> CallResult {
        let (key, operation) =
            (self.descriptors.key(thread.call.args[0])?, thread.call.args[1] as i32);
        let lock = operation & !libc::LOCK_NB;
        let Object::File(OpenFile { inode, .. }) = &self.descriptors[key].object else {
            return Ok(0);
        };
        let conflicts = |(other_key, other): (OpenKey, &OpenFile)| {
            let locks = [lock, other.lock];
            let is_other = other_key != key && Rc::ptr_eq(inode, &other.inode);
            is_other && locks.contains(&libc::LOCK_EX) && !locks.contains(&libc::LOCK_UN)
        };
        if self.descriptors.files().any(conflicts) {
            let timeout = (operation != lock).then_some(0);
            return self.wait_for_descriptor(thread, timeout, -i64::from(libc::EAGAIN));
        }
        if let Object::File(file) = &mut self.descriptors[key].object {
            file.lock = lock;
        }
        self.descriptors.changes += 1;
        Ok(0)
    }
}

/// Blocks a thread until a file is synced. Its call then returns `result`.
fn sync(inode: &Inode, result: i64, machine: &mut Machine<'_>) -> NoResult {
    let ticket = machine.disk().start_sync(inode.handle);
    NoResult::Blocks(Blocked { result, ..Blocked::on(Awaited::Sync(ticket)) })
}
