//! Reads what a closure has captured, to compare it between two processes of this program.

use std::mem::MaybeUninit;
use std::ptr;

// The linker defines them.
unsafe extern "C" {
    static __executable_start: u8;
    static _end: u8;
}

/// A number that is equal in two processes of this program only if this value is. `None` if it is
/// more than one number, flag or reference to a constant, because it could have padding.
#[must_use]
pub fn scalar_of<T>(value: &T) -> Option<u64> {
    let size = size_of::<T>();
    if std::mem::needs_drop::<T>() || size > 8 || (size != align_of::<T>() && align_of::<T>() > 1) {
        return None;
    }
    let mut word = MaybeUninit::new(0_u64);
    // SAFETY: it fits, and C copies whatever the bytes are.
    let word = unsafe {
        libc::memcpy(word.as_mut_ptr().cast(), ptr::from_ref(value).cast(), size);
        word.as_ptr().read_volatile()
    };
    let program = (&raw const __executable_start).addr() as u64..(&raw const _end).addr() as u64;
    Some(if program.contains(&word) { word - program.start } else { word })
}
