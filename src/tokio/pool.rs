//! Schedules the threads of tokio's pool, which run `spawn_blocking`, `tokio::fs` and name lookup.
//!
//! They are real threads, but only one thread of a run executes at a time. One of the pool runs
//! until it waits: for the disk, a socket, a lock, a channel or the time. In each turn of the node,
//! those that can go on run once before the tasks and once after them, in a random order.
//!
//! When a process ends, each thread that is in the middle of blocking work is killed, because its
//! code must neither go on nor see an error. Rust cannot unwind it, so its memory leaks.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::primitives::time::LocalTime;
use elara_sandbox::Escape;
use elara_sandbox::posix::{Thread, is_pool_thread, refuse, skip_time, suspend};
use tokio::task::coop::unconstrained;

use crate::process::Process;

/// After the end of its process, a thread may wait this often. Then it is killed.
const LAST_WAITS_MAX: u32 = 100;

/// A program kills this many threads at the ends of their processes. A long search would run out of
/// memory, so later ones go on until they return, and their calls have no effect.
const KILLS_MAX: usize = 1_000;
static KILLS: AtomicUsize = AtomicUsize::new(0);

/// A longer timeout counts as none. It could overflow the clock.
const TIMEOUT_MAX: Duration = Duration::from_secs(10 * 365 * 86_400);

/// The threads of one process.
#[derive(Default)]
pub(crate) struct Pool {
    /// The threads that are not running.
    suspended: Vec<(Thread, Arc<Wait>)>,
    /// The wait of the thread that is about to suspend itself.
    next_wait: Option<Arc<Wait>>,
    /// The waits for futexes, with their addresses, from the oldest on.
    futexes: Vec<(usize, Arc<Wait>)>,
}

/// One wait of a thread.
#[derive(Default)]
struct Wait {
    timeout: Option<Duration>,
    /// Whether the thread is in the middle of blocking work, and not idle.
    is_working: bool,
    /// It is set when the thread first suspends itself.
    deadline: OnceLock<LocalTime>,
    is_woken: AtomicBool,
    has_timed_out: AtomicBool,
}

impl Wait {
    fn new(timeout: Option<Duration>) -> Arc<Self> {
        let timeout = timeout.filter(|timeout| *timeout < TIMEOUT_MAX);
        Arc::new(Self { timeout, is_working: tokio::task::try_id().is_some(), ..Self::default() })
    }

    fn is_woken(&self) -> bool {
        self.is_woken.load(Ordering::Relaxed)
    }

    fn has_timed_out(&self) -> bool {
        self.has_timed_out.load(Ordering::Relaxed)
    }
}

impl Wake for Wait {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
    }
}

impl Pool {
    pub const fn is_empty(&self) -> bool {
        self.suspended.is_empty()
    }

    /// Adds a thread that has not run yet.
    pub fn adopt(&mut self, thread: Thread) {
        let wait = Arc::<Wait>::default();
        wait.wake_by_ref();
        self.suspended.push((thread, wait));
    }

    /// Wakes up to `count` of the threads that wait for this futex, and returns their number.
    pub fn wake(&mut self, futex: usize, count: usize) -> usize {
        let waits = self.futexes.extract_if(.., |(address, _)| *address == futex);
        waits.take(count).map(|(_, wait)| wait.wake()).count()
    }

    /// Whether a thread can go on at once.
    fn has_ready(&self) -> bool {
        self.suspended.iter().any(|(_, wait)| wait.is_woken())
    }

    /// The time at which the first wait times out.
    pub fn next_deadline(&self) -> Option<LocalTime> {
        self.suspended.iter().filter_map(|(_, wait)| wait.deadline.get().copied()).min()
    }
}

/// The calls of a thread of the pool.
impl Process {
    /// Waits for the futex at this address, or only for the time. Returns whether it was woken.
    pub fn wait_for_futex(&self, futex: Option<usize>, timeout: Option<Duration>) -> bool {
        let wait = Wait::new(timeout);
        self.pool().futexes.extend(futex.map(|address| (address, Arc::clone(&wait))));
        self.suspend(&wait);
        self.pool().futexes.retain(|(_, other)| !Arc::ptr_eq(other, &wait));
        wait.is_woken()
    }

    /// Waits for a future; `None` after the timeout, or once the process has ended.
    pub fn block_on<F: Future>(&self, future: F, timeout: Option<Duration>) -> Option<F::Output> {
        if self.has_exited() {
            self.stop_thread();
        }

        let wait = Wait::new(timeout);
        let waker = Waker::from(Arc::clone(&wait));
        // The thread may be within `Handle::block_on`, and have used up the budget of that poll.
        let mut future = pin!(unconstrained(future));
        loop {
            wait.is_woken.store(false, Ordering::Relaxed);
            match future.as_mut().poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(output) => return Some(output),
                Poll::Pending if wait.has_timed_out() => return None,
                Poll::Pending => self.suspend(&wait),
            }
        }
    }

    /// Suspends this thread, if it is one of the pool, because its process has ended. Its calls
    /// would fail at once, so a loop that retries them would never wait.
    pub fn stop_thread(&self) {
        if is_pool_thread() {
            self.suspend(&Wait::new(None));
        }
    }

    fn suspend(&self, wait: &Arc<Wait>) {
        self.pool().next_wait = Some(Arc::clone(wait));
        suspend();
    }
}

/// The calls of the node's own thread.
impl Process {
    /// Runs each thread that can go on, until it waits again. Returns whether there was one.
    pub fn run_threads(&self) -> bool {
        if self.pool().is_empty() || self.has_exited() {
            return false;
        }

        let now = Machine::current(|machine| machine.now());
        let is_ready = |(_, wait): &mut (Thread, Arc<Wait>)| {
            let is_due = wait.deadline.get().is_some_and(|deadline| *deadline <= now);
            wait.has_timed_out.store(is_due, Ordering::Relaxed);
            is_due || wait.is_woken()
        };
        let mut ready: Vec<_> = self.pool().suspended.extract_if(.., is_ready).collect();
        if ready.is_empty() {
            return false;
        }
        if ready.len() > 1 && !self.host.config.has_fifo_tasks() {
            Machine::current(|machine| machine.random().shuffle(&mut ready));
        }

        for (thread, _) in ready {
            self.resume(thread, now);
        }
        true
    }

    /// Whether the threads that have just run have woken the runtime or each other.
    pub fn has_work_left(&self) -> bool {
        self.table().is_unparked || self.pool().has_ready() || self.network().has_events()
    }

    fn resume(&self, thread: Thread, now: LocalTime) {
        if thread.resume() {
            let mut pool = self.pool();
            let wait = pool.next_wait.take().expect("a thread suspends itself only to wait");
            if let Some(timeout) = wait.timeout {
                wait.deadline.get_or_init(|| now + timeout);
            }
            pool.suspended.push((thread, wait));
        } else {
            self.pool().wake(thread.join_address(), usize::MAX);
        }
    }

    /// Blocks the node until a thread of the pool wakes this futex, for example by releasing a lock
    /// that it has held during an fsync. Returns `false` if none does.
    ///
    /// Only the disk can make progress meanwhile. A thread that waits for the time or the network
    /// would need the other nodes to run, so the node then fails.
    pub fn block_node(&self, futex: usize) -> bool {
        let wait = Wait::new(None);
        self.pool().futexes.push((futex, Arc::clone(&wait)));

        let mut forced = 0;
        while !wait.is_woken() && forced < LAST_WAITS_MAX {
            if !(self.run_threads() || self.wait_for_disk()) {
                _ = refuse(Escape::Wait);
                self.end_waits();
                forced += 1;
            }
        }
        self.pool().futexes.retain(|(_, other)| !Arc::ptr_eq(other, &wait));
        wait.is_woken()
    }

    /// Ends the threads of a process that has ended. The idle ones return.
    pub fn end_threads(&self) {
        let may_kill = || KILLS.fetch_add(1, Ordering::Relaxed) < KILLS_MAX;
        for round in 0..=LAST_WAITS_MAX {
            let must_kill = |(_, wait): &mut (Thread, Arc<Wait>)| {
                round == LAST_WAITS_MAX || (wait.is_working && may_kill())
            };
            let killed: Vec<_> = self.pool().suspended.extract_if(.., must_kill).collect();
            for (thread, _) in killed {
                thread.kill();
            }
            if self.pool().is_empty() {
                return;
            }
            self.end_waits();
        }
    }

    /// Makes each wait time out, and runs the threads until they wait again.
    fn end_waits(&self) {
        let threads = std::mem::take(&mut self.pool().suspended);
        for (thread, wait) in threads {
            wait.has_timed_out.store(true, Ordering::Relaxed);
            skip_time(wait.timeout.unwrap_or_default());
            self.resume(thread, LocalTime::ZERO);
        }
    }
}
