//! The persistent state in figure 2 of the Raft paper. Log indices start at 1.

use std::collections::BTreeSet;

use elara::prelude::*;
use serde::{Deserialize, Serialize};

pub type Members = BTreeSet<NodeId>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub term: u64,
    pub payload: Payload,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    NoOp,
    Command(String),
    Configuration(Members),
}

/// A place in a log. Of two logs, the one that ends at the greater position is more up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    pub term: u64,
    pub index: usize,
}

/// An atomic change of the persistent state.
#[derive(Serialize, Deserialize)]
pub enum Record {
    /// Begins a term, without a vote.
    Term(u64),
    /// The vote in the current term.
    Vote(NodeId),
    /// Replaces all entries after an index.
    Entries { after: usize, entries: Vec<Entry> },
}

#[derive(Debug, Default)]
pub struct Storage {
    pub term: u64,
    pub voted_for: Option<NodeId>,
    pub log: Vec<Entry>,
    /// The configurations in the log, with their indices. The initial one has the index 0.
    configurations: Vec<(usize, Members)>,
    journal: Option<Journal>,
}

impl Storage {
    /// Replays the journal. A disk error stops the server.
    pub fn recover(&mut self, machine: &mut Machine<'_>) {
        self.configurations.push((0, machine.nodes().collect()));

        let Ok((journal, records)) = Journal::open(&mut machine.disk(), "raft") else {
            return machine.stop("the journal cannot be opened");
        };
        self.journal = Some(journal);
        for record in records {
            self.apply(serde_json::from_slice(&record).expect("the record is from `persist`"));
        }
    }

    /// Makes a change durable. A disk error stops the server before it sends anything else.
    pub fn persist(&mut self, record: Record, machine: &mut Machine<'_>) {
        let bytes = serde_json::to_vec(&record).expect("records always serialize");
        self.apply(record);

        let journal = self.journal.as_mut().expect("it was opened at the start");
        let disk = &mut machine.disk();
        if journal.append(disk, &bytes).and_then(|()| journal.sync(disk)).is_err() {
            machine.stop("the journal cannot be written");
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Term(term) => (self.term, self.voted_for) = (term, None),
            Record::Vote(candidate) => self.voted_for = Some(candidate),
            Record::Entries { after, entries } => {
                self.log.truncate(after);
                self.configurations.retain(|(index, _)| *index <= after);

                for entry in entries {
                    if let Payload::Configuration(members) = &entry.payload {
                        self.configurations.push((self.log.len() + 1, members.clone()));
                    }
                    self.log.push(entry);
                }
            }
        }
    }

    pub fn entry(&self, index: usize) -> Option<&Entry> {
        self.log.get(index.checked_sub(1)?)
    }

    /// The position at an index. Its term is 0 if there is no entry.
    pub fn position(&self, index: usize) -> Position {
        Position { term: self.entry(index).map_or(0, |entry| entry.term), index }
    }

    pub fn last(&self) -> Position {
        self.position(self.log.len())
    }

    /// The latest configuration, committed or not.
    pub fn members(&self) -> &Members {
        &self.configurations.last().expect("the initial one stays").1
    }

    /// The index of the latest configuration.
    pub fn members_index(&self) -> usize {
        self.configurations.last().expect("the initial one stays").0
    }
}
