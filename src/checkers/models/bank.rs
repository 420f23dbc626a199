//! Accounts between which money is moved.

use crate::history::{Operation, Value, functions};
use crate::models::{Effect, RemainingOperation, SequentialSpecification, elements};

/// A bank with `transfer` and `read` of all balances. Only the total of the balances is checked: no transfer changes it. The
/// state is this total; it is nil until the first read sets it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bank;

/// The sum of the balances in `[[account, balance], ...]`; nil if the value has another form.
fn total(balances: &Value) -> Value {
    let balance = |pair: &Value| elements(pair).get(1)?.as_int();
    let mut balances = elements(balances).iter().map(balance);
    let sum = balances.try_fold(0_i64, |sum, balance| sum.checked_add(balance?));
    sum.map_or(Value::Nil, Value::Int)
}

impl SequentialSpecification for Bank {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        value.as_int().map(Value::Int)
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        // The state is the total: a transfer keeps it, and the first read sets it.
        match &*operation.function {
            functions::TRANSFER => Some(Effect::ReadOnly),
            functions::READ => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        self.effect(operation).map(|_| (state.clone(), state.clone()))
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        if operation.function != functions::READ {
            return Some(state.clone());
        }
        let total = total(answer);
        (*state == Value::Nil || total == *state).then_some(total)
    }

    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let has_other_total = |remaining: &RemainingOperation<'_>| {
            let is_read = remaining.is_required && remaining.operation.function == functions::READ;
            is_read && remaining.answer.is_some_and(|answer| total(answer) != *state)
        };
        *state != Value::Nil && lookahead().iter().any(has_other_total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_read_determines_the_total() {
        let balances = |balances: [i64; 2]| {
            Value::list(
                (0..)
                    .zip(balances)
                    .map(|(account, balance)| Value::list([Value::Int(account), balance.into()])),
            )
        };
        let read = Operation::new("read", Value::Nil, Value::Nil);
        let answered = |state: &Value, of| Bank.step_with_answer(state, &read, &balances(of));
        let ten = answered(&Value::Nil, [3, 7]).expect("nobody has read before");
        assert_eq!((&ten, answered(&ten, [12, -2])), (&Value::Int(10), Some(10.into())));
        assert_eq!(answered(&ten, [3, 8]), None);
        let transfer = Operation::new("transfer", Value::Nil, Value::Nil);
        assert_eq!(Bank.step_with_answer(&ten, &transfer, &Value::Nil), Some(ten));
        assert_eq!(
            (Bank.initial_from(&100.into()), Bank.initial_from(&"a".into())),
            (Some(100.into()), None)
        );
    }
}
