//! Finds out whether a thread waits for another run, or for a thread of its own node.
//!
//! A futex does not say who holds its lock. But a run releases a shared lock in the turn in which
//! it has taken it, and then wakes the futex. So if each other run has ended its current turn, and
//! nobody has woken the futex, none of them holds the lock. This is the grace period of
//! read-copy-update.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::fatal::Watch;

static RUNS: Mutex<Vec<Arc<Watch>>> = Mutex::new(Vec::new());

/// The number of times that any thread has woken a futex, by a hash of its address.
static WAKES: [AtomicU64; 251] = [const { AtomicU64::new(0) }; 251];

pub(crate) fn count_wake(futex: usize) {
    WAKES[futex % WAKES.len()].fetch_add(1, Ordering::SeqCst);
}

/// A number that changes whenever this futex is woken, and sometimes when another one is.
pub(crate) fn wake_count(futex: usize) -> u64 {
    WAKES[futex % WAKES.len()].load(Ordering::SeqCst)
}

fn runs() -> MutexGuard<'static, Vec<Arc<Watch>>> {
    RUNS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Lists a run among those of the program, until it is dropped.
pub(crate) struct Listed(pub Arc<Watch>);

impl Listed {
    pub fn new(watch: Watch) -> Self {
        let watch = Arc::new(watch);
        runs().push(Arc::clone(&watch));
        Self(watch)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        runs().retain(|other| !Arc::ptr_eq(other, &self.0));
    }
}

/// The time until each other run has ended the turn in which it is now.
pub(crate) struct GracePeriod<'a> {
    own: &'a Watch,
    /// The runs that may hold the lock, each with the number of its turn.
    holders: Vec<(Arc<Watch>, u64)>,
}

impl<'a> GracePeriod<'a> {
    pub fn begin(own: &'a Watch) -> Self {
        own.is_waiting.store(true, Ordering::SeqCst);
        let turn_of =
            |watch: &Arc<Watch>| (Arc::clone(watch), watch.progress.load(Ordering::SeqCst));
        Self { own, holders: runs().iter().map(turn_of).collect() }
    }

    /// Runs that wait in the same way, such as this one, do not count. They would wait for each
    /// other.
    pub fn is_over(&mut self) -> bool {
        self.holders.retain(|(watch, turn)| {
            turn % 2 == 1
                && watch.progress.load(Ordering::SeqCst) == *turn
                && !watch.is_waiting.load(Ordering::SeqCst)
        });
        self.holders.is_empty()
    }
}

impl Drop for GracePeriod<'_> {
    fn drop(&mut self) {
        self.own.is_waiting.store(false, Ordering::SeqCst);
    }
}
