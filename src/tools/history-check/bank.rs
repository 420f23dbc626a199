//! The limits of checking a bank history. Other tools often record too little for a full check.

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::words::count_of;
use elara_workloads::bank::NO_OVERDRAFT;
use elara_workloads::level::Level;

/// With more transfers of unknown outcome, the default level checks only the total.
const UNKNOWN_TRANSFERS_MAX: usize = 10;

fn is_transfer(event: &HistoryEvent) -> bool {
    event.operation.function == functions::TRANSFER
}

/// Whether the event invokes a transfer that does not show its accounts and its amount.
pub(super) fn is_opaque_transfer(event: &HistoryEvent) -> bool {
    event.phase == Phase::Invoke
        && is_transfer(event)
        && !matches!(event.operation.value.elements(), [_, _, Value::Int(_)])
}

/// Whether a search for an order is likely to end: each transfer of unknown outcome doubles the
/// states that it must try.
pub(super) fn is_searchable(history: &[HistoryEvent]) -> bool {
    let count =
        |phase| history.iter().filter(|event| event.phase == phase && is_transfer(event)).count();
    count(Phase::Invoke) - count(Phase::Ok) - count(Phase::Fail) <= UNKNOWN_TRANSFERS_MAX
}

/// The properties of a bank that a check at `level` does not cover.
pub(super) fn unchecked_properties(
    history: &[HistoryEvent],
    level: &Level,
    initial: Option<&Value>,
) -> Vec<String> {
    let completions = history.iter().filter(|event| event.phase == Phase::Ok);
    // The transfers that succeeded before the first read, when no balances were known yet.
    let early_transfers = completions.take_while(|event| is_transfer(event)).count() as u64;
    let has_initial_balances = matches!(initial, Some(Value::List(_)));

    let mut unchecked = Vec::new();
    if !level.is_search() {
        unchecked.push(
            "whether each transfer took effect; `--consistency linearizable` checks that".into(),
        );
    } else if early_transfers > 0 && !has_initial_balances {
        let transfers = count_of(early_transfers, "transfer");
        unchecked.push(format!(
            "{transfers} before the first read; `--initial [[ACCOUNT,BALANCE],...]` gives the \
             balances"
        ));
    }
    if level.name != NO_OVERDRAFT {
        unchecked.push("whether an account is overdrawn".to_owned());
    }
    unchecked
}
