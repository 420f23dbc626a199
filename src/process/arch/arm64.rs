//! Linux on arm64.
//!
//! A system call has its number in `x8` and its arguments in `x0` to `x5`. Its result replaces `x0`.

use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::arch::{Syscall, SyscallStop};
use crate::memory::Memory;
use crate::process::Process;

/// The numbers of system calls.
#[allow(non_upper_case_globals, reason = "these are the names of the C library")]
pub(crate) mod sys {
    pub use nix::libc::*;

    /// arm64 has only the newer forms of these calls, such as `openat`. They get numbers that no call has.
    macro_rules! absent {
        ($($name:ident = $number:literal)*) => { $(pub const $name: i64 = -1_000 - $number;)* };
    }
    absent! {
        SYS_access = 0 SYS_arch_prctl = 1 SYS_creat = 2 SYS_dup2 = 3 SYS_epoll_wait = 4 SYS_fork = 5 SYS_link = 6 SYS_lstat = 7
        SYS_mkdir = 8 SYS_mknod = 9 SYS_open = 10 SYS_pause = 11 SYS_pipe = 12 SYS_poll = 13 SYS_readlink = 14 SYS_rename = 15
        SYS_rmdir = 16 SYS_select = 17 SYS_stat = 18 SYS_symlink = 19 SYS_time = 20 SYS_unlink = 21 SYS_vfork = 22
    }
}

/// The architecture as a seccomp filter sees it (`AUDIT_ARCH_AARCH64`).
pub(crate) const AUDIT_ARCH: u32 = 0xc000_00b7;

const SVC: u32 = 0xd400_0001;
const BRK: u32 = 0xd420_0000;

/// `svc #0; brk #0`
pub(crate) const SYSCALL_AND_TRAP: i64 = (BRK as i64) << 32 | SVC as i64;

/// The sixth argument with which the filter skips a call. The kernel runs the filter again after each stop.
///
/// No general register can cancel a call on arm64, and the register set that can (`NT_ARM_SYSTEM_CALL`) has no safe interface.
pub(crate) const SKIP_MARK: Option<u32> = Some(SKIP);
const SKIP: u32 = 0x736b_6971;

/// The prefix of the function names in the vDSO.
pub(crate) const VDSO_PREFIX: &[u8] = b"__kernel_";

impl Syscall {
    pub(super) const fn from_registers(&registers: &Registers) -> Self {
        let [x0, x1, x2, x3, x4, x5, _, _, x8, ..] = registers.regs;
        Self { number: x8 as i64, args: [x0, x1, x2, x3, x4, x5], registers }
    }

    /// Makes the call return `result`, with its original arguments in the registers. If the kernel has not executed it yet, it
    /// never will.
    pub fn set_result(&self, thread: Pid, result: i64) -> nix::Result<()> {
        let is_at_entry = ptrace::getsiginfo(thread)?.si_code >> 8 == libc::PTRACE_EVENT_SECCOMP;
        let mut args = self.args;
        if is_at_entry {
            args[5] = SKIP.into();
            self.set_args(thread, args)?;
            ptrace::syscall(thread, None)?;
            waitpid(thread, Some(WaitPidFlag::__WALL))?;
        }
        let mut registers = self.registers;
        registers.regs[0] = result as u64;
        ptrace::setregs(thread, registers)
    }

    /// The call in which a thread slept until a signal stopped it, if it did. The kernel has already rewound the thread, to
    /// restart the call.
    pub fn interrupted(thread: Pid, process: &Process) -> Option<Self> {
        let registers = ptrace::getregs(thread).ok()?;
        (process.word(registers.pc) == SVC).then(|| Self::from_registers(&registers))
    }
}

impl SyscallStop {
    pub fn read(thread: Pid) -> nix::Result<Self> {
        let registers = ptrace::getregs(thread)?;
        // During the stop, the kernel shows the direction in `x7`.
        Ok(match registers.regs[7] {
            0 => Self::Entry(Box::new(Syscall::from_registers(&registers))),
            _ => Self::Exit(result(&registers)),
        })
    }
}

pub(crate) const fn program_counter(registers: &Registers) -> u64 {
    registers.pc
}

pub(crate) const fn stack_pointer(registers: &Registers) -> u64 {
    registers.sp
}

/// The result of the system call that has just returned.
pub(crate) const fn result(registers: &Registers) -> i64 {
    registers.regs[0] as i64
}

pub(super) fn with_args(mut registers: Registers, args: [u64; 6]) -> Registers {
    registers.regs[..6].copy_from_slice(&args);
    registers
}

/// The registers with which the next `svc` instruction makes this call.
pub(crate) fn with_call(mut registers: Registers, number: i64, args: [u64; 6]) -> Registers {
    registers.regs[8] = number as u64;
    with_args(registers, args)
}

/// The registers after a read of the virtual counter or its frequency; `None` if the thread is at another instruction.
/// `read_counter` returns nanoseconds. These reads trap since Linux 6.12.
pub(crate) fn emulate_counter(
    mut registers: Registers,
    process: &Process,
    read_counter: impl FnOnce() -> u64,
) -> Option<Registers> {
    /// The bits of `mrs` that name the destination.
    const DESTINATION: u32 = 0x1f;
    const MRS_CNTFRQ: u32 = 0xd53b_e000;
    const MRS_CNTVCT: u32 = 0xd53b_e040;
    const MRS_CNTVCTSS: u32 = 0xd53b_e0c0;
    let instruction = process.word(registers.pc);
    let value = match instruction & !DESTINATION {
        MRS_CNTFRQ => 1_000_000_000,
        MRS_CNTVCT | MRS_CNTVCTSS => read_counter(),
        _ => return None,
    };
    // Register 31 discards the value.
    if let Some(destination) = registers.regs.get_mut((instruction & DESTINATION) as usize) {
        *destination = value;
    }
    registers.pc += 4;
    Some(registers)
}

/// The machine code of `clock_gettime` for the [clock page](crate::clock) at `page`.
pub(crate) fn clock_gettime_code(page: u64) -> Vec<u8> {
    const CODE: [u32; 28] = [
        0x5800_0389, // ldr x9, page
        0xf940_012a, // ldr x10, [x9]              count the clock read
        0x9100_054a, // add x10, x10, #1
        0xf900_012a, // str x10, [x9]
        0xf10f_a15f, // cmp x10, #1000
        0x5400_0288, // b.hi slow
        0x7100_1c1f, // cmp w0, #7
        0x5400_0248, // b.hi slow
        0x5280_1e6a, // mov w10, #0xf3             the clocks 0, 1, and 4 to 7
        0x1ac0_254a, // lsr w10, w10, w0
        0x3600_01ea, // tbz w10, #0, slow
        0xa940_ad2a, // ldp x10, x11, [x9, #8]     advance both clocks
        0x9100_c94a, // add x10, x10, #50
        0x9100_c96b, // add x11, x11, #50
        0xa900_ad2a, // stp x10, x11, [x9, #8]
        0x7100_001f, // cmp w0, #0                 0 and 5 are wall clocks
        0x7a45_1804, // ccmp w0, #5, #4, ne
        0x9a8a_016a, // csel x10, x11, x10, eq
        0xd299_400b, // mov x11, #0xca00           1,000,000,000
        0xf2a7_734b, // movk x11, #0x3b9a, lsl #16
        0x9acb_094c, // udiv x12, x10, x11         seconds
        0x9b0b_a98d, // msub x13, x12, x11, x10    nanoseconds
        0xa900_342c, // stp x12, x13, [x1]
        0x5280_0000, // mov w0, #0
        0xd65f_03c0, // ret
        0xd280_0e28, // slow: mov x8, #113         clock_gettime
        0xd400_0001, // svc #0
        0xd65f_03c0, // ret
    ];
    CODE.into_iter().flat_map(u32::to_le_bytes).chain(page.to_le_bytes()).collect()
}
