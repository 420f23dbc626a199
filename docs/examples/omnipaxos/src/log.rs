//! The entries of the log, and their snapshots.

use std::collections::BTreeMap;
use std::fmt;

use elara::prelude::Digest;
use omnipaxos::storage::{Entry, Snapshot};
use serde::{Deserialize, Serialize};

/// An entry of the log.
#[derive(Clone, Serialize, Deserialize)]
pub struct Command {
    /// The key that it writes; `None` for a read.
    pub written: Option<i64>,
    /// The command of the `ReplicatedMap`.
    pub text: String,
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Entry for Command {
    type Snapshot = Summary;
}

/// A checksum of a sequence of commands. Those of two sequences give that of both in a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    pub length: u32,
    pub hash: u64,
}

impl Checksum {
    /// An odd number: the base of the polynomial hash.
    const BASE: u64 = 0x100_0000_01b3;

    const fn append(&mut self, later: Self) {
        let shifted = self.hash.wrapping_mul(Self::BASE.wrapping_pow(later.length));
        self.hash = shifted.wrapping_add(later.hash);
        self.length += later.length;
    }
}

/// The snapshot of some entries: the last write of each key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub writes: BTreeMap<i64, Command>,
    pub checksum: Checksum,
}

impl Summary {
    /// Extends it by the next entry.
    pub fn add(&mut self, command: Command) {
        self.checksum.append(Checksum { length: 1, hash: Digest::of(&command.text) });
        if let Some(key) = command.written {
            self.writes.insert(key, command);
        }
    }
}

impl Snapshot<Command> for Summary {
    fn create(entries: &[Command]) -> Self {
        let mut summary = Self::default();
        for command in entries {
            summary.add(command.clone());
        }
        summary
    }

    fn merge(&mut self, delta: Self) {
        self.writes.extend(delta.writes);
        self.checksum.append(delta.checksum);
    }

    fn use_snapshots() -> bool {
        true
    }
}
