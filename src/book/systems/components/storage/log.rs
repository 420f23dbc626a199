//! The files of the segmented write-ahead log. The order of the disk operations keeps the segments
//! linked.
//!
//! Every record is written at a known offset, not "at the end of the file": after a failed write,
//! the file may be longer than the log.
//!
//! Records are appended to the last segment, the *active* one. To *roll* is to close that segment
//! and start the next.

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, DiskTicket, FileId, OpenMode};
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_patterns::low_water_mark::Boundary;
use elara_patterns::segmented_log::{
    self, LogId, RecordSlot, Segment, SegmentHeader, SegmentedLog,
};
use elara_patterns::write_ahead_log::{self, LogTail, RecordView};

use crate::components::storage::LogRecord;

/// The number of closed segments that rotation keeps.
const ROTATION_KEPT_SEGMENTS: usize = 4;

/// The location of a log, and the size of its segments.
#[derive(Clone, Debug)]
pub(super) struct LogLayout {
    pub directory: String,
    pub segment_bytes: u64,
}

impl LogLayout {
    /// The path of the segment whose first record is `first`.
    pub(super) fn path(&self, first: LogIndex) -> String {
        format!("{}/{}", self.directory, segmented_log::file_name(first))
    }
}

/// Records that are encoded, but not written yet.
#[derive(Debug, Default)]
struct Batch {
    bytes: Vec<u8>,
    slots: Vec<RecordSlot>,
    tail: LogTail,
}

/// The log on disk.
///
/// Invariant: all segments but the active one are durable and closed.
#[derive(Debug)]
pub(super) struct SegmentFiles {
    layout: LogLayout,
    log: SegmentedLog,
    active: FileId,
    durable: LogIndex,
    /// The background syncs in progress, with the last index that each makes durable.
    syncing: Vec<(DiskTicket, LogIndex)>,
    batch: Batch,
    /// Whether a failed write may have left invalid bytes after the end of the log.
    has_garbage: bool,
}

impl SegmentFiles {
    /// Durably creates a log that follows `origin`.
    pub(super) fn create(
        disk: &mut Disk<'_>,
        layout: LogLayout,
        id: LogId,
        origin: Boundary,
    ) -> Result<Self, DiskError> {
        // The log's id replaces the checksum of a previous record, so no record of another log can
        // be the first one here.
        let checksum = crc32c::crc32c(&id.0.to_le_bytes());
        let previous = LogTail { index: origin.index, generation: origin.generation, checksum };
        let header = SegmentHeader { log: id, number: 1, previous };

        let active = create_segment(disk, &layout, &header)?;
        Ok(Self::from_segments(layout, vec![Segment::new(header)], active))
    }

    /// Restores a log from its durable segments. `active` is the file of the last one.
    pub(super) fn from_segments(layout: LogLayout, segments: Vec<Segment>, active: FileId) -> Self {
        let log = SegmentedLog::new(segments, layout.segment_bytes);
        Self {
            layout,
            durable: log.tail().index,
            log,
            active,
            syncing: Vec::new(),
            batch: Batch::default(),
            has_garbage: false,
        }
    }

    pub(super) fn close(self, disk: &mut Disk<'_>) {
        disk.close(self.active);
    }

    /// Appends records without a sync, and starts new segments as needed.
    pub(super) fn append(
        &mut self,
        disk: &mut Disk<'_>,
        records: &[LogRecord],
    ) -> Result<(), DiskError> {
        self.batch.tail = self.log.tail();
        for record in records {
            let record_bytes = write_ahead_log::framed_bytes(record.payload.len()) as u64;
            if self.log.must_roll(self.batch.bytes.len() as u64, record_bytes) {
                self.write_batch(disk)?;
                self.roll(disk)?;
            }
            self.encode(record);
        }
        self.write_batch(disk)
    }

    /// Adds a record to the batch.
    fn encode(&mut self, record: &LogRecord) {
        // Each record tells recovery how many records before it were not durable yet.
        let lag = self.batch.tail.index.0 - self.durable.0;
        let view = RecordView {
            kind: record.kind,
            lag: u8::try_from(lag).unwrap_or(write_ahead_log::LAG_UNKNOWN),
            generation: record.generation,
            index: record.index,
            payload: &record.payload,
        };

        let offset = self.log.active().bytes + self.batch.bytes.len() as u64;
        let batch = &mut self.batch;
        batch.tail = write_ahead_log::append(&mut batch.bytes, batch.tail, &view);
        let LogTail { generation, checksum, .. } = batch.tail;
        batch.slots.push(RecordSlot { offset, generation, checksum });
    }

    /// Writes the batch at the end of the log. If this fails, the log is unchanged.
    fn write_batch(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        let result = self.try_write_batch(disk);
        if result.is_ok() {
            let Batch { bytes, slots, tail } = &mut self.batch;
            self.log.append(slots, bytes.len() as u64, *tail);
        }

        self.batch.bytes.clear();
        self.batch.slots.clear();
        result
    }

    /// Writes the bytes of the batch to the active file. It first cuts off the bytes that an
    /// earlier failed write may have left.
    fn try_write_batch(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        if self.batch.bytes.is_empty() {
            return Ok(());
        }

        let end = self.log.active().bytes;
        if self.has_garbage {
            disk.set_len(self.active, end)?;
        }

        // The flag stays set if the write fails.
        self.has_garbage = true;
        disk.write(self.active, end, &self.batch.bytes)?;
        self.has_garbage = false;
        Ok(())
    }

    /// Starts a new segment. The old one is synced first, so the existence of the new one proves
    /// that the old one is durable.
    fn roll(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        assert!(self.batch.bytes.is_empty(), "a record never spans segments");
        self.sync(disk)?;

        let file = create_segment(disk, &self.layout, &self.log.next_header())?;
        self.log.roll();
        disk.close(self.active);
        self.active = file;
        self.has_garbage = false;
        disk.cover("wal.segment-rolled");
        Ok(())
    }

    /// Syncs all records, unless they are durable.
    pub(super) fn sync(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        if self.durable < self.log.tail().index {
            self.sync_active(disk)?;
            self.durable = self.log.tail().index;
        }
        Ok(())
    }

    /// Waits for all background syncs, and then syncs the active file. Their errors must not be
    /// missed: the records of a failed sync are lost, although another sync would succeed.
    fn sync_active(&self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        for &(ticket, _) in &self.syncing {
            disk.finish_sync(ticket)?;
        }
        disk.sync(self.active)
    }

    /// Starts a background sync of all records; `None` if they are durable.
    pub(super) fn start_sync(&mut self, disk: &mut Disk<'_>) -> Option<DiskTicket> {
        if self.durable == self.log.tail().index {
            return None;
        }

        let ticket = disk.start_sync(self.active);
        self.syncing.push((ticket, self.log.tail().index));
        Some(ticket)
    }

    /// Records that a background sync has succeeded: the records that it covered are durable.
    pub(super) fn sync_ended(&mut self, ticket: DiskTicket) {
        // An unknown ticket belongs to a log that was replaced.
        if let Some(position) = self.syncing.iter().position(|&(pending, _)| pending == ticket) {
            let (_, index) = self.syncing.remove(position);
            self.durable = self.durable.max(index);
        }
        assert!(self.durable <= self.log.tail().index, "only existing records are durable");
    }

    /// Truncates the log: durably removes the records from `from` on.
    ///
    /// Whole segments are deleted first, newest first, with a sync after each. So a power failure
    /// always leaves a prefix of the log. If the remaining segment were truncated first, recovery
    /// could find a gap between it and a later one.
    pub(super) fn truncate_from(
        &mut self,
        disk: &mut Disk<'_>,
        from: LogIndex,
    ) -> Result<(), DiskError> {
        let removed = self.log.truncate_from(from);
        for segment in &removed {
            disk.remove(&self.layout.path(segment.first()))?;
            disk.sync_directory(&self.layout.directory)?;
        }

        // The last remaining segment becomes the active one.
        let segment = self.log.active();
        if !removed.is_empty() {
            disk.close(self.active);
            self.active = disk.open(&self.layout.path(segment.first()), OpenMode::Existing)?;
        }

        disk.set_len(self.active, segment.bytes)?;
        self.sync_active(disk)?;
        self.has_garbage = false;
        self.durable = self.log.tail().index;

        // A sync that started before the truncation must not count for records appended after it.
        for (_, index) in &mut self.syncing {
            *index = (*index).min(self.log.tail().index);
        }
        Ok(())
    }

    /// Deletes the `count` oldest segments, oldest first, but never the active one.
    ///
    /// Any of them may come back after a power failure. This is harmless, because a snapshot covers
    /// them.
    pub(super) fn discard(&mut self, disk: &mut Disk<'_>, count: usize) -> Result<(), DiskError> {
        if count == 0 {
            return Ok(());
        }

        for segment in self.log.discard(count) {
            disk.remove(&self.layout.path(segment.first()))?;
        }
        disk.sync_directory(&self.layout.directory)?;
        disk.cover("wal.segment-discarded");
        Ok(())
    }

    /// Deletes the oldest segments until [`ROTATION_KEPT_SEGMENTS`] closed ones are left: see
    /// [`DiscardRule::Rotation`](crate::components::storage::DiscardRule::Rotation).
    pub(super) fn rotate(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        let closed = self.log.segments().len().saturating_sub(1);
        self.discard(disk, closed.saturating_sub(ROTATION_KEPT_SEGMENTS))
    }

    /// The last indices of all closed segments, oldest first.
    pub(super) fn closed_last_indices(&self) -> impl Iterator<Item = LogIndex> {
        let segments = self.log.segments();
        segments[..segments.len() - 1].iter().map(Segment::last)
    }

    /// Describes the files, the size and the indexes of the log, for a note.
    pub(super) fn summary(&self) -> String {
        let first = self.boundary().index.next();
        let last = self.log.tail().index;
        let bytes: u64 = self.log.segments().iter().map(|segment| segment.bytes).sum();
        let files = match self.log.segments().len() {
            1 => "one file".to_owned(),
            count => format!("{count} files"),
        };
        format!("{files} of {} kB from {first} to {last}", bytes / 1_000)
    }

    pub(super) const fn tail(&self) -> LogTail {
        self.log.tail()
    }

    pub(super) const fn durable(&self) -> LogIndex {
        self.durable
    }

    /// The entry before the first record.
    pub(super) fn boundary(&self) -> Boundary {
        let previous = self.log.segments()[0].header.previous;
        Boundary { index: previous.index, generation: previous.generation }
    }

    /// The generation of the record `index`, or of the boundary; `None` outside the log.
    pub(super) fn generation_at(&self, index: LogIndex) -> Option<Generation> {
        self.log.generation_at(index)
    }
}

/// Durably creates the file of a segment: first the content, then the name.
fn create_segment(
    disk: &mut Disk<'_>,
    layout: &LogLayout,
    header: &SegmentHeader,
) -> Result<FileId, DiskError> {
    // The file may exist, if an earlier attempt ran out of space.
    let file = disk.open(&layout.path(header.first_index()), OpenMode::Any)?;
    disk.set_len(file, 0)?;
    disk.write(file, 0, &header.encode())?;
    disk.sync(file)?;
    disk.sync_directory(&layout.directory)?;
    Ok(file)
}
