//! Shrinks a failing run to its cause: the shortest scenario, with as little randomness as possible, in which the same
//! checker still finds a violation.
//!
//! ```text
//!   failing run -> cut after the violation -> made explicit: every fault, every operation
//!                                                     |
//!        +---------- remove its beginning, its randomness, large pieces ---------+
//!        v
//!   fewer faults -> fewer operations -> fewer clients, nodes -> less time -> simpler faults, network, disks
//!        ^                                                                            |
//!        +------------------------- until nothing changes any more -------------------+
//!                                                     |
//!       fix lost data, lost messages and targets, round times, remove faults and operations once more -> record, story
//! ```
//!
//! All simplifications work the same way: make a simpler candidate, run it, and keep it if the same checker finds a violation
//! that no broken assumption explains. A candidate need not resemble the original run: without one write, other messages are
//! lost, elections may end differently, and the violation may have other details.
//!
//! The order makes the search fast. First the run is cut after the violation, so that most candidates take milliseconds. Large
//! pieces are removed before small ones. Randomness is removed early, because a failure that does not depend on chance survives
//! the later cuts. The first and the last cuts are also tried with other seeds: a cut that moves an election by a millisecond
//! often hides the failure only by chance.
//!
//! Source: Zeller and Hildebrandt 2002, *Simplifying and Isolating Failure-Inducing Input*; `MacIver` and Donaldson 2020,
//! *Test-Case Reduction via Test-Case Generation*, for repeating all passes until nothing changes.

mod error;
pub(crate) mod explicit;
mod lists;
pub(crate) mod minimize;
mod node_removal;
mod operations;
mod runner;
mod simplify;
mod size;
pub(crate) mod times;
pub mod explained;

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_checkers::registry;
use elara_crash::finding::CrashFinding;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, StopCause};
use elara_run::systems::System;
use elara_run::{expand, run_valid};
use elara_scenario::Scenario;
use elara_scenario::expectations::{Checks, Expectation, RecordedFailure};
use elara_story::Story;
pub use error::ShrinkError;
pub use size::Size;

use crate::diagnosis::{DiagnosisEffort, add_diagnosis};
use crate::failure::{file_name, violations_by_harm};
use crate::pool::Pool;
use crate::shrink::explained::{ExplainedRun, explain};
use crate::shrink::runner::{CandidateRunner, FailingRun, violation_by};

/// The maximal number of rounds, in case two edits undo each other.
const ROUNDS_MAX: usize = 20;
/// The number of seeds per candidate, including the scenario's own, in the first large cuts and in the last rounds.
const SEEDS_PER_CANDIDATE: u64 = 4;
/// The number of seeds for removing faults and operations when nothing else helps: a chain of elections needs luck at each step.
const SEEDS_FOR_LISTS: u64 = 16;

/// The default limit of runs.
pub const RUNS_MAX_DEFAULT: u64 = 20_000;

/// Returns whether this checker finds a violation when another program runs this scenario, or why that program cannot run it.
pub type OtherProgram<'a> = dyn Fn(&Scenario, &str) -> Result<bool, String> + Sync + 'a;

/// The options of shrinking.
pub struct ShrinkOptions<'a> {
    /// The checker that must find a violation. `None`: the one of the recorded failure, or else the one whose violation harms
    /// clients most.
    pub checker: Option<String>,
    /// The maximal number of runs.
    pub runs_max: u64,
    /// Another program, such as an older version, in which candidates must not fail.
    pub against: Option<&'a OtherProgram<'a>>,
    /// The threads for candidates. The result does not depend on their number.
    pub pool: Pool,
    /// The command that found the failure, for the record.
    pub command: String,
    /// Called before and during each run; returns whether to stop with the best result so far.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called after each step.
    pub watch: &'a (dyn Fn(ShrinkProgress) + Sync),
}

impl Default for ShrinkOptions<'_> {
    /// Uses all cores and at most [`RUNS_MAX_DEFAULT`] runs.
    fn default() -> Self {
        Self {
            checker: None,
            runs_max: RUNS_MAX_DEFAULT,
            against: None,
            pool: Pool::default(),
            command: String::new(),
            stop: &|| false,
            watch: &|_| {},
        }
    }
}

/// The progress of shrinking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkProgress {
    /// The number of runs so far.
    pub runs: u64,
    /// The size of the best scenario.
    pub size: Size,
}

/// A shrunk failure.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The record: an explicit scenario with the failure, and with the story's summary as `about`.
    pub scenario: Scenario,
    /// Its run.
    pub report: RunReport,
    /// The story of the run.
    pub story: Story,
    /// The mistake behind the loss of data that the violation needs, if it needs one. The story has its sentences.
    pub finding: Option<CrashFinding>,
    /// The seed of the original run. The shrunk run may have another.
    pub seed: u64,
    /// The checker that found the violation.
    pub checker: String,
    /// Other checkers that found violations in the original run.
    pub also: Vec<String>,
    /// The size of the original run.
    pub before: Size,
    /// The size of the shrunk run.
    pub after: Size,
    /// The number of runs that it took.
    pub runs: u64,
    /// Whether nothing more can be removed. If not, the budget ran out.
    pub complete: bool,
}

impl Shrunk {
    /// The file name for the record: scenario, seed, ablations and checker.
    #[must_use]
    pub fn file_name(&self) -> String {
        let name = file_name(&RunReport { seed: self.seed, ..self.report.clone() });
        let stem = name.strip_suffix(".json").unwrap_or(&name);
        format!("{stem}-{}.json", self.checker)
    }
}

/// Shrinks a failing run of this scenario, with its seed and its ablations.
///
/// # Errors
/// If the scenario cannot be run, here or in the other program; if the run does not fail, or fails in the other program too; or
/// if it is stopped before the failure is reproduced.
pub fn shrink(
    system: &dyn System,
    scenario: &Scenario,
    options: &ShrinkOptions<'_>,
) -> Result<Shrunk, ShrinkError> {
    scenario.validate().map_err(|error| ShrinkError::Run(error.into()))?;
    let recorded = scenario.failure.as_ref().map(|failure| failure.checker.clone());
    let start = for_single_run(&expand(scenario, scenario.seed).map_err(ShrinkError::Run)?);
    let options_with_history = RunOptions { keep_history: true, ..RunOptions::default() };
    let original =
        run_valid(system, &start, &options_with_history, options.stop).map_err(ShrinkError::Run)?;
    if original.was_stopped_by(StopCause::Interrupted) {
        return Err(ShrinkError::Stopped);
    }
    let violated = violated_checkers(&original);
    let requested = options.checker.clone().or(recorded);
    let checkers = requested.clone().map_or_else(|| violated.clone(), |checker| vec![checker]);
    let mut failing = None;
    for checker in &checkers {
        let scenario = with_only_checker(&start, checker);
        let mut runner = CandidateRunner::new(system, &scenario, checker, options);
        let first = runner.first_failing(1, &|_| Some(scenario.clone()));
        runner.check_other_program()?;
        if let Some((_, best)) = first {
            runner.limit_events(original.events);
            failing = Some(Shrinker { runner, best, seeds: 1, options });
            break;
        }
    }
    let Some(mut shrinker) = failing else {
        let (seed, verdict) = (start.seed, original.verdict);
        let violated_checker = checkers.into_iter().find(|checker| violated.contains(checker));
        return Err(match violated_checker {
            Some(_) if (options.stop)() => ShrinkError::Stopped,
            Some(checker) if options.against.is_some() => {
                ShrinkError::FailsInOtherProgram { seed, checker }
            }
            _ => ShrinkError::DoesNotFail { seed, checker: requested, verdict, violated },
        });
    };
    let before = Size::of(&start, &original);
    run_passes(&mut shrinker, system);
    shrinker.runner.check_other_program()?;
    shrinker.finish(system, &violated, start.seed, before)
}

/// Removes the parts of a scenario that only sweeps and paired runs need.
pub(crate) fn for_single_run(scenario: &Scenario) -> Scenario {
    Scenario {
        // The random faults are drawn already.
        calm: Duration::ZERO,
        coverage: Vec::new(),
        expect: Expectation::Ok,
        ablations: Vec::new(),
        failure: None,
        ..scenario.clone()
    }
}

/// The scenario with this as its only checker, besides the checkers of a system in code.
fn with_only_checker(scenario: &Scenario, checker: &str) -> Scenario {
    let names = registry::names().into_iter().filter(|name| *name == checker);
    Scenario { checks: Checks::Only(names.map(str::to_owned).collect()), ..scenario.clone() }
}

/// The checkers that found violations, the most harmful first.
fn violated_checkers(report: &RunReport) -> Vec<String> {
    violations_by_harm(report).into_iter().map(|violation| violation.checker.clone()).collect()
}

/// Runs the passes in the order of the diagram above.
fn run_passes(shrinker: &mut Shrinker<'_>, system: &dyn System) {
    while times::drop_end(shrinker) {}
    explicit::fix_faults_and_operations(shrinker);
    // Long runs are slow, so large cuts come before the passes that try single items. A cut can hide a failure that depends on
    // chance, so each is tried with several seeds.
    shrinker.seeds = SEEDS_PER_CANDIDATE;
    simplify::lower_all_limits(shrinker);
    while times::drop_beginning(shrinker) {}
    simplify::remove_randomness(shrinker);
    lists::remove_faults(shrinker);
    times::remove_idle_time(shrinker);
    operations::remove_unneeded(shrinker);
    run_rounds(shrinker);
    // Losses name files, whose numbers may change with each operation that is removed. So they stay random until now.
    if explicit::fix_losses(shrinker) {
        run_rounds(shrinker);
    }
    if explicit::fix_message_fates(shrinker, system) {
        run_rounds(shrinker);
    }
    explicit::fix_fault_targets(shrinker);
    simplify::normalize(shrinker);
    times::round(shrinker);
    while lists::remove_faults(shrinker) | operations::remove_unneeded(shrinker) {}
    explicit::fix_losses(shrinker);
}

/// Repeats all passes until none finds a simpler scenario. The last rounds try several seeds.
fn run_rounds(shrinker: &mut Shrinker<'_>) {
    shrinker.seeds = 1;
    for _ in 0..ROUNDS_MAX {
        let passes = [
            simplify::environment,
            simplify::lower_custom_limits,
            lists::restore_patterns,
            lists::remove_fates,
            lists::remove_faults,
            times::remove_idle_time,
            operations::remove_unneeded,
            lists::remove_clients,
            lists::remove_nodes,
            times::drop_end,
            simplify::faults,
        ];
        if passes.map(|pass| pass(shrinker)).contains(&true) {
            continue;
        }
        if shrinker.runner.must_stop() {
            break;
        }
        if shrinker.seeds == SEEDS_PER_CANDIDATE {
            shrinker.seeds = SEEDS_FOR_LISTS;
            if !(lists::remove_faults(shrinker) | operations::remove_unneeded(shrinker)) {
                break;
            }
        }
        shrinker.seeds = SEEDS_PER_CANDIDATE;
    }
    shrinker.seeds = 1;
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
    runner: CandidateRunner<'a>,
    best: FailingRun,
    /// The number of seeds to try each candidate with.
    seeds: u64,
    options: &'a ShrinkOptions<'a>,
}

impl Shrinker<'_> {
    fn best(&self) -> &Scenario {
        &self.best.scenario
    }

    /// The run of the best scenario, up to the violation.
    fn report(&self) -> &RunReport {
        &self.best.report
    }

    fn violation_time(&self) -> Instant {
        let found = violation_by(self.report(), self.runner.checker());
        let found = found.expect("a candidate is kept only if this checker finds a violation");
        Instant::from_nanos(found.at_ns)
    }

    /// Tries each edit in order, and keeps those with which the scenario still fails. Returns whether it kept any.
    #[expect(clippy::needless_pass_by_value, reason = "each caller makes its list for this call")]
    fn apply_all(&mut self, edits: Vec<ScenarioEdit>) -> bool {
        let mut next = 0;
        while let Some(offset) =
            self.first_failing(edits.len() - next, &|scenario, index| edits[next + index](scenario))
        {
            next += offset + 1;
        }
        next > 0
    }

    /// Keeps the first edit with which the scenario still fails. Returns whether there is one.
    fn apply_first(&mut self, edits: &[ScenarioEdit]) -> bool {
        self.first_failing(edits.len(), &|scenario, index| edits[index](scenario)).is_some()
    }

    /// Removes as many of `len` items as possible. `keep` reduces a scenario to the given indices. Returns whether it removed
    /// any.
    fn minimize(&mut self, len: usize, keep: impl Fn(&mut Scenario, &[usize]) + Sync) -> bool {
        let kept = minimize::minimize(len, &mut |count, list| {
            self.first_failing(count, &|scenario, index| {
                let mut smaller = scenario.clone();
                keep(&mut smaller, &list(index));
                Some(smaller)
            })
        });
        kept.len() < len
    }

    /// Makes the first failing candidate the new best, and returns its index. Each candidate is tried with `self.seeds` seeds.
    fn first_failing(
        &mut self,
        count: usize,
        make: &(dyn Fn(&Scenario, usize) -> Option<Scenario> + Sync),
    ) -> Option<usize> {
        let best = &self.best.scenario;
        let others = (1..).filter(|seed| *seed != best.seed);
        let seeds: Vec<u64> =
            [best.seed].into_iter().chain(others).take(self.seeds as usize).collect();
        let with_seed = |index: usize| {
            let candidate = make(best, index / seeds.len())?;
            Some(Scenario { seed: seeds[index % seeds.len()], ..candidate })
        };
        let found = self.runner.first_failing(count * seeds.len(), &with_seed);
        let index = found.map(|(index, failing)| {
            let index = index / seeds.len();
            self.best = failing;
            index
        });
        let size = Size::of(self.best(), self.report());
        (self.options.watch)(ShrinkProgress { runs: self.runner.runs(), size });
        index
    }

    /// Runs the best scenario as a replay would, and records the failure.
    fn finish(
        self,
        system: &dyn System,
        violated: &[String],
        seed: u64,
        before: Size,
    ) -> Result<Shrunk, ShrinkError> {
        let complete = !self.runner.must_stop();
        let checker = self.runner.checker().to_owned();
        let mut scenario = self.best.scenario.clone();
        let ExplainedRun { report, mut story } = explain(system, &scenario, &checker)?;
        let effort = (DiagnosisEffort::Whole, self.options.stop);
        let finding = add_diagnosis(system, &scenario, &report, &mut story, effort);
        scenario.about = [story.summary(), story.diagnosis.clone()].concat().join(" ");
        scenario.failure = Some(RecordedFailure {
            checker: checker.clone(),
            digest: report.digest.clone(),
            elara: report.elara.clone(),
            command: self.options.command.clone(),
        });
        let after = Size::of(&scenario, &report);
        let also = violated.iter().filter(|name| **name != checker).cloned().collect();
        let runs = self.runner.runs();
        Ok(Shrunk {
            scenario,
            report,
            story,
            finding,
            seed,
            checker,
            also,
            before,
            after,
            runs,
            complete,
        })
    }
}
