//! The calls that change the size of a file, make it durable, or give advice about it.

use std::rc::Rc;

use elara_base::node::inodes::{ErrorVisibility, SyncScope};
use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::calls::attributes::at_descriptor;
use crate::descriptors::Description;
use crate::errno::{
    BLOCKED, EBADF, EFBIG, EINVAL, EIO, EISDIR, ENODEV, EOPNOTSUPP, ESPIPE, Result, ensure,
};
use crate::files::{self, Inode, OpenFile, Volume};

pub(crate) fn truncate(call: &mut Call<'_>, path: PathPointer, size: i64) -> Result {
    ensure(size >= 0, EINVAL)?;
    let inode = files::find(call, Fd::WORKING_DIRECTORY, &path.read(call.memory)?, 0)?;
    ensure(!inode.is_directory(), EISDIR)?;
    ensure(inode.kind() == libc::S_IFREG, EINVAL)?;
    inode.check_access(libc::W_OK)?;

    resize(call, &inode, size as u64)
}

pub(crate) fn ftruncate(call: &mut Call<'_>, fd: Fd, size: i64) -> Result {
    ensure(size >= 0, EINVAL)?;
    let inode = at_descriptor(call, fd)?;
    ensure(inode.kind() == libc::S_IFREG && call.description(fd)?.may_write(), EINVAL)?;
    resize(call, &inode, size as u64)
}

/// Sets the size of a regular file, and updates its modification time. It may block.
fn resize(call: &mut Call<'_>, inode: &Rc<Inode>, size: u64) -> Result {
    if size > inode.size() {
        files::check_size_limit(call, size)?;
    }

    inode.prepare_change(call)?;
    inode.set_size(call, size)?;
    inode.touch(call);
    Ok(())
}

/// The disk counts a hole against its capacity, so extending the file is enough to reserve space.
pub(crate) fn fallocate(
    call: &mut Call<'_>,
    fd: Fd,
    mode: i32,
    offset: i64,
    length: i64,
) -> Result {
    let inode = at_descriptor(call, fd)?;
    ensure(offset >= 0 && length > 0, EINVAL)?;

    let keeps_size = mode & libc::FALLOC_FL_KEEP_SIZE != 0;
    let zeroes = match mode & !libc::FALLOC_FL_KEEP_SIZE {
        0 => false,
        libc::FALLOC_FL_ZERO_RANGE => true,
        libc::FALLOC_FL_PUNCH_HOLE if keeps_size => true,
        _ => return Err(EOPNOTSUPP),
    };

    ensure(call.description(fd)?.may_write(), EBADF)?;
    ensure(inode.status(call)?.mode & libc::S_IFMT != libc::S_IFIFO, ESPIPE)?;
    ensure(inode.kind() == libc::S_IFREG, ENODEV)?;
    let end = offset.checked_add(length).ok_or(EFBIG)? as u64;

    inode.prepare_change(call)?;
    if zeroes {
        inode.zero(call, offset as u64..end)?;
        inode.touch(call);
    }
    if keeps_size || end <= inode.size() { Ok(()) } else { resize(call, &inode, end) }
}

pub(crate) fn fsync(call: &mut Call<'_>, fd: Fd) -> Result<usize> {
    sync_descriptor(call, fd, SyncScope::ALL)
}

/// Syncs the data and the length. Unlike `fsync`, it leaves out the attributes, and on ext4 a
/// rename of the file.
pub(crate) fn fdatasync(call: &mut Call<'_>, fd: Fd) -> Result<usize> {
    sync_descriptor(call, fd, SyncScope::data(0..u64::MAX))
}

/// Syncs a file or a directory. For a file of the disk, it returns the pseudo-error `BLOCKED` until
/// the sync ends. The handler then runs again, and `resume_sync` has the result.
fn sync_descriptor(call: &mut Call<'_>, fd: Fd, scope: SyncScope) -> Result<usize> {
    let description = call.description(fd)?;
    let result = files::resume_sync(call).unwrap_or_else(|| begin_sync(call, fd, scope));
    with_failed_syncs(&description, result)
}

/// Turns the success of a sync into `EIO` if a sync of the file has failed, and this description
/// has not reported that yet.
pub(super) fn with_failed_syncs(description: &Description, result: Result<usize>) -> Result<usize> {
    if result == Err(BLOCKED) {
        return result;
    }

    let has_failed = description.downcast::<OpenFile>().is_some_and(OpenFile::take_failed_sync);
    if has_failed { result.and(Err(EIO)) } else { result }
}

fn begin_sync(call: &mut Call<'_>, fd: Fd, scope: SyncScope) -> Result<usize> {
    let inode = at_descriptor(call, fd)?;
    // Generated files, such as those of `/proc`, cannot be synced.
    ensure(inode.volume != Volume::System, EINVAL)?;
    match inode.kind() {
        libc::S_IFDIR => files::sync_directory(call, &inode).map(|()| 0),
        // The last argument is the call's result once the sync has succeeded.
        _ => files::sync_file(call, &inode, scope, 0),
    }
}

/// Always succeeds, because sync(2) cannot report an error.
pub(crate) fn sync(call: &mut Call<'_>) -> Result {
    // The whole node waits during this sync, so first let its output so far go out.
    call.end_turn_first()?;
    files::with_error_visibility(call, ErrorVisibility::Hidden, files::sync_all).or(Ok(()))
}

pub(crate) fn syncfs(call: &mut Call<'_>, fd: Fd) -> Result {
    if at_descriptor(call, fd)?.volume == Volume::Disk { files::sync_all(call) } else { Ok(()) }
}

/// Only checks its arguments. The real call guarantees no durability: it flushes neither metadata
/// nor the cache of the device.
pub(crate) fn sync_file_range(
    call: &mut Call<'_>,
    fd: Fd,
    offset: i64,
    length: i64,
    flags: u32,
) -> Result {
    const FLAGS: u32 = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;

    let inode = at_descriptor(call, fd)?;
    ensure(flags & !FLAGS == 0, EINVAL)?;
    ensure(offset >= 0 && length >= 0 && offset.checked_add(length).is_some(), EINVAL)?;
    ensure(matches!(inode.kind(), libc::S_IFREG | libc::S_IFDIR), ESPIPE)
}

pub(crate) fn fadvise64(
    call: &mut Call<'_>,
    fd: Fd,
    _offset: i64,
    length: i64,
    advice: i32,
) -> Result {
    let status = at_descriptor(call, fd)?.status(call)?;
    ensure(status.mode & libc::S_IFMT != libc::S_IFIFO, ESPIPE)?;
    ensure(length >= 0, EINVAL)?;
    ensure((libc::POSIX_FADV_NORMAL..=libc::POSIX_FADV_NOREUSE).contains(&advice), EINVAL)
}

pub(crate) fn readahead(call: &mut Call<'_>, fd: Fd, _offset: i64, _count: usize) -> Result {
    ensure(call.description(fd)?.may_read(), EBADF)?;
    ensure(at_descriptor(call, fd)?.kind() == libc::S_IFREG, EINVAL)
}
