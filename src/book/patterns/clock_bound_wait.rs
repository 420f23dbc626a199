//! Clock-Bound Wait: a result stays hidden until its timestamp is in the past on every clock.
//!
//! **Problem**: A transaction ends, and its client tells a colleague, who starts the next one at a
//! server whose clock is slow. The servers have exchanged no message, so the second transaction
//! gets an earlier timestamp, and does not see the first.
//!
//! **Rule**: Each clock states how far it may be off, so a reading is an interval that contains
//! true time. Take the *upper* end of the interval as the timestamp of a transaction. Then wait
//! until the *lower* end of a new reading has passed it: from then on every server takes a greater
//! timestamp, whatever its clock shows.
//!
//! **Invariant**: `external-consistency`, `strict-serializable`: a transaction that begins after
//! another one has ended sees it.
//!
//! **What your code must do**: Wait before you release the locks *and* before you answer: others
//! must not see the result earlier either. Every server that makes a result visible must wait, also
//! one that finishes the work of a failed server. The bound must be true: a clock that is further
//! off than it states breaks the guarantee, and this code cannot detect that.
//!
//! **Source**: Joshi (2023), ch. 24; Corbett et al., *Spanner* (2012), section 4.1.2 (commit wait).

use std::time::Duration;

use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::WallTime;

/// Results that are not visible yet, by timestamp.
#[derive(Clone, Debug)]
pub struct ClockBoundWait<T> {
    waiting: SortedMap<(WallTime, u64), T>,
    /// Breaks ties, so that results with the same time leave in the order of arrival.
    arrivals: u64,
}

impl<T> Default for ClockBoundWait<T> {
    fn default() -> Self {
        Self { waiting: SortedMap::new(), arrivals: 0 }
    }
}

impl<T> ClockBoundWait<T> {
    /// Hides a result until this time has passed.
    pub fn add(&mut self, time: WallTime, result: T) {
        self.arrivals += 1;
        self.waiting.insert((time, self.arrivals), result);
    }

    // The pattern:
    /// Removes the next result whose time is before `earliest`, the lower end of a new reading.
    /// Call it until it returns `None`.
    pub fn pop_passed(&mut self, earliest: WallTime) -> Option<T> {
        let (_, result) = self.waiting.pop_first_if(|&(time, _)| time < earliest)?;
        Some(result)
    }

    /// How long the next result has to wait; `None` if there is none.
    #[must_use]
    pub fn remaining(&self, earliest: WallTime) -> Option<Duration> {
        let (&(time, _), _) = self.waiting.first_key_value()?;
        let nanos_ahead = u64::try_from(time.as_nanos() - earliest.as_nanos()).unwrap_or(0);

        // `earliest` must pass the time, not only reach it.
        Some(Duration::from_nanos(nanos_ahead + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: i64) -> WallTime {
        WallTime::from_nanos(nanos)
    }

    #[test]
    fn a_result_is_hidden_until_the_earliest_possible_time_is_later() {
        let mut wait = ClockBoundWait::default();
        // The clock shows 100 and may be off by 20, so the timestamp is 120.
        wait.add(at(120), "done");

        assert_eq!(wait.pop_passed(at(120)), None);
        assert_eq!(wait.remaining(at(80)), Some(Duration::from_nanos(41)));
        assert_eq!(wait.pop_passed(at(121)), Some("done"));
        assert_eq!(wait.remaining(at(121)), None);
    }

    #[test]
    fn transactions_after_the_wait_get_a_greater_timestamp() {
        let true_time = 141;
        let error_bound = 20;
        let mut wait = ClockBoundWait::default();
        wait.add(at(100), ());

        // Even the slowest clock, which shows 121, now knows that 100 has passed.
        let slowest_clock = true_time - 20;
        let earliest = slowest_clock - error_bound;
        assert_eq!(wait.pop_passed(at(earliest)), Some(()));

        // The upper end of its interval, which is the next timestamp, is never before true time.
        let latest = slowest_clock + error_bound;
        assert!(latest > 100);
    }

    #[test]
    fn results_leave_in_the_order_of_their_times() {
        let mut wait = ClockBoundWait::default();
        for (time, name) in [(5, "c"), (3, "a"), (3, "b"), (9, "d")] {
            wait.add(at(time), name);
        }

        let passed: Vec<_> = std::iter::from_fn(|| wait.pop_passed(at(6))).collect();
        assert_eq!(passed, ["a", "b", "c"]);
    }
}
