//! The differences between processors: registers, machine code, and the numbers of system calls. The rest of the crate is the
//! same for all of them.

#[cfg(target_arch = "aarch64")]
mod arm64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

use nix::libc::user_regs_struct as Registers;
use nix::sys::ptrace;
use nix::unistd::Pid;

#[cfg(target_arch = "aarch64")]
pub(crate) use self::arm64::*;
#[cfg(target_arch = "x86_64")]
pub(crate) use self::x86_64::*;

/// A system call of a stopped thread, as it was when the thread entered it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Syscall {
    /// One of the constants in [`sys`].
    pub number: i64,
    pub args: [u64; 6],
    registers: Registers,
}

impl Syscall {
    /// Reads the call of a thread that is stopped at its entry.
    pub fn read(thread: Pid) -> nix::Result<Self> {
        Ok(Self::from_registers(&ptrace::getregs(thread)?))
    }

    /// The address at which the thread continues after the call.
    pub const fn return_address(&self) -> u64 {
        program_counter(&self.registers)
    }

    /// Replaces the arguments that the kernel will see.
    pub fn set_args(&self, thread: Pid, args: [u64; 6]) -> nix::Result<()> {
        ptrace::setregs(thread, with_args(self.registers, args))
    }
}

/// The reason for a stop after `PTRACE_SYSCALL`.
pub(crate) enum SyscallStop {
    Entry(Box<Syscall>),
    /// The call has this result.
    Exit(i64),
}

/// The kernel's results of an interrupted system call that will be restarted.
pub(crate) const INTERRUPTED: std::ops::RangeInclusive<i64> = -516..=-512;
