//! Enters and leaves the handler of a signal.
//!
//! A frame on the stack saves all registers of the interrupted thread, in a form that depends on
//! the processor's model. So the real kernel builds it: for a real signal that only serves as a
//! carrier, and whose handler is the stub's trap. elara then turns the frame into that of the
//! simulated signal.

use nix::libc::{self, siginfo_t};
use nix::sys::ptrace;
use nix::sys::signal::Signal;

use crate::errno::Result;
use crate::memory::{Pointer, Structure};
use crate::transport::{Tracee, Tracer, arch, stub};

const CARRIER: Signal = Signal::SIGUSR1;

/// The flag of an action that has its own code for the return from the handler.
const SA_RESTORER: u64 = 0x0400_0000;

/// A call of a signal's handler.
#[derive(Debug)]
pub(crate) struct SignalFrame<'a> {
    pub signal: i32,
    pub handler: Pointer,
    /// The flags of the action.
    pub flags: u64,
    pub restorer: Pointer,
    /// The mask to which the handler returns.
    pub mask: u64,
    /// The start of the `siginfo_t`.
    pub information: &'a [u8],
    /// The rest of it, if the processor has raised the signal.
    pub fault: Option<&'a siginfo_t>,
}

impl Tracer {
    /// Makes a thread continue in a handler. If its stack has no room for the frame, the real
    /// process is killed.
    pub fn enter_handler(&mut self, tracee: &mut Tracee, frame: &SignalFrame<'_>) -> Result {
        // Install the carrier's `struct sigaction`: its handler, its flags and its restorer.
        let inherited_flags = frame.flags & (libc::SA_ONSTACK as u64 | SA_RESTORER);
        let flags = inherited_flags | (libc::SA_SIGINFO | libc::SA_NODEFER) as u64;
        let mut action = Structure::zeroed(32);
        action.set(0, tracee.trap().0).set(8, flags).set(16, frame.restorer.0);
        self.stub.write_scratch(&action.0)?;
        let action = tracee.stub + stub::SCRATCH;
        // The last two arguments are a null pointer for the old action, and the size of a mask.
        self.execute(tracee, libc::SYS_rt_sigaction, &[CARRIER as u64, action.0, 0, 8])?;

        // The thread has stopped for the trap's signal, which the carrier replaces.
        ptrace::setregs(tracee.id, tracee.registers)?;
        if let Some(mut fault) = frame.fault.copied() {
            fault.si_signo = CARRIER as i32;
            ptrace::setsiginfo(tracee.id, &fault)?;
        }
        tracee.registers = self.run_to_trap(tracee, None, Some(CARRIER))?;
        // The thread has left any spin loop in which it was parked.
        tracee.cycle = None;

        let (information, context) =
            arch::call_handler(&mut tracee.registers, frame.handler, frame.signal);
        tracee.memory().write(information, frame.information)?;
        tracee.memory().set(context + arch::CONTEXT_MASK, frame.mask)
    }

    /// Executes `rt_sigreturn`. Returns the mask of the frame, and the restored register in which
    /// calls have their result.
    pub fn leave_handler(&mut self, tracee: &mut Tracee) -> Result<(u64, i64)> {
        let context = arch::stack_pointer(&tracee.registers) + arch::CONTEXT_AT_RETURN;
        let memory = tracee.memory();
        let mask = memory.get(context + arch::CONTEXT_MASK)?;
        let next = Pointer(memory.get(context + arch::CONTEXT_PROGRAM_COUNTER)?);

        // The real mask stays empty. The thread returns to the trap, and not into the program,
        // because the next signal may be due before its next instruction.
        memory.set(context + arch::CONTEXT_MASK, 0_u64)?;
        memory.set(context + arch::CONTEXT_PROGRAM_COUNTER, tracee.trap().0)?;

        // This call's "result" is an old register, so it may look like an error.
        let _ = self.execute(tracee, libc::SYS_rt_sigreturn, &[]);
        tracee.registers = arch::with_program_counter(ptrace::getregs(tracee.id)?, next);
        Ok((mask, arch::result(&tracee.registers)))
    }
}
