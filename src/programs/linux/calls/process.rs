//! The creation and the end of threads and processes, and their ids, groups and sessions.

use nix::libc;

use crate::call::{Call, OnSignal};
use crate::errno::{EACCES, EAGAIN, EINVAL, EPERM, ESRCH, Result, ensure};
use crate::memory::Pointer;
use crate::processes::{End, Pid, Process, Thread};
use crate::signals::SIGNAL_MAX;

/// The number of threads and zombies that a node may have.
pub(crate) const TASKS_MAX: usize = 1_024;

/// The parts of a process that its threads share. Two processes can share only their memory.
const SHARED_BY_THREADS: i32 =
    libc::CLONE_THREAD | libc::CLONE_SIGHAND | libc::CLONE_FILES | libc::CLONE_FS;

/// The other flags of `clone` that are accepted.
const OTHER_FLAGS: i32 = libc::CSIGNAL
    | libc::CLONE_VM
    | libc::CLONE_VFORK
    | libc::CLONE_PARENT
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SETTLS
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_SETTID
    | libc::CLONE_CHILD_CLEARTID
    | libc::CLONE_PIDFD
    | libc::CLONE_DETACHED
    | libc::CLONE_IO;

/// The flags that exclude `CLONE_PIDFD`.
const NOT_WITH_PIDFD: i32 = libc::CLONE_THREAD | libc::CLONE_PARENT_SETTID | libc::CLONE_DETACHED;

pub(crate) fn fork(call: &mut Call<'_>) -> Result<Pid> {
    clone(call, libc::SIGCHLD, Pointer::NULL, Pointer::NULL, Pointer::NULL, Pointer::NULL)
}

pub(crate) fn vfork(call: &mut Call<'_>) -> Result<Pid> {
    let flags = libc::SIGCHLD | libc::CLONE_VM | libc::CLONE_VFORK;
    clone(call, flags, Pointer::NULL, Pointer::NULL, Pointer::NULL, Pointer::NULL)
}

/// Creates a thread or a process, and returns its id. `fourth` and `fifth` are the address for the
/// child's id and its thread-local storage, in an order that depends on the architecture.
pub(crate) fn clone(
    call: &mut Call<'_>,
    flags: i32,
    stack: Pointer,
    parent_tid: Pointer,
    fourth: Pointer,
    fifth: Pointer,
) -> Result<Pid> {
    // A blocked handler runs again from its start. The parent of a `vfork` has its child already.
    if let Some(&child) = call.progress.state.as_ref().and_then(|state| state.downcast_ref()) {
        return wait_for_exec(call, child);
    }

    let (child_tid, tls) =
        if cfg!(target_arch = "x86_64") { (fourth, fifth) } else { (fifth, fourth) };

    let has = |flag: i32| flags & flag != 0;
    if has(!(SHARED_BY_THREADS | OTHER_FLAGS)) {
        return Err(call.refuse("`clone` with namespaces or tracing", EPERM));
    }
    if ![0, SHARED_BY_THREADS].contains(&(flags & SHARED_BY_THREADS)) {
        return Err(call.refuse("`clone` that shares only a part of a process", EINVAL));
    }
    let is_thread = has(libc::CLONE_THREAD);
    ensure(!is_thread || has(libc::CLONE_VM), EINVAL)?;
    ensure(!has(libc::CLONE_PIDFD) || !has(NOT_WITH_PIDFD), EINVAL)?;
    ensure(flags & libc::CSIGNAL <= SIGNAL_MAX, EINVAL)?;

    let zombies = call.kernel.processes.values().filter(|process| process.end.is_some()).count();
    let tasks = call.kernel.threads.len() + zombies;
    if tasks >= TASKS_MAX {
        return Err(call.refuse(format!("more than {TASKS_MAX} threads and processes"), EAGAIN));
    }
    ensure((tasks as u64) < call.process().limits.soft(libc::RLIMIT_NPROC), EAGAIN)?;

    // Create the real thread or process, and then its record in the simulated kernel.
    let (tracer, parent) = call.transport();
    let tracee = tracer.clone(parent, flags, stack, tls.0)?;
    call.kernel.last_pid += 1;
    let id = call.kernel.last_pid;
    let memory = tracee.memory();

    if !is_thread {
        let mut child = call.process().fork(id, memory, call.now());
        child.exit_signal = flags & libc::CSIGNAL;
        if has(libc::CLONE_PARENT) {
            child.parent = call.process().parent;
        }
        call.kernel.processes.insert(id, child);
    }

    let mut thread = Thread::new(id, if is_thread { call.pid } else { id }, tracee);
    thread.mask = call.thread().mask;
    thread.name.clone_from(&call.thread().name);
    if has(libc::CLONE_CHILD_CLEARTID) {
        thread.exit_futex = child_tid;
    }
    call.kernel.add_thread(thread);

    // The child exists, so a wrong address no longer fails the call.
    if has(libc::CLONE_CHILD_SETTID) {
        let _ = memory.set(child_tid, id);
    }
    if has(libc::CLONE_PARENT_SETTID) {
        let _ = call.memory.set(parent_tid, id);
    } else if has(libc::CLONE_PIDFD) {
        // The pidfd is written to the same address as the id would be.
        let fd = super::wait::pidfd_open(call, id, 0).map_or(-1, |fd| fd.0);
        let _ = call.memory.set(parent_tid, fd);
    }

    if has(libc::CLONE_VFORK) && !is_thread { wait_for_exec(call, id) } else { Ok(id) }
}

/// Blocks the parent of a `vfork` while the child uses its memory.
fn wait_for_exec(call: &mut Call<'_>, child: Pid) -> Result<Pid> {
    let process = call.kernel.processes.get(&child);
    if process.is_none_or(|process| process.has_executed || process.end.is_some()) {
        return Ok(child);
    }

    call.progress.state = Some(Box::new(child));
    let changes = call.kernel.process_changes.clone();
    Err(call.block([&changes], None, OnSignal::Wait))
}

pub(crate) fn exit(call: &mut Call<'_>, status: i32) -> Result {
    call.thread_mut().exit_code = Some(status as u8);
    Ok(())
}

pub(crate) fn exit_group(call: &mut Call<'_>, status: i32) -> Result {
    call.kernel.kill(call.pid, End::Exit(status as u8));
    Ok(())
}

pub(crate) fn set_tid_address(call: &mut Call<'_>, futex: Pointer) -> Result<Pid> {
    call.thread_mut().exit_futex = futex;
    Ok(call.tid)
}

pub(crate) fn getpid(call: &mut Call<'_>) -> Result<Pid> {
    Ok(call.pid)
}

pub(crate) fn gettid(call: &mut Call<'_>) -> Result<Pid> {
    Ok(call.tid)
}

pub(crate) fn getppid(call: &mut Call<'_>) -> Result<Pid> {
    Ok(call.process().parent)
}

pub(crate) fn getpgrp(call: &mut Call<'_>) -> Result<Pid> {
    getpgid(call, 0)
}

pub(crate) fn getpgid(call: &mut Call<'_>, pid: Pid) -> Result<Pid> {
    Ok(find(call, pid)?.group)
}

pub(crate) fn setpgid(call: &mut Call<'_>, pid: Pid, group: Pid) -> Result {
    ensure(group >= 0, EINVAL)?;
    let process = find(call, pid)?;
    let session = call.process().session;
    let pid = process.id;
    let group = if group == 0 { pid } else { group };

    if pid != call.pid {
        ensure(process.parent == call.pid, ESRCH)?;
        ensure(process.session == session, EPERM)?;
        ensure(!process.has_executed, EACCES)?;
    }

    // A session leader cannot change its group, and a group cannot span sessions.
    ensure(process.session != pid, EPERM)?;
    let members =
        call.kernel.processes_where(|other| other.group == group && other.session == session);
    ensure(group == pid || !members.is_empty(), EPERM)?;

    call.kernel.process_mut(pid).group = group;
    Ok(())
}

pub(crate) fn getsid(call: &mut Call<'_>, pid: Pid) -> Result<Pid> {
    Ok(find(call, pid)?.session)
}

pub(crate) fn setsid(call: &mut Call<'_>) -> Result<Pid> {
    let pid = call.pid;
    ensure(call.kernel.processes_where(|process| process.group == pid).is_empty(), EPERM)?;

    let process = call.process_mut();
    process.session = pid;
    process.group = pid;
    Ok(pid)
}

/// The process that has this id, or a thread with this id. 0 means the caller's process.
pub(crate) fn find<'a>(call: &'a Call<'_>, id: Pid) -> Result<&'a Process> {
    let id = if id == 0 {
        call.pid
    } else {
        call.kernel.threads.get(&id).map_or(id, |thread| thread.process)
    };
    call.kernel.processes.get(&id).ok_or(ESRCH)
}
