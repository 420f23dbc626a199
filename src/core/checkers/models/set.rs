//! A set of values.

mod reduction;

use elara_base::history::{Operation, Value, functions};

use crate::models::{
    Effect, KeptOperation, RemainingOperation, RequiredState, SequentialSpecification,
};

const ADD: &str = "add";
const REMOVE: &str = "remove";

/// A set with `add`, `remove` and `read`; empty at first. The state is the list of its elements in
/// order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Set;

/// The elements in order. Duplicates are kept, so a list with duplicates equals no state.
fn sorted(list: &Value) -> Option<Value> {
    let Value::List(values) = list else { return None };
    let mut values = values.to_vec();
    values.sort();
    Some(Value::list(values))
}

impl SequentialSpecification for Set {
    type State = Value;

    fn initial(&self) -> Value {
        Value::list([])
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        let mut members = sorted(value)?.elements().to_vec();
        members.dedup();
        Some(Value::list(members))
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            functions::READ => Some(Effect::ReadOnly),
            ADD | REMOVE => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let members = state.elements();
        let element = &operation.value;

        let next = match (&*operation.function, members.binary_search(element)) {
            (functions::READ, _) => return Some((state.clone(), state.clone())),
            (ADD, Err(position)) => {
                let (front, back) = members.split_at(position);
                Value::list(front.iter().chain([element]).chain(back).cloned())
            }
            (REMOVE, Ok(position)) => {
                Value::list(members[..position].iter().chain(&members[position + 1..]).cloned())
            }
            (ADD, Ok(_)) | (REMOVE, Err(_)) => state.clone(),
            _ => return None,
        };
        Some((next, Value::Nil))
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        let (next, expected) = self.step(state, operation)?;
        let agrees = operation.function != functions::READ || Some(expected) == sorted(answer);
        agrees.then_some(next)
    }

    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Value> {
        match (&*operation.function, answer.and_then(sorted)) {
            (functions::READ, Some(answer)) => RequiredState::Exactly(answer),
            _ => RequiredState::Depends,
        }
    }

    /// The answer of a remaining read may differ from this state, or from the effect of a change
    /// that must precede the read. If no remaining operation can cause the difference, this state
    /// is a dead end.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let lookahead = lookahead();
        let mut reads = lookahead
            .iter()
            .filter(|next| next.is_required && next.operation.function == functions::READ);

        reads.any(|read| {
            let Some(answer) = read.answer.and_then(sorted) else { return false };
            is_impossible(read, answer.elements(), state.elements(), &lookahead)
        })
    }

    fn reduce<'a>(
        &self,
        initial: &Value,
        history: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> Option<Vec<KeptOperation>> {
        Some(reduction::reduce(initial.elements(), &history()))
    }
}

/// Whether a read can never get `answer`, given the current `members` and the next operations. Both
/// lists of elements are sorted.
fn is_impossible(
    read: &RemainingOperation<'_>,
    answer: &[Value],
    members: &[Value],
    lookahead: &[RemainingOperation<'_>],
) -> bool {
    let contains = |sorted: &[Value], element: &Value| sorted.binary_search(element).is_ok();
    let may_happen_before = |function: &str, element: &Value| {
        lookahead.iter().any(|update| {
            update.operation.function == function
                && update.operation.value == *element
                && update.may_precede(read)
        })
    };

    // The answer lacks an element that nothing removes, or has one that nothing adds.
    let is_missing =
        |element: &Value| !contains(answer, element) && !may_happen_before(REMOVE, element);
    let is_extra =
        |element: &Value| !contains(members, element) && !may_happen_before(ADD, element);
    if members.iter().any(is_missing) || answer.iter().any(is_extra) {
        return true;
    }

    // The answer lacks the effect of an update that must precede it, and that nothing undoes.
    let is_lost = |update: &RemainingOperation<'_>| {
        let element = &update.operation.value;
        match &*update.operation.function {
            ADD => is_missing(element),
            REMOVE => contains(answer, element) && !may_happen_before(ADD, element),
            _ => false,
        }
    };
    lookahead.iter().any(|update| update.must_precede(read) && is_lost(update))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(values: &[i64]) -> Value {
        Value::list(values.iter().copied().map(Value::Int))
    }

    #[test]
    fn elements_are_added_and_removed_once() {
        let after = |state: &[i64], function, value: i64| {
            Set.step(&list(state), &Operation::new(function, 1, value)).map(|(next, _)| next)
        };
        assert_eq!(after(&[1, 3], "add", 2), Some(list(&[1, 2, 3])));
        assert_eq!(after(&[1, 3], "add", 3), Some(list(&[1, 3])));
        assert_eq!(after(&[1, 3], "remove", 1), Some(list(&[3])));
        assert_eq!(after(&[1, 3], "remove", 2), Some(list(&[1, 3])));
    }

    #[test]
    fn a_read_lists_the_elements_in_any_order_but_each_once() {
        let read = Operation::new("read", 1, Value::Nil);
        let answered =
            |answer: &Value| Set.step_with_answer(&list(&[1, 3]), &read, answer).is_some();
        assert!(answered(&list(&[3, 1])));
        assert!(!answered(&list(&[3, 1, 1])) && !answered(&list(&[1])) && !answered(&Value::Nil));
    }

    #[test]
    fn an_initial_value_has_each_element_once() {
        assert_eq!(Set.initial_from(&list(&[3, 1, 3])), Some(list(&[1, 3])));
    }

    #[test]
    fn a_read_needs_the_elements_that_it_lists() {
        let need = |function, answer: &Value| {
            Set.required_state(&Operation::new(function, 1, 3), Some(answer))
        };
        assert_eq!(need("read", &list(&[3, 1])), RequiredState::Exactly(list(&[1, 3])));
        assert_eq!(need("read", &Value::Nil), RequiredState::Depends);
        assert_eq!(need("add", &list(&[3])), RequiredState::Depends);
    }
}
