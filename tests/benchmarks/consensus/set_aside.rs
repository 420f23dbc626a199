//! The published bugs that are set aside: they judge a search, and must not be used to tune it.

mod common;
mod lightweight_transactions;
mod raft_snapshots;
mod sequence_paxos;

use crate::subject::Subject;

pub fn subjects() -> Vec<Subject> {
    vec![raft_snapshots::subject(), sequence_paxos::subject(), lightweight_transactions::subject()]
}
