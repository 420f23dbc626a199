//! The time limit of `--for`, which the scenarios of a sweep share.
//!
//! The search gets all of that time, because most sweeps find nothing. Shrinking gets the time that
//! a search has not used, and a little overtime.

use std::time::Duration;

/// The overtime for shrinking is the time limit divided by this, and at least [`OVERTIME_MIN`].
const OVERTIME_DIVISOR: u32 = 10;
const OVERTIME_MIN: Duration = Duration::from_secs(2);

/// The real time for one or more scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeLimit {
    /// The time for the search.
    pub search: Duration,
    overtime: Duration,
}

impl TimeLimit {
    /// The limit for `--for` with this value.
    pub fn new(search: Duration) -> Self {
        Self { search, overtime: (search / OVERTIME_DIVISOR).max(OVERTIME_MIN) }
    }

    /// The time for the search and the shrinking together.
    pub const fn total(self) -> Duration {
        self.search.saturating_add(self.overtime)
    }

    /// The share of the first of `count` scenarios.
    pub fn share(self, count: usize) -> Self {
        Self { search: self.search / count as u32, overtime: self.overtime / count as u32 }
    }

    /// Subtracts the time that a scenario with this share has `used`. No scenario can take the time
    /// that another one needs for its search.
    pub fn spend(&mut self, share: Self, used: Duration) {
        self.search -= used.min(share.search);
        self.overtime = self.overtime.saturating_sub(used.saturating_sub(share.search));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn shrinking_may_take_a_tenth_longer_and_at_least_two_seconds() {
        assert_eq!(TimeLimit::new(seconds(600)).total(), seconds(660));
        assert_eq!(TimeLimit::new(seconds(3)).total(), seconds(5));
    }

    #[test]
    fn a_scenario_leaves_its_unused_time_to_the_others_and_cannot_take_theirs() {
        let mut left = TimeLimit::new(seconds(300));

        // The first of three ends after 40 of its 100 s, so the two others get 130 s each.
        left.spend(left.share(3), seconds(40));
        let second = left.share(2);
        assert_eq!((second.search, second.total()), (seconds(130), seconds(145)));

        left.spend(second, seconds(1_000));
        assert_eq!((left.search, left.total()), (seconds(130), seconds(130)));
    }
}
