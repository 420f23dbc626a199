//! The user, the machine and the names of threads. There is one user without privileges, and one
//! processor.

use std::mem::offset_of;

use nix::libc;

use crate::call::Call;
use crate::calls::exec::NAME_MAX;
use crate::clock::ClockKind;
use crate::errno::{EINVAL, EPERM, Result, ensure};
use crate::identity::{FREE_MEMORY_BYTES, GROUP, MEMORY_BYTES, RELEASE, USER, VERSION};
use crate::memory::{Pointer, Structure};
use crate::signals::SIGNAL_MAX;
use crate::transport::MACHINE_NAME;

/// An id that a call leaves as it is.
const UNCHANGED: u32 = u32::MAX;

/// The number of random bytes that one call returns at most.
const RANDOM_MAX: usize = 32 << 20;

/// The highest number of a capability.
const CAP_LAST_CAP: u64 = 40;

/// Linux's default timer slack.
const TIMER_SLACK_NANOS: i32 = 50_000;

pub(crate) fn getuid(_: &mut Call<'_>) -> Result<u32> {
    Ok(USER)
}

pub(crate) fn getgid(_: &mut Call<'_>) -> Result<u32> {
    Ok(GROUP)
}

pub(crate) fn getresuid(
    call: &mut Call<'_>,
    real: Pointer,
    effective: Pointer,
    saved: Pointer,
) -> Result {
    [real, effective, saved].into_iter().try_for_each(|at| call.memory.set(at, USER))
}

pub(crate) fn getresgid(
    call: &mut Call<'_>,
    real: Pointer,
    effective: Pointer,
    saved: Pointer,
) -> Result {
    [real, effective, saved].into_iter().try_for_each(|at| call.memory.set(at, GROUP))
}

pub(crate) fn getgroups(call: &mut Call<'_>, size: i32, list: Pointer) -> Result<usize> {
    ensure(size >= 0, EINVAL)?;
    if size > 0 {
        call.memory.set(list, GROUP)?;
    }
    Ok(1)
}

pub(crate) fn setuid(call: &mut Call<'_>, user: u32) -> Result {
    ensure(user != UNCHANGED, EINVAL)?;
    setresuid(call, user, user, user)
}

pub(crate) fn setgid(call: &mut Call<'_>, group: u32) -> Result {
    ensure(group != UNCHANGED, EINVAL)?;
    setresgid(call, group, group, group)
}

pub(crate) fn setreuid(call: &mut Call<'_>, real: u32, effective: u32) -> Result {
    setresuid(call, real, effective, UNCHANGED)
}

pub(crate) fn setregid(call: &mut Call<'_>, real: u32, effective: u32) -> Result {
    setresgid(call, real, effective, UNCHANGED)
}

pub(crate) fn setresuid(call: &mut Call<'_>, real: u32, effective: u32, saved: u32) -> Result {
    keep_id(call, USER, [real, effective, saved])
}

pub(crate) fn setresgid(call: &mut Call<'_>, real: u32, effective: u32, saved: u32) -> Result {
    keep_id(call, GROUP, [real, effective, saved])
}

/// Succeeds only if none of the `wanted` ids differs from the `current` one.
fn keep_id(call: &mut Call<'_>, current: u32, wanted: [u32; 3]) -> Result {
    if wanted.iter().all(|&id| id == current || id == UNCHANGED) {
        return Ok(());
    }
    Err(call.refuse(
        "a change of the user or the group (a program is never root, so it need not \
        drop privileges)",
        EPERM,
    ))
}

/// The size of the capability sets for the version in `header`. If the version is unknown, writes
/// the newest one to the header and fails.
fn size_of_capability_sets(call: &Call<'_>, header: Pointer) -> Result<usize> {
    const VERSION_1: u32 = 0x1998_0330;
    const VERSION_2: u32 = 0x2007_1026;
    const VERSION_3: u32 = 0x2008_0522;

    match call.memory.get(header)? {
        VERSION_1 => Ok(12),
        VERSION_2 | VERSION_3 => Ok(24),
        _ => call.memory.set(header, VERSION_3).and(Err(EINVAL)),
    }
}

/// Reports empty capability sets. With null `sets`, the caller only asks for the supported version,
/// so an unknown one is no error.
pub(crate) fn capget(call: &mut Call<'_>, header: Pointer, sets: Pointer) -> Result {
    match size_of_capability_sets(call, header) {
        Ok(_) | Err(EINVAL) if sets.is_null() => Ok(()),
        size => call.memory.write(sets, &vec![0; size?]),
    }
}

/// A thread has no capabilities, and may drop them all.
pub(crate) fn capset(call: &mut Call<'_>, header: Pointer, sets: Pointer) -> Result {
    const HEADER_PID: usize = 4;

    let size = size_of_capability_sets(call, header)?;
    let tid: i32 = call.memory.get(header + HEADER_PID)?;
    ensure(tid == 0 || tid == call.tid, EPERM)?;

    if call.memory.bytes(sets, size)?.iter().any(|&byte| byte != 0) {
        return Err(call.refuse("a capability (a program is never root)", EPERM));
    }
    Ok(())
}

pub(crate) fn uname(call: &mut Call<'_>, names: Pointer) -> Result {
    const FIELD_SIZE: usize = 65;

    let texts =
        ["Linux", call.kernel.identity.host_name(), RELEASE, VERSION, MACHINE_NAME, "(none)"];
    let mut fields = Structure::zeroed(texts.len() * FIELD_SIZE);
    for (index, text) in texts.into_iter().enumerate() {
        let length = text.len().min(FIELD_SIZE - 1);
        fields.set_bytes(index * FIELD_SIZE, &text.as_bytes()[..length]);
    }

    call.memory.write(names, &fields.0)
}

pub(crate) fn sysinfo(call: &mut Call<'_>, information: Pointer) -> Result {
    /// The size of the kernel's structure. That of the C library may be larger.
    const SIZE: usize = 112;

    let uptime = call.kernel.clock.read(ClockKind::Monotonic);
    let mut fields = Structure::zeroed(SIZE);
    fields
        .set(offset_of!(libc::sysinfo, uptime), uptime.as_secs())
        .set(offset_of!(libc::sysinfo, totalram), MEMORY_BYTES)
        .set(offset_of!(libc::sysinfo, freeram), FREE_MEMORY_BYTES)
        .set(offset_of!(libc::sysinfo, procs), call.kernel.threads.len() as u16)
        .set(offset_of!(libc::sysinfo, mem_unit), 1_u32);

    call.memory.write(information, &fields.0)
}

pub(crate) fn getrandom(
    call: &mut Call<'_>,
    buffer: Pointer,
    count: usize,
    flags: u32,
) -> Result<usize> {
    ensure(flags & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) == 0, EINVAL)?;
    let bytes = call.random_bytes(count.min(RANDOM_MAX));
    call.memory.write(buffer, &bytes).map(|()| bytes.len())
}

/// Always reports that address randomization is off. Accepts only a query, the default persona, or
/// that same flag.
pub(crate) fn personality(call: &mut Call<'_>, persona: u32) -> Result<i32> {
    if [UNCHANGED, 0, libc::ADDR_NO_RANDOMIZE as u32].contains(&persona) {
        return Ok(libc::ADDR_NO_RANDOMIZE);
    }
    Err(call.refuse("another `personality`", EINVAL))
}

pub(crate) fn prctl(call: &mut Call<'_>, option: i32, argument: Pointer) -> Result<i32> {
    match option {
        libc::PR_SET_NAME => {
            // A longer name is truncated.
            let name = call
                .memory
                .string(argument, NAME_MAX)
                .or_else(|_| call.memory.bytes(argument, NAME_MAX))?;
            call.thread_mut().name = name;
        }
        libc::PR_GET_NAME => {
            let mut name = Structure::zeroed(NAME_MAX + 1);
            name.set_bytes(0, &call.thread().name);
            call.memory.write(argument, &name.0)?;
        }
        libc::PR_SET_PDEATHSIG => {
            ensure(argument.0 <= SIGNAL_MAX as u64, EINVAL)?;
            call.process_mut().parent_death_signal = argument.0 as i32;
        }
        libc::PR_GET_PDEATHSIG => call.memory.set(argument, call.process().parent_death_signal)?,
        libc::PR_GET_DUMPABLE | libc::PR_GET_NO_NEW_PRIVS | libc::PR_GET_THP_DISABLE => {
            return Ok(1);
        }
        libc::PR_GET_TIMERSLACK => return Ok(TIMER_SLACK_NANOS),
        libc::PR_CAPBSET_READ => ensure(argument.0 <= CAP_LAST_CAP, EINVAL)?,
        // These have no effect that a program without privileges could see.
        libc::PR_GET_KEEPCAPS
        | libc::PR_SET_KEEPCAPS
        | libc::PR_SET_DUMPABLE
        | libc::PR_SET_NO_NEW_PRIVS
        | libc::PR_SET_PTRACER
        | libc::PR_SET_THP_DISABLE
        | libc::PR_SET_TIMERSLACK => {}
        // Runtimes try to name their mappings, and carry on if that fails.
        libc::PR_SET_VMA => return Err(EINVAL),
        _ => return Err(call.refuse(format!("option {option} of `prctl`"), EINVAL)),
    }
    Ok(0)
}
