//! Shared code of the protocols: durable state, a state machine, a log and the invariant.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Deref;

use elara::history::Operation;
use elara::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub const AGREEMENT: &str = "commits-agree";
pub const SAFETY: &[&str] = &[AGREEMENT, "linearizability"];
pub const TICK: Duration = Duration::from_millis(50);

/// The invariant that no slot is ever committed with two values. `commits` lists what a node has
/// committed since its start; each item is checked once.
pub fn agreement<N: Node, K, V>(
    commits: fn(&N) -> &[(K, V)],
) -> impl FnMut(&NodeStates<'_, N>) -> Result<(), String> + Clone
where
    K: Clone + Debug + Ord,
    V: Clone + Debug + PartialEq,
{
    let mut chosen = BTreeMap::new();
    let mut checked = BTreeMap::new();
    move |nodes| {
        for (id, node) in nodes.with_ids() {
            let commits = commits(node);
            let known = checked.insert(id, commits.len()).unwrap_or(0);
            for (slot, value) in commits.get(known..).unwrap_or(commits) {
                let first = chosen.entry(slot.clone()).or_insert_with(|| value.clone());
                if first != value {
                    return Err(format!("{id} commits {value:?} at {slot:?}, after {first:?}"));
                }
            }
        }
        Ok(())
    }
}

/// A random election timeout, in ticks.
pub fn election_ticks(machine: &mut Machine<'_>) -> u64 {
    6 + machine.random().below(6)
}

/// State that changes only by records.
pub trait Recorded {
    type Record: Serialize + DeserializeOwned;

    fn apply(&mut self, record: Self::Record);
}

/// State with a journal. A disk error stops the node, which drops the handler's later effects.
#[derive(Debug, Default)]
pub struct Durable<S> {
    state: S,
    journal: Option<Journal>,
}

impl<S: Recorded> Durable<S> {
    pub fn recover(&mut self, machine: &mut Machine<'_>) {
        let Ok((journal, records)) = Journal::open(&mut machine.disk(), "journal") else {
            return machine.stop("cannot open the journal");
        };
        self.journal = Some(journal);
        for record in records {
            self.state.apply(serde_json::from_slice(&record).expect("it is from `write`"));
        }
    }

    /// Makes one atomic, durable change.
    pub fn write(&mut self, record: S::Record, machine: &mut Machine<'_>) {
        let bytes = serde_json::to_vec(&record).expect("records always serialize");
        self.state.apply(record);

        let Some(journal) = &mut self.journal else { return };
        let appended = journal.append(&mut machine.disk(), &bytes);
        if appended.and_then(|()| journal.sync(&mut machine.disk())).is_err() {
            self.journal = None;
            machine.stop("cannot write the journal");
        }
    }
}

impl<S> Deref for Durable<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

/// Executes a `read`, `write` or `cas` on one register.
pub fn execute(register: &mut Value, operation: &Operation) -> Reply {
    *register = match (operation.function.as_ref(), &operation.value) {
        (functions::READ, _) => return Reply::ok(register.clone()),
        (functions::WRITE, value) => value.clone(),
        (functions::CAS, Value::List(pair)) if pair[0] == *register => pair[1].clone(),
        _ => return Reply::Fail("cas-mismatch"),
    };
    Reply::ok(Value::Nil)
}

/// The registers after the entry with this index and term. A copy is a snapshot.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Store {
    pub index: usize,
    pub term: u64,
    registers: Vec<(Value, Value)>,
}

impl Store {
    pub fn execute(&mut self, operation: &Operation) -> Reply {
        let found = self.registers.iter().position(|(key, _)| *key == operation.key);
        let position = found.unwrap_or(self.registers.len());
        if found.is_none() {
            self.registers.push((operation.key.clone(), Value::Nil));
        }
        execute(&mut self.registers[position].1, operation)
    }
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub term: u64,
    pub command: Option<(RequestId, Operation)>,
}

/// A term, a vote and a log whose prefix is compacted. The first index is 1.
#[derive(Debug, Default)]
pub struct Log {
    pub term: u64,
    pub vote: Option<NodeId>,
    pub snapshot: Store,
    pub entries: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
pub enum LogRecord {
    Vote(u64, Option<NodeId>),
    /// Replaces everything from this index on.
    Entry(usize, Entry),
    Snapshot {
        snapshot: Store,
        keeps_suffix: bool,
    },
}

impl Log {
    pub fn last_index(&self) -> usize {
        self.snapshot.index + self.entries.len()
    }

    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(self.snapshot.term, |entry| entry.term)
    }

    pub fn entry(&self, index: usize) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.snapshot.index + 1)?)
    }

    pub fn term_at(&self, index: usize) -> Option<u64> {
        if index == self.snapshot.index {
            return Some(self.snapshot.term);
        }
        self.entry(index).map(|entry| entry.term)
    }
}

impl Recorded for Log {
    type Record = LogRecord;

    fn apply(&mut self, record: LogRecord) {
        match record {
            LogRecord::Vote(term, vote) => (self.term, self.vote) = (term, vote),
            LogRecord::Entry(index, entry) => {
                self.entries.truncate(index - self.snapshot.index - 1);
                self.entries.push(entry);
            }
            LogRecord::Snapshot { snapshot, keeps_suffix } => {
                if keeps_suffix {
                    self.entries.drain(..snapshot.index - self.snapshot.index);
                } else {
                    self.entries.clear();
                }
                self.snapshot = snapshot;
            }
        }
    }
}

/// A ballot above `seen` that only `owner` uses.
pub fn next_ballot(seen: u64, owner: NodeId, nodes: usize) -> u64 {
    (seen / nodes as u64 + 1) * nodes as u64 + u64::from(owner.0)
}
