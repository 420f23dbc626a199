//! A replicated map on openraft. This is production code: `tests/simulation.rs` tests it unchanged.

// Outside the tests, these are `tokio::fs` and `tokio::net`.
use elara_tokio::{fs, net};

pub mod network;
pub mod server;
pub mod store;
