//! Finds out whether a thread that makes no system call only waits for another one.
//!
//! A spin lock is correct on a real machine, where threads are preempted. Here a thread may be preempted only at a point that is
//! the same in each run, and no processor offers every user an exact count of instructions. But a thread that only waits needs
//! none. It goes round a cycle of states, so it does not matter how often:
//!
//! ```text
//!   runs -------> interrupted, at any time
//!                 single steps until the registers repeat           no: it computes; let it go on
//!                 one more round: has its memory changed?           yes: the same
//!                 single steps to the least state of the cycle      the same in each run: it is parked there
//! ```
//!
//! A thread that counts while it waits has no cycle. It looks like any computation, and ends the run at [`PROCESSOR_TIME_MAX`].

use std::fs;
use std::time::Duration;

use elara_base::primitives::digest::Digest;
use nix::libc;
use nix::sys::ptrace::{self, regset::NT_PRFPREG};

use crate::errno::Result;
use crate::host_error::checked;
use crate::identity::MEMORY_BYTES;
use crate::memory::{PAGE, Pointer};
use crate::transport::{Halt, Tracee, Tracer, arch};

/// The processor time without a system call after which a thread is in an endless loop.
const PROCESSOR_TIME_MAX: Duration = Duration::from_secs(20);

/// The length of a cycle that the first look finds, in instructions. It doubles with each look, up to the second number. Each
/// step takes some microseconds, so the looks cost a computation a fifth at first, and less later.
const PERIOD_MAX: (usize, usize) = (64, 4_096);

/// Writable mappings up to this size are compared as a whole; of larger ones, only the pages to which registers point.
const COMPARED_MAX: u64 = 2 << 20;

/// A time in which a thread has made no system call.
#[derive(Debug)]
pub(super) struct Computation {
    /// The thread's processor time at the first look.
    started_at: Duration,
    period_max: usize,
}

/// The result of single steps.
enum Round {
    /// The registers have repeated after this many, and had their least state after that many.
    Cycle {
        period: usize,
        least: usize,
    },
    Open,
    Halt(Halt),
}

impl Tracer {
    /// Looks at an interrupted thread. `None` if it should go on.
    pub(super) fn check_computation(
        &mut self,
        tracee: &mut Tracee,
        computation: &mut Option<Computation>,
    ) -> Result<Option<Halt>> {
        let used = tracee.processor_time().unwrap_or_default();
        let computation =
            computation.get_or_insert(Computation { started_at: used, period_max: PERIOD_MAX.0 });
        if used.saturating_sub(computation.started_at) >= PROCESSOR_TIME_MAX {
            let seconds = PROCESSOR_TIME_MAX.as_secs();
            return Ok(Some(Halt::Exceeds(format!(
                "it computed for {seconds} s without a system call"
            ))));
        }
        if let Some(excess) = self.check_memory() {
            return Ok(Some(Halt::Exceeds(excess)));
        }
        let period_max = computation.period_max;
        computation.period_max = PERIOD_MAX.1.min(2 * period_max);
        match self.round(tracee, period_max)? {
            Round::Cycle { period, .. } => self.confirm_cycle(tracee, period),
            Round::Open => Ok(None),
            Round::Halt(halt) => Ok(Some(halt)),
        }
    }

    /// Resumes a parked thread for one round, since it will mostly still spin. `None` if it should go on.
    pub(super) fn check_known_loop(
        &mut self,
        tracee: &mut Tracee,
        period: usize,
    ) -> Result<Option<Halt>> {
        Ok(match self.round(tracee, period)? {
            Round::Cycle { period, least: 0 } => {
                tracee.spin_period = Some(period);
                Some(Halt::Spins { has_moved: false })
            }
            Round::Halt(halt) => Some(halt),
            _ => None,
        })
    }

    fn confirm_cycle(&mut self, tracee: &mut Tracee, period: usize) -> Result<Option<Halt>> {
        let before = tracee.fingerprint()?;
        let least = match self.round(tracee, period)? {
            Round::Cycle { least, .. } if tracee.fingerprint()? == before => least,
            Round::Halt(halt) => return Ok(Some(halt)),
            _ => return Ok(None),
        };
        if let Round::Halt(halt) = self.round(tracee, least)? {
            return Ok(Some(halt));
        }
        tracee.spin_period = Some(period);
        Ok(Some(Halt::Spins { has_moved: true }))
    }

    /// Makes single steps until the registers are as at first, but at most `steps_max`.
    fn round(&mut self, tracee: &mut Tracee, steps_max: usize) -> Result<Round> {
        let first = arch::state(&tracee.registers);
        let (mut least, mut steps) = ((first, 0), 0);
        while steps < steps_max && !arch::fails_as_step(&tracee.registers, tracee.memory()) {
            ptrace::step(tracee.id, None)?;
            let status = self.wait(tracee.id)?;
            if let Some(halt) = tracee.halt_at(status)? {
                return Ok(Round::Halt(halt));
            }
            // Another interruption is no step.
            if ptrace::getsiginfo(tracee.id)?.si_signo == libc::SIGTRAP {
                steps += 1;
                let state = arch::state(&tracee.registers);
                if state == first {
                    return Ok(Round::Cycle { period: steps, least: least.1 });
                }
                least = least.min((state, steps));
            }
        }
        Ok(Round::Open)
    }

    /// A clause if the processes together use more memory than a node has. Pages of real files do not count, and shared
    /// memory counts once.
    pub fn check_memory(&self) -> Option<String> {
        let sizes = |file: &str, field: &str| {
            let size = |process| {
                let text = checked(fs::read_to_string(format!("/proc/{process}/{file}")))?;
                let kibibytes =
                    text.lines().find_map(|it| it.strip_prefix(field)?.strip_suffix("kB"))?;
                Some(kibibytes.trim().parse::<u64>().ok()? << 10)
            };
            self.living.iter().filter_map(size).collect::<Vec<u64>>()
        };
        let shared = sizes("status", "RssShmem:").into_iter().max().unwrap_or(0);
        if shared + sizes("status", "RssAnon:").iter().sum::<u64>() <= MEMORY_BYTES {
            return None;
        }
        // This is slower, but counts a page once that a child has in common with its parent.
        let total = shared + sizes("smaps_rollup", "Pss_Anon:").iter().sum::<u64>();
        (total > MEMORY_BYTES)
            .then(|| format!("it used more than {} GiB of memory", MEMORY_BYTES >> 30))
    }
}

impl Tracee {
    fn processor_time(&self) -> Option<Duration> {
        let status =
            checked(fs::read_to_string(format!("/proc/{}/task/{}/stat", self.leader, self.id)))?;
        // After the name in brackets, the 12th and 13th fields are the times, in hundredths of a second.
        let times = status.rsplit(") ").next()?.split(' ').skip(11).take(2);
        Some(Duration::from_millis(10 * times.filter_map(|it| it.parse::<u64>().ok()).sum::<u64>()))
    }

    /// A digest of what a loop can change without showing it in the general registers.
    fn fingerprint(&self) -> Result<u64> {
        let vector_registers = format!("{:?}", ptrace::getregset::<NT_PRFPREG>(self.id)?);
        let maps =
            checked(fs::read_to_string(format!("/proc/{}/maps", self.leader))).unwrap_or_default();
        let writable = maps.lines().filter_map(|line| {
            let (range, rest) = line.split_once(' ')?;
            let (start, end) = range.split_once('-')?;
            let (start, end) =
                (u64::from_str_radix(start, 16).ok()?, u64::from_str_radix(end, 16).ok()?);
            (rest.starts_with("rw") && end - start <= COMPARED_MAX).then_some((start, end - start))
        });
        let pointed_to = arch::state(&self.registers).into_iter().flat_map(|register| {
            let page = register / PAGE * PAGE;
            [page.wrapping_sub(PAGE), page, page.wrapping_add(PAGE)].map(|page| (page, PAGE))
        });
        let digest =
            |(at, length)| Digest::of(&self.memory().bytes(Pointer(at), length as usize).ok());
        Ok(Digest::of(&(
            vector_registers,
            writable.chain(pointed_to).map(digest).collect::<Vec<u64>>(),
        )))
    }
}
