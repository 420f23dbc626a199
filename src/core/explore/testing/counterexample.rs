//! The message of a test that has found a violation: the explanation, the shrunk counterexample,
//! and the command that replays it.

#![allow(clippy::disallowed_types, reason = "shrinking may be limited by the wall clock")]

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant as WallClock};
use std::{env, thread};

use elara_base::command_line::quoted;
use elara_base::system::OptionKind;
use elara_base::system::survived::Fault;
use elara_checkers::PANIC;
use elara_run::RunError;
use elara_run::report::RunReport;
use elara_run::systems::{PlannedRun, System};
use elara_scenario::expectations::{FailureId, RecordedFailure};
use elara_scenario::{Scenario, ScenarioFile};

use crate::diagnosis::Effort;
use crate::failure::{failure_scenario, file_name, sanitize_file_name};
use crate::failure_text::{Counterexample, FailureText, announcement};
use crate::records;
use crate::shrink::{RUNS_MAX_DEFAULT, ShrinkOptions, Shrunk, SmallestFailure};
use crate::testing::replay::{DIGEST_VARIABLE, RECORD_VARIABLE, SEED_VARIABLE};
use crate::testing::{COMMAND_LINE, COMMAND_VARIABLE, FOLDER, Replay, print_notice};
use crate::this_test::{cargo_command, missing_options_notice};

/// The signature of a failure that has ended the process. It counts as a panic.
const FATAL: &str = "a hang or a crash of the process";

/// A test names its failing seed when it has been shrinking for this long.
const NOTICE_DELAY: Duration = Duration::from_secs(5);

/// The work that a test may spend on shrinking its failure.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkBudget {
    /// The number of runs; with 0, the failure is not shrunk.
    pub runs: u64,
    /// The real time.
    pub time: Duration,
}

impl Default for ShrinkBudget {
    fn default() -> Self {
        Self { runs: RUNS_MAX_DEFAULT, time: Duration::from_secs(60) }
    }
}

/// Shrinks and saves a failing run of this scenario, and returns the message about it.
pub(super) fn report(
    system: &dyn System,
    scenario: &Scenario,
    mut run: RunReport,
    budget: ShrinkBudget,
) -> String {
    let seed = run.seed;
    run.replay =
        format!("{SEED_VARIABLE}={seed} {DIGEST_VARIABLE}={} {}", run.digest, cargo_command());
    let may_shrink = budget.runs > 0 && Replay::chosen().is_none() && run.difference.is_none();
    let (mut lines, shrunk) = if may_shrink {
        let notice = announcement(&run);
        let shrink = || shrink_within(system, scenario, &mut run, budget);
        match with_late_notice(&scenario.name, &notice, shrink) {
            Ok(Counterexample { mut text, shrunk }) => {
                if run.difference.is_none() && shrunk.as_ref().is_none_or(|shrunk| !shrunk.complete)
                {
                    text.explanation.push(how_to_shrink_further(scenario, budget));
                }
                (text.explanation, shrunk)
            }
            Err(error) => {
                let mut lines = explain_run(system, scenario, &mut run);
                lines.push(format!("not shrunk: {error}"));
                (lines, None)
            }
        }
    } else {
        (explain_run(system, scenario, &mut run), None)
    };
    lines.extend(run.difference_notice());

    // proptest ends the message with a full stop, so a command must not come last.
    let saved = if let Some(Shrunk { record, file_name, .. }) = shrunk {
        let saved = save(system, &record, &file_name);
        lines.extend(saved.file.iter().map(|file| format!("replay: {}", record_command(file))));
        lines.push(format!("the original run: {}", run.replay));
        saved
    } else {
        let record = failure_scenario(scenario, &run).expect("the violation was not expected");
        lines.push(format!("replay: {}", run.replay));
        save(system, &record, &file_name(&run))
    };
    lines.extend(missing_options_notice().map(str::to_owned));
    lines.push(saved.line);
    lines.join("\n")
}

/// The line about a failure whose shrinking has not come to its end.
fn how_to_shrink_further(scenario: &Scenario, ShrinkBudget { runs, time }: ShrinkBudget) -> String {
    let command = match env::var_os(COMMAND_VARIABLE) {
        Some(program) => format!("`{} shrink`", program.display()),
        None => "the `shrink` of your own command line".to_owned(),
    };
    if effort_for(scenario) == Effort::Brief {
        return format!(
            "not fully shrunk, as runs with client programs are slow: to go on, pass the saved \
             file to {command}"
        );
    }
    format!(
        "not fully shrunk within {runs} runs and {time:?}: to go on, pass the saved file to \
         {command}; in a property test, raise PROPTEST_MAX_SHRINK_ITERS or, in milliseconds, \
         PROPTEST_MAX_SHRINK_TIME"
    )
}

/// Calls `shrink`, and prints the notice if that takes long: the message of the test is lost if the
/// user ends it. A quick test that expects its failure prints nothing.
fn with_late_notice<T>(scenario: &str, notice: &str, shrink: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_until_shrunk, end) = mpsc::channel::<()>();
        scope.spawn(move || {
            if end.recv_timeout(NOTICE_DELAY) == Err(RecvTimeoutError::Timeout) {
                print_notice(scenario, notice);
            }
        });
        shrink()
    })
}

/// Shrinks a failing run within the budget, and explains it.
fn shrink_within(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
    budget: ShrinkBudget,
) -> Result<Counterexample, RunError> {
    let start = WallClock::now();
    let options = &ShrinkOptions {
        runs_max: budget.runs,
        stop: &|| start.elapsed() >= budget.time,
        ..ShrinkOptions::default()
    };
    let smallest = SmallestFailure::of_run(system, scenario, run, options, effort_for(scenario))?;
    Counterexample::of(system, scenario, run, smallest, options)
}

/// Each run with programs as clients takes seconds, and a test shows no progress.
fn effort_for(scenario: &Scenario) -> Effort {
    if scenario.host().has_client_programs { Effort::Brief } else { Effort::Whole }
}

/// The explanation of a run that has a violation, without shrinking it.
pub(super) fn explain_run(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
) -> Vec<String> {
    match Counterexample::of(system, scenario, run, None, &ShrinkOptions::default()) {
        Ok(explained) => explained.text.explanation,
        Err(error) => {
            let mut lines = FailureText::of(run, None).explanation;
            lines.push(format!("not explained: {error}"));
            lines
        }
    }
}

/// Saves the scenario of a run whose code hangs or crashes. Returns the lines that say how to
/// repeat it. The run may be a trial of the shrinker, so its seed alone would not do.
#[must_use]
pub fn save_fatal_run(planned: &PlannedRun<'_>) -> String {
    let PlannedRun { scenario, options, seed, .. } = *planned;
    let without = scenario.patterns_off_with(&options.without);
    let mut record = ScenarioFile::from(Scenario { seed, without, ..scenario.clone() });
    record.annotations.failure = Some(RecordedFailure {
        id: FailureId { checker: PANIC.name.to_owned(), signature: Some(FATAL.to_owned()) },
        elara: env!("CARGO_PKG_VERSION").to_owned(),
        origin: record.origin_settings(),
        ..RecordedFailure::default()
    });

    let name = format!("{}-seed-{seed}-fatal.json", sanitize_file_name(&scenario.name));
    match (write(&record, &name), COMMAND_LINE.get()) {
        (Err(line), _) => line,
        (Ok(file), Some(program)) => format!("replay: {program} replay {}", quoted(&file)),
        (Ok(file), None) => format!("replay: {}", record_command(&file)),
    }
}

/// The command that runs the record in this file in place of the current test.
fn record_command(file: &str) -> String {
    format!("{RECORD_VARIABLE}={} {}", quoted(file), cargo_command())
}

/// The result of saving a record.
pub(super) struct Saved {
    /// Its file, unless that could not be written.
    pub file: Option<String>,
    /// The line that says where it is.
    pub line: String,
}

/// Saves a recorded failure, under this name if that is free.
pub(super) fn save(system: &dyn System, record: &ScenarioFile, name: &str) -> Saved {
    match write(record, name) {
        Ok(file) => {
            let line = format!("saved: {file} ({})", replay_hint(system, &record.scenario, &file));
            Saved { file: Some(file), line }
        }
        Err(line) => Saved { file: None, line },
    }
}

/// Returns the file of the record, or else the line that says why it has none.
fn write(record: &ScenarioFile, name: &str) -> Result<String, String> {
    let path = Path::new(FOLDER).join(name);
    match records::save(&path, &record.to_json()) {
        Ok((path, _)) => Ok(path.to_string_lossy().into_owned()),
        Err(error) => Err(format!("not saved: cannot write {}: {error}", path.display())),
    }
}

/// A clause that says how to run a record.
pub(super) fn replay_hint(system: &dyn System, record: &Scenario, file: &str) -> String {
    // The scenario of a program names it, so elara's own command line can run it. But that knows
    // nothing that a test declares, such as invariants, scripts and settings.
    let description = system.description();
    let is_plain = system.invariants().is_empty()
        && description.other_hosts.is_empty()
        && description.binary.is_none()
        && description.restart.is_none()
        && description.ablations.is_empty()
        && description.fault_points.is_empty()
        && !description.survives_fault(Fault::Cancellation)
        && (!description.host.has_tasks
            || description.options.iter().all(|option| option.kind == OptionKind::Command));
    let is_program = !record.system.commands().is_empty();
    let is_for_elara = record.system.description.ships_with_elara || (is_program && is_plain);

    let program = if is_for_elara {
        Some("elara".to_owned())
    } else {
        env::var_os(COMMAND_VARIABLE).and_then(|command| command.into_string().ok())
    };
    match program {
        Some(program) => format!("run it with `{program} replay {}`", quoted(file)),
        None => {
            "for `elara::testing::expect_fixed`, or the `replay` of your own command line".into()
        }
    }
}
