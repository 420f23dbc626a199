//! Power failures: the view of all that is unsynced, and the application of a list of losses to it.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::node::unsynced::{
    ChangeKind, Loss, LostPart, PendingChange, PendingFile, ROOT_PATH, Unsynced,
};
use elara_base::primitives::time::Instant;

use crate::world::disk::sectors::Sector;
use crate::world::disk::shapes::{Tear, draw_losses};
use crate::world::disk::tree::{AttributeChange, DirectoryChange, InodeId, LastPaths};
use crate::world::disk::undo_log::Interruption;
use crate::world::disk::{PowerLoss, SimulatedDisk};

impl SimulatedDisk {
    /// All that a power failure could lose now. No operation may lie in the future. Sectors that a
    /// failed sync has abandoned are left out: they are always lost.
    pub fn unsynced(&mut self, now: Instant) -> Unsynced {
        self.complete_syncs_until(now);
        let edited =
            self.tree.files().filter(|(_, content)| !content.unsynced().history.is_empty());
        let edited: Vec<InodeId> = edited.map(|(file, _)| file).collect();
        for &file in &edited {
            self.write_back_if_old(now, file);
        }
        let mut unsynced =
            Unsynced { file_system: self.options.file_system, ..Unsynced::default() };
        let committed = self.committed_changes(now);
        if !edited.is_empty()
            || committed < self.tree.pending().len()
            || self.pending_attributes(now).next().is_some()
        {
            let paths = self.tree.last_paths(committed);
            unsynced.changes = self.pending_changes(now, &edited, &paths);
            unsynced.files = self.pending_files(&edited, &paths);
        }
        unsynced
    }

    /// Power fails. Operations that had not begun never happen. Then the losses are drawn, and the
    /// cache is dropped.
    pub fn power_failure(&mut self, interruption: impl Into<Interruption>) -> PowerLoss {
        let interruption = interruption.into();
        let syncing = self.rewind(interruption);
        let unsynced = self.unsynced(interruption.at);
        let tear = self.pick_tear(&unsynced, interruption.at, syncing);
        let losses = draw_losses(&unsynced, tear, self.options.survival, &mut self.power_stream);
        self.lose_cache(interruption.at, unsynced, &losses)
    }

    /// Like [`power_failure`](Self::power_failure), but exactly the
    /// [effective](Unsynced::effective) losses of this list happen.
    pub fn power_failure_with(
        &mut self,
        interruption: impl Into<Interruption>,
        losses: &[Loss],
    ) -> PowerLoss {
        let interruption = interruption.into();
        self.rewind(interruption);
        let unsynced = self.unsynced(interruption.at);
        self.lose_cache(interruption.at, unsynced, losses)
    }

    /// The number of the oldest changes in the tree that the journal has committed.
    fn committed_changes(&self, now: Instant) -> usize {
        self.tree.pending().partition_point(|change| self.is_committed(change.stamp, now))
    }

    fn pending_changes(
        &self,
        now: Instant,
        edited: &[InodeId],
        paths: &LastPaths<'_>,
    ) -> Vec<PendingChange> {
        let names = &self.tree.pending()[self.committed_changes(now)..];
        let mut changes: Vec<_> =
            names.iter().filter_map(|it| self.pending_change(it, paths)).collect();
        for (file, path) in edited.iter().filter_map(|&file| Some((file, paths.of(file)?))) {
            let history = self.tree.file(file).unsynced().history.iter();
            let resizes = history.filter(|it| it.is_resize() && !self.is_committed(it.stamp, now));
            changes.extend(resizes.map(|resize| PendingChange {
                call: resize.stamp.call,
                kind: ChangeKind::Resize,
                path: path.clone(),
                new_path: None,
                back: 0,
                inode: file.number(),
                is_directory: false,
                lengths: Some((resize.len_before as u64, resize.bytes.end as u64)),
            }));
        }
        for change in self.pending_attributes(now) {
            changes.extend(paths.of(change.inode).map(|path| PendingChange {
                call: change.stamp.call,
                kind: ChangeKind::Attribute(change.kind),
                path: if path.is_empty() { ROOT_PATH.to_owned() } else { path },
                new_path: None,
                back: 0,
                inode: change.inode.number(),
                is_directory: self.tree.is_directory(change.inode),
                lengths: None,
            }));
        }
        changes.sort_by_key(|change| change.call);
        let mut counts = BTreeMap::new();
        for change in changes.iter_mut().rev() {
            let count = counts.entry((change.kind, change.path.clone())).or_insert(0);
            change.back = *count;
            *count += 1;
        }
        changes
    }

    /// `None` if all its names are in directories that are gone for good.
    fn pending_change(
        &self,
        change: &DirectoryChange,
        paths: &LastPaths<'_>,
    ) -> Option<PendingChange> {
        change.names.iter().find_map(|entry| paths.of(entry.directory))?;
        let mut names = change.names.iter().map(|entry| {
            paths.of_name(entry.directory, &entry.name).unwrap_or_else(|| entry.name.to_string())
        });
        let inode = self.tree.follow(change.subject());
        Some(PendingChange {
            call: change.stamp.call,
            kind: change.kind,
            path: names.next()?,
            new_path: names.next(),
            back: 0,
            inode: inode.number(),
            is_directory: change.moves_directory || self.tree.is_directory(inode),
            lengths: None,
        })
    }

    fn pending_files(&self, edited: &[InodeId], paths: &LastPaths<'_>) -> Vec<PendingFile> {
        let pending = |&file: &InodeId| {
            let content = self.tree.file(file);
            let path = paths.of(file)?;
            let last_write = content.unsynced().history.iter().rfind(|edit| !edit.is_resize())?;
            let pending = PendingFile { path, ..content.pending(file.number())? };
            Some((last_write.stamp.call, paths.unnamed_by(file), pending))
        };
        let mut files: Vec<_> = edited.iter().filter_map(pending).collect();
        files.sort_by_key(|&(_, unnamed_by, _)| unnamed_by);
        let mut counts = BTreeMap::new();
        for (.., file) in files.iter_mut().rev().filter(|(_, unnamed_by, _)| unnamed_by.is_some()) {
            file.back =
                *counts.entry(file.path.clone()).and_modify(|count| *count += 1).or_insert(1);
        }
        files.sort_by_key(|&(last_write, ..)| last_write);
        files.into_iter().map(|(.., file)| file).collect()
    }

    /// Decides whether a sector is torn, and which: if possible one that the running sync is
    /// writing.
    fn pick_tear(
        &mut self,
        unsynced: &Unsynced,
        at: Instant,
        syncing: Option<InodeId>,
    ) -> Option<Tear> {
        if !self.power_stream.chance(self.options.tearing) {
            return None;
        }
        let mut dirty = Vec::new();
        for file in &unsynced.files {
            let sectors = file
                .dirty
                .iter()
                .flat_map(|run| Sector::covering(run.start as usize..run.end as usize));
            let can_tear = |sector: &Sector| sector.start() as u64 + 1 < file.len;
            dirty.extend(sectors.filter(can_tear).map(|sector| (file, sector)));
        }
        let background = self.background_syncs.front().filter(|first| first.began <= at);
        let is_being_written =
            |&(file, sector): &(&PendingFile, Sector)| match (syncing, background) {
                (Some(syncing), _) => syncing.number() == file.inode,
                (_, Some(it)) => {
                    it.file.number() == file.inode && it.capture.sectors.find(sector).is_some()
                }
                (None, None) => false,
            };
        if dirty.iter().any(is_being_written) {
            dirty.retain(is_being_written);
        }
        let &(file, sector) = self.power_stream.pick(&dirty)?;
        let (start, end) = (sector.start() as u64, file.len.min(sector.end() as u64));
        let first_lost = start + 1 + self.power_stream.below(end - start - 1);
        Some(Tear { inode: file.inode, lost: first_lost..end })
    }

    fn lose_cache(&mut self, at: Instant, unsynced: Unsynced, listed: &[Loss]) -> PowerLoss {
        let losses = unsynced.effective(listed);
        let lost_changes = unsynced.lost_changes(listed);
        let resizes = lost_changes.iter().rev().filter(|it| it.kind == ChangeKind::Resize);
        let first_lost_resizes: BTreeMap<_, _> = resizes.map(|it| (it.inode, it.call)).collect();
        let files: BTreeMap<_, _> = unsynced.files.iter().map(|it| (it.inode, it)).collect();
        let mut lost_data: BTreeMap<_, Vec<&LostPart>> = BTreeMap::new();
        for loss in &losses[lost_changes.len()..] {
            lost_data.entry((&loss.path, loss.back)).or_default().push(&loss.part);
        }
        let mut total = PowerLoss::default();
        for (file, content) in self.tree.files_mut() {
            let lost_resize = first_lost_resizes.get(&file.number()).copied();
            let pending = files.get(&file.number());
            let parts =
                pending.and_then(|it| lost_data.remove(&(&it.path, it.back))).unwrap_or_default();
            let loss = content.lose_cache(lost_resize, &parts);
            // The data of a file that is gone for good have not survived.
            let survived_sectors = if pending.is_some() { loss.survived_sectors } else { 0 };
            total.add(&PowerLoss { survived_sectors, ..loss });
        }
        // A crash gives the number of the call that it has interrupted to the next one too, so the
        // number alone is ambiguous.
        let lost: BTreeSet<_> =
            lost_changes.iter().map(|it| (it.call, it.kind, it.inode)).collect();
        let is_lost = |it: &DirectoryChange| {
            lost.contains(&(it.stamp.call, it.kind, self.tree.follow(it.subject()).number()))
        };
        let fates: Vec<bool> = self.tree.pending().iter().map(is_lost).collect();
        let mut fates = fates.into_iter();
        self.tree.lose_cache(|change| {
            let is_lost = fates.next().expect("a fate for each change");
            total.was_reported_durable |= is_lost && change.is_reported_durable;
            !is_lost
        });
        total.was_reported_durable |=
            lost_changes.iter().any(|it| self.journal.has_reported(it.call));
        let is_lost = |it: &AttributeChange| {
            lost.contains(&(it.stamp.call, ChangeKind::Attribute(it.kind), it.inode.number()))
        };
        let mut attributes = self.tree.attribute_changes().iter().filter(|it| is_lost(it));
        total.was_reported_durable |=
            attributes.any(|it| self.marks(it.inode).has_reported(it.stamp.call));
        self.tree.lose_attributes(is_lost);
        self.restart_empty(at, &total);
        PowerLoss { unsynced, losses, ..total }
    }

    /// Forgets all that was in memory besides the cache.
    fn restart_empty(&mut self, at: Instant, loss: &PowerLoss) {
        self.power_failures += 1;
        self.inode_marks.clear();
        self.statistics.lost_sectors += loss.lost_sectors;
        self.statistics.torn_sectors += loss.torn_sectors;
        self.background_syncs.clear();
        self.sync_results.clear();
        self.close_all();
        self.device_free_at = at;
        self.commit();
    }
}
