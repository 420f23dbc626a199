//! The messages of programs: JSON lines, as in Maelstrom.
//!
//! A message has a source, a destination and a body. The body has a type, and ids that match a response to its request. Source:
//! <https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md>.

pub mod checker;
mod kafka;
pub mod replies;
pub mod requests;
mod transactions;

use std::collections::BTreeMap;
use std::fmt;

use elara_base::node;
use elara_base::primitives::names::interned;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

/// The destination of a program's claims.
pub const ELARA: &str = "elara";

/// The differences between the messages of workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// There is no `read`.
    Plain,
    /// A `read` returns `messages`, and `topology` follows `init`.
    Broadcast,
    /// A `read` returns a list.
    Set,
    /// A `read` returns an integer.
    Counter,
    /// A `read` has a key.
    KeyValue,
    /// A read in a transaction returns a list.
    ListAppend,
    /// For services on tokio: requests and replies are [`operations`](crate::operations), and the output may have other lines.
    Service,
}

/// The fields of an object, each as its sender wrote it. Of two with the same name, the last one counts.
type RawFields<'a> = BTreeMap<String, &'a RawValue>;

/// A message between programs, or between a client and a program.
#[derive(Clone, PartialEq, Hash)]
pub struct Message {
    /// The sender.
    pub(crate) source: String,
    /// The receiver.
    pub(crate) destination: String,
    kind: &'static str,
    /// A JSON object. It stays text, so that integers above 64 bits are not rounded on their way.
    body: String,
}

impl Message {
    /// A message that elara writes.
    #[must_use]
    pub fn new(source: String, destination: String, body: &Json) -> Self {
        let kind = interned(body["type"].as_str().expect("each message of elara has a type"));
        Self { source, destination, kind, body: body.to_string() }
    }

    /// Parses a line of a program's output.
    ///
    /// # Errors
    /// The reason why the line is not a message.
    pub fn parse(line: &str) -> Result<Self, String> {
        let fields: RawFields<'_> =
            serde_json::from_str(line).map_err(|_| "it is not a JSON object")?;
        let text = |fields: &RawFields<'_>, name: &str| {
            let text =
                fields.get(name).and_then(|it| serde_json::from_str::<String>(it.get()).ok());
            text.ok_or_else(|| format!("it has no text as `{name}`"))
        };
        let body = fields.get("body").and_then(|body| serde_json::from_str(body.get()).ok());
        let body: RawFields<'_> = body.ok_or("it has no object as `body`")?;
        let (source, destination) = (text(&fields, "src")?, text(&fields, "dest")?);
        if let Some(name) =
            fields.keys().find(|it| !["src", "dest", "body", "id"].contains(&it.as_str()))
        {
            return Err(format!("`{name}` is outside of `body`"));
        }
        let kind = text(&body, "type").map_or("message", |kind| interned(&kind));
        let body = serde_json::to_string(&body).expect("it was JSON before");
        Ok(Self { source, destination, kind, body })
    }

    /// The message as a line for a program. Maelstrom numbers all messages, and some programs require that `id`.
    #[must_use]
    pub fn line(&self, id: u64) -> String {
        let (source, destination) = (json!(self.source), json!(self.destination));
        format!(r#"{{"id":{id},"src":{source},"dest":{destination},"body":{}}}"#, self.body)
    }

    /// The body; `null` if it is nested too deeply, or has a number that is too large.
    #[must_use]
    pub fn body(&self) -> Json {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// The text of a field of the body, as the sender wrote it.
    fn raw_field(&self, name: &str) -> Option<&str> {
        let body: RawFields<'_> = serde_json::from_str(&self.body).ok()?;
        body.get(name).map(|value| value.get())
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.body)
    }
}

impl node::Message for Message {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn size(&self) -> usize {
        self.source.len() + self.destination.len() + self.body.len()
    }
}

/// The start of a text from a program, short enough for a report, and without characters that would control a terminal.
pub(crate) fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 120;
    let printable = text.trim_end().chars().map(|it| if it.is_control() { ' ' } else { it });
    let mut excerpt: String = printable.take(CHARACTERS_MAX).collect();
    if text.trim_end().chars().nth(CHARACTERS_MAX).is_some() {
        excerpt += " ...";
    }
    excerpt
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_message_has_an_id_and_each_field_once() {
        let line = r#"{"src": "n0", "dest": "n1", "body": {"type": "a", "n": 1237940039285380274899124225, "type": "b"}}"#;
        let forwarded = Message::parse(line).expect("it is a message").line(7);
        assert_eq!(
            forwarded,
            r#"{"id":7,"src":"n0","dest":"n1","body":{"n":1237940039285380274899124225,"type":"b"}}"#
        );
    }

    #[test]
    fn an_invalid_message_is_refused_with_a_reason() {
        for (line, reason) in [
            ("Hello", "it is not a JSON object"),
            (r#"{"src":"n1","body":{}}"#, "it has no text as `dest`"),
            (r#"{"src":"n1","dest":"c1","body":null}"#, "it has no object as `body`"),
            (
                r#"{"src":"n1","dest":"c1","body":{},"in_reply_to":1}"#,
                "`in_reply_to` is outside of `body`",
            ),
        ] {
            assert_eq!(Message::parse(line), Err(reason.to_owned()));
        }
    }
}
