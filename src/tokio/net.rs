//! TCP, UDP and name lookup, with the signatures and the errors of [`tokio::net`].
//!
//! On a simulated node they use the simulated network, and everywhere else the real one. A node has
//! the loopback addresses, one IPv4 address and its name. TCP retransmits and has flow control, so
//! a connection survives a partition. A crash closes the node's connections; after a power failure
//! they are silent, until the restarted node resets them.

#![expect(clippy::missing_errors_doc, reason = "the errors are those of tokio's functions")]

mod frameworks;
mod lookup;
mod stream;
pub mod tcp;
mod udp;

pub use self::lookup::{ToSocketAddrs, lookup_host};
pub use self::stream::{TcpListener, TcpStream};
pub use self::udp::UdpSocket;
