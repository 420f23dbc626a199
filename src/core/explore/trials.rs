//! Runs the candidates of a search: scenarios that may or may not have a known failure.
//!
//! Shrinking, diagnosis and variations make their own candidates, and add their own
//! conditions. This module has their common parts: the test for the same failure, the budget, the
//! cache, and the order of parallel results.
//!
//! No result depends on the number of threads. Candidates run in parallel, but they are counted and
//! cached in their order. Those after the one that ends a search are cancelled and forgotten.
//!
//! If the real machine fails, a candidate has neither passed nor failed, and the whole search is
//! worthless. So [`Trials`] exist only inside [`Trials::scope`], which returns that error in place
//! of the search's result. A search may treat [`Ended`] like any other end, and cannot lose it.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::system::HostRole;
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::report::{RunReport, RunVerdict, StopCause};
use elara_run::systems::System;
use elara_run::{RunError, RunErrorKind, run_valid};
use elara_scenario::Scenario;
use elara_scenario::expectations::FailureId;

/// Called before and during a run; returns whether to stop it.
pub(crate) type StopRequest<'a> = &'a (dyn Fn() -> bool + Sync);

/// Makes the candidate with this index; `None` if there is none.
pub(crate) type MakeCandidate<'a> = &'a (dyn Fn(usize) -> Option<Scenario> + Sync);

/// The processor time of an event of a real program, roughly, in events of a node in Rust.
const PROGRAM_EVENT_COST: u64 = 20;

/// The processor time for the start and the report of a run, roughly, in events.
const START_EVENTS: u64 = 200;

/// The processor time of an event of this system, in events of a node in Rust.
pub fn event_cost(system: &dyn System) -> u64 {
    if system.description().host.has_slow_events() { PROGRAM_EVENT_COST } else { 1 }
}

/// Whether a test script runs beside the nodes. Its assertions may rely on all that the scenario
/// states, even on its faults, so candidates must keep that.
pub(crate) fn has_script(system: &dyn System) -> bool {
    system.description().has_host(HostRole::Script)
}

/// The work that a search may do.
#[derive(Clone, Copy)]
pub struct TrialBudget<'a> {
    /// The number of distinct candidates for [`Trials::first`] and [`Trials::cached`].
    pub runs: u64,
    /// The events of all runs together. A run on the caller's thread stops at this limit. One of
    /// [`Trials::first`] goes on, or it would depend on timing which run reaches the limit.
    pub events: Option<u64>,
    /// The threads.
    pub pool: Pool,
    /// Returns whether to end the search.
    pub stop: StopRequest<'a>,
}

impl<'a> TrialBudget<'a> {
    /// All cores, and no limit but `stop`.
    pub fn until(stop: StopRequest<'a>) -> Self {
        Self { runs: u64::MAX, events: None, pool: Pool::default(), stop }
    }
}

/// The run of a candidate.
pub struct Trial {
    /// Whether it has the failure.
    pub verdict: TrialVerdict,
    /// If the candidate does not fit the system, this is an empty run whose verdict is unknown.
    pub run: RunReport,
}

/// Whether a run has the failure. Whatever the answer is, it may have other failures too.
#[derive(Debug, PartialEq, Eq)]
pub enum TrialVerdict {
    /// It has the failure.
    Reproduced,
    /// It was checked, and lacks the failure.
    Gone,
    /// The run lacks the failure, but that proves nothing. The text is a clause that says why.
    Unchecked(String),
}

/// A run was not made, or was cut short: the budget is spent, the search was stopped, or the
/// machine has failed.
#[derive(Debug)]
pub struct Ended;

/// The runs of one search. `T` is what [`cached`](Self::cached) keeps of a run.
pub struct Trials<'a, T = ()> {
    /// The system under test.
    pub system: &'a dyn System,
    /// The failure to look for; `None`: any violation.
    pub failure: Option<&'a FailureId>,
    budget: TrialBudget<'a>,
    state: Mutex<TrialState<T>>,
    machine_error: OnceLock<RunError>,
}

/// The work that is done so far. Candidates are identified by their digests.
struct TrialState<T> {
    runs: u64,
    events: u64,
    rejected: SortedSet<u64>,
    cached: SortedMap<u64, Arc<T>>,
}

impl<'a, T: Send + Sync> Trials<'a, T> {
    /// Calls `search` with a new runner of candidate scenarios, which looks for `failure` (`None`:
    /// any violation) within `budget`. The closure ensures that no error of the real machine is
    /// overlooked.
    ///
    /// # Errors
    /// If the machine has failed in any run, whatever `search` has returned.
    pub fn scope<R>(
        system: &'a dyn System,
        failure: Option<&'a FailureId>,
        budget: TrialBudget<'a>,
        search: impl FnOnce(&Self) -> R,
    ) -> Result<R, RunError> {
        let state =
            TrialState { runs: 0, events: 0, rejected: SortedSet::new(), cached: SortedMap::new() };
        let state = Mutex::new(state);
        let trials = Self { system, failure, budget, state, machine_error: OnceLock::new() };

        let result = search(&trials);
        trials.check_machine().map(|()| result)
    }

    /// The number of candidates that count against the budget.
    pub fn runs(&self) -> u64 {
        self.state().runs
    }

    /// Whether no further candidate can be tried, so that some may have been left out.
    pub fn has_ended(&self) -> bool {
        self.is_budget_spent() || self.is_stopped()
    }

    /// Checks that this machine has not failed so far.
    ///
    /// # Errors
    /// The one that [`scope`](Self::scope) will return.
    pub fn check_machine(&self) -> Result<(), RunError> {
        self.machine_error.get().cloned().map_or(Ok(()), Err)
    }

    /// Ends the search with an error of the machine. Only the first error counts.
    pub fn abort(&self, error: RunError) -> Ended {
        self.machine_error.get_or_init(|| error);
        Ended
    }

    /// Makes one run on this thread. It is not cached, and does not count as a candidate.
    ///
    /// # Errors
    /// If the search has ended.
    pub fn run(&self, scenario: &Scenario, options: &RunOptions) -> Result<Trial, Ended> {
        let events_left = self.events_left();
        if events_left == Some(0) {
            return Err(Ended);
        }

        let events_max = options.events_max.into_iter().chain(events_left).min();
        let options = RunOptions { events_max, ..options.clone() };
        let trial = self.run_until(scenario, &options, &|| false)?;
        self.state().events += trial.run.events;
        Ok(trial)
    }

    /// Makes a run outside the budget, which `cancel` may stop too.
    ///
    /// # Errors
    /// If the search has ended, or the run was cancelled.
    pub fn run_until(
        &self,
        scenario: &Scenario,
        options: &RunOptions,
        cancel: StopRequest<'_>,
    ) -> Result<Trial, Ended> {
        let stop = || cancel() || self.is_stopped();
        if stop() {
            return Err(Ended);
        }

        match run_valid(self.system, scenario, options, &stop) {
            Ok(run) if run.was_stopped_by(StopCause::Interrupted) => Err(Ended),
            Ok(run) => Ok(Trial { verdict: self.verdict(&run), run }),
            Err(error) if error.kind == RunErrorKind::Machine => Err(self.abort(error)),
            Err(RunError { message, .. }) => {
                let run = RunReport {
                    verdict: RunVerdict::Unknown,
                    unknown_because: vec![message.clone()],
                    ..RunReport::default()
                };
                Ok(Trial { verdict: TrialVerdict::Unchecked(message), run })
            }
        }
    }

    /// Runs a candidate on this thread, unless it has run before with the same added sync. Returns
    /// what `summarize` has made of its digest and its trial: whole reports would fill the memory.
    pub fn cached(
        &self,
        candidate: &Scenario,
        options: &RunOptions,
        summarize: impl FnOnce(u64, Result<Trial, Ended>) -> T,
    ) -> Arc<T> {
        let digest = Digest::of_debug(&(candidate, &options.added_sync));
        if let Some(known) = self.state().cached.get(&digest) {
            return Arc::clone(known);
        }

        let trial = if self.has_ended() { Err(Ended) } else { self.run(candidate, options) };
        let summary = Arc::new(summarize(digest, trial));
        let mut state = self.state();
        if state.cached.insert(digest, Arc::clone(&summary)).is_none() {
            state.runs += 1;
        }
        summary
    }

    /// Finds the first of `count` candidates that has the failure, and of which `accept` makes a
    /// result. Returns its index and that result; `None` if there is none, or the search has ended.
    ///
    /// `accept` gets the request that cancels its own runs. A candidate that was rejected is never
    /// run again, so `accept` must not become more lenient from call to call.
    pub fn first<A: Send>(
        &self,
        count: usize,
        make: MakeCandidate<'_>,
        options: &RunOptions,
        accept: impl Fn(Scenario, RunReport, StopRequest<'_>) -> Result<Option<A>, Ended> + Sync,
    ) -> Option<(usize, A)> {
        if self.has_ended() {
            return None;
        }

        // Breaks with an accepted candidate. Otherwise it continues with the digest and the cost of
        // a rejected one, or with `None` for one that was not run.
        let work = |index: usize, cancel: StopRequest<'_>| {
            let Some(mut candidate) = make(index) else { return Ok(Continue(None)) };
            let digest = digest_of(&mut candidate);
            if self.state().rejected.contains(&digest) {
                return Ok(Continue(None));
            }

            let Trial { verdict, run } = self.run_until(&candidate, options, cancel)?;
            let events = run.events + START_EVENTS;
            if verdict == TrialVerdict::Reproduced
                && let Some(accepted) = accept(candidate, run, cancel)?
            {
                return Ok(Break((index, accepted, events)));
            }
            Ok(Continue(Some((digest, events))))
        };

        let (index, accepted, events) = self.in_order(count, work, |rejected| {
            // A candidate may occur twice, and even run twice in parallel, but counts once.
            if let Some((digest, events)) = rejected
                && self.state().rejected.insert(digest)
            {
                self.count_run(events);
            }
            if self.is_budget_spent() { Break(()) } else { Continue(()) }
        })?;

        self.count_run(events);
        Some((index, accepted))
    }

    /// Runs `count` scenarios, and passes them to `consume` in order and on this thread, until it
    /// breaks or the search is stopped. They are not cached, and do not count as candidates.
    pub fn each(
        &self,
        count: usize,
        make: impl Fn(usize) -> Scenario + Sync,
        options: &RunOptions,
        mut consume: impl FnMut(Scenario, Trial) -> ControlFlow<()>,
    ) {
        let work = |index: usize, cancel: StopRequest<'_>| {
            let scenario = make(index);
            let trial = self.run_until(&scenario, options, cancel)?;
            Ok(ControlFlow::<(), _>::Continue((scenario, trial)))
        };
        self.in_order(count, work, |(scenario, trial)| consume(scenario, trial));
    }

    /// Like [`Pool::in_order`], but cancels the work on all items after the last one that is
    /// needed. Returns the value with which `work` breaks.
    fn in_order<V: Send, B: Send>(
        &self,
        count: usize,
        work: impl Fn(usize, StopRequest<'_>) -> Result<ControlFlow<B, V>, Ended> + Sync,
        mut consume: impl FnMut(V) -> ControlFlow<()>,
    ) -> Option<B> {
        let last_needed = AtomicUsize::new(usize::MAX);
        // Cancels all items after `index`, and passes `value` through.
        let end_at = |index: u64, value| {
            last_needed.fetch_min(index as usize, Ordering::Relaxed);
            value
        };

        let end = self.budget.pool.in_order(
            count as u64,
            |index| {
                let cancel = || last_needed.load(Ordering::Relaxed) < index as usize;
                match work(index as usize, &cancel) {
                    Ok(result) => result.map_break(|found| end_at(index, Some(found))),
                    Err(Ended) => Break(end_at(index, None)),
                }
            },
            |index, value| consume(value).map_break(|()| end_at(index, None)),
        );
        end.break_value().flatten()
    }

    /// Decides whether a run has the failure that is sought, lacks it, or cannot tell.
    fn verdict(&self, run: &RunReport) -> TrialVerdict {
        let found = match self.failure {
            Some(failure) => run.violation_of(failure),
            None => run.conclusive_violations().next(),
        };
        if found.is_some() {
            return TrialVerdict::Reproduced;
        }
        if let Some(stop) = &run.stopped {
            return TrialVerdict::Unchecked(stop.to_string());
        }

        // A checker reports only its first violation, which may hide the one that we look for.
        let Some(FailureId { checker, .. }) = self.failure else { return TrialVerdict::Gone };
        let is_undecided =
            run.violations.iter().chain(&run.withdrawn).any(|found| found.checker == *checker)
                || run.overview.undecided.contains(&checker.as_str());
        if is_undecided {
            return TrialVerdict::Unchecked(format!("{checker} has no verdict about this failure"));
        }
        TrialVerdict::Gone
    }

    fn count_run(&self, events: u64) {
        let mut state = self.state();
        state.runs += 1;
        state.events += events;
    }

    fn is_budget_spent(&self) -> bool {
        self.runs() >= self.budget.runs || self.events_left() == Some(0)
    }

    fn is_stopped(&self) -> bool {
        self.machine_error.get().is_some() || (self.budget.stop)()
    }

    fn events_left(&self) -> Option<u64> {
        self.budget.events.map(|most| most.saturating_sub(self.state().events))
    }

    fn state(&self) -> MutexGuard<'_, TrialState<T>> {
        self.state.lock().expect("nothing panics while it has the lock")
    }
}

/// Identifies a candidate. The `Debug` text of a long list of steps would cost as much as its run,
/// so the list is hashed by itself.
fn digest_of(candidate: &mut Scenario) -> u64 {
    let steps = candidate.steps.take();
    let digest = Digest::of(&(Digest::of_debug(candidate), &steps));
    candidate.steps = steps;
    digest
}
