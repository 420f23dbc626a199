//! Keeps a thread of elara and its programs on one processor. They run one at a time, and context
//! switches are faster there.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::sync::{Mutex, MutexGuard, PoisonError};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

const THIS_THREAD: Pid = Pid::from_raw(0);

/// The processor of each thread that is pinned.
fn taken() -> MutexGuard<'static, Vec<usize>> {
    static TAKEN: Mutex<Vec<usize>> = Mutex::new(Vec::new());
    TAKEN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A thread is pinned until this is dropped. It must not stay so: the threads that it starts later
/// would all share its processor.
#[derive(Debug)]
pub(super) struct Pinning {
    processor: usize,
    allowed: CpuSet,
}

impl Pinning {
    /// Pins this thread, unless it is pinned. `None` if that fails; then runs are slower, but have
    /// the same results.
    pub fn of_this_thread() -> Option<Rc<Self>> {
        thread_local!(static CURRENT: RefCell<Weak<Pinning>> = const { RefCell::new(Weak::new()) });
        CURRENT.with_borrow_mut(|current| {
            let pinning = current.upgrade().or_else(|| Self::new().map(Rc::new))?;
            *current = Rc::downgrade(&pinning);
            Some(pinning)
        })
    }

    fn new() -> Option<Self> {
        let allowed = sched_getaffinity(THIS_THREAD).ok()?;
        let mut taken = taken();
        let current = sched_getcpu().ok();

        // Choose the least used processor. In a tie, the thread stays where the kernel has put it.
        // Otherwise all processes of elara would choose alike.
        let cost = |&processor: &usize| {
            let users = taken.iter().filter(|&&other| other == processor).count();
            (users, Some(processor) != current)
        };
        let processor = (0..CpuSet::count())
            .filter(|&processor| allowed.is_set(processor) == Ok(true))
            .min_by_key(cost)?;

        let mut only = CpuSet::new();
        only.set(processor).ok()?;
        sched_setaffinity(THIS_THREAD, &only).ok()?;
        taken.push(processor);
        Some(Self { processor, allowed })
    }
}

impl Drop for Pinning {
    fn drop(&mut self) {
        let mut taken = taken();
        let index = taken.iter().position(|&processor| processor == self.processor);
        taken.swap_remove(index.expect("each pinning has an entry"));

        // It fails only if the thread has lost these processors, and then the kernel has given it
        // others.
        let _ = sched_setaffinity(THIS_THREAD, &self.allowed);
    }
}

#[cfg(test)]
mod tests {
    use std::thread::available_parallelism;

    use super::*;
    use crate::transport::Tracer;

    #[test]
    fn a_thread_is_pinned_only_while_it_has_programs() {
        let before = sched_getaffinity(THIS_THREAD).unwrap();
        let [first, second] = [(); 2].map(|()| Tracer::start().unwrap());

        drop(first);
        assert_eq!(available_parallelism().unwrap().get(), 1);

        drop(second);
        assert_eq!(sched_getaffinity(THIS_THREAD).unwrap(), before);
    }
}
