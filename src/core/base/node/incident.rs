//! Evidence of a bug that comes from a real program itself: an exit, a line of its log, or a failed
//! assertion.
//!
//! The node that runs the program only reports them. Checkers decide whether one is a violation,
//! because a fault may excuse it.

use crate::primitives::ids::ClientId;

/// One piece of evidence of a bug.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Incident {
    /// Its kind.
    pub kind: IncidentKind,
    /// The details, in one line that is safe on a terminal: the reason for an end, a line of a log,
    /// or an assertion.
    pub text: String,
    /// The details without anything that differs between runs with the same bug.
    pub signature: String,
    /// The client whose program it is; `None` for a node's program. The simulation sets it.
    pub client: Option<ClientId>,
}

/// The kind of an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum IncidentKind {
    /// The program has ended in a way that is never acceptable. Its node stops next.
    Crash,
    /// A server has exited, which is acceptable unless it is in a crash loop. Its node stops next.
    /// Or the shutdown of an async service has failed, or the program of a client has exited.
    Exit,
    /// A line of a server's log shows a bug, such as a panic.
    Log,
    /// An assertion of the Antithesis SDK has failed.
    Assertion,
    /// A server or a client has not caught an exception.
    Exception,
    /// The program of a client is killed, because its operation was given up.
    Killed,
    /// A server or an async service that was asked to stop has used up its grace period. It is
    /// killed next.
    Overdue,
    /// The command of the key `check` has not succeeded in time.
    Check,
    /// A program has written something that no receiver could read. Its node stops next.
    Unreadable,
    /// A reply does not fit its function. The client gets the text as the reason of an error.
    Malformed,
    /// The command of the key `check` has succeeded, but an earlier attempt had failed like this.
    RetriedCheck,
}

impl Incident {
    /// An incident of the program that runs on this machine. `text` has the details. `signature`
    /// has only those that are equal in all runs with the same bug.
    #[must_use]
    pub const fn new(kind: IncidentKind, text: String, signature: String) -> Self {
        Self { kind, text, signature, client: None }
    }

    /// Whether it is the end of a node's program. The node's stop follows, and reports it too.
    #[must_use]
    pub const fn precedes_stop(&self) -> bool {
        matches!(self.kind, IncidentKind::Crash | IncidentKind::Exit | IncidentKind::Unreadable)
            && self.client.is_none()
    }
}
