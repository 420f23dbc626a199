//! Compares the checker of every workload and level with brute force, on small random histories
//! with failed operations and unknown outcomes. The oracles share no code with the checkers, not
//! even the models. A level without an oracle fails the test.

mod objects;
mod oracles;
mod play;

use std::cell::Cell;

use elara_base::history::HistoryEvent;
use elara_checkers::histories::linearizability::Linearizability;
use elara_checkers::recorded::Settling;
use elara_checkers::{Verdict, VisibilityDeadline};
use elara_workloads::WORKLOADS;
use elara_workloads::key_value::KEY_VALUE;
use elara_workloads::level::{Conditions, Level, Method};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use self::play::{Odds, RandomHistory, generate, time_of};
use super::transactions::levels;

/// The time bound of the levels that have one, in history lines.
const BOUND: usize = 5;

/// A small sample may by chance have too few violations. It is then extended, up to this size.
const EXTENDED_CASES_MAX: u32 = 10_000;

/// Runs `compare` on random inputs. It returns whether the level holds, or `None` if the checker
/// has not decided. The sample must have enough of both answers.
pub(super) fn sample<S: Strategy>(
    cases: u32,
    inputs: &S,
    compare: impl Fn(S::Value) -> Result<Option<bool>, TestCaseError>,
) -> Result<(), String> {
    let ok_count = Cell::new(0);
    let violation_count = Cell::new(0);
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut seeder = TestRunner::new(config.clone());
    let mut total = 0;

    loop {
        let mut runner = TestRunner::new_with_rng(config.clone(), seeder.new_rng());
        let run = runner.run(inputs, |input| {
            if let Some(holds) = compare(input)? {
                let counter = if holds { &ok_count } else { &violation_count };
                counter.update(|count| count + 1);
            }
            Ok(())
        });
        run.map_err(|error| error.to_string())?;
        total += cases;

        let violated = violation_count.get();
        let ok = ok_count.get();
        if violated > total / 100 && ok > total / 20 {
            return Ok(());
        }
        if total >= EXTENDED_CASES_MAX {
            return Err(format!("{violated} violations and {ok} ok in {total} histories"));
        }
    }
}

/// Whether the level holds, or `None` if the verdict leaves that open.
const fn decision<V>(verdict: &Verdict<V>) -> Option<bool> {
    match verdict {
        Verdict::Ok => Some(true),
        Verdict::Violation(_) => Some(false),
        Verdict::Vacuous(_) | Verdict::Unknown(_) => None,
    }
}

/// Compares the checker of a level with the expected answer.
fn compare(
    level: Level,
    history: &RandomHistory,
    holds: bool,
) -> Result<Option<bool>, TestCaseError> {
    let bound = level.bound.map(|_| time_of(BOUND).since(time_of(0)));
    let since = time_of(history.recovery);
    let recovery = Settling::Recovery { since, limit_passed: Some(since) };
    let conditions = Conditions {
        visibility: VisibilityDeadline::stated(recovery),
        bound,
        ..Conditions::default()
    };

    let lines = history.lines();
    let (_, verdict) = Level { bound, ..level }.check(&lines, &conditions).remove(0);
    let found = decision(&verdict);

    prop_assert!(found.unwrap_or(true) == holds, "wrong: {verdict:?}\n{history}");
    prop_assert!(!(level.is_search() && matches!(verdict, Verdict::Unknown(_))), "{history}");
    if matches!(level.method, Method::Linearizable) {
        prop_assert!(holds_online(level, &lines, 3) == holds, "wrong in a run:\n{history}");
    }
    Ok(found)
}

/// The verdict of a run, which checks linearizability in segments.
fn holds_online(level: Level, lines: &[HistoryEvent], segment_max: usize) -> bool {
    let segment = 1 + lines.len() / 2 % segment_max;
    let mut checker = Linearizability::new(level.model.unwrap()).with_segment_min(segment);
    if lines.iter().any(|line| checker.observe_line(line).is_err()) {
        return false;
    }

    let verdict = checker.finish_history();
    assert!(!matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
    decision(&verdict) != Some(false)
}

#[test]
fn every_level_of_every_workload_agrees_with_brute_force() {
    let cases = effort::sample_size(1_000, 20_000);
    let mut failures = Vec::new();
    for workload in WORKLOADS {
        for level in (workload.levels)() {
            let result = if let Method::Isolation(data_type, isolation) = level.method {
                levels::compare(cases, data_type, isolation)
            } else {
                sample(cases, &(2..=7_usize, any::<u64>().no_shrink()), |(size, seed)| {
                    let odds = Odds { trouble: 3, bug: 2 + seed % 6 };
                    let history = generate(workload, &level, size, odds, seed);
                    compare(level, &history, oracles::holds(workload.name, level.name, &history))
                })
            };
            if let Err(error) = result {
                failures.push(format!("{}, {}: {error}", workload.name, level.name));
            }
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// A watch shows a deletion, another deletion is invoked, and then the first one fails.
#[test]
fn a_later_update_does_not_explain_what_a_watch_has_shown() {
    let workload = WORKLOADS.iter().find(|workload| workload.name == "watch").unwrap();
    let level = workload.default_level().unwrap();
    let seed = 3_720_960_076_105_922_803;
    let history = generate(workload, &level, 7, Odds { trouble: 3, bug: 2 + seed % 6 }, seed);
    compare(level, &history, false).unwrap();
}

/// These histories are too long for brute force.
#[test]
fn both_checkers_of_linearizability_agree_on_long_histories() {
    let level = KEY_VALUE.default_level().unwrap();
    let result = sample(300, &(120..180_usize, any::<u64>().no_shrink()), |(size, seed)| {
        let history = generate(&KEY_VALUE, &level, size, Odds { trouble: 20, bug: 100 }, seed);
        compare(level, &history, holds_online(level, &history.lines(), 60))
    });
    result.unwrap_or_else(|error| panic!("{error}"));
}
