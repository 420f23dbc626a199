//! The simulated disk: files and directories in a write-back cache, above a platter with the
//! durable data.
//!
//! # Guarantees
//!
//! A write goes into the cache; a sync of the file, or of a range of it, moves it to the platter.
//! Changes of names, lengths and attributes wait in the cache too, by the rules of the
//! [`FileSystem`]:
//!
//! - `posix`: a change is durable after a sync of its directory (for a rename, the new directory)
//!   or of the changed inode. In a power failure, each unsynced change may or may not survive.
//! - `ext4`: a change is durable after a journal commit, which happens at any directory's sync, at
//!   a file's sync if its inode has changed, or after 5 s. In a power failure, the changes that
//!   survive are the oldest ones.
//!
//! On `ext4`, a file is also written back when it has been dirty for 30 s. A write changes
//! the inode if it needs a new length or block. For `fsync`, but not for `fdatasync`, a new time of
//! modification counts too. Only a kernel keeps that time, and it changes at most every 10 ms.
//!
//! # Power failures
//!
//! ```text
//!   unsynced() --- random or listed ---> [Loss] --- applied ---> the disk after the failure
//! ```
//!
//! Of each file's unsynced data there survives nothing, a prefix, the length with zeros at the end,
//! all but some holes, or all. One of the sectors being written may be torn: its first bytes are
//! new, the rest old. A sector has only two versions, on the platter and in the cache, so no
//! failure brings back data that were overwritten or cut off before they were synced.
//!
//! # Holes and attributes
//!
//! A write beyond the end of a file, or an extension, leaves a hole. Holes are never dirty, take no
//! time to sync, and do not rot. They do count against the capacity, as if their space were
//! reserved. [`elara_base::node::inodes`] has the rules for attributes.
//!
//! # Why operations can be undone
//!
//! A handler runs in zero simulated time, but its disk operations begin and end later. If the node
//! crashes or loses power between them, the later operations have not happened:
//!
//! ```text
//!   handler    append ----> sync =========> rename -> (the handler returned long ago)
//!   time       |            |       ^       |
//!                                   power fails here: the append is in the cache, the sync is
//!                                   running and may be torn, the rename has not happened
//! ```
//!
//! So an undo log records how to undo each operation of the current handler. [`crash`] and
//! [`power_failure`] first undo the operations that had not happened. [`begin_handler`] clears the
//! log.
//!
//! Background syncs continue during later operations. They complete in time order among those
//! operations, and the undo log records them too.
//!
//! # Costs
//!
//! A cache operation (open, read, write, rename, resize, list) takes `access`, whatever its size.
//! Reads cost as much as writes, because a restarted node may find nothing cached. Reading a file's
//! length is free. A sync takes `sync`. The device runs one sync at a time, in the order of the
//! calls. Cache operations do not wait for syncs: otherwise a background sync would gain nothing.
//!
//! A failed sync of a file drops its dirty data: no later sync writes it. A failed sync of a
//! directory keeps the name changes.
//!
//! Faults begin and end at the start of a handler. The n-th operation always uses the n-th random
//! numbers, whatever came before. Crashes and power failures draw from the power stream.
//!
//! [`crash`]: SimulatedDisk::crash
//! [`power_failure`]: SimulatedDisk::power_failure
//! [`begin_handler`]: SimulatedDisk::begin_handler

mod alterations;
mod crash;
mod differences;
mod driver;
mod extent;
mod faults;
mod file;
mod journal;
mod power;
mod sectors;
pub mod shapes;
mod syncs;
mod sparse;
mod tree;
mod undo_log;

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use elara_base::node::disk::{DiskError, DiskTicket, FileId};
use elara_base::node::unsynced::{AddedSync, CallEffect, FileSystem, Loss, Unsynced};
use elara_base::primitives::random::{Probability, Stream, scaled};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use serde::Serialize;

pub(crate) use crate::world::disk::alterations::DiskCopy;
use crate::world::disk::faults::{DiskFaults, InitialDamage};
use crate::world::disk::journal::{InodeMarks, JournalMarks};
use crate::world::disk::sectors::Sector;
use crate::world::disk::syncs::BackgroundSync;
use crate::world::disk::tree::{FileTree, InodeId};
pub use crate::world::disk::undo_log::Interruption;
use crate::world::disk::undo_log::{BufferPool, UndoLog};
use crate::world::fault::DiskFault;
use crate::world::options::DiskOptions;

/// The counters of a disk. Operations that a crash undid are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct DiskStatistics {
    /// Writes to files.
    pub writes: u64,
    /// Syncs of files and directories, including failed ones.
    pub syncs: u64,
    /// Bytes written to files.
    pub bytes: u64,
    /// Unsynced sectors that a power failure lost.
    pub lost_sectors: u64,
    /// Sectors that a power failure tore.
    #[serde(rename = "torn")]
    pub torn_sectors: u64,
}

impl DiskStatistics {
    pub(crate) const fn add(&mut self, other: Self) {
        self.writes += other.writes;
        self.syncs += other.syncs;
        self.bytes += other.bytes;
        self.lost_sectors += other.lost_sectors;
        self.torn_sectors += other.torn_sectors;
    }
}

/// The effect of a power failure on a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PowerLoss {
    /// Sectors with the content of their last sync.
    pub lost_sectors: u64,
    /// Sectors with the content of the cache.
    pub survived_sectors: u64,
    /// Sectors that are partly old and partly new.
    pub torn_sectors: u64,
    /// Whether some of the lost data had been reported as durable by a lying sync.
    pub was_reported_durable: bool,
    /// Everything that was unsynced, and so could have been lost.
    pub unsynced: Unsynced,
    /// The parts of `unsynced` that were lost: the [effective](Unsynced::effective) losses.
    pub losses: Vec<Loss>,
}

impl PowerLoss {
    const fn add(&mut self, other: &Self) {
        self.lost_sectors += other.lost_sectors;
        self.survived_sectors += other.survived_sectors;
        self.torn_sectors += other.torn_sectors;
        self.was_reported_durable |= other.was_reported_durable;
    }
}

/// The content of a new disk. All of it is durable.
#[derive(Clone, Debug, Default)]
pub struct DiskImage(Arc<FileTree>);

/// One node's disk. The module's documentation states its rules.
#[derive(Clone, Debug)]
pub struct SimulatedDisk {
    options: DiskOptions,
    /// Latencies and faults: the n-th operation uses the n-th draw.
    fault_stream: Stream,
    /// The outcomes of crashes and power failures, drawn in sequence.
    power_stream: Stream,
    /// The number of operations that have drawn from `fault_stream`.
    operations: u64,

    tree: FileTree,
    /// The initial content, which a wipe restores; `None` for an empty disk.
    initial_image: Option<DiskImage>,
    /// The paths of the files that random damage leaves alone.
    spared: Vec<String>,

    journal: JournalMarks,
    /// The journal state of each inode that has attributes.
    inode_marks: SortedMap<InodeId, InodeMarks>,
    /// The start of the last operation that cannot be undone.
    settled_at: Instant,

    /// The effect of the last call that had one.
    effect: CallEffect,
    /// A sync that the node does not call; see [`add_sync`](Self::add_sync).
    added_sync: Option<AddedSync>,

    open: SortedMap<FileId, InodeId>,
    next_file: u32,

    undo_log: UndoLog,
    buffers: BufferPool,

    /// The running background syncs, in the order in which they will end.
    background_syncs: VecDeque<BackgroundSync>,
    /// Whether new ones are held, because a step has stalled them.
    stalls_syncs: bool,
    /// Results of background syncs that the node has not received yet.
    sync_results: Vec<(DiskTicket, Result<(), DiskError>)>,
    /// The ticket numbers and errors of all background syncs that failed since the process started.
    failed_tickets: Vec<(u64, DiskError)>,
    next_ticket: u64,
    /// When the device finishes the last sync.
    device_free_at: Instant,

    faults: DiskFaults,
    statistics: DiskStatistics,
    /// The number of power failures and wipes.
    power_failures: u64,
    /// The number of wipes, restores and damaged files.
    alterations: u64,
}

/// Bit rot and latent sector errors use the draws from this index on, far beyond those of
/// operations.
const FIRST_DAMAGE_DRAW: u64 = 1 << 56;
/// Each fault has this many draws for bits, and as many for sectors.
const DRAWS_PER_DAMAGE: u64 = 1 << 20;
/// Stream ids are taken modulo this number, so that the index of a draw cannot overflow.
const DAMAGE_STREAMS: u64 = 1 << 32;

impl SimulatedDisk {
    /// An empty disk. `fault_stream` ([`Purpose::Disk`]) decides latencies and faults;
    /// `power_stream` ([`Purpose::Power`]) decides the outcomes of crashes and power failures.
    ///
    /// [`Purpose::Disk`]: elara_base::primitives::random::Purpose::Disk
    /// [`Purpose::Power`]: elara_base::primitives::random::Purpose::Power
    #[must_use]
    pub fn new(options: DiskOptions, fault_stream: Stream, power_stream: Stream) -> Self {
        Self {
            options,
            fault_stream,
            power_stream,
            operations: 0,
            tree: FileTree::default(),
            initial_image: None,
            spared: Vec::new(),
            journal: JournalMarks::default(),
            inode_marks: SortedMap::new(),
            settled_at: Instant::ZERO,
            effect: CallEffect::default(),
            added_sync: None,
            open: SortedMap::new(),
            next_file: 0,
            undo_log: UndoLog::default(),
            buffers: BufferPool::default(),
            background_syncs: VecDeque::new(),
            stalls_syncs: false,
            sync_results: Vec::new(),
            failed_tickets: Vec::new(),
            next_ticket: 0,
            device_free_at: Instant::ZERO,
            faults: DiskFaults::default(),
            statistics: DiskStatistics::default(),
            power_failures: 0,
            alterations: 0,
        }
    }

    /// Gives an unused disk its content, which it also has after each wipe.
    pub(crate) fn install(&mut self, image: &DiskImage) {
        assert_eq!(self.operations, 0, "the disk is unused");
        self.tree = FileTree::clone(&image.0);
        self.initial_image = Some(image.clone());
    }

    /// Makes the content durable and takes it, as the initial content of other disks. All
    /// operations must have ended by `now`.
    pub(crate) fn take_image(&mut self, now: Instant) -> DiskImage {
        // A power failure with an empty list of losses makes everything in the cache durable.
        self.power_failure_with(now, &[]);
        DiskImage(Arc::new(std::mem::take(&mut self.tree)))
    }

    /// Replaces the chances and the stream that decide later crashes and power failures. So a test
    /// can try several outcomes of one failure, each on a clone of the disk.
    pub fn set_power_odds(&mut self, survival: Probability, tearing: Probability, stream: Stream) {
        self.options.survival = survival;
        self.options.tearing = tearing;
        self.power_stream = stream;
    }

    /// Changes the rules of a disk on which nothing is unsynced: after a power failure, or after a
    /// sync of everything.
    pub fn set_file_system(&mut self, file_system: FileSystem) {
        self.finalize_operations();
        // Everything that the tree still lists as pending is durable already.
        self.tree.settle(|_| true);
        self.tree.settle_attributes(|_| true);
        self.options.file_system = file_system;
    }

    /// The counters so far.
    #[must_use]
    pub const fn statistics(&self) -> DiskStatistics {
        self.statistics
    }

    /// A digest of everything that a program could see: names, inode numbers, attributes and bytes.
    /// It reads only the bytes that have changed since the last digest of this disk or of a clone.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.tree.digest()
    }

    /// Starts the node's next handler: the last handler's operations are final now, and queued
    /// faults begin and end.
    #[inline]
    pub fn begin_handler(&mut self) {
        if !self.undo_log.records.is_empty() || self.faults.has_queued() {
            self.finalize_operations();
        }
    }

    /// The time at which the device finishes its last queued sync.
    pub(crate) const fn free_at(&self) -> Instant {
        self.device_free_at
    }

    /// Queues a fault for the next handler. It ends at the first handler after
    /// [`end_fault`](Self::end_fault). `stream_id` selects its random draws. A stalled operation
    /// ends at `until`, the planned end of the fault.
    pub fn begin_fault(&mut self, id: u32, stream_id: u64, fault: DiskFault, until: Instant) {
        self.faults.begin(id, stream_id, fault, until);
    }

    /// Queues the end of this fault for the next handler; ignored if the fault is not active.
    pub fn end_fault(&mut self, id: u32) {
        self.faults.end(id);
    }

    /// Returns the result of a background sync. Call it at the time that [`start_sync`] returned.
    ///
    /// # Errors
    /// `Sync` if it failed, or if the node crashed meanwhile; `NotFound` if the file was not open.
    ///
    /// [`start_sync`]: elara_base::node::disk::DiskDriver::start_sync
    pub fn take_sync_result(&mut self, ticket: DiskTicket) -> Result<(), DiskError> {
        if let Some(background) = self.running_sync(ticket) {
            assert!(!background.is_held, "a sync is released before its result is reported");
            self.complete_syncs_until(background.ended);
        }

        let position =
            self.sync_results.iter().position(|(completed, _)| completed.number == ticket.number);
        let Some(position) = position else { return Err(DiskError::Sync) };
        let (_, result) = self.sync_results.swap_remove(position);
        result
    }

    fn running_sync(&self, ticket: DiskTicket) -> Option<&BackgroundSync> {
        self.background_syncs.iter().find(|sync| sync.ticket.number == ticket.number)
    }

    /// Forgets the open files and the sync results of a process that has ended.
    fn forget_process(&mut self) {
        self.stalls_syncs = false;
        self.open.clear();
        self.sync_results.clear();
        self.failed_tickets.clear();
        self.next_file = 0;
    }

    /// Makes the operations in the undo log final, so that no crash can undo them. That makes no
    /// data durable. Then it begins and ends the queued faults.
    fn finalize_operations(&mut self) {
        if let Some(last) = self.undo_log.records.last() {
            self.settled_at = last.began;
        }
        self.undo_log.clear(&mut self.buffers);
        // The journal's commits are final now too, so their changes can move to the platter.
        self.settle_journal(self.settled_at);

        if self.tree.needs_garbage_collection() {
            self.collect_garbage();
        }

        if self.faults.has_queued() {
            // A fault that begins may flip bits or make sectors unreadable at once.
            for damage in self.faults.apply_queued() {
                self.apply_damage(damage);
            }
        }
    }

    /// Frees unreachable files. Earlier operations cannot be undone after this.
    fn collect_garbage(&mut self) {
        assert!(self.undo_log.records.is_empty(), "the undo log refers to no freed file");
        let syncing = self.background_syncs.iter().map(|background| background.file);
        self.tree.collect_garbage(self.open.values().copied().chain(syncing));
    }

    /// Flips bits and makes sectors unreadable, at random positions on the platter.
    ///
    /// No bit flips in the last append to earlier content. A log with one sync for each append
    /// cannot tell that from a torn write, and must drop the record.
    /// Source: Alagappan et al., FAST 2018.
    fn apply_damage(&mut self, InitialDamage { stream_id, bits, sectors }: InitialDamage) {
        let first_draw = FIRST_DAMAGE_DRAW + stream_id % DAMAGE_STREAMS * DRAWS_PER_DAMAGE * 2;

        for number in 0..u64::from(bits).min(DRAWS_PER_DAMAGE) {
            let [position, bit, ..] = self.fault_stream.draws(first_draw + number);
            if let Some((file, offset)) = self.durable_byte(position)
                && !self.tree.file(file).is_in_last_append(offset)
            {
                self.tree.file_mut(file).flip_bit(offset, (bit >> 32) as u32);
            }
        }

        for number in 0..u64::from(sectors).min(DRAWS_PER_DAMAGE) {
            let [position, ..] = self.fault_stream.draws(first_draw + DRAWS_PER_DAMAGE + number);
            if let Some((file, offset)) = self.durable_byte(position) {
                self.tree.file_mut(file).make_unreadable(Sector::containing(offset));
            }
        }
    }

    /// Picks a durable byte to damage, by a uniformly random `word`, and returns its file and
    /// offset. Holes and files that are exempt from damage do not count; `None` if no byte is left.
    fn durable_byte(&self, word: u64) -> Option<(InodeId, usize)> {
        let spared = self.spared_files();
        let exposed = || self.tree.files().filter(|(file, _)| !spared.contains(file));
        let total: usize = exposed().map(|(_, content)| content.durable_data_len()).sum();

        let mut offset = scaled(word, total as u64) as usize;
        for (file, content) in exposed() {
            let len = content.durable_data_len();
            if offset < len {
                return Some((file, content.offset_of_data(offset)));
            }
            offset -= len;
        }
        assert_eq!(offset, 0, "only a disk without eligible bytes yields none");
        None
    }
}
