//! A key-value store with counters, compare-and-set and lists, as a [`StateMachine`].

pub mod objects;

use std::fmt;

use elara_base::history::{Operation, Value, functions};
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::{Reply, Request};
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::Encodable;
use crate::components::engine::Command;
use crate::components::key_value::objects::{ObjectTable, ObjectTree};
use crate::components::lsm::LsmOptions;
use crate::components::replicated::state_machine::{ApplyResult, StateMachine};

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

impl Command for Update {
    fn encode(&self, writer: &mut Writer) {
        writer.value(&self.key);
        self.change.write(writer);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self { key: reader.value()?, change: Change::read(reader)? })
    }
}

impl Encodable for Change {
    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Write(value) => {
                writer.tag(0);
                writer.value(value);
            }
            Self::Cas { expected, new } => {
                writer.tag(1);
                writer.value(expected);
                writer.value(new);
            }
            Self::Delete => writer.tag(2),
            Self::Increment(by) => {
                writer.tag(3);
                writer.number(by.cast_unsigned());
            }
            Self::Append(value) => {
                writer.tag(4);
                writer.value(value);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(match reader.tag()? {
            0 => Self::Write(reader.value()?),
            1 => Self::Cas { expected: reader.value()?, new: reader.value()? },
            2 => Self::Delete,
            3 => Self::Increment(reader.number()?.cast_signed()),
            4 => Self::Append(reader.value()?),
            _ => return None,
        })
    }
}

impl Change {
    /// Computes the new value of the object and the response to the client. A missing object is nil.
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

/// The objects, by key. A missing object is nil.
#[derive(Clone, Debug, Default)]
pub struct KeyValue {
    objects: ObjectTable,
}

impl KeyValue {
    /// A store that keeps its objects on disk, in its own LSM tree.
    #[must_use]
    pub fn on_disk(options: LsmOptions) -> Self {
        Self { objects: ObjectTable::Disk(Box::new(ObjectTree::new(options))) }
    }

    /// Changes an object. Returns the response to the client, or the error.
    fn execute(
        &mut self,
        index: LogIndex,
        update: &Update,
        machine: &mut Machine<'_>,
    ) -> Result<Result<Value, &'static str>, DiskError> {
        let Update { key, change } = update;
        let changed = match &self.objects {
            ObjectTable::Memory(objects) => change.apply(objects.get(key).unwrap_or(&Value::Nil)),
            ObjectTable::Disk(_) if change.is_blind() => change.apply(&Value::Nil),
            ObjectTable::Disk(tree) => change.apply(&tree.get(key, machine)?),
        };
        let (value, response) = match changed {
            Ok(changed) => changed,
            Err(reason) => return Ok(Err(reason)),
        };
        match &mut self.objects {
            // Nil means missing, so writing nil removes the object.
            ObjectTable::Memory(objects) if value == Value::Nil => drop(objects.remove(key)),
            ObjectTable::Memory(objects) => drop(objects.insert(key.clone(), value)),
            ObjectTable::Disk(tree) => tree.put(index, key, &value, machine)?,
        }
        Ok(Ok(response))
    }
}

impl StateMachine for KeyValue {
    type Command = Update;

    const FAILURES: &'static [&'static str] = FAILURES;

    fn start(&mut self, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        match &mut self.objects {
            ObjectTable::Memory(_) => Ok(()),
            ObjectTable::Disk(tree) => tree.clear(machine),
        }
    }

    fn command(&self, request: &Request, _: LocalTime) -> Option<Update> {
        Update::parse(&request.operation)
    }

    fn apply(
        &mut self,
        index: LogIndex,
        update: &Update,
        machine: &mut Machine<'_>,
    ) -> Result<ApplyResult, DiskError> {
        let reply = match self.execute(index, update, machine)? {
            Ok(value) => Reply::Ok { value, version: index.0 },
            Err(reason) => Reply::Fail(reason),
        };
        Ok(reply.into())
    }

    fn query(&self, key: &Value, machine: &mut Machine<'_>) -> Result<Value, DiskError> {
        match &self.objects {
            ObjectTable::Memory(objects) => Ok(objects.get(key).cloned().unwrap_or_default()),
            ObjectTable::Disk(tree) => tree.get(key, machine),
        }
    }

    fn encode(&self, writer: &mut Writer, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        match &self.objects {
            ObjectTable::Memory(objects) => objects.write(writer),
            ObjectTable::Disk(tree) => tree.scan(machine)?.write(writer),
        }
        Ok(())
    }

    fn restore(
        &mut self,
        reader: &mut Reader<'_>,
        machine: &mut Machine<'_>,
    ) -> Option<Result<(), DiskError>> {
        let restored = SortedMap::read(reader)?;
        match &mut self.objects {
            ObjectTable::Memory(objects) => *objects = restored,
            ObjectTable::Disk(tree) => return Some(tree.restore(&restored, machine)),
        }
        Some(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(change: Change) -> Update {
        Update { key: Value::Int(1), change }
    }

    #[test]
    fn updates_survive_encoding() {
        let changes = [
            Change::Write(Value::from("x")),
            Change::Cas { expected: Value::Nil, new: Value::Int(1) },
            Change::Delete,
            Change::Increment(-5),
            Change::Append(Value::list([Value::Int(1)])),
        ];
        for update in changes.map(update) {
            let mut writer = Writer::default();
            update.encode(&mut writer);
            let bytes = writer.finish();
            assert_eq!(Update::decode(&mut Reader::new(&bytes)), Some(update));
        }
    }

    #[test]
    fn a_malformed_operation_is_refused() {
        assert_eq!(Update::parse(&Operation::new(functions::CAS, 1, 2)), None);
        assert_eq!(Update::parse(&Operation::new(functions::INCREMENT, 1, "one")), None);
        assert_eq!(Update::parse(&Operation::new("unheard-of", 1, 2)), None);
    }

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
}
