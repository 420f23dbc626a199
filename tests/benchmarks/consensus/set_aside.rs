//! The published bugs that are set aside: they judge a search, and must not be used to tune it.

mod common;
mod lightweight_transactions;
mod raft_snapshots;
mod sequence_paxos;

use elara::prelude::System;

pub fn systems() -> Vec<Box<dyn System>> {
    vec![
        Box::new(raft_snapshots::system()),
        Box::new(sequence_paxos::system()),
        Box::new(lightweight_transactions::system()),
    ]
}
