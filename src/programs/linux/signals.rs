//! Signals: their actions, the pending ones, and their delivery.
//!
//! A signal without a handler takes effect as soon as a thread does not block it. So a pending
//! signal that is not blocked always has a handler. It interrupts its thread's call, and the
//! handler runs before the thread's next instruction.
//!
//! Source: signal(7).

use nix::libc::{self, siginfo_t};

use crate::call::Call;
use crate::calls::futex::always_restarts;
use crate::errno::{EINVAL, Result, ensure};
use crate::identity::USER;
use crate::kernel::Kernel;
use crate::memory::{Pointer, Structure};
use crate::processes::{ChildEvent, End, Pid};
use crate::timers::TimerId;
use crate::transport::{Request, SignalFrame};

/// The greatest signal, and the first of those that are queued instead of merged.
pub(crate) const SIGNAL_MAX: i32 = 64;
const REAL_TIME_MIN: i32 = 32;

/// The number of signals that may be pending for one thread or process. Further ones are merged.
pub(crate) const PENDING_MAX: usize = 4_096;

/// The size of a `siginfo_t`.
pub(crate) const INFORMATION_SIZE: usize = 128;

/// The offsets of the fields of a `siginfo_t`. Those from 16 on are in a union.
const SI_SIGNO: usize = 0;
const SI_CODE: usize = 8;
const SI_PID: usize = 16;
const SI_UID: usize = 20;
const SI_STATUS: usize = 24;
const SI_TIMERID: usize = 16;
const SI_OVERRUN: usize = 20;

const STOPPING: SignalSet =
    SignalSet::of(&[libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU]);
const IGNORED_BY_DEFAULT: SignalSet =
    SignalSet::of(&[libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH]);
pub(crate) const UNCATCHABLE: SignalSet = SignalSet::of(&[libc::SIGKILL, libc::SIGSTOP]);

/// A `sigset_t` of the kernel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignalSet(pub u64);

impl SignalSet {
    pub const EMPTY: Self = Self(0);

    pub const fn of(signals: &[i32]) -> Self {
        match signals {
            [] => Self::EMPTY,
            [signal, others @ ..] => Self((1 << (*signal - 1)) | Self::of(others).0),
        }
    }

    pub const fn contains(self, signal: i32) -> bool {
        (self.0 >> (signal - 1)) & 1 == 1
    }

    /// Those of them that can be blocked.
    pub const fn blockable(self) -> Self {
        Self(self.0 & !UNCATCHABLE.0)
    }
}

/// A `struct sigaction` of the kernel.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Action {
    pub handler: Pointer,
    pub flags: u64,
    pub restorer: Pointer,
    pub mask: SignalSet,
}

/// The effect of a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disposition {
    Handle,
    Ignore,
    Stop,
    Terminate,
}

/// The actions of a process, for all signals.
#[derive(Clone, Debug)]
pub(crate) struct Actions(Vec<Action>);

impl Default for Actions {
    fn default() -> Self {
        Self(vec![Action::default(); SIGNAL_MAX as usize])
    }
}

impl Actions {
    pub fn get(&self, signal: i32) -> Action {
        self.0[signal as usize - 1]
    }

    pub fn has_handler(&self, signal: i32) -> bool {
        self.disposition(signal) == Disposition::Handle
    }

    /// A new program has no handlers, but ignores what the old one has ignored.
    pub fn on_exec(&mut self) {
        for action in &mut self.0 {
            let is_ignored = action.handler.0 == libc::SIG_IGN as u64;
            *action = Action {
                handler: if is_ignored { action.handler } else { Pointer::NULL },
                ..Action::default()
            };
        }
    }

    fn disposition(&self, signal: i32) -> Disposition {
        match self.get(signal).handler.0 as usize {
            libc::SIG_IGN => Disposition::Ignore,
            libc::SIG_DFL if IGNORED_BY_DEFAULT.contains(signal) => Disposition::Ignore,
            libc::SIG_DFL if STOPPING.contains(signal) => Disposition::Stop,
            libc::SIG_DFL => Disposition::Terminate,
            _ => Disposition::Handle,
        }
    }
}

/// A `siginfo_t`.
#[derive(Clone, Debug)]
pub(crate) struct SignalInformation(pub Structure);

impl SignalInformation {
    pub fn new(signal: i32, code: i32) -> Self {
        assert!((1..=SIGNAL_MAX).contains(&signal), "the caller has checked the signal");
        let mut fields = Structure::zeroed(INFORMATION_SIZE);
        fields.set(SI_SIGNO, signal).set(SI_CODE, code);
        Self(fields)
    }

    pub fn from_process(signal: i32, code: i32, sender: Pid) -> Self {
        let mut information = Self::new(signal, code);
        information.0.set(SI_PID, sender).set(SI_UID, USER);
        information
    }

    pub fn about_child(signal: i32, child: Pid, event: ChildEvent) -> Self {
        let (code, status) = match event {
            ChildEvent::Ended(End::Exit(code)) => (libc::CLD_EXITED, code.into()),
            ChildEvent::Ended(End::Signal(signal)) => (libc::CLD_KILLED, signal),
            ChildEvent::Stopped(signal) => (libc::CLD_STOPPED, signal),
            ChildEvent::Continued => (libc::CLD_CONTINUED, libc::SIGCONT),
        };

        let mut information = Self::from_process(signal, code, child);
        information.0.set(SI_STATUS, status);
        information
    }

    pub fn signal(&self) -> i32 {
        self.0.get(SI_SIGNO)
    }

    /// The timer of `timer_create` that has sent it.
    pub fn timer(&self) -> Option<TimerId> {
        let is_from_timer = self.0.get::<i32>(SI_CODE) == libc::SI_TIMER;
        is_from_timer.then(|| TimerId::Posix(self.0.get(SI_TIMERID)))
    }

    /// For the signal of a timer: the number of further expiries that it stands for.
    fn overrun(&self) -> i32 {
        self.0.get(SI_OVERRUN)
    }

    pub fn set_overrun(&mut self, overrun: i32) {
        self.0.set(SI_OVERRUN, overrun);
    }

    fn as_bytes(&self) -> &[u8] {
        let Structure(bytes) = &self.0;
        bytes
    }
}

/// The pending signals of a thread or a process, in the order of their arrival.
#[derive(Debug, Default)]
pub(crate) struct PendingSignals(Vec<SignalInformation>);

impl PendingSignals {
    pub fn set(&self) -> SignalSet {
        SignalSet(self.0.iter().fold(0, |set, pending| set | SignalSet::of(&[pending.signal()]).0))
    }

    fn add(&mut self, information: SignalInformation) {
        // A timer has at most one pending signal, which counts its further expiries.
        let timer = information.timer();
        if timer.is_some()
            && let Some(old) = self.0.iter_mut().find(|pending| pending.timer() == timer)
        {
            let overrun = old.overrun().saturating_add(information.overrun());
            old.set_overrun(overrun.saturating_add(1));
            return;
        }

        // A signal that cannot be queued is merged with a pending one of the same number.
        let is_queued = timer.is_some() || information.signal() >= REAL_TIME_MIN;
        let has_room = self.0.len() < PENDING_MAX;
        if (is_queued && has_room) || !self.set().contains(information.signal()) {
            self.0.push(information);
        }
    }

    /// Takes the lowest signal of a set.
    fn take(&mut self, wanted: SignalSet) -> Option<SignalInformation> {
        let signals = self.0.iter().map(SignalInformation::signal).enumerate();
        let (index, _) = signals
            .filter(|(_, signal)| wanted.contains(*signal))
            .min_by_key(|(_, signal)| *signal)?;
        Some(self.0.remove(index))
    }

    fn discard(&mut self, unwanted: SignalSet) {
        self.0.retain(|pending| !unwanted.contains(pending.signal()));
    }
}

pub(crate) fn signal_name(signal: i32) -> String {
    nix::sys::signal::Signal::try_from(signal)
        .map_or_else(|_| format!("signal {signal}"), |known| known.to_string())
}

impl Kernel {
    /// Sends a signal that any thread of the process may take. A zombie ignores it.
    pub(crate) fn signal_process(&mut self, pid: Pid, information: SignalInformation) {
        if self.process(pid).end.is_none() {
            self.apply_stop_and_continue(pid, information.signal());
            self.process_mut(pid).pending.add(information);
            self.apply_unhandled_signals(pid);
        }
    }

    pub(crate) fn signal_thread(&mut self, tid: Pid, information: SignalInformation) {
        let pid = self.thread(tid).process;
        self.apply_stop_and_continue(pid, information.signal());
        self.thread_mut(tid).pending.add(information);
        self.apply_unhandled_signals(pid);
    }

    /// Sends a signal in the kernel's name to all processes of a group.
    pub(crate) fn signal_group(&mut self, group: Pid, signal: i32) {
        for pid in self.processes_where(|process| process.group == group) {
            self.signal_process(pid, SignalInformation::new(signal, libc::SI_KERNEL));
        }
    }

    /// Applies the effects that a signal has when it is sent, whatever the actions and the masks: a
    /// stop signal and `SIGCONT` cancel each other, and `SIGCONT` continues a stopped process.
    fn apply_stop_and_continue(&mut self, pid: Pid, signal: i32) {
        self.signal_arrivals.wake();
        if STOPPING.contains(signal) {
            self.discard_signals(pid, SignalSet::of(&[libc::SIGCONT]));
        } else if signal == libc::SIGCONT {
            self.discard_signals(pid, STOPPING);
            if std::mem::take(&mut self.process_mut(pid).is_stopped) {
                self.notify_parent(pid, ChildEvent::Continued);
            }
        }
    }

    fn discard_signals(&mut self, pid: Pid, signals: SignalSet) {
        self.process_mut(pid).pending.discard(signals);
        for thread in self.threads.values_mut().filter(|thread| thread.process == pid) {
            thread.pending.discard(signals);
        }
    }

    /// Handles `sigaction`. As POSIX demands, ignoring a signal also discards it if it is pending.
    pub(crate) fn set_action(&mut self, pid: Pid, signal: i32, action: Action) {
        assert!(!UNCATCHABLE.contains(signal), "the caller has checked the signal");
        let actions = &mut self.process_mut(pid).actions;
        actions.0[signal as usize - 1] = action;

        if actions.disposition(signal) == Disposition::Ignore {
            self.discard_signals(pid, SignalSet::of(&[signal]));
        }
        self.apply_unhandled_signals(pid);
    }

    pub(crate) fn set_mask(&mut self, tid: Pid, mask: SignalSet) {
        let thread = self.thread_mut(tid);
        thread.mask = mask.blockable();
        let pid = thread.process;
        self.apply_unhandled_signals(pid);
    }

    /// Restores the mask that a call such as `ppoll` has replaced. If a handler was entered, its
    /// frame holds that mask instead, and this does nothing.
    pub(crate) fn restore_mask(&mut self, tid: Pid) {
        if let Some(mask) = self.thread_mut(tid).saved_mask.take() {
            self.set_mask(tid, mask);
        }
    }

    /// Applies the pending signals that are not blocked and have no handler.
    pub(crate) fn apply_unhandled_signals(&mut self, pid: Pid) {
        // A signal for the whole process is unblocked if any of its threads does not block it.
        let shared = self.process(pid).pending.set();
        let mut unblocked = SignalSet::EMPTY;
        for thread in self.threads_of(pid) {
            unblocked.0 |= (shared.0 | thread.pending.set().0) & !thread.mask.0;
        }
        if unblocked == SignalSet::EMPTY {
            return;
        }

        for signal in (1..=SIGNAL_MAX).filter(|&signal| unblocked.contains(signal)) {
            let process = self.process_mut(pid);
            match process.actions.disposition(signal) {
                Disposition::Handle => continue,
                // It takes effect when the process continues.
                Disposition::Terminate if process.is_stopped && signal != libc::SIGKILL => continue,
                Disposition::Terminate => self.kill(pid, End::Signal(signal)),
                Disposition::Stop if !process.is_stopped => {
                    process.is_stopped = true;
                    self.notify_parent(pid, ChildEvent::Stopped(signal));
                }
                Disposition::Stop | Disposition::Ignore => {}
            }
            self.discard_signals(pid, SignalSet::of(&[signal]));
        }
    }

    /// The signals whose handlers a thread must run. A signal for the whole process goes to the
    /// first thread that does not block it.
    fn deliverable(&self, tid: Pid) -> SignalSet {
        let thread = self.thread(tid);
        let mut shared = self.process(thread.process).pending.set().0;
        if shared != 0 {
            for earlier in self.threads_of(thread.process).take_while(|other| other.id < tid) {
                // Keep only the signals that this earlier thread blocks.
                shared &= earlier.mask.0;
            }
        }
        SignalSet((shared | thread.pending.set().0) & !thread.mask.0)
    }

    pub(crate) fn is_interrupted(&self, tid: Pid) -> bool {
        self.deliverable(tid) != SignalSet::EMPTY
    }

    /// Takes one of these signals, if it is pending for a thread or its process.
    pub(crate) fn take_signal(&mut self, tid: Pid, wanted: SignalSet) -> Option<SignalInformation> {
        let thread = self.thread_mut(tid);
        let pid = thread.process;
        let taken =
            thread.pending.take(wanted).or_else(|| self.process_mut(pid).pending.take(wanted))?;

        // `timer_getoverrun` reports the overrun of the last signal that was taken.
        if let Some(id) = taken.timer()
            && let Some(timer) = self.process_mut(pid).timers.get_mut(&id)
        {
            timer.overrun = taken.overrun();
        }
        Some(taken)
    }

    /// Makes a thread continue in the handlers of its signals. `interrupted` is the call that they
    /// have interrupted, if it can be restarted. The action of the first signal decides whether it
    /// is.
    pub(crate) fn deliver_signals(&mut self, tid: Pid, mut interrupted: Option<&Request>) {
        let pid = self.thread(tid).process;
        while self.is_interrupted(tid)
            && self.process(pid).dying.is_none()
            && !self.process(pid).is_stopped
        {
            let information = self.take_signal(tid, self.deliverable(tid)).expect("it is pending");
            let signal = information.signal();

            let action = self.process(pid).actions.get(signal);
            let has_restart_flag = action.flags & libc::SA_RESTART as u64 != 0;
            if let Some(request) = interrupted.take()
                && (has_restart_flag || always_restarts(request))
            {
                self.thread_mut(tid).tracee.restart(request);
            }
            self.enter_handler(tid, signal, information.as_bytes(), None);
        }
    }

    /// Delivers the signal for an instruction that has failed. If the signal is blocked or has no
    /// handler, it kills the process.
    pub(crate) fn deliver_fault(&mut self, tid: Pid, fault: &siginfo_t) {
        let signal = fault.si_signo;
        let thread = self.thread(tid);
        let pid = thread.process;

        if thread.mask.contains(signal)
            || self.process(pid).actions.disposition(signal) != Disposition::Handle
        {
            return self.kill(pid, End::Signal(signal));
        }
        self.enter_handler(tid, signal, &signal.to_le_bytes(), Some(fault));
    }

    /// Pushes a signal frame, so that the thread continues in the handler. A thread whose stack
    /// cannot take the frame dies of `SIGSEGV`.
    ///
    /// `information` is the start of the `siginfo_t`. If the processor has raised the signal,
    /// `fault` supplies the rest.
    fn enter_handler(
        &mut self,
        tid: Pid,
        signal: i32,
        information: &[u8],
        fault: Option<&siginfo_t>,
    ) {
        let pid = self.thread(tid).process;
        let actions = &mut self.process_mut(pid).actions;
        assert_eq!(
            actions.disposition(signal),
            Disposition::Handle,
            "other signals take effect at once"
        );

        let Action { handler, flags, restorer, mask } = actions.get(signal);
        if flags & u64::from(libc::SA_RESETHAND as u32) != 0 {
            actions.0[signal as usize - 1].handler = Pointer::NULL;
        }

        let thread = self.threads.get_mut(&tid).expect("it runs");
        // The handler returns to the thread's own mask, not to a temporary one, as of `ppoll`.
        let own_mask = thread.saved_mask.take().unwrap_or(thread.mask).0;
        let frame =
            SignalFrame { signal, handler, flags, restorer, mask: own_mask, information, fault };
        if self.tracer.enter_handler(&mut thread.tracee, &frame).is_err() {
            return self.kill(pid, End::Signal(libc::SIGSEGV));
        }

        // During the handler, the action's mask is blocked too, and by default the signal itself.
        let mut handler_mask = SignalSet(thread.mask.0 | mask.0);
        if flags & libc::SA_NODEFER as u64 == 0 {
            handler_mask.0 |= SignalSet::of(&[signal]).0;
        }
        self.set_mask(tid, handler_mask);
    }
}

impl Call<'_> {
    /// Sends a signal to the calling thread, as the consequence of its call.
    pub fn raise(&mut self, signal: i32) {
        self.kernel.signal_thread(
            self.tid,
            SignalInformation::from_process(signal, libc::SI_USER, self.pid),
        );
    }

    /// Reads a `sigset_t` of this size.
    pub fn signal_set(&self, at: Pointer, size: usize) -> Result<SignalSet> {
        ensure(size == size_of::<SignalSet>(), EINVAL)?;
        self.memory.get(at).map(SignalSet)
    }

    /// Replaces the thread's mask until its call ends, unless `set` is null.
    pub fn mask_signals_during_call(&mut self, set: Pointer, size: usize) -> Result {
        if !set.is_null() && self.thread().saved_mask.is_none() {
            let mask = self.signal_set(set, size)?;
            let thread = self.thread_mut();
            thread.saved_mask = Some(thread.mask);
            self.kernel.set_mask(self.tid, mask);
        }
        Ok(())
    }
}
