//! A lock.

use elara_base::history::{Operation, Value};

use crate::models::{Effect, RequiredState, SequentialSpecification};

const ACQUIRE: &str = "acquire";
const RELEASE: &str = "release";

/// A lock with `acquire` and `release`; free at first. The state is `nil`, or a list with the
/// owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mutex;

impl SequentialSpecification for Mutex {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            ACQUIRE | RELEASE => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        // The operation's value names the owner. A `release` without one frees any owner's lock.
        let owner = Value::list([operation.value.clone()]);
        let next = match &*operation.function {
            ACQUIRE => (*state == Value::Nil).then_some(owner),
            RELEASE if operation.value == Value::Nil => {
                (*state != Value::Nil).then_some(Value::Nil)
            }
            RELEASE => (*state == owner).then_some(Value::Nil),
            _ => None,
        };
        next.map(|next| (next, Value::Nil))
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        _answer: &Value,
    ) -> Option<Value> {
        self.step(state, operation).map(|(next, _)| next)
    }

    fn required_state(
        &self,
        operation: &Operation,
        _answer: Option<&Value>,
    ) -> RequiredState<Value> {
        match &*operation.function {
            ACQUIRE => RequiredState::Exactly(Value::Nil),
            RELEASE if operation.value != Value::Nil => {
                RequiredState::Exactly(Value::list([operation.value.clone()]))
            }
            _ => RequiredState::Depends,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_can_release_a_lock() {
        let after = |state: &Value, function, owner: Value| {
            Mutex.step(state, &Operation::new(function, 1, owner)).map(|(next, _)| next)
        };
        let held = Value::list([7.into()]);

        assert_eq!(after(&Value::Nil, "acquire", 7.into()), Some(held.clone()));
        assert_eq!(after(&held, "acquire", 7.into()), None);
        assert_eq!(after(&held, "release", 7.into()), Some(Value::Nil));
        assert_eq!(after(&held, "release", 8.into()), None);
        assert_eq!(after(&held, "release", Value::Nil), Some(Value::Nil));
        assert_eq!(after(&Value::Nil, "release", Value::Nil), None);
    }

    #[test]
    fn answers_are_ignored_and_the_needed_state_is_exact() {
        let acquire = Operation::new("acquire", 1, 7);
        let release = Operation::new("release", 1, 7);
        let held = Value::list([7.into()]);

        assert_eq!(Mutex.step_with_answer(&Value::Nil, &acquire, &"ok".into()), Some(held.clone()));
        assert_eq!(Mutex.step_with_answer(&held, &acquire, &"ok".into()), None);
        assert_eq!(Mutex.required_state(&acquire, None), RequiredState::Exactly(Value::Nil));
        assert_eq!(Mutex.required_state(&release, None), RequiredState::Exactly(held));

        let by_anyone = Operation::new("release", 1, Value::Nil);
        assert_eq!(Mutex.required_state(&by_anyone, None), RequiredState::Depends);
    }
}
