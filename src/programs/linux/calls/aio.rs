//! Linux AIO, for regular files and directories. See `io_submit`(2).
//!
//! A request runs the ordinary call when it is submitted, but does not wait for the sync of a file:
//! it completes when that ends. So its data is as durable as after the ordinary call.
//!
//! A handler that must wait returns the pseudo-error `BLOCKED`, and later runs again from its
//! start. `call.progress.transferred` counts the requests or events that it has already handled.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::calls::eventfd::Counter;
use crate::calls::file;
use crate::calls::io::{self, Direction, UserBuffers};
use crate::descriptors::Description;
use crate::errno::{BLOCKED, EAGAIN, EBADF, EINVAL, EOPNOTSUPP, Result, ensure};
use crate::files::{self, RunningSync};
use crate::memory::{PAGE, Pointer, Structure};
use crate::transport::Mapping;
use crate::wait_queue::WaitQueue;

/// `fs.aio-max-nr`, here for each process.
const REQUESTS_MAX: usize = 65_536;

/// The layout of `struct iocb`.
const REQUEST_SIZE: usize = 64;
const AIO_DATA: usize = 0;
const AIO_RW_FLAGS: usize = 12;
const AIO_OPCODE: usize = 16;
const AIO_FILDES: usize = 20;
const AIO_BUF: usize = 24;
const AIO_NBYTES: usize = 32;
const AIO_OFFSET: usize = 40;
const AIO_RESERVED: usize = 48;
const AIO_FLAGS: usize = 56;
const AIO_RESFD: usize = 60;

/// The layout of `struct io_event`.
const EVENT_SIZE: usize = 32;
const EVENT_DATA: usize = 0;
const EVENT_REQUEST: usize = 8;
const EVENT_RESULT: usize = 16;

const IOCB_CMD_PREAD: u16 = 0;
const IOCB_CMD_PWRITE: u16 = 1;
const IOCB_CMD_FSYNC: u16 = 2;
const IOCB_CMD_FDSYNC: u16 = 3;
const IOCB_CMD_PREADV: u16 = 7;
const IOCB_CMD_PWRITEV: u16 = 8;
const IOCB_FLAG_RESFD: u32 = 1;

#[derive(Debug, Default)]
pub(crate) struct AioContext {
    /// The address of its ring. The ring stays zeroed, so libaio asks the kernel for events.
    id: Pointer,
    /// The argument of `io_setup`.
    size: usize,
    running: Cell<usize>,
    completed: RefCell<VecDeque<Completion>>,
    completions: WaitQueue,
}

#[derive(Debug)]
struct Completion {
    /// Its `struct io_event`, without the result.
    event: Structure,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    Immediate(Result<usize>),
    Synced(Rc<RunningSync>, Rc<Description>),
}

impl AioContext {
    /// Whether another request fits. Linux doubles the size, and fills whole pages with the ring.
    fn has_room(&self) -> bool {
        let capacity = (2 * self.size).next_multiple_of(PAGE as usize / EVENT_SIZE);
        self.running.get() + self.completed.borrow().len() < capacity
    }
}

fn context(call: &Call<'_>, id: Pointer) -> Result<Rc<AioContext>> {
    call.process().aio_contexts.iter().find(|context| context.id == id).cloned().ok_or(EINVAL)
}

pub(crate) fn io_setup(call: &mut Call<'_>, size: u32, id_at: Pointer) -> Result {
    ensure(call.memory.get::<u64>(id_at)? == 0 && size > 0, EINVAL)?;
    let used: usize = call.process().aio_contexts.iter().map(|context| context.size).sum();
    ensure(used + size as usize <= REQUESTS_MAX, EAGAIN)?;

    let ring = Mapping {
        address: Pointer::NULL,
        length: PAGE as usize,
        protection: libc::PROT_READ,
        flags: libc::MAP_PRIVATE,
        offset: 0,
    };
    let id = files::map_zeros(call, ring)?;
    call.memory.set(id_at, id.0)?;

    let context = AioContext { id, size: size as usize, ..AioContext::default() };
    call.process_mut().aio_contexts.push(Rc::new(context));
    Ok(())
}

pub(crate) fn io_destroy(call: &mut Call<'_>, id: Pointer) -> Result {
    let context = context(call, id)?;
    if context.running.get() > 0 {
        return Err(call.block([&context.completions], None, OnSignal::Wait));
    }

    call.process_mut().aio_contexts.retain(|other| other.id != id);
    context.completions.wake();
    call.unmap(id, PAGE as usize)
}

pub(crate) fn io_submit(
    call: &mut Call<'_>,
    id: Pointer,
    count: i64,
    requests: Pointer,
) -> Result<usize> {
    let count = usize::try_from(count).or(Err(EINVAL))?;
    let context = context(call, id)?;

    while call.progress.transferred < count {
        let request =
            Pointer(call.memory.get(requests + size_of::<u64>() * call.progress.transferred)?);
        submit(call, &context, request)?;
        call.progress.transferred += 1;
    }
    Ok(count)
}

/// Starts the request whose `struct iocb` is at `at`. Its completion is queued at once, or when its
/// sync ends.
fn submit(call: &mut Call<'_>, context: &Rc<AioContext>, at: Pointer) -> Result {
    let request = call.memory.structure(at, REQUEST_SIZE)?;
    ensure(request.get::<u64>(AIO_RESERVED) == 0 && request.get::<i64>(AIO_NBYTES) >= 0, EINVAL)?;
    ensure(context.has_room(), EAGAIN)?;

    let fd = Fd(request.get(AIO_FILDES));
    let description = files::opened(call, fd)?;
    let mut eventfd = None;
    if request.get::<u32>(AIO_FLAGS) & IOCB_FLAG_RESFD != 0 {
        let counter = call.description(Fd(request.get(AIO_RESFD)))?;
        ensure(counter.downcast::<Counter>().is_some(), EINVAL)?;
        eventfd = Some(counter);
    }
    if !matches!(files::inode_of(&description).kind(), libc::S_IFREG | libc::S_IFDIR) {
        return Err(call.refuse("Linux AIO on a pipe, a socket or a device (use `epoll`)", EINVAL));
    }

    let result = perform(call, fd, &request)?;
    // The request waits for a sync in the background. Any other wait blocks `io_submit` itself.
    let sync = files::detach_sync(call);
    if sync.is_none() && result == Err(BLOCKED) {
        return Err(BLOCKED);
    }

    let mut event = Structure::zeroed(EVENT_SIZE);
    event.set(EVENT_DATA, request.get::<u64>(AIO_DATA)).set(EVENT_REQUEST, at.0);
    let owner = Rc::clone(context);
    let complete = move |outcome| {
        owner.running.update(|count| count - 1);
        owner.completed.borrow_mut().push_back(Completion { event, outcome });
        owner.completions.wake();
        if let Some(eventfd) = &eventfd
            && let Some(counter) = eventfd.downcast::<Counter>()
        {
            counter.increment();
        }
    };

    context.running.update(|count| count + 1);
    match sync {
        Some(sync) => sync.on_end(|sync| complete(Outcome::Synced(sync, description))),
        None => complete(Outcome::Immediate(result)),
    }
    Ok(())
}

/// Makes the call of a request. The outer error rejects the request; the inner one is its result.
fn perform(call: &mut Call<'_>, fd: Fd, request: &Structure) -> Result<Result<usize>> {
    let buffer = Pointer(request.get(AIO_BUF));
    let count: usize = request.get(AIO_NBYTES);
    let offset: i64 = request.get(AIO_OFFSET);
    let flags: i32 = request.get(AIO_RW_FLAGS);

    let has_no_arguments = buffer.is_null() && count == 0 && offset == 0 && flags == 0;
    let (direction, user_buffers) = match request.get(AIO_OPCODE) {
        IOCB_CMD_PREAD => (Direction::Read, UserBuffers::Single(buffer, count)),
        IOCB_CMD_PWRITE => (Direction::Write, UserBuffers::Single(buffer, count)),
        IOCB_CMD_PREADV => (Direction::Read, UserBuffers::Vectored(buffer, count as u32)),
        IOCB_CMD_PWRITEV => (Direction::Write, UserBuffers::Vectored(buffer, count as u32)),
        IOCB_CMD_FSYNC if has_no_arguments => return Ok(file::fsync(call, fd)),
        IOCB_CMD_FDSYNC if has_no_arguments => return Ok(file::fdatasync(call, fd)),
        _ => return Err(EINVAL),
    };

    ensure(offset >= 0, EINVAL)?;
    match io::transfer(call, direction, fd, user_buffers, Some(offset), flags) {
        // These errors fail `io_submit` itself. Any other one is reported in the request's event.
        Err(error @ (EBADF | EOPNOTSUPP)) => Err(error),
        result => Ok(result),
    }
}

pub(crate) fn io_getevents(
    call: &mut Call<'_>,
    id: Pointer,
    count_min: i64,
    count_max: i64,
    events: Pointer,
    timeout: Pointer,
) -> Result<usize> {
    let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));
    let context = context(call, id)?;
    ensure((0..=count_max).contains(&count_min), EINVAL)?;

    let mut completed = context.completed.borrow_mut();
    while call.progress.transferred < count_max as usize
        && let Some(Completion { event, outcome }) = completed.front_mut()
    {
        let result = match outcome {
            Outcome::Immediate(result) => *result,
            Outcome::Synced(sync, description) => {
                file::with_failed_syncs(description, sync.finish(call))
            }
        };
        // Keep the result: if the event cannot be written, it stays in the queue.
        *outcome = Outcome::Immediate(result);

        let code = match result {
            Ok(count) => count as i64,
            Err(error) => -i64::from(error.number()),
        };
        event.set(EVENT_RESULT, code);
        call.memory.write(events + EVENT_SIZE * call.progress.transferred, &event.0)?;
        completed.pop_front();
        call.progress.transferred += 1;
    }

    let count = call.progress.transferred;
    if count >= count_min as usize || deadline.is_some_and(|deadline| deadline <= call.now()) {
        return Ok(count);
    }
    Err(call.block([&context.completions], deadline, OnSignal::Fail))
}
