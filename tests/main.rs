//! The tests that use elara from outside and end within seconds, in one program.
//!
//! `cargo test --test elara` runs them all, `cargo test --test elara stories::` those of one file. Tests that make many
//! runs are in `tests/long/`.

#[allow(dead_code, reason = "the long tests use the rest")]
mod common;

mod check_claims;
mod check_cli;
mod cli;
mod compare;
mod descriptions;
mod determinism;
mod disk_conformance;
mod docs;
mod examples;
mod explanations;
mod explicit;
mod false_accusations;
mod faults;
mod first_runs;
mod hostile_nodes;
mod hosting;
mod limits;
mod other_program;
mod parts;
mod paxos_kv;
mod progress;
mod raft_kv;
mod scenario_errors;
mod scenario_format;
mod scenario_in_code;
mod schema;
mod simulation;
mod sweep;
mod sweep_cli;
mod tidy;
mod triggers;
#[cfg(target_os = "linux")]
mod trust;
mod txn_kv;
mod warnings;
#[cfg(target_os = "linux")]
mod watch;
mod workloads;
