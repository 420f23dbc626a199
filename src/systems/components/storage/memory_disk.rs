//! An in-memory disk for the tests of stores. Each file has a cached and a durable version, and power can fail after any
//! operation.
//!
//! It is simpler than the simulated disk and takes no time, so tests can try every crash point.

use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskDriver, DiskError, DiskTicket, FileId, OpenMode, TimedResult};
use elara_base::node::effects::{Effect, Effects};
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;

const SECTOR: usize = 512;

/// A disk for tests, with the coverage marks and other effects of its use.
pub(crate) struct TestMachine {
    pub disk: MemoryDisk,
    effects: Effects,
}

impl TestMachine {
    pub(crate) fn new() -> Self {
        let disk = MemoryDisk::default();
        Self { disk, effects: Effects::default() }
    }

    /// Calls the disk as a handler does.
    pub(crate) fn with<T>(&mut self, use_disk: impl FnOnce(&mut Disk<'_>) -> T) -> T {
        use_disk(&mut Disk::new(&mut self.disk, &mut self.effects))
    }

    /// Whether the coverage mark was reached since the last call.
    pub(crate) fn has_marked(&mut self, mark: &str) -> bool {
        let count = self.effects.list.len();
        self.effects.list.retain(|(_, effect)| !matches!(effect, Effect::Mark(m) if *m == mark));
        self.effects.list.len() < count
    }
}

pub(crate) enum UnsyncedFate<'a> {
    /// The process crashed: the cache survives.
    StaysCached,
    /// The process crashed after a failed sync: the cache still shows the data, but later syncs do not write it.
    StaysUnwritten,
    /// All unsynced data is lost.
    Lost,
    /// All unsynced data reached the disk.
    Survives,
    /// Each sector and each change of a directory survives at random. In each file, one sector may be torn.
    Random(&'a mut Stream),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DirEntry {
    Directory,
    File(usize),
}

#[derive(Clone, Default)]
struct MemoryFile {
    cached: Vec<u8>,
    durable: Vec<u8>,
    /// Dirty sectors that are marked clean after a failed sync.
    abandoned: SortedSet<usize>,
}

/// An unsynced, atomic change of a directory.
#[derive(Clone)]
struct PendingDirectoryChange {
    directory: String,
    entries: Vec<(String, Option<DirEntry>)>,
}

#[derive(Clone, Default)]
pub(crate) struct MemoryDisk {
    inodes: Vec<MemoryFile>,
    cached: SortedMap<String, DirEntry>,
    durable: SortedMap<String, DirEntry>,
    pending: Vec<PendingDirectoryChange>,
    open: SortedMap<u32, usize>,
    last_file_id: u32,
    /// The number of changes so far.
    pub operations: u64,
    /// Power fails after this number of changes. Later ones fail, but half of a write may reach the file.
    pub operations_max: Option<u64>,
    /// The number of changes before the next error, and the error.
    pub next_error: Option<(u64, DiskError)>,
    background_error: Option<DiskError>,
    /// A file or directory that cannot be read.
    pub unreadable: Option<String>,
    /// The paths whose syncs do nothing, to test a missing sync.
    pub skipped_syncs: Option<fn(&str) -> bool>,
    /// A copy of the disk before each change, since a test began to record them.
    pub recorded: Option<Vec<MemoryDisk>>,
}

impl MemoryDisk {
    pub(crate) fn fail(&mut self, fate: UnsyncedFate<'_>) {
        self.open.clear();
        self.operations_max = None;
        if !matches!(fate, UnsyncedFate::StaysCached | UnsyncedFate::StaysUnwritten) {
            self.inodes.iter_mut().for_each(MemoryFile::drop_abandoned);
        }
        match fate {
            UnsyncedFate::StaysCached => return,
            UnsyncedFate::StaysUnwritten => {
                self.inodes.iter_mut().for_each(MemoryFile::abandon);
                return;
            }
            UnsyncedFate::Lost => {
                self.inodes.iter_mut().for_each(|inode| inode.cached = inode.durable.clone());
            }
            UnsyncedFate::Survives => {
                self.inodes.iter_mut().for_each(|inode| inode.durable = inode.cached.clone());
                self.durable = self.cached.clone();
            }
            UnsyncedFate::Random(stream) => {
                let survivors: Vec<_> =
                    self.pending.drain(..).filter(|_| stream.below(2) == 0).collect();
                apply(&mut self.durable, &survivors);
                self.inodes.iter_mut().for_each(|inode| inode.keep_random_sectors(stream));
            }
        }
        self.pending.clear();
        self.cached = self.durable.clone();
    }

    pub(crate) fn damage(&mut self, path: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let Some(&DirEntry::File(inode)) = self.cached.get(path) else {
            panic!("{path} is not a file")
        };
        change(&mut self.inodes[inode].cached);
        self.inodes[inode].durable = self.inodes[inode].cached.clone();
    }

    pub(crate) fn files(&self) -> Vec<String> {
        let files = self.cached.iter().filter(|(_, entry)| matches!(entry, DirEntry::File(_)));
        files.map(|(path, _)| path.clone()).collect()
    }

    /// Fails after the power failure, or with the configured error.
    fn count_operation(&mut self) -> Result<(), DiskError> {
        if self.operations_max.is_some_and(|max| self.operations >= max) {
            return Err(DiskError::Write);
        }
        if let Some(mut recorded) = self.recorded.take() {
            recorded.push(self.clone());
            self.recorded = Some(recorded);
        }
        self.operations += 1;
        match &mut self.next_error {
            Some((0, error)) => {
                let error = *error;
                self.next_error = None;
                Err(error)
            }
            Some((count, _)) => {
                *count -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn skips_sync(&self, path: &str) -> bool {
        self.skipped_syncs.is_some_and(|skips| skips(path))
    }

    fn change_directory(&mut self, path: &str, entries: Vec<(String, Option<DirEntry>)>) {
        let change = PendingDirectoryChange { directory: parent(path).to_owned(), entries };
        apply(&mut self.cached, std::slice::from_ref(&change));
        self.pending.push(change);
    }

    fn inode(&mut self, file: FileId) -> &mut MemoryFile {
        &mut self.inodes[self.open[&file.0]]
    }
}

impl MemoryFile {
    fn write(&mut self, begin: usize, bytes: &[u8]) {
        let end = begin + bytes.len();
        self.cached.resize(self.cached.len().max(end), 0);
        self.cached[begin..end].copy_from_slice(bytes);
        self.abandoned.retain(|sector| (sector + 1) * SECTOR <= begin || end <= sector * SECTOR);
    }

    fn sync(&mut self) {
        let mut medium = self.clone();
        medium.drop_abandoned();
        self.durable = medium.cached;
    }

    fn abandon(&mut self) {
        let sectors = 0..self.cached.len().div_ceil(SECTOR);
        let is_dirty = |sector: &usize| {
            let end = self.cached.len().min((sector + 1) * SECTOR);
            self.durable.get(sector * SECTOR..end) != Some(&self.cached[sector * SECTOR..end])
        };
        self.abandoned = sectors.filter(is_dirty).collect();
    }

    /// Restores the durable content of abandoned sectors.
    fn drop_abandoned(&mut self) {
        for sector in std::mem::take(&mut self.abandoned) {
            let end = self.cached.len().min((sector + 1) * SECTOR);
            for offset in sector * SECTOR..end {
                self.cached[offset] = self.durable.get(offset).copied().unwrap_or(0);
            }
        }
    }

    fn keep_random_sectors(&mut self, stream: &mut Stream) {
        if self.cached == self.durable {
            return;
        }
        let (new, old) = (&self.cached, &self.durable);
        let shrinks = new.len() < old.len() && stream.below(2) == 0;
        let mut surviving = old.clone();
        if shrinks {
            surviving.truncate(new.len());
        }
        let mut may_tear = true;
        for begin in (0..new.len()).step_by(SECTOR) {
            let end = new.len().min(begin + SECTOR);
            if old.get(begin..end) == Some(&new[begin..end]) || stream.below(2) == 0 {
                continue;
            }
            surviving.resize(surviving.len().max(end), 0);
            let torn = may_tear && stream.below(4) == 0;
            let kept = if torn { stream.below((end - begin) as u64) as usize } else { end - begin };
            may_tear &= !torn;
            surviving[begin..begin + kept].copy_from_slice(&new[begin..begin + kept]);
        }
        self.durable.clone_from(&surviving);
        self.cached = surviving;
    }
}

fn apply(tree: &mut SortedMap<String, DirEntry>, changes: &[PendingDirectoryChange]) {
    for (path, entry) in changes.iter().flat_map(|change| &change.entries) {
        match entry {
            Some(entry) => tree.insert(path.clone(), *entry),
            None => tree.remove(path),
        };
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

const fn timed<T>(result: Result<T, DiskError>) -> TimedResult<T> {
    TimedResult { result, took: Duration::ZERO }
}

impl DiskDriver for MemoryDisk {
    fn open(&mut self, _: Instant, path: &str, mode: OpenMode) -> TimedResult<FileId> {
        let inode = match (self.cached.get(path), mode) {
            (Some(DirEntry::File(inode)), OpenMode::Existing | OpenMode::Any) => *inode,
            (Some(DirEntry::File(_)), OpenMode::New) => return timed(Err(DiskError::Exists)),
            (Some(DirEntry::Directory), _) => return timed(Err(DiskError::WrongKind)),
            (None, OpenMode::Existing) => return timed(Err(DiskError::NotFound)),
            (None, _) => {
                if let Err(error) = self.count_operation() {
                    return timed(Err(error));
                }
                self.inodes.push(MemoryFile::default());
                let inode = self.inodes.len() - 1;
                self.change_directory(path, vec![(path.to_owned(), Some(DirEntry::File(inode)))]);
                inode
            }
        };
        self.last_file_id += 1;
        self.open.insert(self.last_file_id, inode);
        timed(Ok(FileId(self.last_file_id)))
    }

    fn close(&mut self, file: FileId) {
        assert!(self.open.remove(&file.0).is_some(), "a file is closed once");
    }

    fn len(&mut self, _: Instant, file: FileId) -> TimedResult<u64> {
        timed(Ok(self.inode(file).cached.len() as u64))
    }

    fn read(
        &mut self,
        _: Instant,
        file: FileId,
        offset: u64,
        buffer: &mut [u8],
    ) -> TimedResult<usize> {
        let lost = self.unreadable.as_ref().and_then(|path| self.cached.get(path)).copied();
        if lost == Some(DirEntry::File(self.open[&file.0])) {
            return timed(Err(DiskError::Read));
        }
        let bytes = self.inode(file).cached.get(offset as usize..).unwrap_or(&[]);
        let count = bytes.len().min(buffer.len());
        buffer[..count].copy_from_slice(&bytes[..count]);
        timed(Ok(count))
    }

    fn write(&mut self, _: Instant, file: FileId, offset: u64, bytes: &[u8]) -> TimedResult<()> {
        let result = self.count_operation();
        // A failed write may be half done.
        let count = if result.is_ok() { bytes.len() } else { bytes.len() / 2 };
        if self.operations_max.is_none_or(|max| self.operations <= max) {
            self.inode(file).write(offset as usize, &bytes[..count]);
        }
        timed(result)
    }

    fn append(&mut self, now: Instant, file: FileId, bytes: &[u8]) -> TimedResult<u64> {
        let end = self.inode(file).cached.len() as u64;
        timed(self.write(now, file, end, bytes).result.map(|()| end))
    }

    fn set_len(&mut self, _: Instant, file: FileId, len: u64) -> TimedResult<()> {
        timed(self.count_operation().map(|()| self.inode(file).cached.resize(len as usize, 0)))
    }

    fn sync(&mut self, _: Instant, file: FileId) -> TimedResult<()> {
        let inode = DirEntry::File(self.open[&file.0]);
        let path = self.cached.iter().find(|(_, entry)| **entry == inode).map(|(path, _)| path);
        if path.is_some_and(|path| self.skips_sync(path)) {
            return timed(Ok(()));
        }
        timed(self.count_operation().map(|()| self.inode(file).sync()))
    }

    fn start_sync(&mut self, now: Instant, file: FileId) -> (DiskTicket, Instant) {
        self.background_error = self.sync(now, file).result.err();
        (DiskTicket::new(self.operations), now)
    }

    fn finish_sync(&mut self, _: Instant, _: DiskTicket) -> TimedResult<()> {
        timed(self.background_error.map_or(Ok(()), Err))
    }

    fn create_directory(&mut self, _: Instant, path: &str) -> TimedResult<()> {
        if self.cached.contains_key(path) {
            return timed(Err(DiskError::Exists));
        }
        let entries = vec![(path.to_owned(), Some(DirEntry::Directory))];
        timed(self.count_operation().map(|()| self.change_directory(path, entries)))
    }

    fn list(&mut self, _: Instant, path: &str) -> TimedResult<Vec<String>> {
        if !path.is_empty() && self.cached.get(path) != Some(&DirEntry::Directory) {
            return timed(Err(DiskError::NotFound));
        }
        if self.unreadable.as_deref() == Some(path) {
            return timed(Err(DiskError::Read));
        }
        let names = self.cached.keys().filter(|name| parent(name) == path);
        timed(Ok(names.map(|name| name.rsplit('/').next().unwrap_or(name).to_owned()).collect()))
    }

    fn sync_directory(&mut self, _: Instant, path: &str) -> TimedResult<()> {
        if self.skips_sync(path) {
            return timed(Ok(()));
        }
        timed(self.count_operation().map(|()| {
            let (synced, others): (Vec<_>, Vec<_>) =
                self.pending.drain(..).partition(|change| change.directory == path);
            self.pending = others;
            apply(&mut self.durable, &synced);
        }))
    }

    fn rename(&mut self, _: Instant, from: &str, to: &str) -> TimedResult<()> {
        let Some(&entry) = self.cached.get(from) else { return timed(Err(DiskError::NotFound)) };
        let entries = vec![(from.to_owned(), None), (to.to_owned(), Some(entry))];
        timed(self.count_operation().map(|()| self.change_directory(to, entries)))
    }

    fn remove(&mut self, _: Instant, path: &str) -> TimedResult<()> {
        if !self.cached.contains_key(path) {
            return timed(Err(DiskError::NotFound));
        }
        timed(
            self.count_operation()
                .map(|()| self.change_directory(path, vec![(path.to_owned(), None)])),
        )
    }
}
