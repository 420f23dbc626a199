//! Functions of the C library that this program defines itself, so that the linker prefers ours.
//! Outside a run, each passes its call on to the real one.
//!
//! This is the only `unsafe` code in elara. Keep decisions in the parent module.
//!
//! # Safety
//!
//! Each function has the name, the signature and the contract of the one that it replaces, so its
//! callers guarantee what the manual page requires of their pointers. `syscall` and `open` are
//! variadic, which stable Rust cannot define. But on Linux, x86-64 and arm64 pass variadic integers
//! exactly as fixed ones, and an argument that the caller has left out is only passed on.

#![allow(unsafe_code, reason = "symbols of the C library cannot be replaced without it")]

use std::sync::atomic::{AtomicPtr, Ordering};
use std::time::Duration;
use std::{mem, ptr};

use libc::{c_char, c_int, c_long, c_uint, c_void, timespec};

use super::{BLOCKS, CLOCKS, forbid, give_up, on_timed_wait, random_byte, read_clocks};

const SOCKET: &str = "it uses the real network; use `elara_tokio::net`, or `Cluster::traced`";
const FILE: &str = "it changes a real file; use `elara_tokio::fs`, or `Cluster::traced`";
const THREAD: &str = "it starts a thread, as tokio's files, name lookup and `spawn_blocking` do; \
    use those of `elara_tokio`, or `Cluster::traced`";

const EXIT: &str = "it calls `exit`, which would end all tests; use `HostContext::exit`";
const DEADLOCK: &str = "it blocks its only thread for ever, in a lock, a channel or a `block_on`; \
    await an async one, or use `Cluster::traced`";

/// The real time for which a node may wait without a timeout. Another test may hold a lock.
const DEADLOCK_AFTER: timespec = timespec { tv_sec: 60, tv_nsec: 0 };

/// Defines functions whose body gives the result, or `None` to call the real function.
macro_rules! overrides {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $body:block)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            type Function = unsafe extern "C" fn($($type),*) -> $result;
            // No `OnceLock`, because that would call `syscall`.
            static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
            let simulated = $body;
            if let Some(result) = simulated {
                return result;
            }
            let mut real = REAL.load(Ordering::Relaxed);
            if real.is_null() {
                let name = concat!(stringify!($name), "\0");
                // SAFETY: the name ends with a zero.
                real = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) };
                assert!(!real.is_null(), "the C library has {name}");
                REAL.store(real, Ordering::Relaxed);
            }
            // SAFETY: it is the function that the caller has meant, and it gets the same arguments.
            unsafe { mem::transmute::<*mut c_void, Function>(real)($($argument),*) }
        }
    )*};
}

overrides! {
    fn getrandom(bytes: *mut u8, count: usize, flags: c_uint) -> isize {
        // SAFETY: the caller provides room for `count` bytes.
        unsafe { fill(bytes, count) }.map(|()| count as isize)
    }

    fn clock_gettime(clock: c_int, time: *mut timespec) -> c_int {
        read_clocks().map(|clocks| {
            let is_wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
            let now = if is_wall { clocks.wall } else { clocks.monotonic };
            let now = timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() };
            // SAFETY: the caller provides room for a `timespec`.
            unsafe { time.write(now) };
            0
        })
    }

    fn syscall(
        number: c_long, x0: c_long, x1: c_long, x2: c_long, x3: c_long, x4: c_long, x5: c_long
    ) -> c_long {
        match number {
            // SAFETY: these are the arguments of getrandom(2).
            libc::SYS_getrandom => unsafe { fill(x0 as _, x1 as _) }.map(|()| x1),
            // SAFETY: these are the arguments of futex(2).
            libc::SYS_futex => unsafe { futex(x0, x1 as _, x2, x3 as _) },
            _ => None,
        }
    }

    fn nanosleep(time: *const timespec, rest: *mut timespec) -> c_int {
        forbid(BLOCKS).then_some(0)
    }

    fn clock_nanosleep(
        id: c_int, flags: c_int, time: *const timespec, rest: *mut timespec
    ) -> c_int {
        forbid(BLOCKS).then_some(0)
    }

    fn socket(domain: c_int, style: c_int, protocol: c_int) -> c_int {
        forbid(SOCKET).then(|| fail(libc::EACCES))
    }

    fn getaddrinfo(
        host: *const c_char, service: *const c_char, hints: *const c_void, found: *mut c_void
    ) -> c_int {
        forbid(SOCKET).then_some(libc::EAI_FAIL)
    }

    fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        forbid_writing(flags)
    }

    fn open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        forbid_writing(flags)
    }

    fn exit(code: c_int) -> () {
        CLOCKS.get().map(|_| give_up(EXIT))
    }

    fn mkdir(path: *const c_char, mode: c_uint) -> c_int {
        forbid(FILE).then(|| fail(libc::EACCES))
    }

    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        forbid(FILE).then(|| fail(libc::EACCES))
    }

    fn unlink(path: *const c_char) -> c_int {
        forbid(FILE).then(|| fail(libc::EACCES))
    }

    fn unlinkat(directory: c_int, path: *const c_char, flags: c_int) -> c_int {
        forbid(FILE).then(|| fail(libc::EACCES))
    }

    fn pthread_create(
        thread: *mut c_void, attributes: *const c_void, start: *const c_void, argument: *mut c_void
    ) -> c_int {
        forbid(THREAD).then_some(libc::EPERM)
    }
}

/// Writes the next random bytes of this thread's run; `None` on another thread.
///
/// # Safety
/// `bytes` must have room for `count` bytes. They need not be initialised.
unsafe fn fill(bytes: *mut u8, count: usize) -> Option<()> {
    for offset in 0..count {
        // SAFETY: the offset is within the caller's room.
        unsafe { bytes.add(offset).write(random_byte()?) };
    }
    Some(())
}

/// Ends a timed wait of a node at once, and limits any other wait; `None` for all other operations.
///
/// # Safety
/// The arguments must be valid for futex(2).
unsafe fn futex(
    word: c_long,
    operation: c_int,
    value: c_long,
    timeout: *const timespec,
) -> Option<c_long> {
    let is_deadline = match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => false,
        libc::FUTEX_WAIT_BITSET => true,
        _ => return None,
    };
    // SAFETY: the timeout of a wait is null, or points to a `timespec`.
    let Some(time) = (unsafe { timeout.as_ref() }) else {
        let (clocks, limit) = (CLOCKS.take()?, DEADLOCK_AFTER);
        let wait = libc::FUTEX_WAIT | (operation & libc::FUTEX_PRIVATE_FLAG);
        // SAFETY: it is the caller's wait, with a timeout. Without clocks, it is a real one.
        let result = unsafe {
            syscall(libc::SYS_futex, word, wait.into(), value, &raw const limit as _, 0, 0)
        };
        if result < 0 && std::io::Error::last_os_error().raw_os_error() == Some(libc::ETIMEDOUT) {
            give_up(DEADLOCK);
        }
        CLOCKS.set(Some(clocks));
        return Some(result);
    };
    let now = read_clocks()?.monotonic;
    let time = Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
    on_timed_wait(if is_deadline { time.saturating_sub(now) } else { time });
    Some(fail(libc::ETIMEDOUT).into())
}

fn forbid_writing(flags: c_int) -> Option<c_int> {
    let writes = flags & (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT) != 0;
    (writes && forbid(FILE)).then(|| fail(libc::EACCES))
}

/// Sets `errno`, and returns the result of a call that has failed.
fn fail(error: c_int) -> c_int {
    // SAFETY: each thread has an `errno` for all its life.
    unsafe { libc::__errno_location().write(error) };
    -1
}
