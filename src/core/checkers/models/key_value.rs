//! A value under a key, as elara's own systems serve it, and simpler registers.

use elara_base::history::functions::{APPEND, CAS, DELETE, INCREMENT, READ, READ_BOUNDED, WRITE};
use elara_base::history::{Operation, Value};

use crate::models::{Effect, RequiredState, SequentialSpecification};

/// A value under a key; `Nil` until it is written, and after it is deleted. Each variant knows
/// certain functions, and ignores the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyValue {
    functions: &'static [&'static str],
}

impl KeyValue {
    /// A register with `read` and `write`.
    pub const REGISTER: Self = Self { functions: &[READ, WRITE] };
    /// A register with `cas`, which has the value `[from, to]` and fails unless the register holds
    /// `from`.
    pub const CAS_REGISTER: Self = Self { functions: &[READ, WRITE, CAS] };
    /// All linearizable functions. Bounded and session reads are weaker by design.
    pub const ALL: Self = Self { functions: &[READ, WRITE, CAS, DELETE, INCREMENT, APPEND] };
    /// The same functions, and bounded reads, which are checked like other reads.
    pub const WITH_BOUNDED_READS: Self =
        Self { functions: &[READ, READ_BOUNDED, WRITE, CAS, DELETE, INCREMENT, APPEND] };
}

fn cas_arguments(operation: &Operation) -> Option<(&Value, &Value)> {
    let [from, to] = operation.value.elements() else { return None };
    Some((from, to))
}

impl SequentialSpecification for KeyValue {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        Some(value.clone())
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        let function = &*operation.function;
        let effect = match function {
            READ | READ_BOUNDED => Effect::ReadOnly,
            _ => Effect::Update,
        };
        self.functions.contains(&function).then_some(effect)
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let argument = &operation.value;
        match &*operation.function {
            READ | READ_BOUNDED => Some((state.clone(), state.clone())),
            WRITE => Some((argument.clone(), Value::Nil)),
            DELETE => Some((Value::Nil, Value::Nil)),
            CAS => {
                let (from, to) = cas_arguments(operation)?;
                (from == state).then(|| (to.clone(), Value::Nil))
            }
            INCREMENT => {
                let number = match state {
                    Value::Nil => 0,
                    other => other.as_int()?,
                };
                let sum = Value::Int(number.checked_add(argument.as_int()?)?);
                Some((sum.clone(), sum))
            }
            APPEND => {
                let list = match state {
                    Value::Nil => Value::list([argument.clone()]),
                    Value::List(values) => {
                        Value::list(values.iter().cloned().chain([argument.clone()]))
                    }
                    _ => return None,
                };
                Some((list.clone(), list))
            }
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
        let agrees = match (&*operation.function, answer) {
            (READ | READ_BOUNDED, _) | (INCREMENT, Value::Int(_)) | (APPEND, Value::List(_)) => {
                expected == *answer
            }
            // The other functions return nothing, or their argument.
            _ => true,
        };
        agrees.then_some(next)
    }

    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Value> {
        match (&*operation.function, answer) {
            (READ | READ_BOUNDED, Some(answer)) => RequiredState::Exactly(answer.clone()),
            (WRITE | DELETE, _) => RequiredState::Any,
            (CAS, _) => cas_arguments(operation)
                .map_or(RequiredState::Depends, |(from, _)| RequiredState::Exactly(from.clone())),
            (INCREMENT, Some(Value::Int(sum))) => {
                let before = operation.value.as_int().and_then(|added| sum.checked_sub(added));
                match before {
                    // 0 and a missing key give the same sum, so no single state is required.
                    None | Some(0) => RequiredState::Depends,
                    Some(before) => RequiredState::Exactly(before.into()),
                }
            }
            // The state was the answer without its last element. If that leaves nothing, the state
            // was nil or the empty list, so no single state is required.
            (APPEND, Some(Value::List(list))) => match &**list {
                [before @ .., last] if !before.is_empty() && *last == operation.value => {
                    RequiredState::Exactly(Value::list(before.iter().cloned()))
                }
                _ => RequiredState::Depends,
            },
            _ => RequiredState::Depends,
        }
    }

    /// Whether increments or appends may turn `state` into `goal`; `true` does not prove it. The
    /// other updates leave a state that does not depend on the one before.
    fn may_reach(&self, state: &Value, goal: &Value) -> bool {
        match (state, goal) {
            (Value::Nil, _) | (Value::Int(_), Value::Int(_)) => true,
            (Value::List(list), Value::List(goal)) => goal.starts_with(list),
            _ => state == goal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(
        state: impl Into<Value>,
        function: &'static str,
        value: Value,
    ) -> Option<(Value, Value)> {
        KeyValue::ALL.step(&state.into(), &Operation::new(function, 1, value))
    }

    #[test]
    fn each_function_has_its_effect() {
        let pair = |from: i64, to: i64| Value::list([Value::Int(from), Value::Int(to)]);
        assert_eq!(step(5, "read", Value::Nil), Some((5.into(), 5.into())));
        assert_eq!(step(5, "write", 7.into()), Some((7.into(), Value::Nil)));
        assert_eq!(step(5, "delete", Value::Nil), Some((Value::Nil, Value::Nil)));
        assert_eq!(step(5, "cas", pair(5, 7)), Some((7.into(), Value::Nil)));
        assert_eq!(step(5, "cas", pair(6, 7)), None);
        assert_eq!(step(5, "cas", 6.into()), None);

        assert_eq!(step(5, "increment", 2.into()), Some((7.into(), 7.into())));
        assert_eq!(step(Value::Nil, "increment", 2.into()), Some((2.into(), 2.into())));
        assert_eq!(step("five", "increment", 2.into()), None);

        let one = Value::list([Value::Int(1)]);
        assert_eq!(step(Value::Nil, "append", 1.into()), Some((one.clone(), one.clone())));
        assert_eq!(step(one, "append", 2.into()).map(|(state, _)| state), Some(pair(1, 2)));
        assert_eq!(step(5, "append", 1.into()), None);
        assert_eq!(step(5, "jump", Value::Nil), None);
    }

    #[test]
    fn only_answers_with_information_are_compared() {
        let answered = |function, state: Value, answer: Value| {
            KeyValue::ALL
                .step_with_answer(&state, &Operation::new(function, 1, 1), &answer)
                .is_some()
        };

        assert!(answered("read", 5.into(), 5.into()) && !answered("read", 5.into(), 6.into()));
        assert!(!answered("read", 5.into(), Value::Nil), "nil is a value that a read can return");
        assert!(answered("increment", 4.into(), 5.into()));
        assert!(!answered("increment", 5.into(), 5.into()));
        assert!(answered("increment", 5.into(), Value::Nil));
        assert!(answered("append", Value::Nil, Value::Nil));
        assert!(!answered("append", Value::Nil, Value::list([])));
        assert!(answered("write", 5.into(), 6.into()) && answered("delete", 5.into(), 6.into()));
    }

    #[test]
    fn functions_that_are_not_linearizable_are_ignored() {
        for function in ["read-bounded", "read-session", "open-session", "reconfigure"] {
            assert_eq!(KeyValue::ALL.effect(&Operation::new(function, 1, 1)), None);
        }

        let cas = Operation::new("cas", 1, 1);
        assert_eq!(KeyValue::REGISTER.effect(&cas), None);
        assert_eq!(KeyValue::CAS_REGISTER.effect(&cas), Some(Effect::Update));
    }

    #[test]
    fn functions_and_answers_determine_the_needed_state() {
        let need = |function, value: Value, answer: Option<Value>| {
            KeyValue::ALL.required_state(&Operation::new(function, 1, value), answer.as_ref())
        };

        assert_eq!(need("read", Value::Nil, Some(5.into())), RequiredState::Exactly(5.into()));
        let pair = Value::list([5.into(), 7.into()]);
        assert_eq!(need("cas", pair, None), RequiredState::Exactly(5.into()));
        assert_eq!(need("cas", 5.into(), None), RequiredState::Depends);
        assert_eq!(need("write", 5.into(), None), RequiredState::Any);
        assert_eq!(need("delete", Value::Nil, Some(Value::Nil)), RequiredState::Any);
        assert_eq!(need("increment", 5.into(), Some(5.into())), RequiredState::Depends);
    }
}
