//! The key `known`: failures that have been reported already, and that must not hide others.

use regex_lite::Regex;

use crate::codec::{Codec, TEXT};
use crate::expectations::read_checker;
use crate::keys::{Keys, Object};
use crate::schema::reference;
use crate::trigger::EXPRESSION;

/// A failure that a sweep counts, without failing for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownFailure {
    /// Its name in reports, such as the number of its issue.
    pub name: String,
    /// The checker that finds it.
    pub checker: String,
    /// A valid regular expression that matches in what the code has said; `None`: any violation.
    pub matching: Option<&'static str>,
    /// A valid regular expression for a line that some node must have logged since its last start.
    pub log: Option<&'static str>,
}

impl KnownFailure {
    /// Whether a violation is this failure. `said` is the text of the code under test, and `place`
    /// the position of a panic. Only a pattern that names a Rust file sees that position, so that
    /// `log` does not match each panic in `log.rs`.
    #[must_use]
    pub fn matches(&self, checker: &str, said: &str, place: Option<&str>) -> bool {
        let is_in_text = |pattern: &str| {
            let text = match place {
                Some(place) if pattern.contains(".rs") => &format!("{said}, at {place}"),
                _ => said,
            };
            Regex::new(pattern).is_ok_and(|regex| regex.is_match(text))
        };
        self.checker == checker && self.matching.is_none_or(is_in_text)
    }
}

const CHECKER: Codec<String> = Codec {
    schema: || reference("checker"),
    read: |json, context| read_checker(context)(json),
    ..TEXT
};

impl Object for KnownFailure {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the known failure", "A failure that a sweep counts, without failing for it.");
        keys.key("name", "its name in reports, such as the number of its issue")
            .required(&mut self.name, TEXT);
        keys.key("checker", "the checker that finds it")
            .synonyms(&["violation"])
            .required(&mut self.checker, CHECKER);
        keys.key("matching", "a regular expression for what the code has said, such as its error")
            .synonyms(&["message", "pattern"])
            .optional(&mut self.matching, EXPRESSION);
        keys.key("log", "a regular expression for a line that a node has logged since its start")
            .optional(&mut self.log, EXPRESSION);
    }
}
