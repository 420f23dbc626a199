//! Starts a program under `ptrace`.
//!
//! A shell stops itself before it executes the program. At this point, elara makes it execute a few system calls: they disable
//! address randomisation, protect all files outside its own folder, and install the seccomp filter that stops the program at the
//! system calls of [`OTHER_CALLS`].

use std::cell::Cell;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use nix::libc;
use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::sys::ptrace::{self, AddressType, Options};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::arch::{self, sys};
use crate::calls::{READ_CALLS, UNSUPPORTED};
use crate::clock::TIME_CALLS;
use crate::file_calls::{FILE_CALLS, STREAM_WRITES};
use crate::landlock;
use crate::memory::Memory;
use crate::process::Process;
use crate::socket_calls::SOCKET_CALLS;
use crate::sync_calls::SYNC_CALLS;
use crate::timer_calls::TIMER_CALLS;

/// The system calls at which the program stops, besides those for reads, files, syncs, time and sockets: those that block, return
/// random bytes or facts about the machine, or reach other processes.
const OTHER_CALLS: &[i64] = &[
    sys::SYS_poll,
    sys::SYS_ppoll,
    sys::SYS_select,
    sys::SYS_pselect6,
    sys::SYS_epoll_wait,
    sys::SYS_epoll_pwait,
    sys::SYS_epoll_pwait2,
    sys::SYS_futex,
    sys::SYS_wait4,
    sys::SYS_waitid,
    sys::SYS_getrandom,
    sys::SYS_getpid,
    sys::SYS_sched_getaffinity,
    sys::SYS_exit_group,
    sys::SYS_sysinfo,
    sys::SYS_kill,
    sys::SYS_tgkill,
    sys::SYS_sendmsg,
];

/// Marks a system call that needs no stop, because it neither waits for input nor changes a file. `elara-tokio` passes it as the
/// sixth argument, which the kernel ignores in the calls that may have it.
pub const UNTRACED: i64 = 0x656c_6172;

const UNTRACED_CALLS: [i64; 6] = [
    sys::SYS_write,
    sys::SYS_writev,
    sys::SYS_read,
    sys::SYS_recvfrom,
    sys::SYS_epoll_pwait,
    sys::SYS_getsockopt,
];

/// The flags of `open` for writing. The program then stops, and may only open files in its own folder.
pub(crate) const WRITE_FLAGS: u32 =
    (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC) as u32;

/// Starts a command in a shell, stopped before its first instruction.
///
/// # Errors
/// For example, if this machine does not allow `ptrace`.
pub(crate) fn start(command: &str, shell: &mut Command) -> io::Result<Pid> {
    pin_to_one_processor();
    let child = shell
        .arg("-c")
        .arg(format!("kill -STOP $$; exec env {command}"))
        .process_group(0)
        .spawn()?;
    let id = Pid::from_raw(child.id() as i32);
    prepare(id).inspect_err(|_| end(id))?;
    Ok(id)
}

fn end(id: Pid) {
    let _ = kill(id, Signal::SIGKILL);
    while waitpid(id, Some(WaitPidFlag::__WALL)).is_ok() {}
}

/// Checks that this machine lets elara trace a program. If it does not, every program would fail, and none is to blame.
///
/// # Errors
/// The system call that is forbidden, and how to allow it.
pub fn check_permissions() -> Result<(), String> {
    static RESULT: OnceLock<Result<(), String>> = OnceLock::new();
    let try_once = || {
        let mut shell = Command::new("/bin/sh");
        shell.stdin(Stdio::null());
        let id = start("true", &mut shell).map_err(|error| {
            format!("a shell did not start under `ptrace` and `seccomp`: {error}")
        })?;
        let input = Process::of(id, id, 0).and_then(|process| process.descriptor(0));
        end(id);
        input.map(drop).ok_or_else(|| "`pidfd_getfd` failed, which needs Linux 5.6".to_owned())
    };
    RESULT.get_or_init(try_once).clone().map_err(|problem| {
        format!("elara cannot trace programs here, because {problem}; in a container, add `--cap-add SYS_PTRACE`")
    })
}

/// Pins this thread, and the programs that it starts, to one processor. They run one at a time, and context switches are faster
/// there.
fn pin_to_one_processor() {
    static FIRST: OnceLock<usize> = OnceLock::new();
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static IS_PINNED: Cell<bool> = const { Cell::new(false) });
    if IS_PINNED.replace(true) {
        return;
    }
    // If this fails, runs are slower but have the same results.
    let Ok(allowed) = sched_getaffinity(Pid::from_raw(0)) else { return };
    let allowed: Vec<usize> =
        (0..CpuSet::count()).filter(|&it| allowed.is_set(it) == Ok(true)).collect();
    let mut only = CpuSet::new();
    // The first thread stays where the kernel has put it. Otherwise all processes of elara would share one processor.
    let current = || allowed.iter().position(|&it| Ok(it) == sched_getcpu()).unwrap_or(0);
    let turn = FIRST.get_or_init(current) + THREADS.fetch_add(1, Ordering::Relaxed);
    if allowed.get(turn % allowed.len().max(1)).is_some_and(|&it| only.set(it).is_ok()) {
        let _ = sched_setaffinity(Pid::from_raw(0), &only);
    }
}

/// Attaches to the stopped shell, and configures what the program inherits.
fn prepare(id: Pid) -> io::Result<()> {
    waitpid(id, Some(WaitPidFlag::WUNTRACED))?;
    ptrace::attach(id)?;
    waitpid(id, Some(WaitPidFlag::__WALL))?;
    let events = [
        Options::PTRACE_O_TRACESECCOMP,
        Options::PTRACE_O_TRACEEXEC,
        Options::PTRACE_O_TRACECLONE,
        Options::PTRACE_O_TRACEFORK,
        Options::PTRACE_O_TRACEVFORK,
        Options::PTRACE_O_EXITKILL,
    ];
    ptrace::setoptions(id, events.into_iter().collect())?;
    kill(id, Signal::SIGCONT)?;

    // Some containers forbid this. Then addresses differ between runs, which matters to few programs.
    execute(id, sys::SYS_personality, [libc::ADDR_NO_RANDOMIZE as u64, 0, 0, 0, 0, 0])?;
    // A read of the processor's time counter then raises a signal, and elara emulates it. arm64 needs Linux 6.12 for this.
    execute(
        id,
        sys::SYS_prctl,
        [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0],
    )?;
    execute(id, sys::SYS_prctl, [libc::PR_SET_NO_NEW_PRIVS as u64, 1, 0, 0, 0, 0])?;

    let process = Process::of(id, id, 0).ok_or(io::ErrorKind::NotFound)?;
    // An unused part of the shell's stack.
    let at = arch::stack_pointer(&ptrace::getregs(id)?) - 32_768;
    landlock::restrict(id, &process, at)?;
    let filter = filter();
    let header = [(filter.len() as u64 / 8).to_le_bytes(), (at + 16).to_le_bytes()].concat();
    process.write(at, &[header, filter].concat());
    let filtered =
        execute(id, sys::SYS_seccomp, [u64::from(libc::SECCOMP_SET_MODE_FILTER), 0, at, 0, 0, 0])?;
    if filtered != 0 {
        return Err(io::Error::from_raw_os_error(-filtered as i32));
    }
    Ok(())
}

/// Makes a stopped process execute a system call, and returns the result.
pub(crate) fn execute(id: Pid, call: i64, arguments: [u64; 6]) -> io::Result<i64> {
    let before = ptrace::getregs(id)?;
    let at = arch::program_counter(&before) as AddressType;
    let instructions = ptrace::read(id, at)?;
    ptrace::write(id, at, arch::SYSCALL_AND_TRAP)?;
    ptrace::setregs(id, arch::with_call(before, call, arguments))?;
    loop {
        ptrace::cont(id, None)?;
        match waitpid(id, Some(WaitPidFlag::__WALL))? {
            WaitStatus::Stopped(_, Signal::SIGTRAP) => break,
            // Ignores the stop and continue signals of the start.
            WaitStatus::Stopped(..) => {}
            other => return Err(io::Error::other(format!("the program did not start: {other:?}"))),
        }
    }
    let result = arch::result(&ptrace::getregs(id)?);
    ptrace::write(id, at, instructions)?;
    ptrace::setregs(id, before)?;
    Ok(result)
}

/// The seccomp filter: BPF instructions of 8 bytes, which check the number of a system call.
fn filter() -> Vec<u8> {
    const LOAD: u16 = 0x20;
    const EQUAL: u16 = 0x15;
    const ABOVE: u16 = 0x25;
    const ANY_BIT: u16 = 0x45;
    const RETURN: u16 = 0x06;
    const NUMBER_AT: u32 = 0;
    const ARCHITECTURE_AT: u32 = 4;
    const FIRST_ARGUMENT_AT: u32 = 16;
    const THIRD_ARGUMENT_AT: u32 = 32;
    const FOURTH_ARGUMENT_AT: u32 = 40;
    const FIFTH_ARGUMENT_AT: u32 = 48;
    const SIXTH_ARGUMENT_AT: u32 = 56;
    const ALLOW: u32 = libc::SECCOMP_RET_ALLOW;
    const STOP: u32 = libc::SECCOMP_RET_TRACE;
    let error = |number: i32| libc::SECCOMP_RET_ERRNO | number as u32;
    // 32-bit programs use other numbers for the same calls.
    let mut code: Vec<(u16, u8, u8, u32)> = vec![
        (LOAD, 0, 0, ARCHITECTURE_AT),
        (EQUAL, 1, 0, arch::AUDIT_ARCH),
        (RETURN, 0, 0, error(libc::ENOSYS)),
        (LOAD, 0, 0, NUMBER_AT),
    ];
    // Each rule tests the number first. The kernel then skips the filter for all calls without a rule.
    let mut rule = |call: i64, tests: &[(u32, u16, u32)], result: u32| {
        let after = |index: usize| 2 * (tests.len() - index) as u8 + 1;
        code.push((EQUAL, 0, after(0) + 1, call as u32));
        for (index, &(argument, comparison, value)) in tests.iter().enumerate() {
            code.extend([(LOAD, 0, 0, argument), (comparison, 0, after(index + 1), value)]);
        }
        code.extend([(RETURN, 0, 0, result), (LOAD, 0, 0, NUMBER_AT)]);
    };
    for call in UNTRACED_CALLS {
        rule(call, &[(SIXTH_ARGUMENT_AT, EQUAL, UNTRACED as u32)], ALLOW);
    }
    let mut stop = |call: i64, tests: &[(u32, u16, u32)]| {
        if let Some(mark) = arch::SKIP_MARK {
            rule(call, &[(SIXTH_ARGUMENT_AT, EQUAL, mark)], error(libc::ENOSYS));
        }
        rule(call, tests, STOP);
    };
    for call in STREAM_WRITES {
        stop(call, &[(FIRST_ARGUMENT_AT, ABOVE, libc::STDERR_FILENO as u32)]);
    }
    stop(sys::SYS_openat, &[(THIRD_ARGUMENT_AT, ANY_BIT, WRITE_FLAGS)]);
    // With an address.
    stop(sys::SYS_sendto, &[(FIFTH_ARGUMENT_AT, ANY_BIT, u32::MAX)]);
    stop(sys::SYS_mmap, &[(FOURTH_ARGUMENT_AT, ANY_BIT, libc::MAP_SHARED as u32)]);
    let unsupported = UNSUPPORTED.map(|(call, _)| call);
    for call in [
        OTHER_CALLS,
        &READ_CALLS,
        &FILE_CALLS,
        &SYNC_CALLS,
        &TIME_CALLS,
        &TIMER_CALLS,
        &SOCKET_CALLS,
        &unsupported,
    ]
    .concat()
    {
        stop(call, &[]);
    }
    code.push((RETURN, 0, 0, ALLOW));
    let bytes = |(code, yes, no, number): (u16, u8, u8, u32)| {
        [&code.to_le_bytes()[..], &[yes, no], &number.to_le_bytes()].concat()
    };
    code.into_iter().flat_map(bytes).collect()
}
