//! Values that a file names with one word. Each type has one table for reading, writing and the
//! schema.

use serde_json::{Value, json};

use crate::error::Decoded;
use crate::json::Json;
use crate::values::one_of;

/// A type whose values a file names with one word. One table serves for reading, writing and the
/// schema.
pub trait Named: Clone + PartialEq + 'static {
    /// The name of the type in error messages, such as "routing".
    const TYPE_NAME: &'static str;
    const NAMES: &'static [(&'static str, Self)];
}

pub fn names<T: Named>() -> Vec<&'static str> {
    T::NAMES.iter().map(|(name, _)| *name).collect()
}

pub fn read_named<T: Named>(json: &Json) -> Decoded<T> {
    let name = one_of(T::TYPE_NAME, names::<T>())(json)?;
    let found = T::NAMES.iter().find(|(known, _)| *known == name);
    Ok(found.expect("the name is one of them").1.clone())
}

/// Writes the name of a value. Panics if it has none.
pub fn write_named<T: Named>(value: &T) -> Value {
    let found = T::NAMES.iter().find(|(_, known)| known == value);
    json!(found.expect("the value has a name").0)
}
