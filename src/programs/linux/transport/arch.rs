//! The differences between processors: registers, machine code, and the frame of a signal.

#[cfg(target_arch = "aarch64")]
mod arm64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

use nix::libc::user_regs_struct as Registers;

#[cfg(target_arch = "aarch64")]
pub(crate) use self::arm64::*;
#[cfg(target_arch = "x86_64")]
pub(crate) use self::x86_64::*;

pub(crate) const fn with_result(mut registers: Registers, result: i64) -> Registers {
    set_result(&mut registers, result);
    registers
}
