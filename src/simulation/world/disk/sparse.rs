//! The bytes of a file in the cache. A hole reads as zeros, and costs neither memory nor time.
//!
//! ```text
//!   [ head: one buffer ][   hole   ][ sector ][ sector ][       hole       ]|
//!                                    scattered sectors                      len
//! ```
//!
//! Most files are written from their start without a gap, and consist of the head alone: an append to them is an append to a
//! vector. The sectors after the first hole are stored one by one. A sector is either stored as a whole, or part of a hole.

use std::ops::Range;

use elara_base::primitives::sorted::SortedMap;

use crate::world::disk::sectors::{SECTOR_BYTES, Sector};

/// The most data in one file, in bytes. More is reported as a full disk.
const DATA_BYTES_MAX: usize = 1 << 31;

const ZEROS: &[u8; SECTOR_BYTES] = &[0; SECTOR_BYTES];

type SectorBytes = Box<[u8; SECTOR_BYTES]>;

#[derive(Clone, Debug, Default)]
pub struct SparseBytes {
    /// It ends at the end of a sector, or of the file.
    head: Vec<u8>,
    /// Sectors after the head that begin before `len`. Their bytes beyond `len` are zeros.
    scattered: SortedMap<Sector, SectorBytes>,
    len: usize,
}

/// The data that [`SparseBytes::undo`] needs.
#[derive(Clone, Debug)]
pub struct BytesEdit {
    len: usize,
    head_len: usize,
    /// The offset in the head of the bytes that were saved.
    start: usize,
    /// Where they begin in the buffer of saved bytes.
    saved_at: usize,
    /// The scattered sectors that changed, each with its old content; `None` for a hole.
    scattered: Vec<(Sector, Option<SectorBytes>)>,
}

impl SparseBytes {
    pub const fn len(&self) -> usize {
        self.len
    }

    /// The number of bytes that are not in holes.
    pub fn data_len(&self) -> usize {
        let last = self.scattered.last_key_value();
        let beyond_end = last.map_or(0, |(sector, _)| sector.end().saturating_sub(self.len));
        self.head.len() + self.scattered.len() * SECTOR_BYTES - beyond_end
    }

    /// How many bytes may be written at `offset` before the file has too much data.
    pub fn room_at(&self, offset: usize) -> usize {
        DATA_BYTES_MAX.saturating_sub(self.data_len()) + self.head.len().saturating_sub(offset)
    }

    /// The bytes of a sector. They are fewer at the end of the file, and none beyond it.
    pub fn sector(&self, sector: Sector) -> &[u8] {
        match self.stored(sector) {
            [] => &ZEROS[..self.len.saturating_sub(sector.start()).min(SECTOR_BYTES)],
            stored => stored,
        }
    }

    /// Like [`sector`](Self::sector), but empty in a hole.
    #[inline]
    pub fn stored(&self, sector: Sector) -> &[u8] {
        if sector.start() < self.head.len() {
            return &self.head[sector.start()..sector.end().min(self.head.len())];
        }
        let bytes = self.scattered.get(&sector);
        bytes.map_or(&[], |bytes| &bytes[..SECTOR_BYTES.min(self.len - sector.start())])
    }

    /// A byte, unless it is in a hole or beyond the end.
    pub fn stored_byte_mut(&mut self, offset: usize) -> Option<&mut u8> {
        if offset < self.head.len() {
            return Some(&mut self.head[offset]);
        }
        let bytes = self.scattered.get_mut(&Sector::containing(offset))?;
        (offset < self.len).then(|| &mut bytes[offset % SECTOR_BYTES])
    }

    /// The sectors from `first` on that are not in holes, in order.
    pub fn stored_from(&self, first: Sector) -> impl Iterator<Item = Sector> + '_ {
        let in_head = (first.0..self.head.len().div_ceil(SECTOR_BYTES) as u32).map(Sector);
        in_head.chain(self.scattered.range(first..).map(|(&sector, _)| sector))
    }

    /// The first run of data at or after `offset`.
    pub fn next_data(&self, offset: usize) -> Option<Range<usize>> {
        if offset >= self.len {
            return None;
        }
        let scattered = self.scattered.range(Sector::containing(offset)..);
        let mut scattered = scattered.map(|(sector, _)| sector.start()).peekable();
        let (start, mut end) = if offset < self.head.len() {
            (offset, self.head.len())
        } else {
            scattered.peek().map(|&start| (start.max(offset), start))?
        };
        while scattered.next_if_eq(&end).is_some() {
            end += SECTOR_BYTES;
        }
        Some(start..end.min(self.len))
    }

    /// The holes, in order.
    pub fn holes(&self) -> impl Iterator<Item = Range<usize>> + '_ {
        let ends = self.scattered.keys().map(|sector| sector.end());
        let starts = self.scattered.keys().map(|sector| sector.start());
        let gaps = [self.head.len()].into_iter().chain(ends).zip(starts.chain([self.len]));
        gaps.map(|(start, end)| start..end).filter(|hole| !hole.is_empty())
    }

    /// Fills the buffer with the bytes from `offset` on.
    pub fn read(&self, offset: usize, buffer: &mut [u8]) {
        assert!(offset + buffer.len() <= self.len, "callers stop at the end of the file");
        let head = self.head.get(offset..).unwrap_or(&[]);
        let (from_head, mut rest) = buffer.split_at_mut(head.len().min(buffer.len()));
        from_head.copy_from_slice(&head[..from_head.len()]);
        let mut offset = offset + from_head.len();
        while !rest.is_empty() {
            let bytes = &self.sector(Sector::containing(offset))[offset % SECTOR_BYTES..];
            let count = bytes.len().min(rest.len());
            rest[..count].copy_from_slice(&bytes[..count]);
            (offset, rest) = (offset + count, &mut rest[count..]);
        }
    }

    /// Writes at `offset`, and adds the overwritten bytes to `saved`. Whole sectors of a gap become a hole.
    pub fn write(&mut self, offset: usize, data: &[u8], saved: &mut Vec<u8>) -> BytesEdit {
        let end = offset + data.len();
        let mut edit = self.begin_edit(offset..end, saved);
        self.len = self.len.max(end);
        let mut head_end = self.head.len().next_multiple_of(SECTOR_BYTES);
        if offset < head_end + SECTOR_BYTES {
            let first = self.scattered.first_key_value();
            let limit = first.map_or(usize::MAX, |(sector, _)| sector.start());
            head_end = head_end.max(end.next_multiple_of(SECTOR_BYTES).min(limit));
        }
        let (in_head, mut rest) = data.split_at(head_end.saturating_sub(offset).min(data.len()));
        if !in_head.is_empty() {
            overwrite(&mut self.head, offset, in_head);
        }
        self.head.resize(head_end.min(self.len), 0);
        while !rest.is_empty() {
            let at = end - rest.len();
            let (sector, within) = (Sector::containing(at), at % SECTOR_BYTES);
            let count = rest.len().min(SECTOR_BYTES - within);
            edit.scattered.push((sector, self.scattered.get(&sector).cloned()));
            let bytes = self.scattered.entry(sector).or_insert_with(|| Box::new(*ZEROS));
            bytes[within..within + count].copy_from_slice(&rest[..count]);
            rest = &rest[count..];
        }
        edit
    }

    /// Truncates the bytes, or extends them with a hole. Adds the removed bytes to `saved`.
    pub fn set_len(&mut self, len: usize, saved: &mut Vec<u8>) -> BytesEdit {
        let mut edit = self.begin_edit(len..usize::MAX, saved);
        self.head.resize(self.head.len().next_multiple_of(SECTOR_BYTES).min(len), 0);
        self.len = len;
        while self.scattered.last_key_value().is_some_and(|(sector, _)| len <= sector.start()) {
            let removed = self.scattered.pop_last();
            edit.scattered.extend(removed.map(|(sector, bytes)| (sector, Some(bytes))));
        }
        let last = Sector::containing(len);
        if let Some(bytes) = self.scattered.get_mut(&last) {
            edit.scattered.push((last, Some(bytes.clone())));
            bytes[len % SECTOR_BYTES..].fill(0);
        }
        edit
    }

    fn begin_edit(&self, changed: Range<usize>, saved: &mut Vec<u8>) -> BytesEdit {
        let (head_len, saved_at) = (self.head.len(), saved.len());
        let start = changed.start.min(head_len);
        saved.extend_from_slice(&self.head[start..changed.end.min(head_len)]);
        BytesEdit { len: self.len, head_len, start, saved_at, scattered: Vec::new() }
    }

    /// Undoes the last edit, and takes its bytes from `saved`.
    pub fn undo(&mut self, edit: BytesEdit, saved: &mut Vec<u8>) {
        self.len = edit.len;
        self.head.truncate(edit.head_len);
        overwrite(&mut self.head, edit.start, &saved[edit.saved_at..]);
        saved.truncate(edit.saved_at);
        assert!(self.head.len() == edit.head_len, "an undone edit restores the head's length");
        for (sector, old) in edit.scattered {
            match old {
                Some(bytes) => self.scattered.insert(sector, bytes),
                None => self.scattered.remove(&sector),
            };
        }
    }

    #[cfg(test)]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        self.read(0, &mut bytes);
        bytes
    }
}

/// Writes into a vector, which grows as needed.
fn overwrite(bytes: &mut Vec<u8>, offset: usize, data: &[u8]) {
    if offset > bytes.len() {
        bytes.resize(offset, 0);
    }
    let (overwriting, appended) = data.split_at((bytes.len() - offset).min(data.len()));
    bytes[offset..offset + overwriting.len()].copy_from_slice(overwriting);
    bytes.extend_from_slice(appended);
}
