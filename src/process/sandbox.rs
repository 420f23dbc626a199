//! The interface between the node of a program and the code that runs the program, and the rules that all such code follows.
//!
//! This crate has one sandbox, which [traces](traced) a process. `elara-tokio` has a second one, inside elara's own process.

use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::folder::Folder;
use crate::guest::Guest;
use crate::names::NodeNames;
use crate::program::ProgramMessage;
use crate::sockets::Sockets;

/// The environment of every program. It makes language runtimes deterministic.
pub const ENVIRONMENT: [(&str, &str); 6] = [
    ("HOME", "/nowhere"),
    ("LANG", "C.UTF-8"),
    ("GOMAXPROCS", "1"),
    ("GODEBUG", "asyncpreemptoff=1"),
    ("PYTHONHASHSEED", "0"),
    ("PYTHONDONTWRITEBYTECODE", "1"),
];

/// The number of system calls after which another thread runs. Otherwise a thread that spins until another one is done would
/// never end.
pub const CALLS_PER_TURN: u32 = 100;

/// The number of non-blocking polls without a result after which a thread is put to sleep, so that time advances.
pub const POLLS_MAX: u32 = 30;

/// The longest time for which such a thread sleeps, in nanoseconds.
pub const POLL_SLEEP: u64 = Duration::from_millis(10).as_nanos() as u64;

/// The minimum duration of a call that fails. Without it, a program that retries at once would never see the end of the fault.
const ERROR_TIME: u64 = Duration::from_millis(1).as_nanos() as u64;

/// A program has recovered from a disk error if it syncs a file at least this long after it.
const RECOVERED_AFTER: u64 = Duration::from_secs(1).as_nanos() as u64;

/// A running program. It sees only the time, the network and the disk of its node. Dropping it kills the program.
pub trait Sandbox {
    /// Writes a line to its standard input.
    fn write(&mut self, line: &str);

    /// Runs it until all threads are blocked, or until its output must be sent.
    fn run(&mut self, machine: &mut Machine<'_>) -> Step;

    /// Handles a segment or a datagram from another node. Returns whether this is visible to the program.
    fn receive(&mut self, from: NodeId, message: ProgramMessage, now: LocalTime) -> bool;

    /// Sends its segments and datagrams. Returns whether this may have unblocked the program.
    fn send(&mut self, now: LocalTime, send: &mut dyn FnMut(NodeId, ProgramMessage)) -> bool;

    /// The earliest retransmission timeout of its connections.
    fn retransmit_at(&self) -> Option<LocalTime>;

    /// Ends the call of the thread that waits for this sync.
    fn on_synced(&mut self, ticket: DiskTicket, synced: DiskResult);

    /// Whether the disk has failed a call, and the program has not recovered from that.
    fn has_disk_error(&self) -> bool;
}

/// Starts a program on a machine.
pub type Starter = Rc<dyn Fn(&mut Machine<'_>) -> Result<Box<dyn Sandbox>, StartError>>;

/// The reason why a program did not start.
#[derive(Debug)]
pub enum StartError {
    /// Its files cannot be read. This is a failure of the disk, not of the program.
    Disk(String),
    /// Any other reason.
    Program(String),
}

/// The result of [`Sandbox::run`].
#[derive(Debug)]
pub struct Step {
    /// The reason why the step is over, unless the program has ended.
    pub pause: Pause,
    /// The text that the program has written to its standard output.
    pub output: String,
    /// The text that it has written to its standard error.
    pub errors: String,
    /// The reason why the program has ended, if it has.
    pub end: Option<String>,
    /// Its last unsupported call, with advice. It may be the reason why the program ends.
    pub refused_call: Option<&'static str>,
}

/// The reason why a step is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// A thread is about to sync, and the program's output must be sent first.
    Sync,
    /// All threads are blocked. Contains the time until the earliest deadline, if there is one.
    Idle(Option<Duration>),
}

impl Pause {
    /// The pause of a program whose threads are all blocked. Their deadlines are on the node's clock; `u64::MAX` means none.
    pub fn until_first(deadlines: impl Iterator<Item = u64>, now: LocalTime) -> Self {
        let first = deadlines.min().filter(|&deadline| deadline != u64::MAX);
        Self::Idle(
            first.map(|deadline| Duration::from_nanos(deadline.saturating_sub(now.as_nanos()))),
        )
    }
}

/// The time of a program's last disk error, until it has recovered. Times are those of [`Clock::now`](crate::clock::Clock::now).
#[derive(Debug, Default)]
pub struct DiskErrors(Option<u64>);

impl DiskErrors {
    /// Records a fault of the disk. Returns the time at which the call fails, and its error number.
    pub fn on_error(&mut self, now: u64, error: DiskError) -> (u64, i32) {
        self.0 = Some(now);
        (now + ERROR_TIME, if error == DiskError::Full { libc::ENOSPC } else { libc::EIO })
    }

    /// Records a successful sync.
    pub fn on_sync(&mut self, now: u64) {
        self.0.take_if(|at| *at + RECOVERED_AFTER <= now);
    }

    /// Whether the program has not recovered from its last error.
    #[must_use]
    pub const fn is_recent(&self) -> bool {
        self.0.is_some()
    }
}

/// Runs a shell command as a traced process.
#[must_use]
pub fn traced(command: String, names: NodeNames) -> Starter {
    Rc::new(move |machine| {
        let folder = Folder::new(machine).map_err(|error| StartError::Disk(error.to_string()))?;
        if command.is_empty() {
            let advice = "no command was given; set `system.options.program`";
            return Err(StartError::Program(advice.to_owned()));
        }
        let sockets = Sockets::new(machine.id(), names.clone(), machine.cluster_size() as u32);
        match Guest::start(&command, folder, sockets, machine.random()) {
            Ok(guest) => Ok(Box::new(guest)),
            Err(error) => Err(StartError::Program(format!("`{command}` did not start: {error}"))),
        }
    })
}

/// Draws the process id that a program sees.
pub fn process_id(random: &mut Stream) -> i64 {
    (300 + random.word() % 32_000) as i64
}

/// Draws the result of a call that asks for random bytes. One call gets at most a megabyte.
pub fn random_bytes(machine: &mut Machine<'_>, count: usize) -> Vec<u8> {
    let count = count.min(1 << 20);
    let mut bytes = Vec::with_capacity(count + 8);
    while bytes.len() < count {
        bytes.extend(machine.random().word().to_le_bytes());
    }
    bytes.truncate(count);
    bytes
}

/// Converts the output of a program to text.
#[must_use]
pub fn text_of(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes)
        .unwrap_or_else(|it| String::from_utf8_lossy(it.as_bytes()).into_owned())
}
