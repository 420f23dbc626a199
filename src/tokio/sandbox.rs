//! Keeps the real machine out of a run: its entropy, its clocks, and its sockets, files and
//! threads.
//!
//! Ordinary code reaches them through the C library. [`overrides`] replaces a few of its functions,
//! and they ask this module for their results. All state is local to the thread of a run, so other
//! threads, such as other tests, see the real machine.
//!
//! The overrides also make idle time free. tokio does not reveal its next deadline, but it sleeps
//! until then, and the sleep ends up here: see [`on_timed_wait`].
//! An *escape* is a call by which a node tries
//! to use the real machine. It fails the test.

#![cfg_attr(
    not(all(
        target_os = "linux",
        target_env = "gnu",
        not(target_feature = "crt-static"),
        any(target_arch = "x86_64", target_arch = "aarch64")
    )),
    allow(dead_code, reason = "this platform has no overrides")
)]

#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    not(target_feature = "crt-static"),
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod overrides;
mod real_files;
mod watchdog;

use std::cell::{Cell, RefCell};
use std::hash::RandomState;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::{EPOCH, LocalTime, WallTime};

use crate::runtime;
pub(crate) use crate::sandbox::watchdog::TURN_TIME_MAX;
use crate::sandbox::watchdog::Watchdog;

/// The stack of a run. Futures are large in a debug build.
const STACK_BYTES: usize = 16 << 20;

/// The monotonic clock at the start of a node. Some code subtracts a timeout from the present.
const UPTIME: Duration = Duration::from_secs(86_400);

/// A node that reads its clock this often in one turn is spinning. tokio reads it at each yield.
const CLOCK_READINGS_MAX: u32 = 1_000_000;

/// A poll in which a task uses up its whole budget counts as this many readings. So one turn can
/// have about half a million operations on sockets and channels.
const READINGS_PER_BUSY_POLL: u32 = 256;

/// The processors that a node sees, on every machine.
const PROCESSORS: usize = 4;

/// The id of each node's process. Linux has none above 2^22, so a signal cannot reach a real one.
const PROCESS_ID: i32 = 5_000_000;

const BLOCKS: &str = "it blocks its thread; await `tokio::time::sleep` or an async channel instead";
const SPINS: &str =
    "it spins, but virtual time passes only while all its tasks wait; put a sleep into the loop";

const NO_SANDBOX: &str = "`HashMap` order, `rand` and `std::time`, because elara overrides them \
    only on Linux with a dynamically linked glibc: use `BTreeMap`, seeded generators and \
    `tokio::time`";
const LEAKS: [&str; 6] = [
    "statics and captured variables, which all nodes and runs share: keep state in the service, \
     and initialise a lazy static that only some seeds use when the service starts",
    "`hashbrown`, `foldhash` and `ahash`, which seed their tables with addresses: give these the \
     hasher `std::hash::RandomState`",
    "`futures::select!`: use `select_biased!` or `tokio::select!`",
    "`fastrand`: call `fastrand::seed(rand::random())` when the service starts",
    "a `HashMap` that an invariant or a log line creates, which changes the order of later ones: \
     use `BTreeMap` there",
    "memory addresses, and the ids of threads and tasks: if a dependency needs them, or anything \
    above, use `Cluster::traced`",
];

// None of these has a destructor, so the overrides can use them at any time in a thread's life.
thread_local! {
    /// Set on the thread of a run.
    static ENTROPY: RefCell<Option<Stream>> = const { RefCell::new(None) };
    static SEED: Cell<u64> = const { Cell::new(0) };
    /// Set while the code of a node runs.
    static CLOCKS: Cell<Option<Clocks>> = const { Cell::new(None) };
    /// The first attempt of that code to leave the simulation.
    static ESCAPE: Cell<Option<&'static str>> = const { Cell::new(None) };
    /// Whether its stack has unwound.
    static HAS_UNWOUND: Cell<bool> = const { Cell::new(false) };
}

#[derive(Clone, Copy, Default)]
struct Clocks {
    monotonic: Duration,
    /// Since 1970.
    wall: Duration,
    /// How often the node has read a clock in this turn.
    readings: u32,
}

/// Calls `run` on a new thread, whose random bytes come from `seed`. It must be new, because
/// `HashMap` and `rand` seed themselves once for each thread. Its nodes may read the real files in
/// `fixtures`, and stay in one turn for `turn_time_max` of real time.
pub(crate) fn enclose(
    seed: u64,
    fixtures: &[PathBuf],
    turn_time_max: Duration,
    run: impl FnOnce() + Send,
) {
    let (watchdog, watched) = Watchdog::new();
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || {
            ENTROPY.set(Some(Stream::new(seed, Purpose::Entropy, 0, 0)));
            SEED.set(seed);
            real_files::allow(fixtures);
            watched.run(run);
        });
        let thread = thread.expect("the machine can start a thread");

        watchdog.wait(seed, turn_time_max);
        thread.join().unwrap_or_else(|panic| resume_unwind(panic));
    });
}

/// Whether our overrides of the C library take effect in this program. If they do, two runs with
/// the same seed (0 is as good as any) see the same hash keys and the same time.
pub(crate) fn is_available() -> bool {
    static HAS_PASSED: LazyLock<bool> = LazyLock::new(|| {
        let observe = || {
            let mut seen = None;
            enclose(0, &[], TURN_TIME_MAX, || {
                let hash = std::hash::BuildHasher::hash_one(&RandomState::new(), 0);
                let (time, _) =
                    enter(LocalTime::ZERO, WallTime::ZERO, || UNIX_EPOCH.elapsed().ok());
                seen = Some((hash, time));
            });
            seen
        };
        let first = observe();
        let second = observe();
        first == second
    });
    *HAS_PASSED
}

/// The sources of nondeterminism that remain in this program, each with its remedy.
pub(crate) fn leaks() -> Vec<&'static str> {
    let mut leaks = Vec::new();
    if !is_available() {
        leaks.push(NO_SANDBOX);
    }
    leaks.extend(LEAKS);
    leaks
}

/// Whether this thread runs a simulation, and gets simulated clocks and randomness from our
/// overrides of the C library.
pub(crate) fn is_active() -> bool {
    ENTROPY.with_borrow(Option::is_some) && is_available()
}

/// Runs code of a node, with its clocks set to these times. If the code tried to leave the
/// simulation, also returns a description of that attempt, with the remedy.
pub(crate) fn enter<R>(
    now: LocalTime,
    wall: WallTime,
    run: impl FnOnce() -> R,
) -> (R, Option<&'static str>) {
    let clocks = Clocks {
        monotonic: UPTIME + now.since(LocalTime::ZERO),
        wall: Duration::from_nanos((EPOCH + wall.as_nanos()).max(0) as u64),
        readings: 0,
    };
    let is_simulation_thread = ENTROPY.with_borrow(Option::is_some);
    CLOCKS.set(is_simulation_thread.then_some(clocks));
    HAS_UNWOUND.set(false);

    let result = watchdog::take_turn(run);
    CLOCKS.set(None);
    (result, ESCAPE.take())
}

/// Runs an invariant; `None` if it reads a clock. Each node has its own clock, and the real one
/// cannot be compared with the times in their states.
pub(crate) fn without_clock<R>(invariant: impl FnOnce() -> R) -> Option<R> {
    let ((result, clocks), _) = enter(LocalTime::ZERO, WallTime::ZERO, || {
        (catch_unwind(AssertUnwindSafe(invariant)), CLOCKS.get())
    });

    if clocks.is_some_and(|clocks| clocks.readings > 0) {
        return None;
    }
    Some(result.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Whether the running node has tried to leave the simulation, for example by opening a real socket
/// or starting a thread.
pub(crate) fn has_escaped() -> bool {
    ESCAPE.get().is_some()
}

/// Whether the code of the last [`enter`] panicked, even if the panic was caught.
pub(crate) fn has_unwound() -> bool {
    HAS_UNWOUND.get()
}

/// Notes that a task has used up tokio's cooperative budget. Busy loops are detected by counting
/// clock readings, but a loop around a closed socket reads no clock. So this counts as
/// `READINGS_PER_BUSY_POLL` readings.
#[cfg_attr(not(tokio_unstable), expect(dead_code, reason = "only a hook of tokio calls it"))]
pub(crate) fn count_busy_poll() {
    count_readings(READINGS_PER_BUSY_POLL);
}

/// Whether this thread is running the code of a simulated node or of an invariant.
fn is_in_node() -> bool {
    CLOCKS.get().is_some()
}

/// The next random byte of this thread's run; `None` on another thread.
fn random_byte() -> Option<u8> {
    ENTROPY.with_borrow_mut(|stream| Some(stream.as_mut()?.word() as u8))
}

/// The clocks of the running node; `None` outside a node.
fn read_clocks() -> Option<Clocks> {
    count_readings(1)
}

/// Adds to the running node's readings of its clocks, and fails the node if it seems to spin.
/// Returns the clocks, or `None` outside a node.
fn count_readings(count: u32) -> Option<Clocks> {
    let clocks = CLOCKS.get()?;
    CLOCKS.set(Some(Clocks { readings: clocks.readings.saturating_add(count), ..clocks }));

    if clocks.readings >= CLOCK_READINGS_MAX {
        forbid(SPINS);
        // The tasks will never all wait, so force the turn to end.
        runtime::end_turn(Duration::ZERO);
    }
    Some(clocks)
}

/// The running node is about to sleep for this long. If that is tokio, all tasks wait, and this is
/// the time until its next timer. The sleep ends at once in any case.
fn on_timed_wait(timeout: Duration) {
    if runtime::is_parking() {
        runtime::end_turn(timeout);
    } else {
        forbid(BLOCKS);
    }
}

/// Handles a call that simulated nodes must not make. In a node it returns true, and the node fails
/// for this reason once its tasks wait. Elsewhere it returns false: the real call may go ahead.
fn forbid(reason: &'static str) -> bool {
    let Some(mut clocks) = CLOCKS.get() else { return false };
    ESCAPE.set(ESCAPE.get().or(Some(reason)));

    // Let the clocks advance, so that code which retries until a deadline still ends its turn.
    clocks.monotonic += Duration::from_millis(1);
    clocks.wall += Duration::from_millis(1);
    CLOCKS.set(Some(clocks));
    true
}

/// Fails the whole program, because the running node has made a call that cannot return.
pub(crate) fn abort_tests(reason: &str) -> ! {
    // Leave the node first, so that the overrides let the following calls through.
    CLOCKS.set(None);
    watchdog::abort(SEED.get(), reason)
}
