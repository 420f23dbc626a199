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
mod recreate;
pub(crate) mod roles;
mod runner;
pub(crate) mod simplify;
mod shrinker;
mod slow;
mod smallest;
mod steps;
pub mod times;

use std::time::Duration;

use elara_base::words::count_of;
use elara_diagnosis::finding::CrashFinding;
use elara_explanation::Explanation;
use elara_run::pool::Pool;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::checkers::checks_performance;
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::outcome::FaultOrigin;
use elara_simulation::world::fault::ConcreteFault;
pub use error::ShrinkError;

use crate::diagnosis::Effort;
use crate::shrink::runner::violation_by;
use crate::shrink::shrinker::{ScenarioEdit, Shrinker, edit};
pub(crate) use crate::shrink::smallest::SmallestFailure;
use crate::shrink::smallest::violated_checkers;

/// The default limit of runs.
pub const RUNS_MAX_DEFAULT: u64 = 20_000;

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

/// The number of operations in the script; 0 without a script.
fn script_length(scenario: &Scenario) -> usize {
    scenario.workload.script.as_ref().map_or(0, Vec::len)
}
