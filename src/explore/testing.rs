//! Scenarios as tests: one-line helpers for `#[test]` functions and property tests.
//!
//! ```no_run
//! # mod elara {
//! #     pub use elara_explore as explore;
//! # }
//! use elara::explore::testing::expect_ok;
//!
//! #[test]
//! fn the_west_waits_while_the_coasts_are_cut() {
//!     expect_ok("scenarios/west-coast-partition.json", 1..=20);
//! }
//! ```
//!
//! A failing test reports the violation and how to replay it. A failing scenario that exists only in code is first written to a
//! file in [`FOLDER`]. Paths are relative to the working directory, which `cargo test` sets to the root of the package.
//!
//! This is the only library code that uses files, because a test has no command line to do it.

use std::ops::RangeInclusive;
use std::path::Path;
use std::{env, fmt, fs, io, process, thread};

use elara_base::command_line::quoted;
use elara_base::system::Description;
use elara_run::options::RunOptions;
use elara_run::repeat::Repeater;
use elara_run::report::{NodeSymptoms, RunReport, RunVerdict};
use elara_run::systems::{System, shipped};
use elara_run::{RunError, run_on};
use elara_scenario::Scenario;
use elara_scenario::book::descriptions;
use elara_scenario::expectations::Expectation;
use elara_scenario::systems::is_built_in;

use crate::account::Account;
use crate::failure::{failure_scenario, file_name};
use crate::seeds::Seeds;
use crate::summary::SweepReport;
use crate::sweep::{SweepOptions, sweep};

/// The folder for recorded failures.
pub const FOLDER: &str = "target/elara";

/// Loads a scenario file of a system that comes with elara.
///
/// # Panics
/// If the file is missing or invalid; the message says where the problem is and what to do.
#[must_use]
#[track_caller]
pub fn load(file: &str) -> Scenario {
    read(&descriptions(), file)
}

/// Loads a scenario file of your own system.
///
/// # Panics
/// As [`load`].
#[must_use]
#[track_caller]
pub fn load_for(system: &dyn System, file: &str) -> Scenario {
    read(&[system.description()], file)
}

#[track_caller]
fn read(systems: &[&'static Description], file: &str) -> Scenario {
    let bytes = fs::read(file).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    Scenario::parse_with(systems, file, &bytes, &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a scenario file with each of these seeds in parallel, and expects every run to be ok.
///
/// # Panics
/// If a run is not ok, with the first such seed, the violation and the replay command; if the file is invalid; or if there are no
/// seeds.
#[inline]
#[track_caller]
pub fn expect_ok(file: &str, seeds: RangeInclusive<u64>) {
    let scenario = load(file);
    let system = shipped(&scenario.system).unwrap_or_else(|error| panic!("{file}: {error}"));
    let report = sweep_seeds(system, &scenario, seeds, format!("elara run {file}"));
    if let Some(problem) = first_problem(system, &scenario, &report) {
        panic!("{problem}");
    }
}

/// Runs a scenario of your own system with each of these seeds in parallel, and expects every run to be ok.
///
/// # Panics
/// Like [`expect_ok`]; the failing run is recorded in [`FOLDER`].
#[track_caller]
pub fn expect_ok_on(system: &dyn System, scenario: &Scenario, seeds: RangeInclusive<u64>) {
    let mut report = sweep_seeds(system, scenario, seeds, String::new());
    if let Some(run) = &mut report.first_failure {
        record_failure(scenario, run);
    }
    if let Some(problem) = first_problem(system, scenario, &report) {
        panic!("{problem}");
    }
}

#[track_caller]
fn sweep_seeds(
    system: &dyn System,
    scenario: &Scenario,
    seeds: RangeInclusive<u64>,
    command: String,
) -> SweepReport {
    let (from, to) = seeds.into_inner();
    assert!(from <= to, "the range of seeds is empty, so the test would run nothing");
    let scenario = Scenario { expect: Expectation::Ok, ..scenario.clone() };
    let options = SweepOptions {
        seeds: Seeds { from, to },
        command,
        repeats_first: true,
        ..SweepOptions::default()
    };
    let report = sweep(system, &scenario, &options);
    report.unwrap_or_else(|error| panic!("cannot run {}: {error}", scenario.name))
}

/// The problem with the first run that was not ok or not deterministic.
fn first_problem(system: &dyn System, scenario: &Scenario, report: &SweepReport) -> Option<String> {
    let (name, runs) = (&report.scenario, report.runs);
    if let Some(run) = &report.first_failure {
        let failed = report.failures.len();
        let first = failure_text(system, scenario, run);
        return Some(format!("{first}\n{failed} of {runs} runs failed; this is the first"));
    }
    if let Some((seed, difference)) = report.differences.first_key_value() {
        let notice =
            system.machine_notice().map(|it| format!("\nnotice: {it}")).unwrap_or_default();
        return Some(format!(
            "two runs of {name} with seed {seed} differ, so the nodes are not deterministic; {difference}{notice}"
        ));
    }
    let (text, reason) = report.unknown_because.first_key_value()?;
    let (unknown, seed) = (reason.runs, reason.first_seed);
    Some(format!("{unknown} of {runs} runs of {name} are unknown, with seed {seed} first: {text}"))
}

/// The error of [`hold`]: a violation, or a scenario that cannot be run. With `?`, it fails a case of a property test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldError {
    /// The violation, and how to replay it.
    pub message: String,
}

impl fmt::Display for HoldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for HoldError {}

impl From<RunError> for HoldError {
    fn from(error: RunError) -> Self {
        Self { message: format!("the scenario cannot be run: {error}") }
    }
}

/// Runs a scenario once, with its own seed, as the body of a property test. An unknown verdict is not an error, so check the
/// report's verdict if the run must be ok.
///
/// # Errors
/// If a checker finds a violation. The scenario is recorded in [`FOLDER`], and the message says how to replay it. Property tests
/// end with the smallest failing case, so the last file has that one.
pub fn hold(system: &dyn System, scenario: &Scenario) -> Result<RunReport, HoldError> {
    let mut run = run_on(system, scenario, &RunOptions::default())?;
    if run.verdict != RunVerdict::Violation {
        return Ok(run);
    }
    record_failure(scenario, &mut run);
    Err(HoldError { message: failure_text(system, scenario, &run) })
}

/// The story of a run that has a violation, then which run it was, and how to repeat it.
fn failure_text(system: &dyn System, scenario: &Scenario, run: &RunReport) -> String {
    let mut lines = Account::repeating(system, scenario, &mut run.clone()).story;
    // The nodes run the same code, so one is enough. One that has ended or panicked has the most to show.
    let broken = run.symptoms.iter().rev().max_by_key(|it| it.symptoms.standard_error.len());
    if let Some(NodeSymptoms { node, symptoms }) = broken {
        lines.push(format!("{node} {}.", symptoms.state));
        lines.extend(symptoms.standard_error.iter().map(|line| format!("  | {line}")));
    }
    let without = match &run.without[..] {
        [] => String::new(),
        off => format!(" without {}", off.join(", ")),
    };
    lines.push(format!("run: {} seed {}{without}", run.scenario, run.seed));
    lines.extend((!run.replay.is_empty()).then(|| format!("replay: {}", run.replay)));
    lines.join("\n")
}

/// Replays a recorded failure on the system in which it was found.
///
/// # Panics
/// If the file has no recorded failure, or if the run differs from it. The message says whether the nodes are not deterministic
/// or the code has changed.
#[must_use]
#[track_caller]
pub fn replay_on(system: &dyn System, file: &str) -> RunReport {
    let scenario = load_for(system, file);
    let recorded = scenario.failure.as_ref();
    let recorded = recorded.unwrap_or_else(|| panic!("{file} is not a recorded failure"));
    let run = run_on(system, &scenario, &RunOptions::default());
    let mut run = run.unwrap_or_else(|error| panic!("cannot run {file}: {error}"));
    if let Ok(Some(reason)) = Repeater::new(system, &scenario).replay_mismatch(&mut run, recorded) {
        let now = match run.verdict {
            RunVerdict::Violation => failure_text(system, &scenario, &run),
            RunVerdict::Ok | RunVerdict::Unknown => run.to_string(),
        };
        panic!("this is not the run that {file} records: {reason}\n{now}");
    }
    run
}

/// Records a failing run, and adds the replay command to the report.
fn record_failure(scenario: &Scenario, run: &mut RunReport) {
    let path = Path::new(FOLDER).join(file_name(run));
    let file = path.display();
    // The scenario of a program names it, so the command line can run it.
    let is_custom =
        !is_built_in(scenario.system.description) && scenario.system.commands().is_empty();
    let command = if is_custom {
        test_name().map_or_else(|| "cargo test".to_owned(), |test| format!("cargo test {test}"))
    } else {
        format!("elara run {file}")
    };
    run.replay.clone_from(&command);
    let Some(record) = failure_scenario(scenario, run) else { return };
    run.replay = match write_atomically(&path, &record.to_json()) {
        Err(error) => format!("{command} (not kept: cannot write {file}: {error})"),
        Ok(()) if is_custom => {
            format!("{command}, or this run alone: testing::replay_on(&system, \"{file}\")")
        }
        Ok(()) => command,
    };
}

/// The name of the current test: the harness names threads after their tests. `None` in the `main` of a program.
pub(crate) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// The command line with which this program comes here again: to the current test alone, or into `main` with the same arguments.
#[must_use]
pub fn command_of_this_test() -> String {
    let program = env::current_exe().expect("a running program has a path");
    let mut words = vec![program.to_string_lossy().into_owned()];
    match test_name() {
        Some(test) => {
            let only = [&test, "--exact", "--nocapture", "--include-ignored", "--test-threads=1"];
            words.extend(only.map(str::to_owned));
        }
        None => words.extend(env::args().skip(1)),
    }
    words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}

/// Writes atomically, because another test may write the same file.
fn write_atomically(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(FOLDER)?;
    let thread = thread::current().id();
    let temporary = path.with_extension(format!("{}-{thread:?}.tmp", process::id()));
    fs::write(&temporary, content)?;
    fs::rename(&temporary, path)
}
