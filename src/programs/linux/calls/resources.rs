//! The limits of a process, its resource usage, and its share of the one processor.

use std::mem::offset_of;
use std::time::Duration;

use nix::libc;
use rustix::process::Resource;

use crate::call::Call;
use crate::calls::process::{TASKS_MAX, find};
use crate::clock::ClockKind;
use crate::errno::{EACCES, EINVAL, ENOMEM, EPERM, ESRCH, Result, ensure};
use crate::identity::USER;
use crate::memory::{PAGE, Pointer, Structure};
use crate::processes::{INIT, Pid};
use crate::signals::PENDING_MAX;
use crate::transport::{STACK_BYTES, set_limit};

/// The type of the constants `RLIMIT_*`, which depends on the C library.
#[cfg(target_env = "gnu")]
type ResourceId = libc::__rlimit_resource_t;
#[cfg(not(target_env = "gnu"))]
type ResourceId = libc::c_int;

const UNLIMITED: u64 = libc::RLIM_INFINITY;

/// The unit of `times`, and of the times in `/proc`.
pub(crate) const TICK: Duration = Duration::from_millis(10);

/// The size that `getrusage` reports for every process, in KiB. The real one differs between runs.
pub(crate) const RESIDENT_KIB: u64 = 16 << 10;

/// The highest nice value, which is the lowest priority.
const NICE_MAX: i32 = 19;

/// The soft and the hard limit of each resource.
#[derive(Clone, Debug)]
pub(crate) struct Limits(pub [(u64, u64); 16]);

impl Default for Limits {
    fn default() -> Self {
        let mut limits = [(UNLIMITED, UNLIMITED); 16];
        for (resource, soft, hard) in [
            (libc::RLIMIT_STACK, STACK_BYTES, UNLIMITED),
            (libc::RLIMIT_CORE, 0, UNLIMITED),
            (libc::RLIMIT_NPROC, TASKS_MAX as u64, TASKS_MAX as u64),
            (libc::RLIMIT_NOFILE, 1_024, 16_384),
            (libc::RLIMIT_MEMLOCK, 8 << 20, 8 << 20),
            (libc::RLIMIT_SIGPENDING, PENDING_MAX as u64, PENDING_MAX as u64),
            (libc::RLIMIT_NICE, 0, 0),
            (libc::RLIMIT_RTPRIO, 0, 0),
        ] {
            limits[resource as usize] = (soft, hard);
        }
        Self(limits)
    }
}

impl Limits {
    pub const fn soft(&self, resource: ResourceId) -> u64 {
        let (soft, _) = self.0[resource as usize];
        soft
    }

    /// Each descriptor is below this number.
    pub const fn descriptors(&self) -> usize {
        self.soft(libc::RLIMIT_NOFILE) as usize
    }
}

pub(crate) fn getrlimit(call: &mut Call<'_>, resource: u32, limit: Pointer) -> Result {
    prlimit64(call, 0, resource, Pointer::NULL, limit)
}

pub(crate) fn setrlimit(call: &mut Call<'_>, resource: u32, limit: Pointer) -> Result {
    prlimit64(call, 0, resource, limit, Pointer::NULL)
}

/// Sets a limit of a process from `new`, and writes the previous one to `old`. Either may be null.
/// Without privileges, a hard limit can only be lowered.
pub(crate) fn prlimit64(
    call: &mut Call<'_>,
    pid: Pid,
    resource: u32,
    new: Pointer,
    old: Pointer,
) -> Result {
    const SIZE: usize = size_of::<libc::rlimit>();
    const SOFT: usize = offset_of!(libc::rlimit, rlim_cur);
    const HARD: usize = offset_of!(libc::rlimit, rlim_max);

    let process = find(call, pid)?;
    let pid = process.id;
    let &(old_soft, old_hard) = process.limits.0.get(resource as usize).ok_or(EINVAL)?;

    if !new.is_null() {
        let new = call.memory.structure(new, SIZE)?;
        let soft = new.get(SOFT);
        let hard = new.get(HARD);
        ensure(soft <= hard, EINVAL)?;
        ensure(hard <= old_hard, EPERM)?;

        let process = call.kernel.process_mut(pid);
        process.limits.0[resource as usize] = (soft, hard);

        // The real kernel manages the memory, so it must know these limits.
        let memory_limits = [Resource::Stack, Resource::Data, Resource::As];
        if process.end.is_none()
            && let Some(real) = memory_limits.into_iter().find(|&real| real as u32 == resource)
        {
            set_limit(process.memory, real, soft);
        }
    }

    let Some(at) = old.optional() else { return Ok(()) };
    call.memory.write(at, &Structure::zeroed(SIZE).set(SOFT, old_soft).set(HARD, old_hard).0)
}

/// A `struct rusage` with this processor time.
pub(crate) fn usage(time: Duration) -> Structure {
    let mut usage = Structure::zeroed(size_of::<libc::rusage>());
    usage
        .set_timeval(offset_of!(libc::rusage, ru_utime), time)
        .set(offset_of!(libc::rusage, ru_maxrss), RESIDENT_KIB);
    usage
}

pub(crate) fn getrusage(call: &mut Call<'_>, who: i32, usage_at: Pointer) -> Result {
    let time = match who {
        libc::RUSAGE_SELF => call.process().processor_time,
        libc::RUSAGE_CHILDREN => call.process().children_time,
        libc::RUSAGE_THREAD => call.thread().processor_time,
        _ => return Err(EINVAL),
    };
    call.memory.write(usage_at, &usage(time).0)
}

pub(crate) fn times(call: &mut Call<'_>, times_at: Pointer) -> Result<u64> {
    let ticks = |time: Duration| (time.as_nanos() / TICK.as_nanos()) as u64;

    if let Some(at) = times_at.optional() {
        let mut times = Structure::zeroed(size_of::<libc::tms>());
        times
            .set(offset_of!(libc::tms, tms_utime), ticks(call.process().processor_time))
            .set(offset_of!(libc::tms, tms_cutime), ticks(call.process().children_time));
        call.memory.write(at, &times.0)?;
    }
    Ok(ticks(call.kernel.clock.read(ClockKind::Monotonic)))
}

pub(crate) fn sched_yield(call: &mut Call<'_>) -> Result {
    call.kernel.scheduler.yield_slice(call.tid);
    Ok(())
}

/// The processes that `getpriority` or `setpriority` is about.
fn selected_processes(call: &Call<'_>, which: u32, who: i32) -> Result<Vec<Pid>> {
    // The types of these constants depend on the C library.
    const PRIO_PROCESS: u32 = 0;
    const PRIO_PGRP: u32 = 1;
    const PRIO_USER: u32 = 2;

    let group = if who == 0 { call.process().group } else { who };
    let processes = match which {
        PRIO_PROCESS => vec![find(call, who)?.id],
        PRIO_PGRP => call.kernel.processes_where(|process| process.group == group),
        PRIO_USER => call.kernel.processes_where(|_| who == 0 || who as u32 == USER),
        _ => return Err(EINVAL),
    };
    ensure(!processes.is_empty(), ESRCH)?;
    Ok(processes)
}

/// Returns 20 minus the lowest nice value, so that the result cannot look like an error.
pub(crate) fn getpriority(call: &mut Call<'_>, which: u32, who: i32) -> Result<i32> {
    let processes = selected_processes(call, which, who)?;
    let nice_values = processes.into_iter().map(|pid| call.kernel.process(pid).nice);
    Ok(20 - nice_values.min().expect("there is one"))
}

/// The value is only remembered: the scheduler has its own priorities.
pub(crate) fn setpriority(call: &mut Call<'_>, which: u32, who: i32, nice: i32) -> Result {
    let nice = nice.min(NICE_MAX);
    for pid in selected_processes(call, which, who)? {
        let process = call.kernel.process_mut(pid);
        ensure(nice >= process.nice, EACCES)?;
        process.nice = nice;
    }
    Ok(())
}

/// Checks the first argument of the calls `sched_*`.
fn check_thread(call: &Call<'_>, tid: Pid) -> Result {
    ensure(tid >= 0, EINVAL)?;
    // The init process exists only as its number, so `find` would miss it.
    if tid == INIT { Ok(()) } else { find(call, tid).map(drop) }
}

pub(crate) fn sched_getaffinity(
    call: &mut Call<'_>,
    tid: Pid,
    size: u32,
    set: Pointer,
) -> Result<usize> {
    ensure(size >= 8 && size.is_multiple_of(8), EINVAL)?;
    find(call, tid)?;

    // The set is one word, with only processor 0.
    call.memory.set(set, 1_u64)?;
    Ok(size_of::<u64>())
}

pub(crate) fn sched_setaffinity(call: &mut Call<'_>, tid: Pid, size: u32, set: Pointer) -> Result {
    find(call, tid)?;
    ensure(size > 0, EINVAL)?;
    let has_first_processor = call.memory.get::<u8>(set)? & 1 == 1;
    ensure(has_first_processor, EINVAL)
}

pub(crate) fn getcpu(call: &mut Call<'_>, processor: Pointer, node: Pointer) -> Result {
    for at in [processor, node].into_iter().filter_map(Pointer::optional) {
        call.memory.set(at, 0_u32)?;
    }
    Ok(())
}

pub(crate) fn sched_getscheduler(call: &mut Call<'_>, tid: Pid) -> Result<i32> {
    check_thread(call, tid).map(|()| libc::SCHED_OTHER)
}

/// The policies that need no privileges are accepted, and change nothing.
pub(crate) fn sched_setscheduler(
    call: &mut Call<'_>,
    tid: Pid,
    policy: i32,
    parameters: Pointer,
) -> Result {
    check_thread(call, tid)?;
    let policy = policy & !libc::SCHED_RESET_ON_FORK;
    let priorities = sched_get_priority_min(call, policy)?..=sched_get_priority_max(call, policy)?;
    ensure(priorities.contains(&call.memory.get(parameters)?), EINVAL)?;

    // Only the real-time policies exclude priority 0, and they need privileges.
    ensure(priorities.contains(&0), EPERM)
}

pub(crate) fn sched_getparam(call: &mut Call<'_>, tid: Pid, parameters: Pointer) -> Result {
    check_thread(call, tid)?;
    call.memory.set(parameters, 0_i32)
}

pub(crate) fn sched_setparam(call: &mut Call<'_>, tid: Pid, parameters: Pointer) -> Result {
    sched_setscheduler(call, tid, libc::SCHED_OTHER, parameters)
}

pub(crate) fn sched_get_priority_max(_: &mut Call<'_>, policy: i32) -> Result<i32> {
    match policy {
        libc::SCHED_FIFO | libc::SCHED_RR => Ok(99),
        libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => Ok(0),
        _ => Err(EINVAL),
    }
}

/// Returns 1 for the real-time policies, and 0 for the others.
pub(crate) fn sched_get_priority_min(call: &mut Call<'_>, policy: i32) -> Result<i32> {
    sched_get_priority_max(call, policy).map(|max| max.min(1))
}

pub(crate) fn sched_rr_get_interval(call: &mut Call<'_>, tid: Pid, interval: Pointer) -> Result {
    check_thread(call, tid)?;
    call.memory.set_timespec(interval, Duration::ZERO)
}

/// Ignores a call that only advises the kernel where to keep memory. The result of the real call
/// would depend on the limits of elara's user.
pub(crate) fn keep_in_memory(_: &mut Call<'_>) -> Result {
    Ok(())
}

/// All pages count as resident. The real answer depends on the machine's page cache.
pub(crate) fn mincore(
    call: &mut Call<'_>,
    address: Pointer,
    length: usize,
    vector: Pointer,
) -> Result {
    const LENGTH_MAX: usize = 64 << 30;

    ensure(address.0.is_multiple_of(PAGE), EINVAL)?;
    ensure(length <= LENGTH_MAX, ENOMEM)?;
    ensure(length == 0 || call.memory.get::<u8>(address).is_ok(), ENOMEM)?;
    call.memory.write(vector, &vec![1; length.div_ceil(PAGE as usize)])
}
