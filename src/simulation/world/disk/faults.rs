//! The active faults of a disk.
//!
//! Faults may overlap and end separately. The strongest of each kind applies: multiplied slowdowns could make one sync last for
//! minutes. Each operation has its own draws, so removing a fault from a scenario does not change other operations.

use std::mem;
use std::time::Duration;

use crate::kernel::random::Probability;
use crate::kernel::time::Instant;
use crate::world::disk::background::SyncOutcome;
use crate::world::fault::DiskFault;

/// The duration of an operation on a disk that is stalled for an unknown time: Linux's timeout for SCSI commands.
pub const STALL_WITHOUT_END: Duration = Duration::from_secs(30);

/// The active faults, and the changes queued for the next handler.
#[derive(Debug, Default)]
pub struct DiskFaults {
    active: Vec<ActiveDiskFault>,
    queued: Vec<QueuedFault>,
    /// The strongest of each kind.
    merged: DiskFault,
    /// When the last stall ends, if known.
    stalled_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct ActiveDiskFault {
    id: u32,
    /// The number that addresses its random draws.
    draws: u64,
    fault: DiskFault,
    until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
enum QueuedFault {
    Begin(ActiveDiskFault),
    End(u32),
}

/// The data that a fault destroys when it begins.
#[derive(Clone, Copy, Debug)]
pub struct InitialDamage {
    /// The number that addresses the fault's random draws.
    pub draws: u64,
    pub bits: u32,
    pub sectors: u32,
}

impl DiskFaults {
    /// Queues the start of a fault for [`apply_queued`](Self::apply_queued).
    pub fn begin(&mut self, (id, draws): (u32, u64), fault: DiskFault, until: Option<Instant>) {
        self.queued.push(QueuedFault::Begin(ActiveDiskFault { id, draws, fault, until }));
    }

    /// Queues the end of a fault for [`apply_queued`](Self::apply_queued).
    pub fn end(&mut self, id: u32) {
        self.queued.push(QueuedFault::End(id));
    }

    /// Whether nothing is queued.
    pub const fn is_settled(&self) -> bool {
        self.queued.is_empty()
    }

    /// Begins and ends the queued faults. Returns the damage that the new ones cause.
    pub fn apply_queued(&mut self) -> Vec<InitialDamage> {
        let mut damages = Vec::new();
        for queued in mem::take(&mut self.queued) {
            match queued {
                QueuedFault::Begin(active) => {
                    self.active.push(active);
                    damages.push(InitialDamage {
                        draws: active.draws,
                        bits: active.fault.bit_rot.unwrap_or(0),
                        sectors: active.fault.latent_sectors.unwrap_or(0),
                    });
                }
                QueuedFault::End(id) => self.active.retain(|active| active.id != id),
            }
        }
        self.merge();
        damages
    }

    fn merge(&mut self) {
        self.merged = DiskFault::default();
        self.stalled_until = None;
        for ActiveDiskFault { fault, until, .. } in &self.active {
            let merged = &mut self.merged;
            merged.sync_failure = merged.sync_failure.max(fault.sync_failure);
            merged.lying_sync = merged.lying_sync.max(fault.lying_sync);
            merged.read_error = merged.read_error.max(fault.read_error);
            merged.write_error = merged.write_error.max(fault.write_error);
            merged.full = merged.full.max(fault.full);
            merged.stalled = merged.stalled.max(fault.stalled);
            merged.misdirected_write = merged.misdirected_write.max(fault.misdirected_write);
            merged.slower = merged.slower.max(fault.slower);
            if fault.stalled == Some(true) {
                self.stalled_until = self.stalled_until.max(*until);
            }
        }
    }

    /// When an operation ends that starts at `start` and takes `took` on a healthy disk.
    pub fn end_of(&self, start: Instant, took: Duration) -> Instant {
        let end = match self.merged.slower {
            None | Some(1) => start + took,
            Some(times) => start + took.saturating_mul(times),
        };
        if self.merged.stalled != Some(true) {
            return end;
        }
        end.max(self.stalled_until.unwrap_or(start + STALL_WITHOUT_END))
    }

    pub fn is_full(&self) -> bool {
        self.merged.full == Some(true)
    }

    pub fn sync_outcome(&self, fates: OperationDraws) -> SyncOutcome {
        if holds(self.merged.sync_failure, fates.first) {
            SyncOutcome::Failed
        } else if holds(self.merged.lying_sync, fates.second) {
            SyncOutcome::Lied
        } else {
            SyncOutcome::Durable
        }
    }

    pub fn fails_read(&self, fates: OperationDraws) -> bool {
        holds(self.merged.read_error, fates.first)
    }

    pub fn fails_write(&self, fates: OperationDraws) -> bool {
        holds(self.merged.write_error, fates.first)
    }

    /// Whether a write with these draws goes to another sector.
    pub fn misdirects(&self, fates: OperationDraws) -> bool {
        holds(self.merged.misdirected_write, fates.second)
    }
}

/// The draws of one operation: two uniform 32-bit numbers.
#[derive(Clone, Copy, Debug)]
pub struct OperationDraws {
    first: u32,
    second: u32,
}

impl OperationDraws {
    pub const fn of(word: u64) -> Self {
        Self { first: (word >> 32) as u32, second: word as u32 }
    }
}

fn holds(probability: Option<Probability>, draw: u32) -> bool {
    probability.is_some_and(|probability| probability.happens(draw))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_faults_end_separately() {
        let mut faults = DiskFaults::default();
        let slow = |times| DiskFault { slower: Some(times), ..DiskFault::default() };
        faults.begin((1, 0), slow(2), None);
        faults.begin((2, 0), slow(5), None);
        faults.apply_queued();
        let took = Duration::from_nanos(10);
        // 10 ns * 5, then 10 ns * 2, then 10 ns.
        assert_eq!(faults.end_of(Instant::ZERO, took), Instant::from_nanos(50));
        faults.end(2);
        faults.apply_queued();
        assert_eq!(faults.end_of(Instant::ZERO, took), Instant::from_nanos(20));
        faults.end(1);
        faults.apply_queued();
        assert_eq!(faults.end_of(Instant::ZERO, took), Instant::from_nanos(10));
    }

    #[test]
    fn a_stalled_operation_ends_with_the_stall() {
        let mut faults = DiskFaults::default();
        let stalled = DiskFault { stalled: Some(true), ..DiskFault::default() };
        faults.begin((1, 0), stalled, Some(Instant::from_nanos(500)));
        faults.apply_queued();
        let took = Duration::from_nanos(10);
        assert_eq!(faults.end_of(Instant::from_nanos(100), took), Instant::from_nanos(500));
        assert_eq!(faults.end_of(Instant::from_nanos(495), took), Instant::from_nanos(505));
        faults.end(1);
        faults.begin((2, 0), stalled, None);
        faults.apply_queued();
        assert_eq!(faults.end_of(Instant::ZERO, took), Instant::ZERO + STALL_WITHOUT_END);
    }
}
