//! A failure in the words of its explanation.
//!
//! Checkers name requests and entries by their ids. Only the trace says whose write an id is, and a
//! search keeps no traces. So the few runs that a report shows are repeated with one.

use elara_explanation::Explanation;
use elara_run::RunError;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::Scenario;

use crate::diagnosis::{Effort, add_diagnosis};
use crate::failure::{first_broken, worst_violation};
use crate::shrink::Shrunk;

/// The problem of a run that was expected to have a violation.
const NOT_FOUND: &str = "the expected violation was not found";

/// The sentences of a report about a run that failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureText {
    /// The violation that harms clients most, in one sentence.
    pub message: String,
    /// The checker that found it.
    pub checker: String,
    /// The first broken rule after the name of its checker, if that is another violation.
    pub first_broken: Option<String>,
    /// The sentences of the explanation, then the other checkers that found violations, and why the
    /// run was stopped, if it was.
    pub explanation: Vec<String>,
    /// The sentences of the explanation that rest on further runs.
    pub diagnosis: Vec<String>,
}

impl FailureText {
    /// Repeats a run of this scenario with a trace, and explains it. If the repetition differs,
    /// `run` records that, and the text has the checkers' own words. `stop` can only end the
    /// further runs of the diagnosis.
    ///
    /// # Errors
    /// If this machine can no longer run the nodes.
    pub fn repeating(
        system: &dyn System,
        scenario: &Scenario,
        run: &mut RunReport,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Self, RunError> {
        let Some(traced) = rerun_with_trace(system, scenario, run)? else {
            return Ok(Self::of(run, None));
        };

        let mut explanation = Explanation::of_first(scenario, &traced);
        if let Some(explanation) = &mut explanation {
            add_diagnosis(system, scenario, &traced, explanation, Effort::Brief, stop)?;
        }
        Ok(Self::of(&traced, explanation.as_ref()))
    }

    /// The text of a shrunk run, which ends with a comparison to the original one.
    pub(crate) fn of_shrunk(shrunk: &Shrunk) -> Self {
        let mut text = Self::of(&shrunk.report, Some(&shrunk.explanation));
        text.explanation.extend(shrunk.comparison());
        text
    }

    /// The text of a run with its trace and its explanation. Without an explanation, it has the
    /// checkers' own words.
    #[must_use]
    pub fn of(run: &RunReport, explanation: Option<&Explanation>) -> Self {
        let Some((worst, first)) = worst_violation(run).zip(first_broken(run)) else {
            let explanation = vec![NOT_FOUND.to_owned()];
            return Self { message: NOT_FOUND.to_owned(), explanation, ..Self::default() };
        };

        let (checker, message, mut lines) = if let Some(explanation) = explanation {
            (&explanation.checker, explanation.violation.clone(), explanation.lines())
        } else {
            let mut lines = vec![format!("{}: {}", worst.checker, worst.message)];
            lines.extend(worst.evidence.iter().map(|fact| format!("  {fact}")));
            (&worst.checker, worst.message.clone(), lines)
        };
        lines.extend(also_violated(run, checker));
        lines.extend(run.state_lines(explanation.map(|explanation| explanation.at)));
        lines.extend(run.stopped.as_ref().map(|stop| format!("Note: {stop}.")));

        let first_broken =
            (first.checker != *checker).then(|| format!("{}: {}", first.checker, first.message));
        let diagnosis =
            explanation.map(|explanation| explanation.experiments.clone()).unwrap_or_default();
        Self { message, checker: checker.clone(), first_broken, explanation: lines, diagnosis }
    }
}

/// The first news of a failing run, which needs no further run: its seed and its worst violation in
/// the checker's own words. A second line has the command that replays it, if the run has one.
#[must_use]
pub fn announcement(run: &RunReport) -> String {
    let problem = match worst_violation(run) {
        Some(worst) => {
            let first_line = worst.message.lines().next().unwrap_or_default();
            format!("{first_line} ({})", worst.checker)
        }
        None => NOT_FOUND.to_owned(),
    };

    let headline = format!("seed {} fails: {problem}", run.seed);
    if run.replay.is_empty() { headline } else { format!("{headline}\n  replay: {}", run.replay) }
}

/// A sentence that names the other checkers with a violation, in the order of time; `None` if there
/// are none.
#[must_use]
pub fn also_violated(run: &RunReport, checker: &str) -> Option<String> {
    let mut others: Vec<&str> = Vec::new();
    for violation in run.conclusive_violations() {
        if violation.checker != checker && !others.contains(&&*violation.checker) {
            others.push(&violation.checker);
        }
    }
    (!others.is_empty()).then(|| format!("Also violated: {}.", others.join(", ")))
}

/// Repeats a run of this scenario with its trace. `None` if it has no violation, or if the
/// repetition differs or is cut short: a violation is reported even without its explanation.
pub fn rerun_with_trace(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
) -> Result<Option<RunReport>, RunError> {
    if run.conclusive_violations().next().is_none() {
        return Ok(None);
    }

    let options = RunOptions::default().explaining(run);
    Ok(match Repeater::new(system, scenario).repeat(run, &options)? {
        Repetition::Same(traced) => Some(traced),
        Repetition::CutShort(_) | Repetition::Different => None,
    })
}
