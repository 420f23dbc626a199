//! The names of messages in sentences.

use crate::trace::{Event, Fact};
use crate::words::Words;

impl Words<'_> {
    /// The name of the message of this kind that an event sends, delivers or loses:
    /// `AppendEntries`.
    #[must_use]
    pub fn message(&self, event: &Event, kind: &str) -> String {
        self.message_name(kind, self.message_content(event))
    }

    /// Like [`message`](Self::message), for a label: it never adds the word "message".
    #[must_use]
    pub fn message_type(&self, event: &Event, kind: &'static str) -> &'static str {
        self.protocol_name(kind, self.message_content(event)).unwrap_or(kind)
    }

    /// The protocol's name for a message with this kind and `Debug` text, or else its kind.
    pub(super) fn message_name(&self, kind: &str, content: &str) -> String {
        self.protocol_name(kind, content).map_or_else(|| format!("message {kind}"), str::to_owned)
    }

    /// The `Debug` text of the message that an event sends, delivers or loses; empty if unknown.
    fn message_content(&self, event: &Event) -> &str {
        let events = [Some(event), self.index.event(event.cause)].into_iter().flatten();
        let mut sent = events.filter(|event| matches!(event.fact, Fact::Sent { .. }));
        sent.find_map(|sent| self.descriptions?.get(&sent.number)).map_or("", String::as_str)
    }

    /// Looks up a message in the protocol's names. A key is a kind, or the start of a `Debug` text.
    fn protocol_name(&self, kind: &str, content: &str) -> Option<&'static str> {
        let fits = |key: &str| key == kind || (key.contains('(') && content.starts_with(key));
        let mut names = self.message_names.iter().copied().flatten();
        names.find(|(key, _)| fits(key)).map(|(_, name)| *name)
    }
}
