//! The pruning rules, and the result of the search.

use std::ops::Range;

use elara_base::history::{Operation, Value};

use super::*;
use crate::histories::ordering::{ProgramOrder, RealTime, Recording};
use crate::models::{Bank, Counter, KeyValue, Kv, MultiRegister, Queue, Set, WithInitialState};
use crate::testing::clients::{Clients, Model, random};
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
    let add = |by: i64| (Operation::new("increment", 1, by), Value::Nil);
    let script = overlapping(Script::new(), &[1, 2, 4, 8].map(add));
    // Each of the 16 sums is visited once, and continued by each addition that is not in it.
    assert_eq!(
        verdict_and_steps(&KeyValue::ALL, &call(script, read(), 99)),
        (false, 1 + 4 * 16 / 2)
    );
}

#[test]
fn a_lost_addition_waits_for_an_equal_one_that_was_answered() {
    let add = || Operation::new("add", 1, 2);
    let script = Script::new().invoke(2, add()).invoke(3, add());
    // The start, the answered addition, and the lost one after it.
    let script = call(script, read(), 3).ok(3, Value::Nil);
    assert_eq!(verdict_and_steps(&Counter, &script), (false, 3));
}

#[test]
fn a_stale_read_is_refuted_without_trying_the_orders_before_it() {
    let script = overlapping(overlapping(Script::new(), &writes(0..30)), &writes(0..30));
    let script = call(call(script, write(99), Value::Nil), read(), 7);
    let calls = Recording::from_history(&script.recorded(), &KeyValue::REGISTER).calls;
    let starts = [Configuration { state: Value::Nil, linearized: Vec::new() }];
    let mut search = Search::starting_at(&KeyValue::REGISTER, &starts, &calls, None);
    assert_eq!(search.run(10_000), Some(false), "2^30 sets of writes may come first");
}

/// A random operation of the model with this index in [`MODELS`]. Few values exist.
fn draw(model: usize, below: &mut impl FnMut(u64) -> u64) -> Operation {
    let [one, other, third] = [(); 3].map(|()| Value::Int(below(3) as i64));
    let mut step = || {
        let key = Value::Int(below(2) as i64);
        match below(4) {
            0 | 1 => Value::list(["r".into(), key, Value::Nil]),
            value => Value::list(["w".into(), key, Value::Int(value as i64)]),
        }
    };
    let steps = Value::list([step(), step()]);

    let (function, value) = match (model, below(5)) {
        (0, 0) => ("write", one),
        (0, 1) => ("cas", Value::list([one, other])),
        (0 | 1, 2) => ("increment", one),
        (1, 0 | 1) => ("add", Value::Int(below(5) as i64 - 2)),
        (2, 0) => ("put", one),
        (2, 1 | 2) => ("append", one),
        (2, _) => ("get", Value::Nil),
        (3, 0 | 1) => ("add", one),
        (3, 2) => ("remove", one),
        (4, 0..3) => ("enqueue", one),
        (4, _) => ("dequeue", Value::Nil),
        (5, 0..3) => ("transfer", Value::list([one, other, third])),
        (6, _) => ("txn", steps),
        _ => ("read", Value::Nil),
    };
    Operation::new(function, 1, value)
}

const MODELS: [Model<'_>; 7] = [&KeyValue::ALL, &Counter, &Kv, &Set, &Queue, &Bank, &MultiRegister];

/// The tests against brute force have short histories, on which no search stalls by itself.
#[test]
fn a_stall_at_any_step_leaves_the_verdict_as_it_is() {
    let mut below = random(3);
    for (index, model) in MODELS.into_iter().enumerate() {
        let is_bank = index == 5;
        let initial = if is_bank { model.initial_from(&Value::list([])) } else { None };
        let starts = [Configuration {
            state: initial.unwrap_or_else(|| model.initial()),
            linearized: Vec::new(),
        }];
        let started = WithInitialState { specification: model, initial: starts[0].state.clone() };

        let mut verdicts = [0, 0];
        for _ in 0..effort::sample_size(400, 10_000) {
            let clients =
                Clients { model: &started, count: 2 + below(4), crash_odds: 6, read_time: 1 };
            let operations = (0..14).map(|_| draw(index, &mut below)).collect();
            let history = clients.play(operations, &mut below);
            let mut calls = Recording::from_history(&history, model).calls;

            // In two of three histories, swap two answers of the same function.
            let is_correct = below(3) == 0;
            let answered = calls.iter_mut().filter_map(|call| {
                let answer = call.answer.as_mut().filter(|answer| answer.value != Value::Nil)?;
                Some((call.operation.function, &mut answer.value))
            });
            let mut sample: Vec<_> = answered.collect();
            sample.retain(|_| below(2) == 0);
            if let [(one, first), .., (other, last)] = &mut sample[..]
                && one == other
                && !is_correct
            {
                std::mem::swap(*first, *last);
            }

            let verdict = |stall_steps| {
                let mut search = Search::starting_at(model, &starts, &calls, None);
                search.stall_steps = stall_steps;
                search.run(u64::MAX).expect("the budget is unlimited")
            };
            let depth_first = verdict(u64::MAX);
            assert!(depth_first || !is_correct, "{calls:#?}");
            assert!((0..4).all(|steps| verdict(steps) == depth_first), "{calls:#?}");
            verdicts[usize::from(depth_first)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 20), "{model:?}: {verdicts:?}");
    }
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
