//! In each form of a property test, the runs are judged together, and a failure is shrunk once.

use std::sync::atomic::{AtomicU64, Ordering};

use elara::prelude::*;
use elara_proptest::{Case, cases};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, TestRunner};

use super::{Counter, assert_says, config, counters, in_process, outcome_of, role};

const UNREACHED: &str = "`goal` must be true sometimes, but never was in ";

/// A cluster that passes if its `sometimes` is reached.
fn with_goal(is_reachable: bool) -> Cluster<Counter> {
    counters("goal", |_, _| {}).sometimes("goal", move |_| is_reachable)
}

fn run<S: Strategy>(
    config: Config,
    strategy: &S,
    test: impl Fn(S::Value) -> Result<(), TestCaseError>,
) {
    TestRunner::new(config).run(strategy, test).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn each_form_of_strategy_gets_the_final_checks() {
    fn check(case: &Case, is_reachable: bool) -> Result<(), TestCaseError> {
        case.check(&with_goal(is_reachable)).map(drop)
    }
    fn flat_mapped() -> impl Strategy<Value = (u8, Case)> {
        any::<u8>().prop_flat_map(|number| (Just(number), cases()))
    }

    let forms: [fn(bool); 8] = [
        |goal| run(config(1), &cases(), |case| check(&case, goal)),
        |goal| run(config(6), &flat_mapped(), |(_, case)| check(&case, goal)),
        |goal| {
            run(config(6), &cases().prop_flat_map(|case| (Just(case), 0..9)), |(case, _)| {
                check(&case, goal)
            });
        },
        |goal| run(config(6), &prop::collection::vec(cases(), 2), |both| check(&both[0], goal)),
        |goal| {
            run(config(6), &prop::option::of(cases()), |case| {
                case.map_or(Ok(()), |case| check(&case, goal))
            });
        },
        |goal| {
            let even = cases().prop_filter("odd", |case| case.seed() % 2 == 0);
            run(config(6), &even, |case| check(&case, goal));
        },
        |goal| {
            run(config(6), &flat_mapped(), |(number, case)| {
                prop_assume!(number % 4 == 0);
                check(&case, goal)
            });
        },
        |goal| {
            run(config(12), &(any::<bool>(), cases()), |(skips, case)| {
                if skips { Ok(()) } else { check(&case, goal) }
            });
        },
    ];
    for (number, form) in forms.into_iter().enumerate() {
        // No test may inherit the runs of the one before it.
        for is_reachable in [true, false, true] {
            let failure = outcome_of(|| form(is_reachable));
            assert_eq!(failure.is_none(), is_reachable, "form {number}: {failure:?}");
            failure.inspect(|message| assert_says(message, UNREACHED));
        }
    }
}

#[test]
fn the_final_checks_see_the_runs_of_all_cases() {
    let checks = AtomicU64::new(0);
    let flat_mapped = any::<u8>().prop_flat_map(|number| (Just(number), cases()));
    run(config(6), &flat_mapped, |(_, case)| {
        case.check(&with_goal(checks.fetch_add(1, Ordering::Relaxed) == 0)).map(drop)
    });
}

#[test]
fn the_arms_of_a_choice_are_judged_together_and_systems_apart() {
    let arms = prop_oneof![(Just(true), cases()), (Just(false), cases())];
    run(config(12), &arms, |(goal, case)| case.check(&with_goal(goal)).map(drop));
    drop(arms);

    let other = counters("other", |_, _| {}).sometimes("goal", |_| false);
    let failure = outcome_of(|| {
        run(config(4), &cases(), |case| {
            case.check(&with_goal(true)).and(case.check(&other)).map(drop)
        });
    });
    assert_says(&failure.expect("the test fails"), UNREACHED);
}

#[test]
fn a_test_that_checks_no_case_or_ignores_a_failure_does_not_pass() {
    let flat_mapped = || any::<u8>().prop_flat_map(|_| cases());
    for failure in [
        outcome_of(|| run(config(4), &cases(), |_| Ok(()))),
        outcome_of(|| run(config(4), &flat_mapped(), |_| Ok(()))),
    ] {
        assert_says(&failure.expect("the test fails"), "no case has called `check`");
    }

    let broken = counters("ignored", |_, _| {}).always("false", |_| false);
    let ignore = |case: Case| {
        _ = case.check(&broken);
        Ok(())
    };
    for failure in [
        outcome_of(|| run(config(1), &cases(), ignore)),
        outcome_of(|| run(config(4), &cases(), ignore)),
        outcome_of(|| run(config(4), &flat_mapped(), ignore)),
    ] {
        assert_says(&failure.expect("the test fails"), "has ignored this result of `check`");
    }
}

#[test]
fn a_forked_test_gets_the_final_checks() {
    if let Some(role) = role() {
        let test_name = Some(concat!(module_path!(), "::a_forked_test_gets_the_final_checks"));
        let config = Config { timeout: 600_000, test_name, ..config(6) };
        return run(config, &cases(), |case| case.check(&with_goal(role == "reachable")).map(drop));
    }

    let (has_passed, text) = in_process(&[("ROLE", "reachable")]);
    assert!(has_passed, "{text}");
    assert_says(&text, "goal: ok: all 6 runs passed");

    let (has_passed, text) = in_process(&[("ROLE", "unreachable")]);
    assert!(!has_passed, "{text}");
    assert_says(&text, UNREACHED);
}

#[test]
fn a_fork_that_elara_does_not_recognise_fails() {
    // As in a fork of a proptest that has renamed its variable, the body runs without it.
    let mut runner = TestRunner::new(Config { fork: true, ..config(1) });
    let case = cases().new_tree(&mut runner).expect("it draws a case").current();

    let error = case.check(&with_goal(true)).expect_err("the final checks would be left out");
    assert_says(&error.to_string(), "does not tell which process is its fork");
}

#[test]
fn a_failure_is_shrunk_once_for_all_tries_of_another_argument() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let nodes = Nodes::new("counter", 2, |_| {
        STARTS.fetch_add(1, Ordering::Relaxed);
        Counter { sent: 0, highest: 0, check: |_, _| {} }
    });
    let cluster = Cluster::new("ticks", nodes)
        .shares("STARTS")
        .always("few", |nodes| nodes.iter().all(|node| node.sent < 3));

    let starts_of_tries = std::cell::RefCell::new(Vec::new());
    let strategy = (prop::collection::vec(any::<u32>(), 5..10), cases());
    let message = support::failure_of(|| {
        run(config(8), &strategy, |(_, case)| {
            let result = case.check(&cluster).map(drop);
            starts_of_tries.borrow_mut().push(STARTS.swap(0, Ordering::Relaxed));
            result
        });
    });

    assert_says(&message, "\ncounterexample: ");
    assert_says(&message, "With the minimal ones below: seed ");
    let starts = starts_of_tries.take();
    assert!(starts.len() > 10 && starts[1..].iter().all(|&starts| starts <= 4), "{starts:?}");
}

#[test]
fn a_failure_that_is_not_fully_shrunk_says_how_to_go_on() {
    let cluster = counters("hurried", |count, highest| assert!(count >= highest));
    let limits =
        [Config { max_shrink_time: 1, ..config(64) }, Config { max_shrink_iters: 2, ..config(64) }];
    for config in limits {
        let test = || run(config, &cases(), |case| case.check(&cluster).map(drop));
        assert_says(&support::failure_of(test), "to go on, pass the saved file to ");
    }
}
