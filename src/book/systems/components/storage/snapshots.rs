//! Snapshots as files: written under a temporary name, synced, then renamed.
//!
//! A snapshot is valid if its name is durable and its checksums are correct. The previous one is
//! deleted only after that, so there is always a valid one. The order matters: the state is lost if
//! the rename is durable before the content, or if the log is deleted before the rename is durable.

use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, OpenMode};
use elara_base::primitives::ids::{Generation, LogIndex};

use crate::components::storage::{ReadRetries, Snapshot};

const MAGIC: [u8; 8] = *b"elarasnp";
const FORMAT: u32 = 1;
const HEADER_BYTES: usize = 44;
const PREFIX: &str = "snapshot-";

// The offsets of the fields in the header, after the magic bytes.
const FORMAT_AT: usize = 8;
const INDEX_AT: usize = 12;
const GENERATION_AT: usize = 20;
const BODY_LENGTH_AT: usize = 28;
const BODY_CHECKSUM_AT: usize = 36;
const HEADER_CHECKSUM_AT: usize = 40;

/// The temporary name of a snapshot.
pub(super) const PARTIAL_FILE: &str = "snapshot.partial";

/// Durably writes a snapshot under its temporary name.
///
/// # Errors
/// `Full` and `Write` change nothing.
pub(super) fn write_partial(
    disk: &mut Disk<'_>,
    directory: &str,
    snapshot: &Snapshot,
) -> Result<(), DiskError> {
    let path = format!("{directory}/{PARTIAL_FILE}");
    let file = disk.open(&path, OpenMode::Any)?;
    let result = disk
        .set_len(file, 0)
        .and_then(|()| disk.write(file, 0, &encode(snapshot)))
        .and_then(|()| disk.sync(file));
    disk.close(file);
    result
}

/// Durably gives the written snapshot its final name, and deletes the previous one.
pub(super) fn publish(
    disk: &mut Disk<'_>,
    directory: &str,
    index: LogIndex,
) -> Result<(), DiskError> {
    let name = file_name(index);
    disk.rename(&format!("{directory}/{PARTIAL_FILE}"), &format!("{directory}/{name}"))?;
    disk.sync_directory(directory)?;

    // The snapshot is durable now. If the deletion of older ones fails, `open` repeats it.
    for other in disk.list(directory).unwrap_or_default() {
        if parse_index(&other).is_some() && other != name {
            // This is not synced. If the file comes back, `open` uses the latest one and deletes
            // the others again.
            disk.remove(&format!("{directory}/{other}"))?;
        }
    }
    Ok(())
}

/// Reads the latest intact snapshot among `names`, the sorted file names of the directory.
///
/// # Errors
/// Disk errors. An unreadable snapshot is skipped when no retries are left.
pub(super) fn read_newest(
    disk: &mut Disk<'_>,
    directory: &str,
    names: &[String],
    retries: ReadRetries,
) -> Result<Option<Snapshot>, DiskError> {
    for name in names.iter().rev().filter(|name| parse_index(name).is_some()) {
        let bytes = match disk.read_all(&format!("{directory}/{name}")) {
            Err(DiskError::Read) if retries == ReadRetries::Exhausted => continue,
            result => result?,
        };
        if let Some(snapshot) = decode(&bytes) {
            return Ok(Some(snapshot));
        }
    }
    Ok(None)
}

/// The file name of the snapshot at `index`. The fixed width makes names sort by index.
pub(super) fn file_name(index: LogIndex) -> String {
    format!("{PREFIX}{:020}", index.0)
}

/// The index in a file name; `None` if it is not a snapshot.
pub(super) fn parse_index(name: &str) -> Option<LogIndex> {
    name.strip_prefix(PREFIX)?.parse().ok().map(LogIndex)
}

fn encode(snapshot: &Snapshot) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + snapshot.body.len());
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&FORMAT.to_le_bytes());
    bytes.extend_from_slice(&snapshot.index.0.to_le_bytes());
    bytes.extend_from_slice(&snapshot.generation.0.to_le_bytes());
    bytes.extend_from_slice(&(snapshot.body.len() as u64).to_le_bytes());
    bytes.extend_from_slice(&crc32c::crc32c(&snapshot.body).to_le_bytes());
    bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
    assert_eq!(bytes.len(), HEADER_BYTES, "the header has a fixed size");

    bytes.extend_from_slice(&snapshot.body);
    bytes
}

/// Decodes the file of a snapshot; `None` if it is incomplete or damaged.
fn decode(bytes: &[u8]) -> Option<Snapshot> {
    let (header, body) = bytes.split_at_checked(HEADER_BYTES)?;
    let u32_at =
        |offset: usize| u32::from_le_bytes(header[offset..offset + 4].try_into().expect("4 bytes"));
    let u64_at =
        |offset: usize| u64::from_le_bytes(header[offset..offset + 8].try_into().expect("8 bytes"));

    let is_intact = header.starts_with(&MAGIC)
        && u32_at(FORMAT_AT) == FORMAT
        && u32_at(HEADER_CHECKSUM_AT) == crc32c::crc32c(&header[..HEADER_CHECKSUM_AT])
        && u64_at(BODY_LENGTH_AT) == body.len() as u64
        && u32_at(BODY_CHECKSUM_AT) == crc32c::crc32c(body);
    is_intact.then(|| Snapshot {
        index: LogIndex(u64_at(INDEX_AT)),
        generation: Generation(u64_at(GENERATION_AT)),
        body: Rc::from(body),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Snapshot {
        Snapshot { index: LogIndex(42), generation: Generation(3), body: Rc::from(*b"the state") }
    }

    #[test]
    fn a_snapshot_survives_encoding() {
        assert_eq!(decode(&encode(&sample())), Some(sample()));
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let encoded = encode(&sample());
        for bit in 0..8 * encoded.len() {
            let mut bytes = encoded.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&bytes), None, "bit {bit}");
        }

        for len in 0..encoded.len() {
            assert_eq!(decode(&encoded[..len]), None, "cut at {len}");
        }
    }

    #[test]
    fn a_partial_snapshot_is_ignored() {
        assert_eq!(parse_index(&file_name(LogIndex(42))), Some(LogIndex(42)));
        assert_eq!(parse_index(PARTIAL_FILE), None);
    }
}
