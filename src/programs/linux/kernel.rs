//! The kernel of one node, and its interface to the simulation.

mod debugging;
mod end;
mod launch;
mod operator;
mod stalls;
mod slice;
mod waits;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::ThreadBacktrace;
use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::node::tap::Tapped;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::LocalTime;

pub use self::debugging::WatchedCall;
pub use self::end::ProgramEnd;
pub use self::launch::{Launch, LaunchKind};
pub use self::operator::SideCommand;
use self::stalls::Stall;
pub use self::stalls::StallPoint;
use crate::call::{Call, Progress};
use crate::calls::futex::Futexes;
use crate::calls::shared_memory::Segments;
use crate::clock::Clock;
use crate::files::{Files, working_directory};
use crate::host_error::has_host_error;
use crate::identity::Identity;
use crate::network::{Network, Packet};
use crate::pipes::{OutputStream, StandardStreams};
use crate::processes::{Pid, Process, Thread};
use crate::scheduler::Scheduler;
use crate::terminals::Terminals;
use crate::timers::Alarms;
use crate::transport::Tracer;
use crate::usage::TimeAccount;
use crate::wait_queue::WaitQueue;

/// How far the program's clocks may run ahead of the node's before a turn ends.
const LEAD_MAX: Duration = Duration::from_millis(1);

/// The number of bytes that a program may write to its standard streams without ever being idle.
const OUTPUT_MAX: usize = 64 << 20;

/// Why a program did not start.
#[derive(Debug)]
pub enum StartError {
    /// Its files cannot be read. This is a failure of the disk, not of the program.
    Disk(DiskError),
    /// Any other reason, as a clause.
    Program(String),
}

/// The work of a program until all its threads were blocked, or until the node's time had to catch
/// up.
#[derive(Debug)]
pub struct KernelTurn {
    /// The bytes that it has written to its standard output.
    pub output: Vec<u8>,
    /// The bytes that it has written to its standard error.
    pub errors: Vec<u8>,
    /// If it has written to both: the stream of each line break, in the order of the writes.
    pub line_order: Vec<OutputStream>,
    /// The bytes that it has written to the file of the Antithesis SDK.
    pub assertions: Vec<u8>,
    /// The packets that it sends to other nodes.
    pub packets: Vec<(NodeId, Packet)>,
    /// The time after which the next turn is due, unless some input comes first.
    pub next_after: Option<Duration>,
    /// How the program has ended, if it has.
    pub end: Option<ProgramEnd>,
    /// The last unsupported feature that it has tried to use in this turn, with any advice. It may
    /// be the reason why the program ends.
    pub refused: Option<String>,
}

/// The operating system of a running node. Dropping it kills the node's processes.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Kernel {
    pub(crate) identity: Identity,
    pub(crate) clock: Clock,
    pub(crate) alarms: Alarms,
    /// The source of all random bytes that programs see.
    pub(crate) entropy: Stream,
    pub(crate) files: Files,
    pub(crate) network: Network,
    pub(crate) futexes: Futexes,
    pub(crate) terminals: Terminals,
    pub(crate) segments: Segments,
    /// All processes, including zombies.
    pub(crate) processes: BTreeMap<Pid, Process>,
    pub(crate) threads: BTreeMap<Pid, Thread>,
    /// The process with which the program ends.
    pub(crate) first_process: Pid,
    pub(crate) last_pid: Pid,
    /// Woken when a process ends, stops, continues or loads a program.
    pub(crate) process_changes: WaitQueue,
    /// Woken when a signal becomes pending.
    pub(crate) signal_arrivals: WaitQueue,
    /// Woken at the start of each turn.
    pub(crate) next_turn: WaitQueue,
    pub(crate) must_end_turn: bool,
    /// Whether a process is about to end.
    pub(crate) has_dying_process: bool,
    /// See [`KernelTurn::refused`].
    pub(crate) refused: Option<String>,
    /// See [`KernelTurn::assertions`].
    pub(crate) assertions: Vec<u8>,
    pub(crate) end: Option<ProgramEnd>,
    pub(crate) tracer: Tracer,
    pub(crate) scheduler: Scheduler,
    stalls: BTreeMap<u32, Stall>,
    streams: StandardStreams,
    /// The thread that has ended the program by a crash, or by exceeding a limit.
    failed_thread: Option<ThreadBacktrace>,
    /// See [`Kernel::has_starved_a_thread`].
    has_starved: bool,
    last_inode: u64,
    /// The system calls and the bytes of output since the program was last idle.
    busy_calls: u64,
    busy_output: usize,
    notes_calls: bool,
    kind: LaunchKind,
    watched_call: Option<Rc<WatchedCall>>,
}

impl Kernel {
    /// Loads a program. It runs at the first [`take_turn`](Self::take_turn).
    ///
    /// # Errors
    /// If the disk cannot be read, the program cannot be executed, or the machine forbids tracing.
    pub fn start(launch: Launch, machine: &mut Machine<'_>) -> Result<Self, StartError> {
        assert_eq!(launch.host_names.len(), machine.cluster_size(), "each node has a name");

        // Each part has its own stream, so that another choice of the scheduler changes no random
        // number of the program.
        let seed = machine.random().word();
        let [mut boot, entropy, scheduling, networking] =
            [0, 1, 2, 3].map(|part| Stream::new(seed, Purpose::Kernel, part, 0));

        let identity = Identity {
            node: machine.id(),
            names: Rc::clone(&launch.host_names),
            aliases: launch.aliases.clone(),
        };
        let orphans = launch.page_cache.orphans();
        let folder = match &launch.kind {
            LaunchKind::Node => None,
            LaunchKind::Server { folder } | LaunchKind::Command { folder } => {
                Some(working_directory(folder).map_err(StartError::Program)?)
            }
        };
        let files = Files::mount(machine, launch.page_cache.clone(), folder.as_deref())
            .map_err(StartError::Disk)?;

        let (tracer, tracee) = Tracer::start().map_err(StartError::Program)?;
        // The inode numbers of the pipes behind standard input, output and error.
        let stream_inodes = [2, 3, 4];
        let (streams, descriptions) = StandardStreams::new(stream_inodes);
        let clock = Clock::new(machine, launch.date, &mut boot);
        // The id is random, so that it differs between starts, as on a real machine.
        let pid = 300 + boot.below(30_000) as Pid;
        let process = Process::first(pid, tracee.memory(), descriptions, files.first_directories());

        let network = Network::new(&identity, networking, orphans);
        network.set_linux_backoff(launch.has_linux_backoff);

        let mut kernel = Self {
            network,
            identity,
            clock,
            alarms: Alarms::default(),
            entropy,
            files,
            futexes: Futexes::default(),
            terminals: Terminals::default(),
            segments: Segments::default(),
            processes: BTreeMap::from([(pid, process)]),
            threads: BTreeMap::new(),
            first_process: pid,
            last_pid: pid,
            process_changes: WaitQueue::default(),
            signal_arrivals: WaitQueue::default(),
            next_turn: WaitQueue::default(),
            must_end_turn: false,
            has_dying_process: false,
            refused: None,
            assertions: Vec::new(),
            end: None,
            tracer,
            scheduler: Scheduler::new(scheduling),
            stalls: BTreeMap::new(),
            streams,
            failed_thread: None,
            has_starved: false,
            last_inode: stream_inodes[2],
            busy_calls: 0,
            busy_output: 0,
            notes_calls: launch.notes_calls,
            kind: launch.kind.clone(),
            watched_call: launch.watched_call.clone(),
        };

        kernel.add_thread(Thread::new(pid, pid, tracee));
        launch
            .load(&mut kernel.call(pid, Progress::default(), machine))
            .map_err(StartError::Program)?;

        // The processor time so far was that of the start. The rest counts as that of a server.
        if kernel.kind == LaunchKind::Node {
            kernel.charge_to(TimeAccount::Servers);
        }
        Ok(kernel)
    }

    /// Charges the real processor time that the program uses from now on to this account.
    pub fn charge_to(&mut self, account: TimeAccount) {
        self.tracer.charge_to(account);
    }

    /// Writes to the program's standard input, which holds any number of bytes.
    ///
    /// # Panics
    /// After [`close_input`](Self::close_input).
    pub fn write_input(&mut self, bytes: &[u8]) {
        self.streams.write_input(bytes);
    }

    /// Ends the program's standard input after the bytes that were written.
    pub fn close_input(&mut self) {
        self.streams.close_input();
    }

    /// Takes a packet from another node. A [`take_turn`](Self::take_turn) must follow.
    pub fn receive(&mut self, from: NodeId, packet: Packet, machine: &Machine<'_>) {
        self.clock.update(machine);
        self.network.receive(from, packet, self.clock.now());
    }

    /// Takes the result of a background sync. A [`take_turn`](Self::take_turn) must follow.
    pub fn on_synced(&mut self, ticket: DiskTicket, result: DiskResult) {
        self.files.on_synced(ticket, result);
    }

    /// Whether the disk has failed a call, and the program has not recovered from that.
    #[must_use]
    pub fn has_disk_error(&self) -> bool {
        self.files.has_disk_error()
    }

    /// Whether a socket listens on this TCP port.
    #[must_use]
    pub fn listens_on(&self, port: u16) -> bool {
        self.network.listens_on(port)
    }

    /// Records the program's reads, writes and closes of TCP sockets from now on, if the run keeps
    /// a trace. An explanation then shows requests in place of packets.
    pub fn record_sockets(&self, machine: &Machine<'_>) {
        self.network.record_sockets(machine);
    }

    /// Adds those of the last turn to the trace. Its packets must have been sent.
    pub fn note_sockets(&self, machine: &mut Machine<'_>) {
        self.network.note_sockets(machine);
    }

    /// The path of the first regular file that the program has changed in the node's memory, as in
    /// `/tmp`, and not on its disk.
    #[must_use]
    pub fn first_file_in_memory(&self) -> Option<String> {
        self.files.first_in_memory.as_ref().map(|path| String::from_utf8_lossy(path).into_owned())
    }

    /// Runs the program until all its threads are blocked, or until the node's time must catch up.
    ///
    /// # Panics
    /// If the program has ended in an earlier turn.
    pub fn take_turn(&mut self, machine: &mut Machine<'_>) -> KernelTurn {
        assert!(self.end.is_none(), "a program that has ended takes no more steps");

        self.clock.update(machine);
        self.must_end_turn = false;
        self.next_turn.wake();
        self.process_due_events(machine);

        while self.may_continue_turn(machine)
            && let Some(tid) = self.scheduler.pick(&self.runnable_threads().collect::<Vec<_>>())
        {
            self.run_slice(tid, machine);
        }

        // In a crash test, writes to shared mappings reach the disk before any output, and before
        // the end.
        if self.end.is_some() || self.streams.has_output() {
            self.files.write_stores(machine);
        }
        self.files.after_turn(machine);

        let packets = self.network.take_output(self.clock.now());
        let line_order = self.streams.take_line_order();
        let [output, errors] = self.streams.take_output();

        self.busy_output += output.len() + errors.len();
        if self.busy_output > OUTPUT_MAX {
            self.end.get_or_insert_with(|| {
                let megabytes = OUTPUT_MAX >> 20;
                ProgramEnd::Aborted(format!("it wrote more than {megabytes} MB without a pause"))
            });
        }

        if has_host_error() {
            self.end = Some(ProgramEnd::Aborted("the real machine failed".to_owned()));
        }

        let next_after = self.next_turn_at().map(|at| at.since(machine.now()));
        KernelTurn {
            output,
            errors,
            line_order,
            assertions: std::mem::take(&mut self.assertions),
            packets,
            next_after,
            end: self.end.clone(),
            refused: self.refused.take(),
        }
    }

    /// Whether another thread may run in this turn. In a crash test, output ends the turn, so that
    /// no later disk operation seems to precede that output.
    fn may_continue_turn(&self, machine: &Machine<'_>) -> bool {
        self.end.is_none()
            && !self.must_end_turn
            && !(self.kind.has_exact_order() && self.streams.has_output())
            && self.clock.now().since(machine.now()) <= LEAD_MAX
    }

    /// When the next turn is due. If the program is idle, this also resets the counts of its busy
    /// period.
    fn next_turn_at(&mut self) -> Option<LocalTime> {
        if self.must_end_turn || self.runnable_threads().next().is_some() {
            return Some(self.clock.now());
        }

        self.busy_calls = 0;
        self.busy_output = 0;

        self.threads
            .values()
            .filter(|thread| !self.process(thread.process).is_stopped)
            .filter_map(Thread::deadline)
            .chain(self.alarms.next(&self.clock))
            .chain(self.next_timer())
            .chain(self.network.next_timeout())
            .min()
    }

    /// Does the work that a system call or the passing of time has made due.
    fn process_due_events(&mut self, machine: &mut Machine<'_>) {
        let now = self.clock.now();
        self.alarms.wake_due(&self.clock);
        self.expire_timers();

        // The end of a process can kill others, through the signals that it causes.
        while std::mem::take(&mut self.has_dying_process) {
            self.end_dying_processes();
        }

        self.network.advance(now);
        if machine.tap_interest().frames {
            for frame in self.network.capture_local() {
                machine.tap(Tapped::Frame(frame));
            }
        }
        // From these lengths, `line_order` is computed at the end of the turn.
        self.streams.record_output_lengths();
    }

    /// The context for one attempt at a system call of thread `tid`.
    fn call<'a>(
        &'a mut self,
        tid: Pid,
        progress: Progress,
        machine: &'a mut Machine<'_>,
    ) -> Call<'a> {
        let thread = self.thread(tid);
        let pid = thread.process;
        let memory = thread.tracee.memory();
        let began_with_pending_disk_io = self.files.has_pending_disk_io;

        Call {
            kernel: self,
            machine: machine.reborrow(),
            tid,
            pid,
            memory,
            progress,
            began_with_pending_disk_io,
            wait: None,
        }
    }

    /// The inode number of a new object without a name, such as a pipe.
    pub(crate) const fn new_inode(&mut self) -> u64 {
        self.last_inode += 1;
        self.last_inode
    }

    pub(crate) fn random_bytes(&mut self, count: usize) -> Vec<u8> {
        let words = std::iter::repeat_with(|| self.entropy.word().to_le_bytes());
        words.flatten().take(count).collect()
    }
}
