//! Histories of logs, in the form of Jepsen's and Maelstrom's Kafka workloads and in elara's.
//!
//! | function | in | invoked with | completed with |
//! |---|---|---|---|
//! | `send` | Jepsen | `[[:send key event]]` | `[[:send key [offset event]]]` |
//! | | elara | `[key, event]` | `[key, offset]` |
//! | `poll` | Jepsen | `[[:poll]]` | `[[:poll {key [[offset event] ...]}]]` |
//! | | elara | `[key, offset]` | `[key, [[offset, event], ...]]` |
//!
//! Operations on several logs have no key, and the values of [`logs`]. Jepsen does not record from
//! which offsets its consumers poll; [`with_offsets`] adds them.

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions, logs};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_workloads::log::{ASSIGN, CRASH, SUBSCRIBE};
use elara_workloads::messages::map_key;

use crate::Origin;
use crate::recorded::HistoryEntry;

/// The key and the value of an invocation or an answer.
pub(super) fn key_and_value(
    function: &str,
    entry: &HistoryEntry,
) -> Result<(Value, Value), String> {
    let is_answer = entry.phase == Phase::Ok;
    let found = match (function, entry.value.elements()) {
        (functions::LIST_COMMITTED_OFFSETS, offsets) if is_answer => of_logs(offsets, is_offset),
        (functions::COMMIT_OFFSETS, offsets) => of_logs(offsets, is_offset),
        (ASSIGN | SUBSCRIBE | CRASH | functions::LIST_COMMITTED_OFFSETS, keys) => {
            Some((Value::Nil, Value::list(keys.iter().map(map_key))))
        }
        (_, [Value::List(step)]) if step.first() == Some(&function.into()) => {
            match (function, &step[1..]) {
                (functions::SEND, [key, event]) if !is_answer => {
                    Some((map_key(key), event.clone()))
                }
                (functions::SEND, [key, result]) => match result.elements() {
                    [offset @ (Value::Int(_) | Value::Nil), _] => {
                        Some((map_key(key), offset.clone()))
                    }
                    _ => None,
                },
                (functions::POLL, result) if !is_answer || result.is_empty() => {
                    Some((Value::Nil, Value::Nil))
                }
                (functions::POLL, [Value::Nil]) => Some((Value::Nil, Value::list([]))),
                (functions::POLL, [Value::List(logs)]) => of_logs(logs, is_events),
                _ => None,
            }
        }
        (_, [key @ (Value::Int(_) | Value::Text(_)), value]) => Some((map_key(key), value.clone())),
        (functions::POLL, logs) if entry.value != Value::Nil => {
            of_logs(logs, if is_answer { is_events } else { is_offset })
        }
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
            _ => "[[key, offset], ...]",
        };
        format!("`{function}` has the value {}; expected {expected}", entry.value)
    })
}

/// The key and the value of an operation on several logs, if each pair is `[key, value]` with a
/// value that fits.
fn of_logs(pairs: &[Value], fits: fn(&Value) -> bool) -> Option<(Value, Value)> {
    let pairs = pairs.iter().map(|pair| match pair.elements() {
        [key, value] if fits(value) => Some(Value::list([map_key(key), value.clone()])),
        _ => None,
    });
    Some((Value::Nil, pairs.collect::<Option<Vec<_>>>()?.into()))
}

const fn is_offset(value: &Value) -> bool {
    value.as_int().is_some()
}

fn is_events(value: &Value) -> bool {
    match value {
        Value::List(events) => logs::events(value).count() == events.len(),
        other => *other == Value::Nil,
    }
}

/// Whether an event is the answer to a poll, without its events. Maelstrom's `history.edn` has its
/// final polls like this, though they returned events.
fn lacks_result(event: &HistoryEvent) -> bool {
    event.phase == Phase::Ok
        && event.operation == Operation::new(functions::POLL, Value::Nil, Value::Nil)
}

/// The history with the offsets of Jepsen's polls in their invocations, as far as they are known.
///
/// A consumer continues after the last event that it got. Its offsets are not known after an
/// assignment that does not seek to the beginning, or after a poll that did not end ok. With a
/// subscription they are never known: the system may move them.
pub(super) fn with_offsets(history: &[HistoryEvent], origins: &[Origin]) -> Vec<HistoryEvent> {
    let mut completed = history.to_vec();
    // `None` for a subscriber.
    let mut consumers: SortedMap<u64, Option<SortedMap<Value, i64>>> = SortedMap::new();
    for (line, event) in
        history.iter().enumerate().filter(|(_, event)| event.phase != Phase::Invoke)
    {
        let invoked = Origin::invocation(event);
        let Operation { function, key, value: argument } = &history[invoked].operation;
        let known = consumers.entry(event.process).or_insert_with(|| Some(SortedMap::new()));
        let is_ok = event.phase == Phase::Ok && !lacks_result(event);
        if lacks_result(event) {
            completed[line].phase = Phase::Info;
        }
        match (&**function, known) {
            (SUBSCRIBE, known) => *known = None,
            (ASSIGN, known) => {
                let rewinds = is_ok && origins[invoked].marks.rewinds;
                let keys = if rewinds { argument.elements() } else { &[] };
                *known = Some(keys.iter().map(|key| (key.clone(), 0)).collect());
            }
            (functions::POLL | CRASH, Some(known)) if !is_ok => known.clear(),
            (functions::POLL, Some(known)) if *key == Value::Nil && *argument == Value::Nil => {
                if !known.is_empty() {
                    completed[invoked].operation.value = logs::offset_list(known.iter());
                }
                for (key, events) in logs::by_log(&event.operation) {
                    for (offset, _) in logs::events(events) {
                        let next = known.entry(key.clone()).or_insert(offset);
                        *next = offset.saturating_add(1).max(*next);
                    }
                }
            }
            _ => {}
        }
    }
    completed
}

/// How many acknowledged events no poll has returned.
pub(super) fn unpolled_events(history: &[HistoryEvent]) -> u64 {
    let answers = |function: &'static str| {
        let answers = history.iter().filter(|event| event.phase == Phase::Ok);
        answers.map(|event| &event.operation).filter(move |it| it.function == function)
    };
    let polled: SortedSet<(&Value, i64)> = answers(functions::POLL)
        .flat_map(logs::by_log)
        .flat_map(|(key, events)| logs::events(events).map(move |(offset, _)| (key, offset)))
        .collect();
    let is_polled = |send: &&Operation| logs::offsets(send).any(|sent| polled.contains(&sent));
    answers(functions::SEND).filter(|send| !is_polled(send)).count() as u64
}

/// The last poll, if its consumer has sought to the beginning and nothing was sent since. That is
/// how Jepsen ends a test, after the system had time to recover.
pub(super) fn final_poll(history: &[HistoryEvent], origins: &[Origin]) -> Option<RequestId> {
    let is_poll = |event: &&HistoryEvent| event.operation.function == functions::POLL;
    let last = history.iter().rev().filter(is_poll).find(|event| event.phase == Phase::Ok)?;
    if lacks_result(last) {
        return None;
    }
    let latest = history.iter().zip(origins).rev();
    let mut tail = latest.take_while(|(event, _)| {
        event.phase != Phase::Invoke || event.operation.function != functions::SEND
    });
    tail.any(|(event, origin)| event.process == last.process && origin.marks.rewinds)
        .then_some(last.request)
}
