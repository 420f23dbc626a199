//! A node in elara's process, and the scheduler of its threads.
//!
//! It follows the same rules as a traced program: one thread runs at a time, until it blocks or its turn is over, and the seed
//! decides which one runs next. When all threads are blocked, the step is over.

use std::mem;

use elara::node::context::Machine;
use elara::node::disk::{DiskResult, DiskTicket};
use elara::primitives::ids::NodeId;
use elara::primitives::time::LocalTime;
use elara::process::call_notes;
use elara::process::clock::Clock;
use elara::process::program::ProgramMessage;
use elara::process::sandbox::{
    self, CALLS_PER_TURN, DiskErrors, POLLS_MAX, Pause, Sandbox, StartError, Step,
};

use super::address_space::AddressSpace;
use super::descriptors::Descriptors;
use super::files::Files;
use super::loader::load;
use super::network::Network;
use super::switch::{Call, Coroutine, prepare_thread};

/// Keeps glibc from reserving 128 MB for each thread, and from system calls that map and return memory. The last two
/// options make small allocations cheaper.
const MALLOC_OPTIONS: &str = "GLIBC_TUNABLES=glibc.malloc.arena_max=1:glibc.malloc.trim_threshold=0x40000000:\
    glibc.malloc.mmap_threshold=0x2000000:glibc.malloc.tcache_count=64:glibc.malloc.mxfast=0";

/// The event that a blocked thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// Only the deadline.
    Time,
    /// A change of any descriptor; contains [`Descriptors::changes`] at the last attempt. The call is then repeated.
    Descriptor(u64),
    /// A wake-up of the futex at this address.
    Futex(u64),
    /// The end of a sync.
    Sync(DiskTicket),
    /// All other threads are blocked, and the output is sent. The call is then repeated.
    AllBlocked,
    /// Nothing: the thread has ended.
    Exit,
}

/// The state of a blocked thread.
#[derive(Clone, Copy, Debug)]
pub struct Blocked {
    pub awaited: Awaited,
    /// Its deadline, compared with [`Clock::now`]; `u64::MAX` if it has none.
    pub until: u64,
    /// The result of its call at the deadline, or after a sync.
    pub result: i64,
}

impl Blocked {
    /// A wait without a deadline.
    pub const fn on(awaited: Awaited) -> Self {
        Self { awaited, until: u64::MAX, result: 0 }
    }
}

/// The reason why a system call has no result now.
#[derive(Clone, Copy, Debug)]
pub enum NoResult {
    /// It fails with this error number.
    Error(i32),
    Blocks(Blocked),
}

impl From<i32> for NoResult {
    fn from(error: i32) -> Self {
        Self::Error(error)
    }
}

pub type CallResult = Result<i64, NoResult>;

/// A thread of the node.
#[derive(Debug)]
pub struct GreenThread {
    pub id: i64,
    pub coroutine: Coroutine,
    /// Its last system call.
    pub call: Call,
    /// The result of that call, once the thread is runnable.
    pub result: i64,
    /// Whether the call has waited for [`Awaited::AllBlocked`].
    pub has_waited: bool,
    /// The number of consecutive non-blocking polls without a result.
    pub polls: u32,
    /// The address of the futex on which another thread waits for its end.
    pub exit_futex: u64,
    /// The address and the length of its stack, if it has unmapped that. It needs the stack until it ends.
    pub unmapped_stack: Option<(u64, u64)>,
}

impl GreenThread {
    /// Counts a call without a result. Returns whether the thread makes such calls in a loop, and must sleep so that time passes.
    pub const fn must_sleep(&mut self) -> bool {
        self.polls += 1;
        self.polls.is_multiple_of(POLLS_MAX)
    }

    pub fn new(id: i64, coroutine: Coroutine) -> Self {
        let call = Call::default();
        Self {
            id,
            coroutine,
            call,
            result: 0,
            has_waited: false,
            polls: 0,
            exit_futex: 0,
            unmapped_stack: None,
        }
    }
}

#[derive(Debug)]
pub struct VirtualProcess {
    /// The id of the process and of its first thread. The other threads have the next ids.
    pub(super) id: i64,
    pub(super) last_thread_id: i64,
    pub(super) memory: AddressSpace,
    pub(super) clock: Clock,
    #[allow(clippy::vec_box, reason = "threads move between the two lists at each step")]
    pub(super) runnable: Vec<Box<GreenThread>>,
    /// The blocked threads, in the order in which they blocked.
    pub(super) blocked: Vec<(Box<GreenThread>, Blocked)>,
    pub(super) descriptors: Descriptors,
    pub(super) network: Network,
    pub(super) files: Files,
    pub(super) disk_errors: DiskErrors,
    /// The bytes that the current call reads or writes.
    pub(super) buffer: Vec<u8>,
    /// The standard output and the standard error of this step.
    pub(super) output: [Vec<u8>; 2],
    pub(super) refused_call: Option<&'static str>,
    /// The reason why the program has ended, if it has.
    pub(super) end: Option<String>,
    records_calls: bool,
}

impl VirtualProcess {
    /// Loads a copy of the running program. `variable` is added to its environment, as `NAME=value`.
    pub fn start(
        arguments: &[String],
        variable: String,
        machine: &mut Machine<'_>,
    ) -> Result<Self, StartError> {
        let files = Files::restore(machine).map_err(|error| StartError::Disk(error.to_string()))?;
        let failed =
            |error| StartError::Program(format!("it cannot run in elara's process: {error}"));
        prepare_thread().map_err(failed)?;
        let mut memory = AddressSpace::new().map_err(failed)?;
        let mut environment = vec![variable, MALLOC_OPTIONS.to_owned()];
        environment.extend(sandbox::ENVIRONMENT.map(|(name, value)| format!("{name}={value}")));
        let random = sandbox::random_bytes(machine, 16);
        let coroutine = load(&mut memory, arguments, &environment, &random).map_err(failed)?;
        let id = sandbox::process_id(machine.random());
        call_notes::note_moved_addresses(machine);
        Ok(Self {
            id,
            last_thread_id: id,
            memory,
            clock: Clock::new(machine.random()),
            runnable: vec![Box::new(GreenThread::new(id, coroutine))],
            blocked: Vec::new(),
            descriptors: Descriptors::with_standard_streams(),
            network: Network::new(machine.id(), machine.cluster_size() as u32),
            files,
            disk_errors: DiskErrors::default(),
            buffer: Vec::new(),
            output: Default::default(),
            refused_call: None,
            end: None,
            records_calls: call_notes::are_enabled(),
        })
    }

    /// Runs threads until all are blocked, or until the output must be sent.
    fn run_threads(&mut self, machine: &mut Machine<'_>) -> Pause {
        let is_syncing = |it: &(Box<GreenThread>, Blocked)| it.1.awaited == Awaited::AllBlocked;
        // The previous step has ended so that this thread can sync.
        if let Some(index) = self.blocked.iter().position(is_syncing) {
            let (mut thread, _) = self.blocked.remove(index);
            thread.has_waited = true;
            let result = self.system_call(&mut thread, machine);
            thread.has_waited = false;
            self.finish(thread, result);
        }
        while self.end.is_none() {
            self.wake(machine);
            let next = match self.runnable.len() as u64 {
                0 if self.blocked.iter().any(is_syncing) => return Pause::Sync,
                0 => break,
                1 => 0,
                count => machine.random().below(count),
            };
            let thread = self.runnable.remove(next as usize);
            self.run_thread(thread, machine);
        }
        Pause::until_first(self.blocked.iter().map(|(_, blocked)| blocked.until), machine.now())
    }

    /// Runs a thread until it blocks or ends, or until its turn is over.
    fn run_thread(&mut self, mut thread: Box<GreenThread>, machine: &mut Machine<'_>) {
        for _ in 0..CALLS_PER_TURN {
            match thread.coroutine.resume(&mut self.memory, &mut self.clock, thread.result) {
                Ok(call) => thread.call = call,
                Err(why) => return self.end = Some(why),
            }
            if self.records_calls {
                let (call, number) =
                    ((thread.call.number, thread.call.args), thread.id - self.id + 1);
                call_notes::note_write(&self.memory, call, number as u64, machine);
            }
            thread.result = match self.system_call(&mut thread, machine) {
                Ok(result) => result,
                Err(NoResult::Error(error)) => -i64::from(error),
                blocks => return self.finish(thread, blocks),
            };
        }
        self.runnable.push(thread);
    }

    /// Makes a thread runnable or blocks it, after a system call.
    pub(super) fn finish(&mut self, mut thread: Box<GreenThread>, result: CallResult) {
        thread.result = match result {
            Ok(result) => result,
            Err(NoResult::Error(error)) => -i64::from(error),
            Err(NoResult::Blocks(Blocked { awaited: Awaited::Exit, .. })) => return,
            Err(NoResult::Blocks(blocked)) => return self.blocked.push((thread, blocked)),
        };
        self.runnable.push(thread);
    }

    /// Unblocks the threads whose deadline has passed, or whose descriptor is ready.
    fn wake(&mut self, machine: &mut Machine<'_>) {
        let now = self.clock.now();
        loop {
            let changes = self.descriptors.changes;
            let has_changed =
                |awaited| matches!(awaited, Awaited::Descriptor(seen) if seen != changes);
            let is_due = |it: &(_, Blocked)| it.1.until <= now || has_changed(it.1.awaited);
            let Some(index) = self.blocked.iter().position(is_due) else { return };
            let (mut thread, blocked) = self.blocked.remove(index);
            let result = if has_changed(blocked.awaited) {
                // A repeated poll does not count again, or it would end the sleep of a thread that polls in a loop.
                thread.polls = thread.polls.saturating_sub(1);
                match self.system_call(&mut thread, machine) {
                    Err(NoResult::Blocks(again)) => {
                        Err(NoResult::Blocks(Blocked { until: blocked.until, ..again }))
                    }
                    result => result,
                }
            } else {
                Ok(blocked.result)
            };
            self.finish(thread, result);
        }
    }
}

impl Sandbox for VirtualProcess {
    fn write(&mut self, line: &str) {
        self.descriptors.write_input(line);
    }

    fn run(&mut self, machine: &mut Machine<'_>) -> Step {
        self.clock.update(machine);
        self.clock.on_call();
        let pause = self.run_threads(machine);
        let take = |bytes: &mut Vec<u8>| {
            if bytes.is_empty() { String::new() } else { sandbox::text_of(mem::take(bytes)) }
        };
        let (output, errors) = (take(&mut self.output[0]), take(&mut self.output[1]));
        let (end, refused_call) = (self.end.take(), self.refused_call.take());
        Step { pause, output, errors, end, refused_call }
    }

    fn receive(&mut self, from: NodeId, message: ProgramMessage, now: LocalTime) -> bool {
        let changes = self.descriptors.changes;
        self.network.receive(&mut self.descriptors, from, message, now);
        self.descriptors.changes != changes
    }

    fn send(&mut self, now: LocalTime, send: &mut dyn FnMut(NodeId, ProgramMessage)) -> bool {
        self.network.send(now, send);
        false
    }

    fn retransmit_at(&self) -> Option<LocalTime> {
        self.network.retransmit_at
    }

    fn on_synced(&mut self, ticket: DiskTicket, synced: DiskResult) {
        let waits = |it: &(_, Blocked)| it.1.awaited == Awaited::Sync(ticket);
        let Some(index) = self.blocked.iter().position(waits) else { return };
        let (thread, Blocked { result, .. }) = self.blocked.remove(index);
        if synced.is_ok() {
            self.disk_errors.on_sync(self.clock.now());
        }
        let result = synced.map(|()| result).map_err(|error| self.fail(error));
        self.finish(thread, result);
    }

    fn has_disk_error(&self) -> bool {
        self.disk_errors.is_recent()
    }
}
