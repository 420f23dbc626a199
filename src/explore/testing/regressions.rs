//! Recorded failures as regression tests.

use std::mem::take;
use std::path::{Path, PathBuf};
use std::{fs, io};

use elara_run::options::RunOptions;
use elara_run::repeat::Repeater;
use elara_run::report::RunVerdict;
use elara_run::systems::System;
use elara_run::variations::Recurrence;
use elara_run::{RunError, run_on};

use crate::failure::{failure_scenario, variation_file_name};
use crate::testing::counterexample::{explain_run, replay_hint, save};
use crate::testing::{options_of_test, read_for};
use crate::variations::{search, second_bug_notice};

/// The path itself; or if it is a folder, the JSON files in it, sorted.
///
/// # Errors
/// If the folder cannot be read, or has no such file: a suite that runs nothing must not pass.
pub fn record_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if !is_hidden && entry.path().extension().is_some_and(|ending| ending == "json") {
            files.push(entry.path());
        }
    }

    if files.is_empty() {
        return Err(io::Error::other("it has no .json file; put a recorded failure into it"));
    }
    files.sort();
    Ok(files)
}

/// Expects that the bugs of some recorded failures are fixed. `path` is one record, or a folder of
/// them. Any edit can hide a bug from its recorded run, so at least 100 variations of each are
/// run too.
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
        let lines = why_not_fixed(system, &file)
            .unwrap_or_else(|error| vec![format!("cannot be run: {error}")]);
        if !lines.is_empty() {
            problems.push(format!("{file}: {}", lines.join("\n")));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

/// The lines that say why the bug of a record may not be fixed; none if it is fixed.
#[track_caller]
fn why_not_fixed(system: &dyn System, file: &str) -> Result<Vec<String>, RunError> {
    let record = read_for(system, file);
    let Some(failure) = &record.annotations.failure else {
        return Ok(vec!["not a recorded failure; test a scenario with `expect_ok_on`".to_owned()]);
    };

    let scenario = &record.scenario;
    let mut run = run_on(system, scenario, &options_of_test(&record))?;
    Repeater::new(system, scenario).repeat(&mut run, &RunOptions::default())?;
    if let Some(difference) = run.difference_notice() {
        return Ok(vec![difference]);
    }

    if run.fails()
        && let Some(recurrence) = Recurrence::in_run(&run, &failure.id)
    {
        let verdict = recurrence.verdict("the recorded run fails", &failure.id);
        let mut lines = explain_run(system, scenario, &mut run);
        lines.push(format!("{verdict} ({})", replay_hint(system, scenario, file)));
        lines.extend(second_bug_notice(system, &record, &run, &|| false));
        return Ok(lines);
    }
    if Recurrence::in_run(&run, &failure.id) >= Some(Recurrence::Moved) {
        let names = run.known.join("`, `");
        return Ok(vec![format!(
            "Unknown: the recorded run has the known failure `{names}`, which may be this one."
        )]);
    }

    // The recorded run no longer shows the bug, so try slightly changed copies of it.
    let found = search(system, &record, failure, &run, &|| false, &mut |_| {})?;
    let mut lines = found.report.lines();
    match (found.report.verdict(), found.failing) {
        // The bug is fixed: print the lines, and return none.
        (RunVerdict::Ok, _) => println!("{file}: {}", take(&mut lines).join(" ")),
        (_, None) => {}
        (_, Some((variation, mut run))) => {
            run.replay.clone_from(&failure.command);
            let record = failure_scenario(&variation, &run).expect("the variation has failed");
            lines.extend(explain_run(system, &variation, &mut run));
            lines.push(save(system, &record, &variation_file_name(file.as_ref(), &run)));
        }
    }
    Ok(lines)
}
