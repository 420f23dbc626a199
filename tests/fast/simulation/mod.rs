//! The event loop, the devices and the faults, mostly with small nodes that are made for the test.

mod determinism;
mod execution;
mod faults;
mod health;
mod hostile_nodes;
mod hosting;
mod invariant_cost;
mod limits;
mod maintenance;
mod roles;
// Elsewhere, the C library is not overridden.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod sandbox;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod statics;
mod targets;
mod triggers;
