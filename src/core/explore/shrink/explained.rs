//! Replays a failure with its trace, which its explanation needs.

use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, StopCause};
use elara_run::run_valid;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};

use crate::shrink::runner::violation_by;
use crate::shrink::{ShrinkError, violated_checkers};

/// A failing run, and its explanation.
#[derive(Clone, Debug)]
pub struct ExplainedRun {
    /// The run, with its trace.
    pub report: RunReport,
    /// Its explanation.
    pub explanation: Explanation,
}

/// Runs a scenario in which this checker finds a violation.
///
/// # Errors
/// If the scenario cannot be run, its trace is full before the end, or the checker finds no
/// violation.
pub fn explain(
    system: &dyn System,
    file: &ScenarioFile,
    checker: &str,
) -> Result<ExplainedRun, ShrinkError> {
    let scenario = &file.scenario;
    let options = RunOptions { keep_trace: true, ..RunOptions::of_file(file) };
    explain_run(scenario, run_valid(system, scenario, &options, &|| false)?, checker)
}

/// As [`explain`], for a run that has its trace.
pub(super) fn explain_run(
    scenario: &Scenario,
    report: RunReport,
    checker: &str,
) -> Result<ExplainedRun, ShrinkError> {
    if let Some(stop) = report.stopped.as_ref().filter(|stop| stop.cause == StopCause::Trace) {
        return Err(ShrinkError::TraceFull(stop.to_string()));
    }
    let Some(found) = violation_by(&report, checker) else {
        return Err(ShrinkError::DoesNotFail {
            seed: scenario.seed,
            checker: Some(checker.to_owned()),
            verdict: report.verdict,
            violated: violated_checkers(&report),
        });
    };

    let explanation = Explanation::of(scenario, &report, found);
    Ok(ExplainedRun { report, explanation })
}
