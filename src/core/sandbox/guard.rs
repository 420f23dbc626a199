//! Decides which real system calls the threads of a service's run may make.
//!
//! The overrides see only calls of the C library, and no list of them is complete. So a seccomp
//! filter lets the kernel stop each system call but the [`HARMLESS`] ones. [`judge`] then decides
//! about it, and refuses whatever it does not know. The filter stays for the life of a thread, so
//! it also holds between turns, and in the destructors of thread-locals.
//!
//! This prevents accidents. It is no defence against hostile code, which shares our memory.

pub(crate) mod filter;
mod names;

use std::ffi::{c_int, c_long};
use std::path::Path;
use std::thread;

use crate::posix::DESCRIPTORS;
use crate::real_files::{NULL_DEVICE, is_real, is_visible};
use crate::{Escape, in_turn, is_confined};

/// The calls that concern only the memory, the locks and the life of a thread, or that only ask
/// about the process. Allocators make some with a lock held, and the C library with all signals
/// blocked, so they must never reach a signal handler.
const HARMLESS: [c_long; 36] = [
    libc::SYS_futex,
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_mbind,
    libc::SYS_get_mempolicy,
    libc::SYS_membarrier,
    libc::SYS_mincore,
    libc::SYS_mlock,
    libc::SYS_mlock2,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_munlock,
    libc::SYS_munmap,
    libc::SYS_exit,
    libc::SYS_restart_syscall,
    libc::SYS_rseq,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_yield,
    libc::SYS_set_robust_list,
    libc::SYS_sigaltstack,
    libc::SYS_clock_getres,
    libc::SYS_getcpu,
    libc::SYS_getcwd,
    libc::SYS_getegid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getpid,
    libc::SYS_getpriority,
    libc::SYS_getrusage,
    libc::SYS_gettid,
    libc::SYS_getuid,
    libc::SYS_sched_getaffinity,
    libc::SYS_sched_getparam,
    libc::SYS_sched_getscheduler,
    libc::SYS_sysinfo,
];

/// The calls that are harmless if their first argument is a real descriptor, as that of a fixture.
const READING: [c_long; 6] = [
    libc::SYS_fstat,
    libc::SYS_getdents64,
    libc::SYS_lseek,
    libc::SYS_pread64,
    libc::SYS_read,
    libc::SYS_readv,
];

/// Source: Linux's include/uapi/linux/prctl.h.
const PR_GET_AUXV: c_int = 0x4155_5856;
/// The libc crate lacks it on arm64.
const SYS_FADVISE64: c_long = if cfg!(target_arch = "x86_64") { 221 } else { 223 };

/// A system call that the filter has stopped.
pub(crate) struct Call<'a> {
    pub number: c_long,
    pub arguments: [c_long; 6],
    /// Reads the path to which an argument points.
    pub path: &'a dyn Fn(c_long) -> &'a Path,
    /// Whether the C library has made it.
    pub is_of_c_library: &'a dyn Fn() -> bool,
    /// Whether a real descriptor is that of `/dev/null`.
    pub is_null_device: fn(c_int) -> bool,
}

/// The guard's decision about a [`Call`].
pub(crate) enum Decision {
    /// The kernel executes it.
    Execute,
    /// It has this result, and no effect.
    Return(c_long),
    /// The override of the same name serves it.
    Override,
    /// It ends the process.
    Exit,
    /// It fails, and so does the test.
    Refuse(Escape),
}

/// Decides about a call of this thread. It allocates only for a call that no allocator makes.
pub(crate) fn judge(call: &Call<'_>) -> Decision {
    let [first, second, third, fourth, fifth, _] = call.arguments;
    let fd = first as c_int;
    let execute_if = |is_harmless| if is_harmless { Decision::Execute } else { refusal(call) };
    let look_up = |directory, path| execute_if(may_look_up(directory, (call.path)(path)));
    let open = |directory, path, flags: c_long| {
        let changes = libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC;
        match flags as c_int & changes {
            _ if (call.path)(path) == Path::new(NULL_DEVICE) => Decision::Execute,
            0 => look_up(directory, path),
            _ => refusal(call),
        }
    };

    match call.number {
        libc::SYS_openat => open(fd, second, third),
        // The C library checks that it is not in a `chroot`.
        libc::SYS_newfstatat if (call.path)(second) == Path::new("/") => Decision::Execute,
        libc::SYS_faccessat
        | libc::SYS_faccessat2
        | libc::SYS_newfstatat
        | libc::SYS_readlinkat
        | libc::SYS_statx => look_up(fd, second),
        libc::SYS_statfs => look_up(libc::AT_FDCWD, first),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open => open(libc::AT_FDCWD, first, second),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_access | libc::SYS_lstat | libc::SYS_readlink | libc::SYS_stat => {
            look_up(libc::AT_FDCWD, first)
        }

        libc::SYS_write | libc::SYS_writev => execute_if((call.is_null_device)(fd)),
        // The standard streams are those of the test program.
        libc::SYS_close if fd <= libc::STDERR_FILENO => Decision::Return(0),
        // It asks a daemon about a user, and then reads the system's files. Or it writes to syslog.
        libc::SYS_socket if fd == libc::AF_UNIX && (call.is_of_c_library)() => {
            Decision::Return((-libc::EAFNOSUPPORT).into())
        }
        libc::SYS_fstatfs => execute_if(fd < DESCRIPTORS.start),
        libc::SYS_fcntl => {
            let harmless = [libc::F_DUPFD_CLOEXEC, libc::F_GETFD, libc::F_GETFL, libc::F_SETFD];
            execute_if(fd < DESCRIPTORS.start && harmless.contains(&(second as c_int)))
        }
        // These ask whether the descriptor is a terminal, and for its size.
        libc::SYS_ioctl
            if [libc::TCGETS, libc::TCGETS2, libc::TIOCGWINSZ].contains(&(second as _)) =>
        {
            match fd {
                ..=libc::STDERR_FILENO => Decision::Execute,
                _ => Decision::Return((-libc::ENOTTY).into()),
            }
        }
        libc::SYS_mmap => {
            let writes = third as c_int & libc::PROT_WRITE != 0;
            let is_shared = fourth as c_int & libc::MAP_SHARED != 0;
            execute_if((fifth as c_int) < DESCRIPTORS.start && !(writes && is_shared))
        }

        libc::SYS_clock_gettime
        | libc::SYS_clock_nanosleep
        | libc::SYS_getrandom
        | libc::SYS_nanosleep
        | libc::SYS_uname => Decision::Override,
        libc::SYS_exit_group => Decision::Exit,

        // A node's handler would be that of the whole test program. No signal reaches a node, but
        // those of a crash belong to the sandbox.
        libc::SYS_rt_sigaction if second == 0 || !is_confined() => Decision::Execute,
        libc::SYS_rt_sigaction if !crate::overrides::is_own_signal(fd) => Decision::Return(0),
        libc::SYS_prlimit64 if third == 0 => Decision::Execute,
        libc::SYS_prctl => execute_if(
            [libc::PR_GET_THP_DISABLE, libc::PR_SET_THP_DISABLE, PR_GET_AUXV].contains(&fd),
        ),
        // Advice and tuning change nothing that the simulation has.
        SYS_FADVISE64
        | libc::SYS_prlimit64
        | libc::SYS_sched_setaffinity
        | libc::SYS_setpriority => Decision::Return(0),
        _ => refusal(call),
    }
}

fn refusal(call: &Call<'_>) -> Decision {
    Decision::Refuse(Escape::SystemCall(names::name_of(call.number)))
}

/// Whether the running code may read this real path, which starts at the open `directory`. If a
/// node means a path on its own disk, the real one would give a wrong answer.
fn may_look_up(directory: c_int, path: &Path) -> bool {
    if directory != libc::AT_FDCWD && path.is_relative() {
        return directory < DESCRIPTORS.start;
    }
    // Allocators read these.
    if path.starts_with("/proc") || path.starts_with("/sys") || thread::panicking() {
        return true;
    }

    let may = in_turn(|run| match run.runtime.get() {
        Some(runtime) if runtime.posix.is_some() => is_real(run, path),
        Some(_) => is_visible(run, libc::AT_FDCWD, path),
        None => true,
    });
    may.unwrap_or(true)
}
