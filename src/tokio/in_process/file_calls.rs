//! The emulation of system calls about files and directories.

use std::fs::{self, File, Metadata};
use std::io::{Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use elara::kernel::digest::Digest;
use elara::node::context::Machine;
use elara::node::disk::{DiskError, OpenMode};
use elara::process::memory::Memory;
use libc::{EACCES, EBADF, EINVAL, EISDIR, ENOENT, ENOTDIR, O_ACCMODE, O_CREAT, O_RDONLY};

use super::calls::sleep_until;
use super::descriptors::{Object, OpenKey};
use super::files::{
    DiskEntry, Inode, OpenDirectory, OpenFile, check_real, error_number, name_on_disk, normalized,
};
use super::process::{Awaited, Blocked, CallResult, GreenThread, NoResult, VirtualProcess};
use super::switch::Call;

/// The directory argument that means the working directory.
const HERE: u64 = libc::AT_FDCWD as u64;

/// The fields of `stat` that elara fills. The times are 0.
#[derive(Default)]
struct FileStatus {
    device: u64,
    inode: u64,
    mode: u32,
    size: u64,
}

impl FileStatus {
    fn of_file(inode: &Inode) -> Self {
        Self {
            device: 0,
            inode: inode.number,
            mode: libc::S_IFREG | 0o644,
            size: inode.length.get(),
        }
    }

    fn of_real(real: &Metadata) -> Self {
        Self { device: real.dev(), inode: real.ino(), mode: real.mode(), size: real.len() }
    }

    fn write_to(&self, memory: &impl Memory, at: u64) -> i64 {
        let Self { device, inode, mode, size } = *self;
        let mut fields = [0; 18];
        fields[..9].copy_from_slice(&[
            device,
            inode,
            1,
            mode.into(),
            0,
            0,
            size,
            4_096,
            size.div_ceil(512),
        ]);
        memory.write(at, fields.map(u64::to_le_bytes).as_flattened());
        0
    }
}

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

    /// The absolute path of a file name in a system call, relative to a directory.
    fn path(&self, directory: u64, name_at: u64) -> Result<PathBuf, i32> {
        let name = self.memory.text(name_at);
        let directory = if name.is_empty() {
            return Err(if name_at == 0 { libc::EFAULT } else { ENOENT });
        } else if name.contains(char::REPLACEMENT_CHARACTER) {
            return Err(libc::EILSEQ);
        } else if directory as i32 == libc::AT_FDCWD || name.starts_with('/') {
            &self.files.working_directory
        } else if let Object::Directory(open) =
            &self.descriptors[self.descriptors.key(directory)?].object
        {
            &open.path
        } else {
            return Err(ENOTDIR);
        };
        Ok(normalized(&directory.join(name)))
    }

    fn open(&mut self, path: PathBuf, flags: i32, machine: &mut Machine<'_>) -> CallResult {
        let has = |flag: i32| flags & flag == flag;
        let writes = flags & O_ACCMODE != O_RDONLY;
        let file = |inode| Object::File(OpenFile { inode, position: 0, lock: libc::LOCK_UN });
        let object = match name_on_disk(&path).map(|name| (name, self.files.find(name).cloned())) {
            _ if has(libc::O_TMPFILE) => return Err(libc::EOPNOTSUPP.into()),
            Some((_, Ok(_))) if has(O_CREAT | libc::O_EXCL) => return Err(libc::EEXIST.into()),
            Some((_, Ok(DiskEntry::Directory))) if writes => return Err(EISDIR.into()),
            Some((_, Ok(DiskEntry::Directory))) => {
                Object::Directory(OpenDirectory { path, unread: None })
            }
            Some((_, Ok(_))) if has(libc::O_DIRECTORY) => return Err(ENOTDIR.into()),
            Some((_, Ok(DiskEntry::File(inode)))) => {
                if has(libc::O_TRUNC) {
                    inode.set_length(machine, 0).map_err(|error| self.fail(error))?;
                }
                file(inode)
            }
            Some((name, Err(_))) if has(O_CREAT) => file(
                self.files.open(machine, name, OpenMode::New).map_err(|error| self.fail(error))?,
            ),
            Some((_, Err(error))) => return Err(error.into()),
            None if path == Path::new("/dev/null") => Object::Null,
            None if ["/dev/random", "/dev/urandom"].map(Path::new).contains(&&*path) => {
                Object::Random
            }
            None if writes || has(O_CREAT) => return Err(EACCES.into()),
            None => match self.status(&path)?.mode & libc::S_IFMT {
                libc::S_IFDIR => Object::Directory(OpenDirectory { path, unread: None }),
                _ if has(libc::O_DIRECTORY) => return Err(ENOTDIR.into()),
                libc::S_IFREG => Object::RealFile(File::open(&path).map_err(error_number)?),
                _ => return Err(EACCES.into()),
            },
        };
        Ok(self.descriptors.add(object, flags))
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
        let written = match file.inode.write(machine, at, &self.buffer) {
            Ok(()) => self.buffer.len() as u64,
            Err((error, 0)) => return Err(self.fail(error)),
            // A short write. The next one reports the error.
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
        self.clock.update(machine);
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

    fn status(&self, path: &Path) -> Result<FileStatus, i32> {
        let Some(name) = name_on_disk(path) else {
            check_real(path)?;
            return path.metadata().map(|real| FileStatus::of_real(&real)).map_err(error_number);
        };
        Ok(match self.files.find(name)? {
            DiskEntry::File(inode) => FileStatus::of_file(inode),
            DiskEntry::Directory => FileStatus {
                inode: Digest::of(&name),
                mode: libc::S_IFDIR | 0o755,
                ..FileStatus::default()
            },
        })
    }

    fn status_of(&self, descriptor: u64) -> Result<FileStatus, i32> {
        let mode = match &self.descriptors[self.descriptors.key(descriptor)?].object {
            Object::File(file) => return Ok(FileStatus::of_file(&file.inode)),
            Object::Directory(directory) => return self.status(&directory.path),
            Object::RealFile(file) => {
                return Ok(FileStatus::of_real(&file.metadata().map_err(error_number)?));
            }
            Object::Socket(socket) if socket.family.is_some() => libc::S_IFSOCK,
            Object::Null | Object::Random => libc::S_IFCHR,
            _ => libc::S_IFIFO,
        };
        Ok(FileStatus { mode, ..FileStatus::default() })
    }

    fn read_link(&self, path: &Path, buffer_at: u64, room: u64) -> CallResult {
        if name_on_disk(path).is_some() {
            return Err(self.status(path).err().unwrap_or(EINVAL).into());
        }
        check_real(path)?;
        let target = path.read_link().map_err(error_number)?;
        let bytes = target.as_os_str().as_bytes();
        let bytes = &bytes[..bytes.len().min(room as usize)];
        self.memory.write(buffer_at, bytes);
        Ok(bytes.len() as i64)
    }

    /// Lists a directory, in an order that the seed decides.
    fn list(&mut self, call: &Call, machine: &mut Machine<'_>) -> CallResult {
        /// The offset of the name in `linux_dirent64`. Before it are the inode, a position, the length and the type.
        const NAME_AT: usize = 19;
        let [descriptor, buffer_at, room, ..] = call.args;
        let Object::Directory(directory) = &mut self.descriptors.find(descriptor)?.object else {
            return Err(ENOTDIR.into());
        };
        let unread = directory.unread.get_or_insert_with(|| {
            let real = || {
                let entries = fs::read_dir(&directory.path).into_iter().flatten().flatten();
                entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
            };
            let mut names =
                name_on_disk(&directory.path).map_or_else(real, |name| self.files.children(name));
            names.sort_unstable();
            machine.random().shuffle(&mut names);
            names
        });
        let mut bytes = Vec::new();
        let length_of = |name: &str| (NAME_AT + name.len() + 1).next_multiple_of(8);
        while let Some(name) =
            unread.pop_if(|name| bytes.len() + length_of(name) <= room as u32 as usize)
        {
            let end = bytes.len() + length_of(&name);
            bytes.extend([1_u64.to_le_bytes(); 2].as_flattened());
            bytes.extend((length_of(&name) as u16).to_le_bytes());
            bytes.push(libc::DT_UNKNOWN);
            bytes.extend(name.bytes());
            bytes.resize(end, 0);
        }
        self.memory.write(buffer_at, &bytes);
        Ok(bytes.len() as i64)
    }

    fn create_directory(&mut self, path: &Path, machine: &mut Machine<'_>) -> CallResult {
        if self.status(path).is_ok() {
            return Err(libc::EEXIST.into());
        }
        let name = name_on_disk(path).ok_or(EACCES)?.to_owned();
        self.files.create_directory(machine, name).map(|()| 0).map_err(|error| self.fail(error))
    }

    fn remove(&mut self, path: &Path, is_directory: bool, machine: &mut Machine<'_>) -> CallResult {
        let name = changeable_name(path)?;
        match (self.files.find(name)?, is_directory) {
            (DiskEntry::File(_), true) => Err(ENOTDIR.into()),
            (DiskEntry::Directory, false) => Err(EISDIR.into()),
            (DiskEntry::Directory, true) if !self.files.children(name).is_empty() => {
                Err(libc::ENOTEMPTY.into())
            }
            _ => self.files.remove(machine, name).map(|()| 0).map_err(|error| self.fail(error)),
        }
    }

    fn rename(
        &mut self,
        [from, to]: [PathBuf; 2],
        flags: u32,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let (from, to) = (changeable_name(&from)?, changeable_name(&to)?);
        if flags & !libc::RENAME_NOREPLACE != 0 {
            self.refused_call = Some("`renameat2` with these flags: use `rename`");
            return Err(EINVAL.into());
        }
        if flags != 0 && self.files.find(to).is_ok() {
            return Err(libc::EEXIST.into());
        }
        self.files.rename(machine, from, to).map(|()| 0).map_err(|error| self.fail(error))
    }
}

/// The name of something that the node may rename or remove.
fn changeable_name(path: &Path) -> Result<&str, i32> {
    name_on_disk(path).filter(|name| !name.is_empty()).ok_or(EACCES)
}

/// Blocks a thread until a file is synced. Its call then returns `result`.
fn sync(inode: &Inode, result: i64, machine: &mut Machine<'_>) -> NoResult {
    let ticket = machine.disk().start_sync(inode.handle);
    NoResult::Blocks(Blocked { result, ..Blocked::on(Awaited::Sync(ticket)) })
}
