//! The limits of a check of a bank's history, in which other tools may have left out much.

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
    let count = |phase| history.iter().filter(|it| it.phase == phase && is_transfer(it)).count();
    count(Phase::Invoke) - count(Phase::Ok) - count(Phase::Fail) <= UNKNOWN_TRANSFERS_MAX
}

/// The questions that a check of a bank leaves open.
pub(super) fn unchecked_properties(
    history: &[HistoryEvent],
    level: &Level,
    initial: Option<&Value>,
) -> Vec<String> {
    let mut open = Vec::from_iter(
        (level.name != NO_OVERDRAFT).then(|| "whether an account is overdrawn".to_owned()),
    );
    let answers = history.iter().filter(|event| event.phase == Phase::Ok);
    let early = answers.take_while(|event| is_transfer(event)).count() as u64;
    if !level.is_search() {
        open.insert(
            0,
            "whether each transfer took effect; `--consistency linearizable` checks that".into(),
        );
    } else if early > 0 && !matches!(initial, Some(Value::List(_))) {
        let transfers = count_of(early, "transfer");
        open.insert(
            0,
            format!(
                "{transfers} before the first read; `--initial \
            [[ACCOUNT,BALANCE],...]` gives the balances"
            ),
        );
    }
    open
}
