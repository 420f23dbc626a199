//! The time slice of a thread: it runs, makes a call, gets the result and its signals, and runs
//! again.
//!
//! # Why time passes
//!
//! On a real machine, a loop that polls is ended by what happens meanwhile. Here nothing happens
//! unless virtual time passes. So:
//!
//! - each call takes [`CALL_TIME`], and more if the program has not been idle for very long;
//! - a thread that repeats calls without a result is made to back off now and then;
//! - a thread that spins without any call is parked until another one has run.
//!
//! # Blocking
//!
//! A handler that must wait returns `BLOCKED`, a pseudo-errno that no program sees. The handler
//! then runs again from its start. Each such run is an *attempt* at the call.

use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::tap::Tapped;
use elara_base::primitives::text::Text;
use nix::libc::siginfo_t;

use crate::ProgramEnd;
use crate::call::{Call, OnSignal, Progress};
use crate::clock::ClockKind;
use crate::errno::{BLOCKED, EINTR, ERESTARTSYS, Result};
use crate::kernel::Kernel;
use crate::processes::{End, Pid, Thread, ThreadState};
use crate::table;
use crate::transport::{Halt, Request};

/// The time that a system call takes.
const CALL_TIME: Duration = Duration::from_micros(1);

/// The time of this many calls passes at once, which saves writing the clock page after each.
const CALLS_PER_TICK: u64 = 32;

/// Each time that a program makes this many calls without being idle, its calls become ten times
/// slower, up to a factor of 1,000.
const BUSY_CALLS: u64 = 100_000;

/// The number of calls after which the memory of the processes is measured again.
const CALLS_PER_MEMORY_CHECK: u64 = 4_096;

impl Kernel {
    /// The threads that can run, in the order of their ids.
    pub(super) fn runnable_threads(&self) -> impl Iterator<Item = Pid> {
        self.threads.values().filter(|thread| self.is_runnable(thread)).map(|thread| thread.id)
    }

    /// Whether a thread can run now: its wait has ended, and its process is not stopped.
    fn is_runnable(&self, thread: &Thread) -> bool {
        let is_due = match &thread.state {
            ThreadState::Running => true,
            ThreadState::Blocked { wait, .. } => {
                wait.is_over(self.clock.now())
                    || (wait.on_signal != OnSignal::Wait && self.is_interrupted(thread.id))
            }
            ThreadState::Stalled { is_over, .. } => *is_over,
            ThreadState::BackingOff(until) => *until <= self.clock.now(),
            // Only the progress of another thread, or a signal, can end a spin loop.
            ThreadState::Spinning { after } => {
                *after != self.scheduler.progress || self.is_interrupted(thread.id)
            }
        };
        is_due && !self.process(thread.process).is_stopped
    }

    /// Runs a thread until it blocks or ends, or until the scheduler ends its slice.
    pub(super) fn run_slice(&mut self, mut tid: Pid, machine: &mut Machine<'_>) {
        loop {
            match std::mem::replace(&mut self.thread_mut(tid).state, ThreadState::Running) {
                ThreadState::Blocked { request, progress, .. } => {
                    tid = self.system_call(tid, request, progress, machine);
                }
                ThreadState::Stalled { request, .. } => {
                    tid = self.system_call(tid, request, Progress::default(), machine);
                }
                _ => tid = self.resume(tid, machine),
            }
            self.record_crash(tid);
            self.process_due_events(machine);

            let is_running = |thread: &Thread| {
                matches!(thread.state, ThreadState::Running) && self.is_runnable(thread)
            };
            if !self.threads.get(&tid).is_some_and(is_running)
                || !self.may_continue_turn(machine)
                || !self.scheduler.continues_slice(tid)
            {
                return;
            }
        }
    }

    /// Lets a thread execute instructions until it needs the kernel. Returns its id afterwards.
    fn resume(&mut self, tid: Pid, machine: &mut Machine<'_>) -> Pid {
        self.deliver_signals(tid, None);
        let pid = self.thread(tid).process;
        if self.has_dying_process || self.process(pid).is_stopped {
            return tid;
        }

        // The thread reads its clocks from a shared page, without a system call.
        let monotonic = self.clock.read(ClockKind::Monotonic);
        let wall = self.clock.read(ClockKind::Wall);
        self.tracer.clock_page().show(monotonic, wall);

        let thread = self.threads.get_mut(&tid).expect("it runs");
        let halt = self.tracer.resume(&mut thread.tracee);
        // The thread may have written to a shared mapping, which a crash test must put in order.
        self.files.has_unwritten_stores = self.kind.has_exact_order();

        // Two threads that spin must not wake each other for ever, so repeating a loop is no
        // progress.
        if !matches!(halt, Halt::Spins { has_moved: false }) {
            self.scheduler.progress += 1;
        }
        // Each read of a clock has taken some virtual time.
        let elapsed = self.tracer.clock_page().take_elapsed();
        self.compute(tid, elapsed);

        match halt {
            Halt::Call(request) => {
                self.count_call(tid);
                if !self.stall_if_due(tid, request) {
                    return self.system_call(tid, request, Progress::default(), machine);
                }
            }
            Halt::Fault(fault) => self.on_fault(tid, &fault),
            Halt::Spins { .. } => {
                self.thread_mut(tid).state =
                    ThreadState::Spinning { after: self.scheduler.progress }
            }
            Halt::Computes(time) => {
                let mut limit =
                    format!("it computed for {} s without a system call", time.as_secs());
                if self.runnable_threads().any(|other| other != tid) {
                    self.has_starved = true;
                    limit += ", while another thread was ready, which Linux would have run";
                } else {
                    limit += " (computing takes no virtual time, so a loop that times its own work \
                              never ends; run such a step outside elara)";
                }
                self.end_at_limit(tid, limit);
            }
            Halt::Exceeds(limit) => self.end_at_limit(tid, limit),
            Halt::Gone => self.kill(pid, End::Signal(nix::libc::SIGKILL)),
        }
        tid
    }

    /// Whether the program was aborted for computing too long while another thread was runnable.
    #[must_use]
    pub const fn has_starved_a_thread(&self) -> bool {
        self.has_starved
    }

    /// Aborts the program because a thread has exceeded a limit. `limit` says which, for the
    /// report.
    fn end_at_limit(&mut self, tid: Pid, limit: String) {
        self.end = Some(ProgramEnd::Aborted(limit));
        self.failed_thread = Some(self.thread_backtrace(tid, "was computing"));
    }

    /// Lets time pass in which a thread uses the processor.
    pub(crate) fn compute(&mut self, tid: Pid, time: Duration) {
        if !time.is_zero() {
            self.clock.advance(time);
            self.charge(tid, time);
        }
    }

    /// Adds to the processor time of a thread and of its process.
    fn charge(&mut self, tid: Pid, time: Duration) {
        let thread = self.thread_mut(tid);
        thread.processor_time += time;
        let pid = thread.process;
        self.process_mut(pid).processor_time += time;
    }

    /// Counts a system call or a fault. Periodically lets time pass, and checks the memory limit.
    fn count_call(&mut self, tid: Pid) {
        self.busy_calls += 1;
        self.scheduler.calls += 1;

        if self.scheduler.calls.is_multiple_of(CALLS_PER_TICK) {
            let slowdown = 10_u32.pow((self.busy_calls / BUSY_CALLS).min(3) as u32);
            self.compute(tid, CALL_TIME * CALLS_PER_TICK as u32 * slowdown);
        }

        if self.scheduler.calls.is_multiple_of(CALLS_PER_MEMORY_CHECK) {
            self.end = self.tracer.check_memory().map(ProgramEnd::Aborted);
        }
    }

    /// Emulates the instruction that has faulted, if elara traps it on purpose: a read of the time
    /// counter, or one such as `rdrand`. Otherwise delivers the signal.
    fn on_fault(&mut self, tid: Pid, fault: &siginfo_t) {
        let counter = self.clock.read(ClockKind::Monotonic).as_nanos() as u64;
        self.count_call(tid);

        let tracee = &mut self.threads.get_mut(&tid).expect("it runs").tracee;
        if tracee.emulate_counter(counter) || tracee.emulate_patched(|| self.entropy.word()) {
            self.compute(tid, CALL_TIME);
        } else {
            self.deliver_fault(tid, fault);
        }
    }

    /// Makes one attempt at a call. Returns the id of the thread afterwards: `execve` may change
    /// it.
    fn system_call(
        &mut self,
        tid: Pid,
        request: Request,
        progress: Progress,
        machine: &mut Machine<'_>,
    ) -> Pid {
        // The arguments are formatted first, because the handler may overwrite them.
        let is_tapped = machine.tap_interest().calls;
        let call_text = (self.notes_calls || is_tapped)
            .then(|| table::show(&request, self.thread(tid).tracee.memory()));
        let had_blocked = progress.has_blocked;

        let mut call = self.call(tid, progress, machine);
        let result = table::run(&mut call, &request);
        let Call { tid, mut progress, wait, .. } = call;
        assert_eq!(
            wait.is_some(),
            result == Err(BLOCKED),
            "a handler returns the error of `block`"
        );

        // A call that fails after a partial transfer returns the count instead.
        let result = match result {
            Err(error) if error != BLOCKED && progress.transferred > 0 => {
                Ok(progress.transferred as i64)
            }
            result => result,
        };

        // Log the call when it first blocks and when it ends, but not at the attempts in between.
        let is_still_blocked = had_blocked && wait.is_some();
        if let Some(call_text) = call_text
            && !is_still_blocked
        {
            let filled = table::show_filled(&request, self.thread(tid).tracee.memory(), result);
            let clause = describe_call(&filled.unwrap_or(call_text), tid, result, had_blocked);
            if self.notes_calls {
                machine.note(|| Note::from(Text::quotation(&clause)).kind(NoteKind::Routine));
            }
            if is_tapped {
                machine.tap(Tapped::Call(clause));
            }
        }

        if let Some(wait) = wait {
            progress.has_blocked = true;
            self.thread_mut(tid).state = ThreadState::Blocked { request, progress, wait };
        } else if self.thread(tid).exit_code.is_some() {
            self.end_thread(tid);
        } else {
            self.finish_call(tid, &request, result, had_blocked);
        }
        tid
    }

    /// Gives a thread the result of its call, enters the handlers of the signals that have
    /// interrupted it, and delays the thread if the scheduler asks for that.
    fn finish_call(&mut self, tid: Pid, request: &Request, result: Result<i64>, has_blocked: bool) {
        let is_interrupted = result == Err(EINTR) || result == Err(ERESTARTSYS);
        let return_value = match result {
            Ok(value) => value,
            // The program sees `EINTR`, unless `deliver_signals` restarts the call.
            Err(ERESTARTSYS) => -i64::from(EINTR.number()),
            Err(error) => -i64::from(error.number()),
        };
        self.thread_mut(tid).tracee.set_result(return_value);

        if is_interrupted {
            let restartable = (result == Err(ERESTARTSYS)).then_some(request);
            self.deliver_signals(tid, restartable);
        }
        // A call such as `ppoll` may have replaced the signal mask.
        self.restore_mask(tid);

        let thread = self.threads.get_mut(&tid).expect("it runs");
        let has_result = has_blocked || return_value > 0;
        let backoff = self.scheduler.backoff_after(tid, &mut thread.polling, request, has_result);
        if let Some(backoff) = backoff {
            thread.state = ThreadState::BackingOff(self.clock.now() + backoff);
            if thread.polling.repetitions() > 0 {
                // On a real machine it would poll all this time, and its timers of processor time
                // would run.
                self.charge(tid, backoff);
            }
        }
    }
}

/// A call and its result, as a clause for the trace.
fn describe_call(call: &str, tid: Pid, result: Result<i64>, has_blocked: bool) -> String {
    let outcome = match result {
        Err(BLOCKED) => "blocks".to_owned(),
        Err(error) => format!("= {error:?}"),
        // An address may differ between runs.
        Ok(_)
            if call.starts_with("mmap(")
                || call.starts_with("shmat(")
                || call.starts_with("rt_sigreturn(") =>
        {
            "= _".to_owned()
        }
        Ok(value) => format!("= {value}"),
    };

    let verb = if has_blocked { "resumes" } else { "calls" };
    format!("{verb} {call} {outcome} in thread {tid}")
}
