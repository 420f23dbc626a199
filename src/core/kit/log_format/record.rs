//! The format of a record in a write-ahead log.
//!
//! ```text
//! 0     4        8      9     10           18      26         30
//! | len | crc32c | kind | lag | generation | index | prev_crc | payload, zero-padded to 8n bytes |
//! ```
//!
//! All numbers are little-endian. The checksum covers the length and everything after the checksum.
//! `prev_crc` is the checksum of the previous record. It links the records, so an old record in
//! reused space is not mistaken for the next one.

use elara_base::primitives::ids::{Generation, LogIndex};

/// The size of a record's header, in bytes.
pub const HEADER_BYTES: usize = 30;

/// Each record begins at a multiple of this number of bytes.
pub(super) const ALIGNMENT: usize = 8;

// The offsets of the header's fields.
const LENGTH_OFFSET: usize = 0;
const CHECKSUM_OFFSET: usize = 4;
const KIND_OFFSET: usize = 8;
const LAG_OFFSET: usize = 9;
const GENERATION_OFFSET: usize = 10;
const INDEX_OFFSET: usize = 18;
const PREVIOUS_CHECKSUM_OFFSET: usize = 26;

/// The maximum size of a payload, in bytes. A greater length is invalid, so a damaged length
/// allocates no memory.
pub const PAYLOAD_BYTES_MAX: usize = 64 << 20;

/// The lag of a record that proves nothing about earlier records.
pub const LAG_UNKNOWN: u8 = u8::MAX;

/// One record, with a borrowed payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordView<'a> {
    /// The type of the payload; the log ignores it.
    pub kind: u8,
    /// The number of records directly before this one that were not yet known to be durable when it
    /// was appended. All records before those were durable. [`LAG_UNKNOWN`] proves nothing.
    pub lag: u8,
    /// The generation of the leader that created the record.
    pub generation: Generation,
    /// Its index in the log.
    pub index: LogIndex,
    /// The content.
    pub payload: &'a [u8],
}

impl RecordView<'_> {
    /// The last index that this record proves to have been durable; 0 if its lag is unknown.
    #[must_use]
    pub const fn durable_through(&self) -> LogIndex {
        let unsynced = if self.lag == LAG_UNKNOWN { u64::MAX } else { self.lag as u64 };
        LogIndex(self.index.previous().0.saturating_sub(unsynced))
    }

    /// Appends the encoded record to `out`. `previous` is the checksum of the record before it.
    /// Returns its own checksum.
    pub(super) fn encode(&self, previous: u32, out: &mut Vec<u8>) -> u32 {
        let start = out.len();
        out.extend_from_slice(&(self.payload.len() as u32).to_le_bytes());
        out.extend_from_slice(&[0; 4]); // room for the checksum
        out.extend_from_slice(&[self.kind, self.lag]);
        out.extend_from_slice(&self.generation.0.to_le_bytes());
        out.extend_from_slice(&self.index.0.to_le_bytes());
        out.extend_from_slice(&previous.to_le_bytes());
        out.extend_from_slice(self.payload);

        let encoded = &mut out[start..];
        let checksum = checksum_of(encoded);
        encoded[CHECKSUM_OFFSET..KIND_OFFSET].copy_from_slice(&checksum.to_le_bytes());

        out.resize(start + framed_bytes(self.payload.len()), 0);
        checksum
    }
}

/// The encoded size of a record with its header and padding.
#[must_use]
pub const fn framed_bytes(payload_bytes: usize) -> usize {
    (HEADER_BYTES + payload_bytes).next_multiple_of(ALIGNMENT)
}

/// Whether `bytes` contain an intact record, at any multiple of 8.
#[must_use]
pub fn contains_record(bytes: &[u8]) -> bool {
    let mut positions = (0..bytes.len()).step_by(ALIGNMENT);
    positions.any(|position| IntactRecord::read(&bytes[position..]).is_some())
}

/// An intact record, which may belong to another log.
pub(super) struct IntactRecord<'a> {
    pub record: RecordView<'a>,
    /// The checksum of the record before it.
    pub previous: u32,
    pub checksum: u32,
}

impl<'a> IntactRecord<'a> {
    /// Reads the record at the start of `bytes`; `None` if it is not intact.
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let header = bytes.get(..HEADER_BYTES)?;
        let payload_bytes = u32_at(header, LENGTH_OFFSET) as usize;
        if payload_bytes > PAYLOAD_BYTES_MAX || framed_bytes(payload_bytes) > bytes.len() {
            return None;
        }

        let checksum = u32_at(header, CHECKSUM_OFFSET);
        let covered = &bytes[..HEADER_BYTES + payload_bytes];
        if checksum_of(covered) != checksum {
            return None;
        }

        let record = RecordView {
            kind: header[KIND_OFFSET],
            lag: header[LAG_OFFSET],
            generation: Generation(u64_at(header, GENERATION_OFFSET)),
            index: LogIndex(u64_at(header, INDEX_OFFSET)),
            payload: &covered[HEADER_BYTES..],
        };
        Some(Self { record, previous: u32_at(header, PREVIOUS_CHECKSUM_OFFSET), checksum })
    }
}

/// The checksum of a record without its padding. It skips the field that holds the checksum.
fn checksum_of(record: &[u8]) -> u32 {
    let of_length = crc32c::crc32c(&record[..CHECKSUM_OFFSET]);
    crc32c::crc32c_append(of_length, &record[KIND_OFFSET..])
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("4 bytes"))
}

fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(bytes[offset..offset + 8].try_into().expect("8 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_format::{LogTail, append};

    #[test]
    fn the_format_is_frozen() {
        let mut bytes = Vec::new();
        let record = RecordView {
            kind: 7,
            lag: 1,
            generation: Generation(2),
            index: LogIndex(5),
            payload: b"abc",
        };
        let tail = LogTail { index: LogIndex(4), generation: Generation(1), checksum: 0x0102_0304 };
        let tail = append(&mut bytes, tail, &record);

        assert_eq!(bytes.len(), 40); // 30 + 3, up to a multiple of 8
        assert_eq!(bytes[..4], [3, 0, 0, 0]);
        assert_eq!(bytes[4..8], tail.checksum.to_le_bytes());
        assert_eq!(
            bytes[8..30],
            [7, 1, 2, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 4, 3, 2, 1]
        );
        assert_eq!(bytes[30..], [b'a', b'b', b'c', 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(tail.checksum, 0x5b55_3159);
    }
}
