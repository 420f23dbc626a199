//! One file: its bytes in the cache, and the differences on the platter, which holds durable data.
//!
//! ```text
//!   cache     [ sector 0 ][ sector 1 ][ sector 2 ][ sec]         bytes
//!   unsynced               [ image 1  ]            [ ...]         the platter's content there
//!   platter   [ sector 0 ][ image 1  ][ sector 2 ]|               platter_len
//! ```
//!
//! The platter's content is not stored as a whole. It equals the cache, except for the sectors
//! listed as unsynced, whose platter content (their *image*) is kept. A sector beyond the platter's
//! end has an empty image. So the cost of a sync depends on the unsynced data, not on the file's
//! size, and an append copies less than a sector.
//!
//! After a truncation, the removed sectors stay listed, beyond the end of the cache, until the
//! truncation is synced.
//!
//! A listed sector is *dirty* if the next sync writes it, and *abandoned* if a failed sync has
//! given up on it. A *capture* is the copy of the dirty sectors that a background sync takes at its
//! start.

mod edit;
mod loss;

use std::mem;
use std::ops::Range;

use elara_base::node::unsynced::BLOCK;
use elara_base::primitives::sorted::SortedSet;

use crate::world::disk::differences::{Capture, Differences, truncated_at};
pub use crate::world::disk::file::edit::{FileEdit, Overwritten};
use crate::world::disk::sectors::{Sector, SectorEntry, SectorState};
use crate::world::disk::sparse::SparseBytes;

const BLOCK_BYTES: usize = BLOCK as usize;

/// A file in the cache and on the platter.
///
/// Each kind of sync takes `spare`, an old buffer to reuse, and returns the previous differences,
/// with which [`undo_sync`](Self::undo_sync) undoes it.
#[derive(Clone, Debug, Default)]
pub struct FileContent {
    bytes: SparseBytes,
    unsynced: Differences,
    /// Sectors that are unreadable until they are written again, in order.
    unreadable: Vec<Sector>,
}

impl FileContent {
    /// A file whose bytes are all on the platter.
    pub fn durable(bytes: &[u8]) -> Self {
        let mut content = Self::default();
        content.bytes.write(0, bytes, &mut Vec::new());
        content.unsynced.platter_len = bytes.len();
        content
    }

    /// A durable file of an image, whose last synced append begins at `len_before_append`.
    pub fn of_image(bytes: SparseBytes, len_before_append: usize) -> Self {
        let unsynced =
            Differences { platter_len: bytes.len(), len_before_append, ..Differences::default() };
        Self { bytes, unsynced, unreadable: Vec::new() }
    }

    /// The bytes that the node sees.
    pub const fn bytes(&self) -> &SparseBytes {
        &self.bytes
    }

    /// The differences between the platter and the cache.
    pub const fn unsynced(&self) -> &Differences {
        &self.unsynced
    }

    /// Whether every byte from `start` to `end` can be read.
    pub fn is_readable(&self, start: usize, end: usize) -> bool {
        !self.unreadable.iter().any(|sector| sector.start() < end && start < sector.end())
    }

    /// Makes the dirty sectors and the resizes durable. Returns the previous differences. `spare`
    /// is an old buffer to reuse.
    pub fn sync(&mut self, spare: Differences) -> Differences {
        let len = self.synced_len(self.dirty().next_back());
        let old = self.take_differences(spare, len);

        // No sync writes an abandoned sector, so it still differs from the platter.
        for entry in old.sectors.entries() {
            if entry.state == SectorState::Abandoned && entry.sector.start() < self.bytes.len() {
                let image =
                    entry.sector.before(old.sectors.bytes_of(entry), truncated_at(&old.history));
                self.unsynced.sectors.push(entry.sector, SectorState::Abandoned, image);
            }
        }

        self.carry_over_reported_durable(&old);
        old
    }

    /// Starts an empty record of unsynced changes in the recycled buffer `spare`, and returns the
    /// old record. `platter_len` is the file's durable length from now on.
    fn take_differences(&mut self, mut spare: Differences, platter_len: usize) -> Differences {
        spare.sectors.clear();
        spare.history.clear();

        // Remember where the last synced append begins, because bit rot spares that append.
        let old = &self.unsynced;
        let kept_len = old.platter_len.min(truncated_at(&old.history));
        let appends = kept_len < platter_len;
        spare.len_before_append = if appends { kept_len } else { old.len_before_append };
        spare.platter_len = platter_len;
        spare.is_reported_durable = old.is_reported_durable;

        mem::replace(&mut self.unsynced, spare)
    }

    /// After a successful sync, decides whether the file still has data that an earlier sync
    /// falsely reported as durable. That takes sectors which a failed sync has abandoned, because
    /// no later sync writes those.
    fn carry_over_reported_durable(&mut self, old: &Differences) {
        let mut remaining = self.unsynced.sectors.entries().iter();
        let is_abandoned = remaining.any(|entry| entry.state == SectorState::Abandoned);
        self.unsynced.is_reported_durable = old.is_reported_durable && is_abandoned;
    }

    /// A sync without effect. Like the other syncs, it returns the previous unsynced changes for
    /// the undo log: here a copy, in the recycled buffer `spare`.
    pub fn skip_sync(&self, mut spare: Differences) -> Differences {
        spare.copy_from(&self.unsynced);
        spare
    }

    /// Makes nothing durable, though the sync reports success. Returns the previous differences.
    pub fn lying_sync(&mut self, spare: Differences) -> Differences {
        let old = self.skip_sync(spare);
        self.unsynced.is_reported_durable |= old.sectors.len() > 0 || !old.history.is_empty();
        old
    }

    /// Abandons the dirty sectors after a failed sync, as Linux does: the cache keeps them, but no
    /// later sync writes them. Returns the previous differences.
    pub fn fail_sync(&mut self, spare: Differences) -> Differences {
        let old = self.abandon_sectors(spare, |_, _| true);
        // The writes are given up, but the resizes stay pending.
        self.unsynced.history.extend(old.history.iter().filter(|edit| edit.is_resize()).cloned());
        old
    }

    /// Like [`fail_sync`](Self::fail_sync), but sectors that were written again since the capture
    /// stay dirty.
    pub fn fail_background_sync(&mut self, capture: &Capture, spare: Differences) -> Differences {
        let old = self.abandon_sectors(spare, |sector, cached| {
            capture
                .sectors
                .find(sector)
                .is_some_and(|entry| capture.sectors.bytes_of(entry) == cached)
        });

        // Only the writes that the sync covers are given up. All other edits stay pending.
        let (earlier, later) = old.history_around(capture.call);
        let remaining = earlier.iter().filter(|edit| edit.is_resize() || !capture.covers(edit));
        self.unsynced.history.extend(remaining.chain(later).cloned());
        old
    }

    /// Abandons the listed sectors that `is_abandoned` selects, given their cached bytes. Returns
    /// the previous differences, and leaves the history empty for the caller to refill.
    fn abandon_sectors(
        &mut self,
        spare: Differences,
        is_abandoned: impl Fn(Sector, &[u8]) -> bool,
    ) -> Differences {
        let old = self.take_differences(spare, self.unsynced.platter_len);
        for entry in old.sectors.entries() {
            let cached = self.bytes.stored(entry.sector);
            let state = if is_abandoned(entry.sector, cached) {
                SectorState::Abandoned
            } else {
                entry.state
            };
            self.unsynced.sectors.push(entry.sector, state, old.sectors.bytes_of(entry));
        }
        old
    }

    /// Copies the dirty sectors in `range` for a background sync, which writes them as they were at
    /// its start. `call` numbers the disk call that starts it, and `spare` is a buffer to reuse.
    pub fn capture(&self, call: u64, range: Range<usize>, mut spare: Capture) -> Capture {
        spare.sectors.clear();
        let is_in_range =
            |sector: &Sector| range.start < sector.end() && sector.start() < range.end;
        for sector in self.dirty().filter(is_in_range) {
            spare.sectors.push(sector, SectorState::Dirty, self.bytes.stored(sector));
        }

        let platter_len = self.synced_len(spare.sectors.entries().last().map(|last| last.sector));
        Capture { sectors: spare.sectors, platter_len, call, range }
    }

    /// Whether the background sync that took `capture` has nothing left to do, because no edit from
    /// before its start is unsynced: there was none, or another sync has come first.
    pub fn is_obsolete(&self, capture: &Capture) -> bool {
        self.unsynced.history.first().is_none_or(|first| first.stamp.call > capture.call)
    }

    /// Completes a background sync: `capture`, its copy of the sectors that were dirty at its
    /// start, becomes durable. `later` are the copies of this file's syncs that are still queued.
    /// Returns the previous differences, for undoing this.
    pub fn finish_background_sync<'a>(
        &mut self,
        capture: &Capture,
        later: &(impl Iterator<Item = &'a Capture> + Clone),
        spare: Differences,
    ) -> Differences {
        // An earlier sync of another range may have lengthened the file since the capture.
        let (earlier, _) = self.unsynced.history_around(capture.call);
        let platter_len = capture.platter_len.max(self.unsynced.resized_len(earlier));
        let old = self.take_differences(spare, platter_len);

        let (synced, newer) = old.history_around(capture.call);
        let remaining = synced.iter().filter(|edit| !capture.covers(edit));
        self.unsynced.history.extend(remaining.chain(newer).cloned());

        // A captured sector stays dirty if the cache has changed since. It also stays dirty if a
        // truncation or a running sync will still change the platter: the next sync must then write
        // the newer content of the cache.
        let later_cut = truncated_at(newer);
        let write_to_platter = |file: &mut Self, entry: &SectorEntry| {
            let content = capture.sectors.bytes_of(entry);
            let is_clean = file.bytes.stored(entry.sector) == content
                && entry.sector.start() + content.len() <= later_cut
                && later.clone().all(|later| later.leaves_unchanged(entry.sector, content));
            if !is_clean {
                file.unsynced.sectors.push(entry.sector, SectorState::Dirty, content);
            }
        };

        // The new list must be sorted, so we merge the captured sectors with the listed ones.
        let cut = truncated_at(synced);
        let mut captured = capture.sectors.entries().iter().peekable();
        for entry in old.sectors.entries() {
            while let Some(early) = captured.next_if(|early| early.sector < entry.sector) {
                write_to_platter(self, early);
            }
            let found = captured.next_if(|found| found.sector == entry.sector);
            if entry.state == SectorState::Dirty
                && let Some(found) = found
            {
                write_to_platter(self, found);
            } else {
                let image = entry.sector.before(old.sectors.bytes_of(entry), cut);
                self.keep_on_platter(entry.sector, entry.state, image);
            }
        }
        for late in captured {
            write_to_platter(self, late);
        }

        self.carry_over_reported_durable(&old);
        old
    }

    /// Keeps tracking a sector that a background sync has not written, with `image` as its durable
    /// content. It is dropped if a truncation has removed it from both the platter and the cache.
    fn keep_on_platter(&mut self, sector: Sector, state: SectorState, image: &[u8]) {
        let len = self.unsynced.platter_len.saturating_sub(sector.start()).min(image.len());
        if len > 0 || sector.start() < self.bytes.len() {
            self.unsynced.sectors.push(sector, state, &image[..len]);
        }
    }

    /// Undoes a sync, given the differences that it returned. Returns a buffer to reuse.
    pub const fn undo_sync(&mut self, old: Differences) -> Differences {
        mem::replace(&mut self.unsynced, old)
    }

    /// The file's durable length after a sync that writes the dirty sectors up to `last`, or no
    /// sector for `None`.
    fn synced_len(&self, last: Option<Sector>) -> usize {
        let written = last.map_or(0, |sector| sector.end().min(self.bytes.len()));
        if written == self.bytes.len() {
            return written;
        }
        written.max(self.unsynced.resized_len(&self.unsynced.history))
    }

    /// The number of the last unsynced call whose change of the inode a sync of `range` must make
    /// durable. Three kinds of calls change the inode: a resize, a write in `range` that lengthens
    /// the file, and the first write to a hole in `range`, which allocates a block.
    pub fn last_change_of_inode(&self, range: &Range<usize>) -> Option<u64> {
        let mut last = None;
        let mut written_blocks = SortedSet::new();
        for edit in &self.unsynced.history {
            let bytes = edit.bytes.start.max(range.start)..edit.bytes.end.min(range.end);
            let mut changes_inode = edit.is_resize();
            if !bytes.is_empty() {
                changes_inode = bytes.end > edit.len_before;
                for block in bytes.start / BLOCK_BYTES..bytes.end.div_ceil(BLOCK_BYTES) {
                    let is_first_write = written_blocks.insert(block);
                    if is_first_write && !changes_inode {
                        changes_inode = self.is_hole_on_platter(block);
                    }
                }
            }

            if changes_inode {
                last = Some(edit.stamp.call);
            }
        }
        last
    }

    /// Whether no sector of the file system block with this number has durable data.
    fn is_hole_on_platter(&self, block: usize) -> bool {
        let list = &self.unsynced.sectors;
        let mut sectors = Sector::covering(block * BLOCK_BYTES..(block + 1) * BLOCK_BYTES);
        sectors.all(|sector| match list.find(sector) {
            Some(entry) => list.bytes_of(entry).is_empty(),
            None => self.bytes.stored(sector).is_empty(),
        })
    }

    /// The sectors that a sync would write now.
    pub fn dirty(&self) -> impl DoubleEndedIterator<Item = Sector> + '_ {
        let entries = self.unsynced.sectors.entries().iter();
        let dirty = entries.filter(|entry| entry.state == SectorState::Dirty);
        dirty.map(|entry| entry.sector).filter(|sector| sector.start() < self.bytes.len())
    }

    /// Whether a sync would write anything.
    pub fn needs_sync(&self) -> bool {
        !self.unsynced.history.is_empty() || self.dirty().next().is_some()
    }

    /// The number of bytes on the platter that are not in a hole of the cache.
    pub fn durable_data_len(&self) -> usize {
        let len = self.unsynced.platter_len;
        len - self.bytes.holes().map(|hole| hole.end.min(len) - hole.start.min(len)).sum::<usize>()
    }

    /// The offset of the byte with this index among those that are not in a hole. For example, if
    /// bytes `0..512` are a hole, index 3 is at offset 515.
    pub fn offset_of_data(&self, index: usize) -> usize {
        let mut offset = index;
        for hole in self.bytes.holes() {
            if hole.start <= offset {
                offset += hole.len();
            }
        }
        offset
    }

    /// Whether this byte belongs to the last synced append. A file's first content is no append.
    pub const fn is_in_last_append(&self, offset: usize) -> bool {
        let start = self.unsynced.len_before_append;
        start > 0 && offset >= start
    }

    /// Flips a bit on the platter, and in the cache unless the cache has newer data.
    pub fn flip_bit(&mut self, offset: usize, bit: u32) {
        assert!(offset < self.unsynced.platter_len, "only bits on the platter rot");
        let sector = Sector::containing(offset);
        let mask = 1 << (bit % 8);

        match self.unsynced.sectors.find(sector).copied() {
            None => self.bytes.flip(offset, mask),
            Some(entry) => {
                let image = self.unsynced.sectors.bytes_of_mut(&entry);
                // A byte that the image lacks is in a hole, which is not on the platter.
                if let Some(byte) = image.get_mut(offset - sector.start()) {
                    *byte ^= mask;
                }
            }
        }
    }

    /// Changes the bytes both in the cache and on the platter.
    pub fn alter(&mut self, change: impl FnOnce(&mut SparseBytes)) {
        assert!(self.unsynced.sectors.len() == 0, "the cache is the same as the platter");
        change(&mut self.bytes);
        let len = self.bytes.len();
        self.unsynced.platter_len = len;
        self.unreadable.retain(|sector| sector.start() < len);
    }

    /// Makes a sector unreadable until it is written again.
    pub fn make_unreadable(&mut self, sector: Sector) {
        if let Err(index) = self.unreadable.binary_search(&sector) {
            self.unreadable.insert(index, sector);
        }
    }
}
