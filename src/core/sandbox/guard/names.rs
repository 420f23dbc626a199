//! The names of the system calls that the guard is likely to refuse.

use std::ffi::c_long;

use elara_base::primitives::names::interned;

macro_rules! names {
    ($($call:ident)*) => { &[$((libc::$call, stringify!($call))),*] };
}

const NAMES: &[(c_long, &str)] = names!(
    SYS_accept SYS_accept4 SYS_bind SYS_chdir SYS_chroot SYS_clock_settime SYS_clone SYS_close
    SYS_close_range SYS_connect SYS_copy_file_range SYS_dup SYS_dup3 SYS_epoll_create1
    SYS_epoll_ctl SYS_epoll_pwait SYS_eventfd2 SYS_execve SYS_execveat SYS_faccessat SYS_faccessat2
    SYS_fallocate SYS_fchdir SYS_fchmod SYS_fchmodat SYS_fchown SYS_fchownat SYS_fcntl
    SYS_fdatasync SYS_flock SYS_fstat SYS_fstatfs SYS_fsync SYS_ftruncate SYS_getdents64
    SYS_getpeername SYS_getppid SYS_getsockname SYS_getsockopt SYS_gettimeofday SYS_getxattr
    SYS_inotify_init1 SYS_io_setup SYS_io_uring_enter SYS_io_uring_setup SYS_ioctl SYS_kill
    SYS_linkat SYS_listen SYS_listxattr SYS_lseek SYS_memfd_create SYS_mkdirat SYS_mknodat
    SYS_mlockall SYS_mmap SYS_mount SYS_msync SYS_newfstatat SYS_openat SYS_openat2 SYS_pipe2
    SYS_ppoll SYS_prctl SYS_pread64 SYS_preadv SYS_preadv2 SYS_pselect6 SYS_pwrite64 SYS_pwritev
    SYS_pwritev2 SYS_read SYS_readlinkat SYS_readv SYS_recvfrom SYS_recvmmsg SYS_recvmsg
    SYS_renameat2 SYS_rt_sigaction SYS_rt_sigtimedwait SYS_sendmmsg SYS_sendmsg SYS_sendto
    SYS_setgid SYS_setitimer SYS_setsid SYS_setsockopt SYS_setuid SYS_setxattr SYS_shmget
    SYS_shutdown SYS_signalfd4 SYS_socket SYS_socketpair SYS_splice SYS_statfs SYS_statx
    SYS_symlinkat SYS_sync SYS_syncfs SYS_tgkill SYS_timer_create SYS_timerfd_create SYS_times
    SYS_truncate SYS_umask SYS_unlinkat SYS_unshare SYS_utimensat SYS_wait4 SYS_waitid SYS_write
    SYS_writev
);

/// Newer architectures lack these.
#[cfg(target_arch = "x86_64")]
const OLDER_NAMES: &[(c_long, &str)] = names!(
    SYS_access SYS_alarm SYS_chmod SYS_chown SYS_creat SYS_dup2 SYS_epoll_wait SYS_fork SYS_link
    SYS_lstat SYS_mkdir SYS_open SYS_pause SYS_pipe SYS_poll SYS_readlink SYS_rename SYS_renameat
    SYS_rmdir SYS_select SYS_sendfile SYS_stat SYS_symlink SYS_unlink SYS_vfork
);
#[cfg(not(target_arch = "x86_64"))]
const OLDER_NAMES: &[(c_long, &str)] = &[];

/// The name of a call, or else its number.
pub(super) fn name_of(number: c_long) -> &'static str {
    match NAMES.iter().chain(OLDER_NAMES).find(|(known, _)| *known == number) {
        Some((_, name)) => &name["SYS_".len()..],
        None => interned(&format!("number {number}")),
    }
}
