//! The `Debug` text of a node's message in plain words, for readers who need not know Rust.
//!
//! ```text
//! Append(AppendRequest { generation: Generation(2), commit: Some(LogIndex(7)), to: NodeId(0) })
//! append (generation 2, commit 7, to n1)
//! ```

use crate::primitives::ids::NodeId;
use crate::primitives::text::literal_length;
use crate::words::Words;
use crate::words::facts::rust_name;

/// The names that only wrap their content, and are left out.
const WRAPPERS: [&str; 5] = ["Some", "Int", "Text", "List", "Box"];

/// The types of numbers that are left out after the name of a field, which explains them. Any other
/// name may be a variant, which says more.
const NUMBERS: [&str; 3] = ["Generation", "LogIndex", "LocalTime"];

impl Words<'_> {
    /// A `Debug` text in plain words: `Vote { to: NodeId(0) }` becomes `vote (to n1)`. Any text
    /// that does not begin like one, such as a program's JSON, stays as it is.
    #[must_use]
    pub fn plain(&self, text: &str) -> String {
        let (first, after) = split_name(text);
        let is_camel_case =
            first.starts_with(char::is_uppercase) && first.contains(char::is_lowercase);
        let is_value = after.is_empty() || after.starts_with('(') || after.starts_with(" {");

        if is_camel_case && is_value { self.plain_field("", text) } else { text.to_owned() }
    }

    /// The `Debug` text of a field's value, in plain words: for the field `commit`,
    /// `Some(LogIndex(7))` becomes `7`. `field` is empty for a value that is in no field.
    #[must_use]
    pub fn plain_field(&self, field: &str, text: &str) -> String {
        let mut plain = String::new();
        let mut rest = text;
        // For each open parenthesis, whether it is shown.
        let mut open = Vec::new();
        // The field whose value begins at `rest`, and the variant around it. Both may be empty.
        let mut field = field;
        let mut variant = "";

        while let Some(letter) = rest.chars().next() {
            let (name, after) = split_name(rest);
            if let Some((node, after)) = split_node_id(rest) {
                plain += &self.node(node);
                rest = after;
            } else if letter.is_ascii_uppercase() {
                // The name of a type says nothing after the name of its field or of its variant.
                let is_struct = after.starts_with(" {");
                let repeats_variant = is_struct && !variant.is_empty() && name.starts_with(variant);
                let repeats_field = !field.is_empty()
                    && (NUMBERS.contains(&name) || name.eq_ignore_ascii_case(field));
                let is_shown = !(repeats_variant || repeats_field || WRAPPERS.contains(&name));
                if is_shown {
                    plain += &rust_name(name);
                }

                rest = if is_struct && !is_shown { after.trim_start() } else { after };
                if let Some(inner) = after.strip_prefix('(') {
                    if is_shown {
                        plain.push(' ');
                    }
                    // A tuple variant's parentheses are left out.
                    open.push(false);
                    rest = inner;
                    variant = name;
                }
                continue;
            } else if !name.is_empty()
                && let Some(value) = after.strip_prefix(": ")
            {
                // This is the name of a field: `last_index: 7` becomes `last index 7`.
                plain += &name.replace('_', " ");
                plain.push(' ');
                rest = value;
                field = name;
                variant = "";
                continue;
            } else if !name.is_empty() {
                plain += name;
                rest = after;
            } else {
                let (words, length) = punctuation(rest, &mut open);
                plain += words;
                rest = &rest[length..];
            }
            field = "";
        }
        plain
    }
}

/// Splits a text after the identifier or the number at its start, which may be empty.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Parses a node such as `NodeId(1)` at the start of a text. Also returns the rest of the text.
fn split_node_id(text: &str) -> Option<(NodeId, &str)> {
    let (number, rest) = text.strip_prefix("NodeId(")?.split_once(')')?;
    Some((NodeId(number.parse().ok()?), rest))
}

/// Translates the punctuation or the string literal at the start of `rest`. Returns the replacement
/// and the number of bytes that it replaces. `open` tells which open parentheses are shown.
fn punctuation<'a>(rest: &'a str, open: &mut Vec<bool>) -> (&'a str, usize) {
    for (sign, words) in [("{ ", "("), (" }", ")"), ("..=", " to ")] {
        if rest.starts_with(sign) {
            return (words, sign.len());
        }
    }

    let mut length = rest.chars().next().map_or(0, char::len_utf8);
    match &rest[..length] {
        "(" => open.push(true),
        ")" if open.pop() == Some(false) => return ("", length),
        "\"" => length = literal_length(rest).unwrap_or(rest.len()),
        _ => {}
    }
    (&rest[..length], length)
}

#[cfg(test)]
mod tests {
    use super::*;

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
            (r#"Cut("in the mid"#, r#"cut "in the mid"#),
            (r#"{"type": "Some(1)"}"#, r#"{"type": "Some(1)"}"#),
            ("GET / HTTP/1.1", "GET / HTTP/1.1"),
        ] {
            assert_eq!(words.plain(text), plain);
        }
    }
}
