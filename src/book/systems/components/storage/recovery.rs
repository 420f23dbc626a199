//! Recovery reads and checks the disk in this order:
//!
//! 1. The superblock. If no copy is valid and the disk is not new, the node has amnesia.
//! 2. The latest intact snapshot.
//! 3. The segments. They must form one chain, without a gap between the snapshot and the first
//!    record. A broken chain is damage, unless the snapshot covers everything before the break:
//!    then a deletion of old segments was interrupted.
//! 4. All recovered data is made durable. A torn append is truncated, with a sync, before any new
//!    append.
//!
//! Readable data is not always durable. If the previous process stopped after a failed sync, the
//! cache still shows its writes as clean, and no later sync writes them. The next power failure
//! loses them (Rebello et al., *Can Applications Recover from fsync Failures?*, USENIX ATC 2020).
//! So the superblock, and all records that are not proven to be durable, are written again before
//! they are used.
//!
//! A damaged or unreadable disk is not changed. A read error may be transient, so the caller
//! retries until its [`ReadRetries`](crate::components::storage::ReadRetries) are exhausted. A node
//! that treats a read error as damage discards an intact log. The other replicas can repair a
//! minority of such disks, but read errors often hit many disks at once.

use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, OpenMode};
use elara_base::primitives::ids::LogIndex;
use elara_patterns::low_water_mark::{Boundary, LowWaterMark};
use elara_patterns::segmented_log::{self, RecordSlot, Segment, SegmentHeader};
use elara_patterns::write_ahead_log::{self, LogEnd, LogTail, Replay};

use crate::components::storage::log::{LogLayout, SegmentFiles};
use crate::components::storage::superblock::{
    LogStage, StoredSuperblock, Superblock, SuperblockFile,
};
use crate::components::storage::{
    HardState, LogRecord, OpenedStorage, ReadRetries, Snapshot, Storage, StorageCondition,
    StorageOptions, StorageStart, VotingRights, snapshots,
};

/// See [`Storage::open`].
pub(super) fn open(
    disk: &mut Disk<'_>,
    options: StorageOptions,
    start: StorageStart,
) -> Result<OpenedStorage, DiskError> {
    let stored = SuperblockFile::read(disk, &superblock_path(&options.directory), start.retries)?;
    let storage = Storage {
        options,
        start,
        logs_created: 0,
        superblock: None,
        log: None,
        snapshot: Boundary::default(),
        low_water_mark: LowWaterMark::default(),
        poisoned_by: None,
    };

    match stored {
        StoredSuperblock::Valid(superblock) => {
            open_existing(disk, Storage { superblock: Some(superblock), ..storage })
        }
        StoredSuperblock::Missing | StoredSuperblock::Invalid
            if start.is_first && is_unused(disk, &storage.options.directory)? =>
        {
            open_new(disk, storage)
        }
        StoredSuperblock::Missing => {
            Ok(report_amnesia(disk, storage, "there is no hard state on the disk"))
        }
        StoredSuperblock::Invalid => {
            Ok(report_amnesia(disk, storage, "no copy of the hard state is valid"))
        }
    }
}

/// Formats an unused disk.
fn open_new(disk: &mut Disk<'_>, mut storage: Storage) -> Result<OpenedStorage, DiskError> {
    storage.superblock = Some(format(disk, &storage.options.directory)?);
    storage.begin_log(disk, Boundary::default())?;
    Ok(report_recovered(disk, storage, None, Vec::new()))
}

/// Recovers the snapshot and the log of a store that has a valid superblock.
fn open_existing(disk: &mut Disk<'_>, mut storage: Storage) -> Result<OpenedStorage, DiskError> {
    let directory = storage.options.directory.clone();
    storage.superblock_mut().rewrite(disk)?;
    let superblock = storage.superblock_mut().current;

    let names = disk.list(&directory)?;
    let retries = storage.start.retries;
    let snapshot = snapshots::read_newest(disk, &directory, &names, retries)?;
    let covered = snapshot.as_ref().map_or(Boundary::default(), |snapshot| Boundary {
        index: snapshot.index,
        generation: snapshot.generation,
    });

    if superblock.stage == LogStage::Pending {
        // The creation of an empty log was interrupted. That log follows this snapshot, or starts
        // at index 1.
        if superblock.origin != Boundary::default() && superblock.origin != covered {
            return Ok(report_damage(disk, storage, "the snapshot that replaced the log is lost"));
        }
        let snapshot = if covered == superblock.origin { snapshot } else { None };
        storage.snapshot = superblock.origin;
        storage.create_pending_log(disk)?;
        return Ok(report_recovered(disk, storage, snapshot, Vec::new()));
    }

    let Some(files) = read_segments(disk, &directory, retries)? else {
        return Ok(report_damage(disk, storage, "a segment cannot be read"));
    };
    let chain = match link_segments(files, &superblock, covered.index) {
        Ok(chain) => chain,
        Err(reason) => return Ok(report_damage(disk, storage, reason)),
    };

    storage.snapshot = covered;
    let records = install_chain(disk, &mut storage, chain)?;
    Ok(report_recovered(disk, storage, snapshot, records))
}

/// The result of a recovery that found no damage. A replica that lost its state earlier is still
/// rejoining, until the others readmit it.
fn report_recovered(
    disk: &mut Disk<'_>,
    storage: Storage,
    snapshot: Option<Snapshot>,
    records: Vec<LogRecord>,
) -> OpenedStorage {
    let hard_state = storage.hard_state();
    let boundary = storage.boundary();
    let condition = match hard_state.voting_rights {
        VotingRights::Full => StorageCondition::Sound,
        VotingRights::Rejoining => {
            disk.cover("storage.amnesia");
            StorageCondition::Rejoining
        }
    };
    OpenedStorage { storage, hard_state, snapshot, boundary, records, condition }
}

/// The result if the hard state is lost, so that the replica does not know how it has voted.
fn report_amnesia(disk: &mut Disk<'_>, storage: Storage, reason: &'static str) -> OpenedStorage {
    disk.cover("storage.amnesia");
    let hard_state = HardState { voting_rights: VotingRights::Rejoining, ..HardState::default() };
    without_log(storage, hard_state, StorageCondition::Amnesia(reason))
}

/// The result if the hard state is intact, but durable records are lost.
fn report_damage(disk: &mut Disk<'_>, storage: Storage, reason: &'static str) -> OpenedStorage {
    disk.cover("storage.damage-found");
    let hard_state = storage.hard_state();
    without_log(storage, hard_state, StorageCondition::Damaged(reason))
}

fn without_log(
    storage: Storage,
    hard_state: HardState,
    condition: StorageCondition,
) -> OpenedStorage {
    let boundary = Boundary::default();
    OpenedStorage { storage, hard_state, snapshot: None, boundary, records: Vec::new(), condition }
}

/// Durably creates the directory, and an empty superblock. The name of the superblock becomes
/// durable with the first segment; no promise is made before.
pub(super) fn format(disk: &mut Disk<'_>, directory: &str) -> Result<SuperblockFile, DiskError> {
    match disk.create_directory(directory) {
        Ok(()) | Err(DiskError::Exists) => disk.sync_directory("")?,
        Err(error) => return Err(error),
    }
    SuperblockFile::create(disk, &superblock_path(directory))
}

/// Deletes all segments, and all snapshots except the one at `keep`. The caller must sync the
/// directory. After a power failure, this is repeated.
pub(super) fn delete_log_files(
    disk: &mut Disk<'_>,
    directory: &str,
    keep: LogIndex,
) -> Result<(), DiskError> {
    for name in disk.list(directory)? {
        let is_segment = segmented_log::first_index_of(&name).is_some();
        let is_other_snapshot = snapshots::parse_index(&name).is_some_and(|index| index != keep);
        if is_segment || is_other_snapshot || name == snapshots::PARTIAL_FILE {
            disk.remove(&format!("{directory}/{name}"))?;
        }
    }
    Ok(())
}

/// The segments as read from disk, linked and not yet changed.
#[derive(Default)]
struct SegmentChain {
    segments: Vec<Segment>,
    records: Vec<LogRecord>,
    tail: LogTail,
    /// The content of the last segment's file.
    bytes: Vec<u8>,
    /// The last index that the superblock or a record proves to be durable.
    known_durable: LogIndex,
    /// How the last file ends; `None` before the first file.
    end: Option<LogEnd>,
    /// Files that are not in the chain and can be deleted.
    obsolete: Vec<String>,
}

/// A file that may be a segment.
struct SegmentFile {
    name: String,
    header: Option<SegmentHeader>,
    bytes: Vec<u8>,
}

impl SegmentFile {
    /// The first index of the segment, from the header, or from the file name if there is none.
    fn first_index(&self) -> LogIndex {
        let from_name = segmented_log::first_index_of(&self.name);
        let from_header = self.header.as_ref().map(SegmentHeader::first_index);
        from_header.or(from_name).expect("only files with the name of a segment are read")
    }

    /// Whether the creation of this segment was interrupted before any record was appended.
    fn is_unfinished(&self) -> bool {
        let body = self.bytes.get(segmented_log::HEADER_BYTES..).unwrap_or(&[]);
        self.header.is_none() && !write_ahead_log::contains_record(body)
    }
}

/// Reads all segments, oldest first; `None` if one of them is unreadable.
fn read_segments(
    disk: &mut Disk<'_>,
    directory: &str,
    retries: ReadRetries,
) -> Result<Option<Vec<SegmentFile>>, DiskError> {
    let mut files = Vec::new();
    for name in disk.list(directory)? {
        if segmented_log::first_index_of(&name).is_none() {
            continue;
        }
        let bytes = match disk.read_all(&format!("{directory}/{name}")) {
            Err(DiskError::Read) if retries == ReadRetries::Exhausted => return Ok(None),
            result => result?,
        };
        files.push(SegmentFile { name, header: SegmentHeader::decode(&bytes), bytes });
    }
    files.sort_by_key(SegmentFile::first_index);
    Ok(Some(files))
}

/// Links the files, oldest first, to the log of the `superblock`. `covered` is the last index of
/// the snapshot. An error means damage.
fn link_segments(
    mut files: Vec<SegmentFile>,
    superblock: &Superblock,
    covered: LogIndex,
) -> Result<SegmentChain, &'static str> {
    let mut chain = SegmentChain { known_durable: superblock.durable, ..SegmentChain::default() };

    // If power failed while the last segment was created, the previous one had already been synced.
    let unfinished = files.pop_if(|last| last.is_unfinished());
    let is_last_synced = unfinished.is_some();
    chain.obsolete.extend(unfinished.map(|file| file.name));

    let count = files.len();
    for (index, file) in files.into_iter().enumerate() {
        // A file without a valid header is damage, unless a later segment shows that the snapshot
        // covers it. Replaying that segment then replaces `chain.end`.
        let Some(header) = file.header else {
            chain.end = Some(LogEnd::Damaged);
            chain.obsolete.push(file.name);
            continue;
        };
        if header.log != superblock.log {
            return Err("a segment belongs to another log");
        }

        // A break in the chain is harmless only if the snapshot covers everything before it.
        let is_first_file = chain.segments.is_empty() && chain.end.is_none();
        if !is_first_file && header.follows(superblock.log, chain.tail).is_err() {
            if header.first_index() > covered.next() {
                return Err("records are missing in the middle of the log");
            }
            chain.drop_covered();
        }

        chain.replay(header, file.bytes);

        // Only the last segment can have unsynced records, and so a torn tail.
        let may_be_torn = index + 1 == count && !is_last_synced;
        if !may_be_torn && chain.end != Some(LogEnd::Clean) {
            chain.end = Some(LogEnd::Damaged);
        }
    }
    chain.validate(superblock, covered)
}

impl SegmentChain {
    /// Drops the segments so far, which the snapshot covers.
    fn drop_covered(&mut self) {
        let covered = self.segments.drain(..).map(|segment| segment.header.first_index());
        self.obsolete.extend(covered.map(segmented_log::file_name));
        self.records.clear();
    }

    /// Adds a segment to the chain, with the valid records of its file.
    fn replay(&mut self, header: SegmentHeader, bytes: Vec<u8>) {
        let mut replay = Replay::new(&bytes[segmented_log::HEADER_BYTES..], header.previous);
        let mut segment = Segment::new(header);
        loop {
            // The valid part of the segment ends where the next record starts.
            segment.bytes = (segmented_log::HEADER_BYTES + replay.position()) as u64;
            let Some(record) = replay.next() else { break };

            let LogTail { generation, checksum, .. } = replay.tail();
            segment.slots.push(RecordSlot { offset: segment.bytes, generation, checksum });
            self.known_durable = self.known_durable.max(record.durable_through());
            self.records.push(LogRecord {
                kind: record.kind,
                generation: record.generation,
                index: record.index,
                payload: Rc::from(record.payload),
            });
        }

        self.segments.push(segment);
        self.tail = replay.tail();
        self.end = Some(replay.end());
        self.bytes = bytes;
    }

    /// Checks that no durable record is missing. `covered` is the last index of the snapshot.
    fn validate(self, superblock: &Superblock, covered: LogIndex) -> Result<Self, &'static str> {
        let Some(first) = self.segments.first() else {
            return Err("the log is gone");
        };
        if first.header.previous.index > covered {
            return Err("records are missing between the snapshot and the log");
        }
        if self.end == Some(LogEnd::Damaged) {
            return Err("a record is damaged that was durable");
        }
        if self.tail.index < superblock.durable && covered < superblock.durable {
            return Err("the log ends before its last durable record");
        }
        Ok(self)
    }
}

/// The offset in the file from which `segment` may exist only in the cache: the end of the record
/// `known_durable`. Returns 0 if that record is in an earlier segment, because then the header may
/// not be durable either.
fn offset_after(segment: &Segment, known_durable: LogIndex) -> u64 {
    if known_durable < segment.first() { 0 } else { segment.offset_of(known_durable.next()) }
}

/// Uses the chain as the log of the store: deletes unneeded files, truncates a torn append, and
/// makes everything durable. Returns the records of the log.
fn install_chain(
    disk: &mut Disk<'_>,
    storage: &mut Storage,
    chain: SegmentChain,
) -> Result<Vec<LogRecord>, DiskError> {
    let layout = LogLayout {
        directory: storage.options.directory.clone(),
        segment_bytes: storage.options.segment_bytes,
    };
    let snapshot = storage.snapshot;

    if let Some(LogEnd::TornTail { stranded }) = chain.end {
        disk.cover("wal.torn-tail-cut");
        let last = chain.tail.index;
        disk.note(|| {
            format!("truncates its log after {last}, because the next record is incomplete")
        });
        // Some records after the incomplete one have reached the disk. They are cut off too.
        if stranded > 0 {
            disk.cover("wal.unsynced-survived");
        }
    }

    // Cut off a torn tail, and write the records again that may exist only in the cache.
    let last = chain.segments.last().expect("a valid chain has a segment");
    let active = disk.open(&layout.path(last.header.first_index()), OpenMode::Existing)?;
    disk.set_len(active, last.bytes)?;
    let rewrite_from = offset_after(last, chain.known_durable);
    if rewrite_from < last.bytes {
        disk.write(active, rewrite_from, &chain.bytes[rewrite_from as usize..last.bytes as usize])?;
    }
    disk.sync(active)?;

    delete_unneeded_files(disk, &layout.directory, snapshot.index, &chain.obsolete)?;

    let log = SegmentFiles::from_segments(layout, chain.segments, active);
    let log_matches_snapshot = log.generation_at(snapshot.index) == Some(snapshot.generation);
    storage.log = Some(log);
    if !log_matches_snapshot && snapshot.index > LogIndex(0) {
        // Power failed between the installation of a snapshot and the replacement of the log; or
        // the log ended before the snapshot.
        storage.begin_log(disk, snapshot)?;
        return Ok(Vec::new());
    }
    storage.low_water_mark.advance(snapshot.index);

    // The whole log is durable now. From here on, a shorter one is damaged.
    let last_index = storage.last_index();
    let superblock = storage.superblock_mut();
    superblock.current.durable = last_index;
    superblock.write_through(disk)?;
    Ok(chain.records)
}

/// Durably deletes the `obsolete` segments, and all snapshots except the one at `keep`.
fn delete_unneeded_files(
    disk: &mut Disk<'_>,
    directory: &str,
    keep: LogIndex,
    obsolete: &[String],
) -> Result<(), DiskError> {
    let is_other_snapshot =
        |name: &str| snapshots::parse_index(name).is_some_and(|index| index != keep);
    let names = disk.list(directory)?;
    if names.iter().any(|name| is_other_snapshot(name)) {
        // The last process may have crashed before the name of the latest snapshot was durable.
        // Sync it first, or a power failure could leave no snapshot at all.
        disk.sync_directory(directory)?;
    }

    for name in names {
        if is_other_snapshot(&name) || name == snapshots::PARTIAL_FILE || obsolete.contains(&name) {
            disk.remove(&format!("{directory}/{name}"))?;
        }
    }
    disk.sync_directory(directory)
}

fn superblock_path(directory: &str) -> String {
    format!("{directory}/superblock")
}

/// Whether no record was ever written. An interrupted first start leaves at most an empty log.
fn is_unused(disk: &mut Disk<'_>, directory: &str) -> Result<bool, DiskError> {
    let names = match disk.list(directory) {
        Err(DiskError::NotFound) => return Ok(true),
        names => names?,
    };

    for name in names {
        let is_segment = segmented_log::first_index_of(&name).is_some();
        let has_records = is_segment
            && disk.read_all(&format!("{directory}/{name}"))?.len() > segmented_log::HEADER_BYTES;
        if has_records || snapshots::parse_index(&name).is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}
