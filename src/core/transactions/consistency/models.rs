//! The names of consistency models in Elle, which Maelstrom's `--consistency-models` accepts, and
//! the level that checks each.

use crate::{CONSISTENCIES, Consistency};

/// Other names of levels, most of them Adya's.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("read-uncommitted", &["PL-1"]),
    ("strong-session-read-uncommitted", &["strong-session-PL-1"]),
    ("strong-read-uncommitted", &["strong-PL-1"]),
    ("read-committed", &["PL-2"]),
    ("strong-session-read-committed", &["strong-session-PL-2"]),
    ("strong-read-committed", &["strong-PL-2"]),
    ("cursor-stability", &["PL-CS"]),
    ("snapshot-isolation", &["PL-SI"]),
    ("repeatable-read", &["PL-2.99"]),
    ("serializable", &["PL-3", "conflict-serializable", "1SR"]),
    ("strict-serializable", &["PL-SS", "strong-serializable"]),
];

/// Models without a checker. Each row begins with the strongest level that its models imply.
const UNCHECKED: &[(&str, &[&str])] = &[
    (
        "read-committed",
        &[
            "monotonic-atomic-view",
            "monotonic-view",
            "PL-2L",
            "monotonic-snapshot-read",
            "PL-MSR",
            "read-atomic",
            "update-atomic",
            "causal-cerone",
            "prefix",
            "parallel-snapshot-isolation",
            "view-serializable",
        ],
    ),
    (
        "cursor-stability",
        &[
            "consistent-view",
            "PL-2+",
            "forward-consistent-view",
            "PL-FCV",
            "update-serializable",
            "PL-3U",
        ],
    ),
    ("serializable", &["session-serializable"]),
];

/// Models of single operations. Each row begins with the level that gives transactions their
/// guarantee.
const OF_SINGLE_OPERATIONS: &[(&str, &[&str])] = &[
    ("strict-serializable", &["linearizable"]),
    ("strong-session-serializable", &["sequential"]),
    (
        "strong-session-snapshot-isolation",
        &[
            "causal",
            "PRAM",
            "writes-follow-reads",
            "monotonic-reads",
            "monotonic-writes",
            "read-your-writes",
        ],
    ),
];

impl Consistency {
    /// The level that checks the model with this name, in any case; `None` if there is no such
    /// model.
    ///
    /// # Errors
    /// No level checks the model. The message names the nearest one.
    pub fn of_model(name: &str) -> Result<Option<&'static Self>, String> {
        let is_named = |known: &str| known.eq_ignore_ascii_case(name);
        let level_in = |table: &[(&'static str, &[&str])]| {
            let (level, _) = table.iter().find(|(_, names)| names.iter().copied().any(is_named))?;
            Some(*level)
        };

        if let Some(weaker) = level_in(UNCHECKED) {
            return Err(format!(
                "elara cannot check `{name}`; use `{weaker}`, the nearest weaker model that it \
                 checks"
            ));
        }
        if let Some(level) = level_in(OF_SINGLE_OPERATIONS) {
            return Err(format!(
                "`{name}` is a model of single operations, not of transactions; use `{level}`, \
                 which implies it"
            ));
        }

        let synonym = level_in(SYNONYMS).and_then(Self::named);
        Ok(synonym.or_else(|| CONSISTENCIES.iter().find(|level| is_named(level.name))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_one_meaning_and_each_message_names_a_level() {
        let mut names: Vec<&str> = CONSISTENCIES.iter().map(|level| level.name).collect();
        for (level, others) in [SYNONYMS, UNCHECKED, OF_SINGLE_OPERATIONS].concat() {
            assert!(Consistency::named(level).is_some(), "{level}");
            for name in others {
                assert!(!names.contains(name), "{name} twice");
                names.push(name);
            }
        }
    }

    #[test]
    fn a_model_is_checked_as_itself_or_not_at_all() {
        let level = |name| Consistency::of_model(name).map(|level| level.map(|level| level.name));
        assert_eq!(level("read-committed"), Ok(Some("read-committed")));
        assert_eq!(level("pl-2"), Ok(Some("read-committed")));
        assert_eq!(level("strong-serializable"), Ok(Some("strict-serializable")));
        assert_eq!(level("eventual"), Ok(None));
        assert!(level("read-atomic").is_err_and(|error| error.contains("use `read-committed`")));
        assert!(level("linearizable").is_err_and(|error| error.contains("single operations")));
    }
}
