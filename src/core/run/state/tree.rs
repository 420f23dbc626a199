//! Compares the `{:?}` texts of states field by field, and lists the fields of one.

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::words::debug::{Brackets, Composite, PartLabel};

/// A value of at most this many bytes is not taken apart.
pub(super) const SHORT: usize = 60;
/// A deeper value is a leaf.
const DEPTH_MAX: usize = 12;
/// Of a longer collection, [`fields`] has only the end.
const ITEMS_MAX: usize = 100;

/// A path such as `log[3].term`, and its value in each of some states that has one.
pub(super) type Difference<'a> = (String, Vec<Option<&'a str>>);

/// The smallest parts in which the states differ, in the order of their text.
pub(super) fn differences<'a>(states: &[&'a str]) -> Vec<Difference<'a>> {
    let mut found = Vec::new();
    if states.iter().any(|state| *state != states[0]) {
        compare("", states.iter().copied().map(Some).collect(), 0, &mut found);
    }
    found
}

/// Adds the differences between unequal values at `path` to `found`. It descends while all values
/// have the same type.
fn compare<'a>(
    path: &str,
    values: Vec<Option<&'a str>>,
    depth: usize,
    found: &mut Vec<Difference<'a>>,
) {
    let is_leaf = depth == DEPTH_MAX
        || (depth > 0 && values.iter().flatten().all(|value| value.len() <= SHORT));
    let parsed: Option<Vec<_>> = values.iter().map(|value| Composite::parse((*value)?)).collect();
    let is_same_type = |all: &[Composite<'_>]| {
        all.iter().all(|one| one.name == all[0].name && one.brackets == all[0].brackets)
    };
    let parsed = match parsed {
        Some(all) if !is_leaf && is_same_type(&all) => all,
        _ => return found.push((shown_path(path), values)),
    };

    // A list may have a million items, so it gets no map, and equal items get no path.
    if parsed[0].brackets == Brackets::Square {
        let length = parsed.iter().map(|list| list.parts.len()).max().unwrap_or(0);
        for index in 0..length {
            let items = parsed.iter().map(|list| list.parts.get(index).map(|&(_, item)| item));
            compare_part(path, PartLabel::Index(index), items, depth, found);
        }
        return;
    }

    // Compare each field or item that any of the values has, once.
    let by_label: Vec<SortedMap<PartLabel<'_>, &str>> =
        parsed.iter().map(|one| one.parts.iter().copied().collect()).collect();
    let mut seen = SortedSet::new();
    for (label, _) in parsed.iter().flat_map(|one| &one.parts) {
        if seen.insert(label) {
            let values = by_label.iter().map(|parts| parts.get(label).copied());
            compare_part(path, *label, values, depth, found);
        }
    }
}

/// Compares one part of the values at `path`, unless it is equal in all of them.
fn compare_part<'a>(
    path: &str,
    label: PartLabel<'_>,
    values: impl Iterator<Item = Option<&'a str>> + Clone,
    depth: usize,
    found: &mut Vec<Difference<'a>>,
) {
    let mut others = values.clone();
    let first = others.next().flatten();
    if others.any(|other| other != first) {
        compare(&format!("{path}{label}"), values.collect(), depth + 1, found);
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

    let Composite { name, parts, .. } = composite;
    let summary = if name.is_empty() { format!("{} items", parts.len()) } else { name.to_owned() };
    found.push((shown_path(path), summary));

    for (label, part) in &parts[parts.len().saturating_sub(ITEMS_MAX)..] {
        let label = if *label == PartLabel::Only { PartLabel::Position(0) } else { *label };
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
