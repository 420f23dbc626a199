//! Segmented Log: splits the log into several files, so that old ones can be deleted.
//!
//! **Problem**: A single log file grows forever. Recovery must read all of it, and deleting old
//! records means rewriting the file.
//!
//! **Rule**: Write the log into *segments*, files of limited size. When a record does not fit into
//! the active segment, *roll* to a new one: sync the old file, create the next one with its header,
//! sync it and the directory, and only then append. The header contains the id of the log and the
//! position of the previous record, so recovery detects gaps, overlaps and files of other logs.
//! Delete only whole segments: the oldest after a snapshot, the newest when the log is truncated.
//!
//! **Invariant**: `recovery-equivalence` across new and deleted segments; `bounded-resources`: old
//! segments can be deleted, so the log does not fill the disk. Only the last segment may end with a
//! torn record: a later segment proves that the earlier ones were synced.
//!
//! **What your code must do**: Perform the disk operations in the order of the rule. Give each new
//! log a unique id, or it may adopt files of an earlier one.
//!
//! **Source**: Joshi, chapter 4. Also: log rolling, log rotation; Kreps, Narkhede, Rao, *Kafka: a
//! Distributed Messaging System for Log Processing*, 2011.

mod header;

use elara_base::primitives::ids::{Generation, LogIndex};
pub use header::{ChainBreak, HEADER_BYTES, LogId, SegmentHeader, file_name, first_index_of};

use crate::write_ahead_log::LogTail;

/// The position of a record in its segment, with its generation and checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordSlot {
    /// Its offset in the file.
    pub offset: u64,
    /// Its generation.
    pub generation: Generation,
    /// Its checksum, which the next record contains.
    pub checksum: u32,
}

/// A file of the log.
///
/// Invariant: the record with the index `first + n` is at `slots[n]`.
#[derive(Clone, Debug)]
pub struct Segment {
    /// The header.
    pub header: SegmentHeader,
    /// The records.
    pub slots: Vec<RecordSlot>,
    /// The offset after the last record. Later bytes are invalid.
    pub bytes: u64,
}

impl Segment {
    /// A segment without records.
    #[must_use]
    pub const fn new(header: SegmentHeader) -> Self {
        Self { header, slots: Vec::new(), bytes: HEADER_BYTES as u64 }
    }

    /// The index of the first record.
    #[must_use]
    pub const fn first(&self) -> LogIndex {
        self.header.first_index()
    }

    /// The index of the last record; if there is none, the last index of the previous segment.
    #[must_use]
    pub fn last(&self) -> LogIndex {
        LogIndex(self.header.previous.index.0 + self.slots.len() as u64)
    }

    /// The tail that the log would have if it ended at `index`. That is a record of this segment,
    /// or the last record before this segment.
    fn tail_at(&self, index: LogIndex) -> LogTail {
        let Some(position) = index.0.checked_sub(self.first().0) else {
            return self.header.previous;
        };
        let slot = self.slots[position as usize];
        LogTail { index, generation: slot.generation, checksum: slot.checksum }
    }

    /// The offset of record `index`, or of the next record to append.
    #[must_use]
    pub fn offset_of(&self, index: LogIndex) -> u64 {
        let position = (index.0 - self.first().0) as usize;
        self.slots.get(position).map_or(self.bytes, |slot| slot.offset)
    }
}

/// The segments of a log, oldest first. It tracks which segment has which record; your code reads
/// and writes the files.
///
/// Invariant: there is at least one segment, and no gap between two of them.
#[derive(Clone, Debug)]
pub struct SegmentedLog {
    segments: Vec<Segment>,
    segment_bytes_max: u64,
    tail: LogTail,
}

impl SegmentedLog {
    /// A log with these segments. New ones are limited to `segment_bytes_max`.
    ///
    /// # Panics
    /// If there is no segment, or a gap between two.
    #[must_use]
    pub fn new(segments: Vec<Segment>, segment_bytes_max: u64) -> Self {
        let is_contiguous = |pair: &[Segment]| pair[1].first() == pair[0].last().next();
        assert!(segments.windows(2).all(is_contiguous), "segments follow each other without gaps");

        let last = segments.last().expect("a log has at least one segment");
        let tail = last.tail_at(last.last());
        Self { segments, segment_bytes_max, tail }
    }

    /// The segment to which records are appended.
    #[must_use]
    pub fn active(&self) -> &Segment {
        self.segments.last().expect("a log has at least one segment")
    }

    /// All segments, oldest first.
    #[must_use]
    pub fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// The last record.
    #[must_use]
    pub const fn tail(&self) -> LogTail {
        self.tail
    }

    // The pattern:
    /// Whether a record of `record_bytes` needs a new segment, if `pending_bytes` are still to be
    /// appended before it. A record never spans segments; one that is too large gets its own
    /// segment.
    #[must_use]
    pub fn must_roll(&self, pending_bytes: u64, record_bytes: u64) -> bool {
        let bytes = self.active().bytes + pending_bytes;
        let is_empty = bytes == HEADER_BYTES as u64;
        !is_empty && bytes + record_bytes > self.segment_bytes_max
    }

    /// The header of the next segment. Sync the active one before you create its file.
    #[must_use]
    pub fn next_header(&self) -> SegmentHeader {
        let SegmentHeader { log, number, .. } = self.active().header;
        SegmentHeader { log, number: number + 1, previous: self.tail }
    }

    /// Makes the next segment active. Its file must exist.
    pub fn roll(&mut self) {
        self.segments.push(Segment::new(self.next_header()));
    }

    /// Adds records that were written to the active segment. They take `bytes`, and the log now
    /// ends with `tail`.
    pub fn append(&mut self, slots: &mut Vec<RecordSlot>, bytes: u64, tail: LogTail) {
        let active = self.segments.last_mut().expect("a log has at least one segment");
        active.slots.append(slots);
        active.bytes += bytes;

        self.tail = tail;
        assert_eq!(self.active().last(), tail.index, "records are appended without gaps");
    }

    /// Truncates the log: removes the records from `from` on. Returns the segments to delete,
    /// newest first, so that a power failure in between leaves no gap. Then truncate the file of
    /// the active segment to its `bytes`.
    ///
    /// # Panics
    /// If there is no record `from`.
    pub fn truncate_from(&mut self, from: LogIndex) -> Vec<Segment> {
        assert!(
            self.segments[0].first() <= from && from <= self.tail.index,
            "{from} is in the log"
        );

        let retained = self.segments.partition_point(|segment| segment.first() <= from);
        let mut removed = self.segments.split_off(retained);
        removed.reverse();

        // The segment that contains `from` becomes the active one, and ends before `from`.
        let active = self.segments.last_mut().expect("the first segment begins before `from`");
        active.bytes = active.offset_of(from);
        active.slots.truncate((from.0 - active.first().0) as usize);
        self.tail = active.tail_at(from.previous());
        removed
    }

    // The pattern:
    /// Removes the `count` oldest segments, and returns them for deletion.
    ///
    /// # Panics
    /// If this would remove the active segment.
    pub fn discard(&mut self, count: usize) -> Vec<Segment> {
        assert!(count < self.segments.len(), "the active segment stays");
        self.segments.drain(..count).collect()
    }

    /// The generation of record `index`, or of the record before the log's first one; `None`
    /// outside the log.
    #[must_use]
    pub fn generation_at(&self, index: LogIndex) -> Option<Generation> {
        let before = self.segments[0].header.previous;
        if index < before.index || index > self.tail.index {
            return None;
        }

        let mut newest_first = self.segments.iter().rev();
        match newest_first.find(|segment| segment.first() <= index) {
            Some(segment) => Some(segment.tail_at(index).generation),
            None => Some(before.generation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log with `counts[n]` records in segment n, of 100 bytes each, and room for 1,000 bytes in
    /// a segment.
    fn log(counts: &[usize]) -> SegmentedLog {
        let header = SegmentHeader { log: LogId(7), number: 1, previous: LogTail::default() };
        let mut log = SegmentedLog::new(vec![Segment::new(header)], 1_000);

        for (number, &count) in counts.iter().enumerate() {
            if number > 0 {
                log.roll();
            }
            for _ in 0..count {
                let offset = log.active().bytes;
                let generation = Generation(1);
                let index = log.tail().index.next();
                let tail = LogTail { index, generation, checksum: index.0 as u32 };
                let slot = RecordSlot { offset, generation, checksum: tail.checksum };
                log.append(&mut vec![slot], 100, tail);
            }
        }
        log
    }

    fn first_indices(segments: &[Segment]) -> Vec<u64> {
        segments.iter().map(|segment| segment.first().0).collect()
    }

    #[test]
    fn a_full_segment_rolls() {
        let log = log(&[4]);
        assert!(!log.must_roll(0, 88));
        assert!(log.must_roll(0, 89));
        assert!(log.must_roll(8, 88));
    }

    #[test]
    fn a_huge_record_gets_its_own_segment() {
        assert!(!log(&[0]).must_roll(0, 5_000));
        assert!(log(&[1]).must_roll(0, 5_000));
    }

    #[test]
    fn a_new_segment_continues_the_log() {
        let log = log(&[2]);
        let header = log.next_header();
        assert_eq!(header.number, 2);
        assert_eq!(header.follows(LogId(7), log.tail()), Ok(()));
    }

    #[test]
    fn a_truncation_deletes_later_segments_newest_first() {
        let mut log = log(&[2, 2, 2]);
        assert_eq!(first_indices(&log.truncate_from(LogIndex(2))), [5, 3]);
        assert_eq!(log.tail().index, LogIndex(1));
        assert_eq!(log.active().bytes, HEADER_BYTES as u64 + 100);
        assert_eq!(log.generation_at(LogIndex(2)), None);
    }

    #[test]
    fn the_last_discarded_record_keeps_its_generation() {
        let mut log = log(&[2, 2, 2]);
        assert_eq!(first_indices(&log.discard(2)), [1, 3]);
        assert_eq!(log.generation_at(LogIndex(4)), Some(Generation(1)), "the record before");
        assert_eq!(log.generation_at(LogIndex(3)), None);
    }
}
