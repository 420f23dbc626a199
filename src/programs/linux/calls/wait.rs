//! Waiting for other processes.

use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::calls::resources::usage;
use crate::descriptors::{Events, File, Queues, READABLE};
use crate::errno::{EAGAIN, EBADF, ECHILD, EINVAL, ESRCH, Result, ensure};
use crate::memory::{Pointer, Structure};
use crate::processes::{ChildEvent, End, Pid, Process};
use crate::signals::SignalInformation;
use crate::wait_queue::WaitQueue;

/// The options that only matter for children that do not end with `SIGCHLD`.
const CLONE_OPTIONS: i32 = libc::__WALL | libc::__WCLONE | libc::__WNOTHREAD;

/// The number of bytes of a `siginfo_t` that `waitid` fills in.
const WAITID_INFORMATION_SIZE: usize = 28;

/// The children that a call waits for.
#[derive(Clone, Copy)]
enum Children {
    All,
    One(Pid),
    Group(Pid),
}

pub(crate) fn wait4(
    call: &mut Call<'_>,
    pid: Pid,
    status: Pointer,
    options: i32,
    usage: Pointer,
) -> Result<Pid> {
    ensure(
        options & !(libc::WNOHANG | libc::WUNTRACED | libc::WCONTINUED | CLONE_OPTIONS) == 0,
        EINVAL,
    )?;
    let children = match pid {
        -1 => Children::All,
        0 => Children::Group(call.process().group),
        ..0 => Children::Group(pid.checked_neg().ok_or(ESRCH)?),
        _ => Children::One(pid),
    };

    let Some((child, event)) = wait(call, children, options | libc::WEXITED, usage)? else {
        return Ok(0);
    };

    // The encoding that `WIFEXITED` and the other macros of wait(2) expect.
    let code = match event {
        ChildEvent::Ended(End::Exit(code)) => i32::from(code) << 8,
        ChildEvent::Ended(End::Signal(signal)) => signal,
        ChildEvent::Stopped(signal) => signal << 8 | 0x7f,
        ChildEvent::Continued => 0xffff,
    };
    if let Some(at) = status.optional() {
        call.memory.set(at, code)?;
    }
    Ok(child)
}

pub(crate) fn waitid(
    call: &mut Call<'_>,
    kind: u32,
    id: i32,
    information: Pointer,
    options: i32,
    usage: Pointer,
) -> Result {
    let events = libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED;
    ensure(options & !(events | libc::WNOHANG | libc::WNOWAIT | CLONE_OPTIONS) == 0, EINVAL)?;
    ensure(options & events != 0, EINVAL)?;

    let (children, is_non_blocking) = match (kind, id) {
        (libc::P_ALL, _) => (Children::All, false),
        (libc::P_PID, 1..) => (Children::One(id), false),
        (libc::P_PGID, 0) => (Children::Group(call.process().group), false),
        (libc::P_PGID, 1..) => (Children::Group(id), false),
        (libc::P_PIDFD, 0..) => {
            (Children::One(process_of(call, Fd(id))?), call.description(Fd(id))?.is_non_blocking())
        }
        _ => return Err(EINVAL),
    };

    // A non-blocking pidfd fails with `EAGAIN` where the call would block.
    let wait_options = if is_non_blocking { options | libc::WNOHANG } else { options };
    let found = wait(call, children, wait_options, usage)?;
    ensure(found.is_some() || options & libc::WNOHANG != 0, EAGAIN)?;

    let Some(at) = information.optional() else { return Ok(()) };
    let fields = match found {
        Some((child, event)) => SignalInformation::about_child(libc::SIGCHLD, child, event).0,
        None => Structure::zeroed(WAITID_INFORMATION_SIZE),
    };
    call.memory.write(at, &fields.0[..WAITID_INFORMATION_SIZE])
}

/// Takes the event of a child, and reaps it if it has ended. `None` if there is none yet, and the
/// options have `WNOHANG`.
fn wait(
    call: &mut Call<'_>,
    children: Children,
    options: i32,
    usage_at: Pointer,
) -> Result<Option<(Pid, ChildEvent)>> {
    let has = |option: i32| options & option != 0;
    let is_candidate = |child: &&Process| {
        let is_chosen = match children {
            Children::All => true,
            Children::One(pid) => child.id == pid,
            Children::Group(group) => child.group == group,
        };
        // `__WCLONE` selects the children that do not end with `SIGCHLD`, and `__WALL` selects all.
        let has_kind =
            has(libc::__WALL) || has(libc::__WCLONE) == (child.exit_signal != libc::SIGCHLD);
        child.parent == call.pid
            && is_chosen
            && has_kind
            && (child.end.is_none() || has(libc::WEXITED))
    };

    let is_wanted = |event: &ChildEvent| match event {
        ChildEvent::Ended(_) => true,
        ChildEvent::Stopped(_) => has(libc::WSTOPPED),
        ChildEvent::Continued => has(libc::WCONTINUED),
    };

    let mut candidates = call.kernel.processes.values().filter(is_candidate).peekable();
    ensure(candidates.peek().is_some(), ECHILD)?;
    let found = candidates.find_map(|child| Some((child.id, child.event.filter(is_wanted)?)));
    let Some((pid, event)) = found else {
        if has(libc::WNOHANG) {
            return Ok(None);
        }
        let changes = call.kernel.process_changes.clone();
        return Err(call.block([&changes], None, OnSignal::Restart));
    };

    let child = call.kernel.process_mut(pid);
    let time = child.processor_time + child.children_time;
    if !has(libc::WNOWAIT) {
        child.event = None;
        if child.end.is_some() {
            call.kernel.processes.remove(&pid);
            call.process_mut().children_time += time;
        }
    }

    if let Some(at) = usage_at.optional() {
        call.memory.write(at, &usage(time).0)?;
    }
    Ok(Some((pid, event)))
}

/// A descriptor that refers to a process, and is readable when that has ended.
#[derive(Debug)]
struct ProcessHandle {
    pid: Pid,
    changes: WaitQueue,
}

pub(crate) fn pidfd_open(call: &mut Call<'_>, pid: Pid, flags: i32) -> Result<Fd> {
    ensure(flags & !libc::O_NONBLOCK == 0 && pid > 0, EINVAL)?;
    ensure(call.kernel.processes.contains_key(&pid), ESRCH)?;
    let handle = ProcessHandle { pid, changes: call.kernel.process_changes.clone() };
    call.install(handle, flags | libc::O_RDWR | libc::O_CLOEXEC)
}

/// The process to which a descriptor refers. It may be gone; its id is never used again.
pub(crate) fn process_of(call: &mut Call<'_>, fd: Fd) -> Result<Pid> {
    let description = call.description(fd)?;
    if let Some(handle) = description.downcast::<ProcessHandle>() {
        return Ok(handle.pid);
    }

    // A descriptor of the process's directory in `/proc` also refers to it.
    let name = description.file.name(call);
    let digits = str::from_utf8(&name).ok().and_then(|name| name.strip_prefix("/proc/"));
    digits.ok_or(EBADF)?.parse().or(Err(EBADF))
}

impl File for ProcessHandle {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:[pidfd]".to_vec()
    }

    fn events(&self, call: &Call<'_>) -> Events {
        let has_ended =
            call.kernel.processes.get(&self.pid).is_none_or(|process| process.end.is_some());
        if has_ended { READABLE } else { 0 }
    }

    fn queues(&self) -> Option<Queues> {
        Some(Queues { readable: self.changes.clone(), writable: self.changes.clone() })
    }
}
