//! The files of a node in elara's process. They are on the simulated disk; only their names and lengths are cached here.
//!
//! The node sees the disk as the folder [`FOLDER`]. It can also read real files, except those that describe the real machine.

use std::cell::Cell;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use elara::node::context::Machine;
use elara::node::disk::{DiskError, DiskResult, FileId, OpenMode};
use elara::primitives::sorted::SortedMap;

/// The path of the node's disk, and its first working directory.
pub const FOLDER: &str = "/elara-node";

/// A file on the disk. Its name and its open file descriptions share it.
#[derive(Debug)]
pub struct Inode {
    pub number: u64,
    pub handle: FileId,
    pub length: Cell<u64>,
}

impl Inode {
    /// Drops a reference. The last one closes the file.
    pub fn release(self: Rc<Self>, machine: &mut Machine<'_>) {
        if let Some(inode) = Rc::into_inner(self) {
            machine.disk().close(inode.handle);
        }
    }

    pub fn set_length(&self, machine: &mut Machine<'_>, length: u64) -> DiskResult {
        machine.disk().set_len(self.handle, length)?;
        self.length.set(length);
        Ok(())
    }

    /// Writes into the cache of the disk.
    ///
    /// # Errors
    /// The disk's error, and the number of bytes that were written. That is known only if the file has grown, and 0 otherwise.
    pub fn write(
        &self,
        machine: &mut Machine<'_>,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), (DiskError, u64)> {
        let (mut disk, before) = (machine.disk(), self.length.get());
        if let Err(error) = disk.write(self.handle, offset, bytes) {
            let length = disk.len(self.handle).unwrap_or(before);
            self.length.set(length);
            let written = if length > before { length.saturating_sub(offset) } else { 0 };
            return Err((error, written.min(bytes.len() as u64)));
        }
        self.length.set(before.max(offset + bytes.len() as u64));
        Ok(())
    }
}

#[derive(Debug)]
pub struct OpenFile {
    pub inode: Rc<Inode>,
    pub position: u64,
    /// Its lock: `LOCK_SH`, `LOCK_EX` or `LOCK_UN`.
    pub lock: i32,
}

impl OpenFile {
    /// Reads at most `count` bytes into an empty buffer. Without an offset, it reads at its position and moves it.
    pub fn read(
        &mut self,
        machine: &mut Machine<'_>,
        offset: Option<u64>,
        count: usize,
        buffer: &mut Vec<u8>,
    ) -> DiskResult {
        let from = offset.unwrap_or(self.position);
        buffer.resize(count.min(self.inode.length.get().saturating_sub(from) as usize), 0);
        if !buffer.is_empty() {
            machine.disk().read(self.inode.handle, from, buffer)?;
        }
        if offset.is_none() {
            self.position += buffer.len() as u64;
        }
        Ok(())
    }
}

#[derive(Debug)]
pub struct OpenDirectory {
    pub path: PathBuf,
    /// The names that the program has not read yet; `None` before the first read.
    pub unread: Option<Vec<String>>,
}

/// The thing that has a name on the disk.
#[derive(Clone, Debug)]
pub enum DiskEntry {
    File(Rc<Inode>),
    Directory,
}

#[derive(Debug)]
pub struct Files {
    /// All entries by their name on the disk. The name of the root is empty.
    entries: SortedMap<String, DiskEntry>,
    last_number: u64,
    pub working_directory: PathBuf,
}

impl Files {
    /// Reads the names and the lengths from the disk.
    pub fn restore(machine: &mut Machine<'_>) -> DiskResult<Self> {
        let mut files =
            Self { entries: SortedMap::new(), last_number: 1, working_directory: FOLDER.into() };
        let mut directories = vec![String::new()];
        while let Some(directory) = directories.pop() {
            for name in machine.disk().list(&directory)? {
                let name = if directory.is_empty() { name } else { format!("{directory}/{name}") };
                match files.open(machine, &name, OpenMode::Existing) {
                    Ok(inode) => inode.length.set(machine.disk().len(inode.handle)?),
                    Err(DiskError::WrongKind) => directories.push(name),
                    Err(error) => return Err(error),
                }
            }
            files.entries.insert(directory, DiskEntry::Directory);
        }
        Ok(files)
    }

    /// Opens or creates a file that has no entry here.
    pub fn open(
        &mut self,
        machine: &mut Machine<'_>,
        name: &str,
        mode: OpenMode,
    ) -> DiskResult<Rc<Inode>> {
        let handle = machine.disk().open(name, mode)?;
        self.last_number += 1;
        let inode = Rc::new(Inode { number: self.last_number, handle, length: Cell::new(0) });
        self.entries.insert(name.to_owned(), DiskEntry::File(Rc::clone(&inode)));
        Ok(inode)
    }

    pub fn find(&self, name: &str) -> Result<&DiskEntry, i32> {
        self.entries.get(name).ok_or(libc::ENOENT)
    }

    pub fn entries(&self) -> impl Iterator<Item = (&String, &DiskEntry)> {
        self.entries.iter()
    }

    /// The names in a directory.
    pub fn children(&self, directory: &str) -> Vec<String> {
        let paths = self.entries.keys().map(Path::new);
        let children = paths.filter(|path| path.parent() == Some(Path::new(directory)));
        children.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect()
    }

    pub fn create_directory(&mut self, machine: &mut Machine<'_>, name: String) -> DiskResult {
        machine.disk().create_directory(&name)?;
        self.entries.insert(name, DiskEntry::Directory);
        Ok(())
    }

    pub fn remove(&mut self, machine: &mut Machine<'_>, name: &str) -> DiskResult {
        machine.disk().remove(name)?;
        self.forget(machine, name);
        Ok(())
    }

    /// The two names must differ.
    pub fn rename(&mut self, machine: &mut Machine<'_>, from: &str, to: &str) -> DiskResult {
        machine.disk().rename(from, to)?;
        self.forget(machine, to);
        let moved = self.entries.keys().filter(|name| Path::new(name).starts_with(from));
        for name in moved.cloned().collect::<Vec<_>>() {
            let entry = self.entries.remove(&name).expect("it was just found");
            self.entries.insert(format!("{to}{}", &name[from.len()..]), entry);
        }
        Ok(())
    }

    fn forget(&mut self, machine: &mut Machine<'_>, name: &str) {
        if let Some(DiskEntry::File(inode)) = self.entries.remove(name) {
            inode.release(machine);
        }
    }
}

/// Removes `.` and `..` from an absolute path. The disk has no symbolic links that could give them another meaning.
pub fn normalized(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(normal.pop()),
            part => normal.push(part),
        }
    }
    normal
}

/// The name of an absolute path on the disk; `None` if it is not on the disk.
pub fn name_on_disk(path: &Path) -> Option<&str> {
    path.strip_prefix(FOLDER).ok()?.to_str()
}

/// Checks that a node may read this file of the real machine.
pub fn check_real(path: &Path) -> Result<(), i32> {
    let is_hidden = ["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder));
    if is_hidden && path != Path::new("/proc/self/exe") { Err(libc::ENOENT) } else { Ok(()) }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub fn error_number(error: io::Error) -> i32 {
    error.raw_os_error().unwrap_or(libc::EIO)
}
