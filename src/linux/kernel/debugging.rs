//! Where the threads of a program are, for the person who debugs it. Nothing here may reach a trace or a program.

use elara_base::node::{Detached, ThreadPlace};
use nix::libc;

use crate::kernel::Kernel;
use crate::processes::{End, Pid, ThreadState};
use crate::table;

/// The signals with which a program ends by its own mistake.
const CRASHES: [i32; 5] = [libc::SIGSEGV, libc::SIGABRT, libc::SIGILL, libc::SIGBUS, libc::SIGFPE];

/// The number of threads that a report shows.
const THREADS_MAX: usize = 4;

impl Kernel {
    /// The places of the program's oldest threads. If it has ended: that of the thread which is to blame, if one is.
    #[must_use]
    pub fn places(&self) -> Vec<ThreadPlace> {
        if self.end.is_some() {
            return self.culprit.iter().cloned().collect();
        }
        let places = self.threads.values().take(THREADS_MAX).map(|thread| {
            let state = match &thread.state {
                _ if self.process(thread.process).is_stopped => "is stopped".to_owned(),
                ThreadState::Blocked { request, .. } => {
                    format!("waits in {}", table::show(request, thread.tracee.memory()))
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

    /// Keeps the place of the thread that has just run, if it has crashed the first process. Its memory is about to go.
    pub(super) fn record_crash(&mut self, tid: Pid) {
        let first = self.first_process;
        if self.has_dying_process
            && self.threads.get(&tid).is_some_and(|thread| thread.process == first)
            && matches!(self.process(first).dying, Some(End::Signal(signal)) if CRASHES.contains(&signal))
        {
            self.culprit = Some(self.place(tid, "crashed"));
        }
    }

    pub(super) fn place(&self, tid: Pid, state: &str) -> ThreadPlace {
        let thread = self.thread(tid);
        let name = thread.name.escape_ascii();
        let state = format!("thread {tid} ({name}) {state}");
        ThreadPlace { state, backtrace: thread.tracee.backtrace() }
    }
}
