//! Exponential backoff of the timeout, for an update that a client invokes again and again in the
//! quiet phase.
//!
//! If answers take longer than the timeout, each invocation adds load and none can succeed. Such a
//! retry storm outlasts the fault that began it, and `progress` would blame the system for it. So
//! a late answer doubles the timeout. Silence does not: if the request was lost or the node is
//! down, a longer wait only delays the attempt that will succeed.

use std::time::Duration;

use elara_base::node::Reply;

/// The backoff of one update, over all its invocations.
#[derive(Debug, Default)]
pub(super) struct TimeoutBackoff {
    doublings: u32,
    /// The first attempt that had the present timeout; `None` until an invocation is given up.
    /// Late answers to earlier attempts do not show that this timeout is too short.
    since_attempt: Option<u64>,
}

impl TimeoutBackoff {
    /// The timeout of the next attempt, given that of the workload.
    pub const fn extend(&self, timeout: Duration) -> Duration {
        timeout.saturating_mul(2_u32.saturating_pow(self.doublings))
    }

    pub const fn is_active(&self) -> bool {
        self.doublings > 0
    }

    /// The client has given up this attempt, and will invoke the update again.
    pub fn on_given_up(&mut self, attempt: u64) {
        self.since_attempt.get_or_insert(attempt);
    }

    /// A node has replied to `attempt` after the client gave it up.
    pub fn on_late_reply(&mut self, reply: &Reply, attempt: u64, latest_attempt: u64) {
        let is_answer = matches!(reply, Reply::Ok { .. } | Reply::Fail(_));
        if is_answer && self.since_attempt.is_some_and(|since| since <= attempt) {
            self.doublings += 1;
            self.since_attempt = Some(latest_attempt + 1);
        }
    }
}
