//! A timer behind a descriptor. See `timerfd_create(2)`.
//!
//! As in Linux, only the first expiration after a read wakes anybody, and the later ones are
//! counted at the next read. So a timer that nobody reads does not keep the node busy.
//! `clock.steps.wake_ups()` counts
//! them.

use std::cell::Cell;
use std::time::Duration;

use elara_base::primitives::time::nanos;
use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::clock::{Clock, ClockKind};
use crate::descriptors::{Events, File, Queues, Transfer};
use crate::errno::{EAGAIN, ECANCELED, EINVAL, Result, ensure};
use crate::memory::{Integer, Pointer, Structure};
use crate::timers::Alarm;

/// The size of `struct itimerspec`, and the offsets of its fields.
const SIZE: usize = 32;
const INTERVAL: usize = 0;
const VALUE: usize = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Schedule {
    /// The clock on which it counts. As in Linux, that is the monotonic one if the timer was set to
    /// a duration.
    clock: ClockKind,
    /// The clock's reading at the first expiration that was not read. `None` if the timer is
    /// disarmed.
    first: Option<Duration>,
    /// Zero if it expires only once.
    interval: Duration,
}

impl Schedule {
    /// The number of expirations until now, and the schedule without them.
    fn expire(self, now: Duration) -> (u64, Self) {
        let Some(first) = self.first.filter(|first| *first <= now) else { return (0, self) };
        if self.interval.is_zero() {
            return (1, Self { first: None, ..self });
        }

        let late = nanos(now.saturating_sub(first));
        let interval = nanos(self.interval);
        let next = now + Duration::from_nanos(interval - late % interval);
        (1 + late / interval, Self { first: Some(next), ..self })
    }

    /// The `struct itimerspec` that `timerfd_gettime` returns.
    fn encode(self, clock: &Clock) -> Structure {
        let now = clock.read(self.clock);
        let (_, rest) = self.expire(now);
        let remaining = rest.first.unwrap_or(now).saturating_sub(now);

        let mut setting = Structure::zeroed(SIZE);
        setting.set_timespec(INTERVAL, self.interval).set_timespec(VALUE, remaining);
        setting
    }
}

#[derive(Debug)]
struct Timer {
    clock: ClockKind,
    schedule: Cell<Schedule>,
    /// With `TFD_TIMER_CANCEL_ON_SET`: the number of clock steps that the program knows
    /// of.
    clock_steps_seen: Cell<Option<u64>>,
    queues: Queues,
}

impl Timer {
    /// Replaces the schedule. Wakes the readers at once if it has expired, or else sets an alarm
    /// that wakes them at its first expiration.
    fn set(&self, call: &mut Call<'_>, schedule: Schedule) {
        self.schedule.set(schedule);

        let Schedule { clock, first, .. } = schedule;
        let has_expired = first.is_some_and(|first| first <= call.kernel.clock.read(clock));
        let at = if has_expired { None } else { first };
        let alarm = Alarm { clock, at, clock_steps_seen: self.clock_steps_seen.get() };
        call.kernel.alarms.set(&self.queues.readable, alarm);
        if has_expired {
            self.queues.readable.wake();
        }
    }

    /// The number of expirations until now, and the schedule without them.
    fn expire(&self, clock: &Clock) -> (u64, Schedule) {
        let schedule = self.schedule.get();
        schedule.expire(clock.read(schedule.clock))
    }

    /// Whether the timer has `TFD_TIMER_CANCEL_ON_SET`, and the wall clock has jumped since the
    /// program last learned of a jump.
    fn is_canceled(&self, clock: &Clock) -> bool {
        self.clock_steps_seen.get().is_some_and(|seen| seen != clock.steps.wake_ups())
    }
}

pub(crate) fn timerfd_create(call: &mut Call<'_>, clock: i32, flags: i32) -> Result<Fd> {
    ensure(
        matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME),
        EINVAL,
    )?;
    ensure(flags & !(libc::TFD_CLOEXEC | libc::TFD_NONBLOCK) == 0, EINVAL)?;

    let timer = Timer {
        clock: ClockKind::of(clock)?,
        schedule: Cell::default(),
        clock_steps_seen: Cell::default(),
        queues: Queues::default(),
    };
    call.install(timer, libc::O_RDWR | flags)
}

pub(crate) fn timerfd_settime(
    call: &mut Call<'_>,
    fd: Fd,
    flags: i32,
    new: Pointer,
    old: Pointer,
) -> Result {
    let new = call.memory.structure(new, SIZE)?;
    ensure(flags & !(libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET) == 0, EINVAL)?;
    let interval = new.timespec(INTERVAL)?;
    let value = new.timespec(VALUE)?;
    let description = call.description(fd)?;
    let timer = description.downcast::<Timer>().ok_or(EINVAL)?;

    let clocks = &call.kernel.clock;
    let previous = timer.schedule.get().encode(clocks);
    // A relative time counts on the monotonic clock. An absolute time may be in the past.
    let (clock, first) = match flags & libc::TFD_TIMER_ABSTIME {
        0 => (ClockKind::Monotonic, clocks.read(ClockKind::Monotonic).saturating_add(value)),
        _ => (timer.clock, value),
    };

    let can_be_canceled = clock == ClockKind::Wall && flags & libc::TFD_TIMER_CANCEL_ON_SET != 0;
    let was_canceled = can_be_canceled && !value.is_zero() && timer.is_canceled(clocks);
    timer.clock_steps_seen.set(can_be_canceled.then(|| clocks.steps.wake_ups()));
    timer.set(call, Schedule { clock, first: (!value.is_zero()).then_some(first), interval });

    // As in Linux, the timer is set even if the call reports an earlier jump of the clock.
    ensure(!was_canceled, ECANCELED)?;
    old.optional().map_or(Ok(()), |old| call.memory.write(old, &previous.0))
}

pub(crate) fn timerfd_gettime(call: &mut Call<'_>, fd: Fd, setting: Pointer) -> Result {
    let description = call.description(fd)?;
    let timer = description.downcast::<Timer>().ok_or(EINVAL)?;
    call.memory.write(setting, &timer.schedule.get().encode(&call.kernel.clock).0)
}

impl File for Timer {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:[timerfd]".to_vec()
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        ensure(transfer.buffers.len() >= u64::SIZE, EINVAL)?;

        let (count, rest) = self.expire(&call.kernel.clock);
        if self.is_canceled(&call.kernel.clock) {
            self.clock_steps_seen.set(Some(call.kernel.clock.steps.wake_ups()));
            self.set(call, rest);
            return Err(ECANCELED);
        }
        if count == 0 {
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.queues.readable], None, OnSignal::Restart));
        }

        self.set(call, rest);
        transfer.buffers.scatter(0, &count.to_le_bytes()).map(|()| u64::SIZE)
    }

    /// As in Linux, `lseek` succeeds and does nothing.
    fn seek(&self, _: &mut Call<'_>, _: i64, _: i32) -> Result<u64> {
        Ok(0)
    }

    fn events(&self, call: &Call<'_>) -> Events {
        let clock = &call.kernel.clock;
        let (count, _) = self.expire(clock);
        if count > 0 || self.is_canceled(clock) { libc::POLLIN } else { 0 }
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.queues.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_read_counts_every_expiration_and_keeps_the_phase() {
        let at = Duration::from_millis;
        let schedule = Schedule { first: Some(at(10)), interval: at(4), ..Schedule::default() };

        assert_eq!(schedule.expire(at(9)), (0, schedule));
        assert_eq!(schedule.expire(at(10)), (1, Schedule { first: Some(at(14)), ..schedule }));
        assert_eq!(schedule.expire(at(21)), (3, Schedule { first: Some(at(22)), ..schedule }));
    }
}
