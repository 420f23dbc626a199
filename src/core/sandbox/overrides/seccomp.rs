//! Starts threads under the [guard](crate::guard), and handles the calls that it stops.
//!
//! Installing a filter takes longer than a short run, but a new thread inherits that of its parent.
//! So a *launcher*, a thread that has the filter and does nothing else, starts the threads of runs.

use std::arch::{asm, naked_asm};
use std::cell::Cell;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{LazyLock, Mutex};
use std::{mem, process, ptr, slice, thread};

use libc::{c_int, c_long, c_void, siginfo_t, sigset_t, ucontext_t};

use super::descriptors::is_device;
use super::files::path_of;
use super::machine::system_name;
use super::{EXIT, fail_with_errno, fill, install_signal_handlers, is_in_turn, sleep};
use crate::guard::filter::filter;
use crate::guard::{Call, Decision, judge};
use crate::{end_process, on_run};

/// The launchers that no thread is using.
static LAUNCHERS: Mutex<Vec<Launcher>> = Mutex::new(Vec::new());

/// A launcher only starts threads.
const LAUNCHER_STACK_BYTES: usize = 256 << 10;

/// The length of the instruction that makes a system call.
const INSTRUCTION_BYTES: usize = if cfg!(target_arch = "x86_64") { 2 } else { 4 };

thread_local! {
    /// The launcher of the next thread that this one starts.
    static NEXT: Cell<Option<Launcher>> = const { Cell::new(None) };
    /// Whether that is set. Unlike `NEXT`, this can be read while the thread ends.
    static HAS_NEXT: Cell<bool> = const { Cell::new(false) };
}

overrides! {
    extern "C";

    // The kernel kills the process if the signal of the guard is blocked when it is due.
    fn pthread_sigmask(how: c_int, signals: *const sigset_t, earlier: *mut sigset_t) -> c_int {
        // SAFETY: these are the caller's arguments.
        unsafe { keep_mask(signals, earlier) }
    }

    fn sigprocmask(how: c_int, signals: *const sigset_t, earlier: *mut sigset_t) -> c_int {
        // SAFETY: these are the caller's arguments.
        unsafe { keep_mask(signals, earlier) }
    }
}

/// Ignores a change of the signal mask by a node, which gets no signals anyway.
///
/// # Safety
/// `earlier` must be null, or have room for a set.
unsafe fn keep_mask(signals: *const sigset_t, earlier: *mut sigset_t) -> Option<c_int> {
    (!signals.is_null() && super::posix().is_some()).then(|| {
        if !earlier.is_null() {
            // SAFETY: the caller says so.
            unsafe { libc::sigemptyset(earlier) };
        }
        0
    })
}

/// A call of `pthread_create`.
struct Request(*mut dyn FnMut() -> c_int);

// SAFETY: the thread that has made the request waits until the launcher has answered it.
unsafe impl Send for Request {}

struct Launcher {
    /// The process that has its thread. A copy made by `fork` has none.
    process: u32,
    requests: Sender<Request>,
    results: Receiver<c_int>,
}

impl Launcher {
    /// `None` if this machine cannot start a thread, or has no seccomp.
    fn new() -> Option<Self> {
        let (requests, received) = mpsc::channel::<Request>();
        let (answers, results) = mpsc::channel();
        let serve = move || {
            let error = install_filter();
            if answers.send(error).is_ok() && error == 0 {
                for request in received {
                    // SAFETY: the closure lives until its thread has the answer.
                    _ = answers.send(unsafe { (*request.0)() });
                }
            }
        };

        thread::Builder::new().stack_size(LAUNCHER_STACK_BYTES).spawn(serve).ok()?;
        (results.recv() == Ok(0)).then_some(Self { process: process::id(), requests, results })
    }

    /// An idle launcher, or a new one. It never waits for the list, whose lock a copy made by
    /// `fork` may find held for ever.
    fn take() -> Option<Self> {
        let idle = LAUNCHERS
            .try_lock()
            .ok()
            .and_then(|mut idle| idle.pop_if(|launcher| launcher.process == process::id()));
        idle.or_else(Self::new)
    }

    fn put_back(self) {
        if let Ok(mut idle) = LAUNCHERS.try_lock() {
            idle.push(self);
        }
    }
}

/// Whether this machine can guard a thread. Valgrind and QEMU's user mode cannot.
pub(crate) fn can_guard() -> bool {
    static CAN: LazyLock<bool> =
        LazyLock::new(|| Launcher::new().map(Launcher::put_back).is_some());
    *CAN
}

/// Calls `spawn`, which starts one thread, and puts that thread under the guard. `None` if this
/// machine cannot do that.
pub(crate) fn guarded<T>(spawn: impl FnOnce() -> T) -> Option<T> {
    NEXT.set(Some(Launcher::take()?));
    HAS_NEXT.set(true);
    let thread = spawn();
    assert!(!HAS_NEXT.take(), "Rust starts a thread with `pthread_create`");
    Some(thread)
}

/// Within [`guarded`], lets a launcher make this call of `pthread_create`.
pub(super) fn launch(create: &mut dyn FnMut() -> c_int) -> Option<c_int> {
    let launcher = HAS_NEXT.take().then(|| NEXT.take())??;
    #[expect(clippy::transmute_ptr_to_ptr, reason = "a cast may not extend the lifetime")]
    // SAFETY: only the lifetime changes, and the call has ended when its result arrives.
    let create = unsafe {
        mem::transmute::<*mut (dyn FnMut() -> c_int + '_), *mut dyn FnMut() -> c_int>(create)
    };
    launcher.requests.send(Request(create)).expect("a launcher lives until it is dropped");
    let result = launcher.results.recv().expect("a launcher answers");
    launcher.put_back();
    Some(result)
}

/// Puts this thread under the guard, for the rest of its life. Returns 0, or else -1.
fn install_filter() -> c_int {
    install_signal_handlers();
    let own_call = system_call_instruction as *const () as usize + INSTRUCTION_BYTES;
    let mut steps = filter(own_call, &libc_constants());
    let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };

    // SAFETY: the handler has the signature of `SA_SIGINFO`, and the kernel copies the filter.
    unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const action.sa_mask, ptr::null_mut());
        action.sa_sigaction = on_stopped_call as *const () as usize;
        // The handler makes calls of its own.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, ptr::null_mut());

        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize);
        // Without this flag, some kernels slow the thread down to protect it from speculation.
        // Valgrind refuses this call, but would pass `prctl` on and then filter itself.
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        libc::syscall(libc::SYS_seccomp, c_long::from(mode), flags, &raw const program) as c_int
    }
}

/// The addresses of the segment that has the constants of the C library.
fn libc_constants() -> RangeInclusive<usize> {
    /// Widens the range at `found` to the segment of this object that contains it.
    unsafe extern "C" fn widen(
        object: *mut libc::dl_phdr_info,
        _size: usize,
        found: *mut c_void,
    ) -> c_int {
        // SAFETY: the C library describes a loaded object, and passes on the pointer to our range.
        let (object, found) = unsafe { (&*object, &mut *found.cast::<RangeInclusive<usize>>()) };
        // SAFETY: the object has this many program headers.
        let headers = unsafe { slice::from_raw_parts(object.dlpi_phdr, object.dlpi_phnum.into()) };
        for header in headers.iter().filter(|header| header.p_type == libc::PT_LOAD) {
            let start = (object.dlpi_addr + header.p_vaddr) as usize;
            let segment = start..=start + header.p_memsz as usize;
            if segment.contains(found.start()) {
                *found = segment;
                return 1;
            }
        }
        0
    }

    // SAFETY: the first call has no requirements, and `widen` gets the range that it expects.
    unsafe {
        let version = libc::gnu_get_libc_version().addr();
        let mut found = version..=version;
        libc::dl_iterate_phdr(Some(widen), (&raw mut found).cast());
        found
    }
}

/// The only instruction whose system calls the filter always allows.
#[unsafe(naked)]
unsafe extern "C" fn system_call_instruction() {
    #[cfg(target_arch = "x86_64")]
    naked_asm!("syscall", "ret");
    #[cfg(target_arch = "aarch64")]
    naked_asm!("svc 0", "ret");
}

/// Makes a system call that neither an override nor the guard sees. An error is a negative number.
///
/// # Safety
/// The arguments must be valid for the call. Those that are left out are 0.
pub(super) unsafe fn execute(number: c_long, given: &[c_long]) -> c_long {
    let mut arguments = [0; 6];
    arguments[..given.len()].copy_from_slice(given);

    let result;
    // SAFETY: these are the registers of syscall(2), and the caller answers for their values.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!(
            "call {}", sym system_call_instruction,
            inlateout("rax") number => result, in("rdi") arguments[0], in("rsi") arguments[1],
            in("rdx") arguments[2], in("r10") arguments[3], in("r8") arguments[4],
            in("r9") arguments[5], lateout("rcx") _, lateout("r11") _,
        );
        #[cfg(target_arch = "aarch64")]
        asm!(
            "bl {}", sym system_call_instruction,
            in("x8") number, inlateout("x0") arguments[0] => result, in("x1") arguments[1],
            in("x2") arguments[2], in("x3") arguments[3], in("x4") arguments[4],
            in("x5") arguments[5], clobber_abi("C"),
        );
    }
    result
}

/// The result of [`execute`] for C: its value, or -1 with `errno` set.
pub(super) fn with_errno(result: c_long) -> c_long {
    if result < 0 { fail_with_errno(-result as c_int).into() } else { result }
}

/// Handles `SIGSYS`. The thread has stopped at a call, so it may do whatever that function could.
unsafe extern "C" fn on_stopped_call(_signal: c_int, info: *mut siginfo_t, at: *mut ucontext_t) {
    // SAFETY: the kernel passes the registers of this thread, as they were before the call.
    let context = unsafe { &mut (*at).uc_mcontext };

    #[cfg(target_arch = "x86_64")]
    let (number, arguments, result) = {
        use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
        let registers = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9];
        let arguments = registers.map(|register| context.gregs[register as usize]);
        (context.gregs[REG_RAX as usize], arguments, &mut context.gregs[REG_RAX as usize])
    };
    #[cfg(target_arch = "aarch64")]
    let (number, arguments, result) = {
        let arguments = std::array::from_fn(|index| context.regs[index] as c_long);
        (context.regs[8] as c_long, arguments, &mut context.regs[0])
    };

    // SAFETY: each thread has an `errno`, and the stopped code answers for its arguments.
    unsafe {
        let errno = libc::__errno_location().read();
        *result = handle(number, arguments, (*info).si_addr()) as _;
        libc::__errno_location().write(errno);
    }
}

/// The result of a call that the filter has stopped at the instruction before `caller`.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn handle(number: c_long, arguments: [c_long; 6], caller: *const c_void) -> c_long {
    // SAFETY: `judge` reads only an argument that is null or a path.
    let path = |address: c_long| unsafe { path_of(address as _) }.unwrap_or(Path::new(""));
    // Source: Linux's Documentation/admin-guide/devices.txt.
    let is_null_device = |fd| is_device(fd, &[libc::makedev(1, 3)]);

    // SAFETY: zeros are a valid result, and the addresses are only compared.
    let is_of_c_library = &|| unsafe {
        let [mut one, mut other]: [libc::Dl_info; 2] = mem::zeroed();
        libc::dladdr(caller, &raw mut one);
        libc::dladdr(libc::gnu_get_libc_version().cast(), &raw mut other);
        one.dli_fbase == other.dli_fbase
    };

    let result =
        match judge(&Call { number, arguments, path: &path, is_of_c_library, is_null_device }) {
            Decision::Return(result) => Some(result),
            // SAFETY: the caller says so.
            Decision::Override => unsafe { overridden(number, arguments) },
            Decision::Exit if is_in_turn() => end_process(EXIT),
            Decision::Execute | Decision::Exit => None,
            Decision::Refuse(escape) => {
                on_run(|run| run.refuse(escape));
                Some((-libc::EPERM).into())
            }
        };
    // SAFETY: the caller says so.
    result.unwrap_or_else(|| unsafe { execute(number, &arguments) })
}

/// The result that the override of a system call gives; `None` if it passes the call on.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn overridden(number: c_long, [first, second, third, ..]: [c_long; 6]) -> Option<c_long> {
    // SAFETY: the caller says so.
    let result = unsafe {
        match number {
            libc::SYS_getrandom => return fill(first as _, second as _).map(|()| second),
            libc::SYS_clock_gettime if is_in_turn() => libc::clock_gettime(first as _, second as _),
            libc::SYS_clock_nanosleep => sleep(first as _, second as _, third as _)?,
            libc::SYS_nanosleep => sleep(libc::CLOCK_MONOTONIC, 0, first as _)?,
            libc::SYS_uname => system_name(first as _)?,
            _ => return None,
        }
    };
    Some(result.into())
}
