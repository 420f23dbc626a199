//! Runs one command to its end, on a machine of its own: a kernel, a clock and a disk.
//!
//! It needs no event queue, because only two things can be due: the kernel's next operation, and
//! the end of a sync.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskAction, DiskError, DiskFile, DiskTicket};
use elara_base::node::effects::{Effect, Effects};
use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::{Instant, LinearClock};
use elara_base::words::{count_of, format_duration};
use elara_process::assertions::{GREETING, SdkLine, SdkReader};
pub(crate) use elara_process::inputs::InputWatch;
use elara_process::recent_errors::RecentErrors;
use elara_process::{Kernel, KernelTurn, StartError, catch_host_error, command};
use elara_simulation::world::disk::SimulatedDisk;

use crate::execution::{CommandRun, End, Execution, LoggedCall, OperationMark};
use crate::recorder::Recorder;
use elara_diagnosis::operation::DiskOperation;

/// The limits of a recording, which is kept in memory.
const BYTES_MAX: u64 = 1 << 30;
const CALLS_MAX: u64 = 2_000_000;

/// The number of bytes that are kept of all that a command prints, for a report.
const TAIL_BYTES: usize = 16 << 10;

/// In a pause of this length, the file system may make something durable by itself.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The number of characters of a printed line that an operation shows.
const SHOWN_MAX: usize = 60;

pub(crate) fn check_machine() -> Result<(), String> {
    elara_process::check_machine().map(drop)
}

/// The place in the source of the disk call with this number, in the command that `rerun` executes.
pub(crate) fn place_of_call(call: u64, rerun: impl FnOnce()) -> Option<String> {
    elara_process::source::source_location_of_disk_call(NodeId(0), call, rerun)
}

pub(crate) fn execute(
    run: &CommandRun<'_>,
    disk: SimulatedDisk,
    file_system: FileSystem,
) -> Execution {
    let mut machine = LoneMachine {
        run,
        disk: Recorder::new(disk, run.is_recorded, run.failing, file_system),
        random: Stream::new(run.commands.seed, Purpose::Node, run.start.as_nanos(), 0),
        effects: Effects { now: run.start, tracing: run.is_recorded, ..Effects::default() },
        syncs: VecDeque::new(),
        operations: Vec::new(),
        marks: Vec::new(),
        printed: Vec::new(),
        acknowledged_at: run.start,
        is_greeting: false,
        tail: Vec::new(),
        file_in_memory: None,
    };

    let (end, host_error) = catch_host_error(|| machine.run_to_end());
    let end = host_error.map_or(end, End::HostError);

    // The end is the last operation.
    let clause = if end == End::Succeeded { "exited with code 0" } else { "ended" };
    machine.disk.begin_operation(machine.effects.now);
    // A command that fails may be in the middle of a line.
    let whole_lines = machine.marks.last().map_or(0, |mark| mark.printed);
    let printed = if end == End::Succeeded { machine.printed.len() } else { whole_lines };
    machine.acknowledge(clause.to_owned(), printed);

    let LoneMachine { disk, effects, operations, marks, printed, tail, file_in_memory, .. } =
        machine;
    let tail = String::from_utf8_lossy(&tail).into_owned();
    let log = disk.log.unwrap_or_default();
    let mut possible_errors = disk.injector.possible;
    possible_errors.sort_unstable();
    Execution {
        end,
        ended: effects.now,
        bytes: disk.bytes,
        disk: disk.disk,
        log,
        operations,
        marks,
        printed,
        tail,
        file_in_memory,
        possible_errors,
        needs_posix: disk.injector.needs_posix,
    }
}

/// A sync that is running in the background.
struct RunningSync {
    end: Instant,
    ticket: DiskTicket,
    file: Option<DiskFile>,
}

/// A machine without a network, which runs one command.
struct LoneMachine<'a> {
    run: &'a CommandRun<'a>,
    disk: Recorder,
    random: Stream,
    effects: Effects,
    /// The running background syncs, in the order in which they end.
    syncs: VecDeque<RunningSync>,
    operations: Vec<DiskOperation>,
    marks: Vec<OperationMark>,
    printed: Vec<u8>,
    acknowledged_at: Instant,
    /// Whether it is in the middle of the greeting of the Antithesis SDK.
    is_greeting: bool,
    /// The end of its standard output and standard error, mixed.
    tail: Vec<u8>,
    file_in_memory: Option<String>,
}

impl LoneMachine<'_> {
    fn run_to_end(&mut self) -> End {
        let CommandRun { commands, command, input, start, time_max, stop, .. } = *self.run;
        // Output that waits in a buffer acknowledges nothing.
        let environment = [&["PYTHONUNBUFFERED=1".to_owned()], &commands.environment[..]].concat();
        let launch = command::launch(command, &commands.folder, &environment);
        let mut kernel = match self.with_machine(|machine| Kernel::start(launch, machine)) {
            Ok(kernel) => kernel,
            Err(StartError::Disk(error)) => unreachable!("the disk has no fault yet: {error}"),
            Err(StartError::Program(reason)) => return End::Aborted(reason),
        };

        kernel.write_input(input);
        kernel.close_input();

        let mut recent_errors = RecentErrors::default();
        let mut sdk = SdkReader::default();
        loop {
            let KernelTurn { output, errors, assertions, next_after, end, refused, .. } =
                self.with_machine(|machine| kernel.take_turn(machine));
            self.add_output(&output, &errors);
            for line in sdk.read(&assertions, end.is_some()) {
                if let SdkLine::Failed(incident) = line {
                    return End::Failed(format!("it failed the assertion {}", incident.text));
                }
            }

            let now = self.effects.now;
            recent_errors.add(
                LinearClock::default().local(now),
                &String::from_utf8_lossy(&errors),
                refused,
            );
            if let Some(end) = end {
                self.file_in_memory = kernel.first_file_in_memory();
                return if end.is_success() {
                    End::Succeeded
                } else {
                    End::Failed(recent_errors.explain(&end.to_string()))
                };
            }

            // Advance to the kernel's next operation or the end of a sync, whichever comes first.
            let wake = next_after.map(|after| now + after);
            let sync_end = self.syncs.front().map(|sync| sync.end);
            let Some(next) = wake.into_iter().chain(sync_end).min() else {
                return End::Failed(recent_errors.explain("it waits or spins for ever"));
            };

            if next.since(start) > time_max {
                let time = format_duration(time_max);
                return End::Failed(format!("it did not end within {time} of virtual time"));
            }
            if let Some(reason) = self.exceeded_limit() {
                return End::Aborted(reason);
            }
            if stop() {
                return End::Aborted("it was stopped".into());
            }

            self.effects.now = next.max(now + Duration::from_nanos(1));
            self.finish_syncs(&mut kernel);
        }
    }

    /// A clause about the limit that the command has exceeded, if any.
    fn exceeded_limit(&self) -> Option<String> {
        if self.disk.bytes + self.printed.len() as u64 > BYTES_MAX {
            return Some(format!("it wrote more than {} GiB", BYTES_MAX >> 30));
        }
        let calls = self.disk.log.as_ref().map_or(0, Vec::len) as u64;
        (calls > CALLS_MAX)
            .then(|| format!("it made more than {}", count_of(CALLS_MAX, "disk call")))
    }

    /// Lets the kernel work, and records its disk operations.
    fn with_machine<T>(&mut self, work: impl FnOnce(&mut Machine<'_>) -> T) -> T {
        self.disk.begin_operation(self.effects.now);
        let clock = LinearClock::default();
        let result =
            work(&mut Machine::alone(&clock, &mut self.random, &mut self.disk, &mut self.effects));

        for (_, effect) in std::mem::take(&mut self.effects.list) {
            match effect {
                Effect::Disk { action, error, file, .. } => {
                    if let Some(file) = file.get()
                        && let Some(operation) = self.operation_of(action, error, file)
                    {
                        // The attributes that follow a call belong to it.
                        let calls =
                            self.log().partition_point(|call| call.number <= operation.call);
                        self.add_operation(operation, calls);
                    }
                }
                Effect::Background(ticket, end, file) => {
                    self.syncs.push_back(RunningSync { end, ticket, file: file.get().cloned() });
                }
                _ => {}
            }
        }
        result
    }

    /// Hands the kernel the results of the background syncs that have ended. Each sync of a known
    /// file becomes a [`DiskOperation`] that follows all disk calls logged so far.
    fn finish_syncs(&mut self, kernel: &mut Kernel) {
        let now = self.effects.now;
        while self.syncs.front().is_some_and(|sync| sync.end <= now) {
            let RunningSync { ticket, file, .. } = self.syncs.pop_front().expect("it has a front");
            let result = self.disk.take_sync_result(now, ticket);
            kernel.on_synced(ticket, result);

            if let Some(file) = file
                && let Some(operation) = self.operation_of(DiskAction::Sync, result.err(), &file)
            {
                self.add_operation(operation, self.log().len());
            }
        }
    }

    /// The operation of an operation. If that was made to fail, it has what the program has seen.
    fn operation_of(
        &self,
        action: DiskAction,
        error: Option<DiskError>,
        file: &DiskFile,
    ) -> Option<DiskOperation> {
        if error.is_some()
            && let Some(failure) = self.disk.injector.failures.get(&file.effect.call)
        {
            let operation = DiskOperation::of_call(failure.kind.clone(), error, file);
            return Some(DiskOperation { short_at: failure.short_at, ..operation });
        }
        DiskOperation::of_operation(action, error, file)
    }

    fn log(&self) -> &[LoggedCall] {
        self.disk.log.as_deref().unwrap_or_default()
    }

    fn add_operation(&mut self, operation: DiskOperation, calls: usize) {
        let last = self.marks.last().copied().unwrap_or_default();
        assert!(last.calls <= calls, "operations are in the order of the log");
        self.operations.push(operation);
        self.marks.push(OperationMark { calls, ..last });
    }

    /// Only whole lines count as printed: a buffer may end in the middle of one, and no check
    /// should have to expect that.
    fn add_output(&mut self, output: &[u8], errors: &[u8]) {
        self.tail.extend(errors.iter().chain(output));
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));

        if !self.run.acknowledges {
            return;
        }

        // The greeting of the Antithesis SDK acknowledges nothing. Its second line break may come
        // in an operation of its own.
        if output.starts_with(GREETING.as_bytes()) || (self.is_greeting && output == b"\n") {
            self.is_greeting = !output.ends_with(b"\n\n") && output != b"\n";
            return;
        }

        self.printed.extend(output);
        let Some(unfinished) = output.iter().rev().position(|&byte| byte == b'\n') else { return };
        let end = self.printed.len() - unfinished;
        let new = &self.printed[self.marks.last().map_or(0, |mark| mark.printed)..end];
        let line = String::from_utf8_lossy(new);
        let line = line.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
        self.acknowledge(format!("printed `{}`", printable_line(line, SHOWN_MAX)), end);
    }

    /// Adds an acknowledgement as an operation. Of those between two disk operations, only the
    /// first, the last, and any before a pause remain operations. So does one before an end that
    /// adds no output.
    fn acknowledge(&mut self, clause: String, printed: usize) {
        let previous_at = std::mem::replace(&mut self.acknowledged_at, self.effects.now);
        let last_two = self.operations.last_chunk::<2>();
        let is_third = last_two
            .is_some_and(|operations| operations.iter().all(DiskOperation::is_acknowledgement));

        let replaces_previous = is_third
            && self.effects.now.since(previous_at) < PAUSE_MIN
            && self.marks.last().is_some_and(|mark| mark.printed < printed);
        if replaces_previous {
            self.operations.pop();
            self.marks.pop();
        }

        self.operations.push(DiskOperation::acknowledgement(clause, self.disk.calls()));
        self.marks.push(OperationMark { calls: self.log().len(), printed });
    }
}
