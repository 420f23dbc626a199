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
mod default_limits;
