//! The replies of a program to clients: their schemas, and their meaning.
//!
//! As in Maelstrom, a reply has the type of its request with `_ok`, `in_reply_to`, its results and perhaps a `msg_id`, and no
//! other field. An error may have any fields.

use elara_base::history::{Operation, Value, functions};
use elara_base::node::Reply;
use elara_base::primitives::names::interned;
use serde_json::Value as Json;

use crate::protocol::requests::{self, ECHO_PREFIX};
use crate::protocol::transactions::completed_transaction;
use crate::protocol::{Message, Protocol, excerpt, kafka};

/// The start of the reason why the outcome is unknown after a reply that does not fit its schema.
pub(crate) const MALFORMED: &str = "malformed reply: ";

const TEMPORARILY_UNAVAILABLE: u64 = 11;
const KEY_DOES_NOT_EXIST: u64 = 20;

/// The error codes after which an operation has definitely not taken effect. After any other code its outcome is unknown: after
/// a timeout (0), a crash (13), and every code that a program defines itself.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// The meaning of a program's reply to an operation. `body` is that of the message.
#[must_use]
pub fn decode(operation: &Operation, protocol: Protocol, message: &Message, body: &Json) -> Reply {
    if body["type"] == "error" {
        return decode_error(operation, protocol, body);
    }
    match result(operation, protocol, message, body) {
        Ok(value) => Reply::ok(value),
        Err(why) => Reply::Unknown(interned(&format!("{MALFORMED}{why}"))),
    }
}

fn decode_error(operation: &Operation, protocol: Protocol, body: &Json) -> Reply {
    // A program's own words must not pass for elara's finding.
    let is_usable = |text: &&str| !text.is_empty() && !excerpt(text).starts_with(MALFORMED);
    let text = match body["text"].as_str().filter(is_usable) {
        Some(text) => interned(&excerpt(text)),
        None => interned(&format!("error {}", excerpt(&body["code"].to_string()))),
    };
    match body["code"].as_u64() {
        // Maelstrom's clients of sets and counters do not look at the code.
        _ if matches!(protocol, Protocol::Set | Protocol::Counter) => Reply::Unknown(text),
        Some(KEY_DOES_NOT_EXIST)
            if protocol == Protocol::KeyValue && operation.function == functions::READ =>
        {
            Reply::ok(Value::Nil)
        }
        Some(TEMPORARILY_UNAVAILABLE) => Reply::Refused(text),
        Some(code) if DEFINITE_ERRORS.contains(&code) => Reply::Fail(text),
        _ => Reply::Unknown(text),
    }
}

/// The result in a reply that is not an error, or the reason why it is malformed.
fn result(
    operation: &Operation,
    protocol: Protocol,
    message: &Message,
    body: &Json,
) -> Result<Value, String> {
    let request = requests::body(operation, protocol);
    let kind = request["type"].as_str().expect("each request has a type");
    let field = |name| result_field(kind, body, Some(name));
    match (kind, protocol) {
        ("read", Protocol::Broadcast) => list(field("messages")?, "messages"),
        ("read", Protocol::Set) => list(field("value")?, "value"),
        ("read", Protocol::Counter) => integer(field("value")?, "value").map(Value::Int),
        ("read", _) => Ok(value_of(field("value")?)),
        ("echo", _) => Ok(decode_echo(field("echo")?)),
        ("generate", _) if has_float(field("id")?) => {
            Ok(message.raw_field("id").map_or(Value::Nil, Value::from))
        }
        ("generate", _) => Ok(value_of(field("id")?)),
        ("txn", _) => completed_transaction(operation, protocol, field("txn")?),
        ("send", _) => integer(field("offset")?, "offset").map(Value::Int),
        ("poll", _) => kafka::polled(operation, field("msgs")?),
        ("list_committed_offsets", _) => kafka::committed(operation, field("offsets")?),
        _ => result_field(kind, body, None).map(|_| Value::Nil),
    }
}

/// Checks the type and the names of the fields of a reply to a request of this kind. Returns its field `result`; `null` for a
/// reply that only acknowledges.
pub(crate) fn result_field<'a>(
    kind: &str,
    body: &'a Json,
    result: Option<&str>,
) -> Result<&'a Json, String> {
    let expected = format!("{kind}_ok");
    if body["type"] != expected.as_str() {
        return Err(format!(
            "its `type` is {}, not \"{expected}\"",
            excerpt(&body["type"].to_string())
        ));
    }
    let found = match result {
        Some(name) => {
            body.get(name).ok_or_else(|| format!("`{expected}` lacks the field `{name}`"))?
        }
        None => &Json::Null,
    };
    let is_allowed =
        |name: &str| ["type", "in_reply_to", "msg_id"].contains(&name) || result == Some(name);
    if let Some((name, _)) =
        body.as_object().into_iter().flatten().find(|(name, _)| !is_allowed(name))
    {
        return Err(format!("`{expected}` must not have the field `{}`", excerpt(name)));
    }
    match body.get("msg_id") {
        Some(id) if !id.is_u64() => integer(id, "msg_id").map(|_| found),
        _ => Ok(found),
    }
}

pub(super) fn integer(json: &Json, name: &str) -> Result<i64, String> {
    json.as_i64()
        .ok_or_else(|| format!("`{name}` is {}, not an integer", excerpt(&json.to_string())))
}

/// A list may be `null`, as Go writes an empty one.
fn list(json: &Json, name: &str) -> Result<Value, String> {
    match json {
        Json::Null => Ok(Value::list([])),
        Json::Array(_) => Ok(value_of(json)),
        _ => Err(format!("`{name}` is {}, not a list", excerpt(&json.to_string()))),
    }
}

/// The number of the request that has this text. Anything else becomes text, so that it equals no request's number.
fn decode_echo(echo: &Json) -> Value {
    let number = echo.as_str().and_then(|text| text.strip_prefix(ECHO_PREFIX)?.parse().ok());
    number.map_or_else(|| echo.to_string().as_str().into(), Value::Int)
}

/// Whether a value contains a floating-point number, which may be a rounded integer.
fn has_float(json: &Json) -> bool {
    match json {
        Json::Array(items) => items.iter().any(has_float),
        Json::Object(fields) => fields.values().any(has_float),
        other => other.is_f64(),
    }
}

/// Converts JSON to a history value. Other types, such as objects, become text.
pub(super) fn value_of(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => Value::list(items.iter().map(value_of)),
        other => other.as_i64().map_or_else(|| other.to_string().as_str().into(), Value::Int),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(function: &'static str, protocol: Protocol, body: &str) -> Reply {
        let message = Message::parse(&format!(r#"{{"src":"n0","dest":"c0","body":{body}}}"#));
        let message = message.expect("it is a message");
        decode(&Operation::new(function, 0, 35), protocol, &message, &message.body())
    }

    #[test]
    fn a_reply_must_fit_its_schema() {
        for (body, problem) in [
            (r#"{"type":"ok","value":1}"#, r#"its `type` is "ok", not "read_ok""#),
            (r#"{"type":"read_ok"}"#, "`read_ok` lacks the field `value`"),
            (r#"{"type":"read_ok","value":1.0}"#, "`value` is 1.0, not an integer"),
            (r#"{"type":"read_ok","value":1,"key":0}"#, "`read_ok` must not have the field `key`"),
            (r#"{"type":"read_ok","value":1,"msg_id":null}"#, "`msg_id` is null, not an integer"),
        ] {
            let expected = interned(&format!("{MALFORMED}{problem}"));
            assert_eq!(reply("read", Protocol::Counter, body), Reply::Unknown(expected));
        }
        let empty =
            reply("read", Protocol::Broadcast, r#"{"type":"read_ok","messages":null,"msg_id":3}"#);
        assert_eq!(empty, Reply::ok(Value::list([])));
    }

    #[test]
    fn the_text_of_an_error_is_not_taken_for_a_malformed_reply() {
        let body = format!(r#"{{"type":"error","code":13,"text":"{MALFORMED}from a peer"}}"#);
        assert_eq!(reply("write", Protocol::KeyValue, &body), Reply::Unknown("error 13"));
    }

    #[test]
    fn only_the_whole_text_is_an_echo() {
        let echo = |text: &str| {
            reply("echo", Protocol::Plain, &format!(r#"{{"type":"echo_ok","echo":{text}}}"#))
        };
        assert_eq!(echo(r#""Please echo 35""#), Reply::ok(35));
        assert_ne!(echo("35"), Reply::ok(35));
    }

    #[test]
    fn integers_above_64_bits_are_not_rounded() {
        let [first, second] = [1_u128 << 90, (1 << 90) + 1].map(|id| {
            reply("generate", Protocol::Plain, &format!(r#"{{"type":"generate_ok","id":[{id}]}}"#))
        });
        assert_ne!(first, second);
    }

    #[test]
    fn error_codes_determine_the_outcome() {
        let error = |function, protocol, code: u64| {
            reply(function, protocol, &format!(r#"{{"type":"error","code":{code},"text":"why"}}"#))
        };
        let write = |code| error("write", Protocol::KeyValue, code);
        assert_eq!([0, 13, 1_000].map(write), [const { Reply::Unknown("why") }; 3]);
        assert_eq!(
            [11, 20, 22].map(write),
            [Reply::Refused("why"), Reply::Fail("why"), Reply::Fail("why")]
        );
        assert_eq!(error("read", Protocol::KeyValue, 20), Reply::ok(Value::Nil));
        assert_eq!(error("add", Protocol::Counter, 22), Reply::Unknown("why"));
    }
}
