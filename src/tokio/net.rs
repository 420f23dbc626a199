//! TCP, UDP and name lookup, with the signatures and the errors of [`tokio::net`].
//!
//! On a simulated node they use the simulated network, and everywhere else the real one. A node has
//! the loopback addresses, one IPv4 address and its name. TCP retransmits and has flow control, so
//! a connection survives a partition. A crash closes the node's connections; after a power failure
//! they are silent, until the restarted node resets them.
//!
//! On Linux with glibc, tokio's own sockets work in a node too. These cost less there, and
//! dereference to those for the methods that they lack.
//!
//! On a node, these types differ from those of tokio in two ways: a `try_` call may succeed before
//! tokio would have seen the socket's event, and an accepted stream is not taken for readable.

#![expect(clippy::missing_errors_doc, reason = "the errors are those of tokio's functions")]

mod frameworks;
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    not(target_feature = "crt-static"),
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod linux;
mod lookup;
mod stream;
pub mod tcp;
mod udp;

pub use self::lookup::{ToSocketAddrs, lookup_host};
pub use self::stream::{TcpListener, TcpStream};
pub use self::udp::UdpSocket;
