//! The message of a test that has found a violation: the explanation, the shrunk counterexample,
//! and the command that replays it. With the lines of the test runner, it fits on one screen.

#![allow(clippy::disallowed_types, reason = "shrinking may be limited by the wall clock")]

use std::path::Path;
use std::time::{Duration, Instant as WallClock};
use std::{env, fs, io, process, thread};

use elara_base::command_line::quoted;
use elara_base::words::count_of;
use elara_crash_test::this_test::{command_of_this_test, test_name};
use elara_explanation::Explanation;
use elara_run::RunError;
use elara_run::pool::Pool;
use elara_run::report::{NodeSymptoms, RunReport};
use elara_run::systems::System;
use elara_scenario::Scenario;
use elara_scenario::fault::format_fault;
use elara_scenario::systems::is_built_in;

use crate::failure::{failure_scenario, file_name};
use crate::failure_text::{FailureText, also_violated};
use crate::reduction::ReducedRun;
use crate::shrink::{RUNS_MAX_DEFAULT, ShrinkError, ShrinkOptions, Shrunk, Size, shrink};
use crate::testing::{
    COMMAND_VARIABLE, FOLDER, RECORD_VARIABLE, SEED_VARIABLE, chosen_record, chosen_seed,
};

/// The lines of the explanation of a shrunk run.
const EXPLANATION_LINES_MAX: usize = 18;
/// The faults that are listed. The saved file has all.
const FAULTS_MAX: usize = 4;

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
        let explanation = explain_run(system, scenario, &mut run, None).join("\n");
        return format!("{explanation}\nthis is the run of {file}");
    }

    run.replay = test_command(SEED_VARIABLE, &run.seed.to_string());
    let (mut lines, smaller) = match try_shrink(system, scenario, &mut run, budget) {
        Ok(Some(shrunk)) => (shrunk_lines(&shrunk), Some((shrunk.scenario, shrunk.file_name))),
        not_shrunk => {
            let (reduced, error) =
                match not_shrunk.and_then(|_| reduce(system, scenario, &run, budget)) {
                    Ok(reduced) => (reduced, None),
                    Err(error) => (None, Some(error)),
                };
            let record =
                reduced.as_ref().map(|reduced| (reduced.scenario.clone(), reduced.file_name()));
            let mut lines = explain_run(system, scenario, &mut run, reduced);
            lines.extend(error.map(|error| format!("not shrunk: {error}")));
            (lines, record)
        }
    };
    lines.extend(run.difference_notice());

    // proptest ends the message with a full stop, so a command must not come last.
    if let Some((record, name)) = smaller {
        let replay = test_command(RECORD_VARIABLE, &format!("{FOLDER}/{name}"));
        lines.push(format!("replay: {replay}"));
        lines.push(format!("the original run: {}", run.replay));
        lines.push(save(system, &record, &name));
    } else {
        let record = failure_scenario(scenario, &run).expect("the violation was not expected");
        lines.push(format!("replay: {}", run.replay));
        lines.push(save(system, &record, &file_name(&run)));
    }
    lines.join("\n")
}

/// The part of the message that explains a shrunk run.
fn shrunk_lines(shrunk: &Shrunk) -> Vec<String> {
    let mut lines = shrunk.explanation();
    lines.extend(also_violated(&shrunk.report, &shrunk.explanation.checker));
    // Each step of a stepped run is needed to understand the next.
    if shrunk.after.steps.is_none() {
        lines = shortened(lines);
    }
    [lines, shrunk.report.state_lines(), last_words(&shrunk.report), counterexample(shrunk)]
        .concat()
}

/// Whether a failure may be shrunk or reduced: not in a replay, and only if it is deterministic.
fn may_rerun(run: &RunReport, budget: ShrinkBudget) -> bool {
    budget.runs > 0 && chosen_seed().is_none() && run.difference.is_none()
}

/// Reruns a failure with fewer faults, as a cheap substitute for shrinking. `None` if reruns are
/// not allowed, or there is nothing to remove.
fn reduce(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
    budget: ShrinkBudget,
) -> Result<Option<ReducedRun>, RunError> {
    if !may_rerun(run, budget) {
        return Ok(None);
    }
    let start = WallClock::now();
    ReducedRun::of(system, scenario, run, Pool::default(), &|| start.elapsed() >= budget.time)
}

/// Shrinks a failing run within the budget, and notes in `run` if it proves not to be
/// deterministic. `None` if it is not shrunk. Real servers never are, because each of their runs
/// takes seconds, and a test shows no progress.
fn try_shrink(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
    budget: ShrinkBudget,
) -> Result<Option<Shrunk>, RunError> {
    if !may_rerun(run, budget) || system.description().host.has_slow_start() {
        return Ok(None);
    }

    let start = WallClock::now();
    let options = ShrinkOptions {
        runs_max: budget.runs,
        command: run.replay.clone(),
        stop: &|| start.elapsed() >= budget.time,
        ..ShrinkOptions::default()
    };

    match shrink(system, &Scenario { seed: run.seed, ..scenario.clone() }, &options) {
        Ok(shrunk) => return Ok(Some(shrunk)),
        Err(ShrinkError::Run(error)) => return Err(error),
        Err(ShrinkError::NotDeterministic(other)) => run.difference = other.difference,
        Err(ShrinkError::DoesNotFail { .. }) => {
            run.difference = Some("only the first one has the violation".to_owned());
        }
        Err(_) => {}
    }
    Ok(None)
}

/// The explanation of a run that has a violation, and the last words of a node that is broken.
pub(super) fn explain_run(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
    mut reduced: Option<ReducedRun>,
) -> Vec<String> {
    let mut lines = if run.recording.trace.is_empty() {
        match FailureText::repeating(system, scenario, run, reduced.as_mut()) {
            Ok(text) => text.explanation,
            Err(error) => {
                let mut lines = FailureText::of(run, None).explanation;
                lines.push(format!("not explained: {error}"));
                lines
            }
        }
    } else {
        FailureText::of(run, Explanation::of_first(scenario, run).as_ref()).explanation
    };

    lines.extend(last_words(reduced.as_ref().map_or(run, |reduced| &reduced.run)));
    lines
}

/// The state of a program that is broken, and the end of its standard error.
fn last_words(run: &RunReport) -> Vec<String> {
    // The nodes run the same code, so one is enough. One that has ended has the most to show.
    let broken = run.symptoms.iter().rev().max_by_key(|node| node.symptoms.standard_error.len());
    let Some(NodeSymptoms { node, symptoms }) = broken else { return Vec::new() };

    let mut lines = vec![format!("{node} {}.", symptoms.state)];
    lines.extend(symptoms.standard_error.iter().map(|line| format!("  | {line}")));
    lines
}

/// Keeps the headline, and the lines that are nearest to the violation.
fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > EXPLANATION_LINES_MAX {
        let count = lines.len() + 1 - EXPLANATION_LINES_MAX;
        let gap = format!("({count} lines are left out; the saved run has them.)");
        lines.splice(1..=count, [gap]);
    }
    lines
}

/// The size of the shrunk run, and its faults.
fn counterexample(shrunk: &Shrunk) -> Vec<String> {
    let Shrunk { scenario, before, after, complete, harsher, .. } = shrunk;
    let size = |size: &Size| {
        let schedule = size.steps.map_or((size.faults, "fault"), |steps| (steps, "step"));
        let parts = [(size.nodes, "node"), (size.operations, "operation"), schedule];
        parts.map(|(count, noun)| count_of(count as u64, noun)).join(", ")
    };
    let shrunk = if *complete {
        "shrunk".into()
    } else {
        format!("partly shrunk, in {},", count_of(shrunk.runs, "run"))
    };
    let mut lines =
        vec![format!("counterexample: {} ({shrunk} from {})", size(after), size(before))];

    let faults = scenario.faults.iter().map(|fault| format_fault(fault, &scenario.cluster));
    lines.extend(faults.map(|fault| format!("  {fault}")));
    if scenario.faults.len() > FAULTS_MAX {
        let rest = scenario.faults.len() + 1 - FAULTS_MAX;
        lines.splice(FAULTS_MAX.., [format!("  and {rest} more")]);
    }

    if !harsher.is_empty() {
        lines.push(format!("made harsher: {}", harsher.join("; ")));
    }
    lines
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
pub(super) fn save(system: &dyn System, record: &Scenario, name: &str) -> String {
    let path = Path::new(FOLDER).join(name);
    let file = path.to_string_lossy();
    match write_atomically(&path, &record.to_json()) {
        Ok(()) => format!("saved: {file} ({})", replay_hint(system, record, &file)),
        Err(error) => format!("not saved: cannot write {file}: {error}"),
    }
}

/// A clause that says how to run a record.
pub(super) fn replay_hint(system: &dyn System, record: &Scenario, file: &str) -> String {
    // The scenario of a program names it, so elara's own command line can run it. But that knows
    // neither the invariants nor the scripts of a test.
    let is_plain = system.invariants().is_empty() && system.description().other_hosts.is_empty();
    let is_program = !record.system.commands().is_empty();
    let is_for_elara = is_built_in(record.system.description) || is_program && is_plain;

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
