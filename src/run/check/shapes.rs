//! The types of each function's argument and result. A wrong type is a mistake of the recorder, not a violation of the system.

use elara_base::history::{Operation, Value, functions};
use elara_checkers::models::Bank;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Anything,
    Nil,
    Number,
    NumberOrNil,
    Text,
    List,
    Pair,
    Balances,
}

impl Shape {
    pub fn fits(self, value: &Value) -> bool {
        match (self, value) {
            (Self::Anything, _)
            | (Self::Nil | Self::NumberOrNil | Self::Text, Value::Nil)
            | (Self::Number | Self::NumberOrNil | Self::Text, Value::Int(_))
            | (Self::Text, Value::Text(_))
            | (Self::List, Value::List(_)) => true,
            (Self::Pair, Value::List(values)) => values.len() == 2,
            (Self::Balances, _) => Bank::total(value).is_some(),
            _ => false,
        }
    }

    pub const fn expected(self) -> &'static str {
        match self {
            Self::Anything => "a value",
            Self::Nil => "nil",
            Self::Number => "a whole number",
            Self::NumberOrNil => "a whole number, or nil",
            Self::Text => "a text, or nil",
            Self::List => "a list",
            Self::Pair => "[from, to]",
            Self::Balances => "a map of accounts and whole numbers",
        }
    }
}

/// The types of a function's argument and result.
pub(super) fn shapes(model: &str, function: &str) -> (Shape, Shape) {
    match (model, function) {
        ("counter", "read") => (Shape::Nil, Shape::Number),
        ("set", "read") => (Shape::Nil, Shape::List),
        ("bank", functions::BALANCES) => (Shape::Anything, Shape::Balances),
        ("multi-register", _) => (Shape::List, Shape::List),
        ("kv", "get") => (Shape::Nil, Shape::Text),
        ("kv", _) => (Shape::Text, Shape::Anything),
        ("counter" | "pn-counter", "add") => (Shape::Number, Shape::Anything),
        ("key-value", "increment") => (Shape::Number, Shape::NumberOrNil),
        (_, "increment") => (Shape::NumberOrNil, Shape::NumberOrNil),
        (_, "cas") => (Shape::Pair, Shape::Anything),
        ("fenced-lock", "acquire") => (Shape::Anything, Shape::Number),
        ("fenced-lock", _) => (Shape::NumberOrNil, Shape::Anything),
        (_, "read" | "dequeue" | "generate") => (Shape::Nil, Shape::Anything),
        _ => (Shape::Anything, Shape::Anything),
    }
}

/// Whether a successful operation depends on the state, so that a faulty system could have given it away.
pub(super) fn tests_the_system(model: &str, completed: &Operation) -> bool {
    let Operation { function, value, .. } = completed;
    match (model, &**function) {
        ("multi-register", _) => value.elements().iter().any(|step| {
            matches!(step.elements().first(), Some(Value::Text(name)) if ["r", "read"].contains(&&**name))
        }),
        ("key-value", "append") => matches!(value, Value::List(_)),
        (_, "increment") => *value != Value::Nil,
        (_, "cas" | "acquire" | "release" | "balances" | "generate" | "echo") => true,
        (_, function) => functions::is_query(function),
    }
}

/// The value of a key in a map, which was read as the list of its pairs.
pub(super) fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.elements().iter().find_map(|pair| match pair.elements() {
        [Value::Text(key), value] if **key == *name => Some(value),
        _ => None,
    })
}

/// An account or a log. In JSON the keys of a map are texts, so `"7"` there is the same as `7` elsewhere.
pub(super) fn map_key(key: &Value) -> Value {
    let Value::Text(text) = key else { return key.clone() };
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == **text);
    number.map_or_else(|| key.clone(), Value::Int)
}
