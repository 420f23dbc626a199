//! `poll` and `select`, which wait for events of several descriptors.
//!
//! A handler that must wait returns the pseudo-error `BLOCKED`. It later runs again from its start,
//! and checks all descriptors anew.

use std::mem::offset_of;
use std::rc::Rc;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::descriptors::{Description, Events, READABLE, WRITABLE};
use crate::errno::{BLOCKED, EBADF, EINTR, EINVAL, Result, ensure};
use crate::memory::{Pointer, Structure};

/// The events that are reported even if nobody has asked for them.
pub(crate) const ALWAYS: Events = libc::POLLERR | libc::POLLHUP;

/// The events that make a descriptor ready in each of the three sets of `select`.
const SELECTED: [Events; 3] = [
    READABLE | libc::POLLRDBAND | libc::POLLHUP | libc::POLLERR,
    WRITABLE | libc::POLLWRBAND | libc::POLLERR,
    libc::POLLPRI,
];

const TV_SEC: usize = offset_of!(libc::timeval, tv_sec);
const TV_USEC: usize = offset_of!(libc::timeval, tv_usec);

/// A timeout in milliseconds. A negative one never ends.
pub(crate) fn milliseconds(timeout: i32) -> Option<Duration> {
    u64::try_from(timeout).ok().map(Duration::from_millis)
}

/// The descriptions that a call has checked. If none is ready, the call waits for them.
#[derive(Debug, Default)]
struct Watched(Vec<Rc<Description>>);

impl Watched {
    /// Adds a descriptor, and returns its events. `None` if it is not open, or only with `O_PATH`.
    fn events(&mut self, call: &Call<'_>, fd: Fd) -> Option<Events> {
        let description = call.process().descriptors.get(fd).ok()?;
        if description.is_path_only() {
            return None;
        }

        self.0.push(Rc::clone(description));
        Some(description.file.events(call))
    }

    /// Blocks, unless a descriptor is ready or the deadline has passed. `ready` is the number of
    /// those that are.
    fn wait(self, call: &mut Call<'_>, ready: usize, deadline: Option<LocalTime>) -> Result {
        if ready > 0 {
            return Ok(());
        }
        if deadline.is_some_and(|deadline| deadline <= call.now()) {
            // The call's own mask may have unblocked a pending signal.
            let has_mask = call.thread().saved_mask.is_some();
            return ensure(!has_mask || !call.kernel.is_interrupted(call.tid), EINTR);
        }

        let queues: Vec<_> =
            self.0.iter().filter_map(|description| description.file.queues()).collect();
        // As in Linux, the files stay open if another thread closes their descriptors.
        call.progress.state = Some(Box::new(self));
        let queues = queues.iter().flat_map(|file| [&file.readable, &file.writable]);
        Err(call.block(queues, deadline, OnSignal::Fail))
    }
}

pub(crate) fn poll(
    call: &mut Call<'_>,
    entries: Pointer,
    count: u32,
    timeout: i32,
) -> Result<usize> {
    let deadline = milliseconds(timeout).map(|timeout| call.deadline(timeout));
    poll_until(call, entries, count as usize, deadline)
}

pub(crate) fn ppoll(
    call: &mut Call<'_>,
    entries: Pointer,
    count: u32,
    timeout: Pointer,
    mask: Pointer,
    mask_size: usize,
) -> Result<usize> {
    let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));
    call.mask_signals_during_call(mask, mask_size)?;
    let result = poll_until(call, entries, count as usize, deadline);
    store_remaining(call, result, timeout, deadline, Structure::set_timespec)
}

/// Fills in `revents` in an array of `count` `pollfd`, and returns how many have events. Blocks
/// until one has, or until the deadline. A negative descriptor is ignored.
fn poll_until(
    call: &mut Call<'_>,
    array: Pointer,
    count: usize,
    deadline: Option<LocalTime>,
) -> Result<usize> {
    const SIZE: usize = size_of::<libc::pollfd>();
    const EVENTS: usize = offset_of!(libc::pollfd, events);
    const REVENTS: usize = offset_of!(libc::pollfd, revents);

    ensure(count <= call.process().limits.descriptors(), EINVAL)?;
    let mut entries = call.memory.structure(array, count * SIZE)?;

    let mut watched = Watched::default();
    let mut ready = 0;
    let mut has_changed = false;
    for at in (0..count * SIZE).step_by(SIZE) {
        let fd: i32 = entries.get(at);
        let wanted: Events = entries.get(at + EVENTS);
        let events = match fd {
            ..0 => 0,
            _ => watched
                .events(call, Fd(fd))
                .map_or(libc::POLLNVAL, |events| events & (wanted | ALWAYS)),
        };

        has_changed |= entries.get::<Events>(at + REVENTS) != events;
        entries.set(at + REVENTS, events);
        ready += usize::from(events != 0);
    }

    if has_changed {
        call.memory.write(array, &entries.0)?;
    }
    watched.wait(call, ready, deadline)?;
    Ok(ready)
}

pub(crate) fn select(
    call: &mut Call<'_>,
    count: i32,
    readable: Pointer,
    writable: Pointer,
    exceptional: Pointer,
    timeout: Pointer,
) -> Result<usize> {
    let mut deadline = None;
    if !timeout.is_null() {
        // Unlike other calls, this one accepts more than a second's worth of microseconds.
        let mut time = call.memory.structure(timeout, size_of::<libc::timeval>())?;
        let seconds: i64 = time.get(TV_SEC);
        let micros: i64 = time.get(TV_USEC);
        time.set(TV_SEC, seconds.saturating_add(micros / 1_000_000));
        time.set(TV_USEC, micros % 1_000_000);
        deadline = Some(call.deadline(time.timeval(0)?));
    }

    let result = select_until(call, count, [readable, writable, exceptional], deadline);
    store_remaining(call, result, timeout, deadline, Structure::set_timeval)
}

/// `mask` is the address of two words: the address of a set of signals, and its size.
pub(crate) fn pselect6(
    call: &mut Call<'_>,
    count: i32,
    readable: Pointer,
    writable: Pointer,
    exceptional: Pointer,
    timeout: Pointer,
    mask: Pointer,
) -> Result<usize> {
    let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));
    if !mask.is_null() {
        let mask = call.memory.structure(mask, 16)?;
        call.mask_signals_during_call(Pointer(mask.get(0)), mask.get(8))?;
    }

    let result = select_until(call, count, [readable, writable, exceptional], deadline);
    store_remaining(call, result, timeout, deadline, Structure::set_timespec)
}

/// Waits until one of the descriptors below `count` in the three bit sets is ready, or until the
/// deadline. Leaves only the ready ones in the sets, and returns the number of those bits.
fn select_until(
    call: &mut Call<'_>,
    count: i32,
    sets: [Pointer; 3],
    deadline: Option<LocalTime>,
) -> Result<usize> {
    // Like Linux, ignore the descriptors beyond the end of the table, whose size is a power of two.
    let last = call.process().descriptors.iter().last().map_or(0, |(fd, _)| fd.0 as usize);
    let table_size = (last + 1).next_power_of_two().max(libc::FD_SETSIZE);
    let count = usize::try_from(count).or(Err(EINVAL))?.min(table_size);

    let mut watched = Watched::default();
    let mut ready = 0;
    let mut results = Vec::new();
    for (at, wanted) in sets.into_iter().zip(SELECTED).filter(|(at, _)| !at.is_null()) {
        // A set is a whole number of 64-bit words.
        let set = call.memory.bytes(at, count.div_ceil(64) * 8)?;
        let mut result = vec![0_u8; set.len()];
        for fd in (0..count).filter(|fd| set[fd / 8] & (1 << (fd % 8)) != 0) {
            if watched.events(call, Fd(fd as i32)).ok_or(EBADF)? & wanted != 0 {
                result[fd / 8] |= 1 << (fd % 8);
                ready += 1;
            }
        }
        results.push((at, result));
    }

    watched.wait(call, ready, deadline)?;
    for (at, result) in &results {
        call.memory.write(*at, result)?;
    }
    Ok(ready)
}

/// Replaces the program's timeout with the remaining time, if the call is over. As in Linux, it is
/// no error if the timeout is in read-only memory.
fn store_remaining(
    call: &Call<'_>,
    result: Result<usize>,
    timeout: Pointer,
    deadline: Option<LocalTime>,
    encode: fn(&mut Structure, usize, Duration) -> &mut Structure,
) -> Result<usize> {
    if result != Err(BLOCKED)
        && let Some(deadline) = deadline
    {
        let remaining = deadline.max(call.now()).since(call.now());
        let mut time = Structure::zeroed(size_of::<libc::timespec>());
        encode(&mut time, 0, remaining);
        _ = call.memory.write(timeout, &time.0);
    }
    result
}
