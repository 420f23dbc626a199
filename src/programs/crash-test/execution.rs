//! One execution of a command: its parameters and its results.

#![cfg_attr(
    not(all(feature = "programs", target_os = "linux")),
    allow(dead_code, reason = "only the kernel uses some of it")
)]

use std::time::Duration;

use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::time::Instant;
use elara_simulation::world::disk::SimulatedDisk;

use crate::Commands;
use elara_diagnosis::operation::{DiskOperation, InjectedErrorKind};

/// The virtual time in which the set-up and the run must end.
const RUN_TIME_MAX: Duration = Duration::from_secs(3600);
/// The virtual time in which a check must end.
const CHECK_TIME_MAX: Duration = Duration::from_secs(300);

/// The number of the last lines of a command that a report shows, and their length.
const LINES_MAX: usize = 8;
const LINE_LENGTH_MAX: usize = 200;

/// The parameters of one execution of a command.
#[derive(Clone, Copy)]
pub(crate) struct CommandRun<'a> {
    pub commands: &'a Commands,
    pub command: &'a str,
    pub input: &'a [u8],
    pub start: Instant,
    pub time_max: Duration,
    pub is_recorded: bool,
    /// Whether its lines of output are operations.
    pub acknowledges: bool,
    pub failing: Option<FailingCall>,
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

impl<'a> CommandRun<'a> {
    /// A run without input, of which nothing is recorded.
    pub fn new(commands: &'a Commands, command: &'a str, start: Instant) -> Self {
        Self {
            commands,
            command,
            input: &[],
            start,
            time_max: RUN_TIME_MAX,
            is_recorded: false,
            acknowledges: false,
            failing: None,
            stop: &|| false,
        }
    }

    /// The run of the check.
    pub fn of_check(commands: &'a Commands, input: &'a [u8], start: Instant) -> Self {
        let check = commands.check.as_ref().expect("only a test with a check runs one");
        Self { input, time_max: CHECK_TIME_MAX, ..Self::new(commands, check, start) }
    }
}

/// A call that is to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FailingCall {
    pub number: u64,
    pub kind: InjectedErrorKind,
}

/// How a command has ended. The texts are clauses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Succeeded,
    Failed(String),
    /// elara could not run it to its end, which says nothing about the command.
    Aborted(String),
    /// The real machine has failed. The text has the remedy.
    HostError(String),
}

/// The results of an execution.
pub(crate) struct Execution {
    pub end: End,
    pub ended: Instant,
    pub disk: SimulatedDisk,
    pub log: Vec<LoggedCall>,
    /// The number of bytes that it has written to files.
    pub bytes: u64,
    /// The last one is the end.
    pub operations: Vec<DiskOperation>,
    /// One for each operation.
    pub marks: Vec<OperationMark>,
    pub printed: Vec<u8>,
    /// The end of its standard output and standard error.
    pub tail: String,
    /// A file that it has changed in a place that is not on the disk, such as `/tmp`.
    pub file_in_memory: Option<String>,
    /// The errors that its calls could have had, sorted.
    pub possible_errors: Vec<FailingCall>,
    /// Whether a call has failed in a way in which none does on ext4.
    pub needs_posix: bool,
}

/// A call of the disk.
pub(crate) struct LoggedCall {
    /// It makes the call again, on another disk in the same state.
    pub repeat: Box<dyn Fn(&mut SimulatedDisk) + Send + Sync>,
    pub ended: Instant,
    /// The number of the disk's last call after it. Those that are free have no number of their
    /// own.
    pub number: u64,
    /// [`Execution::bytes`] after it.
    pub bytes: u64,
}

/// The lengths of the log and of the output after an operation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OperationMark {
    pub calls: usize,
    pub printed: usize,
}

impl Execution {
    /// Whether its calls can fail on this file system as they have.
    pub fn is_possible_on(&self, file_system: FileSystem) -> bool {
        !self.needs_posix || file_system == FileSystem::Posix
    }

    pub fn last_lines(&self) -> Vec<String> {
        let lines: Vec<_> = self.tail.lines().filter(|line| !line.trim().is_empty()).collect();
        let last = &lines[lines.len().saturating_sub(LINES_MAX)..];
        last.iter().map(|line| printable_line(line, LINE_LENGTH_MAX)).collect()
    }

    /// An error unless it has succeeded. `role` is "setup" or "run".
    pub fn demand_success(self, role: &str) -> Result<Self, String> {
        let reason = match &self.end {
            End::Succeeded => return Ok(self),
            End::HostError(error) => return Err(error.clone()),
            End::Failed(reason) | End::Aborted(reason) => reason,
        };

        let lines: String = self.last_lines().iter().flat_map(|line| ["\n  | ", line]).collect();
        Err(format!(
            "the {role} command must succeed when power does not fail, but {reason}{lines}"
        ))
    }
}
