//! The kernel on which elara runs real programs: Linux's system calls, on the clocks, the network
//! and the disk of a node.
//!
//! The real kernel gives a program only memory and a processor. Everything else exists here:
//! processes and signals, descriptors, files and sockets. So a run depends on nothing but its seed,
//! and a program cannot reach the real machine.
//!
//! ```text
//!   program --system call--> transport --> table --> calls/ --> processes, signals, descriptors,
//!      ^                     (ptrace)                  |        files, pipes, network, clock
//!      |                                               |
//!      +------ a result, a signal <-- scheduler <-- a value, an error, or "blocks until ..."
//! ```
//!
//! One thread runs at a time, until its next system call. A handler that cannot finish names what
//! it waits for, and runs again from its start when that has changed. When all threads are blocked,
//! the [`KernelTurn`] is over, and virtual time may pass.
//!
//! To add a system call, change its row in `table.rs`, write its handler in `calls/`, and a probe
//! in `tests/linux/probes`.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![allow(clippy::too_many_arguments, reason = "a handler has those of its system call")]
#![allow(clippy::unnecessary_wraps, reason = "all handlers have the same form")]

mod arguments;
mod buffers;
mod call;
mod calls;
mod clock;
mod descriptors;
mod epoll;
mod errno;
mod files;
mod host_error;
mod identity;
pub mod inputs;
mod kernel;
mod memory;
mod network;
mod pipes;
mod processes;
mod scheduler;
mod signals;
mod table;
mod terminals;
mod timers;
mod transport;
mod usage;
mod wait_queue;

pub use crate::files::PageCache;
pub use crate::host_error::{catch_host_error, has_host_error};
pub use crate::kernel::{
    Kernel, KernelTurn, Launch, LaunchKind, ProgramEnd, SideCommand, StallPoint, StartError,
    WatchedCall,
};
pub use crate::network::{Packet, address_of, frames_of};
pub use crate::pipes::OutputStream;
pub use crate::table::system_calls_page;
pub use crate::transport::{
    check_machine, has_symbol_table, uncontrolled_sources, with_computation_limit,
};
pub use crate::usage::{HostUsage, TimeAccount, measure_usage};
