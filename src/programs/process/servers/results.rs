//! The results that the program of a client prints.
//!
//! A result is a JSON object on one line. It has the fields of Maelstrom's reply without `type` and
//! `in_reply_to`, such as `{"value": 3}` or `{}`. Or it has one key for an operation that has not
//! succeeded, with the reason.

use elara_base::history::Operation;
use elara_base::node::Reply;
use elara_base::primitives::names::interned;
use elara_workloads::messages;
use serde_json::{Map, Value as Json};

use crate::protocol::{Message, excerpt, replies};

type ErrorReply = fn(&'static str) -> Reply;

/// The keys of an operation that has not succeeded: it was executed without an effect; it was not
/// executed; it may take effect.
const ERRORS: [(&str, ErrorReply); 3] =
    [("fail", Reply::Fail), ("refused", Reply::Refused), ("unknown", Reply::Unknown)];

/// The meaning of a line; `None` if it is no JSON object, and so a line of the log.
/// An error says why the result is malformed.
pub(super) fn decode(operation: &Operation, line: &str) -> Option<Result<Reply, String>> {
    let mut fields: Map<String, Json> = serde_json::from_str(line).ok()?;

    // If a result has several of these keys, take the last in `ERRORS`: `unknown` is always safe.
    for (key, reply) in ERRORS.into_iter().rev() {
        if let Some(reason) = fields.get(key).filter(|reason| !reason.is_null()) {
            let reason = reason.as_str().map_or_else(|| reason.to_string(), str::to_owned);
            let reason = if reason.is_empty() { key.to_owned() } else { excerpt(&reason) };
            return Some(Ok(reply(interned(&reason))));
        }
    }

    // Complete the result to a Maelstrom reply, so that the same code can decode it.
    let kind = messages::request_type(operation);
    fields.insert("type".into(), format!("{kind}_ok").into());
    let body = Json::Object(fields);
    let message = Message::new(String::new(), String::new(), &body);
    Some(replies::decode(operation, &message, &body))
}
