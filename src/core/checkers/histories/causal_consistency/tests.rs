//! Hand-made histories, and the bad pattern in each of them.

use elara_base::history::Operation;

use super::*;
use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, assert_violation_at};
use crate::{CheckerOptions, Verdict};

const X: i64 = 1;
const Y: i64 = 2;

/// Operations as process, function, key, and the value written or read; `None` stands for nil.
fn history(operations: &[(u64, &str, i64, Option<i64>)]) -> Script {
    operations.iter().fold(Script::new(), |script, &(process, function, key, value)| {
        let value = value.map_or(Value::Nil, Value::Int);
        if function == "write" {
            return script
                .invoke(process, Operation::new("write", key, value))
                .ok(process, Value::Nil);
        }
        script.invoke(process, Operation::new("read", key, Value::Nil)).ok(process, value)
    })
}

fn verdict(script: &Script, strength: CausalStrength) -> Verdict {
    check(&script.recorded(), strength).into()
}

fn verdict_of_both(script: &Script) -> Verdict {
    let causal = verdict(script, CausalStrength::Causal);
    assert_eq!(causal, verdict(script, CausalStrength::Convergent));
    causal
}

#[test]
fn reads_in_causal_order_are_consistent() {
    let script = history(&[
        (1, "write", X, Some(1)),
        (2, "read", X, Some(1)),
        (2, "write", Y, Some(2)),
        (3, "read", X, None),
        (3, "read", Y, Some(2)),
        (3, "read", X, Some(1)),
    ]);

    assert_ok(&verdict_of_both(&script));
    assert_ok(&script.check_with(NAME, &CheckerOptions::new(3)));
}

#[test]
fn an_effect_without_its_cause_is_a_violation() {
    let begin = [(1, "write", X, Some(1)), (2, "read", X, Some(1)), (2, "write", Y, Some(2))];
    let nothing = [(3, "read", Y, Some(2)), (3, "read", X, None)];
    let script = history(&[&begin[..], &nothing].concat());

    assert_violation(
        &verdict_of_both(&script),
        "WriteCOInitRead: p3's read of key 1 is answered with nil",
    );
    assert_violation(
        &verdict_of_both(&script),
        "p2's read of key 1 reads what p1's write of 1 to key 1 wrote",
    );
    assert_violation(&script.check_with(NAME, &CheckerOptions::new(3)), "WriteCOInitRead");
}

#[test]
fn a_read_of_an_overwritten_value_is_a_violation() {
    let script = history(&[
        (1, "write", X, Some(1)),
        (1, "write", X, Some(2)),
        (2, "read", X, Some(2)),
        (2, "write", Y, Some(3)),
        (3, "read", Y, Some(3)),
        (3, "read", X, Some(1)),
    ]);

    assert_violation(
        &verdict_of_both(&script),
        "WriteCORead: p3's read of key 1 is answered with 1",
    );
    assert_violation(
        &verdict_of_both(&script),
        "p1's write of 2 to key 1 comes after p1's write of 1 to key 1 in its",
    );

    let found = check(&script.recorded(), CausalStrength::Causal);
    let HistoryVerdict::Violation(found) = found else { panic!("not {found:?}") };
    assert_eq!(found.operations, [0, 2, 10]);
}

#[test]
fn a_read_of_an_unwritten_value_is_a_violation() {
    let script = history(&[(1, "write", X, Some(1)), (2, "read", X, Some(7))]);
    assert_violation(
        &verdict_of_both(&script),
        "ThinAirRead: p2's read of key 1 is answered with 7",
    );

    let failed = Script::new().invoke(1, Operation::new("write", X, 7)).fail(1);
    let failed = failed.invoke(2, Operation::new("read", X, Value::Nil)).ok(2, 7);
    assert_violation(&verdict_of_both(&failed), "ThinAirRead");

    let lost = Script::new().invoke(1, Operation::new("write", X, 7)).info(1);
    let lost = lost.invoke(2, Operation::new("read", X, Value::Nil)).ok(2, 7);
    assert_ok(&verdict_of_both(&lost));
}

#[test]
fn a_causal_cycle_is_a_violation() {
    let script = history(&[
        (1, "read", X, Some(1)),
        (1, "write", Y, Some(2)),
        (2, "read", Y, Some(2)),
        (2, "write", X, Some(1)),
    ]);
    assert_violation(&verdict_of_both(&script), "CyclicCO");
    assert_violation(&verdict_of_both(&script), "is a cause of itself");
}

#[test]
fn the_evidence_shows_the_shortest_causal_chain() {
    let script = history(&[
        (1, "write", X, Some(1)),
        (1, "write", Y, Some(2)),
        (2, "read", Y, Some(2)),
        (2, "write", 3, Some(3)),
        (3, "read", Y, Some(2)),
        (3, "read", 3, Some(3)),
        (3, "read", X, None),
    ]);

    let found = check(&script.recorded(), CausalStrength::Causal);
    let HistoryVerdict::Violation(found) = found else { panic!("not {found:?}") };
    let chain = [
        "p1's write of 2 to key 2 comes after p1's write of 1 to key 1 in its process",
        "p3's read of key 2 reads what p1's write of 2 to key 2 wrote",
        "p3's read of key 3 comes after p3's read of key 2 in its process",
        "p3's read of key 1 comes after p3's read of key 3 in its process",
    ];
    assert!(found.violation.facts().ends_with(&chain.map(str::to_owned)), "{found:?}");
}

#[test]
fn the_error_contains_only_the_cycle() {
    let predecessors = |number| match number {
        4 => vec![2],
        5 => Vec::new(),
        number => vec![5, number + 1],
    };
    assert_eq!(topological_order(6, predecessors), Err(vec![2, 4, 3, 2]));
    assert_eq!(topological_order(3, |number| (0..number).collect()), Ok(vec![0, 1, 2]));
}

#[test]
fn only_convergence_needs_one_order_of_conflicting_writes() {
    let script = history(&[
        (1, "write", X, Some(1)),
        (2, "write", X, Some(2)),
        (3, "read", X, Some(1)),
        (3, "read", X, Some(2)),
        (4, "read", X, Some(2)),
        (4, "read", X, Some(1)),
    ]);
    assert_ok(&verdict(&script, CausalStrength::Causal));
    assert_violation(&verdict(&script, CausalStrength::Convergent), "CyclicCF");

    let one = history(&[
        (1, "write", X, Some(1)),
        (2, "write", X, Some(2)),
        (3, "read", X, Some(1)),
        (3, "read", X, Some(2)),
    ]);
    assert_ok(&verdict(&one, CausalStrength::Convergent));
}

#[test]
fn ambiguous_reads_are_unknown() {
    let twice =
        history(&[(1, "write", X, Some(1)), (2, "write", X, Some(1)), (3, "read", X, None)]);
    assert_unknown(&verdict_of_both(&twice), "1 is written to key 1 twice");

    let nil = history(&[(1, "write", X, None), (3, "read", X, None)]);
    assert_unknown(&verdict_of_both(&nil), "nil is written");
    assert_unknown(&verdict_of_both(&history(&[(1, "write", X, Some(1))])), "no read was answered");

    let read = history(&[(1, "write", X, Some(1)), (2, "read", X, Some(1))]);
    let other = |function: &'static str| {
        read.clone().invoke(3, Operation::new(function, X, 2)).ok(3, Value::Nil)
    };
    assert_unknown(&verdict_of_both(&other("delete")), "has the function delete");
    assert_ok(&verdict_of_both(&other("open-session")));
}

#[test]
fn a_read_of_a_failed_write_is_dated_at_the_failure() {
    let writing = Script::new().invoke(2, Operation::new("write", X, 1));
    let read = writing.invoke(1, Operation::new("read", X, Value::Nil)).ok(1, 1);
    assert_violation_at(&verdict_of_both(&read.at(50).fail(2)), 50);
}

#[test]
fn a_conflict_of_writes_is_dated_at_the_last_read_that_orders_them() {
    let script = history(&[
        (1, "write", X, Some(1)),
        (2, "write", X, Some(2)),
        (1, "read", X, Some(2)),
        (2, "read", X, Some(1)),
        (3, "read", X, Some(1)),
    ]);
    assert_violation_at(&verdict(&script, CausalStrength::Convergent), 7);
}
