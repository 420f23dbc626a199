//! Notes about the system calls of a program, to find out why two runs differ.
//!
//! A run that is not deterministic is repeated with these notes. The first one that differs names the call with which the
//! difference reaches the kernel. The cause is often an earlier call whose result elara does not control.

use std::cell::Cell;
use std::fmt;

use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;

use crate::calls::INTERRUPTED;
use crate::connection::write_begin;
use crate::guest::Guest;
use crate::kernel::digest::Digest;
use crate::node::context::Machine;
use crate::node::note::{Note, NoteKind};
use crate::process::Process;

thread_local!(static IS_ON: Cell<bool> = const { Cell::new(false) });

/// Executes `run`. Meanwhile, the traces of programs on this thread get a note about each system call.
pub fn with_call_notes<T>(run: impl FnOnce() -> T) -> T {
    IS_ON.set(true);
    let result = run();
    IS_ON.set(false);
    result
}

pub(crate) fn are_on() -> bool {
    IS_ON.get()
}

/// The reason why the system call in a note may return something else in each run; `None` if elara controls the result.
#[must_use]
pub fn why_it_differs(note: &str) -> Option<&'static str> {
    let call = note.strip_prefix("calls ")?;
    let (name, arguments) = call.split_once('(')?;
    Some(match name {
        _ if ["\"/proc/", "\"/sys/"].iter().any(|folder| arguments.starts_with(folder)) => {
            "this file describes the real machine"
        }
        // Without a path, these calls are about an open file, and most programs only need its type.
        "stat" | "lstat" | "newfstatat" | "statx" if !arguments.starts_with("\"\"") => {
            "file times and inode numbers are those of the real machine"
        }
        "getppid" | "gettid" | "fork" | "vfork" | "clone" | "clone3" => {
            "the ids of threads and other processes are those of the real machine"
        }
        "getcwd" => "the path of the program's folder is new in each run",
        "getrusage" | "times" => "the processor time is that of the real machine",
        _ => return None,
    })
}

/// The start of the data that a program writes, and its digest.
struct Content(Vec<u8>);

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_begin(&self.0, f)?;
        write!(f, " with digest {:08x}", Digest::of(&self.0) as u32)
    }
}

impl Guest {
    /// Notes the system call that a thread begins, if the run has such notes. The thread has stopped at its beginning or end.
    pub fn note_call(&mut self, number: u64, machine: &mut Machine<'_>) {
        let Some(thread) = self.threads.get_mut(&number).filter(|_| self.notes_calls) else {
            return;
        };
        let Ok(registers) = ptrace::getregs(thread.id) else { return };
        let result = registers.rax as i64;
        // Only at the beginning, the result is this error.
        if result != -i64::from(libc::ENOSYS) {
            if !INTERRUPTED.contains(&result) {
                thread.noted = None;
            }
            return;
        }
        // The kernel restarts an interrupted call. The interruption depends on the real time.
        let call = (registers.rip, registers.orig_rax);
        let is_restarted = thread.noted.replace(call) == Some(call);
        if !is_restarted && registers.orig_rax as i64 != libc::SYS_restart_syscall {
            let folder = self.folder.path.to_string_lossy();
            let text = described(&thread.process, &registers).replace(&*folder, ".");
            let text = format!("calls {text} in thread {number}");
            machine.note(|| Note::from(text).kind(NoteKind::Routine));
        }
    }
}

/// The name of a system call, and those of its arguments that are the same in identical runs: no addresses, no process ids.
fn described(process: &Process, registers: &Registers) -> String {
    let Registers { rdi: first, rsi: second, rdx: third, .. } = *registers;
    let call = registers.orig_rax as i64;
    let name = NAMES.iter().find(|(number, _)| *number == call);
    let name = name.map_or_else(|| format!("number {call}"), |(_, name)| name[4..].to_owned());
    let arguments = match call {
        libc::SYS_write | libc::SYS_pwrite64 | libc::SYS_sendto => {
            format!("{first}, {}", Content(process.content(second, third as usize)))
        }
        libc::SYS_writev => format!("{first}, {}", Content(process.gathered(second, third))),
        _ if WITH_PATH.contains(&call) => format!("{:?}", process.text(first)),
        _ if WITH_FOLDER_AND_PATH.contains(&call) => format!("{:?}", process.text(second)),
        _ if WITH_DESCRIPTOR.contains(&call) => first.to_string(),
        _ => String::new(),
    };
    format!("{name}({arguments})")
}

/// The system calls whose first argument is the path of a file.
const WITH_PATH: [i64; 14] = [
    libc::SYS_open,
    libc::SYS_creat,
    libc::SYS_stat,
    libc::SYS_lstat,
    libc::SYS_access,
    libc::SYS_readlink,
    libc::SYS_execve,
    libc::SYS_chdir,
    libc::SYS_mkdir,
    libc::SYS_rmdir,
    libc::SYS_unlink,
    libc::SYS_rename,
    libc::SYS_truncate,
    libc::SYS_statfs,
];

/// The system calls whose second argument is a path, relative to a folder.
const WITH_FOLDER_AND_PATH: [i64; 10] = [
    libc::SYS_openat,
    libc::SYS_newfstatat,
    libc::SYS_statx,
    libc::SYS_faccessat,
    libc::SYS_faccessat2,
    libc::SYS_readlinkat,
    libc::SYS_mkdirat,
    libc::SYS_unlinkat,
    libc::SYS_renameat,
    libc::SYS_renameat2,
];

/// Other system calls whose first argument is the descriptor of a file or a socket.
const WITH_DESCRIPTOR: [i64; 18] = [
    libc::SYS_read,
    libc::SYS_pread64,
    libc::SYS_readv,
    libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    libc::SYS_sendmsg,
    libc::SYS_close,
    libc::SYS_fstat,
    libc::SYS_lseek,
    libc::SYS_getdents64,
    libc::SYS_ftruncate,
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_accept,
    libc::SYS_accept4,
    libc::SYS_connect,
];

macro_rules! names {
    ($($name:ident)*) => { &[$((libc::$name, stringify!($name))),*] };
}

/// The names of the common system calls.
static NAMES: &[(i64, &str)] = names![
    SYS_accept SYS_accept4 SYS_access SYS_arch_prctl SYS_bind SYS_brk SYS_chdir SYS_clock_gettime SYS_clock_nanosleep SYS_clone
    SYS_clone3 SYS_close SYS_connect SYS_creat SYS_dup SYS_dup2 SYS_dup3 SYS_epoll_create1 SYS_epoll_ctl SYS_epoll_pwait
    SYS_epoll_pwait2 SYS_epoll_wait SYS_eventfd2 SYS_execve SYS_exit SYS_exit_group SYS_faccessat SYS_faccessat2 SYS_fadvise64
    SYS_fcntl SYS_fdatasync SYS_flock SYS_fork SYS_fstat SYS_fsync SYS_ftruncate SYS_futex SYS_getcwd SYS_getdents64 SYS_getegid
    SYS_geteuid SYS_getgid SYS_getpeername SYS_getpid SYS_getppid SYS_getrandom SYS_getrusage SYS_getsockname SYS_getsockopt
    SYS_gettid SYS_gettimeofday SYS_getuid SYS_ioctl SYS_kill SYS_listen SYS_lseek SYS_lstat SYS_madvise SYS_membarrier
    SYS_mkdir SYS_mkdirat SYS_mlock SYS_mmap SYS_mprotect SYS_mremap SYS_msync SYS_munmap SYS_nanosleep SYS_newfstatat SYS_open
    SYS_openat SYS_pause SYS_pipe SYS_pipe2 SYS_poll SYS_ppoll SYS_prctl SYS_pread64 SYS_prlimit64 SYS_pselect6 SYS_pwrite64
    SYS_read SYS_readlink SYS_readlinkat SYS_readv SYS_recvfrom SYS_recvmsg SYS_rename SYS_renameat SYS_renameat2 SYS_rmdir
    SYS_rseq SYS_rt_sigaction SYS_rt_sigprocmask SYS_rt_sigreturn SYS_rt_sigtimedwait SYS_sched_getaffinity SYS_sched_yield
    SYS_select SYS_sendmsg SYS_sendto SYS_set_robust_list SYS_set_tid_address SYS_setsockopt SYS_shutdown SYS_sigaltstack
    SYS_socket SYS_socketpair SYS_stat SYS_statfs SYS_statx SYS_sync SYS_sysinfo SYS_tgkill SYS_time SYS_times SYS_truncate
    SYS_uname SYS_unlink SYS_unlinkat SYS_vfork SYS_wait4 SYS_waitid SYS_write SYS_writev
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uncontrolled_results_are_a_possible_cause() {
        let why = |call: &str| why_it_differs(&format!("calls {call} in thread 1"));
        assert_eq!(
            why(r#"newfstatat("ids")"#),
            Some("file times and inode numbers are those of the real machine")
        );
        assert_eq!(
            why(r#"openat("/proc/self/stat")"#),
            Some("this file describes the real machine")
        );
        assert_eq!([why(r#"newfstatat("")"#), why(r#"openat("ids")"#), why("read(0)")], [None; 3]);
        assert_eq!(why_it_differs("writes: gettid()"), None);
    }
}
