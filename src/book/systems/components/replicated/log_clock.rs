//! The clock of a replicated log: leaders write the time into their commands, so that all replicas
//! use the same time.
//!
//! The clock stops while no node leads. So log time never runs faster than real time, apart from
//! clock drift.

use elara_base::primitives::time::{LocalTime, nanos};
use elara_patterns::idempotent_receiver::LogTime;

/// The log time of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogClock {
    /// The time of the last command that was applied.
    pub time: LogTime,
    /// The log time and the local time at which this node became the leader. Not part of the
    /// replicated state.
    elected_at: (LogTime, LocalTime),
}

impl LogClock {
    /// Starts the clock: this node has become the leader.
    pub const fn on_elected(&mut self, now: LocalTime) {
        self.elected_at = (self.time, now);
    }

    /// The time that a leader writes into a command.
    #[must_use]
    pub fn stamp(&self, now: LocalTime) -> LogTime {
        let (log_time, local_time) = self.elected_at;
        LogTime(log_time.0 + nanos(now.since(local_time)))
    }

    /// Moves a leader's stamps forward to the log time, if they lag behind it. This happens if the
    /// leader applies commands with later stamps after its election. Without the jump, log time
    /// would stand still until the leader's stamps reach those.
    pub fn catch_up(&mut self, now: LocalTime) {
        if self.stamp(now) < self.time {
            self.elected_at = (self.time, now);
        }
    }

    /// Sets the log time to that of an applied command. It never goes back.
    pub fn advance(&mut self, stamp: LogTime) {
        self.time = self.time.max(stamp);
    }
}
