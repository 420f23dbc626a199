//! Runs a node inside elara's own process, without a context switch of the kernel.
//!
//! The node is a fresh copy of the test program, with its own C library, statics and heap. elara loads it as Linux would, and is
//! its operating system: the copy's threads are coroutines, its sockets are buffers, and its files are on the simulated disk. A
//! crash unmaps the copy, so no destructor runs and nothing survives.
//!
//! A system call of the copy reaches elara in one of two ways. A seccomp filter turns every `syscall` instruction of the copy
//! into a signal, so nothing reaches the real kernel. That takes microseconds, so the most frequent functions of its C library
//! jump to elara directly.
//!
//! - `address_space`, `switch` and `shortcuts` have the unsafe code: memory, coroutines and signals, and the direct jumps.
//! - `loader` maps the program. `process` schedules its threads, and `calls` emulates the calls about threads, time and memory.
//! - `descriptors`, `sockets`, `network` and `files` are the objects behind descriptors. `io_calls`, `socket_calls`, `file_calls`
//!   and `path_calls` emulate the calls that use them.

mod address_space;
mod calls;
mod descriptors;
mod file_calls;
mod files;
mod io_calls;
mod loader;
mod network;
mod path_calls;
mod process;
mod shortcuts;
mod socket_calls;
mod sockets;
mod switch;

pub(crate) use self::process::VirtualProcess;
pub(crate) use self::shortcuts::install_shortcuts;
