//! Power failures: the view of all that is unsynced, and the application of a list of losses to it.
//!
//! A *tear* is a sector that the failure leaves half written. A *lying sync* has reported success
//! without making anything durable.

use elara_base::node::unsynced::{
    ChangeKind, Loss, LostPart, PendingChange, PendingFile, ROOT_PATH, Unsynced,
};
use elara_base::primitives::sorted::{SortedMap, SortedSet, sort_by_key};
use elara_base::primitives::time::Instant;

use crate::world::disk::sectors::Sector;
use crate::world::disk::shapes::{Tear, draw_losses};
use crate::world::disk::tree::{AttributeChange, DirectoryChange, InodeId, LastPaths};
use crate::world::disk::undo_log::Interruption;
use crate::world::disk::{PowerLoss, SimulatedDisk};

impl SimulatedDisk {
    /// All that a power failure could lose now. All disk operations must have happened by `now`.
    /// Sectors that a failed sync has abandoned are left out: they are always lost.
    pub fn unsynced(&mut self, now: Instant) -> Unsynced {
        self.complete_syncs_until(now);

        let edited =
            self.tree.files().filter(|(_, content)| !content.unsynced().history.is_empty());
        let edited: Vec<InodeId> = edited.map(|(file, _)| file).collect();
        // The periodic write-back has no timer, so it must catch up first.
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

    /// Power fails. Operations that had not begun never happen. A random part of all that is
    /// unsynced is lost, and the rest becomes durable.
    pub fn power_failure(&mut self, interruption: impl Into<Interruption>) -> PowerLoss {
        let interruption = interruption.into();
        // Undo the operations of the current handler that come after the failure.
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

    /// How many of the tree's pending changes the journal has committed. They are the oldest ones.
    fn committed_changes(&self, now: Instant) -> usize {
        self.tree.pending().partition_point(|change| self.is_committed(change.stamp, now))
    }

    /// The changes of names, lengths and attributes that are not durable, the oldest first.
    fn pending_changes(
        &self,
        now: Instant,
        edited: &[InodeId],
        paths: &LastPaths<'_>,
    ) -> Vec<PendingChange> {
        let names = &self.tree.pending()[self.committed_changes(now)..];
        let mut changes: Vec<_> =
            names.iter().filter_map(|change| self.pending_name_change(change, paths)).collect();

        for &file in edited {
            let Some(path) = paths.of(file) else { continue };
            let history = self.tree.file(file).unsynced().history.iter();
            let resizes =
                history.filter(|edit| edit.is_resize() && !self.is_committed(edit.stamp, now));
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
            let Some(path) = paths.of(change.inode) else { continue };
            changes.push(PendingChange {
                call: change.stamp.call,
                kind: ChangeKind::Attribute(change.kind),
                path: if path.is_empty() { ROOT_PATH.to_owned() } else { path },
                new_path: None,
                back: 0,
                inode: change.inode.number(),
                is_directory: self.tree.is_directory(change.inode),
                lengths: None,
            });
        }
        sort_by_key(&mut changes, |change| change.call);

        // `back` tells apart the changes with the same kind and path: the latest one has 0.
        let mut counts = SortedMap::new();
        for change in changes.iter_mut().rev() {
            let count = counts.entry((change.kind, change.path.clone())).or_insert(0);
            change.back = *count;
            *count += 1;
        }
        changes
    }

    /// Describes a change of names; `None` if all of them are in directories that are gone for
    /// good.
    fn pending_name_change(
        &self,
        change: &DirectoryChange,
        paths: &LastPaths<'_>,
    ) -> Option<PendingChange> {
        if change.names.iter().all(|entry| paths.of(entry.directory).is_none()) {
            return None;
        }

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

    /// The files with unsynced data, in the order of their last writes.
    fn pending_files(&self, edited: &[InodeId], paths: &LastPaths<'_>) -> Vec<PendingFile> {
        let pending = |&file: &InodeId| {
            let content = self.tree.file(file);
            let path = paths.of(file)?;
            let last_write = content.unsynced().history.iter().rfind(|edit| !edit.is_resize())?;
            let pending = PendingFile { path, ..content.pending(file.number())? };
            Some((last_write.stamp.call, paths.unnamed_by(file), pending))
        };
        let mut files: Vec<_> = edited.iter().filter_map(pending).collect();

        // `back` tells apart the files that have had the same path: the one that still has it keeps
        // 0, and the one that lost it last gets 1.
        sort_by_key(&mut files, |&(_, unnamed_by, _)| unnamed_by);
        let mut counts = SortedMap::new();
        for (_, unnamed_by, file) in files.iter_mut().rev() {
            if unnamed_by.is_some() {
                let count = counts.entry(file.path.clone()).or_insert(0);
                *count += 1;
                file.back = *count;
            }
        }

        sort_by_key(&mut files, |&(last_write, ..)| last_write);
        files.into_iter().map(|(.., file)| file).collect()
    }

    /// Decides at random whether a power failure leaves a sector half written, and which: if
    /// possible one that a running sync is writing. `syncing` is the file of an interrupted
    /// blocking sync.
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
            // A tear needs two bytes: one that survives, and one that is lost.
            let can_tear = |sector: &Sector| sector.start() as u64 + 1 < file.len;
            dirty.extend(sectors.filter(can_tear).map(|sector| (file, sector)));
        }

        let background = self.background_syncs.front().filter(|first| first.began <= at);
        let is_being_written =
            |&(file, sector): &(&PendingFile, Sector)| match (syncing, background) {
                (Some(syncing), _) => syncing.number() == file.inode,
                (None, Some(sync)) => {
                    sync.file.number() == file.inode && sync.capture.sectors.find(sector).is_some()
                }
                (None, None) => false,
            };
        if dirty.iter().any(is_being_written) {
            dirty.retain(is_being_written);
        }

        let &(file, sector) = self.power_stream.pick(&dirty)?;
        let start = sector.start() as u64;
        let end = file.len.min(sector.end() as u64);
        let first_lost = start + 1 + self.power_stream.below(end - start - 1);
        Some(Tear { inode: file.inode, lost: first_lost..end })
    }

    /// Applies the [effective](Unsynced::effective) losses of `listed`: those that fit `unsynced`,
    /// and those that they imply. All else that was unsynced becomes durable.
    fn lose_cache(&mut self, at: Instant, unsynced: Unsynced, listed: &[Loss]) -> PowerLoss {
        let losses = unsynced.effective(listed);
        let lost_changes = unsynced.lost_changes(listed);
        // The effective losses begin with the lost changes.
        let lost_data = &losses[lost_changes.len()..];

        let mut total = self.lose_file_content(&unsynced, &lost_changes, lost_data);
        total.was_reported_durable |= self.lose_names_and_attributes(&lost_changes);
        self.reset_after_power_failure(at, &total);
        PowerLoss { unsynced, losses, ..total }
    }

    /// Applies the lost resizes and the lost data to all files, and counts their sectors.
    fn lose_file_content(
        &mut self,
        unsynced: &Unsynced,
        lost_changes: &[&PendingChange],
        lost_data: &[Loss],
    ) -> PowerLoss {
        let mut first_lost_resizes = SortedMap::new();
        for resize in lost_changes.iter().filter(|change| change.kind == ChangeKind::Resize) {
            first_lost_resizes.entry(resize.inode).or_insert(resize.call);
        }

        let mut lost_parts: SortedMap<_, Vec<&LostPart>> = SortedMap::new();
        for loss in lost_data {
            lost_parts.entry((&loss.path, loss.back)).or_default().push(&loss.part);
        }

        let files: SortedMap<_, _> = unsynced.files.iter().map(|file| (file.inode, file)).collect();
        let mut total = PowerLoss::default();
        for (inode, content) in self.tree.files_mut() {
            let lost_resize = first_lost_resizes.get(&inode.number()).copied();
            let pending = files.get(&inode.number());
            let parts = pending.and_then(|file| lost_parts.remove(&(&file.path, file.back)));

            let mut loss = content.lose_cache(lost_resize, &parts.unwrap_or_default());
            if pending.is_none() {
                // The data of a file that is gone for good have not survived.
                loss.survived_sectors = 0;
            }
            total.add(&loss);
        }
        total
    }

    /// Undoes the lost changes of names and attributes. Returns whether a lying sync had reported
    /// one of `lost_changes` as durable.
    fn lose_names_and_attributes(&mut self, lost_changes: &[&PendingChange]) -> bool {
        // A lying sync can leave its mark in three places. The first is the journal, where the mark
        // covers all changes up to a certain call.
        let mut was_reported =
            lost_changes.iter().any(|change| self.journal.has_reported(change.call));

        // After a crash, the next call reuses the number of the interrupted call. So the number
        // alone does not identify a change.
        let lost: SortedSet<_> =
            lost_changes.iter().map(|change| (change.call, change.kind, change.inode)).collect();

        // Second, each change of a name has its own mark.
        let mut survives = Vec::with_capacity(self.tree.pending().len());
        for change in self.tree.pending() {
            let inode = self.tree.follow(change.subject());
            let is_lost = lost.contains(&(change.stamp.call, change.kind, inode.number()));
            was_reported |= is_lost && change.is_reported_durable;
            survives.push(!is_lost);
        }
        let mut survives = survives.into_iter();
        self.tree.lose_cache(|_| survives.next().expect("a fate for each change"));

        // Third, the mark for changes of attributes is kept with their inode.
        let is_lost = |change: &AttributeChange| {
            let kind = ChangeKind::Attribute(change.kind);
            lost.contains(&(change.stamp.call, kind, change.inode.number()))
        };
        for change in self.tree.attribute_changes().iter().filter(|change| is_lost(change)) {
            was_reported |= self.marks(change.inode).has_reported(change.stamp.call);
        }
        self.tree.lose_attributes(is_lost);

        was_reported
    }

    /// Counts a power failure, and forgets all that was in memory besides the cache.
    fn reset_after_power_failure(&mut self, at: Instant, loss: &PowerLoss) {
        self.power_failures += 1;
        self.statistics.lost_sectors += loss.lost_sectors;
        self.statistics.torn_sectors += loss.torn_sectors;

        self.background_syncs.clear();
        self.inode_marks.clear();
        self.forget_process();
        self.device_free_at = at;
        self.finalize_operations();
    }
}
