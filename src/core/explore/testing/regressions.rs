//! Recorded failures as regression tests.

use elara_run::options::RunOptions;
use elara_run::repeat::Repeater;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::systems::System;
use elara_run::variations::{Recurrence, VariationReport};
use elara_run::{RunError, run_explained, run_on, run_until};
use elara_scenario::expectations::Expectation;
use elara_scenario::{Annotations, ScenarioFile};

use crate::failure::{failure_scenario, variation_file_name};
use crate::fix::{Fix, FixJudgement, FixQuestion, Replayer, judge_fix};
use crate::records::record_files;
use crate::testing::counterexample::{explain_run, replay_hint, save};
use crate::testing::{CaseRole, print_notice, read_for};
use crate::variations::second_bug_notice;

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
    mut record: ScenarioFile,
    purpose: Purpose,
) -> Result<RunReport, String> {
    let Some(failure) = record.annotations.failure.clone() else {
        return Err("not a recorded failure; test a scenario with `expect_ok_on`".to_owned());
    };
    // Each violation is a failure, whatever the file expects.
    record.annotations.expect = Expectation::Ok;

    let mut replayer = TestReplayer { system, name: record.scenario.name.clone(), purpose };
    let has_variations = purpose != Purpose::Replay(CaseRole::Later);
    let question = FixQuestion { system, file, record, has_variations, stop: &|| false };
    let Fix { judgement, record, mut run } = judge_fix(question, &mut replayer)?;
    let scenario = &record.scenario;

    let mut lines = run.variations.as_ref().map(VariationReport::lines).unwrap_or_default();
    match judgement {
        FixJudgement::Ok => {
            if has_variations {
                let cluster = if purpose == Purpose::Regression { "" } else { ", on this cluster" };
                replayer.notice(&format!("{file}{cluster}: {}", lines.join(" ")));
            }
            return Ok(run);
        }
        FixJudgement::Unknown if lines.is_empty() => {
            lines.push(format!("Unknown: {}.", run.unknown_because.join("; ")));
        }
        FixJudgement::Unknown => {}
        FixJudgement::NotDeterministic => lines.extend(run.difference_notice()),
        FixJudgement::RunFails => {
            let recurrence = Recurrence::in_run(&run, &failure).expect("none was expected");
            lines.extend(explain_run(system, scenario, &mut run));
            if purpose != Purpose::Regression && run.digest == failure.digest {
                lines.push(format!("this is the run that {file} records"));
            } else {
                let verdict = recurrence.verdict("the recorded run fails", &failure.id);
                lines.push(format!("{verdict} ({})", replay_hint(system, scenario, file)));
                lines.extend(second_bug_notice(system, &record, &run, &|| false));
            }
        }
        FixJudgement::VariationFails(failing) => {
            let (variation, mut run) = *failing;
            run.replay.clone_from(&failure.command);
            let record = failure_scenario(&variation, &run).expect("the variation has failed");
            lines.extend(explain_run(system, &variation, &mut run));
            lines.push(save(system, &record, &variation_file_name(file.as_ref(), &run)).line);
        }
    }
    Err(lines.join("\n"))
}

/// Runs a record in a test.
struct TestReplayer<'a> {
    system: &'a dyn System,
    /// The name of the scenario.
    name: String,
    purpose: Purpose,
}

impl Replayer for TestReplayer<'_> {
    type Error = String;

    fn run(&mut self, record: &ScenarioFile) -> Result<RunReport, String> {
        let failure = record.annotations.failure.clone();
        let annotations = Annotations { failure, ..Annotations::default() };
        let options = RunOptions { annotations, ..RunOptions::default() };
        let runner = if self.purpose == Purpose::Regression { run_until } else { run_explained };
        let run = runner(self.system, &record.scenario, &options, &|| false);
        run.map_err(|error| self.cannot_run(&error))
    }

    fn cannot_run(&self, error: &RunError) -> String {
        format!("cannot be run: {error}")
    }

    /// The test harness hides what a passing test prints, and a replay must be heard.
    fn notice(&self, text: &str) {
        match self.purpose {
            Purpose::Regression => println!("{text}"),
            Purpose::Replay(_) => print_notice(&self.name, text),
        }
    }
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
