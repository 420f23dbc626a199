//! Operations and results as JSON, for Maelstrom's programs and for the clients of real servers.

use elara_base::history::{Operation, Value, ValueShape};
use elara_base::primitives::printable::excerpt;
use serde_json::{Map, Value as Json, json};

/// The `type` of an operation's request.
#[must_use]
pub fn request_type(operation: &Operation) -> String {
    operation.function.replace('-', "_")
}

/// The request for an operation.
#[must_use]
pub fn request(operation: &Operation) -> Json {
    let Operation { function, key, value } = operation;
    let function = function.definition();
    let mut fields = Map::from_iter([("type".to_owned(), request_type(operation).into())]);

    if let Some(encode) = function.encode
        && let Json::Object(encoded) = encode(operation)
    {
        fields.extend(encoded);
        return fields.into();
    }

    if *key != Value::Nil {
        fields.insert("key".to_owned(), json!(key));
    }

    // A single field gets the whole argument; several get its elements.
    let values =
        if function.request.len() == 1 { std::slice::from_ref(value) } else { value.elements() };
    for (&name, value) in function.request.iter().zip(values) {
        fields.insert(name.to_owned(), json!(value));
    }
    fields.into()
}

/// The result of an operation, from the field of its reply that has it.
///
/// # Errors
/// The reason why the field is malformed.
pub fn result(operation: &Operation, json: &Json) -> Result<Value, String> {
    let function = operation.function.definition();
    if let Some(decode) = function.decode {
        return decode(operation, json);
    }

    let name = function.reply.unwrap_or_default();
    match (function.result, value_of(json)) {
        (ValueShape::Number, _) => integer(json, name).map(Value::Int),
        // Go writes an empty list as `null`.
        (ValueShape::List, Value::Nil) => Ok(Value::list([])),
        (shape, value) if shape.fits(&value) => Ok(value),
        (shape, _) => Err(mismatch(name, json, shape.expected())),
    }
}

/// The error message for a field that does not have the `expected` type.
pub(crate) fn mismatch(name: &str, json: &Json, expected: &str) -> String {
    format!("`{name}` is {}, not {expected}", excerpt(&json.to_string()))
}

/// The integer in the field of this name.
///
/// # Errors
/// If the field is not an integer.
pub fn integer(json: &Json, name: &str) -> Result<i64, String> {
    json.as_i64().ok_or_else(|| mismatch(name, json, "an integer"))
}

/// Converts JSON to a value. Other types, such as objects, become text.
pub(crate) fn value_of(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => Value::list(items.iter().map(value_of)),
        other => match other.as_i64() {
            Some(number) => Value::Int(number),
            None => other.to_string().as_str().into(),
        },
    }
}

/// The value of a key in a recorded map, which was read as the list of its pairs.
pub(crate) fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.elements().iter().find_map(|pair| match pair.elements() {
        [Value::Text(key), value] if **key == *name => Some(value),
        _ => None,
    })
}

/// Normalizes the name of an account or a log. The keys of a JSON map are strings, so `"7"` becomes
/// `7`. Other spellings of a number, such as `"07"`, stay text.
#[must_use]
pub fn map_key(key: &Value) -> Value {
    let Value::Text(text) = key else { return key.clone() };
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == **text => Value::Int(number),
        _ => key.clone(),
    }
}
