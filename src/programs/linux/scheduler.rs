//! Decides which thread runs, and for how long.
//!
//! Threads change only at system calls. No single way to choose finds all races, so each start of a
//! node draws a [`Strategy`].

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::primitives::random::Stream;

use crate::processes::Pid;
use crate::transport::Request;

/// The mean number of calls between two points at which priorities change, and between two choices
/// of the starving thread.
const CALLS_PER_CHANGE: u64 = 200;

/// The starving thread is delayed after one call in this many.
const CALLS_PER_STARVATION_DELAY: u64 = 16;
const STARVATION_DELAY_MAX: Duration = Duration::from_millis(1);

/// A thread that polls backs off each time that it has repeated this many calls without a result.
const POLLS_PER_BACKOFF: u32 = 30;

/// The first backoff. Each further one is longer by this step, up to [`BACKOFF_MAX`].
const BACKOFF_STEP: Duration = Duration::from_micros(100);
const BACKOFF_MAX: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    /// Any thread runs next, for at most this many calls. Short slices interleave finely; long ones
    /// let a thread get far ahead.
    Slices(u64),
    /// The thread with the highest priority runs. At a few points it falls to the lowest. Source:
    /// Burckhardt et al., "A Randomized Scheduler with Probabilistic Guarantees of Finding Bugs"
    /// (PCT, ASPLOS 2010).
    Priorities,
    /// As with long slices. But one thread runs only when no other can, and even then it is
    /// sometimes held up.
    Starvation,
}

const STRATEGIES: [Strategy; 4] =
    [Strategy::Slices(3), Strategy::Slices(200), Strategy::Priorities, Strategy::Starvation];

#[derive(Debug)]
pub(crate) struct Scheduler {
    random: Stream,
    strategy: Strategy,
    /// The number of calls that remain in the present slice.
    calls_left: u64,
    /// The priority of each thread. A new thread gets a positive one.
    priorities: BTreeMap<Pid, i64>,
    /// The negative priority of the thread that was demoted last; 0 at first.
    lowest: i64,
    starving: Option<Pid>,
    /// The number of system calls so far.
    pub calls: u64,
    /// It grows whenever a thread has done more than spin.
    pub progress: u64,
}

/// A thread's latest calls, as long as none has had a result.
#[derive(Debug, Default)]
pub(crate) struct Polling {
    /// Their numbers and first arguments.
    recent: [(i64, u64); 4],
    repetitions: u32,
}

impl Polling {
    pub const fn repetitions(&self) -> u32 {
        self.repetitions
    }
}

impl Scheduler {
    pub fn new(mut random: Stream) -> Self {
        let strategy = *random.pick(&STRATEGIES).expect("there are some");
        Self {
            random,
            strategy,
            calls_left: 0,
            priorities: BTreeMap::new(),
            lowest: 0,
            starving: None,
            calls: 0,
            progress: 0,
        }
    }

    /// Gives a new thread a random positive priority, above those of all demoted threads.
    pub fn add(&mut self, thread: Pid) {
        let priority = 1 + (self.random.word() >> 2) as i64;
        let previous = self.priorities.insert(thread, priority);
        assert!(previous.is_none(), "a thread is added once");
    }

    pub fn remove(&mut self, thread: Pid) {
        assert!(self.priorities.remove(&thread).is_some(), "a thread is removed once");
    }

    /// Begins the slice of one of these threads.
    pub fn pick(&mut self, runnable: &[Pid]) -> Option<Pid> {
        if runnable.is_empty() {
            return None;
        }

        let not_starving: Vec<Pid> =
            runnable.iter().copied().filter(|&thread| Some(thread) != self.starving).collect();
        let (thread, slice_max) = match self.strategy {
            Strategy::Slices(slice_max) => (self.random.pick(runnable), slice_max),
            Strategy::Priorities => {
                // A slice is one call, so that a thread with a higher priority preempts at once.
                (runnable.iter().max_by_key(|thread| self.priorities[thread]), 1)
            }
            Strategy::Starvation => {
                (self.random.pick(&not_starving).or(runnable.first()), CALLS_PER_CHANGE)
            }
        };

        self.calls_left = 1 + self.random.below(slice_max);
        thread.copied()
    }

    /// Counts a call of the running thread. Returns whether its slice continues.
    pub fn continues_slice(&mut self, thread: Pid) -> bool {
        // Now and then, demote the running thread, or make it the starving one.
        match self.strategy {
            Strategy::Priorities if self.random.below(CALLS_PER_CHANGE) == 0 => {
                self.yield_slice(thread);
            }
            Strategy::Starvation if self.random.below(CALLS_PER_CHANGE) == 0 => {
                self.starving = Some(thread);
            }
            _ => {}
        }

        self.calls_left = self.calls_left.saturating_sub(1);
        self.calls_left > 0 && self.starving != Some(thread)
    }

    /// Ends a thread's slice, and puts it behind all others.
    pub fn yield_slice(&mut self, thread: Pid) {
        self.lowest -= 1;
        *self.priorities.get_mut(&thread).expect("it runs") = self.lowest;
        self.calls_left = 0;
    }

    /// How long a thread must wait after a call, because it polls or is the starving thread.
    /// `has_result` means that the call has blocked or returned more than 0.
    pub fn backoff_after(
        &mut self,
        thread: Pid,
        polling: &mut Polling,
        request: &Request,
        has_result: bool,
    ) -> Option<Duration> {
        // A thread polls if it repeats one of its last calls, by number and first argument.
        let call = (request.number, request.arguments[0]);
        if has_result {
            *polling = Polling::default();
        } else if polling.recent.contains(&call) {
            polling.repetitions = polling.repetitions.wrapping_add(1);
            if polling.repetitions.is_multiple_of(POLLS_PER_BACKOFF) {
                let backoffs = polling.repetitions / POLLS_PER_BACKOFF;
                return Some(BACKOFF_MAX.min(BACKOFF_STEP * backoffs));
            }
        } else {
            polling.recent.rotate_right(1);
            polling.recent[0] = call;
        }

        let is_delayed = self.starving == Some(thread)
            && self.priorities.len() > 1
            && self.random.below(CALLS_PER_STARVATION_DELAY) == 0;
        is_delayed.then(|| self.random.duration(Duration::ZERO, STARVATION_DELAY_MAX))
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Purpose;

    use super::*;

    fn scheduler(strategy: Strategy) -> Scheduler {
        let mut scheduler =
            Scheduler { strategy, ..Scheduler::new(Stream::new(1, Purpose::Kernel, 0, 0)) };
        for thread in 1..=3 {
            scheduler.add(thread);
        }
        scheduler
    }

    /// The thread of each of 20,000 calls, if all three can always run.
    fn schedule(strategy: Strategy) -> Vec<Pid> {
        let mut scheduler = scheduler(strategy);
        let mut calls = Vec::new();

        while calls.len() < 20_000 {
            let thread = scheduler.pick(&[1, 2, 3]).expect("they can run");
            calls.push(thread);
            while scheduler.continues_slice(thread) {
                calls.push(thread);
            }
        }
        calls
    }

    #[test]
    fn every_strategy_lets_every_busy_thread_run() {
        for strategy in STRATEGIES {
            let calls = schedule(strategy);
            assert!((1..=3).all(|thread| calls[10_000..].contains(&thread)), "{strategy:?}");
        }
    }

    #[test]
    fn short_slices_interleave_and_priorities_do_not() {
        let switches =
            |strategy| schedule(strategy).windows(2).filter(|pair| pair[0] != pair[1]).count();

        // A slice has 2 calls on average, and the next thread is another one in 2 of 3 cases:
        // 6,667.
        assert!((6_000..7_400).contains(&switches(Strategy::Slices(3))));
        // One change point in 200 calls: 100.
        assert!((60..140).contains(&switches(Strategy::Priorities)));
    }

    #[test]
    fn only_a_thread_that_repeats_its_calls_backs_off() {
        let backoffs = |argument: fn(u64) -> u64| {
            let mut scheduler = scheduler(Strategy::Slices(3));
            let mut polling = Polling::default();
            (0..100)
                .map(|index| Request { number: 7, arguments: [argument(index); 6] })
                .filter_map(|request| scheduler.backoff_after(1, &mut polling, &request, false))
                .collect::<Vec<_>>()
        };

        assert_eq!(backoffs(|index| index % 2), [BACKOFF_STEP, 2 * BACKOFF_STEP, 3 * BACKOFF_STEP]);
        assert_eq!(backoffs(|index| index), []);
    }
}
