//! Sorted runs: files of sorted versions, written once and never changed.
//!
//! ```text
//! | block | crc32c | block | crc32c | ... | index | footer: the index's length and crc32c, magic |
//! block: | key length | value length, or all ones for a tombstone | sequence | key | value | ...
//! index: level, newest sequence, first key, bloom filter, and the end and last version
//!        of each block
//! ```
//!
//! A *version* is one value of a key, or a tombstone, with its sequence number. Versions are sorted
//! by key, and then newest first; that pair is their `position`. A *snapshot* is a sequence number,
//! and sees the newest version of each key up to it.
//!
//! The index stays in memory, so a lookup reads a single block. A block with a wrong checksum is a
//! read error.

use std::cmp::Reverse;
use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, FileId, OpenMode};
use elara_base::primitives::ids::LogIndex;
use elara_patterns::bloom_filter::{BloomFilter, KeyHash};
use elara_patterns::manifest::FileNumber;
use elara_patterns::sequence_numbers::KeyVersion;

use crate::components::codec::{Reader, Writer};
use crate::components::lsm::notes;

const MAGIC: &[u8; 8] = b"elararun";
const FOOTER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 4;
/// The header of a version: key length, value length and sequence number.
const HEADER_BYTES: usize = 16;
/// The size at which a block is closed.
const BLOCK_BYTES: usize = 1 << 10;
/// The size of a merge's reads.
const CHUNK_BYTES: u64 = 64 << 10;
const TOMBSTONE: u32 = u32::MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Block {
    /// The offset of the next block.
    end: u64,
    last_key: Box<[u8]>,
    last_sequence: LogIndex,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct RunIndex {
    level: u8,
    newest: LogIndex,
    first_key: Box<[u8]>,
    filter: BloomFilter,
    blocks: Vec<Block>,
}

impl RunIndex {
    fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.tag(self.level);
        writer.number(self.newest.0);
        writer.bytes(&self.first_key);
        writer.bytes(self.filter.as_bytes());
        writer.number(self.blocks.len() as u64);
        for block in &self.blocks {
            writer.number(block.end);
            writer.bytes(&block.last_key);
            writer.number(block.last_sequence.0);
        }
        writer.finish()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let level = reader.tag()?;
        let newest = LogIndex(reader.number()?);
        let first_key = reader.bytes()?.into();
        let filter = reader.bytes()?;

        let mut blocks = Vec::new();
        for _ in 0..reader.count()? {
            let end = reader.number()?;
            let last_key = reader.bytes()?.into();
            let last_sequence = LogIndex(reader.number()?);
            blocks.push(Block { end, last_key, last_sequence });
        }

        let filter = BloomFilter::from_bytes(filter)?;
        if blocks.is_empty() {
            return None;
        }
        Some(Self { level, newest, first_key, filter, blocks })
    }
}

#[derive(Debug)]
pub(super) enum RunLookup {
    Value(Vec<u8>),
    Tombstone,
    /// The run has no version of the key that the snapshot sees, but an older run may.
    NotFound,
}

#[derive(Debug)]
pub(super) struct Run {
    pub number: FileNumber,
    file: FileId,
    index: RunIndex,
}

impl Run {
    /// Opens a run; `None` if it is incomplete.
    pub(super) fn open(
        disk: &mut Disk<'_>,
        path: &str,
        number: FileNumber,
    ) -> Result<Option<Self>, DiskError> {
        let file = disk.open(path, OpenMode::Existing)?;
        let Some(index) = read_index(disk, file)? else {
            disk.close(file);
            return Ok(None);
        };
        Ok(Some(Self { number, file, index }))
    }

    pub(super) fn close(&self, disk: &mut Disk<'_>) {
        disk.close(self.file);
    }

    pub(super) const fn level(&self) -> u8 {
        self.index.level
    }

    /// The sequence number of its newest version.
    pub(super) const fn newest(&self) -> LogIndex {
        self.index.newest
    }

    pub(super) fn first_key(&self) -> &[u8] {
        &self.index.first_key
    }

    pub(super) fn last_key(&self) -> &[u8] {
        &self.last_block().last_key
    }

    /// The total size of its blocks.
    pub(super) fn bytes(&self) -> u64 {
        self.last_block().end
    }

    pub(super) const fn filter(&self) -> &BloomFilter {
        &self.index.filter
    }

    fn last_block(&self) -> &Block {
        self.index.blocks.last().expect("a run has at least one block")
    }

    /// Whether `key` is in the key range of this run.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.first_key() <= key && key <= self.last_key()
    }

    /// Looks up the version of a key that `snapshot` sees.
    pub(super) fn get(
        &self,
        disk: &mut Disk<'_>,
        key: &[u8],
        snapshot: LogIndex,
    ) -> Result<RunLookup, DiskError> {
        let target = (key, Reverse(snapshot));
        let block = self.find_block(target);
        if block == self.index.blocks.len() {
            return Ok(RunLookup::NotFound);
        }

        let versions = self.read(disk, block, block + 1)?;
        let mut offset = 0;
        while let Some((version, next)) = decode(&versions, offset) {
            if version.position() >= target {
                return Ok(match version.value {
                    _ if version.key != key => RunLookup::NotFound,
                    Some(value) => RunLookup::Value(value.to_vec()),
                    None => RunLookup::Tombstone,
                });
            }
            offset = next;
        }
        Ok(RunLookup::NotFound)
    }

    /// The first block that may have the wanted version or a later one.
    fn find_block(&self, target: (&[u8], Reverse<LogIndex>)) -> usize {
        let blocks = &self.index.blocks;
        blocks.partition_point(|block| (&*block.last_key, Reverse(block.last_sequence)) < target)
    }

    fn block_offset(&self, block: usize) -> u64 {
        block.checked_sub(1).map_or(0, |previous| self.index.blocks[previous].end)
    }

    /// Reads the blocks `from..to`, and verifies and removes their checksums.
    fn read(&self, disk: &mut Disk<'_>, from: usize, to: usize) -> Result<Vec<u8>, DiskError> {
        let begin = self.block_offset(from);
        let mut bytes = vec![0; (self.block_offset(to) - begin) as usize];
        if disk.read(self.file, begin, &mut bytes)? < bytes.len() {
            return Err(DiskError::Read);
        }

        let mut end_of_versions = 0;
        for block in from..to {
            let start = (self.block_offset(block) - begin) as usize;
            let end = (self.block_offset(block + 1) - begin) as usize - CHECKSUM_BYTES;
            let checksum = crc32c::crc32c(&bytes[start..end]).to_le_bytes();
            if bytes[end..end + CHECKSUM_BYTES] != checksum {
                return Err(DiskError::Read);
            }
            bytes.copy_within(start..end, end_of_versions);
            end_of_versions += end - start;
        }
        bytes.truncate(end_of_versions);
        Ok(bytes)
    }
}

/// Reads the index that the footer points to; `None` if either is incomplete or damaged.
fn read_index(disk: &mut Disk<'_>, file: FileId) -> Result<Option<RunIndex>, DiskError> {
    let len = disk.len(file)?;
    let Some(index_end) = len.checked_sub(FOOTER_BYTES as u64) else { return Ok(None) };
    let mut footer = [0; FOOTER_BYTES];
    disk.read(file, index_end, &mut footer)?;
    if !footer.ends_with(MAGIC) {
        return Ok(None);
    }

    // The footer has the index's length and its checksum, 4 bytes each, and then `MAGIC`.
    let index_len = u32_at(&footer, 0);
    let checksum = u32_at(&footer, 4);
    let Some(index_begin) = index_end.checked_sub(u64::from(index_len)) else { return Ok(None) };
    let mut index = vec![0; index_len as usize];
    disk.read(file, index_begin, &mut index)?;

    let is_intact = crc32c::crc32c(&index) == checksum;
    Ok(if is_intact { RunIndex::decode(&index) } else { None })
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("4 bytes"))
}

fn encode(block: &mut Vec<u8>, version: KeyVersion<'_>) {
    let value_bytes = version.value.map_or(TOMBSTONE, |value| value.len() as u32);
    block.extend_from_slice(&(version.key.len() as u32).to_le_bytes());
    block.extend_from_slice(&value_bytes.to_le_bytes());
    block.extend_from_slice(&version.sequence.0.to_le_bytes());
    block.extend_from_slice(version.key);
    block.extend_from_slice(version.value.unwrap_or_default());
}

/// Decodes the version at `offset`. Also returns the offset of the next one. `None` at the end.
fn decode(versions: &[u8], offset: usize) -> Option<(KeyVersion<'_>, usize)> {
    let (header, rest) = versions[offset..].split_at_checked(HEADER_BYTES)?;
    let key_len = u32_at(header, 0);
    let value_len = u32_at(header, 4);
    let sequence = LogIndex(u64::from_le_bytes(header[8..].try_into().expect("8 bytes")));

    let (key, rest) = rest.split_at(key_len as usize);
    let value = (value_len != TOMBSTONE).then(|| &rest[..value_len as usize]);
    let next = offset + HEADER_BYTES + key.len() + value.map_or(0, <[u8]>::len);
    Some((KeyVersion { key, sequence, value }, next))
}

/// Builds a run in memory.
#[derive(Debug, Default)]
pub(super) struct RunBuilder {
    bytes: Vec<u8>,
    block_begin: usize,
    blocks: Vec<Block>,
    first_key: Box<[u8]>,
    last_key: Vec<u8>,
    last_sequence: LogIndex,
    newest: LogIndex,
    keys: Vec<KeyHash>,
}

impl RunBuilder {
    /// Appends a version; they must come in sorted order. Each new key is noted for the bloom
    /// filter.
    pub(super) fn add(&mut self, version: KeyVersion<'_>) {
        let KeyVersion { key, sequence, .. } = version;
        if self.keys.is_empty() {
            self.first_key = key.into();
        }
        if self.keys.is_empty() || self.last_key != key {
            self.keys.push(KeyHash::of(key));
            self.last_key.clear();
            self.last_key.extend_from_slice(key);
        }

        self.last_sequence = sequence;
        self.newest = self.newest.max(sequence);
        encode(&mut self.bytes, version);
        if self.bytes.len() - self.block_begin >= BLOCK_BYTES {
            self.end_block();
        }
    }

    fn end_block(&mut self) {
        let checksum = crc32c::crc32c(&self.bytes[self.block_begin..]);
        self.bytes.extend_from_slice(&checksum.to_le_bytes());
        self.block_begin = self.bytes.len();

        self.blocks.push(Block {
            end: self.bytes.len() as u64,
            last_key: Box::from(&*self.last_key),
            last_sequence: self.last_sequence,
        });
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Writes the run to its file and syncs it. The caller must sync the directory.
    pub(super) fn write(
        mut self,
        disk: &mut Disk<'_>,
        path: &str,
        number: FileNumber,
        level: u8,
    ) -> Result<Run, DiskError> {
        if self.block_begin < self.bytes.len() {
            self.end_block();
        }

        let Self { mut bytes, blocks, first_key, newest, keys, .. } = self;
        let filter = BloomFilter::from_keys(&keys);
        let index = RunIndex { level, newest, first_key, filter, blocks };

        let encoded = index.encode();
        bytes.extend_from_slice(&encoded);
        bytes.extend_from_slice(&(encoded.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&crc32c::crc32c(&encoded).to_le_bytes());
        bytes.extend_from_slice(MAGIC);

        let file = disk.open(path, OpenMode::New)?;
        disk.write(file, 0, &bytes)?;
        disk.note(|| {
            let first_block = &bytes[..index.blocks[0].end as usize - CHECKSUM_BYTES];
            let versions = std::iter::successors(decode(first_block, 0), |(_, next)| {
                decode(first_block, *next)
            });
            let records =
                versions.map(|(version, _)| notes::format_change(version.key, version.value));
            notes::wrote_run(level, records)
        });
        disk.sync(file)?;
        Ok(Run { number, file, index })
    }
}

/// A cursor over sorted versions, from a run or a memtable.
#[derive(Debug)]
pub(super) struct Cursor {
    /// The run, and its next block.
    run: Option<(Rc<Run>, usize)>,
    /// The encoded versions that are in memory.
    versions: Vec<u8>,
    /// The offset of the current version in `versions`.
    offset: usize,
    /// The offset of the version after it.
    next: usize,
}

impl Cursor {
    /// A cursor at the first of these sorted versions.
    pub(super) fn from_versions<'a>(versions: impl Iterator<Item = KeyVersion<'a>>) -> Self {
        let mut bytes = Vec::new();
        versions.for_each(|version| encode(&mut bytes, version));
        let next = decode(&bytes, 0).map_or(0, |(_, next)| next);
        Self { run: None, versions: bytes, offset: 0, next }
    }

    /// A cursor at the first version whose key is not before `key`.
    pub(super) fn seek(disk: &mut Disk<'_>, run: Rc<Run>, key: &[u8]) -> Result<Self, DiskError> {
        // The highest sequence number sorts before all versions of the key.
        let block = run.find_block((key, Reverse(LogIndex(u64::MAX))));
        let mut cursor = Self { run: Some((run, block)), versions: Vec::new(), offset: 0, next: 0 };
        cursor.advance(disk)?;
        while cursor.current().is_some_and(|version| version.key < key) {
            cursor.advance(disk)?;
        }
        Ok(cursor)
    }

    pub(super) fn current(&self) -> Option<KeyVersion<'_>> {
        decode(&self.versions, self.offset).map(|(version, _)| version)
    }

    pub(super) fn advance(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.offset = self.next;

        // At the end of the versions in memory, read the next chunk: at least one block.
        if self.offset == self.versions.len()
            && let Some((run, block)) = &mut self.run
            && *block < run.index.blocks.len()
        {
            let begin = run.block_offset(*block);
            let blocks = &run.index.blocks;
            let to = blocks.partition_point(|block| block.end <= begin + CHUNK_BYTES);
            let to = to.max(*block + 1);
            self.versions = run.read(disk, *block, to)?;
            *block = to;
            self.offset = 0;
        }

        self.next = decode(&self.versions, self.offset).map_or(self.offset, |(_, next)| next);
        Ok(())
    }
}

/// Merges the versions of several cursors.
///
/// Invariant: the cursors are sorted by their current version, and none is at its end.
#[derive(Debug)]
pub(super) struct Merge {
    cursors: Vec<Cursor>,
}

impl Merge {
    pub(super) fn new(mut cursors: Vec<Cursor>) -> Self {
        cursors.retain(|cursor| cursor.current().is_some());
        cursors.sort_by(|a, b| position(a).cmp(&position(b)));
        Self { cursors }
    }

    pub(super) fn current(&self) -> Option<KeyVersion<'_>> {
        self.cursors.first()?.current()
    }

    pub(super) fn advance(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        let Some((first, others)) = self.cursors.split_first_mut() else { return Ok(()) };
        first.advance(disk)?;
        if first.current().is_none() {
            self.cursors.remove(0);
            return Ok(());
        }

        // Move the first cursor to its new position in the order.
        let first_position = position(first);
        let smaller = others.iter().take_while(|other| position(other) < first_position).count();
        self.cursors[..=smaller].rotate_left(1);
        Ok(())
    }
}

fn position(cursor: &Cursor) -> Option<(&[u8], Reverse<LogIndex>)> {
    cursor.current().map(|version| version.position())
}
