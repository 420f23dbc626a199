//! The clients that have names instead of numbers.
//!
//! The checkers know only numbers. So each name gets one that no file can contain, and the texts of
//! a report get the name back in its place.

use elara_base::history::Value;
use elara_base::primitives::sorted::SortedMap;

/// The number of the first named client. A recorded number is at most `i64::MAX`.
const FIRST_NUMBER: u64 = 10_000_000_000_000_000_000;
/// The digits with which the numbers of all named clients begin, and the count of all digits.
const PREFIX: &str = "10000000000";
const DIGITS: usize = 20;

/// The names of clients, and their numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientNames {
    numbers: SortedMap<Value, u64>,
    /// In the order of their numbers.
    names: Vec<String>,
}

impl ClientNames {
    /// The number of this client, if it is one.
    pub(super) fn number(&self, name: &Value) -> Option<u64> {
        self.numbers.get(name).copied()
    }

    /// Gives a new client its number.
    pub(super) fn add(&mut self, name: &Value) -> u64 {
        let number = FIRST_NUMBER + self.names.len() as u64;
        self.numbers.insert(name.clone(), number);
        self.names.push(display(name));
        number
    }

    /// The name of a process; `None` if it was recorded with a number.
    pub fn name(&self, number: u64) -> Option<&str> {
        self.names.get(usize::try_from(number.checked_sub(FIRST_NUMBER)?).ok()?).map(String::as_str)
    }

    /// Puts the names into a text that calls processes `p7` or `process 7`.
    pub fn restore(&self, text: &mut String) {
        let mut restored = String::new();
        let mut rest = text.as_str();
        while let Some((before, _)) = rest.split_once(PREFIX) {
            let digits = rest[before.len()..].get(..DIGITS);
            let name = digits.and_then(|digits| self.name(digits.parse().ok()?));
            let lead = before.strip_suffix('p').or(before.ends_with("process ").then_some(before));

            let (kept, name, length) = match (lead, name) {
                (Some(lead), Some(name)) => (lead, name, DIGITS),
                _ => (before, PREFIX, PREFIX.len()),
            };
            restored.extend([kept, name]);
            rest = &rest[before.len() + length..];
        }
        *text = restored + rest;
    }
}

/// The name of a process, for messages.
pub(super) fn display(name: &Value) -> String {
    match name {
        Value::Text(text) if !text.trim().is_empty() => text.escape_debug().to_string(),
        _ => name.to_string(),
    }
}
