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

/// The end of a lock that covers all that the file will ever have.
const END: u64 = 1 << 63;

pub(crate) fn flock(call: &mut Call<'_>, fd: Fd, operation: i32) -> Result {
    let kind = operation & !libc::LOCK_NB;
    ensure(matches!(kind, libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN), EINVAL)?;
    let description = files::opened(call, fd)?;
    // Programs lock their log, which may be a pipe. Nobody else has that open.
    let Some(file) = description.downcast::<OpenFile>() else { return Ok(()) };
    let (locks, owner) = (&file.inode.locks, LockOwner::Whole(file.id));
    // A conversion is not atomic: the old lock is gone even if the new one must wait.
    locks.release(owner, 0..END);
    let lock =
        FileLock { owner, through: file.id, range: 0..END, is_exclusive: kind == libc::LOCK_EX };
    if kind == libc::LOCK_UN { Ok(()) } else { acquire(call, file, lock, operation == kind) }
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
    // As for `flock`, nothing conflicts with the lock of a pipe.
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
        describe(&mut request, file.inode.locks.conflict(&lock));
        return call.memory.write(argument, &request.0);
    }
    if kind == libc::F_UNLCK {
        file.inode.locks.release(owner, lock.range);
        return Ok(());
    }
    ensure(
        if lock.is_exclusive { description.may_write() } else { description.may_read() },
        EBADF,
    )?;
    acquire(call, file, lock, matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW))
}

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

fn describe(answer: &mut Structure, conflict: Option<FileLock>) {
    let Some(FileLock { owner, range, is_exclusive, .. }) = conflict else {
        answer.set(offset_of!(Flock, l_type), libc::F_UNLCK as i16);
        return;
    };
    answer
        .set(
            offset_of!(Flock, l_type),
            if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as i16,
        )
        .set(offset_of!(Flock, l_whence), libc::SEEK_SET as i16)
        .set(offset_of!(Flock, l_start), range.start)
        .set(offset_of!(Flock, l_len), if range.end == END { 0 } else { range.end - range.start })
        .set(offset_of!(Flock, l_pid), if let LockOwner::Process(id) = owner { id } else { -1 });
}

fn acquire(call: &mut Call<'_>, file: &OpenFile, lock: FileLock, waits: bool) -> Result {
    let locks = &file.inode.locks;
    call.progress.state = None;
    let Some(conflict) = locks.conflict(&lock) else {
        locks.set(lock);
        return Ok(());
    };
    ensure(waits, EAGAIN)?;
    if let (LockOwner::Process(waiter), LockOwner::Process(holder)) = (lock.owner, conflict.owner) {
        let waits = &mut call.kernel.files.lock_waits;
        waits.retain(|wait| wait.strong_count() > 0);
        // A wait counts only while its conflict stands: a woken thread may not have run yet.
        let standing = || {
            waits
                .iter()
                .filter_map(Weak::upgrade)
                .filter(|it| it.released.wake_ups() == it.wake_ups)
        };
        let awaited =
            |process: &Pid| standing().find(|it| it.waiter == *process).map(|it| it.holder);
        let mut chain = std::iter::successors(Some(holder), awaited).take(waits.len() + 1);
        ensure(!chain.any(|process| process == waiter), EDEADLK)?;
        let released = locks.released.clone();
        let wait =
            Rc::new(files::LockWait { waiter, holder, wake_ups: released.wake_ups(), released });
        waits.push(Rc::downgrade(&wait));
        call.progress.state = Some(Box::new(wait));
    }
    Err(call.block([&locks.released], None, OnSignal::Restart))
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
