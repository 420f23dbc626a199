//! Replays a failure with its trace, which its story needs.

use crate::explore::shrink::runner::violation_by;
use crate::explore::shrink::{ShrinkError, violated_checkers};
use crate::run::options::RunOptions;
use crate::run::report::RunReport;
use crate::run::run_valid;
use crate::run::systems::System;
use crate::scenario::Scenario;
use crate::story::Story;

/// A failing run, and its story.
#[derive(Clone, Debug)]
pub struct ExplainedRun {
    /// The run, with its trace.
    pub report: RunReport,
    /// Its story.
    pub story: Story,
}

/// Runs a scenario in which this checker finds a violation.
///
/// # Errors
/// If the scenario cannot be run, or the checker finds no violation.
pub fn explain(
    system: &dyn System,
    scenario: &Scenario,
    checker: &str,
) -> Result<ExplainedRun, ShrinkError> {
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let report = run_valid(system, scenario, &options).map_err(ShrinkError::Run)?;
    let Some(found) = violation_by(&report, checker) else {
        return Err(ShrinkError::DoesNotFail {
            seed: scenario.seed,
            checker: Some(checker.to_owned()),
            verdict: report.verdict,
            violated: violated_checkers(&report),
        });
    };
    let story = Story::of(scenario, &report, found);
    Ok(ExplainedRun { report, story })
}
