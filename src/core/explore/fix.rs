//! The verdict on a recorded failure: is its bug fixed? [`judge_fix`] decides that for
//! `elara replay` and for tests, which only put the answer into words.
//!
//! The record is fitted to the present cluster, and run. If that run has no violation, its
//! [variations](crate::variations) must pass too.
//!
//! A digest that differs from the recorded one is a notice, and no verdict. A fix changes it, and
//! so may any release of elara, even under the same version number. The nodes are *not
//! deterministic* only if two runs of this process differ.

use elara_run::RunError;
use elara_run::inputs::changed_inputs;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, ReplayMismatch};
use elara_run::report::{RunReport, RunVerdict};
use elara_run::systems::System;
use elara_run::variations::Recurrence;
use elara_scenario::expectations::{Expectation, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};

use crate::records::{with_more_time, with_present_sizes};
use crate::variations::{Variations, search};

/// The verdict on a record.
#[derive(Debug)]
pub enum FixJudgement {
    /// The bug is fixed; or the record expects its violation, and the run has it.
    Ok,
    /// No run has failed, but the runs prove too little.
    Unknown,
    /// The recorded run fails.
    RunFails,
    /// The recorded run passes, but this variation has this failing run.
    VariationFails(Box<(Scenario, RunReport)>),
    /// Two runs of the record differ.
    NotDeterministic,
}

/// The verdict on a record, and its evidence.
#[derive(Debug)]
pub struct Fix {
    /// The verdict.
    pub judgement: FixJudgement,
    /// The record, as it was fitted to the cluster.
    pub record: ScenarioFile,
    /// Its run, with the counts of its variations and the reasons for the verdict *unknown*.
    pub run: RunReport,
}

/// A recorded failure to judge.
pub struct FixQuestion<'a> {
    /// The present code.
    pub system: &'a dyn System,
    /// The name of the record's file.
    pub file: &'a str,
    /// The record.
    pub record: ScenarioFile,
    /// Whether to run the variations. A test with many cases runs them only in the first.
    pub has_variations: bool,
    /// Returns whether to stop.
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

/// The output of a replay, which differs between a command and a test.
pub trait Replayer {
    /// The error that ends the command or the test.
    type Error;

    /// Runs the record, and keeps what the output needs.
    ///
    /// # Errors
    /// If it cannot be run.
    fn run(&mut self, record: &ScenarioFile) -> Result<RunReport, Self::Error>;

    /// The error for any other run that cannot be made.
    fn cannot_run(&self, error: &RunError) -> Self::Error;

    /// Tells the user how the run differs from the recorded one.
    fn notice(&self, text: &str);

    /// Is called after each variation.
    fn variation_ended(&mut self, _has_failed: bool) {}
}

/// Decides whether the bug of a record is fixed.
///
/// # Errors
/// If the record no longer fits the nodes, or this machine cannot run them.
///
/// # Panics
/// If the file is no recorded failure.
pub fn judge_fix<R: Replayer>(
    question: FixQuestion<'_>,
    replayer: &mut R,
) -> Result<Fix, R::Error> {
    let FixQuestion { system, file, mut record, has_variations, stop } = question;

    let mut change = None;
    let resized = with_present_sizes(&record).map_err(|error| replayer.cannot_run(&error))?;
    if let Some((resized, clause)) = resized {
        (record, change) = (resized, Some(clause));
    }
    let mut run = replayer.run(&record)?;
    if let Some((slower, clause)) = with_more_time(system, &record, &run) {
        (record, change) = (slower, Some(clause));
        run = replayer.run(&record)?;
    }

    let failure = record.annotations.failure.as_ref().expect("the caller has a record");
    let repeater = Repeater { system, scenario: &record.scenario, stop };
    let mismatch = compare(repeater, &mut run, failure);
    match mismatch.map_err(|error| replayer.cannot_run(&error))? {
        Some(mismatch) => {
            let is_leak = matches!(mismatch, ReplayMismatch::NotDeterministic);
            let reason = match change {
                Some(change) if !is_leak => change,
                _ => mismatch.to_string(),
            };
            replayer.notice(&format!("this is not the run that {file} records: {reason}"));
        }
        None if run.is_partial() => {}
        None => {
            if let Some(changes) = changed_inputs(&run) {
                replayer.notice(&format!("this is the recorded run, although {changes}"));
            }
        }
    }

    let judgement = match judge_run(&record, failure, &mut run) {
        Some(judgement) => judgement,
        None if !has_variations => FixJudgement::Ok,
        None => {
            let ended = &mut |has_failed| replayer.variation_ended(has_failed);
            let found = search(system, &record, failure, &run, stop, ended);
            judge_variations(found.map_err(|error| replayer.cannot_run(&error))?, &mut run)
        }
    };
    Ok(Fix { judgement, record, run })
}

/// Compares a run with the recorded one. A run without a violation is repeated, because it shows no
/// fix unless the nodes are deterministic.
fn compare(
    repeater: Repeater<'_>,
    run: &mut RunReport,
    failure: &RecordedFailure,
) -> Result<Option<ReplayMismatch>, RunError> {
    // Another digest has the run repeated below.
    let has_other_digest = !failure.digest.is_empty() && failure.digest != run.digest;
    if run.violations.is_empty() && !run.is_partial() && !has_other_digest {
        repeater.repeat(run, &RunOptions::default())?;
    }
    repeater.replay_mismatch(run, failure)
}

/// The verdict that the recorded run alone gives; `None` if its bug does not show in it.
fn judge_run(
    record: &ScenarioFile,
    failure: &RecordedFailure,
    run: &mut RunReport,
) -> Option<FixJudgement> {
    if run.difference.is_some() {
        return Some(FixJudgement::NotDeterministic);
    }
    if run.fails() {
        return Some(FixJudgement::RunFails);
    }
    if record.annotations.expect != Expectation::Ok {
        return Some(if run.as_expected { FixJudgement::Ok } else { FixJudgement::Unknown });
    }

    // A bug is not fixed by being added to `known`.
    if Recurrence::in_run(run, failure) >= Some(Recurrence::Moved) {
        let names = run.known.join("`, `");
        run.unknown_because = vec![format!(
            "the recorded run has the known failure `{names}`, which may be this one"
        )];
    } else if !run.is_partial() {
        return None;
    }
    (run.verdict, run.as_expected) = (RunVerdict::Unknown, false);
    Some(FixJudgement::Unknown)
}

/// The verdict on a recorded run that has passed. That run gets the result of the variations.
fn judge_variations(
    Variations { report, failing }: Variations,
    run: &mut RunReport,
) -> FixJudgement {
    let judgement = if let Some(failing) = failing {
        FixJudgement::VariationFails(Box::new(failing))
    } else {
        run.verdict = report.verdict();
        run.as_expected = run.verdict == RunVerdict::Ok;
        if report.replay_unknown_reason.is_none() {
            run.unknown_because = Vec::from_iter(report.doubt());
        }
        if run.as_expected { FixJudgement::Ok } else { FixJudgement::Unknown }
    };
    run.variations = Some(report);
    judgement
}
