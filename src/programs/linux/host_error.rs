//! Errors of the real machine: it is out of processes, descriptors or memory, forbids a system
//! call, cannot read a file, or has killed a process of a node. No seed repeats them, so a run in
//! which one occurs has no verdict.
//!
//! They can occur in any handler, and in destructors. So the first one is kept for the thread, on
//! which all kernels of a run are, and the owner of the run collects it.

use std::cell::RefCell;

use nix::libc;

pub(crate) const NO_PROCESSES: &str = "this machine refused to start another process or thread; \
    raise the limit (`ulimit -u`; in Docker, `--pids-limit`), or run fewer jobs or nodes";

pub(crate) const NO_MEMORY: &str =
    "this machine is out of memory; give it more, or run fewer jobs or nodes";

const NO_DESCRIPTORS: &str = "this machine refused to open another file; raise the hard limit \
    (`ulimit -Hn`; in Docker, `--ulimit nofile=65536`), or run fewer jobs or nodes";

pub(crate) const KILLED: &str = "this machine killed a process of the program with SIGKILL, from \
    outside the simulation; if `dmesg` shows the OOM killer, give it more memory (in Docker, \
    `--memory`), or run fewer jobs or nodes; otherwise run again";

pub(crate) const FORBIDDEN: &str = "this machine forbids a system call that elara needs, such as \
    `ptrace` or `process_vm_readv` (`strace -Z elara ...` lists the failed ones); in Docker, add \
    `--cap-add SYS_PTRACE --security-opt seccomp=unconfined`";

const BAD_DISK: &str = "this machine had an I/O error on a real file; look for a failing disk or a \
    stale mount in `dmesg`, and run again";

thread_local!(static FIRST_ERROR: RefCell<Option<String>> = const { RefCell::new(None) });

/// Executes `run`, which starts and drops kernels on this thread. Also returns the first error of
/// the real machine, with its remedy. If there is one, the result says nothing about the programs.
pub fn catch_host_error<T>(run: impl FnOnce() -> T) -> (T, Option<String>) {
    let outer = FIRST_ERROR.take();
    let result = run();
    (result, FIRST_ERROR.replace(outer))
}

/// Whether [`catch_host_error`] will return an error, so that further work is wasted.
#[must_use]
pub fn has_host_error() -> bool {
    FIRST_ERROR.with_borrow(Option::is_some)
}

/// Records an error of the real machine, unless there is an earlier one.
pub(crate) fn report(message: &str) {
    FIRST_ERROR.with_borrow_mut(|first| _ = first.get_or_insert_with(|| message.to_owned()));
}

/// Reports the error of one of elara's own system calls, unless a program can have caused it.
pub(crate) fn report_errno(errno: i32) {
    match errno {
        libc::EMFILE | libc::ENFILE | libc::ETOOMANYREFS => report(NO_DESCRIPTORS),
        // The only files that the kernel writes are in memory.
        libc::ENOMEM | libc::ENOBUFS | libc::ENOSPC => report(NO_MEMORY),
        libc::EPERM | libc::ENOSYS => report(FORBIDDEN),
        libc::EIO | libc::ESTALE | libc::ENOTCONN | libc::EUCLEAN => report(BAD_DISK),
        _ => {}
    }
}

/// Like [`Result::ok`], but an error of the machine is reported, and not taken for a missing file.
pub(crate) fn checked<T>(result: std::io::Result<T>) -> Option<T> {
    result.inspect_err(|error| report_errno(error.raw_os_error().unwrap_or(0))).ok()
}
