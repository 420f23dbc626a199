//! Reading, writing and seeking, for every kind of file.
//!
//! Every read and write is a call of `transfer`. An offset of `None` uses and moves the file's own
//! position. Only `preadv2` and `pwritev2` have flags; the others pass `NO_FLAGS`.

use nix::libc;

use crate::arguments::{DataPointer, Fd, OUT, VectorsPointer};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::Transfer;
use crate::errno::{EBADF, EINVAL, EOPNOTSUPP, ESPIPE, Result, ensure};
use crate::memory::Pointer;

/// None of the `RWF_*` flags of `preadv2` and `pwritev2`.
const NO_FLAGS: i32 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Read,
    Write,
}

/// The memory of the program that a transfer reads or fills.
#[derive(Clone, Copy, Debug)]
pub(super) enum UserBuffers {
    /// An address and a length.
    Single(Pointer, usize),
    /// An array of `iovec`, and the number of its elements.
    Vectored(Pointer, u32),
}

pub(crate) fn read(
    call: &mut Call<'_>,
    fd: Fd,
    buffer: DataPointer<OUT>,
    count: usize,
) -> Result<usize> {
    transfer(call, Direction::Read, fd, UserBuffers::Single(buffer.0, count), None, NO_FLAGS)
}

pub(crate) fn write(call: &mut Call<'_>, fd: Fd, data: DataPointer, count: usize) -> Result<usize> {
    transfer(call, Direction::Write, fd, UserBuffers::Single(data.0, count), None, NO_FLAGS)
}

pub(crate) fn pread64(
    call: &mut Call<'_>,
    fd: Fd,
    buffer: DataPointer<OUT>,
    count: usize,
    offset: i64,
) -> Result<usize> {
    let buffers = UserBuffers::Single(buffer.0, count);
    transfer(call, Direction::Read, fd, buffers, Some(offset), NO_FLAGS)
}

pub(crate) fn pwrite64(
    call: &mut Call<'_>,
    fd: Fd,
    data: DataPointer,
    count: usize,
    offset: i64,
) -> Result<usize> {
    transfer(call, Direction::Write, fd, UserBuffers::Single(data.0, count), Some(offset), NO_FLAGS)
}

pub(crate) fn readv(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer<OUT>,
    count: u32,
) -> Result<usize> {
    transfer(call, Direction::Read, fd, UserBuffers::Vectored(vectors.0, count), None, NO_FLAGS)
}

pub(crate) fn writev(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer,
    count: u32,
) -> Result<usize> {
    transfer(call, Direction::Write, fd, UserBuffers::Vectored(vectors.0, count), None, NO_FLAGS)
}

pub(crate) fn preadv(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer<OUT>,
    count: u32,
    offset: i64,
) -> Result<usize> {
    let buffers = UserBuffers::Vectored(vectors.0, count);
    transfer(call, Direction::Read, fd, buffers, Some(offset), NO_FLAGS)
}

pub(crate) fn pwritev(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer,
    count: u32,
    offset: i64,
) -> Result<usize> {
    let buffers = UserBuffers::Vectored(vectors.0, count);
    transfer(call, Direction::Write, fd, buffers, Some(offset), NO_FLAGS)
}

/// Like `preadv`, with flags. An `offset` of -1 stands for the file's position. The high half of
/// the offset is unused on 64-bit machines.
pub(crate) fn preadv2(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer<OUT>,
    count: u32,
    offset: i64,
    _offset_high: Pointer,
    flags: i32,
) -> Result<usize> {
    let offset = (offset != -1).then_some(offset);
    transfer(call, Direction::Read, fd, UserBuffers::Vectored(vectors.0, count), offset, flags)
}

/// Like `pwritev`, with flags. The offset is as in `preadv2`.
pub(crate) fn pwritev2(
    call: &mut Call<'_>,
    fd: Fd,
    vectors: VectorsPointer,
    count: u32,
    offset: i64,
    _offset_high: Pointer,
    flags: i32,
) -> Result<usize> {
    let offset = (offset != -1).then_some(offset);
    transfer(call, Direction::Write, fd, UserBuffers::Vectored(vectors.0, count), offset, flags)
}

/// Reads or writes a descriptor, and returns the number of bytes. With an `offset`, the file's
/// position stays as it is. `flags` are those of `preadv2`.
pub(super) fn transfer(
    call: &mut Call<'_>,
    direction: Direction,
    fd: Fd,
    user_buffers: UserBuffers,
    offset: Option<i64>,
    flags: i32,
) -> Result<usize> {
    let offset = offset.map(u64::try_from).transpose().or(Err(EINVAL))?;
    let description = call.description(fd)?;
    ensure(!description.is_path_only(), EBADF)?;
    ensure(offset.is_none() || description.file.is_seekable(), ESPIPE)?;
    let is_read = direction == Direction::Read;
    ensure(if is_read { description.may_read() } else { description.may_write() }, EBADF)?;

    let buffers = match user_buffers {
        UserBuffers::Single(at, length) => Buffers::single(call.memory, at, length),
        UserBuffers::Vectored(array, count) => {
            Buffers::vectored(call.memory, array, count as usize)?
        }
    };
    if let Some(offset) = offset {
        ensure(i64::try_from(offset + buffers.len() as u64).is_ok(), EINVAL)?;
    }
    let flags = description.flags.get() | status_flags(flags)?;
    // As in Linux, an empty vectored transfer succeeds without reaching the file.
    if matches!(user_buffers, UserBuffers::Vectored(..)) && buffers.len() == 0 {
        return Ok(0);
    }

    let transfer = Transfer { buffers: &buffers, offset, flags };
    let count = if is_read {
        description.file.read(call, &transfer)
    } else {
        description.file.write(call, &transfer)
    }?;
    assert!(count <= buffers.len(), "a file transfers no more than it was asked to");
    Ok(count)
}

/// The flags of `open` that have the effect of these flags of `preadv2`.
fn status_flags(flags: i32) -> Result<i32> {
    const EQUIVALENTS: [(i32, i32); 5] = [
        (libc::RWF_HIPRI, 0),
        (libc::RWF_DSYNC, libc::O_DSYNC),
        (libc::RWF_SYNC, libc::O_SYNC),
        (libc::RWF_NOWAIT, libc::O_NONBLOCK),
        (libc::RWF_APPEND, libc::O_APPEND),
    ];

    let mut unknown = flags;
    let mut status = 0;
    for (flag, equivalent) in EQUIVALENTS {
        if flags & flag != 0 {
            unknown &= !flag;
            status |= equivalent;
        }
    }
    ensure(unknown == 0, EOPNOTSUPP)?;
    Ok(status)
}

pub(crate) fn lseek(call: &mut Call<'_>, fd: Fd, offset: i64, whence: i32) -> Result<u64> {
    let description = call.description(fd)?;
    ensure(!description.is_path_only(), EBADF)?;
    ensure((libc::SEEK_SET..=libc::SEEK_HOLE).contains(&whence), EINVAL)?;
    description.file.seek(call, offset, whence)
}
