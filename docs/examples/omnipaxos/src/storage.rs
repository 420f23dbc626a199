//! The storage of omnipaxos: in memory, with a journal on the simulated disk.
//!
//! omnipaxos passes no context to its storage. So the storage gets the disk from the machine of the
//! running handler, which has [entered](Machine::enter) omnipaxos.

use elara::node::{Journal, Machine};
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use serde::{Deserialize, Serialize};

use crate::log::{Command, Summary};

/// A record of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Change {
    Append(Vec<Command>),
    Replace(usize, Vec<Command>),
    Promise(Ballot),
    Accepted(Ballot),
    Decided(usize),
    Trim(usize),
    Compacted(usize),
    Snapshot(Option<Summary>),
}

/// The storage of one node.
pub struct DurableStorage {
    journal: Journal,
    /// Whether a change is durable before omnipaxos continues.
    syncs: bool,
    /// The entries after the first `trimmed` ones.
    log: Vec<Command>,
    trimmed: usize,
    compacted: usize,
    snapshot: Option<Summary>,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
}

impl DurableStorage {
    /// Recovers the state from the journal.
    pub fn open(syncs: bool) -> StorageResult<Self> {
        let opened = Machine::current(|machine| Journal::open(&mut machine.disk(), "journal"));
        let (journal, records) = opened?;
        let mut storage = Self {
            journal,
            syncs,
            log: Vec::new(),
            trimmed: 0,
            compacted: 0,
            snapshot: None,
            promise: None,
            accepted: None,
            decided: 0,
        };

        for record in records {
            storage.apply(serde_json::from_slice(&record)?);
        }
        Ok(storage)
    }

    /// Writes all changes as one record: after a power failure, all of them survive or none.
    fn save(&mut self, changes: Vec<Change>) -> StorageResult<()> {
        let record = serde_json::to_vec(&changes)?;
        Machine::current(|machine| {
            self.journal.append(&mut machine.disk(), &record)?;
            if self.syncs { self.journal.sync(&mut machine.disk()) } else { Ok(()) }
        })?;
        self.apply(changes);
        Ok(())
    }

    fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Append(commands) => self.log.extend(commands),
                Change::Replace(from, commands) => {
                    self.log.truncate(from - self.trimmed);
                    self.log.extend(commands);
                }
                Change::Promise(ballot) => self.promise = Some(ballot),
                Change::Accepted(ballot) => self.accepted = Some(ballot),
                Change::Decided(index) => self.decided = index,
                Change::Trim(index) => {
                    self.log.drain(..self.log.len().min(index - self.trimmed));
                    self.trimmed = index;
                }
                Change::Compacted(index) => self.compacted = index,
                Change::Snapshot(snapshot) => self.snapshot = snapshot,
            }
        }
    }
}

impl Storage<Command> for DurableStorage {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Command>>) -> StorageResult<()> {
        let change = |operation| match operation {
            StorageOp::AppendEntry(command) => Change::Append(vec![command]),
            StorageOp::AppendEntries(commands) => Change::Append(commands),
            StorageOp::AppendOnPrefix(from, commands) => Change::Replace(from, commands),
            StorageOp::SetPromise(ballot) => Change::Promise(ballot),
            StorageOp::SetAcceptedRound(ballot) => Change::Accepted(ballot),
            StorageOp::SetDecidedIndex(index) => Change::Decided(index),
            StorageOp::Trim(index) => Change::Trim(index),
            StorageOp::SetCompactedIdx(index) => Change::Compacted(index),
            StorageOp::SetSnapshot(snapshot) => Change::Snapshot(snapshot),
            StorageOp::SetStopsign(_) => unreachable!("the members never change"),
        };
        self.save(operations.into_iter().map(change).collect())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.save(vec![Change::Append(vec![entry])])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.save(vec![Change::Append(entries)])
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.save(vec![Change::Replace(from, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.save(vec![Change::Promise(ballot)])
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.save(vec![Change::Decided(index)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.save(vec![Change::Accepted(ballot)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.accepted)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.promise)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok(self.log.get(from - self.trimmed..to - self.trimmed).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        Ok(self.log.get(from - self.trimmed..).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        unreachable!("the members never change")
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.save(vec![Change::Trim(index)])
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.compacted)
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.save(vec![Change::Compacted(index)])
    }

    fn get_snapshot(&self) -> StorageResult<Option<Summary>> {
        Ok(self.snapshot.clone())
    }

    fn set_snapshot(&mut self, snapshot: Option<Summary>) -> StorageResult<()> {
        self.save(vec![Change::Snapshot(snapshot)])
    }
}
