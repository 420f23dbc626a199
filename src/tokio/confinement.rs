//! Confines the code of a service: it may not use the real machine, and its idle time is free.
//!
//! tokio does not reveal its next deadline, but it sleeps until then. The sandbox sees that sleep,
//! and ends the turn instead.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use elara_sandbox::{Conduct, Escape, Runtime};

use crate::runtime::{end_turn, is_parking};

/// A poll in which a task uses up its whole budget counts as this many readings of a clock. So one
/// turn can have about half a million operations on sockets and channels.
const READINGS_PER_BUSY_POLL: u32 = 256;

/// The sources of nondeterminism that only async code has, with their remedies.
pub(crate) const LEAKS: [&str; 2] = [
    "`futures::select!`: use `select_biased!` or `tokio::select!`",
    "the ids of tasks: if a dependency needs them, or anything above, use `Cluster::traced`",
];

/// Runs code of a node, which must not panic.
pub(crate) fn confined<R>(run: impl FnOnce() -> R) -> (R, Conduct) {
    elara_sandbox::confined(Runtime { is_parking, end_turn }, run)
}

/// Runs an invariant; `None` if it reads a clock. Each node has its own clock, which cannot be
/// compared with the times in the states of the others.
pub(crate) fn without_clock<R>(invariant: impl FnOnce() -> R) -> Option<R> {
    let (result, conduct) = confined(|| catch_unwind(AssertUnwindSafe(invariant)));
    if conduct.has_read_clock {
        return None;
    }
    Some(result.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Notes that a task has used up tokio's cooperative budget. A loop around a closed socket reads no
/// clock, so the sandbox would not see that it spins.
#[cfg_attr(not(tokio_unstable), expect(dead_code, reason = "only a hook of tokio calls it"))]
pub(crate) fn count_busy_poll() {
    elara_sandbox::count_as_readings(READINGS_PER_BUSY_POLL);
}

/// Why a node fails that makes this escape, with the remedy.
pub(crate) fn complaint(escape: &Escape) -> String {
    let rest = match escape {
        Escape::Network => "; use `elara_tokio::net`, or `Cluster::traced`",
        Escape::FileChange => "; use `elara_tokio::fs`, or `Cluster::traced`",
        Escape::FileLookup(_) => {
            "; use `elara_tokio::fs` or `Cluster::traced`, or name a fixture with \
             `Cluster::fixtures`"
        }
        Escape::Thread => {
            ", as tokio's files, name lookup and `spawn_blocking` do; use those of `elara_tokio`, \
             or `Cluster::traced`"
        }
        Escape::Process => "; use `Cluster::traced`",
        Escape::Wait => "; await `tokio::time::sleep` or an async channel instead",
        Escape::Spin => {
            ", but virtual time passes only while all its tasks wait; put a sleep into the loop"
        }
    };
    format!("it {escape}{rest}")
}
