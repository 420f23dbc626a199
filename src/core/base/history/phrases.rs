//! The wording of a function's invocations in reports.

use crate::history::{Operation, Value};

/// The words for an invocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phrases {
    /// The invocation as a noun: `write of 5 to key 0`.
    pub noun: String,
    /// A clause about its client: `writes 5 to key 0`.
    pub clause: String,
    /// A label for pictures: `write k0 5`.
    pub short: String,
}

impl Phrases {
    /// Fills two templates. `$key` is the key, `$value` the argument, and `$0` to `$2` are its
    /// elements. A part in brackets is left out if there is no key:
    /// `write of $value[ to key $key]`. If the argument lacks an element that a template names, the
    /// result is the default wording, that of `of_call`.
    #[must_use]
    pub fn new(operation: &Operation, noun: &str, clause: &str) -> Self {
        match (fill(noun, operation), fill(clause, operation)) {
            (Some(noun), Some(clause)) => Self { noun, clause, short: operation.to_string() },
            _ => Self::of_call(operation),
        }
    }

    /// The default for a function that has no words of its own: `add(5) on key 0`.
    #[must_use]
    pub fn of_call(operation: &Operation) -> Self {
        let Operation { function, key, value } = operation;
        let argument = if *value == Value::Nil { String::new() } else { format!("({value})") };
        let on = if *key == Value::Nil { String::new() } else { format!(" on key {key}") };
        let noun = format!("{function}{argument}{on}");
        Self { clause: format!("calls {noun}"), noun, short: operation.to_string() }
    }
}

/// Fills one template of [`Phrases::new`]; `None` if it names an element that the argument lacks.
fn fill(template: &str, Operation { key, value, .. }: &Operation) -> Option<String> {
    // Every second piece is in brackets, and is skipped if there is no key.
    let step = if *key == Value::Nil { 2 } else { 1 };
    let template: String = template.split(['[', ']']).step_by(step).collect();

    let mut parts = template.split('$');
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_alphanumeric()).unwrap_or(part.len());
        let (placeholder, rest) = part.split_at(end);
        let filling = match placeholder {
            "key" => key,
            "value" => value,
            index => value.elements().get(index.parse::<usize>().ok()?)?,
        };
        text += &filling.to_string();
        text += rest;
    }
    Some(text)
}
