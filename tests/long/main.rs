//! The tests that make many runs: sweeps, mutants, ablations, properties, shrinking, and what the
//! documentation shows.
//!
//! `cargo test --profile quick --test long` runs them; a plain `cargo test` leaves them out,
//! because they take minutes without optimisation.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod checkers;
mod command_line;
mod exploring;
mod mutants;
#[cfg(target_os = "linux")]
mod programs;
mod project;
mod sample;
mod scenario_files;
mod simulation;
mod systems;
