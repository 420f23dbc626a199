//! Scenarios as tests: one-line helpers for `#[test]` functions and property tests.
//!
//! A failing test shrinks the run, saves it in [`FOLDER`], explains it, and says how to replay it.
//! Paths are relative to the working directory, which `cargo test` sets to the root of the package.
//!
//! Tests and [records](crate::records) use files themselves, because a test has no command line to
//! do it.

mod cases;
mod counterexample;
mod regressions;
mod replay;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::slice;
use std::sync::Arc;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

pub use crate::this_test::command_of_this_test;
use elara_base::system::Description;
use elara_base::words::count_of;
use elara_run::repeat::difference_notice;
use elara_run::searches_off;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};

use crate::failure_text::announcement;
use crate::judgement::Judgement;
use crate::seeds::{SEEDS_MAX, Seeds};
use crate::summary::{Stopped, SweepReport};
use crate::sweep::{Findings, SweepObserver, SweepOptions, search};
pub use crate::testing::cases::{CaseRole, CaseRuns, check_case};
pub use crate::testing::counterexample::{ShrinkBudget, save_fatal_run};
pub use crate::testing::regressions::{expect_fixed, replay_on};
pub use crate::testing::replay::Replay;

/// The environment variable with the command that starts the command line of the user's crate.
pub const COMMAND_VARIABLE: &str = "ELARA_COMMAND";

/// The command that starts this process again, if it is a command line of elara, and not a test.
pub static COMMAND_LINE: OnceLock<&str> = OnceLock::new();

/// The folder for recorded failures.
pub const FOLDER: &str = "target/elara";

/// Loads a scenario file of your own system.
///
/// # Panics
/// If the file is missing or invalid; the message says where the problem is and what to do.
#[must_use]
#[track_caller]
pub fn load_for(system: &dyn System, file: &str) -> Scenario {
    read_for(system, file).scenario
}

#[track_caller]
fn read_for(system: &dyn System, file: &str) -> ScenarioFile {
    read(slice::from_ref(system.description()), file)
}

/// Loads a scenario file of one of these systems.
///
/// # Panics
/// As [`load_for`].
#[must_use]
#[track_caller]
pub fn read(systems: &[Arc<Description>], file: &str) -> ScenarioFile {
    let bytes = fs::read(file).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    ScenarioFile::parse(systems, file, &bytes, &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a scenario with each of these seeds in parallel, and expects every run to be ok. If the
/// environment variable `ELARA_SEED` is set, only that seed runs: once, and without shrinking.
/// `ELARA_RECORD` names a saved counterexample to run in the same way; if it passes, its variations
/// must pass too.
///
/// # Panics
/// At the first violation: with its shrunk counterexample, which is saved in `target/elara`, and
/// the command that replays it. Also if there are no seeds, and whenever a sweep of them would not
/// pass: if runs are unknown or not deterministic, if each has a known failure, or if none has
/// reached a `sometimes` of the system.
#[track_caller]
pub fn expect_ok_on(system: &dyn System, scenario: &Scenario, seeds: RangeInclusive<u64>) {
    expect_ok_until(system, scenario, seeds, &|| None);
}

/// Like [`expect_ok_on`], for as many seeds from 1 on as fit into this real time.
///
/// # Panics
/// As [`expect_ok_on`], and if no run ends in time.
#[track_caller]
#[allow(clippy::disallowed_types, reason = "the budget of a test is real time")]
pub fn expect_ok_for(system: &dyn System, scenario: &Scenario, time: Duration) {
    let start = std::time::Instant::now();
    let stop = || (start.elapsed() >= time).then_some(Stopped::Time);
    expect_ok_until(system, scenario, 1..=SEEDS_MAX, &stop);
}

/// Sweeps the seeds until `stop` returns a reason, and panics as `expect_ok_on` describes.
#[track_caller]
fn expect_ok_until(
    system: &dyn System,
    scenario: &Scenario,
    seeds: RangeInclusive<u64>,
    stop: &(dyn Fn() -> Option<Stopped> + Sync),
) {
    if let Some(replay) = Replay::chosen() {
        let scenario = |seed| Ok(Scenario { seed, ..scenario.clone() });
        if let Err(message) = replay.check(system, &scenario, CaseRole::First) {
            panic!("{message}");
        }
        return;
    }

    let (from, to) = seeds.into_inner();
    assert!(from <= to, "the range of seeds is empty, so the test would run nothing");
    print_searches_off(scenario);

    let report = search_until_failure(system, scenario, Seeds { from, to }, stop);
    let known = scenario.known.iter().map(|known| known.name.clone()).collect();
    if let Err(message) = report.and_then(|report| conclude(&report, &known)) {
        panic!("{message}");
    }
}

/// Sweeps the seeds until one fails, or until `stop` returns a reason.
///
/// # Errors
/// The message of the failed test: for a violation, for nodes that are not deterministic, or for a
/// scenario that cannot run.
fn search_until_failure(
    system: &dyn System,
    scenario: &Scenario,
    seeds: Seeds,
    stop: &(dyn Fn() -> Option<Stopped> + Sync),
) -> Result<SweepReport, String> {
    let options =
        SweepOptions { seeds, failures_max: NonZeroU64::new(1), ..SweepOptions::default() };
    let mut observer = SweepObserver { stop, ended: &mut |_| {} };
    let Findings { mut report, error, .. } = search(system, scenario, &options, &mut observer);

    let failing = report.first_failure.take();
    if let Some(error) = error {
        let found = failing.map(|run| format!("\nbesides, {}", announcement(&run)));
        return Err(format!("cannot run {}: {error}{}", scenario.name, found.unwrap_or_default()));
    }

    let mut lines = Vec::new();
    if let Some((&seed, difference)) = report.differences.first_key_value() {
        lines.push(report.headline().sentence());
        if failing.as_ref().is_none_or(|run| run.seed != seed) {
            lines.push(not_deterministic(system, seed, difference));
        }
    }
    let budget = ShrinkBudget::default();
    lines.extend(failing.map(|run| counterexample::report(system, scenario, *run, budget)));
    if lines.is_empty() { Ok(report) } else { Err(lines.join("\n")) }
}

/// Ends a test with the judgement of its runs. If they pass, it prints their summary, which the
/// test harness shows with `--nocapture`. `known` has the names of all known failures.
///
/// # Errors
/// The message of the failed test.
fn conclude(report: &SweepReport, known: &BTreeSet<String>) -> Result<(), String> {
    if report.judgement() != Judgement::Ok {
        return Err(why_not_passed(report));
    }

    let mut lines = vec![format!("{}: {}", report.scenario, report.headline().text)];
    for (label, text) in report.exposure.summary(&report.not_tested) {
        lines.push(format!("  {label:<11} {text}"));
    }
    for name in known {
        let seen = match report.known.get(name) {
            Some(&runs) => count_of(runs, "run"),
            None => "no run; remove it if it is fixed".to_owned(),
        };
        lines.push(format!("  {:<11} `{name}` in {seen}", "Known"));
    }
    println!("{}", lines.join("\n"));
    Ok(())
}

/// The message of a test whose runs have no failure, and yet do not pass.
fn why_not_passed(report: &SweepReport) -> String {
    let reason = report.untolerated_unknowns().next().map(|(text, reason)| {
        let runs = count_of(reason.runs, "run");
        format!("\nIn {runs} of {}, with seed {} first: {text}", report.scenario, reason.first_seed)
    });
    report.headline().sentence() + &reason.unwrap_or_default()
}

/// Prints a notice for each kind of search that the scenario's settings rule out, such as stepped
/// runs.
fn print_searches_off(scenario: &Scenario) {
    for omission in searches_off(scenario) {
        print_notice(&scenario.name, &omission.to_string());
    }
}

/// Prints a notice about the scenario with this name at once, unless this process has printed it
/// before.
fn print_notice(scenario: &str, text: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let line = format!("notice: in {scenario}, {text}\n");
    if PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(line.clone()) {
        // The test harness holds `eprintln!` back until the test ends, and hides it if it passes.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

fn not_deterministic(system: &dyn System, seed: u64, difference: &str) -> String {
    let notice = system.machine_notice().map(|notice| format!("\nnotice: {notice}"));
    difference_notice(seed, difference) + &notice.unwrap_or_default()
}
