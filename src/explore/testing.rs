//! Scenarios as tests: one-line helpers for `#[test]` functions and property tests.
//!
//! A failing test shrinks the run, saves it in [`FOLDER`], explains it, and says how to replay it.
//! Paths are relative to the working directory, which `cargo test` sets to the root of the package.
//!
//! This is the only library code that uses files, because a test has no command line to do it.

mod counterexample;
mod regressions;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::slice;
use std::sync::Arc;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;
use std::{env, fs};

pub use crate::this_test::command_of_this_test;
use elara_base::primitives::random::Probability;
use elara_base::system::Description;
use elara_base::words::count_of;
use elara_checkers::{Property, When};
pub use elara_run::not_tested;
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, difference_notice};
pub use elara_run::report::{Exposure, Tolerance};
use elara_run::report::{RunReport, RunVerdict};
use elara_run::systems::{System, shipped};
use elara_run::{run_explained, run_on, searches_off};
use elara_scenario::book::descriptions;
use elara_scenario::known::KnownFailure;
use elara_scenario::{Annotations, Scenario, ScenarioFile, seed};
use elara_simulation::world::nemesis::Nemesis;

use crate::failure::{failure_scenario, file_name};
use crate::failure_text::announcement;
use crate::seeds::{SEEDS_MAX, Seeds};
use crate::summary::{Stopped, UnknownReason};
use crate::sweep::{Findings, SweepObserver, SweepOptions, is_run_twice, search};
pub use crate::testing::counterexample::{ShrinkBudget, save_fatal_run};
use crate::testing::counterexample::{explain_run, save};
pub use crate::testing::regressions::{expect_fixed, record_files};

/// The environment variable with the only seed that tests run.
const SEED_VARIABLE: &str = "ELARA_SEED";

/// The environment variable with a recorded failure that tests run in place of their scenario.
const RECORD_VARIABLE: &str = "ELARA_RECORD";

/// The environment variable with the command that starts the command line of the user's crate.
pub const COMMAND_VARIABLE: &str = "ELARA_COMMAND";

/// The command that starts this process again, if it is a command line of elara, and not a test.
pub static COMMAND_LINE: OnceLock<&str> = OnceLock::new();

/// The folder for recorded failures.
pub const FOLDER: &str = "target/elara";

/// Loads a scenario file of a system that comes with elara.
///
/// # Panics
/// If the file is missing or invalid; the message says where the problem is and what to do.
#[must_use]
#[track_caller]
pub fn load(file: &str) -> Scenario {
    read(&descriptions(), file).scenario
}

/// Loads a scenario file of your own system.
///
/// # Panics
/// As [`load`].
#[must_use]
#[track_caller]
pub fn load_for(system: &dyn System, file: &str) -> Scenario {
    read_for(system, file).scenario
}

#[track_caller]
fn read_for(system: &dyn System, file: &str) -> ScenarioFile {
    read(slice::from_ref(system.description()), file)
}

#[track_caller]
fn read(systems: &[Arc<Description>], file: &str) -> ScenarioFile {
    let bytes = fs::read(file).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    ScenarioFile::parse(systems, file, &bytes, &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// As [`expect_ok_on`], for a scenario file of a system that comes with elara.
///
/// # Panics
/// As [`expect_ok_on`] and [`load`].
#[inline]
#[track_caller]
pub fn expect_ok(file: &str, seeds: RangeInclusive<u64>) {
    let scenario = load(file);
    let system = shipped(&scenario.system).unwrap_or_else(|error| panic!("{file}: {error}"));
    expect_ok_on(system, &scenario, seeds);
}

/// Runs a scenario with each of these seeds in parallel, and expects every run to be ok. If the
/// environment variable `ELARA_SEED` is set, only that seed runs: once, and without shrinking.
/// `ELARA_RECORD` names a saved counterexample to run in the same way.
///
/// # Panics
/// At the first violation: with its shrunk counterexample, which is saved in `target/elara`, and
/// the command that replays it. Also if a run is unknown or not deterministic, if no run has
/// reached a `sometimes` of the system, or if there are no seeds.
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
    if let Some(seed) = chosen_seed() {
        let run =
            check_case(system, &Scenario { seed, ..scenario.clone() }, ShrinkBudget::default());
        let run = run.unwrap_or_else(|message| panic!("{message}"));
        assert!(run.as_expected, "seed {seed} is unknown: {}", run.unknown_because.join("; "));
        return;
    }

    let (from, to) = seeds.into_inner();
    assert!(from <= to, "the range of seeds is empty, so the test would run nothing");
    print_searches_off(scenario);
    if let Err(message) = check_without_actions(system, scenario) {
        panic!("{message}");
    }

    let options = SweepOptions {
        seeds: Seeds { from, to },
        repeats_first: true,
        failures_max: NonZeroU64::new(1),
        ..SweepOptions::default()
    };

    let name = &scenario.name;
    let mut observer = SweepObserver { stop, ended: &mut |_| {} };
    let Findings { mut report, error, .. } = search(system, scenario, &options, &mut observer);
    let failing = report.first_failure.take();
    if let Some(error) = error {
        let found = failing.map(|run| format!("\nbesides, {}", announcement(&run)));
        panic!("cannot run {name}: {error}{}", found.unwrap_or_default());
    }

    if let Some(run) = failing {
        panic!("{}", counterexample::report(system, scenario, *run, ShrinkBudget::default()));
    }
    if let Some((&seed, difference)) = report.differences.first_key_value() {
        panic!("{}", not_deterministic(system, seed, difference));
    }

    let runs = report.runs;
    assert!(runs > 0, "no run of {name} has ended in time, so the test has tested nothing");
    if let Some((text, reason)) = report.untolerated_unknowns().next() {
        let UnknownReason { runs: unknown, first_seed: seed, .. } = reason;
        let whole = report.exposure.unknown_search().map(|clause| format!("{clause}; "));
        let whole = whole.unwrap_or_default();
        panic!(
            "{whole}{unknown} of {runs} runs of {name} are unknown, with seed {seed} first: {text}"
        );
    }

    let is_unreached = |name: &&str| report.checkers.get(*name).is_some_and(|runs| runs.held == 0);
    expect_reached(&coverage_points(system).filter(is_unreached).collect::<Vec<_>>(), runs);
    print_summary(name, report.ok, &report.exposure, &report.not_tested);
    let runs_of = |known: &KnownFailure| report.known.get(&known.name).copied().unwrap_or(0);
    print_known(&scenario.known.iter().map(|known| (known.name.clone(), runs_of(known))).collect());
}

/// Runs a swarm's scenario once without faults and without actions, if the cluster has actions. Few
/// seeds have such a run, so an `eventually` that needs an action would fail only now and then.
///
/// # Errors
/// The message of the failed test, if an `eventually` is false in that run.
pub fn check_without_actions(system: &dyn System, scenario: &Scenario) -> Result<(), String> {
    let is_eventual = |property: &Property| property.when == When::Eventually;
    let has_eventually =
        system.invariants().iter().any(|invariant| is_eventual(&invariant.property));
    let draws_actions =
        system.description().has_actions() && matches!(scenario.nemesis, Nemesis::Swarm(_));
    if !has_eventually || !draws_actions || !scenario.faults.is_empty() || chosen_seed().is_some() {
        return Ok(());
    }

    let mut healthy =
        Scenario { nemesis: Nemesis::default(), heal_scope: None, ..scenario.clone() };
    healthy.network.link.loss = Probability::NEVER;
    // The seeds report any other problem, with the command that repeats it.
    let Ok(mut run) = run_on(system, &healthy, &RunOptions::default()) else { return Ok(()) };
    if !run.fails() || !run.conclusive_violations().all(|found| is_eventual(&found.property)) {
        return Ok(());
    }

    let record = failure_scenario(&healthy, &run).expect("the run has failed");
    let mut lines = explain_run(system, &healthy, &mut run);
    lines.push(save(system, &record, &file_name(&run)));
    Err(lines.join("\n"))
}

/// Prints a summary of a test that has passed `runs` runs. The test harness shows it with
/// `--nocapture`.
pub fn print_summary(name: &str, runs: u64, exposure: &Exposure, not_tested: &[String]) {
    let unknown = match exposure.unknown_runs {
        0 => String::new(),
        runs => format!(", and {runs} unknown by chance"),
    };
    let mut lines = vec![format!("{name}: {} ok{unknown}", count_of(runs, "run"))];
    for (label, text) in exposure.summary(not_tested) {
        lines.push(format!("  {label:<11} {text}"));
    }
    println!("{}", lines.join("\n"));
}

/// Adds to that summary how many runs have had each of the scenario's known failures.
pub fn print_known(runs: &BTreeMap<String, u64>) {
    for (name, &runs) in runs {
        let seen = if runs > 0 {
            count_of(runs, "run")
        } else {
            "no run; remove it if it is fixed".to_owned()
        };
        println!("  {:<11} `{name}` in {seen}", "Known");
    }
}

/// Runs a scenario with its own seed, as a sweep would, for one case of a property test. The
/// result is ok, unknown, or has only known failures.
///
/// # Errors
/// The message of the failed test: for a violation, for nodes that are not deterministic, or for a
/// scenario that cannot run.
pub fn check_case(
    system: &dyn System,
    scenario: &Scenario,
    budget: ShrinkBudget,
) -> Result<RunReport, String> {
    let record = chosen_record().map(|file| read_for(system, &file));
    let scenario = record.as_ref().map_or(scenario, |record| &record.scenario);
    print_searches_off(scenario);
    let options = &record.as_ref().map(options_of_test).unwrap_or_default();
    let cannot_run = |error| format!("cannot run {}: {error}", scenario.name);

    let is_replay = chosen_seed().is_some();
    let run = if is_replay {
        run_explained(system, scenario, options, &|| false)
    } else {
        run_on(system, scenario, options)
    };
    let mut run = run.map_err(cannot_run)?;
    if !is_replay && is_run_twice(run.seed) {
        Repeater::new(system, scenario).repeat(&mut run, options).map_err(cannot_run)?;
    }

    match (run.fails(), &run.difference) {
        (true, _) => Err(counterexample::report(system, scenario, run, budget)),
        (_, Some(difference)) => Err(not_deterministic(system, run.seed, difference)),
        (_, None) => Ok(run),
    }
}

/// Prints a notice for each kind of search that the scenario's settings rule out, such as stepped
/// runs.
fn print_searches_off(scenario: &Scenario) {
    for sentence in searches_off(scenario) {
        print_notice(&scenario.name, &sentence);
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

/// The options with which a test runs a record. Each violation is a failure then, whatever the file
/// expects.
fn options_of_test(record: &ScenarioFile) -> RunOptions {
    let failure = record.annotations.failure.clone();
    RunOptions {
        annotations: Annotations { failure, ..Annotations::default() },
        ..RunOptions::default()
    }
}

fn not_deterministic(system: &dyn System, seed: u64, difference: &str) -> String {
    let notice = system.machine_notice().map(|notice| format!("\nnotice: {notice}"));
    difference_notice(seed, difference) + &notice.unwrap_or_default()
}

/// The names of the invariants that must be true sometimes.
pub fn coverage_points(system: &dyn System) -> impl Iterator<Item = &'static str> {
    let properties = system.properties().into_iter();
    properties.filter(|property| property.when == When::Sometimes).map(|property| property.name)
}

/// Ends a test whose runs were all ok.
///
/// # Panics
/// If some coverage points are `unreached`, unless the test has only replayed one seed.
#[track_caller]
pub fn expect_reached(unreached: &[&str], runs: u64) {
    assert!(
        unreached.is_empty() || chosen_seed().is_some(),
        "`{}` must be true sometimes, but never was in {runs} runs; try more runs or other faults",
        unreached.join("`, `")
    );
}

/// The seed in `ELARA_SEED`, which replaces those of a test. With `ELARA_RECORD` it is 0, because
/// a record has its own.
///
/// # Panics
/// If the variable is set, but is no seed.
#[must_use]
pub fn chosen_seed() -> Option<u64> {
    if chosen_record().is_some() {
        return Some(0);
    }

    let text = env::var_os(SEED_VARIABLE).filter(|text| !text.is_empty())?;
    let seed = text.to_str().and_then(seed::parse);
    Some(seed.unwrap_or_else(|| panic!("{SEED_VARIABLE} must be {}", seed::EXPECTED)))
}

/// The scenario that `ELARA_RECORD` names, which replaces that of a test.
///
/// # Panics
/// As [`load_for`].
#[must_use]
pub fn recorded_scenario(system: &dyn System) -> Option<Scenario> {
    chosen_record().map(|file| load_for(system, &file))
}

/// The file that `ELARA_RECORD` names.
fn chosen_record() -> Option<String> {
    let file = env::var_os(RECORD_VARIABLE).filter(|file| !file.is_empty())?;
    Some(file.to_string_lossy().into_owned())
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
