//! Lets the thread of a run execute the code of another thread, which sleeps meanwhile.
//!
//! That code runs as a coroutine, on the stack of the sleeping thread and with its *thread
//! pointer*, the register by which code finds its thread-locals. So it has the thread-locals, the
//! `pthread_t` and the stack of that thread, but a switch needs no help from the kernel. Only the
//! kernel sees the thread of the run, as in `gettid`.

use std::arch::asm;
use std::cell::Cell;
use std::mem::{self, ManuallyDrop};
use std::ptr::{self, NonNull};

use corosensei::stack::{STACK_ALIGNMENT, Stack, StackPointer};
use corosensei::{CoroutineResult, Yielder};
use libc::{c_long, sigset_t};

use super::seccomp::execute;

/// The part of its stack that the sleeping thread keeps for itself.
const KEPT_BYTES: usize = 32 << 10;

/// The smallest stack that leaves room for that, and for the thread-locals at its top.
pub(super) const STACK_BYTES_MIN: usize = 128 << 10;

/// The size of a set of signals in the kernel.
const MASK_BYTES: c_long = 8;

type Code = corosensei::Coroutine<(), (), (), RestOfStack>;

/// The code of one thread.
#[derive(Default)]
pub(super) struct Coroutine {
    /// Set while the code is suspended. It is never unwound, because that would run destructors.
    suspended: Cell<Option<ManuallyDrop<Code>>>,
    /// Set from the start of the code until it returns.
    yielder: Cell<Option<NonNull<Yielder<(), ()>>>>,
    thread_pointer: Cell<usize>,
}

struct RestOfStack {
    base: StackPointer,
    limit: StackPointer,
}

// SAFETY: it is the unused end of a thread's stack, which has that thread's guard page. The limit
// is a little too low, but only corosensei's handler of traps reads it, and we use none.
unsafe impl Stack for RestOfStack {
    fn base(&self) -> StackPointer {
        self.base
    }

    fn limit(&self) -> StackPointer {
        self.limit
    }
}

impl Coroutine {
    /// Makes `code` the coroutine, and calls `sleep`. All signals are blocked meanwhile, because a
    /// handler would use this thread's `errno`.
    ///
    /// # Safety
    /// This thread must be near the top of a stack of this size, which is at least
    /// [`STACK_BYTES_MIN`]. `sleep` must use no thread-local, and may return only after `code` has.
    pub unsafe fn lend(&self, code: &mut dyn FnMut(), stack_bytes: usize, sleep: impl FnOnce()) {
        let here = (&raw const stack_bytes).addr();
        let [base, limit] = [KEPT_BYTES, stack_bytes].map(|below| {
            StackPointer::new((here - below) & !(STACK_ALIGNMENT - 1)).expect("no stack is at 0")
        });
        let main = |yielder: &Yielder<(), ()>, ()| {
            self.yielder.set(Some(yielder.into()));
            code();
            self.yielder.set(None);
        };
        self.thread_pointer.set(thread_pointer());

        // SAFETY: this call lasts until `main` has returned, and zeros are a valid set of signals.
        unsafe {
            let main = Code::with_stack_unchecked(RestOfStack { base, limit }, main);
            self.suspended.set(Some(ManuallyDrop::new(main)));

            let mut mask = mem::zeroed();
            libc::sigfillset(&raw mut mask);
            swap_signal_mask(&mut mask);
            sleep();
            swap_signal_mask(&mut mask);
        }
    }

    /// Executes the code until it suspends itself. Returns `false` if it has returned instead, now
    /// or earlier.
    // The compiler must not move a use of a thread-local between the two changes of the register.
    #[inline(never)]
    pub fn resume(&self) -> bool {
        let Some(mut code) = self.suspended.take() else { return false };
        let own = thread_pointer();
        // SAFETY: the thread that owns these thread-locals sleeps until the code has returned.
        unsafe { set_thread_pointer(self.thread_pointer.get()) };
        let result = code.resume(());
        // SAFETY: it is this thread's own.
        unsafe { set_thread_pointer(own) };

        let is_suspended = matches!(result, CoroutineResult::Yield(()));
        self.suspended.set(is_suspended.then_some(code));
        is_suspended
    }

    /// Returns from [`resume`](Self::resume), and goes on at the next one. Returns `false` at once
    /// if the code has returned.
    ///
    /// # Safety
    /// Only code that has the thread pointer of the lending thread may call this.
    pub unsafe fn suspend(&self) -> bool {
        // SAFETY: the yielder lives while it is set, and the caller is then the coroutine.
        self.yielder.get().map(|yielder| unsafe { yielder.as_ref() }.suspend(())).is_some()
    }
}

/// Exchanges this thread's signal mask with `mask`, which our `pthread_sigmask` would ignore.
fn swap_signal_mask(mask: &mut sigset_t) {
    let mask = ptr::from_mut(mask) as c_long;
    // SAFETY: the kernel reads the start of this set, and then writes it.
    unsafe {
        execute(libc::SYS_rt_sigprocmask, &[libc::SIG_SETMASK.into(), mask, mask, MASK_BYTES])
    };
}

fn thread_pointer() -> usize {
    let pointer;
    // SAFETY: it only reads. On x86-64, the ABI keeps the pointer at the place to which it points.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("mov {}, qword ptr fs:[0]", out(reg) pointer, options(nostack, preserves_flags));
        #[cfg(target_arch = "aarch64")]
        asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack, preserves_flags));
    }
    pointer
}

/// # Safety
/// It must be the pointer of a living thread, with which no other code runs.
#[cfg(target_arch = "aarch64")]
unsafe fn set_thread_pointer(pointer: usize) {
    // SAFETY: the caller says so.
    unsafe { asm!("msr tpidr_el0, {}", in(reg) pointer, options(nostack, preserves_flags)) };
}

/// # Safety
/// It must be the pointer of a living thread, with which no other code runs.
#[cfg(target_arch = "x86_64")]
unsafe fn set_thread_pointer(pointer: usize) {
    /// Source: Linux's arch/x86/include/uapi/asm/{hwcap2,prctl}.h.
    const HWCAP2_FSGSBASE: libc::c_ulong = 2;
    const ARCH_SET_FS: c_long = 0x1002;

    // SAFETY: the caller says so. Linux before 5.9 and valgrind do not allow the instruction.
    unsafe {
        if libc::getauxval(libc::AT_HWCAP2) & HWCAP2_FSGSBASE == 0 {
            execute(libc::SYS_arch_prctl, &[ARCH_SET_FS, pointer as c_long]);
        } else {
            asm!("wrfsbase {}", in(reg) pointer, options(nostack, preserves_flags));
        }
    }
}
