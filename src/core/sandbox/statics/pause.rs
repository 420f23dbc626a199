//! Stops the other runs of this process between two of their turns, while it is copied.
//!
//! A lock that another thread holds at that moment stays taken in the copy. Parallel runs take the
//! same locks all the time, such as that of their test's output.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

const POLL_PERIOD: Duration = Duration::from_micros(100);

/// It is held during a pause.
static GATE: Mutex<()> = Mutex::new(());
static IS_WANTED: AtomicBool = AtomicBool::new(false);
static RUNNING: AtomicUsize = AtomicUsize::new(0);

/// Counts a run as running until it is dropped.
pub(super) struct Running(());

impl Running {
    /// Waits until no pause is in progress.
    pub fn begin() -> Self {
        let _gate = GATE.lock().unwrap_or_else(PoisonError::into_inner);
        RUNNING.fetch_add(1, Ordering::SeqCst);
        Self(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Whether each run should drop its [`Running`], and begin a new one.
pub(super) fn is_wanted() -> bool {
    IS_WANTED.load(Ordering::Relaxed)
}

/// Calls `code` when no run is running, or after this time, because one may hang in a turn.
pub(super) fn while_paused<R>(wait_max: Duration, code: impl FnOnce() -> R) -> R {
    let _gate = GATE.lock().unwrap_or_else(PoisonError::into_inner);
    IS_WANTED.store(true, Ordering::Relaxed);

    let mut waited = Duration::ZERO;
    while RUNNING.load(Ordering::SeqCst) > 0 && waited < wait_max {
        thread::sleep(POLL_PERIOD);
        waited += POLL_PERIOD;
    }

    let result = code();
    IS_WANTED.store(false, Ordering::Relaxed);
    result
}
