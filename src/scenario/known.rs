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
    /// A valid regular expression that matches in the violation's message; `None`: any message.
    pub matching: Option<&'static str>,
    /// A valid regular expression for a line that some node must have logged since its last start.
    pub log: Option<&'static str>,
}

impl KnownFailure {
    /// Whether a violation has the checker and the message of this failure.
    #[must_use]
    pub fn matches(&self, checker: &str, message: &str) -> bool {
        let is_in_message =
            |pattern| Regex::new(pattern).is_ok_and(|regex| regex.is_match(message));
        self.checker == checker && self.matching.is_none_or(is_in_message)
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
        keys.key("matching", "a regular expression that matches in the violation's message")
            .synonyms(&["message", "pattern"])
            .optional(&mut self.matching, EXPRESSION);
        keys.key("log", "a regular expression for a line that a node has logged since its start")
            .optional(&mut self.log, EXPRESSION);
    }
}
