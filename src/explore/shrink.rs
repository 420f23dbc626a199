//! Shrinks a failing run to its cause: the shortest scenario, with as little randomness as
//! possible, that still has the same failure.
//!
//! ```text
//!   failing run -> cut after the violation -> made explicit: every fault, every operation
//!                                                     |
//!        +---------- remove its beginning, its randomness, large pieces ---------+
//!        v
//!   fewer faults -> fewer operations -> fewer clients, nodes -> less time -> simpler faults,
//!        ^                                                                     network, disks
//!        |                                                                            |
//!        +------------------------- until nothing changes any more -------------------+
//!                                                     |
//!       fix lost data, lost messages and targets, round times, remove faults and operations
//!       once more -> record, explanation
//! ```
//!
//! All simplifications work the same way: make a simpler candidate, run it, and keep it if it has
//! the same failure, and no broken assumption explains that. A candidate need not resemble the
//! original run: without one write, other messages are lost, elections may end differently, and the
//! violation may have other details.
//!
//! The shrinker knows no correct code to compare with. So a candidate keeps to the sizes that the
//! cluster states, and its settings must work if nothing happens: see `runner`.
//!
//! The order makes the search fast. First the run is cut after its earliest violation, so that most
//! candidates take milliseconds. Large pieces are removed before small ones. Randomness is removed
//! early, because a failure that does not depend on chance survives the later cuts. The first and
//! the last cuts are also tried with other seeds: a cut that moves an election by a millisecond
//! often hides the failure only by chance.
//!
//! Runs of real programs may take seconds. They begin with the few large cuts of `slow`.
//! Those of real servers end there. A stepped run has its own passes, in `steps`, and `forms`
//! decides whether a failure is shrunk in steps or in times.
//!
//! Source: Zeller and Hildebrandt 2002, *Simplifying and Isolating Failure-Inducing Input*;
//! `MacIver` and Donaldson 2020, *Test-Case Reduction via Test-Case Generation*, for repeating all
//! passes until nothing changes.

mod aim;
mod error;
pub mod explained;
pub mod explicit;
pub mod forms;
mod guesses;
mod harsher;
mod lists;
mod needs;
mod nodes;
mod operations;
mod passes;
pub(crate) mod roles;
mod runner;
pub(crate) mod simplify;
mod slow;
mod steps;
pub mod times;

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::words::count_of;
use elara_diagnosis::finding::CrashFinding;
use elara_explanation::Explanation;
use elara_run::inputs::record_inputs;
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{RunReport, StopCause, ViolationReport, ViolationStatus};
use elara_run::systems::System;
use elara_run::variations::panic_words;
use elara_run::{RunError, expand, minimize, run_valid};
use elara_scenario::checkers::checks_performance;
use elara_scenario::expectations::{Checks, FailureId, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::outcome::FaultOrigin;
use elara_simulation::world::fault::ConcreteFault;
pub use error::ShrinkError;

use crate::diagnosis::{Effort, add_diagnosis};
use crate::failure::file_stem;
use crate::shrink::explained::{ExplainedRun, explain_run};
use crate::shrink::needs::Needs;
use crate::shrink::runner::{CandidateRunner, FailingRun, violation_by};
use crate::trials::{TrialBudget, Trials, event_cost};
use crate::variations::failure_rate;

/// The default limit of runs.
pub const RUNS_MAX_DEFAULT: u64 = 20_000;

/// The work of brief shrinking, in events of nodes in Rust: about a second.
const BRIEF_EVENTS: u64 = 2_000_000;
/// The runs of brief shrinking, however long they are. Real servers get no more.
const BRIEF_RUNS_MIN: u64 = 10;
/// The most runs of brief shrinking for other programs, whose start costs more than their events.
const BRIEF_PROGRAM_RUNS_MAX: u64 = 40;

const NEEDS_TASK_ORDER: &str = "With the tasks in tokio's plain order (`cpu.fifo-tasks`), this run \
    does not fail in this way. So it may be a race between tasks.";

/// The options of shrinking.
pub struct ShrinkOptions<'a> {
    /// The checker that must find a violation. `None`: the one of a shrunk record, or else the one
    /// with the earliest violation.
    pub checker: Option<String>,
    /// The maximal number of runs.
    pub runs_max: u64,
    /// The threads for candidates. The result does not depend on their number.
    pub pool: Pool,
    /// The command that found the failure, for the record.
    pub command: String,
    /// Called before and during each run; returns whether to stop with the best result so far.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called after each step.
    #[doc(hidden)]
    pub watch: &'a (dyn Fn(ShrinkProgress<'_>) + Sync),
}

impl Default for ShrinkOptions<'_> {
    /// Uses all cores and at most [`RUNS_MAX_DEFAULT`] runs.
    fn default() -> Self {
        Self {
            checker: None,
            runs_max: RUNS_MAX_DEFAULT,
            pool: Pool::default(),
            command: String::new(),
            stop: &|| false,
            watch: &|_| {},
        }
    }
}

/// The size of a run: the measures by which a shrunk run is compared with the original one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of faults in the schedule, or among the steps.
    pub faults: usize,
    /// The number of steps, if the run is stepped.
    pub steps: Option<usize>,
    /// The number of operations in the script; without a script, those that clients invoked before
    /// the final reads.
    pub operations: usize,
    /// The number of clients.
    pub clients: u32,
    /// The number of nodes, without the stores.
    pub nodes: usize,
    /// The virtual time of the run, in nanoseconds.
    pub virtual_ns: u64,
    /// The number of events.
    pub events: u64,
}

impl Size {
    fn of(scenario: &Scenario, run: &RunReport) -> Self {
        // A client may retry an operation many times, but the script has it once.
        let script = scenario.workload.script.as_ref();
        // Faults that steps or a test script cause are not in the scenario's list.
        let unlisted = run.overview.faults.iter().filter(|span| {
            matches!(span.origin, FaultOrigin::Step | FaultOrigin::Script)
                && !span.fault.is_repair()
                && !matches!(span.fault, ConcreteFault::Action { .. })
        });

        Self {
            faults: scenario.faults.len() + unlisted.count(),
            steps: scenario.steps.as_ref().map(Vec::len),
            operations: script.map_or_else(|| run.invoked().count(), Vec::len),
            clients: lists::client_count(scenario),
            nodes: scenario.cluster.size() - scenario.cluster.stores().len(),
            virtual_ns: run.virtual_ns,
            events: run.events,
        }
    }
}

/// The progress of shrinking.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkProgress<'a> {
    /// The number of runs so far.
    pub runs: u64,
    /// The size of the best scenario.
    pub size: Size,
    /// The best scenario. It fails, but has no recorded failure yet.
    pub best: &'a Scenario,
    /// Its run, until the violation.
    pub run: &'a RunReport,
    /// The [file name](Shrunk::file_name) that the record will have.
    pub file_name: &'a str,
}

/// A shrunk failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk {
    /// The record: an explicit scenario with the failure, and with the explanation's summary as
    /// `about`.
    pub record: ScenarioFile,
    /// Its run.
    pub report: RunReport,
    /// The explanation of the run.
    #[doc(hidden)]
    pub explanation: Explanation,
    /// The mistake behind the loss of data that the violation needs, if it needs one. The
    /// explanation has its sentences.
    #[doc(hidden)]
    pub finding: Option<CrashFinding>,
    /// The seed of the original run. The shrunk run may have another.
    pub seed: u64,
    /// The checker that found the violation.
    pub checker: String,
    /// Other checkers that found violations in the original run.
    pub also: Vec<String>,
    /// The settings that shrinking has made harsher, in words.
    pub harsher: Vec<String>,
    /// The size of the original run.
    pub before: Size,
    /// The size of the shrunk run.
    pub after: Size,
    /// The number of runs that it took.
    pub runs: u64,
    /// Whether nothing more can be removed. If not, the budget ran out.
    pub complete: bool,
    /// A file name for the record: the scenario, the seed and the ablations of the original run,
    /// and the checker.
    pub file_name: String,
}

impl Shrunk {
    /// The violation and the steps that led to it, one sentence each.
    #[must_use]
    pub fn explanation(&self) -> Vec<String> {
        self.explanation.lines()
    }

    /// Lines about its size, and about the ways in which it differs from the original run.
    pub(crate) fn comparison(&self) -> Vec<String> {
        let size = |size: &Size| {
            let schedule = size.steps.map_or((size.faults, "fault"), |steps| (steps, "step"));
            let parts = [(size.nodes, "node"), (size.operations, "operation"), schedule];
            parts.map(|(count, noun)| count_of(count as u64, noun)).join(", ")
        };
        let how = if self.complete { "shrunk" } else { "partly shrunk" };
        let before = size(&self.before);
        let after = size(&self.after);
        let mut lines = vec![format!("counterexample: {after} ({how} from {before})")];

        if !self.harsher.is_empty() {
            lines.push(format!("made harsher: {}", self.harsher.join("; ")));
        }
        let mut no_longer_violated = self.also.clone();
        no_longer_violated.retain(|checker| violation_by(&self.report, checker).is_none());
        if !no_longer_violated.is_empty() {
            lines
                .push(format!("the original run also violates: {}", no_longer_violated.join(", ")));
        }
        lines
    }
}

/// Shrinks the failing run of a scenario or of a recorded failure, with its seed and its ablations.
///
/// # Errors
/// If the scenario cannot be run; if the run does not fail; if the nodes are not deterministic; if
/// this machine fails in any run; or if it is stopped before the failure is reproduced.
pub fn shrink(
    system: &dyn System,
    failing: impl Into<ScenarioFile>,
    options: &ShrinkOptions<'_>,
) -> Result<Shrunk, ShrinkError> {
    SmallestFailure::find(system, &failing.into(), options, Effort::Whole)?.record(system, options)
}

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
    fn find(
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
            let search = |trials: &Trials<'_>| {
                let runner = CandidateRunner::new(trials, &original, run.events, &first, options);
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
                before: Size::of(&original, &run),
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

        self.best.restore_checkers(system, &self.original, &self.failure)?;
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

        Ok(Shrunk {
            seed: self.original.seed,
            also: self.violated.into_iter().filter(|name| *name != checker).collect(),
            harsher: harsher::settings(&self.original, scenario),
            before: self.before,
            after: Size::of(scenario, &report),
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

/// Removes the bounds on performance, which hold only for the timing that a scenario states.
pub(crate) fn remove_performance_goals(scenario: &mut Scenario) {
    scenario.watch = None;
    scenario.service_level = None;
    scenario.availability = None;

    if let Checks::Also(names) | Checks::Only(names) = &mut scenario.checks {
        names.retain(|name| !checks_performance(name));
        if names.is_empty() {
            scenario.checks = Checks::Default;
        }
    }
}

/// Prepares a scenario whose random choices are made for runs with small changes. Those need not
/// reach its coverage points, and skip the steps that a change has made impossible.
#[must_use]
pub fn for_edits(scenario: &Scenario) -> Scenario {
    Scenario {
        // The random faults are drawn already.
        calm: Duration::ZERO,
        coverage: Vec::new(),
        skips_impossible_steps: scenario.steps.is_some(),
        ..scenario.clone()
    }
}

/// The checkers that found violations, the earliest first. A missed bound on performance comes
/// last, because any bug may cause that on the way.
fn violated_checkers(report: &RunReport) -> Vec<String> {
    let mut violations: Vec<_> = report.conclusive_violations().collect();
    violations
        .sort_by_key(|found| (checks_performance(&found.checker), found.at_ns, found.severity()));
    violations.into_iter().map(|violation| violation.checker.clone()).collect()
}

/// The number of operations in the script; 0 without a script.
fn script_length(scenario: &Scenario) -> usize {
    scenario.workload.script.as_ref().map_or(0, Vec::len)
}

/// A simplification of a scenario; `None` if it changes nothing or is impossible.
type ScenarioEdit = Box<dyn Fn(&Scenario) -> Option<Scenario> + Sync>;

/// An edit that applies this change in place.
fn edit(change: impl Fn(&mut Scenario) + Sync + 'static) -> ScenarioEdit {
    Box::new(move |scenario| {
        let mut changed = scenario.clone();
        change(&mut changed);
        (changed != *scenario).then_some(changed)
    })
}

/// The shortest failing scenario so far, and the runner for shorter candidates.
struct Shrinker<'a> {
    /// The scenario of the original run, with all that its seed has drawn.
    original: &'a Scenario,
    runner: CandidateRunner<'a>,
    best: FailingRun,
    /// Whether the original run is explained by its messages, and not by its claims.
    shows_messages: bool,
    /// The number of seeds to try each candidate with.
    seeds: u64,
    /// The limit of `seeds`, whatever a pass asks for.
    seeds_max: u64,
    file_name: &'a str,
    options: &'a ShrinkOptions<'a>,
}

impl<'a> Shrinker<'a> {
    /// A shrinker that begins with `best`. `file_name` is that of the record.
    fn new(
        runner: CandidateRunner<'a>,
        original: &'a Scenario,
        best: FailingRun,
        file_name: &'a str,
        options: &'a ShrinkOptions<'a>,
    ) -> Self {
        let shrinker = Self {
            original,
            runner,
            shows_messages: best.report.overview.shows_messages,
            best,
            seeds: 1,
            seeds_max: u64::MAX,
            file_name,
            options,
        };
        shrinker.show_progress();
        shrinker
    }

    /// Continues with another form of the failure (steps or timed faults), even if that is larger.
    fn restart_from(&mut self, failing: FailingRun) {
        self.runner.compare_with(&failing);
        self.best = failing;
    }

    fn best(&self) -> &Scenario {
        &self.best.scenario
    }

    /// The run of the best scenario, up to the violation.
    fn report(&self) -> &RunReport {
        &self.best.report
    }

    fn violation(&self) -> &ViolationReport {
        let found = violation_by(self.report(), self.runner.checker());
        found.expect("a candidate is kept only if this checker finds a violation")
    }

    /// The time of the violation, as a scenario counts it.
    fn violation_time(&self) -> Instant {
        self.report().overview.scenario_time(Instant::from_nanos(self.violation().at_ns))
    }

    /// Tries one change, and keeps it if the scenario still fails. Returns whether it did.
    fn apply(&mut self, change: impl Fn(&mut Scenario) + Sync + 'static) -> bool {
        self.apply_all(vec![edit(change)])
    }

    /// Tries each edit in order, and keeps those with which the scenario still fails. Returns
    /// whether it kept any.
    #[expect(clippy::needless_pass_by_value, reason = "each caller makes its list for this call")]
    fn apply_all(&mut self, edits: Vec<ScenarioEdit>) -> bool {
        // The index of the first edit that is not tried yet. It moves only when an edit is kept.
        let mut next = 0;
        while let Some(offset) =
            self.first_failing(edits.len() - next, &|scenario, index| edits[next + index](scenario))
        {
            next += offset + 1;
        }
        next > 0
    }

    /// Tries all edits in one run, and if that loses the failure, one by one. Returns whether it
    /// kept any.
    fn apply_together(&mut self, edits: Vec<ScenarioEdit>) -> bool {
        let mut combined = self.best().clone();
        for edit in &edits {
            combined = edit(&combined).unwrap_or(combined);
        }
        self.keep_first([combined]) || self.apply_all(edits)
    }

    /// Makes the first candidate that still fails the new best scenario, and returns whether there
    /// is one. Candidates come in order of preference, so the search ends at one that equals the
    /// best.
    fn keep_first(&mut self, candidates: impl IntoIterator<Item = Scenario>) -> bool {
        let mut distinct = Vec::new();
        for candidate in candidates.into_iter().take_while(|candidate| candidate != self.best()) {
            if !distinct.contains(&candidate) {
                distinct.push(candidate);
            }
        }
        self.first_failing(distinct.len(), &|_, index| Some(distinct[index].clone())).is_some()
    }

    /// Keeps the first edit with which the scenario still fails. Returns whether there is one.
    fn apply_first(&mut self, edits: &[ScenarioEdit]) -> bool {
        self.first_failing(edits.len(), &|scenario, index| edits[index](scenario)).is_some()
    }

    /// Removes as many items of a list as possible. `store` puts a shorter list into a scenario.
    /// Returns whether it removed any.
    fn minimize<T: Clone + Sync>(
        &mut self,
        items: &[T],
        store: impl Fn(&mut Scenario, Vec<T>) + Sync,
    ) -> bool {
        // The callback gets `count` candidates. `list(index)` has the positions that one keeps.
        let kept = minimize::minimize(items.len(), &mut |count, list| {
            self.first_failing(count, &|scenario, index| {
                let kept = list(index).into_iter().map(|position| items[position].clone());
                let mut smaller = scenario.clone();
                store(&mut smaller, kept.collect());
                Some(smaller)
            })
        });
        kept.len() < items.len()
    }

    /// Makes the first failing candidate the new best, and returns its index. Each candidate is
    /// tried with `self.seeds` seeds. `make(best, i)` builds candidate `i` of `count`, or skips it
    /// with `None`.
    fn first_failing(
        &mut self,
        count: usize,
        make: &(dyn Fn(&Scenario, usize) -> Option<Scenario> + Sync),
    ) -> Option<usize> {
        let best = &self.best.scenario;
        let others = (1..).filter(|seed| *seed != best.seed);
        let seed_count = self.seeds.min(self.seeds_max) as usize;
        let seeds: Vec<u64> = [best.seed].into_iter().chain(others).take(seed_count).collect();

        // `index` goes through all seeds of the first candidate, then those of the second, and so
        // on.
        let with_seed = |index: usize| {
            let candidate = make(best, index / seeds.len())?;
            // Edits ignore named roles, and may break them. Roles remain only if the failure needs
            // them.
            if !candidate.cluster.roles.is_empty() && candidate.validate().is_err() {
                return None;
            }
            Some(Scenario { seed: seeds[index % seeds.len()], ..candidate })
        };

        let mut kept = None;
        if let Some((index, failing)) =
            self.runner.first_failing(&self.best, count * seeds.len(), &with_seed)
        {
            self.best = failing;
            kept = Some(index / seeds.len());
        }
        self.show_progress();
        kept
    }

    fn show_progress(&self) {
        (self.options.watch)(ShrinkProgress {
            runs: self.runner.runs(),
            size: Size::of(self.best(), self.report()),
            best: self.best(),
            run: self.report(),
            file_name: self.file_name,
        });
    }
}
