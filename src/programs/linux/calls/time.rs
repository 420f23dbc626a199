//! Clocks, sleeps, and the timers that send signals.

use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::call::{Call, OnSignal};
use crate::calls::process;
use crate::clock::ClockKind;
use crate::errno::{EAGAIN, EINTR, EINVAL, Result, ensure};
use crate::memory::{Pointer, Structure};
use crate::signals::{PENDING_MAX, SIGNAL_MAX, SignalInformation};
use crate::timers::{SignalTimer, TimerId};

/// The time that a read of a clock takes if it is a system call. Usually the program has just made
/// a thousand other reads.
const READ_TIME: Duration = Duration::from_micros(10);

/// A sleep lasts at least this long, as with Linux's default timer slack.
const SLEEP_MIN: Duration = Duration::from_micros(50);

/// If a thread keeps sleeping for less than [`SLEEP_MIN`], each sleep lasts twice as long as the
/// last, up to this. Go's monitor thread does that, and would make a quarter of all calls.
const SHORT_SLEEP_MAX: Duration = Duration::from_millis(1);

/// The layout of `struct itimerspec` and of `struct itimerval`.
const SETTING_SIZE: usize = 32;
const IT_INTERVAL: usize = 0;
const IT_VALUE: usize = 16;

/// The layout of `struct sigevent`, without its padding.
const SIGEVENT_SIZE: usize = 20;
const SIGEV_VALUE: usize = 0;
const SIGEV_SIGNO: usize = 8;
const SIGEV_NOTIFY: usize = 12;
const SIGEV_TID: usize = 16;

/// The offsets in the `siginfo_t` of a timer.
const SI_TIMERID: usize = 16;
const SI_VALUE: usize = 24;

/// Lets the time of a clock read pass. A loop that only polls the clock is charged up to a hundred
/// times as much, so that it ends soon.
fn charge_clock_read(call: &mut Call<'_>) {
    let factor = (1 + call.thread().polling.repetitions().min(9)).pow(2);
    call.kernel.compute(call.tid, READ_TIME * factor);
}

/// Reads any clock, also one of processor time.
fn read(call: &Call<'_>, clock: i32) -> Result<Duration> {
    // A negative id encodes a process or a thread: see `clock_getcpuclockid`. Bit 2 marks a thread.
    // If bits 0 and 1 are both set, it encodes a descriptor instead.
    let (id, is_thread) = match clock {
        libc::CLOCK_PROCESS_CPUTIME_ID => (0, false),
        libc::CLOCK_THREAD_CPUTIME_ID => (0, true),
        // The bits above those three are the complement of the id.
        ..0 if clock & 3 != 3 => (!(clock >> 3), clock & 4 != 0),
        _ => return Ok(call.kernel.clock.read(ClockKind::of(clock)?)),
    };

    if is_thread {
        let tid = if id == 0 { call.tid } else { id };
        let thread = call.kernel.threads.get(&tid).ok_or(EINVAL)?;
        ensure(thread.process == call.pid, EINVAL)?;
        return Ok(thread.processor_time);
    }
    Ok(process::find(call, id).or(Err(EINVAL))?.processor_time)
}

pub(crate) fn clock_gettime(call: &mut Call<'_>, clock: i32, time: Pointer) -> Result {
    charge_clock_read(call);
    call.memory.set_timespec(time, read(call, clock)?)
}

pub(crate) fn clock_getres(call: &mut Call<'_>, clock: i32, resolution: Pointer) -> Result {
    // Check that the clock exists.
    read(call, clock)?;
    resolution.optional().map_or(Ok(()), |at| call.memory.set_timespec(at, Duration::from_nanos(1)))
}

pub(crate) fn gettimeofday(call: &mut Call<'_>, time: Pointer, zone: Pointer) -> Result {
    charge_clock_read(call);
    let now = call.kernel.clock.read(ClockKind::Wall);

    if let Some(at) = time.optional() {
        let mut timeval = Structure::zeroed(size_of::<libc::timeval>());
        timeval.set_timeval(0, now);
        call.memory.write(at, &timeval.0)?;
    }
    if let Some(at) = zone.optional() {
        call.memory.set(at, 0_u64)?;
    }
    Ok(())
}

pub(crate) fn time(call: &mut Call<'_>, seconds_at: Pointer) -> Result<u64> {
    charge_clock_read(call);
    let seconds = call.kernel.clock.read(ClockKind::Wall).as_secs();
    if let Some(at) = seconds_at.optional() {
        call.memory.set(at, seconds)?;
    }
    Ok(seconds)
}

pub(crate) fn nanosleep(call: &mut Call<'_>, duration: Pointer, remaining: Pointer) -> Result {
    clock_nanosleep(call, libc::CLOCK_MONOTONIC, 0, duration, remaining)
}

pub(crate) fn clock_nanosleep(
    call: &mut Call<'_>,
    clock: i32,
    flags: i32,
    time: Pointer,
    remaining: Pointer,
) -> Result {
    let clock = ClockKind::of(clock)?;
    let time = call.memory.timespec(time)?;
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    let deadline =
        if is_absolute { call.deadline_at(clock, time) } else { sleep_deadline(call, time) };
    if deadline <= call.now() {
        return Ok(());
    }

    let error = call.block([], Some(deadline), OnSignal::Fail);
    if error == EINTR && !is_absolute && !remaining.is_null() {
        call.memory.set_timespec(remaining, deadline.since(call.now()).min(time))?;
    }
    Err(error)
}

/// The end of a relative sleep. A very short sleep is lengthened: see [`SHORT_SLEEP_MAX`].
fn sleep_deadline(call: &mut Call<'_>, time: Duration) -> LocalTime {
    // If the call has blocked before, `deadline` returns the end that it got then.
    if time >= SLEEP_MIN || call.progress.has_blocked {
        return call.deadline(time);
    }

    let (last_end, last_length) = call.thread().short_sleep;
    let is_repeated = call.now().since(last_end) < SLEEP_MIN;
    let time =
        if is_repeated { (2 * last_length).clamp(SLEEP_MIN, SHORT_SLEEP_MAX) } else { SLEEP_MIN };

    let deadline = call.deadline(time);
    call.thread_mut().short_sleep = (deadline, time);
    deadline
}

/// The setting of a timer: the time until it expires, or zero if it is disarmed, and its interval.
#[derive(Clone, Copy, Default)]
struct Setting {
    value: Duration,
    interval: Duration,
}

/// The current setting of one of the caller's timers; `None` if there is no such timer.
fn setting(call: &Call<'_>, id: TimerId) -> Option<Setting> {
    let timer = call.process().timers.get(&id)?;
    let now = call.kernel.timer_time(call.pid, timer);

    // A timer that is about to expire must not look disarmed.
    let value =
        timer.at.map_or(Duration::ZERO, |at| at.saturating_sub(now).max(Duration::from_micros(1)));
    Some(Setting { value, interval: timer.interval })
}

/// Arms a timer, or disarms it if `value` is zero. For an absolute timer, `value` is a reading of
/// its clock, which may be in the past.
fn arm(call: &mut Call<'_>, id: TimerId, Setting { value, interval }: Setting) {
    let now = call.kernel.timer_time(call.pid, &call.process().timers[&id]);
    let timer = call.process_mut().timers.get_mut(&id).expect("the caller has found it");
    if value.is_zero() {
        timer.at = None;
        timer.interval = Duration::ZERO;
    } else {
        timer.at = Some(if timer.is_absolute { value } else { now + value });
        timer.interval = interval;
    }
}

/// Returns the setting of a timer of `setitimer`, and replaces it with `new` if there is one.
fn set_interval_timer(call: &mut Call<'_>, which: i32, new: Option<Setting>) -> Result<Setting> {
    // A timer without a clock counts the processor time of its process.
    let (clock, signal) = match which {
        libc::ITIMER_REAL => (Some(ClockKind::Monotonic), libc::SIGALRM),
        libc::ITIMER_VIRTUAL => (None, libc::SIGVTALRM),
        libc::ITIMER_PROF => (None, libc::SIGPROF),
        _ => return Err(EINVAL),
    };

    let id = TimerId::Interval(which);
    let old = setting(call, id).unwrap_or_default();
    if let Some(new) = new {
        let signal = Some(SignalInformation::new(signal, libc::SI_KERNEL));
        let timer = SignalTimer {
            clock,
            is_absolute: false,
            at: None,
            interval: Duration::ZERO,
            signal,
            thread: None,
            overrun: 0,
        };
        call.process_mut().timers.insert(id, timer);
        arm(call, id, new);
    }
    Ok(old)
}

pub(crate) fn alarm(call: &mut Call<'_>, seconds: u32) -> Result<u64> {
    let new = Setting { value: Duration::from_secs(seconds.into()), interval: Duration::ZERO };
    let old = set_interval_timer(call, libc::ITIMER_REAL, Some(new))?.value;

    // Round to the nearest second, but 0 would mean that no alarm was pending.
    let rounded = (old + Duration::from_millis(500)).as_secs();
    Ok(if old.is_zero() { 0 } else { rounded.max(1) })
}

pub(crate) fn getitimer(call: &mut Call<'_>, which: i32, current: Pointer) -> Result {
    let Setting { value, interval } = set_interval_timer(call, which, None)?;
    let mut fields = Structure::zeroed(SETTING_SIZE);
    fields.set_timeval(IT_INTERVAL, interval).set_timeval(IT_VALUE, value);
    call.memory.write(current, &fields.0)
}

pub(crate) fn setitimer(call: &mut Call<'_>, which: i32, new: Pointer, old: Pointer) -> Result {
    let new = match new.optional() {
        Some(at) => call.memory.structure(at, SETTING_SIZE)?,
        None => Structure::zeroed(SETTING_SIZE),
    };
    let new = Setting { interval: new.timeval(IT_INTERVAL)?, value: new.timeval(IT_VALUE)? };

    if let Some(at) = old.optional() {
        getitimer(call, which, at)?;
    }
    set_interval_timer(call, which, Some(new)).map(drop)
}

/// Creates a disarmed timer, and writes its id to `id_at`. With a null `event`, it sends `SIGALRM`
/// to the process.
pub(crate) fn timer_create(
    call: &mut Call<'_>,
    clock: i32,
    event: Pointer,
    id_at: Pointer,
) -> Result {
    // Check that the clock exists.
    read(call, clock)?;
    let is_free = |id: &i32| !call.process().timers.contains_key(&TimerId::Posix(*id));
    let id = (0..PENDING_MAX as i32).find(is_free).ok_or(EAGAIN)?;

    let event = if let Some(at) = event.optional() {
        call.memory.structure(at, SIGEVENT_SIZE)?
    } else {
        let mut default = Structure::zeroed(SIGEVENT_SIZE);
        default
            .set(SIGEV_VALUE, id)
            .set(SIGEV_SIGNO, libc::SIGALRM)
            .set(SIGEV_NOTIFY, libc::SIGEV_SIGNAL);
        default
    };
    let value: u64 = event.get(SIGEV_VALUE);
    let signal: i32 = event.get(SIGEV_SIGNO);
    let kind: i32 = event.get(SIGEV_NOTIFY);
    let tid: i32 = event.get(SIGEV_TID);

    let thread = match kind {
        libc::SIGEV_NONE | libc::SIGEV_SIGNAL | libc::SIGEV_THREAD => None,
        libc::SIGEV_THREAD_ID
            if call.kernel.threads_of(call.pid).any(|thread| thread.id == tid) =>
        {
            Some(tid)
        }
        _ => return Err(EINVAL),
    };
    ensure(kind == libc::SIGEV_NONE || (1..=SIGNAL_MAX).contains(&signal), EINVAL)?;
    let signal = (kind != libc::SIGEV_NONE).then(|| {
        let mut information = SignalInformation::new(signal, libc::SI_TIMER);
        information.0.set(SI_TIMERID, id).set(SI_VALUE, value);
        information
    });

    call.memory.set(id_at, id)?;
    let timer = SignalTimer {
        clock: ClockKind::of(clock).ok(),
        is_absolute: false,
        at: None,
        interval: Duration::ZERO,
        signal,
        thread,
        overrun: 0,
    };
    call.process_mut().timers.insert(TimerId::Posix(id), timer);
    Ok(())
}

pub(crate) fn timer_settime(
    call: &mut Call<'_>,
    id: i32,
    flags: i32,
    new: Pointer,
    old: Pointer,
) -> Result {
    ensure(call.process().timers.contains_key(&TimerId::Posix(id)), EINVAL)?;
    let new = call.memory.structure(new, SETTING_SIZE)?;
    let interval = new.timespec(IT_INTERVAL)?;
    let value = new.timespec(IT_VALUE)?;
    if let Some(at) = old.optional() {
        timer_gettime(call, id, at)?;
    }

    let id = TimerId::Posix(id);
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    call.process_mut().timers.get_mut(&id).expect("it was found above").is_absolute = is_absolute;
    arm(call, id, Setting { value, interval });
    Ok(())
}

pub(crate) fn timer_gettime(call: &mut Call<'_>, id: i32, current: Pointer) -> Result {
    let Setting { value, interval } = setting(call, TimerId::Posix(id)).ok_or(EINVAL)?;
    let mut fields = Structure::zeroed(SETTING_SIZE);
    fields.set_timespec(IT_INTERVAL, interval).set_timespec(IT_VALUE, value);
    call.memory.write(current, &fields.0)
}

pub(crate) fn timer_getoverrun(call: &mut Call<'_>, id: i32) -> Result<i32> {
    Ok(call.process().timers.get(&TimerId::Posix(id)).ok_or(EINVAL)?.overrun)
}

pub(crate) fn timer_delete(call: &mut Call<'_>, id: i32) -> Result {
    call.process_mut().timers.remove(&TimerId::Posix(id)).map(drop).ok_or(EINVAL)
}
