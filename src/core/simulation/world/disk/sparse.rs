//! The bytes of a file in the cache. A hole reads as zeros, and costs neither memory nor time.
//!
//! ```text
//!   a file      [ extent 0 ][ extent 1 ]    hole    [ extent 3 ]    hole    | len
//!                  shared                              shared
//!   its clone   [ extent 0 ][  a copy  ]    hole    [ extent 3 ]    hole    | len
//! ```
//!
//! An *extent* is an aligned piece of 64 sectors. Extents are copied on write, and keep their
//! digests. So a clone of a disk, and its digest, cost one word for each extent that has not
//! changed. A sector is either stored as a whole, or part of a hole.

use std::hash::{Hash, Hasher};
use std::iter;
use std::ops::Range;
use std::sync::Arc;

use crate::world::disk::extent::{EXTENT_BYTES, Extent};
use crate::world::disk::sectors::{SECTOR_BYTES, Sector};

/// The most data in one file, in bytes. More is reported as a full disk.
const DATA_BYTES_MAX: usize = 1 << 31;

const ZEROS: &[u8; SECTOR_BYTES] = &[0; SECTOR_BYTES];

/// Extents with their numbers, in order. None is empty.
type Extents = Vec<(usize, Arc<Extent>)>;

#[derive(Clone, Debug, Default)]
pub struct SparseBytes {
    /// All stored sectors begin before `len`. The bytes beyond `len` are zeros.
    extents: Extents,
    /// The sum of the extents' sizes.
    size: usize,
    len: usize,
}

/// The data that [`SparseBytes::undo`] needs.
#[derive(Clone, Debug)]
pub struct BytesEdit {
    len: usize,
    replaced: Replaced,
}

#[derive(Clone, Debug)]
enum Replaced {
    /// By a write: the bytes from `saved_at` on in the buffer of saved bytes, and these holes.
    Bytes { offset: usize, saved_at: usize, holes: Vec<Sector> },
    /// By a resize: the last extents.
    Tail(Extents),
}

impl SparseBytes {
    /// The bytes with these [`extents`](Self::extents) and this length.
    pub fn of_extents(extents: Extents, len: usize) -> Self {
        Self { size: extents.iter().map(|(_, extent)| extent.size()).sum(), extents, len }
    }

    pub const fn extents(&self) -> &Extents {
        &self.extents
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    /// The number of bytes that are not in holes.
    pub fn data_len(&self) -> usize {
        // The last sector is stored as a whole, even if the file ends within it.
        self.size - self.run(self.len).len()
    }

    /// How many of `count` bytes may be written at `offset` before the file's data exceed
    /// `DATA_BYTES_MAX`. Bytes that overwrite existing data need no room.
    pub fn room_at(&self, offset: usize, count: usize) -> usize {
        if count <= DATA_BYTES_MAX.saturating_sub(self.size) {
            return count;
        }
        let overwritten = self.end_of_data(offset).saturating_sub(offset);
        count.min(DATA_BYTES_MAX.saturating_sub(self.data_len()) + overwritten)
    }

    /// The index that the extent with this byte has, or would get.
    #[inline]
    fn find(&self, offset: usize) -> Result<usize, usize> {
        let number = offset / EXTENT_BYTES;
        match self.extents.get(number) {
            // Most files have no holes.
            Some((found, _)) if *found == number => Ok(number),
            _ => self.extents.binary_search_by_key(&number, |(number, _)| *number),
        }
    }

    /// The extents that end after `offset`.
    fn extents_from(&self, offset: usize) -> &[(usize, Arc<Extent>)] {
        let (Ok(index) | Err(index)) = self.find(offset);
        &self.extents[index..]
    }

    /// The stored bytes from `offset` up to the next hole or the end of their extent.
    fn run(&self, offset: usize) -> &[u8] {
        let Ok(index) = self.find(offset) else { return &[] };
        let (_, extent) = &self.extents[index];
        extent.run(offset)
    }

    /// The bytes of a sector. They are fewer at the end of the file, and none beyond it or in a
    /// hole.
    #[inline]
    pub fn stored(&self, sector: Sector) -> &[u8] {
        sector.before(self.run(sector.start()), self.len.min(sector.end()))
    }

    /// Flips these bits of a byte, unless it is in a hole or beyond the end.
    pub fn flip(&mut self, offset: usize, mask: u8) {
        if let Some(byte) = self.stored(Sector::containing(offset)).get(offset % SECTOR_BYTES) {
            self.store(offset, &[byte ^ mask]);
        }
    }

    /// The sectors from `first` on that are not in holes, in order.
    pub fn stored_from(&self, first: Sector) -> impl Iterator<Item = Sector> + '_ {
        self.extents_from(first.start()).iter().flat_map(move |(number, extent)| {
            let start = number * EXTENT_BYTES;
            let sectors = Sector::covering(start.max(first.start())..start + EXTENT_BYTES);
            sectors.filter(|sector| extent.has(*sector))
        })
    }

    /// The first run of data at or after `offset`.
    pub fn next_data(&self, offset: usize) -> Option<Range<usize>> {
        if offset >= self.len {
            return None;
        }
        let start = self.stored_from(Sector::containing(offset)).next()?.start().max(offset);
        Some(start..self.end_of_data(start))
    }

    /// The first byte of a hole at or after `offset`, or else the end of the file.
    fn end_of_data(&self, mut offset: usize) -> usize {
        while let count @ 1.. = self.run(offset).len() {
            offset += count;
        }
        offset.min(self.len)
    }

    /// The holes, in order.
    pub fn holes(&self) -> impl Iterator<Item = Range<usize>> + '_ {
        let next_hole = |offset| {
            let start = self.end_of_data(offset);
            let end = self.next_data(start).map_or(self.len, |data| data.start);
            (start < end).then_some(start..end)
        };
        iter::successors(next_hole(0), move |hole| next_hole(hole.end))
    }

    /// Fills the buffer with the bytes from `offset` on.
    pub fn read(&self, mut offset: usize, mut buffer: &mut [u8]) {
        assert!(offset + buffer.len() <= self.len, "callers stop at the end of the file");
        while !buffer.is_empty() {
            let bytes = match self.run(offset) {
                [] => &ZEROS[offset % SECTOR_BYTES..],
                run => run,
            };
            let count = bytes.len().min(buffer.len());
            buffer[..count].copy_from_slice(&bytes[..count]);

            offset += count;
            buffer = &mut buffer[count..];
        }
    }

    /// Writes at `offset`, and adds the overwritten bytes to `saved`. Whole sectors of a gap become
    /// a hole.
    pub fn write(&mut self, offset: usize, data: &[u8], saved: &mut Vec<u8>) -> BytesEdit {
        let len = self.len;
        let end = offset + data.len();

        let saved_at = saved.len();
        if offset < len {
            saved.resize(saved_at + end.min(len) - offset, 0);
            self.read(offset, &mut saved[saved_at..]);
        }

        let mut holes = Vec::new();
        let has_holes = self.size < len;
        if has_holes {
            let is_hole = |sector: &Sector| sector.start() < len && self.stored(*sector).is_empty();
            holes.extend(Sector::covering(offset..end).filter(is_hole));
        }

        self.store(offset, data);
        self.len = len.max(end);
        BytesEdit { len, replaced: Replaced::Bytes { offset, saved_at, holes } }
    }

    /// Truncates the bytes, or extends them with a hole.
    pub fn set_len(&mut self, len: usize) -> BytesEdit {
        let mut tail = Vec::new();
        if len < self.len {
            tail = self.extents_from(len).to_vec();

            // Drop whole extents, then whole sectors, and zero the rest of the last sector.
            self.remove_extents(len.next_multiple_of(EXTENT_BYTES));
            let end = len.next_multiple_of(SECTOR_BYTES);
            self.punch_holes(&self.stored_from(Sector::containing(end)).collect::<Vec<_>>());
            self.store(len, &ZEROS[..self.run(len).len()]);
        }

        let edit = BytesEdit { len: self.len, replaced: Replaced::Tail(tail) };
        self.len = len;
        edit
    }

    /// Undoes the last edit, and takes its bytes from `saved`.
    pub fn undo(&mut self, edit: BytesEdit, saved: &mut Vec<u8>) {
        self.set_len(edit.len);
        match edit.replaced {
            Replaced::Bytes { offset, saved_at, holes } => {
                self.store(offset, &saved[saved_at..]);
                saved.truncate(saved_at);
                self.punch_holes(&holes);
            }
            Replaced::Tail(extents) => {
                // Put back the extents that a truncation has cut, in place of what is left of them.
                for (number, extent) in extents {
                    self.remove_extents(number * EXTENT_BYTES);
                    self.size += extent.size();
                    self.extents.push((number, extent));
                }
            }
        }
    }

    /// Copies data into the extents, which it creates or unshares as needed. `len` stays as it is.
    fn store(&mut self, mut offset: usize, mut data: &[u8]) {
        while !data.is_empty() {
            let count = data.len().min(EXTENT_BYTES - offset % EXTENT_BYTES);
            let index = self.find(offset).unwrap_or_else(|index| {
                self.extents.insert(index, (offset / EXTENT_BYTES, Arc::default()));
                index
            });

            let (_, shared) = &mut self.extents[index];
            let extent = Arc::make_mut(shared);
            self.size -= extent.size();
            extent.bytes_mut(offset..offset + count).copy_from_slice(&data[..count]);
            self.size += extent.size();

            offset += count;
            data = &data[count..];
        }
    }

    /// Turns stored sectors into holes.
    fn punch_holes(&mut self, sectors: &[Sector]) {
        for &sector in sectors.iter().rev() {
            let index = self.find(sector.start()).expect("the sector is stored");
            let (_, shared) = &mut self.extents[index];
            let extent = Arc::make_mut(shared);
            extent.remove(sector);
            self.size -= SECTOR_BYTES;
            if extent.size() == 0 {
                self.extents.remove(index);
            }
        }
    }

    /// Removes the extents that end after `offset`.
    fn remove_extents(&mut self, offset: usize) {
        let (Ok(index) | Err(index)) = self.find(offset);
        self.size -= self.extents.drain(index..).map(|(_, extent)| extent.size()).sum::<usize>();
    }

    #[cfg(test)]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        self.read(0, &mut bytes);
        bytes
    }

    /// The number of extents that no clone shares, or that the next digest must read.
    #[cfg(test)]
    pub fn costly_extents(&self) -> usize {
        let extents = self.extents.iter().map(|(_, extent)| extent);
        extents.filter(|extent| Arc::strong_count(extent) == 1 || !extent.has_digest()).count()
    }
}

impl Hash for SparseBytes {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.len, self.size).hash(hasher);
        self.extents.iter().for_each(|(number, extent)| (number, extent.digest()).hash(hasher));
    }
}
