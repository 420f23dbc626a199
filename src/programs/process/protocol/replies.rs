//! The replies of a program to clients: their schemas, and their meaning.
//!
//! As in Maelstrom, a reply has the type of its request with `_ok`, `in_reply_to`, its results and
//! perhaps a `msg_id`, and no other field. An error may have any fields.

use elara_base::history::{Operation, Value, ValueShape};
use elara_base::node::Reply;
use elara_base::node::context::Machine;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::names::interned;
use elara_workloads::messages::{self, integer};
use serde_json::Value as Json;

use crate::protocol::{Message, excerpt};

// Maelstrom's error codes.
pub(crate) const NOT_SUPPORTED: u64 = 10;
const TEMPORARILY_UNAVAILABLE: u64 = 11;
pub(crate) const KEY_DOES_NOT_EXIST: u64 = 20;
pub(crate) const PRECONDITION_FAILED: u64 = 22;

/// The error codes after which an operation has definitely not taken effect. After any other code
/// its outcome is unknown: after a timeout (0), a crash (13), and every code that a program defines
/// itself.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// The meaning of a program's reply to an operation. `body` is that of the message.
/// An error says why the reply is malformed.
pub(crate) fn decode(
    operation: &Operation,
    message: &Message,
    body: &Json,
) -> Result<Reply, String> {
    if body["type"] == "error" {
        return Ok(decode_error(operation, body));
    }
    decode_result(operation, message, body).map(Reply::ok)
}

/// Reports a malformed reply, and returns the error that its client gets instead.
pub(crate) fn report_malformed(why: &str, machine: &mut Machine<'_>) -> Reply {
    let reason = interned(&format!("malformed reply: {why}"));
    machine.report(Incident::new(IncidentKind::Malformed, reason.into(), String::new()));
    Reply::Unknown(reason)
}

/// The meaning of a Maelstrom error. A read of a missing key succeeds, and returns nil.
fn decode_error(operation: &Operation, body: &Json) -> Reply {
    let text = match body["text"].as_str().filter(|text| !text.is_empty()) {
        Some(text) => interned(&excerpt(text)),
        None => interned(&format!("error {}", excerpt(&body["code"].to_string()))),
    };

    let function = operation.function.definition();
    let reads_key = || {
        function.argument == ValueShape::Nil && operation.key != Value::Nil && operation.is_read()
    };
    match body["code"].as_u64() {
        _ if function.ignores_error_codes => Reply::Unknown(text),
        Some(KEY_DOES_NOT_EXIST) if reads_key() => Reply::ok(Value::Nil),
        Some(TEMPORARILY_UNAVAILABLE) => Reply::Refused(text),
        Some(code) if DEFINITE_ERRORS.contains(&code) => Reply::Fail(text),
        _ => Reply::Unknown(text),
    }
}

/// The result in a reply that is not an error, or the reason why it is malformed.
fn decode_result(operation: &Operation, message: &Message, body: &Json) -> Result<Value, String> {
    let function = operation.function.definition();
    let field = result_field(&messages::request_type(operation), body, function.reply)?;
    let Some(name) = function.reply else { return Ok(Value::Nil) };

    // Parsing rounds integers above 64 bits, so keep such a result as the text that was sent.
    let is_opaque = function.result == ValueShape::Any && function.decode.is_none();
    if is_opaque && has_float(field) {
        return Ok(message.raw_field(name).map_or(Value::Nil, Value::from));
    }
    messages::result(operation, field)
}

/// Checks the type and the field names of a reply to a request of the type `kind`. Returns the
/// field whose name is in `result`; `null` for a reply that only acknowledges.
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
    if let Some(fields) = body.as_object()
        && let Some(name) = fields.keys().find(|name| !is_allowed(name))
    {
        return Err(format!("`{expected}` must not have the field `{}`", excerpt(name)));
    }

    // A `msg_id` is optional, but must be an integer.
    match body.get("msg_id") {
        Some(id) if !id.is_u64() => integer(id, "msg_id").map(|_| found),
        _ => Ok(found),
    }
}

/// Whether a value contains a floating-point number, which may be a rounded integer.
fn has_float(json: &Json) -> bool {
    match json {
        Json::Array(items) => items.iter().any(has_float),
        Json::Object(fields) => fields.values().any(has_float),
        other => other.is_f64(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(function: &str, workload: &str, body: &str) -> Reply {
        decoded(function, workload, body).expect("it is well-formed")
    }

    fn decoded(function: &str, workload: &str, body: &str) -> Result<Reply, String> {
        let message = Message::parse(&format!(r#"{{"src":"n0","dest":"c0","body":{body}}}"#));
        let message = message.expect("it is a message");
        let workload = elara_workloads::known(&[]).into_iter().find(|known| known.name == workload);
        let (_, function) = elara_workloads::resolve(workload.as_ref(), function);
        decode(&Operation::new(function, 0, 35), &message, &message.body())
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
            assert_eq!(decoded("read", "pn-counter", body), Err(problem.into()));
        }

        let empty = reply("read", "broadcast", r#"{"type":"read_ok","messages":null,"msg_id":3}"#);
        assert_eq!(empty, Reply::ok(Value::list([])));
    }

    #[test]
    fn the_text_of_an_error_is_not_taken_for_a_malformed_reply() {
        let body = r#"{"type":"error","code":13,"text":"malformed reply: x"}"#;
        assert_eq!(reply("write", "lin-kv", body), Reply::Unknown("malformed reply: x"));
    }

    #[test]
    fn only_the_whole_text_is_an_echo() {
        let echo =
            |text: &str| reply("echo", "echo", &format!(r#"{{"type":"echo_ok","echo":{text}}}"#));
        assert_eq!(echo(r#""Please echo 35""#), Reply::ok(35));
        assert_ne!(echo("35"), Reply::ok(35));
    }

    #[test]
    fn integers_above_64_bits_are_not_rounded() {
        let [first, second] = [1_u128 << 90, (1 << 90) + 1].map(|id| {
            reply("generate", "unique-ids", &format!(r#"{{"type":"generate_ok","id":[{id}]}}"#))
        });
        assert_ne!(first, second);
    }

    #[test]
    fn error_codes_determine_the_outcome() {
        let error = |function, workload, code: u64| {
            reply(function, workload, &format!(r#"{{"type":"error","code":{code},"text":"why"}}"#))
        };

        let write = |code| error("write", "lin-kv", code);
        assert_eq!([0, 13, 1_000].map(write), [const { Reply::Unknown("why") }; 3]);
        assert_eq!(
            [11, 20, 22].map(write),
            [Reply::Refused("why"), Reply::Fail("why"), Reply::Fail("why")]
        );
        assert_eq!(error("read", "lin-kv", 20), Reply::ok(Value::Nil));
        assert_eq!(error("add", "pn-counter", 22), Reply::Unknown("why"));
    }
}
