//! The simulated disk without latency, with controls for the tests of stores: they stop it at any
//! operation, make one operation fail, or leave out syncs. The simulated disk decides which data
//! survives a crash or a power failure.

use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskDriver, DiskError, DiskTicket, FileId, OpenMode, TimedResult};
use elara_base::node::effects::{Effect, Effects};
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::fault::DiskFault;
use elara_simulation::world::options::DiskOptions;

/// The time of all failures. No test that fails a disk lets time pass.
const NOW: Instant = Instant::ZERO;

/// A disk for tests, with the coverage points and other effects of its use.
pub(crate) struct TestMachine {
    pub disk: TestDisk,
    effects: Effects,
}

impl TestMachine {
    pub(crate) fn new() -> Self {
        let disk = TestDisk::default();
        Self { disk, effects: Effects::default() }
    }

    /// Calls the disk as a handler does.
    pub(crate) fn with<T>(&mut self, use_disk: impl FnOnce(&mut Disk<'_>) -> T) -> T {
        use_disk(&mut Disk::new(&mut self.disk, &mut self.effects))
    }

    /// Whether the coverage point was reached since the last call with this point.
    pub(crate) fn has_covered(&mut self, point: &str) -> bool {
        let count = self.effects.list.len();
        self.effects
            .list
            .retain(|(_, effect)| !matches!(effect, Effect::CoveragePoint(name) if *name == point));
        self.effects.list.len() < count
    }
}

/// The effect of a crash or a power failure on data that is not synced.
pub(crate) enum UnsyncedData<'a> {
    /// The process crashed: the cache survives.
    StaysCached,
    /// The process crashed after a failed sync: the cache still shows the data, but later syncs do
    /// not write it.
    StaysUnwritten,
    /// All unsynced data is lost.
    Lost,
    /// All unsynced data reached the disk.
    Survives,
    /// Each sector and each change of a directory survives at random. One sector may be torn.
    Random(&'a mut Stream),
}

#[derive(Clone)]
pub(crate) struct TestDisk {
    disk: SimulatedDisk,
    /// The number of changes so far.
    pub operations: u64,
    /// Power fails after this number of changes. Later ones fail, but half of a write may reach the
    /// file.
    pub operations_max: Option<u64>,
    /// The number of changes before the next error, and the error.
    pub next_error: Option<(u64, DiskError)>,
    /// A file or directory that cannot be read.
    pub unreadable: Option<String>,
    /// The paths whose syncs do nothing, to test a missing sync.
    pub skipped_syncs: Option<fn(&str) -> bool>,
    /// A copy of the disk before each change, since a test began to record them.
    pub recorded: Option<Vec<TestDisk>>,
}

impl Default for TestDisk {
    fn default() -> Self {
        let stream = |purpose| Stream::new(1, purpose, 0, 0);
        Self {
            disk: SimulatedDisk::new(
                DiskOptions::default(),
                stream(Purpose::Disk),
                stream(Purpose::Power),
            ),
            operations: 0,
            operations_max: None,
            next_error: None,
            unreadable: None,
            skipped_syncs: None,
            recorded: None,
        }
    }
}

impl TestDisk {
    /// Crashes the process, or cuts the power. This clears `operations_max`.
    pub(crate) fn fail(&mut self, unsynced: UnsyncedData<'_>) {
        self.operations_max = None;

        let DiskOptions { survival, tearing, .. } = DiskOptions::default();
        let (survival, tearing, seed) = match unsynced {
            UnsyncedData::StaysCached => return self.disk.crash(NOW),
            UnsyncedData::StaysUnwritten => {
                // Let a sync of each file fail, which marks its pages as clean.
                for path in self.files() {
                    let opened = self.disk.open(NOW, &path, OpenMode::Existing);
                    let file = opened.result.expect("it is listed");
                    let synced = self.with_fault(failing_sync(), |disk| disk.sync(NOW, file));
                    assert_eq!(synced.result, Err(DiskError::Sync));
                }
                return self.disk.crash(NOW);
            }
            UnsyncedData::Lost => (Probability::NEVER, Probability::NEVER, 0),
            UnsyncedData::Survives => (Probability::ALWAYS, Probability::NEVER, 0),
            UnsyncedData::Random(stream) => (survival, tearing, stream.below(u64::MAX)),
        };

        self.disk.set_power_odds(survival, tearing, Stream::new(seed, Purpose::Power, 0, 0));
        self.disk.power_failure(NOW);
    }

    /// Changes the content of a file, in the cache and on the platter.
    pub(crate) fn damage(&mut self, path: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut effects = Effects::default();
        let mut disk = Disk::new(&mut self.disk, &mut effects);
        let mut bytes = disk.read_all(path).expect("it is a file");
        change(&mut bytes);

        let file = disk.open(path, OpenMode::Existing).expect("it is a file");
        disk.write(file, 0, &bytes).expect("the disk works");
        disk.set_len(file, bytes.len() as u64).expect("the disk works");
        disk.sync(file).expect("the disk works");
        disk.close(file);
    }

    /// The paths of all files, sorted.
    pub(crate) fn files(&mut self) -> Vec<String> {
        let mut files = Vec::new();
        let mut paths = self.disk.list(NOW, "").result.expect("the root");
        while let Some(path) = paths.pop() {
            match self.disk.list(NOW, &path).result {
                Ok(names) => paths.extend(names.iter().map(|name| format!("{path}/{name}"))),
                Err(_) => files.push(path),
            }
        }
        files.sort();
        files
    }

    fn exists(&mut self, path: &str) -> bool {
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let listed = self.disk.list(NOW, parent).result;
        listed.is_ok_and(|entries| entries.iter().any(|entry| entry == name))
    }

    /// Calls the simulated disk with `fault` in effect. A fault begins and ends only at the start
    /// of a handler, hence `begin_handler`.
    fn with_fault<T>(&mut self, fault: DiskFault, call: impl FnOnce(&mut SimulatedDisk) -> T) -> T {
        self.disk.begin_fault(0, 0, fault, Instant::MAX);
        self.disk.begin_handler();
        let result = call(&mut self.disk);
        self.disk.end_fault(0);
        self.disk.begin_handler();
        result
    }

    /// Counts a change, and makes it unless it is to fail.
    fn change<T>(
        &mut self,
        call: impl FnOnce(&mut SimulatedDisk) -> TimedResult<T>,
    ) -> TimedResult<T> {
        match self.count_operation() {
            Ok(()) => call(&mut self.disk),
            Err(error) => timed(Err(error)),
        }
    }

    /// Counts a change, and records the disk before it if a test has asked for that. Returns an
    /// error if power has failed, or if it is the turn of `next_error`.
    fn count_operation(&mut self) -> Result<(), DiskError> {
        if self.operations_max.is_some_and(|max| self.operations >= max) {
            return Err(DiskError::Write);
        }

        // Empties the undo log, which no test needs.
        self.disk.begin_handler();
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

    fn path_of(&self, file: FileId) -> String {
        let (path, _) = self.disk.describe(file);
        path
    }

    fn skips_sync(&self, file: FileId) -> bool {
        self.skipped_syncs.is_some_and(|skips| skips(&self.path_of(file)))
    }
}

fn failing_sync() -> DiskFault {
    DiskFault { sync_failure: Some(Probability::ALWAYS), ..DiskFault::default() }
}

const fn timed<T>(result: Result<T, DiskError>) -> TimedResult<T> {
    TimedResult { result, took: Duration::ZERO }
}

impl DiskDriver for TestDisk {
    fn open(&mut self, now: Instant, path: &str, mode: OpenMode) -> TimedResult<FileId> {
        // Only creating a file counts as a change.
        if matches!(mode, OpenMode::Existing) || self.exists(path) {
            return self.disk.open(now, path, mode);
        }
        self.change(|disk| disk.open(now, path, mode))
    }

    fn close(&mut self, file: FileId) {
        assert!(self.disk.len(NOW, file).result.is_ok(), "a file is closed once");
        self.disk.close(file);
    }

    fn len(&mut self, now: Instant, file: FileId) -> TimedResult<u64> {
        self.disk.len(now, file)
    }

    fn read(
        &mut self,
        now: Instant,
        file: FileId,
        offset: u64,
        buffer: &mut [u8],
    ) -> TimedResult<usize> {
        if self.unreadable.as_ref().is_some_and(|path| *path == self.path_of(file)) {
            return timed(Err(DiskError::Read));
        }
        self.disk.read(now, file, offset, buffer)
    }

    fn write(&mut self, now: Instant, file: FileId, offset: u64, bytes: &[u8]) -> TimedResult<()> {
        let result = self.count_operation();
        // A failed write is half done.
        let count = if result.is_ok() { bytes.len() } else { bytes.len() / 2 };
        timed(self.disk.write(now, file, offset, &bytes[..count]).result.and(result))
    }

    fn append(&mut self, now: Instant, file: FileId, bytes: &[u8]) -> TimedResult<u64> {
        let end = self.disk.len(now, file).result.expect("the file is open");
        timed(self.write(now, file, end, bytes).result.map(|()| end))
    }

    fn set_len(&mut self, now: Instant, file: FileId, len: u64) -> TimedResult<()> {
        self.change(|disk| disk.set_len(now, file, len))
    }

    fn sync(&mut self, now: Instant, file: FileId) -> TimedResult<()> {
        if self.skips_sync(file) {
            return timed(Ok(()));
        }
        self.change(|disk| disk.sync(now, file))
    }

    fn start_sync(&mut self, now: Instant, file: FileId) -> (DiskTicket, Instant) {
        // A background sync reports its result later, so a fault of the disk must produce it.
        let fault = if self.skips_sync(file) {
            DiskFault { lying_sync: Some(Probability::ALWAYS), ..DiskFault::default() }
        } else if self.count_operation().is_err() {
            failing_sync()
        } else {
            DiskFault::default()
        };
        self.with_fault(fault, |disk| disk.start_sync(now, file))
    }

    fn finish_sync(&mut self, now: Instant, ticket: DiskTicket) -> TimedResult<()> {
        self.disk.finish_sync(now, ticket)
    }

    fn create_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        // This call fails without a change, so it is not counted.
        if self.exists(path) {
            return self.disk.create_directory(now, path);
        }
        self.change(|disk| disk.create_directory(now, path))
    }

    fn list(&mut self, now: Instant, path: &str) -> TimedResult<Vec<String>> {
        if self.unreadable.as_deref() == Some(path) {
            return timed(Err(DiskError::Read));
        }
        self.disk.list(now, path)
    }

    fn sync_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        if self.skipped_syncs.is_some_and(|skips| skips(path)) {
            return timed(Ok(()));
        }
        self.change(|disk| disk.sync_directory(now, path))
    }

    fn rename(&mut self, now: Instant, from: &str, to: &str) -> TimedResult<()> {
        self.change(|disk| disk.rename(now, from, to))
    }

    fn remove(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        // This call fails without a change, so it is not counted.
        if !self.exists(path) {
            return self.disk.remove(now, path);
        }
        self.change(|disk| disk.remove(now, path))
    }
}
