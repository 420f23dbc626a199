//! The tests that use elara from outside and take under about a second each, in one program.
//!
//! `cargo test --test elara` runs them all, `cargo test --test elara faults::` those of one file or
//! folder. Slower tests are in `tests/long/`.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod command_line;
mod exploring;
mod project;
mod scenario_files;
mod simulation;
mod systems;
