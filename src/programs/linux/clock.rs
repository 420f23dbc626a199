//! The clocks of a node, as its programs see them.
//!
//! A program takes no time to compute. But each read of a clock and each system call takes a
//! little, or a program that waits for a deadline in a loop would never end. So these clocks run
//! ahead of the node's during a turn. The turn ends when
//! they are too far ahead.
//!
//! The clocks differ a little between the nodes, like real ones. Some languages derive their first
//! random number from a clock, and nodes with the same random numbers may never elect a leader.

use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::{EPOCH, LocalTime, nanos};
use nix::libc;

use crate::errno::{EINVAL, Result};
use crate::wait_queue::WaitQueue;

/// The range of the monotonic clock at the start of a program. It excludes 0, which some programs
/// take for "never".
const UPTIME_MIN: Duration = Duration::from_secs(1);
const UPTIME_MAX: Duration = Duration::from_secs(3_600);

/// The maximum error of the wall clock at the start of a program, in addition to the one that the
/// scenario sets.
const ERROR_MAX: Duration = Duration::from_millis(1);

/// A clock that timers and sleeps can use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClockKind {
    Wall,
    #[default]
    Monotonic,
}

impl ClockKind {
    /// The clock with this id, such as `CLOCK_REALTIME`. `EINVAL` for others, such as those of
    /// processor time.
    pub const fn of(id: i32) -> Result<Self> {
        match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => Ok(Self::Wall),
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME => Ok(Self::Monotonic),
            _ => Err(EINVAL),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Clock {
    now: LocalTime,
    /// The monotonic clock that programs read, minus `now`.
    uptime_offset: Duration,
    /// The wall clock in nanoseconds since 1970, minus `now`.
    wall_offset: i64,
    /// The wall clock at time 0 with its error, in nanoseconds since 1970.
    epoch: i64,
    /// It is woken at each jump of the wall clock.
    pub steps: WaitQueue,
}

impl Clock {
    /// The clocks of a program that starts now. `date` is the wall clock at time 0, counted from
    /// 1970; `None` for the default.
    pub fn new(machine: &Machine<'_>, date: Option<Duration>, random: &mut Stream) -> Self {
        let uptime_offset = random.duration(UPTIME_MIN, UPTIME_MAX);
        let error = random.duration(Duration::ZERO, ERROR_MAX);
        let epoch = date.map_or(EPOCH, |date| nanos(date) as i64) + nanos(error) as i64;

        let mut clock = Self {
            now: LocalTime::ZERO,
            uptime_offset,
            wall_offset: 0,
            epoch,
            steps: WaitQueue::default(),
        };
        clock.update(machine);
        clock
    }

    /// The time on the scale of the node's monotonic clock. All deadlines use it.
    pub const fn now(&self) -> LocalTime {
        self.now
    }

    /// The reading of a clock, as a program sees it.
    pub fn read(&self, kind: ClockKind) -> Duration {
        match kind {
            ClockKind::Monotonic => self.now.since(LocalTime::ZERO) + self.uptime_offset,
            ClockKind::Wall => {
                Duration::from_nanos(self.now.as_nanos().saturating_add_signed(self.wall_offset))
            }
        }
    }

    /// The deadline at which a clock will show `reading`, unless it is set before.
    pub fn deadline_at(&self, kind: ClockKind, reading: Duration) -> LocalTime {
        self.now + reading.saturating_sub(self.read(kind))
    }

    /// Catches up with the node's clocks, and takes over a jump of its wall clock. The monotonic
    /// clock never goes back.
    pub fn update(&mut self, machine: &Machine<'_>) {
        let now = machine.now();
        self.now = self.now.max(now);

        let offset = self.epoch + machine.wall_clock().time.as_nanos() - now.as_nanos() as i64;
        if offset != self.wall_offset {
            self.wall_offset = offset;
            self.steps.wake();
        }
    }

    pub fn advance(&mut self, duration: Duration) {
        self.now = self.now + duration;
    }
}
