//! The superblock: the hard state of a replica, and the id of its log.
//!
//! A new version never overwrites the latest one. Versions alternate between two slots, so an
//! interrupted write leaves the previous version. Each slot has two copies in two sectors: with a
//! single copy, one damaged sector would bring back the previous version, and the node would forget
//! a vote. The latest valid copy is used.
//!
//! The superblock also holds a lower bound of the log's last durable index, updated with the hard
//! state. A log that ends earlier is damaged, even if its end looks like a torn append.

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, FileId, OpenMode};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_patterns::low_water_mark::Boundary;
use elara_patterns::segmented_log::LogId;

use crate::components::storage::{HardState, ReadRetries, VotingRights};

const MAGIC: [u8; 8] = *b"elarasup";
const FORMAT: u32 = 1;
const SECTOR: usize = 512;
const COPIES: usize = 2;
const SLOTS: usize = 2;
/// The size of the used part of a sector, which ends with the checksum.
const USED_BYTES: usize = 84;
const NO_VOTE: u32 = u32::MAX;

// The offsets of the fields in a sector, after the magic bytes.
const FORMAT_AT: usize = 8;
const VERSION_AT: usize = 12;
const GENERATION_AT: usize = 20;
const VOTED_FOR_AT: usize = 28;
const VOTING_RIGHTS_AT: usize = 32;
const STAGE_AT: usize = 33;
const LOG_ID_AT: usize = 36;
const ORIGIN_INDEX_AT: usize = 52;
const ORIGIN_GENERATION_AT: usize = 60;
const DURABLE_AT: usize = 68;
const CHECKSUM_AT: usize = USED_BYTES - 4;

/// How far the creation of a log has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogStage {
    /// The first segment may be missing, and files of other logs may exist.
    Pending,
    /// The log exists. If it is missing, the disk has lost it.
    Created,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Superblock {
    /// The version; the highest one is used.
    pub version: u64,
    pub hard_state: HardState,
    pub log: LogId,
    pub stage: LogStage,
    /// The entry before the log's first record: the last one of the snapshot that replaced the
    /// previous log.
    pub origin: Boundary,
    /// The log is durable at least through this index, unless a snapshot covers it.
    pub durable: LogIndex,
}

impl Superblock {
    /// The superblock of an unused disk.
    pub(super) const NEW: Self = Self {
        version: 0,
        hard_state: HardState {
            generation: Generation(0),
            voted_for: None,
            voting_rights: VotingRights::Full,
        },
        log: LogId(0),
        stage: LogStage::Pending,
        origin: Boundary { index: LogIndex(0), generation: Generation(0) },
        durable: LogIndex(0),
    };

    /// Encodes one copy, with the fields at the offsets that the `*_AT` constants give.
    fn encode(&self) -> [u8; SECTOR] {
        let mut bytes = Vec::with_capacity(SECTOR);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&FORMAT.to_le_bytes());
        bytes.extend_from_slice(&self.version.to_le_bytes());

        bytes.extend_from_slice(&self.hard_state.generation.0.to_le_bytes());
        let voted_for = self.hard_state.voted_for.map_or(NO_VOTE, |node| node.0);
        bytes.extend_from_slice(&voted_for.to_le_bytes());
        bytes.push(match self.hard_state.voting_rights {
            VotingRights::Full => 0,
            VotingRights::Rejoining => 1,
        });

        bytes.push(match self.stage {
            LogStage::Pending => 0,
            LogStage::Created => 1,
        });
        bytes.resize(LOG_ID_AT, 0);
        bytes.extend_from_slice(&self.log.0.to_le_bytes());
        bytes.extend_from_slice(&self.origin.index.0.to_le_bytes());
        bytes.extend_from_slice(&self.origin.generation.0.to_le_bytes());
        bytes.extend_from_slice(&self.durable.0.to_le_bytes());

        bytes.resize(CHECKSUM_AT, 0);
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
        bytes.resize(SECTOR, 0);
        bytes.try_into().expect("resized to one sector")
    }

    /// Decodes one copy; `None` if it is invalid.
    fn decode(sector: &[u8]) -> Option<Self> {
        let (fields, checksum) = sector.get(..USED_BYTES)?.split_at(CHECKSUM_AT);
        let u32_at = |offset: usize| {
            u32::from_le_bytes(fields[offset..offset + 4].try_into().expect("4 bytes"))
        };
        let u64_at = |offset: usize| {
            u64::from_le_bytes(fields[offset..offset + 8].try_into().expect("8 bytes"))
        };

        let is_intact = crc32c::crc32c(fields).to_le_bytes() == checksum;
        if !is_intact || !fields.starts_with(&MAGIC) || u32_at(FORMAT_AT) != FORMAT {
            return None;
        }

        let hard_state = HardState {
            generation: Generation(u64_at(GENERATION_AT)),
            voted_for: match u32_at(VOTED_FOR_AT) {
                NO_VOTE => None,
                node => Some(NodeId(node)),
            },
            voting_rights: match fields[VOTING_RIGHTS_AT] {
                0 => VotingRights::Full,
                _ => VotingRights::Rejoining,
            },
        };
        Some(Self {
            version: u64_at(VERSION_AT),
            hard_state,
            log: LogId(u128::from(u64_at(LOG_ID_AT)) | u128::from(u64_at(LOG_ID_AT + 8)) << 64),
            stage: if fields[STAGE_AT] == 0 { LogStage::Pending } else { LogStage::Created },
            origin: Boundary {
                index: LogIndex(u64_at(ORIGIN_INDEX_AT)),
                generation: Generation(u64_at(ORIGIN_GENERATION_AT)),
            },
            durable: LogIndex(u64_at(DURABLE_AT)),
        })
    }
}

/// The result of reading the superblock.
pub(super) enum StoredSuperblock {
    Missing,
    /// The file has no valid copy.
    Invalid,
    Valid(SuperblockFile),
}

#[derive(Debug)]
pub(super) struct SuperblockFile {
    file: FileId,
    /// The content for the next write.
    pub current: Superblock,
}

impl SuperblockFile {
    pub(super) fn close(self, disk: &mut Disk<'_>) {
        disk.close(self.file);
    }

    /// Reads the latest valid copy.
    ///
    /// # Errors
    /// `Read` if a slot has an unreadable copy and no valid one. That slot may hold the latest
    /// version, and the version in the other slot may lack a vote. The error may be transient, so
    /// it is returned while retries are left. After that, the superblock counts as invalid.
    pub(super) fn read(
        disk: &mut Disk<'_>,
        path: &str,
        retries: ReadRetries,
    ) -> Result<StoredSuperblock, DiskError> {
        let file = match disk.open(path, OpenMode::Existing) {
            Ok(file) => file,
            Err(DiskError::NotFound) => return Ok(StoredSuperblock::Missing),
            Err(error) => return Err(error),
        };

        let mut newest: Option<Superblock> = None;
        let mut first_error = None;
        for slot in 0..SLOTS {
            match read_slot(disk, file, slot) {
                Ok(Some(found)) if newest.is_none_or(|newest| found.version >= newest.version) => {
                    newest = Some(found);
                }
                Ok(_) => {}
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        if first_error.is_none()
            && let Some(current) = newest
        {
            return Ok(StoredSuperblock::Valid(Self { file, current }));
        }

        disk.close(file);
        match first_error {
            Some(error) if retries == ReadRetries::Left => Err(error),
            _ => Ok(StoredSuperblock::Invalid),
        }
    }

    /// Creates the file, without a valid copy.
    pub(super) fn create(disk: &mut Disk<'_>, path: &str) -> Result<Self, DiskError> {
        let file = disk.open(path, OpenMode::Any)?;
        disk.set_len(file, 0)?;
        Ok(Self { file, current: Superblock::NEW })
    }

    /// Writes the current content as a new version, without a sync.
    pub(super) fn write(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.current.version += 1;
        self.write_to_slot(disk)
    }

    /// Writes the recovered version again and syncs it, because it may exist only in the cache. A
    /// power failure during the write does no harm: no promise depends on a version that was only
    /// cached, and a durable one is overwritten by the same bytes.
    pub(super) fn rewrite(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.write_to_slot(disk)?;
        self.sync(disk)
    }

    /// Writes both copies of the current version to its slot.
    fn write_to_slot(&self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        let slot = self.current.version as usize % SLOTS;
        let offset = slot * COPIES * SECTOR;
        let mut bytes = [0; COPIES * SECTOR];
        for copy in bytes.chunks_exact_mut(SECTOR) {
            copy.copy_from_slice(&self.current.encode());
        }
        disk.write(self.file, offset as u64, &bytes)
    }

    pub(super) fn sync(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        disk.sync(self.file)
    }

    /// Writes the current content as a new version, and syncs it.
    pub(super) fn write_through(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.write(disk)?;
        self.sync(disk)
    }

    /// Records the id of a new log that follows `origin`, before its files are created.
    pub(super) fn begin_log(
        &mut self,
        disk: &mut Disk<'_>,
        log: LogId,
        origin: Boundary,
    ) -> Result<(), DiskError> {
        let durable = origin.index;
        self.current =
            Superblock { log, stage: LogStage::Pending, origin, durable, ..self.current };
        self.write_through(disk)
    }

    pub(super) fn mark_log_created(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.current.stage = LogStage::Created;
        self.write_through(disk)
    }
}

/// Reads all copies in a slot, and returns the first valid one. A read error counts only if no copy
/// is valid.
fn read_slot(
    disk: &mut Disk<'_>,
    file: FileId,
    slot: usize,
) -> Result<Option<Superblock>, DiskError> {
    let mut valid = None;
    let mut last_error = None;
    for copy in 0..COPIES {
        let offset = (slot * COPIES + copy) * SECTOR;
        let mut bytes = [0; SECTOR];
        match disk.read(file, offset as u64, &mut bytes) {
            Ok(_) => valid = valid.or(Superblock::decode(&bytes)),
            Err(error) => last_error = Some(error),
        }
    }

    match last_error {
        Some(error) if valid.is_none() => Err(error),
        _ => Ok(valid),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Superblock {
        Superblock {
            version: 7,
            hard_state: HardState {
                generation: Generation(5),
                voted_for: Some(NodeId(2)),
                voting_rights: VotingRights::Rejoining,
            },
            log: LogId(3 << 64 | 4),
            stage: LogStage::Created,
            origin: Boundary { index: LogIndex(10), generation: Generation(4) },
            durable: LogIndex(12),
        }
    }

    #[test]
    fn a_superblock_survives_encoding() {
        assert_eq!(Superblock::decode(&sample().encode()), Some(sample()));
        let new = Superblock::NEW;
        assert_eq!(Superblock::decode(&new.encode()), Some(new));
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        for bit in 0..8 * USED_BYTES {
            let mut sector = sample().encode();
            sector[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Superblock::decode(&sector), None, "bit {bit}");
        }
    }

    #[test]
    fn a_sector_of_zeros_is_not_a_superblock() {
        assert_eq!(Superblock::decode(&[0; SECTOR]), None);
    }
}
