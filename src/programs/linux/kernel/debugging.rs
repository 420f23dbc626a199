//! Backtraces of a program's threads, for the person who debugs it. Nothing here may reach a trace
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

/// The number of frames that a report shows.
const SHOWN_FRAMES_MAX: usize = 8;

/// The number of frames that are searched for a program's own code.
const SEARCHED_FRAMES_MAX: usize = 128;

/// A call of a node's disk, and the backtrace of the thread that has caused it.
#[derive(Debug)]
pub struct WatchedCall {
    /// The number of the call.
    pub number: u64,
    /// It stays empty if no system call has asked for the call, as for the write of a store to a
    /// mapping.
    pub backtrace: RefCell<Vec<StackFrame>>,
}

impl Call<'_> {
    /// Executes an operation on the disk. The disk numbers its calls. If the operation makes the
    /// call with the number of the `WatchedCall`, this records the thread's backtrace there.
    pub fn watching_disk<T>(&mut self, operation: impl FnOnce(&mut Disk<'_>) -> T) -> T {
        let mut disk = self.machine.disk();
        let Some(watched) = &self.kernel.watched_call else { return operation(&mut disk) };

        let before = disk.last_call();
        let result = operation(&mut disk);
        if (before + 1..=disk.last_call()).contains(&watched.number) {
            watched.backtrace.replace(self.thread().tracee.backtrace(SEARCHED_FRAMES_MAX));
        }
        result
    }
}

impl Kernel {
    /// The backtraces of the program's oldest threads. If it has ended: only that of the thread
    /// which crashed or exceeded a limit, if there is one.
    #[must_use]
    pub fn thread_backtraces(&self) -> Vec<ThreadBacktrace> {
        if self.end.is_some() {
            return self.failed_thread.iter().cloned().collect();
        }

        let backtraces = self.threads.values().take(THREADS_MAX).map(|thread| {
            let state = match &thread.state {
                _ if self.process(thread.process).is_stopped => "is stopped".to_owned(),
                ThreadState::Blocked { request, .. } => {
                    format!("waits in {}", table::show(request, thread.tracee.memory()))
                }
                ThreadState::Stalled { request, .. } => {
                    format!("is stalled before {}", table::show(request, thread.tracee.memory()))
                }
                ThreadState::Spinning { .. } => "spins".to_owned(),
                ThreadState::Running | ThreadState::BackingOff(_) => "is busy".to_owned(),
            };
            self.thread_backtrace(thread.id, &state)
        });
        backtraces.collect()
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

    /// Records the backtrace of the thread that has just run, if it has crashed the first process.
    /// That must happen now, while its memory still exists.
    pub(super) fn record_crash(&mut self, tid: Pid) {
        let first = self.first_process;
        if self.has_dying_process
            && self.threads.get(&tid).is_some_and(|thread| thread.process == first)
            && matches!(
                self.process(first).dying,
                Some(End::Signal(signal)) if CRASHES.contains(&signal)
            )
        {
            self.failed_thread = Some(self.thread_backtrace(tid, "crashed"));
        }
    }

    pub(super) fn thread_backtrace(&self, tid: Pid, state: &str) -> ThreadBacktrace {
        let thread = self.thread(tid);
        let name = thread.name.escape_ascii();
        let state = format!("thread {tid} ({name}) {state}");
        ThreadBacktrace { state, backtrace: thread.tracee.backtrace(SHOWN_FRAMES_MAX) }
    }
}
