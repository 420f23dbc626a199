//! A command as a [`Subject`]: it runs once, and only its check runs for each state.
//!
//! ```text
//!   setup --> a durable disk --> run, recorded --> the log up to a point --> losses --> check
//!                                                                                  |
//!                                    check or run, recorded: a subject again <----'
//! ```

mod errors;
mod host;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use elara_base::node::inodes::InodeDriver;
use elara_base::node::unsynced::{FileSystem, Loss, Unsynced};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::options::DiskOptions;

use crate::execution::{CommandRun, End, Execution, FailingCall, LoggedCall};
use crate::export::{Exported, export};
use crate::kernel;
use crate::recording::host::Host;
use crate::report::{ChosenCrash, SecondStart};
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::subject::{Complaint, CrashPoint, StateResult, StateVerdict, Subject};

/// The time between the end of one command and the start of the next.
const PAUSE: Duration = Duration::from_secs(10);

/// Once the user wants to stop, a check must end within this many operations of its kernel. The
/// failures so far are still diagnosed then, so only a check that seems endless is aborted.
const OPERATIONS_AFTER_STOP: u32 = 1000;

/// The time of a sync. Other threads run meanwhile.
const SYNC_TIME: Duration = Duration::from_millis(1);

/// The greatest number of evenly spaced checkpoints: copies of the disk from which replays start.
const CHECKPOINTS_MAX: u64 = 16;
/// The least number of calls between two of those checkpoints.
const CHECKPOINT_CALLS_MIN: usize = 500;

/// The memory for those copies, in bytes, if they share nothing.
const CHECKPOINT_BYTES_MAX: u64 = 256 << 20;

/// A call with this many bytes is followed by a further copy, so that it is not repeated for each
/// state. It installs a real file: the kernel splits writes into smaller pieces.
const LARGE_CALL_BYTES: u64 = 2 << 20;

/// The commands of a crash test, as lines for a shell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Commands {
    /// It makes the first state, all of which is durable.
    pub setup: Option<String>,
    /// Power fails after each of its operations.
    pub run: String,
    /// It passes a state by exiting with 0. Its standard input has the lines that `run` had
    /// printed.
    pub check: Option<String>,
    /// The absolute path of the real directory in which they start. They cannot change it.
    pub folder: PathBuf,
    /// Their variables, as `NAME=value`.
    pub environment: Vec<String>,
    /// It decides their random numbers, and the order of their threads.
    pub seed: u64,
    /// The ways in which they are stopped.
    pub faults: CrashFaults,
}

/// The ways in which a crash test stops a program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CrashFaults {
    /// Power failures and kills.
    #[default]
    All,
    /// Only `kill -9`: the page cache survives, so nothing that was written is lost.
    Kill,
    /// Only power failures. One may lose nothing, so this differs from `All` only in a second life.
    PowerFailure,
}

/// The verdicts so far, by the digest of the state. Most states occur many times. A thread waits if
/// another one is already checking the same state.
type Verdicts = Mutex<BTreeMap<u64, Arc<OnceLock<StateVerdict>>>>;

/// Everything that determines a recording, except for its first disk.
#[derive(Clone)]
struct RecordingInputs {
    commands: Arc<Commands>,
    verdicts: Arc<Verdicts>,
    host: Arc<Host>,
    /// The operations of the run without any fault.
    operations_without_error: Arc<[DiskOperation]>,
    file_system: FileSystem,
    start: Instant,
    /// For a recovery: the output of the run before it. The recovery and its checks read it.
    input: Option<Vec<u8>>,
    /// For a second life: the output of the first, which its checks read before its own.
    earlier_output: Vec<u8>,
    failing: Option<FailingCall>,
}

impl RecordingInputs {
    /// Executes and records the command: the check for a recovery, and otherwise the run.
    fn execute(&self, disk: SimulatedDisk, stop: &(dyn Fn() -> bool + Sync)) -> Execution {
        let Self { commands, start, failing, .. } = self;
        let run = match &self.input {
            Some(input) => CommandRun::of_check(commands, input, *start),
            None => CommandRun {
                acknowledges: true,
                ..CommandRun::new(commands, &commands.run, *start)
            },
        };
        self.run(&CommandRun { is_recorded: true, failing: *failing, stop, ..run }, disk)
    }

    fn run(&self, run: &CommandRun<'_>, disk: SimulatedDisk) -> Execution {
        self.host.execute(run, disk, self.file_system)
    }
}

/// The recorded execution of a command. To [test](Subject::test) it, its commands must have a
/// check.
pub struct RecordedCommand<'a> {
    stop: &'a (dyn Fn() -> bool + Sync),
    inputs: RecordingInputs,
    execution: Execution,
    /// Copies of the disk, by the number of calls before each. The copy at 0 is the first state.
    checkpoints: BTreeMap<usize, SimulatedDisk>,
}

impl<'a> RecordedCommand<'a> {
    /// Runs the set-up, and records the run. It polls `stop`, and gives up once that returns true.
    ///
    /// # Errors
    /// If this machine cannot run programs, or one of the two commands fails.
    pub fn of_run(
        commands: &Commands,
        file_system: FileSystem,
        stop: &'a (dyn Fn() -> bool + Sync),
    ) -> Result<Self, String> {
        kernel::check_machine()?;

        let sync = Distribution::Constant(SYNC_TIME);
        let options = DiskOptions { file_system, sync, ..DiskOptions::default() };
        let stream = |purpose| Stream::new(commands.seed, purpose, 0, 0);
        let mut disk = SimulatedDisk::new(options, stream(Purpose::Disk), stream(Purpose::Power));
        let mut start = Instant::ZERO;
        let host = Arc::<Host>::default();

        if let Some(setup) = &commands.setup {
            let run = CommandRun { stop, ..CommandRun::new(commands, setup, start) };
            let done = host.demand_success(host.execute(&run, disk, file_system), "setup")?;
            disk = done.disk;
            start = done.ended + PAUSE;
            // A power failure without losses makes all that the set-up wrote durable.
            disk.power_failure_with(done.ended, &[]);
        }

        let inputs = RecordingInputs {
            commands: Arc::new(commands.clone()),
            verdicts: Arc::default(),
            host,
            file_system,
            start,
            input: None,
            earlier_output: Vec::new(),
            operations_without_error: Arc::default(),
            failing: None,
        };

        let execution = inputs.host.demand_success(inputs.execute(disk.clone(), stop), "run")?;
        let inputs = RecordingInputs {
            operations_without_error: execution.operations.as_slice().into(),
            ..inputs
        };
        Ok(Self::new(inputs, disk, execution, stop))
    }

    /// The recording of the check, or of a second run, after a crash. It may end in any way.
    ///
    /// # Panics
    /// If it is to be the check, and there is none.
    #[must_use]
    pub fn after(&self, crash: &ChosenCrash, second: SecondStart) -> Self {
        let point = self.point(crash.at);
        let (disk, start) = if second == SecondStart::RunAfterKill {
            // After a pause, the file system would have made everything durable by itself.
            let (mut disk, now) = self.disk_at(&point);
            disk.crash(now);
            (disk, now + SYNC_TIME)
        } else {
            (self.crashed_disk(&point, &crash.loses), self.execution.ended + PAUSE)
        };

        let mut inputs = RecordingInputs { start, failing: None, ..self.inputs.clone() };
        match second {
            SecondStart::Check => inputs.input = Some(self.printed(&point)),
            SecondStart::Run | SecondStart::RunAfterKill => {
                inputs.earlier_output = self.printed(&point);
            }
        }
        self.record(inputs, disk)
    }

    /// Records another execution. It is never stopped, because a diagnosis must be able to repeat
    /// it.
    fn record(&self, inputs: RecordingInputs, first: SimulatedDisk) -> Self {
        let execution = inputs.execute(first.clone(), &|| false);
        Self::new(inputs, first, execution, self.stop)
    }

    fn new(
        inputs: RecordingInputs,
        first: SimulatedDisk,
        execution: Execution,
        stop: &'a (dyn Fn() -> bool + Sync),
    ) -> Self {
        assert_eq!(
            execution.operations.len(),
            execution.marks.len(),
            "each operation has its mark"
        );

        // Space the checkpoints so that they fit into their memory.
        let disk_bytes = execution.bytes + first.space().used.min(CHECKPOINT_BYTES_MAX);
        let copies = (CHECKPOINT_BYTES_MAX / (disk_bytes + 1)).clamp(1, CHECKPOINTS_MAX);
        let spacing = (execution.log.len() / copies as usize + 1).max(CHECKPOINT_CALLS_MIN);

        let mut checkpoints = BTreeMap::from([(0, first.clone())]);
        let mut disk = first;
        let mut bytes_before = 0;
        for (count, call) in (1..).zip(&execution.log) {
            (call.repeat)(&mut disk);
            let is_large = bytes_before + LARGE_CALL_BYTES <= call.bytes;
            if count % spacing == 0 || is_large {
                checkpoints.insert(count, disk.clone());
            }
            bytes_before = call.bytes;
        }

        assert_eq!(disk.digest(), execution.disk.digest(), "the log repeats the run");
        Self { stop, inputs, execution, checkpoints }
    }

    /// The crash point after this number of operations.
    #[must_use]
    pub const fn point(&self, operations: usize) -> CrashPoint {
        CrashPoint { operations, file_system: self.inputs.file_system, added_sync: None }
    }

    /// The input of the check after a power failure at this point.
    #[must_use]
    pub fn printed(&self, point: &CrashPoint) -> Vec<u8> {
        let mark = self.execution.marks[..point.operations].last().copied().unwrap_or_default();
        let own = self.inputs.input.as_deref().unwrap_or(&self.execution.printed[..mark.printed]);
        [&self.inputs.earlier_output, own].concat()
    }

    /// The reason why the command has not succeeded, as a clause.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        match &self.execution.end {
            End::Succeeded => None,
            End::Failed(reason) | End::Aborted(reason) | End::HostError(reason) => Some(reason),
        }
    }

    /// A file that the command has changed in memory, such as one in `/tmp`: a power failure always
    /// loses it.
    #[must_use]
    pub fn file_in_memory(&self) -> Option<&str> {
        self.execution.file_in_memory.as_deref()
    }

    /// Writes the folder that a power failure leaves to the real directory `to`.
    ///
    /// # Errors
    /// If `to` cannot be written.
    pub fn export(&self, point: &CrashPoint, losses: &[Loss], to: &Path) -> io::Result<Exported> {
        export(&mut self.crashed_disk(point, losses), Some(&self.inputs.commands.folder), to)
    }

    /// The disk at a crash point, and the time.
    fn disk_at(&self, point: &CrashPoint) -> (SimulatedDisk, Instant) {
        let end = self.execution.marks[..point.operations].last().map_or(0, |mark| mark.calls);
        let log = &self.execution.log[..end];
        let added = point.added_sync.as_ref();
        let before_sync =
            added.map_or(end, |sync| log.partition_point(|call| call.number <= sync.after_call));

        // Another file system needs a replay from the first state.
        let is_as_recorded = point.file_system == self.inputs.file_system;
        let latest_usable = if is_as_recorded { before_sync } else { 0 };
        let mut usable = self.checkpoints.range(..=latest_usable);
        let (&start, checkpoint) = usable.next_back().expect("the first state is one");
        let mut disk = checkpoint.clone();
        if !is_as_recorded {
            disk.set_file_system(point.file_system);
        }

        repeat(&log[start..before_sync], &mut disk);
        if let Some(added) = added {
            disk.sync_at_once(&added.target);
        }
        repeat(&log[before_sync..], &mut disk);
        (disk, log.last().map_or(self.inputs.start, |call| call.ended))
    }

    fn crashed_disk(&self, point: &CrashPoint, losses: &[Loss]) -> SimulatedDisk {
        let (mut disk, now) = self.disk_at(point);
        if self.is_only_killed() {
            disk.crash(now);
            return disk;
        }
        disk.power_failure_with(now, losses);
        disk.set_file_system(self.inputs.file_system);
        disk
    }
}

fn repeat(calls: &[LoggedCall], disk: &mut SimulatedDisk) {
    for call in calls {
        (call.repeat)(disk);
    }
}

impl Subject for RecordedCommand<'_> {
    fn name(&self) -> String {
        if self.inputs.input.is_some() { "The recovery" } else { "The program" }.to_owned()
    }

    fn operations(&self) -> &[DiskOperation] {
        &self.execution.operations
    }

    fn operations_without_error(&self) -> &[DiskOperation] {
        &self.inputs.operations_without_error
    }

    fn is_only_killed(&self) -> bool {
        self.inputs.commands.faults == CrashFaults::Kill
    }

    fn unsynced(&self, point: &CrashPoint) -> Unsynced {
        if self.is_only_killed() {
            return Unsynced { file_system: point.file_system, ..Unsynced::default() };
        }
        let (mut disk, now) = self.disk_at(point);
        disk.unsynced(now)
    }

    fn test(&self, point: &CrashPoint, losses: &[Loss]) -> StateResult {
        let disk = self.crashed_disk(point, losses);
        let input = &self.printed(point);
        let start = self.execution.ended + PAUSE;
        let state = Digest::of(&(disk.digest(), input, start));

        if !self.execution.is_possible_on(point.file_system) {
            let reason = "no call fails in that way on this file system".to_owned();
            return StateResult { state, verdict: StateVerdict::Unknown(reason) };
        }

        let cached = Arc::clone(
            self.inputs.verdicts.lock().expect("no holder panics").entry(state).or_default(),
        );
        let verdict = cached.get_or_init(|| {
            let late_operations = AtomicU32::new(0);
            let stop = &|| {
                (self.stop)()
                    && late_operations.fetch_add(1, Ordering::Relaxed) >= OPERATIONS_AFTER_STOP
            };
            let run =
                CommandRun { stop, ..CommandRun::of_check(&self.inputs.commands, input, start) };
            let check = self.inputs.run(&run, disk);

            match &check.end {
                End::Succeeded => StateVerdict::Passed,
                End::Aborted(reason) | End::HostError(reason) => {
                    StateVerdict::Unknown(reason.clone())
                }
                End::Failed(reason) => StateVerdict::Failed(Complaint {
                    message: format!("The check failed: {reason}."),
                    output: check.last_lines(),
                }),
            }
        });
        StateResult { state, verdict: verdict.clone() }
    }

    fn is_same_failure(&self, one: &Complaint, other: &Complaint) -> bool {
        one.kind() == other.kind()
    }

    fn place(&self, operation: usize) -> Option<String> {
        let operation = &self.operations()[operation];
        assert!(!operation.is_acknowledgement(), "only a disk call has a place");
        kernel::place_of_call(operation.call, || {
            drop(self.inputs.execute(self.checkpoints[&0].clone(), &|| false));
        })
    }
}
