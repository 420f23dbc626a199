//! Phi-accrual failure detector: suspects a node when its silence is unusually long for that node.
//!
//! **Problem**: A fixed timeout never fits. If it suits a quiet network, healthy nodes are
//! suspected in a network with jitter. If it suits the jitter, crashes are detected late.
//!
//! **Rule**: Measure the intervals between the heartbeats of each node, and compute a suspicion
//! level, *phi*, from the time since the last heartbeat. At phi 1, one in ten suspicions is wrong;
//! at phi 2, one in a hundred; at phi 8, one in a hundred million. Suspect the node when phi
//! exceeds a threshold. This file assumes that the intervals are exponentially distributed, which
//! fits heartbeats that spread by gossip. Then phi depends only on their mean: phi = t / (mean * ln
//! 10). (The paper assumes a normal distribution, which also uses the variance.)
//!
//! **Invariant**: `false-suspicions`: a live node is trusted, even over a link with
//! jitter. `failure-detector-completeness`: phi grows without limit, so a crashed node is
//! eventually suspected.
//!
//! **What your code must do**: Use a monotonic clock. Start with an estimate of the interval.
//!
//! **Source**: Hayashibara et al., *The φ Accrual Failure Detector* (2004); with the exponential
//! distribution: Lakshman and Malik, *Cassandra* (2010), §5.3.1.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;

/// The number of intervals in the mean.
const WINDOW: usize = 100;
/// ln 10 = 2.303, in thousandths, so that all arithmetic is in integers.
const LN_10_THOUSANDTHS: u128 = 2_303;

/// The failure detector for one node.
#[derive(Clone, Debug)]
pub struct PhiAccrual {
    threshold: u64,
    /// The last intervals, oldest first.
    intervals: VecDeque<Duration>,
    /// The sum of `intervals`.
    sum: Duration,
    last_heartbeat: LocalTime,
}

impl PhiAccrual {
    /// A detector that suspects the node above phi = `threshold`. It starts with `estimate` as the
    /// mean interval.
    #[must_use]
    pub fn new(threshold: u64, estimate: Duration, now: LocalTime) -> Self {
        assert!(!estimate.is_zero(), "the estimated interval is positive");
        Self {
            threshold,
            intervals: VecDeque::from([estimate]),
            sum: estimate,
            last_heartbeat: now,
        }
    }

    /// Records a heartbeat.
    ///
    /// The interval is capped at the current timeout. So one outage raises the mean only a little,
    /// but a node that has become permanently slower is trusted again after a while.
    pub fn on_heartbeat(&mut self, now: LocalTime) {
        let interval = now.since(self.last_heartbeat).min(self.timeout());
        self.last_heartbeat = now;

        self.intervals.push_back(interval);
        self.sum += interval;
        if self.intervals.len() > WINDOW {
            self.sum -= self.intervals.pop_front().expect("the window is full");
        }
    }

    /// The silence at which phi reaches the threshold.
    fn timeout(&self) -> Duration {
        let nanos = u128::from(self.threshold) * self.mean_nanos() * LN_10_THOUSANDTHS / 1_000;
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// The mean interval, plus 1 ns: it is never 0, even if all heartbeats arrive at once.
    fn mean_nanos(&self) -> u128 {
        self.sum.as_nanos() / self.intervals.len() as u128 + 1
    }

    // The pattern:
    /// The suspicion level, in thousandths of phi.
    #[must_use]
    pub fn phi(&self, now: LocalTime) -> u64 {
        let silence = now.since(self.last_heartbeat).as_nanos();

        // phi = silence / (mean * ln 10). Both phi and ln 10 are scaled by 1,000.
        (silence * 1_000_000 / (self.mean_nanos() * LN_10_THOUSANDTHS)) as u64
    }

    /// Whether phi exceeds the threshold.
    #[must_use]
    pub fn suspects(&self, now: LocalTime) -> bool {
        self.phi(now) > self.threshold * 1_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> LocalTime {
        LocalTime::from_nanos(millis * 1_000_000)
    }

    /// A detector after `times` heartbeats with these intervals, in turn, and the current time.
    fn after(intervals: &[u64], times: usize) -> (PhiAccrual, u64) {
        let mut detector = PhiAccrual::new(8, Duration::from_millis(100), at(0));
        let mut now = 0;
        for interval in intervals.iter().cycle().take(times) {
            now += interval;
            detector.on_heartbeat(at(now));
        }
        (detector, now)
    }

    #[test]
    fn one_interval_in_ten_exceeds_phi_1() {
        let (detector, now) = after(&[100], 50);
        // One interval in ten is longer than ln 10 times the mean of 100 ms, one in a hundred
        // longer than twice that.
        assert_eq!(detector.phi(at(now)), 0);
        assert_eq!(detector.phi(at(now + 231)) / 1_000, 1);
        assert_eq!(detector.phi(at(now + 461)) / 1_000, 2);
    }

    #[test]
    fn the_timeout_adapts_to_the_intervals() {
        let (frequent, now) = after(&[100], 50);
        assert!(frequent.suspects(at(now + 2_000)), "8 * 2.3 * 100 ms are 1.84 s");

        let (infrequent, now) = after(&[20, 50, 900], 60);
        assert!(!infrequent.suspects(at(now + 2_000)));
        assert!(infrequent.suspects(at(now + 10_000)), "a crash is still detected");
    }

    #[test]
    fn one_outage_does_not_raise_the_timeout() {
        let (mut detector, now) = after(&[100], 50);
        detector.on_heartbeat(at(now + 60_000));
        assert!(detector.suspects(at(now + 62_500)));
    }

    #[test]
    fn a_node_that_stays_slow_is_trusted_again() {
        let (mut detector, mut now) = after(&[100], 100);
        assert!(detector.suspects(at(now + 2_000)));

        for _ in 0..20 {
            now += 2_000;
            detector.on_heartbeat(at(now));
        }
        assert!(!detector.suspects(at(now + 2_000)));
    }

    #[test]
    fn a_node_without_heartbeats_is_suspected() {
        let detector = PhiAccrual::new(8, Duration::from_millis(100), at(0));
        assert!(!detector.suspects(at(1_500)) && detector.suspects(at(2_000)));
    }

    #[test]
    fn simultaneous_heartbeats_do_not_divide_by_zero() {
        let (detector, now) = after(&[0], 200);
        assert!(!detector.suspects(at(now)) && detector.suspects(at(now + 1)));
    }
}
