//! The explanations of failures, and crash tests in Rust.

mod explanations;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod closures;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod stores;
mod invariants;
mod losses;
mod reductions;
mod states;
