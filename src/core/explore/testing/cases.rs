//! The runs of a property test. They come one at a time, and are judged as those of a sweep.

use std::collections::BTreeSet;

use elara_run::options::RunOptions;
use elara_run::repeat::Repeater;
use elara_run::report::{RunReport, RunVerdict, Tolerance};
use elara_run::systems::System;
use elara_run::untested::Omission;
use elara_run::{QUIET_SEED, not_tested, run_on};
use elara_scenario::Scenario;

use crate::failure_text::announcement;
use crate::slow_build::timed;
use crate::summary::SweepReport;
use crate::sweep::{is_run_twice, needs_quiet_run};
use crate::testing::{
    ShrinkBudget, conclude, counterexample, not_deterministic, print_searches_off, why_not_passed,
};

/// However few cases a test has, it goes on until this many runs are unknown by chance.
const UNKNOWN_RUNS_MIN: u64 = 16;

/// The place of a case in its test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaseRole {
    /// No case has passed yet. As in a sweep, the run without actions comes before this one, and it
    /// is run twice.
    First,
    /// A case has passed.
    Later,
}

/// Runs a scenario with its own seed, as a sweep would. The result is ok, unknown, or has only
/// known failures. Without a `budget`, a failure is only named, and neither explained nor saved.
///
/// # Errors
/// The message of the failed test: for a violation, for nodes that are not deterministic, or for a
/// scenario that cannot run.
pub fn check_case(
    system: &dyn System,
    scenario: &Scenario,
    role: CaseRole,
    budget: Option<ShrinkBudget>,
) -> Result<RunReport, String> {
    print_searches_off(scenario);
    let cannot_run = |error| format!("cannot run {}: {error}", scenario.name);
    let failure = |run| match budget {
        Some(budget) => counterexample::report(system, scenario, run, budget),
        None => announcement(&run),
    };

    if role == CaseRole::First && needs_quiet_run(system, scenario) {
        let quiet = RunOptions { seed: Some(QUIET_SEED), ..RunOptions::default() };
        let run = run_on(system, scenario, &quiet).map_err(cannot_run)?;
        if run.fails() {
            return Err(failure(run));
        }
    }

    let options = &RunOptions::default();
    let mut run = timed(|| run_on(system, scenario, options)).map_err(cannot_run)?;
    // The explanation of a failure repeats it anyway.
    if !run.fails() && (role == CaseRole::First || is_run_twice(run.seed)) {
        Repeater::new(system, scenario).repeat(&mut run, options).map_err(cannot_run)?;
    }

    match (run.fails(), &run.difference) {
        (true, _) => Err(failure(run)),
        (_, Some(difference)) => {
            let mut report = SweepReport::default();
            report.add_difference(&run);
            let headline = report.headline().sentence();
            Err(format!("{headline}\n{}", not_deterministic(system, run.seed, difference)))
        }
        (_, None) => Ok(run),
    }
}

/// The runs of one test that [`check_case`] has returned.
#[derive(Debug)]
pub struct CaseRuns {
    report: SweepReport,
    /// Those of the first scenario.
    omissions: Vec<Omission>,
    /// The names of the known failures of all scenarios.
    known: BTreeSet<String>,
}

impl CaseRuns {
    /// No runs yet, of a test whose first case has this scenario.
    #[must_use]
    pub fn new(system: &dyn System, scenario: &Scenario) -> Self {
        let report = SweepReport::before_runs(system, scenario, &[]);
        Self { report, omissions: not_tested(scenario), known: BTreeSet::new() }
    }

    /// Adds a run of a test that needs this many `cases`.
    ///
    /// # Errors
    /// The message of the failed test, if the run is unknown and further ones could not make up for
    /// that.
    pub fn add(
        &mut self,
        system: &dyn System,
        scenario: &Scenario,
        run: &RunReport,
        cases: u64,
    ) -> Result<(), String> {
        let report = &mut self.report;
        report.add_run(run);
        report.add_problems(run);
        report.mark_checkers(system);
        self.known.extend(scenario.known.iter().map(|known| known.name.clone()));

        let is_final =
            run.tolerance == Tolerance::None || report.unknown >= cases.max(UNKNOWN_RUNS_MIN);
        let is_unknown = run.verdict == RunVerdict::Unknown;
        if is_unknown && is_final && report.untolerated_unknowns().next().is_some() {
            return Err(why_not_passed(report));
        }
        Ok(())
    }

    /// Judges the test, and prints its summary if it has passed.
    ///
    /// # Errors
    /// The message of the failed test.
    pub fn conclude(&mut self) -> Result<(), String> {
        self.report.exposure.leave_to(&self.omissions);
        conclude(&self.report, &self.known)
    }
}
