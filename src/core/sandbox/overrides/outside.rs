//! Lets a run execute elara's own code outside the sandbox, such as the kernel of a real server.
//!
//! The guard never leaves the thread of a run, and child processes would inherit it. So the thread
//! that waits for the run executes that code, while the run waits for it in turn.

use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};

use crate::on_run;

/// The code that a run wants its waiting thread to execute.
#[derive(Default)]
pub(crate) struct Requests(Mutex<Option<Request>>);

#[derive(Clone)]
struct Request {
    code: *mut dyn FnMut(),
    caller: Thread,
}

// SAFETY: the caller waits until the code has returned, so the two threads act as one.
unsafe impl Send for Request {}

impl Requests {
    fn pending(&self) -> MutexGuard<'_, Option<Request>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Executes the pending request. Returns whether there was one.
    pub fn serve(&self) -> bool {
        let Some(Request { code, caller }) = self.pending().clone() else { return false };
        // SAFETY: the closure lives until its caller sees that the request is gone.
        unsafe { (*code)() };
        *self.pending() = None;
        caller.unpark();
        true
    }
}

/// Calls `code` on the thread that has started this run; outside a run, on this thread.
///
/// `code` must leave nothing in a thread-local that shares data with the caller.
///
/// # Panics
/// With the panic of `code`.
pub fn outside(code: &mut dyn FnMut()) {
    let mut result = Ok(());
    let mut caught = || result = catch_unwind(AssertUnwindSafe(&mut *code));
    let borrowed: *mut (dyn FnMut() + '_) = &raw mut caught;
    #[expect(clippy::transmute_ptr_to_ptr, reason = "a cast may not extend the lifetime")]
    // SAFETY: only the lifetime changes, and this function waits until the call has ended.
    let code = unsafe { mem::transmute::<*mut (dyn FnMut() + '_), *mut dyn FnMut()>(borrowed) };

    let passed_on = on_run(|run| {
        run.turns.suspended(|| {
            let requests = &run.watch.requests;
            *requests.pending() = Some(Request { code, caller: thread::current() });
            run.watch.wake_waiter();
            while requests.pending().is_some() {
                thread::park();
            }
        });
    });
    if passed_on.is_none() {
        caught();
    }
    result.unwrap_or_else(|panic| resume_unwind(panic));
}
