//! Holds elara to Linux: the same programs run natively and as nodes, and must behave the same.
//!
//! No result is written down here, because Linux is the judge. `differences.txt` lists what differs
//! today. A test fails for a difference that is not listed, and for a listed one that is gone.
//!
//! `cargo test --profile quick --test linux` runs it all. It uses elara only through its command
//! line, except in `ext4`, which holds the simulated disk to a real one.

#![cfg(target_os = "linux")]

mod lab;
mod differences;
mod probes;
mod fuzzer;
mod peers;
mod cpython;
mod ext4;
