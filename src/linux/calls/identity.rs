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

fn keep_id(call: &mut Call<'_>, own: u32, wanted: [u32; 3]) -> Result {
    if wanted.iter().all(|id| [own, UNCHANGED].contains(id)) {
        return Ok(());
    }
    Err(call.refuse(
        "a change of the user or the group (a program is never root, so it need not \
        drop privileges)",
        EPERM,
    ))
}

/// The size of the sets of capabilities. For an unknown version, the header gets the newest one.
fn size_of_sets(call: &Call<'_>, header: Pointer) -> Result<usize> {
    const VERSION_1: u32 = 0x1998_0330;
    const VERSION_2: u32 = 0x2007_1026;
    const VERSION_3: u32 = 0x2008_0522;
    match call.memory.get(header)? {
        VERSION_1 => Ok(12),
        VERSION_2 | VERSION_3 => Ok(24),
        _ => call.memory.set(header, VERSION_3).and(Err(EINVAL)),
    }
}

pub(crate) fn capget(call: &mut Call<'_>, header: Pointer, sets: Pointer) -> Result {
    match size_of_sets(call, header) {
        Ok(_) | Err(EINVAL) if sets.is_null() => Ok(()),
        size => call.memory.write(sets, &vec![0; size?]),
    }
}

/// A thread has no capabilities, and may drop them all.
pub(crate) fn capset(call: &mut Call<'_>, header: Pointer, sets: Pointer) -> Result {
    let size = size_of_sets(call, header)?;
    ensure([0, call.tid].contains(&call.memory.get(header + 4)?), EPERM)?;
    if call.memory.bytes(sets, size)?.iter().any(|&byte| byte != 0) {
        return Err(call.refuse("a capability (a program is never root)", EPERM));
    }
    Ok(())
}

pub(crate) fn uname(call: &mut Call<'_>, names: Pointer) -> Result {
    const FIELD: usize = 65;
    let mut fields = Structure::zeroed(6 * FIELD);
    let texts =
        ["Linux", call.kernel.identity.host_name(), RELEASE, VERSION, MACHINE_NAME, "(none)"];
    for (index, text) in texts.into_iter().enumerate() {
        fields.set_bytes(index * FIELD, &text.as_bytes()[..text.len().min(FIELD - 1)]);
    }
    call.memory.write(names, &fields.0)
}

pub(crate) fn sysinfo(call: &mut Call<'_>, information: Pointer) -> Result {
    let mut fields = Structure::zeroed(112);
    fields.set(
        offset_of!(libc::sysinfo, uptime),
        call.kernel.clock.read(ClockKind::Monotonic).as_secs(),
    );
    fields
        .set(offset_of!(libc::sysinfo, totalram), MEMORY_BYTES)
        .set(offset_of!(libc::sysinfo, freeram), FREE_MEMORY_BYTES);
    fields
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

pub(crate) fn personality(call: &mut Call<'_>, persona: u32) -> Result<i32> {
    if [UNCHANGED, 0, libc::ADDR_NO_RANDOMIZE as u32].contains(&persona) {
        return Ok(libc::ADDR_NO_RANDOMIZE);
    }
    Err(call.refuse("another `personality`", EINVAL))
}

pub(crate) fn prctl(call: &mut Call<'_>, option: i32, argument: Pointer) -> Result<i32> {
    match option {
        libc::PR_SET_NAME => {
            let name = call
                .memory
                .string(argument, NAME_MAX)
                .or_else(|_| call.memory.bytes(argument, NAME_MAX))?;
            call.thread_mut().name = name;
        }
        libc::PR_GET_NAME => call.memory.write(
            argument,
            &Structure::zeroed(NAME_MAX + 1).set_bytes(0, &call.thread().name).0,
        )?,
        libc::PR_SET_PDEATHSIG => {
            ensure(argument.0 <= SIGNAL_MAX as u64, EINVAL)?;
            call.process_mut().parent_death_signal = argument.0 as i32;
        }
        libc::PR_GET_PDEATHSIG => call.memory.set(argument, call.process().parent_death_signal)?,
        libc::PR_GET_DUMPABLE | libc::PR_GET_NO_NEW_PRIVS | libc::PR_GET_THP_DISABLE => {
            return Ok(1);
        }
        libc::PR_GET_TIMERSLACK => return Ok(50_000),
        libc::PR_CAPBSET_READ => ensure(argument.0 <= 40, EINVAL)?,
        // These have no effect that a program without privileges could see.
        libc::PR_GET_KEEPCAPS
        | libc::PR_SET_KEEPCAPS
        | libc::PR_SET_DUMPABLE
        | libc::PR_SET_NO_NEW_PRIVS
        | libc::PR_SET_PTRACER
        | libc::PR_SET_THP_DISABLE
        | libc::PR_SET_TIMERSLACK => {}
        // Runtimes name their mappings if the kernel can.
        libc::PR_SET_VMA => return Err(EINVAL),
        _ => return Err(call.refuse(format!("option {option} of `prctl`"), EINVAL)),
    }
    Ok(0)
}
