//! Sectors, the unit in which a disk keeps or loses data, and sorted lists of them.
//!
//! A list keeps the bytes of all its sectors in one buffer. Buffers are reused, so repeated writes
//! and syncs allocate nothing.

use std::ops::Range;

/// The size of a sector, in bytes. A power failure keeps or loses a sector as a whole, except for
/// one that it may tear.
pub const SECTOR_BYTES: usize = 512;

/// The number of a sector within its file, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sector(pub u32);

impl Sector {
    pub const fn containing(offset: usize) -> Self {
        Self((offset / SECTOR_BYTES) as u32)
    }

    /// The sectors that contain these bytes.
    pub fn covering(bytes: Range<usize>) -> impl Iterator<Item = Self> {
        let end = if bytes.is_empty() { 0 } else { bytes.end.div_ceil(SECTOR_BYTES) as u32 };
        (Self::containing(bytes.start).0..end).map(Self)
    }

    /// The offset of the sector's first byte.
    pub const fn start(self) -> usize {
        self.0 as usize * SECTOR_BYTES
    }

    /// The part of the sector's content that lies before this offset of the file.
    pub fn before(self, content: &[u8], offset: usize) -> &[u8] {
        &content[..content.len().min(offset.saturating_sub(self.start()))]
    }

    /// The offset after the sector's last byte.
    pub const fn end(self) -> usize {
        self.start() + SECTOR_BYTES
    }
}

/// Whether the next sync writes a sector that differs from the platter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SectorState {
    /// The next sync writes it.
    Dirty,
    /// A sync of it failed: no sync writes it until the node writes it again.
    Abandoned,
}

/// One sector of a list. Its bytes are in the list's buffer.
#[derive(Clone, Copy, Debug)]
pub struct SectorEntry {
    pub sector: Sector,
    pub state: SectorState,
    len: u16,
    offset: u32,
}

/// Sectors in increasing order, without duplicates, each with some bytes.
///
/// Invariant: the buffer only grows until the list is cleared or an edit is undone, so a copied
/// entry can be put back.
#[derive(Clone, Debug, Default)]
pub struct SectorList {
    entries: Vec<SectorEntry>,
    bytes: Vec<u8>,
}

impl SectorList {
    pub fn clear(&mut self) {
        self.entries.clear();
        self.bytes.clear();
    }

    pub fn copy_from(&mut self, other: &Self) {
        self.entries.clone_from(&other.entries);
        self.bytes.clone_from(&other.bytes);
    }

    pub const fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn entries(&self) -> &[SectorEntry] {
        &self.entries
    }

    pub fn bytes_of(&self, entry: &SectorEntry) -> &[u8] {
        &self.bytes[entry.offset as usize..][..usize::from(entry.len)]
    }

    pub fn bytes_of_mut(&mut self, entry: &SectorEntry) -> &mut [u8] {
        &mut self.bytes[entry.offset as usize..][..usize::from(entry.len)]
    }

    pub fn find(&self, sector: Sector) -> Option<&SectorEntry> {
        let position = self.entries.binary_search_by_key(&sector, |entry| entry.sector).ok()?;
        Some(&self.entries[position])
    }

    /// Adds a sector after all others.
    pub fn push(&mut self, sector: Sector, state: SectorState, bytes: &[u8]) {
        assert!(self.entries.last().is_none_or(|last| last.sector < sector), "sectors increase");
        let entry = store(&mut self.bytes, sector, bytes);
        self.entries.push(SectorEntry { state, ..entry });
    }

    /// The positions of the entries for the sectors `first..=last`.
    pub fn positions(&self, first: Sector, last: Sector) -> Range<usize> {
        // Fast path: most writes are appends, which touch at most the last listed sector.
        if self.entries.last().is_none_or(|end| end.sector < first) {
            return self.entries.len()..self.entries.len();
        }

        let start = self.entries.partition_point(|entry| entry.sector < first);
        let count = self.entries[start..].partition_point(|entry| entry.sector <= last);
        start..start + count
    }

    /// Lists `sectors` as dirty. They must be in increasing order, and lie in `first..=last`.
    /// `listed_entries` is a copy of the list's entries in that range, and `sectors` must include
    /// all of them. These entries keep their bytes; `image` gives the bytes of the new ones.
    pub fn make_dirty<'a>(
        &mut self,
        (first, last): (Sector, Sector),
        sectors: impl Iterator<Item = Sector>,
        listed_entries: &[SectorEntry],
        image: impl Fn(Sector) -> &'a [u8],
    ) {
        let positions = self.positions(first, last);
        assert!(
            positions.len() == listed_entries.len(),
            "`listed_entries` covers exactly this range"
        );

        let Self { entries, bytes } = self;
        let mut listed_entries = listed_entries.iter().peekable();
        let merged =
            sectors.map(|sector| match listed_entries.next_if(|entry| entry.sector == sector) {
                Some(entry) => SectorEntry { state: SectorState::Dirty, ..*entry },
                None => store(bytes, sector, image(sector)),
            });

        if positions.end == entries.len() {
            entries.truncate(positions.start);
            entries.extend(merged);
        } else {
            entries.splice(positions, merged);
        }
        assert!(listed_entries.next().is_none(), "a listed sector stays listed");
    }

    /// Undoes [`make_dirty`](Self::make_dirty), given the same arguments and the buffer's length
    /// before it.
    pub fn restore(
        &mut self,
        (first, last): (Sector, Sector),
        listed_entries: &[SectorEntry],
        buffer_len: usize,
    ) {
        let positions = self.positions(first, last);
        self.entries.splice(positions, listed_entries.iter().copied());
        self.bytes.truncate(buffer_len);
    }

    /// The buffer's length, for [`restore`](Self::restore).
    pub const fn buffer_len(&self) -> usize {
        self.bytes.len()
    }
}

/// Appends a sector's bytes to a list's buffer. Returns a dirty entry that points to them.
fn store(buffer: &mut Vec<u8>, sector: Sector, bytes: &[u8]) -> SectorEntry {
    assert!(bytes.len() <= SECTOR_BYTES, "a sector's bytes fit in a sector");
    let offset = u32::try_from(buffer.len()).expect("a file has at most 2^31 bytes of data");
    buffer.extend_from_slice(bytes);
    SectorEntry { sector, state: SectorState::Dirty, len: bytes.len() as u16, offset }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(list: &SectorList) -> Vec<(u32, Vec<u8>)> {
        list.entries().iter().map(|entry| (entry.sector.0, list.bytes_of(entry).to_vec())).collect()
    }

    #[test]
    fn make_dirty_keeps_the_bytes_of_listed_sectors() {
        let mut list = SectorList::default();
        list.push(Sector(2), SectorState::Abandoned, b"two");
        list.push(Sector(5), SectorState::Dirty, b"five");
        let listed_entries = list.entries()[..1].to_vec();

        list.make_dirty((Sector(1), Sector(3)), (1..=3).map(Sector), &listed_entries, |_| b"new");

        let expected = [(1, &b"new"[..]), (2, b"two"), (3, b"new"), (5, b"five")];
        assert_eq!(listed(&list), expected.map(|(n, bytes)| (n, bytes.to_vec())));
        assert_eq!(list.find(Sector(2)).unwrap().state, SectorState::Dirty);
    }

    #[test]
    fn restore_undoes_make_dirty() {
        let mut list = SectorList::default();
        list.push(Sector(2), SectorState::Abandoned, b"two");
        let before = listed(&list);
        let buffer_len = list.buffer_len();
        let listed_entries = list.entries().to_vec();

        list.make_dirty(
            (Sector(0), Sector(9)),
            [0, 2, 9].into_iter().map(Sector),
            &listed_entries,
            |_| b"new",
        );
        list.restore((Sector(0), Sector(9)), &listed_entries, buffer_len);

        assert_eq!(listed(&list), before);
        assert_eq!(list.find(Sector(2)).unwrap().state, SectorState::Abandoned);
    }
}
