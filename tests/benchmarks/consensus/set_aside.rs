//! Published bugs in separate implementations. They are no held-out set: they guide the episodes.

mod common;
mod lightweight_transactions;
mod raft_snapshots;
mod sequence_paxos;

use crate::subject::Subject;

pub fn subjects() -> Vec<Subject> {
    vec![raft_snapshots::subject(), sequence_paxos::subject(), lightweight_transactions::subject()]
}
