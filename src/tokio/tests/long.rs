//! The tests of async services that take more than about a second, and all that are traced.
//!
//! `cargo test --profile quick --package elara-tokio --test async-long` runs them.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "services use clocks, hash maps and threads"
)]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod backoff;
mod cancellation;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod check;
#[allow(dead_code, reason = "the fast tests use the rest")]
mod common;
#[cfg(target_os = "linux")]
#[allow(dead_code, reason = "the fast tests use the rest")]
mod differential;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod durability;
// Elsewhere, `SystemTime` is the real time.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod every_fault;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod files;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod servers;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod socket_calls;
#[cfg(target_os = "linux")]
mod outages;
mod races;
mod shrinking;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod spinning;
mod statements;
mod stores;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod stuck_copies;
mod stuck_services;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod traced;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod unguarded;
