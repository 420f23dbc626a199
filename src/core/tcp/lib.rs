//! IP on the simulated network: addresses, packets, and the state machine of a TCP connection.
//!
//! There are no sockets here. The kernel builds those of Linux on this crate, and `elara-tokio`
//! those of tokio, so both have the same TCP.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod address;
pub mod connection;
pub mod faults;
pub mod halves;
pub mod notes;
pub mod orphan;
pub mod packet;
pub mod segment;
