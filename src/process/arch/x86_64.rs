//! Linux on x86-64.

pub(crate) use nix::libc as sys;
use nix::libc::user_regs_struct as Registers;
use nix::sys::ptrace;
use nix::unistd::Pid;

use crate::arch::{INTERRUPTED, Syscall, SyscallStop};
use crate::memory::Memory;
use crate::process::Process;

/// The architecture as a seccomp filter sees it (`AUDIT_ARCH_X86_64`).
pub(crate) const AUDIT_ARCH: u32 = 0xc000_003e;

/// `syscall; int3`
pub(crate) const SYSCALL_AND_TRAP: i64 = 0xcc_05_0f;

/// The filter need not skip calls: the tracer does that with a register.
pub(crate) const SKIP_MARK: Option<u32> = None;

/// The prefix of the function names in the vDSO.
pub(crate) const VDSO_PREFIX: &[u8] = b"__vdso_";

impl Syscall {
    pub(super) const fn from_registers(&registers: &Registers) -> Self {
        let Registers { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = registers;
        Self { number: orig_rax as i64, args: [rdi, rsi, rdx, r10, r8, r9], registers }
    }

    /// Makes the call return `result`, with its original arguments in the registers. If the kernel has not executed it yet, it
    /// never will.
    pub fn set_result(&self, thread: Pid, result: i64) -> nix::Result<()> {
        let returned = Registers { orig_rax: u64::MAX, rax: result as u64, ..self.registers };
        ptrace::setregs(thread, returned)
    }

    /// The call in which a thread slept until a signal stopped it, if it did.
    pub fn interrupted(thread: Pid, _: &Process) -> Option<Self> {
        let registers = ptrace::getregs(thread).ok()?;
        INTERRUPTED.contains(&result(&registers)).then(|| Self::from_registers(&registers))
    }
}

impl SyscallStop {
    pub fn read(thread: Pid) -> nix::Result<Self> {
        let registers = ptrace::getregs(thread)?;
        // At the entry, the kernel presets this result.
        Ok(match result(&registers) {
            result if result == -i64::from(sys::ENOSYS) => {
                Self::Entry(Box::new(Syscall::from_registers(&registers)))
            }
            result => Self::Exit(result),
        })
    }
}

pub(crate) const fn program_counter(registers: &Registers) -> u64 {
    registers.rip
}

pub(crate) const fn stack_pointer(registers: &Registers) -> u64 {
    registers.rsp
}

/// The result of the system call that has just returned.
pub(crate) const fn result(registers: &Registers) -> i64 {
    registers.rax as i64
}

pub(super) const fn with_args(registers: Registers, args: [u64; 6]) -> Registers {
    let [rdi, rsi, rdx, r10, r8, r9] = args;
    Registers { rdi, rsi, rdx, r10, r8, r9, ..registers }
}

/// The registers with which the next `syscall` instruction makes this call.
pub(crate) const fn with_call(registers: Registers, number: i64, args: [u64; 6]) -> Registers {
    Registers { rax: number as u64, orig_rax: u64::MAX, ..with_args(registers, args) }
}

/// The registers after `rdtsc` or `rdtscp`; `None` if the thread is at another instruction. `read_counter` returns nanoseconds.
pub(crate) fn emulate_counter(
    registers: Registers,
    process: &Process,
    read_counter: impl FnOnce() -> u64,
) -> Option<Registers> {
    let length = match process.bytes::<3>(registers.rip) {
        [0x0f, 0x31, _] => 2,
        [0x0f, 0x01, 0xf9] => 3,
        _ => return None,
    };
    let now = read_counter();
    let (rax, rdx) = (now & u64::from(u32::MAX), now >> 32);
    Some(Registers { rax, rdx, rip: registers.rip + length, ..registers })
}

/// The machine code of `clock_gettime` for the [clock page](crate::clock) at `page`.
///
/// ```text
///     movabs r8, page
///     inc qword [r8]                         ; count the clock read
///     cmp qword [r8], 1000 ; ja slow
///     mov r9d, 8                             ; monotonic clocks: 1, 4, 6 and 7
///     cmp edi, 1 ; je read ; cmp edi, 4 ; je read ; cmp edi, 6 ; je read ; cmp edi, 7 ; je read
///     mov r9d, 16                            ; wall clocks: 0 and 5
///     cmp edi, 0 ; je read ; cmp edi, 5 ; jne slow
/// read:
///     add qword [r8 + 8], 50 ; add qword [r8 + 16], 50
///     mov rax, [r8 + r9] ; xor edx, edx ; mov ecx, 1000000000 ; div rcx
///     mov [rsi], rax ; mov [rsi + 8], rdx    ; seconds and nanoseconds
///     xor eax, eax ; ret
/// slow:
///     mov eax, 228 ; syscall ; ret           ; clock_gettime
/// ```
pub(crate) fn clock_gettime_code(page: u64) -> Vec<u8> {
    const MOVABS_R8: [u8; 2] = [0x49, 0xb8];
    const REST: [u8; 96] = [
        0x49, 0xff, 0x00, 0x49, 0x81, 0x38, 0xe8, 0x03, 0x00, 0x00, 0x77, 0x4c, 0x41, 0xb9, 0x08,
        0x00, 0x00, 0x00, 0x83, 0xff, 0x01, 0x74, 0x1f, 0x83, 0xff, 0x04, 0x74, 0x1a, 0x83, 0xff,
        0x06, 0x74, 0x15, 0x83, 0xff, 0x07, 0x74, 0x10, 0x41, 0xb9, 0x10, 0x00, 0x00, 0x00, 0x83,
        0xff, 0x00, 0x74, 0x05, 0x83, 0xff, 0x05, 0x75, 0x22, 0x49, 0x83, 0x40, 0x08, 0x32, 0x49,
        0x83, 0x40, 0x10, 0x32, 0x4b, 0x8b, 0x04, 0x08, 0x31, 0xd2, 0xb9, 0x00, 0xca, 0x9a, 0x3b,
        0x48, 0xf7, 0xf1, 0x48, 0x89, 0x06, 0x48, 0x89, 0x56, 0x08, 0x31, 0xc0, 0xc3, 0xb8, 0xe4,
        0x00, 0x00, 0x00, 0x0f, 0x05, 0xc3,
    ];
    [&MOVABS_R8[..], &page.to_le_bytes(), &REST].concat()
}
