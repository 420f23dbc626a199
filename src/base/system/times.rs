//! The latencies of a cluster, and the times of a system that follow from them.

use std::time::Duration;

/// Bounds of the latencies in a cluster, and its size: upper ones for `times`, lower ones for
/// warnings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencyBounds {
    /// The number of nodes.
    pub nodes: usize,
    /// A message and its answer.
    pub round_trip: Duration,
    /// A durable write.
    pub write: Duration,
    /// The processor time of a handler.
    pub handler: Duration,
    /// The error bound that clocks state.
    pub clock_error: Duration,
}

impl LatencyBounds {
    /// A round trip in which the receiver makes a durable write before it responds.
    #[must_use]
    pub fn exchange(self) -> Duration {
        self.round_trip + self.write
    }

    /// A client's round trip, and within it an exchange with another node. A single node only
    /// writes.
    #[must_use]
    pub fn replicated_update(self) -> Duration {
        self.round_trip + if self.nodes > 1 { self.exchange() } else { self.write }
    }
}

/// Upper bounds of a system's times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeBounds {
    /// The time from the end of all faults until the system serves clients again.
    pub recovery: Duration,
    /// The maximum age of the result of a bounded read.
    pub staleness: Duration,
}
