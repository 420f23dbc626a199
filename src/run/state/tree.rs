//! Reads the text of `{:?}` as a tree, so that two states can be compared field by field.
//!
//! A hand-written `Debug` may print anything. A text that is no struct, tuple, list, set or map is
//! a leaf.

use elara_base::primitives::sorted::{SortedMap, SortedSet};

/// A value of at most this many bytes is not taken apart.
pub(super) const SHORT: usize = 60;
/// A deeper value is a leaf.
const DEPTH_MAX: usize = 12;
/// Of a longer collection, [`fields`] has only the end.
const ITEMS_MAX: usize = 100;

/// One level of a struct, a tuple, a list, a set or a map.
pub(super) struct Composite<'a> {
    /// The text up to the opening bracket, such as `Leader {`.
    pub head: &'a str,
    /// Each value after its part of a path: `.term`, `[3]`, or nothing inside a wrapper.
    pub parts: Vec<(String, &'a str)>,
}

impl<'a> Composite<'a> {
    /// The name of its type or variant; empty for a list, a set or a map.
    pub fn name(&self) -> &'a str {
        self.head[..self.head.len() - 1].trim_end()
    }

    /// Splits a value into its parts; `None` if it is a leaf.
    pub fn parse(text: &'a str) -> Option<Self> {
        let open = text.find(['{', '[', '('])?;
        let name = &text[..open];
        let head = &text[..=open];
        if !name.trim_end().chars().all(|letter| letter.is_alphanumeric() || letter == '_') {
            return None;
        }

        // A state that was cut lacks its last bracket.
        let body = &text[open + 1..];
        let body = if body.ends_with("...") { body } else { body.strip_suffix(['}', ']', ')'])? };
        let items = split_outside_brackets(body, ", ")?;
        let is_wrapper = items.len() == 1;
        let items = items.into_iter().map(str::trim).filter(|item| !["", ".."].contains(item));

        let part = |(index, item): (usize, &'a str)| match &head[open..] {
            "[" => (format!("[{index}]"), item),
            "(" if is_wrapper => (String::new(), item),
            "(" => (format!(".{index}"), item),
            _ => match split_outside_brackets(item, ": ").as_deref() {
                Some([key, _, ..]) if name.is_empty() => {
                    (format!("[{key}]"), &item[key.len() + 2..])
                }
                Some([field, _, ..]) => (format!(".{field}"), &item[field.len() + 2..]),
                _ => (format!("[{item}]"), "present"),
            },
        };
        Some(Self { head, parts: items.enumerate().map(part).collect() })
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

/// A path such as `log[3].term`, and its value in each of some states that has one.
pub(super) type Difference<'a> = (String, Vec<Option<&'a str>>);

/// The smallest parts in which the states differ, in the order of their text.
pub(super) fn differences<'a>(states: &[&'a str]) -> Vec<Difference<'a>> {
    let mut found = Vec::new();
    compare("", states.iter().copied().map(Some).collect(), 0, &mut found);
    found
}

/// Adds the differences below `path` to `found`. It descends while all values have the same type.
fn compare<'a>(
    path: &str,
    values: Vec<Option<&'a str>>,
    depth: usize,
    found: &mut Vec<Difference<'a>>,
) {
    if values.iter().all(|value| *value == values[0]) {
        return;
    }

    let is_leaf = depth == DEPTH_MAX
        || (depth > 0 && values.iter().flatten().all(|value| value.len() <= SHORT));
    let parsed: Option<Vec<_>> = values.iter().map(|value| Composite::parse((*value)?)).collect();
    let parsed = match parsed {
        Some(all) if !is_leaf && all.iter().all(|one| one.head == all[0].head) => all,
        _ => return found.push((shown_path(path), values)),
    };

    let by_label: Vec<SortedMap<&str, &str>> = (parsed.iter())
        .map(|one| one.parts.iter().map(|(label, value)| (label.as_str(), *value)).collect())
        .collect();
    let mut seen = SortedSet::new();
    for (label, _) in parsed.iter().flat_map(|one| &one.parts) {
        if seen.insert(label) {
            let values = by_label.iter().map(|parts| parts.get(label.as_str()).copied());
            compare(&format!("{path}{label}"), values.collect(), depth + 1, found);
        }
    }
}

/// Splits the `Debug` text of a state into rows of a path and a short value, such as
/// `("term", "3")` and `("log", "40 items")`.
#[must_use]
pub fn fields(state: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    flatten("", state, 0, &mut found);
    found
}

/// Adds a row for this value to `found`, and rows for its parts if it is long.
fn flatten(path: &str, value: &str, depth: usize, found: &mut Vec<(String, String)>) {
    // The bytes of an entry of a log are not worth a row each.
    let is_payload =
        path.contains('[') && value.bytes().all(|byte| b"[], 0123456789".contains(&byte));
    let is_leaf = depth == DEPTH_MAX || (depth > 0 && value.len() <= SHORT) || is_payload;
    let parsed = if is_leaf { None } else { Composite::parse(value) };
    let Some(composite) = parsed.filter(|parsed| !parsed.parts.is_empty()) else {
        return found.push((shown_path(path), value.to_owned()));
    };

    let name = composite.name();
    let parts = composite.parts;
    let summary = if name.is_empty() { format!("{} items", parts.len()) } else { name.to_owned() };
    found.push((shown_path(path), summary));

    for (label, part) in &parts[parts.len().saturating_sub(ITEMS_MAX)..] {
        let label = if label.is_empty() { ".0" } else { label };
        flatten(&format!("{path}{label}"), part, depth + 1, found);
    }
}

fn shown_path(path: &str) -> String {
    if path.is_empty() { "self" } else { path.trim_start_matches('.') }.to_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    struct Replica {
        log: Vec<(char, String)>,
    }

    proptest! {
        #[test]
        fn the_only_difference_is_found_whatever_the_strings_contain(
            log in prop::collection::vec(
                (
                    prop::sample::select(&['(', '"', '\'', '\\', ',', '}'][..]),
                    r#"[\]\[{}(),: "'\\é]{0,8}"#,
                ),
                9..20,
            ),
            index in 0..9_usize,
        ) {
            let old = Replica { log };
            let mut new = old.clone();
            new.log[index].1.push('x');
            let [was, is] = [&old, &new].map(|replica| format!("{:?}", replica.log[index]));
            let [old, new] = [old, new].map(|replica| format!("{replica:?}"));
            prop_assert_eq!(
                differences(&[&old, &new]),
                [(format!("log[{index}]"), vec![Some(&*was), Some(&*is)])]
            );
        }

        #[test]
        fn any_text_is_a_state(
            texts in prop::array::uniform2(r#"[A ]?[{\[(][\]\[{}(),: "'\\é.]{0,90}"#)
        ) {
            prop_assert!(!fields(&texts[0]).is_empty());
            differences(&[&texts[0], &texts[1]]);
        }
    }

    #[test]
    fn maps_and_sets_are_compared_by_key() {
        assert_eq!(
            differences(&["{1: 2, 3: 4}", "{3: 4}"]),
            [("[1]".into(), vec![Some("2"), None])]
        );
        assert_eq!(differences(&["{1, 3}", "{3, 1}"]), []);
    }
}
