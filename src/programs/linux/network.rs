//! The sockets of a node: buffers in elara, with the errors and the limits of Linux.
//!
//! ```text
//!   calls/socket*.rs --> Socket --> Protocol: TCP, UDP ------> Packet --> the simulated network
//!   (arguments)          (blocking,           Unix, netlink        |
//!                         timeouts)           (never block)        +----> this node, at once
//! ```
//!
//! A socket is closed by dropping it, without access to the kernel. So each protocol has a table
//! that its sockets share with the [`Network`].

mod address;
mod common;
mod dns;
mod frames;
mod interfaces;
mod listing;
mod message;
mod netlink;
mod options;
mod ports;
mod socket;
mod tcp;
mod udp;
mod unix;

use std::cell::RefCell;
use std::rc::Rc;

use elara_base::node::context::Machine;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;
use elara_tcp::faults::SocketFaults;
use elara_tcp::notes::SocketNotes;
use elara_tcp::orphan::OrphanedConnection;
use elara_tcp::packet::IpPayload;
pub use elara_tcp::packet::Packet;
use nix::libc::{self, AF_INET, AF_INET6, AF_NETLINK, AF_UNIX};
use nix::libc::{SOCK_DGRAM, SOCK_RAW, SOCK_SEQPACKET, SOCK_STREAM};

use self::address::IpHost;
pub use self::address::address_of;
use self::common::{MemoryBudget, SocketCommon, SocketKind};
pub use self::frames::frames_of;
pub(crate) use self::message::{Control, Outgoing, Received};
use self::netlink::NetlinkSocket;
pub(crate) use self::socket::{Protocol, Socket};
use self::tcp::{Tcp, TcpSocket};
use self::udp::{Udp, UdpSocket};
use self::unix::{Unix, UnixSocket};
use crate::errno::{EAFNOSUPPORT, EOPNOTSUPP, EPERM, EPROTONOSUPPORT, ESOCKTNOSUPPORT, Result};
use crate::errno::{EINVAL, ensure};
use crate::identity::Identity;
use crate::processes::Pid;

/// The TCP connections of the programs that have ended, until their machine takes them.
pub(crate) type Orphans = Rc<RefCell<Vec<OrphanedConnection>>>;

#[derive(Debug)]
pub(crate) struct Network {
    host: IpHost,
    pub faults: SocketFaults,
    budget: MemoryBudget,
    tcp: Rc<RefCell<Tcp>>,
    udp: Rc<RefCell<Udp>>,
    unix: Rc<Unix>,
    orphans: Orphans,
}

impl Network {
    pub fn new(identity: &Identity, mut random: Stream, orphans: Orphans) -> Self {
        let host = IpHost { node: identity.node, nodes: identity.names.len() as u32, moves: 0 };

        let udp = Udp::new(host, identity.hosts(), &mut random);
        let unix = Unix::new(&mut random);
        let tcp = Tcp::new(host, random);

        Self {
            host,
            faults: SocketFaults::default(),
            budget: MemoryBudget::default(),
            tcp: Rc::new(RefCell::new(tcp)),
            udp: Rc::new(RefCell::new(udp)),
            unix: Rc::new(unix),
            orphans,
        }
    }

    pub fn set_linux_backoff(&self, has_linux_backoff: bool) {
        self.tcp.borrow_mut().has_linux_backoff = has_linux_backoff;
    }

    pub fn listens_on(&self, port: u16) -> bool {
        self.tcp.borrow().listens_on(port)
    }

    /// The node and the port of an encoded socket address. `None` if it is neither IPv4 nor IPv6.
    /// The node is `None` if no node has the address.
    pub fn locate(&self, bytes: &[u8]) -> Option<(Option<NodeId>, u16)> {
        let address =
            [AF_INET, AF_INET6].iter().find_map(|&domain| address::decode(domain, bytes).ok())?;
        Some((self.host.node_at(address.ip()), address.port()))
    }

    pub fn reset_connections(&self) -> u64 {
        self.tcp.borrow_mut().reset_connections()
    }

    /// Makes a socket for the arguments of socket(2), without the flags.
    pub fn open(&self, domain: i32, socket_type: i32, protocol: i32) -> Result<Box<dyn Protocol>> {
        // Linux has the types up to `SOCK_PACKET`, which is 10.
        ensure((0..=10).contains(&socket_type), EINVAL)?;

        let common = |protocol| {
            SocketCommon::new(SocketKind { domain, socket_type, protocol }, &self.budget)
        };
        match (domain, socket_type, protocol) {
            (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
                Ok(Box::new(TcpSocket::new(&self.tcp, common(libc::IPPROTO_TCP))))
            }
            (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {
                Ok(Box::new(UdpSocket::new(&self.udp, common(libc::IPPROTO_UDP))))
            }
            (AF_INET | AF_INET6, SOCK_RAW, _) => Err(EPERM),
            (AF_UNIX, ..) => Ok(Box::new(self.open_unix(socket_type, protocol)?)),
            (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, libc::NETLINK_ROUTE | libc::NETLINK_SOCK_DIAG) => {
                Ok(Box::new(NetlinkSocket::new(common(protocol))))
            }
            (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM, _)
            | (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, _) => Err(EPROTONOSUPPORT),
            (AF_INET | AF_INET6 | AF_NETLINK, ..) => Err(ESOCKTNOSUPPORT),
            _ => Err(EAFNOSUPPORT),
        }
    }

    /// Makes two connected sockets for the arguments of socketpair(2).
    pub fn open_pair(
        &self,
        (domain, socket_type, protocol): (i32, i32, i32),
        owner: Pid,
    ) -> Result<[Box<dyn Protocol>; 2]> {
        if domain != AF_UNIX {
            // An error of socket(2) takes precedence.
            self.open(domain, socket_type, protocol)?;
            return Err(EOPNOTSUPP);
        }

        let first = self.open_unix(socket_type, protocol)?;
        let second = self.open_unix(socket_type, protocol)?;
        first.pair_with(&second, owner);
        Ok([Box::new(first), Box::new(second)])
    }

    fn open_unix(&self, socket_type: i32, protocol: i32) -> Result<UnixSocket> {
        ensure(matches!(protocol, 0 | AF_UNIX), EPROTONOSUPPORT)?;
        // As in Linux, a raw Unix socket is a datagram socket.
        let socket_type = if socket_type == SOCK_RAW { SOCK_DGRAM } else { socket_type };
        ensure(matches!(socket_type, SOCK_STREAM | SOCK_DGRAM | SOCK_SEQPACKET), ESOCKTNOSUPPORT)?;

        let kind = SocketKind { domain: AF_UNIX, socket_type, protocol: 0 };
        Ok(UnixSocket::new(&self.unix, SocketCommon::new(kind, &self.budget)))
    }

    /// Handles a packet from another node.
    pub fn receive(&mut self, from: NodeId, packet: Packet, now: LocalTime) {
        assert!(from != self.host.node, "packets within a node do not use the network");
        match packet.0 {
            IpPayload::Segment(segment) => self.tcp.borrow_mut().receive(*segment, now),
            IpPayload::Datagram(datagram) => self.udp.borrow_mut().receive(*datagram),
            IpPayload::Unreachable(route) => self.udp.borrow().on_unreachable(*route),
        }
    }

    /// Handles the timeouts that have passed, and the packets within the node. It is called after
    /// each system call, so it must be cheap if there is nothing to do.
    pub fn advance(&mut self, now: LocalTime) {
        // Drop the messages of closed Unix sockets first: one may carry the last reference to a TCP
        // socket, which then closes.
        self.unix.drop_discarded();
        self.tcp.borrow_mut().advance(now);
    }

    /// The frames of the packets within the node since the last call. The first call begins the
    /// capture. The simulation captures the packets between nodes.
    pub fn capture_local(&self) -> impl Iterator<Item = Vec<u8>> {
        let udp = self.udp.borrow_mut().captured.replace(Vec::new());
        let tcp = self.tcp.borrow_mut().captured.replace(Vec::new());

        let payloads = udp.into_iter().chain(tcp).flatten();
        payloads.flat_map(|payload| frames_of(&Packet(payload), [self.host.node; 2]))
    }

    pub fn record_sockets(&self, machine: &Machine<'_>) {
        self.tcp.borrow_mut().notes = SocketNotes::of(self.host, machine);
    }

    pub fn note_sockets(&self, machine: &mut Machine<'_>) {
        if let Some(notes) = &mut self.tcp.borrow_mut().notes {
            notes.flush(machine);
        }
    }

    /// Takes the packets for other nodes, at the end of a turn.
    pub fn take_output(&mut self, now: LocalTime) -> Vec<(NodeId, Packet)> {
        let mut output = self.udp.borrow_mut().take_output();
        output.extend(self.tcp.borrow_mut().take_output(now));
        output
    }

    /// When the next turn must begin at the latest. It is called after `take_output`.
    pub fn next_timeout(&self) -> Option<LocalTime> {
        self.tcp.borrow().next_timeout()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // TCP connections outlive the program: the machine must still close or reset them.
        if !std::thread::panicking() {
            self.orphans.borrow_mut().extend(self.tcp.borrow_mut().close_all());
        }
        self.unix.discard_all();
    }
}
