//! The limit of each wait in the recovery phase.
//!
//! It is the scenario's `recovery`, unless our own faults have slowed a user's Rust nodes down.
//! Timeouts double during an outage, and follow the round trips that a node has measured. Both can
//! be as long as the faults have lasted, so a correct node may sleep for a multiple of that time.
//! A timer far beyond it is no consequence of the faults, and no excuse for a stall.
//!
//! If TCP backs off as on Linux, a connection may stay silent for its longest timeout after the
//! last cut has healed. The nodes' own time begins only then.
//!
//! The scenarios of elara's own systems are made for their timers.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;

use crate::Simulation;

/// A node that counts ticks hides its timeouts. They may be this many times as long as the steps
/// have taken: three round trips in TCP and QUIC, besides the time that `recovery` has gained.
const HIDDEN_TIMEOUT_FACTOR: u32 = 3;

/// Only this much of the steps' time counts, so that all waits together fit into the clocks.
const HIDDEN_TIME_MAX: Duration = Duration::from_secs(2 * 365 * 24 * 3_600);

/// A timer that is longer than this many times the faults does not raise the limit.
const TIMER_FACTOR_MAX: u32 = 32;

/// A wait lasts at least this many times as long as any other timer.
const TIMER_WAITS: u32 = 3;

impl Simulation {
    /// The limit at the start of the recovery phase.
    pub(super) fn first_limit(&self) -> Duration {
        let is_stepped = self.observer.outcome.played.steps.is_some();
        let factor = if is_stepped && self.has_own_timers() { HIDDEN_TIMEOUT_FACTOR } else { 0 };
        let hidden = self.now.since(Instant::ZERO).min(HIDDEN_TIME_MAX) * factor;
        let has_backoff = self.options.network.has_linux_backoff();
        let silence = if has_backoff { SystemConfig::LINUX_BACKOFF_MAX } else { Duration::ZERO };
        self.options.recovery + hidden + silence
    }

    /// Raises the limit if a node has a long timer.
    pub(super) fn raise_limit_for_timers(&mut self) {
        let longest = self.options.duration.saturating_mul(TIMER_FACTOR_MAX);
        let wait = self.timer_waits().filter(|wait| *wait <= longest).max().unwrap_or_default();
        if wait * TIMER_WAITS > self.recovery.limit {
            self.recovery.limit = wait * TIMER_WAITS;
            for slot in self.clients.iter_mut() {
                slot.client.raise_limit(self.recovery.limit);
            }
        }
    }

    /// The time until each timer of a user's Rust nodes is due.
    pub(super) fn timer_waits(&self) -> impl Iterator<Item = Duration> {
        let machines = if self.has_own_timers() { &self.machines[..] } else { &[] };
        let deadlines = machines.iter().flat_map(|machine| machine.timers.deadlines());
        deadlines.map(|(_, deadline)| deadline.max(self.now).since(self.now))
    }

    /// Whether a user's Rust nodes have set any timer. Only theirs are counted.
    fn has_own_timers(&self) -> bool {
        !self.host.timer_counts().is_empty()
    }
}
