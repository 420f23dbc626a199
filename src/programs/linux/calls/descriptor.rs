//! The calls that close, copy and control descriptors of every kind, and those that make pipes.

use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::calls::lock::{fcntl_lock, fcntl_seals};
use crate::descriptors::{Description, OnExec};
use crate::errno::{EBADF, EINVAL, ESRCH, Result, ensure};
use crate::files::{self, OpenFile};
use crate::memory::{Pointer, Structure};
use crate::pipes::{self, Pipe, PipeEnd};
use crate::processes::Pid;

/// The status flags that `F_SETFL` changes.
const SETTABLE: i32 =
    libc::O_APPEND | libc::O_ASYNC | libc::O_DIRECT | libc::O_NOATIME | libc::O_NONBLOCK;

/// The commands of `fcntl` that the C library hides, and the kinds of owners in `f_owner_ex`.
const F_SETOWN_EX: i32 = 15;
const F_GETOWN_EX: i32 = 16;
const F_OWNER_PID: i32 = 1;
const F_OWNER_PGRP: i32 = 2;

/// The layout of `struct f_owner_ex`.
const OWNER_SIZE: usize = 8;
const OWNER_TYPE: usize = 0;
const OWNER_PID: usize = 4;

/// The flag of `F_NOTIFY` that names no event.
const DN_MULTISHOT: i32 = i32::MIN;

/// The descriptor is closed even if the call fails.
pub(crate) fn close(call: &mut Call<'_>, fd: Fd) -> Result {
    let description = Rc::clone(call.process().descriptors.get(fd)?);
    call.process_mut().descriptors.close(fd)?;

    // The last close of a writable file may report a failed write-back. It makes nothing durable.
    let is_last_reference = Rc::strong_count(&description) == 1;
    if is_last_reference
        && description.may_write()
        && let Some(file) = description.downcast::<OpenFile>()
    {
        files::flush(call, &file.inode)?;
    }
    Ok(())
}

/// `CLOSE_RANGE_UNSHARE` has no effect: the threads of a process always share their descriptors.
pub(crate) fn close_range(call: &mut Call<'_>, first: u32, last: u32, flags: u32) -> Result {
    ensure(flags & !(libc::CLOSE_RANGE_CLOEXEC | libc::CLOSE_RANGE_UNSHARE) == 0, EINVAL)?;
    ensure(first <= last, EINVAL)?;

    let is_in_range = |fd: Fd| (first..=last).contains(&(fd.0 as u32));
    let descriptors = &mut call.process_mut().descriptors;
    if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
        descriptors.close_where(|fd, _| is_in_range(fd));
        return Ok(());
    }

    let fds: Vec<Fd> = descriptors.iter().map(|(fd, _)| fd).filter(|&fd| is_in_range(fd)).collect();
    for fd in fds {
        descriptors.descriptor_mut(fd)?.on_exec = OnExec::Close;
    }
    Ok(())
}

pub(crate) fn dup(call: &mut Call<'_>, old: Fd) -> Result<Fd> {
    let description = call.description(old)?;
    call.install_description(description, OnExec::Keep)
}

pub(crate) fn dup2(call: &mut Call<'_>, old: Fd, new: Fd) -> Result<Fd> {
    if old == new { call.description(old).map(|_| new) } else { dup3(call, old, new, 0) }
}

pub(crate) fn dup3(call: &mut Call<'_>, old: Fd, new: Fd, flags: i32) -> Result<Fd> {
    ensure(flags & !libc::O_CLOEXEC == 0 && old != new, EINVAL)?;
    ensure((new.0 as usize) < call.process().limits.descriptors(), EBADF)?;
    let description = call.description(old)?;

    let descriptors = &mut call.process_mut().descriptors;
    _ = descriptors.close(new);
    descriptors.insert(new, description, OnExec::of(flags, libc::O_CLOEXEC));
    Ok(new)
}

pub(crate) fn pipe(call: &mut Call<'_>, ends: Pointer) -> Result {
    pipe2(call, ends, 0)
}

pub(crate) fn pipe2(call: &mut Call<'_>, ends: Pointer, flags: i32) -> Result {
    ensure(flags & !(libc::O_CLOEXEC | libc::O_NONBLOCK | libc::O_DIRECT) == 0, EINVAL)?;
    if flags & libc::O_DIRECT != 0 {
        return Err(
            call.refuse("a pipe of packets (use `socketpair` with `SOCK_SEQPACKET`)", EINVAL)
        );
    }

    // Nothing may fail after the first end has its descriptor.
    let descriptors = &call.process().descriptors;
    let limit = call.process().limits.descriptors();
    let first = descriptors.lowest_free(0, limit)?;
    let second = descriptors.lowest_free(first.0 as usize + 1, limit)?;
    call.memory.write(ends, [first.0, second.0].map(i32::to_le_bytes).as_flattened())?;

    let [reader, writer] = pipes::pair(call.kernel.new_inode());
    let installed = [
        call.install(reader, flags | libc::O_RDONLY)?,
        call.install(writer, flags | libc::O_WRONLY)?,
    ];
    assert!(installed == [first, second], "the program has the numbers of the ends");
    Ok(())
}

/// The argument is a number or an address, depending on the command.
pub(crate) fn fcntl(call: &mut Call<'_>, fd: Fd, command: i32, argument: Pointer) -> Result<i64> {
    let description = call.description(fd)?;
    let number = argument.0 as i32;

    match command {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
            let on_exec =
                if command == libc::F_DUPFD_CLOEXEC { OnExec::Close } else { OnExec::Keep };
            duplicate_from(call, description, number, on_exec)
        }
        libc::F_GETFD => {
            let on_exec = call.process_mut().descriptors.descriptor_mut(fd)?.on_exec;
            Ok((on_exec == OnExec::Close).into())
        }
        libc::F_SETFD => set_on_exec(call, fd, OnExec::of(number, libc::FD_CLOEXEC)),
        libc::F_GETFL => Ok(description.flags.get().into()),
        _ if description.is_path_only() => Err(EBADF),
        libc::F_SETFL => set_flags(call, &description, SETTABLE, number),
        libc::F_GETLK
        | libc::F_SETLK
        | libc::F_SETLKW
        | libc::F_OFD_GETLK
        | libc::F_OFD_SETLK
        | libc::F_OFD_SETLKW => fcntl_lock(call, &description, command, argument).map(|()| 0),
        libc::F_GET_SEALS | libc::F_ADD_SEALS => fcntl_seals(&description, command, number),
        libc::F_GETPIPE_SZ => Ok(pipe_of(&description)?.capacity() as i64),
        libc::F_SETPIPE_SZ => Ok(pipe_of(&description)?.resize(number as u32 as usize)? as i64),
        libc::F_GETOWN => Ok(description.owner.get().into()),
        libc::F_SETOWN => set_owner(call, &description, number),
        F_GETOWN_EX => {
            let owner = description.owner.get();
            let kind = if owner < 0 { F_OWNER_PGRP } else { F_OWNER_PID };
            let mut fields = Structure::zeroed(OWNER_SIZE);
            fields.set(OWNER_TYPE, kind).set(OWNER_PID, owner.abs());
            call.memory.write(argument, &fields.0).map(|()| 0)
        }
        F_SETOWN_EX => {
            let owner = call.memory.structure(argument, OWNER_SIZE)?;
            let kind: i32 = owner.get(OWNER_TYPE);
            let id: Pid = owner.get(OWNER_PID);
            ensure((0..=F_OWNER_PGRP).contains(&kind), EINVAL)?;
            ensure(id >= 0, ESRCH)?;
            set_owner(call, &description, if kind == F_OWNER_PGRP { -id } else { id })
        }
        libc::F_GETLEASE => Ok(libc::F_UNLCK.into()),
        libc::F_SETLEASE => Err(call.refuse("a lease on a file (use a lock)", EINVAL)),
        // A request for no event only cancels notifications, so it can succeed.
        libc::F_NOTIFY if number & !DN_MULTISHOT == 0 => Ok(0),
        libc::F_NOTIFY => {
            Err(call.refuse("`F_NOTIFY` (look at the directory from time to time)", EINVAL))
        }
        _ => Err(call.refuse(format!("the command {command} of `fcntl`"), EINVAL)),
    }
}

pub(crate) fn ioctl(call: &mut Call<'_>, fd: Fd, request: u32, argument: Pointer) -> Result<i64> {
    let description = call.description(fd)?;
    ensure(!description.is_path_only(), EBADF)?;

    let flag = match libc::Ioctl::from(request) {
        libc::FIOCLEX => return set_on_exec(call, fd, OnExec::Close),
        libc::FIONCLEX => return set_on_exec(call, fd, OnExec::Keep),
        libc::FIONBIO => libc::O_NONBLOCK,
        libc::FIOASYNC => libc::O_ASYNC,
        _ => return description.file.ioctl(call, request, argument),
    };

    let is_on = call.memory.get::<i32>(argument)? != 0;
    set_flags(call, &description, flag, if is_on { flag } else { 0 })
}

/// Gives a description the lowest free descriptor from `first` on.
fn duplicate_from(
    call: &mut Call<'_>,
    description: Rc<Description>,
    first: i32,
    on_exec: OnExec,
) -> Result<i64> {
    let process = call.process_mut();
    let limit = process.limits.descriptors();
    ensure((first as usize) < limit, EINVAL)?;

    let fd = process.descriptors.lowest_free(first as usize, limit)?;
    process.descriptors.insert(fd, description, on_exec);
    Ok(fd.0.into())
}

fn set_on_exec(call: &mut Call<'_>, fd: Fd, on_exec: OnExec) -> Result<i64> {
    call.process_mut().descriptors.descriptor_mut(fd)?.on_exec = on_exec;
    Ok(0)
}

/// Sets the status flags in `mask` to their values in `flags`.
fn set_flags(call: &mut Call<'_>, description: &Description, mask: i32, flags: i32) -> Result<i64> {
    assert!(mask & !SETTABLE == 0, "the access mode never changes");
    if flags & mask & libc::O_ASYNC != 0 {
        // Some servers set the flag and do not need the signal. So the call succeeds, and only a
        // report names it.
        _ = call.refuse("`SIGIO` (use `poll` or `epoll`)", EINVAL);
    }
    description.flags.set(description.flags.get() & !mask | flags & mask);
    Ok(0)
}

/// The owner is a thread or a process, the negative id of a process group, or 0 for nobody.
fn set_owner(call: &mut Call<'_>, description: &Description, owner: Pid) -> Result<i64> {
    ensure(owner != Pid::MIN, EINVAL)?;
    let is_group = call.kernel.processes.values().any(|process| process.group == -owner);
    let exists =
        call.kernel.processes.contains_key(&owner) || call.kernel.threads.contains_key(&owner);
    ensure(owner == 0 || is_group || exists, ESRCH)?;

    description.owner.set(owner);
    Ok(0)
}

fn pipe_of(description: &Description) -> Result<&Pipe> {
    description.downcast::<PipeEnd>().map(|end| &*end.pipe).ok_or(EBADF)
}
