//! Fewer stops for a simulated service.
//!
//! A traced program stops at each system call that may block, which takes about 30 microseconds. But most calls of tokio find
//! data, or return at once because the socket is non-blocking. The functions here replace those of the C library in the test
//! program, and make such calls with the mark [`UNTRACED`], which elara's filter lets pass. All other calls stay as they are.

#![allow(unsafe_code, reason = "the C library's functions have pointers")]

use std::arch::asm;
use std::ffi::{CStr, CString, c_char, c_int, c_long, c_void};
use std::hint::black_box;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{mem, ptr};

use elara::process::UNTRACED;
use libc::{addrinfo, epoll_event, iovec, size_t, socklen_t, ssize_t};

use crate::Node;

/// The size of the cluster; 0 if this process is not a node.
static NODES: AtomicU32 = AtomicU32::new(0);

/// The number of consecutive reads without data.
static EMPTY_READS: AtomicU32 = AtomicU32::new(0);

/// Of the consecutive reads without data, elara traces only the 16th, the 32nd and so on. A program that reads in a loop must
/// stop now and then, so that time advances.
const TRACED_READS: u32 = 16;

/// From now on, this process is a node.
pub(crate) fn activate(nodes: u32) {
    // The linker uses these functions only if something refers to them.
    black_box([
        recv as *const (),
        read as *const (),
        write as *const (),
        writev as *const (),
        epoll_wait as *const (),
        getaddrinfo as *const (),
    ]);
    NODES.store(nodes, Ordering::Relaxed);
}

/// Makes a system call at which the program does not stop. Returns the kernel's result: a negative number is an error.
///
/// # Safety
/// The arguments must be valid for this call.
unsafe fn untraced(call: c_long, [first, second, third, fourth, fifth]: [usize; 5]) -> isize {
    let result;
    // SAFETY: the caller guarantees valid arguments. The mark must not stay in its register, which many calls do not set.
    #[cfg(target_arch = "x86_64")]
    unsafe {
        asm!(
            "syscall",
            "xor r9d, r9d",
            inlateout("rax") call as isize => result,
            in("rdi") first,
            in("rsi") second,
            in("rdx") third,
            in("r10") fourth,
            in("r8") fifth,
            inlateout("r9") UNTRACED => _,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    // SAFETY: as above.
    #[cfg(target_arch = "aarch64")]
    unsafe {
        asm!(
            "svc #0",
            "mov x5, xzr",
            in("x8") call,
            inlateout("x0") first => result,
            in("x1") second,
            in("x2") third,
            in("x3") fourth,
            in("x4") fifth,
            inlateout("x5") UNTRACED => _,
            options(nostack),
        );
    }
    result
}

/// Whether reads from this descriptor return at once, and elara need not see them. It must see those from UDP sockets, because it
/// knows the senders of the datagrams.
fn is_free_to_read(descriptor: c_int) -> bool {
    // SAFETY: this call has no pointer.
    let flags = unsafe { libc::fcntl(descriptor, libc::F_GETFL) };
    if flags == -1 || flags & libc::O_NONBLOCK == 0 {
        return false;
    }
    let (mut kind, mut size) = (0, size_of::<c_int>() as socklen_t);
    let (level, option) = (libc::SOL_SOCKET as usize, libc::SO_TYPE as usize);
    let (kind_at, size_at) = (&raw mut kind as usize, &raw mut size as usize);
    // SAFETY: the pointers are those of an integer and of its size. If this is no socket, nothing is written.
    unsafe {
        untraced(libc::SYS_getsockopt, [descriptor as usize, level, option, kind_at, size_at])
    };
    kind != libc::SOCK_DGRAM
}

/// Reads without a stop, if this is possible.
///
/// # Safety
/// The buffer must have this length.
unsafe fn read_untraced(
    call: c_long,
    descriptor: c_int,
    (buffer, length): (*mut c_void, size_t),
    flags: c_int,
) -> Option<ssize_t> {
    if NODES.load(Ordering::Relaxed) == 0 || !is_free_to_read(descriptor) {
        return None;
    }
    let arguments = [descriptor as usize, buffer as usize, length, flags as usize, 0];
    // SAFETY: the caller guarantees the length of the buffer.
    let result = unsafe { untraced(call, arguments) };
    if result >= 0 {
        EMPTY_READS.store(0, Ordering::Relaxed);
        return Some(result);
    }
    let count = EMPTY_READS.fetch_add(1, Ordering::Relaxed) + 1;
    (!count.is_multiple_of(TRACED_READS)).then(|| with_errno(result))
}

/// Converts a result of the kernel to one of the C library.
fn with_errno(result: isize) -> ssize_t {
    if result < 0 {
        // SAFETY: the C library returns the address of this thread's error number.
        unsafe { *libc::__errno_location() = -result as c_int };
    }
    result.max(-1)
}

/// Writes, and stops only if the descriptor is that of a file.
///
/// # Safety
/// The arguments must be valid for this call.
unsafe fn write_with(call: c_long, descriptor: c_int, data: usize, count: usize) -> ssize_t {
    // SAFETY: `stat` consists of numbers, so zeros are valid. The caller guarantees the arguments of the write.
    unsafe {
        let mut file: libc::stat = mem::zeroed();
        if NODES.load(Ordering::Relaxed) != 0
            && descriptor > libc::STDERR_FILENO
            && libc::syscall(libc::SYS_fstat, descriptor, &raw mut file) == 0
            && file.st_mode & libc::S_IFMT != libc::S_IFREG
        {
            return with_errno(untraced(call, [descriptor as usize, data, count, 0, 0]));
        }
        libc::syscall(call, descriptor, data, count, 0_usize, 0_usize, 0_usize) as ssize_t
    }
}

/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(descriptor: c_int, buffer: *const c_void, length: size_t) -> ssize_t {
    // SAFETY: the caller guarantees the length of the buffer.
    unsafe { write_with(libc::SYS_write, descriptor, buffer as usize, length) }
}

/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn writev(descriptor: c_int, buffers: *const iovec, count: c_int) -> ssize_t {
    // SAFETY: the caller guarantees the number of the buffers, and their lengths.
    unsafe { write_with(libc::SYS_writev, descriptor, buffers as usize, count as usize) }
}

/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn recv(
    descriptor: c_int,
    buffer: *mut c_void,
    length: size_t,
    flags: c_int,
) -> ssize_t {
    // SAFETY: the caller guarantees the length of the buffer. There is no address to write to.
    unsafe {
        read_untraced(libc::SYS_recvfrom, descriptor, (buffer, length), flags).unwrap_or_else(
            || libc::recvfrom(descriptor, buffer, length, flags, ptr::null_mut(), ptr::null_mut()),
        )
    }
}

/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn read(descriptor: c_int, buffer: *mut c_void, length: size_t) -> ssize_t {
    // SAFETY: the caller guarantees the length of the buffer.
    unsafe {
        read_untraced(libc::SYS_read, descriptor, (buffer, length), 0).unwrap_or_else(|| {
            libc::syscall(libc::SYS_read, descriptor, buffer, length, 0_usize, 0_usize, 0_usize)
                as ssize_t
        })
    }
}

/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    instance: c_int,
    events: *mut epoll_event,
    length: c_int,
    timeout: c_int,
) -> c_int {
    if NODES.load(Ordering::Relaxed) != 0 {
        let arguments = [instance as usize, events as usize, length as usize, 0, 0];
        // SAFETY: the caller guarantees the length of the buffer. The timeout is 0, and there is no signal mask.
        let count = unsafe { untraced(libc::SYS_epoll_pwait, arguments) };
        if count > 0 {
            return count as c_int;
        }
    }
    // SAFETY: as above. No signals are blocked.
    unsafe { libc::epoll_pwait(instance, events, length, timeout, ptr::null()) }
}

type GetAddressInfo = unsafe extern "C" fn(
    *const c_char,
    *const c_char,
    *const addrinfo,
    *mut *mut addrinfo,
) -> c_int;

/// Resolves the names of nodes without a DNS query.
///
/// # Safety
/// As for the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    host: *const c_char,
    port: *const c_char,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: the caller guarantees that a host name ends with a zero.
    let name = (!host.is_null()).then(|| unsafe { CStr::from_ptr(host) });
    let address = name.and_then(address_of);
    let host = address.as_ref().map_or(host, |address| address.as_ptr());
    // SAFETY: the next function with this name is that of the C library, and has this type.
    unsafe {
        let next = libc::dlsym(libc::RTLD_NEXT, c"getaddrinfo".as_ptr());
        assert!(!next.is_null(), "the C library resolves host names");
        mem::transmute::<*mut c_void, GetAddressInfo>(next)(host, port, hints, result)
    }
}

/// The address of a node, as text.
fn address_of(name: &CStr) -> Option<CString> {
    let number: u32 = name.to_str().ok()?.strip_prefix('n')?.parse().ok()?;
    let nodes = NODES.load(Ordering::Relaxed);
    let node = (1..=nodes).contains(&number).then(|| Node { index: number - 1, nodes })?;
    CString::new(node.address().to_string()).ok()
}
