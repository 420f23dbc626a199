//! Tests whether a bug is fixed, or only hidden from its recorded run.
//!
//! A recorded failure is one exact schedule. Any edit of the code shifts that schedule, so the run
//! may pass although the bug is still there. But the bug is then near: a round trip later, or with
//! other delays. So a record that passes is run again in many variations (see `neighbourhood.rs`).
//!
//! A variation is an ordinary scenario with an ordinary verdict. If it fails, that is a real
//! counterexample. If none does, that is evidence and no proof. To weigh it, the shrinker records
//! how many of the variations fail while the bug is known to be there.
//!
//! A failure is the recorded one if it has the same checker and signature. The signature of a Rust
//! panic is its source location, which an edit above it moves. So a panic with the same words, in a
//! file of the same name, counts too, and the report says that it has assumed this. A hang or a
//! crash of the process is recorded as a panic.

mod names;
mod neighbourhood;

use std::ops::ControlFlow::{Break, Continue};

use elara_checkers::PANIC;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_run::variations::{Recurrence, VariationReport};
use elara_run::{RunError, run_valid};
use elara_scenario::expectations::{FailureId, FailureRate, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};

use crate::records::with_present_times;
use crate::trials::{TrialBudget, TrialVerdict, Trials};
use crate::variations::neighbourhood::Neighbourhood;

/// The least number of variations that must pass.
pub const VARIATIONS: u64 = 100;
/// Short runs take a millisecond. So more of them follow, until either of these limits is reached.
const VARIATIONS_MAX: u64 = 1_000;
const EVENTS_MAX: u64 = 500_000;
/// Runs of real programs may take seconds. So only this many measure how often they fail.
const SAMPLE_OF_PROGRAMS: u64 = 10;
/// After this many failures, more long runs would not change the verdict on a fix.
const FAILURES_ENOUGH: u64 = 10;

/// The result of a search.
#[derive(Debug, Default)]
pub struct Variations {
    /// The counts.
    pub report: VariationReport,
    /// The first of the variations that come nearest to the recorded failure, and its run.
    pub failing: Option<(Scenario, RunReport)>,
}

/// The sentences for a shrunk record whose `replay` still has its failure, if the run from which it
/// was shrunk passes now. The shrinker keeps any failure of the same checker, so it may have left
/// one bug for an easier one.
#[must_use]
pub fn second_bug_notice(
    system: &dyn System,
    record: &ScenarioFile,
    replay: &RunReport,
    stop: &(dyn Fn() -> bool + Sync),
) -> Option<String> {
    let failure = record.annotations.failure.as_ref()?;
    let still_fails =
        replay.fails() && Recurrence::in_run(replay, failure) >= Some(Recurrence::Moved);
    let original = record.original_run().filter(|_| still_fails)?;

    let run = run_valid(system, &original, &RunOptions::default(), stop).ok()?;
    let has_passed = run.violations.is_empty() && is_checked(&run, &failure.id.checker);
    has_passed.then(|| {
        format!(
            "the shrunk run still fails, but the original run, with seed {}, no longer does. This \
             may be a second bug that the shrinker has come upon; or an edit has only changed the \
             run of that seed",
            original.seed
        )
    })
}

/// Tests whether a recorded failure is fixed or only hidden, by running many slightly changed
/// copies of its scenario on all cores. `replay` is the run of the record itself. `ended` is called
/// after each variation, with whether it has failed.
///
/// # Errors
/// If this machine cannot run the nodes, or if the record names a message, a timer or an action
/// that they no longer have.
pub fn search(
    system: &dyn System,
    record: &ScenarioFile,
    failure: &RecordedFailure,
    replay: &RunReport,
    stop: &(dyn Fn() -> bool + Sync),
    ended: &mut dyn FnMut(bool),
) -> Result<Variations, RunError> {
    let followed = with_present_times(system, record);
    let record = followed.as_ref().unwrap_or(record);
    let count =
        if system.description().host.has_slow_events() { VARIATIONS } else { VARIATIONS_MAX };
    let mut found = Trials::scope(system, Some(&failure.id), TrialBudget::until(stop), |trials| {
        run_variations(trials, record, failure, count, ended)
    })?;

    if found.failing.is_none() {
        names::check(system, record, replay, stop)?;
    }

    found.report.recorded = failure.variations;
    if !is_checked(replay, &failure.id.checker) {
        found.report.replay_unknown_reason = replay.unknown_because.first().cloned();
    }
    found.report.skipped_steps = replay.overview.played.skipped_steps;
    Ok(found)
}

/// How often the variations of a failing scenario have its failure; `None` if none was run.
pub(crate) fn failure_rate(
    system: &dyn System,
    scenario: &Scenario,
    failure: &FailureId,
    budget: TrialBudget<'_>,
) -> Result<Option<FailureRate>, RunError> {
    let options = RunOptions { stop_at: Some(failure.checker.clone()), ..RunOptions::default() };
    let mut rate = FailureRate::default();
    let mut events = 0;

    Trials::<()>::scope(system, Some(failure), budget, |trials| {
        let neighbourhood = Neighbourhood::new(trials, &scenario.into(), &failure.checker);
        let variation = |number: usize| neighbourhood.variation(number as u64);

        trials.each(sample_size(system) as usize, variation, &options, |_, trial| {
            rate.runs += 1;
            rate.failed += u64::from(trial.verdict == TrialVerdict::Reproduced);

            // A run in which the nodes are stuck is long.
            events += trial.run.events;
            let is_enough = events >= EVENTS_MAX && rate.failed >= FAILURES_ENOUGH;
            if is_enough { Break(()) } else { Continue(()) }
        });
    })?;
    Ok((rate.runs > 0).then_some(rate))
}

/// The number of variations from which a failure rate is measured.
pub(crate) fn sample_size(system: &dyn System) -> u64 {
    if system.description().host.has_slow_events() { SAMPLE_OF_PROGRAMS } else { VARIATIONS }
}

/// Whether a run without a failure is evidence of a fix: the checker had something to check.
/// A shrunk run often gives the other checkers nothing, so they do not count.
fn is_checked(run: &RunReport, checker: &str) -> bool {
    // No checker looks for panics.
    let has_held = checker == PANIC.name || run.held.iter().any(|held| held == checker);
    // A known failure of that checker may be the recorded one.
    let is_hidden = run.violations.iter().any(|found| found.checker == checker);
    has_held
        && !is_hidden
        && run.stopped.is_none()
        && run.violations.iter().all(|found| !found.is_excused())
}

/// Runs up to `count` variations. Ends early if the failure is back and its rate is measured, or if
/// the budget of events is spent. `ended` is called after each variation, with whether it has
/// failed.
fn run_variations(
    trials: &Trials<'_>,
    record: &ScenarioFile,
    recorded: &RecordedFailure,
    count: u64,
    ended: &mut dyn FnMut(bool),
) -> Variations {
    let failure = &recorded.id;
    let neighbourhood = Neighbourhood::new(trials, record, &failure.checker);
    let variation = |number: usize| neighbourhood.variation(number as u64);

    let mut found = Variations::default();
    found.report.failure = failure.clone();
    let mut events = 0;

    trials.each(count as usize, variation, &RunOptions::default(), |scenario, trial| {
        let run = &trial.run;
        let report = &mut found.report;
        let recurrence = Recurrence::in_run(run, recorded);
        // The unshrunk scenario may find any other bug, which says nothing about this one.
        let is_unrelated =
            neighbourhood.origin_of(report.runs).is_some() && recurrence == Some(Recurrence::Other);
        let fails = run.fails() && !is_unrelated;

        ended(fails);
        events += run.events;
        report.runs += 1;

        if fails {
            // Only the failures that are most like the recorded one count.
            if recurrence > report.recurrence {
                report.recurrence = recurrence;
                report.failed = 0;
                found.failing = Some((scenario, trial.run));
            }
            if recurrence == report.recurrence {
                report.failed += 1;
            }
        } else if !is_checked(run, &failure.checker) {
            report.unknown += 1;
        }

        // `Moved` is the recorded failure at another position in the same source file.
        let is_found = report.recurrence >= Some(Recurrence::Moved)
            && report.runs >= sample_size(trials.system);
        if is_found || (events >= EVENTS_MAX && report.runs.is_multiple_of(VARIATIONS)) {
            Break(())
        } else {
            Continue(())
        }
    });

    found.report.interrupted = found.report.runs < count && trials.has_ended();
    found
}
