//! Runs candidates: does a simpler scenario still fail in the same way?
//!
//! Candidates run in parallel, but the result does not depend on the number of threads: the first
//! failing candidate in their order wins, and later ones are stopped and not counted.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elara_base::history::{Phase, functions};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{RunReport, Severity, StopCause, ViolationReport, ViolationStatus};
use elara_run::systems::System;
use elara_run::{RunErrorKind, run_valid};
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_workloads::proof::is_still_read;

use crate::shrink::{ShrinkError, ShrinkOptions};

/// The maximal number of events of a candidate, as a multiple of the failing run's. A longer run is
/// not simpler, and may never end.
const EVENTS_GROWTH_MAX: u64 = 4;
/// The event limit of a candidate is never lower than this.
const EVENTS_LIMIT_MIN: u64 = 200_000;

/// A failing scenario, and its run up to the violation.
#[derive(Clone, Debug)]
pub(super) struct FailingRun {
    pub scenario: Scenario,
    /// Its run, with history.
    pub report: RunReport,
}

/// How well a run shows its harm, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Visibility {
    /// Clients still read a write that the checker calls lost.
    StillRead,
    /// Later writes have replaced all lost ones, so no final read misses them.
    Overwritten,
    Shown,
}

impl FailingRun {
    fn visibility(&self, checker: &str) -> Visibility {
        let found = violation_by(&self.report, checker);
        let Some(loss) = found.filter(|found| found.severity() == Severity::DataLoss) else {
            return Visibility::Shown;
        };
        if is_still_read(&self.report.recording.history, self.report.audit(), &loss.found) {
            return Visibility::StillRead;
        }
        let lost: SortedSet<_> = loss.found.requests.iter().collect();
        let mut harmed_keys = SortedSet::new();
        for event in self.report.recording.history.iter().filter(|event| event.phase == Phase::Ok) {
            if lost.contains(&event.request) {
                harmed_keys.insert(&event.operation.key);
            } else if matches!(&*event.operation.function, functions::WRITE | functions::DELETE) {
                harmed_keys.remove(&&event.operation.key);
            }
        }
        if harmed_keys.is_empty() { Visibility::Overwritten } else { Visibility::Shown }
    }
}

/// Makes the candidate with this index; `None` if there is none.
pub(super) type MakeCandidate<'a> = &'a (dyn Fn(usize) -> Option<Scenario> + Sync);

/// Runs candidates for one failure.
pub(super) struct CandidateRunner<'a> {
    system: &'a dyn System,
    checker: String,
    /// The original violation. Candidates must have the same failure, or shrinking could slide from
    /// one bug to another.
    original: Option<ViolationReport>,
    options: &'a ShrinkOptions<'a>,
    runs: u64,
    events_max: Option<u64>,
    /// The digests of the candidates that did not fail.
    passing: SortedSet<u64>,
    /// Whether the original scenario passes with all patterns on. If so, candidates must too.
    /// Otherwise they may fail for another reason, such as a checker that does not fit the shrunk
    /// scenario.
    needs_ablations: bool,
    /// That of the best run so far. No candidate may show its harm less well.
    visibility: Visibility,
    /// The quiet phase of the original scenario.
    quiet: Duration,
    /// The error that ends the search, because its result would mean nothing.
    error: OnceLock<ShrinkError>,
}

/// The digest of a candidate that did not fail, if it was run.
type PassedDigest = Option<u64>;

/// The reason why the search for a failing candidate ended.
enum SearchEnd {
    /// This candidate fails.
    Found(usize, Box<FailingRun>),
    /// The budget of runs or time is spent.
    OutOfBudget,
    /// The other program cannot run the candidate.
    OtherProgramError(String),
}

impl<'a> CandidateRunner<'a> {
    /// A runner for a failure that this checker finds.
    pub fn new(system: &'a dyn System, checker: &str, options: &'a ShrinkOptions<'a>) -> Self {
        Self {
            system,
            checker: checker.to_owned(),
            original: None,
            options,
            runs: 0,
            events_max: None,
            passing: SortedSet::new(),
            needs_ablations: false,
            visibility: Visibility::StillRead,
            quiet: Duration::ZERO,
            error: OnceLock::new(),
        }
    }

    /// Runs the original scenario, whose failure all candidates must have. `None` if it has none,
    /// if the other program has it too, or if the search must stop. `whole` is its run with all
    /// checkers. `stated_quiet` is its `quiet` before a swarm has shortened or prolonged that.
    pub fn begin_with(
        &mut self,
        scenario: &Scenario,
        stated_quiet: Duration,
        whole: &mut RunReport,
    ) -> Result<Option<FailingRun>, ShrinkError> {
        let stop = self.options.stop;
        let mut only = scenario.clone();
        // The explanation of the record must still know which checkers do not fit the system.
        if !matches!(&only.checks, Checks::AllBut(off) if !off.contains(&self.checker)) {
            only.checks = Checks::Only(vec![self.checker.clone()]);
        }
        let original = if violation_by(whole, &self.checker).is_some() {
            // Other checkers can end a run or prolong its audit, so the failure may need them.
            self.repeat(scenario, whole, &self.run_options()).map(|report| {
                self.original = violation_by(&report, &self.checker).cloned();
                self.run(only, stop)
                    .unwrap_or_else(|| FailingRun { scenario: scenario.clone(), report })
            })
        } else {
            self.run(only, stop)
        };
        let Some(original) = original else { return self.check_errors().map(|()| None) };
        let scenario = &original.scenario;
        self.visibility = original.visibility(&self.checker);
        self.original = violation_by(&original.report, &self.checker).cloned();
        // Even if the original recovered early, a candidate may need all the time.
        self.quiet = stated_quiet.max(scenario.quiet);
        if !self.fails_with_original_quiet(&original, stop) {
            // Further operations hide the failure, for example by overwriting a lost write.
            self.quiet = scenario.quiet;
        }
        self.needs_ablations =
            !scenario.without.is_empty() && !self.fails_with_patterns(scenario, stop);
        let fails_there = self.fails_in_other_program(scenario);
        if self.must_stop() {
            return self.check_errors().map(|()| None);
        }
        self.runs += 1;
        Ok((!fails_there.map_err(ShrinkError::OtherProgram)?).then_some(original))
    }

    pub const fn runs(&self) -> u64 {
        self.runs
    }

    pub fn checker(&self) -> &str {
        &self.checker
    }

    /// Limits later runs to a multiple of this number of events.
    pub fn limit_events(&mut self, events: u64) {
        self.events_max = Some((events * EVENTS_GROWTH_MAX).max(EVENTS_LIMIT_MIN));
    }

    /// Whether the search must end, because its budget is spent or there was an error.
    pub fn must_stop(&self) -> bool {
        self.error.get().is_some() || self.runs >= self.options.runs_max || (self.options.stop)()
    }

    /// Returns the error that has ended the search, if one has.
    pub fn check_errors(&self) -> Result<(), ShrinkError> {
        self.error.get().cloned().map_or(Ok(()), Err)
    }

    /// Ends the search. Only the first error counts.
    fn fail(&self, error: ShrinkError) {
        self.error.get_or_init(|| error);
    }

    /// The first failing candidate of `count`, with its index.
    pub fn first_failing(
        &mut self,
        count: usize,
        make: MakeCandidate<'_>,
    ) -> Option<(usize, FailingRun)> {
        let mut passing = SortedSet::new();
        let runs_left = self.options.runs_max - self.runs;
        let first_end = AtomicU64::new(u64::MAX);
        let end = self.options.pool.in_order(
            count as u64,
            |index| {
                let stop = || first_end.load(Ordering::Relaxed) < index || (self.options.stop)();
                let result = self.try_candidate(index as usize, make, &stop);
                if result.is_break() {
                    first_end.fetch_min(index, Ordering::Relaxed);
                }
                result
            },
            |_, passed: PassedDigest| {
                // A candidate may occur twice, and even run twice in parallel, but counts once.
                passing.extend(passed);
                if passing.len() as u64 == runs_left {
                    Break(SearchEnd::OutOfBudget)
                } else {
                    Continue(())
                }
            },
        );
        self.runs += passing.len() as u64;
        self.passing.append(&mut passing);
        match end {
            Break(SearchEnd::Found(index, failing)) => {
                self.runs += 1;
                self.visibility = failing.visibility(&self.checker);
                Some((index, *failing))
            }
            Break(SearchEnd::OtherProgramError(message)) => {
                self.fail(ShrinkError::OtherProgram(message));
                None
            }
            Break(SearchEnd::OutOfBudget) | Continue(()) => None,
        }
    }

    fn try_candidate(
        &self,
        index: usize,
        make: MakeCandidate<'_>,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> ControlFlow<SearchEnd, PassedDigest> {
        if self.must_stop() {
            return Break(SearchEnd::OutOfBudget);
        }
        let Some(scenario) = make(index) else { return Continue(None) };
        let digest = Digest::of_debug(&scenario);
        if self.passing.contains(&digest) {
            return Continue(None);
        }
        // Few candidates fail, so only those are validated.
        match self.run(scenario, stop) {
            Some(failing)
                if failing.visibility(&self.checker) >= self.visibility
                    && failing.scenario.validate().is_ok()
                    && !(self.needs_ablations
                        && self.fails_with_patterns(&failing.scenario, stop))
                    && self.fails_with_original_quiet(&failing, stop) =>
            {
                match self.fails_in_other_program(&failing.scenario) {
                    // The run with all patterns on may have been stopped before its violation.
                    Ok(false) if self.needs_ablations && stop() => Break(SearchEnd::OutOfBudget),
                    Ok(false) => Break(SearchEnd::Found(index, Box::new(failing))),
                    Ok(true) => Continue(Some(digest)),
                    // Ctrl-C may have stopped the other program too.
                    Err(_) if self.must_stop() => Break(SearchEnd::OutOfBudget),
                    Err(message) => Break(SearchEnd::OtherProgramError(message)),
                }
            }
            _ => Continue(Some(digest)),
        }
    }

    /// A run that is cut short may only have ended before the system has done its work. One that
    /// fails before its final reads is the same with any quiet phase.
    fn fails_with_original_quiet(
        &self,
        failing: &FailingRun,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> bool {
        let FailingRun { scenario, report } = failing;
        scenario.quiet == self.quiet
            || (scenario.quiet < self.quiet && report.audit() == Instant::MAX)
            || self.run(Scenario { quiet: self.quiet, ..scenario.clone() }, stop).is_some()
    }

    /// Whether the checker finds any violation with all patterns on.
    fn fails_with_patterns(&self, scenario: &Scenario, stop: &(dyn Fn() -> bool + Sync)) -> bool {
        let report = self.report_of(&Scenario { without: Vec::new(), ..scenario.clone() }, stop);
        report.is_some_and(|report| violation_by(&report, &self.checker).is_some())
    }

    fn fails_in_other_program(&self, scenario: &Scenario) -> Result<bool, String> {
        self.options.against.map_or(Ok(false), |fails| fails(scenario, &self.checker))
    }

    /// Repeats a failing run up to the violation, with its trace. `None` if that is impossible.
    pub fn run_with_trace(&self, failing: &FailingRun) -> Option<RunReport> {
        let options = RunOptions { keep_trace: true, ..self.run_options() };
        self.repeat(&failing.scenario, &mut failing.report.clone(), &options)
    }

    /// The same run again. If it differs, the search ends.
    fn repeat(
        &self,
        scenario: &Scenario,
        run: &mut RunReport,
        options: &RunOptions,
    ) -> Option<RunReport> {
        let repeater = Repeater { system: self.system, scenario, stop: self.options.stop };
        match repeater.repeat(run, options) {
            Ok(Repetition::Same(again)) => return Some(again),
            Ok(Repetition::CutShort(_)) => {}
            Ok(Repetition::Different) => {
                self.fail(ShrinkError::NotDeterministic(Box::new(run.clone())));
            }
            Err(error) => self.fail(error.into()),
        }
        None
    }

    fn run_options(&self) -> RunOptions {
        RunOptions {
            keep_history: true,
            stop_at: Some(self.checker.clone()),
            events_max: self.events_max,
            ..RunOptions::default()
        }
    }

    /// `None` if the scenario cannot be run, or the run was interrupted.
    fn report_of(
        &self,
        scenario: &Scenario,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Option<RunReport> {
        let report = match run_valid(self.system, scenario, &self.run_options(), stop) {
            Ok(report) => report,
            Err(error) if error.kind == RunErrorKind::Machine => {
                self.fail(error.into());
                return None;
            }
            Err(_) => return None,
        };
        (!report.was_stopped_by(StopCause::Interrupted)).then_some(report)
    }

    /// Runs a scenario up to the violation. `None` if there is none, if it is another failure, or
    /// if a broken assumption explains it.
    fn run(&self, scenario: Scenario, stop: &(dyn Fn() -> bool + Sync)) -> Option<FailingRun> {
        let report = self.report_of(&scenario, stop)?;
        let found = violation_by(&report, &self.checker)?;
        if self
            .original
            .as_ref()
            .is_some_and(|original| original.failure_id() != found.failure_id())
        {
            return None;
        }
        Some(FailingRun { scenario, report })
    }
}

/// The violation that this checker found, unless it is known or excused.
pub(super) fn violation_by<'a>(
    report: &'a RunReport,
    checker: &str,
) -> Option<&'a ViolationReport> {
    let mut violations = report.violations.iter();
    violations.find(|found| found.checker == checker && found.status == ViolationStatus::Counts)
}
