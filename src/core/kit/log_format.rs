//! The records of a write-ahead log: how they are appended and replayed. The pattern Write-Ahead
//! Log and the [journal](crate::journal) share this code.
//!
//! `record.rs` has the format of a record, and `tail.rs` distinguishes a torn append from damage.

mod record;
mod tail;

use elara_base::primitives::ids::{Generation, LogIndex};
pub use record::{
    HEADER_BYTES, LAG_UNKNOWN, PAYLOAD_BYTES_MAX, RecordView, contains_record, framed_bytes,
};
pub use tail::LogEnd;

use crate::log_format::record::IntactRecord;

/// The last record of a log, which the next one must follow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogTail {
    /// The index of the last record, 0 if there is none.
    pub index: LogIndex,
    /// The generation of the last record.
    pub generation: Generation,
    /// The checksum of the last record.
    pub checksum: u32,
}

// The pattern:
/// Encodes a record that follows `tail`, and appends it to `out`. Returns the new tail.
///
/// # Panics
/// If the record does not follow `tail`, or its payload is longer than [`PAYLOAD_BYTES_MAX`].
pub fn append(out: &mut Vec<u8>, tail: LogTail, record: &RecordView<'_>) -> LogTail {
    assert_eq!(record.index, tail.index.next(), "records are appended without gaps");
    assert!(record.generation >= tail.generation, "generations never decrease");
    assert!(
        record.payload.len() <= PAYLOAD_BYTES_MAX,
        "a payload is at most {PAYLOAD_BYTES_MAX} bytes"
    );

    out.reserve(framed_bytes(record.payload.len()));
    let checksum = record.encode(tail.checksum, out);
    LogTail { index: record.index, generation: record.generation, checksum }
}

/// An iterator over the valid records of a log.
#[derive(Clone, Debug)]
pub struct Replay<'a> {
    bytes: &'a [u8],
    position: usize,
    tail: LogTail,
}

impl<'a> Replay<'a> {
    /// Replays the records in `bytes`. The first one must follow `tail`.
    #[must_use]
    pub const fn new(bytes: &'a [u8], tail: LogTail) -> Self {
        Self { bytes, position: 0, tail }
    }

    /// The offset of the next record; after the last one, the size of the valid log.
    #[must_use]
    pub const fn position(&self) -> usize {
        self.position
    }

    /// The last replayed record.
    #[must_use]
    pub const fn tail(&self) -> LogTail {
        self.tail
    }

    /// How the log ends. Call this after the last record.
    #[must_use]
    pub fn end(&self) -> LogEnd {
        assert!(self.clone().next().is_none(), "all valid records are replayed");
        tail::classify(&self.bytes[self.position..], self.tail)
    }
}

impl<'a> Iterator for Replay<'a> {
    type Item = RecordView<'a>;

    // The pattern:
    fn next(&mut self) -> Option<RecordView<'a>> {
        let IntactRecord { record, previous, checksum } =
            IntactRecord::read(&self.bytes[self.position..])?;

        // An intact record may be left over from an older log: it must continue this one.
        let follows = record.index == self.tail.index.next()
            && record.generation >= self.tail.generation
            && previous == self.tail.checksum;
        if !follows {
            return None;
        }

        self.position += framed_bytes(record.payload.len());
        self.tail = LogTail { index: record.index, generation: record.generation, checksum };
        Some(record)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A log with `groups` of records, synced after each group, and the offset of each record.
    /// Record i has the payload "payload i".
    pub fn log(groups: &[usize]) -> (Vec<u8>, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut tail = LogTail::default();
        let mut offsets = Vec::new();

        for &group in groups {
            for position in 0..group {
                offsets.push(bytes.len());
                let index = tail.index.next();
                let payload = format!("payload {}", index.0);
                let record = RecordView {
                    kind: 1,
                    lag: position as u8,
                    generation: Generation(3),
                    index,
                    payload: payload.as_bytes(),
                };
                tail = append(&mut bytes, tail, &record);
            }
        }
        (bytes, offsets)
    }

    /// The number of valid records in `bytes`, and how the log ends.
    pub fn replayed(bytes: &[u8]) -> (u64, LogEnd) {
        let mut replay = Replay::new(bytes, LogTail::default());
        let count = replay.by_ref().count() as u64;
        assert_eq!(replay.tail().index, LogIndex(count));
        (count, replay.end())
    }

    #[test]
    fn appended_records_are_replayed() {
        let (bytes, _) = log(&[1, 2]);
        let payloads: Vec<_> =
            Replay::new(&bytes, LogTail::default()).map(|record| record.payload.to_vec()).collect();
        assert_eq!(payloads, [b"payload 1", b"payload 2", b"payload 3"]);
        assert_eq!(replayed(&bytes), (3, LogEnd::Clean));
    }

    #[test]
    fn a_truncated_log_ends_at_the_last_complete_record() {
        let (bytes, offsets) = log(&[1, 1, 1]);
        for len in 0..bytes.len() {
            let complete =
                offsets.iter().filter(|&&offset| offset + framed_bytes(9) <= len).count();
            let is_at_a_boundary = offsets.contains(&len);
            let end =
                if is_at_a_boundary { LogEnd::Clean } else { LogEnd::TornTail { stranded: 0 } };
            assert_eq!(replayed(&bytes[..len]), (complete as u64, end), "cut at {len}");
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let (bytes, offsets) = log(&[1, 1]);
        for bit in 0..8 * (HEADER_BYTES + 9) {
            let mut damaged = bytes.clone();
            damaged[offsets[1] + bit / 8] ^= 1 << (bit % 8);
            let (count, _) = replayed(&damaged);
            assert_eq!(count, 1, "bit {bit}");
        }
    }

    #[test]
    fn an_old_record_in_reused_space_is_not_replayed() {
        // Both logs have an intact record 2 of the same generation; only the chain distinguishes
        // them.
        let (old, offsets) = log(&[1, 1]);

        let mut recycled = Vec::new();
        let record = RecordView {
            kind: 1,
            lag: 0,
            generation: Generation(3),
            index: LogIndex(1),
            payload: b"payload x",
        };
        append(&mut recycled, LogTail::default(), &record);
        recycled.extend_from_slice(&old[offsets[1]..]);

        assert_eq!(replayed(&recycled), (1, LogEnd::TornTail { stranded: 0 }));
    }

    #[test]
    fn an_impossible_length_is_invalid() {
        let (mut bytes, offsets) = log(&[1, 1]);
        bytes[offsets[1]..offsets[1] + 4].fill(0xff);
        assert_eq!(replayed(&bytes), (1, LogEnd::TornTail { stranded: 0 }));
    }
}
