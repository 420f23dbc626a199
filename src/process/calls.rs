//! The system calls at which a program stops, and their emulation.

use std::ops::RangeInclusive;
use std::os::fd::AsFd;
use std::rc::Rc;
use std::time::Duration;

use nix::libc::{self, user_regs_struct as Registers};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::ptrace;
use nix::sys::stat::{fstat, makedev};
use nix::sys::wait::{WaitPidFlag, waitpid};

use crate::clock::{self, TIMES};
use crate::file_calls::is_file_call;
use crate::guest::{Guest, Thread, Wait};
use crate::node::context::Machine;
use crate::process::Process;
use crate::socket_calls::SOCKETS;
use crate::sync_calls::SYNCS;

/// The state of a thread after a system call.
pub(crate) enum Next {
    /// It continues.
    Continue,
    /// It is blocked.
    Wait,
}

/// The number of non-blocking polls without a result after which a thread is put to sleep, so that time advances.
pub(crate) const POLLS_MAX: u32 = 30;

const POLL_SLEEP: u64 = Duration::from_millis(10).as_nanos() as u64;

/// The system calls that read from a descriptor, and may block.
pub(crate) const READS: [i64; 4] =
    [libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg];

/// The system calls that write to a descriptor.
const WRITES: [i64; 4] = [libc::SYS_write, libc::SYS_writev, libc::SYS_sendto, libc::SYS_sendmsg];

/// The interval at which a thread retries a system call that blocks in the kernel.
const RETRY_AFTER: u64 = Duration::from_millis(100).as_nanos() as u64;

/// The system calls that elara emulates after the thread has waited for their descriptor. The kernel executes all others.
pub(crate) const EMULATED_AFTER_WAIT: [i64; 4] =
    [libc::SYS_recvfrom, libc::SYS_recvmsg, libc::SYS_accept, libc::SYS_accept4];

/// The system calls that fail with `ENOSYS`, with advice. Most programs then use an alternative.
pub(crate) const UNSUPPORTED: [(i64, &str); 6] = [
    (libc::SYS_io_setup, "`io_setup`: use `pwrite` and `fsync`"),
    (libc::SYS_io_uring_setup, "`io_uring_setup`: use `epoll`, `pwrite` and `fsync`"),
    (libc::SYS_openat2, "`openat2`: use `openat`"),
    (libc::SYS_setitimer, "`setitimer`: use a thread that sleeps"),
    (libc::SYS_timer_create, "`timer_create`: use a thread that sleeps"),
    (libc::SYS_timerfd_create, "`timerfd_create`: use the timeout of `epoll_wait`"),
];

/// The kernel's results of an interrupted system call that will be restarted.
pub(crate) const INTERRUPTED: RangeInclusive<i64> = -516..=-512;

/// The bits of a futex operation without its flags.
const FUTEX_COMMAND: u64 = 0x7f;

impl Guest {
    /// Emulates a system call, lets the kernel execute it, or blocks the thread.
    ///
    /// `has_waited`: the thread was blocked in this system call before.
    pub fn system_call(
        &mut self,
        number: u64,
        has_waited: bool,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let thread = &self.threads[&number];
        let registers = ptrace::getregs(thread.id)?;
        let (first, second, third) = (registers.rdi, registers.rsi, registers.rdx);
        if TIMES.contains(&(registers.orig_rax as i64)) {
            return self.time_system_call(number, &registers);
        }
        self.clock.on_call();
        if let Some((_, advice)) = UNSUPPORTED.iter().find(|it| it.0 == registers.orig_rax as i64) {
            return self.refuse(number, &registers, libc::ENOSYS, advice);
        }
        let result = match registers.orig_rax as i64 {
            libc::SYS_getrandom => {
                let bytes = random(machine, second.min(1 << 20) as usize);
                thread.process.write(first, &bytes);
                bytes.len() as i64
            }
            libc::SYS_read if is_random(&thread.process, first) => {
                let bytes = random(machine, third.min(1 << 20) as usize);
                thread.process.write(second, &bytes);
                bytes.len() as i64
            }
            libc::SYS_getpid if thread.process.id == self.id => self.shown_id,
            libc::SYS_kill | libc::SYS_tgkill => {
                let mut processes = self.threads.values().map(|thread| thread.process.id.as_raw());
                let target =
                    if first as i64 == self.shown_id { self.id.as_raw() } else { first as i32 };
                if target == 0 || processes.any(|process| process == target) {
                    let rdi = i64::from(target) as u64;
                    ptrace::setregs(thread.id, Registers { rdi, ..registers })?;
                    return Ok(Next::Continue);
                }
                // A program must not signal other processes of this machine.
                -i64::from(libc::ESRCH)
            }
            // Reports a single processor.
            libc::SYS_sched_getaffinity => {
                thread.process.write(third, &1_u64.to_le_bytes());
                8
            }
            libc::SYS_sysinfo => -i64::from(libc::ENOSYS),
            call if SYNCS.contains(&call) => {
                return self.sync_call(number, &registers, has_waited, machine);
            }
            call if is_file_call(call) => return self.file_call(number, &registers, machine),
            libc::SYS_exit_group if thread.process.id == self.id => {
                self.end = Some(format!("it exited with code {}", first as i32));
                return Ok(Next::Wait);
            }
            libc::SYS_futex => return self.futex(number, registers),
            libc::SYS_sendto | libc::SYS_sendmsg => {
                let answered = self.datagram_call(number, &registers)?;
                return Ok(answered.unwrap_or(Next::Continue));
            }
            call if SOCKETS.contains(&call) => return self.socket_call(number, registers, machine),
            call @ (libc::SYS_wait4 | libc::SYS_waitid) => {
                let options = if call == libc::SYS_wait4 { third } else { registers.r10 };
                let parent = thread.process.id;
                if !self.child_has_ended(parent, &registers) && options & libc::WNOHANG as u64 == 0
                {
                    return Ok(self.wait(number, registers, Wait::Child, u64::MAX));
                }
                return Ok(Next::Continue);
            }
            libc::SYS_getpid | libc::SYS_exit_group => return Ok(Next::Continue),
            call => {
                let next = self.descriptor_call(number, registers);
                let receives = [libc::SYS_recvfrom, libc::SYS_recvmsg].contains(&call);
                if receives && matches!(next, Next::Continue) && self.sockets.datagrams.is_used() {
                    let answered = self.datagram_call(number, &registers)?;
                    return Ok(answered.unwrap_or(next));
                }
                return Ok(next);
            }
        };
        self.finish(number, &registers, result)
    }

    /// Returns `result` from a system call, without executing it.
    pub fn finish(&self, number: u64, registers: &Registers, result: i64) -> nix::Result<Next> {
        let answered = Registers { orig_rax: u64::MAX, rax: result as u64, ..*registers };
        ptrace::setregs(self.threads[&number].id, answered)?;
        Ok(Next::Continue)
    }

    /// Fails an unsupported call with this error. `advice` names the call and an alternative.
    pub fn refuse(
        &mut self,
        number: u64,
        call: &Registers,
        error: i32,
        advice: &'static str,
    ) -> nix::Result<Next> {
        self.refused = Some(advice);
        self.finish(number, call, -i64::from(error))
    }

    /// Lets the kernel execute the current system call of a thread, and returns its result. The call must not block.
    pub fn execute(&mut self, number: u64) -> nix::Result<i64> {
        let thread = self.threads.get_mut(&number).expect("it runs");
        thread.noted = None;
        ptrace::syscall(thread.id, None)?;
        waitpid(thread.id, Some(WaitPidFlag::__WALL))?;
        Ok(ptrace::getregs(thread.id)?.rax as i64)
    }

    /// Like [`execute`](Self::execute), with other arguments. The program does not see them.
    pub fn execute_as(
        &mut self,
        number: u64,
        registers: &Registers,
        changed: Registers,
    ) -> nix::Result<i64> {
        ptrace::setregs(self.threads[&number].id, changed)?;
        let result = self.execute(number)?;
        self.finish(number, registers, result)?;
        Ok(result)
    }

    pub fn wait(&mut self, number: u64, call: Registers, wait: Wait, until: u64) -> Next {
        let thread = self.threads.get_mut(&number).expect("it runs");
        (thread.call, thread.wait, thread.until) = (Some(call), wait, until);
        Next::Wait
    }

    /// A thread was interrupted. If it slept in a system call, blocks it until it may retry the call.
    pub fn block_if_sleeping(&mut self, number: u64) -> bool {
        let Ok(registers) = ptrace::getregs(self.threads[&number].id) else { return false };
        if !INTERRUPTED.contains(&(registers.rax as i64)) {
            return false;
        }
        let until = match registers.orig_rax as i64 {
            call if WRITES.contains(&call) => u64::MAX,
            // Only a signal ends these calls.
            libc::SYS_pause | libc::SYS_rt_sigsuspend | libc::SYS_rt_sigtimedwait => u64::MAX,
            _ => self.clock.now() + RETRY_AFTER,
        };
        self.wait(number, registers, Wait::Kernel, until);
        true
    }

    fn futex(&mut self, number: u64, registers: Registers) -> nix::Result<Next> {
        let Registers { rdi: at, rsi: operation, rdx: value, r10: timeout, .. } = registers;
        let thread = &self.threads[&number];
        let command = (operation & FUTEX_COMMAND) as i32;
        let result = match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                if thread.process.word(at) == value as u32 {
                    let span = thread.process.nanos(timeout);
                    let until = match command {
                        _ if timeout == 0 => u64::MAX,
                        libc::FUTEX_WAIT => self.clock.now().saturating_add(span),
                        _ if operation & libc::FUTEX_CLOCK_REALTIME as u64 != 0 => {
                            self.clock.now() + span.saturating_sub(self.clock.wall() as u64)
                        }
                        _ => span.saturating_sub(self.clock.boot),
                    };
                    return Ok(self.wait(number, registers, Wait::Futex(at, value as u32), until));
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
                let woken: Vec<u64> = waiting.map(|(&number, _)| number).take(wake_max).collect();
                for &number in &woken {
                    self.release(number, Some(0));
                }
                woken.len() as i64
            }
            _ => return Ok(Next::Continue),
        };
        self.finish(number, &registers, result)
    }

    fn descriptor_call(&mut self, number: u64, registers: Registers) -> Next {
        let thread = self.threads.get_mut(&number).expect("it runs");
        if is_ready(&thread.process, &registers) {
            thread.polls = 0;
            return Next::Continue;
        }
        let process = Rc::clone(&thread.process);
        // A negative number means no timeout.
        let millis =
            |count: u64| u64::try_from(count as u32 as i32).ok().map(|count| count * 1_000_000);
        let span = |at: u64| (at != 0).then(|| process.nanos(at));
        let timeout = match registers.orig_rax as i64 {
            libc::SYS_poll => millis(registers.rdx),
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => millis(registers.r10),
            libc::SYS_epoll_pwait2 => span(registers.r10),
            libc::SYS_ppoll => span(registers.rdx),
            libc::SYS_pselect6 => span(registers.r8),
            libc::SYS_select => (registers.r8 != 0).then(|| process.timeval(registers.r8)),
            _ if process.is_non_blocking(registers.rdi) => Some(0),
            _ => self.sockets.find(&process, registers.rdi).and_then(|(_, socket)| socket.timeout),
        };
        thread.polls = if timeout == Some(0) { thread.polls + 1 } else { 0 };
        // A program may poll without blocking. If it polls in a loop, time must advance.
        if timeout == Some(0) && !thread.polls.is_multiple_of(POLLS_MAX) {
            return Next::Continue;
        }
        let timeout = timeout.map(|timeout| if timeout == 0 { POLL_SLEEP } else { timeout });
        let until = timeout.map_or(u64::MAX, |timeout| self.clock.now().saturating_add(timeout));
        self.wait(number, registers, Wait::Descriptor, until)
    }

    /// Prepares a newly loaded program: replaces the vDSO, from which it reads the clock, and sets the random bytes that the
    /// kernel passes to each program.
    pub fn on_exec(&self, number: u64, machine: &mut Machine<'_>) {
        let thread = &self.threads[&number];
        let process = &thread.process;
        let Ok(registers) = ptrace::getregs(thread.id) else { return };
        // The stack contains the argument count, the arguments, a zero, the environment, a zero, and the auxiliary vector.
        let mut at = registers.rsp + 8 * (process.long(registers.rsp) + 2);
        while process.long(at) != 0 {
            at += 8;
        }
        at += 8;
        while process.long(at) != libc::AT_NULL {
            match process.long(at) {
                libc::AT_SYSINFO_EHDR => {
                    process.clock.set(0);
                    match clock::install(thread.id, process, process.long(at + 8)) {
                        Ok(library) => process.write(at + 8, &library.to_le_bytes()),
                        // Without this entry, the program uses no vDSO.
                        Err(_) => process.write(at, &libc::AT_IGNORE.to_le_bytes()),
                    }
                }
                libc::AT_RANDOM => process.write(process.long(at + 8), &random(machine, 16)),
                _ => {}
            }
            at += 16;
        }
    }

    /// Emulates `rdtsc` and `rdtscp` with the program's clock. Returns `false` if the thread was stopped by another instruction.
    pub fn emulate_rdtsc(&mut self, number: u64) -> bool {
        let thread = &self.threads[&number];
        let Ok(registers) = ptrace::getregs(thread.id) else { return false };
        let length = match thread.process.bytes::<3>(registers.rip) {
            [0x0f, 0x31, _] => 2,
            [0x0f, 0x01, 0xf9] => 3,
            _ => return false,
        };
        self.clock.advance();
        let now = self.clock.now();
        let (rax, rdx) = (now & u64::from(u32::MAX), now >> 32);
        let rip = registers.rip + length;
        ptrace::setregs(self.threads[&number].id, Registers { rax, rdx, rip, ..registers }).is_ok()
    }
}

/// The greatest number of descriptors of a process, unless an administrator has raised it (`fs.nr_open`).
const DESCRIPTORS_MAX: u64 = 1 << 20;

/// Whether a system call that reads or polls would return at once.
pub(crate) fn is_ready(process: &Process, registers: &Registers) -> bool {
    let Registers { rdi, rsi, rdx, .. } = *registers;
    let call = registers.orig_rax as i64;
    if [libc::SYS_poll, libc::SYS_ppoll].contains(&call) && rsi > DESCRIPTORS_MAX {
        return true; // the kernel refuses the call
    }
    let polled: Vec<(i32, PollFlags)> = match call {
        libc::SYS_poll | libc::SYS_ppoll => (0..rsi)
            .map(|index| process.long(rdi + 8 * index))
            .map(|entry| (entry as i32, PollFlags::from_bits_truncate((entry >> 32) as i16)))
            .collect(),
        libc::SYS_select | libc::SYS_pselect6 => {
            let set = |at: u64, flag| {
                let has = move |number: &u64| {
                    at != 0 && process.long(at + number / 64 * 8) >> (number % 64) & 1 == 1
                };
                (0..rdi.min(DESCRIPTORS_MAX)).filter(has).map(move |number| (number as i32, flag))
            };
            set(rsi, PollFlags::POLLIN).chain(set(rdx, PollFlags::POLLOUT)).collect()
        }
        _ => vec![(rdi as i32, PollFlags::POLLIN)],
    };
    let copies: Vec<_> = polled
        .into_iter()
        .filter_map(|(number, flags)| Some((process.descriptor(number)?, flags)))
        .collect();
    if copies.is_empty() {
        // Reading an invalid descriptor fails at once.
        return READS.contains(&call);
    }
    let mut entries: Vec<PollFd<'_>> =
        copies.iter().map(|(copy, flags)| PollFd::new(copy.as_fd(), *flags)).collect();
    poll(&mut entries, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}

/// Whether a system call that writes would not block.
pub(crate) fn is_writable(process: &Process, registers: &Registers) -> bool {
    let copy = process
        .descriptor(registers.rdi as i32)
        .filter(|_| WRITES.contains(&(registers.orig_rax as i64)));
    copy.is_some_and(|copy| {
        let mut entry = [PollFd::new(copy.as_fd(), PollFlags::POLLOUT)];
        poll(&mut entry, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
    })
}

/// Reports to a thread whose poll has timed out that no descriptor is ready.
pub(crate) fn report_nothing_ready(process: &Process, registers: &Registers) {
    let Registers { rdi, rsi, rdx, r10, .. } = *registers;
    match registers.orig_rax as i64 {
        libc::SYS_poll | libc::SYS_ppoll => {
            (0..rsi).for_each(|index| process.write(rdi + 8 * index + 6, &[0; 2]));
        }
        libc::SYS_select | libc::SYS_pselect6 => {
            let empty = vec![0; rdi.min(DESCRIPTORS_MAX).div_ceil(64) as usize * 8];
            for set in [rsi, rdx, r10] {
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

fn random(machine: &mut Machine<'_>, count: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(count + 8);
    while bytes.len() < count {
        bytes.extend(machine.random().word().to_le_bytes());
    }
    bytes.truncate(count);
    bytes
}
