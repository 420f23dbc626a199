//! Where the threads of a program are, for the person who debugs it. Nothing here may reach a trace
//! or a program.

use std::cell::RefCell;

use elara_base::node::context::Disk;
use elara_base::node::{Detached, StackFrame, ThreadBacktrace};
use nix::libc;

use crate::call::Call;
use crate::kernel::Kernel;
use crate::processes::{End, Pid, ThreadState};
use crate::table;

/// The signals with which a program ends by its own mistake.
const CRASHES: [i32; 5] = [libc::SIGSEGV, libc::SIGABRT, libc::SIGILL, libc::SIGBUS, libc::SIGFPE];

/// The number of threads that a report shows.
const THREADS_MAX: usize = 4;

/// The number of frames that a report shows, and that are searched for a program's own code.
const FRAMES_MAX: (usize, usize) = (8, 128);

/// A call of a node's disk, and the place of the thread that has caused it.
#[derive(Debug)]
pub struct WatchedCall {
    /// The number of the call.
    pub number: u64,
    /// It stays empty if no system call has asked for the call, as for the write of a store to a
    /// mapping.
    pub backtrace: RefCell<Vec<StackFrame>>,
}

impl Call<'_> {
    /// Executes an operation on the disk, and takes a backtrace if that makes the watched call.
    pub fn watching_disk<T>(&mut self, operation: impl FnOnce(&mut Disk<'_>) -> T) -> T {
        let mut disk = self.machine.disk();
        let Some(watched) = &self.kernel.watched_call else { return operation(&mut disk) };
        let (before, result) = (disk.last_call(), operation(&mut disk));
        if (before + 1..=disk.last_call()).contains(&watched.number) {
            watched.backtrace.replace(self.thread().tracee.backtrace(FRAMES_MAX.1));
        }
        result
    }
}

impl Kernel {
    /// The places of the program's oldest threads. If it has ended: that of the thread which is to
    /// blame, if one is.
    #[must_use]
    pub fn places(&self) -> Vec<ThreadBacktrace> {
        if self.end.is_some() {
            return self.culprit.iter().cloned().collect();
        }
        let places = self.threads.values().take(THREADS_MAX).map(|thread| {
            let state = match &thread.state {
                _ if self.process(thread.process).is_stopped => "is stopped".to_owned(),
                ThreadState::Blocked { request, .. } => {
                    format!("waits in {}", table::show(request, thread.tracee.memory()))
                }
                ThreadState::Stalled { request, .. } => {
                    format!("is stalled before {}", table::show(request, thread.tracee.memory()))
                }
                ThreadState::Spinning { .. } => "spins".to_owned(),
                ThreadState::Running | ThreadState::Napping(_) => "is busy".to_owned(),
            };
            self.place(thread.id, &state)
        });
        places.collect()
    }

    /// Stops tracing the real processes, and leaves them stopped for a debugger.
    #[must_use]
    pub fn detach(mut self) -> Detached {
        self.tracer.detach(self.threads.values_mut().map(|thread| &mut thread.tracee).collect());
        let living = self.processes.values().filter(|process| process.end.is_none());
        let processes = living.map(|process| {
            let command = process.program.arguments.join(&b' ');
            (process.memory.0.as_raw(), command.escape_ascii().to_string())
        });
        Detached { processes: processes.collect(), owner: Box::new(self) }
    }

    /// Keeps the place of the thread that has just run, if it has crashed the first process. Its
    /// memory is about to go.
    pub(super) fn record_crash(&mut self, tid: Pid) {
        let first = self.first_process;
        if self.has_dying_process
            && self.threads.get(&tid).is_some_and(|thread| thread.process == first)
            && matches!(
                self.process(first).dying,
                Some(End::Signal(signal)) if CRASHES.contains(&signal)
            )
        {
            self.culprit = Some(self.place(tid, "crashed"));
        }
    }

    pub(super) fn place(&self, tid: Pid, state: &str) -> ThreadBacktrace {
        let thread = self.thread(tid);
        let name = thread.name.escape_ascii();
        let state = format!("thread {tid} ({name}) {state}");
        ThreadBacktrace { state, backtrace: thread.tracee.backtrace(FRAMES_MAX.0) }
    }
}
