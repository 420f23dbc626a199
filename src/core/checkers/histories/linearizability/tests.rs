//! Small histories with obvious verdicts.

use elara_base::history::functions::{APPEND, CAS, DELETE, INCREMENT, READ, READ_BOUNDED, WRITE};
use elara_base::history::{Operation, Value};

use super::*;
use crate::models::KeyValue;
use crate::models::{Queue, SequentialSpecification, Set};
use crate::recorded::{HistoryVerdict, SearchOptions};
use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};
use crate::{Verdict, Violation};

const NAME: &str = "linearizability";

fn operation(function: &'static str, value: impl Into<Value>) -> Operation {
    Operation::new(function, 1, value)
}

fn read() -> Operation {
    operation(READ, Value::Nil)
}

fn cas(from: i64, to: i64) -> Operation {
    operation(CAS, Value::list([from.into(), to.into()]))
}

/// An operation by process 1 without overlap.
trait Sequential {
    fn call(self, operation: Operation, result: impl Into<Value>) -> Self;
}

impl Sequential for Script {
    fn call(self, operation: Operation, result: impl Into<Value>) -> Self {
        self.invoke(1, operation).ok(1, result)
    }
}

#[test]
fn a_sequential_history_is_linearizable() {
    let script = Script::new()
        .call(read(), Value::Nil)
        .call(operation(WRITE, 1), Value::Nil)
        .call(read(), 1)
        .call(cas(1, 2), Value::Nil)
        .call(operation(INCREMENT, 3), 5)
        .call(operation(DELETE, Value::Nil), Value::Nil)
        .call(operation(APPEND, 7), Value::list([7.into()]))
        .call(read(), Value::list([7.into()]));
    assert_ok(&script.check(NAME));
}

#[test]
fn a_stale_read_is_a_violation_with_evidence() {
    let script = Script::new()
        .call(operation(WRITE, 1), Value::Nil)
        .call(operation(WRITE, 2), Value::Nil)
        .invoke(3, operation(WRITE, 9))
        .call(read(), 1);

    let verdict = script.check(NAME);
    assert_violation(&verdict, "c1's read of key 1 is answered with 1, and no legal order");
    assert_violation(&verdict, "the state of key 1 is 2");
    assert_violation(&verdict, "c1's write of 2 to key 1 is acknowledged");
    assert_violation(&verdict, "to ? c3's write of 9 to key 1 has an unknown outcome");
    assert_violation(&verdict, "c1's read of key 1 is answered with 1: its answer would be 2");
}

#[test]
fn concurrent_operations_may_take_effect_in_either_order() {
    let both = Script::new()
        .invoke(1, operation(WRITE, 1))
        .invoke(2, operation(WRITE, 2))
        .ok(1, Value::Nil)
        .ok(2, Value::Nil);

    assert_ok(&both.clone().call(read(), 1).check(NAME));
    assert_ok(&both.clone().call(read(), 2).check(NAME));
    assert_violation(&both.call(read(), 1).call(read(), 2).check(NAME), "answered with 2");
}

#[test]
fn a_value_that_was_read_stays_visible() {
    let script = Script::new()
        .call(operation(WRITE, 1), Value::Nil)
        .invoke(2, operation(WRITE, 2))
        .call(read(), 2);
    assert_ok(&script.clone().call(read(), 2).check(NAME));
    assert_violation(&script.call(read(), 1).check(NAME), "answered with 1");
}

#[test]
fn keys_are_independent() {
    let script = Script::new()
        .call(operation(WRITE, 1), Value::Nil)
        .call(Operation::new(READ, 2, Value::Nil), Value::Nil);
    assert_ok(&script.check(NAME));
}

#[test]
fn a_lost_write_may_take_effect_late_or_never_but_only_once() {
    let lost =
        Script::new().invoke(2, operation(WRITE, 2)).info(2).call(operation(WRITE, 1), Value::Nil);
    assert_ok(&lost.clone().call(read(), 1).check(NAME));

    let late = lost.clone().call(read(), 1).call(read(), 2);
    assert_ok(&late.check(NAME));
    assert_violation(&late.call(read(), 1).check(NAME), "answered with 1");

    let twice = lost.call(read(), 2).call(operation(WRITE, 1), Value::Nil).call(read(), 2);
    assert_violation(&twice.check(NAME), "answered with 2");
}

#[test]
fn a_lost_operation_may_be_used_in_one_of_two_configurations() {
    // Either the increment preceded the lost write and process 4 read its result, or it may still
    // take effect.
    let script = Script::new()
        .invoke(2, operation(WRITE, 5))
        .info(2)
        .invoke(3, operation(INCREMENT, 1))
        .info(3)
        .invoke(4, read())
        .call(read(), 5);
    assert_ok(&script.clone().ok(4, 1).check(NAME));

    let script = script.call(read(), 6);
    assert_ok(&script.clone().ok(4, Value::Nil).check(NAME));
    assert_violation(&script.ok(4, 1).check(NAME), "c1's read of key 1 is answered with 6");
}

#[test]
fn two_lost_writes_of_the_same_value_may_be_read_twice() {
    let lost = [2, 3].iter().fold(Script::new(), |script, &process| {
        script.invoke(process, operation(WRITE, 2)).info(process)
    });
    let shown = |script: Script| script.call(operation(WRITE, 1), 1).call(read(), 2);
    let twice = shown(shown(lost));
    assert_ok(&twice.check(NAME));
    assert_violation(&shown(twice).check(NAME), "answered with 2");
}

#[test]
fn a_lost_write_may_enable_another_lost_operation() {
    let lost = Script::new()
        .invoke(2, operation(WRITE, 5))
        .info(2)
        .invoke(3, cas(5, 6))
        .info(3)
        .call(operation(WRITE, 1), 1);
    assert_ok(&lost.clone().call(read(), 6).check(NAME));
    assert_violation(&lost.call(read(), 6).call(read(), 5).check(NAME), "answered with 5");
}

#[test]
fn a_lost_operation_may_be_read_before_a_write_hides_it() {
    let begun = |lost: Operation| {
        Script::new().call(operation(WRITE, 1), 1).invoke(2, lost).info(2).invoke(3, read())
    };
    // The read of process 3 falls between the lost operation and the write that hides it.
    for lost in [operation(WRITE, 2), cas(1, 2), operation(INCREMENT, 1)] {
        let script = begun(lost).call(operation(WRITE, 9), 9).ok(3, 2);
        assert_ok(&script.clone().call(read(), 9).check(NAME));
        assert_violation(&script.call(read(), 9).call(read(), 2).check(NAME), "with 2");
    }
}

#[test]
fn a_lost_append_may_precede_one_without_a_result() {
    let script = Script::new().invoke(2, operation(APPEND, 1)).info(2);
    let script = script.call(operation(APPEND, 2), Value::Nil);

    for list in [vec![2], vec![1, 2], vec![2, 1]] {
        let list = Value::list(list.into_iter().map(Value::Int));
        assert_ok(&script.clone().call(read(), list).check(NAME));
    }

    let once = script.call(read(), Value::list([1.into()]));
    assert_violation(&once.check(NAME), "is answered with [1]");
}

#[test]
fn an_operation_that_never_ends_has_an_unknown_outcome() {
    let script = Script::new()
        .call(operation(WRITE, 1), 1)
        .invoke(2, operation(WRITE, 2))
        .invoke(2, read())
        .ok(2, 1);
    assert_ok(&script.clone().call(read(), 2).check(NAME));
    assert_violation(&script.clone().call(read(), 7).check(NAME), "answered with 7");
    assert_violation(&script.call(read(), 2).call(read(), 1).check(NAME), "answered with 1");
}

#[test]
fn a_failed_operation_has_no_effect() {
    let failing = Script::new().call(operation(WRITE, 1), 1).invoke(2, operation(WRITE, 2));
    assert_ok(&failing.clone().fail(2).call(read(), 1).check(NAME));
    assert_violation(&failing.clone().fail(2).call(read(), 2).check(NAME), "answered with 2");
    let verdict = failing.call(read(), 2).fail(2).check(NAME);
    assert_violation(&verdict, "c2's write of 2 to key 1 had failed");
}

#[test]
fn a_successful_compare_and_set_must_match_the_value() {
    let script = Script::new().call(operation(WRITE, 1), 1);
    assert_violation(&script.clone().call(cas(2, 3), 3).check(NAME), "it would fail");

    let script = script.invoke(2, cas(1, 2)).invoke(3, cas(1, 3)).ok(2, 2);
    assert_violation(&script.ok(3, 3).check(NAME), "c3");
}

#[test]
fn increments_return_each_sum_once() {
    let both = Script::new()
        .invoke(1, operation(INCREMENT, 1))
        .invoke(2, operation(INCREMENT, 1))
        .ok(1, 2);
    assert_ok(&both.clone().ok(2, 1).check(NAME));
    assert_violation(&both.ok(2, 2).check(NAME), "increment of key 1 by 1 is answered with 2");
}

#[test]
fn a_read_determines_the_result_of_a_pending_increment() {
    // The read of 1 proves that the increment of process 2 took effect first, so it must return 1.
    let script = Script::new().invoke(2, operation(INCREMENT, 1)).call(read(), 1);
    let script = script.call(operation(INCREMENT, 1), 2);
    assert_ok(&script.clone().ok(2, 1).check(NAME));
    assert_violation(
        &script.ok(2, 2).check(NAME),
        "c2's increment of key 1 by 1 is answered with 2",
    );
}

#[test]
fn a_history_of_ignored_operations_is_unknown() {
    let script = Script::new().call(operation(READ_BOUNDED, Value::Nil), 5);
    assert_unknown(&script.clone().check(NAME), "1 others were ignored");
    let open = script.invoke(2, operation(READ_BOUNDED, Value::Nil));
    assert_unknown(&open.check(NAME), "2 others were ignored");

    let open = Script::new().invoke(1, operation(WRITE, 1)).info(1);
    assert_unknown(&open.check(NAME), "no operation of the model completed");
}

/// The checker after this script, and its violation with the line.
fn check_online(
    script: &Script,
) -> (Linearizability<'static, KeyValue>, Option<(usize, Violation)>) {
    let mut checker = Linearizability::new(&KeyValue::ALL);
    let lines = script.recorded();
    let mut found = None;
    for (line, event) in lines.iter().enumerate() {
        if let Err(violation) = checker.observe_line(event) {
            found = Some((line, violation));
            break;
        }
    }
    (checker, found)
}

fn written(script: Script, values: std::ops::Range<i64>) -> Script {
    values.fold(script, |script, value| script.call(operation(WRITE, value), value))
}

#[test]
fn without_pending_operations_a_violation_is_found_at_once() {
    let script = written(written(Script::new(), 0..100).call(read(), 7), 0..100);
    let (_, found) = check_online(&script);
    let (line, violation) = found.expect("the state was 99");
    assert_eq!((line, violation.at), (201, script.recorded()[201].at));

    let explanation = violation.facts().join("\n");
    assert!(explanation.contains(
        "c1's write of 99 to key 1 is acknowledged\nafter the first 100 operations, the state is 99"
    ));
    assert!(
        explanation.contains("c1's read of key 1 is answered with 7: its answer would be 99"),
        "{explanation}"
    );
}

#[test]
fn with_busy_clients_a_violation_is_found_soon() {
    let next_operation = |client: u64, round: i64| operation(WRITE, round * 10 + client as i64);
    let wrong = busy(Script::new(), 2, 100, next_operation).invoke(9, read()).ok(9, -7);
    let violation_line = wrong.recorded().len() - 1;
    let script = busy(wrong, 2, 200, next_operation);

    let (_, found) = check_online(&script);
    let (line, violation) = found.expect("nobody wrote -7");
    assert!(
        (violation_line..violation_line + 300).contains(&line),
        "{line}, not soon after {violation_line}"
    );
    assert_eq!(violation.at, script.recorded()[violation_line].at);
}

#[test]
fn decided_operations_are_forgotten_and_lost_ones_once_they_are_read() {
    let lost = |script: Script, value: i64| {
        let process = 10 + value as u64;
        let script = script.invoke(process, operation(WRITE, value)).info(process);
        written(script, -2..-1).call(read(), -2)
    };

    let script = (0..1_000).fold(Script::new(), lost);
    let (checker, found) = check_online(&script);
    assert_eq!(found, None);
    assert!(checker.operations_in_memory() < 1_000 + 1_100, "the lost writes, and one segment");

    // One write is always pending, and may hide each of the lost ones.
    let script = script.invoke(2, operation(WRITE, -3));
    let seen = (0..1_000).fold(script, |script, value| script.call(read(), value)).ok(2, -3);
    let seen = written(seen, 0..3_000);
    let (checker, found) = check_online(&seen);
    assert_eq!(found, None);
    assert!(
        checker.operations_in_memory() < 1_100,
        "all were seen: {}",
        checker.operations_in_memory()
    );
    assert_violation(&seen.call(read(), 17).check(NAME), "answered with 17");
}

/// Clients that never pause: each invokes its next operation before the others are answered.
fn busy(
    script: Script,
    clients: u64,
    rounds: i64,
    next_operation: fn(u64, i64) -> Operation,
) -> Script {
    let script = (0..clients)
        .fold(script, |script, client| script.invoke(client, next_operation(client, 0)));
    (1..rounds).fold(script, |script, round| {
        (0..clients).fold(script, |script, client| {
            script.ok(client, Value::Nil).invoke(client, next_operation(client, round))
        })
    })
}

#[test]
fn operations_of_busy_clients_are_decided_and_forgotten() {
    let next_operation = |client: u64, round: i64| operation(WRITE, round * 10 + client as i64);
    let script = busy(Script::new(), 4, effort::sample_size(600, 3_000), next_operation);

    let (checker, found) = check_online(&script);
    assert_eq!(found, None);
    assert!(checker.operations_in_memory() < 1_000, "{}", checker.operations_in_memory());
    assert_violation(&script.invoke(9, read()).ok(9, 1).check(NAME), "answered with 1");
}

#[test]
fn a_key_with_too_much_concurrency_is_unknown_but_others_are_checked() {
    // Every sum may occur, in any order.
    let next_operation = |client: u64, _| operation(INCREMENT, 1 << client);
    let script = busy(Script::new(), 16, 20, next_operation).invoke(99, read()).ok(99, -1);

    let verdict = |script: &Script| -> Verdict {
        let mut checker =
            Linearizability::with_options(&KeyValue::ALL, SearchOptions { steps: 1_000 });
        match script.recorded().iter().try_for_each(|event| checker.observe_line(event)) {
            Ok(()) => checker.finish_history().into(),
            Err(violation) => Verdict::Violation(violation),
        }
    };

    assert_unknown(&verdict(&script), "the budget of 1000 steps is spent");
    let other = script.invoke(98, Operation::new(READ, 2, Value::Nil)).ok(98, 5);
    assert_violation(&verdict(&other), "c98's read of key 2 is answered with 5");
}

/// Forty clients change an object concurrently, as after a stall. Later a client reads it, with
/// these answers.
fn burst(update: &'static str, query: &'static str, answers: Vec<Value>) -> Script {
    let clients = 0..40;
    let invoke = |script: Script, client| script.invoke(client, operation(update, client as i64));
    let script = clients.clone().fold(Script::new(), invoke);
    let script = clients.fold(script, |script, client| script.ok(client, Value::Nil));
    answers.into_iter().fold(script, |script, answer| {
        script.invoke(50, operation(query, Value::Nil)).ok(50, answer)
    })
}

#[test]
fn a_burst_of_changes_is_decided_in_few_steps() {
    // This order differs from that of the invocations.
    let order: Vec<Value> = (0..40).map(|index| Value::Int(index * 7 % 40)).collect();
    let mut twice = order.clone();
    twice[39] = twice[38].clone();
    let whole = Value::list(order.clone());
    let short = Value::list(order[..39].iter().cloned());
    let queue: (&dyn SequentialSpecification<State = Value>, _, _) = (&Queue, "enqueue", "dequeue");
    let cases = [
        (queue, order, twice),
        ((&Set, "add", "read"), vec![whole.clone()], vec![short.clone()]),
        ((&KeyValue::ALL, "append", "read"), vec![whole], vec![short]),
    ];

    for ((model, update, query), right, wrong) in cases {
        let verdict = |answers| {
            check(&burst(update, query, answers).recorded(), model, SearchOptions { steps: 2_000 })
        };
        assert!(matches!(verdict(right), HistoryVerdict::Ok), "{model:?}");
        assert!(matches!(verdict(wrong), HistoryVerdict::Violation(_)), "{model:?}");
    }
}

#[test]
fn an_outcome_that_is_missing_for_too_long_makes_the_verdict_unknown() {
    let script = written(Script::new().invoke(2, operation(WRITE, -1)), 0..70_000);
    let (mut checker, found) = check_online(&script);
    assert_eq!((found, checker.operations_in_memory()), (None, 0));
    let verdict = checker.finish_history();
    assert!(
        matches!(&verdict, HistoryVerdict::Unknown(why) if why.contains("wait for")),
        "{verdict:?}"
    );
}
