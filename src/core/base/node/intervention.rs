//! The faults that the kernel of a node carries out, because only it knows processes and sockets.
//!
//! The event loop gives the node an [`InterventionOrder`] ahead of all its other inputs. The node
//! answers with an [`InterventionResult`], at once or when a command has ended.

use crate::primitives::fault_kind::FaultKind;
use crate::primitives::ids::{NodeId, RequestId};
use crate::primitives::network_error::NetworkError;

/// A fault within a machine that has processes or sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intervention {
    /// SIGKILL for one process in whose command line this regular expression matches.
    KillProcess(&'static str),
    /// SIGSTOP for one such process, and SIGCONT at the end of the fault.
    PauseProcess(&'static str),
    /// Stalls a thread of such processes before it writes, sends or syncs.
    PauseThread(&'static str),
    /// Resets the TCP connections to other machines.
    ResetConnections,
    /// Resets them just before the n-th write to one of them, from 1, so that this write fails.
    ResetBeforeWrite(u64),
    /// Runs a command beside the server. It is killed at the end of the fault.
    Execute(&'static str),
    /// Drops the handler of a client's next operation, at its n-th chance from 1. Each `await`
    /// that waits has two: when the handler suspends, and when it is about to resume. If the
    /// handler ends before, the count goes on in the next one. 0 drops the newest running handler.
    Cancel(u64),
    /// The next put to an object store to which this error can happen gets it.
    FailPut(PutError),
}

/// An error of S3 that the client of `object_store` hides from its caller, or reports as another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PutError {
    /// A put succeeds, but the response is a 500. The client sends the put again, so a conditional
    /// one is refused because of its own write.
    ServerError,
    /// An unconditional put hangs. After its timeout, the client sends it again. The first request
    /// takes effect later, and may overwrite a newer value.
    Timeout,
    /// A put if absent gets a 409, and has no effect. The client returns `AlreadyExists`, although
    /// the object may be absent.
    Conflict,
}

impl PutError {
    /// Its name in scenarios and traces.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ServerError => "server-error",
            Self::Timeout => "timeout",
            Self::Conflict => "conflict",
        }
    }
}

impl Intervention {
    /// Its kind.
    #[must_use]
    pub const fn kind(self) -> FaultKind {
        match self {
            Self::KillProcess(_) => FaultKind::KillProcess,
            Self::PauseProcess(_) => FaultKind::PauseProcess,
            Self::PauseThread(_) => FaultKind::PauseThread,
            Self::ResetConnections | Self::ResetBeforeWrite(_) => FaultKind::ResetConnections,
            Self::Execute(_) => FaultKind::Execute,
            Self::Cancel(_) => FaultKind::Cancel,
            Self::FailPut(_) => FaultKind::PutError,
        }
    }

    /// Whether it halts a process or a thread until the end of the fault.
    #[must_use]
    pub const fn is_pause(self) -> bool {
        matches!(self, Self::PauseProcess(_) | Self::PauseThread(_))
    }

    /// Whether the fault ends as soon as it is injected, unlike a pause or a command.
    #[must_use]
    pub const fn is_instantaneous(self) -> bool {
        matches!(self, Self::KillProcess(_) | Self::ResetConnections)
    }
}

/// The part of a fault that is due.
#[derive(Clone, Copy, Debug)]
pub enum InterventionOrder {
    /// Begin this intervention. The number is a uniform random word, which chooses among processes
    /// or calls.
    Begin(Intervention, u64),
    /// Stop all processes. This has no result.
    PauseAll,
    /// Undo what is left of the fault, if anything is.
    End,
}

/// The effect of an intervention. A process is given by its command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InterventionResult {
    /// This process was killed.
    Killed(&'static str),
    /// This process was paused.
    Paused(&'static str),
    /// A thread was paused.
    ThreadPaused {
        /// Its process.
        process: &'static str,
        /// The system call that it was about to make.
        call: &'static str,
    },
    /// The fault no longer pauses this process, or its thread.
    Released(&'static str),
    /// No process matched.
    NoProcess,
    /// This many connections were reset.
    Reset(u64),
    /// This many connections were reset, just before a write to one of them.
    ResetBeforeWrite(u64),
    /// The command has ended.
    Executed(CommandEnd),
    /// The handler of a request was dropped.
    Cancelled {
        /// The request.
        request: RequestId,
        /// The chance of that handler, as [`Intervention::Cancel`] counts them.
        nth: u64,
    },
    /// A put has got this error.
    PutFailed(PutError),
    /// A call has got an error of the fault `network-error`, which goes on.
    NetworkError {
        /// The error.
        error: NetworkError,
        /// The host that the call is about. For `accept`, it is the node itself.
        peer: NodeId,
    },
    /// The node has restarted at a new address.
    NewAddress,
}

impl InterventionResult {
    /// Whether it lasts until [`Released`](Self::Released).
    #[must_use]
    pub const fn is_pause(self) -> bool {
        matches!(self, Self::Paused(_) | Self::ThreadPaused { .. })
    }
}

/// How the command of a fault has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CommandEnd {
    /// It exited with the code 0.
    Succeeded,
    /// It failed, as this clause describes.
    Failed(&'static str),
    /// It was killed at the end of its fault.
    GivenUp,
}
