//! A storage engine for one node: a log-structured merge (LSM) tree with a write-ahead log.
//!
//! Each change is appended to the log and inserted into the memtable. A full memtable is flushed to
//! a sorted run, and runs are merged into larger ones. So the disk sees only appends, and files
//! that never change.
//!
//! The engine relies on these patterns: [`write_ahead_log`](elara_patterns::write_ahead_log) keeps
//! the changes that are only in memory, [`manifest`](elara_patterns::manifest) records which runs
//! are live, [`sequence_numbers`](elara_patterns::sequence_numbers) order the versions of a key,
//! [`tombstone_retention`](elara_patterns::tombstone_retention) decides which versions a merge
//! drops, and a [`bloom_filter`](elara_patterns::bloom_filter) makes reads cheap.
//!
//! ```text
//! <directory>/000000000042.run    sorted runs
//! <directory>-manifest/           the manifest, see `storage`
//! <directory>-log/                the write-ahead log, see `storage`
//! ```
//!
//! If your node has its own log, use only the [`LsmTree`]. After a restart, replay your log from
//! the entry after [`LsmTree::flushed`].

mod manifest_log;
mod notes;
mod run;
pub mod tree;

use std::cmp::Reverse;
use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_base::primitives::text::Text;
use elara_patterns::bloom_filter::{BloomFilter, KeyHash};
use elara_patterns::manifest::{FileNumber, LiveFiles};
use elara_patterns::sequence_numbers::KeyVersion;
use elara_patterns::tombstone_retention::MergedVersion;

use crate::components::codec::{Reader, Writer};
use crate::components::lsm::tree::{CompactionStep, LsmTree};
use crate::components::storage::{
    DiscardRule, LogRecord, LogRules, OpenedStorage, Snapshot, Storage, StorageCondition,
    StorageStart,
};

/// The coverage points of the engine.
pub const COVERAGE_POINTS: &[&str] = &["lsm.flushed", "lsm.merged"];

/// The generation of all log records: a single node has no elections.
const GENERATION: Generation = Generation(1);

/// The options of the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LsmOptions {
    /// The directory of the runs, in the root of the disk. The names of the other two directories
    /// start with it.
    pub directory: String,
    /// The size of a full memtable, and of merged runs, in bytes.
    pub memtable_bytes: usize,
    /// The size ratio between a level and the one above it.
    pub growth: u64,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self { directory: "lsm".to_owned(), memtable_bytes: 64 << 10, growth: 10 }
    }
}

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Debug)]
pub struct LsmRules {
    /// Whether a run found on disk is live.
    pub is_live: fn(&LiveFiles, FileNumber) -> bool,
    /// The sort key of a run in the search order, from its level, newest sequence number and file
    /// number.
    pub search_order: fn(u8, LogIndex, FileNumber) -> (u8, Reverse<u64>),
    /// Whether a merge keeps a version.
    pub is_needed: fn(&MergedVersion<'_>) -> bool,
    /// Whether to read a run for a key.
    pub may_contain: fn(&BloomFilter, KeyHash) -> bool,
    /// The rules of the write-ahead log.
    pub log: LogRules,
}

impl Default for LsmRules {
    fn default() -> Self {
        Self {
            is_live: |files, number| files.numbers.contains(&number),
            search_order: tree::newest_first,
            is_needed: |version| version.is_needed(),
            may_contain: BloomFilter::may_contain,
            log: LogRules::default(),
        }
    }
}

/// Why the engine cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenError {
    /// A disk operation failed. `Read` may be transient.
    Disk(DiskError),
    /// The disk lost or changed durable data, and there is no other copy.
    Lost(&'static str),
}

impl From<DiskError> for OpenError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

/// A single node has no other copy, so it does not open a store that has lost data.
fn require_sound(opened: OpenedStorage) -> Result<OpenedStorage, OpenError> {
    match opened.condition {
        StorageCondition::Sound => Ok(opened),
        StorageCondition::Rejoining => Err(OpenError::Lost("the store was reset after a loss")),
        StorageCondition::Amnesia(reason) | StorageCondition::Damaged(reason) => {
            Err(OpenError::Lost(reason))
        }
    }
}

/// A change of one key: its new value, or `None` to delete it.
pub type KeyChange = (Vec<u8>, Option<Vec<u8>>);

/// An opened store.
#[derive(Debug)]
pub struct OpenedStore {
    /// The store.
    pub store: LsmStore,
    /// The changes that were only in the log, in order.
    pub replayed: Vec<(LogIndex, Vec<KeyChange>)>,
}

/// An LSM tree with a write-ahead log.
#[derive(Debug)]
pub struct LsmStore {
    log: Storage,
    tree: LsmTree,
}

impl LsmStore {
    /// Opens the store, and creates it at the first start.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(
        disk: &mut Disk<'_>,
        options: LsmOptions,
        rules: LsmRules,
        start: StorageStart,
    ) -> Result<OpenedStore, OpenError> {
        let directory = format!("{}-log", options.directory);
        // One flush then frees about one segment of the log.
        let log_options = rules.log.storage_options(directory, options.memtable_bytes as u64);

        let mut tree = LsmTree::open(disk, options, rules, start)?;
        let OpenedStorage { storage: mut log, records, boundary, .. } =
            require_sound(Storage::open(disk, log_options, start)?)?;
        // `boundary` is the last record that the log has deleted. The runs must cover it.
        if boundary.index > tree.flushed() {
            return Err(OpenError::Lost("changes are missing between the runs and the log"));
        }

        let flushed = tree.flushed();
        let mut replayed = Vec::new();
        for record in records.iter().filter(|record| record.index > flushed) {
            let changes = decode(&record.payload);
            let changes = changes.expect("the record has a checksum, and this code wrote it");
            insert(&mut tree, record.index, &changes);
            replayed.push((record.index, changes));
        }

        // Bring the log in line with the runs. Power may have failed between a flush and the
        // truncation of the log; or the log may end before the flushed changes.
        log.install_snapshot(disk, &flush_marker(flushed))?;
        Ok(OpenedStore { store: Self { log, tree }, replayed })
    }

    /// Applies several changes atomically, and returns their sequence number. They are not durable
    /// yet: acknowledge them when [`durable`](Self::durable) has reached that number. If flushes
    /// have fallen behind, the write stalls: it runs [`step`](Self::step) until they have caught
    /// up.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn write(
        &mut self,
        disk: &mut Disk<'_>,
        changes: &[KeyChange],
    ) -> Result<LogIndex, DiskError> {
        while self.tree.must_stall_writes() {
            match self.step(disk) {
                Ok(_) | Err(DiskError::Read) => {} // a merge failed; flushes continue
                Err(error) => return Err(error),
            }
        }

        let index = self.log.last_index().next();
        let payload = Rc::from(encode(changes));
        // The log has only one type of record, so `kind` is arbitrary.
        self.log.append(disk, &[LogRecord { kind: 0, generation: GENERATION, index, payload }])?;

        disk.note(|| {
            let texts =
                changes.iter().map(|(key, value)| notes::format_change(key, value.as_deref()));
            notes::wrote(texts.map(|text| format!("#{} {text}", index.0)))
        });

        insert(&mut self.tree, index, changes);
        Ok(index)
    }

    /// Makes all changes durable.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn sync(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.log.sync(disk)
    }

    /// Starts to make all changes durable, see [`Storage::start_sync`].
    ///
    /// # Errors
    /// The error of an earlier disk operation.
    pub fn start_sync(&mut self, disk: &mut Disk<'_>) -> Result<Option<DiskTicket>, DiskError> {
        self.log.start_sync(disk)
    }

    /// Writes cached data to disk, if the log does not do so at each sync
    /// (`WritePolicy::WriteBack`).
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn write_back(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.log.flush(disk)
    }

    /// Handles the end of a background sync.
    ///
    /// # Errors
    /// The given error: stop the node.
    pub fn sync_ended(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        self.log.sync_ended(ticket, result).map(drop)
    }

    /// The sequence number of the last change.
    #[must_use]
    pub fn last(&self) -> LogIndex {
        self.log.last_index()
    }

    /// The last durable change. All changes through it may be acknowledged.
    #[must_use]
    pub fn durable(&self) -> LogIndex {
        self.log.acknowledgeable_index().max(self.tree.flushed())
    }

    /// Whether a flush is due.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.tree.is_full()
    }

    /// See [`Node::variables`](elara_base::node::Node::variables).
    #[must_use]
    pub fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let mut newest: Vec<_> = self.tree.memtable.versions_from(b"").collect();
        newest.dedup_by_key(|version| version.key);
        let changes = newest.iter().map(|version| notes::format_change(version.key, version.value));
        let mut variables = vec![("memtable", changes.map(Text::quotation).collect())];

        if self.tree.rules.log.discards == DiscardRule::LowWaterMark {
            let mark = Text::quotation(format!("#{}", self.tree.flushed().0));
            variables.push(("low-water-mark", vec![mark]));
        }
        variables
    }

    /// The tree, for reads and snapshots.
    #[must_use]
    pub const fn tree(&mut self) -> &mut LsmTree {
        &mut self.tree
    }

    /// Does a flush, or the next part of a merge. Returns whether more work is pending.
    ///
    /// # Errors
    /// As [`LsmTree::step`].
    pub fn step(&mut self, disk: &mut Disk<'_>) -> Result<bool, DiskError> {
        if let Some(CompactionStep::Flushed(through)) = self.tree.step(disk)? {
            self.log.save_snapshot(disk, &flush_marker(through))?;
            self.log.discard_through(disk, through)?;
        }
        Ok(self.tree.wants_step())
    }
}

/// The snapshot that replaces the flushed part of the log. Its body is empty, because the runs
/// contain the state.
fn flush_marker(flushed: LogIndex) -> Snapshot {
    Snapshot { index: flushed, generation: GENERATION, body: Rc::from([]) }
}

fn insert(tree: &mut LsmTree, sequence: LogIndex, changes: &[KeyChange]) {
    for (key, value) in changes {
        tree.insert(KeyVersion { key, sequence, value: value.as_deref() });
    }
}

fn encode(changes: &[KeyChange]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.number(changes.len() as u64);
    for (key, value) in changes {
        writer.bytes(key);
        writer.tag(u8::from(value.is_some()));
        if let Some(value) = value {
            writer.bytes(value);
        }
    }
    writer.finish()
}

fn decode(bytes: &[u8]) -> Option<Vec<KeyChange>> {
    let mut reader = Reader::new(bytes);
    let mut changes = Vec::new();
    for _ in 0..reader.count()? {
        let key = reader.bytes()?.to_vec();
        let has_value = reader.tag()? == 1;
        let value = if has_value { Some(reader.bytes()?.to_vec()) } else { None };
        changes.push((key, value));
    }
    Some(changes)
}

#[cfg(test)]
mod crash_tests;
