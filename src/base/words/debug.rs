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

/// These only wrap their content.
const WRAPPERS: [&str; 5] = ["Some", "Int", "Text", "List", "Box"];
/// These are numbers that the name of their field explains. Any other name may be a variant, which
/// says more.
const NUMBERS: [&str; 3] = ["Generation", "LogIndex", "LocalTime"];

impl Words<'_> {
    /// A `Debug` text in plain words. Any text that does not begin like one, such as a program's
    /// JSON, stays as it is.
    #[must_use]
    pub fn plain(&self, text: &str) -> String {
        let first = text.split(|letter| !is_name(letter)).next().unwrap_or_default();
        let is_camel_case =
            first.starts_with(char::is_uppercase) && first.contains(char::is_lowercase);
        let after = &text[first.len()..];
        if !is_camel_case
            || !(after.is_empty() || after.starts_with('(') || after.starts_with(" {"))
        {
            return text.to_owned();
        }
        self.plain_field("", text)
    }

    /// The `Debug` text of a field's value, in plain words.
    #[must_use]
    pub fn plain_field(&self, field: &str, text: &str) -> String {
        // For each open parenthesis, whether it is shown.
        let (mut plain, mut rest, mut open) = (String::new(), text, Vec::new());
        let (mut field, mut outer) = (field, "");
        while let Some(letter) = rest.chars().next() {
            let (name, after) =
                rest.split_at(rest.find(|letter| !is_name(letter)).unwrap_or(rest.len()));
            let node = after
                .strip_prefix('(')
                .filter(|_| name == "NodeId")
                .and_then(|it| it.split_once(')'));
            if let Some((Ok(number), after)) = node.map(|(number, after)| (number.parse(), after)) {
                plain += &self.node(NodeId(number));
                rest = after;
            } else if letter.is_ascii_uppercase() {
                let is_struct = after.starts_with(" {");
                // The name of a type says nothing after the name of its field or of its variant.
                let is_repeated = is_struct && !outer.is_empty() && name.starts_with(outer);
                let is_said = is_repeated
                    || (!field.is_empty()
                        && (NUMBERS.contains(&name) || name.eq_ignore_ascii_case(field)))
                    || WRAPPERS.contains(&name);
                plain += &if is_said { String::new() } else { rust_name(name) };
                rest = after.strip_prefix(' ').filter(|_| is_said && is_struct).unwrap_or(after);
                if let Some(inner) = after.strip_prefix('(') {
                    plain += if is_said { "" } else { " " };
                    open.push(false);
                    (rest, outer) = (inner, name);
                }
                continue;
            } else if let Some(value) = after.strip_prefix(": ").filter(|_| !name.is_empty()) {
                plain += &name.replace('_', " ");
                plain.push(' ');
                (rest, field, outer) = (value, name, "");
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

const fn is_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// The words for the sign or the quoted text at the beginning of `rest`, and its length.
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
