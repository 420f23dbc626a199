//! Histories of logs, in the form of Jepsen's and Maelstrom's Kafka workloads and in elara's.
//!
//! | function | Jepsen | elara |
//! |---|---|---|
//! | `send` | `[[:send key event]]`, then `[[:send key [offset event]]]` | `[key, event]`, then `[key, offset]` |
//! | `poll` | `[[:poll]]`, then `[[:poll {key [[offset event] ...]}]]` | `[key, offset]`, then `[key, [[offset, event], ...]]` |
//!
//! Jepsen's consumer polls all logs that are assigned to it, and does not record from which offsets. Such a poll has no key
//! here, until [`by_log`] makes one poll of each log out of it.

use crate::history::recorded::HistoryEntry;
use crate::history::{HistoryEvent, Operation, Phase, Value, functions};
use crate::kernel::ids::RequestId;
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::run::check::Origin;
use crate::run::check::shapes::{elements, map_key};

pub(super) const ASSIGN: &str = "assign";
pub(super) const SUBSCRIBE: &str = "subscribe";
pub(super) const CRASH: &str = "crash";

/// The key and the value of an invocation or an answer.
pub(super) fn key_and_value(
    function: &str,
    entry: &HistoryEntry,
) -> Result<(Value, Value), String> {
    let is_answer = entry.phase == Phase::Ok;
    let found = match (function, elements(&entry.value)) {
        (ASSIGN | SUBSCRIBE | CRASH, keys) => {
            Some((Value::Nil, Value::list(keys.iter().map(map_key))))
        }
        (_, [Value::List(step)]) if step.first() == Some(&function.into()) => {
            match (function, &step[1..]) {
                (functions::SEND, [key, event]) if !is_answer => {
                    Some((map_key(key), event.clone()))
                }
                (functions::SEND, [key, result]) => match elements(result) {
                    [offset @ (Value::Int(_) | Value::Nil), _] => {
                        Some((map_key(key), offset.clone()))
                    }
                    _ => None,
                },
                (functions::POLL, _) if !is_answer => Some((Value::Nil, Value::Nil)),
                (functions::POLL, [] | [Value::Nil]) => Some((Value::Nil, Value::list([]))),
                (functions::POLL, [Value::List(logs)]) if logs.iter().all(is_log) => {
                    Some((Value::Nil, Value::List(logs.clone())))
                }
                _ => None,
            }
        }
        (_, [key @ (Value::Int(_) | Value::Text(_)), value]) => Some((map_key(key), value.clone())),
        _ => None,
    };
    found.ok_or_else(|| {
        let expected = match (function, is_answer) {
            (functions::SEND, false) => "[[\"send\", key, event]] or [key, event]",
            (functions::SEND, true) => "[[\"send\", key, [offset, event]]] or [key, offset]",
            (functions::POLL, false) => "[[\"poll\"]] or [key, offset]",
            (functions::POLL, true) => {
                "[[\"poll\", {key: [[offset, event], ...]}]] or [key, [[offset, event], ...]]"
            }
            _ => "[key, value]",
        };
        format!("`{function}` has the value {}; expected {expected}", entry.value)
    })
}

/// Whether the value is `[key, [[offset, event], ...]]`.
fn is_log(value: &Value) -> bool {
    let is_event = |pair: &Value| matches!(elements(pair), [Value::Int(_), _]);
    match elements(value) {
        [_, Value::List(events)] => events.iter().all(is_event),
        [_, events] => *events == Value::Nil,
        _ => false,
    }
}

/// The history with one poll for each log and an offset in each poll, and the position in `history` of each of its events.
///
/// A consumer continues after the last event that it got. Its offset is not known after an assignment that does not seek to the
/// beginning, or after a poll that did not end ok; then the first event of the answer gives it.
pub(super) fn by_log(
    history: &[HistoryEvent],
    origins: &[Origin],
) -> (Vec<HistoryEvent>, Vec<usize>) {
    let mut split = (Vec::new(), Vec::new());
    let mut offsets: SortedMap<u64, SortedMap<Value, i64>> = SortedMap::new();
    for (position, event) in history.iter().enumerate() {
        let Operation { function, key, value } = &event.operation;
        let invoked = Origin::invocation(event);
        if *key != Value::Nil {
            split.extend([(event.clone(), position)]);
            continue;
        }
        if event.phase == Phase::Invoke {
            continue;
        }
        let known = offsets.entry(event.process).or_default();
        if event.phase != Phase::Ok || function != functions::POLL {
            known.clear();
            if event.phase == Phase::Ok && function == ASSIGN && origins[invoked].marks.rewinds {
                known.extend(
                    elements(&history[invoked].operation.value).iter().map(|key| (key.clone(), 0)),
                );
            }
            continue;
        }
        let mut logs: SortedMap<Value, &[Value]> =
            known.keys().map(|key| (key.clone(), &[][..])).collect();
        logs.extend(
            elements(value).iter().map(elements).map(|log| (map_key(&log[0]), elements(&log[1]))),
        );
        for (key, events) in logs {
            let polled = || events.iter().filter_map(|event| elements(event)[0].as_int());
            let Some(from) = known.get(&key).copied().or_else(|| polled().min()) else { continue };
            known.insert(
                key.clone(),
                polled().map(|last| last.saturating_add(1)).fold(from, i64::max),
            );
            for (position, value) in
                [(invoked, from.into()), (position, Value::list(events.iter().cloned()))]
            {
                let operation = Operation::new(functions::POLL, key.clone(), value);
                split.extend([(HistoryEvent { operation, ..history[position].clone() }, position)]);
            }
        }
    }
    split
}

/// How many acknowledged events no poll has returned, in a history [`by_log`].
pub(super) fn unpolled_events(history: &[HistoryEvent]) -> u64 {
    let answers = |function: &'static str| {
        let answers = history.iter().filter(|event| event.phase == Phase::Ok);
        answers.map(|event| &event.operation).filter(move |it| it.function == function)
    };
    let polled: SortedSet<(&Value, &Value)> = answers(functions::POLL)
        .flat_map(|poll| {
            elements(&poll.value).iter().filter_map(|it| Some((&poll.key, elements(it).first()?)))
        })
        .collect();
    answers(functions::SEND).filter(|send| !polled.contains(&(&send.key, &send.value))).count()
        as u64
}

/// The last poll, if its consumer has sought to the beginning and nothing was sent since. That is how Jepsen ends a test, after
/// the system had time to recover.
pub(super) fn final_poll(history: &[HistoryEvent], origins: &[Origin]) -> Option<RequestId> {
    let is_poll = |event: &&HistoryEvent| event.operation.function == functions::POLL;
    let last = history.iter().rev().filter(is_poll).find(|event| event.phase == Phase::Ok)?;
    let latest = history.iter().zip(origins).rev();
    let mut tail = latest.take_while(|(event, _)| {
        event.phase != Phase::Invoke || event.operation.function != functions::SEND
    });
    tail.any(|(event, origin)| event.process == last.process && origin.marks.rewinds)
        .then_some(last.request)
}
