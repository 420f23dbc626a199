//! Advisory locks and seals: flock(2), and their commands of fcntl(2).

use std::mem::offset_of;
use std::ops::Range;
use std::rc::{Rc, Weak};

use nix::libc::{self, flock as Flock};

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::descriptors::Description;
use crate::errno::{EAGAIN, EBADF, EDEADLK, EINVAL, EOVERFLOW, EPERM, Result, ensure};
use crate::files::{self, FileLock, LockOwner, OpenFile, Volume};
use crate::memory::{Pointer, Structure};
use crate::processes::Pid;

/// The end of a lock that extends to the end of the file, however much the file grows.
const END: u64 = 1 << 63;

pub(crate) fn flock(call: &mut Call<'_>, fd: Fd, operation: i32) -> Result {
    let kind = operation & !libc::LOCK_NB;
    ensure(matches!(kind, libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN), EINVAL)?;
    let description = files::opened(call, fd)?;
    // Programs lock their log, which may be a pipe. Nobody else has that open.
    let Some(file) = description.downcast::<OpenFile>() else { return Ok(()) };

    // A conversion is not atomic: the old lock is gone even if the new one must wait.
    let owner = LockOwner::Whole(file.id);
    file.inode.locks.release(owner, 0..END);
    if kind == libc::LOCK_UN {
        return Ok(());
    }

    let lock =
        FileLock { owner, through: file.id, range: 0..END, is_exclusive: kind == libc::LOCK_EX };
    let may_block = operation & libc::LOCK_NB == 0;
    acquire(call, file, lock, may_block)
}

/// Handles `F_GETLK`, `F_SETLK` and `F_SETLKW`, and their forms for open file descriptions.
pub(crate) fn fcntl_lock(
    call: &mut Call<'_>,
    description: &Rc<Description>,
    command: i32,
    argument: Pointer,
) -> Result {
    let mut request = call.memory.structure(argument, size_of::<Flock>())?;
    let kind = i32::from(request.get::<i16>(offset_of!(Flock, l_type)));
    let is_query = matches!(command, libc::F_GETLK | libc::F_OFD_GETLK);
    ensure(
        matches!(kind, libc::F_RDLCK | libc::F_WRLCK) || (kind == libc::F_UNLCK && !is_query),
        EINVAL,
    )?;

    // A pipe or a socket has no table of locks. It gets a temporary one, so that, as with `flock`,
    // nothing conflicts with its lock.
    let unshared = OpenFile::new(call, files::inode_of(description));
    let file = description.downcast::<OpenFile>().unwrap_or(&unshared);
    let owner = if matches!(command, libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW) {
        LockOwner::Process(call.pid)
    } else {
        ensure(request.get::<Pid>(offset_of!(Flock, l_pid)) == 0, EINVAL)?;
        LockOwner::Description(file.id)
    };
    let lock = FileLock {
        owner,
        through: file.id,
        range: range_of(file, &request)?,
        is_exclusive: kind == libc::F_WRLCK,
    };

    if is_query {
        describe_conflict(&mut request, file.inode.locks.conflict(&lock));
        return call.memory.write(argument, &request.0);
    }
    if kind == libc::F_UNLCK {
        file.inode.locks.release(owner, lock.range);
        return Ok(());
    }

    let has_access =
        if lock.is_exclusive { description.may_write() } else { description.may_read() };
    ensure(has_access, EBADF)?;
    let may_block = matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW);
    acquire(call, file, lock, may_block)
}

/// The bytes that a `struct flock` covers. A length of 0 reaches to the end of the file, and a
/// negative one covers the bytes before the start.
fn range_of(file: &OpenFile, request: &Structure) -> Result<Range<u64>> {
    let base = match request.get::<i16>(offset_of!(Flock, l_whence)).into() {
        libc::SEEK_SET => 0,
        libc::SEEK_CUR => file.position.get(),
        libc::SEEK_END => file.inode.size(),
        _ => return Err(EINVAL),
    };

    let start =
        (base as i64).checked_add(request.get(offset_of!(Flock, l_start))).ok_or(EOVERFLOW)?;
    let start = u64::try_from(start).or(Err(EINVAL))?;

    let range = match request.get::<i64>(offset_of!(Flock, l_len)) {
        0 => start..END,
        length @ 1.. => start..start + length as u64,
        length => start.checked_add_signed(length).ok_or(EINVAL)?..start,
    };
    ensure(range.end <= END, EOVERFLOW)?;
    Ok(range)
}

/// Fills in the answer to `F_GETLK`.
fn describe_conflict(answer: &mut Structure, conflict: Option<FileLock>) {
    let Some(FileLock { owner, range, is_exclusive, .. }) = conflict else {
        answer.set(offset_of!(Flock, l_type), libc::F_UNLCK as i16);
        return;
    };

    let kind = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
    let length = if range.end == END { 0 } else { range.end - range.start };
    let pid = if let LockOwner::Process(id) = owner { id } else { -1 };
    answer
        .set(offset_of!(Flock, l_type), kind as i16)
        .set(offset_of!(Flock, l_whence), libc::SEEK_SET as i16)
        .set(offset_of!(Flock, l_start), range.start)
        .set(offset_of!(Flock, l_len), length)
        .set(offset_of!(Flock, l_pid), pid);
}

/// Takes a lock. On a conflict, fails with `EAGAIN`, or with `may_block` waits for a release; the
/// handler then runs again from its start.
fn acquire(call: &mut Call<'_>, file: &OpenFile, lock: FileLock, may_block: bool) -> Result {
    // End the wait of the previous attempt.
    call.progress.state = None;

    let locks = &file.inode.locks;
    let Some(conflict) = locks.conflict(&lock) else {
        locks.set(lock);
        return Ok(());
    };
    ensure(may_block, EAGAIN)?;

    // As in Linux, deadlocks are detected only among the locks of processes.
    if let LockOwner::Process(waiter) = lock.owner
        && let LockOwner::Process(holder) = conflict.owner
    {
        // Record who waits for whom. The call owns its entry, so that expires with the call.
        let waits = &mut call.kernel.files.lock_waits;
        waits.retain(|wait| wait.strong_count() > 0);
        ensure(!would_deadlock(waits, waiter, holder), EDEADLK)?;

        let released = locks.released.clone();
        let wait =
            Rc::new(files::LockWait { waiter, holder, wake_ups: released.wake_ups(), released });
        waits.push(Rc::downgrade(&wait));
        call.progress.state = Some(Box::new(wait));
    }
    Err(call.block([&locks.released], None, OnSignal::Restart))
}

/// Whether `holder` already waits for `waiter`, directly or through other processes.
fn would_deadlock(waits: &[Weak<files::LockWait>], waiter: Pid, holder: Pid) -> bool {
    let awaited_by = |process: &Pid| {
        // A wait that has been woken does not count, although its thread may not have run yet.
        let is_blocked = |wait: &files::LockWait| wait.released.wake_ups() == wait.wake_ups;
        let mut waits = waits.iter().filter_map(Weak::upgrade);
        waits.find(|wait| is_blocked(wait) && wait.waiter == *process).map(|wait| wait.holder)
    };

    let mut chain = std::iter::successors(Some(holder), awaited_by).take(waits.len() + 1);
    chain.any(|process| process == waiter)
}

/// Handles `F_GET_SEALS` and `F_ADD_SEALS`.
pub(crate) fn fcntl_seals(description: &Rc<Description>, command: i32, added: i32) -> Result<i64> {
    const SEALS: i32 = libc::F_SEAL_SEAL
        | libc::F_SEAL_SHRINK
        | libc::F_SEAL_GROW
        | libc::F_SEAL_WRITE
        | libc::F_SEAL_FUTURE_WRITE;
    let inode = files::inode_of(description);
    ensure(inode.volume == Volume::Memory && inode.kind() == libc::S_IFREG, EINVAL)?;
    let seals = &mut inode.content()?.borrow_mut().seals;

    if command == libc::F_GET_SEALS {
        return Ok((*seals).into());
    }

    ensure(added & !SEALS == 0, EINVAL)?;
    ensure(description.may_write() && *seals & libc::F_SEAL_SEAL == 0, EPERM)?;
    *seals |= added;
    Ok(0)
}
