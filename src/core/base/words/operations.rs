//! The operations of clients, and their answers, in the words that their functions define.

use crate::history::{Operation, Phrases, Value, ValueShape};

/// The wordings of an operation for reports, which the definition of its function supplies.
fn phrases(operation: &Operation) -> Phrases {
    (operation.function.definition().words)(operation)
}

/// An invocation as a noun: `write of 5 to key 0`.
#[must_use]
pub fn noun(operation: &Operation) -> String {
    phrases(operation).noun
}

/// An invocation as a clause about its client: `writes 5 to key 0`.
#[must_use]
pub fn clause(operation: &Operation) -> String {
    phrases(operation).clause
}

/// An invocation in few words, for pictures: `write k0 5`.
#[must_use]
pub fn short_request(operation: &Operation) -> String {
    phrases(operation).short
}

/// The result of a successful operation; `None` if it only acknowledges the operation.
#[must_use]
pub fn answer(invoked: &Operation, completed: &Operation) -> Option<String> {
    let is_informative = match invoked.function.definition().result {
        ValueShape::Acknowledgement | ValueShape::Argument => false,
        // A result that only repeats the argument says nothing new.
        ValueShape::Any => completed.value != invoked.value,
        ValueShape::NumberOrNil => completed.value != Value::Nil,
        _ => true,
    };
    is_informative.then(|| result(invoked, &completed.value))
}

/// The result of an operation as text, even if it only acknowledges the operation. It is the plain
/// value, unless the function has its own wording, of which this takes the long form.
#[must_use]
pub fn result(invoked: &Operation, result: &Value) -> String {
    let completed = Operation { value: result.clone(), ..invoked.clone() };
    let words = (invoked.function.definition().result_words)(&completed);
    words.map_or_else(|| result.to_string(), |(long, _)| long)
}

/// A successful operation, to follow its client: `read of key 0 is answered with 5`, `write of 5 to
/// key 0 is acknowledged`.
#[must_use]
pub fn with_result(invoked: &Operation, value: &Value) -> String {
    let completed = Operation { value: value.clone(), ..invoked.clone() };
    match answer(invoked, &completed) {
        Some(result) if completed.shows_result() => {
            format!("{} is answered with {result}", noun(invoked))
        }
        _ => format!("{} is acknowledged", noun(invoked)),
    }
}

/// The result of a successful operation in few words, for pictures.
#[must_use]
pub fn short_answer(completed: &Operation) -> String {
    let words = (completed.function.definition().result_words)(completed);
    words.map_or_else(|| completed.value.to_string(), |(_, short)| short)
}
