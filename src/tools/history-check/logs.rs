//! Histories of logs, in the form of Jepsen's and Maelstrom's Kafka workloads and in elara's.
//!
//! | function | in | invoked with | completed with |
//! |---|---|---|---|
//! | `send` | Jepsen | `[[:send key event]]` | `[[:send key [offset event]]]` |
//! | | elara | `[key, event]` | `[key, offset]` |
//! | `poll` | Jepsen | `[[:poll]]` | `[[:poll {key [[offset event] ...]}]]` |
//! | | elara | `[key, offset]` | `[key, [[offset, event], ...]]` |
//!
//! Operations on several logs have no key, and their values have the form that [`logs`] describes.
//! Jepsen does not record from which offsets its consumers poll; [`with_offsets`] adds them.

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions, logs};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_workloads::log::{ASSIGN, CRASH, SUBSCRIBE};
use elara_workloads::messages::map_key;

use crate::Origin;
use crate::recorded::HistoryEntry;

/// Parses the key and the value of an invocation or a response, in either form.
pub(super) fn key_and_value(
    function: &str,
    entry: &HistoryEntry,
) -> Result<(Value, Value), String> {
    let is_response = entry.phase == Phase::Ok;
    let found = match (function, entry.value.elements()) {
        (functions::LIST_COMMITTED_OFFSETS, offsets) if is_response => {
            parse_per_log(offsets, is_offset)
        }
        (functions::COMMIT_OFFSETS, offsets) => parse_per_log(offsets, is_offset),
        (ASSIGN | SUBSCRIBE | CRASH | functions::LIST_COMMITTED_OFFSETS, keys) => {
            Some((Value::Nil, Value::list(keys.iter().map(map_key))))
        }
        // Jepsen's form: one micro-operation, which starts with the name of the function.
        (_, [Value::List(step)]) if step.first() == Some(&function.into()) => {
            parse_micro_operation(function, &step[1..], entry.phase)
        }
        // elara's form.
        (_, [key @ (Value::Int(_) | Value::Text(_)), value]) => Some((map_key(key), value.clone())),
        (functions::POLL, logs) if entry.value != Value::Nil => {
            parse_per_log(logs, if is_response { is_event_list } else { is_offset })
        }
        _ => None,
    };

    found.ok_or_else(|| {
        let expected = match (function, is_response) {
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

/// Parses the arguments of one of Jepsen's micro-operations into a key and a value.
fn parse_micro_operation(
    function: &str,
    arguments: &[Value],
    phase: Phase,
) -> Option<(Value, Value)> {
    let is_response = phase == Phase::Ok;
    match (function, arguments) {
        (functions::SEND, [key, event]) if !is_response => Some((map_key(key), event.clone())),
        (functions::SEND, [key, result]) => match result.elements() {
            [offset @ (Value::Int(_) | Value::Nil), _] => Some((map_key(key), offset.clone())),
            _ => None,
        },
        (functions::POLL, result) if !is_response || result.is_empty() => {
            Some((Value::Nil, Value::Nil))
        }
        (functions::POLL, [Value::Nil]) => Some((Value::Nil, Value::list([]))),
        (functions::POLL, [Value::List(logs)]) => parse_per_log(logs, is_event_list),
        _ => None,
    }
}

/// Parses an operation on several logs, whose own key is nil. Returns `None` unless each pair is
/// `[key, value]` with a value that `fits`.
fn parse_per_log(pairs: &[Value], fits: fn(&Value) -> bool) -> Option<(Value, Value)> {
    let pairs = pairs.iter().map(|pair| match pair.elements() {
        [key, value] if fits(value) => Some(Value::list([map_key(key), value.clone()])),
        _ => None,
    });
    Some((Value::Nil, pairs.collect::<Option<Vec<_>>>()?.into()))
}

const fn is_offset(value: &Value) -> bool {
    value.as_int().is_some()
}

/// Whether it is nil, or a list of only `[offset, event]` pairs. `logs::events` skips all others.
fn is_event_list(value: &Value) -> bool {
    match value {
        Value::List(events) => logs::events(value).count() == events.len(),
        other => *other == Value::Nil,
    }
}

/// Whether this is a poll's response that omits the polled events. Maelstrom's `history.edn`
/// records its final polls like this, even though they returned events.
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
    // The next offset of each consumer in each log; `None` for a subscriber.
    let mut consumers: SortedMap<u64, Option<SortedMap<Value, i64>>> = SortedMap::new();

    for (position, event) in history.iter().enumerate() {
        if event.phase == Phase::Invoke {
            continue;
        }
        if lacks_result(event) {
            completed[position].phase = Phase::Info;
        }

        let is_ok = event.phase == Phase::Ok && !lacks_result(event);
        let invoked = Origin::invocation(event);
        let Operation { function, key, value: argument } = &history[invoked].operation;
        let offsets = consumers.entry(event.process).or_insert_with(|| Some(SortedMap::new()));

        match (&**function, offsets) {
            (SUBSCRIBE, offsets) => *offsets = None,
            (ASSIGN, offsets) => {
                let starts_at_zero = is_ok && origins[invoked].marks.seeks_to_beginning;
                let keys = if starts_at_zero { argument.elements() } else { &[] };
                *offsets = Some(keys.iter().map(|key| (key.clone(), 0)).collect());
            }
            (functions::POLL | CRASH, Some(offsets)) if !is_ok => offsets.clear(),
            (functions::POLL, Some(offsets)) if *key == Value::Nil && *argument == Value::Nil => {
                if !offsets.is_empty() {
                    completed[invoked].operation.value = logs::offset_list(offsets.iter());
                }
                // Move the consumer's offset in each log past the last event that it got.
                for (key, events) in logs::by_log(&event.operation) {
                    for (offset, _) in logs::events(events) {
                        let next = offsets.entry(key.clone()).or_insert(offset);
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
    let successful = |function: &'static str| {
        history
            .iter()
            .filter(move |event| event.phase == Phase::Ok && event.operation.function == function)
            .map(|event| &event.operation)
    };

    let polled: SortedSet<(&Value, i64)> = successful(functions::POLL)
        .flat_map(logs::by_log)
        .flat_map(|(key, events)| logs::events(events).map(move |(offset, _)| (key, offset)))
        .collect();

    let is_polled = |send: &&Operation| logs::offsets(send).any(|sent| polled.contains(&sent));
    successful(functions::SEND).filter(|send| !is_polled(send)).count() as u64
}

/// The last poll, if its consumer has sought to the beginning and nothing was sent since. That is
/// how Jepsen ends a test, after the system had time to recover.
pub(super) fn final_poll(history: &[HistoryEvent], origins: &[Origin]) -> Option<RequestId> {
    let is_poll = |event: &&HistoryEvent| event.operation.function == functions::POLL;
    let last = history.iter().rev().filter(is_poll).find(|event| event.phase == Phase::Ok)?;
    if lacks_result(last) {
        return None;
    }

    let is_send = |event: &HistoryEvent| {
        event.phase == Phase::Invoke && event.operation.function == functions::SEND
    };
    let mut since_last_send =
        history.iter().zip(origins).rev().take_while(|(event, _)| !is_send(event));
    let has_rewound = since_last_send
        .any(|(event, origin)| event.process == last.process && origin.marks.seeks_to_beginning);
    has_rewound.then_some(last.request)
}
