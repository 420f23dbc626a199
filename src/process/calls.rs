//! The system calls at which a program stops, and their emulation.

use std::os::fd::AsFd;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Machine;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::ptrace;
use nix::sys::stat::{fstat, makedev};
use nix::sys::wait::{WaitPidFlag, waitpid};

use crate::arch::{self, Syscall, sys};
use crate::clock::{self, TIME_CALLS};
use crate::file_calls::is_file_call;
use crate::guest::{Guest, Thread, ThreadId, Wait};
use crate::memory::Memory;
use crate::process::Process;
use crate::sandbox::{POLL_SLEEP, POLLS_MAX, random_bytes};
use crate::socket_calls::SOCKET_CALLS;
use crate::sync_calls::SYNC_CALLS;
use crate::timer_calls::TIMER_CALLS;

/// The state of a thread after a system call.
pub(crate) enum Next {
    /// It continues.
    Continue,
    /// It is blocked.
    Wait,
}

/// The system calls that read from a descriptor, and may block.
pub(crate) const READ_CALLS: [i64; 4] =
    [sys::SYS_read, sys::SYS_readv, sys::SYS_recvfrom, sys::SYS_recvmsg];

/// The system calls that write to a descriptor.
const WRITE_CALLS: [i64; 4] = [sys::SYS_write, sys::SYS_writev, sys::SYS_sendto, sys::SYS_sendmsg];

/// The interval at which a thread retries a system call that blocks in the kernel.
const RETRY_AFTER: u64 = Duration::from_millis(100).as_nanos() as u64;

/// The system calls that elara emulates after the thread has waited for their descriptor. The kernel executes all others.
pub(crate) const EMULATED_AFTER_WAIT: [i64; 4] =
    [sys::SYS_recvfrom, sys::SYS_recvmsg, sys::SYS_accept, sys::SYS_accept4];

/// The system calls that fail with `ENOSYS`, with advice. Most programs then use an alternative.
pub(crate) const UNSUPPORTED: [(i64, &str); 5] = [
    (sys::SYS_io_setup, "`io_setup`: use `pwrite` and `fsync`"),
    (sys::SYS_io_uring_setup, "`io_uring_setup`: use `epoll`, `pwrite` and `fsync`"),
    (sys::SYS_openat2, "`openat2`: use `openat`"),
    (sys::SYS_setitimer, "`setitimer`: use a thread that sleeps"),
    (sys::SYS_timer_create, "`timer_create`: use a thread that sleeps"),
];

impl Guest {
    /// Emulates a system call, lets the kernel execute it, or blocks the thread.
    ///
    /// `has_waited`: the thread was blocked in this system call before.
    pub fn system_call(
        &mut self,
        thread_id: ThreadId,
        has_waited: bool,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let thread = &self.threads[&thread_id];
        let call = &Syscall::read(thread.tid)?;
        let [first, second, third, fourth, ..] = call.args;
        if TIME_CALLS.contains(&(call.number)) {
            return self.time_system_call(thread_id, call);
        }
        self.clock.on_call();
        if let Some((_, advice)) = UNSUPPORTED.iter().find(|it| it.0 == call.number) {
            return self.refuse(thread_id, call, libc::ENOSYS, advice);
        }
        let result = match call.number {
            sys::SYS_getrandom => {
                let bytes = random_bytes(machine, second as usize);
                thread.process.write(first, &bytes);
                bytes.len() as i64
            }
            sys::SYS_read if is_random(&thread.process, first) => {
                let bytes = random_bytes(machine, third as usize);
                thread.process.write(second, &bytes);
                bytes.len() as i64
            }
            sys::SYS_getpid if thread.process.id == self.id => self.virtual_pid,
            sys::SYS_kill | sys::SYS_tgkill => {
                let mut processes = self.threads.values().map(|thread| thread.process.id.as_raw());
                let target =
                    if first as i64 == self.virtual_pid { self.id.as_raw() } else { first as i32 };
                if target == 0 || processes.any(|process| process == target) {
                    let mut args = call.args;
                    args[0] = i64::from(target) as u64;
                    call.set_args(thread.tid, args)?;
                    return Ok(Next::Continue);
                }
                // A program must not signal other processes of this machine.
                -i64::from(libc::ESRCH)
            }
            // Reports a single processor.
            sys::SYS_sched_getaffinity => {
                thread.process.write(third, &1_u64.to_le_bytes());
                8
            }
            sys::SYS_sysinfo => -i64::from(libc::ENOSYS),
            kind if SYNC_CALLS.contains(&kind) => {
                return self.sync_call(thread_id, call, has_waited, machine);
            }
            kind if TIMER_CALLS.contains(&kind) => return self.timer_call(thread_id, call),
            kind if is_file_call(kind) => return self.file_call(thread_id, call, machine),
            sys::SYS_exit_group if thread.process.id == self.id => {
                self.end = Some(format!("it exited with code {}", first as i32));
                return Ok(Next::Wait);
            }
            sys::SYS_futex => return self.futex(thread_id, call),
            sys::SYS_sendto | sys::SYS_sendmsg => {
                let answered = self.datagram_call(thread_id, call)?;
                return Ok(answered.unwrap_or(Next::Continue));
            }
            kind if SOCKET_CALLS.contains(&kind) => {
                return self.socket_call(thread_id, call, machine);
            }
            sys::SYS_wait4 | sys::SYS_waitid => {
                let options = if call.number == sys::SYS_wait4 { third } else { fourth };
                let parent = thread.process.id;
                if !self.child_has_ended(parent, call) && options & libc::WNOHANG as u64 == 0 {
                    return Ok(self.wait(thread_id, call, Wait::Child, u64::MAX));
                }
                return Ok(Next::Continue);
            }
            sys::SYS_getpid | sys::SYS_exit_group => return Ok(Next::Continue),
            kind => {
                let next = self.descriptor_call(thread_id, call);
                let receives = [sys::SYS_recvfrom, sys::SYS_recvmsg].contains(&kind);
                if receives && matches!(next, Next::Continue) && self.sockets.datagrams.is_used() {
                    let answered = self.datagram_call(thread_id, call)?;
                    return Ok(answered.unwrap_or(next));
                }
                return Ok(next);
            }
        };
        self.finish(thread_id, call, result)
    }

    /// Returns `result` from a system call, without executing it.
    pub fn finish(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        result: i64,
    ) -> nix::Result<Next> {
        let thread = self.threads.get_mut(&thread_id).expect("it runs");
        thread.recorded_call = None;
        call.set_result(thread.tid, result)?;
        Ok(Next::Continue)
    }

    /// Fails an unsupported call with this error. `advice` names the call and an alternative.
    pub fn refuse(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        error: i32,
        advice: &'static str,
    ) -> nix::Result<Next> {
        self.refused_call = Some(advice);
        self.finish(thread_id, call, -i64::from(error))
    }

    /// Lets the kernel execute the current system call of a thread, and returns its result. The call must not block.
    pub fn execute(&mut self, thread_id: ThreadId) -> nix::Result<i64> {
        let thread = self.threads.get_mut(&thread_id).expect("it runs");
        thread.recorded_call = None;
        ptrace::syscall(thread.tid, None)?;
        waitpid(thread.tid, Some(WaitPidFlag::__WALL))?;
        Ok(arch::result(&ptrace::getregs(thread.tid)?))
    }

    /// Like [`execute`](Self::execute), with other arguments. The program does not see them.
    pub fn execute_as(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        args: [u64; 6],
    ) -> nix::Result<i64> {
        call.set_args(self.threads[&thread_id].tid, args)?;
        let result = self.execute(thread_id)?;
        self.finish(thread_id, call, result)?;
        Ok(result)
    }

    pub fn wait(&mut self, thread_id: ThreadId, call: &Syscall, wait: Wait, until: u64) -> Next {
        let thread = self.threads.get_mut(&thread_id).expect("it runs");
        (thread.call, thread.wait, thread.until) = (Some(*call), wait, until);
        Next::Wait
    }

    /// A thread was interrupted. If it slept in a system call, blocks it until it may retry the call.
    pub fn block_if_sleeping(&mut self, thread_id: ThreadId) -> bool {
        let thread = &self.threads[&thread_id];
        let Some(call) = &Syscall::interrupted(thread.tid, &thread.process) else { return false };
        let until = match call.number {
            kind if WRITE_CALLS.contains(&kind) => u64::MAX,
            // Only a signal ends these calls.
            sys::SYS_pause | sys::SYS_rt_sigsuspend | sys::SYS_rt_sigtimedwait => u64::MAX,
            _ => self.clock.now() + RETRY_AFTER,
        };
        self.wait(thread_id, call, Wait::Kernel, until);
        true
    }

    fn futex(&mut self, thread_id: ThreadId, call: &Syscall) -> nix::Result<Next> {
        let [at, operation, value, timeout, ..] = call.args;
        let thread = &self.threads[&thread_id];
        let command = operation as i32 & libc::FUTEX_CMD_MASK;
        let result = match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                if thread.process.word(at) == value as u32 {
                    let timeout = (timeout != 0).then(|| thread.process.nanos(timeout));
                    let until = self.clock.futex_deadline(operation, timeout);
                    return Ok(self.wait(thread_id, call, Wait::Futex(at, value as u32), until));
                }
                -i64::from(libc::EAGAIN)
            }
            libc::FUTEX_WAKE
            | libc::FUTEX_WAKE_BITSET
            | libc::FUTEX_REQUEUE
            | libc::FUTEX_CMP_REQUEUE => {
                // Threads that would be moved to another futex are woken instead. They must check the futex again anyway.
                let all = [libc::FUTEX_REQUEUE, libc::FUTEX_CMP_REQUEUE].contains(&command);
                let wake_max = if all { usize::MAX } else { value as u32 as usize };
                let waits_here = |thread: &Thread| matches!(thread.wait, Wait::Futex(address, _) if address == at);
                let waiting = self.threads.iter().filter(|(_, thread)| waits_here(thread));
                let woken: Vec<u64> =
                    waiting.map(|(&thread_id, _)| thread_id).take(wake_max).collect();
                for &thread_id in &woken {
                    self.release(thread_id, Some(0));
                }
                woken.len() as i64
            }
            _ => return Ok(Next::Continue),
        };
        self.finish(thread_id, call, result)
    }

    fn descriptor_call(&mut self, thread_id: ThreadId, call: &Syscall) -> Next {
        let thread = self.threads.get_mut(&thread_id).expect("it runs");
        if is_ready(&thread.process, call) {
            thread.polls = 0;
            return Next::Continue;
        }
        let process = Rc::clone(&thread.process);
        // A negative number means no timeout.
        let millis =
            |count: u64| u64::try_from(count as u32 as i32).ok().map(|count| count * 1_000_000);
        let span = |at: u64| (at != 0).then(|| process.nanos(at));
        let timeout = match call.number {
            sys::SYS_poll => millis(call.args[2]),
            sys::SYS_epoll_wait | sys::SYS_epoll_pwait => millis(call.args[3]),
            sys::SYS_epoll_pwait2 => span(call.args[3]),
            sys::SYS_ppoll => span(call.args[2]),
            sys::SYS_pselect6 => span(call.args[4]),
            sys::SYS_select => (call.args[4] != 0).then(|| process.timeval(call.args[4])),
            _ if process.is_non_blocking(call.args[0]) => Some(0),
            _ => self.sockets.find(&process, call.args[0]).and_then(|(_, socket)| socket.timeout),
        };
        thread.polls = if timeout == Some(0) { thread.polls + 1 } else { 0 };
        // A program may poll without blocking. If it polls in a loop, time must advance.
        if timeout == Some(0) && !thread.polls.is_multiple_of(POLLS_MAX) {
            return Next::Continue;
        }
        let timeout = timeout.map(|timeout| if timeout == 0 { POLL_SLEEP } else { timeout });
        let until = timeout.map_or(u64::MAX, |timeout| self.clock.now().saturating_add(timeout));
        self.wait(thread_id, call, Wait::Descriptor, until)
    }

    /// Prepares a newly loaded program: replaces the vDSO, from which it reads the clock, and sets the random bytes that the
    /// kernel passes to each program.
    pub fn on_exec(&self, thread_id: ThreadId, machine: &mut Machine<'_>) {
        let thread = &self.threads[&thread_id];
        let process = &thread.process;
        let Ok(registers) = ptrace::getregs(thread.tid) else { return };
        // The stack contains the argument count, the arguments, a zero, the environment, a zero, and the auxiliary vector.
        let stack = arch::stack_pointer(&registers);
        let mut at = stack + 8 * (process.long(stack) + 2);
        while process.long(at) != 0 {
            at += 8;
        }
        at += 8;
        while process.long(at) != libc::AT_NULL {
            match process.long(at) {
                libc::AT_SYSINFO_EHDR => {
                    process.clock_page.set(0);
                    match clock::install(thread.tid, process, process.long(at + 8)) {
                        Ok(library) => process.write(at + 8, &library.to_le_bytes()),
                        // Without this entry, the program uses no vDSO.
                        Err(_) => process.write(at, &libc::AT_IGNORE.to_le_bytes()),
                    }
                }
                libc::AT_RANDOM => process.write(process.long(at + 8), &random_bytes(machine, 16)),
                _ => {}
            }
            at += 16;
        }
    }

    /// Emulates a read of the processor's time counter, such as `rdtsc`, with the program's clock. Returns `false` if the thread
    /// was stopped by another instruction.
    pub fn emulate_counter(&mut self, thread_id: ThreadId) -> bool {
        let thread = &self.threads[&thread_id];
        let Ok(before) = ptrace::getregs(thread.tid) else { return false };
        let after = arch::emulate_counter(before, &thread.process, || {
            self.clock.advance();
            self.clock.now()
        });
        after.is_some_and(|after| ptrace::setregs(thread.tid, after).is_ok())
    }
}

/// The greatest number of descriptors of a process, unless an administrator has raised it (`fs.nr_open`).
const DESCRIPTORS_MAX: u64 = 1 << 20;

/// Whether a system call that reads or polls would return at once.
pub(crate) fn is_ready(process: &Process, call: &Syscall) -> bool {
    let [first, second, third, ..] = call.args;
    if [sys::SYS_poll, sys::SYS_ppoll].contains(&call.number) && second > DESCRIPTORS_MAX {
        return true; // the kernel refuses the call
    }
    let polled: Vec<(i32, PollFlags)> = match call.number {
        sys::SYS_poll | sys::SYS_ppoll => (0..second)
            .map(|index| process.long(first + 8 * index))
            .map(|entry| (entry as i32, PollFlags::from_bits_truncate((entry >> 32) as i16)))
            .collect(),
        sys::SYS_select | sys::SYS_pselect6 => {
            let set = |at: u64, flag| {
                let has = move |number: &u64| {
                    at != 0 && process.long(at + number / 64 * 8) >> (number % 64) & 1 == 1
                };
                (0..first.min(DESCRIPTORS_MAX)).filter(has).map(move |number| (number as i32, flag))
            };
            set(second, PollFlags::POLLIN).chain(set(third, PollFlags::POLLOUT)).collect()
        }
        _ => vec![(first as i32, PollFlags::POLLIN)],
    };
    let copies: Vec<_> = polled
        .into_iter()
        .filter_map(|(number, flags)| Some((process.descriptor(number)?, flags)))
        .collect();
    if copies.is_empty() {
        // Reading an invalid descriptor fails at once.
        return READ_CALLS.contains(&call.number);
    }
    let mut entries: Vec<PollFd<'_>> =
        copies.iter().map(|(copy, flags)| PollFd::new(copy.as_fd(), *flags)).collect();
    poll(&mut entries, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}

/// Whether a system call that writes would not block.
pub(crate) fn is_writable(process: &Process, call: &Syscall) -> bool {
    let copy =
        process.descriptor(call.args[0] as i32).filter(|_| WRITE_CALLS.contains(&(call.number)));
    copy.is_some_and(|copy| {
        let mut entry = [PollFd::new(copy.as_fd(), PollFlags::POLLOUT)];
        poll(&mut entry, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
    })
}

/// Reports to a thread whose poll has timed out that no descriptor is ready.
pub(crate) fn report_nothing_ready(process: &Process, call: &Syscall) {
    let [first, second, third, fourth, ..] = call.args;
    match call.number {
        sys::SYS_poll | sys::SYS_ppoll => {
            (0..second).for_each(|index| process.write(first + 8 * index + 6, &[0; 2]));
        }
        sys::SYS_select | sys::SYS_pselect6 => {
            let empty = vec![0; first.min(DESCRIPTORS_MAX).div_ceil(64) as usize * 8];
            for set in [second, third, fourth] {
                process.write(set, &empty);
            }
        }
        _ => {}
    }
}

/// Whether a descriptor is that of `/dev/random` or `/dev/urandom`.
fn is_random(process: &Process, descriptor: u64) -> bool {
    let file = process.descriptor(descriptor as i32).and_then(|copy| fstat(copy).ok());
    file.is_some_and(|file| [makedev(1, 8), makedev(1, 9)].contains(&file.st_rdev))
}
