//! The parser of `{:?}` text. It splits one level at a time, so a long state costs only as much as
//! is looked at.
//!
//! A hand-written `Debug` may print anything. A text that is no struct, tuple, list, set or map is
//! a leaf.

use std::fmt;

/// One level of a struct, a tuple, a list, a set or a map.
pub struct Composite<'a> {
    /// The name of its type or variant; empty for a plain tuple, a list, a set or a map.
    pub name: &'a str,
    /// Its brackets.
    pub brackets: Brackets,
    /// Its values, each with its label.
    pub parts: Vec<(PartLabel<'a>, &'a str)>,
    /// Whether the text was truncated, and ends with `...` in place of its last bracket.
    pub is_truncated: bool,
}

/// The brackets around the parts of a [`Composite`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Brackets {
    /// Those of a tuple.
    Round,
    /// Those of a list.
    Square,
    /// Those of a struct, a set or a map.
    Curly,
}

/// The label of a value in its [`Composite`]. It prints as a part of a path, such as `.term` or
/// `[3]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartLabel<'a> {
    /// The only value of a tuple, as in `Some(1)`. It prints as nothing.
    Only,
    /// A position in a longer tuple.
    Position(usize),
    /// An index in a list.
    Index(usize),
    /// A field of a struct.
    Field(&'a str),
    /// A key of a map.
    Key(&'a str),
    /// A member of a set. Its value is the word `present`.
    Member(&'a str),
}

impl fmt::Display for PartLabel<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Only => Ok(()),
            Self::Position(position) => write!(f, ".{position}"),
            Self::Index(index) => write!(f, "[{index}]"),
            Self::Field(field) => write!(f, ".{field}"),
            Self::Key(key) | Self::Member(key) => write!(f, "[{key}]"),
        }
    }
}

impl<'a> Composite<'a> {
    /// Splits a value into its parts; `None` if it is a leaf.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let open = text.find(['{', '[', '('])?;
        let name = text[..open].trim_end();
        if !name.chars().all(|letter| letter.is_alphanumeric() || letter == '_') {
            return None;
        }
        let brackets = match text.as_bytes()[open] {
            b'(' => Brackets::Round,
            b'[' => Brackets::Square,
            _ => Brackets::Curly,
        };

        let body = &text[open + 1..];
        let is_truncated = body.ends_with("...");
        let body = if is_truncated { body } else { body.strip_suffix(['}', ']', ')'])? };
        let items = split_outside_brackets(body, ", ")?;
        let has_one_item = items.len() == 1;

        // An empty item comes from empty brackets, and `..` stands for fields that `Debug` omits.
        let mut parts = Vec::new();
        for item in items.into_iter().map(str::trim).filter(|item| !["", ".."].contains(item)) {
            parts.push(match brackets {
                Brackets::Round if has_one_item => (PartLabel::Only, item),
                Brackets::Round => (PartLabel::Position(parts.len()), item),
                Brackets::Square => (PartLabel::Index(parts.len()), item),
                Brackets::Curly => match split_key(item) {
                    Some((key, value)) if name.is_empty() => (PartLabel::Key(key), value),
                    Some((field, value)) => (PartLabel::Field(field), value),
                    None => (PartLabel::Member(item), "present"),
                },
            });
        }
        Some(Self { name, brackets, parts, is_truncated })
    }

    /// Whether it is a struct, or a variant with named fields.
    #[must_use]
    pub fn is_struct(&self) -> bool {
        self.brackets == Brackets::Curly && !self.name.is_empty()
    }
}

/// Splits an item such as `term: 3` into its key and its value.
fn split_key(item: &str) -> Option<(&str, &str)> {
    match split_outside_brackets(item, ": ")?[..] {
        // The value is all the rest, which may have further colons.
        [key, _, ..] => Some((key, &item[key.len() + ": ".len()..])),
        _ => None,
    }
}

/// Splits a text at each separator that is outside all brackets and quotes. `None` if a bracket is
/// closed that was not opened.
fn split_outside_brackets<'a>(text: &'a str, separator: &str) -> Option<Vec<&'a str>> {
    let bytes = text.as_bytes();
    let mut parts = Vec::new();
    let mut start = 0;
    let mut at = 0;
    let mut depth = 0_usize;
    let mut is_quoted = false;

    while at < bytes.len() {
        match bytes[at] {
            // Skip the character that a backslash escapes.
            b'\\' => at += 1,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            // A character literal, such as '(', is skipped.
            b'\'' if bytes.get(at + 2) == Some(&b'\'') => at += 2,
            b'{' | b'[' | b'(' => depth += 1,
            b'}' | b']' | b')' => depth = depth.checked_sub(1)?,
            b',' | b':' if depth == 0 && text[at..].starts_with(separator) => {
                parts.push(&text[start..at]);
                start = at + separator.len();
            }
            _ => {}
        }
        at += 1;
    }
    parts.push(&text[start..]);
    Some(parts)
}
