//! A key-value store with counters, compare-and-set and lists, as a [`StateMachine`].

pub mod objects;

use elara_base::history::Value;
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::{Reply, Request};
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
pub use elara_kit::update::{Change, FAILURES, Update};

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::Encodable;
use crate::components::engine::Command;
use crate::components::key_value::objects::{ObjectTable, ObjectTree};
use crate::components::lsm::LsmOptions;
use crate::components::replicated::state_machine::{ApplyResult, StateMachine};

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

    /// Changes an object. The inner result is for the client: its response, or why the update
    /// failed.
    fn execute(
        &mut self,
        index: LogIndex,
        update: &Update,
        machine: &mut Machine<'_>,
    ) -> Result<Result<Value, &'static str>, DiskError> {
        let Update { key, change } = update;
        let changed = match &self.objects {
            ObjectTable::Memory(objects) => change.apply(objects.get(key).unwrap_or(&Value::Nil)),
            // A blind change does not depend on the old value, so it needs no read from disk.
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

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let ObjectTable::Memory(objects) = &self.objects else { return Vec::new() };
        let data = objects.iter().map(|(key, value)| Text::quotation(format!("k{key}={value}")));
        vec![("data", data.collect())]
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
}
