//! The base of all layers of elara: time, order and randomness, and the common language of nodes,
//! clients and checkers.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod primitives;
pub mod book;
pub mod claim;
pub mod command_line;
pub mod figure;
pub mod history;
pub mod node;
pub mod profile;
pub mod system;
pub mod trace;
pub mod words;
