//! Checks a segment of a history, or a whole history: it searches for a legal order of the
//! operations on each key. If a key has none, it explains the violation with the shortest prefix
//! that has no legal order.
//!
//! A *line* is the position of an invocation or an answer in the history. A *configuration* is a
//! state of the object, with the pending or unknown operations that have taken effect in it.

use std::cmp::Reverse;
use std::fmt::Display;

use elara_base::history::{HistoryEvent, Value};
use elara_base::primitives::sorted::sort_by_key;
use elara_base::primitives::time::Instant;

use crate::histories::ordering::{
    Call, Configuration, Failures, LongestOrder, RealTime, Recording, Search, describe, prefix,
};
use crate::models::{KeptOperation, NEVER, RemainingOperation, SequentialSpecification};
use crate::recorded::{Counterexample, HistoryVerdict, SearchOptions};
use crate::{Evidence, Violation};

/// The step budget for each key in the first round. Each further round allows four times as many
/// steps, so a hard key does not delay a violation on another key.
const FIRST_ROUND_STEPS: u64 = 1 << 12;
/// The step budget to try all orders for an explanation.
const EXPLAIN_STEPS: u64 = 1 << 12;
/// The further steps for each operation, when an explanation needs the verdict on a prefix. A
/// violation may be proved without a step, but a legal order needs at least one for each update.
const PREFIX_STEPS_PER_OPERATION: u64 = 32;
/// An explanation of more operations than this shows the reduced history. The states of the whole
/// one would be large.
const EXPLAINED_WHOLE_MAX: usize = 1 << 9;
/// The number of start configurations to try for an explanation.
const STARTS_MAX: usize = 8;
/// The maximum number of failed writes in the evidence. Only writes of the value that was read are
/// shown.
const FAILED_MAX: usize = 2;

/// Checks that each object of a recorded history behaves like a sequential one: see
/// [`linearizability`](crate::histories::linearizability).
///
/// The history must be in the order of time. Operations of unknown outcome, and those that never
/// end, may take effect at any time after their invocation, once or never; failed operations have
/// no effect. The verdict is exact, or unknown if the budget is spent.
///
/// ```
/// # use elara_checkers::histories::linearizability;
/// # use elara_checkers::models::KeyValue;
/// # use elara_checkers::recorded::{SearchOptions, HistoryVerdict};
/// let verdict = linearizability::check(&[], &KeyValue::REGISTER, SearchOptions::default());
/// assert!(matches!(verdict, HistoryVerdict::Vacuous(_)));
/// ```
pub fn check<S: SequentialSpecification + ?Sized>(
    history: &[HistoryEvent],
    specification: &S,
    options: SearchOptions,
) -> HistoryVerdict {
    check_recording(Recording::from_history(history, specification), specification, options)
}

/// Like [`check`] for the history of one object, without the work of an explanation. `None` if the
/// budget is spent.
pub fn holds<S: SequentialSpecification + ?Sized>(
    history: &[HistoryEvent],
    specification: &S,
    options: SearchOptions,
) -> Option<bool> {
    let calls = Recording::from_history(history, specification).calls;
    let starts = [initial_configuration(specification)];
    search_for_verdict(specification, &starts, &calls).run(options.steps)
}

/// A search that decides whether the calls have a legal order. It may leave some of them out.
fn search_for_verdict<'a, S: SequentialSpecification + ?Sized>(
    specification: &'a S,
    starts: &[Configuration<S::State>],
    calls: &[Call],
) -> Search<'a, S, RealTime> {
    let reduced = reduced(specification, starts, calls);
    Search::starting_at(specification, starts, reduced.as_deref().unwrap_or(calls), None)
}

/// The calls that [`SequentialSpecification::reduce`] keeps; `None` if it does not apply.
fn reduced<S: SequentialSpecification + ?Sized>(
    specification: &S,
    starts: &[Configuration<S::State>],
    calls: &[Call],
) -> Option<Vec<Call>> {
    let [start] = starts else { return None };
    if !start.linearized.is_empty() {
        return None;
    }

    let mut history = || {
        let operations = calls.iter().map(|call| RemainingOperation {
            operation: &call.operation,
            answer: call.answer.as_ref().map(|answer| &answer.value),
            is_required: call.answer.is_some(),
            span: (call.line, call.answer.as_ref().map_or(NEVER, |answer| answer.line)),
        });
        operations.collect()
    };
    let to_call = |kept: KeptOperation| {
        let mut call = calls[kept.index].clone();
        if let Some((answer, value)) = call.answer.as_mut().zip(kept.answer) {
            answer.value = value;
        }
        call
    };
    Some(specification.reduce(&start.state, &mut history)?.into_iter().map(to_call).collect())
}

/// Checks recorded operations. Only the order of their lines counts, not their times.
pub(in crate::histories) fn check_recording<S: SequentialSpecification + ?Sized>(
    mut recording: Recording,
    specification: &S,
    options: SearchOptions,
) -> HistoryVerdict {
    if recording.answer_count() == 0 {
        return nothing_completed(recording.ignored);
    }

    let failures = std::mem::take(&mut recording.failures);
    let segment_of = |calls| {
        let starts = vec![initial_configuration(specification)];
        Segment { calls, starts, settled: 0, recent: Vec::new() }
    };
    let segments: Vec<_> = recording.by_key().into_iter().map(segment_of).collect();
    find_orders(&segments, &failures, specification, options)
}

pub(super) fn nothing_completed(ignored: usize) -> HistoryVerdict {
    HistoryVerdict::Vacuous(format!(
        "no operation of the model completed; {ignored} others were ignored"
    ))
}

pub(super) fn initial_configuration<S: SequentialSpecification + ?Sized>(
    specification: &S,
) -> Configuration<S::State> {
    Configuration { state: specification.initial(), linearized: Vec::new() }
}

/// Operations on one object that are checked together: a part of its history, or all of it.
#[derive(Clone, Debug)]
pub(super) struct Segment<T> {
    /// The operations to order; some may have been invoked in an earlier segment.
    pub calls: Vec<Call>,
    /// All configurations in which the segment may start.
    pub starts: Vec<Configuration<T>>,
    /// The number of operations that took effect before the segment.
    pub settled: u64,
    /// The last of these earlier operations, the newest first.
    pub recent: Vec<Call>,
}

/// Searches for a legal order of each object's operations. The searches take turns, in rounds of
/// growing length, and share the step budget of `options`.
pub(super) fn find_orders<S: SequentialSpecification + ?Sized>(
    segments: &[Segment<S::State>],
    failures: &Failures,
    specification: &S,
    options: SearchOptions,
) -> HistoryVerdict {
    let searches = segments.iter().map(|segment| {
        let Segment { calls, starts, .. } = segment;
        (segment, search_for_verdict(specification, starts, calls))
    });
    let mut searching: Vec<_> = searches.collect();

    let mut steps_left = options.steps;
    let mut round_steps = FIRST_ROUND_STEPS;
    while !searching.is_empty() {
        let mut undecided = Vec::new();
        for (segment, mut search) in searching {
            let before = search.steps;
            let verdict = search.run(round_steps.min(steps_left));
            steps_left = steps_left.saturating_sub(search.steps - before);
            match verdict {
                Some(true) => {}
                Some(false) => {
                    let found = explain(specification, segment, failures, search.steps);
                    return HistoryVerdict::Violation(found);
                }
                None => undecided.push((segment, search)),
            }
        }
        searching = undecided;

        if steps_left == 0
            && let Some((segment, _)) = searching.first()
        {
            return budget_spent(options, searching.len(), &segment.calls);
        }
        round_steps *= 4;
    }
    HistoryVerdict::Ok
}

/// The verdict if the searches on `keys` keys have run out of steps. `calls` are the operations on
/// the first of these keys.
fn budget_spent(options: SearchOptions, keys: usize, calls: &[Call]) -> HistoryVerdict {
    let steps = options.steps;
    let count = calls.len();
    HistoryVerdict::Unknown(match &calls[0].operation.key {
        Value::Nil if keys == 1 => {
            format!("the budget of {steps} steps is spent on {count} operations")
        }
        key => format!(
            "the budget of {steps} steps is spent, and {keys} keys are not decided; \
             the first is key {key} with {count} operations"
        ),
    })
}

/// Explains why the operations on one key have no legal order. It finds the first answer that no
/// order explains, and shows the longest legal order up to that answer. `steps` is the number of
/// steps that the verdict took; it sets the budget of the searches that date the violation.
pub(super) fn explain<S: SequentialSpecification + ?Sized>(
    specification: &S,
    segment: &Segment<S::State>,
    failures: &Failures,
    steps: u64,
) -> Counterexample {
    let steps = steps.saturating_mul(2).max(EXPLAIN_STEPS)
        + PREFIX_STEPS_PER_OPERATION * segment.calls.len() as u64;
    let FailingPrefix { last, is_shortest } = shortest_prefix(specification, segment, steps);
    let calls = prefix(&segment.calls, last);
    let order_of = |calls: &[Call]| best_order(specification, &segment.starts, calls, steps);
    let reduced = reduced(specification, &segment.starts, &calls);
    let shows_whole = reduced.is_none() || calls.len() <= EXPLAINED_WHOLE_MAX;
    let whole = if shows_whole { order_of(&calls) } else { None };
    let (best, shown) = match (whole, reduced) {
        (None, Some(reduced)) => (order_of(&reduced), reduced.len()),
        (whole, _) => (whole, calls.len()),
    };

    let last_call =
        calls.iter().find(|call| call.answer.as_ref().is_some_and(|answer| answer.line == last));
    let last_call = last_call.expect("the prefix ends with an answer");
    let Call { operation, answer, .. } = last_call;
    let answer = answer.as_ref().expect("the operation was found by its answer");

    let on_key = match &operation.key {
        Value::Nil => String::new(),
        key => format!(" on key {key}"),
    };
    let sentence = last_call.sentence();
    let described = describe(last_call);
    let (message, until) = if is_shortest {
        (
            format!("{sentence}, and no legal order of the operations{on_key} explains it"),
            format!("the history has a legal order until {described}"),
        )
    } else {
        (
            format!(
                "no legal order of the operations{on_key} explains all answers until {sentence}"
            ),
            format!("the budget is spent on whether the history already fails before {described}"),
        )
    };
    let mut evidence = vec![Evidence::from(until).about(last_call.request)];
    let mut operations = vec![last_call.line];
    let mut order = Vec::new();
    if let Some(best) = best {
        let mut longest = LongestOrder::new(specification, &best.calls, best.order, best.state);
        longest.is_exhaustive = best.is_exhaustive;
        evidence.extend(context(segment, best.state, shown, calls.len()));
        evidence.extend(longest.evidence(|later, earlier| ends_before(earlier, later)));
        operations = longest.unplaced().iter().map(|call| call.line).collect();
        order = longest.order();
    } else {
        evidence.push(
            "the budget is spent on the search for the longest legal order".to_owned().into(),
        );
    }

    // A failed write of the value that was read is a likely cause.
    let is_read_value =
        |call: &&Call| call.operation.key == operation.key && call.operation.value == answer.value;
    let failed_writes = failures.calls.iter().filter(is_read_value).take(FAILED_MAX);
    evidence.extend(failed_writes.map(failure_evidence));

    // An update that was pending at the answer could explain it, until the update failed. So the
    // violation may be certain only from such a failure on.
    let was_pending = |(call, failed_at): &&(Call, Instant)| {
        call.operation.key == operation.key && call.line < last && answer.at < *failed_at
    };
    let pending: Vec<_> = failures.late.iter().filter(was_pending).collect();
    let failed_at = last_needed_failure(specification, &segment.starts, &calls, &pending, steps);

    let violation = Violation::new(failed_at.unwrap_or(answer.at), message);
    let violation = violation.because_all(evidence);
    Counterexample {
        violation: violation.about(last_call.request),
        operations,
        prefix: is_shortest.then_some(last),
        order,
    }
}

/// The evidence before an order that starts in `state`, and shows `shown` of `all` operations.
fn context<T: Display>(segment: &Segment<T>, state: &T, shown: usize, all: usize) -> Vec<Evidence> {
    let mut evidence = Vec::new();
    if segment.settled > 0 {
        evidence.extend(segment.recent.iter().rev().map(Call::evidence));
        let settled = segment.settled;
        evidence.push(format!("after the first {settled} operations, the state is {state}").into());
    }
    if shown < all {
        let note = format!(
            "the violation shows in {shown} of {all} operations; below, states and answers have \
             only the elements that matter"
        );
        evidence.push(note.into());
    }
    evidence
}

/// A legal order of some operations of a segment.
struct IncompleteOrder<'a, T> {
    /// The state in which it starts.
    state: &'a T,
    /// The operations that had not taken effect in that state.
    calls: Vec<Call>,
    /// Indices into `calls`.
    order: Vec<usize>,
    /// Whether all orders were tried, from all starts.
    is_exhaustive: bool,
}

/// The order that explains most of the calls, from any of the starts; `None` if the budget is spent
/// before an order gets to the violation.
fn best_order<'a, S: SequentialSpecification + ?Sized>(
    specification: &S,
    starts: &'a [Configuration<S::State>],
    calls: &[Call],
    steps: u64,
) -> Option<IncompleteOrder<'a, S::State>> {
    let mut orders = Vec::new();
    for Configuration { state, linearized } in starts.iter().take(STARTS_MAX) {
        let is_remaining = |call: &&Call| linearized.binary_search(&call.line).is_err();
        let calls: Vec<Call> = calls.iter().filter(is_remaining).cloned().collect();
        if let Some((order, is_exhaustive)) = longest_order(specification, state, &calls, steps) {
            orders.push(IncompleteOrder { state, calls, order, is_exhaustive });
        }
    }

    let is_exhaustive = orders.iter().filter(|order| order.is_exhaustive).count() == starts.len();
    let best = orders.into_iter().max_by_key(|IncompleteOrder { calls, order, .. }| {
        let answered = calls.iter().filter(|call| call.answer.is_some()).count();
        let placed = order.iter().filter(|&&index| calls[index].answer.is_some()).count();
        (Reverse(answered - placed), order.len())
    })?;
    Some(IncompleteOrder { is_exhaustive, ..best })
}

/// The longest legal order of `calls` that is found from this state, as indices, and whether all
/// orders were tried. There is no complete order.
fn longest_order<S: SequentialSpecification + ?Sized>(
    specification: &S,
    state: &S::State,
    calls: &[Call],
    steps: u64,
) -> Option<(Vec<usize>, bool)> {
    let starts = [Configuration { state: state.clone(), linearized: Vec::new() }];
    let mut search = Search::starting_at(specification, &starts, calls, None);
    if search.find_longest(EXPLAIN_STEPS) {
        return Some((search.longest(), true));
    }

    // That search cannot prune, so it does not get far in a long history. But the answers before
    // the last one have a complete order, and the search for that prunes.
    let answer_line = |index: &usize| calls[*index].answer.as_ref().map(|answer| answer.line);
    let last = (0..calls.len()).max_by_key(answer_line).expect("some call does not fit");
    let complete_order = |calls: &[Call]| {
        let mut search = Search::starting_at(specification, &starts, calls, None);
        (search.run(steps) == Some(true)).then(|| search.order())
    };

    let mut others = calls.to_vec();
    let last_call = others.remove(last);
    if let Some(order) = complete_order(&others) {
        let in_calls = |index: usize| index + usize::from(index >= last);
        return Some((order.into_iter().map(in_calls).collect(), false));
    }

    // The others may need the effect of the last call. Then the order is legal until that call.
    others.insert(last, Call { answer: None, ..last_call });
    let mut order = complete_order(&others)?;
    order.truncate(order.iter().position(|&index| index == last).unwrap_or(order.len()));
    Some((std::cmp::max_by_key(search.longest(), order, Vec::len), false))
}

/// The evidence that an update had failed. A call from a file may have no time, so it is
/// identified by its request.
fn failure_evidence(call: &Call) -> Evidence {
    let text = Evidence::from(format!("{} had failed", call.noun()));
    if call.is_from_a_file {
        Evidence { at: None, request: Some(call.request), ..text }
    } else {
        Evidence { at: Some(call.at), request: None, ..text }
    }
}

/// `calls` have no legal order, but the `pending` updates could still explain them until they
/// failed. Returns the time of the failure that completes the proof; `None` if the proof needs
/// none.
fn last_needed_failure<S: SequentialSpecification + ?Sized>(
    specification: &S,
    starts: &[Configuration<S::State>],
    calls: &[Call],
    pending: &[&(Call, Instant)],
    steps: u64,
) -> Option<Instant> {
    // `pending` is in the order of the failures. A failure is needed if a legal order may still
    // exist right before it, when that update and all later ones may yet take effect.
    let is_needed = |&index: &usize| {
        let mut calls = calls.to_vec();
        calls.extend(pending[index..].iter().map(|(call, _)| call.clone()));
        sort_by_key(&mut calls, |call| call.line);
        search_for_verdict(specification, starts, &calls).run(steps) != Some(false)
    };

    let last_needed = (0..pending.len()).take_while(is_needed).last()?;
    let (_, failed_at) = pending[last_needed];
    Some(*failed_at)
}

fn ends_before(earlier: &Call, later: &Call) -> bool {
    earlier.answer.as_ref().is_some_and(|answer| answer.line < later.line)
}

/// A prefix of a history that has no legal order.
struct FailingPrefix {
    /// Its last line.
    last: usize,
    /// Whether a legal order was found for the answers before that line.
    is_shortest: bool,
}

/// The shortest prefix that is found to have no legal order. Prefixes of linearizable histories are
/// linearizable, so bisection finds it, unless a prefix is too hard to check.
fn shortest_prefix<S: SequentialSpecification + ?Sized>(
    specification: &S,
    segment: &Segment<S::State>,
    steps: u64,
) -> FailingPrefix {
    let Segment { calls, starts, .. } = segment;
    let answer_lines = |calls: &[Call]| {
        let answers = calls.iter().filter_map(|call| call.answer.as_ref());
        let mut lines: Vec<usize> = answers.map(|answer| answer.line).collect();
        lines.sort_unstable();
        lines
    };
    let has_order = |calls: &[Call], last: usize| {
        search_for_verdict(specification, starts, &prefix(calls, last)).run(steps)
    };
    let mut ordered_until = None;
    let mut has_no_order = |last: usize| {
        let verdict = has_order(calls, last);
        if verdict == Some(true) {
            ordered_until = ordered_until.max(Some(last));
        }
        verdict == Some(false)
    };

    // The result is in `lines[low..=high]`. The whole segment is known to have no legal order, so
    // its last answer needs no search.
    let lines = answer_lines(calls);
    let end = lines.len() - 1;
    let mut low = 0;
    let mut high = end;

    // The reduced history is cheap to bisect, and mostly fails on the same line. So begin there,
    // and widen the range until it holds the result.
    if let Some(reduced) = reduced(specification, starts, calls) {
        let guesses = answer_lines(&reduced);
        let may_have_order = |last: &usize| has_order(&reduced, *last) != Some(false);
        let guess = guesses.get(guesses.partition_point(may_have_order));
        high = guess.map_or(end, |guess| lines.partition_point(|line| line < guess));
        low = high;

        let mut reach = 1;
        while low > 0 && has_no_order(lines[low - 1]) {
            high = low - 1;
            low = high.saturating_sub(reach);
            reach *= 2;
        }
        while high < end && !has_no_order(lines[high]) {
            low = high + 1;
            high = end.min(high + reach);
            reach *= 2;
        }
    }

    let index = low + lines[low..high].partition_point(|&last| !has_no_order(last));
    FailingPrefix {
        last: lines[index],
        is_shortest: ordered_until == lines[..index].last().copied(),
    }
}

#[cfg(test)]
mod reduction_tests;

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::models::KeyValue;
    use crate::testing::{
        Script, assert_ok, assert_unknown, assert_violation, assert_violation_at, call, read, write,
    };

    fn found<S: SequentialSpecification>(script: &Script, specification: &S) -> Counterexample {
        let verdict = check(&script.recorded(), specification, SearchOptions::default());
        let HistoryVerdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
        found
    }

    #[test]
    fn a_violation_is_explained_up_to_the_answer_that_proves_it() {
        let script = call(call(Script::new(), write(1), Value::Nil), read(), 7);
        let found = found(&call(script, read(), 1), &KeyValue::REGISTER);
        assert_eq!(
            found.violation.message,
            "p1's read of key 1 is answered with 7, and no legal order of the operations on key 1 \
             explains it"
        );
        assert_eq!(
            found.violation.facts(),
            [
                "the history has a legal order until 0.002000s to 0.003000s p1's read of key 1 is \
                 answered with 7",
                "the longest legal order contains 1 of 2 answered operations:",
                "0.000000s to 0.001000s p1's write of 1 to key 1 is acknowledged",
                "after it, the state of key 1 is 1",
                "does not fit: 0.002000s to 0.003000s p1's read of key 1 is answered with 7: its \
                 answer would be 1",
            ]
        );

        let Counterexample { violation, operations, prefix, order } = found;
        assert_eq!((operations, prefix, order), (vec![2], Some(3), vec![0]));
        assert_eq!(violation.at.as_nanos(), 3_000_000);
    }

    #[test]
    fn the_shortest_prefix_with_a_violation_is_reported() {
        let script = call(call(Script::new(), write(1), Value::Nil), write(2), Value::Nil);
        let script = call(call(script, read(), 1), read(), 9);
        assert_eq!(found(&script, &KeyValue::REGISTER).prefix, Some(5));

        // The operation that began first ends last.
        let script = call(Script::new().invoke(2, write(1)), read(), 7);
        let script = call(script, read(), Value::Nil).ok(2, Value::Nil);
        assert_eq!(found(&script, &KeyValue::REGISTER).prefix, Some(2));
    }

    /// More pairs of a write and a read than the search for the longest order has steps.
    fn long_script() -> Script {
        (0..5_000).fold(Script::new(), |script, value| {
            call(call(script, write(value), Value::Nil), read(), value)
        })
    }

    #[test]
    fn the_evidence_for_a_long_history_is_at_the_wrong_answer() {
        // The search refutes a value that nobody wrote without a step.
        for wrong in [4_998, -1] {
            let script = call(call(long_script(), read(), wrong), read(), 4_999);
            let found = found(&script, &KeyValue::REGISTER);
            assert_eq!(
                found.violation.facts()[1],
                "the longest legal order contains 10,000 of 10,001 answered operations; it ends:"
            );
            assert_eq!((found.operations, found.prefix), (vec![20_000], Some(20_001)));
        }
    }

    #[test]
    fn an_order_that_may_not_be_the_longest_says_so() {
        // The read needs the increment, whose own answer is wrong.
        let script = long_script().invoke(2, Operation::new("increment", 1, 1));
        let found = found(&call(script, read(), 5_000).ok(2, 7), &KeyValue::ALL);
        assert_eq!(
            found.violation.facts()[1],
            "the longest legal order that was found within the budget contains 10,000 of 10,002 \
             answered operations; it ends:"
        );
        assert_eq!(found.operations, [20_000, 20_001]);
    }

    #[test]
    fn a_prefix_that_may_not_be_the_shortest_says_so() {
        // The first read is wrong, but only a long search shows that. The second needs no search.
        let increment = |script: Script, process: u64| {
            script.invoke(process, Operation::new("increment", 1, 2 << process))
        };
        let script = (2..18).fold(call(Script::new(), write(0), Value::Nil), increment);
        let script = call(call(script, read(), 1), read(), "text");

        let calls = Recording::from_history(&script.recorded(), &KeyValue::ALL).calls;
        let starts = vec![Configuration { state: Value::Int(0), linearized: Vec::new() }];
        let segment = Segment { calls, starts, settled: 0, recent: Vec::new() };
        let found = explain(&KeyValue::ALL, &segment, &Failures::default(), 0);
        assert_eq!(found.prefix, None);
        assert!(found.violation.message.to_string().contains("explains all answers until"));
        assert!(found.violation.facts()[0].starts_with("the budget is spent on whether"));
        assert!(found.violation.facts()[1].starts_with("the budget is spent on the search"));
        assert_eq!(found.operations.len(), 1);
    }

    #[test]
    fn evidence_distinguishes_wrong_answers_from_blocked_operations() {
        // While its answer is unknown, the increment explains both reads.
        let script = Script::new().invoke(2, Operation::new("increment", 1, 1));
        let script = call(call(script, read(), 1), read(), 1);
        assert_ok(&check(&script.recorded(), &KeyValue::ALL, SearchOptions::default()).into());

        let found = found(&script.ok(2, 7), &KeyValue::ALL);
        assert_eq!((found.operations, found.order), (vec![0, 1, 3], vec![]));
        assert_eq!(
            found.violation.facts()[3..],
            [
                "does not fit: 0.000000s to 0.005000s p2's increment of key 1 by 1 is answered \
                 with 7: its answer would be 1",
                "does not fit: 0.001000s to 0.002000s p1's read of key 1 is answered with 1: its \
                 answer would be nil",
                "does not fit: 0.003000s to 0.004000s p1's read of key 1 is answered with 1: \
                 it comes after p1's read of key 1, which does not fit",
            ]
        );
    }

    #[test]
    fn functions_without_a_model_are_counted() {
        let script = call(Script::new(), Operation::new("jump", 1, 1), 1).invoke(2, write(1));
        let verdict = check(&script.recorded(), &KeyValue::REGISTER, SearchOptions::default());
        assert_unknown(&verdict.into(), "completed; 1 others were ignored");
    }

    /// Overlapping additions, then a wrong read: the search visits the sum of every subset.
    fn additions(script: Script, key: i64, additions: u64) -> Script {
        let add = |script: Script, process: u64| {
            script.invoke(process, Operation::new("increment", key, 1 << process))
        };
        let script = (0..additions).fold(script, add);
        let script = (0..additions).fold(script, |script, process| script.ok(process, Value::Nil));
        call(script, Operation::new("read", key, Value::Nil), -1)
    }

    fn verdict_within(steps: u64, script: &Script) -> crate::Verdict {
        check(&script.recorded(), &KeyValue::ALL, SearchOptions { steps }).into()
    }

    #[test]
    fn all_keys_and_rounds_share_the_budget() {
        let hard = additions(Script::new(), 1, 12);
        let calls = Recording::from_history(&hard.recorded(), &KeyValue::ALL).calls;
        let mut search: Search<'_, _, RealTime> = Search::new(&KeyValue::ALL, &calls);
        assert_eq!(search.run(u64::MAX), Some(false));
        // Each of the sums is continued by each addition that is not in it: 1 + 12 * 4096 / 2
        // steps. Repeated steps add a few.
        let steps = search.steps;
        assert!((24_577..27_000).contains(&steps), "{steps}");

        assert_violation(&verdict_within(steps, &hard), "answered with -1");
        let spent = format!("the budget of {} steps is spent, and 1 keys are not", steps - 10);
        assert_unknown(&verdict_within(steps - 10, &hard), &spent);

        let both = additions(hard.clone(), 2, 12);
        let spent = "2 keys are not decided; the first is key 1 with 13 operations";
        assert_unknown(&verdict_within(steps, &both), spent);
        assert_unknown(&verdict_within(10, &additions(Script::new(), 1, 4)), "the budget of 10");
    }

    #[test]
    fn a_hard_key_does_not_hide_a_violation_on_another() {
        let script = additions(additions(Script::new(), 1, 12), 2, 4);
        assert_violation(&verdict_within(5_000, &script), "p1's read of key 2 is answered with -1");
    }

    #[test]
    fn a_violation_is_dated_at_a_later_failure_only_if_the_proof_needs_it() {
        let writing = Script::new().invoke(2, write(5)).invoke(3, write(6));
        for (value, millis) in [(7, 3), (5, 50), (6, 60)] {
            let script = call(writing.clone(), read(), value).at(50).fail(2);
            // The online checker keeps only a few failures as evidence.
            let script = (0..10).fold(script.at_once(), |script, _| {
                script.invoke(4, write(8)).at_once().fail(4).at_once()
            });
            let script = script.at(60).fail(3);

            assert_violation_at(&script.check("linearizability"), millis);
            let offline = check(&script.recorded(), &KeyValue::REGISTER, SearchOptions::default());
            assert_violation_at(&offline.into(), millis);
        }
    }
}
