//! Ready parts for your own nodes. The book's systems use them too, but a test of your node need
//! not build those systems.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod journal;
pub mod log_format;
pub mod replicated_map;
pub mod update;
