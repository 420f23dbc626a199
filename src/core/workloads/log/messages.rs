//! The messages of the workload `kafka`. Its keys are strings, and each reply is a map by key.

use elara_base::history::{Operation, Value, logs};
use elara_base::primitives::printable::excerpt;
use serde_json::{Map, Value as Json, json};

use crate::messages::{integer, map_key, mismatch, value_of};

/// The fields of a poll or a commit.
pub(super) fn offsets(operation: &Operation) -> Json {
    let offsets = logs::by_log(operation).map(|(log, offset)| (name(log), json!(offset)));
    json!({ "offsets": offsets.collect::<Map<_, _>>() })
}

/// The name of a log in a message, which is always a string.
pub(super) fn name(log: &Value) -> String {
    match log {
        Value::Text(text) => text.to_string(),
        other => other.to_string(),
    }
}

/// The result of a poll, from the field `msgs` of its reply. Logs without events are left out.
pub(super) fn polled(poll: &Operation, msgs: &Json) -> Result<Value, String> {
    let requested = logs::by_log(poll).map(|(log, _)| log);
    let mut polled = by_log(msgs, "msgs", requested, events)?;
    polled.retain(|(_, events)| !events.elements().is_empty());

    if logs::is_consumer_poll(poll) {
        return Ok(pair_list(polled));
    }

    // Any other poll names one log, and its result is only the events of that log.
    let own = polled.into_iter().find(|(log, _)| *log == poll.key);
    Ok(own.map_or_else(|| Value::list([]), |(_, events)| events))
}

/// The result of `list-committed-offsets`, from the field `offsets` of its reply.
pub(super) fn committed(list: &Operation, offsets: &Json) -> Result<Value, String> {
    let offset = |json: &Json, name: &str| integer(json, name).map(Value::Int);
    by_log(offsets, "offsets", list.value.elements().iter(), offset).map(pair_list)
}

fn pair_list(pairs: Vec<(Value, Value)>) -> Value {
    Value::list(pairs.into_iter().map(|(log, value)| Value::list([log, value])))
}

/// The entries of the `map` in the reply's `field`, sorted by log. `read` converts one value, given
/// its name for error messages. The map may be `null`, as Go writes an empty one, and may have logs
/// that were not `requested`.
fn by_log<'a>(
    map: &Json,
    field: &str,
    requested: impl Iterator<Item = &'a Value>,
    read: impl Fn(&Json, &str) -> Result<Value, String>,
) -> Result<Vec<(Value, Value)>, String> {
    if !map.is_object() && !map.is_null() {
        return Err(format!("`{field}` is {}, not a map by key", excerpt(&map.to_string())));
    }

    let text_keys: Vec<&Value> = requested.filter(|log| matches!(log, Value::Text(_))).collect();
    let mut entries = Vec::new();
    for (key, json) in map.as_object().into_iter().flatten() {
        // "7" stands for log 7, unless the request has named a log "7".
        let text = Value::from(key.as_str());
        let log = if text_keys.contains(&&text) { text } else { map_key(&text) };
        let value = read(json, &format!("{field}[\"{}\"]", excerpt(key)))?;
        entries.push((log, value));
    }

    entries.sort_unstable();
    Ok(entries)
}

/// The events of one log: a list of `[offset, message]`, or `null` for none.
fn events(json: &Json, name: &str) -> Result<Value, String> {
    let items = match json {
        Json::Null => return Ok(Value::list([])),
        Json::Array(items) => items,
        other => return Err(mismatch(name, other, "a list")),
    };

    let is_event =
        |item: &Json| item.as_array().is_some_and(|pair| pair.len() == 2 && pair[0].is_i64());
    if let Some(wrong) = items.iter().find(|item| !is_event(item)) {
        let wrong = excerpt(&wrong.to_string());
        return Err(format!("`{name}` has {wrong}, not a pair of an integer offset and a message"));
    }
    Ok(value_of(json))
}

#[cfg(test)]
mod tests {
    use elara_base::history::functions;

    use super::*;

    fn operation(function: &'static str, value: &Json) -> Operation {
        Operation::new(function, Value::Nil, value_of(value))
    }

    #[test]
    fn keys_are_strings_in_requests_and_get_their_type_back_in_results() {
        let poll = operation(functions::POLL, &json!([[9, 2], [10, 0], ["7", 0]]));
        let offsets = json!({ "9": 2, "10": 0, "7": 0 });
        assert_eq!(super::offsets(&poll), json!({ "offsets": offsets }));

        let msgs = json!({ "10": [[0, 5]], "7": [[1, 6]], "9": [[2, 7]], "8": null, "x": [] });
        let expected = json!([[9, [[2, 7]]], [10, [[0, 5]]], ["7", [[1, 6]]]]);
        assert_eq!(polled(&poll, &msgs), Ok(value_of(&expected)));
        assert_eq!(polled(&poll, &Json::Null), Ok(Value::list([])));

        let single = Operation::new(functions::POLL, 10, 0);
        assert_eq!(polled(&single, &msgs), Ok(value_of(&json!([[0, 5]]))));
    }

    #[test]
    fn a_malformed_reply_is_refused_with_the_wrong_part() {
        let poll = operation(functions::POLL, &json!([[9, 2]]));
        for (msgs, problem) in [
            (json!([]), "`msgs` is [], not a map by key"),
            (json!({ "9": 4 }), "`msgs[\"9\"]` is 4, not a list"),
            (json!({ "9": [2, 7] }), "`msgs[\"9\"]` has 2, not a pair"),
            (json!({ "9": [[2, 7, 1]] }), "has [2,7,1], not a pair"),
            (json!({ "9": [["2", 7]] }), "has [\"2\",7], not a pair"),
        ] {
            assert!(polled(&poll, &msgs).is_err_and(|why| why.contains(problem)), "{msgs}");
        }

        let list = operation(functions::LIST_COMMITTED_OFFSETS, &json!([9]));
        assert_eq!(committed(&list, &json!({ "9": 3 })), Ok(value_of(&json!([[9, 3]]))));
        let problem = "`offsets[\"9\"]` is null, not an integer".to_owned();
        assert_eq!(committed(&list, &json!({ "9": null })), Err(problem));
    }
}
