//! A counter.

use elara_base::history::{Operation, Value, functions};

use crate::models::{Effect, RemainingOperation, RequiredState, SequentialSpecification};

const ADD: &str = "add";

/// A counter with `read`, `add` and `increment`; 0 at first. An addition beyond 64 bits fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counter;

impl SequentialSpecification for Counter {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Int(0)
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        value.as_int().map(Value::Int)
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            functions::READ => Some(Effect::ReadOnly),
            ADD | functions::INCREMENT => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let sum = |delta: i64| Some(Value::Int(state.as_int()?.checked_add(delta)?));
        match (&*operation.function, &operation.value) {
            (functions::READ, _) => Some((state.clone(), state.clone())),
            (ADD, Value::Int(delta)) => sum(*delta).map(|sum| (sum, Value::Nil)),
            (functions::INCREMENT, Value::Nil) => sum(1).map(|sum| (sum.clone(), sum)),
            (functions::INCREMENT, Value::Int(delta)) => sum(*delta).map(|sum| (sum.clone(), sum)),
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
        // `add` returns nothing. `increment` returns the new sum, but a history may omit it.
        let ignores_answer = match &*operation.function {
            ADD => true,
            functions::INCREMENT => *answer == Value::Nil,
            _ => false,
        };
        (ignores_answer || expected == *answer).then_some(next)
    }

    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Value> {
        match (&*operation.function, answer) {
            (functions::READ, Some(answer)) => RequiredState::Exactly(answer.clone()),
            (functions::INCREMENT, Some(Value::Int(sum))) => {
                let delta =
                    if operation.value == Value::Nil { Some(1) } else { operation.value.as_int() };
                let before = delta.and_then(|delta| sum.checked_sub(delta));
                before.map_or(RequiredState::Depends, |before| {
                    RequiredState::Exactly(Value::Int(before))
                })
            }
            _ => RequiredState::Depends,
        }
    }

    /// Each read must return a number between the least and the most that the additions before it
    /// can leave.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let Some(current) = state.as_int() else { return false };
        let (reads, updates): (Vec<_>, Vec<_>) =
            lookahead().into_iter().partition(|next| next.operation.function == functions::READ);
        let additions: Vec<_> = updates
            .iter()
            .map(|update| (update, i128::from(update.operation.value.as_int().unwrap_or(1))))
            .collect();

        reads.iter().filter(|read| read.is_required).any(|read| {
            let Some(answer) = read.answer.and_then(Value::as_int) else { return true };
            let mut least = i128::from(current);
            let mut most = least;
            for &(addition, delta) in &additions {
                if addition.must_precede(read) {
                    least += delta;
                    most += delta;
                } else if addition.may_precede(read) {
                    least += delta.min(0);
                    most += delta.max(0);
                }
            }
            !(least..=most).contains(&i128::from(answer))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_increments_return_the_sum() {
        let add = Operation::new("add", 1, -2);
        assert_eq!(Counter.step(&5.into(), &add), Some((3.into(), Value::Nil)));
        assert_eq!(Counter.step_with_answer(&5.into(), &add, &(-2).into()), Some(3.into()));

        let increment = Operation::new("increment", 1, Value::Nil);
        assert_eq!(Counter.step(&5.into(), &increment), Some((6.into(), 6.into())));
        assert_eq!(Counter.step_with_answer(&5.into(), &increment, &7.into()), None);
        assert_eq!(Counter.step_with_answer(&5.into(), &increment, &Value::Nil), Some(6.into()));
        assert_eq!(
            Counter.required_state(&increment, Some(&6.into())),
            RequiredState::Exactly(5.into())
        );
        assert_eq!(Counter.step(&i64::MAX.into(), &increment), None);
    }

    #[test]
    fn answers_reveal_the_number_before_the_operation() {
        let read = Operation::new("read", 1, Value::Nil);
        assert_eq!(Counter.step(&5.into(), &read), Some((5.into(), 5.into())));
        assert_eq!(Counter.step_with_answer(&5.into(), &read, &Value::Nil), None);
        assert_eq!(
            Counter.required_state(&read, Some(&5.into())),
            RequiredState::Exactly(5.into())
        );

        let increment = Operation::new("increment", 1, 2);
        assert_eq!(Counter.step(&5.into(), &increment), Some((7.into(), 7.into())));
        assert_eq!(
            Counter.required_state(&increment, Some(&7.into())),
            RequiredState::Exactly(5.into())
        );
        assert_eq!(Counter.required_state(&increment, Some(&Value::Nil)), RequiredState::Depends);
        assert_eq!(
            Counter.required_state(&increment, Some(&i64::MIN.into())),
            RequiredState::Depends
        );
    }
}
