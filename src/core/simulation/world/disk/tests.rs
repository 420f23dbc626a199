//! Tests of the disk's guarantees, and of their limits.
//!
//! In all tests, a cache operation takes 1 ms and a sync 10 ms, so that times are easy to compute.

mod attributes;
mod background;
mod faults;
mod handlers;
mod holes;
mod images;
mod inodes;
mod journal;
mod losses;
mod model;
mod power;
mod ranges;
mod replay;
mod shapes;
mod sharing;

use std::time::Duration;

use elara_base::node::disk::{DiskDriver, DiskError, FileId, OpenMode, TimedResult};
use elara_base::node::unsynced::{FileSystem, Loss};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::options::DiskOptions;

fn millis(millis: u64) -> Instant {
    Instant::from_nanos(millis * 1_000_000)
}

fn options() -> DiskOptions {
    DiskOptions {
        access: Distribution::Constant(Duration::from_millis(1)),
        sync: Distribution::Constant(Duration::from_millis(10)),
        ..DiskOptions::default()
    }
}

/// Power failures lose everything unsynced.
fn lossy() -> DiskOptions {
    DiskOptions { survival: Probability::NEVER, tearing: Probability::NEVER, ..options() }
}

/// Power failures lose no operation that had ended.
fn lossless() -> DiskOptions {
    DiskOptions { survival: Probability::ALWAYS, tearing: Probability::NEVER, ..options() }
}

fn ext4() -> DiskOptions {
    DiskOptions { file_system: FileSystem::Ext4, tearing: Probability::NEVER, ..options() }
}

/// A disk, and the node's current time.
struct DiskBench {
    disk: SimulatedDisk,
    now: Instant,
}

impl DiskBench {
    fn new(options: DiskOptions) -> Self {
        Self::seeded(options, 1)
    }

    fn seeded(options: DiskOptions, seed: u64) -> Self {
        let stream = |purpose| Stream::new(seed, purpose, 0, 0);
        let disk = SimulatedDisk::new(options, stream(Purpose::Disk), stream(Purpose::Power));
        Self { disk, now: Instant::ZERO }
    }

    /// Calls the disk, and advances the time by the duration of the operation.
    fn call<T>(
        &mut self,
        act: impl FnOnce(&mut SimulatedDisk, Instant) -> TimedResult<T>,
    ) -> Result<T, DiskError> {
        let timed = act(&mut self.disk, self.now);
        self.now = self.now + timed.took;
        timed.result
    }

    fn open(&mut self, path: &str) -> FileId {
        self.call(|disk, now| disk.open(now, path, OpenMode::Any)).unwrap()
    }

    /// Creates a durable file with this content. A new handler begins at 0 ms.
    fn durable(&mut self, path: &str, content: &[u8]) -> FileId {
        let file = self.open(path);
        self.append(file, content).unwrap();
        self.sync(file).unwrap();
        self.call(|disk, now| disk.sync_directory(now, "")).unwrap();
        self.disk.begin_handler();
        self.disk.device_free_at = Instant::ZERO;
        self.now = Instant::ZERO;
        file
    }

    fn append(&mut self, file: FileId, bytes: &[u8]) -> Result<u64, DiskError> {
        self.call(|disk, now| disk.append(now, file, bytes))
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.call(|disk, now| disk.write(now, file, offset, bytes))
    }

    fn set_len(&mut self, file: FileId, len: u64) {
        self.call(|disk, now| disk.set_len(now, file, len)).unwrap();
    }

    fn sync(&mut self, file: FileId) -> Result<(), DiskError> {
        self.call(|disk, now| disk.sync(now, file))
    }

    fn read(&mut self, file: FileId) -> Result<Vec<u8>, DiskError> {
        let len = self.call(|disk, now| disk.len(now, file))?;
        let mut content = vec![0; len as usize];
        let read = self.call(|disk, now| disk.read(now, file, 0, &mut content))?;
        assert_eq!(read, content.len());
        Ok(content)
    }

    /// A file's content after a restart of the process.
    fn content(&mut self, path: &str) -> Vec<u8> {
        let file = self.call(|disk, now| disk.open(now, path, OpenMode::Existing)).unwrap();
        self.read(file).unwrap()
    }

    fn rename(&mut self, from: &str, to: &str) {
        self.call(|disk, now| disk.rename(now, from, to)).unwrap();
    }

    fn sync_directory(&mut self, path: &str) {
        self.call(|disk, now| disk.sync_directory(now, path)).unwrap();
    }

    /// All that a power failure could lose now, as text.
    fn at_risk(&mut self) -> Vec<String> {
        self.disk.unsynced(self.now).all().iter().map(Loss::to_string).collect()
    }

    /// Lets power fail now with these losses, and returns the effective ones.
    fn lose(&mut self, losses: &[&str]) -> Vec<String> {
        let losses: Vec<Loss> = losses.iter().map(|loss| loss.parse().unwrap()).collect();
        self.disk.power_failure_with(self.now, &losses).losses.iter().map(Loss::to_string).collect()
    }

    fn names(&mut self) -> Vec<String> {
        self.call(|disk, now| disk.list(now, "")).unwrap()
    }
}
