//! The free text of checkers and nodes.

use std::fmt;
use std::ops::{Deref, Range};

use crate::primitives::ids::{NodeId, RequestId};
use crate::primitives::printable::printable_line;

/// The message of a violation, or a note: its author's words, references, and quotations.
///
/// A string converts into the author's words. These parts of it become references, unless they are
/// in double quotes, as the values of clients are:
///
/// | written with | reports show |
/// |---|---|
/// | `{node}` | `n1` |
/// | `{generation}` | `term 3`, if that is the system's word |
/// | `request {request}` | `c0's write of 5 to key 0` |
/// | `{digest:#018x}` | the content of that log entry, or else four digits |
///
/// Add anybody else's words with [`quote`](Self::quote), so that reports show them as they are.
/// Join texts with [`then`](Self::then): `format!` forgets which parts are quotations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Text {
    written: String,
    /// The references in order, each with its range in `written`. No other byte is ever replaced.
    references: Vec<(Range<usize>, Reference)>,
}

impl Text {
    /// A text that reports show as it is.
    #[must_use]
    pub fn quotation(quotation: impl Into<String>) -> Self {
        Self { written: quotation.into(), references: Vec::new() }
    }

    /// Appends a quotation, such as a line of a log, an error or a path.
    #[must_use]
    pub fn quote(self, quotation: impl Into<String>) -> Self {
        self.then(Self::quotation(quotation))
    }

    /// Appends more of the author's words, or another text.
    #[must_use]
    pub fn then(mut self, next: impl Into<Self>) -> Self {
        let next = next.into();
        let offset = self.written.len();

        self.written += &next.written;
        for (bytes, reference) in next.references {
            self.references.push((offset + bytes.start..offset + bytes.end, reference));
        }
        self
    }

    /// Whether the text refers to this node.
    #[must_use]
    #[doc(hidden)]
    pub fn mentions(&self, node: NodeId) -> bool {
        self.references.iter().any(|(_, reference)| *reference == Reference::Node(node))
    }

    /// The text with each reference, such as `node#0`, replaced by the result of `name`, such as
    /// `n1`.
    pub(crate) fn replacing(&self, name: impl Fn(Reference) -> String) -> String {
        let mut result = String::new();
        let mut done = 0;
        for (bytes, reference) in &self.references {
            result += &self.written[done..bytes.start];
            result += &name(*reference);
            done = bytes.end;
        }
        result + &self.written[done..]
    }

    /// Escapes control characters and truncates the text, as [`printable_line`] does. Its
    /// references (byte ranges such as that of `node#0`) move along, or are dropped if they are cut
    /// off.
    pub(crate) fn printable(mut self, characters_max: usize) -> Self {
        let written = printable_line(&self.written, characters_max);
        if written != self.written {
            if let Some((cut, _)) = self.written.char_indices().nth(characters_max) {
                self.references.retain(|(bytes, _)| bytes.end <= cut);
            }

            // An escape is longer than its character, so it moves the references after it.
            for (bytes, _) in &mut self.references {
                let start = printable_line(&self.written[..bytes.start], characters_max).len();
                *bytes = start..start + bytes.len();
            }
        }
        Self { written, ..self }
    }
}

/// Finds the references in an author's words. None begins within a word or a string literal.
impl From<String> for Text {
    /// Records where the text has ids such as `node#0`, so that reports can show names instead.
    fn from(written: String) -> Self {
        let mut references = Vec::new();
        // Every reference has a digit, and most texts have none.
        if !written.bytes().any(|byte| byte.is_ascii_digit()) {
            return Self { written, references };
        }

        let mut rest = written.as_str();
        while let Some(first) = rest.chars().next() {
            rest = if let Some((reference, after)) = Reference::parse(rest) {
                let bytes = written.len() - rest.len()..written.len() - after.len();
                references.push((bytes, reference));
                after
            } else if first.is_alphanumeric() {
                rest.trim_start_matches(char::is_alphanumeric)
            } else {
                // Skip a whole string literal, or else this one character.
                &rest[literal_length(rest).unwrap_or(first.len_utf8())..]
            };
        }
        Self { written, references }
    }
}

impl From<&str> for Text {
    fn from(words: &str) -> Self {
        words.to_owned().into()
    }
}

impl From<&String> for Text {
    fn from(words: &String) -> Self {
        words.clone().into()
    }
}

/// The text as it was written, without the names.
impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        &self.written
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

impl<Other: AsRef<str>> PartialEq<Other> for Text {
    fn eq(&self, other: &Other) -> bool {
        self.written == other.as_ref()
    }
}

/// The length of the string literal with which a text begins, if it begins with a complete one.
/// The length includes both quotes.
fn literal_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let content = text.strip_prefix('"')?.find(|letter| {
        let is_end = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    })?;
    Some(content + 2)
}

/// A reference in a free text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Reference {
    /// To a node.
    Node(NodeId),
    /// To the request of a client.
    Request(RequestId),
    /// To a log entry, a state or a transaction.
    Digest(u64),
    /// To the system's word for a generation. The number follows.
    Generation,
}

impl Reference {
    /// Parses an id at the start of a text: `node#0`, `generation 3`, `0x` with 16 digits, or
    /// `request s1.2`. Also returns the rest of the text, in which a generation's number stays.
    fn parse(text: &str) -> Option<(Self, &str)> {
        fn number(text: &str, radix: u32) -> Option<(u64, &str)> {
            let length = text.chars().take_while(|digit| digit.is_digit(radix)).count();
            let (digits, rest) = text.split_at(length);
            Some((u64::from_str_radix(digits, radix).ok()?, rest))
        }

        if let Some(rest) = text.strip_prefix("node#") {
            let (node, rest) = number(rest, 10)?;
            return Some((Self::Node(NodeId(node.try_into().ok()?)), rest));
        }
        if let Some(rest) = text.strip_prefix("generation") {
            return number(rest.strip_prefix(' ')?, 10).map(|_| (Self::Generation, rest));
        }
        if let Some(digits) = text.strip_prefix("0x") {
            let (digest, rest) = number(digits, 16)?;
            return (digits.len() - rest.len() == 16).then_some((Self::Digest(digest), rest));
        }

        // A request is written `request s1.2`, or `request s1.r2` if it is a read.
        let (session, rest) = number(text.strip_prefix("request s")?, 10)?;
        let (read, rest) = match rest.strip_prefix(".r") {
            Some(rest) => (RequestId::READ, rest),
            None => (0, rest.strip_prefix('.')?),
        };
        let (sequence, rest) = number(rest, 10)?;
        Some((Self::Request(RequestId { session: session | read, sequence }), rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(text: &Text) -> String {
        text.replacing(|_| "@".into())
    }

    #[test]
    fn quotations_and_string_literals_have_no_references() {
        let foreign = "é node#1 \" request s1.2, 0x00007f3a12345678 \\";
        let text =
            Text::from("node#0: ").quote(foreign).then(format!(" node#2 {foreign:?} node#3"));
        assert_eq!(marked(&text), format!("@: {foreign} @ {foreign:?} @"));
        assert_eq!(marked(&foreign.into()), "é @ \" @, @ \\");
    }

    #[test]
    fn references_survive_escaping_but_not_truncation() {
        let text = Text::from("é\nnode#0 node#1");
        assert_eq!(marked(&text.printable(12)), "é\\u000a@ nod ...");
    }
}
