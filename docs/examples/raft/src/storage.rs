//! raft's log and the state machine in memory, and the records that make them durable.

use protobuf::{CodedInputStream, Message as Protobuf};
use raft::prelude::*;
use raft::{GetEntriesContext, StorageError};

/// The replicated state.
pub trait StateMachine: Default {
    /// The whole state.
    fn snapshot(&self) -> Vec<u8>;
    /// Replaces the state by a snapshot.
    fn restore(&mut self, snapshot: &[u8]);
}

/// The place of an entry. Positions compare as logs do in an election.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The term of the entry.
    pub term: u64,
    /// Its index.
    pub index: u64,
}

impl Position {
    /// The last entry that a snapshot covers.
    #[must_use]
    pub fn of_snapshot(snapshot: &Snapshot) -> Self {
        let metadata = snapshot.get_metadata();
        Self { term: metadata.term, index: metadata.index }
    }
}

/// As `index@term`.
impl std::fmt::Debug for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The first byte of a record. The hard state follows, then the snapshot if there is one, and then
/// the new entries.
#[derive(Clone, Copy)]
pub enum RecordKind {
    /// It has no snapshot.
    Entries,
    /// Its snapshot is from the leader, and replaces the log.
    Install,
    /// Its snapshot is the node's own, and replaces only the entries that it covers.
    Checkpoint,
}

/// All that a replica recovers from its disk.
#[derive(Default)]
pub struct Store<M> {
    /// The term, the vote and the commit index.
    pub hard_state: HardState,
    /// The entry before the log.
    pub base: Position,
    /// The entries that are not compacted.
    pub log: Vec<Entry>,
    /// The last entry that `machine` and `members` reflect.
    pub applied: Position,
    /// The voters and the learners.
    pub members: ConfState,
    /// The state machine.
    pub machine: M,
}

impl<M: StateMachine> Store<M> {
    /// Replays the records of a node. The first voters have the ids from 1 to `nodes`.
    #[must_use]
    pub fn recover(nodes: u64, records: &[Vec<u8>]) -> Self {
        let mut store = Self { members: ConfState::from((1..=nodes, [])), ..Self::default() };
        for record in records {
            store.replay(record).expect("a record is intact");
        }
        store
    }

    fn replay(&mut self, record: &[u8]) -> protobuf::ProtobufResult<()> {
        let kind = record[0];
        let mut input = CodedInputStream::from_bytes(&record[1..]);
        self.hard_state = input.read_message()?;

        if kind != RecordKind::Entries as u8 {
            let snapshot = input.read_message()?;
            self.load(&snapshot);
            if kind == RecordKind::Install as u8 {
                self.clear_log(&snapshot);
            } else {
                self.compact();
            }
        }

        while !input.eof()? {
            self.append(&[input.read_message()?]);
        }
        Ok(())
    }

    /// A record with the current hard state. It must be written atomically.
    #[must_use]
    pub fn record(&self, kind: RecordKind, snapshot: &Snapshot, entries: &[Entry]) -> Vec<u8> {
        let mut record = Vec::with_capacity(128);
        record.push(kind as u8);
        write(&self.hard_state, &mut record);
        if !snapshot.is_empty() {
            write(snapshot, &mut record);
        }
        for entry in entries {
            write(entry, &mut record);
        }
        record
    }

    /// The last entry of the log.
    #[must_use]
    pub fn last(&self) -> Position {
        self.log.last().map_or(self.base, |entry| Position { term: entry.term, index: entry.index })
    }

    /// Adds entries, in place of any that have their indices.
    pub fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            self.log.truncate((first.index - self.base.index - 1) as usize);
            self.log.extend_from_slice(entries);
        }
    }

    /// Drops the entries that are applied.
    pub fn compact(&mut self) {
        self.log.drain(..(self.applied.index - self.base.index) as usize);
        self.base = self.applied;
    }

    /// Lets the log begin after a snapshot of the leader.
    pub fn clear_log(&mut self, snapshot: &Snapshot) {
        self.log.clear();
        self.base = Position::of_snapshot(snapshot);
    }

    /// Replaces the state machine and the members.
    pub fn load(&mut self, snapshot: &Snapshot) {
        self.applied = Position::of_snapshot(snapshot);
        self.members = snapshot.get_metadata().get_conf_state().clone();
        self.machine.restore(&snapshot.data);
    }
}

fn write(message: &impl Protobuf, record: &mut Vec<u8>) {
    message.write_length_delimited_to_vec(record).expect("a vector takes all bytes");
}

impl<M: StateMachine> Storage for Store<M> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let first = low.checked_sub(self.base.index + 1).ok_or(StorageError::Compacted)?;
        let mut entries = self.log[first as usize..][..(high - low) as usize].to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.base.index {
            return Ok(self.base.term);
        }
        let offset = index.checked_sub(self.base.index + 1).ok_or(StorageError::Compacted)?;
        Ok(self.log.get(offset as usize).ok_or(StorageError::Unavailable)?.term)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + self.log.len() as u64)
    }

    fn snapshot(&self, index_min: u64, _receiver: u64) -> raft::Result<Snapshot> {
        // The state machine is behind the log while a snapshot of the leader is being written.
        if self.applied.index < index_min.max(self.base.index).max(1) {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }

        let mut snapshot = Snapshot { data: self.machine.snapshot().into(), ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = self.applied.index;
        metadata.term = self.applied.term;
        metadata.set_conf_state(self.members.clone());
        Ok(snapshot)
    }
}
