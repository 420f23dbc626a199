//! A system call in progress: the state that its handler can access, and how the handler blocks.
//!
//! A handler that cannot finish returns the error of [`Call::block`]. It is called again, from its
//! start and with the same arguments, when one of its queues was woken, its deadline has passed, or
//! a signal has arrived; and sometimes for no reason. So it always checks its condition first, then
//! its deadline, and then blocks. What it must remember is in [`Progress`].
//!
//! Each such run of the handler is an *attempt*. Virtual time passes only between the
//! node's turns.

use std::any::Any;
use std::os::fd::BorrowedFd;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::primitives::time::LocalTime;

use crate::arguments::Fd;
use crate::clock::ClockKind;
use crate::descriptors::{Description, File, OnExec};
use crate::errno::{BLOCKED, EINTR, ERESTARTSYS, Errno, Result};
use crate::kernel::Kernel;
use crate::memory::{Memory, Pointer};
use crate::processes::{Pid, Process, Thread};
use crate::transport::{Mapping, Tracee, Tracer};
use crate::wait_queue::WaitQueue;

/// A system call of a thread. During it, only its own handler adds or removes threads and
/// processes.
pub(crate) struct Call<'a> {
    pub kernel: &'a mut Kernel,
    pub machine: Machine<'a>,
    /// The id of the calling thread.
    pub tid: Pid,
    /// The id of its process.
    pub pid: Pid,
    pub memory: Memory,
    pub progress: Progress,
    /// Whether other calls of this turn had used the disk when this attempt began.
    pub began_with_pending_disk_io: bool,
    /// The events that the thread waits for, once the handler has called [`block`](Self::block).
    pub wait: Option<Wait>,
}

/// The state that a call keeps while it is blocked.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Whether the handler has blocked before.
    pub has_blocked: bool,
    /// The number of bytes, requests or events that it has transferred. If it is not 0 and the
    /// call then fails, the call returns it instead.
    pub transferred: usize,
    /// Any other state of the handler. It is dropped when the call ends or the thread is killed.
    pub state: Option<Box<dyn Any>>,
    deadline: Option<LocalTime>,
    /// Whether its deadline is a reading of the wall clock, so that a clock step moves it.
    follows_wall_clock: bool,
    /// The first description that the call has looked up. As in Linux, it stays open if another
    /// thread closes its descriptor.
    description: Option<(Fd, Rc<Description>)>,
}

/// The effect of a signal with a handler on a blocked call. See "Interruption of system calls" in
/// signal(7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSignal {
    /// The call begins again if the action has `SA_RESTART`, and fails with `EINTR` otherwise.
    Restart,
    /// The call fails with `EINTR`.
    Fail,
    /// The signal waits for the end of the call, as during a sync.
    Wait,
}

/// The events that a blocked thread waits for.
#[derive(Debug)]
pub(crate) struct Wait {
    /// Each queue with the number of its wake-ups so far.
    queues: Vec<(WaitQueue, u64)>,
    pub deadline: Option<LocalTime>,
    pub on_signal: OnSignal,
}

impl Wait {
    pub fn includes(&self, queue: &WaitQueue) -> bool {
        self.queues.iter().any(|(awaited, _)| awaited.is(queue))
    }

    pub fn is_over(&self, now: LocalTime) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now)
            || self.queues.iter().any(|(queue, seen)| queue.wake_ups() != *seen)
    }
}

impl Call<'_> {
    /// The node's monotonic clock, as the program sees it.
    pub fn now(&self) -> LocalTime {
        self.kernel.clock.now()
    }

    /// The end of a timeout that began with the call. Every attempt of a call gets the same result.
    pub fn deadline(&mut self, timeout: Duration) -> LocalTime {
        let now = self.now();
        *self.progress.deadline.get_or_insert(now + timeout)
    }

    /// The time at which a clock will show `reading`. If that clock is set meanwhile, the handler
    /// runs again.
    pub fn deadline_at(&mut self, clock: ClockKind, reading: Duration) -> LocalTime {
        self.progress.follows_wall_clock = clock == ClockKind::Wall;
        self.kernel.clock.deadline_at(clock, reading)
    }

    /// Blocks the thread until one of the queues is woken, or until the deadline. The handler must
    /// return the result: `BLOCKED`, or `EINTR` or `ERESTARTSYS` if a signal interrupts the call.
    #[must_use]
    pub fn block<'q>(
        &mut self,
        queues: impl IntoIterator<Item = &'q WaitQueue>,
        deadline: Option<LocalTime>,
        on_signal: OnSignal,
    ) -> Errno {
        assert!(self.wait.is_none(), "a handler returns as soon as it has blocked");
        if on_signal != OnSignal::Wait && self.kernel.is_interrupted(self.tid) {
            return if on_signal == OnSignal::Restart { ERESTARTSYS } else { EINTR };
        }

        // Note each queue's count of wake-ups: the wait is over when one of them changes. A
        // deadline on the wall clock also wakes when that clock is set.
        let with_wake_ups = |queue: &WaitQueue| (queue.clone(), queue.wake_ups());
        let clock_steps =
            self.progress.follows_wall_clock.then(|| with_wake_ups(&self.kernel.clock.steps));
        let queues = queues.into_iter().map(with_wake_ups).chain(clock_steps).collect();
        self.wait = Some(Wait { queues, deadline, on_signal });
        BLOCKED
    }

    /// Blocks until the present turn is over, so that the program's output so far is sent and the
    /// node's time has caught up. Call it before an operation during which the whole node waits.
    pub fn end_turn_first(&mut self) -> Result {
        if self.progress.has_blocked {
            return Ok(());
        }
        Err(self.end_turn())
    }

    /// Whether waiting for the next turn can help this call. It cannot if the call has blocked
    /// before and no other call has used the disk in this turn: the next attempt would be the same
    /// as this one.
    pub const fn may_end_turn(&self) -> bool {
        !self.progress.has_blocked || self.began_with_pending_disk_io
    }

    /// Ends the present turn now. The handler runs again in the next one.
    #[must_use]
    pub fn end_turn(&mut self) -> Errno {
        assert!(self.may_end_turn(), "a restarted call makes progress");
        self.kernel.must_end_turn = true;
        let next_turn = self.kernel.next_turn.clone();
        self.block([&next_turn], None, OnSignal::Wait)
    }

    /// Fails the call because it needs a feature that elara does not support. If the program ends
    /// soon afterwards, the report names `what`: a noun phrase, with advice if there is any, such
    /// as "`O_DIRECT` (use `fsync`)".
    #[must_use]
    pub fn refuse(&mut self, what: impl Into<String>, error: Errno) -> Errno {
        self.kernel.refused = Some(what.into());
        error
    }

    pub fn process(&self) -> &Process {
        self.kernel.process(self.pid)
    }

    pub fn process_mut(&mut self) -> &mut Process {
        self.kernel.process_mut(self.pid)
    }

    pub fn thread(&self) -> &Thread {
        self.kernel.thread(self.tid)
    }

    pub fn thread_mut(&mut self) -> &mut Thread {
        self.kernel.thread_mut(self.tid)
    }

    /// Maps a real file into the calling process. The errors are those of `mmap`.
    pub fn map(&mut self, file: BorrowedFd<'_>, mapping: Mapping) -> Result<Pointer> {
        let (tracer, tracee) = self.transport();
        tracer.map(tracee, file, mapping)
    }

    pub fn unmap(&mut self, address: Pointer, length: usize) -> Result {
        let (tracer, tracee) = self.transport();
        tracer.unmap(tracee, address, length)
    }

    /// The tracer, and the real thread that makes the call.
    pub fn transport(&mut self) -> (&mut Tracer, &mut Tracee) {
        let thread = self.kernel.threads.get_mut(&self.tid).expect("it makes the call");
        (&mut self.kernel.tracer, &mut thread.tracee)
    }

    /// Draws bytes that the program will see.
    pub fn random_bytes(&mut self, count: usize) -> Vec<u8> {
        self.kernel.random_bytes(count)
    }

    /// The open file description of a descriptor. `EBADF` if there is none. The call keeps the
    /// first one that it looks up, so later attempts find it even if the descriptor has been
    /// closed.
    pub fn description(&mut self, fd: Fd) -> Result<Rc<Description>> {
        match &self.progress.description {
            Some((held, description)) if *held == fd => Ok(Rc::clone(description)),
            _ => {
                let description = Rc::clone(self.process().descriptors.get(fd)?);
                self.progress.description.get_or_insert_with(|| (fd, Rc::clone(&description)));
                Ok(description)
            }
        }
    }

    /// Opens a file under the lowest free descriptor. `flags` are those of `open`, with the access
    /// mode and `O_CLOEXEC`.
    pub fn install(&mut self, file: impl File, flags: i32) -> Result<Fd> {
        let on_exec = OnExec::of(flags, nix::libc::O_CLOEXEC);
        self.install_description(Description::new(file, flags), on_exec)
    }

    /// Gives a description the lowest free descriptor. `EMFILE` if the process has reached its
    /// limit.
    pub fn install_description(
        &mut self,
        description: Rc<Description>,
        on_exec: OnExec,
    ) -> Result<Fd> {
        let process = self.process_mut();
        let fd = process.descriptors.lowest_free(0, process.limits.descriptors())?;
        process.descriptors.insert(fd, description, on_exec);
        Ok(fd)
    }
}
