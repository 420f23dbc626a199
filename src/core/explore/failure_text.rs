//! A failure in the words of its explanation.
//!
//! Checkers name requests and entries by their ids. Only the trace says whose write an id is, and a
//! search keeps no traces. So the few runs that a report shows are repeated with one.

use elara_explanation::Explanation;
use elara_run::RunError;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{NodeSymptoms, RunReport};
use elara_run::systems::System;
use elara_scenario::Scenario;

use crate::diagnosis::{Effort, add_diagnosis};
use crate::failure::{first_broken, worst_violation};
use crate::shrink::{ShrinkError, ShrinkOptions, Shrunk, SmallestFailure};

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

/// A failure as a test or a sweep shows it.
pub(crate) struct Counterexample {
    /// The text of the shrunk run if there is one, and otherwise that of the original run.
    pub text: FailureText,
    pub shrunk: Option<Shrunk>,
}

impl Counterexample {
    /// Records and explains the `smallest` form of a failing run of this scenario, or else explains
    /// the run itself. `run` notes if it proves not to be deterministic.
    ///
    /// # Errors
    /// If this machine can no longer run the nodes.
    pub fn of(
        system: &dyn System,
        scenario: &Scenario,
        run: &mut RunReport,
        smallest: Option<SmallestFailure>,
        options: &ShrinkOptions<'_>,
    ) -> Result<Self, RunError> {
        let options = &ShrinkOptions { command: run.replay.clone(), checker: None, ..*options };
        if let Some(smallest) = smallest
            && let Some(shrunk) = ShrinkError::recover(smallest.record(system, options), run)?
        {
            let mut text = FailureText::of(&shrunk.report, Some(&shrunk.explanation));
            text.explanation.extend(broken_node_lines(&shrunk.report));
            text.explanation.extend(shrunk.comparison());
            return Ok(Self { text, shrunk: Some(shrunk) });
        }

        let mut text = FailureText::explaining(system, scenario, run, options.stop)?;
        text.explanation.extend(broken_node_lines(run));
        Ok(Self { text, shrunk: None })
    }
}

/// The state of a program that is broken, and the end of its standard error.
fn broken_node_lines(run: &RunReport) -> Vec<String> {
    // The nodes run the same code, so one is enough: the first with the longest standard error.
    let broken = run.symptoms.iter().rev().max_by_key(|node| node.symptoms.standard_error.len());
    let Some(NodeSymptoms { node, symptoms }) = broken else { return Vec::new() };

    let mut lines = vec![format!("{node} {}.", symptoms.state)];
    lines.extend(symptoms.standard_error.iter().map(|line| format!("  | {line}")));
    lines
}

impl FailureText {
    /// Explains a run of this scenario. Without a trace, the run is repeated with one. If that
    /// repetition differs, `run` records it, and the text has the checkers' own words. `stop` can
    /// only end the further runs of the diagnosis.
    fn explaining(
        system: &dyn System,
        scenario: &Scenario,
        run: &mut RunReport,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Self, RunError> {
        // A replay has its trace, and must not run the user's code again.
        if !run.recording.trace.is_empty() {
            return Ok(Self::of(run, Explanation::of_first(scenario, run).as_ref()));
        }
        let Some(traced) = rerun_with_trace(system, scenario, run)? else {
            return Ok(Self::of(run, None));
        };

        let mut explanation = Explanation::of_first(scenario, &traced);
        if let Some(explanation) = &mut explanation {
            add_diagnosis(system, scenario, &traced, explanation, Effort::Brief, stop)?;
        }
        Ok(Self::of(&traced, explanation.as_ref()))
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
        lines.extend(run.earlier_known_notice());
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
///
/// # Errors
/// If this machine can no longer run the nodes.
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
