//! The seccomp filter, made from the table: native calls pass, and a thread stops at every other
//! one.
//!
//! Source: seccomp(2).

use nix::libc;

use crate::table;
use crate::transport::arch;

/// An instruction of classic BPF: the operation, the jumps if a test holds and if it does not, and
/// the operand.
type Instruction = (u16, u8, u8, u32);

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

const FORBID: Instruction = (RETURN, 0, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);
const PASS: Instruction = (RETURN, 0, 0, libc::SECCOMP_RET_ALLOW);
const FAIL: Instruction = (RETURN, 0, 0, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
const STOP: Instruction = (RETURN, 0, 0, libc::SECCOMP_RET_TRACE);

/// The filter's instructions, with 8 bytes each.
pub(super) fn filter() -> Vec<u8> {
    // 32-bit programs use other numbers for the same calls.
    let mut code = vec![
        (LOAD, 0, 0, ARCHITECTURE),
        (EQUAL, 1, 0, arch::AUDIT_ARCH),
        FAIL,
        (LOAD, 0, 0, NUMBER),
    ];
    // With these two kinds of advice, root can take pages of the real machine out of use.
    code.extend([(EQUAL, 0, 5, libc::SYS_madvise as u32), (LOAD, 0, 0, THIRD_ARGUMENT)]);
    code.extend([
        (EQUAL, 1, 0, MADV_HWPOISON),
        (EQUAL, 0, 1, MADV_SOFT_OFFLINE),
        FORBID,
        (LOAD, 0, 0, NUMBER),
    ]);
    for number in table::native_calls() {
        code.extend([(EQUAL, 0, 1, number), PASS]);
    }
    let anonymous = libc::MAP_ANONYMOUS as u32;
    code.extend([
        (EQUAL, 0, 3, libc::SYS_mmap as u32),
        (LOAD, 0, 0, FOURTH_ARGUMENT),
        (ANY_BIT, 0, 1, anonymous),
        PASS,
    ]);
    if let Some(mark) = arch::SKIP_MARK {
        code.extend([(LOAD, 0, 0, SIXTH_ARGUMENT), (EQUAL, 0, 1, mark), FAIL]);
    }
    code.push(STOP);
    let bytes = |(operation, yes, no, operand): Instruction| {
        [&operation.to_le_bytes()[..], &[yes, no], &operand.to_le_bytes()].concat()
    };
    code.into_iter().flat_map(bytes).collect()
}
