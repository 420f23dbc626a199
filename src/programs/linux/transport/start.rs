//! Starts the first real process of a node.
//!
//! Safe Rust can run no code between `fork` and `exec`. So the process is a shell that stops
//! itself. elara attaches to it, and has it make the calls that confine it. It never executes
//! another instruction of its own. It makes these calls from the *stub*: memory that elara maps
//! into every process, with some code and scratch space for arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid as RealPid;
use rustix::process::{Resource, Rlimit, getrlimit, prlimit, setrlimit};

use crate::errno::{EAGAIN, Errno, Result};
use crate::host_error::{self, catch_host_error};
use crate::memory::{Memory, Pointer, Structure};
use crate::transport::filter::filter;
use crate::transport::pinning::Pinning;
use crate::transport::stub::{self, Stub};
use crate::transport::watchdog::Watch;
use crate::transport::{LENT_FD, Tracee, Tracer, arch};
use crate::usage::TimeAccount;

/// The real limit of the first thread's stack. The layout of memory depends on it, so it must not
/// be that of elara's user.
pub(crate) const STACK_BYTES: u64 = 8 << 20;

/// The hard limits that programs need, with their options in `ulimit`. They are checked before a
/// run, because elara cannot see a program hit them: it gets its memory from the real kernel.
const NEEDED_LIMITS: [(Resource, u64, &str, char); 4] = [
    (Resource::As, u64::MAX, "the address space of a process", 'v'),
    (Resource::Data, u64::MAX, "the data of a process", 'd'),
    (Resource::Stack, STACK_BYTES, "the stack of a process", 's'),
    (Resource::Fsize, u64::MAX, "the size of a file", 'f'),
];

/// Checks that this machine lets elara run programs. If it does not, every program would fail, and
/// none is to blame. Returns a notice if programs run, but with a restriction.
///
/// # Errors
/// The call that is forbidden or the limit that is too low, and the remedy.
pub fn check_machine() -> std::result::Result<Option<&'static str>, String> {
    // An error is not kept, because a shortage may pass.
    static HAS_FIXED_ADDRESSES: OnceLock<bool> = OnceLock::new();

    let has_fixed_addresses = if let Some(&known) = HAS_FIXED_ADDRESSES.get() {
        known
    } else {
        let found = try_machine()?;
        *HAS_FIXED_ADDRESSES.get_or_init(|| found)
    };

    Ok((!has_fixed_addresses).then_some(
        "this machine forbids `personality`, so the addresses of a program differ from run to run, \
         and a run that depends on them may not repeat; in Docker, add `--security-opt \
         seccomp=unconfined`",
    ))
}

/// Starts a process. Returns whether its addresses are the same in each run.
fn try_machine() -> std::result::Result<bool, String> {
    for (resource, needed, name, option) in NEEDED_LIMITS {
        if let Some(limit) = getrlimit(resource).maximum
            && limit < needed
        {
            return Err(format!(
                "this machine limits {name} to {} KiB, which could make a correct program fail; \
                 run elara without the hard limit of `ulimit -{option}`",
                limit >> 10
            ));
        }
    }

    let (started, host_error) = catch_host_error(|| {
        let (_, _, has_fixed_addresses) = Tracer::start_confined()?;
        Ok(has_fixed_addresses)
    });

    // Two errors of the machine would mislead, so they are ignored. A process that could not be
    // traced always seems `KILLED` by somebody else. And `problem` says better than `FORBIDDEN`
    // which call is forbidden.
    if let Some(error) = host_error
        && error != host_error::KILLED
        && error != host_error::FORBIDDEN
    {
        return Err(error);
    }
    started.map_err(|problem: String| {
        format!(
            "elara cannot trace programs here, because {problem}; in a container, add \
                `--cap-add SYS_PTRACE`"
        )
    })
}

/// Returns a function that turns an error into a clause about this step of the start.
fn step_failed<E: Into<Errno>>(step: &str) -> impl Fn(E) -> String {
    move |error| {
        let error = error.into();
        if error == EAGAIN {
            host_error::report(host_error::NO_PROCESSES);
        }
        format!("{step} failed: {error}")
    }
}

impl Tracer {
    /// Starts a process that is ready for [`exec`](Self::exec). An error names the step that
    /// failed.
    pub fn start() -> std::result::Result<(Self, Tracee), String> {
        let (tracer, tracee, _) = Self::start_confined().inspect_err(|problem| {
            host_error::report(&format!(
                "this machine could not start a process, because {problem}; run again"
            ));
        })?;
        Ok((tracer, tracee))
    }

    /// Also returns whether the addresses of the process are the same in each run.
    fn start_confined() -> std::result::Result<(Self, Tracee, bool), String> {
        let (mut tracer, mut tracee) = Self::attach()?;
        let has_fixed_addresses = tracer.confine(&mut tracee)?;
        Ok((tracer, tracee, has_fixed_addresses))
    }

    /// Starts the shell, and begins to trace it.
    fn attach() -> std::result::Result<(Self, Tracee), String> {
        let pinning = Pinning::of_this_thread();

        // Raise elara's own limits. Each real file that a program has open or mapped takes a
        // descriptor of elara, and a mapped file of the node is a real file in memory.
        for resource in [Resource::Nofile, Resource::Fsize] {
            let maximum = getrlimit(resource).maximum;
            let _ = setrlimit(resource, Rlimit { current: maximum, maximum });
        }

        let watch = Watch::new().map_err(step_failed("the start of a thread"))?;
        let stub = Stub::new().map_err(step_failed("`memfd_create`"))?;
        let (control, other_end) = UnixDatagram::pair().map_err(step_failed("`socketpair`"))?;

        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "kill -STOP $$"]).env_clear().current_dir("/").process_group(0);
        // The shell's descriptors 0 and 1 are the control socket and the stub's memory.
        shell.stdin(OwnedFd::from(other_end)).stderr(Stdio::null());
        shell.stdout(stub.file().try_clone().map_err(step_failed("`dup`"))?);
        let id = shell.spawn().map_err(step_failed("the start of /bin/sh"))?.id();
        let id = RealPid::from_raw(id as i32);

        let mut tracer = Self {
            group: id,
            living: BTreeSet::from([id]),
            killed: BTreeSet::new(),
            lent: BTreeMap::new(),
            new_thread: None,
            control,
            stub,
            watch,
            account: TimeAccount::Starts,
            ended_time: Duration::ZERO,
            charged_time: Duration::ZERO,
            _pinning: pinning,
        };
        let tracee = tracer.trace(id).map_err(step_failed("`ptrace`"))?;
        Ok((tracer, tracee))
    }

    /// Attaches to a process when it has stopped itself, and maps the stub into it.
    fn trace(&mut self, id: RealPid) -> Result<Tracee> {
        waitpid(id, Some(WaitPidFlag::WUNTRACED))?;
        ptrace::attach(id)?;
        self.wait(id)?;

        let events = Options::PTRACE_O_TRACESECCOMP
            | Options::PTRACE_O_TRACEEXEC
            | Options::PTRACE_O_EXITKILL;
        let children = Options::PTRACE_O_TRACECLONE | Options::PTRACE_O_TRACEFORK;
        ptrace::setoptions(id, events | children)?;
        kill(id, Signal::SIGCONT)?;

        // Setting the program counter also keeps Linux from restarting the shell's last call.
        let registers = ptrace::getregs(id)?;
        let registers = arch::with_program_counter(registers, arch::program_counter(&registers));
        let mut tracee = Tracee {
            id,
            leader: id,
            stub: Pointer::NULL,
            registers,
            is_in_call: false,
            cycle: None,
        };
        self.map_stub(&mut tracee)?;
        Ok(tracee)
    }

    /// Sets all that the processes of the node inherit. Returns whether their addresses are the
    /// same in each run.
    fn confine(&mut self, tracee: &mut Tracee) -> std::result::Result<bool, String> {
        // This checks that elara can reach the memory. The zero is also the empty signal mask
        // below.
        let scratch = tracee.stub + stub::SCRATCH;
        tracee.memory().set(scratch, 0_u64).map_err(|_| "`process_vm_writev` failed")?;
        tracee.memory().get::<u64>(scratch).map_err(|_| "`process_vm_readv` failed")?;

        set_limit(tracee.memory(), Resource::Stack, STACK_BYTES);
        set_limit(tracee.memory(), Resource::Core, 0);
        set_limit(tracee.memory(), Resource::As, u64::MAX);
        set_limit(tracee.memory(), Resource::Data, u64::MAX);

        let mut call = |number, arguments: &[u64]| self.execute(tracee, number, arguments);
        // Free the descriptor under which the process will receive files, and unblock all signals.
        call(libc::SYS_close, &[LENT_FD]).map_err(step_failed("`close`"))?;
        call(libc::SYS_rt_sigprocmask, &[libc::SIG_SETMASK as u64, scratch.0, 0, 8])
            .map_err(step_failed("`sigprocmask`"))?;
        call(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS as u64, 1])
            .map_err(step_failed("`prctl`"))?;

        // A read of the processor's time counter then faults, and is emulated. arm64 needs Linux
        // 6.12 for this.
        let _ = call(libc::SYS_prctl, &[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64]);
        let has_fixed_addresses =
            call(libc::SYS_personality, &[libc::ADDR_NO_RANDOMIZE as u64]).is_ok();

        // Landlock is a second line of defence, which not every kernel has.
        let _ = self.forbid_changes_of_files(tracee);

        // A `struct sock_fprog`: the number of instructions and their address. They follow it.
        let filter = filter();
        let mut program = Structure::zeroed(16);
        program.set(0, filter.len() / 8).set(8, (scratch + 16).0);
        self.stub.write_scratch(&[program.0, filter].concat()).map_err(step_failed("`pwrite`"))?;

        // Without this flag, older kernels turn on slow defences against speculation.
        let install =
            [libc::SECCOMP_SET_MODE_FILTER.into(), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, scratch.0];
        self.execute(tracee, libc::SYS_seccomp, &install).map_err(step_failed("`seccomp`"))?;
        Ok(has_fixed_addresses)
    }

    /// Takes away the rights to write, create and remove real files. Source: landlock(7).
    fn forbid_changes_of_files(&mut self, tracee: &mut Tracee) -> Result {
        /// `LANDLOCK_ACCESS_FS_WRITE_FILE`, and all the `REMOVE_*` and `MAKE_*` rights.
        const CHANGES: u64 = 0x1ff2;

        self.stub.write_scratch(&CHANGES.to_le_bytes())?;
        let rights = tracee.stub + stub::SCRATCH;
        // A ruleset without rules denies all the rights that it handles. 8 is the size of
        // `CHANGES`.
        let rules = self.execute(tracee, libc::SYS_landlock_create_ruleset, &[rights.0, 8])?;

        let restricted = self.execute(tracee, libc::SYS_landlock_restrict_self, &[rules]);
        self.execute(tracee, libc::SYS_close, &[rules])?;
        restricted.map(drop)
    }
}

/// Sets a real soft limit of a process, as far as the hard limit of elara's user allows.
pub(crate) fn set_limit(Memory(process): Memory, resource: Resource, limit: u64) {
    let maximum = getrlimit(resource).maximum;
    let current = Some(limit.min(maximum.unwrap_or(u64::MAX)));
    let pid = rustix::process::Pid::from_raw(process.as_raw());

    // It fails only if the process is gone, which its next resumption shows.
    let _ = prlimit(pid, resource, Rlimit { current, maximum });
}
