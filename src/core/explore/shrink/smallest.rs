//! The course of shrinking: from the original run to the smallest failure, and to its record.

use elara_run::inputs::record_inputs;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{RunReport, StopCause, ViolationStatus};
use elara_run::systems::System;
use elara_run::variations::panic_words;
use elara_run::{RunError, expand, run_valid};
use elara_scenario::checkers::checks_performance;
use elara_scenario::expectations::{FailureId, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};

use crate::diagnosis::{Effort, add_diagnosis};
use crate::failure::file_stem;
use crate::shrink::explained::{ExplainedRun, explain_run};
use crate::shrink::needs::Needs;
use crate::shrink::runner::{CandidateRunner, FailingRun, violation_by};
use crate::shrink::shrinker::Shrinker;
use crate::shrink::{ShrinkError, ShrinkOptions, Shrunk, Size, for_edits, harsher, passes};
use crate::trials::{TrialBudget, Trials, event_cost};
use crate::variations::failure_rate;

/// The work of brief shrinking, in events of nodes in Rust: about a second.
const BRIEF_EVENTS: u64 = 2_000_000;
/// The runs of brief shrinking, however long they are. Real servers get no more.
const BRIEF_RUNS_MIN: u64 = 10;
/// The most runs of brief shrinking for other programs, whose start costs more than their events.
const BRIEF_PROGRAM_RUNS_MAX: u64 = 40;

const NEEDS_TASK_ORDER: &str = "With the tasks in tokio's plain order (`cpu.fifo-tasks`), this run \
    does not fail in this way. So it may be a race between tasks.";

/// The smallest failing run that shrinking has found, before it is recorded and explained.
pub(crate) struct SmallestFailure {
    best: FailingRun,
    failure: FailureId,
    /// The scenario of the original run, with all that its seed has drawn.
    original: Scenario,
    /// The settings of the scenario that has found the failure.
    origin: Option<serde_json::Value>,
    /// The checkers that found violations in the original run.
    violated: Vec<String>,
    before: Size,
    runs: u64,
    complete: bool,
    file_name: String,
    effort: Effort,
}

impl SmallestFailure {
    /// Shrinks the failure of a scenario within the limits of `options`. With a brief effort, the
    /// search also ends after a fixed amount of work.
    pub(super) fn find(
        system: &dyn System,
        file: &ScenarioFile,
        options: &ShrinkOptions<'_>,
        effort: Effort,
    ) -> Result<Self, ShrinkError> {
        let ScenarioFile { scenario, annotations } = file;
        let (original, mut run) = original_run(system, scenario, options)?;
        let violated = violated_checkers(&run);

        // Shrink for the requested checker, or else for that of a shrunk record if it still fails,
        // or else for the first one whose violation repeats.
        let shrunk_record = annotations.failure.as_ref().filter(|failure| failure.shrunk);
        let recorded =
            shrunk_record.map(|failure| &failure.id.checker).filter(|name| violated.contains(name));
        let requested = options.checker.as_ref().or(recorded).cloned();
        let checkers = requested.clone().map_or_else(|| violated.clone(), |checker| vec![checker]);

        for checker in &checkers {
            let Some(first) =
                FailingRun::original(system, &original, &mut run, checker, options.stop)?
            else {
                continue;
            };
            let failure = violation_by(&first.report, checker).expect("the run fails").failure_id();
            let file_name = format!("{}-{checker}.json", file_stem(&run));

            let budget = budget(system, &first.report, options, effort);
            let before = Size::of(&original, &run);
            let search = |trials: &Trials<'_>| {
                let runner = CandidateRunner::new(trials, &original, before, &first, options);
                let mut shrinker = Shrinker::new(runner, &original, first, &file_name, options);
                passes::run_all(&mut shrinker, &run);

                let Shrinker { runner, best, .. } = shrinker;
                runner.check_errors().map(|()| (best, runner.runs(), !runner.must_stop()))
            };
            // The outer error is one of the real machine, and the inner one is that of the search.
            let (best, runs, complete) = Trials::scope(system, Some(&failure), budget, search)??;

            return Ok(Self {
                best,
                failure,
                before,
                original,
                origin: file.origin_settings(),
                violated,
                runs,
                complete,
                file_name,
                effort,
            });
        }

        if checkers.iter().any(|checker| violated.contains(checker)) && (options.stop)() {
            return Err(ShrinkError::Stopped);
        }
        Err(ShrinkError::DoesNotFail {
            seed: scenario.seed,
            checker: requested,
            verdict: run.verdict,
            violated,
        })
    }

    /// Shrinks a failing run of this scenario. `None` if that is stopped at once, or if the run
    /// proves not to be deterministic, which `run` then notes.
    pub fn of_run(
        system: &dyn System,
        scenario: &Scenario,
        run: &mut RunReport,
        options: &ShrinkOptions<'_>,
        effort: Effort,
    ) -> Result<Option<Self>, RunError> {
        let scenario =
            Scenario { seed: run.seed, without: run.without.clone(), ..scenario.clone() };
        ShrinkError::recover(Self::find(system, &run.file_of(scenario), options, effort), run)
    }

    /// Its run, until the violation.
    pub const fn run(&self) -> &RunReport {
        &self.best.report
    }

    /// The number of runs that it took.
    pub const fn runs(&self) -> u64 {
        self.runs
    }

    /// Runs the scenario as a replay would, and records and explains its failure.
    pub fn record(
        mut self,
        system: &dyn System,
        options: &ShrinkOptions<'_>,
    ) -> Result<Shrunk, ShrinkError> {
        let checker = self.failure.checker.clone();
        let mut variations = None;
        // Measure how often slightly changed scenarios fail too, so that a replay can later judge a
        // fix. A sweep of real programs has no time for that.
        if self.complete
            && (self.effort == Effort::Whole || !self.original.host().has_slow_events())
        {
            let budget = TrialBudget { pool: options.pool, ..TrialBudget::until(options.stop) };
            variations = failure_rate(system, &self.best.scenario, &self.failure, budget)?;
        }

        let operations_max = self.before.operations;
        self.best.restore_checkers(system, &self.original, &self.failure, operations_max)?;
        let until_violation = self.best.operations();
        let mut record = ScenarioFile::from(self.best.scenario);

        let traced = RunOptions { keep_trace: true, ..RunOptions::default().explained() };
        let (Repetition::Same(mut report) | Repetition::CutShort(mut report)) =
            Repeater::new(system, &record.scenario).repeat(&mut self.best.report, &traced)?
        else {
            return Err(ShrinkError::NotDeterministic(Box::new(self.best.report)));
        };

        record.annotations.failure = Some(RecordedFailure {
            id: self.failure.clone(),
            message: report.violation_of(&self.failure).and_then(panic_words),
            digest: report.digest.clone(),
            elara: report.elara.clone(),
            command: options.command.clone(),
            shrunk: self.complete,
            settings: Some(record.settings_digest()),
            variations,
            origin: self.origin,
        });
        report.overview.annotations = record.annotations.clone();

        let scenario = &mut record.scenario;
        let ExplainedRun { report, mut explanation } = explain_run(scenario, report, &checker)?;
        let finding =
            add_diagnosis(system, scenario, &report, &mut explanation, self.effort, options.stop)?;
        let needs = Needs { system, scenario, failure: &self.failure, stop: options.stop };
        explanation.experiments.extend(needs.sentences());
        // Shrinking has tried tokio's own order of tasks, and did not keep it.
        if self.complete && scenario.host().has_tasks && !scenario.cpu.fifo_tasks {
            explanation.experiments.push(NEEDS_TASK_ORDER.to_owned());
        }
        scenario.about =
            [explanation.summary(), explanation.experiments.clone()].concat().join(" ");
        scenario.inputs = record_inputs(&report);

        // Random operations go on after the violation. Those may outnumber the original run's, but
        // the failure does not need them.
        let mut after = Size::of(scenario, &report);
        if after.operations > operations_max {
            after.operations = until_violation;
        }
        Ok(Shrunk {
            seed: self.original.seed,
            also: self.violated.into_iter().filter(|name| *name != checker).collect(),
            harsher: harsher::settings(&self.original, scenario),
            before: self.before,
            after,
            runs: self.runs,
            complete: self.complete,
            file_name: self.file_name,
            record,
            report,
            explanation,
            finding,
            checker,
        })
    }
}

/// Runs a scenario with all its checkers. Returns the scenario with its random faults and settings
/// listed explicitly, and the run.
fn original_run(
    system: &dyn System,
    scenario: &Scenario,
    options: &ShrinkOptions<'_>,
) -> Result<(Scenario, RunReport), ShrinkError> {
    scenario.validate().map_err(|error| ShrinkError::Run(error.into()))?;

    let single_run = Scenario { coverage: Vec::new(), ..scenario.clone() };
    let with_history = RunOptions { keep_history: true, ..RunOptions::default() };
    let mut run = run_valid(system, &single_run, &with_history, options.stop)?;
    if run.was_stopped_by(StopCause::Interrupted) {
        return Err(ShrinkError::Stopped);
    }

    let mut explicit = for_edits(&expand(&single_run, &run));
    // The scenario's `known` list stays, so that a new failure cannot shrink to a known one. But if
    // the run has only known failures, clear the list, so that they can be shrunk too.
    if !std::mem::take(&mut run.known).is_empty() {
        explicit.known.clear();
        for violation in run.violations.iter_mut().filter(|found| !found.is_excused()) {
            violation.status = ViolationStatus::Counts;
        }
    }
    Ok((explicit, run))
}

/// The limits on runs and events for shrinking a failing `run`, which counts as the first run.
fn budget<'a>(
    system: &dyn System,
    run: &RunReport,
    options: &ShrinkOptions<'a>,
    effort: Effort,
) -> TrialBudget<'a> {
    let runs = options.runs_max.saturating_sub(1);
    let whole = TrialBudget { runs, pool: options.pool, ..TrialBudget::until(options.stop) };
    if effort == Effort::Whole {
        return whole;
    }

    // The start of a server takes long, however few events it has.
    let host = run.overview.host();
    if host.has_slow_start() {
        return TrialBudget { runs: runs.min(BRIEF_RUNS_MIN), ..whole };
    }

    let runs = if host.has_slow_events() { runs.min(BRIEF_PROGRAM_RUNS_MAX) } else { runs };
    let events = (BRIEF_EVENTS / event_cost(system)).max(BRIEF_RUNS_MIN * run.events);
    TrialBudget { runs, events: Some(events), ..whole }
}

/// The checkers that found violations, the earliest first. A missed bound on performance comes
/// last, because any bug may cause that on the way.
pub(super) fn violated_checkers(report: &RunReport) -> Vec<String> {
    let mut violations: Vec<_> = report.conclusive_violations().collect();
    violations
        .sort_by_key(|found| (checks_performance(&found.checker), found.at_ns, found.severity()));
    violations.into_iter().map(|violation| violation.checker.clone()).collect()
}
