//! Passes control between elara and the threads of a node.
//!
//! A thread of a node is a coroutine: a stack, and a thread pointer (the register `fs`) for its thread-local variables. It runs
//! on elara's thread until it makes a system call, crashes, or is caught in an endless loop.
//!
//! The signal handlers here run with the thread pointer of the node, so they must not use thread-local variables or allocate.

#![allow(unsafe_code, reason = "it switches stacks, and handles signals")]

use std::arch::{asm, naked_asm};
use std::cell::OnceCell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::{io, mem, ptr};

use elara::process::clock::{Clock, ClockPage};
use elara::process::memory::Memory;
use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RIP, REG_RSI, REG_RSP};
use libc::{siginfo_t, ucontext_t};

use super::address_space::{AddressSpace, REGION, SIZE};

/// The seconds of processor time without a system call after which a thread is in an endless loop.
const SECONDS_MAX: u64 = if cfg!(test) { 1 } else { 60 };

/// The signals that elara handles, with their names. `SIGSYS` reports a system call, and `SIGXCPU` a second of processor time.
const SIGNALS: [(c_int, &str); 7] = [
    (libc::SIGSYS, "SIGSYS"),
    (libc::SIGXCPU, "SIGXCPU"),
    (libc::SIGSEGV, "SIGSEGV"),
    (libc::SIGBUS, "SIGBUS"),
    (libc::SIGILL, "SIGILL"),
    (libc::SIGFPE, "SIGFPE"),
    (libc::SIGTRAP, "SIGTRAP"),
];

/// The flag that reverses string instructions. A node may end while it is set.
const DIRECTION_FLAG: i64 = 0x400;

/// The actions that these signals had before.
static PREVIOUS: OnceLock<[libc::sigaction; SIGNALS.len()]> = OnceLock::new();

/// A system call of a node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Call {
    pub number: i64,
    pub args: [u64; 6],
    /// The address after the `syscall` instruction; 0 if the call took a shortcut.
    pub return_address: u64,
}

/// The start of a node's memory. Both sides find it without thread-local variables.
struct Header {
    host_stack: u64,
    node_stack: u64,
    /// The processor time since the last system call, in seconds.
    seconds: u64,
    clock: ClockPage,
}

/// The header of the node that has this address.
const fn header_of(address: u64) -> *mut Header {
    (address / SIZE * SIZE) as *mut Header
}

/// Continues on the stack in `rsi`, which begins with a thread pointer and an address of code.
macro_rules! enter {
    () => {
        "mov rsp, rsi; pop rax; wrfsbase rax; pop rax; jmp rax"
    };
}

/// A suspended thread of a node: the top of its stack, where [`switch`] has saved its registers.
#[derive(Debug)]
pub struct Coroutine(u64);

impl Coroutine {
    /// A thread that starts at `entry` with this stack pointer. musl passes the function of a new thread in `r9`.
    pub fn new(memory: &AddressSpace, entry: u64, stack: u64, r9: u64) -> Self {
        // SAFETY: this call has no pointer. It returns elara's thread pointer, which a signal handler needs until the thread has
        // its own.
        let thread_pointer = unsafe { libc::pthread_self() } as u64;
        let frame = [thread_pointer, start as *const () as u64, r9, entry];
        let top = stack - size_of_val(&frame) as u64;
        memory.write(top, frame.map(u64::to_le_bytes).as_flattened());
        Self(top)
    }

    pub fn set_thread_pointer(&self, memory: &AddressSpace, pointer: u64) {
        memory.write(self.0, &pointer.to_le_bytes());
    }

    /// The top of its stack.
    pub const fn stack(&self) -> u64 {
        self.0
    }

    /// Returns `result` from the thread's last system call, and runs it until the next one. [`prepare_thread`] must have
    /// succeeded.
    ///
    /// # Errors
    /// The reason why the node has ended. None of its threads may be resumed after that.
    #[inline]
    pub fn resume(
        &mut self,
        memory: &mut AddressSpace,
        clock: &mut Clock,
        result: i64,
    ) -> Result<Call, String> {
        let header = header_of(memory.base);
        assert!(header_of(self.0) == header, "the stack of a thread is in the memory of its node");
        // SAFETY: `new` or `switch` has written the frame. The node is trusted like any other code of the test program. It
        // returns the address of a call on its stack, unless a signal handler returns an index.
        unsafe {
            ((*header).seconds, (*header).clock) = (0, clock.page());
            let returned = switch(&raw mut (*header).host_stack, self.0, result as u64);
            self.0 = (*header).node_stack;
            clock.set((*header).clock);
            match SIGNALS.get(returned as usize) {
                None => Ok(*(returned as *const Call)),
                Some((libc::SIGXCPU, _)) => {
                    Err("it computed for a minute without a system call".into())
                }
                Some((_, name)) => Err(format!("{name} ended it")),
            }
        }
    }
}

/// Suspends the calling thread of a node until elara has the result of its call.
///
/// # Safety
/// The caller must be a thread of a node.
#[inline]
pub unsafe fn call_elara(call: &Call) -> i64 {
    let at = ptr::from_ref(call) as u64;
    let header = header_of(at);
    // SAFETY: elara has saved its stack in `resume`, and waits there.
    unsafe { switch(&raw mut (*header).node_stack, (*header).host_stack, at) as i64 }
}

/// Reads a clock of the calling node without a switch, if it can.
///
/// # Safety
/// The caller must be a thread of a node.
#[inline]
pub unsafe fn read_clock(clock: i32) -> Option<u64> {
    // SAFETY: the stack is in the node's memory, and nothing else runs.
    unsafe { (*header_of(&raw const clock as u64)).clock.read(clock) }
}

/// Saves the thread's state on its stack, stores the stack pointer in `from`, and enters the stack `to`. The `switch` that waits
/// there returns `value`.
///
/// It is inlined and ends with a jump, because the processor would mispredict the return from a function.
///
/// # Safety
/// `to` must be a stack that `switch` has left, or that of a new [`Coroutine`].
#[allow(clippy::inline_always, reason = "see above")]
#[inline(always)]
unsafe fn switch(from: *mut u64, to: u64, value: u64) -> u64 {
    let returned;
    // SAFETY: the code restores the stack pointer, `fs`, `rbx` and `rbp`. All other registers are declared as changed.
    unsafe {
        asm!(
            "push rbp; push rbx; lea rax, [rip + 2f]; push rax",
            "rdfsbase rax; push rax",
            "mov [rdi], rsp",
            enter!(),
            "2: pop rbx; pop rbp",
            in("rdi") from,
            in("rsi") to,
            inlateout("rdx") value => returned,
            lateout("r12") _, lateout("r13") _, lateout("r14") _, lateout("r15") _,
            clobber_abi("C"),
        );
    }
    returned
}

/// The second half of [`switch`], for a signal handler.
#[unsafe(naked)]
unsafe extern "C" fn enter() {
    naked_asm!(enter!())
}

/// The first instructions of each thread. A new thread expects 0 in `rax`, and a new program 0 in `rdx`.
#[unsafe(naked)]
unsafe extern "C" fn start() {
    naked_asm!("pop r9", "xor eax, eax", "xor edx, edx", "ret")
}

/// The timer that reports each second of a thread's processor time.
struct ProcessorTimer(libc::timer_t);

impl Drop for ProcessorTimer {
    fn drop(&mut self) {
        // SAFETY: the timer exists.
        unsafe { libc::timer_delete(self.0) };
    }
}

/// Prepares the current thread of elara to run nodes. Its filter stays, but affects only code in [`REGION`].
pub fn prepare_thread() -> io::Result<()> {
    /// The bit in `AT_HWCAP2` that allows `wrfsbase`.
    const FSGSBASE: u64 = 2;
    thread_local!(static TIMER: OnceCell<ProcessorTimer> = const { OnceCell::new() });
    TIMER.with(|timer| {
        if timer.get().is_none() {
            // SAFETY: this call has no pointer.
            if unsafe { libc::getauxval(libc::AT_HWCAP2) } & FSGSBASE == 0 {
                return Err(io::Error::other("it needs Linux 5.9 and a processor with FSGSBASE"));
            }
            PREVIOUS.get_or_init(|| SIGNALS.map(|(signal, _)| install_handler(signal)));
            install_filter()?;
            let started = start_timer()?;
            timer.get_or_init(|| started);
        }
        Ok(())
    })
}

fn check(result: impl Into<i64>) -> io::Result<()> {
    if result.into() == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Returns the previous action.
fn install_handler(signal: c_int) -> libc::sigaction {
    // A thread stays in the handler while its call blocks, so that handler uses the thread's stack, and blocks no signal. The
    // other handlers use the alternate stack that Rust gives each thread, because the thread's own may have overflowed.
    let flags = if signal == libc::SIGSYS { libc::SA_NODEFER } else { libc::SA_ONSTACK };
    // SAFETY: zeros are a valid action, and the handler has the type that `SA_SIGINFO` demands.
    unsafe {
        let [mut action, mut previous]: [libc::sigaction; 2] = mem::zeroed();
        action.sa_sigaction = on_signal as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART | flags;
        libc::sigaction(signal, &raw const action, &raw mut previous);
        previous
    }
}

/// Makes each `syscall` instruction in [`REGION`] raise `SIGSYS`.
fn install_filter() -> io::Result<()> {
    /// The upper half of the instruction pointer in `seccomp_data`.
    const ADDRESS_AT: u32 = 12;
    const AT_LEAST: u32 = libc::BPF_JMP | libc::BPF_JGE;
    let mut code = [
        (libc::BPF_LD | libc::BPF_ABS, 0, 0, ADDRESS_AT),
        (AT_LEAST, 2, 0, (REGION.end >> 32) as u32),
        (AT_LEAST, 0, 1, (REGION.start >> 32) as u32),
        (libc::BPF_RET, 0, 0, libc::SECCOMP_RET_TRAP),
        (libc::BPF_RET, 0, 0, libc::SECCOMP_RET_ALLOW),
    ]
    .map(|(code, jt, jf, k)| libc::sock_filter { code: code as u16, jt, jf, k });
    let filter = libc::sock_fprog { len: code.len() as u16, filter: code.as_mut_ptr() };
    // Without this flag, older kernels turn on slow defences against speculation.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the filter has this length, and the kernel copies it.
    unsafe {
        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64))?;
        check(libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            flags,
            &raw const filter,
        ))
    }
}

fn start_timer() -> io::Result<ProcessorTimer> {
    let second = libc::timespec { tv_sec: 1, tv_nsec: 0 };
    let every_second = libc::itimerspec { it_interval: second, it_value: second };
    // SAFETY: zeros are a valid event, and all pointers are those of local variables.
    unsafe {
        let (mut event, mut timer): (libc::sigevent, _) = (mem::zeroed(), ptr::null_mut());
        (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, libc::SIGXCPU);
        event.sigev_notify_thread_id = libc::syscall(libc::SYS_gettid) as i32;
        check(libc::timer_create(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut event, &raw mut timer))?;
        let timer = ProcessorTimer(timer);
        check(libc::timer_settime(timer.0, 0, &raw const every_second, ptr::null_mut()))?;
        Ok(timer)
    }
}

/// Passes a system call of a node to elara, or ends a node that has crashed or loops.
unsafe extern "C" fn on_signal(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes valid pointers. If the stack is in the region, a node runs, and its header is mapped.
    unsafe {
        let registers = &mut (*context.cast::<ucontext_t>()).uc_mcontext.gregs;
        let get = |register: c_int| registers[register as usize] as u64;
        let (stack, index) =
            (get(REG_RSP), SIGNALS.iter().position(|it| it.0 == signal).unwrap_or(0));
        let header = header_of(stack);
        let is_timer = (*info).si_code == libc::SI_TIMER;
        if !REGION.contains(&stack) {
            if !is_timer {
                forward(index, info, context);
            }
        } else if signal == libc::SIGSYS {
            let args = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(get);
            let call = Call { number: get(REG_RAX) as i64, args, return_address: get(REG_RIP) };
            registers[REG_RAX as usize] = call_elara(&call);
        } else if is_timer && (*header).seconds < SECONDS_MAX {
            (*header).seconds += 1;
        } else {
            // The handler returns to elara instead of the node.
            registers[REG_RIP as usize] = enter as *const () as i64;
            registers[REG_RSI as usize] = (*header).host_stack as i64;
            registers[REG_RDX as usize] = index as i64;
            registers[libc::REG_EFL as usize] &= !DIRECTION_FLAG;
        }
    }
}

/// Gives a signal that no node has caused to its previous handler.
///
/// # Safety
/// The pointers must be the arguments of a signal handler.
unsafe fn forward(index: usize, info: *mut siginfo_t, context: *mut c_void) {
    type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);
    let (signal, Some(previous)) = (SIGNALS[index].0, PREVIOUS.get()) else { return };
    // SAFETY: any other value is the address of a handler, which ignores the arguments that it does not have.
    unsafe {
        match previous[index].sa_sigaction {
            libc::SIG_DFL | libc::SIG_IGN => {
                libc::sigaction(signal, &raw const previous[index], ptr::null_mut());
                libc::raise(signal);
            }
            handler => mem::transmute::<usize, Handler>(handler)(signal, info, context),
        }
    }
}
