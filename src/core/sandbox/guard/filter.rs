//! The seccomp filter of the guard, in classic BPF. Source: seccomp(2).

use std::ffi::c_long;
use std::ops::RangeInclusive;

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JGT, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W};
use libc::{SYS_clone, SYS_clone3, sock_filter};

use super::{HARMLESS, READING};
use crate::posix::DESCRIPTORS;

// The offsets in `seccomp_data`. Both architectures have the low half of a word first.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const CALLER: u32 = 8;

const fn argument(index: u32) -> u32 {
    16 + 8 * index
}

/// Source: Linux's include/uapi/linux/audit.h.
const OWN_ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") { 0xC000_003E } else { 0xC000_00B7 };

/// A condition on the 32 bits at an offset: a comparison with a value must have this result.
#[derive(Clone, Copy)]
struct Test {
    offset: u32,
    comparison: u32,
    value: u32,
    result: bool,
}

const fn equals(offset: u32, value: u32) -> Test {
    Test { offset, comparison: BPF_JEQ, value, result: true }
}

const fn at_least(offset: u32, value: u32) -> Test {
    Test { offset, comparison: BPF_JGE, value, result: true }
}

const fn at_most(offset: u32, value: u32) -> Test {
    Test { offset, comparison: BPF_JGT, value, result: false }
}

const fn has_flag(offset: u32, flag: i32) -> Test {
    Test { offset, comparison: BPF_JSET, value: flag as u32, result: true }
}

const fn is_call(number: c_long) -> Test {
    equals(NUMBER, number as u32)
}

#[derive(Default)]
struct Program(Vec<sock_filter>);

impl Program {
    /// Ends with this action if all tests hold.
    fn rule(&mut self, tests: &[Test], action: u32) {
        let step = |code: u32, k, jt, jf| sock_filter { code: code as u16, jt, jf, k };
        for (index, test) in tests.iter().enumerate() {
            let to_next_rule = 2 * (tests.len() - index) as u8 - 1;
            let (jt, jf) = if test.result { (0, to_next_rule) } else { (to_next_rule, 0) };
            self.0.push(step(BPF_LD | BPF_W | BPF_ABS, test.offset, 0, 0));
            self.0.push(step(BPF_JMP | test.comparison, test.value, jt, jf));
        }
        self.0.push(step(BPF_RET, action, 0, 0));
    }

    fn allow(&mut self, tests: &[Test]) {
        self.rule(tests, libc::SECCOMP_RET_ALLOW);
    }

    /// Allows a call if all tests hold, and if the address at this offset is in the range.
    fn allow_within(&mut self, tests: &[Test], offset: u32, range: &RangeInclusive<usize>) {
        for high in range.start() >> 32..=range.end() >> 32 {
            let first = (*range.start()).max(high << 32) as u32;
            let last = (*range.end()).min(high << 32 | 0xFFFF_FFFF) as u32;
            let within =
                [equals(offset + 4, high as u32), at_least(offset, first), at_most(offset, last)];
            self.allow(&[tests, &within].concat());
        }
    }
}

/// The filter. It allows any call from the instruction that ends at `own_call`. `libc_constants`
/// is the memory with the constant paths of the C library.
pub(crate) fn filter(own_call: usize, libc_constants: &RangeInclusive<usize>) -> Vec<sock_filter> {
    let mut program = Program::default();
    let is_foreign = Test { result: false, ..equals(ARCHITECTURE, OWN_ARCHITECTURE) };
    program.rule(&[is_foreign], libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);

    for call in HARMLESS {
        program.allow(&[is_call(call)]);
    }
    program.allow_within(&[], CALLER, &(own_call..=own_call));
    program.allow(&[is_call(libc::SYS_mmap), has_flag(argument(3), libc::MAP_ANONYMOUS)]);
    let is_real = at_most(argument(0), DESCRIPTORS.start as u32 - 1);
    for call in READING {
        program.allow(&[is_call(call), is_real]);
    }
    let is_standard = at_most(argument(0), libc::STDERR_FILENO as u32);
    program.allow(&[is_call(libc::SYS_close), is_real, Test { result: true, ..is_standard }]);
    for call in [libc::SYS_write, libc::SYS_writev] {
        program.allow(&[is_call(call), is_standard]);
    }
    for option in [libc::PR_GET_NAME, libc::PR_SET_NAME, libc::PR_SET_VMA] {
        program.allow(&[is_call(libc::SYS_prctl), equals(argument(0), option as u32)]);
    }

    // The C library makes the remaining calls with all signals blocked, and the kernel would then
    // kill the process. This is `abort`, and `free` with its look at the kernel's settings.
    program.allow(&[is_call(libc::SYS_tgkill), equals(argument(2), libc::SIGABRT as u32)]);
    let reads_file = [is_call(libc::SYS_openat), equals(argument(2), libc::O_CLOEXEC as u32)];
    program.allow_within(&reads_file, argument(1), libc_constants);
    // A filter cannot read the flags of `clone3`. After this error, the library calls `clone`.
    program.rule(&[is_call(SYS_clone3)], libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
    program.allow(&[is_call(SYS_clone), has_flag(argument(0), libc::CLONE_THREAD)]);
    // This is `posix_spawn`, or `fork` with the allocator locked. The overrides name their callers.
    program.rule(&[is_call(SYS_clone)], libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);

    program.rule(&[], libc::SECCOMP_RET_TRAP);
    program.0
}
