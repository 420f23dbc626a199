//! Stores the objects of a key-value store, either in memory or in an LSM tree on disk.
//!
//! The tree saves memory; it is not needed for durability. After a restart, the engine restores the
//! objects from its log and its snapshots, so each start begins with an empty tree.

use elara_base::history::Value;
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::sequence_numbers::KeyVersion;

use crate::components::encodable::Encodable;
use crate::components::lsm::tree::LsmTree;
use crate::components::lsm::{LsmOptions, LsmRules, OpenError};
use crate::components::storage::{ReadRetries, StorageStart};

const LATEST: LogIndex = LogIndex(u64::MAX);

#[derive(Clone, Debug)]
pub(super) enum ObjectTable {
    Memory(SortedMap<Value, Value>),
    Disk(Box<ObjectTree>),
}

impl Default for ObjectTable {
    fn default() -> Self {
        Self::Memory(SortedMap::new())
    }
}

#[derive(Debug)]
pub(super) struct ObjectTree {
    options: LsmOptions,
    /// `None` before the node starts.
    tree: Option<LsmTree>,
}

impl Clone for ObjectTree {
    fn clone(&self) -> Self {
        assert!(self.tree.is_none(), "a tree is cloned only before the node starts");
        Self::new(self.options.clone())
    }
}

impl ObjectTree {
    pub(super) const fn new(options: LsmOptions) -> Self {
        Self { options, tree: None }
    }

    /// Deletes the files on disk, and starts with an empty tree.
    pub(super) fn clear(&mut self, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        // This counts as a first start, so that the missing files are not taken for lost data.
        let start =
            StorageStart { is_first: true, ..StorageStart::new(machine, ReadRetries::Left) };
        let mut disk = machine.disk();

        if let Some(tree) = self.tree.take() {
            tree.close(&mut disk);
        }

        LsmTree::delete(&mut disk, &self.options)?;
        match LsmTree::open(&mut disk, self.options.clone(), LsmRules::default(), start) {
            Ok(tree) => self.tree = Some(tree),
            Err(OpenError::Disk(error)) => return Err(error),
            Err(OpenError::Lost(reason)) => panic!("an empty tree has nothing to lose: {reason}"),
        }
        Ok(())
    }

    fn tree(&self) -> &LsmTree {
        self.tree.as_ref().expect("the node has started")
    }

    pub(super) fn get(&self, key: &Value, machine: &mut Machine<'_>) -> Result<Value, DiskError> {
        let found = self.tree().get(&mut machine.disk(), &encode_value(key), LATEST)?;
        Ok(found.value.map_or(Value::Nil, |bytes| decode_value(&bytes)))
    }

    /// Sets an object, or deletes it if the value is nil. Then does one step of flushing or merging
    /// if one is due, and more steps while the memtable is too large for further writes.
    pub(super) fn put(
        &mut self,
        sequence: LogIndex,
        key: &Value,
        value: &Value,
        machine: &mut Machine<'_>,
    ) -> Result<(), DiskError> {
        let value = (*value != Value::Nil).then(|| encode_value(value));
        let tree = self.tree.as_mut().expect("the node has started");
        tree.insert(KeyVersion { key: &encode_value(key), sequence, value: value.as_deref() });

        loop {
            match tree.step(&mut machine.disk()) {
                Ok(_) | Err(DiskError::Read) => {} // a merge is retried after a read error
                Err(error) => return Err(error),
            }
            if !tree.must_stall_writes() {
                return Ok(());
            }
        }
    }

    pub(super) fn scan(
        &self,
        machine: &mut Machine<'_>,
    ) -> Result<SortedMap<Value, Value>, DiskError> {
        let all_keys = (b"".as_slice(), None);
        let pairs = self.tree().scan(&mut machine.disk(), all_keys, LATEST)?;
        let objects =
            pairs.into_iter().map(|(key, value)| (decode_value(&key), decode_value(&value)));
        Ok(objects.collect())
    }

    pub(super) fn restore(
        &mut self,
        objects: &SortedMap<Value, Value>,
        machine: &mut Machine<'_>,
    ) -> Result<(), DiskError> {
        self.clear(machine)?;
        // Sequence number 0 makes the restored objects older than every later change.
        objects.iter().try_for_each(|(key, value)| self.put(LogIndex(0), key, value, machine))
    }
}

/// Encodes a key or a value.
#[must_use]
pub fn encode_value(value: &Value) -> Vec<u8> {
    value.to_bytes()
}

/// Decodes a key or a value.
#[must_use]
pub fn decode_value(bytes: &[u8]) -> Value {
    Value::from_bytes(bytes).expect("blocks have checksums, and this code wrote them")
}
