//! Defines which runs are failures, and records failures for replay.

use std::collections::BTreeSet;
use std::path::Path;

use elara_checkers::{Category, Severity};
use elara_explanation::faults::why_no_effect;
use elara_run::expand;
use elara_run::inputs::record_inputs;
use elara_run::report::{EarlyStop, RunReport, StopCause, ViolationReport};
use elara_run::variations::panic_words;
use elara_scenario::expectations::{Expectation, FailureId, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::outcome::{FaultOrigin, FaultSpan};
use elara_simulation::world::fault::{ConcreteFault, FaultClass};
use serde::{Deserialize, Serialize};

use crate::causes::cause;

/// A run whose verdict was not expected. An unknown verdict is not a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The checker whose violation harms clients most, or the expected checker if it found none.
    pub checker: String,
    /// The harm of its violation.
    pub severity: Severity,
    /// The other checkers that found violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also: Vec<String>,
    /// When the first rule was broken, in nanoseconds of virtual time.
    pub at_ns: u64,
    /// The cause, which this failure shares with others of the same bug.
    pub cause: String,
    /// The classes of the faults before its violation, such as `network` or `clock`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub faults: BTreeSet<FaultClass>,
    /// The classes of faults that its shrunk run has; `None` if it was not shrunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<BTreeSet<FaultClass>>,
    /// Whether the run has no violation, though its scenario expects one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub lacks_violation: bool,
    /// Why the run was stopped before its end, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub stopped: Option<EarlyStop>,
    /// The digest of the run.
    pub digest: String,
    /// The file with the recorded failure, if there is one.
    pub file: Option<String>,
    /// The command line that replays it; empty if there is none.
    pub replay: String,
}

impl Failure {
    /// The words that complete "3 runs ..." for these failures. A run that only lacks its expected
    /// violation has not failed in the usual sense.
    #[must_use]
    #[doc(hidden)]
    pub fn predicate(failures: &[Self]) -> &'static str {
        match failures.iter().filter(|failure| failure.lacks_violation).count() {
            0 => "failed",
            lacking if lacking == failures.len() => "had no violation",
            _ => "did not end as expected",
        }
    }

    /// The failure of a run; `None` if the run is as expected or unknown.
    #[must_use]
    pub fn of(run: &RunReport) -> Option<Self> {
        if !run.fails() {
            return None;
        }

        let base = Self {
            seed: run.seed,
            stopped: run.stopped.clone(),
            digest: run.digest.clone(),
            replay: run.replay.clone(),
            ..Self::default()
        };

        let violations = violations_by_harm(run);
        let Some((worst, first_broken)) = violations.first().zip(first_broken(run)) else {
            let Expectation::Violation(checker) = &run.overview.annotations.expect else {
                unreachable!("a run with an unexpected verdict has a violation, or misses one");
            };
            let cause = format!("no violation of {checker}");
            return Some(Self { checker: checker.clone(), cause, lacks_violation: true, ..base });
        };

        Some(Self {
            checker: worst.checker.clone(),
            severity: worst.severity(),
            also: violations[1..].iter().map(|other| other.checker.clone()).collect(),
            at_ns: first_broken.at_ns,
            cause: cause(first_broken),
            faults: fault_classes(run),
            ..base
        })
    }
}

/// The violation that is likeliest to be the root cause: the first of an internal invariant,
/// preferably not an incidental one (which many different bugs break), or else the first of all.
pub(super) fn first_broken(run: &RunReport) -> Option<&ViolationReport> {
    violations_by_harm(run).into_iter().min_by_key(|violation| {
        let is_incidental = violation.property.category == Category::Incidental;
        (violation.severity() != Severity::InternalRule, is_incidental, violation.at_ns)
    })
}

/// The violations that no broken assumption explains: lost writes first, then wrong answers, then
/// the others in the order of time.
fn violations_by_harm(run: &RunReport) -> Vec<&ViolationReport> {
    let mut violations: Vec<_> = run.conclusive_violations().collect();
    // Severities sort worst first, so `min` makes the two mildest equal. The sort is stable.
    violations.sort_by_key(|violation| violation.severity().min(Severity::NoAnswer));
    violations
}

/// The violation that harms clients most.
#[must_use]
pub fn worst_violation(run: &RunReport) -> Option<&ViolationReport> {
    violations_by_harm(run).first().copied()
}

/// The faults that have taken effect by the worst violation of a run. Repairs, such as a restart,
/// and actions do not count as faults here.
fn effective_faults(run: &RunReport) -> impl Iterator<Item = &FaultSpan> {
    let end = worst_violation(run).map_or(0, |worst| worst.at_ns);
    run.overview.faults.iter().filter(move |span| {
        span.from.as_nanos() <= end
            && !span.fault.is_repair()
            && !matches!(span.fault, ConcreteFault::Action { .. })
            && why_no_effect(&run.overview, span).is_none()
    })
}

/// Whether any fault has taken effect by the worst violation of a run.
pub(crate) fn has_faults(run: &RunReport) -> bool {
    effective_faults(run).next().is_some()
}

/// The number of nodes that the recovery phase has switched off by the worst violation of a run.
pub(crate) fn switched_off(run: &RunReport) -> usize {
    let spans = effective_faults(run).filter(|span| span.origin == FaultOrigin::RecoveryPhase);
    spans.map(|span| span.nodes.len()).sum()
}

/// The classes of the faults that have taken effect by the worst violation of a run.
pub(crate) fn fault_classes(run: &RunReport) -> BTreeSet<FaultClass> {
    // Steps delay and lose messages.
    let has_steps = run.overview.played.steps.as_ref().is_some_and(|steps| !steps.is_empty());
    let classes = effective_faults(run).map(|span| span.fault.traits().class);
    classes.chain(has_steps.then_some(FaultClass::Network)).collect()
}

/// The file that replays this failing run of `scenario`, with its seed, drawn faults, ablations
/// and failure. `None` if the run is not a failure.
///
/// # Panics
/// If the run is not one of this scenario, so that its faults cannot be drawn.
#[must_use]
pub fn failure_scenario(scenario: &Scenario, run: &RunReport) -> Option<ScenarioFile> {
    let failure = Failure::of(run)?;
    let mut explicit = expand(scenario, run);
    if run.was_stopped_by(StopCause::Interrupted) {
        // The replay must end at the same event.
        explicit.limits.events = Some(run.events.max(1));
    }

    explicit.seed = run.seed;
    explicit.without.clone_from(&run.without);
    explicit.skips_impossible_steps = explicit.steps.is_some();
    explicit.inputs = record_inputs(run);

    let mut record = run.file_of(explicit);
    // Paired runs do not matter for the replay.
    record.annotations.ablations.clear();

    let id = match worst_violation(run) {
        Some(worst) => worst.failure_id(),
        // The run lacks the violation that its scenario expects.
        None => FailureId { checker: failure.checker, signature: None },
    };
    let failure = RecordedFailure {
        id,
        message: worst_violation(run).and_then(panic_words),
        shrunk: false,
        digest: failure.digest,
        elara: run.elara.clone(),
        command: failure.replay,
        settings: Some(record.settings_digest()),
        variations: None,
        // Without random faults, the record is its own origin.
        origin: if scenario.nemesis.is_none() && record.annotations.failure.is_none() {
            None
        } else {
            run.file_of(Scenario { seed: run.seed, ..scenario.clone() }).origin_settings()
        },
    };
    record.annotations.failure = Some(failure);
    Some(record)
}

/// The maximal length of a file name, in bytes. File systems allow 255, and the temporary file has
/// a longer name.
const NAME_MAX: usize = 200;

/// Replaces the characters of a scenario's name that are not safe in a file name.
#[must_use]
pub fn sanitize_file_name(scenario: &str) -> String {
    let sanitize = |c: char| if c.is_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    scenario.trim_start_matches('.').chars().map(sanitize).collect()
}

/// The file name of a recorded failure: scenario, seed and ablations. A long name is cut, and ends
/// with the run's digest.
#[must_use]
pub fn file_name(run: &RunReport) -> String {
    file_stem(run) + ".json"
}

/// The [`file_name`] without its extension.
#[must_use]
pub fn file_stem(run: &RunReport) -> String {
    let off: String =
        run.without.iter().flat_map(|pattern| ["-without-", pattern.as_str()]).collect();
    let mut name = format!("{}-seed-{}{off}", sanitize_file_name(&run.scenario), run.seed);

    if name.len() > NAME_MAX {
        let end = (0..=NAME_MAX).rev().find(|&end| name.is_char_boundary(end));
        name.truncate(end.expect("0 is a character boundary"));
        name = format!("{name}-{}", run.digest);
    }
    name
}

/// The file name for a failing `run` that is a variation of the recorded failure in `record`:
/// `bug.json` gives `bug-variation-1a2b3c.json`. The path `-`, standard input, is named `input`.
#[must_use]
pub fn variation_file_name(record: &Path, run: &RunReport) -> String {
    let stem = record.file_stem().unwrap_or_default().to_string_lossy();
    let original = stem.split("-variation-").next().filter(|stem| *stem != "-").unwrap_or("input");
    format!("{original}-variation-{:.6}.json", run.digest)
}

#[cfg(test)]
mod tests {

    use elara_run::report::{RunVerdict, ViolationStatus};
    use elara_scenario::checkers;

    use super::*;

    fn run_with_violations(checkers: &[(&str, bool)]) -> RunReport {
        let violation = |&(checker, excused): &(&str, bool)| ViolationReport {
            checker: checker.into(),
            property: checkers::entry(checker).unwrap().property,
            status: if excused {
                ViolationStatus::Excused(String::new())
            } else {
                ViolationStatus::Counts
            },
            ..ViolationReport::default()
        };
        RunReport {
            verdict: RunVerdict::Violation,
            violations: checkers.iter().map(violation).collect(),
            ..RunReport::default()
        }
    }

    #[test]
    fn the_worst_conclusive_violation_names_the_failure_and_the_first_broken_rule_its_cause() {
        let failure = |violations| Failure::of(&run_with_violations(violations)).expect("it fails");
        let inside = failure(&[("durability", true), ("panic", false)]);
        assert_eq!((&*inside.checker, &*inside.cause), ("panic", "panic"));

        let seen = failure(&[
            ("linearizability", false),
            ("log-matching", false),
            ("election-safety", false),
            ("durability", false),
        ]);
        assert_eq!((&*seen.checker, &*seen.cause), ("durability", "log-matching"));
        assert_eq!(seen.also, ["linearizability", "log-matching", "election-safety"]);
    }

    #[test]
    fn a_missing_violation_is_a_failure_and_an_unknown_verdict_is_not() {
        let mut run = RunReport { verdict: RunVerdict::Ok, ..RunReport::default() };
        run.overview.annotations.expect = Expectation::Violation("durability".into());

        let failure = Failure::of(&run).expect("a failure");
        assert_eq!(failure.checker, "durability");
        assert_eq!(failure.cause, "no violation of durability");
        assert_eq!(Failure::predicate(std::slice::from_ref(&failure)), "had no violation");
        assert_eq!(Failure::predicate(&[failure, Failure::default()]), "did not end as expected");

        run.verdict = RunVerdict::Unknown;
        assert_eq!(Failure::of(&run), None);

        run = run_with_violations(&[("panic", false)]);
        run.as_expected = true;
        assert_eq!(Failure::of(&run), None);
    }

    #[test]
    fn file_names_are_short_and_safe() {
        let mut run = RunReport { scenario: "../a b/c".into(), seed: 7, ..RunReport::default() };
        assert_eq!(file_name(&run), "-a-b-c-seed-7.json");

        run.without = vec!["pre-vote".into(), "follower-reads".into()];
        run.scenario = "coast".into();
        assert_eq!(file_name(&run), "coast-seed-7-without-pre-vote-without-follower-reads.json");

        run.scenario = "岸".repeat(200);
        run.digest = "0123456789abcdef".into();
        let name = file_name(&run);
        assert!(name.len() < 230 && name.ends_with("岸-0123456789abcdef.json"), "{name}");
    }
}
