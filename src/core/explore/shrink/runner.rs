//! Decides whether a simpler scenario may take the place of the best one.
//!
//! It must have the same failure, or shrinking could slide from one bug to another. [`Trials`]
//! tests that. The further conditions here keep the result a fair proof of the same bug.
//!
//! A run may also fail because its settings are impossible, as with a network that loses nearly
//! everything. Its record would still fail after the fix. So new settings get a *control run*
//! without faults and operations, in which the nodes must not get stuck.

use std::sync::OnceLock;
use std::time::Duration;

use elara_base::history::{Phase, functions};
use elara_base::primitives::sorted::SortedSet;
use elara_checkers::Severity;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{RunReport, ViolationReport, ViolationStatus};
use elara_run::systems::System;
use elara_run::{RunError, RunErrorKind, run_valid};
use elara_scenario::Scenario;
use elara_scenario::checkers::checks_performance;
use elara_scenario::expectations::{Checks, FailureId};
use elara_workloads::proof::is_still_read;

use crate::failure::switched_off;
use crate::shrink::steps::is_among_steps;
use crate::shrink::{ShrinkError, ShrinkOptions, Size, remove_performance_goals};
use crate::trials::{
    Ended, MakeCandidate, StopRequest, Trial, TrialBudget, TrialVerdict, Trials, has_script,
};

/// The maximal number of events of a candidate, as a multiple of the failing run's. A longer run is
/// not simpler, and may never end.
const EVENTS_GROWTH_MAX: u64 = 4;
/// The event limit of a candidate is never lower than this.
const EVENTS_LIMIT_MIN: u64 = 200_000;
/// The events by which other steps may exceed those of the best run.
const SPARE_EVENTS: u64 = 20;

/// The time of a control run before its recovery phase.
const CONTROL_DURATION: Duration = Duration::from_secs(1);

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
    /// Nothing hides the harm.
    Shown,
}

impl FailingRun {
    /// The run that shrinking begins with: that of the original scenario, if possible with only
    /// this checker. `whole` is its run with all checkers. `None` if the checker finds nothing, or
    /// if the search must stop.
    pub fn original(
        system: &dyn System,
        scenario: &Scenario,
        whole: &mut RunReport,
        checker: &str,
        stop: StopRequest<'_>,
    ) -> Result<Option<Self>, ShrinkError> {
        let options = up_to_violation(checker);
        // The fallback: the same run with all checkers, cut at the violation.
        let mut with_all = None;
        if violation_by(whole, checker).is_some() {
            let Some(report) = repeat(Repeater { system, scenario, stop }, whole, &options)? else {
                return Ok(None);
            };
            with_all = Some(Self { scenario: scenario.clone(), report });
        }

        // Try this checker alone. A data loss keeps all checkers: whether data counts as lost
        // depends on all that clients do in the recovery phase, also for the other checkers.
        let mut only = scenario.clone();
        if violation_by(whole, checker).is_none_or(|found| found.severity() != Severity::DataLoss) {
            only.checks = Checks::Only(vec![checker.to_owned()]);
        }
        if !checks_performance(checker) {
            remove_performance_goals(&mut only);
        }

        if with_all.is_some() && only == *scenario {
            return Ok(with_all);
        }

        let found = with_all.as_ref().and_then(|failing| violation_by(&failing.report, checker));
        let failure = found.map(ViolationReport::failure_id);
        let budget = TrialBudget::until(stop);
        let alone = Trials::<()>::scope(system, failure.as_ref(), budget, |trials| {
            trials.run(&only, &options)
        })?;

        Ok(match alone {
            Ok(trial) if has_new_failure(&trial, checker) => {
                Some(Self { scenario: only, report: trial.run })
            }
            // Other checkers can end a run or prolong its recovery, so the failure may need them.
            Ok(_) => with_all,
            Err(Ended) => None,
        })
    }

    /// Gives the scenario the checkers of the `original` one again, if it still fails with them.
    /// After an edit of the code, the bug may break another rule. Checkers may prolong a run, so it
    /// must still have at most `operations_max` operations.
    pub fn restore_checkers(
        &mut self,
        system: &dyn System,
        original: &Scenario,
        failure: &FailureId,
        operations_max: usize,
    ) -> Result<(), RunError> {
        let mut scenario = Scenario { checks: original.checks.clone(), ..self.scenario.clone() };
        if !checks_performance(&failure.checker) {
            remove_performance_goals(&mut scenario);
        }
        if scenario == self.scenario || scenario.validate().is_err() {
            return Ok(());
        }

        match run_valid(system, &scenario, &up_to_violation(&failure.checker), &|| false) {
            Ok(report)
                if report.violation_of(failure).is_some()
                    && Size::of(&scenario, &report).operations <= operations_max =>
            {
                *self = Self { scenario, report }
            }
            Err(error) if error.kind == RunErrorKind::Machine => return Err(error),
            // The checker may be one that the user has asked for in addition.
            _ => {}
        }
        Ok(())
    }

    /// The number of its operations, as a counterexample states it.
    pub fn operations(&self) -> usize {
        Size::of(&self.scenario, &self.report).operations
    }

    /// Whether the run follows an explicit list of steps, and ends before the recovery phase that
    /// comes after that list.
    fn ends_among_steps(&self) -> bool {
        self.scenario.steps.is_some() && self.report.overview.health.recovery_since().is_none()
    }

    /// How plainly the clients' history shows the data loss that this checker has found. Shrinking
    /// must not make a loss harder to see. Any other kind of violation counts as shown.
    fn visibility(&self, checker: &str) -> Visibility {
        let found = violation_by(&self.report, checker);
        let Some(loss) = found.filter(|found| found.severity() == Severity::DataLoss) else {
            return Visibility::Shown;
        };

        let history = &self.report.recording.history;
        if is_still_read(history, self.report.final_reads_from(), &loss.found) {
            return Visibility::StillRead;
        }

        // Find the keys whose lost write no later write or delete has replaced.
        let lost: SortedSet<_> = loss.found.requests.iter().collect();
        let mut harmed_keys = SortedSet::new();
        for event in history.iter().filter(|event| event.phase == Phase::Ok) {
            if lost.contains(&event.request) {
                harmed_keys.insert(&event.operation.key);
            } else if matches!(&*event.operation.function, functions::WRITE | functions::DELETE) {
                harmed_keys.remove(&&event.operation.key);
            }
        }
        if harmed_keys.is_empty() { Visibility::Overwritten } else { Visibility::Shown }
    }
}

/// Runs candidates for one failure.
pub(super) struct CandidateRunner<'a> {
    trials: &'a Trials<'a>,
    checker: &'a str,
    options: &'a ShrinkOptions<'a>,
    run_options: RunOptions,
    /// The scenario of the original run, with all its checkers.
    original: &'a Scenario,
    /// Whether the nodes get stuck even in the control run of that scenario.
    is_original_stuck: OnceLock<bool>,
    /// The event limit of a candidate, unless it must fail among its steps.
    events_max: u64,
    /// The operations of the original run. No candidate may have more.
    operations_max: usize,
    /// Whether the first run of the current form [fails among its steps](is_among_steps).
    fails_among_steps: bool,
    /// Whether that run also ends before its recovery phase. The time alone cannot tell, because
    /// that phase begins at the time of the last step.
    ends_among_steps: bool,
    /// The virtual time and the events of that run, until its violation.
    original_length: (u64, u64),
    /// The error that ends the search, because its result would mean nothing.
    error: OnceLock<ShrinkError>,
}

impl<'a> CandidateRunner<'a> {
    /// A runner for simpler forms of the run `first`. `whole` is the size of the whole run of the
    /// `original` scenario.
    pub fn new(
        trials: &'a Trials<'a>,
        original: &'a Scenario,
        whole: Size,
        first: &FailingRun,
        options: &'a ShrinkOptions<'a>,
    ) -> Self {
        let checker = &trials.failure.expect("shrinking looks for one failure").checker;
        let mut runner = Self {
            trials,
            checker,
            options,
            run_options: up_to_violation(checker),
            original,
            is_original_stuck: OnceLock::new(),
            events_max: (whole.events * EVENTS_GROWTH_MAX).max(EVENTS_LIMIT_MIN),
            operations_max: whole.operations,
            fails_among_steps: false,
            ends_among_steps: false,
            original_length: (0, 0),
            error: OnceLock::new(),
        };
        runner.compare_with(first);
        runner
    }

    /// Requires later candidates to fail in the same phase as this run, and no later.
    pub fn compare_with(&mut self, first: &FailingRun) {
        self.fails_among_steps = fails_among_steps(&first.report, self.checker);
        self.ends_among_steps = first.ends_among_steps();
        self.original_length = (first.report.virtual_ns, first.report.events);
        self.run_options.events_max = Some(self.events_max);
    }

    /// Runs another form of the failure. `None` if it is invalid, or does not fail.
    pub fn run_other_form(&self, scenario: Scenario) -> Option<FailingRun> {
        if self.must_stop() || scenario.validate().is_err() {
            return None;
        }

        let options = RunOptions { events_max: Some(self.events_max), ..self.run_options.clone() };
        let trial = self.trials.run(&scenario, &options).ok()?;
        let fails = trial.run.stopped.is_none() && has_new_failure(&trial, self.checker);
        let failing = FailingRun { scenario, report: trial.run };
        (fails && failing.operations() <= self.operations_max).then_some(failing)
    }

    pub const fn system(&self) -> &'a dyn System {
        self.trials.system
    }

    /// The number of runs: the original one and the candidates.
    pub fn runs(&self) -> u64 {
        1 + self.trials.runs()
    }

    pub const fn checker(&self) -> &str {
        self.checker
    }

    /// Whether the search must end, because its budget is spent or there was an error.
    pub fn must_stop(&self) -> bool {
        self.error.get().is_some() || self.trials.has_ended()
    }

    /// Returns the error that has ended the search, if one has.
    pub fn check_errors(&self) -> Result<(), ShrinkError> {
        self.trials.check_machine()?;
        self.error.get().cloned().map_or(Ok(()), Err)
    }

    /// The first failing candidate of `count`, with its index. It must show its harm at least as
    /// well as the `best` run so far.
    pub fn first_failing(
        &mut self,
        best: &FailingRun,
        count: usize,
        make: MakeCandidate<'_>,
    ) -> Option<(usize, FailingRun)> {
        if self.must_stop() {
            return None;
        }

        let visibility = best.visibility(self.checker);
        let (index, failing) =
            self.trials.first(count, make, &self.run_options, |scenario, report, cancel| {
                let failing = FailingRun { scenario, report };
                if failing.visibility(self.checker) < visibility {
                    return Ok(None);
                }
                Ok(self.is_fair(&failing, best, cancel)?.then_some(failing))
            })?;

        if self.fails_among_steps {
            // Give later candidates only a few more events than this one. A candidate that passes
            // would otherwise spend most of its time in the recovery phase.
            self.run_options.events_max = Some(failing.report.events * 5 / 4 + SPARE_EVENTS);
        }
        Some((index, failing))
    }

    /// Counts the seeds from 1 to `seeds` with which a scenario has the failure.
    pub fn count_failing_seeds(&self, scenario: &Scenario, seeds: u64) -> usize {
        let fails = |seed: &u64| {
            let options = RunOptions { seed: Some(*seed), ..self.run_options.clone() };
            self.trials
                .run(scenario, &options)
                .is_ok_and(|trial| has_new_failure(&trial, self.checker))
        };
        (1..=seeds).filter(fails).count()
    }

    /// Repeats a failing run up to the violation, with its trace. `None` if that is impossible. If
    /// the repetition differs, the search ends.
    pub fn run_with_trace(&self, failing: &FailingRun) -> Option<RunReport> {
        let options = RunOptions { keep_trace: true, ..self.run_options.clone() };
        let system = self.system();
        let repeater = Repeater { system, scenario: &failing.scenario, stop: self.options.stop };
        self.or_end(repeat(repeater, &mut failing.report.clone(), &options))?
    }

    /// Ends the search if the result is an error. Only the first error counts.
    pub fn or_end<T>(&self, result: Result<T, ShrinkError>) -> Option<T> {
        result.map_err(|error| self.error.get_or_init(|| error)).ok()
    }

    /// Whether a candidate that has the failure shows the same bug as the `best` run. It must fail
    /// in the same phase, and must not be longer, have more operations than the original run, have
    /// a new fault, or have impossible settings.
    fn is_fair(
        &self,
        failing: &FailingRun,
        best: &FailingRun,
        cancel: StopRequest<'_>,
    ) -> Result<bool, Ended> {
        // The recovery phase may switch off a node that a removed fault had kept down. That would
        // be a new fault.
        let has_new_fault = switched_off(&failing.report) > switched_off(&best.report);

        // A new failure must not shrink to a known one.
        Ok(violation_by(&failing.report, self.checker).is_some()
            && (!self.fails_among_steps || fails_among_steps(&failing.report, self.checker))
            && (!self.ends_among_steps || failing.ends_among_steps())
            && !self.is_longer(failing)
            && failing.operations() <= self.operations_max
            && !has_new_fault
            // Few candidates fail, so only those are validated.
            && failing.scenario.validate().is_ok()
            && !self.has_impossible_settings(&failing.scenario, &best.scenario, cancel)?)
    }

    /// Whether a run takes more time and more events than the original. Either alone may grow: a
    /// node that no longer crashes sends more. And a run that is stuck lasts until a limit.
    fn is_longer(&self, FailingRun { report, .. }: &FailingRun) -> bool {
        let (virtual_ns, events) = self.original_length;
        let found = violation_by(report, self.checker);
        let ends_at_violation = found
            .is_some_and(|found| !found.property.is_liveness() && found.at_ns == report.virtual_ns);
        ends_at_violation && report.virtual_ns > virtual_ns && report.events > events
    }

    /// Whether the nodes get stuck in a candidate's control run, though not in the original's.
    fn has_impossible_settings(
        &self,
        candidate: &Scenario,
        best: &Scenario,
        cancel: StopRequest<'_>,
    ) -> Result<bool, Ended> {
        // These failures keep their settings, or rely on their faults and their load.
        if candidate.host().has_slow_start()
            || has_script(self.system())
            || checks_performance(self.checker)
        {
            return Ok(false);
        }

        let control = self.control(candidate);
        if control == self.control(best) || !self.is_stuck(&control, cancel)? {
            return Ok(false);
        }

        if self.is_original_stuck.get().is_none() {
            let is_stuck = self.is_stuck(&self.control(self.original), cancel)?;
            self.is_original_stuck.get_or_init(|| is_stuck);
        }
        Ok(self.is_original_stuck.get() == Some(&false))
    }

    /// The scenario of the control run: the settings of `scenario` without its faults and
    /// operations, and with the checkers of the original scenario.
    fn control(&self, scenario: &Scenario) -> Scenario {
        let mut control = Scenario {
            seed: self.original.seed,
            faults: Vec::new(),
            steps: None,
            skips_impossible_steps: false,
            duration: CONTROL_DURATION,
            checks: self.original.checks.clone(),
            ..scenario.clone()
        };
        control.workload.script = Some(Vec::new());
        control.network.fates.clear();
        control.cluster.roles.clear();
        remove_performance_goals(&mut control);
        control
    }

    fn is_stuck(&self, scenario: &Scenario, cancel: StopRequest<'_>) -> Result<bool, Ended> {
        let options = RunOptions { events_max: Some(self.events_max), ..RunOptions::default() };
        let Trial { run, .. } = self.trials.run_until(scenario, &options, cancel)?;
        Ok(run.conclusive_violations().any(|found| found.property.is_liveness()))
    }
}

/// Whether this checker finds its violation before the last step of a stepped run is over.
pub(super) fn fails_among_steps(run: &RunReport, checker: &str) -> bool {
    run.stopped.is_none()
        && violation_by(run, checker).is_some_and(|found| is_among_steps(run, found.at_ns))
}

fn up_to_violation(checker: &str) -> RunOptions {
    RunOptions { keep_history: true, stop_at: Some(checker.to_owned()), ..RunOptions::default() }
}

/// Whether a trial has the failure, and the scenario does not list that as known.
fn has_new_failure(trial: &Trial, checker: &str) -> bool {
    trial.verdict == TrialVerdict::Reproduced && violation_by(&trial.run, checker).is_some()
}

/// The same run again; `None` if the repetition was cut short.
fn repeat(
    repeater: Repeater<'_>,
    run: &mut RunReport,
    options: &RunOptions,
) -> Result<Option<RunReport>, ShrinkError> {
    match repeater.repeat(run, options)? {
        Repetition::Same(again) => Ok(Some(again)),
        Repetition::CutShort(_) => Ok(None),
        Repetition::Different => Err(ShrinkError::NotDeterministic(Box::new(run.clone()))),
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
