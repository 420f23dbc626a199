//! Programs in any language as nodes: they read messages from standard input and write messages to standard output.
//!
//! The messages are those of Maelstrom, so a node for Maelstrom runs here unchanged. But here the program runs in virtual time,
//! one thread at a time, and its folder is on elara's disk. So runs are deterministic, power can fail, and failures can be
//! shrunk.
//!
//! - [`workloads`]: the requests that a program gets. Each workload is a system with its own checkers.
//! - [`protocol`]: the messages. [`operations`]: those of services on tokio. [`names`] and [`topology`]: the cluster, as
//!   programs see it.
//! - [`program`]: the node. [`sandbox`]: its interface to the code that runs the program.
//! - [`services`]: the key-value stores and the timestamp oracle that programs can use.
//! - `guest`, `threads`, `calls`, `start` and `process` run the program under `ptrace`. It stops only at some system calls, such
//!   as those that may block, change a file, return random bytes or use an address. Everything else runs at full speed,
//!   including clock reads (`clock`). `arch` has the parts that differ between x86-64 and arm64.
//!   [`memory`] reads the arguments of a call, and `timer_calls` emulates `timerfd`.
//! - `folder`, `file_calls` and `sync_calls` repeat each change of the program's files on elara's disk.
//!   `landlock` protects all other files.
//! - [`call_notes`]: names the system call at which two runs differ.
//! - `claims`: what programs report to elara's checkers.
//! - `sockets`, `link`, [`connection`] and [`datagrams`]: the program's sockets, and TCP and UDP over the simulated network.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

pub mod address;
mod arch;
pub mod call_notes;
mod calls;
mod claims;
pub mod clock;
pub mod command;
pub mod connection;
pub mod datagrams;
mod file_calls;
mod folder;
mod guest;
pub mod exit;
mod landlock;
mod link;
pub mod memory;
pub mod names;
pub mod operations;
mod process;
pub mod program;
pub mod protocol;
pub mod sandbox;
pub mod services;
mod socket_calls;
mod sockets;
mod start;
mod sync_calls;
mod threads;
mod timer_calls;
pub mod topology;
mod watchdog;
pub mod workloads;

pub use crate::start::{UNTRACED, check_permissions};
