//! Runs the threads and processes of a program, and tracks their creation and end.

use std::rc::Rc;

use elara_base::node::context::Machine;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::arch::{Syscall, sys};
use crate::calls::Next;
use crate::guest::{Guest, ThreadId, Wait};
use crate::process::Process;
use crate::sandbox::CALLS_PER_TURN;
use crate::watchdog::WatchdogGuard;

/// Waits only for the programs that the current thread of elara traces. Other threads of elara run other clusters.
const TRACED_HERE: WaitPidFlag = WaitPidFlag::__WALL.union(WaitPidFlag::__WNOTHREAD);

impl Guest {
    /// Runs a thread until it blocks or ends, or until its turn is over.
    pub fn run_thread(&mut self, thread_id: ThreadId, machine: &mut Machine<'_>) {
        let (mut signal, mut calls) = (None, 0);
        let Some(process) = self.threads.get(&thread_id).map(|thread| Rc::clone(&thread.process))
        else {
            return;
        };
        self.clock.write_to(&process);
        while let Some(thread) = self.threads.get_mut(&thread_id) {
            let (id, has_waited) = (thread.tid, std::mem::take(&mut thread.must_emulate));
            let stopped = if has_waited {
                Ok(WaitStatus::PtraceEvent(id, Signal::SIGTRAP, libc::PTRACE_EVENT_SECCOMP))
            } else {
                let resumed = if self.records_calls {
                    ptrace::syscall(id, signal.take())
                } else {
                    ptrace::cont(id, signal.take())
                };
                resumed.and_then(|()| self.next_stop(thread_id))
            };
            match stopped {
                Ok(WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_SECCOMP)) => {
                    match self.system_call(thread_id, has_waited, machine) {
                        Ok(Next::Continue) => {
                            self.clock.write_to(&process);
                            calls += 1;
                            if calls >= CALLS_PER_TURN && !self.queue.is_empty() {
                                return self.queue.push(thread_id);
                            }
                        }
                        Ok(Next::Wait) => return,
                        Err(_) => self.remove(thread_id, "it was killed"),
                    }
                }
                Ok(WaitStatus::PtraceEvent(id, _, libc::PTRACE_EVENT_EXEC)) => {
                    self.clock.on_exec();
                    self.on_exec(thread_id, machine);
                    self.clock.write_to(&process);
                    self.end_vfork(id);
                }
                Ok(WaitStatus::PtraceEvent(_, _, event)) => {
                    if self.on_new_thread(thread_id, event) {
                        return;
                    }
                }
                Ok(WaitStatus::Stopped(_, Signal::SIGSEGV)) if self.emulate_counter(thread_id) => {}
                Ok(WaitStatus::Stopped(_, Signal::SIGSTOP)) => {
                    if self.block_if_sleeping(thread_id) {
                        return;
                    }
                }
                Ok(WaitStatus::Stopped(_, Signal::SIGTRAP)) if is_syscall_stop(id) => {
                    self.note_call(thread_id, machine);
                }
                Ok(WaitStatus::Stopped(_, Signal::SIGXCPU)) => {
                    let why = "it computed for a minute without a system call";
                    self.end.get_or_insert_with(|| why.to_owned());
                    return;
                }
                Ok(WaitStatus::Stopped(_, other)) => signal = Some(other),
                Ok(ended) => self.on_exit(thread_id, ended),
                Err(_) => self.remove(thread_id, "it was killed"),
            }
        }
    }

    /// Waits until a thread stops or ends. Also handles the end of other threads, if the process dies.
    fn next_stop(&mut self, thread_id: ThreadId) -> nix::Result<WaitStatus> {
        let thread = self.threads.get(&thread_id).ok_or(nix::Error::ESRCH)?;
        let _watch = WatchdogGuard::new(thread.tid, thread.process.id);
        loop {
            let status = waitpid(None, Some(TRACED_HERE))?;
            let (Some(thread), Some(id)) = (self.threads.get(&thread_id), status.pid()) else {
                return Err(nix::Error::ESRCH);
            };
            if id == thread.tid {
                return Ok(status);
            }
            let process = thread.process.id;
            match status {
                // After `execve`, a thread has the id of its process, and the other threads are gone.
                WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_EXEC) if id == process => {
                    self.threads.retain(|&other, thread| {
                        if other == thread_id {
                            thread.tid = id;
                        }
                        other == thread_id || thread.process.id != process
                    });
                    return Ok(status);
                }
                WaitStatus::Exited(..) | WaitStatus::Signaled(..) => {
                    let ended = self.threads.iter().find(|(_, other)| other.tid == id);
                    if let Some((&ended, _)) = ended {
                        self.on_exit(ended, status);
                    }
                }
                _ => self.early_threads.push(id),
            }
        }
    }

    /// Adds a new thread or process. Returns whether the parent is blocked by a `vfork`.
    fn on_new_thread(&mut self, thread_id: ThreadId, event: i32) -> bool {
        let parent = &self.threads[&thread_id];
        let (parent, process) = (parent.tid, Rc::clone(&parent.process));
        let Ok(id) = ptrace::getevent(parent).map(|id| Pid::from_raw(id as i32)) else {
            return false;
        };
        if let Some(index) = self.early_threads.iter().position(|it| *it == id) {
            self.early_threads.remove(index);
        } else if waitpid(id, Some(WaitPidFlag::__WALL)).is_err() {
            return false;
        }
        if event == libc::PTRACE_EVENT_CLONE {
            self.add(id, process);
            return false;
        }
        if let Some(process) = Process::of(id, process.id, process.clock_page.get()) {
            self.add(id, Rc::new(process));
        }
        let is_vfork = event == libc::PTRACE_EVENT_VFORK;
        if is_vfork {
            self.threads.get_mut(&thread_id).expect("it runs").wait = Wait::Vfork(id);
        }
        is_vfork
    }

    /// Unblocks the parent of a `vfork`.
    fn end_vfork(&mut self, child: Pid) {
        let lent = self.threads.iter().find(|(_, thread)| thread.wait == Wait::Vfork(child));
        if let Some((&parent, _)) = lent {
            self.release(parent, None);
        }
    }

    /// Handles the end of a thread. A signal ends its whole process, whichever thread reports it.
    fn on_exit(&mut self, thread_id: ThreadId, status: WaitStatus) {
        let why = exit_reason(status);
        if matches!(status, WaitStatus::Signaled(..))
            && self.threads.get(&thread_id).is_some_and(|it| it.process.id == self.id)
        {
            self.end.get_or_insert_with(|| why.clone());
        }
        self.remove(thread_id, &why);
    }

    /// Removes an ended thread. The program ends with its first process.
    fn remove(&mut self, thread_id: ThreadId, why: &str) {
        let Some(thread) = self.threads.remove(&thread_id) else { return };
        self.end_vfork(thread.tid);
        let process = &thread.process;
        let others = self.threads.values().any(|other| other.process.id == process.id);
        if others && thread.tid != process.id {
            return;
        }
        if process.id == self.id {
            self.end.get_or_insert_with(|| why.to_owned());
        } else if !others {
            self.ended_children.push((process.parent, process.id));
        }
    }

    /// Whether a child has ended that this system call waits for. The child is removed, unless the call has `WNOWAIT`.
    pub fn child_has_ended(&mut self, parent: Pid, call: &Syscall) -> bool {
        let (wanted, options) = if call.number == sys::SYS_wait4 {
            (call.args[0] as i32, call.args[2])
        } else {
            (
                if call.args[0] == u64::from(libc::P_PID) { call.args[1] as i32 } else { -1 },
                call.args[3],
            )
        };
        let is_waited_for = |&(child_parent, child): &(Pid, Pid)| {
            child_parent == parent && (wanted <= 0 || wanted == child.as_raw())
        };
        let Some(index) = self.ended_children.iter().position(is_waited_for) else { return false };
        if options & libc::WNOWAIT as u64 == 0 {
            self.ended_children.remove(index);
        }
        true
    }
}

/// Whether a `SIGTRAP` reports a system call. Otherwise the program has executed a trap instruction, and must get the signal.
fn is_syscall_stop(thread: Pid) -> bool {
    ptrace::getsiginfo(thread).is_ok_and(|signal| signal.si_code == libc::SIGTRAP)
}

fn exit_reason(status: WaitStatus) -> String {
    match status {
        WaitStatus::Exited(_, code) => format!("it exited with code {code}"),
        WaitStatus::Signaled(_, signal, _) => format!("{signal} ended it"),
        _ => "it was killed".to_owned(),
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        for thread in self.threads.values() {
            let _ = kill(thread.process.id, Signal::SIGKILL);
        }
        // This also kills children that elara has not seen yet.
        let group = Pid::from_raw(-self.id.as_raw());
        let _ = kill(group, Signal::SIGKILL);
        while waitpid(group, Some(WaitPidFlag::__WALL)).is_ok() {}
    }
}
