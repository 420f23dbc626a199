//! Gives a guarded node its own clock in place of the time-stamp counter of x86-64.
//!
//! Crates such as quanta read that counter without any call. Linux can make the instruction fault
//! in a thread, and in those that it starts. It cannot do that on arm64.

use libc::{c_long, c_void, siginfo_t};

use super::seccomp::execute;

/// Makes each reading of the counter on this thread fault, or lets it work again.
pub(crate) fn intercept(is_intercepted: bool) {
    let mode = if is_intercepted { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    if cfg!(target_arch = "x86_64") {
        // SAFETY: this option takes only a number.
        unsafe { execute(libc::SYS_prctl, &[libc::PR_SET_TSC.into(), c_long::from(mode)]) };
    }
}

/// If the thread has stopped at `rdtsc` or `rdtscp`, gives that instruction its result.
///
/// # Safety
/// The arguments must be those of a handler of `SIGSEGV`.
#[cfg(target_arch = "x86_64")]
pub(super) unsafe fn emulate(info: *mut siginfo_t, at: *mut c_void) -> bool {
    use libc::{REG_RAX, REG_RCX, REG_RDX, REG_RIP};

    /// A node's counter begins above any real one, since a crate may have calibrated itself before.
    const START: u64 = 1 << 60;
    /// The kernel's code for the real clocks is shorter than this.
    const VDSO_BYTES_MAX: u64 = 8 << 10;

    // SAFETY: the kernel describes the signal, and passes the registers of this thread.
    let (code, registers) =
        unsafe { ((*info).si_code, &mut (*at.cast::<libc::ucontext_t>()).uc_mcontext.gregs) };
    let address = registers[REG_RIP as usize];
    // SAFETY: with `SI_KERNEL`, the processor has decoded the instruction. Each byte is read only
    // if those before it say that it belongs to the instruction.
    let byte = |offset| unsafe { *((address + offset) as *const u8) };
    let length = match code {
        libc::SI_KERNEL if byte(0) == 0x0F && byte(1) == 0x31 => 2,
        libc::SI_KERNEL if byte(0) == 0x0F && byte(1) == 0x01 && byte(2) == 0xF9 => 3,
        _ => return false,
    };

    // SAFETY: it has no requirements.
    let vdso = unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) };
    let is_real_clock = (address as u64).wrapping_sub(vdso) < VDSO_BYTES_MAX;
    let simulated = crate::in_turn(|run| {
        if is_real_clock {
            // The kernel's code would convert our number as if it were the real one.
            run.refuses(crate::Escape::SystemCall("clock_gettime"));
            return None;
        }
        // A crate calibrates itself once, so that run differs from the later ones.
        run.has_drawn.set(true);
        Some(START + run.read_clocks().monotonic.as_nanos() as u64)
    });
    let count = simulated.flatten().unwrap_or_else(|| {
        intercept(false);
        // SAFETY: the processor has this instruction.
        let count = unsafe { std::arch::x86_64::_rdtsc() };
        intercept(true);
        count
    });

    registers[REG_RAX as usize] = (count & 0xFFFF_FFFF) as i64;
    registers[REG_RDX as usize] = (count >> 32) as i64;
    if length == 3 {
        // The number of the processor.
        registers[REG_RCX as usize] = 0;
    }
    registers[REG_RIP as usize] += length;
    true
}

/// # Safety
/// It has no requirements.
#[cfg(not(target_arch = "x86_64"))]
pub(super) const unsafe fn emulate(_info: *mut siginfo_t, _at: *mut c_void) -> bool {
    false
}
