//! A violation in the terms of a client: an old value, an impossible sum, or an unexplained answer.

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions, logs};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TracedOperation;
use elara_base::words::format_duration;
use elara_base::words::operations::{answer, noun};
use elara_checkers::Violation;

use crate::proof::TracedHistory;
use crate::proof::staleness::{StaleRead, ends_before, replaced, returned};

/// The headline for a read of a counter, if the value is outside the range that the additions until
/// then can give.
pub(super) fn impossible_sum(
    history: &TracedHistory<'_>,
    read: &TracedOperation<'_>,
) -> Option<String> {
    let found = i128::from(returned(read)?.as_int()?);
    let (end, _) = read.end?;
    let mut updates = history.words.index().operations_on(&read.invoked.operation.key, end.number);
    updates.retain(|update| {
        !update.invoked.operation.is_read()
            && update.ended().is_none_or(|end| end.phase != Phase::Fail)
    });
    if updates.is_empty() {
        return None;
    }

    let mut least = 0;
    let mut greatest = 0;
    for update in updates {
        let Operation { function, value, .. } = &update.invoked.operation;
        if !matches!(&**function, "add" | functions::INCREMENT) {
            return None;
        }

        // An addition that was not acknowledged before the read may count or not.
        let delta = i128::from(value.as_int()?);
        let is_certain = ends_before(update, read);
        least += if is_certain { delta } else { delta.min(0) };
        greatest += if is_certain { delta } else { delta.max(0) };
    }

    let limit = if found < least {
        format!("at least {least}")
    } else if found > greatest {
        format!("at most {greatest}")
    } else {
        return None;
    };
    let request = history.words.request(read.invoked.request);
    Some(format!("{request} returns {found}, but the additions until then come to {limit}"))
}

/// The headline for an answer that no `order` explains.
pub(super) fn unexplained_answer(
    history: &TracedHistory<'_>,
    wrong: &TracedOperation<'_>,
    order: &str,
) -> Option<String> {
    let answer = answer(&wrong.invoked.operation, &wrong.succeeded()?.operation);
    let outcome = match answer {
        Some(result) => format!("returns {result}"),
        None => "succeeds".to_owned(),
    };
    let request = history.words.request(wrong.invoked.request);
    Some(format!("{request} {outcome}, which no {order} explains"))
}

/// `3 ms after`, or `right after`.
pub(super) fn time_after(earlier: Instant, later: Instant) -> String {
    if earlier == later {
        "right after".into()
    } else {
        format!("{} after", format_duration(later.since(earlier)))
    }
}

/// The headline for a read or a CAS that has found an old value.
pub(super) fn stale_read(
    history: &TracedHistory<'_>,
    read: &TracedOperation<'_>,
    stale: &StaleRead<'_>,
) -> Option<String> {
    let update = stale.missed.invoked;
    let acknowledged = stale.missed.ended()?;
    let after = time_after(acknowledged.at, read.invoked.at);
    let update_noun = match (&*update.operation.function, &acknowledged.operation.value) {
        (functions::WRITE, value) => format!("write of {value}"),
        (functions::DELETE, _) => "deletion".into(),
        (functions::INCREMENT, Value::Int(sum)) => format!("increment to {sum}"),
        _ => noun(&update.operation),
    };

    let allowed = if stale.allowed.is_zero() {
        String::new()
    } else {
        format!(", though the staleness bound is {}", format_duration(stale.allowed))
    };

    let reader = history.words.client(read.invoked.client);
    let writer = history.words.client(update.client);
    let key = &update.operation.key;
    let finds = match returned(read) {
        Some(value) => format!("{reader} reads {value} from key {key}"),
        None => format!("{reader}'s CAS finds {} in key {key}", replaced(read)?),
    };
    Some(format!("{finds}, {after} {writer}'s {update_noun} was acknowledged{allowed}"))
}

/// Whether clients can still read the updates that a durability `violation` reports as lost.
///
/// That is so if a final read, from the time `final_reads` on, shows one of them, and no final read
/// shows the loss. The node that answered then does not follow the last leader.
#[must_use]
pub fn is_still_read(
    history: &[HistoryEvent],
    final_reads: Instant,
    violation: &Violation,
) -> bool {
    let lost: SortedSet<RequestId> = violation.requests.iter().copied().collect();
    let mut invoked = SortedMap::new();
    let mut lost_updates = Vec::new();
    let mut last_updates = SortedMap::new();
    let mut is_shown = false;

    for event in history {
        let Operation { key, value: result, .. } = &event.operation;
        if event.phase == Phase::Invoke {
            invoked.insert(event.process, event);
            continue;
        }
        let Some(call) = invoked.remove(&event.process) else { continue };
        if event.phase != Phase::Ok {
            continue;
        }

        if !call.operation.is_read() {
            last_updates.insert(key, call.request);
            if lost.contains(&call.request) {
                lost_updates.push((call, result));
            }
        } else if call.at >= final_reads {
            let of_key = lost_updates.iter().filter(|(update, _)| update.operation.key == *key);
            for (update, answer) in of_key {
                let is_last = last_updates.get(key) == Some(&update.request);
                if shows(result, &update.operation, answer, is_last) {
                    is_shown = true;
                } else if is_last {
                    // No later update explains why the read lacks this one, so it shows the loss.
                    return false;
                }
            }
        }
    }
    is_shown
}

/// Whether the result `read` shows an update that returned `answer`. `is_last` says whether it is
/// the last successful update of its key. Sums and deletions are not unique, so they count only
/// then.
fn shows(read: &Value, update: &Operation, answer: &Value, is_last: bool) -> bool {
    match &*update.function {
        functions::CAS => update.value.elements().last() == Some(read),
        functions::APPEND => read.elements().contains(&update.value),
        functions::SEND => logs::events(read).any(|(_, event)| *event == update.value),
        functions::INCREMENT => is_last && read == answer,
        functions::DELETE => is_last && *read == Value::Nil,
        _ => *read == update.value,
    }
}
