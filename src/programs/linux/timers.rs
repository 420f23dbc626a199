//! Timers in virtual time: those that wake a queue, and those that send a process a signal.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;

use crate::clock::{Clock, ClockKind};
use crate::kernel::Kernel;
use crate::processes::Pid;
use crate::signals::SignalInformation;
use crate::wait_queue::WaitQueue;

/// The moment at which a queue is woken.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alarm {
    pub clock: ClockKind,
    /// The reading of the clock, if there is one to wait for.
    pub at: Option<Duration>,
    /// If a clock step wakes the queue too: the number of clock steps so far.
    pub clock_steps_seen: Option<u64>,
}

/// Queues that are woken at a time.
#[derive(Debug, Default)]
pub(crate) struct Alarms(Vec<(Alarm, WaitQueue)>);

impl Alarms {
    /// Replaces the alarm of a queue.
    pub fn set(&mut self, queue: &WaitQueue, alarm: Alarm) {
        self.0.retain(|(_, other)| !other.is(queue));
        self.0.push((alarm, queue.clone()));
    }

    /// Wakes the queues whose alarms are due, and drops the alarms that have nothing left to do.
    pub fn wake_due(&mut self, clock: &Clock) {
        self.0.retain_mut(|(alarm, queue)| {
            // Each of the two conditions fires once: `take_if` clears it.
            let is_due = alarm.at.take_if(|at| *at <= clock.read(alarm.clock)).is_some();
            let was_clock_set =
                alarm.clock_steps_seen.take_if(|seen| *seen != clock.steps.wake_ups()).is_some();
            if is_due || was_clock_set {
                queue.wake();
            }

            let is_armed = alarm.at.is_some() || alarm.clock_steps_seen.is_some();
            is_armed && !queue.is_abandoned()
        });
    }

    /// The time of the earliest alarm.
    pub fn next(&self, clock: &Clock) -> Option<LocalTime> {
        self.0.iter().filter_map(|(alarm, _)| Some(clock.deadline_at(alarm.clock, alarm.at?))).min()
    }
}

/// Names a timer of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerId {
    /// One of `setitimer`, such as `ITIMER_REAL`.
    Interval(i32),
    /// One of `timer_create`.
    Posix(i32),
}

/// A timer that sends a signal.
#[derive(Debug)]
pub(crate) struct SignalTimer {
    /// `None` for the processor time of its process.
    pub clock: Option<ClockKind>,
    /// Whether it was set to a reading of its clock, and not to a duration.
    pub is_absolute: bool,
    /// The next expiry, on the scale of [`Kernel::timer_time`].
    pub at: Option<Duration>,
    pub interval: Duration,
    /// `None` if it only counts.
    pub signal: Option<SignalInformation>,
    /// The thread that gets the signal, if it is not for the process.
    pub thread: Option<Pid>,
    /// The number of expiries that the last signal stands for, besides its own.
    pub overrun: i32,
}

pub(crate) type ProcessTimers = BTreeMap<TimerId, SignalTimer>;

impl SignalTimer {
    /// The clock on which it counts. As in Linux, a clock step does not affect a timer
    /// that was set to a duration.
    fn counts_on(&self) -> Option<ClockKind> {
        self.clock.map(|clock| if self.is_absolute { clock } else { ClockKind::Monotonic })
    }
}

impl Kernel {
    /// The present time for a timer of this process.
    pub(crate) fn timer_time(&self, pid: Pid, timer: &SignalTimer) -> Duration {
        timer.counts_on().map_or(self.process(pid).processor_time, |kind| self.clock.read(kind))
    }

    /// The earliest expiry that sends a signal. Timers of processor time do not count.
    pub(crate) fn next_timer(&self) -> Option<LocalTime> {
        self.processes
            .values()
            .flat_map(|process| process.timers.values())
            .filter(|timer| timer.signal.is_some())
            .filter_map(|timer| Some(self.clock.deadline_at(timer.counts_on()?, timer.at?)))
            .min()
    }

    pub(crate) fn expire_timers(&mut self) {
        let mut due = Vec::new();
        for process in self.processes.values() {
            for (&id, timer) in &process.timers {
                if timer.at.is_some_and(|at| at <= self.timer_time(process.id, timer)) {
                    due.push((process.id, id));
                }
            }
        }

        for (pid, id) in due {
            self.expire(pid, id);
        }
    }

    /// Re-arms or disarms a timer that is due, and sends its signal.
    fn expire(&mut self, pid: Pid, id: TimerId) {
        let now = self.timer_time(pid, &self.process(pid).timers[&id]);
        let timer = self.process_mut(pid).timers.get_mut(&id).expect("it is due");
        let at = timer.at.expect("it is due");

        // A one-shot timer has an interval of 0, so `missed` is `None` and the timer is disarmed.
        let interval = timer.interval.as_nanos();
        let missed = now.saturating_sub(at).as_nanos().checked_div(interval);
        timer.at = missed.map(|missed| at + Duration::from_nanos(((missed + 1) * interval) as u64));
        assert!(timer.at.is_none_or(|at| at > now), "a timer expires once at a time");
        timer.overrun = missed.unwrap_or(0).min(i32::MAX as u128) as i32;

        let Some(mut information) = timer.signal.clone() else { return };
        // Only the signal of a `timer_create` timer has a field for the overrun.
        if information.timer().is_some() {
            information.set_overrun(timer.overrun);
        }

        let thread = timer.thread;
        match thread {
            None => self.signal_process(pid, information),
            Some(tid) if self.threads.contains_key(&tid) => self.signal_thread(tid, information),
            Some(_) => {}
        }
    }
}
