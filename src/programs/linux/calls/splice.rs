//! The calls that move bytes from one descriptor to another.
//!
//! Each looks at the source's next bytes, writes them, and only then takes from the source as many
//! as the destination has accepted. So no byte is lost if the destination blocks or fails. Like
//! `write`, each may move fewer bytes than it was asked to.
//!
//! A handler that blocks runs again from its start. If it was waiting for the sync of an `O_SYNC`
//! destination, the bytes have moved already, and `resume_sync` has the result.

use std::cell::RefCell;
use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::buffers::Buffers;
use crate::call::{Call, OnSignal};
use crate::descriptors::{Description, Transfer};
use crate::errno::{EAGAIN, EBADF, EINVAL, EISDIR, ESPIPE, Result, ensure};
use crate::files;
use crate::memory::Pointer;
use crate::pipes::{Pipe, PipeEnd};

/// The greatest number of bytes that one call moves to a file, and to a stream, which seldom
/// accepts more.
const CHUNK_FILE_MAX: usize = 16 << 20;
const CHUNK_STREAM_MAX: usize = 256 << 10;

const SPLICE_FLAGS: u32 =
    libc::SPLICE_F_MOVE | libc::SPLICE_F_NONBLOCK | libc::SPLICE_F_MORE | libc::SPLICE_F_GIFT;

/// The source or the destination.
#[derive(Debug)]
struct End {
    description: Rc<Description>,
    /// If the program has passed no offset, the call uses the file's own position.
    offset: Option<ExplicitOffset>,
}

/// An offset that the program has passed by pointer. The call advances it.
#[derive(Clone, Copy, Debug)]
struct ExplicitOffset {
    value: u64,
    address: Pointer,
}

impl End {
    fn new(call: &mut Call<'_>, fd: Fd, offset_at: Pointer) -> Result<Self> {
        let description = call.description(fd)?;
        let Some(address) = offset_at.optional() else {
            return Ok(Self { description, offset: None });
        };

        ensure(description.file.is_seekable(), ESPIPE)?;
        let value = u64::try_from(call.memory.get::<i64>(address)?).or(Err(EINVAL))?;
        ensure(i64::try_from(value + CHUNK_FILE_MAX as u64).is_ok(), EINVAL)?;
        Ok(Self { description, offset: Some(ExplicitOffset { value, address }) })
    }

    fn pipe(&self) -> Option<&Rc<Pipe>> {
        self.description.downcast::<PipeEnd>().map(|end| &end.pipe)
    }

    fn is_appending(&self) -> bool {
        self.description.file.is_seekable() && self.description.flags.get() & libc::O_APPEND != 0
    }

    fn position(&self, call: &mut Call<'_>) -> Result<u64> {
        match self.offset {
            Some(offset) => Ok(offset.value),
            None => self.description.file.seek(call, 0, libc::SEEK_CUR),
        }
    }

    /// The position of the next byte, unless it is a stream.
    fn start(&self, call: &mut Call<'_>) -> Result<Option<u64>> {
        if self.description.file.is_seekable() { self.position(call).map(Some) } else { Ok(None) }
    }

    /// Returns the next bytes. They stay in a pipe or a seekable file, but other sources lose them.
    fn peek(&self, call: &mut Call<'_>, count: usize, is_non_blocking: bool) -> Result<Vec<u8>> {
        if let Some(pipe) = self.pipe() {
            return pipe.peek(call, count, is_non_blocking);
        }

        let file = &self.description.file;
        let offset = self.start(call)?;
        let buffers = Buffers::Kernel(RefCell::new(vec![0; count]));
        let transfer = Transfer { buffers: &buffers, offset, flags: self.description.flags.get() };

        // `transferred` must count only the bytes that the call has written. A read from a socket
        // would add its own count, so set the value aside during the read.
        let written = std::mem::take(&mut call.progress.transferred);
        let count = file.read(call, &transfer);
        call.progress.transferred = written.min(count.unwrap_or(written));

        buffers.gather(0, count?)
    }

    /// Removes from the source the first `count` bytes that `peek` has returned. `start` is the
    /// source's position before `peek`; `None` for a stream.
    fn consume(&self, call: &mut Call<'_>, start: Option<u64>, count: usize) -> Result {
        if let Some(pipe) = self.pipe() {
            pipe.consume(count);
        } else if self.offset.is_none()
            && let Some(start) = start
        {
            // Seek to an absolute position, not by `count`: the destination may be the same
            // description, whose position its write has moved already.
            self.description.file.seek(call, (start + count as u64) as i64, libc::SEEK_SET)?;
        }
        self.advance_offset(call, count)
    }

    /// Writes some of the bytes. It blocks only if a stream has accepted none.
    fn write(&self, call: &mut Call<'_>, bytes: Vec<u8>, is_non_blocking: bool) -> Result<usize> {
        let file = &self.description.file;
        let buffers = Buffers::Kernel(RefCell::new(bytes));
        let offset = self.offset.map(|offset| offset.value);
        // The file must neither block nor sync here: the match below blocks, and `sync` comes
        // later.
        let transfer = Transfer {
            buffers: &buffers,
            offset,
            flags: self.description.flags.get() & !libc::O_SYNC | libc::O_NONBLOCK,
        };

        match (file.write(call, &transfer), file.queues()) {
            (Ok(count), _) => self.advance_offset(call, count).map(|()| count),
            (Err(EAGAIN), _) if call.progress.transferred > 0 => Ok(call.progress.transferred),
            (Err(EAGAIN), Some(queues)) if !is_non_blocking => {
                Err(call.block([&queues.writable], None, OnSignal::Restart))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Applies `O_SYNC` or `O_DSYNC` to the bytes that were just written. It comes last, because
    /// the source may change during the wait.
    fn sync(&self, call: &mut Call<'_>, count: usize) -> Result<usize> {
        let inode = files::inode_of(&self.description);
        let is_synchronous = self.description.flags.get() & libc::O_DSYNC != 0;
        if count == 0 || !is_synchronous || inode.kind() != libc::S_IFREG {
            return Ok(count);
        }

        // The write has moved the file's position, but not our copy of an explicit offset.
        let position = self.position(call)?;
        let end = if self.offset.is_some() { position + count as u64 } else { position };
        let scope = files::sync_after_write(self.description.flags.get(), end - count as u64..end);
        files::sync_file(call, &inode, scope, count)
    }

    fn advance_offset(&self, call: &Call<'_>, count: usize) -> Result {
        let Some(offset) = self.offset else { return Ok(()) };
        call.memory.set(offset.address, offset.value + count as u64)
    }
}

/// Writes the source's next bytes to the destination, and returns their number. They are still in
/// the source.
fn copy(call: &mut Call<'_>, from: &End, to: &End, count: usize, flags: u32) -> Result<usize> {
    ensure(from.description.may_read() && to.description.may_write(), EBADF)?;
    ensure(!to.is_appending(), EINVAL)?;
    if let Some(source) = from.pipe()
        && let Some(destination) = to.pipe()
    {
        ensure(!Rc::ptr_eq(source, destination), EINVAL)?;
    }

    if count == 0 {
        return Ok(0);
    }

    let is_non_blocking = |end: &End| {
        end.description.is_non_blocking()
            || (end.pipe().is_some() && flags & libc::SPLICE_F_NONBLOCK != 0)
    };
    let count_max = match to.pipe() {
        // The source may be a socket, which cannot take bytes back.
        Some(pipe) => pipe.await_room(call, is_non_blocking(to))?,
        None if to.description.file.is_seekable() => CHUNK_FILE_MAX,
        None => CHUNK_STREAM_MAX,
    };

    let bytes = from.peek(call, count.min(count_max), is_non_blocking(from))?;
    if bytes.is_empty() { Ok(0) } else { to.write(call, bytes, is_non_blocking(to)) }
}

/// Moves the source's next bytes to the destination, and returns their number.
fn transfer(call: &mut Call<'_>, from: &End, to: &End, count: usize, flags: u32) -> Result<usize> {
    let start = from.start(call)?;
    let count = copy(call, from, to, count, flags)?;
    from.consume(call, start, count)?;
    to.sync(call, count)
}

pub(crate) fn sendfile(
    call: &mut Call<'_>,
    to: Fd,
    from: Fd,
    offset: Pointer,
    count: usize,
) -> Result<usize> {
    if let Some(result) = files::resume_sync(call) {
        return result;
    }

    let from = End::new(call, from, offset)?;
    let to = End::new(call, to, Pointer::NULL)?;
    ensure(from.description.may_read() && to.description.may_write(), EBADF)?;
    ensure(
        from.description.file.is_seekable() || (from.pipe().is_none() && to.pipe().is_some()),
        EINVAL,
    )?;
    let status = from.description.file.status(call)?;
    ensure(status.mode & libc::S_IFMT != libc::S_IFDIR, EINVAL)?;

    // Programs ask for gigabytes to copy a small file, so limit the buffer to the file's size.
    // Files in `/proc` report no size.
    let count =
        if status.size > 0 { count.min(status.size as usize) } else { count.min(CHUNK_STREAM_MAX) };

    transfer(call, &from, &to, count, 0)
}

pub(crate) fn copy_file_range(
    call: &mut Call<'_>,
    from: Fd,
    from_offset: Pointer,
    to: Fd,
    to_offset: Pointer,
    count: usize,
    flags: u32,
) -> Result<usize> {
    if let Some(result) = files::resume_sync(call) {
        return result;
    }

    let source = call.description(from)?;
    let target = call.description(to)?;
    ensure(flags == 0, EINVAL)?;
    let source = source.file.status(call)?;
    let target = target.file.status(call)?;
    let types = [source.mode & libc::S_IFMT, target.mode & libc::S_IFMT];
    ensure(!types.contains(&libc::S_IFDIR), EISDIR)?;
    ensure(types == [libc::S_IFREG; 2], EINVAL)?;

    let from = End::new(call, from, from_offset)?;
    let to = End::new(call, to, to_offset)?;
    ensure(from.description.may_read() && to.description.may_write() && !to.is_appending(), EBADF)?;

    let source_start = from.position(call)?;
    let target_start = to.position(call)?;
    let count = source.size.saturating_sub(source_start).min(count as u64);
    let is_same_file = source.device == target.device && source.inode == target.inode;
    let overlaps = is_same_file && source_start.abs_diff(target_start) < count;
    ensure(!overlaps, EINVAL)?;

    transfer(call, &from, &to, count as usize, 0)
}

pub(crate) fn splice(
    call: &mut Call<'_>,
    from: Fd,
    from_offset: Pointer,
    to: Fd,
    to_offset: Pointer,
    count: usize,
    flags: u32,
) -> Result<usize> {
    if let Some(result) = files::resume_sync(call) {
        return result;
    }

    ensure(flags & !SPLICE_FLAGS == 0, EINVAL)?;
    let from = End::new(call, from, from_offset)?;
    let to = End::new(call, to, to_offset)?;
    ensure(from.pipe().is_some() || to.pipe().is_some(), EINVAL)?;
    transfer(call, &from, &to, count, flags)
}

pub(crate) fn tee(
    call: &mut Call<'_>,
    from: Fd,
    to: Fd,
    count: usize,
    flags: u32,
) -> Result<usize> {
    ensure(flags & !SPLICE_FLAGS == 0, EINVAL)?;
    let from = End::new(call, from, Pointer::NULL)?;
    let to = End::new(call, to, Pointer::NULL)?;
    ensure(from.pipe().is_some() && to.pipe().is_some(), EINVAL)?;
    copy(call, &from, &to, count, flags)
}
