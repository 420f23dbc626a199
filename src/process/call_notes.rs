//! Notes about the system calls of a program, to find out why two runs differ.
//!
//! A run that is not deterministic is repeated with these notes. The first one that differs names the call with which the
//! difference reaches the kernel. The cause is often an earlier call whose result elara does not control.

use std::cell::Cell;
use std::fmt;

use elara_base::node::context::Machine;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::digest::Digest;

use crate::arch::{INTERRUPTED, SyscallStop, sys};
use crate::connection::write_preview;
use crate::guest::{Guest, ThreadId};
use crate::memory::Memory;

thread_local!(static IS_ENABLED: Cell<bool> = const { Cell::new(false) });

/// The note about a program whose addresses are not the same in each run.
const MOVED: &str = "starts in elara's process";

/// Executes `run`. Meanwhile, the traces of programs on this thread get a note about each system call.
pub fn with_call_notes<T>(run: impl FnOnce() -> T) -> T {
    IS_ENABLED.set(true);
    let result = run();
    IS_ENABLED.set(false);
    result
}

/// Whether the runs on this thread get notes about system calls.
#[must_use]
pub fn are_enabled() -> bool {
    IS_ENABLED.get()
}

/// The reason why the system call in a note may return something else in each run; `None` if elara controls the result.
#[must_use]
pub fn why_it_differs(note: &str) -> Option<&'static str> {
    if note == MOVED {
        return Some(
            "there its addresses differ in each run, and with them the order of some hash maps; run it without `in_process`",
        );
    }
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
        write_preview(&self.0, f)?;
        write!(f, " with digest {:08x}", Digest::of(&self.0) as u32)
    }
}

impl Guest {
    /// Notes the system call that a thread begins, if the run has such notes. The thread has stopped at its beginning or end.
    pub fn note_call(&mut self, thread_id: ThreadId, machine: &mut Machine<'_>) {
        let Some(thread) = self.threads.get_mut(&thread_id).filter(|_| self.records_calls) else {
            return;
        };
        let call = match SyscallStop::read(thread.tid) {
            Ok(SyscallStop::Entry(call)) => call,
            Ok(SyscallStop::Exit(result)) if !INTERRUPTED.contains(&result) => {
                thread.recorded_call = None;
                return;
            }
            _ => return,
        };
        // The kernel restarts an interrupted call. The interruption depends on the real time.
        let site = (call.return_address(), call.number);
        let is_restarted = thread.recorded_call.replace(site) == Some(site);
        if !is_restarted && call.number != sys::SYS_restart_syscall {
            let folder = self.folder.path.to_string_lossy();
            let text = format_call(&*thread.process, (call.number, call.args));
            note(&text.replace(&*folder, "."), thread_id, machine);
        }
    }
}

/// Notes that a program starts at other addresses in each run, if the run has notes about system calls.
pub fn note_moved_addresses(machine: &mut Machine<'_>) {
    if are_enabled() {
        machine.note(|| Note::from(MOVED).kind(NoteKind::Routine));
    }
}

/// Notes a system call if it writes something. A sandbox that controls the results of all calls needs no other notes.
pub fn note_write(
    memory: &impl Memory,
    call: (i64, [u64; 6]),
    thread: u64,
    machine: &mut Machine<'_>,
) {
    if [sys::SYS_write, sys::SYS_pwrite64, sys::SYS_sendto, sys::SYS_writev].contains(&call.0) {
        note(&format_call(memory, call), thread, machine);
    }
}

fn note(call: &str, thread: ThreadId, machine: &mut Machine<'_>) {
    machine.note(|| Note::from(format!("calls {call} in thread {thread}")).kind(NoteKind::Routine));
}

/// The name of the system call with this number.
#[must_use]
pub fn name_of(call: i64) -> String {
    let name = NAMES.iter().find(|(number, _)| *number == call);
    name.map_or_else(|| format!("number {call}"), |(_, name)| name[4..].to_owned())
}

/// The name of a system call, and those of its arguments that are the same in identical runs: no addresses, no process ids.
fn format_call(
    memory: &impl Memory,
    (call, [first, second, third, ..]): (i64, [u64; 6]),
) -> String {
    let arguments = match call {
        sys::SYS_write | sys::SYS_pwrite64 | sys::SYS_sendto => {
            format!("{first}, {}", Content(memory.content(second, third as usize)))
        }
        sys::SYS_writev => format!("{first}, {}", Content(memory.read_vectored(second, third))),
        _ if WITH_PATH.contains(&call) => format!("{:?}", memory.text(first)),
        _ if WITH_FOLDER_AND_PATH.contains(&call) => format!("{:?}", memory.text(second)),
        _ if WITH_DESCRIPTOR.contains(&call) => first.to_string(),
        _ => String::new(),
    };
    format!("{}({arguments})", name_of(call))
}

/// The system calls whose first argument is the path of a file.
const WITH_PATH: [i64; 14] = [
    sys::SYS_open,
    sys::SYS_creat,
    sys::SYS_stat,
    sys::SYS_lstat,
    sys::SYS_access,
    sys::SYS_readlink,
    sys::SYS_execve,
    sys::SYS_chdir,
    sys::SYS_mkdir,
    sys::SYS_rmdir,
    sys::SYS_unlink,
    sys::SYS_rename,
    sys::SYS_truncate,
    sys::SYS_statfs,
];

/// The system calls whose second argument is a path, relative to a folder.
const WITH_FOLDER_AND_PATH: [i64; 10] = [
    sys::SYS_openat,
    sys::SYS_newfstatat,
    sys::SYS_statx,
    sys::SYS_faccessat,
    sys::SYS_faccessat2,
    sys::SYS_readlinkat,
    sys::SYS_mkdirat,
    sys::SYS_unlinkat,
    sys::SYS_renameat,
    sys::SYS_renameat2,
];

/// Other system calls whose first argument is the descriptor of a file or a socket.
const WITH_DESCRIPTOR: [i64; 18] = [
    sys::SYS_read,
    sys::SYS_pread64,
    sys::SYS_readv,
    sys::SYS_recvfrom,
    sys::SYS_recvmsg,
    sys::SYS_sendmsg,
    sys::SYS_close,
    sys::SYS_fstat,
    sys::SYS_lseek,
    sys::SYS_getdents64,
    sys::SYS_ftruncate,
    sys::SYS_fsync,
    sys::SYS_fdatasync,
    sys::SYS_bind,
    sys::SYS_listen,
    sys::SYS_accept,
    sys::SYS_accept4,
    sys::SYS_connect,
];

macro_rules! names {
    ($($name:ident)*) => { &[$((sys::$name, stringify!($name))),*] };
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
    SYS_socket SYS_socketpair SYS_stat SYS_statfs SYS_statx SYS_sync SYS_sysinfo SYS_tgkill SYS_time SYS_timerfd_create SYS_times
    SYS_truncate SYS_uname SYS_unlink SYS_unlinkat SYS_vfork SYS_wait4 SYS_waitid SYS_write SYS_writev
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
