//! The messages of programs: JSON lines, as in Maelstrom.
//!
//! A message has a source, a destination and a body. The body has a type, and ids that match a response to its request. Source:
//! <https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md>.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};

use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use crate::history::{Operation, Value, functions};
use crate::kernel::ids::NodeId;
use crate::kernel::names::interned;
use crate::node::{self, Reply, ReplyToken, Request};

/// The destination of a program's claims.
pub const ELARA: &str = "elara";

/// The sender of `init` and `topology`. In Maelstrom it is a client, and some programs rely on the form of its name.
pub const SETUP_CLIENT: &str = "c99999";

/// The start of each text that the workload `echo` sends. A number follows.
const ECHO_PREFIX: &str = "Please echo ";

/// The differences between the messages of workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// A `read` has no key.
    Plain,
    /// Like `Plain`, and `topology` follows `init`.
    Broadcast,
    /// A `read` has a key.
    KeyValue,
    /// For services on tokio: requests and replies are [`operations`](crate::operations), and the output may have other lines.
    Service,
}

const TEMPORARILY_UNAVAILABLE: u64 = 11;
const KEY_DOES_NOT_EXIST: u64 = 20;

/// The error codes after which an operation has definitely not taken effect. After any other code its outcome is unknown: after
/// a timeout (0), a crash (13), and every code that a program defines itself.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// A message between programs, or between a client and a program.
#[derive(Clone, PartialEq)]
pub struct Message {
    /// The sender.
    pub(crate) source: String,
    /// The receiver.
    pub(crate) destination: String,
    /// The content.
    pub(crate) body: Json,
    /// The message as its sender wrote it. `body` has rounded the integers that do not fit 64 bits.
    line: String,
}

impl Message {
    /// A message that elara writes.
    #[must_use]
    pub fn new(source: String, destination: String, body: Json) -> Self {
        let line = json!({ "src": source, "dest": destination, "body": body }).to_string();
        Self { source, destination, body, line }
    }

    /// Parses a line of a program's output.
    ///
    /// # Errors
    /// The reason why the line is not a message.
    pub fn parse(line: &str) -> Result<Self, String> {
        let json: Json = serde_json::from_str(line).map_err(|error| error.to_string())?;
        let text = |name: &str| {
            let text = json[name].as_str().map(str::to_owned);
            text.ok_or_else(|| format!("it has no `{name}`"))
        };
        if !json["body"].is_object() {
            return Err("it has no `body`".to_owned());
        }
        Ok(Self {
            source: text("src")?,
            destination: text("dest")?,
            body: json["body"].clone(),
            line: line.trim().to_owned(),
        })
    }

    /// The message as a line of JSON.
    #[must_use]
    pub fn line(&self) -> &str {
        &self.line
    }

    /// The text of a field of the body, as the sender wrote it.
    fn raw_field(&self, name: &str) -> Option<&str> {
        type Fields<'a> = BTreeMap<String, &'a RawValue>;
        let message: Fields<'_> = serde_json::from_str(&self.line).ok()?;
        let body: Fields<'_> = serde_json::from_str(message.get("body")?.get()).ok()?;
        body.get(name).map(|value| value.get())
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.body)
    }
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.line().hash(state);
    }
}

impl node::Message for Message {
    fn kind(&self) -> &'static str {
        interned(self.body["type"].as_str().unwrap_or("message"))
    }

    fn size(&self) -> usize {
        self.line().len()
    }

    fn encode(&self, frame: &mut Vec<u8>) {
        frame.extend_from_slice(self.line().as_bytes());
    }
}

/// The name of a node, as programs see it.
#[must_use]
pub fn node_name(node: NodeId) -> String {
    format!("n{}", node.0 + 1)
}

/// The node with this name.
#[must_use]
pub fn node_of(name: &str) -> Option<NodeId> {
    let number: u32 = name.strip_prefix('n')?.parse().ok()?;
    number.checked_sub(1).map(NodeId)
}

/// The body of the first message to each program: its own name, and the names of all nodes.
#[must_use]
pub fn init(node: NodeId, nodes: &[NodeId]) -> Json {
    let nodes: Vec<String> = nodes.iter().copied().map(node_name).collect();
    json!({ "type": "init", "msg_id": 1, "node_id": node_name(node), "node_ids": nodes })
}

/// The body of a message with the neighbours of each node: all others.
#[must_use]
pub fn topology(nodes: &[NodeId]) -> Json {
    let others = |node: NodeId| -> Vec<String> {
        nodes.iter().copied().filter(|&other| other != node).map(node_name).collect()
    };
    let neighbours = nodes.iter().map(|&node| (node_name(node), json!(others(node))));
    json!({ "type": "topology", "msg_id": 2, "topology": neighbours.collect::<serde_json::Map<_, _>>() })
}

/// Converts a client's request to a message. The message id contains the attempt and whether it is a read, so any node can decode
/// the response. In `request`, clients are numbered after the `nodes`; in messages, from `c0`.
#[must_use]
pub fn encode_request(request: &Request, protocol: Protocol, node: NodeId, nodes: u32) -> Message {
    let Operation { function, key, value } = &request.operation;
    let (key, value) = (json!(key), json!(value));
    let mut body = match &**function {
        functions::CAS => {
            // Maelstrom never expects `null`. No client writes -1, so this operation fails and has no effect.
            let from = if value[0].is_null() { &json!(-1) } else { &value[0] };
            json!({ "type": "cas", "key": key, "from": from, "to": value[1] })
        }
        functions::WRITE => json!({ "type": "write", "key": key, "value": value }),
        functions::READ if protocol == Protocol::KeyValue => json!({ "type": "read", "key": key }),
        functions::TRANSACTION => json!({ "type": "txn", "txn": value }),
        "echo" => json!({ "type": "echo", "echo": format!("{ECHO_PREFIX}{value}") }),
        "broadcast" => json!({ "type": "broadcast", "message": value }),
        "add-element" => json!({ "type": "add", "element": value }),
        "add" => json!({ "type": "add", "delta": value }),
        "send" => json!({ "type": "send", "key": key.to_string(), "msg": value }),
        "poll" => json!({ "type": "poll", "offsets": { key.to_string(): value } }),
        functions::COMMIT_OFFSETS => {
            json!({ "type": "commit_offsets", "offsets": { key.to_string(): value } })
        }
        "list-committed-offsets" => {
            json!({ "type": "list_committed_offsets", "keys": [key.to_string()] })
        }
        other => json!({ "type": other }),
    };
    let is_read = function == functions::READ;
    body["msg_id"] = json!(request.token.attempt * 2 + u64::from(is_read));
    let source = format!("c{}", request.token.client - nodes);
    Message::new(source, node_name(node), body)
}

/// Converts a program's message to a reply to a client; `None` if it is not one.
#[must_use]
pub fn decode_reply(message: &Message, nodes: u32) -> Option<(ReplyToken, Reply)> {
    let client: u32 = message.destination.strip_prefix('c')?.parse().ok()?;
    let number = message.body["in_reply_to"].as_u64()?;
    let (attempt, is_read) = (number / 2, number % 2 == 1);
    let body = &message.body;
    let reply = if body["type"] == "error" {
        let text = interned(body["text"].as_str().unwrap_or("an error"));
        match body["code"].as_u64() {
            // The value of a missing key is nil.
            Some(KEY_DOES_NOT_EXIST) if is_read => Reply::ok(Value::Nil),
            Some(TEMPORARILY_UNAVAILABLE) => Reply::Refused(text),
            Some(code) if DEFINITE_ERRORS.contains(&code) => Reply::Fail(text),
            _ => Reply::Unknown(text),
        }
    } else if let Some(echo) = body.get("echo") {
        Reply::ok(decode_echo(echo))
    } else if body.get("id").is_some_and(has_float) {
        Reply::ok(message.raw_field("id").map_or(Value::Nil, Value::from))
    } else {
        let results = ["value", "messages", "txn", "id", "offset"];
        let result = results.into_iter().find_map(|name| body.get(name));
        // These results are maps by key, and elara requests a single key.
        let of_keys = ["msgs", "offsets"].into_iter().find_map(|name| body.get(name)?.as_object());
        let result = result.or_else(|| of_keys?.values().next());
        Reply::ok(result.map_or(Value::Nil, value_of))
    };
    Some((ReplyToken { client: nodes.checked_add(client)?, attempt }, reply))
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
fn value_of(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => Value::list(items.iter().map(value_of)),
        Json::Number(number) if number.is_i64() => Value::Int(number.as_i64().unwrap_or_default()),
        other => other.to_string().as_str().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::ids::RequestId;

    fn request_for(operation: Operation) -> Request {
        let id = RequestId { session: 1, sequence: 1 };
        Request { id, operation, token: ReplyToken { client: 7, attempt: 3 } }
    }

    fn message_for(operation: Operation) -> Message {
        encode_request(&request_for(operation), Protocol::KeyValue, NodeId(1), 5)
    }

    fn reply_to(body: Json) -> Option<(ReplyToken, Reply)> {
        decode_reply(&Message::new("n2".into(), "c2".into(), body), 5)
    }

    #[test]
    fn requests_have_the_format_of_maelstrom() {
        let cas = Operation::new(functions::CAS, 5, Value::list([1.into(), 2.into()]));
        let expected =
            r#"{"src":"c2","dest":"n2","body":{"type":"cas","key":5,"from":1,"to":2,"msg_id":6}}"#;
        assert_eq!(message_for(cas).line(), expected);
        let append = Value::list(["append".into(), 5.into(), 9.into()]);
        let txn = Operation::new(functions::TRANSACTION, Value::Nil, Value::list([append]));
        assert_eq!(
            message_for(txn).body,
            json!({ "type": "txn", "txn": [["append", 5, 9]], "msg_id": 6 })
        );
    }

    #[test]
    fn requests_contain_only_values_that_maelstrom_sends() {
        let cas = Operation::new(functions::CAS, 5, Value::list([Value::Nil, 2.into()]));
        assert_eq!(message_for(cas).body["from"], -1);
        assert_eq!(message_for(Operation::new("echo", 0, 35)).body["echo"], "Please echo 35");
        let read = request_for(Operation::new(functions::READ, 0, Value::Nil));
        let read = encode_request(&read, Protocol::Plain, NodeId(1), 5);
        assert_eq!(read.body, json!({ "type": "read", "msg_id": 7 }));
    }

    #[test]
    fn only_the_whole_text_is_an_echo() {
        let reply = |echo: Json| {
            reply_to(json!({ "type": "echo_ok", "in_reply_to": 6, "echo": echo })).map(|it| it.1)
        };
        assert_eq!(reply(json!("Please echo 35")), Some(Reply::ok(35)));
        assert_ne!(reply(json!(35)), Some(Reply::ok(35)));
    }

    #[test]
    fn integers_above_64_bits_are_not_rounded() {
        let [first, second] = [1_u128 << 90, (1 << 90) + 1].map(|id| {
            let line =
                format!(r#"{{"src":"n1","dest":"c0","body":{{"in_reply_to":2,"id":[{id}]}}}}"#);
            let message = Message::parse(&line).expect("it is a message");
            assert_eq!(message.line(), line);
            decode_reply(&message, 5)
        });
        assert_ne!(first, second);
    }

    #[test]
    fn error_codes_determine_the_outcome() {
        let error = |number: u64, code: u64| {
            reply_to(json!({ "type": "error", "in_reply_to": number, "code": code, "text": "why" }))
                .map(|(_, reply)| reply)
        };
        for indefinite in [0, 13, 1_000] {
            assert_eq!(error(6, indefinite), Some(Reply::Unknown("why")));
        }
        assert_eq!(error(6, 11), Some(Reply::Refused("why")));
        assert_eq!(error(6, 22), Some(Reply::Fail("why")));
        // The key is missing: a read returns nil, and a compare-and-set fails.
        assert_eq!(
            [error(7, 20), error(6, 20)],
            [Some(Reply::ok(Value::Nil)), Some(Reply::Fail("why"))]
        );
    }

    #[test]
    fn a_response_matches_its_attempt() {
        let read = message_for(Operation::new(functions::READ, 5, Value::Nil));
        let answer =
            reply_to(json!({ "type": "read_ok", "in_reply_to": read.body["msg_id"], "value": 4 }));
        assert_eq!(answer, Some((ReplyToken { client: 7, attempt: 3 }, Reply::ok(4))));
        assert_eq!(reply_to(json!({ "type": "gossip" })), None);
    }

    #[test]
    fn an_invalid_message_is_refused_with_a_reason() {
        assert_eq!(Message::parse(r#"{"src":"n1","body":{}}"#), Err("it has no `dest`".to_owned()));
        assert!(Message::parse("Hello").is_err());
    }
}
