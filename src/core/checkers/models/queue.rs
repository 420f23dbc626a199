//! A queue, first in, first out.

mod reduction;

use elara_base::history::{Operation, Value};

use crate::models::{Effect, KeptOperation, RemainingOperation, SequentialSpecification};

const ENQUEUE: &str = "enqueue";
const DEQUEUE: &str = "dequeue";

/// A queue with `enqueue` and `dequeue`; empty at first. A `dequeue` from an empty queue returns
/// `nil` or fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Queue;

impl SequentialSpecification for Queue {
    type State = Value;

    fn initial(&self) -> Value {
        Value::list([])
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        matches!(value, Value::List(_)).then(|| value.clone())
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            ENQUEUE | DEQUEUE => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let waiting = state.elements();
        match (&*operation.function, waiting) {
            (ENQUEUE, _) => {
                let longer = waiting.iter().chain([&operation.value]).cloned();
                Some((Value::list(longer), Value::Nil))
            }
            (DEQUEUE, [first, rest @ ..]) => {
                Some((Value::list(rest.iter().cloned()), first.clone()))
            }
            (DEQUEUE, []) => Some((state.clone(), Value::Nil)),
            _ => None,
        }
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        let (next, expected) = self.step(state, operation)?;
        let agrees = operation.function == ENQUEUE || expected == *answer;
        agrees.then_some(next)
    }

    /// An element leaves the queue after all elements before it. So for each of them, there must be
    /// an operation that may dequeue it earlier.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let lookahead = lookahead();
        lookahead.iter().any(|next| {
            next.operation.function == DEQUEUE
                && next.is_required
                && is_blocked(next, state.elements(), &lookahead)
        })
    }

    fn reduce<'a>(
        &self,
        initial: &Value,
        history: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> Option<Vec<KeptOperation>> {
        if initial.elements().is_empty() { reduction::reduce(&history()) } else { None }
    }
}

/// Whether a dequeue can never get its answer, given the `queued` elements and the next operations.
fn is_blocked(
    dequeue: &RemainingOperation<'_>,
    queued: &[Value],
    lookahead: &[RemainingOperation<'_>],
) -> bool {
    let Some(element) = dequeue.answer else { return false };
    let earlier = |function: &'static str| {
        let of_function =
            lookahead.iter().filter(move |other| other.operation.function == function);
        of_function.filter(|other| other.may_precede(dequeue))
    };

    // The element must be in the queue, or be enqueued in time. Nil means an empty queue.
    let position = queued.iter().position(|other| other == element);
    if position.is_none()
        && *element != Value::Nil
        && !earlier(ENQUEUE).any(|enqueue| enqueue.operation.value == *element)
    {
        return true;
    }

    // All elements in front must leave first. Those that no earlier dequeue returns need one
    // dequeue of unknown outcome each, so the answer is impossible if they outnumber these.
    let in_front = &queued[..position.unwrap_or(queued.len())];
    let stays = |element: &&Value| !earlier(DEQUEUE).any(|other| other.answer == Some(*element));
    let unknown_dequeues = earlier(DEQUEUE).filter(|other| other.answer.is_none()).count();
    in_front.iter().filter(stays).nth(unknown_dequeues).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_leave_in_the_order_of_arrival() {
        let enqueue = Operation::new("enqueue", 1, 3);
        let dequeue = Operation::new("dequeue", 1, Value::Nil);
        let pair = Value::list([1.into(), 3.into()]);
        let one = Value::list([1.into()]);

        assert_eq!(Queue.step(&one, &enqueue), Some((pair.clone(), Value::Nil)));
        assert_eq!(Queue.step(&pair, &dequeue), Some((Value::list([3.into()]), 1.into())));
        assert_eq!(Queue.step_with_answer(&pair, &dequeue, &3.into()), None);
        assert_eq!(
            Queue.step_with_answer(&Value::list([]), &dequeue, &Value::Nil),
            Some(Value::list([]))
        );
        assert_eq!(Queue.step_with_answer(&one, &dequeue, &Value::Nil), None);
    }
}
