//! The messages of programs: JSON lines, as in Maelstrom.
//!
//! A message has a source, a destination and a body. The body has a type, and ids that match a
//! response to its request. Source:
//! <https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md>.

pub mod checker;
pub mod replies;

use std::collections::BTreeMap;
use std::fmt;

use elara_base::node;
use elara_base::primitives::names::interned;
pub(crate) use elara_base::primitives::printable::excerpt;
use elara_base::primitives::printable::printable_line;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

/// The destination of a program's claims.
pub const ELARA: &str = "elara";

/// The maximum length of a line on standard output, in bytes. Without a limit, a program that never
/// ends its line would fill the memory.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 20;

/// The way in which a program gets its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// As Maelstrom's messages.
    Maelstrom,
    /// For services on tokio: requests and replies are [`operations`](crate::operations), and the
    /// output may have other lines.
    Service,
}

/// The fields of an object, each as its sender wrote it. Of two with the same name, the last one
/// counts.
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
                fields.get(name).and_then(|field| serde_json::from_str::<String>(field.get()).ok());
            text.ok_or_else(|| format!("it has no text as `{name}`"))
        };

        let body = fields.get("body").and_then(|body| serde_json::from_str(body.get()).ok());
        let body: RawFields<'_> = body.ok_or("it has no object as `body`")?;
        let source = text(&fields, "src")?;
        let destination = text(&fields, "dest")?;

        let is_allowed = |name: &str| ["src", "dest", "body", "id"].contains(&name);
        if let Some(name) = fields.keys().find(|name| !is_allowed(name)) {
            return Err(format!("`{}` is outside of `body`", excerpt(name)));
        }

        let kind = text(&body, "type").map_or("message", |kind| interned(&excerpt(&kind)));
        let body = serde_json::to_string(&body).expect("it was JSON before");
        Ok(Self { source, destination, kind, body })
    }

    /// The message as a line for a program. Maelstrom numbers all messages, and some programs
    /// require that `id`.
    #[must_use]
    pub fn line(&self, id: u64) -> String {
        let source = json!(self.source);
        let destination = json!(self.destination);
        format!(r#"{{"src":{source},"dest":{destination},"body":{},"id":{id}}}"#, self.body)
    }

    /// The body; `null` if elara cannot read it, because it is nested too deeply, say.
    #[must_use]
    pub fn body(&self) -> Json {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Checks that elara can read the body. Between nodes that does not matter, because the body
    /// stays text.
    ///
    /// # Errors
    /// A clause about the sender.
    pub(crate) fn check_readable(&self) -> Result<(), String> {
        serde_json::from_str::<Json>(&self.body).map(drop).map_err(|_| {
            format!(
                "sent {} a body that is nested more than 127 levels deep, or has an invalid number \
                 or text: {}",
                excerpt(&self.destination),
                excerpt(&self.body)
            )
        })
    }

    /// The text of a field of the body, as the sender wrote it.
    fn raw_field(&self, name: &str) -> Option<&str> {
        let body: RawFields<'_> = serde_json::from_str(&self.body).ok()?;
        body.get(name).map(|value| value.get())
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable_line(&self.body, usize::MAX))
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

#[cfg(test)]
mod tests {
    use elara_base::primitives::printable::EXCERPT_MAX;

    use super::*;

    #[test]
    fn a_forwarded_message_has_an_id_and_each_field_once() {
        let line = concat!(
            r#"{"src": "n0", "dest": "n1", "#,
            r#""body": {"type": "a", "n": 1237940039285380274899124225, "type": "b"}}"#
        );
        let forwarded = Message::parse(line).expect("it is a message").line(7);
        assert_eq!(
            forwarded,
            concat!(
                r#"{"src":"n0","dest":"n1","#,
                r#""body":{"n":1237940039285380274899124225,"type":"b"},"id":7}"#
            )
        );
    }

    #[test]
    fn a_deep_body_is_forwarded_but_not_read() {
        let nested = |depth: usize| {
            let value = "[".repeat(depth - 1) + &"]".repeat(depth - 1);
            let line = format!(r#"{{"src":"n0","dest":"c1","body":{{"value":{value}}}}}"#);
            Message::parse(&line).expect("it is a message")
        };
        assert_eq!(nested(127).check_readable(), Ok(()));
        assert!(nested(128).check_readable().is_err());
        assert!(nested(1_000_000).line(1).contains("]]},"));
    }

    #[test]
    fn an_excerpt_is_one_short_printable_line() {
        assert_eq!(excerpt("a\n\tb\x1b[1m\u{202e}\n"), "a  b\\u001b[1m\\u202e");
        assert_eq!(excerpt(&"é".repeat(EXCERPT_MAX)), "é".repeat(EXCERPT_MAX));
        assert_eq!(excerpt(&"é".repeat(EXCERPT_MAX + 1)), "é".repeat(EXCERPT_MAX) + " ...");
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
