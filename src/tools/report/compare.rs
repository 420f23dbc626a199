//! Compares two runs: the first event that differs, and then what happened in each of them.
//!
//! The terminal, the page and the playground show the same [`Comparison`].

mod divergence;
pub mod text;

use elara_explanation::Explanation;
use elara_run::report::{RunReport, RunVerdict};
use serde::Serialize;

pub use crate::compare::divergence::Divergence;

/// One of two runs that are compared. It must have its trace.
#[derive(Clone, Copy, Debug)]
pub struct ComparedRun<'a> {
    /// Its name in the comparison, such as `without majority-quorum`.
    pub label: &'a str,
    /// The run.
    pub run: &'a RunReport,
    /// Its explanation ([`side_by_side`](elara_explanation::side_by_side)).
    pub explanation: &'a Explanation,
}

/// Two runs, compared: the JSON document of `elara compare`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Comparison<'a> {
    /// The version of elara.
    pub elara: String,
    /// The two runs.
    pub runs: [RunSummary<'a>; 2],
    /// Where they diverge; `None` if they are the same.
    pub divergence: Option<Divergence>,
    /// The steps of both, in order of time.
    pub steps: Vec<ComparedStep>,
}

/// The result of one of the runs.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct RunSummary<'a> {
    /// Its name in the comparison.
    pub label: String,
    /// The violation that matters most, in a sentence, or that there is none.
    pub result: String,
    /// The patterns that were off, each with its naive replacement.
    pub off: Vec<String>,
    /// The report, as `elara run --format json` prints it.
    pub report: &'a RunReport,
}

/// A step of one run or of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ComparedStep {
    /// When it happened.
    pub at_ns: u64,
    /// The event, as a sentence without a full stop.
    pub text: String,
    /// The run that has it.
    pub run: Side,
    /// Whether a checker, or the node's own code, objects to it.
    pub is_wrong: bool,
}

/// One of the runs, or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    /// Both runs.
    Both,
    /// The first run.
    First,
    /// The second run.
    Second,
}

impl<'a> Comparison<'a> {
    /// Compares two runs.
    #[must_use]
    pub fn of(runs: [ComparedRun<'a>; 2]) -> Self {
        Self {
            elara: env!("CARGO_PKG_VERSION").to_owned(),
            divergence: Divergence::of(runs.map(|compared| compared.run)),
            steps: steps(runs),
            runs: runs.map(summary),
        }
    }
}

fn summary(ComparedRun { label, run, explanation }: ComparedRun<'_>) -> RunSummary<'_> {
    let result = match run.verdict {
        _ if !explanation.violation.is_empty() => {
            format!("{} ({})", explanation.violation, explanation.checker)
        }
        _ if run.difference.is_some() => "the run is not deterministic".to_owned(),
        RunVerdict::Ok => "all checks passed".to_owned(),
        _ => match run.unknown_because.first() {
            Some(why) => format!("unknown: {why}"),
            None => "unknown".to_owned(),
        },
    };
    RunSummary { label: label.to_owned(), result, off: explanation.off.clone(), report: run }
}

/// The steps of two explanations, in order of time. A step that both runs have is there once.
fn steps(runs: [ComparedRun<'_>; 2]) -> Vec<ComparedStep> {
    let steps_of = |run: ComparedRun<'_>, side: Side| {
        let steps = run.explanation.steps.iter().map(|step| ComparedStep {
            at_ns: step.at.as_nanos(),
            text: step.sentence(),
            run: side,
            is_wrong: step.is_wrong(),
        });
        steps.collect::<Vec<_>>()
    };
    let mut steps = steps_of(runs[0], Side::First);
    let mut second = steps_of(runs[1], Side::Second);

    for step in &mut steps {
        let same = |other: &ComparedStep| {
            (other.at_ns, &other.text, other.is_wrong) == (step.at_ns, &step.text, step.is_wrong)
        };
        if let Some(index) = second.iter().position(same) {
            step.run = Side::Both;
            second.remove(index);
        }
    }

    steps.extend(second);
    steps.sort_by_key(|step| step.at_ns);
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_both_runs_have_is_there_once() {
        let explanation = |steps: &[(u64, &str)]| Explanation {
            steps: steps.iter().map(|(at, text)| crate::sample::step(*at, text)).collect(),
            ..Explanation::default()
        };
        let first = explanation(&[(1, "n1 leads"), (5, "n1 steps down")]);
        let second = explanation(&[(1, "n1 leads"), (3, "n2 leads too"), (6, "n1 steps down")]);

        let run = crate::sample::split_brain();
        let compared =
            [&first, &second].map(|explanation| ComparedRun { label: "", run: &run, explanation });
        let found: Vec<_> =
            steps(compared).into_iter().map(|step| (step.at_ns, step.run, step.text)).collect();

        let expected = [
            (1, Side::Both, "n1 leads"),
            (3, Side::Second, "n2 leads too"),
            (5, Side::First, "n1 steps down"),
            (6, Side::Second, "n1 steps down"),
        ];
        assert_eq!(found, expected.map(|(at, run, text)| (at, run, text.to_owned())));
    }
}
