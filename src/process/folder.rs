//! The folder in which a program runs: a view of elara's disk.
//!
//! The program works on real files. Each change of them is recorded, and repeated on elara's disk in the same order. So a power
//! failure loses unsynced data, and the next start creates the folder from what the disk has kept.
//!
//! If the disk refuses a `write`, the program gets the error. Any other refused change stays pending, with all later ones. Writes
//! and syncs fail until the disk has accepted them.

use std::collections::VecDeque;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket, FileId, OpenMode};
use elara_base::primitives::sorted::{SortedMap, SortedSet};

/// The unit in which watched files are compared, in bytes.
const SECTOR: usize = 512;

/// The prefix of the folder names. The id of elara's process follows.
const PREFIX: &str = "elara-program-";

/// Identifies a file across renames. Unlike an inode number, it is the same in each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileNumber(u64);

/// A change of the real folder. Names are relative to it.
#[derive(Debug)]
pub(crate) enum Change {
    Create(FileNumber, String),
    Write { file: FileNumber, offset: u64, bytes: Vec<u8> },
    SetLength(FileNumber, u64),
    Sync(FileNumber),
    Close(FileNumber),
    CreateDirectory(String),
    Rename { from: String, to: String },
    Remove(String),
}

impl Change {
    /// The file whose content changes.
    const fn content_of(&self) -> Option<FileNumber> {
        match self {
            Self::Write { file, .. } | Self::SetLength(file, _) => Some(*file),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Folder {
    pub path: PathBuf,
    /// The files that have a name, by device and inode.
    numbers: SortedMap<(u64, u64), FileNumber>,
    last_number: u64,
    /// The same files on elara's disk.
    handles: SortedMap<FileNumber, FileId>,
    pending: VecDeque<Change>,
    /// The files that can change without a stop, such as mapped ones, with their recorded content.
    watched: SortedMap<FileNumber, (File, Vec<u8>)>,
    /// The watched files that were opened with `O_DSYNC`.
    pub synchronous: SortedSet<FileNumber>,
    /// Whether the disk has refused the first pending change.
    is_blocked: bool,
}

impl Folder {
    /// Creates the folder of a starting program from the content of the disk.
    pub fn new(machine: &mut Machine<'_>) -> io::Result<Self> {
        static CLEANUP: Once = Once::new();
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        CLEANUP.call_once(remove_abandoned);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("{PREFIX}{:010}-{number:06}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path)?;
        // The kernel reports the paths of open files with symbolic links resolved.
        let path = path.canonicalize()?;
        let mut folder = Self {
            path,
            numbers: SortedMap::new(),
            last_number: 0,
            handles: SortedMap::new(),
            pending: VecDeque::new(),
            watched: SortedMap::new(),
            synchronous: SortedSet::new(),
            is_blocked: false,
        };
        folder.restore(machine, "")?;
        Ok(folder)
    }

    fn restore(&mut self, machine: &mut Machine<'_>, directory: &str) -> io::Result<()> {
        let disk_error =
            |error: DiskError| io::Error::other(format!("the disk has failed: {error}"));
        for name in machine.disk().list(directory).map_err(disk_error)? {
            let name = if directory.is_empty() { name } else { format!("{directory}/{name}") };
            let path = self.path.join(&name);
            match machine.disk().read_all(&name) {
                Ok(bytes) => {
                    fs::write(&path, bytes)?;
                    let file = self.add(&path.metadata()?);
                    let handle = machine.disk().open(&name, OpenMode::Existing);
                    self.handles.insert(file, handle.map_err(disk_error)?);
                }
                Err(DiskError::WrongKind) => {
                    fs::create_dir(path)?;
                    self.restore(machine, &name)?;
                }
                Err(error) => return Err(disk_error(error)),
            }
        }
        Ok(())
    }

    /// Gives a new file its number.
    pub fn add(&mut self, real: &Metadata) -> FileNumber {
        self.last_number += 1;
        let file = FileNumber(self.last_number);
        self.numbers.insert((real.dev(), real.ino()), file);
        file
    }

    /// The number of a real file; `None` if it is not on elara's disk.
    pub fn find(&self, real: &Metadata) -> Option<FileNumber> {
        self.numbers.get(&(real.dev(), real.ino())).copied()
    }

    /// Forgets a file that has lost its name.
    pub fn forget(&mut self, real: &Metadata) {
        if let Some(file) = self.numbers.remove(&(real.dev(), real.ino())) {
            self.unwatch(file);
            // A program may delete the file for which the disk has no room.
            if self.is_blocked {
                self.pending.retain(|change| change.content_of() != Some(file));
            }
            self.record(Change::Close(file));
        }
    }

    /// The name of a real path on elara's disk; `None` if it is outside the folder, or if its directory does not exist.
    pub fn name_of(&self, path: &Path) -> Option<String> {
        let path = path.parent()?.canonicalize().ok()?.join(path.file_name()?);
        Some(path.strip_prefix(&self.path).ok()?.to_string_lossy().into_owned())
    }

    /// Records a change that the kernel has made.
    pub fn record(&mut self, change: Change) {
        self.compare();
        if change.content_of().is_none_or(|file| !self.watched.contains_key(&file)) {
            self.pending.push_back(change);
        }
    }

    /// Repeats a write on elara's disk at once. No change may be pending.
    ///
    /// # Errors
    /// The disk's error, and the length of the file: a part of the bytes may have been written.
    pub fn write(
        &mut self,
        machine: &mut Machine<'_>,
        file: FileNumber,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), (DiskError, u64)> {
        assert!(self.pending.is_empty(), "changes reach the disk in order");
        if self.watched.contains_key(&file) {
            return Ok(());
        }
        let (mut disk, handle) = (machine.disk(), self.handles[&file]);
        disk.write(handle, offset, bytes)
            .map_err(|error| (error, disk.len(handle).expect("it is open")))
    }

    /// Finds the changes of a file by comparison from now on. Returns `false` if it is watched already, or cannot be read.
    pub fn watch(&mut self, file: FileNumber, path: &Path) -> bool {
        let real = File::open(path).ok().filter(|_| !self.watched.contains_key(&file));
        let Some(real) = real else { return false };
        let content = content_of(&real);
        self.watched.insert(file, (real, content));
        true
    }

    pub fn unwatch(&mut self, file: FileNumber) {
        self.compare();
        self.watched.remove(&file);
    }

    /// Records the changed sectors of the watched files.
    fn compare(&mut self) {
        for (&file, (real, recorded)) in &mut self.watched {
            let content = content_of(real);
            if content.len() < recorded.len() {
                self.pending.push_back(Change::SetLength(file, content.len() as u64));
            }
            let mut changed_from = None;
            for at in (0..content.len()).step_by(SECTOR).chain([content.len()]) {
                let sector = at..content.len().min(at + SECTOR);
                if !sector.is_empty() && recorded.get(sector.clone()) != content.get(sector) {
                    changed_from.get_or_insert(at);
                } else if let Some(from) = changed_from.take() {
                    let (offset, bytes) = (from as u64, content[from..at].to_vec());
                    self.pending.push_back(Change::Write { file, offset, bytes });
                }
            }
            if self.synchronous.contains(&file) && *recorded != content {
                self.pending.push_back(Change::Sync(file));
            }
            *recorded = content;
        }
    }

    /// Repeats the pending changes on elara's disk, without a sync.
    pub fn save(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        self.compare();
        let mut disk = machine.disk();
        self.is_blocked = true;
        while let Some(change) = self.pending.front() {
            match change {
                Change::Create(file, name) => {
                    self.handles.insert(*file, disk.open(name, OpenMode::Any)?);
                }
                Change::Write { file, offset, bytes } => {
                    disk.write(self.handles[file], *offset, bytes)?;
                }
                Change::SetLength(file, length) => disk.set_len(self.handles[file], *length)?,
                Change::Sync(file) => disk.sync(self.handles[file])?,
                Change::Close(file) => disk.close(self.handles.remove(file).expect("it is open")),
                Change::CreateDirectory(name) => disk.create_directory(name)?,
                Change::Rename { from, to } => disk.rename(from, to)?,
                Change::Remove(name) => disk.remove(name)?,
            }
            self.pending.pop_front();
        }
        self.is_blocked = false;
        Ok(())
    }

    pub fn start_sync(
        &mut self,
        machine: &mut Machine<'_>,
        file: FileNumber,
    ) -> DiskResult<DiskTicket> {
        self.save(machine)?;
        Ok(machine.disk().start_sync(self.handles[&file]))
    }

    pub fn sync_directory(&mut self, machine: &mut Machine<'_>, name: &str) -> DiskResult {
        self.save(machine)?;
        machine.disk().sync_directory(name)
    }

    /// Syncs all files and directories.
    pub fn sync_all(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        self.save(machine)?;
        let mut disk = machine.disk();
        self.handles.values().try_for_each(|handle| disk.sync(*handle))?;
        let mut directories = vec![PathBuf::new()];
        while let Some(directory) = directories.pop() {
            let name = directory.to_string_lossy();
            disk.sync_directory(&name)?;
            let entries = disk.list(&name)?.into_iter().map(|entry| directory.join(entry));
            directories.extend(entries.filter(|entry| self.path.join(entry).is_dir()));
        }
        Ok(())
    }

    /// Whether the program may change the file at `path`.
    pub fn allows(&self, path: &Path) -> bool {
        let mut full = PathBuf::new();
        for part in path.components() {
            match part {
                std::path::Component::ParentDir => {
                    full.pop();
                }
                part => full.push(part),
            }
        }
        let devices = ["/dev/null", "/dev/tty", "/dev/urandom", "/dev/random"];
        full.starts_with(&self.path) || devices.iter().any(|device| full == Path::new(device))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // A folder that cannot be removed does no harm.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Removes the folders of killed runs.
fn remove_abandoned() {
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let owner =
            name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next()?.parse::<u32>().ok());
        if owner.is_some_and(|owner| !Path::new(&format!("/proc/{owner}")).exists()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn content_of(mut file: &File) -> Vec<u8> {
    let mut content = Vec::new();
    let read = file.rewind().and_then(|()| file.read_to_end(&mut content));
    read.expect("an open file in the folder can be read");
    content
}
