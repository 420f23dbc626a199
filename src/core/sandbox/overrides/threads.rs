//! The threads of a runtime's pool for blocking work, and the futexes for which they wait.
//!
//! Each is a real thread, but its code runs only within [`resume`](Thread::resume). So the threads
//! of a run act as one, and share its state.
//!
//! A switch between real threads costs more than most of the work between two switches. So the
//! thread of the run executes the main function as a [`Coroutine`]. The real thread only starts,
//! and at its end runs the destructors of its thread-locals.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{mem, ptr};

use libc::{c_int, c_long, c_void, pthread_attr_t, pthread_t, timespec};

use super::coroutine::{Coroutine, STACK_BYTES_MIN};
use super::memory::copy::stacks::with_new_stack;
use super::seccomp::{execute, launch, with_errno};
use super::{counter, fail_with_errno, length_of_wait, note_stack, posix, refuses, timespec_of};
use crate::other_runs::{GracePeriod, count_wake, wake_count};
use crate::other_threads::Waker;
use crate::posix::Posix;
use crate::{Escape, Run, end_process, in_turn, on_run, other_threads};

const LOCKED_OUT: &str = "waits for a lock that a node's blocking work may hold; read that state \
    in `Cluster::view`, or use `try_lock`";

const NO_THREAD: &str = "cannot start a thread for blocking work";

const SMALL_STACK: &str = "needs a stack of 128 KiB for blocking work; raise `RUST_MIN_STACK`";

/// How long a thread waits at a time for another run to release a lock.
const RETRY_PERIOD: Duration = Duration::from_micros(50);

type Start = extern "C" fn(*mut c_void) -> *mut c_void;

thread_local! {
    /// The state of this thread, if it is one of a pool.
    static CURRENT: Cell<*const Shared> = const { Cell::new(ptr::null()) };
    /// Keeps that state alive. It is set first, so it is destroyed after all other thread-locals.
    static OWNER: RefCell<Option<EndOfThread>> = const { RefCell::new(None) };
}

overrides! {
    extern "C";

    fn pthread_create(
        thread: *mut pthread_t, attributes: *const pthread_attr_t, start: Start,
        argument: *mut c_void
    ) -> c_int {
        // SAFETY: these are the caller's arguments.
        if let Some(attributes) = unsafe { with_new_stack(attributes) } {
            // SAFETY: the same, but for the stack.
            return unsafe { pthread_create(thread, &raw const attributes, start, argument) };
        }
        match posix().and_then(|posix| Some((posix, posix.thread_prologue()?))) {
            Some((posix, prologue)) => {
                let launch = Launch { prologue, start, argument };
                // SAFETY: these are the caller's arguments.
                let started = unsafe { Thread::start(thread, attributes, launch) };
                // tokio would queue the work in silence, so the run would depend on earlier ones.
                posix.adopt(started.unwrap_or_else(|_| end_process(NO_THREAD)));
                Some(0)
            }
            None if refuses(Escape::Thread) => Some(libc::EPERM),
            // SAFETY: these are the caller's arguments.
            None => launch(&mut || unsafe { pthread_create(thread, attributes, start, argument) }),
        }
    }

    // A thread of tokio's pool joins the one that has ended before it. That one may still wait in a
    // destructor, and the real call would never let it go on.
    fn pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int {
        let is_alive = || on_pool_thread(|run| run.threads.borrow().contains(&thread));
        while is_alive() == Some(true)
            && let Some(posix) = posix()
        {
            posix.wait(Some(thread as usize), None);
        }
        None
    }

    fn sched_yield() -> c_int {
        sleep_on_pool(Duration::ZERO)
    }
}

/// A thread of a pool.
#[derive(Clone)]
pub struct Thread(Arc<Shared>);

struct Shared {
    /// The real thread that may run: [`POOL`] or [`RUN`]. The other one waits for this futex.
    running: AtomicU32,
    coroutine: Coroutine,
    id: Cell<pthread_t>,
    run: *const Run<'static>,
    stack_bytes: usize,
    /// Code that the thread of the run must call before it lets the other one go on.
    request: Cell<Option<*mut dyn FnMut()>>,
    is_killed: Cell<bool>,
    has_ended: Cell<bool>,
}

// SAFETY: `running` lets only one of the two threads use the other fields at a time.
unsafe impl Send for Shared {}
// SAFETY: the same.
unsafe impl Sync for Shared {}

const POOL: u32 = 0;
const RUN: u32 = 1;

impl Shared {
    /// Calls futex(2) on `running`. Unlike the C library, this uses no thread-local.
    fn futex(&self, operation: c_int, value: u32) {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        let arguments = [self.running.as_ptr() as c_long, operation.into(), value.into()];
        // SAFETY: the word is an atomic, and a wait has no timeout.
        unsafe { execute(libc::SYS_futex, &arguments) };
    }

    fn wake(&self, side: u32) {
        self.running.store(side, Ordering::Release);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    fn wait(&self, side: u32) {
        while self.running.load(Ordering::Acquire) != side {
            self.futex(libc::FUTEX_WAIT, POOL + RUN - side);
        }
    }

    /// Lets the real thread of the pool sleep until it is woken, and ends it if it is killed.
    fn sleep(&self) {
        self.wake(RUN);
        self.wait(POOL);
        while self.is_killed.get() {
            // SAFETY: the C library does not learn of this end, so it never frees the stack. For
            // all that refers to it, the thread only waits for ever.
            unsafe { execute(libc::SYS_exit, &[0]) };
        }
    }

    /// Returns from the `resume` that runs the thread of the pool.
    fn suspend(&self) {
        // SAFETY: only code that has this state in `CURRENT` calls this.
        if !unsafe { self.coroutine.suspend() } {
            self.sleep();
        }
    }

    fn note_end(&self) {
        // SAFETY: the caller of `resume` or `kill` keeps the run alive.
        let run = unsafe { &*self.run };
        run.threads.borrow_mut().retain(|id| *id != self.id.get());
        self.has_ended.set(true);
    }
}

/// The code of a new thread.
struct Launch {
    prologue: Box<dyn FnOnce() + Send>,
    start: Start,
    argument: *mut c_void,
}

/// Returns from the last `resume` of a thread when it is dropped.
struct EndOfThread(Arc<Shared>);

impl Drop for EndOfThread {
    fn drop(&mut self) {
        self.0.note_end();
        // SAFETY: the caller of `resume` keeps the run alive.
        if unsafe { &*self.0.run }.is_guarded {
            counter::intercept(false);
        }
        CURRENT.set(ptr::null());
        self.0.wake(RUN);
    }
}

impl Thread {
    /// Starts a thread that waits for its first `resume`. An error is that of the real call.
    ///
    /// # Safety
    /// The arguments must be valid for `pthread_create`.
    unsafe fn start(
        id: *mut pthread_t,
        attributes: *const pthread_attr_t,
        launch: Launch,
    ) -> Result<Self, c_int> {
        extern "C" fn main(both: *mut c_void) -> *mut c_void {
            // SAFETY: `start` has passed on this box.
            let (shared, launch) = *unsafe { Box::from_raw(both.cast::<(Arc<Shared>, Launch)>()) };
            let mut launch = Some(launch);
            let mut result = ptr::null_mut();
            let mut code = || {
                let Launch { prologue, start, argument } = launch.take().expect("it starts once");
                note_stack(shared.stack_bytes);
                CURRENT.set(Arc::as_ptr(&shared));
                OWNER.set(Some(EndOfThread(Arc::clone(&shared))));
                prologue();
                result = start(argument);
            };
            // SAFETY: the stack has this size. This thread is woken only when the code has
            // returned, or else to be killed.
            unsafe { shared.coroutine.lend(&mut code, shared.stack_bytes, || shared.sleep()) };
            result
        }

        // SAFETY: Rust passes attributes.
        let started = in_turn(|run| unsafe {
            let mut stack_bytes = 0;
            libc::pthread_attr_getstacksize(attributes, &raw mut stack_bytes);
            if stack_bytes < STACK_BYTES_MIN {
                end_process(SMALL_STACK);
            }
            let shared = Arc::new(Shared {
                running: POOL.into(),
                coroutine: Coroutine::default(),
                id: Cell::default(),
                run: ptr::from_ref(run).cast(),
                stack_bytes,
                request: Cell::new(None),
                is_killed: Cell::new(false),
                has_ended: Cell::new(false),
            });

            let both = Box::into_raw(Box::new((Arc::clone(&shared), launch)));
            match run.turns.suspended(|| libc::pthread_create(id, attributes, main, both.cast())) {
                0 => {
                    shared.id.set(*id);
                    run.threads.borrow_mut().push(*id);
                    Ok(Self(shared))
                }
                error => {
                    drop(Box::from_raw(both));
                    Err(error)
                }
            }
        });
        started.expect("a served call is in a turn")
    }

    /// Lets the thread run until it [suspends](suspend) itself. Returns whether it is still alive.
    ///
    /// # Panics
    /// Unless the thread of its run calls this.
    #[must_use]
    pub fn resume(&self) -> bool {
        let shared = self.suspended();
        loop {
            if !shared.coroutine.resume() {
                shared.wake(POOL);
                shared.wait(RUN);
            }
            let Some(request) = shared.request.take() else { break };
            // SAFETY: the other thread has lent this closure, and waits until it has returned.
            unsafe { (*request)() };
        }

        if shared.is_killed.get() {
            self.kill();
        }
        !shared.has_ended.get()
    }

    /// The address for which a join waits, as for a futex. The pool wakes it when the thread ends.
    #[must_use]
    pub fn join_address(&self) -> usize {
        self.0.id.get() as usize
    }

    /// Ends the thread where it is suspended, as the end of a process does. Its memory leaks.
    ///
    /// # Panics
    /// Unless the thread of its run calls this.
    pub fn kill(&self) {
        let shared = self.suspended();
        shared.is_killed.set(true);
        shared.note_end();
        shared.wake(POOL);
    }

    /// The state of the thread, once it has started and sleeps.
    fn suspended(&self) -> &Shared {
        let is_own = on_run(|run| ptr::addr_eq(run, self.0.run));
        assert!(is_own == Some(true) && !is_pool_thread(), "only its run resumes a thread");
        self.0.wait(RUN);
        assert!(!self.0.has_ended.get(), "a thread ends once");
        &self.0
    }
}

/// Ends this thread if it is one of a pool whose process has ended.
pub(crate) fn exit_if_process_has_ended() {
    if is_pool_thread() && posix().is_some_and(Posix::has_ended) {
        with_current(|shared| shared.is_killed.set(true));
        suspend();
    }
}

/// Whether this thread is a [`Thread`].
#[must_use]
pub fn is_pool_thread() -> bool {
    !CURRENT.get().is_null()
}

fn with_current<R>(use_shared: impl FnOnce(&Shared) -> R) -> Option<R> {
    // SAFETY: `OWNER` keeps the state alive while the pointer is set.
    unsafe { CURRENT.get().as_ref() }.map(use_shared)
}

/// Calls `use_run` on a thread of a pool; `None` on another thread.
#[cold]
pub(crate) fn on_pool_thread<R>(use_run: impl FnOnce(&Run<'_>) -> R) -> Option<R> {
    with_current(|shared| {
        // SAFETY: this thread runs only within `resume`, whose caller keeps the run alive.
        let run = unsafe { &*shared.run };
        // The report of a hang suspends the turn, so this call would reach the real machine.
        while run.watch.has_stopped.load(Ordering::SeqCst) {
            shared.futex(libc::FUTEX_WAIT, POOL);
        }
        use_run(run)
    })
}

/// Returns from the `resume` that runs this thread, and goes on at the next one.
///
/// # Panics
/// If this is no [`Thread`].
pub fn suspend() {
    with_current(Shared::suspend).expect("only a thread of a pool suspends itself");
}

/// Calls `code` on the thread of the run, which has the simulation's thread-locals.
pub fn on_run_thread(code: &mut dyn FnMut()) {
    if !is_pool_thread() {
        return code();
    }

    let mut result = Ok(());
    let request: *mut (dyn FnMut() + '_) =
        &mut || result = catch_unwind(AssertUnwindSafe(&mut *code));
    #[expect(clippy::transmute_ptr_to_ptr, reason = "a cast may not extend the lifetime")]
    // SAFETY: only the lifetime changes, and `resume` has finished the call when `suspend` returns.
    let request = unsafe { mem::transmute::<*mut (dyn FnMut() + '_), *mut dyn FnMut()>(request) };
    with_current(|shared| shared.request.set(Some(request)));
    suspend();
    result.unwrap_or_else(|panic| resume_unwind(panic));
}

/// Lets a thread of a pool sleep in virtual time; `None` on another thread.
pub(super) fn sleep_on_pool(length: Duration) -> Option<c_int> {
    if !is_pool_thread() {
        return None;
    }
    posix()?.wait(None, Some(length));
    Some(0)
}

/// Handles a futex operation of the running turn. `None` lets the real call handle it.
///
/// # Safety
/// The arguments must be valid for futex(2).
pub(super) unsafe fn futex(
    address: *mut u32,
    operation: c_int,
    value: u32,
    timeout: *const timespec,
    bits: c_int,
) -> Option<c_long> {
    let is_on_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
    let clock = match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE => {
            count_wake(address.addr());
            let count = value as usize;
            if posix().is_some_and(|posix| posix.wake(address.addr(), count) == count) {
                return Some(value.into());
            }
            // SAFETY: it is the word of a futex.
            unsafe { note_real_wake(address) };
            return None;
        }
        libc::FUTEX_WAIT => None,
        libc::FUTEX_WAIT_BITSET if bits != libc::FUTEX_BITSET_MATCH_ANY => return None,
        libc::FUTEX_WAIT_BITSET if is_on_wall => Some(libc::CLOCK_REALTIME),
        libc::FUTEX_WAIT_BITSET => Some(libc::CLOCK_MONOTONIC),
        _ => return None,
    };

    if on_run(|_| ()).is_none() {
        let arguments =
            [address as c_long, operation.into(), value.into(), timeout as c_long, 0, bits.into()];
        // SAFETY: this is the caller's wait.
        let wait = || unsafe { execute(libc::SYS_futex, &arguments) };
        return Some(with_errno(other_threads::waiting(address.addr(), value, wait)));
    }

    // SAFETY: the word of a futex is an aligned atomic, which lives while it is waited for. The
    // timeout of a wait is null, or points to a `timespec`.
    let (word, time) = unsafe { (AtomicU32::from_ptr(address), timeout.as_ref()) };
    let wait = Wait { word, expected: value, flags: operation & libc::FUTEX_PRIVATE_FLAG };
    in_turn(|run| match time {
        Some(time) => Some(wait.timed(run, length_of_wait(run, time, clock))),
        None => wait.untimed(run),
    })?
}

/// Notes that this thread wakes real threads. A node fails if it gives them work.
///
/// # Safety
/// `futex` must be the word of a futex for as long as a thread waits for it.
unsafe fn note_real_wake(futex: *mut u32) {
    // SAFETY: the caller says so.
    let value = || unsafe { AtomicU32::from_ptr(futex) }.load(Ordering::SeqCst);
    let gives_work = |run: &Run<'_>| {
        run.is_confined()
            && other_threads::are_idle(futex.addr(), run.confined_since.get())
            && !is_static(futex)
            && run.refuses(Escape::OutsideThread)
    };

    let waker = match on_run(|run| run.turns.current().is_some()) {
        _ if other_threads::is_mutex(futex.addr(), value) => Waker::Other,
        Some(true) if in_turn(gives_work) == Some(true) => Waker::Node,
        Some(_) => Waker::Other,
        None => other_threads::outside_waker(futex.addr()),
    };
    other_threads::note_wake(futex.addr(), waker);
}

/// Whether the word of a futex is in a static, such as the lock of the standard output.
fn is_static(futex: *mut u32) -> bool {
    // SAFETY: zeros are a valid result, and the address is only compared.
    unsafe { libc::dladdr(futex.cast(), &mut mem::zeroed()) != 0 }
}

/// A wait for a futex.
struct Wait<'a> {
    word: &'a AtomicU32,
    expected: u32,
    flags: c_int,
}

impl Wait<'_> {
    fn address(&self) -> usize {
        self.word.as_ptr().addr()
    }

    fn is_over(&self) -> bool {
        self.word.load(Ordering::SeqCst) != self.expected
    }

    /// Waits for this long on the node's clock.
    fn timed(&self, run: &Run<'_>, length: Duration) -> c_long {
        let is_woken = match posix() {
            _ if self.is_over() => true,
            Some(posix) if is_pool_thread() => posix.wait(Some(self.address()), Some(length)),
            _ if run.refuses(Escape::Wait) => false,
            _ => {
                // It may wait for a real thread.
                let is_woken = self.in_real_time(run, Some(length));
                if !is_woken {
                    run.advance_clocks(length);
                }
                is_woken
            }
        };
        if is_woken { 0 } else { fail_with_errno(libc::ETIMEDOUT).into() }
    }

    /// Waits for another thread of the node. `None` if the wait is for a real thread instead: that
    /// must not change the order of the node's threads.
    fn untimed(&self, run: &Run<'_>) -> Option<c_long> {
        let may_be_for_pool = posix().map_or(!run.threads.borrow().is_empty(), Posix::has_threads);
        if !run.is_confined() || is_static(self.word.as_ptr()) {
            return None;
        }
        if !may_be_for_pool {
            self.in_real_time(run, None);
            return Some(0);
        }

        let is_woken = match posix() {
            _ if self.ends_through_other_runs(run) => true,
            // If its node gives the wait up, the thread takes that for a spurious wake-up.
            Some(posix) if is_pool_thread() => {
                posix.wait(Some(self.address()), None);
                true
            }
            Some(posix) => posix.block(self.address()),
            None => end_process(LOCKED_OUT),
        };
        is_woken.then_some(0)
    }

    /// Waits for as long as another run may hold the lock. They share some locks on the heap, such
    /// as that of a test's output. Returns whether the wait is over.
    fn ends_through_other_runs(&self, run: &Run<'_>) -> bool {
        loop {
            let wakes = wake_count(self.address());
            if self.is_over() {
                return true;
            }

            let mut grace = GracePeriod::begin(run.watch);
            while !grace.is_over() {
                if self.in_real_time(run, Some(RETRY_PERIOD)) {
                    return true;
                }
            }
            if wake_count(self.address()) == wakes {
                return false;
            }
        }
    }

    /// Makes the real call. Returns whether it has ended before its timeout. Confined code fails if
    /// a thread outside its run ends the wait, other than by releasing a lock.
    fn in_real_time(&self, run: &Run<'_>, length: Option<Duration>) -> bool {
        let timeout = length.map(timespec_of);
        let arguments = [
            self.word.as_ptr() as c_long,
            (libc::FUTEX_WAIT | self.flags).into(),
            self.expected.into(),
            timeout.as_ref().map_or(ptr::null(), ptr::from_ref) as c_long,
        ];
        // SAFETY: this is the caller's wait, with a length as its timeout.
        let wait = || unsafe { execute(libc::SYS_futex, &arguments) };
        let (result, is_of_other) =
            other_threads::waiting_in_node(self.address(), self.expected, wait);

        // The mutexes of std and of parking_lot wait for one of these values to fall.
        let value = self.word.load(Ordering::SeqCst);
        let may_be_lock = matches!(self.expected, 1 | 2) && value <= self.expected;
        if is_of_other && run.is_confined() && !may_be_lock {
            run.refuse(Escape::OutsideThread);
        }
        result != c_long::from(-libc::ETIMEDOUT)
    }
}
