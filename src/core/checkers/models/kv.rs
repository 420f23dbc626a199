//! A string under a key, as in Porcupine's key-value model.

use std::sync::Arc;

use elara_base::history::{Operation, Value};
use elara_base::primitives::sorted::SortedSet;

use crate::models::{Effect, RemainingOperation, RequiredState, SequentialSpecification};

const GET: &str = "get";
const PUT: &str = "put";
const APPEND: &str = "append";

/// A string with `get`, `put` and `append`; empty until it is written. `nil` stands for the empty
/// string, and a number for its decimal digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Kv;

/// The value as a string; `None` for a list.
fn text(value: &Value) -> Option<Value> {
    match value {
        Value::Nil => Some(Value::from("")),
        Value::Int(number) => Some(Value::from(number.to_string().as_str())),
        Value::Text(_) => Some(value.clone()),
        Value::List(_) => None,
    }
}

impl SequentialSpecification for Kv {
    type State = Value;

    fn initial(&self) -> Value {
        Value::from("")
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        text(value)
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            GET => Some(Effect::ReadOnly),
            PUT | APPEND => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        match &*operation.function {
            GET => Some((state.clone(), state.clone())),
            PUT => Some((text(&operation.value)?, Value::Nil)),
            APPEND => match (state, text(&operation.value)?) {
                (Value::Text(front), Value::Text(back)) => {
                    Some((Value::Text([&**front, &*back].concat().into()), Value::Nil))
                }
                _ => None,
            },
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
        let agrees = operation.function != GET || Some(expected) == text(answer);
        agrees.then_some(next)
    }

    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Value> {
        match (&*operation.function, answer.and_then(text)) {
            (GET, Some(answer)) => RequiredState::Exactly(answer),
            (PUT, _) if text(&operation.value).is_some() => RequiredState::Any,
            _ => RequiredState::Depends,
        }
    }

    fn may_reach(&self, state: &Value, goal: &Value) -> bool {
        match (state, goal) {
            (Value::Text(state), Value::Text(goal)) => goal.starts_with(&**state),
            _ => true,
        }
    }

    /// The answer of each `get` must begin with the state or with the value of a remaining `put`,
    /// and continue with the values of remaining appends.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let Value::Text(state) = state else { return false };
        let lookahead = lookahead();
        let with_text = |function: &str| -> Vec<Piece<'_, 'a>> {
            let calls = lookahead.iter().filter(|next| next.operation.function == function);
            let pieces = calls.filter_map(|call| {
                let value = if function == GET { call.answer? } else { &call.operation.value };
                let Value::Text(text) = text(value)? else { return None };
                Some(Piece { call, text })
            });
            pieces.collect()
        };
        let [gets, puts, appends] = [GET, PUT, APPEND].map(with_text);

        gets.iter().filter(|get| get.call.is_required).any(|get| {
            let is_replaced = puts.iter().any(|put| put.call.must_precede(get.call));
            let puts = puts.iter().filter(|put| put.call.may_precede(get.call));
            let fronts = puts.map(|put| &put.text).chain((!is_replaced).then_some(state));
            let fronts = fronts.filter(|front| get.text.starts_with(&***front));
            !can_complete(get, fronts.map(|front| front.len()).collect(), &appends)
        })
    }
}

/// An operation, and the text that it stores or returns.
struct Piece<'p, 'a> {
    call: &'p RemainingOperation<'a>,
    text: Arc<str>,
}

/// Whether appends can extend a beginning of the answer of `get`, of one of these lengths, to the
/// whole answer. Each append may be used repeatedly, so `true` proves nothing.
fn can_complete(
    get: &Piece<'_, '_>,
    mut lengths: SortedSet<usize>,
    appends: &[Piece<'_, '_>],
) -> bool {
    while let Some(&length) = lengths.first() {
        let rest = &get.text[length..];
        if rest.is_empty() {
            return true;
        }
        for append in appends {
            if append.call.may_precede(get.call) && rest.starts_with(&*append.text) {
                lengths.insert(length + append.text.len());
            }
        }
        lengths.remove(&length);
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(state: &str, function: &'static str, value: impl Into<Value>) -> Option<Value> {
        let operation = Operation::new(function, 1, value);
        Kv.step(&state.into(), &operation).map(|(next, _)| next)
    }

    #[test]
    fn a_string_is_replaced_and_appended_to() {
        assert_eq!(after("", "append", "x"), Some("x".into()));
        assert_eq!(after("x", "append", 12), Some("x12".into()));
        assert_eq!(after("x", "put", "y"), Some("y".into()));
        assert_eq!(after("x", "put", Value::list([])), None);
        assert!(
            Kv.may_reach(&"x".into(), &"xy".into()) && !Kv.may_reach(&"y".into(), &"xy".into())
        );
    }

    #[test]
    fn nil_is_the_empty_string() {
        let get = Operation::new("get", 1, Value::Nil);
        assert_eq!(Kv.step_with_answer(&"".into(), &get, &Value::Nil), Some("".into()));
        assert_eq!(Kv.step_with_answer(&"x".into(), &get, &Value::Nil), None);
        assert_eq!(Kv.required_state(&get, Some(&Value::Nil)), RequiredState::Exactly("".into()));
    }

    #[test]
    fn only_lists_cannot_be_put() {
        let need = |value: Value| Kv.required_state(&Operation::new("put", 1, value), None);
        assert_eq!((need("x".into()), need(Value::Nil)), (RequiredState::Any, RequiredState::Any));
        assert_eq!(need(Value::list([])), RequiredState::Depends);
    }
}
