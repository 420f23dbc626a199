//! The clock in a program's memory.
//!
//! Programs read the time through the vDSO, a small library that Linux maps into them, without a system call. elara maps a copy
//! whose `clock_gettime` reads a page that elara writes. This keeps clock reads cheap, and most programs make many.
//!
//! The page has three 64-bit numbers: a count of clock reads, which detects spinning, the monotonic clock and the wall clock.
//! While a process runs, the current time is in its page. elara copies it back only when it needs the time.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::primitives::random::Stream;
use nix::libc;
use nix::sys::ptrace::{self, AddressType};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::arch::{self, Syscall, sys};
use crate::calls::Next;
use crate::guest::{Guest, ThreadId, Wait};
use crate::memory::Memory;
use crate::process::Process;
use crate::sandbox::POLLS_MAX;
use crate::start::execute;

/// The time that passes per clock read, in nanoseconds. `arch::clock_gettime_code` repeats it, and [`READS_MAX`].
const READ_TIME: u64 = 50;

/// The number of clock reads without another system call after which a program is assumed to spin. Its clock reads then become
/// system calls, and more time passes.
const READS_MAX: u64 = 1_000;

/// The time that passes per clock read of a spinning program, in nanoseconds.
pub const SPIN_TIME: u64 = 1_000_000;

/// The size of the vDSO in memory. The page with the clock follows it.
const VDSO_BYTES: usize = 8_192;

const ABSOLUTE: u64 = libc::TIMER_ABSTIME as u64;

/// The system calls that read the clock, sleep or yield.
pub(crate) const TIME_CALLS: [i64; 6] = [
    sys::SYS_clock_gettime,
    sys::SYS_gettimeofday,
    sys::SYS_time,
    sys::SYS_sched_yield,
    sys::SYS_nanosleep,
    sys::SYS_clock_nanosleep,
];

/// The wall clock at the start of each run, in nanoseconds since 1970: a day in November 2023.
const EPOCH: i64 = 1_700_000_000_000_000_000;

/// The range of [`Clock::uptime_offset`]. It excludes 0, which some programs take for "never".
const UPTIME_OFFSET: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3_600));

/// The maximum error of the wall clock at the start of a program, in addition to the one that the scenario sets.
const ERROR_MAX: Duration = Duration::from_millis(1);

/// The clocks in a program's memory, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct ClockPage {
    reads: u64,
    monotonic: u64,
    wall: u64,
}

impl ClockPage {
    /// Reads the clock with this id, as `arch::clock_gettime_code` does; `None` if the program must ask elara.
    #[inline]
    pub const fn read(&mut self, clock: i32) -> Option<u64> {
        if self.reads >= READS_MAX || !matches!(clock, libc::CLOCK_MONOTONIC | libc::CLOCK_REALTIME)
        {
            return None;
        }
        self.reads += 1;
        self.monotonic += READ_TIME;
        self.wall += READ_TIME;
        Some(if clock == libc::CLOCK_REALTIME { self.wall } else { self.monotonic })
    }
}

/// The clocks of a program.
///
/// They differ a little between the nodes, like real ones. Some languages derive their first random number from a clock, and
/// nodes with the same random numbers may never elect a leader.
#[derive(Debug)]
pub struct Clock {
    /// The difference between the monotonic clock that the program reads and that of its node, in nanoseconds.
    uptime_offset: u64,
    /// The error of the wall clock, in nanoseconds.
    error: i64,
    /// The monotonic clock of the node, in nanoseconds: without `uptime_offset`.
    now: u64,
    /// The wall clock, in nanoseconds since 1970.
    wall: i64,
    /// The number of clock reads since [`advance`](Self::advance) last reset it.
    reads: u64,
    /// Whether the program has made a system call other than a clock read. The next `advance` then resets `reads`.
    made_other_call: bool,
    /// The process whose page has the current time. If there is none, the time is here.
    holder: Option<Rc<Process>>,
}

impl Clock {
    /// The clocks of a starting program.
    pub fn new(random: &mut Stream) -> Self {
        Self {
            uptime_offset: random.duration(UPTIME_OFFSET.0, UPTIME_OFFSET.1).as_nanos() as u64,
            error: random.duration(Duration::ZERO, ERROR_MAX).as_nanos() as i64,
            now: 0,
            wall: 0,
            reads: 0,
            made_other_call: false,
            holder: None,
        }
    }

    /// The monotonic clock of the node, in nanoseconds: without `uptime_offset`.
    #[inline]
    pub fn now(&mut self) -> u64 {
        if self.holder.is_some() {
            self.read_back();
        }
        self.now
    }

    /// The wall clock, in nanoseconds since 1970.
    pub fn wall(&mut self) -> i64 {
        self.read_back();
        self.wall
    }

    /// Sets the clocks to those of the program's machine. The program's monotonic clock may be ahead, and never goes back.
    pub fn update(&mut self, machine: &Machine<'_>) {
        let now = machine.now().as_nanos();
        self.now = self.now().max(now);
        let ahead = (self.now - now) as i64;
        self.wall = EPOCH + machine.wall_clock().time.as_nanos() + self.error + ahead;
    }

    /// The program has made a system call that does not read the clock.
    pub const fn on_call(&mut self) {
        self.made_other_call = true;
    }

    /// Advances the time with each clock read. Otherwise a program that waits for a deadline in a loop would never end.
    pub fn advance(&mut self) {
        self.read_back();
        if std::mem::take(&mut self.made_other_call) {
            self.reads = 0;
        }
        self.reads += 1;
        self.pass(if self.reads > READS_MAX { SPIN_TIME } else { READ_TIME });
    }

    fn pass(&mut self, nanos: u64) {
        self.read_back();
        self.now += nanos;
        self.wall += nanos as i64;
    }

    /// Whether the next clock read would count as one of a spinning program.
    fn seems_to_spin(&mut self) -> bool {
        self.read_back();
        self.reads >= READS_MAX && !self.made_other_call
    }

    /// Reads the clock with this id, such as `CLOCK_REALTIME`, in nanoseconds.
    pub fn read(&mut self, clock: u64) -> u64 {
        self.advance();
        let is_wall = [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE].contains(&(clock as i32));
        if is_wall { self.wall as u64 } else { self.now + self.uptime_offset }
    }

    /// The deadline for the arguments of `clock_nanosleep`, to compare with [`now`](Self::now).
    pub fn sleep_deadline(&mut self, clock: u64, flags: u64, nanos: u64) -> u64 {
        self.on_call();
        let current = if flags & ABSOLUTE == 0 { 0 } else { self.read(clock) };
        self.advance();
        self.now.saturating_add(nanos.saturating_sub(current))
    }

    /// The deadline of a futex operation that waits, to compare with [`now`](Self::now); `u64::MAX` if it has no timeout.
    pub fn futex_deadline(&mut self, operation: u64, timeout: Option<u64>) -> u64 {
        let Some(nanos) = timeout else { return u64::MAX };
        if operation as i32 & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT {
            self.now().saturating_add(nanos)
        } else if operation as i32 & libc::FUTEX_CLOCK_REALTIME != 0 {
            self.now().saturating_add(nanos.saturating_sub(self.wall as u64))
        } else {
            nanos.saturating_sub(self.uptime_offset)
        }
    }

    /// The page for a program that is about to run.
    #[inline]
    #[must_use]
    pub const fn page(&self) -> ClockPage {
        ClockPage {
            reads: self.reads,
            monotonic: self.now + self.uptime_offset,
            wall: self.wall as u64,
        }
    }

    /// Takes the time from the page of a program that has run.
    #[inline]
    pub const fn set(&mut self, ClockPage { reads, monotonic, wall }: ClockPage) {
        (self.reads, self.now, self.wall) = (reads, monotonic - self.uptime_offset, wall as i64);
    }

    /// Writes the time to the page of a process that is about to run.
    pub(crate) fn write_to(&mut self, process: &Rc<Process>) {
        let page = process.clock_page.get();
        if page == 0 || self.holder.as_ref().is_some_and(|holder| Rc::ptr_eq(holder, process)) {
            return;
        }
        self.read_back();
        let ClockPage { reads, monotonic, wall } = self.page();
        process.write(page, [reads, monotonic, wall].map(u64::to_le_bytes).as_flattened());
        self.holder = Some(Rc::clone(process));
    }

    /// The running process has loaded another program, so its page is gone.
    pub(crate) fn on_exec(&mut self) {
        self.holder = None;
    }

    /// Copies the clocks and the count back from the page of the process that ran last.
    fn read_back(&mut self) {
        if let Some(process) = self.holder.take() {
            let numbers = process.bytes::<24>(process.clock_page.get());
            let long = |at: usize| u64::from_le_bytes(numbers[at..at + 8].try_into().expect("8"));
            // If the process has ended, its page reads as zeros, and the old values stay.
            if long(8) >= self.uptime_offset {
                self.set(ClockPage { reads: long(0), monotonic: long(8), wall: long(16) });
            }
        }
    }
}

impl Guest {
    /// Emulates a system call that reads the clock, or blocks the thread until a deadline.
    pub fn time_system_call(&mut self, thread_id: ThreadId, call: &Syscall) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [first, second, third, ..] = call.args;
        // A write to the output is a system call too, though it causes no stop. A program that logs a thousand lines with their
        // times does not spin.
        if self.clock.seems_to_spin() && self.has_written_more() {
            self.clock.on_call();
            self.clock.pass(SPIN_TIME);
        }
        let result = match call.number {
            sys::SYS_clock_gettime => {
                process.write(second, &timespec(self.clock.read(first), 1));
                0
            }
            sys::SYS_gettimeofday => {
                process
                    .write(first, &timespec(self.clock.read(libc::CLOCK_REALTIME as u64), 1_000));
                0
            }
            sys::SYS_time => self.clock.wall() / 1_000_000_000,
            sys::SYS_sched_yield => {
                self.clock.advance();
                // A thread that yields in a loop may be waiting for I/O. It sleeps now and then, so that time passes.
                let polls = &mut self.threads.get_mut(&thread_id).expect("it runs").polls;
                *polls += 1;
                let sleep = if polls.is_multiple_of(POLLS_MAX) { SPIN_TIME } else { 0 };
                let until = self.clock.now() + sleep;
                return Ok(self.wait(thread_id, call, Wait::Time, until));
            }
            kind => {
                let (flags, at) =
                    if kind == sys::SYS_nanosleep { (0, first) } else { (second, third) };
                let until = self.clock.sleep_deadline(first, flags, process.nanos(at));
                return Ok(self.wait(thread_id, call, Wait::Time, until));
            }
        };
        self.finish(thread_id, call, result)
    }
}

/// Installs a modified copy of the vDSO in a newly loaded program, and returns its address.
///
/// # Errors
/// If this fails, the program needs a system call for each clock read.
pub(crate) fn install(id: Pid, process: &Process, vdso: u64) -> io::Result<u64> {
    let mut image = process.bytes::<VDSO_BYTES>(vdso);
    let function = clock_gettime_offset(&image).ok_or(io::ErrorKind::Unsupported)?;
    // The pending `execve` must return first.
    ptrace::syscall(id, None)?;
    waitpid(id, Some(WaitPidFlag::__WALL))?;
    let protection = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    let kind = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let length = VDSO_BYTES as u64 + 4_096;
    let map = [0, length, protection as u64, kind as u64, u64::MAX, 0];
    let at = execute(id, sys::SYS_mmap, map)?;
    let at = u64::try_from(at).map_err(|_| io::ErrorKind::PermissionDenied)?;
    // Hides the other functions, so the program uses system calls instead.
    let name = clock_gettime_name();
    for index in 0..VDSO_BYTES - name.len() {
        if image[index..].starts_with(arch::VDSO_PREFIX) && !image[index..].starts_with(&name) {
            image[index] = b'x';
        }
    }
    process.write(at, &image);
    // Only a write with `ptrace` flushes the instruction cache, which arm64 needs.
    let code = arch::clock_gettime_code(at + VDSO_BYTES as u64);
    for (address, bytes) in (at + function as u64..).step_by(8).zip(code.chunks(8)) {
        let mut word = [0; 8];
        word[..bytes.len()].copy_from_slice(bytes);
        ptrace::write(id, address as AddressType, i64::from_le_bytes(word))?;
    }
    process.clock_page.set(at + VDSO_BYTES as u64);
    Ok(at)
}

fn clock_gettime_name() -> Vec<u8> {
    [arch::VDSO_PREFIX, b"clock_gettime\0"].concat()
}

/// The types of the dynamic entries for the string table and the symbol table.
const STRING_TABLE: usize = 5;
const SYMBOL_TABLE: usize = 6;

/// Looks up `clock_gettime` in the symbol table of the vDSO, and returns the offset of its code.
fn clock_gettime_offset(image: &[u8]) -> Option<usize> {
    let long =
        |at: usize| Some(u64::from_le_bytes(image.get(at..at + 8)?.try_into().ok()?) as usize);
    let half =
        |at: usize| Some(usize::from(u16::from_le_bytes(image.get(at..at + 2)?.try_into().ok()?)));
    let (headers, count) = (long(32)?, half(56)?);
    let mut segments = (0..count).map(|index| headers + 56 * index);
    let dynamic =
        segments.find(|&at| long(at).is_some_and(|kind| kind as u32 == libc::PT_DYNAMIC))?;
    let mut entries =
        (long(dynamic + 8)?..).step_by(16).map_while(|at| Some((long(at)?, long(at + 8)?)));
    let entries: Vec<_> = entries.by_ref().take_while(|entry| entry.0 != 0).collect();
    let entry = |kind: usize| entries.iter().find(|entry| entry.0 == kind).map(|entry| entry.1);
    let (strings, symbols) = (entry(STRING_TABLE)?, entry(SYMBOL_TABLE)?);
    let wanted = clock_gettime_name();
    let mut symbols = (symbols..image.len()).step_by(24);
    let found = symbols.find(|&at| {
        let name = long(at).map_or(usize::MAX, |name| strings + (name & 0xffff_ffff));
        image.get(name..).is_some_and(|rest| rest.starts_with(&wanted))
    })?;
    long(found + 8)
        .filter(|&at| at + arch::clock_gettime_code(0).len().next_multiple_of(8) <= image.len())
}

/// Encodes a `timespec`, or a `timeval` with a unit of 1,000 ns.
#[must_use]
pub fn timespec(nanos: u64, unit: u64) -> [u8; 16] {
    let [seconds, rest] =
        [nanos / 1_000_000_000, nanos % 1_000_000_000 / unit].map(u64::to_le_bytes);
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&seconds);
    bytes[8..].copy_from_slice(&rest);
    bytes
}
