//! Saves and installs snapshots, deletes old segments, and starts new logs.
//!
//! Every replacement of the whole log goes through `begin_log`, with a single write of the
//! superblock.
//!
//! The *superblock* is the file with the hard state and the id of the current log. After a fatal
//! disk error the store is *poisoned*: all later operations return that error.

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskError;
use elara_base::node::note::Note;
use elara_base::primitives::ids::LogIndex;
use elara_patterns::low_water_mark::{Boundary, LowWaterMark};
use elara_patterns::segmented_log::LogId;

use crate::components::storage::log::{LogLayout, SegmentFiles};
use crate::components::storage::{
    DiscardRule, Snapshot, Storage, VotingRights, recovery, snapshots,
};

impl Storage {
    /// Durably saves a snapshot of this node's state machine, and deletes the previous one. The log
    /// does not change: see [`discard_through`](Self::discard_through).
    ///
    /// # Errors
    /// `Full`, `Write`: the previous snapshot is unchanged, and the caller may continue. Other
    /// errors: stop the node.
    ///
    /// # Panics
    /// If the snapshot is after the end of the log.
    pub fn save_snapshot(
        &mut self,
        disk: &mut Disk<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskError> {
        self.check_poisoned()?;
        assert!(snapshot.index <= self.last_index(), "the log contains the applied entries");
        if snapshot.index <= self.snapshot.index {
            return Ok(());
        }

        self.write_snapshot(disk, snapshot)?;
        let published = self.publish_snapshot(disk, snapshot);
        self.poison_on_error(published)
    }

    /// Installs a snapshot from the leader. If the log contains the last entry of the snapshot, the
    /// later entries stay (Ongaro and Ousterhout, extended version, section 7). Otherwise a new log
    /// starts after the snapshot.
    ///
    /// An older snapshot than the current one is ignored.
    ///
    /// # Errors
    /// As [`save_snapshot`](Self::save_snapshot).
    pub fn install_snapshot(
        &mut self,
        disk: &mut Disk<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskError> {
        self.check_poisoned()?;
        if snapshot.index <= self.snapshot.index {
            return Ok(());
        }

        self.write_snapshot(disk, snapshot)?;
        let result = self.publish_and_replace_log(disk, snapshot);
        self.poison_on_error(result)?;
        disk.cover("snapshot.installed");
        Ok(())
    }

    /// Deletes all but the latest segments, even without a snapshot. Only an ablation does this. A
    /// note records the loss if entries after the snapshot are deleted.
    pub(super) fn rotate(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        let deleted_before = self.boundary().index;
        let covered = self.snapshot.index;
        self.log_mut().rotate(disk)?;

        let deleted = self.boundary().index;
        if deleted > deleted_before.max(covered) {
            disk.note(|| {
                Note::from(format!("deletes its log through {deleted}"))
                    .contradicted_by(format!("its snapshot covers only {covered}"))
            });
        }
        Ok(())
    }

    /// Adds a note that the log does not fit on the disk.
    ///
    /// Without segments or without a low-water mark, the node cannot delete even the part of the
    /// log that a snapshot covers. The note then mentions that snapshot.
    pub(super) fn note_disk_full(&self, disk: &mut Disk<'_>) {
        let covered = self.snapshot.index;
        let first_index = self.first_index();
        let can_discard =
            self.options.segment_bytes < u64::MAX && self.options.discard != DiscardRule::Never;

        disk.note(|| {
            let contradicted_by = if covered < first_index || can_discard {
                String::new()
            } else {
                format!("a snapshot covers everything through {covered}")
            };
            let log = self.log().summary();
            let text = format!("has no room for its log, {log}, and cannot delete any part of it");
            Note::from(text).contradicted_by(contradicted_by)
        });
    }

    /// Writes a snapshot under its temporary name. A full disk or a failed write changes nothing,
    /// so it does not poison the store.
    fn write_snapshot(
        &mut self,
        disk: &mut Disk<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskError> {
        let written = snapshots::write_partial(disk, &self.options.directory, snapshot);
        match written {
            Err(DiskError::Full | DiskError::Write) => written,
            _ => self.poison_on_error(written),
        }
    }

    /// Makes the written snapshot the current one.
    fn publish_snapshot(
        &mut self,
        disk: &mut Disk<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskError> {
        snapshots::publish(disk, &self.options.directory, snapshot.index)?;
        self.snapshot = Boundary { index: snapshot.index, generation: snapshot.generation };
        self.low_water_mark.advance(snapshot.index);
        Ok(())
    }

    /// Publishes the written snapshot, and replaces the log if it does not match. If power fails
    /// between the two steps, `open` completes the change.
    fn publish_and_replace_log(
        &mut self,
        disk: &mut Disk<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), DiskError> {
        self.publish_snapshot(disk, snapshot)?;
        if self.log().generation_at(snapshot.index) == Some(snapshot.generation) {
            return Ok(());
        }
        self.begin_log(disk, self.snapshot)
    }

    /// Deletes the closed segments that end at or before `through` and that a snapshot covers,
    /// oldest first. Returns their number, which is 0 unless the rule is `LowWaterMark`.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn discard_through(
        &mut self,
        disk: &mut Disk<'_>,
        through: LogIndex,
    ) -> Result<u64, DiskError> {
        self.check_poisoned()?;

        let count = match self.options.discard {
            DiscardRule::LowWaterMark => {
                let requested =
                    self.log().closed_last_indices().take_while(|&last| last <= through);
                self.low_water_mark.removable_segments(requested)
            }
            DiscardRule::Rotation | DiscardRule::Never => 0, // `append` rotates the log
        };

        let result = self.log_mut().discard(disk, count);
        self.poison_on_error(result)?;
        Ok(count as u64)
    }

    /// Durably discards the log and the snapshot, and starts an empty log. The hard state stays,
    /// but the voting rights become [`Rejoining`](VotingRights::Rejoining), so the node is not
    /// trusted even if it crashes now.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn reset(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        self.check_poisoned()?;
        let result = self.start_empty_log(disk);
        self.poison_on_error(result)
    }

    /// Does the work of `reset`. A disk without a valid superblock is formatted first.
    fn start_empty_log(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        if self.superblock.is_none() {
            self.superblock = Some(recovery::format(disk, &self.options.directory)?);
        }

        self.superblock_mut().current.hard_state.voting_rights = VotingRights::Rejoining;
        self.snapshot = Boundary::default();
        self.begin_log(disk, Boundary::default())
    }

    /// Replaces the log by a new one that follows `origin`. The write of the superblock commits the
    /// change; if power fails later, `open` repeats the rest.
    pub(super) fn begin_log(
        &mut self,
        disk: &mut Disk<'_>,
        origin: Boundary,
    ) -> Result<(), DiskError> {
        let id = LogId(self.start.entropy ^ self.logs_created);
        self.logs_created += 1;
        self.superblock_mut().begin_log(disk, id, origin)?;
        self.create_pending_log(disk)
    }

    /// Creates the log that the superblock names. It deletes the old segments, and all snapshots
    /// except the one that the new log follows. Then it creates the first segment.
    pub(super) fn create_pending_log(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        if let Some(log) = self.log.take() {
            log.close(disk);
        }

        let superblock = self.superblock_mut().current;
        let directory = self.options.directory.clone();
        recovery::delete_log_files(disk, &directory, superblock.origin.index)?;

        let layout = LogLayout { directory, segment_bytes: self.options.segment_bytes };
        self.log = Some(SegmentFiles::create(disk, layout, superblock.log, superblock.origin)?);
        self.low_water_mark = LowWaterMark::default();
        self.low_water_mark.advance(superblock.origin.index);
        self.superblock_mut().mark_log_created(disk)
    }
}
