//! Systems with deliberate bugs, each with the checker that must find it.

mod clock;
mod core;
mod membership;
mod partition;
mod paxos;
mod quorum;
mod raft;
mod service;
mod txn;
