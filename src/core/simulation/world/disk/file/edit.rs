//! Writes and changes of a file's length: the sectors that they make dirty, and how to undo them.
//!
//! A file lists the sectors whose content in the cache differs from the durable content on the
//! platter. A hole is the same in both, so an edit does not list the holes that it makes or cuts
//! off.

use std::ops::Range;

use crate::world::disk::differences::{CallStamp, Differences, PastEdit};
use crate::world::disk::file::FileContent;
use crate::world::disk::sectors::{Sector, SectorEntry};
use crate::world::disk::sparse::{BytesEdit, SparseBytes};

/// Overwritten data, for undoing edits in reverse order.
#[derive(Clone, Debug, Default)]
pub struct Overwritten {
    bytes: Vec<u8>,
    entries: Vec<SectorEntry>,
}

impl Overwritten {
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.entries.clear();
    }
}

/// One change of a file's bytes or length, with the data that [`FileContent::undo`] needs.
#[derive(Clone, Debug)]
pub struct FileEdit {
    pub offset: usize,
    /// How many bytes were written; 0 if only the length changed.
    pub written: usize,
    bytes: BytesEdit,
    sector_undo: SectorUndo,
}

/// The data to undo the effects of an edit on the lists of sectors.
#[derive(Clone, Debug)]
struct SectorUndo {
    /// The first and the last sector that the edit has touched.
    sectors: (Sector, Sector),
    /// Where this edit's entries begin in [`Overwritten`].
    saved_entries: usize,
    buffer_len: usize,
    /// The sectors that this edit made readable again.
    made_readable: Vec<Sector>,
}

impl FileContent {
    /// Writes at least one byte at `offset`. A gap between the old end and `offset` reads as zeros.
    /// The overwritten data go to `saved`, so that the returned edit can be undone.
    pub fn write(
        &mut self,
        stamp: CallStamp,
        offset: usize,
        data: &[u8],
        saved: &mut Overwritten,
    ) -> FileEdit {
        assert!(!data.is_empty(), "callers skip empty writes");
        let end = offset + data.len();
        let len_before = self.bytes.len();

        self.unsynced.history.push(PastEdit { stamp, bytes: offset..end, len_before });
        let sector_undo = self.mark_dirty(offset.min(len_before)..end, offset..end, saved);
        let bytes = self.bytes.write(offset, data, &mut saved.bytes);
        FileEdit { offset, written: data.len(), bytes, sector_undo }
    }

    /// Extends the file to the end of `range`, which gets sectors of zeros instead of a hole.
    pub fn allocate(
        &mut self,
        stamp: CallStamp,
        range: Range<usize>,
        saved: &mut Overwritten,
    ) -> FileEdit {
        assert!(range.start >= self.bytes.len(), "an allocation overwrites nothing");
        FileEdit { written: 0, ..self.write(stamp, range.start, &vec![0; range.len()], saved) }
    }

    /// Truncates the file, or extends it with a hole. The length must change.
    pub fn set_len(&mut self, stamp: CallStamp, len: usize, saved: &mut Overwritten) -> FileEdit {
        let len_before = self.bytes.len();
        assert!(len != len_before, "callers skip unchanged lengths");

        self.unsynced.history.push(PastEdit { stamp, bytes: len..len, len_before });
        let sector_undo =
            self.mark_dirty(len.min(len_before)..len.max(len_before), len..len, saved);
        let bytes = self.bytes.set_len(len);
        FileEdit { offset: len.min(len_before), written: 0, bytes, sector_undo }
    }

    /// Marks the sectors of `changed` as dirty before an edit, and returns the data to undo that.
    /// `written` is the part that gets written. Holes outside it stay clean, such as the gap before
    /// a write beyond the end of the file.
    fn mark_dirty(
        &mut self,
        changed: Range<usize>,
        written: Range<usize>,
        saved: &mut Overwritten,
    ) -> SectorUndo {
        let first = Sector::containing(changed.start);
        let last = Sector::containing(changed.end - 1);
        let sectors = (first, last);
        let sector_undo = SectorUndo {
            sectors,
            saved_entries: saved.entries.len(),
            buffer_len: self.unsynced.sectors.buffer_len(),
            made_readable: self.make_readable(changed.start, changed.end),
        };

        let Differences { sectors: list, platter_len, .. } = &mut self.unsynced;
        saved.entries.extend_from_slice(&list.entries()[list.positions(first, last)]);
        let listed = &saved.entries[sector_undo.saved_entries..];

        // A newly listed sector keeps its durable content, its image. Until this edit, that content
        // was the same as the cache.
        let image = |sector: Sector| sector.before(self.bytes.stored(sector), *platter_len);
        if written == changed {
            list.make_dirty(sectors, Sector::covering(written), listed, image);
        } else {
            // The edit is a resize, or a write beyond the end that leaves a gap.
            let dirty = dirty_at_the_end(&self.bytes, first, listed, written);
            list.make_dirty(sectors, dirty.into_iter(), listed, image);
        }
        sector_undo
    }

    /// Makes the unreadable sectors readable again that `start..end` fully overwrites, and returns
    /// them. The file's last sector needs to be overwritten only up to the end of the file.
    fn make_readable(&mut self, start: usize, end: usize) -> Vec<Sector> {
        if self.unreadable.is_empty() {
            return Vec::new();
        }

        let reaches_end = end >= self.bytes.len();
        let is_overwritten = |sector: &mut Sector| {
            start <= sector.start()
                && (sector.end() <= end || (reaches_end && sector.start() < end))
        };
        self.unreadable.extract_if(.., is_overwritten).collect()
    }

    /// Undoes the last edit.
    pub fn undo(&mut self, FileEdit { bytes, sector_undo, .. }: FileEdit, saved: &mut Overwritten) {
        let list = &mut self.unsynced.sectors;
        list.restore(
            sector_undo.sectors,
            &saved.entries[sector_undo.saved_entries..],
            sector_undo.buffer_len,
        );
        saved.entries.truncate(sector_undo.saved_entries);

        self.unsynced.history.pop().expect("an edit that is undone is the last of the history");
        self.bytes.undo(bytes, &mut saved.bytes);

        self.unreadable.extend(sector_undo.made_readable);
        self.unreadable.sort_unstable();
    }
}

/// The dirty sectors of an edit that reaches from the sector `first` to the end of the file or
/// beyond, in order. These are the sectors that hold data, those already `listed` as unsynced, and
/// those of the range `written`. Other holes stay clean.
fn dirty_at_the_end(
    bytes: &SparseBytes,
    first: Sector,
    listed: &[SectorEntry],
    written: Range<usize>,
) -> Vec<Sector> {
    let listed = listed.iter().map(|entry| entry.sector);
    let mut dirty: Vec<_> =
        bytes.stored_from(first).chain(listed).chain(Sector::covering(written)).collect();
    dirty.sort_unstable();
    dirty.dedup();
    dirty
}
