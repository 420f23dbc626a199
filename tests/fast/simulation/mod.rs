//! The event loop, the devices and the faults, mostly with small nodes that are made for the test.

mod determinism;
mod execution;
mod faults;
mod health;
mod hostile_nodes;
mod hosting;
mod limits;
mod maintenance;
mod roles;
mod targets;
mod triggers;
