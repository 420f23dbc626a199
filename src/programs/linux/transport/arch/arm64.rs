//! Linux on arm64.
//!
//! A system call has its number in `x8` and its arguments in `x0` to `x5`. Its result replaces
//! `x0`. A *gadget* is a system call instruction followed by a trap, with which elara has a thread
//! make a real call.

#![allow(
    clippy::large_types_passed_by_value,
    reason = "the functions of both processors are alike"
)]

use nix::libc::{self, user_regs_struct as Registers};

use crate::memory::{Memory, Pointer};
use crate::transport::Request;

pub(crate) const MACHINE_NAME: &str = "aarch64";
pub(crate) const ELF_MACHINE: u16 = libc::EM_AARCH64;

/// The architecture as a seccomp filter sees it (`AUDIT_ARCH_AARCH64`).
pub(crate) const AUDIT_ARCH: u32 = 0xc000_00b7;

/// The length of the instruction `svc`.
pub(crate) const CALL_LENGTH: usize = 4;

/// The sixth argument with which the filter skips a call. The kernel runs the filter again after
/// each stop.
///
/// No general register can cancel a call on arm64, and the register set that can
/// (`NT_ARM_SYSTEM_CALL`) has no safe interface.
pub(crate) const SKIP_MARK: Option<u32> = Some(SKIP);
const SKIP: u32 = 0x736b_6971;

/// The codes of the `SIGTRAP` after a single step.
pub(crate) const STEP_CODES: &[i32] = &[libc::TRAP_TRACE];

/// The bit with which the auxiliary vector offers the processor's random numbers.
pub(crate) const HWCAP2_RNG: u64 = 1 << 16;

/// The offsets of the saved program counter and signal mask in a `ucontext_t`.
pub(crate) const CONTEXT_PROGRAM_COUNTER: usize = 440;
pub(crate) const CONTEXT_MASK: usize = 40;

/// The distance from the stack pointer to the `ucontext_t` at `rt_sigreturn`.
pub(crate) const CONTEXT_AT_RETURN: usize = 128;

/// The functions of the vDSO, with their offsets in [`CODE`].
pub(crate) const FUNCTIONS: &[(&str, usize)] = &[("__kernel_clock_gettime", 8)];

/// The machine code of the stub. The clock page is 3,072 bytes after its start.
pub(crate) const CODE: &[u8] = &{
    let mut bytes = [0; 4 * INSTRUCTIONS.len()];
    let mut index = 0;
    while index < bytes.len() {
        bytes[index] = INSTRUCTIONS[index / 4].to_le_bytes()[index % 4];
        index += 1;
    }
    bytes
};

const INSTRUCTIONS: [u32; 30] = [
    0xd400_0001, // gadget: svc #0
    0xd420_0000, // brk #0
    0x1000_5fc9, // clock_gettime: adr x9, page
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

pub(crate) const fn request(registers: &Registers) -> Request {
    let [x0, x1, x2, x3, x4, x5, _, _, x8, ..] = registers.regs;
    Request { number: x8 as i64, arguments: [x0, x1, x2, x3, x4, x5] }
}

/// The registers with which the instruction at `gadget` makes this call.
pub(crate) fn with_request(
    mut registers: Registers,
    gadget: Pointer,
    request: &Request,
) -> Registers {
    registers.regs[..6].copy_from_slice(&request.arguments);
    registers.regs[8] = request.number as u64;
    with_program_counter(registers, gadget)
}

/// No register holds the number of a call that has begun, so it cannot become another one.
pub(crate) const fn in_place_of_call(
    _: Registers,
    _trap: Pointer,
    _: &Request,
) -> Option<Registers> {
    None
}

/// Cancels the call at whose entry a thread has stopped. Returns the registers with which it must
/// first run to `trap`, if any.
pub(crate) const fn skip_call(registers: &mut Registers, trap: Pointer) -> Option<Registers> {
    // The seccomp filter skips a call whose sixth argument is this mark.
    let mut marked = with_program_counter(*registers, trap);
    marked.regs[5] = SKIP as u64;
    Some(marked)
}

pub(crate) const fn result(registers: &Registers) -> i64 {
    registers.regs[0] as i64
}

pub(crate) const fn set_result(registers: &mut Registers, result: i64) {
    registers.regs[0] = result as u64;
}

/// Makes a thread repeat a call. The result has overwritten its first argument.
pub(crate) const fn restart(registers: &mut Registers, request: &Request) {
    registers.regs[0] = request.arguments[0];
    registers.pc -= CALL_LENGTH as u64;
}

pub(crate) const fn program_counter(registers: &Registers) -> Pointer {
    Pointer(registers.pc)
}

pub(crate) const fn with_program_counter(registers: Registers, at: Pointer) -> Registers {
    Registers { pc: at.0, ..registers }
}

/// The numbers that DWARF gives the stack pointer and the frame pointer.
pub(crate) const DWARF_POINTERS: [u16; 2] = [31, 29];

/// The registers from which a caller is found, with their numbers in DWARF.
pub(crate) const fn for_unwinding(registers: &Registers) -> [(u16, u64); 3] {
    [(31, registers.sp), (29, registers.regs[29]), (30, registers.regs[30])]
}

pub(crate) const fn stack_pointer(registers: &Registers) -> Pointer {
    Pointer(registers.sp)
}

/// The registers with which a new thread returns from `clone`. Its `real` ones have its stack.
pub(crate) const fn in_child(parent: Registers, real: &Registers) -> Registers {
    super::with_result(Registers { sp: real.sp, ..parent }, 0)
}

/// Redirects a thread that is entering a signal handler to `handler`, for `signal`. Returns the
/// addresses of the `siginfo_t` and the `ucontext_t`, which are the handler's other two arguments.
pub(crate) const fn call_handler(
    registers: &mut Registers,
    handler: Pointer,
    signal: i32,
) -> (Pointer, Pointer) {
    registers.pc = handler.0;
    registers.regs[0] = signal as u64;
    (Pointer(registers.regs[1]), Pointer(registers.regs[2]))
}

/// The registers that a program can change, with the program counter first.
pub(crate) type State = [u64; 34];

pub(crate) fn state(registers: &Registers) -> State {
    /// Negative, zero, carry and overflow.
    const FLAGS: u64 = 0xf << 28;
    let mut state = [0; 34];
    state[..3].copy_from_slice(&[registers.pc, registers.sp, registers.pstate & FLAGS]);
    state[3..].copy_from_slice(&registers.regs);
    state
}

/// A program can neither see nor keep the flag for single steps.
pub(crate) const fn clear_trap_flag(_: &mut Registers) -> bool {
    false
}

/// An instruction that is about to be executed alone.
pub(crate) struct SingleStep {
    /// Always `None`: an instruction that changes memory in place has the address in a register.
    pub operand: Option<u64>,
}

impl SingleStep {
    /// `None` at an exclusive store, which always fails as a single step.
    pub fn at(registers: &Registers, memory: Memory) -> Option<Self> {
        let instruction: u32 = memory.get(program_counter(registers)).unwrap_or(0);
        let is_exclusive_store = instruction & 0x3fc0_0000 == 0x0800_0000;
        (!is_exclusive_store).then_some(Self { operand: None })
    }

    /// A single step leaves no trace that a program could see.
    #[allow(clippy::unused_self, reason = "the functions of both processors are alike")]
    pub const fn conceal(&self, _: &mut Registers, _: Memory) -> bool {
        false
    }
}

/// Always `None`: the thread is not at a patched instruction. Only on x86-64 does elara patch
/// instructions, such as `rdrand`, in order to emulate them.
pub(crate) fn emulate_patched(_: &mut Registers, _: Memory, _: impl FnOnce() -> u64) -> Option<()> {
    None
}

/// Executes a read of the virtual counter or its frequency; `None` if the thread is at another
/// instruction. These reads trap since Linux 6.12.
pub(crate) fn emulate_counter(
    registers: &mut Registers,
    memory: Memory,
    counter: u64,
) -> Option<()> {
    /// The bits of `mrs` that name the destination.
    const DESTINATION: u32 = 0x1f;
    const MRS_CNTFRQ: u32 = 0xd53b_e000;
    const MRS_CNTVCT: u32 = 0xd53b_e040;
    const MRS_CNTVCTSS: u32 = 0xd53b_e0c0;

    let instruction: u32 = memory.get(program_counter(registers)).ok()?;
    let value = match instruction & !DESTINATION {
        MRS_CNTFRQ => 1_000_000_000,
        MRS_CNTVCT | MRS_CNTVCTSS => counter,
        _ => return None,
    };

    // Register 31 discards the value.
    if let Some(destination) = registers.regs.get_mut((instruction & DESTINATION) as usize) {
        *destination = value;
    }
    registers.pc += 4;
    Some(())
}
