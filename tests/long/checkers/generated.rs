//! Histories of many busy clients, with unknown outcomes, get a verdict. They are too long for
//! brute force, so the generator knows which are correct.

mod generator;

use elara_history_check::{Assumed, CheckReport, History, Objects, model_named, read};
use elara_run::report::RunVerdict;
use elara_scenario::workload::level_named;

use self::generator::{Shape, generate};

/// A fortieth of the default budget.
const STEPS: u64 = 100_000;

fn check(shape: Shape, level: &str) -> CheckReport {
    let known = elara_workloads::known(&[]);
    let model = model_named(shape.model, &known).unwrap();
    let lines = generate(shape);
    let history = read("generated", lines.as_bytes(), (Some(model), Objects::Guess), &known);
    let History::Recording(recording) = history.unwrap() else { panic!("{shape:?} is malformed") };
    recording.check(&level_named(&model, level).unwrap(), &Assumed::default(), STEPS).unwrap()
}

#[track_caller]
fn assert_verdict(shape: Shape, level: &str) {
    let expected = if shape.is_broken { RunVerdict::Violation } else { RunVerdict::Ok };
    let report = check(shape, level);
    assert_eq!(report.verdict, expected, "{shape:?}: {}", report.summary);
}

const fn shape(model: &'static str, operations: u64, clients: u64, keys: u64) -> Shape {
    Shape { model, operations, clients, keys, unknown_percent: 2, is_broken: false, seed: 1 }
}

#[test]
fn correct_and_broken_histories_of_each_object_get_their_verdicts() {
    let models = [
        ("register", 2),
        ("cas-register", 2),
        ("key-value", 2),
        ("kv", 2),
        ("set", 2),
        ("counter", 1),
        ("g-counter", 1),
        ("pn-counter", 2),
        ("queue", 1),
        ("mutex", 1),
        ("fenced-lock", 1),
        ("bank", 5),
        ("multi-register", 5),
    ];
    for (model, keys) in models {
        for is_broken in [false, true] {
            assert_verdict(Shape { is_broken, ..shape(model, 300, 6, keys) }, "linearizable");
        }
    }
}

#[test]
fn correct_and_broken_histories_of_transactions_get_their_verdicts() {
    for model in ["list-append", "rw-register"] {
        for is_broken in [false, true] {
            assert_verdict(Shape { is_broken, ..shape(model, 500, 10, 5) }, "strict-serializable");
        }
    }
}

/// The greedy serial execution has dead ends here, and there are too many pairs of writes to try.
#[test]
fn thousands_of_blind_writes_to_few_keys_are_ok() {
    assert_verdict(shape("rw-register", 5_000, 15, 5), "strict-serializable");
}

/// A depth-first search alone spends the budget on each of these.
#[test]
fn histories_of_many_clients_of_one_object_get_their_verdicts() {
    assert_verdict(shape("counter", 1_000, 50, 1), "linearizable");
    assert_verdict(shape("kv", 1_000, 15, 1), "linearizable");
    assert_verdict(Shape { is_broken: true, ..shape("register", 1_000, 50, 1) }, "linearizable");
}
