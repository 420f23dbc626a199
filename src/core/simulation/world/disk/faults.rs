//! The active faults of a disk.
//!
//! Faults may overlap and end separately. The strongest of each kind applies: multiplied slowdowns
//! could make one sync last for minutes. Each operation has its own draws, so removing a fault from
//! a scenario does not change other operations.

use std::mem;
use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use crate::world::disk::syncs::SyncOutcome;
use crate::world::fault::DiskFault;

/// The active faults, and the changes queued for the next handler.
#[derive(Clone, Debug, Default)]
pub struct DiskFaults {
    active: Vec<ActiveDiskFault>,
    queued: Vec<QueuedFault>,
    /// The strongest active effect of each kind.
    merged: DiskFault,
    /// When the last active stall ends.
    stalled_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct ActiveDiskFault {
    id: u32,
    stream_id: u64,
    fault: DiskFault,
    until: Instant,
}

#[derive(Clone, Copy, Debug)]
enum QueuedFault {
    Begin(ActiveDiskFault),
    End(u32),
}

/// The data that a fault destroys when it begins.
#[derive(Clone, Copy, Debug)]
pub struct InitialDamage {
    pub stream_id: u64,
    pub bits: u32,
    pub sectors: u32,
}

impl DiskFaults {
    /// Queues the start of a fault for [`apply_queued`](Self::apply_queued). `stream_id` selects
    /// the random numbers that place its damage, and `until` is its planned end, for which stalled
    /// operations wait.
    pub fn begin(&mut self, id: u32, stream_id: u64, fault: DiskFault, until: Instant) {
        self.queued.push(QueuedFault::Begin(ActiveDiskFault { id, stream_id, fault, until }));
    }

    /// Queues the end of a fault for [`apply_queued`](Self::apply_queued).
    pub fn end(&mut self, id: u32) {
        self.queued.push(QueuedFault::End(id));
    }

    pub const fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Begins and ends the queued faults. Returns the damage that the new ones cause.
    pub fn apply_queued(&mut self) -> Vec<InitialDamage> {
        let mut damages = Vec::new();
        for queued in mem::take(&mut self.queued) {
            match queued {
                QueuedFault::Begin(active) => {
                    self.active.push(active);
                    damages.push(InitialDamage {
                        stream_id: active.stream_id,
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

    /// Recomputes `merged` and `stalled_until` from the active faults.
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
            merged.misdirected_write = merged.misdirected_write.max(fault.misdirected_write);
            merged.slower = merged.slower.max(fault.slower);

            if fault.stalled == Some(true) {
                self.stalled_until = self.stalled_until.max(Some(*until));
            }
        }
    }

    /// When an operation ends that starts at `start` and takes `took` on a healthy disk.
    pub fn end_time(&self, start: Instant, took: Duration) -> Instant {
        let end = match self.merged.slower {
            None | Some(1) => start + took,
            Some(factor) => start + took.saturating_mul(factor),
        };
        self.stalled_until.map_or(end, |until| end.max(until))
    }

    pub fn is_full(&self) -> bool {
        self.merged.full == Some(true)
    }

    /// Decides by a sync's random numbers whether it fails, works, or *lies*: reports success
    /// without making anything durable.
    pub fn sync_outcome(&self, draws: OperationDraws) -> SyncOutcome {
        if happens(self.merged.sync_failure, draws.error) {
            SyncOutcome::Failed
        } else if happens(self.merged.lying_sync, draws.silent) {
            SyncOutcome::Lied
        } else {
            SyncOutcome::Durable
        }
    }

    pub fn fails_read(&self, draws: OperationDraws) -> bool {
        happens(self.merged.read_error, draws.error)
    }

    pub fn fails_write(&self, draws: OperationDraws) -> bool {
        happens(self.merged.write_error, draws.error)
    }

    /// Whether the write with these random numbers silently lands in the wrong sector.
    pub fn misdirects(&self, draws: OperationDraws) -> bool {
        happens(self.merged.misdirected_write, draws.silent)
    }
}

/// The draws of one operation: two uniform 32-bit numbers.
#[derive(Clone, Copy, Debug)]
pub struct OperationDraws {
    /// Decides whether the operation returns an error.
    error: u32,
    /// Decides whether it fails silently: a lying sync, a misdirected write.
    silent: u32,
}

impl OperationDraws {
    pub const fn new(word: u64) -> Self {
        Self { error: (word >> 32) as u32, silent: word as u32 }
    }
}

fn happens(probability: Option<Probability>, draw: u32) -> bool {
    probability.is_some_and(|probability| probability.happens(draw))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_faults_end_separately() {
        let mut faults = DiskFaults::default();
        let slow = |factor| DiskFault { slower: Some(factor), ..DiskFault::default() };
        faults.begin(1, 0, slow(2), Instant::MAX);
        faults.begin(2, 0, slow(5), Instant::MAX);
        faults.apply_queued();

        let took = Duration::from_nanos(10);
        // 10 ns * 5, then 10 ns * 2, then 10 ns.
        assert_eq!(faults.end_time(Instant::ZERO, took), Instant::from_nanos(50));

        faults.end(2);
        faults.apply_queued();
        assert_eq!(faults.end_time(Instant::ZERO, took), Instant::from_nanos(20));

        faults.end(1);
        faults.apply_queued();
        assert_eq!(faults.end_time(Instant::ZERO, took), Instant::from_nanos(10));
    }

    #[test]
    fn a_stalled_operation_ends_with_the_stall() {
        let mut faults = DiskFaults::default();
        let stalled = DiskFault { stalled: Some(true), ..DiskFault::default() };
        faults.begin(1, 0, stalled, Instant::from_nanos(500));
        faults.apply_queued();

        let took = Duration::from_nanos(10);
        assert_eq!(faults.end_time(Instant::from_nanos(100), took), Instant::from_nanos(500));
        assert_eq!(faults.end_time(Instant::from_nanos(495), took), Instant::from_nanos(505));

        faults.end(1);
        faults.apply_queued();
        assert_eq!(faults.end_time(Instant::ZERO, took), Instant::from_nanos(10));
    }
}
