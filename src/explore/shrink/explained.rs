//! Replays a failure with its trace, which its story needs.

use crate::explore::shrink::runner::violation_by;
use crate::explore::shrink::{ShrinkError, violated_checkers};
use crate::run::options::RunOptions;
use crate::run::report::{RunReport, StopCause};
use crate::run::systems::System;
use crate::run::{RunError, run_valid};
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
/// If the scenario cannot be run, its trace is full before the end, or the checker finds no violation.
pub fn explain(
    system: &dyn System,
    scenario: &Scenario,
    checker: &str,
) -> Result<ExplainedRun, ShrinkError> {
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let report = run_valid(system, scenario, &options, &|| false).map_err(ShrinkError::Run)?;
    if let Some(stop) = report.stopped.as_ref().filter(|stop| stop.cause == StopCause::Trace) {
        return Err(ShrinkError::Run(RunError { message: stop.to_string() }));
    }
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
