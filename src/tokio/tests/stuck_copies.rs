//! The check of statics waits for a lock that another thread holds for seconds.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::common::{MILLISECOND, SECOND, scripted};

/// A forked copy lacks the other thread, so its run cannot end while that holds the lock.
#[test]
fn another_thread_may_change_a_static_and_then_hold_a_lock_of_the_run() {
    static OTHER: AtomicU8 = AtomicU8::new(0);
    let shared = Arc::new((Mutex::new(()), AtomicU8::new(0)));
    let in_node = Arc::clone(&shared);
    let cluster = scripted(async move |_| {
        let (lock, step) = &*in_node;
        drop(lock.lock());
        while step.fetch_max(1, Ordering::SeqCst) < 2 {}
        Ok(())
    });

    thread::spawn(move || {
        let (lock, step) = &*shared;
        while step.load(Ordering::SeqCst) == 0 {
            thread::sleep(MILLISECOND);
        }
        OTHER.fetch_add(1, Ordering::SeqCst);
        let _held = lock.lock();
        step.store(2, Ordering::SeqCst);
        thread::sleep(4 * SECOND);
    });
    cluster.expect_ok(1..=1);
}
