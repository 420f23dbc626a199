//! Reads what a closure has captured, to compare it between two processes of this program.

use std::arch::asm;
use std::ptr;

/// Distinguishes an offset within the program from a number.
const IS_OFFSET: u64 = 1 << 63;

// The linker defines them.
unsafe extern "C" {
    static __executable_start: u8;
    static _end: u8;
}

/// A number that is equal in two processes of this program only if this value is.
///
/// `None` unless it is one number, one thin reference, or up to eight flags or bytes. Anything else
/// may own memory, or have padding, whose bytes differ by chance. A reference to the heap gives
/// another number in each process.
#[must_use]
pub fn scalar_of<T>(value: &T) -> Option<u64> {
    let size = size_of::<T>();
    let is_dense = size == align_of::<T>() || align_of::<T>() == 1;
    if std::mem::needs_drop::<T>() || size > size_of::<u64>() || !is_dense {
        return None;
    }

    let start = ptr::from_ref(value).cast::<u8>();
    let mut bytes = [0; size_of::<u64>()];
    for (offset, byte) in bytes[..size].iter_mut().enumerate() {
        // SAFETY: the byte is within `value`.
        *byte = unsafe { load(start.add(offset)) };
    }

    // Each process has the program at another address.
    let word = u64::from_le_bytes(bytes);
    let program = (&raw const __executable_start).addr() as u64..(&raw const _end).addr() as u64;
    Some(if program.contains(&word) { IS_OFFSET | (word - program.start) } else { word })
}

/// Reads a byte that may be uninitialised, as the payload of a `None` is. That is undefined in
/// Rust, but the processor's own instruction yields some fixed value.
///
/// # Safety
/// The byte must be readable.
unsafe fn load(address: *const u8) -> u8 {
    let byte: u32;
    // SAFETY: it only reads that byte.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("movzx {:e}, byte ptr [{}]", out(reg) byte, in(reg) address, options(readonly));
        #[cfg(target_arch = "aarch64")]
        asm!("ldrb {:w}, [{}]", out(reg) byte, in(reg) address, options(readonly));
    }
    byte as u8
}
