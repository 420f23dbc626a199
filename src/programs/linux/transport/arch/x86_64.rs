//! Linux on x86-64.
//!
//! A system call has its number and its result in `rax`, and its arguments in `rdi`, `rsi`, `rdx`,
//! `r10`, `r8` and `r9`. A *gadget* is a system call instruction followed by a trap, with which
//! elara has a thread make a real call.

use nix::libc::{self, user_regs_struct as Registers};

use crate::memory::{Memory, PAGE, Pointer};
use crate::transport::Request;
use crate::transport::decoder::{LENGTH_MAX, decode};
use crate::transport::patching::PATCHED_OPCODE;

pub(crate) const MACHINE_NAME: &str = "x86_64";
pub(crate) const ELF_MACHINE: u16 = libc::EM_X86_64;

/// The architecture as a seccomp filter sees it (`AUDIT_ARCH_X86_64`).
pub(crate) const AUDIT_ARCH: u32 = 0xc000_003e;

/// The length of the instruction `syscall`.
pub(crate) const CALL_LENGTH: usize = 2;

/// The filter need not skip calls: a register does that.
pub(crate) const SKIP_MARK: Option<u32> = None;

/// The codes of the `SIGTRAP` after a single step: an ordinary one, and one over a system call.
pub(crate) const STEP_CODES: &[i32] = &[libc::TRAP_TRACE, libc::TRAP_BRKPT];

/// The flag with which the processor traps after each instruction.
const TRAP_FLAG: u64 = 0x100;

/// The auxiliary vector offers no random numbers of the processor.
pub(crate) const HWCAP2_RNG: u64 = 0;

/// The offsets of the saved program counter and signal mask in a `ucontext_t`.
pub(crate) const CONTEXT_PROGRAM_COUNTER: usize = 168;
pub(crate) const CONTEXT_MASK: usize = 296;

/// The distance from the stack pointer to the `ucontext_t` at `rt_sigreturn`.
pub(crate) const CONTEXT_AT_RETURN: usize = 0;

/// The functions of the vDSO, with their offsets in [`CODE`].
pub(crate) const FUNCTIONS: &[(&str, usize)] =
    &[("__vdso_clock_gettime", 0x34), ("__vdso_gettimeofday", 0x70), ("__vdso_time", 0xa4)];

/// The machine code of the stub. The clock page is 3,072 bytes after its start.
///
/// ```text
/// 00 gadget:         syscall ; int3
/// 10 read:           lea r8, [page] ; inc qword [r8] ; imul rax, [r8], 50 ; add rax, [r8 + r9]
///                    xor edx, edx ; mov ecx, 1000000000 ; div rcx        ; seconds and nanoseconds
///                    cmp qword [r8], 1000 ; ret
/// 34 clock_gettime:  cmp edi, 7 ; ja slow ; lea eax, [rdi - 2] ; cmp eax, 1 ; jbe slow
///                    mov r9d, 8 ; mov eax, 0x21 ; bt eax, edi ; jnc on   ; 0 and 5 are wall clocks
///                    mov r9d, 16
///    on:             call read ; ja slow ; mov [rsi], rax ; mov [rsi + 8], rdx
///                    xor eax, eax ; ret
///    slow:           mov eax, 228 ; syscall ; ret
/// 70 gettimeofday:   test rdi, rdi ; jz slow ; test rsi, rsi ; jnz slow ; mov r9d, 16
///                    call read ; ja slow
///                    mov [rdi], rax ; mov eax, edx ; xor edx, edx ; mov ecx, 1000 ; div ecx
///                    mov [rdi + 8], rax ; xor eax, eax ; ret
///    slow:           mov eax, 96 ; syscall ; ret
/// a4 time:           mov r9d, 16 ; call read ; ja slow ; test rdi, rdi ; jz done ; mov [rdi], rax
///    done:           ret
///    slow:           mov eax, 201 ; syscall ; ret
/// ```
pub(crate) const CODE: &[u8] = &[
    0x0f, 0x05, 0xcc, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x4c, 0x8d, 0x05, 0xe9, 0x0b, 0x00, 0x00, 0x49, 0xff, 0x00, 0x49, 0x6b, 0x00, 0x32, 0x4b, 0x03,
    0x04, 0x08, 0x31, 0xd2, 0xb9, 0x00, 0xca, 0x9a, 0x3b, 0x48, 0xf7, 0xf1, 0x49, 0x81, 0x38, 0xe8,
    0x03, 0x00, 0x00, 0xc3, 0x83, 0xff, 0x07, 0x77, 0x2f, 0x8d, 0x47, 0xfe, 0x83, 0xf8, 0x01, 0x76,
    0x27, 0x41, 0xb9, 0x08, 0x00, 0x00, 0x00, 0xb8, 0x21, 0x00, 0x00, 0x00, 0x0f, 0xa3, 0xf8, 0x73,
    0x06, 0x41, 0xb9, 0x10, 0x00, 0x00, 0x00, 0xe8, 0xb4, 0xff, 0xff, 0xff, 0x77, 0x0a, 0x48, 0x89,
    0x06, 0x48, 0x89, 0x56, 0x08, 0x31, 0xc0, 0xc3, 0xb8, 0xe4, 0x00, 0x00, 0x00, 0x0f, 0x05, 0xc3,
    0x48, 0x85, 0xff, 0x74, 0x27, 0x48, 0x85, 0xf6, 0x75, 0x22, 0x41, 0xb9, 0x10, 0x00, 0x00, 0x00,
    0xe8, 0x8b, 0xff, 0xff, 0xff, 0x77, 0x15, 0x48, 0x89, 0x07, 0x89, 0xd0, 0x31, 0xd2, 0xb9, 0xe8,
    0x03, 0x00, 0x00, 0xf7, 0xf1, 0x48, 0x89, 0x47, 0x08, 0x31, 0xc0, 0xc3, 0xb8, 0x60, 0x00, 0x00,
    0x00, 0x0f, 0x05, 0xc3, 0x41, 0xb9, 0x10, 0x00, 0x00, 0x00, 0xe8, 0x61, 0xff, 0xff, 0xff, 0x77,
    0x09, 0x48, 0x85, 0xff, 0x74, 0x03, 0x48, 0x89, 0x07, 0xc3, 0xb8, 0xc9, 0x00, 0x00, 0x00, 0x0f,
    0x05, 0xc3,
];

pub(crate) const fn request(registers: &Registers) -> Request {
    let &Registers { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = registers;
    Request { number: orig_rax as i64, arguments: [rdi, rsi, rdx, r10, r8, r9] }
}

/// The registers with which the instruction at `gadget` makes this call.
pub(crate) const fn with_request(
    registers: Registers,
    gadget: Pointer,
    request: &Request,
) -> Registers {
    let [rdi, rsi, rdx, r10, r8, r9] = request.arguments;
    let rax = request.number as u64;
    with_program_counter(Registers { rax, rdi, rsi, rdx, r10, r8, r9, ..registers }, gadget)
}

/// The registers that turn the call at whose entry a thread has stopped into this one, which then
/// returns to `trap`.
pub(crate) const fn in_place_of_call(
    registers: Registers,
    trap: Pointer,
    request: &Request,
) -> Option<Registers> {
    Some(Registers { orig_rax: request.number as u64, ..with_request(registers, trap, request) })
}

/// Cancels the call at whose entry a thread has stopped. Returns the registers with which it must
/// first run to `trap`, if any.
pub(crate) const fn skip_call(registers: &mut Registers, _trap: Pointer) -> Option<Registers> {
    // Linux skips a call with the number -1.
    registers.orig_rax = u64::MAX;
    None
}

pub(crate) const fn result(registers: &Registers) -> i64 {
    registers.rax as i64
}

pub(crate) const fn set_result(registers: &mut Registers, result: i64) {
    registers.rax = result as u64;
}

pub(crate) const fn restart(registers: &mut Registers, request: &Request) {
    registers.rax = request.number as u64;
    registers.rip -= CALL_LENGTH as u64;
}

pub(crate) const fn program_counter(registers: &Registers) -> Pointer {
    Pointer(registers.rip)
}

pub(crate) const fn with_program_counter(registers: Registers, at: Pointer) -> Registers {
    // With -1 as the call's number, Linux does not move `rip` back to restart an interrupted call.
    Registers { rip: at.0, orig_rax: u64::MAX, ..registers }
}

/// The numbers that DWARF gives the stack pointer and the frame pointer.
pub(crate) const DWARF_POINTERS: [u16; 2] = [7, 6];

/// The registers from which a caller is found, with their numbers in DWARF.
pub(crate) const fn for_unwinding(registers: &Registers) -> [(u16, u64); 3] {
    [(7, registers.rsp), (6, registers.rbp), (3, registers.rbx)]
}

pub(crate) const fn stack_pointer(registers: &Registers) -> Pointer {
    Pointer(registers.rsp)
}

/// The registers with which a new thread returns from `clone`. Its `real` ones have its stack and
/// its thread pointer.
pub(crate) const fn in_child(parent: Registers, real: &Registers) -> Registers {
    Registers { rax: 0, rsp: real.rsp, fs_base: real.fs_base, ..parent }
}

/// Redirects a thread that is entering a signal handler to `handler`, for `signal`. Returns the
/// addresses of the `siginfo_t` and the `ucontext_t`, which are the handler's other two arguments.
pub(crate) const fn call_handler(
    registers: &mut Registers,
    handler: Pointer,
    signal: i32,
) -> (Pointer, Pointer) {
    registers.rip = handler.0;
    registers.rdi = signal as u64;
    (Pointer(registers.rsi), Pointer(registers.rdx))
}

/// The registers that a program can change, with the program counter first.
pub(crate) type State = [u64; 18];

pub(crate) const fn state(registers: &Registers) -> State {
    /// Carry, parity, adjust, zero, sign, direction and overflow.
    const FLAGS: u64 = 0xcd5;
    let &Registers { rip, rsp, rbp, rax, rbx, rcx, rdx, rsi, rdi, .. } = registers;
    let &Registers { r8, r9, r10, r11, r12, r13, r14, r15, eflags, .. } = registers;
    [
        rip,
        rsp,
        rbp,
        rax,
        rbx,
        rcx,
        rdx,
        rsi,
        rdi,
        r8,
        r9,
        r10,
        r11,
        r12,
        r13,
        r14,
        r15,
        eflags & FLAGS,
    ]
}

/// The general-purpose registers, by their numbers in instructions.
const fn general_registers(registers: &mut Registers) -> [&mut u64; 16] {
    let Registers { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, .. } = registers;
    let Registers { r8, r9, r10, r11, r12, r13, r14, r15, .. } = registers;
    [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15]
}

/// The bytes of the next instruction, and maybe more. The page after it need not be mapped.
fn next_code(registers: &Registers, memory: Memory) -> Vec<u8> {
    let read = |length| memory.bytes(program_counter(registers), length);
    let rest_of_page = (PAGE - registers.rip % PAGE) as usize;
    read(LENGTH_MAX).or_else(|_| read(rest_of_page)).unwrap_or_default()
}

/// Clears the trap flag, and returns whether it was set. After a single step over `popf` or `iret`,
/// Linux takes the flag for the program's own, and leaves it set.
pub(crate) const fn clear_trap_flag(registers: &mut Registers) -> bool {
    let was_set = registers.eflags & TRAP_FLAG != 0;
    registers.eflags &= !TRAP_FLAG;
    was_set
}

/// An instruction that is about to be executed alone.
#[derive(Default)]
pub(crate) struct SingleStep {
    /// The address of its operand in memory.
    pub operand: Option<u64>,
    opcode: Vec<u8>,
    /// The address of the instruction after it.
    end: u64,
}

impl SingleStep {
    /// Decodes the next instruction. It never returns `None`: unlike on arm64, every instruction
    /// can be a single step.
    pub fn at(registers: &Registers, memory: Memory) -> Option<Self> {
        let code = next_code(registers, memory);
        let Some(instruction) = decode(&code) else { return Some(Self::default()) };

        let has_fs_prefix = instruction.prefixes.contains(&0x64);
        let segment_base = if has_fs_prefix { registers.fs_base } else { 0 };
        let mut copy = *registers;
        let values = general_registers(&mut copy).map(|register| *register);
        let offset = instruction.address(registers.rip, &values);

        Some(Self {
            operand: offset.map(|offset| offset.wrapping_add(segment_base)),
            opcode: instruction.opcode.to_vec(),
            end: registers.rip + instruction.length as u64,
        })
    }

    /// Hides a single step from the program. `pushf` copies the flags to the stack, and `syscall`
    /// to `r11`, so this clears the trap flag in that copy. Returns whether it has changed a
    /// register.
    pub fn conceal(&self, registers: &mut Registers, memory: Memory) -> bool {
        const PUSHF: &[u8] = &[0x9c];
        const SYSCALL: &[u8] = &[0x0f, 0x05];

        let has_executed = registers.rip == self.end;
        if !has_executed {
            return false;
        }

        let r11_before = registers.r11;
        match &self.opcode[..] {
            PUSHF => {
                // These accesses fail only if the process is gone.
                let stack = stack_pointer(registers);
                if let Ok(flags) = memory.get::<u16>(stack) {
                    _ = memory.set(stack, flags & !TRAP_FLAG as u16);
                }
            }
            SYSCALL => registers.r11 &= !TRAP_FLAG,
            _ => {}
        }
        registers.r11 != r11_before
    }
}

/// Executes a patched `rdrand`, `rdseed` or `rdpid`; `None` if the thread is at another
/// instruction.
pub(crate) fn emulate_patched(
    registers: &mut Registers,
    memory: Memory,
    random: impl FnOnce() -> u64,
) -> Option<()> {
    /// The carry flag reports success, and the other arithmetic flags are cleared.
    const CARRY: u64 = 1;
    const ARITHMETIC: u64 = 0x8d5;

    let code = next_code(registers, memory);
    let instruction = decode(&code)?;
    if instruction.opcode != [0x0f, PATCHED_OPCODE] {
        return None;
    }
    // The ModR/M byte of these three names a register, and has 6 or 7 in its middle field.
    let &[operand @ 0xf0..=0xff] = instruction.operand else { return None };

    // `rdpid` returns the number of the processor, which is 0 on a node.
    let is_rdpid = instruction.prefixes.contains(&0xf3);
    let destination =
        general_registers(registers).into_iter().nth(instruction.base_register(operand))?;
    *destination = match instruction.operand_size() {
        _ if is_rdpid => 0,
        // A write of 16 bits keeps the rest of the register, and one of 32 bits clears it.
        2 => (*destination & !0xffff) | (random() >> 48),
        4 => random() >> 32,
        _ => random(),
    };

    if !is_rdpid {
        registers.eflags = (registers.eflags & !ARITHMETIC) | CARRY;
    }
    registers.rip += instruction.length as u64;
    Some(())
}

/// Executes `rdtsc` or `rdtscp`; `None` if the thread is at another instruction.
pub(crate) fn emulate_counter(
    registers: &mut Registers,
    memory: Memory,
    counter: u64,
) -> Option<()> {
    match memory.bytes(program_counter(registers), 3).ok()?[..] {
        // `rdtsc`
        [0x0f, 0x31, _] => registers.rip += 2,
        // `rdtscp`, which also returns the number of the processor.
        [0x0f, 0x01, 0xf9] => {
            registers.rip += 3;
            registers.rcx = 0;
        }
        _ => return None,
    }

    registers.rax = counter & u64::from(u32::MAX);
    registers.rdx = counter >> 32;
    Some(())
}
