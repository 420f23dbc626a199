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

use std::mem;

use crate::world::disk::PowerLoss;
use crate::world::disk::sectors::{SECTOR_BYTES, Sector, SectorEntry, SectorState};
use crate::world::disk::unsynced::{Capture, Unsynced};

/// The greatest length of a file, in bytes. A longer one is reported as a full disk.
pub const FILE_BYTES_MAX: u64 = 1 << 31;

#[derive(Clone, Debug, Default)]
pub struct FileContent {
    bytes: Vec<u8>,
    unsynced: Unsynced,
    /// Sectors that are unreadable until they are written again, in order.
    unreadable: Vec<Sector>,
}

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
    /// The first changed byte. It is before `offset` if the write left a gap.
    start: usize,
    len_before: usize,
    sectors: (Sector, Sector),
    /// Where this edit's data begins in [`Overwritten`].
    saved_bytes: usize,
    saved_entries: usize,
    buffer_len: usize,
    truncated_to_before: Option<usize>,
    /// The sectors that this edit made readable again.
    healed: Vec<Sector>,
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
    /// The bytes that the node sees.
    pub fn bytes(&self) -> &[u8] {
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

    /// Writes at least one byte at `offset`. A gap between the old end and `offset` is filled with zeros.
    pub fn write(&mut self, offset: usize, data: &[u8], saved: &mut Overwritten) -> FileEdit {
        assert!(!data.is_empty(), "callers skip empty writes");
        let len_before = self.bytes.len();
        let end = offset + data.len();
        let edit = self.prepare_edit(offset.min(len_before), end, saved);
        if offset > len_before {
            self.bytes.resize(offset, 0);
        }
        let (overwriting, appended) = data.split_at((self.bytes.len() - offset).min(data.len()));
        self.bytes[offset..offset + overwriting.len()].copy_from_slice(overwriting);
        self.bytes.extend_from_slice(appended);
        FileEdit { offset, written: data.len(), ..edit }
    }

    /// Truncates the file, or extends it with zeros. The length must change.
    pub fn set_len(&mut self, len: usize, saved: &mut Overwritten) -> FileEdit {
        let len_before = self.bytes.len();
        assert!(len != len_before, "callers skip unchanged lengths");
        let edit = self.prepare_edit(len.min(len_before), len.max(len_before), saved);
        self.bytes.resize(len, 0);
        if len < len_before {
            self.unsynced.truncated_to = min_some(self.unsynced.truncated_to, Some(len));
        }
        edit
    }

    /// Prepares an edit of the bytes from `start` to `end`: saves them for an undo, and marks their sectors as dirty.
    fn prepare_edit(&mut self, start: usize, end: usize, saved: &mut Overwritten) -> FileEdit {
        let len_before = self.bytes.len();
        let sectors = (Sector::containing(start), Sector::containing(end - 1));
        let edit = FileEdit {
            offset: start,
            written: 0,
            start,
            len_before,
            sectors,
            saved_bytes: saved.bytes.len(),
            saved_entries: saved.entries.len(),
            buffer_len: self.unsynced.sectors.buffer_len(),
            truncated_to_before: self.unsynced.truncated_to,
            healed: self.heal(start, end),
        };
        saved.bytes.extend_from_slice(&self.bytes[start..end.min(len_before)]);
        let Unsynced { sectors: list, platter_len, .. } = &mut self.unsynced;
        saved.entries.extend_from_slice(&list.entries()[list.positions(sectors.0, sectors.1)]);
        // An unlisted sector is the same on the platter as in the cache.
        let platter = &self.bytes[..len_before.min(*platter_len)];
        list.make_dirty(sectors, &saved.entries[edit.saved_entries..], |sector| {
            sector.slice(platter)
        });
        edit
    }

    /// Makes fully overwritten sectors readable again.
    fn heal(&mut self, start: usize, end: usize) -> Vec<Sector> {
        if self.unreadable.is_empty() {
            return Vec::new();
        }
        let reaches_end = end >= self.bytes.len();
        let is_overwritten = |sector: &Sector| {
            start <= sector.start()
                && (sector.end() <= end || (reaches_end && sector.start() < end))
        };
        let healed = self.unreadable.iter().copied().filter(is_overwritten).collect();
        self.unreadable.retain(|sector| !is_overwritten(sector));
        healed
    }

    /// Undoes the last edit.
    pub fn undo(&mut self, edit: FileEdit, saved: &mut Overwritten) {
        let list = &mut self.unsynced.sectors;
        list.restore(edit.sectors, &saved.entries[edit.saved_entries..], edit.buffer_len);
        saved.entries.truncate(edit.saved_entries);
        self.unsynced.truncated_to = edit.truncated_to_before;
        let old = &saved.bytes[edit.saved_bytes..];
        self.bytes.truncate(edit.len_before);
        let (overwriting, appended) = old.split_at((self.bytes.len() - edit.start).min(old.len()));
        self.bytes[edit.start..edit.start + overwriting.len()].copy_from_slice(overwriting);
        self.bytes.extend_from_slice(appended);
        saved.bytes.truncate(edit.saved_bytes);
        self.unreadable.extend(edit.healed);
        self.unreadable.sort_unstable();
        assert!(self.bytes.len() == edit.len_before, "an undone edit restores the length");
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
            let cached = entry.sector.slice(&self.bytes);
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
            spare.sectors.push(sector, SectorState::Dirty, sector.slice(&self.bytes));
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
        let is_clean = sector.slice(&self.bytes) == content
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
        self.bytes.resize(cached_len.max(platter_len), 0);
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
        self.bytes.truncate(len);
        self.unreadable.retain(|sector| sector.start() < len);
        self.unsynced.platter_len = len;
        loss.was_reported_durable = is_reported_durable && has_lost;
        loss
    }

    /// Flips a bit on the platter, and in the cache unless the cache has newer data.
    pub fn flip_bit(&mut self, offset: usize, bit: u32) {
        assert!(offset < self.unsynced.platter_len, "only bits on the platter rot");
        let sector = Sector::containing(offset);
        let mask = 1 << (bit % 8);
        match self.unsynced.sectors.find(sector).copied() {
            None => self.bytes[offset] ^= mask,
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
fn overlay(bytes: &mut [u8], sector: Sector, new_bytes: usize, image: &[u8]) {
    let start = (sector.start() + new_bytes).min(bytes.len());
    let end = sector.end().min(bytes.len());
    let target = &mut bytes[start..end.max(start)];
    let image = image.get(new_bytes..).unwrap_or(&[]);
    let len = image.len().min(target.len());
    target[..len].copy_from_slice(&image[..len]);
    target[len..].fill(0);
}

/// The smaller value, or the only one.
pub fn min_some(a: Option<usize>, b: Option<usize>) -> Option<usize> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (one, other) => one.or(other),
    }
}
