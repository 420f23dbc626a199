//! Finds out whether a thread that makes no system call only waits for another one.
//!
//! A spin lock is correct on a real machine, where threads are preempted. Here a thread may be
//! preempted only at a point that is the same in each run, and no processor offers every user an
//! exact count of instructions. But a thread that only waits needs no such count. It repeats a
//! cycle of states, so the number of iterations does not matter:
//!
//! ```text
//!   runs -------> interrupted, at any time
//!                 registers as at an earlier interruption?          no: it computes; let it go on
//!                 single steps: are the registers periodic?         no: the same
//!                 single steps to the least rotation of the cycle   the same place in each run
//!                 one more round: has its memory changed?           no: it is parked there
//! ```
//!
//! A thread that counts while it waits has no cycle. It looks like any computation, and ends the
//! run at [`PROCESSOR_TIME_MAX`].

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use elara_base::primitives::digest::Digest;
use nix::sys::ptrace::{self, regset::NT_PRFPREG};
use nix::sys::signal::Signal;
use nix::sys::wait::WaitStatus;

use crate::errno::Result;
use crate::host_error::checked;
use crate::identity::MEMORY_BYTES;
use crate::memory::{PAGE, Pointer};
use crate::transport::{Halt, Tracee, Tracer, arch};
use crate::usage::{self, processor_time};

/// The processor time without a system call after which a thread is in an endless loop.
const PROCESSOR_TIME_MAX: Duration = Duration::from_secs(20);

/// The length of the longest cycle that is found, in instructions.
const PERIOD_MAX: usize = 4_096;

/// A search for a cycle takes this many single steps for each interruption so far.
const STEPS_PER_SAMPLE: usize = 16;

/// The interruptions between two searches double, up to this number.
const BACKOFF_MAX: usize = 512;

/// The number of interruptions after which the memory of the processes is measured again.
const SAMPLES_PER_MEMORY_CHECK: usize = 16;

/// Writable mappings up to this size are compared as a whole; of larger ones, only the pages near
/// the addresses in registers and operands.
const COMPARED_MAX: u64 = 2 << 20;

thread_local!(static LIMIT: Cell<Duration> = const { Cell::new(PROCESSOR_TIME_MAX) });

/// Executes `run`. Meanwhile, programs on this thread may compute for only this long without a
/// system call. So elara's own tests need not wait for the real limit.
pub fn with_computation_limit<T>(limit: Duration, run: impl FnOnce() -> T) -> T {
    let before = LIMIT.replace(limit);
    let result = run();
    LIMIT.set(before);
    result
}

/// A time in which a thread has made no system call.
#[derive(Debug, Default)]
pub(super) struct Computation {
    /// The processor time of its process at the first interruption.
    started_at: Duration,
    /// The number of interruptions, and the digests of the registers at them.
    samples: usize,
    seen: BTreeSet<u64>,
    /// The number of interruptions before which there is no further search.
    next_search: usize,
}

/// The result of single steps.
#[derive(Default)]
struct Steps {
    /// The registers after each.
    states: Vec<arch::State>,
    /// The addresses of their operands.
    operands: Vec<u64>,
    halt: Option<Halt>,
}

impl Tracer {
    /// Checks an interrupted thread for limits and for a spin loop. `None` if it should go on.
    pub(super) fn check_computation(
        &mut self,
        tracee: &mut Tracee,
        computation: &mut Option<Computation>,
    ) -> Result<Option<Halt>> {
        let used = processor_time(tracee.leader);
        let computation =
            computation.get_or_insert(Computation { started_at: used, ..Computation::default() });
        if used.saturating_sub(computation.started_at) >= LIMIT.get() {
            return Ok(Some(Halt::Computes(LIMIT.get())));
        }

        computation.samples += 1;
        let samples = computation.samples;
        if samples.is_multiple_of(SAMPLES_PER_MEMORY_CHECK)
            && let Some(excess) = self.check_memory()
        {
            return Ok(Some(Halt::Exceeds(excess)));
        }

        // Leave out the program counter, so that a tight loop looks the same wherever it is
        // interrupted. Search for a cycle only if these registers were seen before.
        let without_program_counter = &arch::state(&tracee.registers)[1..];
        let is_new = computation.seen.insert(Digest::of(&without_program_counter));
        if is_new || samples < computation.next_search {
            return Ok(None);
        }

        computation.next_search = samples + samples.min(BACKOFF_MAX);
        self.search_cycle(tracee, (samples * STEPS_PER_SAMPLE).min(2 * PERIOD_MAX))
    }

    /// Resumes a parked thread for one iteration of its loop, since it will mostly still spin.
    /// `None` if it should go on.
    pub(super) fn check_known_loop(
        &mut self,
        tracee: &mut Tracee,
        cycle: Vec<arch::State>,
    ) -> Result<Option<Halt>> {
        let round = self.single_steps(tracee, cycle.len())?;
        if round.states != cycle {
            return Ok(round.halt);
        }

        tracee.cycle = Some(cycle);
        Ok(Some(Halt::Spins { has_moved: false }))
    }

    /// Makes `steps` single steps, and looks for a cycle in the registers after them. If the cycle
    /// changes no memory, the thread is *parked*: it stays at the start of the cycle until another
    /// thread has run or a signal arrives. `None` if the thread should go on.
    fn search_cycle(&mut self, tracee: &mut Tracee, steps: usize) -> Result<Option<Halt>> {
        let Steps { states, operands, halt } = self.single_steps(tracee, steps)?;

        // The states have a period if they equal themselves shifted by that many steps.
        let has_made_all_steps = states.len() == steps;
        let is_period =
            |&period: &usize| has_made_all_steps && states.starts_with(&states[period..]);
        let Some(period) = (1..=steps / 2).find(is_period) else { return Ok(halt) };

        // The interruption came at any point of the cycle, but each run must park at the same one.
        // So step to the start of the rotation of the cycle that sorts first. The least state would
        // not do: a state can occur twice in a cycle, but all rotations differ.
        let last_two_periods = &states[steps - 2 * period..];
        let rotations = last_two_periods.windows(period).zip(0..period);
        let (cycle, steps_to_start) = rotations.min().expect("a period is positive");
        if let Some(halt) = self.single_steps(tracee, steps_to_start)?.halt {
            return Ok(Some(halt));
        }

        // Any register or operand may point to or near memory that the loop changes.
        let mut pages = BTreeSet::new();
        for &address in cycle.as_flattened().iter().chain(&operands) {
            let page = address / PAGE * PAGE;
            pages.extend([page.wrapping_sub(PAGE), page, page.wrapping_add(PAGE)]);
        }

        // The thread only waits if one more iteration changes nothing.
        let before = tracee.fingerprint(&pages)?;
        let round = self.single_steps(tracee, period)?;
        if round.states != cycle || tracee.fingerprint(&pages)? != before {
            return Ok(round.halt);
        }

        tracee.cycle = Some(round.states);
        Ok(Some(Halt::Spins { has_moved: true }))
    }

    /// Makes this many single steps, or as many as it can. The program cannot detect them.
    fn single_steps(&mut self, tracee: &mut Tracee, count: usize) -> Result<Steps> {
        let memory = tracee.memory();
        let mut steps = Steps::default();
        while steps.states.len() < count
            && steps.halt.is_none()
            && let Some(step) = arch::SingleStep::at(&tracee.registers, memory)
        {
            usage::count_single_step();
            ptrace::step(tracee.id, None)?;
            let status = self.wait(tracee.id)?;
            steps.halt = tracee.halt_at(status)?;

            // The instruction may have copied the trap flag to where the program can read it.
            if step.conceal(&mut tracee.registers, memory) {
                ptrace::setregs(tracee.id, tracee.registers)?;
            }
            // A stop for the watchdog's signal is not a step.
            if steps.halt.is_none() && matches!(status, WaitStatus::Stopped(_, Signal::SIGTRAP)) {
                steps.states.push(arch::state(&tracee.registers));
                steps.operands.extend(step.operand);
            }
        }
        Ok(steps)
    }

    /// The reason to abort the program, if its processes together use more memory than a node has.
    /// Pages of real files do not count, and shared memory counts once.
    pub fn check_memory(&self) -> Option<String> {
        let shared = self.memory_sizes("status", "RssShmem:").max().unwrap_or(0);
        let upper_bound = shared + self.memory_sizes("status", "RssAnon:").sum::<u64>();
        if upper_bound <= MEMORY_BYTES {
            return None;
        }

        // This is slower, but a page that a child has in common with its parent counts only once.
        let total = shared + self.memory_sizes("smaps_rollup", "Pss_Anon:").sum::<u64>();
        (total > MEMORY_BYTES)
            .then(|| format!("it used more than {} GiB of memory", MEMORY_BYTES >> 30))
    }

    /// For each process, the value of a field in its file in `/proc`, in bytes.
    fn memory_sizes(&self, file: &str, field: &str) -> impl Iterator<Item = u64> {
        self.living.iter().filter_map(move |process| {
            let text = checked(fs::read_to_string(format!("/proc/{process}/{file}")))?;
            let kibibytes =
                text.lines().find_map(|line| line.strip_prefix(field)?.strip_suffix("kB"))?;
            Some(kibibytes.trim().parse::<u64>().ok()? << 10)
        })
    }
}

impl Tracee {
    /// A digest of all that a loop can change without showing it in the general registers: the
    /// vector registers, the small writable mappings, and these `pages`.
    fn fingerprint(&self, pages: &BTreeSet<u64>) -> Result<u64> {
        let vector_registers = format!("{:?}", ptrace::getregset::<NT_PRFPREG>(self.id)?);
        let maps =
            checked(fs::read_to_string(format!("/proc/{}/maps", self.leader))).unwrap_or_default();

        // The regions to compare, as addresses and lengths.
        let small_writable = maps.lines().filter_map(|line| {
            let (range, permissions) = line.split_once(' ')?;
            let (start, end) = range.split_once('-')?;
            let start = u64::from_str_radix(start, 16).ok()?;
            let length = u64::from_str_radix(end, 16).ok()? - start;
            (permissions.starts_with("rw") && length <= COMPARED_MAX).then_some((start, length))
        });
        let pointed_to = pages.iter().map(|&page| (page, PAGE));

        let digests: Vec<u64> = small_writable
            .chain(pointed_to)
            .map(|(at, length)| Digest::of(&self.memory().bytes(Pointer(at), length as usize).ok()))
            .collect();
        Ok(Digest::of(&(vector_registers, digests)))
    }
}
