//! Functions of the C library that this program defines itself, so that the linker prefers ours.
//! Outside a run, each passes its call on to the real one.
//!
//! This is the only `unsafe` code in elara. Keep decisions in the parent module.
//!
//! `forbid` returns true in a simulated node, and then fails the test with its argument as the
//! reason. Elsewhere it returns false, so the real call goes ahead.
//!
//! # Safety
//!
//! Each function has the name, the signature and the contract of the one that it replaces, so its
//! callers guarantee what the manual page requires of their pointers. `syscall` and `open*` are
//! variadic, which stable Rust cannot define. But on Linux, x86-64 and arm64 pass variadic integers
//! exactly as fixed ones, and an argument that the caller has left out is only passed on.

#![allow(unsafe_code, reason = "symbols of the C library cannot be replaced without it")]

use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::sync::atomic::{AtomicPtr, Ordering};
use std::time::Duration;
use std::{mem, ptr};

use libc::{c_char, c_int, c_long, c_uint, c_void, timespec};

use super::real_files::may_read;
use super::{
    BLOCKS, HAS_UNWOUND, PROCESS_ID, PROCESSORS, abort_tests, forbid, is_in_node, on_timed_wait,
    random_byte, read_clocks,
};

const SOCKET: &str = "it uses the real network; use `elara_tokio::net`, or `Cluster::traced`";
const FILE: &str = "it changes a real file; use `elara_tokio::fs`, or `Cluster::traced`";
const THREAD: &str = "it starts a thread, as tokio's files, name lookup and `spawn_blocking` do; \
    use those of `elara_tokio`, or `Cluster::traced`";

const EXIT: &str = "it calls `exit`, which would end all tests; use `HostContext::exit`";
const CHILD: &str = "it starts a real process; use `Cluster::traced`";

/// Defines functions whose body gives the result, or `None` to call the real function.
macro_rules! overrides {
    (
        extern $abi:literal;
        $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $body:block)*
    ) => {$(
        #[unsafe(no_mangle)]
        unsafe extern $abi fn $name($($argument: $type),*) -> $result {
            type Function = unsafe extern $abi fn($($type),*) -> $result;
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
    extern "C-unwind";

    // Each panic passes here, whichever hook is set.
    fn _Unwind_RaiseException(exception: *mut c_void) -> c_int {
        HAS_UNWOUND.set(true);
        None
    }
}

overrides! {
    extern "C";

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
            libc::SYS_futex => unsafe { futex(x1 as _, x3 as _) },
            _ => None,
        }
    }

    fn nanosleep(time: *const timespec, rest: *mut timespec) -> c_int {
        // A node that blocks its thread fails the test. The call succeeds (0) without sleeping.
        forbid(BLOCKS).then_some(0)
    }

    fn clock_nanosleep(
        id: c_int, flags: c_int, time: *const timespec, rest: *mut timespec
    ) -> c_int {
        // A node that blocks its thread fails the test. The call succeeds (0) without sleeping.
        forbid(BLOCKS).then_some(0)
    }

    fn socket(domain: c_int, style: c_int, protocol: c_int) -> c_int {
        forbid(SOCKET).then(|| fail_with_errno(libc::EACCES))
    }

    fn getaddrinfo(
        host: *const c_char, service: *const c_char, hints: *const c_void, found: *mut c_void
    ) -> c_int {
        forbid(SOCKET).then_some(libc::EAI_FAIL)
    }

    fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(libc::AT_FDCWD, path, flags) }
    }

    fn open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(libc::AT_FDCWD, path, flags) }
    }

    fn openat(directory: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(directory, path, flags) }
    }

    fn openat64(directory: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(directory, path, flags) }
    }

    fn statx(
        directory: c_int, path: *const c_char, flags: c_int, mask: c_uint, found: *mut c_void
    ) -> c_int {
        // SAFETY: the caller provides a path, or null to ask whether the function exists.
        unsafe { deny_open(directory, path, libc::O_RDONLY) }
    }

    fn access(path: *const c_char, mode: c_int) -> c_int {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(libc::AT_FDCWD, path, libc::O_RDONLY) }
    }

    fn opendir(path: *const c_char) -> *mut c_void {
        // SAFETY: the caller provides a path.
        unsafe { deny_open(libc::AT_FDCWD, path, libc::O_RDONLY) }.map(|_| ptr::null_mut())
    }

    fn sched_getaffinity(process: c_int, bytes: usize, mask: *mut u8) -> c_int {
        // A node sees the same number of processors on every computer.
        (is_in_node() && bytes > 0).then(|| {
            // SAFETY: the caller provides room for `bytes` bytes, and that is at least one.
            unsafe {
                mask.write_bytes(0, bytes);
                mask.write((1 << PROCESSORS) - 1);
            }
            0
        })
    }

    fn getpid() -> c_int {
        is_in_node().then_some(PROCESS_ID)
    }

    fn fork() -> c_int {
        forbid(CHILD).then(|| fail_with_errno(libc::EPERM))
    }

    fn posix_spawnp(
        child: *mut c_int, file: *const c_char, actions: *const c_void, attributes: *const c_void,
        arguments: *const c_void, environment: *const c_void
    ) -> c_int {
        forbid(CHILD).then_some(libc::EPERM)
    }

    fn exit(code: c_int) -> () {
        is_in_node().then(|| abort_tests(EXIT))
    }

    fn mkdir(path: *const c_char, mode: c_uint) -> c_int {
        forbid_change()
    }

    fn rmdir(path: *const c_char) -> c_int {
        forbid_change()
    }

    fn symlink(target: *const c_char, path: *const c_char) -> c_int {
        forbid_change()
    }

    fn linkat(
        from_directory: c_int, from: *const c_char, to_directory: c_int, to: *const c_char,
        flags: c_int
    ) -> c_int {
        forbid_change()
    }

    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        forbid_change()
    }

    fn unlink(path: *const c_char) -> c_int {
        forbid_change()
    }

    fn unlinkat(directory: c_int, path: *const c_char, flags: c_int) -> c_int {
        forbid_change()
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

/// Makes a node's timed futex wait time out at once, and tells the simulation how long it would
/// have slept. An idle tokio sleeps in this way. `None` lets the real call handle all other
/// operations.
///
/// # Safety
/// The arguments must be valid for futex(2).
unsafe fn futex(operation: c_int, timeout: *const timespec) -> Option<c_long> {
    let is_deadline = match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => false,
        libc::FUTEX_WAIT_BITSET => true,
        _ => return None,
    };

    // SAFETY: the timeout of a wait is null, or points to a `timespec`.
    let time = unsafe { timeout.as_ref() }?;
    let now = read_clocks()?.monotonic;
    let time = Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
    on_timed_wait(if is_deadline { time.saturating_sub(now) } else { time });
    Some(fail_with_errno(libc::ETIMEDOUT).into())
}

/// Fails a node's call that may not open this file; `None` if it may, or outside a node. A relative
/// `path` starts at the open `directory`.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn deny_open(directory: c_int, path: *const c_char, flags: c_int) -> Option<c_int> {
    if !is_in_node() || path.is_null() {
        return None;
    }
    if flags & (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT) != 0 {
        return forbid_change();
    }

    // SAFETY: it is not null, so it ends with a zero.
    let path = OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes());
    (!may_read(directory, path.as_ref())).then(|| fail_with_errno(libc::ENOENT))
}

/// Refuses a simulated node's change to a real file with `EACCES`, and fails the test. Outside a
/// node it returns `None`, which lets the real call go ahead.
fn forbid_change() -> Option<c_int> {
    forbid(FILE).then(|| fail_with_errno(libc::EACCES))
}

/// Sets `errno`, and returns the result of a call that has failed.
fn fail_with_errno(error: c_int) -> c_int {
    // SAFETY: each thread has an `errno` for all its life.
    unsafe { libc::__errno_location().write(error) };
    -1
}
