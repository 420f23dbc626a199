//! Performs a sequence on the simulated disk, with the calls that elara's kernel makes for it, and
//! reads what is on a disk.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::node::disk::{DiskDriver, FileId, OpenMode, TimedResult};
use elara_base::node::inodes::{DiskTarget, InodeDriver, SyncScope};
use elara_base::node::unsynced::{AttributeKind, FileSystem, Loss, SyncTarget, Unsynced};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::options::DiskOptions;

use super::operations::{Operation, parse};

/// The content of each file by its path. The path of a directory ends with `/`. An inode whose
/// attributes were set has a further entry, such as `d/a@5,0,7`.
pub type State = BTreeMap<String, Vec<u8>>;

/// The operations that set the three bytes of an inode's attributes.
const ATTRIBUTES: [(&str, AttributeKind); 3] = [
    ("chmod", AttributeKind::Mode),
    ("set-time", AttributeKind::Times),
    ("set-xattr", AttributeKind::Extended),
];

/// Longer than a tick of the clock for the times of files.
const TICK: Duration = Duration::from_millis(20);

/// A common but wrong belief about ext4. The recorded states must refute a model that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WrongRule {
    EverySyncCommitsTheJournal,
    RenameSyncsTheFile,
    DirectorySyncSyncsItsFiles,
    SyncedWriteSyncsTheWholeFile,
    DataSyncIsFullSync,
    JournalCommitsEverySecond,
    ModeIsDurableAtOnce,
    EveryWriteChangesTheTime,
}

impl WrongRule {
    pub const ALL: [Self; 8] = [
        Self::EverySyncCommitsTheJournal,
        Self::RenameSyncsTheFile,
        Self::DirectorySyncSyncsItsFiles,
        Self::SyncedWriteSyncsTheWholeFile,
        Self::DataSyncIsFullSync,
        Self::JournalCommitsEverySecond,
        Self::ModeIsDurableAtOnce,
        Self::EveryWriteChangesTheTime,
    ];
}

/// The simulated disk at the moment of the failure.
#[derive(Clone)]
pub struct Model {
    disk: SimulatedDisk,
    now: Instant,
    wrong: Option<WrongRule>,
    /// For each inode: its contents after each operation, since it last had nothing to lose.
    pub versions: BTreeMap<u64, Vec<Vec<u8>>>,
}

impl Model {
    pub fn after(sequence: &str, wrong: Option<WrongRule>) -> Self {
        let options = DiskOptions { file_system: FileSystem::Ext4, ..DiskOptions::default() };
        let stream = |purpose| Stream::new(1, purpose, 0, 0);
        let disk = SimulatedDisk::new(options, stream(Purpose::Disk), stream(Purpose::Power));
        let mut model = Self { disk, now: Instant::ZERO, wrong, versions: BTreeMap::new() };

        for (number, operation) in (1..).zip(parse(sequence)) {
            model.perform(number, &operation);
            model.remember_versions();
        }
        model
    }

    pub fn unsynced(&mut self) -> Unsynced {
        self.disk.unsynced(self.now)
    }

    /// The disk after a power failure with these losses.
    pub fn losing(&self, losses: &[Loss]) -> Self {
        let mut model = Self { disk: self.disk.clone(), versions: BTreeMap::new(), ..*self };
        model.disk.power_failure_with(self.now, losses);
        model
    }

    pub fn state(&mut self) -> State {
        let paths = self.paths("");

        let mut state = State::new();
        for path in &paths {
            let content = if path.ends_with('/') { Vec::new() } else { self.read(path) };
            state.insert(path.clone(), content);
        }

        for path in paths.iter().map(|path| path.trim_end_matches('/')) {
            let attributes = self.attributes(path);
            if attributes != [0; 3] {
                let [mode, time, extended] = attributes;
                state.insert(format!("{path}@{mode},{time},{extended}"), Vec::new());
            }
        }
        state
    }

    fn attributes(&self, path: &str) -> [u8; 3] {
        let metadata = self.disk.metadata(DiskTarget::Path(path)).expect("it exists");
        metadata.attributes.try_into().unwrap_or_default()
    }

    /// Stores new file times, as the kernel does after a change.
    fn touch(&mut self, path: &str) {
        if self.wrong == Some(WrongRule::EveryWriteChangesTheTime) {
            self.now = self.now + TICK;
        }
        let attributes = self.attributes(path);
        self.disk.set_attributes(self.now, DiskTarget::Path(path), &attributes).expect("it exists");
    }

    fn set_attribute(&mut self, number: u8, name: &str, path: &str) {
        let index = ATTRIBUTES.iter().position(|(other, _)| *other == name).expect("it sets one");
        let (_, kind) = ATTRIBUTES[index];
        let mut attributes = self.attributes(path);
        attributes[index] = number;

        let target = DiskTarget::Path(path);
        let result = if self.wrong == Some(WrongRule::ModeIsDurableAtOnce) && name == "chmod" {
            self.disk.set_attributes(self.now, target, &attributes)
        } else {
            self.disk.change_attribute(self.now, target, kind, &attributes)
        };
        result.expect("it exists");
    }

    pub fn inode(&self, path: &str) -> u64 {
        self.disk.metadata(DiskTarget::Path(path)).expect("it exists").inode
    }

    pub fn read(&mut self, path: &str) -> Vec<u8> {
        let file = self.open(path);
        let mut content = vec![0; self.call(|disk, now| disk.len(now, file)) as usize];
        self.call(|disk, now| disk.read(now, file, 0, &mut content));
        content
    }

    /// All paths below a prefix, which is empty or ends with `/`.
    fn paths(&self, prefix: &str) -> Vec<String> {
        let mut paths = Vec::new();
        for name in self.disk.names(prefix.trim_end_matches('/')).expect("a directory") {
            let path = format!("{prefix}{name}");
            if self.disk.metadata(DiskTarget::Path(&path)).expect("it is listed").is_directory {
                paths.extend(self.paths(&format!("{path}/")));
                paths.push(format!("{path}/"));
            } else {
                paths.push(path);
            }
        }
        paths
    }

    fn files(&self) -> Vec<String> {
        self.paths("").into_iter().filter(|path| !path.ends_with('/')).collect()
    }

    /// Makes a call that must succeed, and advances the clock by its duration.
    fn call<T>(&mut self, act: impl FnOnce(&mut SimulatedDisk, Instant) -> TimedResult<T>) -> T {
        let TimedResult { result, took } = act(&mut self.disk, self.now);
        self.now = self.now + took;
        result.expect("it has succeeded on real ext4")
    }

    /// The file stays open, so that no other one gets the number of its inode.
    fn open(&mut self, path: &str) -> FileId {
        self.call(|disk, now| disk.open(now, path, OpenMode::Any))
    }

    fn perform(&mut self, number: u8, Operation { name, paths, sizes }: &Operation<'_>) {
        self.disk.begin_handler();
        match *name {
            "mkdir" => self.call(|disk, now| disk.create_directory(now, paths[0])),
            "remove" => self.call(|disk, now| disk.remove(now, paths[0])),
            "rename" => {
                self.call(|disk, now| disk.rename(now, paths[0], paths[1]));
                self.touch(paths[1]);
            }
            "chmod" | "set-time" | "set-xattr" => self.set_attribute(number, name, paths[0]),
            "tick" => self.now = self.now + TICK,
            "fsync-directory" => self.call(|disk, now| disk.sync_directory(now, paths[0])),
            "syncfs" => {
                self.sync_files();
                self.call(|disk, now| disk.sync_directory(now, ""));
            }
            "wait" => self.now = self.now + Duration::from_secs(sizes[0]),
            "write-back" | "commit" | "fail" | "commit-and-fail" => {}
            _ => self.perform_on_file(number, name, paths, sizes),
        }

        // A wrong rule makes more durable than the operation promises.
        match (self.wrong, *name) {
            (Some(WrongRule::EverySyncCommitsTheJournal), "fsync" | "fdatasync")
            | (Some(WrongRule::JournalCommitsEverySecond), "wait") => {
                self.disk.sync_at_once(&SyncTarget::Directory(String::new()));
            }
            (Some(WrongRule::RenameSyncsTheFile), "rename") => self.sync_at_once(paths[1]),
            (Some(WrongRule::SyncedWriteSyncsTheWholeFile), "write-dsync")
            | (Some(WrongRule::DataSyncIsFullSync), "fdatasync") => self.sync_at_once(paths[0]),
            (Some(WrongRule::DirectorySyncSyncsItsFiles), "fsync-directory") => self.sync_files(),
            _ => {}
        }
    }

    fn perform_on_file(&mut self, number: u8, name: &str, paths: &[&str], sizes: &[u64]) {
        let file = self.open(paths[0]);
        if name == "rewrite" {
            self.call(|disk, now| disk.set_len(now, file, 0));
        }
        if let [offset, length] = *sizes {
            self.call(|disk, now| disk.write(now, file, offset, &vec![number; length as usize]));
            self.touch(paths[0]);
        }

        match name {
            "create" | "write" | "rewrite" => {}
            "truncate" | "allocate" => self.call(|disk, now| disk.set_len(now, file, sizes[0])),
            "link" => self.call(|disk, now| disk.link(now, file, paths[1])),
            "fsync" => self.call(|disk, now| disk.sync(now, file)),
            "fdatasync" => self.sync(file, SyncScope::data(0..u64::MAX)),
            "write-dsync" | "write-sync" => {
                let bytes = sizes[0]..sizes[0] + sizes[1];
                self.sync(file, SyncScope { bytes, has_inode: name == "write-sync" });
            }
            _ => panic!("`{name}` is no operation"),
        }

        if matches!(name, "create" | "truncate" | "allocate" | "link") {
            self.touch(paths[0]);
        }
    }

    fn sync(&mut self, file: FileId, scope: SyncScope) {
        let (ticket, _) = self.disk.start_range_sync(self.now, file, scope);
        self.call(|disk, now| disk.finish_sync(now, ticket));
    }

    fn sync_at_once(&mut self, path: &str) {
        self.disk.sync_at_once(&SyncTarget::File(self.inode(path)));
    }

    fn sync_files(&mut self) {
        self.files().iter().for_each(|path| self.sync_at_once(path));
    }

    fn remember_versions(&mut self) {
        let unsynced = self.unsynced();
        for path in self.files() {
            let inode = self.inode(&path);
            let content = self.read(&path);
            let is_resized = unsynced
                .changes
                .iter()
                .any(|change| change.inode == inode && change.lengths.is_some());
            let is_dirty = unsynced.files.iter().any(|file| file.inode == inode);

            let versions = self.versions.entry(inode).or_default();
            if !is_resized && !is_dirty {
                versions.clear();
            }
            versions.push(content);
        }
    }
}
