//! The seccomp filter, made from the table: native calls pass, and a thread stops at every other
//! one.
//!
//! Source: seccomp(2).

use nix::libc;

use crate::table;
use crate::transport::arch;

/// An instruction of classic BPF, as in `struct sock_filter`.
#[derive(Clone, Copy)]
struct Instruction {
    operation: u16,
    /// The number of instructions to skip if a test holds, and if it does not.
    skip_if_true: u8,
    skip_if_false: u8,
    operand: u32,
}

const LOAD: u16 = 0x20;
const EQUAL: u16 = 0x15;
const ANY_BIT: u16 = 0x45;
const RETURN: u16 = 0x06;

/// Offsets in `seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const THIRD_ARGUMENT: u32 = 32;
const FOURTH_ARGUMENT: u32 = 40;
const SIXTH_ARGUMENT: u32 = 56;

const MADV_HWPOISON: u32 = 100;
const MADV_SOFT_OFFLINE: u32 = 101;

const FORBID: Instruction = return_action(libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);
const PASS: Instruction = return_action(libc::SECCOMP_RET_ALLOW);
const FAIL: Instruction = return_action(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
const STOP: Instruction = return_action(libc::SECCOMP_RET_TRACE);

const fn return_action(action: u32) -> Instruction {
    Instruction { operation: RETURN, skip_if_true: 0, skip_if_false: 0, operand: action }
}

/// Loads the field of `seccomp_data` that the following tests look at.
const fn load(offset: u32) -> Instruction {
    Instruction { operation: LOAD, skip_if_true: 0, skip_if_false: 0, operand: offset }
}

/// Skips the next `count` instructions if the test holds.
const fn skip_if(test: u16, operand: u32, count: u8) -> Instruction {
    Instruction { operation: test, skip_if_true: count, skip_if_false: 0, operand }
}

/// Skips the next `count` instructions unless the test holds.
const fn skip_unless(test: u16, operand: u32, count: u8) -> Instruction {
    Instruction { operation: test, skip_if_true: 0, skip_if_false: count, operand }
}

/// The filter's instructions, with 8 bytes each.
pub(super) fn filter() -> Vec<u8> {
    // 32-bit programs use other numbers for the same calls.
    let mut code =
        vec![load(ARCHITECTURE), skip_if(EQUAL, arch::AUDIT_ARCH, 1), FAIL, load(NUMBER)];

    // With these two kinds of advice, root can take pages of the real machine out of use.
    code.extend([
        skip_unless(EQUAL, libc::SYS_madvise as u32, 5),
        load(THIRD_ARGUMENT),
        skip_if(EQUAL, MADV_HWPOISON, 1),
        skip_unless(EQUAL, MADV_SOFT_OFFLINE, 1),
        FORBID,
        load(NUMBER),
    ]);

    for number in table::native_calls() {
        code.extend([skip_unless(EQUAL, number, 1), PASS]);
    }

    // `mmap` is native if it maps no file.
    code.extend([
        skip_unless(EQUAL, libc::SYS_mmap as u32, 3),
        load(FOURTH_ARGUMENT),
        skip_unless(ANY_BIT, libc::MAP_ANONYMOUS as u32, 1),
        PASS,
    ]);

    // On arm64, elara cancels a stopped call by writing this mark into its sixth argument.
    if let Some(mark) = arch::SKIP_MARK {
        code.extend([load(SIXTH_ARGUMENT), skip_unless(EQUAL, mark, 1), FAIL]);
    }
    code.push(STOP);

    let mut bytes = Vec::new();
    for instruction in code {
        bytes.extend(instruction.operation.to_le_bytes());
        bytes.extend([instruction.skip_if_true, instruction.skip_if_false]);
        bytes.extend(instruction.operand.to_le_bytes());
    }
    bytes
}
