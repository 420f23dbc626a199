//! UDP between programs, and DNS for the names of the nodes.
//!
//! Each socket of the program is a local one, always connected to elara, no matter which address the program connects it to.
//! elara answers DNS queries (datagrams to port 53) itself: `n1` is the first node.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use rustix::net::SocketAddrUnix;

use crate::address::Address;
use crate::connection::write_preview;
use crate::names::NodeNames;

/// The port at which elara answers DNS queries, at any address.
pub const DNS_PORT: u16 = 53;

/// The maximum size of a datagram, in bytes.
pub const DATAGRAM_MAX: usize = 65_507;

/// A datagram to another node.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Datagram {
    /// The port of the sender.
    pub from: u16,
    /// The port of the receiver.
    pub to: u16,
    /// The content.
    pub bytes: Vec<u8>,
}

impl Datagram {
    /// The size on the wire, in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        28 + self.bytes.len()
    }
}

impl fmt::Debug for Datagram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "to port {}: ", self.to)?;
        write_preview(&self.bytes, f)
    }
}

/// The program's UDP sockets, by port.
#[derive(Debug)]
pub(crate) struct Datagrams {
    node: NodeId,
    names: NodeNames,
    nodes: u32,
    open: SortedMap<u16, Port>,
    out: Vec<(NodeId, Datagram)>,
}

#[derive(Debug)]
struct Port {
    /// elara's end of the local socket.
    end: UnixDatagram,
    /// The address to which the program has connected the socket.
    peer: Option<Address>,
    /// The senders of the datagrams that the program has not read yet.
    senders: VecDeque<Address>,
}

impl Datagrams {
    pub const fn new(node: NodeId, names: NodeNames, nodes: u32) -> Self {
        Self { node, names, nodes, open: SortedMap::new(), out: Vec::new() }
    }

    /// Whether the program has any UDP sockets.
    pub fn is_used(&self) -> bool {
        !self.open.is_empty()
    }

    /// Closes all ports except `ports`.
    pub fn close_all_but(&mut self, ports: &SortedSet<u16>) {
        self.open.retain(|port, _| ports.contains(port));
    }

    /// Binds a socket to a port. `name` is the prefix of the socket names on this machine.
    pub fn open(&mut self, name: &str, copy: &OwnedFd, port: u16) -> io::Result<()> {
        let own = SocketAddrUnix::new_abstract_name(format!("{name}-program-{port}").as_bytes())?;
        rustix::net::bind(copy, &own)?;
        // The previous socket of this port is closed, or the bind would have failed.
        self.open.remove(&port);
        let name = format!("{name}-datagrams-{port}");
        let end = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
        end.set_nonblocking(true)?;
        rustix::net::connect(copy, &SocketAddrUnix::new_abstract_name(name.as_bytes())?)?;
        let own = SocketAddr::from_abstract_name(own.abstract_name().unwrap_or_default())?;
        end.connect_addr(&own)?;
        self.open.insert(port, Port { end, peer: None, senders: VecDeque::new() });
        Ok(())
    }

    /// Sets the default destination of a socket.
    pub fn connect(&mut self, port: u16, peer: Address) {
        if let Some(port) = self.open.get_mut(&port) {
            port.peer = Some(peer);
        }
    }

    /// Sends a datagram. Returns whether the program receives one immediately.
    pub fn send(&mut self, from: u16, to: Address, bytes: Vec<u8>) -> bool {
        if to.port == DNS_PORT {
            return answer_query(&bytes, &self.names, self.nodes)
                .is_some_and(|it| self.deliver(from, to, &it));
        }
        if to.is_local(self.node) {
            return self.deliver(to.port, Address { port: from, ..to }, &bytes);
        }
        if let Some(node) = to.node().filter(|node| node.0 < self.nodes) {
            self.out.push((node, Datagram { from, to: to.port, bytes }));
        }
        false
    }

    /// Delivers a datagram to the program. Returns whether it was accepted.
    pub fn deliver(&mut self, port: u16, from: Address, bytes: &[u8]) -> bool {
        let Some(open) = self.open.get_mut(&port) else { return false };
        // A connected socket drops datagrams from other addresses, and a full one drops all.
        let is_from_peer = open.peer.is_none_or(|peer| peer == from);
        let is_delivered = is_from_peer && open.end.send(bytes).is_ok();
        if is_delivered {
            open.senders.push_back(from);
        }
        is_delivered
    }

    /// The sender of the datagram that the program is reading. With `is_peek`, the datagram is not removed.
    pub fn sender(&mut self, port: u16, is_peek: bool) -> Option<Address> {
        let senders = &mut self.open.get_mut(&port)?.senders;
        if is_peek { senders.front().copied() } else { senders.pop_front() }
    }

    /// Collects the datagrams for other nodes. Also returns whether the program has received one.
    pub fn take_output(&mut self) -> (Vec<(NodeId, Datagram)>, bool) {
        let mut bytes = vec![0; if self.open.is_empty() { 0 } else { DATAGRAM_MAX }];
        let mut sent = Vec::new();
        for (&from, port) in &self.open {
            while let Ok(count) = port.end.recv(&mut bytes) {
                sent.extend(port.peer.map(|to| (from, to, bytes[..count].to_vec())));
            }
        }
        let mut has_received = false;
        for (from, to, bytes) in sent {
            has_received |= self.send(from, to, bytes);
        }
        (std::mem::take(&mut self.out), has_received)
    }
}

/// Answers a DNS query for an address. The name of a node may have a domain.
///
/// Source: RFC 1035, section 4.
#[must_use]
pub fn answer_query(query: &[u8], names: &NodeNames, nodes: u32) -> Option<Vec<u8>> {
    const HEADER: usize = 12;
    const TYPE_A: u16 = 1;
    const NO_SUCH_NAME: u8 = 3;
    let label_length = usize::from(*query.get(HEADER)?);
    let first = std::str::from_utf8(query.get(HEADER + 1..HEADER + 1 + label_length)?).ok()?;
    let mut end = HEADER;
    while *query.get(end)? != 0 {
        end += 1 + usize::from(query[end]);
    }
    let kind = u16::from_be_bytes(query.get(end + 1..end + 3)?.try_into().ok()?);
    let mut all = (0..nodes).map(NodeId);
    let node = all.find(|&node| names.name(node).eq_ignore_ascii_case(first));
    let address = node.filter(|_| kind == TYPE_A);
    let code = if node.is_some() { 0 } else { NO_SUCH_NAME };
    // The id of the query, the flags of a response, one question, and one answer or none.
    let mut answer = query[..2].to_vec();
    answer.extend([0x81, 0x80 | code, 0, 1, 0, u8::from(address.is_some()), 0, 0, 0, 0]);
    answer.extend(query.get(HEADER..end + 5)?);
    if let Some(node) = address {
        // A pointer to the name in the query, type A, a lifetime of one minute, and 4 bytes.
        answer.extend([0xc0, HEADER as u8, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]);
        answer.extend(Address::of(node, 0).ipv4().octets());
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(name: &str, kind: u8) -> Vec<u8> {
        let mut bytes = vec![7, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            bytes.push(label.len() as u8);
            bytes.extend(label.bytes());
        }
        bytes.extend([0, 0, kind, 0, 1]);
        bytes
    }

    #[test]
    fn only_nodes_have_addresses() {
        let known = answer_query(&query("n2.example.org", 1), &NodeNames::Numbered, 3)
            .expect("it is a question");
        assert_eq!((known[3] & 15, &known[known.len() - 4..]), (0, &[10, 0, 0, 2][..]));
        // A missing IPv6 address is not an error.
        let ipv6 =
            answer_query(&query("n2", 28), &NodeNames::Numbered, 3).expect("it is a question");
        assert_eq!((ipv6[3] & 15, ipv6[7]), (0, 0));
        let unknown =
            answer_query(&query("n4", 1), &NodeNames::Numbered, 3).expect("it is a question");
        assert_eq!(unknown[3] & 15, 3);
        assert_eq!(answer_query(&[0; 12], &NodeNames::Numbered, 3), None);
    }
}
