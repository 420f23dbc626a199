//! The reduced histories of sets and queues: they have the verdict of the whole history, and stay
//! small as it grows.

use elara_base::history::Operation;

use super::*;
use crate::models::{Queue, Set, WithInitialState};
use crate::testing::Script;
use crate::testing::clients::{Clients, Model, random};

fn operation(function: &'static str, value: impl Into<Value>) -> Operation {
    Operation::new(function, Value::Nil, value)
}

/// Checks that the reduction changes neither the verdict nor the first answer without an order.
fn compare(model: Model<'_>, calls: &[Call]) -> bool {
    let starts = vec![initial_configuration(model)];
    let whole = |calls: &[Call]| Search::starting_at(model, &starts, calls, None).run(u64::MAX);
    let text = || calls.iter().map(describe).collect::<Vec<_>>();
    let verdict = search_for_verdict(model, &starts, calls).run(u64::MAX);
    assert_eq!(verdict, whole(calls), "{:#?}", text());

    if verdict == Some(false) {
        let starts = starts.clone();
        let segment = Segment { calls: calls.to_vec(), starts, settled: 0, recent: Vec::new() };
        let last = shortest_prefix(model, &segment, u64::MAX).last;
        let around = [last - 1, last].map(|line| whole(&prefix(calls, line)));
        assert_eq!(around, [Some(true), Some(false)], "{:#?}", text());
    }
    verdict == Some(true)
}

/// Compares on short histories, in which `spoil` replaces some answers of `query`.
fn compare_on_samples(
    models: &[Model<'_>],
    query: &str,
    draw: fn(i64, &mut dyn FnMut(u64) -> u64) -> Operation,
    spoil: fn(&Value, i64) -> Value,
) {
    let cases = effort::sample_size(600, 30_000);
    let mut below = random(1);
    let mut legal = 0;
    for case in 0..cases {
        let model = models[case as usize % models.len()];
        let clients =
            Clients { model, count: 1 + below(5), crash_odds: 5, read_time: 1 + below(3) };
        let operations = (0..4 + below(8) as i64).map(|index| draw(index, &mut below)).collect();
        let history = clients.play(operations, &mut below);
        let mut calls = Recording::from_history(&history, model).calls;

        for call in calls.iter_mut().filter(|call| call.operation.function == query) {
            if let Some(answer) = &mut call.answer
                && below(4) == 0
            {
                answer.value = spoil(&answer.value, below(8) as i64);
            }
        }
        if calls.iter().any(|call| call.answer.is_some()) {
            legal += u32::from(compare(model, &calls));
        }
    }
    assert!((cases / 5..cases * 4 / 5).contains(&legal), "{legal} of {cases} are legal");
}

#[test]
fn a_reduced_set_has_the_verdict_of_the_whole() {
    let filled = WithInitialState { specification: &Set, initial: Value::list([1.into()]) };
    let draw = |index, below: &mut dyn FnMut(u64) -> u64| match below(8) {
        0..3 => operation("read", Value::Nil),
        3 => operation("remove", below(4) as i64),
        4 => operation("add", below(4) as i64),
        _ => operation("add", index),
    };
    let toggle = |answer: &Value, element: i64| {
        let mut elements = answer.elements().to_vec();
        match elements.iter().position(|other| *other == element.into()) {
            Some(position) if element != 2 => drop(elements.remove(position)),
            _ => elements.push(element.into()),
        }
        elements.into()
    };
    compare_on_samples(&[&Set, &Set, &filled], "read", draw, toggle);
}

#[test]
fn a_reduced_queue_has_the_verdict_of_the_whole() {
    let draw = |index, below: &mut dyn FnMut(u64) -> u64| match below(40) {
        0..20 => operation("dequeue", Value::Nil),
        20 => operation("enqueue", 0),
        _ => operation("enqueue", index),
    };
    let replace = |_: &Value, element: i64| if element > 3 { Value::Nil } else { element.into() };
    compare_on_samples(&[&Queue], "dequeue", draw, replace);
}

#[test]
fn elements_may_together_contradict_an_empty_dequeue() {
    let dequeue = || operation("dequeue", Value::Nil);
    let script = Script::new().invoke(1, operation("enqueue", 1)).ok(1, 1).invoke(2, dequeue());
    let script = script.invoke(1, operation("enqueue", 2)).ok(1, 2).invoke(1, dequeue()).ok(1, 1);
    let script = script.ok(2, Value::Nil).invoke(1, dequeue()).ok(1, 2);
    assert!(!compare(&Queue, &Recording::from_history(&script.recorded(), &Queue).calls));
}

/// The search decides a long history in few steps, and explains a wrong last answer.
fn assert_cheap(clients: &Clients<'_>, operations: Vec<Operation>, wrong: Value) {
    const STEPS: u64 = 200;
    let model = clients.model;
    let mut calls = Recording::from_history(&clients.play(operations, &mut random(2)), model).calls;
    let starts = vec![initial_configuration(model)];
    assert_eq!(search_for_verdict(model, &starts, &calls).run(STEPS), Some(true));

    let last = calls.iter_mut().rfind(|call| call.answer.is_some()).unwrap();
    last.answer.as_mut().unwrap().value = wrong;
    let line = last.line;
    let segments = [Segment { calls, starts, settled: 0, recent: Vec::new() }];
    let options = SearchOptions { steps: STEPS };
    let verdict = find_orders(&segments, &Failures::default(), model, options);
    let HistoryVerdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
    assert!(found.operations.contains(&line) && found.order.len() < STEPS as usize, "{found:?}");
}

#[test]
fn the_steps_for_a_set_depend_on_its_reads_alone() {
    for (count, crash_odds, read_time) in [(1, 1 << 30, 1), (10, 50, 1), (10, 50, 20)] {
        let draw = |index: i64| match index {
            300 | 600 | 900 | 1_500.. => operation("read", Value::Nil),
            _ => operation("add", index),
        };
        let clients = Clients { model: &Set, count, crash_odds, read_time };
        assert_cheap(&clients, (0..1_503).map(draw).collect(), Value::list([]));
    }
}

#[test]
fn the_steps_for_a_queue_do_not_grow_with_its_length() {
    for (count, crash_odds) in [(1, 1 << 30), (10, 50)] {
        let enqueues = (0..1_000_i64).map(|element| operation("enqueue", element));
        let dequeues = (0..900).map(|_| operation("dequeue", Value::Nil));
        let clients = Clients { model: &Queue, count, crash_odds, read_time: 1 };
        assert_cheap(&clients, enqueues.chain(dequeues).collect(), Value::Nil);
    }
}
