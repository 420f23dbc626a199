//! Patterns of paths, such as `*.wal` and `data/**/LOG`, for faults and triggers that name files.

use elara_base::node::layout::{OUTSIDE, REMOVED};
use regex_lite::Regex;

/// Each wildcard with its regular expression. A wildcard comes before those that it begins with.
const WILDCARDS: [(&str, &str); 4] =
    [("**/", "(?:.*/)?"), ("**", ".*"), ("*", "[^/]*"), ("?", "[^/]")];

/// The regular expression of a pattern. [`FileDamage::file`](super::fault::FileDamage::file) has
/// the rules.
pub(crate) fn compile(pattern: &str) -> Regex {
    // A pattern without `/` matches a name in any directory.
    let mut expression = String::from(if pattern.contains('/') { "^" } else { "(?:^|/)" });
    let mut rest = pattern.strip_prefix("./").unwrap_or(pattern);

    while let Some(first) = rest.chars().next() {
        let found = WILDCARDS.into_iter().find(|(wildcard, _)| rest.starts_with(wildcard));
        if let Some((wildcard, translation)) = found {
            expression += translation;
            rest = &rest[wildcard.len()..];
        } else {
            let (literal, after) = rest.split_at(first.len_utf8());
            expression += &regex_lite::escape(literal);
            rest = after;
        }
    }

    Regex::new(&format!("{expression}$")).expect("all other characters are escaped")
}

/// Converts a path on the simulated disk to the one that the node uses: `%root/etc/hosts` becomes
/// `/etc/hosts`. `None` for the simulated kernel's own records of removed files.
pub(crate) fn visible_path(path: &str) -> Option<&str> {
    if path.starts_with(REMOVED) {
        return None;
    }
    Some(path.strip_prefix(OUTSIDE).unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_names_or_paths() {
        for (pattern, matching, other) in [
            ("*.wal", "data/0.wal", "data/0.wal.tmp"),
            ("log", "log", "catalog"),
            ("data/*", "data/a", "data/a/b"),
            ("./data/?", "data/é", "old/data/a"),
            ("data/**/db", "data/db", "data/mydb"),
            ("/var/**", "/var/lib/x", "var/lib/x"),
            ("a.(b", "a.(b", "ax(b"),
        ] {
            assert!(compile(pattern).is_match(matching), "{pattern}");
            assert!(!compile(pattern).is_match(other), "{pattern}");
        }
        assert_eq!(visible_path("%root/var/x"), Some("/var/x"));
        assert_eq!(visible_path("%removed/%2Fetc"), None);
    }
}
