//! The names of a segmented log's files, and the headers that link them.

use elara_base::primitives::ids::{Generation, LogIndex};

use crate::write_ahead_log::LogTail;

/// The size of a segment's header in bytes: one sector.
pub const HEADER_BYTES: usize = 512;

const MAGIC: [u8; 8] = *b"elaraseg";
const VERSION: u32 = 1;
/// The size of the header without its padding. It ends with the checksum.
const USED_BYTES: usize = 68;

// The offsets of the fields, which are little-endian.
const VERSION_OFFSET: usize = 8;
const LOG_ID_OFFSET: usize = 12;
const NUMBER_OFFSET: usize = 28;
const FIRST_INDEX_OFFSET: usize = 36;
const PREVIOUS_GENERATION_OFFSET: usize = 44;
const PREVIOUS_CHECKSUM_OFFSET: usize = 52;
const CHECKSUM_OFFSET: usize = USED_BYTES - 4;

/// The id of a log, random for each new log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId(pub u128);

/// The header of a segment. The file name repeats the first index, but only the header is trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The id of its log.
    pub log: LogId,
    /// The number of the segment, from 1.
    pub number: u64,
    /// The record before the segment's first one. It stays known after its own segment is deleted.
    pub previous: LogTail,
}

/// Why a segment does not continue the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainBreak {
    /// The segment belongs to another log.
    Foreign,
    /// Records are missing before the segment.
    Gap,
    /// The segment begins before the end of the log.
    Overlap,
    /// The index is right, but the previous record differs.
    Fork,
}

impl SegmentHeader {
    /// The index of the segment's first record.
    #[must_use]
    pub const fn first_index(&self) -> LogIndex {
        self.previous.index.next()
    }

    /// Encodes the header as the first sector of the file.
    #[must_use]
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&self.log.0.to_le_bytes());
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&self.first_index().0.to_le_bytes());
        bytes.extend_from_slice(&self.previous.generation.0.to_le_bytes());
        bytes.extend_from_slice(&self.previous.checksum.to_le_bytes());

        bytes.resize(CHECKSUM_OFFSET, 0);
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());

        bytes.resize(HEADER_BYTES, 0);
        bytes.try_into().expect("resized to one sector")
    }

    /// Decodes the header at the start of `bytes`; `None` if it is damaged or its format is
    /// unknown.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let sector = bytes.get(..HEADER_BYTES)?;
        let (covered, checksum) = sector[..USED_BYTES].split_at(CHECKSUM_OFFSET);
        let is_intact = crc32c::crc32c(covered).to_le_bytes() == checksum;
        let is_known_format = covered.starts_with(&MAGIC)
            && covered[VERSION_OFFSET..LOG_ID_OFFSET] == VERSION.to_le_bytes();
        if !is_intact || !is_known_format {
            return None;
        }

        let u64_at = |offset: usize| {
            u64::from_le_bytes(covered[offset..offset + 8].try_into().expect("8 bytes"))
        };
        let first = LogIndex(u64_at(FIRST_INDEX_OFFSET));
        // Log indices begin at 1.
        if first < LogIndex(1) {
            return None;
        }

        let previous = LogTail {
            index: first.previous(),
            generation: Generation(u64_at(PREVIOUS_GENERATION_OFFSET)),
            // The checksum has 4 bytes. The cast drops the padding after it.
            checksum: u64_at(PREVIOUS_CHECKSUM_OFFSET) as u32,
        };
        let log_low = u128::from(u64_at(LOG_ID_OFFSET));
        let log_high = u128::from(u64_at(LOG_ID_OFFSET + 8));
        Some(Self { log: LogId(log_high << 64 | log_low), number: u64_at(NUMBER_OFFSET), previous })
    }

    /// Checks that this segment follows `tail`, the end of `log`.
    ///
    /// # Errors
    /// The reason why it does not.
    pub fn follows(&self, log: LogId, tail: LogTail) -> Result<(), ChainBreak> {
        if self.log != log {
            Err(ChainBreak::Foreign)
        } else if self.previous.index > tail.index {
            Err(ChainBreak::Gap)
        } else if self.previous.index < tail.index {
            Err(ChainBreak::Overlap)
        } else if self.previous != tail {
            Err(ChainBreak::Fork)
        } else {
            Ok(())
        }
    }
}

/// The file name of the segment that begins with record `first`. The fixed width makes names sort
/// by index.
#[must_use]
pub fn file_name(first: LogIndex) -> String {
    format!("{:020}.log", first.0)
}

/// The first index in a file name; `None` if it is not a segment.
#[must_use]
pub fn first_index_of(name: &str) -> Option<LogIndex> {
    let digits = name.strip_suffix(".log")?;
    let is_fixed_width = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if is_fixed_width { digits.parse().ok().map(LogIndex) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(index: u64) -> LogTail {
        LogTail { index: LogIndex(index), generation: Generation(4), checksum: index as u32 + 100 }
    }

    const HEADER: SegmentHeader = SegmentHeader {
        log: LogId(7 << 64 | 9),
        number: 3,
        previous: LogTail { index: LogIndex(10), generation: Generation(4), checksum: 110 },
    };

    #[test]
    fn a_header_survives_encoding() {
        assert_eq!(SegmentHeader::decode(&HEADER.encode()), Some(HEADER));
    }

    #[test]
    fn every_flipped_bit_of_a_header_is_found() {
        for bit in 0..8 * USED_BYTES {
            let mut bytes = HEADER.encode();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::decode(&bytes), None, "bit {bit}");
        }

        assert_eq!(SegmentHeader::decode(&HEADER.encode()[..511]), None);
    }

    #[test]
    fn a_gap_an_overlap_and_a_fork_are_detected() {
        assert_eq!(HEADER.follows(HEADER.log, tail(10)), Ok(()));
        assert_eq!(HEADER.follows(HEADER.log, tail(9)), Err(ChainBreak::Gap));
        assert_eq!(HEADER.follows(HEADER.log, tail(11)), Err(ChainBreak::Overlap));

        let other = LogTail { checksum: 1, ..tail(10) };
        assert_eq!(HEADER.follows(HEADER.log, other), Err(ChainBreak::Fork));
    }

    #[test]
    fn a_segment_of_an_earlier_log_is_foreign() {
        assert_eq!(HEADER.follows(LogId(1), tail(10)), Err(ChainBreak::Foreign));
    }

    #[test]
    fn names_sort_by_index() {
        assert_eq!(file_name(LogIndex(42)), "00000000000000000042.log");
        assert!(file_name(LogIndex(9)) < file_name(LogIndex(10)));
        assert!(file_name(LogIndex(9)) < file_name(LogIndex(u64::MAX)));
        assert_eq!(first_index_of(&file_name(LogIndex(u64::MAX))), Some(LogIndex(u64::MAX)));
    }

    #[test]
    fn other_names_are_not_segments() {
        for name in ["42.log", "00000000000000000042", "+0000000000000000042.log", "superblock"] {
            assert_eq!(first_index_of(name), None, "{name}");
        }
    }
}
