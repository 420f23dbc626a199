//! A file in a power failure: the data that it can lose, and its content after given losses.
//!
//! Only two versions of a sector exist: its durable content (its *image* on the platter), and the
//! cache. So of two unsynced writes to the same bytes, the first cannot survive without the second.

use std::mem;
use std::ops::Range;

use elara_base::node::unsynced::{LostPart, PendingFile};
use elara_base::primitives::sorted::sort_by_key;

use crate::world::disk::PowerLoss;
use crate::world::disk::differences::{PastEdit, truncated_at};
use crate::world::disk::file::FileContent;
use crate::world::disk::sectors::{SECTOR_BYTES, Sector, SectorState};

impl FileContent {
    /// Describes the data of this file that a power failure could lose; `None` if there are none.
    /// The caller fills in `path` and `back`, which tells apart files that have had the same path.
    pub fn pending(&self, inode: u64) -> Option<PendingFile> {
        let written = self.written();
        let first = written.first()?;
        let dirty = merged(written.iter().map(|run| self.whole_sectors(run)).collect());

        let history = &self.unsynced.history;
        let durable_len = self.unsynced.resized_len(history);
        let len = self.bytes.len();

        // The file may also end where one of the appends since its last resize has ended.
        let writes = history.rsplit(PastEdit::is_resize).next().unwrap_or_default();
        let ends = writes.iter().filter(|edit| edit.grows_file()).map(|edit| edit.bytes.end);
        let mut lengths: Vec<u64> =
            ends.filter(|&end| durable_len < end && end < len).map(|end| end as u64).collect();
        lengths.sort_unstable();
        lengths.dedup();

        let growths = history.iter().filter(|edit| edit.grows_file());
        Some(PendingFile {
            inode,
            path: String::new(),
            back: 0,
            dirty: dirty.iter().map(|run| run.start as u64..run.end as u64).collect(),
            durable_len: durable_len as u64,
            len: len as u64,
            lengths,
            growths: growths.map(|edit| (edit.stamp.call, edit.len_before as u64)).collect(),
            first_written: first.start as u64,
        })
    }

    /// The byte ranges that unsynced writes have set. It leaves out the bytes that a later
    /// truncation has cut off, and those that a failed sync has abandoned.
    fn written(&self) -> Vec<Range<usize>> {
        let mut runs = Vec::new();
        let mut cut = self.bytes.len();
        for edit in self.unsynced.history.iter().rev() {
            if edit.is_resize() {
                cut = cut.min(edit.bytes.end);
            } else if edit.bytes.start < cut {
                runs.push(edit.bytes.start..edit.bytes.end.min(cut));
            }
        }

        // Keep only the parts in sectors that are still dirty.
        let mut dirty = Vec::new();
        for run in merged(runs) {
            for sector in Sector::covering(run.clone()) {
                let entry = self.unsynced.sectors.find(sector);
                if entry.is_some_and(|entry| entry.state == SectorState::Dirty) {
                    dirty.push(sector.start().max(run.start)..sector.end().min(run.end));
                }
            }
        }
        merged(dirty)
    }

    /// Widens a range to whole sectors, but not beyond the end of the file.
    fn whole_sectors(&self, bytes: &Range<usize>) -> Range<usize> {
        let end = bytes.end.next_multiple_of(SECTOR_BYTES).min(self.bytes.len());
        Sector::containing(bytes.start).start()..end
    }

    /// Drops the cache in a power failure, and returns the counts of its sectors. `lost_from` is
    /// the disk call of the first lost resize, if any; later resizes are lost too. `parts` are the
    /// lost data. Abandoned sectors are lost too, and all else becomes durable.
    pub fn lose_cache(&mut self, lost_from: Option<u64>, parts: &[&LostPart]) -> PowerLoss {
        let written = self.written();
        let old = mem::take(&mut self.unsynced);
        let (kept, _) = old.history_around(lost_from.map_or(u64::MAX, |call| call - 1));
        // The old durable content ends here, at the latest: a surviving truncation cuts it off.
        let cut = truncated_at(kept).min(old.platter_len);
        let cached_len = self.bytes.len();
        let lost = LostBytes::new(parts);

        // The last surviving resize sets the length, unless a surviving write reaches further.
        let last_written = written.iter().rfind(|run| run.start < lost.tail);
        let len = old.resized_len(kept).max(last_written.map_or(0, |run| run.end.min(lost.tail)));
        self.bytes.set_len(len);

        // Revert the lost bytes of each unsynced sector to its image on the platter.
        let mut loss = PowerLoss::default();
        for entry in old.sectors.entries() {
            let sector = entry.sector;
            let image = sector.before(old.sectors.bytes_of(entry), cut);
            let cached = sector.start()..sector.end().min(cached_len).max(sector.start());

            let is_written = overlapping(&written, &cached).next().is_some();
            if is_written {
                lost.count(&cached, &mut loss);
                for bytes in overlapping(&lost.runs, &cached) {
                    self.restore(sector, image, bytes);
                }
                self.restore(sector, image, cached.end..sector.end());
            } else {
                // No pending write can save this sector, so it gets its whole image back.
                if entry.state == SectorState::Abandoned && !cached.is_empty() {
                    loss.lost_sectors += 1;
                }
                self.restore(sector, image, sector.start()..sector.end());
            }
        }

        self.unreadable.retain(|sector| sector.start() < len);
        self.unsynced.platter_len = len;
        self.unsynced.len_before_append = old.len_before_append;

        let has_lost = lost_from.is_some() || loss.lost_sectors + loss.torn_sectors > 0;
        loss.was_reported_durable = old.is_reported_durable && has_lost;
        loss
    }

    /// Reverts `bytes`, a range of the file within `sector`, to the sector's durable content
    /// `image`. Bytes beyond the end of the image become zeros.
    fn restore(&mut self, sector: Sector, image: &[u8], bytes: Range<usize>) {
        let end = bytes.end.min(self.bytes.len());
        // A sector that is a hole in both versions must stay a hole.
        if bytes.start < end && !(image.is_empty() && self.bytes.stored(sector).is_empty()) {
            let mut content = [0; SECTOR_BYTES];
            content[..image.len()].copy_from_slice(image);
            let old = &content[bytes.start - sector.start()..end - sector.start()];
            self.bytes.write(bytes.start, old, &mut Vec::new());
        }
    }
}

/// The losses of one file's data.
struct LostBytes {
    /// Writes do not lengthen the file beyond this offset.
    tail: usize,
    /// All lost bytes, in order.
    runs: Vec<Range<usize>>,
    /// The offsets at which a lost range begins within a sector.
    tears: Vec<usize>,
}

impl LostBytes {
    fn new(parts: &[&LostPart]) -> Self {
        let offset = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX);
        let mut tail = usize::MAX;
        let mut runs = Vec::new();
        for part in parts {
            match part {
                LostPart::Tail(from) => tail = tail.min(offset(*from)),
                LostPart::Bytes(bytes) => runs.push(offset(bytes.start)..offset(bytes.end)),
                LostPart::Change(_) => unreachable!("a file loses data"),
            }
        }

        let starts = runs.iter().map(|run| run.start);
        let tears = starts.filter(|start| start % SECTOR_BYTES != 0).collect();
        runs.push(tail..usize::MAX);
        Self { tail, runs: merged(runs), tears }
    }

    /// Counts the sector with this byte range in `loss`, as survived, torn or lost.
    fn count(&self, sector: &Range<usize>, loss: &mut PowerLoss) {
        match overlapping(&self.runs, sector).next() {
            None => loss.survived_sectors += 1,
            Some(first) if self.tears.contains(&first.start) => loss.torn_sectors += 1,
            Some(_) => loss.lost_sectors += 1,
        }
    }
}

/// Sorts byte ranges, drops the empty ones, and joins those that touch or overlap.
fn merged(mut runs: Vec<Range<usize>>) -> Vec<Range<usize>> {
    runs.retain(|run| !run.is_empty());
    sort_by_key(&mut runs, |run| run.start);
    runs.dedup_by(|next, run| {
        let touches = next.start <= run.end;
        if touches {
            run.end = run.end.max(next.end);
        }
        touches
    });
    runs
}

/// The parts of merged runs that lie within these bytes.
fn overlapping<'a>(
    runs: &'a [Range<usize>],
    bytes: &'a Range<usize>,
) -> impl Iterator<Item = Range<usize>> + 'a {
    let later = &runs[runs.partition_point(|run| run.end <= bytes.start)..];
    let parts = later.iter().map(|run| run.start.max(bytes.start)..run.end.min(bytes.end));
    parts.take_while(|part| !part.is_empty())
}
