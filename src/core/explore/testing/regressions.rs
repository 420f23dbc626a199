//! Recorded failures as regression tests.

use elara_run::options::RunOptions;
use elara_run::repeat::Repeater;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::systems::System;
use elara_run::variations::Recurrence;
use elara_run::{RunError, run_explained, run_on, run_until};
use elara_scenario::{Annotations, ScenarioFile};

use crate::failure::{failure_scenario, variation_file_name};
use crate::records::{record_files, with_more_time, with_present_sizes};
use crate::testing::counterexample::{explain_run, replay_hint, save};
use crate::testing::{CaseRole, print_notice, read_for};
use crate::variations::{search, second_bug_notice};

/// Why a record is run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Its bug should be fixed.
    Regression,
    /// The user wants to see its run, in this case of a test.
    Replay(CaseRole),
}

/// Expects that the bugs of some recorded failures are fixed. `path` is one record, or a folder of
/// them, with its subfolders. Any edit can hide a bug from its recorded run, so at least 100
/// variations of each are run too.
///
/// # Panics
/// If a run has a violation, with its explanation; a failing variation is saved in `target/elara`.
/// Also if the recorded run or too many variations cannot be checked, if the nodes are not
/// deterministic, if a file is no recorded failure of this system, or if the folder has none.
#[track_caller]
pub fn expect_fixed(system: &dyn System, path: &str) {
    let files =
        record_files(path.as_ref()).unwrap_or_else(|error| panic!("cannot read {path}: {error}"));

    let mut problems = Vec::new();
    for file in files {
        let file = file.to_string_lossy();
        let result = check_record(system, &file, read_for(system, &file), Purpose::Regression);
        problems.extend(result.err().map(|problem| format!("{file}: {problem}")));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

/// Runs the record in this file, and its variations if it passes. Returns its run if the bug is
/// fixed, and otherwise the lines that say why it may not be.
pub(super) fn check_record(
    system: &dyn System,
    file: &str,
    record: ScenarioFile,
    purpose: Purpose,
) -> Result<RunReport, String> {
    let cannot_run = |error| format!("cannot be run: {error}");
    if record.annotations.failure.is_none() {
        return Err("not a recorded failure; test a scenario with `expect_ok_on`".to_owned());
    }

    let name = record.scenario.name.clone();
    // The test harness hides what a passing test prints, and a replay must be heard.
    let tell = |text: String| match purpose {
        Purpose::Regression => println!("{text}"),
        Purpose::Replay(_) => print_notice(&name, &text),
    };
    let (record, mut run) = run_record(system, file, record, purpose, &tell).map_err(cannot_run)?;
    let scenario = &record.scenario;
    let failure = record.annotations.failure.as_ref().expect("it is a record");

    if let Some(difference) = run.difference_notice() {
        return Err(difference);
    }
    let recurrence = Recurrence::in_run(&run, failure);
    if run.fails()
        && let Some(recurrence) = recurrence
    {
        let mut lines = explain_run(system, scenario, &mut run);
        if purpose != Purpose::Regression && run.digest == failure.digest {
            lines.push(format!("this is the run that {file} records"));
        } else {
            let verdict = recurrence.verdict("the recorded run fails", &failure.id);
            lines.push(format!("{verdict} ({})", replay_hint(system, scenario, file)));
            lines.extend(second_bug_notice(system, &record, &run, &|| false));
        }
        return Err(lines.join("\n"));
    }
    if recurrence >= Some(Recurrence::Moved) {
        let names = run.known.join("`, `");
        return Err(format!(
            "Unknown: the recorded run has the known failure `{names}`, which may be this one."
        ));
    }
    if purpose == Purpose::Replay(CaseRole::Later) {
        return Ok(run);
    }

    // The recorded run no longer shows the bug, so try slightly changed copies of it.
    let found =
        search(system, &record, failure, &run, &|| false, &mut |_| {}).map_err(cannot_run)?;
    let mut lines = found.report.lines();
    if found.report.verdict() == RunVerdict::Ok {
        let cluster = if purpose == Purpose::Regression { "" } else { ", on this cluster" };
        tell(format!("{file}{cluster}: {}", lines.join(" ")));
        return Ok(run);
    }

    if let Some((variation, mut run)) = found.failing {
        run.replay.clone_from(&failure.command);
        let record = failure_scenario(&variation, &run).expect("the variation has failed");
        lines.extend(explain_run(system, &variation, &mut run));
        lines.push(save(system, &record, &variation_file_name(file.as_ref(), &run)).line);
    }
    Err(lines.join("\n"))
}

/// Fits a record to the present cluster, and runs it. `tell` gets a sentence if that is another run
/// than the recorded one.
fn run_record(
    system: &dyn System,
    file: &str,
    mut record: ScenarioFile,
    purpose: Purpose,
    tell: &dyn Fn(String),
) -> Result<(ScenarioFile, RunReport), RunError> {
    let failure = record.annotations.failure.clone().expect("it is a record");
    let differs = |reason| tell(format!("this is not the run that {file} records: {reason}"));
    // Each violation is a failure, whatever the file expects.
    let annotations = Annotations { failure: Some(failure.clone()), ..Annotations::default() };
    let options = RunOptions { annotations, ..RunOptions::default() };
    let runner = if purpose == Purpose::Regression { run_until } else { run_explained };

    let mut change = None;
    if let Some((resized, clause)) = with_present_sizes(&record)? {
        (record, change) = (resized, Some(clause));
    }
    let mut run = runner(system, &record.scenario, &options, &|| false)?;
    if let Some((slower, clause)) = with_more_time(system, &record, &run) {
        (record, change) = (slower, Some(clause));
        run = runner(system, &record.scenario, &options, &|| false)?;
    }

    let repeater = Repeater::new(system, &record.scenario);
    if purpose == Purpose::Regression || change.is_some() {
        repeater.repeat(&mut run, &RunOptions::default())?;
    } else {
        change = repeater.replay_mismatch(&mut run, &failure)?.map(|reason| reason.to_string());
    }
    change.into_iter().for_each(differs);
    Ok((record, run))
}

/// Replays a recorded failure on the system in which it was found.
///
/// # Panics
/// If the file has no recorded failure, or if the run differs from it. The message says whether the
/// nodes are not deterministic or the code has changed.
#[must_use]
#[track_caller]
pub fn replay_on(system: &dyn System, file: &str) -> RunReport {
    let record = read_for(system, file);
    let scenario = &record.scenario;
    let recorded = record.annotations.failure.as_ref();
    let recorded = recorded.unwrap_or_else(|| panic!("{file} is not a recorded failure"));

    let replayed = run_on(system, scenario, &RunOptions::of_file(&record)).and_then(|mut run| {
        let mismatch = Repeater::new(system, scenario).replay_mismatch(&mut run, recorded)?;
        Ok((run, mismatch))
    });
    let (mut run, mismatch) = replayed.unwrap_or_else(|error| panic!("cannot run {file}: {error}"));

    if let Some(reason) = mismatch {
        let mut now = match run.verdict {
            RunVerdict::Violation => explain_run(system, scenario, &mut run),
            RunVerdict::Ok | RunVerdict::Unknown => vec![run.to_string()],
        };
        now.extend(run.difference_notice());
        panic!("this is not the run that {file} records: {reason}\n{}", now.join("\n"));
    }
    run
}
