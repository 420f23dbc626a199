//! Runs a scenario with many seeds, on all cores.
//!
//! The result does not depend on the number of threads: runs are evaluated in the order of the
//! queue, and an early end (time limit, interruption, enough failures) cuts that order at one
//! point. Only a failure that was found beyond the cut of a time limit, an interruption or an error
//! still counts.
//!
//! The first seed and about one in twenty are run twice, to check that runs are deterministic. The
//! choice depends on the seed and the range only, so shards together choose the same seeds.
//!
//! A sweep has two halves. [`search`] runs the seeds, and reports each failure as it is found. Its
//! [`Findings`] then group, shrink and explain the failures.

mod examples;

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use elara_base::node::hosted::panic_text;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::with_thousands_separators;
use elara_checkers::When;
use elara_run::inputs::fingerprint;
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::Tolerance;
use elara_run::report::{ProcessorUsage, RunReport, RunVerdict, StopCause};
use elara_run::systems::System;
use elara_run::{QUIET_SEED, RunError, has_quiet_seed, not_tested, run_until};
use elara_scenario::expectations::Expectation;
use elara_scenario::{Annotations, Scenario, ScenarioFile};

use crate::causes::{Samples, Shown};
use crate::failure::{Failure, failure_scenario};
use crate::queue::{QueuedRun, SeedQueue};
use crate::seeds::{Seeds, Shard};
use crate::shrink::ShrinkOptions;
use crate::slow_build::timed;
use crate::summary::{Stopped, SweepReport, UnknownReason};
pub use crate::sweep::examples::Findings;
use crate::sweep::examples::Sample;

/// One seed in this many is run twice, to check determinism.
const RERUN_ONE_IN: u64 = 20;

/// A run with this many times the usual events may have no end.
const ENDLESS_FACTOR: u64 = 50;

/// It also needs this many, because the few runs that have ended may all have been short.
const ENDLESS_EVENTS_MIN: u64 = 1_000_000;

/// A sweep stops if its first runs, this many, have all failed in their set-up.
const FAILED_SETUPS_MAX: u64 = 5;

/// The options of a sweep.
#[derive(Clone, Debug, Default)]
pub struct SweepOptions {
    /// The range of seeds.
    pub seeds: Seeds,
    /// The shard; `None` for the whole range.
    #[doc(hidden)]
    pub shard: Option<Shard>,
    /// The threads.
    pub pool: Pool,
    /// Patterns to switch off, in addition to those of the scenario.
    pub without: Vec<String>,
    /// The annotations of the scenario's file, such as the verdict that it expects.
    #[doc(hidden)]
    pub annotations: Annotations,
    /// The sweep ends after this many new failing seeds; `None`: no limit.
    pub failures_max: Option<NonZeroU64>,
    /// Seeds to run first, in the range or not.
    pub remembered: BTreeSet<u64>,
    /// The command that runs the scenario. ` --seed N` is added for each failure. Empty if there is
    /// none.
    pub command: String,
    /// Whether the first failures of each cause are shrunk, to explain them and to tell bugs apart.
    /// Each takes about a second with Rust nodes, and 10 to 40 runs with programs, so the default
    /// is off.
    pub shrinks: bool,
    /// How far a failing run goes, and what is made of it.
    #[doc(hidden)]
    pub failing_runs: FailingRuns,
}

/// The treatment of the runs of a sweep that fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailingRuns {
    /// They run to their end.
    #[default]
    Whole,
    /// A long one ends at its first wrong answer. It then cannot be saved as a record.
    StoppedEarly,
    /// They run to their end, and each gets its [record](EndedRun::record).
    Recorded,
}

/// Callbacks during a sweep.
pub struct SweepObserver<'a> {
    /// Called before and during each run, on the thread of that run. Returns the reason to stop, if
    /// there is one, and from then on always returns one. A run that is under way is stopped, and
    /// counts only if it has found a violation.
    pub stop: &'a (dyn Fn() -> Option<Stopped> + Sync),
    /// Called after each run, in the order of the queue, on the thread that called [`search`].
    pub ended: &'a mut dyn FnMut(EndedRun<'_>),
}

/// A finished run of a sweep.
pub struct EndedRun<'a> {
    /// The run.
    pub run: &'a RunReport,
    /// Its failure, if it is one. The callback can set the name of its file here.
    pub failure: Option<&'a mut Failure>,
    /// The record of that failure, if the options ask for it.
    pub record: Option<&'a FailureRecord>,
    /// The total number of runs in the queue.
    pub runs: u64,
    /// The real cost of its programs, if it has run any.
    pub usage: Option<ProcessorUsage>,
}

/// The scenario that replays a failing run.
///
/// Its text can cost more than the run. So the thread of the run makes it: the thread that gets the
/// results would fall behind, and go on long after a time limit.
#[derive(Clone)]
pub struct FailureRecord {
    /// The content of its file.
    pub file: ScenarioFile,
    /// Its text.
    pub json: String,
}

/// A sweep that an error has ended.
#[derive(Debug)]
pub struct AbortedSweep {
    /// Why a seed, or a rerun of a failure, could not be run.
    pub error: RunError,
    /// The results of the seeds before it.
    pub report: Box<SweepReport>,
}

/// Runs a scenario with many seeds.
///
/// # Errors
/// As [`run_on`](elara_run::run_on); the first error ends the sweep.
///
/// # Panics
/// If a run panics outside node code: that is a bug of elara or of a checker.
pub fn sweep(
    system: &dyn System,
    scenario: &Scenario,
    options: &SweepOptions,
) -> Result<SweepReport, RunError> {
    let mut observer = SweepObserver { stop: &|| None, ended: &mut |_| {} };
    sweep_with_observer(system, scenario, options, &mut observer).map_err(|aborted| aborted.error)
}

/// Runs a scenario with many seeds, with callbacks that can stop the search, and then explains the
/// example of each group of failures.
///
/// # Errors
/// As [`sweep`], with the results so far.
///
/// # Panics
/// As [`sweep`].
pub fn sweep_with_observer(
    system: &dyn System,
    scenario: &Scenario,
    options: &SweepOptions,
    observer: &mut SweepObserver<'_>,
) -> Result<SweepReport, AbortedSweep> {
    let mut findings = search(system, scenario, options, observer);

    let shrinking = ShrinkOptions { pool: options.pool, ..ShrinkOptions::default() };
    findings.find_needed_faults(&shrinking);
    findings.explain(Shown::All, &shrinking)
}

/// Runs a scenario with many seeds, but neither shrinks nor explains the failures.
///
/// # Panics
/// As [`sweep`].
pub fn search<'a>(
    system: &'a dyn System,
    scenario: &'a Scenario,
    options: &SweepOptions,
    observer: &mut SweepObserver<'_>,
) -> Findings<'a> {
    let mut queue =
        SeedQueue::new(options.seeds, options.shard.unwrap_or(Shard::WHOLE), &options.remembered);
    if options.annotations.expect == Expectation::Ok && needs_quiet_run(system, scenario) {
        queue = queue.with_quiet_run();
    }
    let mut report = empty_report(system, scenario, options);

    let stop = observer.stop;
    // Failing runs wait here until all earlier runs are consumed, so that an early end of the sweep
    // does not lose them.
    let waiting = Mutex::new(SortedMap::new());
    let lock = || waiting.lock().expect("nothing panics under this lock");
    let longest_cut = Mutex::new(None);
    let work = |position| {
        let queued = queue.run_at(position);
        let finished = timed(|| run_at(system, scenario, options, queued, stop, &longest_cut))?
            .filter(|finished| finished.run.fails() || !queue.is_quiet_run(position));
        if let Some(finished) = &finished
            && finished.run.fails()
        {
            lock().insert(position, finished.clone());
        }
        ControlFlow::Continue(finished)
    };

    let mut failed_setups = 0;
    let mut new_failures = 0;
    let mut samples = Samples::new();
    // Handles one run, in the order of the queue, and decides whether the sweep ends.
    let mut consume = |finished: FinishedRun| {
        if has_failed_setup(&finished.run) {
            failed_setups += 1;
        }

        let mut failure = Failure::of(&finished.run);
        (observer.ended)(EndedRun {
            run: &finished.run,
            failure: failure.as_mut(),
            record: finished.record.as_ref(),
            runs: queue.runs(),
            usage: finished.usage,
        });

        if let Some(failure) = &failure {
            // Remembered failures do not count, so that the sweep goes on to find others.
            if !options.remembered.contains(&finished.queued.seed) {
                new_failures += 1;
            }
            // Keep the run if it is among the first few of its cause. Only those are shrunk.
            samples.offer(failure, || Sample::new(finished.run.clone()));
        }
        add_to_report(&mut report, finished, failure);

        if failed_setups == FAILED_SETUPS_MAX
            && failed_setups == report.runs + report.remembered.runs
        {
            return ControlFlow::Break(Ok(Stopped::Setup));
        }
        match options.failures_max {
            Some(max) if new_failures >= max.get() => ControlFlow::Break(Ok(Stopped::MaxFailures)),
            _ => ControlFlow::Continue(()),
        }
    };

    let end = options.pool.in_order(queue.positions(), work, |position, finished| {
        lock().remove(&position);
        finished.map_or(ControlFlow::Continue(()), &mut consume)
    });
    // Failures beyond an early end still count, unless the sweep has found enough of them.
    if !matches!(end, ControlFlow::Break(Ok(Stopped::MaxFailures))) {
        for (_, failing) in std::mem::take(&mut *lock()) {
            // The sweep has its reason to stop already.
            _ = consume(failing);
        }
    }

    report.mark_checkers(system);
    report.exposure.leave_to(&not_tested(scenario));
    // If the last run reaches the limit, the sweep is complete, not stopped.
    let has_quiet_failure = queue.is_quiet_run(0)
        && report.failures.first().is_some_and(|first| first.seed == QUIET_SEED);
    let is_complete =
        report.runs + report.remembered.runs == queue.runs() + u64::from(has_quiet_failure);
    let mut error = None;
    match end {
        ControlFlow::Break(Err(cause)) => error = Some(cause),
        ControlFlow::Break(Ok(stopped)) if !is_complete => report.stopped = Some(stopped),
        ControlFlow::Break(Ok(_)) | ControlFlow::Continue(()) => {}
    }
    if report.stopped == Some(Stopped::Time)
        && let Some(cut) = longest_cut.into_inner().expect("nothing panics under this lock")
    {
        add_if_endless(&mut report, cut);
    }
    Findings { report, error, system, scenario, shrinks: options.shrinks, samples }
}

/// A run that the end of a sweep has cut off.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CutRun {
    events: u64,
    seed: u64,
}

/// Counts a run that was cut off as unknown, if it has kept the sweep from its work. Each handler
/// of a livelock returns, so nothing else would name its seed.
fn add_if_endless(report: &mut SweepReport, CutRun { events, seed }: CutRun) {
    let mean = report.events.checked_div(report.runs).unwrap_or(0);
    let ordinary_max = mean.saturating_mul(ENDLESS_FACTOR).max(report.events);
    if events <= ordinary_max || events < ENDLESS_EVENTS_MIN {
        return;
    }

    let reason = format!(
        "the time ran out after {} events of this run, more than half of the whole search; its \
         nodes may never come to rest",
        with_thousands_separators(events)
    );
    report.runs += 1;
    report.unknown += 1;
    let runs = UnknownReason { runs: 1, first_seed: seed, tolerance: Tolerance::None };
    report.add_unknown_reason(&reason, runs);
}

/// Whether a run of real servers has no verdict, and never got past their set-up.
fn has_failed_setup(run: &RunReport) -> bool {
    run.verdict == RunVerdict::Unknown
        && run.overview.host().has_client_programs
        && run.overview.setup_end.is_none()
}

/// Whether the system has an `eventually` that may wrongly rely on an action.
pub(crate) fn needs_quiet_run(system: &dyn System, scenario: &Scenario) -> bool {
    let mut properties = system.invariants().iter().map(|invariant| invariant.property);
    has_quiet_seed(scenario) && properties.any(|property| property.when == When::Eventually)
}

/// The report before the first run.
fn empty_report(system: &dyn System, scenario: &Scenario, options: &SweepOptions) -> SweepReport {
    let file =
        ScenarioFile { scenario: scenario.clone(), annotations: options.annotations.clone() };
    SweepReport {
        scenario_digest: format!("{:016x}", Digest::of(&file.to_json())),
        seeds: options.seeds,
        shard: options.shard,
        ..SweepReport::before_runs(system, scenario, &options.without)
    }
}

#[derive(Clone)]
struct FinishedRun {
    queued: QueuedRun,
    run: RunReport,
    /// Whether the run was repeated to its end, to check determinism.
    was_compared: bool,
    record: Option<FailureRecord>,
    usage: Option<ProcessorUsage>,
}

/// Makes the run at one position of the queue, or breaks with the reason why the sweep must end.
fn run_at(
    system: &dyn System,
    scenario: &Scenario,
    options: &SweepOptions,
    queued: Option<QueuedRun>,
    stop: &(dyn Fn() -> Option<Stopped> + Sync),
    longest_cut: &Mutex<Option<CutRun>>,
) -> ControlFlow<Result<Stopped, RunError>, Option<FinishedRun>> {
    if let Some(reason) = stop() {
        return ControlFlow::Break(Ok(reason));
    }
    // A remembered seed has already run at an earlier position.
    let Some(queued) = queued else { return ControlFlow::Continue(None) };

    match run_queued(system, scenario, options, queued, &|| stop().is_some()) {
        Ok(FinishedRun { run, .. })
            if run.was_stopped_by(StopCause::Interrupted) && !run.fails() =>
        {
            let mut longest = longest_cut.lock().expect("nothing panics under this lock");
            *longest = longest.max(Some(CutRun { events: run.events, seed: run.seed }));
            ControlFlow::Break(Ok(stop().unwrap_or(Stopped::Interrupted)))
        }
        Ok(finished) => ControlFlow::Continue(Some(finished)),
        Err(error) => ControlFlow::Break(Err(error)),
    }
}

/// Runs one seed, and repeats it if it is among those that check determinism.
fn run_queued(
    system: &dyn System,
    scenario: &Scenario,
    options: &SweepOptions,
    queued: QueuedRun,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<FinishedRun, RunError> {
    let seed = queued.seed;
    let run_options = RunOptions {
        seed: Some(seed),
        without: options.without.clone(),
        annotations: options.annotations.clone(),
        stops_at_wrong_answer: options.failing_runs == FailingRuns::StoppedEarly,
        measures_usage: true,
        ..RunOptions::default()
    };

    let is_repeated = is_run_twice(seed) || seed == options.seeds.from;
    let run = || {
        let mut run = run_until(system, scenario, &run_options, stop)?;
        // The report of a sweep must not depend on real time.
        let usage = run.usage.take();
        if !options.command.is_empty() {
            run.replay = format!("{} --seed {seed}", options.command);
        }

        let repeater = Repeater { system, scenario, stop };
        let was_compared = is_repeated
            && !matches!(repeater.repeat(&mut run, &run_options)?, Repetition::CutShort(_));

        let is_recorded = options.failing_runs == FailingRuns::Recorded;
        let record = if is_recorded { failure_scenario(scenario, &run) } else { None };
        let record = record.map(|file| FailureRecord { json: file.to_json(), file });
        Ok(FinishedRun { queued, run, was_compared, record, usage })
    };

    catch_unwind(AssertUnwindSafe(run))
        .unwrap_or_else(|panic| panic!("the run of seed {seed} panicked: {}", panic_text(&*panic)))
}

/// Selects one seed in [`RERUN_ONE_IN`], evenly in every range, and always the same ones.
pub(crate) fn is_run_twice(seed: u64) -> bool {
    Digest::of(&("run twice", seed)).is_multiple_of(RERUN_ONE_IN)
}

/// Adds a run to the report.
fn add_to_report(report: &mut SweepReport, finished: FinishedRun, failure: Option<Failure>) {
    if finished.queued.in_range {
        report.add_run(&finished.run);
    } else {
        report.remembered.runs += 1;
        if failure.is_some() {
            report.remembered.failures += 1;
        }
    }

    if finished.was_compared {
        report.run_twice += 1;
    }
    report.fingerprint.add(&fingerprint(&finished.run));
    report.add_problems(&finished.run);

    if let Some(failure) = failure {
        report.add_failure(failure);
        report.first_failure.get_or_insert_with(|| Box::new(finished.run));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn about_one_seed_in_twenty_is_run_twice() {
        let twice = (0..10_000).filter(|seed| is_run_twice(*seed)).count();
        assert!((450..=550).contains(&twice), "{twice}");
    }
}
