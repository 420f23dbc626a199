//! Timers that a program reads and polls as descriptors (`timerfd`).
//!
//! The descriptor is a real timer, but the program never arms it. When its virtual deadline has passed, elara arms it for a time
//! in the past, so that it expires at once.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::rc::Rc;

use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use rustix::time::{
    ClockId, Itimerspec, TimerfdTimerFlags, Timespec, clock_gettime, timerfd_settime,
};

use crate::arch::{Syscall, sys};
use crate::calls::Next;
use crate::clock::timespec;
use crate::guest::{Guest, ThreadId};
use crate::memory::Memory;
use crate::process::Process;

pub(crate) const TIMER_CALLS: [i64; 3] =
    [sys::SYS_timerfd_create, sys::SYS_timerfd_settime, sys::SYS_timerfd_gettime];

/// The interval of a real timer, in seconds. A timer that began three days ago reports four expirations.
const DAY: i64 = 86_400;

#[derive(Debug)]
pub(crate) struct DescriptorTimer {
    process: Rc<Process>,
    descriptor: i32,
    /// The id of the clock that the program has asked for.
    clock: u64,
    /// Its next expiration, compared with [`Clock::now`](crate::clock::Clock::now); `None` if it is disarmed.
    deadline: Option<u64>,
    /// In nanoseconds; 0 if it expires once.
    interval: u64,
}

impl DescriptorTimer {
    /// elara's duplicate of the descriptor; `None` if the program has closed it.
    fn copy(&self) -> Option<OwnedFd> {
        let is_open =
            self.process.name_of(self.descriptor as u64) == Path::new("anon_inode:[timerfd]");
        self.process.descriptor(self.descriptor).filter(|_| is_open)
    }

    /// The time at which it may unblock a thread. As in Linux, it does not do so again before the program has read it.
    pub fn wakes_at(&self) -> Option<u64> {
        self.deadline
            .filter(|_| self.copy().is_some_and(|copy| !is_readable(&copy, PollTimeout::ZERO)))
    }

    /// Adds the expirations up to `now` to the descriptor.
    pub fn expire(&mut self, now: u64) {
        let Some(deadline) = self.deadline.take_if(|deadline| *deadline <= now) else { return };
        let Some(copy) = self.copy() else { return };
        let count = 1 + (now - deadline).checked_div(self.interval).unwrap_or(0);
        self.deadline = (self.interval > 0).then(|| deadline.saturating_add(count * self.interval));
        let mut unread = [0; 8];
        if is_readable(&copy, PollTimeout::ZERO) {
            let _ = rustix::io::read(&copy, &mut unread);
        }
        // The real clock began about 20,000 days ago.
        let count = (count + u64::from_le_bytes(unread)).min(10_000) as i64;
        if arm(&copy, clock_gettime(ClockId::Realtime).tv_sec - (count - 1) * DAY - 1) {
            // A signal may interrupt the wait.
            while !is_readable(&copy, PollTimeout::NONE) {}
        }
    }
}

fn is_readable(copy: &OwnedFd, timeout: PollTimeout) -> bool {
    poll(&mut [PollFd::new(copy.as_fd(), PollFlags::POLLIN)], timeout).is_ok_and(|ready| ready > 0)
}

/// Arms a real timer for a second of the real clock; 0 disarms it. Returns whether it succeeded.
fn arm(copy: &OwnedFd, second: i64) -> bool {
    let [it_value, it_interval] = [second, DAY].map(|tv_sec| Timespec { tv_sec, tv_nsec: 0 });
    timerfd_settime(copy, TimerfdTimerFlags::ABSTIME, &Itimerspec { it_interval, it_value }).is_ok()
}

impl Guest {
    /// Emulates a call that creates, sets or reads a timer.
    pub fn timer_call(&mut self, thread_id: ThreadId, call: &Syscall) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [first, second, new_at, old_at, ..] = call.args;
        let has = |timer: &DescriptorTimer, descriptor: i32| {
            timer.process.id == process.id && timer.descriptor == descriptor
        };
        if call.number == sys::SYS_timerfd_create {
            let real = [libc::CLOCK_REALTIME as u64, second, 0, 0, 0, 0];
            let descriptor @ 0.. = self.execute_as(thread_id, call, real)? as i32 else {
                return Ok(Next::Continue);
            };
            self.timers.retain(|timer| !has(timer, descriptor) && timer.copy().is_some());
            self.timers.push(DescriptorTimer {
                process,
                descriptor,
                clock: first,
                deadline: None,
                interval: 0,
            });
            return Ok(Next::Continue);
        }
        let found = self.timers.iter_mut().find(|timer| has(timer, first as i32));
        let Some((copy, timer)) = found.and_then(|timer| Some((timer.copy()?, timer))) else {
            let advice = "`timerfd_settime` on a duplicate: use the descriptor that `timerfd_create` returned";
            return self.refuse(thread_id, call, libc::EINVAL, advice);
        };
        let now = self.clock.now();
        timer.expire(now);
        let old = [timer.interval, timer.deadline.map_or(0, |deadline| deadline - now)];
        let is_set = call.number == sys::SYS_timerfd_settime;
        if is_set {
            arm(&copy, 0);
            let value = process.nanos(new_at + 16);
            timer.interval = process.nanos(new_at);
            timer.deadline =
                (value > 0).then(|| self.clock.sleep_deadline(timer.clock, second, value));
            timer.expire(self.clock.now());
        }
        process.write(
            if is_set { old_at } else { second },
            old.map(|nanos| timespec(nanos, 1)).as_flattened(),
        );
        self.finish(thread_id, call, 0)
    }
}
