//! One file: its bytes in the cache, and the differences on the platter.
//!
//! ```text
//!   cache     [ sector 0 ][ sector 1 ][ sector 2 ][ sec]         bytes
//!   unsynced               [ image 1  ]            [ ...]         the platter's content there
//!   platter   [ sector 0 ][ image 1  ][ sector 2 ]|               platter_len
//! ```
//!
//! The platter's content is not stored as a whole. It equals the cache, except for the sectors listed as unsynced, whose platter
//! content (their *image*) is kept. A sector beyond the platter's end has an empty image. So the cost of a sync depends on the
//! unsynced data, not on the file's size, and an append copies less than a sector.
//!
//! After a truncation, the removed sectors stay listed, beyond the end of the cache, until the truncation is synced.

mod edit;

use std::mem;

use crate::world::disk::PowerLoss;
pub use crate::world::disk::file::edit::{FileEdit, Overwritten};
use crate::world::disk::sectors::{SECTOR_BYTES, Sector, SectorState};
use crate::world::disk::sparse::SparseBytes;
use crate::world::disk::unsynced::{Capture, Unsynced};

#[derive(Clone, Debug, Default)]
pub struct FileContent {
    bytes: SparseBytes,
    unsynced: Unsynced,
    /// Sectors that are unreadable until they are written again, in order.
    unreadable: Vec<Sector>,
}

/// The effect of a power failure on an unsynced sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SectorFate {
    /// The sector keeps its old content.
    Lost,
    /// The sector gets the content of the cache.
    Survived,
    /// This many bytes are from the cache, and the rest from the platter.
    Torn(usize),
}

impl FileContent {
    /// A file whose bytes are all on the platter.
    pub fn durable(bytes: &[u8]) -> Self {
        let mut content = Self::default();
        content.bytes.write(0, bytes, &mut Vec::new());
        content.unsynced.platter_len = bytes.len();
        content
    }

    /// The bytes that the node sees.
    pub const fn bytes(&self) -> &SparseBytes {
        &self.bytes
    }

    /// The differences between the platter and the cache.
    pub const fn unsynced(&self) -> &Unsynced {
        &self.unsynced
    }

    /// Whether every byte from `start` to `end` can be read.
    pub fn is_readable(&self, start: usize, end: usize) -> bool {
        !self.unreadable.iter().any(|sector| sector.start() < end && start < sector.end())
    }

    /// Makes the dirty sectors durable. Returns the previous differences. `spare` is an old buffer to reuse.
    pub fn sync(&mut self, mut spare: Unsynced) -> Unsynced {
        spare.sectors.clear();
        spare.platter_len = self.synced_len();
        spare.truncated_to = None;
        let old = mem::replace(&mut self.unsynced, spare);
        for entry in old.sectors.entries() {
            if entry.state == SectorState::Abandoned && entry.sector.start() < self.bytes.len() {
                let image = old.sectors.bytes_of(entry);
                self.unsynced.sectors.push(entry.sector, SectorState::Abandoned, image);
            }
        }
        self.carry_over_reported_durable(&old);
        old
    }

    /// Keeps the flag of an earlier lying sync if abandoned sectors remain: no sync will write those.
    fn carry_over_reported_durable(&mut self, old: &Unsynced) {
        let mut remaining = self.unsynced.sectors.entries().iter();
        let is_abandoned = remaining.any(|entry| entry.state == SectorState::Abandoned);
        self.unsynced.is_reported_durable = old.is_reported_durable && is_abandoned;
    }

    /// Makes nothing durable, though the sync reports success. Returns the previous differences.
    pub fn lying_sync(&mut self) -> Unsynced {
        let old = self.unsynced.clone();
        self.unsynced.is_reported_durable |= old.sectors.len() > 0 || old.truncated_to.is_some();
        old
    }

    /// Abandons the dirty sectors after a failed sync, as Linux does: the cache keeps them, but no later sync writes them.
    /// Returns the previous differences.
    pub fn fail_sync(&mut self, spare: Unsynced) -> Unsynced {
        self.abandon_sectors(spare, |_, _| true)
    }

    /// Like [`fail_sync`](Self::fail_sync), but sectors that were written again since the capture stay dirty.
    pub fn fail_background_sync(&mut self, capture: &Capture, spare: Unsynced) -> Unsynced {
        self.abandon_sectors(spare, |sector, cached| {
            capture
                .sectors
                .find(sector)
                .is_some_and(|entry| capture.sectors.bytes_of(entry) == cached)
        })
    }

    fn abandon_sectors(
        &mut self,
        mut spare: Unsynced,
        is_abandoned: impl Fn(Sector, &[u8]) -> bool,
    ) -> Unsynced {
        spare.sectors.clear();
        spare.platter_len = self.unsynced.platter_len;
        spare.truncated_to = self.unsynced.truncated_to;
        spare.is_reported_durable = self.unsynced.is_reported_durable;
        let old = mem::replace(&mut self.unsynced, spare);
        for entry in old.sectors.entries() {
            let cached = self.bytes.sector(entry.sector);
            let state = if is_abandoned(entry.sector, cached) {
                SectorState::Abandoned
            } else {
                entry.state
            };
            self.unsynced.sectors.push(entry.sector, state, old.sectors.bytes_of(entry));
        }
        old
    }

    /// Captures the data that a background sync writes if it starts now, including a truncation.
    pub fn capture(&mut self, mut spare: Capture) -> Capture {
        spare.sectors.clear();
        spare.platter_len = self.synced_len();
        spare.truncated_to = self.unsynced.truncated_to.take();
        for sector in self.dirty() {
            spare.sectors.push(sector, SectorState::Dirty, self.bytes.sector(sector));
        }
        spare
    }

    /// Marks a captured truncation as unsynced again, because its sync failed or lied.
    pub fn requeue_truncation(&mut self, truncated_to: Option<usize>) {
        self.unsynced.truncated_to = min_some(self.unsynced.truncated_to, truncated_to);
    }

    /// Restores the truncation when the start of a background sync is undone.
    pub const fn set_truncation(&mut self, truncated_to: Option<usize>) {
        self.unsynced.truncated_to = truncated_to;
    }

    /// Writes a capture to the platter. `later` are the captures of this file that are still to be written. Returns the previous
    /// differences.
    pub fn finish_background_sync<'a>(
        &mut self,
        capture: &Capture,
        later: &(impl Iterator<Item = &'a Capture> + Clone),
        mut spare: Unsynced,
    ) -> Unsynced {
        spare.sectors.clear();
        spare.platter_len = capture.platter_len;
        spare.truncated_to = self.unsynced.truncated_to;
        let old = mem::replace(&mut self.unsynced, spare);
        let mut captured = capture.sectors.entries().iter().peekable();
        for entry in old.sectors.entries() {
            while let Some(early) = captured.next_if(|early| early.sector < entry.sector) {
                self.write_to_platter(early.sector, capture.sectors.bytes_of(early), later.clone());
            }
            let found = captured.next_if(|found| found.sector == entry.sector);
            let image = old.sectors.bytes_of(entry);
            match (found, entry.state) {
                (Some(found), SectorState::Dirty) => {
                    let content = capture.sectors.bytes_of(found);
                    self.write_to_platter(entry.sector, content, later.clone());
                }
                (None, SectorState::Dirty) => {
                    // The capture may have had a hole here, behind its truncation.
                    let end = capture.truncated_to.unwrap_or(usize::MAX);
                    let len = image.len().min(end.saturating_sub(entry.sector.start()));
                    self.keep_on_platter(entry.sector, SectorState::Dirty, &image[..len]);
                }
                (_, state) => self.keep_on_platter(entry.sector, state, image),
            }
        }
        for late in captured {
            self.write_to_platter(late.sector, capture.sectors.bytes_of(late), later.clone());
        }
        self.carry_over_reported_durable(&old);
        old
    }

    /// Writes `content` to a platter sector. The sector stays dirty if the cache has changed since. It also stays dirty if a
    /// truncation or a running sync will still change the platter: the next sync must then write the newer content of the cache.
    fn write_to_platter<'a>(
        &mut self,
        sector: Sector,
        content: &[u8],
        mut later: impl Iterator<Item = &'a Capture>,
    ) {
        let end = sector.start() + content.len();
        let is_clean = self.bytes.sector(sector) == content
            && self.unsynced.truncated_to.is_none_or(|truncated_to| end <= truncated_to)
            && later.all(|later| later.leaves_unchanged(sector, content));
        if !is_clean {
            self.unsynced.sectors.push(sector, SectorState::Dirty, content);
        }
    }

    /// Keeps an uncaptured sector listed, unless the captured truncation removed it from the platter and the cache lacks it too.
    fn keep_on_platter(&mut self, sector: Sector, state: SectorState, image: &[u8]) {
        let len = self.unsynced.platter_len.saturating_sub(sector.start()).min(image.len());
        if len > 0 || sector.start() < self.bytes.len() {
            self.unsynced.sectors.push(sector, state, &image[..len]);
        }
    }

    /// Undoes a sync, given the differences that it returned. Returns a buffer to reuse.
    pub const fn undo_sync(&mut self, old: Unsynced) -> Unsynced {
        mem::replace(&mut self.unsynced, old)
    }

    /// The platter's length after a sync: the end of the last written sector.
    fn synced_len(&self) -> usize {
        let Unsynced { platter_len, truncated_to, .. } = &self.unsynced;
        let retained = (*platter_len).min(truncated_to.unwrap_or(usize::MAX)).min(self.bytes.len());
        let written = self.dirty().next_back();
        retained.max(written.map_or(0, |sector| sector.end().min(self.bytes.len())))
    }

    /// The sectors that a sync would write now.
    pub fn dirty(&self) -> impl DoubleEndedIterator<Item = Sector> + '_ {
        let entries = self.unsynced.sectors.entries().iter();
        let dirty = entries.filter(|entry| entry.state == SectorState::Dirty);
        dirty.map(|entry| entry.sector).filter(|sector| sector.start() < self.bytes.len())
    }

    /// Drops the cache in a power failure. `fate` is called for each dirty sector, in order. `truncation` is the length of an
    /// unsynced truncation, and whether it survives. The last surviving sector determines the length, and holes are zeros.
    pub fn lose_cache(
        &mut self,
        truncation: Option<(usize, bool)>,
        mut fate: impl FnMut(Sector) -> SectorFate,
    ) -> PowerLoss {
        let Unsynced { sectors, platter_len, is_reported_durable, .. } =
            mem::take(&mut self.unsynced);
        let truncated_to = truncation.filter(|(_, survives)| *survives).map(|(len, _)| len);
        let cached_len = self.bytes.len();
        let platter_len = platter_len.min(truncated_to.unwrap_or(usize::MAX));
        let mut len = platter_len;
        let mut loss = PowerLoss::default();
        let mut has_lost = truncation.is_some() && truncated_to.is_none();
        self.bytes.set_len(cached_len.max(platter_len), &mut Vec::new());
        for entry in sectors.entries() {
            let sector = entry.sector;
            let is_cached = sector.start() < cached_len;
            let sector_fate = match entry.state {
                SectorState::Dirty if is_cached => fate(sector),
                _ => SectorFate::Lost,
            };
            let new_bytes = match sector_fate {
                SectorFate::Lost => 0,
                SectorFate::Survived => SECTOR_BYTES,
                SectorFate::Torn(new_bytes) => new_bytes,
            };
            if is_cached {
                loss.count(sector_fate);
                has_lost |= sector_fate != SectorFate::Survived;
            }
            if sector_fate != SectorFate::Lost {
                len = len.max(sector.end().min(cached_len));
            }
            let image = sectors.bytes_of(entry);
            let image = &image[..image.len().min(platter_len.saturating_sub(sector.start()))];
            overlay(&mut self.bytes, sector, new_bytes, image);
        }
        self.bytes.set_len(len, &mut Vec::new());
        self.unreadable.retain(|sector| sector.start() < len);
        self.unsynced.platter_len = len;
        loss.was_reported_durable = is_reported_durable && has_lost;
        loss
    }

    /// The number of bytes on the platter that are not in a hole of the cache.
    pub fn durable_data_len(&self) -> usize {
        let len = self.unsynced.platter_len;
        len - self.bytes.holes().map(|hole| hole.end.min(len) - hole.start.min(len)).sum::<usize>()
    }

    /// The offset of the byte with this index among those that are not in a hole.
    pub fn offset_of_data(&self, index: usize) -> usize {
        let holes = self.bytes.holes();
        holes.fold(
            index,
            |offset, hole| if hole.start <= offset { offset + hole.len() } else { offset },
        )
    }

    /// Flips a bit on the platter, and in the cache unless the cache has newer data.
    pub fn flip_bit(&mut self, offset: usize, bit: u32) {
        assert!(offset < self.unsynced.platter_len, "only bits on the platter rot");
        let sector = Sector::containing(offset);
        let mask = 1 << (bit % 8);
        match self.unsynced.sectors.find(sector).copied() {
            None => self.bytes.stored_byte_mut(offset).into_iter().for_each(|byte| *byte ^= mask),
            Some(entry) => {
                let image = self.unsynced.sectors.bytes_of_mut(&entry);
                // A byte that the image lacks is in a hole, which is not on the platter.
                if let Some(byte) = image.get_mut(offset - sector.start()) {
                    *byte ^= mask;
                }
            }
        }
    }

    /// Makes a sector unreadable until it is written again.
    pub fn make_unreadable(&mut self, sector: Sector) {
        if let Err(index) = self.unreadable.binary_search(&sector) {
            self.unreadable.insert(index, sector);
        }
    }
}

/// Writes the image into a sector, from byte `new_bytes` on, followed by zeros.
fn overlay(bytes: &mut SparseBytes, sector: Sector, new_bytes: usize, image: &[u8]) {
    let mut content = [0; SECTOR_BYTES];
    content[..image.len()].copy_from_slice(image);
    let old = content.get(new_bytes..bytes.sector(sector).len()).unwrap_or(&[]);
    if !old.is_empty() {
        bytes.write(sector.start() + new_bytes, old, &mut Vec::new());
    }
}

/// The smaller value, or the only one.
pub fn min_some(a: Option<usize>, b: Option<usize>) -> Option<usize> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (one, other) => one.or(other),
    }
}
