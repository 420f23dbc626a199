//! The emulation of system calls that open, describe, list, create, rename or remove a file or a directory.

use std::fs::{self, File, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use elara::node::context::Machine;
use elara::node::disk::OpenMode;
use elara::primitives::digest::Digest;
use elara::process::memory::Memory;
use libc::{EACCES, EINVAL, EISDIR, ENOENT, ENOTDIR, O_ACCMODE, O_CREAT, O_RDONLY};

use super::descriptors::Object;
use super::files::{
    DiskEntry, Inode, OpenDirectory, OpenFile, check_real, error_number, name_on_disk, normalized,
};
use super::process::{CallResult, VirtualProcess};
use super::switch::Call;

/// The fields of `stat` that elara fills. The times are 0.
#[derive(Default)]
pub struct FileStatus {
    device: u64,
    inode: u64,
    pub mode: u32,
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

    pub fn write_to(&self, memory: &impl Memory, at: u64) -> i64 {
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
    /// The absolute path of a file name in a system call, relative to a directory.
    pub(super) fn path(&self, directory: u64, name_at: u64) -> Result<PathBuf, i32> {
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

    pub(super) fn open(
        &mut self,
        path: PathBuf,
        flags: i32,
        machine: &mut Machine<'_>,
    ) -> CallResult {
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

    pub(super) fn status(&self, path: &Path) -> Result<FileStatus, i32> {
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

    pub(super) fn status_of(&self, descriptor: u64) -> Result<FileStatus, i32> {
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

    pub(super) fn read_link(&self, path: &Path, buffer_at: u64, room: u64) -> CallResult {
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
    pub(super) fn list(&mut self, call: &Call, machine: &mut Machine<'_>) -> CallResult {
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

    pub(super) fn create_directory(
        &mut self,
        path: &Path,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        if self.status(path).is_ok() {
            return Err(libc::EEXIST.into());
        }
        let name = name_on_disk(path).ok_or(EACCES)?.to_owned();
        self.files.create_directory(machine, name).map(|()| 0).map_err(|error| self.fail(error))
    }

    pub(super) fn remove(
        &mut self,
        path: &Path,
        is_directory: bool,
        machine: &mut Machine<'_>,
    ) -> CallResult {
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

    pub(super) fn rename(
        &mut self,
        [old, new]: [PathBuf; 2],
        flags: u32,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let (from, to) = (changeable_name(&old)?, changeable_name(&new)?);
        if flags & !libc::RENAME_NOREPLACE != 0 {
            self.refused_call = Some("`renameat2` with these flags: use `rename`");
            return Err(EINVAL.into());
        }
        match (self.files.find(from)?, self.files.find(to)) {
            (_, Ok(_)) if flags != 0 => return Err(libc::EEXIST.into()),
            _ if old == new => return Ok(0),
            (DiskEntry::Directory, _) if new.starts_with(&old) => return Err(EINVAL.into()),
            (DiskEntry::File(_), Ok(DiskEntry::Directory)) => return Err(EISDIR.into()),
            _ if !self.files.children(to).is_empty() => return Err(libc::ENOTEMPTY.into()),
            _ => self.files.rename(machine, from, to).map_err(|error| self.fail(error))?,
        }
        for path in self.descriptors.directories().chain([&mut self.files.working_directory]) {
            if let Ok(rest) = path.strip_prefix(&old) {
                *path = normalized(&new.join(rest));
            }
        }
        Ok(0)
    }
}

/// The name of something that the node may rename or remove.
fn changeable_name(path: &Path) -> Result<&str, i32> {
    name_on_disk(path).filter(|name| !name.is_empty()).ok_or(EACCES)
}
