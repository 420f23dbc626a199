//! The names of messages in sentences.

use crate::trace::{Event, Fact};
use crate::words::Words;

impl Words<'_> {
    /// The name of the message of this kind that an event sends, delivers or loses: `AppendEntries`.
    #[must_use]
    pub fn message(&self, event: &Event, kind: &str) -> String {
        let sent = [Some(event), self.index.event(event.cause)].into_iter().flatten();
        let mut sent = sent.filter(|it| matches!(it.fact, Fact::Sent { .. }));
        let content = sent.find_map(|it| self.descriptions?.get(&it.number));
        self.message_name(kind, content.map_or("", String::as_str))
    }

    /// The protocol's name for a message with this kind and `Debug` text, or else its kind.
    pub(super) fn message_name(&self, kind: &str, content: &str) -> String {
        let fits = |key: &str| key == kind || key.contains('(') && content.starts_with(key);
        let listed = self.message_names.iter().copied().flatten().find(|it| fits(it.0));
        listed.map_or_else(|| format!("message {kind}"), |it| it.1.to_owned())
    }
}
