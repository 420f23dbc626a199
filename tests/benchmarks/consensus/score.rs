//! Counts the bugs that a property test with the default number of cases finds.

#![allow(clippy::disallowed_types, reason = "it measures the real time of a search")]

use std::ops::Range;
use std::time::Instant;

use elara::prelude::*;
use elara::run::{RunOptions, RunVerdict, run_on};

use crate::subject::{Bug, Subject};

/// proptest's default.
pub const CASES: u64 = 256;
/// The number of such tests, each with its own seeds.
const TESTS: u64 = 10;
/// The search was tuned with lower seeds.
pub const FIRST_SEED: u64 = 100_000;

/// Whether a run has a violation of a kind that this bug explains.
pub fn shows(system: &dyn System, scenario: &Scenario, bug: &Bug) -> bool {
    let run = run_on(system, scenario, &RunOptions::default()).expect("the scenario is valid");
    run.verdict == RunVerdict::Violation
        && run.violations.iter().any(|found| bug.violates.contains(&&*found.checker))
}

/// The first of these seeds that shows the bug.
pub fn first_failure(subject: &Subject, bug: &Bug, mut seeds: Range<u64>) -> Option<u64> {
    let mut scenario = subject.swarm.clone();
    scenario.without = vec![bug.name.to_owned()];
    seeds.find(|&seed| {
        scenario.seed = seed;
        shows(&*subject.system, &scenario, bug)
    })
}

/// Prints a row for each bug of a group that `names` selects, and then their average. Returns
/// that number of bugs.
pub fn print(group: &str, subjects: &[Subject], names: &[String]) -> f64 {
    let mut failed_tests = Vec::new();
    for subject in subjects {
        for bug in subject.bugs {
            let own = [group, subject.name(), bug.name];
            if names.is_empty() || names.iter().any(|name| own.contains(&name.as_str())) {
                failed_tests.push(print_row(subject, bug));
            }
        }
    }

    let found = failed_tests.iter().sum::<u64>() as f64 / TESTS as f64;
    if !failed_tests.is_empty() {
        println!("{group}: {CASES} cases find {found:.1} of {} bugs", failed_tests.len());
    }
    found
}

/// Returns the number of tests that have found the bug.
fn print_row(subject: &Subject, bug: &Bug) -> u64 {
    let start = Instant::now();
    let mut finds = 0;
    let mut runs = 0;
    for test in 0..TESTS {
        let first = FIRST_SEED + test * CASES;
        let found = first_failure(subject, bug, first..first + CASES);
        finds += u64::from(found.is_some());
        runs += found.map_or(CASES, |seed| seed + 1 - first);
    }

    let over = if finds == 0 { "over " } else { "" };
    let runs = runs / finds.max(1);
    let seconds = start.elapsed().as_secs_f64() / finds.max(1) as f64;
    let name = subject.name();
    println!("| {name} | `{}` | {finds} | {over}{runs} | {over}{seconds:.1} s |", bug.name);
    finds
}
