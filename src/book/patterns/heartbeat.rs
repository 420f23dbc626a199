//! Heartbeat: a node sends a message at a fixed interval, so the others notice when it fails.
//!
//! **Problem**: A silent node may have crashed, or it may have nothing to send. The other nodes
//! cannot tell the difference.
//!
//! **Rule**: The sender sends a *heartbeat* at a fixed interval, even if it has nothing else to
//! send. The receiver has a timer for each sender, and every heartbeat restarts it. When the timer
//! exceeds the timeout, the receiver suspects the sender.
//!
//! ```text
//!   leader     heartbeat    heartbeat    crash
//!                  |            |
//!   follower    restart      restart ------ timeout -----> suspects the leader
//! ```
//!
//! **Invariant**: `failure-detector-completeness`: a crashed node is suspected after the timeout.
//! `progress`: a crashed leader is replaced. Safety must never depend on a suspicion: a slow node
//! may be alive.
//!
//! **What your code must do**: Send the heartbeats from a periodic timer, and do not let them wait
//! for the disk: a slow disk would look like a crash. Choose a timeout of several intervals plus a
//! round trip. Use a monotonic clock, not the wall clock. A leader can monitor its followers too
//! (*check quorum*): start a follower's timer when you send it a heartbeat, and stop the timer when
//! the response arrives. Other messages do not count: a follower may send them although it receives
//! no heartbeats.
//!
//! **Source**: Joshi (2023), ch. 7. Check quorum: Ongaro's dissertation (2014), §6.2.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::LocalTime;

/// The receiver's timers, one for each sender.
///
/// ```
/// # use elara_base::primitives::{ids::NodeId, time::LocalTime};
/// # use elara_patterns::heartbeat::HeartbeatMonitor;
/// # use std::time::Duration;
/// # let at = |millis: u64| LocalTime::from_nanos(millis * 1_000_000);
/// let leader = NodeId(1);
/// let mut monitor = HeartbeatMonitor::new(2, Duration::from_millis(300));
/// // The leader sends a heartbeat every 100 ms, and crashes at 250 ms.
/// for heartbeat in [at(100), at(200)] {
///     monitor.restart(leader, heartbeat);
/// }
/// assert!(!monitor.suspects(leader, at(500)));
/// assert!(monitor.suspects(leader, at(501)));
/// ```
#[derive(Clone, Debug)]
pub struct HeartbeatMonitor {
    timeout: Duration,
    /// When each running timer was started.
    timers: Vec<Option<LocalTime>>,
}

impl HeartbeatMonitor {
    /// A monitor for `nodes` nodes, with all timers stopped.
    #[must_use]
    pub fn new(nodes: usize, timeout: Duration) -> Self {
        assert!(!timeout.is_zero(), "a timeout of zero suspects every node");
        Self { timeout, timers: vec![None; nodes] }
    }

    // The pattern:
    /// A heartbeat from `node` arrived: restarts its timer.
    pub fn restart(&mut self, node: NodeId, now: LocalTime) {
        self.timers[node.index()] = Some(now);
    }

    /// A message that `node` must answer was sent: starts its timer, unless it is running.
    pub fn expect(&mut self, node: NodeId, now: LocalTime) {
        self.timers[node.index()].get_or_insert(now);
    }

    /// A response from `node` arrived: stops its timer.
    pub fn stop(&mut self, node: NodeId) {
        self.timers[node.index()] = None;
    }

    /// Stops all timers.
    pub fn stop_all(&mut self) {
        self.timers.fill(None);
    }

    // The pattern:
    /// Whether the timer of `node` has exceeded the timeout.
    #[must_use]
    pub fn suspects(&self, node: NodeId, now: LocalTime) -> bool {
        self.timers[node.index()].is_some_and(|started| now.since(started) > self.timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(1);

    fn monitor() -> HeartbeatMonitor {
        HeartbeatMonitor::new(2, Duration::from_millis(300))
    }

    fn at(millis: u64) -> LocalTime {
        LocalTime::from_nanos(millis * 1_000_000)
    }

    #[test]
    fn each_heartbeat_restarts_the_timer() {
        let mut monitor = monitor();
        for heartbeat in [100, 200] {
            monitor.restart(PEER, at(heartbeat));
        }
        assert!(!monitor.suspects(PEER, at(500))); // exactly 300 ms: not longer than the timeout
        assert!(monitor.suspects(PEER, at(501)));
    }

    #[test]
    fn a_repeated_request_does_not_restart_the_timer() {
        let mut monitor = monitor();
        for request in [0, 100, 200, 300] {
            monitor.expect(PEER, at(request));
        }
        assert!(monitor.suspects(PEER, at(301)));
    }

    #[test]
    fn an_answer_stops_the_timer() {
        let mut monitor = monitor();
        monitor.expect(PEER, at(0));
        monitor.stop(PEER);
        assert!(!monitor.suspects(PEER, at(10_000)));
    }
}
