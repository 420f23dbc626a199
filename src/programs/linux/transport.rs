//! Controls a program's real threads with `ptrace`: resumes one until it stops, and has it make a
//! system call.
//!
//! A seccomp filter stops a thread at each call that is not [native](crate::table). The real kernel
//! then skips the call. Only elara decides which real calls a thread makes: `mmap` of a file,
//! `clone`, `execveat`, `exit` and those for a signal's frame. It makes them in the [stub](stub), a
//! few pages that every process has. Its *gadget* is a system call instruction, followed by a trap
//! that returns control to elara.
//!
//! A real process has three descriptors: a socket over which elara lends it files, the last such
//! file, and the stub's memory. Its real parent is elara, it blocks no real signal, and all
//! processes of a node are in one real process group.

mod arch;
mod debugging;
mod decoder;
mod elf;
mod filter;
mod patching;
mod pinning;
mod real_calls;
mod signal_frame;
mod spinning;
mod start;
mod stub;
mod unwinding;
mod watchdog;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixDatagram;
use std::rc::Rc;
use std::time::Duration;

use nix::libc::{self, siginfo_t, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid as RealPid;

pub(crate) use self::arch::{ELF_MACHINE, MACHINE_NAME};
pub use self::patching::uncontrolled_sources;
pub(crate) use self::signal_frame::SignalFrame;
pub use self::spinning::with_computation_limit;
pub use self::start::check_machine;
pub(crate) use self::start::{STACK_BYTES, set_limit};
use self::stub::Stub;
pub(crate) use self::stub::{ARGUMENTS_MAX, ClockPage};
pub use self::unwinding::has_symbol_table;
use self::watchdog::Watch;
use crate::errno::{ESRCH, Errno, Result};
use crate::host_error;
use crate::memory::{Memory, Pointer};
use crate::usage::{self, TimeAccount, processor_time};

/// The real descriptors of every process: the socket, the stub's memory, and the file that was last
/// lent.
const CONTROL_FD: u64 = 0;
const STUB_FD: u64 = 1;
const LENT_FD: u64 = 2;

/// The signals with which the processor reports an instruction that it cannot execute.
const FAULTS: [Signal; 5] =
    [Signal::SIGSEGV, Signal::SIGBUS, Signal::SIGILL, Signal::SIGFPE, Signal::SIGTRAP];

/// A system call as a thread has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub number: i64,
    pub arguments: [u64; 6],
}

/// Why a thread has stopped.
#[derive(Debug)]
pub(crate) enum Halt {
    Call(Request),
    /// It cannot execute an instruction.
    Fault(Box<siginfo_t>),
    /// It is in a loop that changes nothing, which only another thread or a signal can end.
    /// `has_moved` is false if it was already parked in this loop, and has only repeated it.
    Spins {
        has_moved: bool,
    },
    /// It has used this much processor time without a system call, which is the limit.
    Computes(Duration),
    /// It has exceeded another limit. Contains a clause about that.
    Exceeds(String),
    /// Somebody outside the simulation has killed it.
    Gone,
}

/// The arguments of `mmap`, without the descriptor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mapping {
    pub address: Pointer,
    pub length: usize,
    pub protection: i32,
    pub flags: i32,
    pub offset: u64,
}

/// A real thread. It is always stopped, except within a method of [`Tracer`].
#[derive(Debug)]
pub(crate) struct Tracee {
    id: RealPid,
    /// The id of its process. That thread stays until the process ends, so that the memory can be
    /// reached.
    leader: RealPid,
    /// The address of the stub.
    stub: Pointer,
    /// The registers with which it will continue.
    registers: Registers,
    /// Whether it is stopped at the entry of a system call.
    is_in_call: bool,
    /// If it is parked in a loop: the register states of the next iteration.
    cycle: Option<Vec<arch::State>>,
}

impl Tracee {
    pub const fn memory(&self) -> Memory {
        Memory(self.leader)
    }

    /// Makes its system call return this.
    pub const fn set_result(&mut self, result: i64) {
        arch::set_result(&mut self.registers, result);
    }

    /// Makes it repeat its system call.
    pub const fn restart(&mut self, request: &Request) {
        arch::restart(&mut self.registers, request);
    }

    /// Executes the instruction at which it has faulted, if that reads the processor's time
    /// counter. The counter has nanoseconds.
    pub fn emulate_counter(&mut self, counter: u64) -> bool {
        let memory = self.memory();
        arch::emulate_counter(&mut self.registers, memory, counter).is_some()
    }

    /// Executes the instruction at which it has faulted, if elara has [patched](patching) that.
    pub fn emulate_patched(&mut self, random: impl FnOnce() -> u64) -> bool {
        let memory = self.memory();
        arch::emulate_patched(&mut self.registers, memory, random).is_some()
    }
}

/// The real processes of a node. Dropping it kills them.
#[derive(Debug)]
pub(crate) struct Tracer {
    group: RealPid,
    /// The processes that have not been reaped. Any other id may have been reused.
    living: BTreeSet<RealPid>,
    /// Those among them that elara has killed.
    killed: BTreeSet<RealPid>,
    /// The file that each process still has as [`LENT_FD`]. A library is mapped in several parts,
    /// and lent only for the first.
    lent: BTreeMap<RealPid, real_calls::FileKey>,
    /// A new thread whose first stop came before its parent's report.
    new_thread: Option<RealPid>,
    control: UnixDatagram,
    stub: Stub,
    watch: Watch,
    account: TimeAccount,
    /// The processor time of the processes that elara has killed.
    ended_time: Duration,
    /// The processor time that is in some account already.
    charged_time: Duration,
    _pinning: Option<Rc<pinning::Pinning>>,
}

impl Tracer {
    pub const fn clock_page(&mut self) -> &mut ClockPage {
        &mut self.stub.clock
    }

    /// Charges the processor time so far to the present account, and all further time to this one.
    pub fn charge_to(&mut self, account: TimeAccount) {
        let total = self.ended_time + self.living.iter().copied().map(processor_time).sum();
        usage::charge(self.account, total.saturating_sub(self.charged_time));
        self.account = account;
        self.charged_time = total;
    }

    /// Runs a thread until it needs the kernel.
    pub fn resume(&mut self, tracee: &mut Tracee) -> Halt {
        self.watch.begin(tracee.leader);
        let halt = self.try_resume(tracee);
        self.watch.end();
        halt.unwrap_or(Halt::Gone)
    }

    /// Fails if the thread no longer exists.
    fn try_resume(&mut self, tracee: &mut Tracee) -> Result<Halt> {
        self.leave_call(tracee)?;
        ptrace::setregs(tracee.id, tracee.registers)?;
        // A thread that was parked in a spin loop probably still spins, which is cheap to check.
        if let Some(cycle) = tracee.cycle.take()
            && let Some(halt) = self.check_known_loop(tracee, cycle)?
        {
            return Ok(halt);
        }

        let mut computation = None;
        loop {
            ptrace::cont(tracee.id, None)?;
            // A wait for one thread costs less than one for a whole group. Only a leader needs the
            // latter: see `wait`.
            let status = if tracee.id == tracee.leader {
                self.wait(tracee.id)?
            } else {
                self.wait_for(tracee.id)?
            };

            if let Some(halt) = tracee.halt_at(status)? {
                return Ok(halt);
            }
            // The program has not caused this stop, so it is usually the watchdog's interruption.
            if let Some(halt) = self.check_computation(tracee, &mut computation)? {
                return Ok(halt);
            }
        }
    }

    /// Waits for the next stop of a thread, or for its end.
    fn wait(&mut self, id: RealPid) -> Result<WaitStatus> {
        loop {
            // The end of a leader is reported only after those of its other threads, so this must
            // take them too.
            let status = self.wait_for_any()?;
            // After `execve`, a thread has the id of its leader.
            let is_exec = matches!(status, WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_EXEC));
            if status.pid() == Some(id) || is_exec {
                return Ok(status);
            }
        }
    }

    fn wait_for_any(&mut self) -> Result<WaitStatus> {
        // For `waitpid`, a negative id means a process group.
        self.wait_for(RealPid::from_raw(-self.group.as_raw()))
    }

    /// Waits for the next stop or end among `threads`, which is the first argument of `waitpid`.
    /// Keeps track of the processes that end and the threads that begin.
    fn wait_for(&mut self, threads: RealPid) -> Result<WaitStatus> {
        let status = loop {
            match waitpid(threads, Some(WaitPidFlag::__WALL | WaitPidFlag::__WNOTHREAD)) {
                Err(nix::Error::EINTR) => {}
                result => break result?,
            }
        };
        usage::count_stop();

        match status {
            WaitStatus::Exited(id, _) | WaitStatus::Signaled(id, ..) => {
                let is_unexpected = self.living.remove(&id) && !self.killed.remove(&id);
                if is_unexpected && matches!(status, WaitStatus::Signaled(_, Signal::SIGKILL, _)) {
                    host_error::report(host_error::KILLED);
                }
                self.lent.remove(&id);
            }
            WaitStatus::Stopped(id, Signal::SIGSTOP) => self.new_thread = Some(id),
            _ => {}
        }
        Ok(status)
    }

    /// Makes sure that the real kernel will not execute the call at which a thread has stopped.
    fn leave_call(&mut self, tracee: &mut Tracee) -> Result {
        let trap = tracee.trap();
        // On x86-64, a register cancels the call. On arm64, the thread must run on with a `marked`
        // argument, for which the filter skips the call.
        if std::mem::take(&mut tracee.is_in_call)
            && let Some(marked) = arch::skip_call(&mut tracee.registers, trap)
        {
            ptrace::setregs(tracee.id, marked)?;
            self.run_to_trap(tracee, None, None)?;
        }
        Ok(())
    }

    /// Has a thread make a real system call. Its registers stay as they were.
    fn execute(&mut self, tracee: &mut Tracee, number: i64, arguments: &[u64]) -> Result<u64> {
        let gadget = tracee.stub + stub::CODE;
        self.execute_at(tracee, gadget, number, arguments)
    }

    /// Like `execute`, with the gadget at this address.
    fn execute_at(
        &mut self,
        tracee: &mut Tracee,
        gadget: Pointer,
        number: i64,
        arguments: &[u64],
    ) -> Result<u64> {
        let mut request = Request { number, arguments: [0; 6] };
        request.arguments[..arguments.len()].copy_from_slice(arguments);

        // Replacing the call at which the thread has stopped saves a stop at the entry of the new
        // one.
        let replaced_call = if tracee.is_in_call {
            arch::in_place_of_call(tracee.registers, gadget + arch::CALL_LENGTH, &request)
        } else {
            None
        };
        self.leave_call(tracee)?;
        let from_gadget = || arch::with_request(tracee.registers, gadget, &request);
        ptrace::setregs(tracee.id, replaced_call.unwrap_or_else(from_gadget))?;

        let registers = self.run_to_trap(tracee, Some(&request), None)?;
        match arch::result(&registers) {
            // Linux returns an error as its negative number.
            error @ -4_095..0 => Err(Errno::from_number(-error as i32)),
            result => Ok(result as u64),
        }
    }

    /// Runs a thread in the stub until it traps or has loaded a program, and returns its real
    /// registers. It first gets `signal`. A program can overwrite its stub, so the process is
    /// killed if the thread faults, or makes any call but `request`.
    fn run_to_trap(
        &mut self,
        tracee: &mut Tracee,
        request: Option<&Request>,
        mut signal: Option<Signal>,
    ) -> Result<Registers> {
        loop {
            ptrace::cont(tracee.id, signal.take())?;
            match self.wait(tracee.id)? {
                WaitStatus::Stopped(_, Signal::SIGTRAP) => return Ok(ptrace::getregs(tracee.id)?),
                WaitStatus::PtraceEvent(id, _, libc::PTRACE_EVENT_EXEC) => {
                    assert_eq!(id, tracee.leader, "only the running thread loads a program");
                    tracee.id = id;
                    // The new program has neither the stub nor the lent file.
                    tracee.stub = Pointer::NULL;
                    self.lent.remove(&id);
                    return Ok(arch::with_result(ptrace::getregs(id)?, 0));
                }
                WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_SECCOMP)
                    if request != Some(&arch::request(&ptrace::getregs(tracee.id)?)) =>
                {
                    break;
                }
                WaitStatus::Stopped(_, signal) if FAULTS.contains(&signal) => break,
                WaitStatus::PtraceEvent(..) | WaitStatus::Stopped(..) => {}
                _ => return Err(ESRCH),
            }
        }

        self.kill(tracee.memory());
        Err(ESRCH)
    }

    /// Sends `SIGKILL` to a process, and keeps its processor time. It does not wait for the end.
    fn send_kill(&mut self, leader: RealPid) {
        self.ended_time += processor_time(leader);

        // Only SIGKILL takes a thread out of its stop. So if this fails, somebody else has already
        // killed the process.
        if ptrace::getevent(leader).map_err(Errno::from).is_ok() {
            self.killed.insert(leader);
        }

        // It fails only if the process is already dying.
        let _ = kill(leader, Signal::SIGKILL);
    }

    /// Ends the process that has this memory.
    pub fn kill(&mut self, Memory(leader): Memory) {
        if self.living.contains(&leader) {
            self.send_kill(leader);
            while self.living.contains(&leader) && self.wait_for_any().is_ok() {}
        }
    }
}

impl Tracee {
    /// The address of the stub's trap instruction.
    fn trap(&self) -> Pointer {
        self.stub + stub::CODE + arch::CALL_LENGTH
    }

    /// Reads the registers after a stop, and returns its reason. `None` if the program has not
    /// caused the stop.
    fn halt_at(&mut self, status: WaitStatus) -> Result<Option<Halt>> {
        self.registers = ptrace::getregs(self.id)?;
        // A single step may have left the processor's trap flag set.
        if arch::clear_trap_flag(&mut self.registers) {
            ptrace::setregs(self.id, self.registers)?;
        }

        Ok(match status {
            WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_SECCOMP) => {
                self.is_in_call = true;
                Some(Halt::Call(arch::request(&self.registers)))
            }
            WaitStatus::Stopped(_, signal) if FAULTS.contains(&signal) => {
                let fault = ptrace::getsiginfo(self.id)?;
                let is_step =
                    signal == Signal::SIGTRAP && arch::STEP_CODES.contains(&fault.si_code);
                // A real fault has a positive code. A signal that another process has sent does
                // not.
                (fault.si_code > 0 && !is_step).then(|| Halt::Fault(Box::new(fault)))
            }
            _ => None,
        })
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        for process in self.living.clone() {
            self.send_kill(process);
        }
        while !self.living.is_empty() && self.wait_for_any().is_ok() {}
        self.charge_to(self.account);
    }
}
