//! The devices, random faults and your own nodes, over many runs.

mod laws;
mod nemesis;
mod ordered_links;
mod own_nodes;
mod steps;
mod swarms;
mod equal_conditions;
mod explicit;
#[cfg(unix)]
mod disk_conformance;
mod adaptive_timeouts;
mod connections;
mod invariant_questions;
mod versions_and_bytes;
mod default_limits;
