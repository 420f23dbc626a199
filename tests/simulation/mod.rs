//! The event loop, the devices and the faults, mostly with small nodes that are made for the test.

mod determinism;
#[cfg(unix)]
mod disk_conformance;
mod execution;
mod explicit;
mod faults;
mod hostile_nodes;
mod hosting;
mod limits;
mod triggers;
