//! Shared code of the protocols: the state machine, its invariant, and stable storage.

use std::hash::{DefaultHasher, Hash, Hasher};

use elara::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The name of the invariant [`agreement`].
pub const AGREEMENT: &str = "committed-logs-agree";

/// The checkers that notice if a committed command is lost or replaced.
pub const SAFETY: &[&str] = &[AGREEMENT, "linearizability"];

pub type Command = String;

pub const fn majority(nodes: usize) -> usize {
    nodes / 2 + 1
}

/// The highest position that a majority of the nodes has reached.
pub fn reached_by_majority<T: Ord>(positions: impl Iterator<Item = T>, nodes: usize) -> Option<T> {
    let mut positions: Vec<T> = positions.collect();
    positions.sort_unstable();
    positions.into_iter().nth_back(majority(nodes) - 1)
}

/// A key-value store that remembers what it has executed.
#[derive(Debug, Default)]
pub struct StateMachine {
    map: ReplicatedMap,
    /// For each executed command, a digest of it and all earlier ones.
    digests: Vec<u64>,
}

impl StateMachine {
    /// The client gets its reply when this node executes the command.
    pub fn command(&mut self, request: Request) -> Command {
        String::from_utf8(self.map.command(request)).expect("commands are text")
    }

    pub fn execute(&mut self, command: &str, machine: &mut Machine<'_>) {
        self.map.apply(command.as_bytes(), machine);

        let mut hasher = DefaultHasher::new();
        (self.digests.last(), command).hash(&mut hasher);
        self.digests.push(hasher.finish());
    }

    pub const fn executed(&self) -> usize {
        self.digests.len()
    }
}

/// All nodes, before and after their restarts, execute prefixes of one sequence of commands.
pub fn agreement<N: 'static>(
    state_of: fn(&N) -> &StateMachine,
) -> impl FnMut(&NodeStates<'_, N>) -> Result<(), String> + Clone {
    let mut agreed: Vec<u64> = Vec::new();
    move |nodes| {
        for (id, node) in nodes.with_ids() {
            let digests = &state_of(node).digests;
            let known = digests.len().min(agreed.len());
            if digests[..known].last() != agreed[..known].last() {
                let index = 1 + digests.iter().zip(&agreed).take_while(|(a, b)| a == b).count();
                return Err(format!("{id} commits a different command at index {index}"));
            }
            agreed.extend(&digests[known..]);
        }
        Ok(())
    }
}

/// A journal of records. A disk error stops the node, which drops the handler's later effects.
#[derive(Debug, Default)]
pub struct Storage {
    journal: Option<Journal>,
    queued: Vec<Vec<u8>>,
}

impl Storage {
    /// Returns the records from before the restart.
    pub fn open<R: DeserializeOwned>(&mut self, machine: &mut Machine<'_>) -> Vec<R> {
        let Ok((journal, records)) = Journal::open(&mut machine.disk(), "journal") else {
            machine.stop("cannot read the journal");
            return Vec::new();
        };

        self.journal = Some(journal);
        records.iter().map(|it| serde_json::from_slice(it).expect("records are intact")).collect()
    }

    /// Keeps a record in memory until the next [`flush`](Self::flush).
    pub fn queue(&mut self, record: &impl Serialize) {
        self.queued.push(serde_json::to_vec(record).expect("records serialize"));
    }

    /// Makes the queued records durable. A crash meanwhile leaves a prefix of them.
    pub fn flush(&mut self, machine: &mut Machine<'_>) {
        let Some(journal) = &mut self.journal else { return };

        let written =
            self.queued.drain(..).try_for_each(|it| journal.append(&mut machine.disk(), &it));
        if written.and_then(|()| journal.sync(&mut machine.disk())).is_err() {
            self.journal = None;
            machine.stop("cannot write the journal");
        }
    }
}
