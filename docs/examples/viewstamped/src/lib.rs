//! Viewstamped Replication, and its adapter for elara. `main.rs` has the property test.

pub mod adapter;
pub mod protocol;
