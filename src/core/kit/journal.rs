//! A journal: a simple append-only file that survives a power failure, for your own nodes. The
//! consensus engines need more, so they use `Storage` of `elara-systems`.
//!
//! Its records have the format of the [write-ahead log](crate::log_format). Each
//! record states how far the file was synced. So after a power failure, the journal drops an append
//! that was never synced, and reports durable records that the disk has lost. It cannot detect
//! damage to the last synced records, nor a missing file. To detect a missing file, check
//! [`is_first_start`](elara_base::node::context::Machine::is_first_start).

use std::collections::VecDeque;
use std::fmt;

use crate::log_format::{LAG_UNKNOWN, LogEnd, LogTail, RecordView, Replay, append};
use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, DiskTicket, FileId, OpenMode};
use elara_base::primitives::ids::{Generation, LogIndex};

/// An open journal.
pub struct Journal {
    file: FileId,
    tail: LogTail,
    /// The last durable record.
    synced: LogIndex,
    /// The background syncs whose results have not been reported yet.
    syncing: VecDeque<PendingSync>,
}

/// A background sync.
struct PendingSync {
    ticket: DiskTicket,
    /// The last record that the sync covers.
    last: LogIndex,
}

/// Shows only what a power failure could lose, because a counterexample lists each change.
impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unsynced = self.tail.index.0 - self.synced.0;
        f.debug_struct("Journal").field("unsynced", &unsynced).finish_non_exhaustive()
    }
}

impl Journal {
    /// Opens the journal `name`, or creates it. Also returns its records, all of which are durable.
    ///
    /// The records are copied to a new file. After a failed sync, old records may exist only in the
    /// cache, and another sync of the same file would not write them.
    ///
    /// # Errors
    /// `Lost` if a durable record is damaged; the file is not changed. Otherwise, disk errors. The
    /// node should stop, because it cannot recover its state.
    #[track_caller]
    pub fn open(disk: &mut Disk<'_>, name: &str) -> Result<(Self, Vec<Vec<u8>>), DiskError> {
        let bytes = match disk.read_all(name) {
            Err(DiskError::NotFound) => Vec::new(),
            read => read?,
        };

        let mut replay = Replay::new(&bytes, LogTail::default());
        let records = replay.by_ref().map(|record| record.payload.to_vec()).collect();
        if replay.end() == LogEnd::Damaged {
            return Err(DiskError::Lost);
        }

        // Copy the intact records, without a torn tail, and replace the old file atomically.
        let temporary = &format!("{name}.new");
        let file = disk.open(temporary, OpenMode::Any)?;
        disk.set_len(file, 0)?;
        disk.write(file, 0, &bytes[..replay.position()])?;
        disk.sync(file)?;

        let directory = name.rsplit_once('/').map_or("", |(directory, _)| directory);
        disk.rename(temporary, name)?;
        disk.sync_directory(directory)?;

        let tail = replay.tail();
        Ok((Self { file, tail, synced: tail.index, syncing: VecDeque::new() }, records))
    }

    /// Appends a record. It is durable after [`sync`](Self::sync).
    ///
    /// # Errors
    /// Disk errors. The node should stop, and open the journal again after a restart.
    #[track_caller]
    pub fn append(&mut self, disk: &mut Disk<'_>, payload: &[u8]) -> Result<(), DiskError> {
        let index = self.tail.index.next();
        // `lag` is the number of unsynced records before this one. Recovery uses it to tell a lost
        // durable record from an unfinished append. A journal needs no kind and no generation.
        let lag = u8::try_from(self.tail.index.0 - self.synced.0).unwrap_or(LAG_UNKNOWN);
        let record = RecordView { kind: 0, lag, generation: Generation(0), index, payload };

        let mut bytes = Vec::new();
        self.tail = append(&mut bytes, self.tail, &record);
        disk.append(self.file, &bytes).map(drop)
    }

    /// Makes all records durable.
    ///
    /// # Errors
    /// Disk errors, as in [`append`](Self::append).
    #[track_caller]
    pub fn sync(&mut self, disk: &mut Disk<'_>) -> Result<(), DiskError> {
        // First wait for the background syncs, to get their errors. A failed one drops the dirty
        // pages, so the sync below would succeed without them.
        for pending in &self.syncing {
            disk.finish_sync(pending.ticket)?;
        }

        disk.sync(self.file)?;
        self.synced = self.tail.index;
        Ok(())
    }

    /// Begins to make the current records durable, and returns at once. The node goes on with other
    /// inputs, and may append more. Pass the arguments of its `on_disk` to
    /// [`on_disk`](Self::on_disk).
    #[track_caller]
    pub fn start_sync(&mut self, disk: &mut Disk<'_>) -> DiskTicket {
        let ticket = disk.start_sync(self.file);
        self.syncing.push_back(PendingSync { ticket, last: self.tail.index });
        ticket
    }

    /// Handles the end of a [background sync](Self::start_sync). The ticket of another file is
    /// ignored.
    ///
    /// # Errors
    /// The error of the sync, as in [`append`](Self::append). Its records are lost, and no later
    /// sync brings them back.
    pub fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        if let Some(position) = self.syncing.iter().position(|pending| pending.ticket == ticket)
            && let Some(finished) = self.syncing.remove(position)
        {
            result?;
            self.synced = self.synced.max(finished.last);
        }
        Ok(())
    }

    /// The number of records, including those from before the node's start.
    #[must_use]
    pub const fn written(&self) -> u64 {
        self.tail.index.0
    }

    /// The number of records that are known to be durable. They are the first ones.
    #[must_use]
    pub const fn durable(&self) -> u64 {
        self.synced.0
    }
}

#[cfg(test)]
mod tests {
    use crate::log_format::framed_bytes;
    use elara_base::node::effects::Effects;
    use elara_base::primitives::random::{Purpose, Stream};
    use elara_simulation::world::disk::SimulatedDisk;
    use elara_simulation::world::options::DiskOptions;

    use super::*;

    const NAME: &str = "journal";

    /// A disk whose journal has three records, of which the first `synced` were synced one by one.
    fn disk(synced: u8) -> SimulatedDisk {
        let stream = || Stream::new(1, Purpose::Power, 0, 0);
        let mut device = SimulatedDisk::new(DiskOptions::default(), stream(), stream());
        let effects = &mut Effects::default();
        let disk = &mut Disk::new(&mut device, effects);

        let (mut journal, _) = Journal::open(disk, NAME).expect("the disk works");
        for record in 1..=3 {
            journal.append(disk, &[record]).expect("the disk works");
            if record <= synced {
                journal.sync(disk).expect("the disk works");
            }
        }
        device
    }

    /// Damages the record at index `damaged`, and returns the records that the journal then finds.
    fn recover_after_damage(
        mut device: SimulatedDisk,
        damaged: u64,
    ) -> Result<Vec<Vec<u8>>, DiskError> {
        let effects = &mut Effects::default();
        let disk = &mut Disk::new(&mut device, effects);
        let file = disk.open(NAME, OpenMode::Existing)?;
        disk.write(file, damaged * framed_bytes(1) as u64, &[0xff])?;
        disk.close(file);
        Journal::open(disk, NAME).map(|(_, records)| records)
    }

    #[test]
    fn an_append_that_was_never_synced_is_dropped() {
        assert_eq!(recover_after_damage(disk(1), 1), Ok(vec![vec![1]]));
        assert_eq!(
            recover_after_damage(disk(3), 2),
            Ok(vec![vec![1], vec![2]]),
            "this damage looks the same"
        );
    }

    #[test]
    fn a_durable_record_that_is_damaged_is_reported() {
        assert_eq!(recover_after_damage(disk(2), 0), Err(DiskError::Lost));
        assert_eq!(recover_after_damage(disk(2), 1), Err(DiskError::Lost));
    }
}
