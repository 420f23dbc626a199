//! The durable state of a replica on one disk: hard state, log and snapshot.
//!
//! Three patterns are used: [`write_ahead_log`](elara_patterns::write_ahead_log) decides which
//! bytes are valid, [`segmented_log`](elara_patterns::segmented_log) links the files to one log,
//! and [`low_water_mark`](elara_patterns::low_water_mark) decides what can be deleted. The patterns
//! do no I/O; only this component accesses the disk.
//!
//! ```text
//! <directory>/superblock                     hard state and log id, in two alternating slots
//! <directory>/00000000000000000001.log ...   segments: a header sector, then records
//! <directory>/snapshot-00000000000000000042  the state machine through index 42
//! <directory>/snapshot.partial               the next snapshot while it is written
//! ```
//!
//! # Guarantees
//!
//! - [`sync`](Storage::sync), [`save_hard_state`](Storage::save_hard_state),
//!   [`save_snapshot`](Storage::save_snapshot), [`install_snapshot`](Storage::install_snapshot),
//!   [`truncate_from`](Storage::truncate_from) and [`reset`](Storage::reset) are durable when they
//!   return. If power fails between two of their disk operations, [`open`](Storage::open) finds the
//!   old or the new state, or completes the change.
//! - Everything that `open` returns is durable. After a process crash, files may show data that is
//!   only cached. If the node used a vote or a record from the cache, a later power failure could
//!   lose it and break a promise.
//! - Every replacement of the whole log is a single write of the superblock, which contains the id
//!   of the new log. The files of the old log are deleted before the new one gets records.
//!
//! # When a disk operation fails
//!
//! After a failed sync, it is unknown which pages reached the disk, and the operating system may
//! have marked them clean. So a second sync that succeeds proves nothing (Rebello et al., *Can
//! Applications Recover from fsync Failures?*, USENIX ATC 2020). An error therefore poisons the
//! store: all later operations return it, so stop the node. There are two exceptions. After `Full`
//! or `Write` from [`append`](Storage::append), the log is as it was before the records that did
//! not fit. If a snapshot cannot be written, the previous one stays.

mod compaction;
mod log;
mod recovery;
mod retries;
mod rules;
mod snapshots;
mod superblock;

use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::{Disk, Machine};
use elara_base::node::disk::{DiskError, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_patterns::low_water_mark::{Boundary, LowWaterMark};

use crate::components::storage::log::SegmentFiles;
pub use crate::components::storage::retries::{READ_RETRY_INTERVAL, ReadAttempts, ReadRetries};
pub use crate::components::storage::rules::{DiscardRule, LogRules};
use crate::components::storage::superblock::SuperblockFile;

/// The interval at which cached data is written to disk under [`WritePolicy::WriteBack`], similar
/// to that of an operating system.
pub const WRITE_BACK_EVERY: Duration = Duration::from_millis(500);

/// The coverage points of a store.
pub const COVERAGE_POINTS: &[&str] = &[
    "snapshot.installed",
    "storage.amnesia",
    "storage.damage-found",
    "wal.segment-discarded",
    "wal.segment-rolled",
    "wal.torn-tail-cut",
    "wal.unsynced-survived",
];

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    /// The type of the payload; the store ignores it.
    pub kind: u8,
    /// The generation of the leader that created the entry. It never decreases along the log.
    pub generation: Generation,
    /// The index in the log. Indices have no gaps.
    pub index: LogIndex,
    /// The content, shared so that a leader encodes an entry only once for its disk and all
    /// followers.
    pub payload: Rc<[u8]>,
}

/// Whether a replica may vote and acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VotingRights {
    /// It has never lost a vote or an acknowledged entry, or the others have readmitted it.
    #[default]
    Full,
    /// It has lost votes or acknowledged entries, and is not readmitted yet.
    Rejoining,
}

/// A replica's durable state besides its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The highest known generation.
    pub generation: Generation,
    /// The candidate that it voted for in that generation.
    pub voted_for: Option<NodeId>,
    /// Whether its votes and acknowledgements count. [`Storage::reset`] revokes this durably. Save
    /// [`VotingRights::Full`] after the others have readmitted the replica.
    pub voting_rights: VotingRights,
}

/// The encoded state of the state machine after all entries through an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The last included entry.
    pub index: LogIndex,
    /// The generation of that entry.
    pub generation: Generation,
    /// The state, including sessions and membership.
    pub body: Rc<[u8]>,
}

/// When writes are synced to the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WritePolicy {
    /// At each sync, before the call returns.
    #[default]
    WriteThrough,
    /// Later, when a timer calls [`Storage::flush`]. A sync returns at once, and its caller wrongly
    /// believes that the data is durable. This is the bug of trusting the page cache.
    WriteBack,
}

const fn stop_reason(error: DiskError) -> &'static str {
    match error {
        DiskError::Full => "the disk is full",
        DiskError::Lost => "the disk lost durable data",
        _ => "the disk failed",
    }
}

/// Stops the node if its disk failed: a failed disk is not trusted again.
pub fn stop_on_failure(result: Result<(), DiskError>, machine: &mut Machine<'_>) {
    if let Err(error) = result {
        machine.stop(stop_reason(error));
    }
}

/// The options of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageOptions {
    /// The store's own directory, in the root of the disk.
    pub directory: String,
    /// The maximum size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// When records become durable.
    pub log: WritePolicy,
    /// When the hard state becomes durable.
    pub hard_state: WritePolicy,
    /// Which part of the log may be deleted.
    pub discard: DiscardRule,
}

impl Default for StorageOptions {
    fn default() -> Self {
        Self {
            directory: "data".to_owned(),
            segment_bytes: 64 << 10,
            log: WritePolicy::default(),
            hard_state: WritePolicy::default(),
            discard: DiscardRule::default(),
        }
    }
}

/// The inputs of recovery, besides the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageStart {
    /// Whether this is the first start of the node, on an unused disk.
    pub is_first: bool,
    /// Random bits, for the ids of new logs.
    pub entropy: u128,
    /// How to treat read errors.
    pub retries: ReadRetries,
}

impl StorageStart {
    /// The inputs for the current start of the node, with fresh random bits.
    pub fn new(machine: &mut Machine<'_>, retries: ReadRetries) -> Self {
        let high = machine.random().word();
        let low = machine.random().word();
        let entropy = u128::from(high) << 64 | u128::from(low);
        Self { is_first: machine.is_first_start(), entropy, retries }
    }
}

/// How much of the durable state can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageCondition {
    /// All of it.
    Sound,
    /// Everything since the last reset. The replica is not readmitted yet, and continues to catch
    /// up.
    Rejoining,
    /// The hard state is lost. The replica must not vote or acknowledge before it is readmitted.
    /// Call [`reset`](Storage::reset) before using the store.
    Amnesia(&'static str),
    /// Durable records are lost. Call [`reset`](Storage::reset) before using the store.
    Damaged(&'static str),
}

/// The recovered state.
#[derive(Debug)]
pub struct OpenedStorage {
    /// The store.
    pub storage: Storage,
    /// The hard state; the default with `Rejoining` if none was found.
    pub hard_state: HardState,
    /// The newest snapshot.
    pub snapshot: Option<Snapshot>,
    /// The last deleted entry, before the first record.
    pub boundary: Boundary,
    /// The log after the boundary. It may start before the end of the snapshot.
    pub records: Vec<LogRecord>,
    /// Whether the state can be trusted. If not, snapshot and records may be missing.
    pub condition: StorageCondition,
}

/// The durable state of a replica.
#[derive(Debug)]
pub struct Storage {
    options: StorageOptions,
    start: StorageStart,
    /// The number of logs created since the start. It makes their ids differ.
    logs_created: u128,
    superblock: Option<SuperblockFile>,
    /// `None` while a damaged store needs a reset.
    log: Option<SegmentFiles>,
    /// The last entry that the newest snapshot covers.
    snapshot: Boundary,
    low_water_mark: LowWaterMark,
    /// The first fatal disk error, which all later operations return.
    poisoned_by: Option<DiskError>,
}

impl Storage {
    /// Opens the store: reads the hard state, the snapshot and the log, and makes them durable. At
    /// the first start, it formats the disk.
    ///
    /// # Errors
    /// Disk errors. `Read` may be transient, so retry. When no retries are left, an unreadable file
    /// counts as lost instead.
    pub fn open(
        disk: &mut Disk<'_>,
        options: StorageOptions,
        start: StorageStart,
    ) -> Result<OpenedStorage, DiskError> {
        recovery::open(disk, options, start)
    }

    /// Closes all files.
    pub fn close(self, disk: &mut Disk<'_>) {
        if let Some(log) = self.log {
            log.close(disk);
        }
        if let Some(superblock) = self.superblock {
            superblock.close(disk);
        }
    }

    /// Appends records to the cached log. Do not acknowledge them before a sync.
    ///
    /// # Errors
    /// `Full`, `Write`: perhaps only a prefix of the records was appended, see
    /// [`last_index`](Self::last_index); the caller may continue. `Sync` if a new segment was
    /// needed: stop the node.
    ///
    /// # Panics
    /// If a record does not follow the previous one.
    pub fn append(&mut self, disk: &mut Disk<'_>, records: &[LogRecord]) -> Result<(), DiskError> {
        self.check_poisoned()?;

        // A full disk or a failed write leaves the log intact, so they do not poison the store.
        let result = self.log_mut().append(disk, records);
        if result == Err(DiskError::Full) {
            self.note_disk_full(disk);
        }
        if let Err(DiskError::Full | DiskError::Write) = result {
            return result;
        }

        let result = result.and_then(|()| match self.options.discard {
            DiscardRule::LowWaterMark | DiscardRule::Never => Ok(()),
            // An ablation: deletes the oldest segments, even if no snapshot covers them.
            DiscardRule::Rotation => self.rotate(disk),
        });
        self.poison_on_error(result)
    }

    /// Syncs all appended records.
    ///
    /// # Errors
    /// `Sync`: stop the node.
    pub fn sync(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        match self.options.log {
            WritePolicy::WriteThrough => self.flush_log(disk),
            WritePolicy::WriteBack => self.check_poisoned(),
        }
    }

    /// Starts a background sync of all appended records; `None` if they are durable already. When
    /// `on_disk` gets the ticket, pass it to [`sync_ended`](Self::sync_ended).
    ///
    /// # Errors
    /// The error of an earlier failed operation.
    pub fn start_sync(&mut self, disk: &mut Disk<'_>) -> Result<Option<DiskTicket>, DiskError> {
        self.check_poisoned()?;
        Ok(match self.options.log {
            WritePolicy::WriteThrough => self.log_mut().start_sync(disk),
            WritePolicy::WriteBack => None,
        })
    }

    /// Handles the end of a background sync. Returns the last index that may be acknowledged.
    ///
    /// # Errors
    /// The given error: stop the node.
    pub fn sync_ended(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
    ) -> Result<LogIndex, DiskError> {
        self.poison_on_error(result)?;
        self.log_mut().sync_ended(ticket);
        Ok(self.acknowledgeable_index())
    }

    /// Syncs all cached writes. A timer calls this under [`WritePolicy::WriteBack`].
    ///
    /// # Errors
    /// `Sync`: stop the node.
    pub fn flush(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.flush_log(disk)?;
        let result = self.superblock_mut().sync(disk);
        self.poison_on_error(result)
    }

    /// Truncates the log: durably removes the records from `from` on.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    ///
    /// # Panics
    /// If `from` is already discarded: discarded records are committed.
    pub fn truncate_from(&mut self, disk: &mut Disk<'_>, from: LogIndex) -> Result<(), DiskError> {
        self.check_poisoned()?;
        assert!(from >= self.first_index(), "discarded records are not truncated");
        if from > self.last_index() {
            return Ok(());
        }

        let result = self.truncate(disk, from);
        self.poison_on_error(result)
    }

    /// Removes the records from `from` on. If the superblock lists some of them as durable, it is
    /// corrected first.
    fn truncate(&mut self, disk: &mut Disk<'_>, from: LogIndex) -> Result<(), DiskError> {
        let superblock = self.superblock_mut();
        if superblock.current.durable >= from {
            // Otherwise recovery would report the truncated records as lost.
            superblock.current.durable = from.previous();
            superblock.write_through(disk)?;
        }
        self.log_mut().truncate_from(disk, from)
    }

    /// Saves the hard state, durably under [`WritePolicy::WriteThrough`].
    ///
    /// # Errors
    /// Disk errors: stop the node.
    ///
    /// # Panics
    /// If the generation decreases.
    pub fn save_hard_state(
        &mut self,
        disk: &mut Disk<'_>,
        hard_state: HardState,
    ) -> Result<(), DiskError> {
        self.check_poisoned()?;

        let policy = self.options.hard_state;
        let durable = self.log_mut().durable();
        let superblock = self.superblock_mut();
        let saved = superblock.current.hard_state;
        assert!(hard_state.generation >= saved.generation, "generations never decrease");

        superblock.current.hard_state = hard_state;
        // This write also updates the last index that recovery expects to find.
        superblock.current.durable = durable;
        let result = match policy {
            WritePolicy::WriteThrough => superblock.write_through(disk),
            WritePolicy::WriteBack => superblock.write(disk),
        };
        self.poison_on_error(result)
    }

    /// The last index of the log; if it is empty, that of the boundary.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        self.log().tail().index
    }

    /// The index of the first record, or of the next one if the log is empty.
    #[must_use]
    pub fn first_index(&self) -> LogIndex {
        self.boundary().index.next()
    }

    /// The last deleted entry, which the first record follows.
    #[must_use]
    pub fn boundary(&self) -> Boundary {
        self.log().boundary()
    }

    /// The last index that may be acknowledged: the last durable one, or under
    /// [`WritePolicy::WriteBack`] simply the last one.
    #[must_use]
    pub fn acknowledgeable_index(&self) -> LogIndex {
        match self.options.log {
            WritePolicy::WriteThrough => self.log().durable(),
            WritePolicy::WriteBack => self.last_index(),
        }
    }

    /// The saved hard state.
    #[must_use]
    pub fn hard_state(&self) -> HardState {
        self.superblock.as_ref().map_or(HardState::default(), |saved| saved.current.hard_state)
    }

    fn flush_log(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.check_poisoned()?;
        let result = self.log_mut().sync(disk);
        self.poison_on_error(result)
    }

    fn log(&self) -> &SegmentFiles {
        self.log.as_ref().expect("a damaged store is reset before use")
    }

    fn log_mut(&mut self) -> &mut SegmentFiles {
        self.log.as_mut().expect("a damaged store is reset before use")
    }

    fn superblock_mut(&mut self) -> &mut SuperblockFile {
        self.superblock.as_mut().expect("a damaged store is reset before use")
    }

    /// Returns the error that has poisoned the store, if there is one.
    fn check_poisoned(&self) -> Result<(), DiskError> {
        self.poisoned_by.map_or(Ok(()), Err)
    }

    /// Passes `result` on. If it is an error, all later operations fail too.
    fn poison_on_error<T>(&mut self, result: Result<T, DiskError>) -> Result<T, DiskError> {
        if let Err(error) = result {
            self.poisoned_by.get_or_insert(error);
        }
        result
    }
}

#[cfg(test)]
mod crash_tests;
#[cfg(test)]
pub(crate) mod test_disk;
#[cfg(test)]
mod tests;
