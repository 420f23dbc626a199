//! The storage of omnipaxos: in memory, with a journal on the simulated disk.
//!
//! omnipaxos passes no context to its storage. So the storage gets the disk from the machine of the
//! running handler, which has [entered](Machine::enter) omnipaxos.

use elara::node::{Journal, Machine};
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use serde::{Deserialize, Serialize};

use crate::Command;

/// A record of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Change {
    Append(Vec<Command>),
    Replace(usize, Vec<Command>),
    Promise(Ballot),
    Accepted(Ballot),
    Decided(usize),
}

/// The storage of one node.
pub struct DurableStorage {
    journal: Journal,
    /// Whether a change is durable before omnipaxos continues.
    syncs: bool,
    log: Vec<Command>,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
}

impl DurableStorage {
    /// Recovers the state from the journal.
    pub fn open(syncs: bool) -> StorageResult<Self> {
        let opened = Machine::current(|machine| Journal::open(&mut machine.disk(), "journal"));
        let (journal, records) = opened?;
        let (log, promise, accepted, decided) = (Vec::new(), None, None, 0);
        let mut storage = Self { journal, syncs, log, promise, accepted, decided };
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
                    self.log.truncate(from);
                    self.log.extend(commands);
                }
                Change::Promise(ballot) => self.promise = Some(ballot),
                Change::Accepted(ballot) => self.accepted = Some(ballot),
                Change::Decided(index) => self.decided = index,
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
            other => unreachable!("this node neither trims its log nor changes members: {other:?}"),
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
        Ok(self.log.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        Ok(self.log.get(from..).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }

    // Members never change, and the log is never trimmed.

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        unreachable!()
    }

    fn trim(&mut self, _: usize) -> StorageResult<()> {
        unreachable!()
    }

    fn set_compacted_idx(&mut self, _: usize) -> StorageResult<()> {
        unreachable!()
    }

    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        unreachable!()
    }
}
