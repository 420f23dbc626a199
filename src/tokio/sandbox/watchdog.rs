//! Ends a test program whose node never returns.
//!
//! A loop without any call that we override, or a deadlock, holds the thread of its run for good.
//! Safe Rust cannot take a thread away. So the program must die, but it says why, and names the
//! seed.

use std::cell::RefCell;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// A node that stays in one turn for this much real time is stuck.
pub(crate) const TURN_TIME_MAX: Duration = Duration::from_secs(15);
/// The number of checks in that time. We count checks, so that an hour in a debugger is only one.
const CHECKS_MAX: u32 = 15;

const STUCK: &str = "it spins without an `await`, or blocks its only thread in a lock, a channel \
    or a `block_on`; await a sleep or an async lock or channel, or use `Cluster::traced`";

/// Counts each start and each end of a turn, so it is odd while the code of a node runs.
type Progress = Arc<AtomicU64>;

thread_local! {
    static PROGRESS: RefCell<Progress> = RefCell::default();
}

/// Watches a run from the thread that waits for it.
pub(super) struct Watchdog {
    progress: Progress,
    end: Receiver<()>,
}

/// The counterpart of a [`Watchdog`] on the thread of the run. Dropping it ends the watch.
pub(super) struct Watched {
    progress: Progress,
    _is_running: Sender<()>,
}

impl Watchdog {
    pub fn new() -> (Self, Watched) {
        let progress = Progress::default();
        let (is_running, end) = mpsc::channel();
        let watched = Watched { progress: Arc::clone(&progress), _is_running: is_running };
        (Self { progress, end }, watched)
    }

    /// Waits until the run has ended. If a node's code does not return for `limit` of real time,
    /// it aborts the program, and names `seed` in the message.
    pub fn wait(self, seed: u64, limit: Duration) {
        let mut previous = 0;
        let mut checks = 0;
        while self.end.recv_timeout(limit / CHECKS_MAX) == Err(RecvTimeoutError::Timeout) {
            let progress = self.progress.load(Ordering::Relaxed);
            // The counter is odd while the code of a node runs.
            let is_in_same_turn = progress == previous && progress % 2 == 1;
            checks = if is_in_same_turn { checks + 1 } else { 0 };
            previous = progress;

            if checks == CHECKS_MAX {
                abort(seed, &format!("for {limit:?} of real time, {STUCK}"));
            }
        }
    }
}

impl Watched {
    /// Calls `run`, and lets the watchdog see this thread's progress until it returns.
    pub fn run(self, run: impl FnOnce()) {
        PROGRESS.set(self.progress);
        run();
    }
}

/// Runs code that must return soon. It must not panic. The watchdog's counter is odd meanwhile, and
/// the watchdog aborts the program if it stays at that value.
pub(super) fn take_turn<R>(run: impl FnOnce() -> R) -> R {
    let count = || PROGRESS.with_borrow(|progress| progress.fetch_add(1, Ordering::Relaxed));
    count();
    let result = run();
    count();
    result
}

/// Ends the whole test program, with the reason and the command that repeats the run.
pub(super) fn abort(seed: u64, reason: &str) -> ! {
    // The test harness would capture `eprintln!`, and never get to show it.
    _ = writeln!(
        io::stderr(),
        "error: a node cannot go on with seed {seed}: {reason}\n\
         This ends all tests. To see in which one it happens: \
         ELARA_SEED={seed} cargo test -- --test-threads=1"
    );
    // `exit` may be the call that is in progress, and cannot be entered twice.
    std::process::abort()
}
