//! The tests that make many runs: sweeps, mutants, ablations, properties, shrinking, and what the documentation shows.
//!
//! `cargo test --profile quick --test long` runs them; a plain `cargo test` leaves them out, because they take minutes without
//! optimisation.

#[allow(dead_code, reason = "the quick tests use the rest")]
#[path = "../common/mod.rs"]
mod common;

mod ablations;
mod assumptions;
mod causes;
mod clock_mutants;
mod core_mutants;
mod digests;
mod explanations;
mod gossip_membership;
mod histories;
#[cfg(target_os = "linux")]
mod maelstrom;
mod membership_mutants;
mod nemesis;
mod options;
mod ordered_links;
mod own_nodes;
mod partition_mutants;
mod patterns;
mod paxos_mutants;
#[cfg(target_os = "linux")]
mod programs;
mod quorum_mutants;
mod raft_mutants;
mod raft_properties;
mod recovery;
mod reports;
mod service_mutants;
mod shrink;
mod shrink_causes;
mod stories;
mod story;
mod transactions;
mod true_stories;
mod txn_mutants;
