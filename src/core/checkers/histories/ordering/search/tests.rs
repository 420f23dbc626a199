//! The pruning rules, and the result of the search.

use std::ops::Range;

use elara_base::history::{Operation, Value};

use super::*;
use crate::histories::ordering::{ProgramOrder, RealTime, Recording};
use crate::models::{Counter, KeyValue, Kv, Set};
use crate::testing::{Script, call, read, write};

/// Overlapping operations of the processes from 10 on, which end in this order.
fn overlapping(script: Script, operations: &[(Operation, Value)]) -> Script {
    let script = (10..).zip(operations).fold(script, |script, (process, (operation, _))| {
        script.invoke(process, operation.clone())
    });
    (10..)
        .zip(operations)
        .fold(script, |script, (process, (_, answer))| script.ok(process, answer.clone()))
}

fn writes(values: Range<i64>) -> Vec<(Operation, Value)> {
    values.map(|value| (write(value), Value::Nil)).collect()
}

fn search<'a, S: SequentialSpecification, F: Frontier>(
    specification: &'a S,
    script: &Script,
) -> Search<'a, S, F> {
    Search::new(specification, &Recording::from_history(&script.recorded(), specification).calls)
}

/// Whether there is a legal order, and the number of steps to find out.
fn verdict_and_steps<S: SequentialSpecification>(
    specification: &S,
    script: &Script,
) -> (bool, u64) {
    let mut search: Search<'_, S, RealTime> = search(specification, script);
    let verdict = search.run(1_000).expect("a thousand steps are enough");
    (verdict, search.steps)
}

/// The longest legal order, as indices of the operations.
fn longest<S: SequentialSpecification>(specification: &S, script: &Script) -> Vec<usize> {
    let mut search: Search<'_, S, RealTime> = search(specification, script);
    search.find_longest(1_000);
    search.longest()
}

#[test]
fn a_search_stops_after_its_steps_and_can_continue() {
    let script = call(call(Script::new(), write(1), Value::Nil), write(2), Value::Nil);
    let mut search: Search<'_, KeyValue, RealTime> = search(&KeyValue::REGISTER, &script);
    assert_eq!((search.run(0), search.steps), (None, 1));
    assert_eq!((search.run(1), search.steps), (None, 2));
    assert_eq!((search.run(1), search.steps), (Some(true), 3));
}

#[test]
fn large_states_use_up_steps_once_the_free_memory_is_taken() {
    let add =
        |script, element| call(script, Operation::new("add", Value::Nil, element), Value::Nil);
    let script = (0..100_i64).fold(Script::new(), add);
    for (taken, verdict) in [(0, Some(true)), (FREE_STATE_BYTES, None)] {
        let mut search: Search<'_, Set, RealTime> = search(&Set, &script);
        search.classes.state_bytes = taken;
        assert_eq!(search.run(200), verdict);
    }
}

#[test]
fn read_only_operations_take_no_steps() {
    let mut operations = vec![(read(), Value::Int(1)); 10];
    operations.push((write(1), Value::Nil));
    assert_eq!(
        verdict_and_steps(&KeyValue::REGISTER, &overlapping(Script::new(), &operations)),
        (true, 2)
    );
}

#[test]
fn an_unreachable_answer_takes_no_steps() {
    let script = overlapping(Script::new(), &writes(1..5));
    assert_eq!(verdict_and_steps(&KeyValue::REGISTER, &call(script, read(), 7)), (false, 0));
}

#[test]
fn a_needed_state_is_not_left_if_it_becomes_unreachable() {
    let script = overlapping(call(Script::new(), write(1), Value::Nil), &writes(2..10));
    // The first write, and one rejected step for each of the eight others.
    assert_eq!(
        verdict_and_steps(&KeyValue::REGISTER, &call(script, read(), 1)),
        (false, 1 + 1 + 8)
    );
}

#[test]
fn a_lost_write_can_be_used_only_once() {
    let script = call(Script::new().invoke(2, write(1)), read(), 1);
    let script = overlapping(script, &writes(2..10));
    assert_eq!(
        verdict_and_steps(&KeyValue::REGISTER, &call(script, read(), 1)),
        (false, 1 + 1 + 8)
    );
}

#[test]
fn a_needed_state_after_a_lost_write_is_not_left_either() {
    // Only the lost write explains the compare-and-set, which produces the state that the read
    // needs.
    let script = Script::new().invoke(2, write(1));
    let cas = Operation::new("cas", 1, Value::list([1.into(), 2.into()]));
    let script = overlapping(call(script, cas, Value::Nil), &writes(3..10));
    assert_eq!(verdict_and_steps(&KeyValue::ALL, &call(script, read(), 1)), (false, 1 + 1));
}

#[test]
fn a_text_with_a_wrong_beginning_is_not_continued() {
    let text = |function, value: &str| Operation::new(function, 1, value);
    let get = || Operation::new("get", 1, Value::Nil);
    let appends = ["1", "2", "3", "4"].map(|value| (text("append", value), Value::Nil));
    let script = call(Script::new(), text("put", "a"), Value::Nil);
    let after = call(overlapping(script.clone(), &appends), get(), "a4321");
    let during = overlapping(script.invoke(1, get()), &appends).ok(1, "a4321");
    // The put, then the appends: the last of four attempts is right, then of three, and so on.
    for script in [after, during] {
        assert_eq!(verdict_and_steps(&Kv, &script), (true, 1 + 1 + 4 + 3 + 2 + 1));
    }
}

#[test]
fn no_configuration_is_entered_twice() {
    let add = |by: i64| (Operation::new("add", 1, by), Value::Nil);
    let script = overlapping(Script::new(), &[1, 2, 4, 8].map(add));
    // Each of the 16 sums is visited once, and continued by each addition that is not in it.
    assert_eq!(verdict_and_steps(&Counter, &call(script, read(), 99)), (false, 1 + 4 * 16 / 2));
}

#[test]
fn the_longest_order_may_contain_steps_to_unreachable_states() {
    let script = overlapping(Script::new(), &writes(1..3));
    assert_eq!(longest(&KeyValue::REGISTER, &call(script, read(), 9)), [0, 1]);

    let put = Operation::new("put", 1, "a");
    let script = call(Script::new(), put, Value::Nil);
    let script = call(script, Operation::new("append", 1, "b"), Value::Nil);
    let script = call(script, Operation::new("get", 1, Value::Nil), "z");
    assert_eq!(longest(&Kv, &script), [0, 1]);
}

#[test]
fn the_longest_order_includes_lost_operations() {
    let add = Operation::new("add", 1, 1);
    let script = Script::new().invoke(2, add.clone()).invoke(3, add.clone());
    let script = call(call(script, add, Value::Nil), read(), Value::list([5.into()]));
    // The search tried a lost addition after the one that was answered.
    assert_eq!(longest(&Set, &script), [2, 0]);
}

/// Tries these steps and everything after them, and checks that each is undone completely.
fn try_all(search: &mut Search<'_, KeyValue, ProgramOrder>, moves: Range<usize>) {
    for index in moves {
        let before = (search.states.clone(), search.used.clone(), search.remaining);
        let trail = search.trail.len();
        let count = search.moves.len();

        if search.apply(search.moves[index]) && !search.enter(trail) {
            try_all(search, count..search.moves.len());
        }

        search.moves.truncate(count);
        search.undo(trail);
        let after = (search.states.clone(), search.used.clone(), search.remaining);
        assert_eq!(after, before);
    }
}

#[test]
fn backtracking_undoes_every_change() {
    // The read of key 1 follows the write of key 2, and needs the lost increment.
    let script = Script::new().invoke(2, Operation::new("increment", 1, 1));
    let script = call(script, Operation::new("write", 2, 5), Value::Nil);
    let script = overlapping(call(script, read(), 1), &writes(8..10));

    let mut search = search(&KeyValue::ALL, &script);
    let start = search.starts.pop().expect("it begins somewhere");
    assert!(!search.start(start));
    let moves = search.moves.len();
    assert!(moves > 2);
    try_all(&mut search, 0..moves);
}
