//! Leaves out the elements of a queue's history on which the verdict does not depend.
//!
//! A legal order stays legal without some of its elements. And if no element is enqueued twice,
//! each violation is of one of four kinds (Henzinger, Sezgin and Vafeiadis 2013, *Aspect-Oriented
//! Linearizability Proofs*): an element is dequeued before it is enqueued, or twice; it overtakes
//! another; or a dequeue finds the queue empty, although some element is in it at each moment of
//! that dequeue. So the search needs only the elements that may be part of one of these.
//!
//! An element is *left over* if no dequeue returned it. The dequeues of unknown outcome are matched
//! with these elements in order: no other choice lets any number of them leave earlier. A *line* is
//! the position of an invocation or an answer in the history.

use elara_base::history::Value;
use elara_base::primitives::sorted::{SortedMap, SortedSet, sort_by_key};

use crate::models::queue::ENQUEUE;
use crate::models::{KeptOperation, NEVER, RemainingOperation};

/// The lines on which an operation is invoked and answered.
type Span = (usize, usize);

/// The span of an operation that is not in the history.
const ABSENT: Span = (NEVER, NEVER);

/// The operations on one element.
#[derive(Clone, Copy)]
struct Element<'a> {
    value: &'a Value,
    enqueue: Span,
    dequeue: Span,
    is_dequeued_twice: bool,
}

/// The dequeues that found the queue empty, and the operations on the elements that are kept.
/// `None` if the elements are not unique, or if one equals the answer of an empty queue.
pub(super) fn reduce(history: &[RemainingOperation<'_>]) -> Option<Vec<KeptOperation>> {
    let mut elements: SortedMap<&Value, Element<'_>> = SortedMap::new();
    let mut empty_dequeues = Vec::new();
    let mut unknown_dequeues = Vec::new();
    for call in history {
        let Some(value) = element_of(call) else {
            match call.answer {
                Some(_) => empty_dequeues.push(call.span),
                None => unknown_dequeues.push(call.span),
            }
            continue;
        };

        let new = Element { value, enqueue: ABSENT, dequeue: ABSENT, is_dequeued_twice: false };
        let element = elements.entry(value).or_insert(new);
        if call.operation.function != ENQUEUE {
            element.is_dequeued_twice = element.dequeue != ABSENT;
            element.dequeue = call.span;
        } else if element.enqueue == ABSENT && *value != Value::Nil {
            element.enqueue = call.span;
        } else {
            return None;
        }
    }

    let mut elements: Vec<Element<'_>> = elements.into_values().collect();
    sort_by_key(&mut elements, |element| element.enqueue.1);
    let left_over = elements.iter_mut().filter(|element| element.dequeue == ABSENT);
    for (element, dequeue) in left_over.zip(unknown_dequeues) {
        element.dequeue = dequeue;
    }

    let suspects = suspects(elements, &empty_dequeues);
    let values: SortedSet<&Value> = suspects.iter().map(|element| element.value).collect();
    let dequeues: SortedSet<Span> = suspects.iter().map(|element| element.dequeue).collect();
    let calls = history.iter().enumerate().filter(|(_, call)| match element_of(call) {
        Some(value) => values.contains(value),
        None => call.answer.is_some() || dequeues.contains(&call.span),
    });
    Some(calls.map(|(index, call)| KeptOperation { index, answer: call.answer.cloned() }).collect())
}

/// The element that an operation enqueues, or is known to dequeue.
fn element_of<'a>(call: &RemainingOperation<'a>) -> Option<&'a Value> {
    if call.operation.function == ENQUEUE {
        return Some(&call.operation.value);
    }
    call.answer.filter(|answer| **answer != Value::Nil)
}

/// Elements that show a violation, if the history has one. `empty_dequeues` is in the order of
/// invocation.
fn suspects<'a>(mut elements: Vec<Element<'a>>, empty_dequeues: &[Span]) -> Vec<Element<'a>> {
    sort_by_key(&mut elements, |element| element.enqueue.0);

    // From each element on, the one whose dequeue is answered first.
    let mut first_out: Vec<&Element<'a>> = elements.iter().collect();
    for index in (1..first_out.len()).rev() {
        if first_out[index].dequeue.1 < first_out[index - 1].dequeue.1 {
            first_out[index - 1] = first_out[index];
        }
    }

    // The last answer of the empty dequeues up to each one.
    let last_answers = empty_dequeues.iter().scan(0, |last, &(_, answered)| {
        *last = answered.max(*last);
        Some(*last)
    });
    let last_answers: Vec<usize> = last_answers.collect();
    let empty_before = |line| empty_dequeues.partition_point(|&(invoked, _)| invoked < line);

    let mut suspects = Vec::new();
    for &element in &elements {
        // It is certainly in the queue between these lines.
        let (_, from) = element.enqueue;
        let (until, _) = element.dequeue;

        let next_empty = empty_dequeues.get(empty_before(from));
        let is_overlooked = next_empty.is_some_and(|&(_, answered)| answered < until);
        if is_overlooked || element.is_dequeued_twice || element.dequeue.1 < element.enqueue.0 {
            return vec![element];
        }

        let follower = first_out.get(elements.partition_point(|other| other.enqueue.0 < from));
        if let Some(&&follower) = follower.filter(|follower| follower.dequeue.1 < until) {
            return vec![element, follower];
        }

        // With others, it may fill the whole time of an empty dequeue.
        let last_empty = last_answers[..empty_before(until)].last();
        if from < until && last_empty.is_some_and(|&answered| from < answered) {
            suspects.push(element);
        }
    }
    suspects
}
