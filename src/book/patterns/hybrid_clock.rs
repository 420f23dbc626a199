//! Hybrid Clock: timestamps that respect causality, and stay close to the time of day.
//!
//! **Problem**: The wall clocks of two servers disagree, so a later write may get the earlier
//! timestamp. A counter that travels with the messages orders causes and effects, but does not show
//! the time of day: no client can read the state at ten o'clock.
//!
//! **Rule**: A timestamp is a time in milliseconds, followed by a counter. A new one is the time of
//! the wall clock, or one more than the greatest timestamp that the clock has issued or seen,
//! whichever is later. The clock reserves timestamps: it saves a limit on the disk, issues
//! timestamps up to this limit, and after a restart only later ones.
//!
//! **Invariant**: `clock-condition`: a cause has a smaller timestamp than its effect.
//! `clock-bounds`: a timestamp is close to true time, and a clock never goes back, not even after a
//! restart.
//!
//! **What your code must do**: Let the clock observe the timestamp of each message that you act on.
//! Refuse one that is further ahead than clocks can differ: one clock that is far ahead would
//! advance all others, and they never go back. Make each reservation durable before you issue a
//! timestamp from it, and start the clock from it after a restart.
//!
//! **Source**: Joshi (2023), ch. 23; Kulkarni, Demirbas et al., *Logical Physical Clocks* (2014).

use std::fmt;
use std::time::Duration;

use elara_base::primitives::time::{WallTime, nanos};

/// The size of the counter, in the lower bits of a timestamp. If it overflows, it carries into the
/// time, so timestamps still grow.
const COUNTER_BITS: u32 = 16;
const NANOS_PER_MILLI: u64 = 1_000_000;
/// How far ahead a clock reserves timestamps: each reservation costs a sync.
const RESERVED_AHEAD: Duration = Duration::from_millis(100);

/// A timestamp. It is one number, so it is compared and stored like one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HybridTime(pub u64);

impl HybridTime {
    /// The greatest timestamp.
    pub const MAX: Self = Self(u64::MAX);

    /// The first timestamp that is not before this time.
    #[must_use]
    pub fn at(time: WallTime) -> Self {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(0);
        Self(nanos.div_ceil(NANOS_PER_MILLI) << COUNTER_BITS)
    }

    /// The timestamp after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The timestamp earlier by `span`, in whole milliseconds.
    #[must_use]
    pub fn minus(self, span: Duration) -> Self {
        Self(self.0.saturating_sub((nanos(span) / NANOS_PER_MILLI) << COUNTER_BITS))
    }

    /// The timestamp later by `span`, in whole milliseconds.
    #[must_use]
    pub fn plus(self, span: Duration) -> Self {
        Self(self.0.saturating_add((nanos(span) / NANOS_PER_MILLI) << COUNTER_BITS))
    }

    /// The physical part.
    #[must_use]
    pub const fn time(self) -> WallTime {
        WallTime::from_nanos(((self.0 >> COUNTER_BITS) * NANOS_PER_MILLI) as i64)
    }

    /// The logical part.
    #[must_use]
    pub const fn counter(self) -> u64 {
        self.0 & ((1 << COUNTER_BITS) - 1)
    }
}

/// The time to the millisecond, and the counter if it is not 0.
impl fmt::Display for HybridTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total_millis = self.0 >> COUNTER_BITS;
        let seconds = total_millis / 1_000;
        let millis = total_millis % 1_000;

        match self.counter() {
            0 => write!(f, "{seconds}.{millis:03} s"),
            counter => write!(f, "({seconds}.{millis:03} s, {counter})"),
        }
    }
}

impl fmt::Debug for HybridTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A clock that issues timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HybridClock {
    /// The greatest timestamp that it has issued or seen.
    last: HybridTime,
    /// The limit for new timestamps, which is saved on disk.
    reserved: HybridTime,
}

impl HybridClock {
    /// A clock after a restart. All timestamps that it issued before were at most `reserved`.
    #[must_use]
    pub const fn restore(reserved: HybridTime) -> Self {
        Self { last: reserved, reserved }
    }

    /// A clock that needs no reservations, because all its timestamps are in a log. After a
    /// restart, [`observe`](Self::observe) them again.
    #[must_use]
    pub const fn without_reservations() -> Self {
        Self { last: HybridTime(0), reserved: HybridTime::MAX }
    }

    /// The new limit, if the next timestamp would exceed the reserved one. Save it, then pass it to
    /// [`reserve`](Self::reserve).
    #[must_use]
    pub fn reservation(&self, wall_time: WallTime) -> Option<HybridTime> {
        let next = HybridTime::at(wall_time).max(self.last.next());
        if next > self.reserved { Some(next.plus(RESERVED_AHEAD)) } else { None }
    }

    /// Records that the reservation is durable.
    pub fn reserve(&mut self, until: HybridTime) {
        self.reserved = self.reserved.max(until);
    }

    // The pattern:
    /// A new timestamp, greater than all that this clock has issued or seen.
    pub fn now(&mut self, wall_time: WallTime) -> HybridTime {
        self.last = HybridTime::at(wall_time).max(self.last.next());
        assert!(self.last <= self.reserved, "a timestamp is reserved before it is issued");
        self.last
    }

    // The pattern:
    /// Observes a timestamp of another clock. All later timestamps of this clock are greater.
    pub fn observe(&mut self, seen: HybridTime) {
        self.last = self.last.max(seen);
    }

    /// The greatest timestamp that it has issued or seen.
    #[must_use]
    pub const fn last(&self) -> HybridTime {
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(count: i64) -> WallTime {
        WallTime::from_nanos(count * 1_000_000)
    }

    #[test]
    fn an_effect_is_later_than_its_cause_although_the_wall_clock_is_slow() {
        let mut fast = HybridClock::without_reservations();
        let mut slow = HybridClock::without_reservations();

        let cause = fast.now(millis(50));
        slow.observe(cause);
        let effect = slow.now(millis(20));
        assert!(effect > cause);
        assert_eq!((effect.time(), effect.counter()), (millis(50), 1));

        // The counter restarts as soon as the wall clock is ahead again.
        assert_eq!(slow.now(millis(51)), HybridTime::at(millis(51)));
    }

    #[test]
    fn a_timestamp_is_never_before_the_time_that_the_clock_shows() {
        let wall_time = WallTime::from_nanos(1_000_001);
        assert_eq!(HybridTime::at(wall_time).time(), millis(2));
        assert_eq!(HybridTime::at(millis(-5)), HybridTime(0));

        let early = HybridTime::at(millis(7));
        let late = HybridTime::at(millis(9));
        assert_eq!(early.plus(Duration::from_millis(2)), late);
        assert_eq!(late.minus(Duration::from_millis(2)), early);
    }

    #[test]
    fn a_restarted_clock_continues_after_its_reservation() {
        let mut clock = HybridClock::restore(HybridTime(0));
        let until = clock.reservation(millis(10)).expect("nothing is reserved yet");
        clock.reserve(until);
        let last = clock.now(millis(10));
        assert_eq!(clock.reservation(millis(60)), None);

        // The wall clock was set back while the server was down.
        let mut restarted = HybridClock::restore(until);
        restarted.reserve(restarted.reservation(millis(3)).expect("it is used up"));
        assert!(restarted.now(millis(3)) > last);
    }
}
