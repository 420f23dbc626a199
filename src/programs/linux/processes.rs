//! Processes and threads, from their creation to their end.
//!
//! A process that must end is only marked as dying, and ends between two system calls. So no
//! handler sees one vanish.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::arguments::Fd;
use crate::call::{Progress, Wait};
use crate::calls::aio::AioContext;
use crate::calls::resources::Limits;
use crate::descriptors::{Description, Descriptors, OnExec};
use crate::files::Directories;
use crate::kernel::Kernel;
use crate::memory::{Memory, Pointer};
use crate::scheduler::Polling;
use crate::signals::{Actions, PendingSignals, SignalInformation, SignalSet};
use crate::timers::ProcessTimers;
use crate::transport::{Request, Tracee};

/// The id of a process or a thread. The first thread of a process has the id of the process.
pub(crate) type Pid = i32;

/// The parent of the first process and of all orphans. It exists only as this number, and reaps its
/// children at once.
pub(crate) const INIT: Pid = 1;

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Exit(u8),
    Signal(i32),
}

/// A change of a process, for its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChildEvent {
    Ended(End),
    Stopped(i32),
    Continued,
}

/// The program that a process executes.
#[derive(Debug, Default)]
pub(crate) struct ProgramImage {
    /// The absolute path of the file.
    pub executable: Vec<u8>,
    pub arguments: Vec<Vec<u8>>,
    pub environment: Vec<Vec<u8>>,
}

#[derive(Debug)]
pub(crate) struct Process {
    pub id: Pid,
    pub parent: Pid,
    pub group: Pid,
    pub session: Pid,
    pub memory: Memory,
    pub program: Rc<ProgramImage>,
    /// Whether it has called `execve` since its creation.
    pub has_executed: bool,
    pub descriptors: Descriptors,
    pub directories: Directories,
    pub limits: Limits,
    pub actions: Actions,
    pub pending: PendingSignals,
    pub timers: ProcessTimers,
    pub aio_contexts: Vec<Rc<AioContext>>,
    /// The signals that its parent gets when it ends, and that it gets when its parent ends; 0 for
    /// none.
    pub exit_signal: i32,
    pub parent_death_signal: i32,
    pub nice: i32,
    pub started_at: LocalTime,
    /// Its own, and that of the children that it has waited for.
    pub processor_time: Duration,
    pub children_time: Duration,
    pub is_stopped: bool,
    /// The change for which its parent has not waited yet.
    pub event: Option<ChildEvent>,
    /// How it will end before its next system call.
    pub dying: Option<End>,
    /// How it has ended, if it is a zombie.
    pub end: Option<End>,
    /// Receives its end, if somebody outside the node waits for that.
    pub end_report: Option<Rc<Cell<Option<End>>>>,
}

#[derive(Debug)]
pub(crate) struct Thread {
    pub id: Pid,
    pub process: Pid,
    /// At most 15 bytes.
    pub name: Vec<u8>,
    pub tracee: Tracee,
    pub state: ThreadState,
    pub polling: Polling,
    /// The end and the duration of its last sleep that was shorter than the timer slack.
    pub short_sleep: (LocalTime, Duration),
    pub mask: SignalSet,
    /// Its own mask, while a call such as `ppoll` has replaced that.
    pub saved_mask: Option<SignalSet>,
    pub pending: PendingSignals,
    /// The futex that is cleared and woken at its end, and the list of the robust futexes that it
    /// holds.
    pub exit_futex: Pointer,
    pub robust_list: Pointer,
    pub processor_time: Duration,
    /// Set by `exit`.
    pub exit_code: Option<u8>,
}

#[derive(Debug)]
pub(crate) enum ThreadState {
    /// It continues with its own instructions.
    Running,
    Blocked {
        request: Request,
        progress: Progress,
        wait: Wait,
    },
    /// The scheduler delays it until this time.
    BackingOff(LocalTime),
    /// A fault holds it before this call.
    Stalled {
        request: Request,
        is_over: bool,
    },
    /// It waits for a change of memory. It was parked at this
    /// [progress](crate::scheduler::Scheduler::progress).
    Spinning {
        after: u64,
    },
}

impl Process {
    /// The first process of a node, with its standard streams.
    pub fn first(
        id: Pid,
        memory: Memory,
        streams: [Rc<Description>; 3],
        directories: Directories,
    ) -> Self {
        let mut descriptors = Descriptors::new(id);
        for (fd, stream) in (0..).map(Fd).zip(streams) {
            descriptors.insert(fd, stream, OnExec::Keep);
        }
        Self::new(id, memory, descriptors, directories)
    }

    /// A child, with all that it inherits.
    pub fn fork(&self, id: Pid, memory: Memory, now: LocalTime) -> Self {
        assert!(self.end.is_none(), "a zombie has no children");
        Self {
            parent: self.id,
            group: self.group,
            session: self.session,
            program: Rc::clone(&self.program),
            limits: self.limits.clone(),
            actions: self.actions.clone(),
            nice: self.nice,
            started_at: now,
            ..Self::new(id, memory, self.descriptors.fork(id), self.directories.clone())
        }
    }

    fn new(id: Pid, memory: Memory, descriptors: Descriptors, directories: Directories) -> Self {
        Self {
            id,
            parent: INIT,
            group: id,
            session: id,
            memory,
            program: Rc::default(),
            has_executed: false,
            descriptors,
            directories,
            limits: Limits::default(),
            actions: Actions::default(),
            pending: PendingSignals::default(),
            timers: ProcessTimers::default(),
            aio_contexts: Vec::new(),
            exit_signal: libc::SIGCHLD,
            parent_death_signal: 0,
            nice: 0,
            started_at: LocalTime::ZERO,
            processor_time: Duration::ZERO,
            children_time: Duration::ZERO,
            is_stopped: false,
            event: None,
            dying: None,
            end: None,
            end_report: None,
        }
    }
}

impl Thread {
    pub fn new(id: Pid, process: Pid, tracee: Tracee) -> Self {
        Self {
            id,
            process,
            name: Vec::new(),
            tracee,
            state: ThreadState::Running,
            polling: Polling::default(),
            short_sleep: (LocalTime::ZERO, Duration::ZERO),
            mask: SignalSet::EMPTY,
            saved_mask: None,
            pending: PendingSignals::default(),
            exit_futex: Pointer::NULL,
            robust_list: Pointer::NULL,
            processor_time: Duration::ZERO,
            exit_code: None,
        }
    }

    /// When it can run at the latest.
    pub const fn deadline(&self) -> Option<LocalTime> {
        match &self.state {
            ThreadState::Blocked { wait, .. } => wait.deadline,
            ThreadState::BackingOff(until) => Some(*until),
            ThreadState::Running | ThreadState::Stalled { .. } | ThreadState::Spinning { .. } => {
                None
            }
        }
    }
}

impl Kernel {
    pub(crate) fn process(&self, id: Pid) -> &Process {
        self.processes.get(&id).expect("the caller knows that the process exists")
    }

    pub(crate) fn process_mut(&mut self, id: Pid) -> &mut Process {
        self.processes.get_mut(&id).expect("the caller knows that the process exists")
    }

    pub(crate) fn thread(&self, id: Pid) -> &Thread {
        self.threads.get(&id).expect("the caller knows that the thread exists")
    }

    pub(crate) fn thread_mut(&mut self, id: Pid) -> &mut Thread {
        self.threads.get_mut(&id).expect("the caller knows that the thread exists")
    }

    /// The living threads of a process, in the order of their creation.
    pub(crate) fn threads_of(&self, process: Pid) -> impl Iterator<Item = &Thread> {
        // Ids only grow, so no thread has a lower id than its process.
        self.threads
            .range(process..)
            .map(|(_, thread)| thread)
            .filter(move |thread| thread.process == process)
    }

    /// The ids of the processes for which the condition holds, with zombies.
    pub(crate) fn processes_where(&self, condition: impl Fn(&Process) -> bool) -> Vec<Pid> {
        self.processes
            .values()
            .filter(|process| condition(process))
            .map(|process| process.id)
            .collect()
    }

    pub(crate) fn add_thread(&mut self, thread: Thread) {
        assert!(self.process(thread.process).end.is_none(), "a zombie has no threads");
        assert!(thread.id >= thread.process, "ids only grow");
        self.scheduler.add(thread.id);
        self.threads.insert(thread.id, thread);
    }

    /// Removes a thread, and releases the futexes that it holds. The real thread does not end.
    pub(crate) fn remove_thread(&mut self, tid: Pid) -> Thread {
        self.release_futexes(tid);
        self.scheduler.remove(tid);
        self.threads.remove(&tid).expect("the scheduler has it")
    }

    /// Ends a thread that has called `exit`. A process ends with its last thread.
    pub(crate) fn end_thread(&mut self, tid: Pid) {
        let thread = self.thread(tid);
        let pid = thread.process;
        let code = thread.exit_code.expect("it has called `exit`");

        let is_last_thread = self.threads_of(pid).nth(1).is_none();
        if is_last_thread {
            return self.kill(pid, End::Exit(code));
        }

        let thread = self.remove_thread(tid);
        self.tracer.end_thread(thread.tracee);
    }

    /// Marks a process as dying. The first reason counts.
    pub(crate) fn kill(&mut self, pid: Pid, end: End) {
        let process = self.process_mut(pid);
        assert!(process.end.is_none(), "a zombie cannot die");
        process.dying.get_or_insert(end);
        self.has_dying_process = true;
    }

    pub(crate) fn end_dying_processes(&mut self) {
        for pid in self.processes_where(|process| process.dying.is_some()) {
            self.end_process(pid);
        }
    }

    /// Turns a dying process into a zombie: ends its threads and its real process, closes its
    /// files, and notifies its parent and its children. The end of the first process ends the
    /// program.
    fn end_process(&mut self, pid: Pid) {
        let end = self.process_mut(pid).dying.take().expect("it is dying");
        for tid in self.threads_of(pid).map(|thread| thread.id).collect::<Vec<_>>() {
            self.remove_thread(tid);
        }

        let process = self.processes.get_mut(&pid).expect("it is dying");
        self.tracer.kill(process.memory);
        process.descriptors.close_where(|_, _| true);
        process.aio_contexts.clear();
        process.end = Some(end);
        process.is_stopped = false;
        process.timers = ProcessTimers::default();

        if let Some(report) = &process.end_report {
            report.set(Some(end));
        }
        if pid == self.first_process && self.end.is_none() {
            self.end = Some(end.into());
        }

        self.orphan_children(pid);
        self.notify_parent(pid, ChildEvent::Ended(end));
    }

    /// Passes the children of a process that has ended to `INIT`, which reaps the zombies.
    fn orphan_children(&mut self, pid: Pid) {
        for child in self.processes_where(|process| process.parent == pid) {
            let orphan = self.process_mut(child);
            orphan.parent = INIT;

            let signal = orphan.parent_death_signal;
            if orphan.end.is_some() {
                self.processes.remove(&child);
            } else if signal != 0 {
                let information = SignalInformation::from_process(signal, libc::SI_USER, pid);
                self.signal_process(child, information);
            }
        }
    }

    /// Reports a change of a process to its parent. A zombie is reaped at once if its parent will
    /// not wait for it.
    pub(crate) fn notify_parent(&mut self, pid: Pid, event: ChildEvent) {
        self.process_changes.wake();
        let process = self.process_mut(pid);
        process.event = Some(event);
        let parent = process.parent;
        let has_ended = process.end.is_some();
        let signal = if has_ended { process.exit_signal } else { libc::SIGCHLD };

        // The parent's action for `SIGCHLD`. `INIT` has none, and ignores the signal.
        let action = self.processes.get(&parent).map(|parent| parent.actions.get(libc::SIGCHLD));
        let is_ignored = action.is_none_or(|action| action.handler.0 == libc::SIG_IGN as u64);
        let has_flag = |flag: i32| action.is_some_and(|action| action.flags & flag as u64 != 0);

        // An exit signal other than `SIGCHLD` is sent whatever that action is.
        let wants_event = !is_ignored && (has_ended || !has_flag(libc::SA_NOCLDSTOP));
        let is_custom_signal = signal > 0 && signal != libc::SIGCHLD;
        if (wants_event && signal != 0) || (is_custom_signal && action.is_some()) {
            self.signal_process(parent, SignalInformation::about_child(signal, pid, event));
        }

        if has_ended && (is_ignored || has_flag(libc::SA_NOCLDWAIT)) {
            self.processes.remove(&pid);
        }
    }
}
