//! The message of a test that has found a violation: the explanation, the shrunk counterexample,
//! and the command that replays it.

#![allow(clippy::disallowed_types, reason = "shrinking may be limited by the wall clock")]

use std::path::Path;
use std::time::{Duration, Instant as WallClock};
use std::{env, fs, io, process, thread};

use crate::this_test::{command_of_this_test, test_name};
use elara_base::command_line::quoted;
use elara_run::RunError;
use elara_run::report::RunReport;
use elara_run::systems::{PlannedRun, System};
use elara_scenario::{Scenario, ScenarioFile};

use crate::diagnosis::Effort;
use crate::failure::{failure_scenario, file_name, sanitize_file_name};
use crate::failure_text::{Counterexample, FailureText, announcement};
use crate::shrink::{RUNS_MAX_DEFAULT, ShrinkOptions, Shrunk, SmallestFailure};
use crate::testing::{
    COMMAND_LINE, COMMAND_VARIABLE, FOLDER, RECORD_VARIABLE, SEED_VARIABLE, chosen_record,
    chosen_seed, print_notice,
};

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
    if let Some(file) = chosen_record() {
        let explanation = explain_run(system, scenario, &mut run).join("\n");
        return format!("{explanation}\nthis is the run of {file}");
    }

    run.replay = test_command(SEED_VARIABLE, &run.seed.to_string());
    let may_shrink = budget.runs > 0 && chosen_seed().is_none() && run.difference.is_none();
    let (mut lines, shrunk) = if may_shrink {
        match shrink_within(system, scenario, &mut run, budget) {
            Ok(Counterexample { text, shrunk }) => (text.explanation, shrunk),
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
    if let Some(Shrunk { record, file_name, .. }) = shrunk {
        let replay = test_command(RECORD_VARIABLE, &format!("{FOLDER}/{file_name}"));
        lines.push(format!("replay: {replay}"));
        lines.push(format!("the original run: {}", run.replay));
        lines.push(save(system, &record, &file_name));
    } else {
        let record = failure_scenario(scenario, &run).expect("the violation was not expected");
        lines.push(format!("replay: {}", run.replay));
        lines.push(save(system, &record, &file_name(&run)));
    }
    lines.join("\n")
}

/// Shrinks a failing run within the budget, and explains it.
fn shrink_within(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
    budget: ShrinkBudget,
) -> Result<Counterexample, RunError> {
    // Shrinking may take a minute, and the message of the test is lost if the user ends it.
    print_notice(&scenario.name, &announcement(run));

    let start = WallClock::now();
    let options = &ShrinkOptions {
        runs_max: budget.runs,
        stop: &|| start.elapsed() >= budget.time,
        ..ShrinkOptions::default()
    };
    // Each run of real servers takes seconds, and a test shows no progress.
    let effort = if scenario.host().has_slow_start() { Effort::Brief } else { Effort::Whole };

    let smallest = SmallestFailure::of_run(system, scenario, run, options, effort)?;
    Counterexample::of(system, scenario, run, smallest, options)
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
    let record = ScenarioFile::from(Scenario { seed, without, ..scenario.clone() });

    let file = format!("{FOLDER}/{}-seed-{seed}-fatal.json", sanitize_file_name(&scenario.name));
    if let Err(error) = write_atomically(file.as_ref(), &record.to_json()) {
        return format!("not saved: cannot write {file}: {error}");
    }
    match COMMAND_LINE.get() {
        Some(program) => format!("replay: {program} run {}", quoted(&file)),
        None => format!("replay: {}", test_command(RECORD_VARIABLE, &file)),
    }
}

/// The command that runs the current test with this environment variable.
fn test_command(variable: &str, value: &str) -> String {
    let setting = format!("{variable}={}", quoted(value));
    let Some(test) = test_name() else {
        return format!("{setting} {}", command_of_this_test());
    };

    let package = env::var_os("CARGO_PKG_NAME").map(|name| format!(" -p {}", name.display()));
    let package = package.unwrap_or_default();
    let target = example_option().unwrap_or_default();
    format!("{setting} cargo test{package}{target} {test}")
}

/// The option ` --example NAME` if the current test is in an example, which Cargo tests only if it
/// is named. The program of an example is `examples/NAME-HASH`.
fn example_option() -> Option<String> {
    let program = env::current_exe().ok()?;
    let (name, _) = program.file_name()?.to_str()?.rsplit_once('-')?;
    program.parent()?.ends_with("examples").then(|| format!(" --example {name}"))
}

/// Saves a recorded failure, and returns the line that says where.
pub(super) fn save(system: &dyn System, record: &ScenarioFile, name: &str) -> String {
    let path = Path::new(FOLDER).join(name);
    let file = path.to_string_lossy();
    match write_atomically(&path, &record.to_json()) {
        Ok(()) => format!("saved: {file} ({})", replay_hint(system, &record.scenario, &file)),
        Err(error) => format!("not saved: cannot write {file}: {error}"),
    }
}

/// A clause that says how to run a record.
pub(super) fn replay_hint(system: &dyn System, record: &Scenario, file: &str) -> String {
    // The scenario of a program names it, so elara's own command line can run it. But that knows
    // neither the invariants nor the scripts of a test.
    let is_plain = system.invariants().is_empty() && system.description().other_hosts.is_empty();
    let is_program = !record.system.commands().is_empty();
    let is_for_elara = record.system.description.is_built_in() || (is_program && is_plain);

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

/// Writes atomically, because another test may write the same file.
fn write_atomically(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(FOLDER)?;
    let thread = thread::current().id();
    let temporary = path.with_extension(format!("{}-{thread:?}.tmp", process::id()));
    fs::write(&temporary, content)?;
    fs::rename(&temporary, path)
}
