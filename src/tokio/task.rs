//! Blocking work without threads.

use tokio::task::JoinHandle;

use crate::process::Process;

/// As [`tokio::task::spawn_blocking`].
///
/// In a simulation, `work` runs in one piece on the node's only thread, after the other tasks have
/// had their turn. So it must not wait for one of them: that fails the test.
pub fn spawn_blocking<F, R>(work: F) -> JoinHandle<R>
where
    F: FnOnce() -> R + Send + 'static,
    R: Send + 'static,
{
    let Some(process) = Process::current() else { return tokio::task::spawn_blocking(work) };
    let turn = process.submit(|_| Ok(()));
    tokio::spawn(async move {
        turn.await.expect("a running node completes its jobs");
        work()
    })
}
