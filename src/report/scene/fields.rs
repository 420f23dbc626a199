//! The fields of an event, with the names that `--trace` gives them.

use serde_json::{Map, Value};

#[derive(Clone, Copy, Debug)]
pub(in crate::report) struct EventFields<'a>(pub &'a Map<String, Value>);

impl<'a> EventFields<'a> {
    /// The value of a number; 0 if the field is missing.
    pub fn number(self, field: &str) -> u64 {
        self.0.get(field).and_then(Value::as_u64).unwrap_or(0)
    }

    /// The value of a text; empty if the field is missing.
    pub fn text(self, field: &str) -> &'a str {
        self.0.get(field).and_then(Value::as_str).unwrap_or_default()
    }

    /// The event's number, by which others refer to it as their cause.
    pub fn event(self) -> u64 {
        self.number("event")
    }

    pub fn at(self) -> u64 {
        self.number("at-ns")
    }

    /// The number of the event that caused it; 0 if there is none.
    pub fn cause(self) -> u64 {
        self.number("cause")
    }

    pub fn kind(self) -> &'a str {
        self.text("kind")
    }

    /// Whether it is the arrival of a message that took much longer than others.
    pub fn is_late(self) -> bool {
        self.0.contains_key("late")
    }

    pub fn claims(self, name: &str) -> bool {
        self.text("claim") == name
    }
}
