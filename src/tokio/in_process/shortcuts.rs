//! Direct jumps from a node's C library to elara.
//!
//! A system call of a node normally raises a signal, which takes a few microseconds. The node overwrites the start of its most
//! frequent functions with a jump to [`shortcut`], which takes a fiftieth of that. The results are the same.

#![allow(unsafe_code, reason = "it changes the code of the node's own copy of the C library")]

use std::ptr;

use super::address_space::{PAGE, READ_WRITE, REGION};
use super::switch::{Call, call_elara, read_clock};

/// Stands for the function `syscall`, whose first argument is the number.
const ANY: i64 = -1;

/// Lists functions with their system call, and the number of their arguments.
macro_rules! shortcuts {
    ($($function:ident: $number:expr, $count:literal;)*) => {
        [$((libc::$function as *const () as u64, shortcut::<{ $number }, $count> as *const () as u64)),*]
    };
}

/// Installs the jumps, if the caller is a node in elara's process. No other thread of it may be inside one of these functions.
pub fn install_shortcuts() {
    let shortcuts = shortcuts![
        accept4: libc::SYS_accept4, 4;
        clock_gettime: libc::SYS_clock_gettime, 2;
        close: libc::SYS_close, 1;
        connect: libc::SYS_connect, 3;
        epoll_ctl: libc::SYS_epoll_ctl, 4;
        epoll_wait: libc::SYS_epoll_wait, 4;
        fcntl: libc::SYS_fcntl, 3;
        fdatasync: libc::SYS_fdatasync, 1;
        fsync: libc::SYS_fsync, 1;
        getpeername: libc::SYS_getpeername, 3;
        getsockname: libc::SYS_getsockname, 3;
        getsockopt: libc::SYS_getsockopt, 5;
        pread64: libc::SYS_pread64, 4;
        pwrite64: libc::SYS_pwrite64, 4;
        read: libc::SYS_read, 3;
        recv: libc::SYS_recvfrom, 4;
        recvfrom: libc::SYS_recvfrom, 6;
        send: libc::SYS_sendto, 4;
        sendto: libc::SYS_sendto, 6;
        setsockopt: libc::SYS_setsockopt, 5;
        shutdown: libc::SYS_shutdown, 2;
        socket: libc::SYS_socket, 3;
        syscall: ANY, 6;
        write: libc::SYS_write, 3;
        writev: libc::SYS_writev, 3;
    ];
    for (function, target) in shortcuts.into_iter().filter(|it| REGION.contains(&it.0)) {
        let Ok(distance) = i32::try_from(target as i64 - function as i64 - 5) else { continue };
        // `jmp target`, in 5 bytes
        let jump = [&[0xe9][..], &distance.to_le_bytes()].concat();
        let page = function / PAGE * PAGE;
        let length = (function - page) as usize + jump.len();
        // SAFETY: the function belongs to this node alone. It calls or jumps to other code, so it is not shorter than the jump.
        // Its replacement takes the same registers.
        unsafe {
            if libc::mprotect(page as _, length, READ_WRITE | libc::PROT_EXEC) == 0 {
                ptr::copy_nonoverlapping(jump.as_ptr(), function as *mut u8, jump.len());
            }
        }
    }
}

/// Replaces a function that only makes the system call `NUMBER` with `COUNT` arguments.
///
/// # Safety
/// The caller must be a thread of a node.
#[allow(clippy::too_many_arguments, reason = "`syscall` has seven")]
unsafe extern "C" fn shortcut<const NUMBER: i64, const COUNT: usize>(
    first: u64,
    second: u64,
    third: u64,
    fourth: u64,
    fifth: u64,
    sixth: u64,
    seventh: u64,
) -> i64 {
    let (number, mut args) = match NUMBER {
        ANY => (first as i64, [second, third, fourth, fifth, sixth, seventh]),
        _ => (NUMBER, [first, second, third, fourth, fifth, sixth]),
    };
    args[COUNT..].fill(0);
    // SAFETY: the caller is a thread of a node, and passes valid pointers. Its C library returns the address of its error number.
    unsafe {
        if NUMBER == libc::SYS_clock_gettime
            && let Some(nanos) = read_clock(first as i32)
        {
            *(second as *mut [u64; 2]) = [nanos / 1_000_000_000, nanos % 1_000_000_000];
            return 0;
        }
        let result = call_elara(&Call { number, args, return_address: 0 });
        if result < 0 {
            *libc::__errno_location() = -result as i32;
        }
        result.max(-1)
    }
}
