//! Programs in any language as nodes: they read messages from standard input and write messages to
//! standard output.
//!
//! The messages are those of Maelstrom, so a node for Maelstrom runs here unchanged. But here the
//! program runs in virtual time, one thread at a time, and its files are on elara's disk. So runs
//! are deterministic, power can fail, and failures can be shrunk.
//!
//! - [`hosts`]: the ways in which programs are nodes, with their checkers. [`systems`]: their runs.
//! - [`protocol`]: the messages. [`operations`]: those of services on tokio. [`names`] and
//!   [`topology`]: the cluster, as programs see it.
//! - [`program`]: the node. It runs the program on the kernel of `elara-linux`. [`command`]: how it
//!   is started.
//!   [`recent_errors`]: why it has ended.
//! - [`remote_machine`]: a service's access to its machine. [`worker`]: the choice of its runtime.
//! - [`servers`]: real servers, which speak their own protocols, with their set-up and their
//!   clients. `guest`: the running program, in a node, a server or a client.
//! - [`services`]: the key-value stores and the timestamp oracle that programs can use.
//! - [`call_notes`]: names the system call at which two runs differ. [`source`]: places in a
//!   program's code.
//! - `claims`: what programs report to elara's checkers. [`assertions`]: those of the Antithesis
//!   SDK.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

pub mod assertions;
pub mod call_notes;
mod claims;
pub mod command;
mod first_disks;
mod guest;
pub mod hosts;
pub mod recent_errors;
mod lines;
pub mod names;
pub mod operations;
pub mod program;
pub mod protocol;
pub mod remote_machine;
pub mod servers;
pub mod services;
pub mod source;
pub mod systems;
mod test_output;
pub mod topology;
pub mod worker;

pub use elara_linux::{
    Kernel, KernelTurn, Launch, StartError, address_of, catch_host_error, check_machine,
    has_host_error, inputs, measure_usage, system_calls_page, uncontrolled_sources,
    with_computation_limit,
};
