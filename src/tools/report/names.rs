//! Shortens the names of nodes and groups, so that different names stay different.

use elara_base::primitives::sorted::{SortedMap, SortedSet};

use crate::diagram::canvas::{truncate_to, width};

/// The width of the narrowest place for a name in a picture, and the size of its font, in pixels.
const LABEL_WIDTH: i32 = 44;
const LABEL_SIZE: i32 = 10;
/// The number of characters that fit into that place.
const LABEL_CHARACTERS: usize = 6;

/// Whether a name fits into a place of this width.
pub(crate) fn fits(name: &str, width_max: i32) -> bool {
    width(name, LABEL_SIZE) <= width_max
}

/// The names for narrow places, which cut a long name at its end. A name stays as it is, unless
/// that cut would make it look like another.
pub(crate) fn labels(names: &[String]) -> Vec<String> {
    let mut groups: SortedMap<String, Vec<usize>> = SortedMap::new();
    for (index, name) in names.iter().enumerate() {
        groups.entry(truncate_to(name, LABEL_SIZE, LABEL_WIDTH)).or_default().push(index);
    }

    let mut labels = names.to_vec();
    for group in groups.values().filter(|group| group.len() > 1) {
        let alike: Vec<&str> = group.iter().map(|index| &*names[*index]).collect();
        for (index, label) in group.iter().zip(distinct_labels(&alike)) {
            labels[*index] = label;
        }
    }
    labels
}

/// Short forms of names that begin alike: their ends, or else the part from their first difference
/// on, or else their numbers.
fn distinct_labels(names: &[&str]) -> Vec<String> {
    let shared =
        |name: &&str| name.chars().zip(names[0].chars()).take_while(|(a, b)| a == b).count();
    let shared = names.iter().map(shared).min().unwrap_or(0);
    let differing = |name: &&str| {
        let rest: String = name.chars().skip(shared).collect();
        format!("…{}", elide_middle(&rest, LABEL_CHARACTERS - 1))
    };
    let numbered = |(name, number): (&&str, usize)| {
        format!("{}…#{number}", name.chars().take(2).collect::<String>())
    };

    let ends: Vec<String> = names.iter().map(|name| elide_middle(name, LABEL_CHARACTERS)).collect();
    [ends, names.iter().map(differing).collect()]
        .into_iter()
        .find(|labels| labels.iter().collect::<SortedSet<_>>().len() == names.len())
        .unwrap_or_else(|| names.iter().zip(1..).map(numbered).collect())
}

/// Shortens a name to at most `width` columns. It loses its middle, because names often differ at
/// their ends.
pub(crate) fn elide_middle(name: &str, width: usize) -> String {
    let count = name.chars().count();
    if count <= width {
        return name.to_owned();
    }

    let head: String = name.chars().take((width - 1) / 2).collect();
    let tail: String = name.chars().skip(count - width / 2).collect();
    format!("{head}…{tail}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_begin_alike_get_different_labels() {
        let of = |names: &str| labels(&names.split(' ').map(str::to_owned).collect::<Vec<_>>());

        assert_eq!(of("controller broker-10 broker-11"), ["controller", "br…-10", "br…-11"]);
        assert_eq!(of("broker-eu-main broker-us-main"), ["…eu…in", "…us…in"]);
        assert_eq!(
            of("broker-a-xx1-main broker-a-xx2-main broker-b-xx1-main"),
            ["br…#1", "br…#2", "br…#3"]
        );
        assert_eq!(of("store-1 store-2"), ["store-1", "store-2"]);
    }
}
