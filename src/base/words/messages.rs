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

    /// The protocol's name for a message with this `Debug` text, or else its variant, or else its
    /// kind. The kind alone may only name a wrapper, as in `Core(Append(..))`.
    pub(super) fn message_name(&self, kind: &str, content: &str) -> String {
        // The messages of clients hold their values, which are no names.
        let content = if matches!(kind, "request" | "reply") { "" } else { content };
        let head = content.split(['{', '[', '"']).next().unwrap_or_default();
        let mut variants = head.split(['(', ')', ' ', ',']);
        let names = self.system().message_names.iter().copied().flatten();
        let listed = |word| names.clone().find(|it| it.0 == word).map(|it| it.1);
        let letters = kind.replace('-', "");
        let is_kind =
            |it: &&str| it.starts_with(char::is_uppercase) && it.eq_ignore_ascii_case(&letters);
        let name =
            variants.clone().chain([kind]).find_map(listed).or_else(|| variants.find(is_kind));
        name.map_or_else(|| format!("message {kind}"), str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::Description;

    #[test]
    fn a_message_has_the_name_of_its_protocol_or_its_variant_or_its_kind() {
        static SYSTEM: Description = Description {
            message_names: &[&[("Append", "AppendEntries"), ("tcp-data", "TCP data")]],
            ..Description::new("own")
        };
        let words = Words::default().with_system(Some(&SYSTEM));
        for (kind, content, name) in [
            ("core", "Core(Append(AppendRequest { commit: 1 }))", "AppendEntries"),
            ("append", "Group(GroupId(1), Append(AppendRequest { commit: 1 }))", "AppendEntries"),
            ("start-view", "StartView { last: Append(1) }", "StartView"),
            ("tcp-data", "", "TCP data"),
            ("gossip", r#"{"type": "gossip", "text": "an Append here"}"#, "message gossip"),
            ("request", "Append 1 (s1.2)", "message request"),
        ] {
            assert_eq!(words.message_name(kind, content), name);
        }
    }
}
