//! Accounts between which money is moved.

use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::sorted::SortedMap;

use crate::models::{Effect, RemainingOperation, SequentialSpecification};

/// A bank with `transfer` of `[from, to, amount]`, and `read` or `balances` of all accounts. An
/// account may be overdrawn. One that a read leaves out, or shows as nil, has the balance 0.
///
/// The state is `[[account, balance], ...]`, in order and without balances of 0. Until the first
/// read shows the balances, it is nil, or their total if that is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bank;

type Balances = SortedMap<Value, i64>;

/// The bounds on how far the balance of an account may be above the answer of a read.
#[derive(Default)]
struct Excess {
    least: i128,
    most: i128,
}

impl Excess {
    fn add_certain(&mut self, change: i128) {
        self.least += change;
        self.most += change;
    }

    /// Adds a change that may or may not happen.
    fn add_possible(&mut self, change: i128) {
        self.least += change.min(0);
        self.most += change.max(0);
    }
}

/// The balances in `[[account, balance], ...]`; `None` if the value has another form.
fn balances(value: &Value) -> Option<Balances> {
    let Value::List(pairs) = value else { return None };
    let entry = |pair: &Value| match pair.elements() {
        [account, Value::Nil] => Some((account.clone(), 0)),
        [account, Value::Int(balance)] => Some((account.clone(), *balance)),
        _ => None,
    };
    pairs.iter().map(entry).collect()
}

fn state_of(balances: Balances) -> Value {
    let pairs = balances.into_iter().filter(|(_, balance)| *balance != 0);
    Value::list(pairs.map(|(account, balance)| Value::list([account, balance.into()])))
}

/// The change of each account of a transfer; `None` for any other operation.
fn changes(operation: &Operation) -> Option<[(&Value, i64); 2]> {
    match (&*operation.function, operation.value.elements()) {
        (functions::TRANSFER, [from, to, Value::Int(amount)]) => {
            Some([(from, amount.checked_neg()?), (to, *amount)])
        }
        _ => None,
    }
}

impl Bank {
    /// The sum of the balances in `[[account, balance], ...]`; `None` if the value has another
    /// form, or the sum is too large.
    #[must_use]
    pub fn total(value: &Value) -> Option<i64> {
        balances(value)?.values().try_fold(0_i64, |sum, balance| sum.checked_add(*balance))
    }
}

impl SequentialSpecification for Bank {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        value.as_int().map(Value::Int).or_else(|| balances(value).map(state_of))
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            functions::READ | functions::BALANCES => Some(Effect::ReadOnly),
            functions::TRANSFER => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        if operation.function != functions::TRANSFER {
            return self.effect(operation).map(|_| (state.clone(), state.clone()));
        }

        // Before the first read the balances are unknown, and a transfer keeps their total.
        let Some(mut balances) = balances(state) else { return Some((state.clone(), Value::Nil)) };
        for (account, change) in changes(operation)? {
            let balance = balances.entry(account.clone()).or_default();
            *balance = balance.checked_add(change)?;
        }
        Some((state_of(balances), Value::Nil))
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        if operation.function == functions::TRANSFER {
            return self.step(state, operation).map(|(next, _)| next);
        }

        let read = state_of(balances(answer)?);
        let fits = match state {
            Value::Nil => true,
            Value::Int(total) => Self::total(answer) == Some(*total),
            _ => read == *state,
        };
        fits.then_some(read)
    }

    /// The next read must find each balance between the least and the most that the transfers
    /// before it can leave.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let Some(current) = balances(state) else { return false };
        let lookahead = lookahead();

        let is_read = |next: &&RemainingOperation<'_>| {
            next.is_required && next.operation.function != functions::TRANSFER
        };
        let deadline = |read: &&RemainingOperation<'_>| {
            let (_, end) = read.span;
            end
        };
        let Some(read) = lookahead.iter().filter(is_read).min_by_key(deadline) else {
            return false;
        };
        let Some(answer) = read.answer.and_then(balances) else { return false };

        // An account's excess is its balance, plus the transfers, minus the answer of the read.
        let mut excesses: SortedMap<&Value, Excess> = SortedMap::new();
        for (account, balance) in &current {
            excesses.entry(account).or_default().add_certain(i128::from(*balance));
        }
        for (account, balance) in &answer {
            excesses.entry(account).or_default().add_certain(-i128::from(*balance));
        }
        for transfer in lookahead.iter().filter(|next| next.may_precede(read)) {
            for (account, change) in changes(transfer.operation).into_iter().flatten() {
                let excess = excesses.entry(account).or_default();
                if transfer.must_precede(read) {
                    excess.add_certain(change.into());
                } else {
                    excess.add_possible(change.into());
                }
            }
        }

        // The read is impossible if some excess cannot be 0.
        excesses.values().any(|excess| excess.least > 0 || excess.most < 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(balances: [i64; 2]) -> Value {
        let pairs = (0..).zip(balances);
        Value::list(
            pairs.map(|(account, balance)| Value::list([Value::Int(account), balance.into()])),
        )
    }

    fn read(state: &Value, balances: [i64; 2]) -> Option<Value> {
        let read = Operation::new("read", Value::Nil, Value::Nil);
        Bank.step_with_answer(state, &read, &of(balances))
    }

    #[test]
    fn after_the_first_read_each_transfer_shows() {
        let transfer =
            Operation::new("transfer", Value::Nil, Value::list([0, 1, 3].map(Value::Int)));
        assert_eq!(Bank.step_with_answer(&Value::Nil, &transfer, &Value::Nil), Some(Value::Nil));

        let first = read(&Value::Nil, [3, 7]).expect("nobody has read before");
        let moved = Bank.step_with_answer(&first, &transfer, &Value::Nil).expect("it never fails");
        assert_eq!((read(&moved, [0, 10]), read(&moved, [3, 7])), (Some(moved.clone()), None));
    }

    #[test]
    fn a_bank_starts_with_a_total_or_with_balances() {
        let ten = Bank.initial_from(&10.into()).expect("it is a total");
        assert!(read(&ten, [12, -2]).is_some() && read(&ten, [3, 8]).is_none());

        let exact = Bank.initial_from(&of([10, 0])).expect("they are balances");
        assert!(read(&exact, [10, 0]).is_some() && read(&exact, [12, -2]).is_none());
        assert_eq!(Bank.initial_from(&"a".into()), None);
    }
}
