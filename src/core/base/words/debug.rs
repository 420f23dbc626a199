//! The `Debug` text of a node's message in plain words, for readers who need not know Rust.
//!
//! ```text
//! Append(AppendRequest { generation: Generation(2), commit: Some(LogIndex(7)), to: NodeId(0) })
//! append (generation 2, commit 7, to n1)
//! ```

mod composite;

use crate::primitives::ids::NodeId;
use crate::words::Words;
pub use crate::words::debug::composite::{Brackets, Composite, PartLabel};

/// A value that is nested deeper stays as it is.
const DEPTH_MAX: usize = 16;

/// The names that only wrap their content, and are left out.
const WRAPPERS: [&str; 5] = ["Some", "Int", "Text", "List", "Box"];

/// The types of numbers that are left out after the name of a field, which explains them. Any other
/// name may be a variant, which says more.
const NUMBERS: [&str; 3] = ["Generation", "LogIndex", "LocalTime"];

/// The names around a value, which may make the name of its own type redundant.
#[derive(Clone, Copy, Default)]
struct Enclosing<'a> {
    /// The field that has the value; empty if there is none.
    field: &'a str,
    /// The tuple variant around the value; empty if there is none.
    variant: &'a str,
    depth: usize,
}

impl Enclosing<'_> {
    /// Whether the name of a type can be left out. That is so if it repeats its variant, as in
    /// `Append(AppendRequest { .. })`; if its field explains it, as in `commit: LogIndex(7)`; or if
    /// it only wraps a value, like `Some`.
    fn makes_redundant(self, composite: &Composite<'_>) -> bool {
        let name = composite.name;
        let repeats_variant =
            composite.is_struct() && !self.variant.is_empty() && name.starts_with(self.variant);
        let repeats_field = !self.field.is_empty()
            && (NUMBERS.contains(&name) || name.eq_ignore_ascii_case(self.field));
        repeats_variant || repeats_field || WRAPPERS.contains(&name)
    }
}

impl Words<'_> {
    /// A `Debug` text in plain words: `Vote { to: NodeId(0) }` becomes `vote (to n1)`. Any text
    /// that does not begin like one, such as a program's JSON, stays as it is.
    #[must_use]
    pub fn plain(&self, text: &str) -> String {
        let name = Composite::parse(text).map_or(text, |composite| composite.name);
        if is_type_name(name) && name.contains(char::is_lowercase) {
            self.plain_field("", text)
        } else {
            text.to_owned()
        }
    }

    /// The `Debug` text of a field's value, in plain words: for the field `commit`,
    /// `Some(LogIndex(7))` becomes `7`. `field` is empty for a value that is in no field.
    #[must_use]
    pub fn plain_field(&self, field: &str, text: &str) -> String {
        self.plain_value(text, Enclosing { field, ..Enclosing::default() })
    }

    /// One value of a `Debug` text in plain words: a node by its name, a variant in lower case, a
    /// struct or a list part by part, and `1..=3` as `1 to 3`. Anything else stays as it is.
    fn plain_value(&self, text: &str, around: Enclosing<'_>) -> String {
        if around.depth == DEPTH_MAX {
            return text.to_owned();
        }
        if let Some(node) = node_id(text) {
            return self.node(node);
        }
        if is_type_name(text) {
            return lowercase_words(text);
        }
        if let Some(composite) = Composite::parse(text) {
            return self.plain_composite(&composite, around);
        }

        match text.split_once("..=") {
            Some((first, last)) if !text.contains('"') => {
                let inner = Enclosing { depth: around.depth + 1, ..around };
                format!("{} to {}", self.plain_value(first, inner), self.plain_value(last, inner))
            }
            _ => text.to_owned(),
        }
    }

    /// A struct, a tuple or a collection in plain words: its name, unless that is redundant, and
    /// then its parts, separated by commas.
    fn plain_composite(&self, composite: &Composite<'_>, around: Enclosing<'_>) -> String {
        let is_tuple_variant = composite.brackets == Brackets::Round && !composite.name.is_empty();
        let inner = Enclosing { depth: around.depth + 1, ..Enclosing::default() };
        let variant = if is_tuple_variant { composite.name } else { "" };

        let parts = composite.parts.iter().map(|&(label, value)| match label {
            PartLabel::Field(field) => {
                let value = self.plain_value(value, Enclosing { field, ..inner });
                format!("{} {value}", field.replace('_', " "))
            }
            PartLabel::Key(key) => {
                format!("{} {}", self.plain_value(key, inner), self.plain_value(value, inner))
            }
            PartLabel::Member(member) => self.plain_value(member, inner),
            // The value of a wrapper is still that of the field around it.
            PartLabel::Only => {
                self.plain_value(value, Enclosing { field: around.field, variant, ..inner })
            }
            PartLabel::Position(_) | PartLabel::Index(_) => {
                self.plain_value(value, Enclosing { variant, ..inner })
            }
        });
        let parts = parts.collect::<Vec<_>>().join(", ");

        // A tuple variant loses its brackets, and a struct gets round ones. A truncated text has no
        // closing bracket.
        let (open, close) = match composite.brackets {
            Brackets::Round if is_tuple_variant => ("", ""),
            Brackets::Curly if !composite.is_struct() => ("{", "}"),
            Brackets::Round | Brackets::Curly => ("(", ")"),
            Brackets::Square => ("[", "]"),
        };
        let close = if composite.is_truncated { "" } else { close };

        if composite.name.is_empty() || around.makes_redundant(composite) {
            format!("{open}{parts}{close}")
        } else {
            format!("{} {open}{parts}{close}", lowercase_words(composite.name))
        }
    }
}

/// The innermost name in the `Debug` text of a node's value, in plain words: `Engine(PingTimeout)`
/// becomes `ping timeout`. Such a text is the only name that a node's timer has.
pub(super) fn rust_name(text: &str) -> String {
    let mut inner = text;
    // Descend into the first field of each tuple variant, while that begins with a name. A node's
    // id is an argument, and not a name.
    while let Some(composite) = Composite::parse(inner)
        && composite.brackets == Brackets::Round
        && let Some(&(_, first)) = composite.parts.first()
        && first.starts_with(char::is_alphabetic)
        && node_id(first).is_none()
    {
        inner = first;
    }
    lowercase_words(inner)
}

/// The identifier at the start of a text, as words: `PingTimeout` becomes `ping timeout`.
fn lowercase_words(text: &str) -> String {
    let mut words = String::new();
    // A capital begins a new word, unless it is the first letter or follows another capital.
    let mut after_lowercase = false;
    for letter in text.chars().take_while(|letter| is_in_identifier(*letter)) {
        if letter.is_uppercase() && after_lowercase {
            words.push(' ');
        }
        after_lowercase = !letter.is_uppercase();
        words.extend(letter.to_lowercase());
    }
    words
}

fn is_in_identifier(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn is_type_name(text: &str) -> bool {
    text.starts_with(char::is_uppercase) && text.chars().all(is_in_identifier)
}

/// The node of a text such as `NodeId(1)`.
fn node_id(text: &str) -> Option<NodeId> {
    let number = text.strip_prefix("NodeId(")?.strip_suffix(')')?;
    number.parse().ok().map(NodeId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_have_the_name_inside_their_wrappers() {
        assert_eq!(rust_name("Engine(Election)"), "election");
        assert_eq!(rust_name("PingTimeout"), "ping timeout");
        assert_eq!(rust_name("Part(Retry { after: Some(Three) })"), "retry");
        assert_eq!(rust_name("Flush(3)"), "flush");
        assert_eq!(rust_name("Session(NodeId(2))"), "session");
        assert_eq!(rust_name("BLE"), "ble");
        assert_eq!(rust_name("()"), "");
    }

    #[test]
    fn types_and_wrappers_are_left_out_and_other_texts_stay() {
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let words = Words::of_cluster(&nodes, 0);
        for (text, plain) in [
            ("NotLeader(Some(NodeId(1)))", "not leader n2"),
            ("Done { result: Err(3), round: Round(2) }", "done (result err 3, round 2)"),
            ("NotLeader(None)", "not leader none"),
            ("Ok { value: Int(10), keys: 0..=3 }", "ok (value 10, keys 0 to 3)"),
            (
                "Append(AppendRequest { high_water_mark: Some(LogIndex(7)), last: Position { \
                 index: LogIndex(0) } })",
                "append (high water mark 7, last position (index 0))",
            ),
            (r#"Unknown("Some(\"é\") is lost")"#, r#"unknown "Some(\"é\") is lost""#),
            ("Executed(new session (s1.0))", "executed new session (s1.0)"),
            (r#"Cut(Part { text: "in the mid..."#, r#"cut part (text "in the mid..."#),
            (r#"Put({"user_id": 1})"#, r#"put {"user_id" 1}"#),
            ("Votes({NodeId(0): true}, [(1, Yes)])", "votes {n1 true}, [(1, yes)]"),
            (r#"{"type": "Some(1)"}"#, r#"{"type": "Some(1)"}"#),
            ("GET / HTTP/1.1", "GET / HTTP/1.1"),
        ] {
            assert_eq!(words.plain(text), plain);
        }
    }
}
