//! Compares elara with Linux: the same programs run natively and as nodes, and must behave alike.
//!
//! No expected result is written down here, because Linux provides it. `differences.txt` lists what
//! differs today. A test fails for a difference that is not listed, and for a listed one that is
//! gone.
//!
//! `cargo test --profile quick --test linux` runs it all. It uses elara only through its command
//! line, except in `ext4`, which compares the simulated disk with a real one.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![cfg(target_os = "linux")]

mod lab;
mod differences;
mod probes;
mod fuzzer;
mod peers;
mod cpython;
mod ext4;
