//! Chooses the runtime of a service on tokio, for each run.
//!
//! On one thread, a run is faster, and all of the test's functions are tasks that the seed can
//! preempt. But tokio allows `block_in_place` only on its multi-threaded runtime, and a process
//! cannot change its runtime. So a run in which tokio refuses that call is made again, with a
//! worker thread. Nothing is remembered, or a seed's run would depend on the earlier ones.

use std::cell::Cell;

use elara_base::node::mistake::Mistake;

/// The environment variable of a service that must run on the multi-threaded runtime.
pub const WORKER: &str = "ELARA_WORKER";

/// Parts of tokio's panic, before its version 1.55 and since then.
const REFUSALS: [&str; 2] =
    ["only when running on the multi-threaded runtime", "cannot call `block_in_place`"];

thread_local!(static IS_NEEDED: Cell<bool> = const { Cell::new(false) });

/// Makes a run, and makes it again if it has ended for lack of a worker.
pub(crate) fn with_worker_if_needed<E>(mut run: impl FnMut() -> Result<(), E>) -> Result<(), E> {
    IS_NEEDED.set(false);
    let result = run();
    if IS_NEEDED.get() { run() } else { result }
}

pub(crate) fn is_needed() -> bool {
    IS_NEEDED.get()
}

/// Ends the run if this line of a service's standard error shows that it needs a worker.
pub(crate) fn watch(line: &str) {
    if REFUSALS.iter().any(|refusal| line.contains(refusal)) && !IS_NEEDED.replace(true) {
        Mistake::raise("the service needs tokio's multi-threaded runtime".to_owned());
    }
}
