//! The declaration that a service needs no overrides of the C library, and its check.
//!
//! Without them, `std::fs` and tokio's sockets reach the real machine, and elara cannot notice
//! that. So a test runs there only with this declaration, and Linux refuses such calls in it.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use elara_sandbox::Escape;
use elara_sandbox::posix::refuse;

use crate::Cluster;
use crate::process::Process;

/// Why a test without the declaration does not run on such a platform.
pub(crate) const NOT_DECLARED: &str = "elara can serve `std::fs`, `tokio::fs` and `tokio::net` \
    only on Linux with a dynamically linked glibc, so here they would reach the real machine. If \
    the service takes its sockets, files and blocking work only from \
    `elara_tokio::{net, fs, task}`, say so with `.portable()`; otherwise run this test on Linux";

impl<S: 'static, V: 'static> Cluster<S, V> {
    /// States that all hosts take their sockets, files and blocking work only from
    /// [`net`](crate::net), [`fs`](crate::fs) and [`task`](crate::task). A test needs this to run
    /// on macOS, Windows or musl, where any others would be real. On Linux with glibc, elara checks
    /// the statement, unless the cluster is traced, and so runs on Linux alone.
    ///
    /// For `tokio::task::spawn_blocking`, that check ends when a node calls `read_dir`.
    pub const fn portable(mut self) -> Self {
        self.service.is_portable = true;
        self
    }
}

/// The check of the declaration in one process.
#[derive(Default)]
pub(crate) struct Portability {
    pub is_declared: bool,
    /// The calls of our own types that are using the C library now.
    own_calls: AtomicU32,
    /// Whether one has started a thread of tokio's pool, as only `read_dir` does.
    has_own_thread: AtomicBool,
}

impl Portability {
    pub(crate) fn new(is_declared: bool) -> Self {
        Self { is_declared, ..Self::default() }
    }

    /// Fails a process that has the declaration, and makes this call of the C library itself.
    pub(crate) fn check(&self, call: &'static str) -> io::Result<()> {
        if self.is_declared && self.own_calls.load(Ordering::Relaxed) == 0 {
            return Err(refuse(Escape::NotPortable(call)));
        }
        Ok(())
    }

    /// The same for the start of a thread of tokio's pool. The entries of a directory are tokio's
    /// own types, and use that pool. So after `read_dir`, this cannot tell whose work a thread has.
    pub(crate) fn check_thread(&self) {
        if self.own_calls.load(Ordering::Relaxed) > 0 {
            self.has_own_thread.store(true, Ordering::Relaxed);
        } else if !self.has_own_thread.load(Ordering::Relaxed) {
            _ = self.check("tokio::task::spawn_blocking");
        }
    }
}

/// Runs a call of our own types that uses the C library, as only those on Linux do.
#[allow(dead_code, reason = "other platforms have no such call")]
pub(crate) async fn own_call<T>(call: impl Future<Output = T>) -> T {
    struct Running(std::sync::Arc<Process>);
    impl Drop for Running {
        fn drop(&mut self) {
            self.0.portability.own_calls.fetch_sub(1, Ordering::Relaxed);
        }
    }

    let _running = Process::current().map(|process| {
        process.portability.own_calls.fetch_add(1, Ordering::Relaxed);
        Running(process)
    });
    call.await
}
