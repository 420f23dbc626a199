//! Pipes, with and without a name. See pipe(7) and fifo(7).
//!
//! As in Linux, a pipe holds a number of pages, not of bytes. It counts as writable while a whole
//! page is free. So a program that has polled can write `PIPE_BUF` bytes without blocking, and
//! these bytes stay together.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use nix::libc;

use crate::call::{Call, OnSignal};
use crate::descriptors::{Description, Events, File, Queues, READABLE, Status, Transfer, WRITABLE};
use crate::errno::{EAGAIN, EBUSY, EINVAL, ENOTTY, ENXIO, EPERM, EPIPE, Result, ensure};
use crate::memory::Pointer;

/// The size of a page, in bytes.
const PAGE: usize = libc::PIPE_BUF;

/// The capacity of a new pipe, and the greatest that a program may ask for, in bytes.
const CAPACITY_DEFAULT: usize = 1 << 16;
const CAPACITY_MAX: usize = 1 << 20;

/// The bytes in a pipe.
#[derive(Debug, Default)]
struct Pages {
    bytes: VecDeque<u8>,
    /// How many bytes were written to each page.
    lengths: VecDeque<usize>,
    /// How many bytes of the first page were read.
    consumed: usize,
}

impl Pages {
    /// How many of the first bytes of a write are appended to the last page. As in Linux, that is
    /// the remainder after whole pages if all of it fits, and otherwise none.
    fn mergeable(&self, length: usize) -> usize {
        let remainder = length % PAGE;
        let fits = self.lengths.back().is_some_and(|last| last + remainder <= PAGE);
        if fits { remainder } else { 0 }
    }

    /// Appends the bytes: the first `merged` to the last page, and the rest to new ones.
    fn push(&mut self, bytes: &[u8], merged: usize) {
        if let Some(last) = self.lengths.back_mut() {
            *last += merged;
            assert!(*last <= PAGE, "the merged bytes fit");
        }
        self.lengths.extend(bytes[merged..].chunks(PAGE).map(<[u8]>::len));
        self.bytes.extend(bytes);
    }

    fn peek(&self, count: usize) -> Vec<u8> {
        let (front, back) = self.bytes.as_slices();
        let count = count.min(self.bytes.len());
        let from_front = count.min(front.len());
        [&front[..from_front], &back[..count - from_front]].concat()
    }

    /// Removes the first `count` bytes, and frees the pages that were read to their end.
    fn consume(&mut self, count: usize) {
        self.bytes.drain(..count);
        self.consumed += count;

        while let Some(&length) = self.lengths.front()
            && length <= self.consumed
        {
            self.consumed -= length;
            self.lengths.pop_front();
        }
        assert!(self.lengths.is_empty() == self.bytes.is_empty(), "each page has unread bytes");
    }
}

/// The readers or the writers of a pipe.
#[derive(Debug, Default)]
struct Side {
    /// The number of open descriptions.
    open: Cell<usize>,
    /// The number of descriptions so far.
    opened_total: Cell<u64>,
}

impl Side {
    fn is_closed(&self) -> bool {
        self.open.get() == 0
    }
}

/// The state that the ends of a pipe share.
#[derive(Debug)]
pub(crate) struct Pipe {
    pages: RefCell<Pages>,
    /// In bytes, and a multiple of [`PAGE`].
    capacity: Cell<usize>,
    readers: Side,
    writers: Side,
    queues: Queues,
}

impl Default for Pipe {
    fn default() -> Self {
        Self {
            pages: RefCell::default(),
            capacity: Cell::new(CAPACITY_DEFAULT),
            readers: Side::default(),
            writers: Side::default(),
            queues: Queues::default(),
        }
    }
}

impl Pipe {
    pub fn capacity(&self) -> usize {
        self.capacity.get()
    }

    /// Sets the capacity to at least `size` bytes, and returns it.
    pub fn resize(&self, size: usize) -> Result<usize> {
        // Linux rejects a size above 2 GiB as invalid, and lets only root exceed `pipe-max-size`.
        ensure(size <= 1 << 31, EINVAL)?;
        ensure(size <= CAPACITY_MAX, EPERM)?;

        let capacity = size.max(PAGE).next_power_of_two();
        ensure(capacity >= self.pages.borrow().lengths.len() * PAGE, EBUSY)?;

        self.capacity.set(capacity);
        self.queues.writable.wake();
        Ok(capacity)
    }

    /// The size of the free pages, in bytes.
    fn free_space(&self) -> usize {
        self.capacity().saturating_sub(self.pages.borrow().lengths.len() * PAGE)
    }

    /// Waits for a free page, and returns how many bytes a write can surely take.
    pub fn await_room(&self, call: &mut Call<'_>, is_non_blocking: bool) -> Result<usize> {
        self.ensure_reader(call)?;
        if self.free_space() == 0 {
            ensure(!is_non_blocking, EAGAIN)?;
            return Err(call.block([&self.queues.writable], None, OnSignal::Restart));
        }
        Ok(self.free_space())
    }

    /// Raises `SIGPIPE` and fails with `EPIPE` if the pipe has no reader.
    fn ensure_reader(&self, call: &mut Call<'_>) -> Result {
        if self.readers.is_closed() {
            call.raise(libc::SIGPIPE);
            return Err(EPIPE);
        }
        Ok(())
    }

    /// Waits for bytes or for the end, and returns at most `count` bytes, which stay in the pipe.
    pub fn peek(
        &self,
        call: &mut Call<'_>,
        count: usize,
        is_non_blocking: bool,
    ) -> Result<Vec<u8>> {
        let bytes = self.pages.borrow().peek(count);
        if bytes.is_empty() && count > 0 && !self.writers.is_closed() {
            ensure(!is_non_blocking, EAGAIN)?;
            return Err(call.block([&self.queues.readable], None, OnSignal::Restart));
        }
        Ok(bytes)
    }

    /// Removes the first `count` bytes.
    pub fn consume(&self, count: usize) {
        let was_full = self.free_space() == 0;
        self.pages.borrow_mut().consume(count);
        if was_full && self.free_space() > 0 {
            self.queues.writable.wake();
        }
    }

    fn push(&self, bytes: &[u8], merged: usize) {
        if !bytes.is_empty() {
            self.pages.borrow_mut().push(bytes, merged);
            self.queues.readable.wake();
        }
    }
}

/// Where a pipe's name and status come from.
#[derive(Clone, Debug)]
enum Origin {
    Anonymous { inode: u64 },
    Named(Rc<dyn File>),
}

/// An open pipe.
#[derive(Debug)]
pub(crate) struct PipeEnd {
    pub pipe: Rc<Pipe>,
    origin: Origin,
    reads: bool,
    writes: bool,
    /// The number of times that the other side was opened before this end, if it was closed then.
    /// This end then waits for a peer, and sees no hang-up yet.
    peer_opens_before: Option<u64>,
}

impl PipeEnd {
    fn new(pipe: &Rc<Pipe>, origin: Origin, flags: i32) -> Self {
        let access = flags & libc::O_ACCMODE;
        let reads = access != libc::O_WRONLY;
        let writes = access != libc::O_RDONLY;
        let mut end =
            Self { pipe: Rc::clone(pipe), origin, reads, writes, peer_opens_before: None };

        for side in end.sides() {
            side.open.set(side.open.get() + 1);
            side.opened_total.set(side.opened_total.get() + 1);
        }

        // An end of a FIFO whose other side is closed must notice when that side is next opened.
        if matches!(end.origin, Origin::Named(_)) && end.peers().is_closed() {
            end.peer_opens_before = Some(end.peers().opened_total.get());
        }
        end
    }

    /// The sides that this end belongs to: both for `O_RDWR`.
    fn sides(&self) -> impl Iterator<Item = &Side> {
        let readers = self.reads.then_some(&self.pipe.readers);
        let writers = self.writes.then_some(&self.pipe.writers);
        readers.into_iter().chain(writers)
    }

    /// The opposite side.
    fn peers(&self) -> &Side {
        if self.reads { &self.pipe.writers } else { &self.pipe.readers }
    }

    /// False only for an end of a named pipe whose opposite side has been closed all its life.
    fn has_seen_peer(&self) -> bool {
        self.peer_opens_before != Some(self.peers().opened_total.get())
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        for side in self.sides() {
            side.open.set(side.open.get() - 1);
        }

        let pipe = &self.pipe;
        if pipe.readers.is_closed() && pipe.writers.is_closed() {
            // A named pipe outlives its ends, but its content does not.
            pipe.pages.take();
            pipe.capacity.set(CAPACITY_DEFAULT);
        } else if self.sides().any(Side::is_closed) {
            pipe.queues.wake_both();
        }
    }
}

impl File for PipeEnd {
    fn name(&self, call: &Call<'_>) -> Vec<u8> {
        match &self.origin {
            Origin::Anonymous { inode } => format!("pipe:[{inode}]").into_bytes(),
            Origin::Named(node) => node.name(call),
        }
    }

    fn status(&self, call: &mut Call<'_>) -> Result<Status> {
        match &self.origin {
            Origin::Anonymous { inode } => Ok(Status::anonymous(libc::S_IFIFO | 0o600, *inode)),
            Origin::Named(node) => node.status(call),
        }
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let bytes = self.pipe.peek(call, transfer.buffers.len(), transfer.is_non_blocking())?;
        transfer.buffers.scatter(0, &bytes)?;
        self.pipe.consume(bytes.len());
        Ok(bytes.len())
    }

    fn write(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let pipe = &self.pipe;
        let length = transfer.buffers.len();
        // A blocked write runs again from its start, so skip the bytes of the earlier attempts.
        let done = call.progress.transferred;
        if length <= done {
            return Ok(done);
        }

        pipe.ensure_reader(call)?;
        let merged = if done == 0 { pipe.pages.borrow().mergeable(length) } else { 0 };
        let bytes = transfer.buffers.gather(done, merged + pipe.free_space())?;
        pipe.push(&bytes, merged);

        let done = done + bytes.len();
        if done == length || (done > 0 && transfer.is_non_blocking()) {
            return Ok(done);
        }

        assert!(pipe.free_space() == 0, "a write stops only at a full pipe");
        ensure(!transfer.is_non_blocking(), EAGAIN)?;
        call.progress.transferred = done;
        Err(call.block([&pipe.queues.writable], None, OnSignal::Restart))
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        ensure(request == libc::FIONREAD as u32, ENOTTY)?;
        call.memory.set(argument, self.pipe.pages.borrow().bytes.len() as i32).map(|()| 0)
    }

    fn events(&self, _: &Call<'_>) -> Events {
        let pipe = &self.pipe;
        let mut events = 0;
        if self.reads && !pipe.pages.borrow().bytes.is_empty() {
            events |= READABLE;
        }
        if self.reads && pipe.writers.is_closed() && self.has_seen_peer() {
            events |= libc::POLLHUP;
        }
        if self.writes && pipe.free_space() > 0 {
            events |= WRITABLE;
        }
        if self.writes && pipe.readers.is_closed() {
            events |= libc::POLLERR;
        }
        events
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.pipe.queues.clone())
    }
}

/// The reading and the writing end of a new pipe.
pub(crate) fn pair(inode: u64) -> [PipeEnd; 2] {
    let pipe = Rc::default();
    [libc::O_RDONLY, libc::O_WRONLY]
        .map(|access| PipeEnd::new(&pipe, Origin::Anonymous { inode }, access))
}

/// Opens a named pipe with the flags of `open`, which may block until the other end is opened.
/// `node` is its entry in the file tree, and supplies only the name and the status.
pub(crate) fn open_named(
    call: &mut Call<'_>,
    pipe: &Rc<Pipe>,
    node: Rc<dyn File>,
    flags: i32,
) -> Result<Rc<Description>> {
    open(call, pipe, Origin::Named(node), flags)
}

impl PipeEnd {
    /// Opens the same pipe again, as through `/proc/self/fd`.
    pub fn reopen(&self, call: &mut Call<'_>, flags: i32) -> Result<Rc<Description>> {
        open(call, &self.pipe, self.origin.clone(), flags)
    }
}

/// Opens an end of an existing pipe. For a FIFO, it blocks until the other side is opened too,
/// unless `flags` has `O_NONBLOCK` or `O_RDWR`. See fifo(7).
fn open(
    call: &mut Call<'_>,
    pipe: &Rc<Pipe>,
    origin: Origin,
    flags: i32,
) -> Result<Rc<Description>> {
    let access = flags & libc::O_ACCMODE;
    let is_non_blocking = flags & libc::O_NONBLOCK != 0;
    ensure(access != libc::O_ACCMODE, EINVAL)?;
    let lacks_reader = matches!(origin, Origin::Named(_)) && pipe.readers.is_closed();
    ensure(!(is_non_blocking && access == libc::O_WRONLY && lacks_reader), ENXIO)?;

    // An end that is blocked in `open` counts as open, or a reader and a writer would wait for each
    // other for ever. So it is kept between the attempts of the call.
    let waiting = call.progress.state.take().and_then(|state| state.downcast::<PipeEnd>().ok());
    let end = waiting.unwrap_or_else(|| {
        pipe.queues.wake_both();
        Box::new(PipeEnd::new(pipe, origin, flags))
    });
    if is_non_blocking || end.has_seen_peer() {
        return Ok(Description::new(*end, flags));
    }

    let queue = end.pipe.queues.readable.clone();
    call.progress.state = Some(end);
    Err(call.block([&queue], None, OnSignal::Restart))
}

/// One of the two streams that a program writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputStream {
    /// Standard output.
    Output,
    /// Standard error.
    Errors,
}

/// elara's ends of the pipes that are the standard streams of a node's first process.
#[derive(Debug)]
pub(crate) struct StandardStreams {
    input: Option<PipeEnd>,
    outputs: [PipeEnd; 2],
    /// The lengths of the outputs after each write.
    lengths: Vec<[usize; 2]>,
}

impl StandardStreams {
    /// Also returns the program's ends: descriptors 0, 1 and 2. The pipes get these inode numbers.
    pub fn new(inodes: [u64; 3]) -> (Self, [Rc<Description>; 3]) {
        let [[stdin, input], [output, stdout], [errors, stderr]] = inodes.map(pair);
        output.pipe.capacity.set(CAPACITY_MAX);
        errors.pipe.capacity.set(CAPACITY_MAX);

        let ends = [(stdin, libc::O_RDONLY), (stdout, libc::O_WRONLY), (stderr, libc::O_WRONLY)];
        let descriptions = ends.map(|(end, flags)| Description::new(end, flags));
        (Self { input: Some(input), outputs: [output, errors], lengths: Vec::new() }, descriptions)
    }

    /// Appends to standard input, however full that is.
    pub fn write_input(&self, bytes: &[u8]) {
        let pipe = &self.input.as_ref().expect("no input follows its end").pipe;
        if !pipe.readers.is_closed() {
            let merged = 0;
            pipe.push(bytes, merged);
        }
    }

    pub fn close_input(&mut self) {
        self.input = None;
    }

    /// Whether standard output holds any bytes.
    pub fn has_output(&self) -> bool {
        !self.outputs[0].pipe.pages.borrow().bytes.is_empty()
    }

    /// Records how long both outputs are. It is called after each system call, to learn the order
    /// of the writes.
    pub fn record_output_lengths(&mut self) {
        let lengths = self.outputs.each_ref().map(|end| end.pipe.pages.borrow().bytes.len());
        if lengths != *self.lengths.last().unwrap_or(&[0, 0]) {
            self.lengths.push(lengths);
        }
    }

    /// The stream of each line break, in the order of the writes; empty unless both streams have
    /// bytes. See [`KernelTurn::line_order`](crate::KernelTurn::line_order). Call it before
    /// `take_output`.
    pub fn take_line_order(&mut self) -> Vec<OutputStream> {
        let has_both = self.lengths.last().is_some_and(|last| !last.contains(&0));
        if !has_both {
            self.lengths.clear();
            return Vec::new();
        }

        let mut order = Vec::new();
        let mut starts = [0, 0];
        for ends in self.lengths.drain(..) {
            for stream in [OutputStream::Output, OutputStream::Errors] {
                let index = stream as usize;
                let pages = self.outputs[index].pipe.pages.borrow();
                let written = pages.bytes.iter().take(ends[index]).skip(starts[index]);
                order.extend(written.filter(|&&byte| byte == b'\n').map(|_| stream));
            }
            starts = ends;
        }
        order
    }

    /// Removes and returns the bytes of standard output and of standard error. Each pipe holds at
    /// most a megabyte.
    pub fn take_output(&self) -> [Vec<u8>; 2] {
        self.outputs.each_ref().map(|end| {
            let bytes = end.pipe.pages.borrow().peek(usize::MAX);
            end.pipe.consume(bytes.len());
            bytes
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_write_shares_the_last_page_only_if_it_fits_whole() {
        let mut pages = Pages::default();
        for length in [4_000, 96, 1, PAGE + 5, PAGE - 1] {
            pages.push(&vec![0; length], pages.mergeable(length));
        }
        assert_eq!(pages.lengths, [PAGE, 6, PAGE, PAGE - 1]);
    }

    #[test]
    fn a_page_is_free_when_its_last_byte_is_read() {
        let pipe = Pipe::default();
        pipe.push(&vec![0; CAPACITY_DEFAULT], 0);

        pipe.consume(PAGE - 1);
        assert_eq!((pipe.free_space(), pipe.queues.writable.wake_ups()), (0, 0));

        pipe.consume(1);
        assert_eq!((pipe.free_space(), pipe.queues.writable.wake_ups()), (PAGE, 1));
    }
}
