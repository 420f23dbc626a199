//! Rewrites what nobody can read in the text of `{:?}`: lists of bytes, ids and nanoseconds.

use std::time::Duration;

use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::words::{Words, format_duration};

/// A shorter list of numbers may look like text by chance.
const BYTES_MIN: usize = 16;

/// The state with `n1` for `NodeId(0)`, and with `b"put ..."` for `[112, 117, 116, ...]`.
#[must_use]
pub fn readable(state: &str, words: &Words<'_>) -> String {
    let named = replace_between(state, "NodeId(", ')', |number| {
        Some(words.node(NodeId(number.parse().ok()?)))
    });
    let timed = replace_between(&named, "LocalTime(", ')', |nanos| {
        Some(format_duration(Duration::from_nanos(nanos.parse().ok()?)))
    });
    let numbered = replace_between(&timed, "RequestId { session: ", '}', request_id);
    let short = replace_between(&numbered, "Operation { function: ", '}', operation);

    replace_between(&short, "[", ']', |list| {
        let letter = |number: &str| number.parse().ok().filter(|byte| (b' '..=b'~').contains(byte));
        let bytes: Vec<u8> = list.split(", ").map(letter).collect::<Option<_>>()?;
        // Indices and terms are sorted, and text is not.
        let is_text = bytes.len() >= BYTES_MIN && !bytes.is_sorted();
        is_text.then(|| format!("b\"{}\"", bytes.escape_ascii()))
    })
}

/// `s0.1` for the fields of a [`RequestId`].
fn request_id(fields: &str) -> Option<String> {
    let (session, sequence) = fields.trim_end().split_once(", sequence: ")?;
    Some(RequestId { session: session.parse().ok()?, sequence: sequence.parse().ok()? }.to_string())
}

/// `write(0, 10)` for the fields of an operation.
fn operation(fields: &str) -> Option<String> {
    let (function, rest) = fields.trim_end().split_once(", key: ")?;
    // A text may contain anything, even the closing brace.
    if rest.contains('"') {
        return None;
    }

    let arguments = rest.trim_end_matches(", value: Nil").replace(", value: ", ", ");
    let arguments = replace_between(&arguments, "Int(", ')', |number| Some(number.to_owned()));
    Some(format!("{}({arguments})", function.trim_matches('"')))
}

/// Replaces each span from `open` to `close` by the result of `new` for the text between them. A
/// span stays if `new` returns `None`, or if it begins inside a word.
fn replace_between(
    text: &str,
    open: &str,
    close: char,
    new: impl Fn(&str) -> Option<String>,
) -> String {
    let mut parts = text.split(open);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_in_word = replaced.ends_with(char::is_alphanumeric);
        let enclosed = if is_in_word { None } else { part.split_once(close) };
        match enclosed.and_then(|(inside, rest)| Some((new(inside)?, rest))) {
            Some((value, rest)) => replaced.extend([&value, rest]),
            None => replaced.extend([open, part]),
        }
    }
    replaced
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value};

    use super::*;

    #[test]
    fn text_and_node_ids_are_rewritten_and_other_numbers_are_not() {
        let names = ["n1".to_owned()];
        let shown = |state: &str| readable(state, &Words::of_cluster(&names, 0));
        let state = format!("{:?}", (NodeId(0), [b"put the key to 1234"]));
        assert_eq!(shown(&state), r#"(n1, [b"put the key to 1234"])"#);
        let plain = format!("RaftNodeId(0) {:?} [104, 101]", (40..70).collect::<Vec<_>>());
        assert_eq!(shown(&plain), plain);
    }

    #[test]
    fn requests_are_short() {
        let id = RequestId { session: 2, sequence: 1 };
        let of =
            |name: &'static str, value| Operation { function: name.into(), key: 0.into(), value };
        let state = format!("{:?}", (id, of("write", 10.into()), of("read", Value::Nil)));
        assert_eq!(readable(&state, &Words::default()), "(s2.1, write(0, 10), read(0))");
    }
}
