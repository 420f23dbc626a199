//! Time, order and randomness: the basis of a deterministic run.
//!
//! This module imports nothing from the rest of the crate.

pub mod digest;
pub mod distribution;
pub mod fault_kind;
pub mod file_system;
pub mod ids;
pub mod names;
pub mod network_error;
pub mod notice;
pub mod printable;
pub mod queue;
pub mod random;
pub mod role;
pub mod sorted;
pub mod text;
pub mod time;
pub mod traced;
