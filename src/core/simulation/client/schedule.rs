//! A fixed rate, as in wrk2: each operation has an intended start, whatever became of the others.
//!
//! A client still has one operation at a time. If it falls behind, it catches up without pauses,
//! and the delay counts as latency. Only the backlog of the cluster's first start is dropped.

use std::time::Duration;

use elara_base::primitives::ids::ClientId;
use elara_base::primitives::time::{Instant, nanos};

use crate::client::Client;

#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    interval: Duration,
    /// The intended start of the next operation; `None` until the workload starts.
    next: Option<Instant>,
    /// Whether the client has had no answer yet, and no fault has been due.
    is_warming_up: bool,
}

impl Schedule {
    pub const fn new(interval: Duration) -> Self {
        Self { interval, next: None, is_warming_up: true }
    }

    /// The intended start of the next operation. `phase` draws the delay of the very first one.
    pub fn next_due(&mut self, now: Instant, phase: impl FnOnce(Duration) -> Duration) -> Instant {
        *self.next.get_or_insert_with(|| now + phase(self.interval))
    }

    /// Takes the next intended start.
    pub fn advance(&mut self) -> Option<Instant> {
        let due = self.next?;
        self.next = Some(due + self.interval);
        Some(due)
    }
}

impl Client {
    /// Skips the operations that a fixed-rate client has missed while the cluster was starting, so
    /// that the start does not count as latency. Only the first call has an effect.
    pub fn end_warm_up(&mut self, now: Instant) {
        let Some(Schedule { interval, next, is_warming_up }) = &mut self.schedule else { return };
        if std::mem::take(is_warming_up)
            && let Some(next) = next
        {
            let skipped_ns = nanos(now.since(*next)).next_multiple_of(nanos(*interval));
            *next = *next + Duration::from_nanos(skipped_ns);
        }
    }

    /// Ends the client's fixed rate. Calls `missed` with the intended start of each operation that
    /// was due before `now`, but has not been invoked.
    pub fn end_schedule(&mut self, now: Instant, mut missed: impl FnMut(ClientId, Instant)) {
        let Some(mut schedule) = self.schedule.take() else { return };
        if self.is_done() {
            return;
        }

        for _ in self.invocations..self.options.limit.unwrap_or(u64::MAX) {
            let Some(due) = schedule.advance() else { break };
            if due >= now {
                break;
            }
            missed(self.id, due);
        }
    }
}
