//! Tests of the checkers of sets and counters.

use elara_base::history::Operation;

use super::*;
use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read};

fn check(mut checker: impl Checker, script: &Script) -> (Verdict, Vec<Figure>) {
    for event in script.events() {
        if let Err(violation) = checker.observe(event) {
            return (Verdict::Violation(violation), Vec::new());
        }
    }
    (checker.finish(Instant::MAX), checker.figures())
}

fn union(script: &Script) -> Verdict {
    let (verdict, _) = check(Union::new("union", "add", VisibilityDeadline::default()), script);
    verdict
}

fn sum(script: &Script) -> Verdict {
    let (verdict, _) = check(Sum::default(), script);
    verdict
}

fn list(values: &[i64]) -> Value {
    Value::list(values.iter().map(|&value| value.into()))
}

impl Script {
    fn invoke_add(self, process: u64, value: i64) -> Self {
        self.invoke(process, Operation::new("add", 0, value))
    }

    fn reads_at(self, node: u32, value: impl Into<Value>) -> Self {
        self.invoke(9, read()).arrives_at(9, node).ok(9, value)
    }
}

/// Two nodes; the addition of 1 is acknowledged, that of 4 is in doubt, and that of 7 has failed.
fn three_additions() -> Script {
    let script = Script::new().start(0).start(1).invoke_add(1, 1).ok(1, Value::Nil);
    script.invoke_add(2, 4).info(2).invoke_add(3, 7).fail(3)
}

fn converged(script: Script) -> Script {
    script.at(1_000).recovery_phase().at(11_000).limit_passes()
}

#[test]
fn every_node_must_answer_a_final_read() {
    let one = converged(three_additions()).reads_at(0, list(&[1]));
    assert_unknown(&union(&one), "node#1 answered no read in the recovery phase");
    assert_ok(&union(&one.clone().reads_at(1, list(&[1]))));
    assert_violation(
        &union(&one.reads_at(1, list(&[]))),
        "c9's read at node#1 lacks 1, which was acknowledged",
    );

    let early = three_additions().at(1_000).recovery_phase().at(10_999).reads_at(0, list(&[]));
    assert_unknown(&union(&early), "a final read lacks updates");
}

#[test]
fn reads_prove_nothing_without_an_update() {
    let script = converged(Script::new().start(0).invoke_add(1, 1).info(1));
    assert_unknown(&union(&script.clone().reads_at(0, list(&[]))), "no update was acknowledged");
    assert_unknown(&sum(&script.reads_at(0, 0)), "no update was acknowledged");
}

#[test]
fn an_element_that_was_read_must_stay() {
    let script = converged(three_additions().reads_at(0, list(&[4]))).reads_at(1, list(&[1]));
    assert_violation(&union(&script), "lacks 4, which an earlier read returned");
}

#[test]
fn a_read_returns_only_elements_that_may_have_been_added() {
    let unknown_element = three_additions().reads_at(0, list(&[2]));
    assert_violation(&union(&unknown_element), "returns 2, which nobody had added");
    assert_violation(
        &union(&three_additions().reads_at(0, list(&[7]))),
        "though adding it had failed",
    );
}

#[test]
fn the_stable_latency_ends_with_the_last_read_that_lacks_the_element() {
    let script = Script::new().invoke_add(1, 1).at(100).ok(1, Value::Nil);
    let script = script.at(200).reads_at(0, list(&[1])).at(350).reads_at(1, list(&[]));

    let (_, figures) = check(
        Union::new("union", "add", VisibilityDeadline::default()),
        &script.at(900).reads_at(1, list(&[1])),
    );
    assert_eq!(figures[1].value, FigureValue::Time(Duration::from_millis(250)));
}

#[test]
fn an_addition_in_doubt_counts_wholly_or_not_at_all() {
    let reads = |value| sum(&converged(three_additions()).reads_at(0, 1).reads_at(1, value));
    assert_ok(&reads(5));
    assert_violation(
        &reads(3),
        "returns 3, but the sum is 1, and the additions that may also count",
    );
    assert_violation(&reads(8), "returns 8, but the sum is at most 5");
}

#[test]
fn final_reads_are_repeated_while_they_lack_an_update() {
    let script = three_additions().at(1_000).recovery_phase();
    let mut checker = Union::new("union", "add", VisibilityDeadline::default());

    for event in script.reads_at(0, list(&[])).events() {
        checker.observe(event).unwrap();
    }

    assert_eq!(checker.awaits(Instant::MAX), Some(Awaited::Data));
}

#[test]
fn too_many_possible_sums_make_the_verdict_unknown() {
    let in_doubt =
        |script: Script, power: u64| script.invoke_add(10 + power, 8 << power).info(10 + power);
    let script = converged((0..20).fold(three_additions(), in_doubt)).reads_at(0, 1);
    assert_ok(&sum(&script.clone().reads_at(1, 1 + 8)));
    assert_unknown(&sum(&script.reads_at(1, 2)), "have too many sums to try");
}
