//! The updates of a key-value store: write, CAS, delete, increment and append.

use std::fmt;

use elara_base::history::{Operation, Value, functions};

const CAS_MISMATCH: &str = "cas-mismatch";
const WRONG_TYPE: &str = "wrong-type";
const OVERFLOW: &str = "overflow";

/// All errors of an update.
pub const FAILURES: &[&str] = &[CAS_MISMATCH, WRONG_TYPE, OVERFLOW];

/// A change of one object.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Update {
    /// The key of the object.
    pub key: Value,
    /// The change.
    pub change: Change,
}

/// The operation as clients write it.
impl fmt::Debug for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        match &self.change {
            Change::Write(value) => write!(f, "write k{key} {value}"),
            Change::Cas { expected, new } => write!(f, "cas k{key} {expected} {new}"),
            Change::Delete => write!(f, "delete k{key}"),
            Change::Increment(by) => write!(f, "increment k{key} {by}"),
            Change::Append(value) => write!(f, "append k{key} {value}"),
        }
    }
}

/// A change of an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// Sets the value.
    Write(Value),
    /// Sets the value to `new` if it is `expected`.
    Cas {
        /// The expected current value.
        expected: Value,
        /// The new value.
        new: Value,
    },
    /// Removes the object.
    Delete,
    /// Adds to the number. A missing object counts as 0.
    Increment(i64),
    /// Appends to the list. A missing object counts as the empty list.
    Append(Value),
}

impl Update {
    /// Converts a client's operation; `None` if it is not an update, or is malformed.
    #[must_use]
    pub fn parse(operation: &Operation) -> Option<Self> {
        let value = &operation.value;
        let change = match (operation.function.as_ref(), value) {
            (functions::WRITE, _) => Change::Write(value.clone()),
            (functions::CAS, Value::List(pair)) => match &pair[..] {
                [expected, new] => Change::Cas { expected: expected.clone(), new: new.clone() },
                _ => return None,
            },
            (functions::DELETE, _) => Change::Delete,
            (functions::INCREMENT, Value::Int(by)) => Change::Increment(*by),
            (functions::APPEND, _) => Change::Append(value.clone()),
            _ => return None,
        };
        Some(Self { key: operation.key.clone(), change })
    }
}

impl Change {
    /// Computes the new value of the object and the response to the client. A missing object is
    /// nil.
    ///
    /// # Errors
    /// One of [`FAILURES`].
    pub fn apply(&self, current: &Value) -> Result<(Value, Value), &'static str> {
        match self {
            Self::Write(value) => Ok((value.clone(), Value::Nil)),
            Self::Delete => Ok((Value::Nil, Value::Nil)),
            Self::Cas { expected, new } if current == expected => Ok((new.clone(), Value::Nil)),
            Self::Cas { .. } => Err(CAS_MISMATCH),
            Self::Increment(by) => {
                let number = if *current == Value::Nil { Some(0) } else { current.as_int() };
                let sum = number.ok_or(WRONG_TYPE)?.checked_add(*by).ok_or(OVERFLOW)?;
                let sum = Value::Int(sum);
                Ok((sum.clone(), sum))
            }
            Self::Append(value) => {
                let items = match current {
                    Value::Nil => &[][..],
                    Value::List(items) => items,
                    _ => return Err(WRONG_TYPE),
                };
                let list = Value::list(items.iter().chain([value]).cloned());
                Ok((list.clone(), list))
            }
        }
    }

    /// Whether the new value does not depend on the old one.
    #[must_use]
    pub const fn is_blind(&self) -> bool {
        matches!(self, Self::Write(_) | Self::Delete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_compare_and_set_changes_nothing() {
        let cas = Change::Cas { expected: Value::Int(1), new: Value::Int(2) };
        assert_eq!(cas.apply(&Value::Nil), Err(CAS_MISMATCH));
        assert_eq!(cas.apply(&Value::Int(1)), Ok((Value::Int(2), Value::Nil)));
    }

    #[test]
    fn changes_check_the_type_of_the_object() {
        assert_eq!(Change::Increment(1).apply(&Value::from("x")), Err(WRONG_TYPE));
        assert_eq!(Change::Append(Value::Nil).apply(&Value::from("x")), Err(WRONG_TYPE));
        assert_eq!(Change::Increment(1).apply(&Value::Nil), Ok((Value::Int(1), Value::Int(1))));
    }

    #[test]
    fn a_malformed_operation_is_refused() {
        assert_eq!(Update::parse(&Operation::new(functions::CAS, 1, 2)), None);
        assert_eq!(Update::parse(&Operation::new(functions::INCREMENT, 1, "one")), None);
        assert_eq!(Update::parse(&Operation::new("unheard-of", 1, 2)), None);
    }
}
