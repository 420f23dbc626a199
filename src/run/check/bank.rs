//! Histories of banks: the forms of their values, and the check of the total alone, which is that of Jepsen's bank workload.

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::words::count_of;
use elara_checkers::Violation;
use elara_checkers::models::Bank;
use elara_checkers::recorded::{Counterexample, HistoryVerdict};

use crate::check::shapes::{field, map_key};
use crate::check::{Level, Origin};

/// The name of the model.
pub(super) const NAME: &str = "bank";
/// The name of the level that checks only the total.
pub(super) const TOTAL: &str = "constant-total";
/// With more transfers of unknown outcome, the default level is [`TOTAL`].
const UNKNOWN_TRANSFERS_MAX: usize = 10;

/// A transfer as `[from, to, amount]`. A value of an unknown form stays as it is.
pub(super) fn transfer(value: &Value) -> Value {
    let fields = ["from", "to", "amount"].map(|name| field(value, name));
    match (fields, value.elements()) {
        ([Some(from), Some(to), Some(amount)], _) | (_, [from, to, amount @ Value::Int(_)]) => {
            Value::list([map_key(from), map_key(to), amount.clone()])
        }
        _ => value.clone(),
    }
}

/// Balances, with the accounts as transfers name them.
pub(super) fn balances(value: &Value) -> Value {
    let Value::List(pairs) = value else { return value.clone() };
    Value::list(pairs.iter().map(|pair| match pair.elements() {
        [account, balance] => Value::list([map_key(account), balance.clone()]),
        _ => pair.clone(),
    }))
}

fn is_transfer(event: &HistoryEvent) -> bool {
    event.operation.function == functions::TRANSFER
}

/// Whether the event invokes a transfer that does not show its accounts and its amount.
pub(super) fn is_opaque_transfer(event: &HistoryEvent) -> bool {
    event.phase == Phase::Invoke
        && is_transfer(event)
        && !matches!(event.operation.value.elements(), [_, _, Value::Int(_)])
}

/// Whether a search for an order is likely to end: each transfer of unknown outcome doubles the states that it must try.
pub(super) fn is_searchable(history: &[HistoryEvent]) -> bool {
    let count = |phase| history.iter().filter(|it| it.phase == phase && is_transfer(it)).count();
    count(Phase::Invoke) - count(Phase::Ok) - count(Phase::Fail) <= UNKNOWN_TRANSFERS_MAX
}

/// Checks that all reads add up to the initial total, or else to that of the first read.
pub(super) fn check_total(history: &[HistoryEvent], initial: Option<&Value>) -> HistoryVerdict {
    let total =
        |balances: &Value| Bank::total(balances).expect("the shape of balances has a total");
    let events = history.iter().enumerate();
    let mut reads = events.filter(|(_, event)| event.phase == Phase::Ok && !is_transfer(event));
    let first = if initial.is_none() { reads.next().map(|(_, read)| read) } else { None };
    let expected = match (initial, first) {
        (Some(initial), _) => initial.as_int().or_else(|| Bank::total(initial)),
        (None, first) => first.map(|read| total(&read.operation.value)),
    };
    let mut reads = reads.peekable();
    let (Some(expected), Some(_)) = (expected, reads.peek()) else {
        return HistoryVerdict::Vacuous("no read has a total to be compared with".to_owned());
    };
    let Some((position, read)) = reads.find(|(_, read)| total(&read.operation.value) != expected)
    else {
        return HistoryVerdict::Ok;
    };
    let source = if first.is_some() { "in the first read" } else { "at the beginning" };
    let message = format!(
        "the balances that {} reads add up to {}, but to {expected} {source}",
        read.actor(),
        total(&read.operation.value)
    );
    let operations = first.into_iter().chain([read]).map(Origin::invocation).collect();
    let found = Counterexample::new(Violation::new(read.at, message), operations);
    HistoryVerdict::Violation(Counterexample { prefix: Some(position), ..found })
}

/// The questions that a check of a bank leaves open.
pub(super) fn left_open(
    history: &[HistoryEvent],
    level: &Level,
    initial: Option<&Value>,
) -> Vec<String> {
    let mut open = vec!["whether an account is overdrawn".to_owned()];
    let answers = history.iter().filter(|event| event.phase == Phase::Ok);
    let early = answers.take_while(|event| is_transfer(event)).count() as u64;
    if *level == Level::Total {
        open.insert(
            0,
            "whether each transfer took effect; `--consistency linearizable` checks that".into(),
        );
    } else if early > 0 && !matches!(initial, Some(Value::List(_))) {
        let transfers = count_of(early, "transfer");
        open.insert(0, format!("{transfers} before the first read; `--initial [[ACCOUNT,BALANCE],...]` gives the balances"));
    }
    open
}
