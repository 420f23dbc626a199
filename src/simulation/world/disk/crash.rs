//! Crashes, power failures and pauses: they undo or postpone the rest of the current handler, and may lose the cache.

use std::time::Duration;

use elara_base::primitives::time::Instant;

use crate::world::disk::background::BackgroundSync;
use crate::world::disk::file::{FileEdit, SectorFate, min_some};
use crate::world::disk::sectors::Sector;
use crate::world::disk::tree::InodeId;
use crate::world::disk::undo_log::{Interruption, Undo};
use crate::world::disk::{PowerLoss, SimulatedDisk};

impl SimulatedDisk {
    /// Delays all operations that start after the interruption, because the node was paused. Running ones continue.
    pub fn postpone(&mut self, interruption: impl Into<Interruption>, delay: Duration) {
        let interruption = interruption.into();
        let is_later_call = |background: &BackgroundSync| {
            !interruption.comes_after(background.called_at, background.call)
        };
        let mut completed = self.undo_log.completed.iter_mut();
        for record in &mut self.undo_log.records {
            let is_later = match record.undo {
                Undo::Completed => {
                    let (background, _) = completed.next().expect("a record for each completion");
                    is_later_call(background)
                }
                _ => !record.has_begun(interruption),
            };
            if is_later {
                record.began = record.began + delay;
                record.ended = record.ended + delay;
                self.device_free_at = self.device_free_at.max(record.ended);
            }
        }
        let done = self.undo_log.completed.iter_mut().map(|(background, _)| background);
        for background in done.chain(&mut self.background_syncs).filter(|sync| is_later_call(sync))
        {
            background.called_at = background.called_at + delay;
            background.began = background.began + delay;
            background.ended = background.ended + delay;
            self.device_free_at = self.device_free_at.max(background.ended);
        }
    }

    /// The process crashes. Operations that had not begun never happen. A running write leaves a random prefix, a running sync
    /// has no effect, and a running change of a name or length is finished. The cache survives, background syncs continue, and
    /// all files are closed.
    pub fn crash(&mut self, interruption: impl Into<Interruption>) {
        let interruption = interruption.into();
        self.rewind(interruption);
        self.sync_results.clear();
        self.close_all();
        self.device_free_at =
            self.background_syncs.back().map_or(interruption.at, |background| background.ended);
        self.commit();
    }

    /// Power fails. Operations that had not begun never happen. Then the cache is lost: each dirty sector and each pending
    /// name change survives or not, independently. At most one sector is torn, if possible one that is being written.
    pub fn power_failure(&mut self, interruption: impl Into<Interruption>) -> PowerLoss {
        let interruption = interruption.into();
        let at = interruption.at;
        let syncing = self.rewind(interruption);
        let torn = self.pick_torn_sector(at, syncing);
        let Self { tree, power_stream, background_syncs, options, .. } = self;
        let mut loss = PowerLoss::default();
        for (file, content) in tree.files_mut() {
            let captured = background_syncs.iter().filter(|background| background.file == file);
            let captured = captured.filter_map(|background| background.capture.truncated_to).min();
            let truncated_to = min_some(content.unsynced().truncated_to, captured);
            let truncation = truncated_to.map(|len| (len, power_stream.chance(options.survival)));
            loss.add(content.lose_cache(truncation, |sector| match torn {
                Some(torn) if (torn.file, torn.sector) == (file, sector) => {
                    SectorFate::Torn(torn.new_bytes)
                }
                _ if power_stream.chance(options.survival) => SectorFate::Survived,
                _ => SectorFate::Lost,
            }));
        }
        loss.was_reported_durable |= tree.lose_cache(|| power_stream.chance(options.survival));
        self.power_failures += 1;
        self.statistics.lost_sectors += loss.lost_sectors;
        self.statistics.torn_sectors += loss.torn_sectors;
        self.background_syncs.clear();
        self.sync_results.clear();
        self.close_all();
        self.device_free_at = at;
        self.commit();
        loss
    }

    /// Undoes the operations that had not happened at the interruption. Returns the file whose sync was running, if any.
    fn rewind(&mut self, interruption: Interruption) -> Option<InodeId> {
        let records = &self.undo_log.records;
        let complete_count = records.iter().position(|record| !record.is_complete(interruption));
        let complete_count = complete_count.unwrap_or(records.len());
        let mut syncing = None;
        while self.undo_log.records.len() > complete_count {
            let record = self.undo_log.records.pop().expect("more than `complete_count` records");
            let is_running = record.has_begun(interruption);
            match record.undo {
                Undo::Edit(file, edit) if is_running && edit.written > 0 => {
                    self.undo_partial_write(file, edit);
                }
                Undo::Edit(file, edit) => self.undo_edit(file, edit),
                Undo::Sync(file, old) => {
                    self.statistics.syncs -= 1;
                    self.buffers.recycle(self.tree.file_mut(file).undo_sync(old));
                    syncing = is_running.then_some(file);
                }
                Undo::StartSync => self.undo_start_sync(),
                Undo::Completed => self.undo_completion(),
                Undo::Name => self.tree.undo(),
                Undo::Attributes(inode, old) => drop(self.tree.replace_attributes(inode, old)),
                Undo::SyncDirectory(sync) => {
                    self.statistics.syncs -= 1;
                    if let Some(sync) = sync {
                        self.tree.undo_sync(sync);
                    }
                }
            }
        }
        // Records are undone in reverse order, so background syncs that ended in time may have been undone too. Redo them.
        self.complete_syncs_until(interruption.at);
        self.undo_log.calls = self.undo_log.calls.min(interruption.completed_calls);
        syncing
    }

    fn undo_edit(&mut self, file: InodeId, edit: FileEdit) {
        self.statistics.writes -= u64::from(edit.written > 0);
        self.statistics.bytes -= edit.written as u64;
        self.tree.file_mut(file).undo(edit, &mut self.undo_log.saved);
    }

    /// Undoes a running write, except for a random prefix.
    fn undo_partial_write(&mut self, file: InodeId, edit: FileEdit) {
        let (offset, written) = (edit.offset, edit.written);
        let prefix = self.power_stream.below(written as u64) as usize;
        let mut done = vec![0; prefix];
        self.tree.file(file).bytes().read(offset, &mut done);
        self.undo_edit(file, edit);
        if !done.is_empty() {
            self.tree.file_mut(file).write(offset, &done, &mut self.undo_log.saved);
            self.statistics.writes += 1;
            self.statistics.bytes += prefix as u64;
        }
    }

    fn undo_start_sync(&mut self) {
        let background = self.background_syncs.pop_back().expect("a started sync is in the queue");
        self.statistics.syncs -= 1;
        self.tree.file_mut(background.file).set_truncation(background.capture.truncated_to);
        self.buffers.recycle_capture(background.capture);
    }

    fn undo_completion(&mut self) {
        let (background, old) =
            self.undo_log.completed.pop().expect("a record for each completion");
        self.buffers.recycle(self.tree.file_mut(background.file).undo_sync(old));
        self.sync_results.retain(|&(ticket, _)| ticket != background.ticket);
        self.background_syncs.push_front(background);
    }

    fn pick_torn_sector(&mut self, at: Instant, syncing: Option<InodeId>) -> Option<TornSector> {
        if !self.power_stream.chance(self.options.tearing) {
            return None;
        }
        let mut candidates = self.sectors_being_written(at, syncing);
        if candidates.is_empty() {
            for (file, content) in self.tree.files_mut() {
                candidates.extend(content.dirty().map(|sector| (file, sector)));
            }
        }
        let &(file, sector) = self.power_stream.pick(&candidates)?;
        let len = self.tree.file(file).bytes().sector(sector).len();
        assert!(len > 0, "a dirty sector has content");
        Some(TornSector { file, sector, new_bytes: self.power_stream.below(len as u64) as usize })
    }

    /// The dirty sectors that the running sync is writing.
    fn sectors_being_written(
        &self,
        at: Instant,
        syncing: Option<InodeId>,
    ) -> Vec<(InodeId, Sector)> {
        if let Some(file) = syncing {
            return self.tree.file(file).dirty().map(|sector| (file, sector)).collect();
        }
        let Some(first) = self.background_syncs.front().filter(|first| first.began <= at) else {
            return Vec::new();
        };
        let written = |sector: &Sector| first.capture.sectors.find(*sector).is_some();
        let dirty = self.tree.file(first.file).dirty();
        dirty.filter(written).map(|sector| (first.file, sector)).collect()
    }
}

#[derive(Clone, Copy)]
struct TornSector {
    file: InodeId,
    sector: Sector,
    new_bytes: usize,
}
