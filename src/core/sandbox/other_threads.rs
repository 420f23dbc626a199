//! Notices that a node gives work to a thread outside its run, such as one of a global pool that
//! the test has started. No fault reaches that thread, and it sees the real machine.
//!
//! Such a thread waits for a futex while it is idle. So does a thread that waits for a lock, which
//! a node may share with the test. But a node releases a lock in the turn in which it has taken it,
//! so only an idle thread has waited, without any wake-up, since before that turn.
//!
//! The node then fails. The thread must still be woken, since the node may wait for it, but the
//! overrides refuse it each change of the real machine until the test gives it work again.
//!
//! The futexes of Rust's own locks lead here, so this module takes none.

use std::cell::Cell;
use std::fs;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, AtomicUsize};

/// The real waits of threads, by a hash of their addresses.
static WAITS: [Wait; 509] = [const { Wait::new() }; 509];
/// A wait is in one of this many places. If all are taken, it is not noted.
const PROBES: usize = 8;

/// Orders the starts of waits, and those of turns.
static SEQUENCE: AtomicU64 = AtomicU64::new(0);

/// The value of a contended `std::sync::Mutex`. An unlocked or uncontended one has a lower value.
const CONTENDED: u32 = 2;

/// No futex has an address below this, so a wait in epoll is noted under its descriptor.
const DESCRIPTORS_MAX: usize = 1 << 16;

thread_local! {
    /// The thread that has last woken this one, and the sequence number of that moment.
    static WORK: Cell<(Waker, u64)> = const { Cell::new((Waker::Test, 0)) };
}

/// The thread that has ended a wait. Of several, the last in this order counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waker {
    /// None, or one that only releases a lock.
    Other,
    /// A thread outside all runs.
    Test,
    /// A thread that a node has woken, and that shares the work with its pool.
    Worker,
    /// A node that gives work.
    Node,
}

struct Wait {
    /// 0 if this place is free.
    futex: AtomicUsize,
    expected: AtomicU32,
    /// Its number in the sequence; the highest number once its futex was woken.
    since: AtomicU64,
    waker: AtomicU8,
}

impl Wait {
    const fn new() -> Self {
        Self {
            futex: AtomicUsize::new(0),
            expected: AtomicU32::new(0),
            since: AtomicU64::new(u64::MAX),
            waker: AtomicU8::new(Waker::Other as u8),
        }
    }
}

fn places(futex: usize) -> &'static [Wait] {
    &WAITS[futex % (WAITS.len() - PROBES)..][..PROBES]
}

fn waits_for(futex: usize) -> impl Iterator<Item = &'static Wait> {
    places(futex).iter().filter(move |wait| wait.futex.load(SeqCst) == futex)
}

/// The present, in the order of waits.
pub(crate) fn now() -> u64 {
    SEQUENCE.load(SeqCst)
}

/// Whether a node has given this thread, which is outside all runs, its latest work.
pub(crate) fn works_for_node() -> bool {
    matches!(WORK.get().0, Waker::Worker | Waker::Node)
}

/// The role of this thread, which is outside all runs, when it wakes this futex. It can pass a
/// node's work on only to threads that were idle with it. Any other one waits for a result.
pub(crate) fn outside_waker(futex: usize) -> Waker {
    match WORK.get() {
        (Waker::Node, since) if are_idle(futex, since) => Waker::Worker,
        (Waker::Worker | Waker::Node, _) => Waker::Other,
        _ => Waker::Test,
    }
}

/// The descriptors of epoll in which threads wait for this eventfd. They stand for futexes.
pub(crate) fn epolls_of(eventfd: i32) -> Vec<usize> {
    // Source: proc_pid_fdinfo(5).
    let has_eventfd = |epoll: &usize| {
        let text = fs::read_to_string(format!("/proc/self/fdinfo/{epoll}")).unwrap_or_default();
        let targets = text.lines().filter_map(|line| line.strip_prefix("tfd:"));
        targets
            .filter_map(|rest| rest.split_whitespace().next()?.parse().ok())
            .any(|fd: i32| fd == eventfd)
    };
    let waits = WAITS.iter().map(|wait| wait.futex.load(SeqCst));
    waits.filter(|futex| (1..DESCRIPTORS_MAX).contains(futex)).filter(has_eventfd).collect()
}

/// Notes the `wait` of a thread outside all runs, for as long as it lasts.
pub(crate) fn waiting<R>(futex: usize, expected: u32, wait: impl FnOnce() -> R) -> R {
    let (result, waker) = noted(futex, expected, true, wait);
    if waker != Waker::Other {
        WORK.set((waker, now()));
    }
    result
}

/// Makes the real `wait` of a node. Returns whether a thread outside all runs has ended it.
pub(crate) fn waiting_in_node<R>(
    futex: usize,
    expected: u32,
    wait: impl FnOnce() -> R,
) -> (R, bool) {
    let (result, waker) = noted(futex, expected, false, wait);
    (result, waker == Waker::Test)
}

fn noted<R>(
    futex: usize,
    expected: u32,
    may_be_idle: bool,
    wait: impl FnOnce() -> R,
) -> (R, Waker) {
    let is_taken = |place: &&Wait| place.futex.compare_exchange(0, futex, SeqCst, SeqCst).is_ok();
    let Some(place) = places(futex).iter().find(is_taken) else { return (wait(), Waker::Other) };
    place.waker.store(Waker::Other as u8, SeqCst);
    place.expected.store(expected, SeqCst);
    if may_be_idle {
        place.since.store(SEQUENCE.fetch_add(1, SeqCst), SeqCst);
    }

    let result = wait();
    let waker = [Waker::Other, Waker::Test, Waker::Worker, Waker::Node]
        [usize::from(place.waker.load(SeqCst))];
    place.since.store(u64::MAX, SeqCst);
    place.futex.store(0, SeqCst);
    (result, waker)
}

/// Whether a thread waits for this futex as for a `std::sync::Mutex`. `value` reads the futex,
/// which exists while a thread waits for it.
pub(crate) fn is_mutex(futex: usize, value: impl Fn() -> u32) -> bool {
    waits_for(futex).any(|wait| wait.expected.load(SeqCst) == CONTENDED && value() <= CONTENDED)
}

/// Whether threads wait for this futex, and all have done so since before `moment`.
pub(crate) fn are_idle(futex: usize, moment: u64) -> bool {
    // A wait may end at any time, and another may take its place. So each is seen only once.
    let is_idle =
        |wait: &Wait| wait.since.load(SeqCst) < moment && wait.futex.load(SeqCst) == futex;
    waits_for(futex).map(is_idle).reduce(|all, is_idle| all && is_idle).unwrap_or(false)
}

/// Notes that a futex is about to be woken.
pub(crate) fn note_wake(futex: usize, waker: Waker) {
    for wait in waits_for(futex) {
        wait.since.store(u64::MAX, SeqCst);
        wait.waker.fetch_max(waker as u8, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_node_that_stops_waiting_is_never_taken_for_an_idle_thread() {
        let word = AtomicU32::new(CONTENDED);
        let futex = word.as_ptr().addr();
        thread::scope(|scope| {
            let wait = || (0..100_000).for_each(|_| _ = waiting_in_node(futex, CONTENDED, || ()));
            let node = scope.spawn(wait);
            while !node.is_finished() {
                assert!(!are_idle(futex, now() + 1));
            }
        });
        assert!(waiting(futex, 0, || are_idle(futex, now())));
    }
}
