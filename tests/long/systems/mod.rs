//! Whole systems over many seeds.

mod ablations;
mod assumptions;
mod background_sync;
mod background_work;
mod clusters;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod endless_handlers;
mod gossip_membership;
mod growth;
mod options;
mod raft_properties;
mod random_scenarios;
mod recovery;
mod several_bugs;
mod stories;
mod switches;
mod parts;
mod txn_kv;
mod verdicts;
mod raft_kv;
mod stuck_nodes;
