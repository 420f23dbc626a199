//! The ways in which a program ends.

use std::fmt;

use nix::libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
use nix::libc::{SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM};

use crate::processes::End;
use crate::signals::signal_name;

/// How a program has ended. It is displayed as a clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProgramEnd {
    /// Its first process has exited with this code.
    Exit(u8),
    /// The signal of this number has ended its first process.
    Signal(i32),
    /// The kernel has aborted it, for example at a limit. Contains the reason, as a clause.
    Aborted(String),
}

impl ProgramEnd {
    /// Whether it has exited with the code 0.
    #[must_use]
    pub const fn is_success(&self) -> bool {
        matches!(self, Self::Exit(0))
    }

    /// The name of the signal with which it has crashed, directly or behind a shell.
    #[must_use]
    pub fn crash_signal(&self) -> Option<String> {
        let crashes = [SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV];
        crashes.into_iter().find(|&signal| self.is_caused_by(signal)).map(signal_name)
    }

    /// Whether one of the signals that operators send has ended it, directly or behind a shell.
    #[must_use]
    pub fn is_kill(&self) -> bool {
        [SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGTERM]
            .into_iter()
            .any(|signal| self.is_caused_by(signal))
    }

    /// A shell exits with 128 plus the signal that has ended its command.
    fn is_caused_by(&self, signal: i32) -> bool {
        *self == Self::Signal(signal) || *self == Self::Exit(128 + signal as u8)
    }
}

impl From<End> for ProgramEnd {
    fn from(end: End) -> Self {
        match end {
            End::Exit(code) => Self::Exit(code),
            End::Signal(signal) => Self::Signal(signal),
        }
    }
}

impl fmt::Display for ProgramEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.crash_signal()) {
            (Self::Exit(code), None) => write!(f, "it exited with code {code}"),
            (Self::Exit(code), Some(signal)) => {
                write!(f, "it exited with code {code}, as a shell does after {signal}")
            }
            (Self::Signal(signal), _) => write!(f, "{} ended it", signal_name(*signal)),
            (Self::Aborted(clause), _) => f.write_str(clause),
        }
    }
}
