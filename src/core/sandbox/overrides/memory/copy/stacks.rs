//! Gives each new thread of a copy a new stack.
//!
//! After `fork`, glibc takes the stacks of the missing threads for free. It gives them to new
//! threads, or unmaps them when such a thread ends. But the copy still borrows from them, as it
//! does the test's cluster. glibc does neither for a thread that brings its own stack.

use std::sync::atomic::{AtomicBool, Ordering};
use std::{mem, ptr};

use libc::{c_int, pthread_attr_t};

use super::InCopy;

/// A multiple of each page size.
const GUARD_BYTES: usize = 64 << 10;

static IS_COPY: AtomicBool = AtomicBool::new(false);

overrides! {
    extern "C";

    // glibc knows no guard page of such a stack, and Rust would then panic in the new thread.
    fn pthread_attr_getguardsize(attributes: *const pthread_attr_t, bytes: *mut usize) -> c_int {
        IS_COPY.load(Ordering::Relaxed).then(|| {
            // SAFETY: the caller provides room for the result.
            unsafe { bytes.write(GUARD_BYTES) };
            0
        })
    }
}

pub(super) fn keep_those_of_parent(_proof: InCopy) {
    IS_COPY.store(true, Ordering::Relaxed);
}

/// The attributes of a thread with a new stack, which is never freed. `None` outside a copy, and if
/// the given ones have a stack already.
///
/// # Safety
/// `given` must be null or initialised.
pub(in crate::overrides) unsafe fn with_new_stack(
    given: *const pthread_attr_t,
) -> Option<pthread_attr_t> {
    if !IS_COPY.load(Ordering::Relaxed) {
        return None;
    }

    // SAFETY: the result is never destroyed, so it may share the memory of the given attributes.
    // The kernel chooses a free address.
    unsafe {
        let mut attributes = mem::zeroed();
        libc::pthread_attr_init(&raw mut attributes);
        attributes = given.as_ref().copied().unwrap_or(attributes);

        let mut start = ptr::null_mut();
        let mut bytes = 0;
        libc::pthread_attr_getstack(&raw const attributes, &raw mut start, &raw mut bytes);
        if !start.is_null() && start.addr().wrapping_add(bytes) != 0 {
            return None;
        }

        libc::pthread_attr_getstacksize(&raw const attributes, &raw mut bytes);
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_STACK;
        let guard = libc::mmap(ptr::null_mut(), GUARD_BYTES + bytes, access, flags, -1, 0);
        let is_made =
            guard != libc::MAP_FAILED && libc::mprotect(guard, GUARD_BYTES, libc::PROT_NONE) == 0;
        assert!(is_made, "a copy has room for a stack");
        libc::pthread_attr_setstack(&raw mut attributes, guard.byte_add(GUARD_BYTES), bytes);
        Some(attributes)
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;
    use std::thread;
    use std::time::Duration;

    use super::super::{SharedWords, start};
    use super::*;

    #[test]
    #[expect(clippy::large_stack_arrays, reason = "they fill the stacks")]
    fn the_threads_of_a_copy_leave_the_stacks_of_its_parent_alone() {
        let borrowed = black_box([7_u8; 100_000]);
        let is_intact = SharedWords::new(1).unwrap();
        let main = |_| {
            // The last one fills glibc's cache of stacks.
            for mebibytes in [2, 2, 2, 2, 64] {
                let fill = || _ = black_box([1_u8; 400_000]);
                thread::Builder::new()
                    .stack_size(mebibytes << 20)
                    .spawn(fill)
                    .unwrap()
                    .join()
                    .unwrap();
            }
            let is_same = black_box(&borrowed).iter().all(|byte| *byte == 7);
            is_intact[0].store(is_same.into(), Ordering::SeqCst);
        };

        // A copy may wait for good for a lock of another test.
        let is_shown = (0..10).any(|_| {
            let mut child =
                thread::scope(|scope| scope.spawn(|| start(main)).join()).unwrap().unwrap();
            for _ in 0..1_000 {
                if !child.has_ended() {
                    thread::sleep(Duration::from_millis(2));
                }
            }
            is_intact[0].load(Ordering::SeqCst) == 1
        });
        assert!(is_shown);
    }
}
