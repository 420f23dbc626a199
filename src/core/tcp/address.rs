//! The addresses of the simulated network. A node has the loopback addresses and one IPv4 address.
//!
//! A node that *moves* gets a new address, which differs in its second byte. Packets for its old
//! ones still travel to it, and it ignores them.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use elara_base::primitives::ids::NodeId;

/// The address of a node.
#[must_use]
pub const fn address_of(node: NodeId) -> Ipv4Addr {
    Ipv4Addr::from_bits(u32::from_be_bytes([10, 0, 0, 1]) + node.0)
}

/// The second byte of the address of a node that has moved is at least this.
const MOVED_BYTE_MIN: u8 = 128;

/// The address of a node that has moved this often. Addresses repeat after 128 moves.
#[must_use]
pub const fn address_after(node: NodeId, moves: u32) -> Ipv4Addr {
    let [first, _, third, fourth] = address_of(node).octets();
    match moves.checked_sub(1) {
        Some(earlier) => Ipv4Addr::new(first, MOVED_BYTE_MIN | earlier as u8, third, fourth),
        None => address_of(node),
    }
}

/// The sender and the receiver of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Route {
    /// The sender.
    pub from: SocketAddr,
    /// The receiver.
    pub to: SocketAddr,
}

impl Route {
    /// The route of a response.
    #[must_use]
    pub const fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }
}

/// The network as one node sees it.
#[derive(Clone, Copy, Debug)]
pub struct IpHost {
    /// The node itself.
    pub node: NodeId,
    /// The number of nodes.
    pub nodes: u32,
    /// How often the node has moved.
    pub moves: u32,
}

impl IpHost {
    /// The address at which other nodes reach it.
    #[must_use]
    pub const fn address(self) -> Ipv4Addr {
        address_after(self.node, self.moves)
    }

    /// Whether packets for this address stay within the node.
    #[must_use]
    pub fn owns(self, ip: IpAddr) -> bool {
        ip.is_loopback() || ip == self.address()
    }

    /// The node that gets this node's packets for an address.
    #[must_use]
    pub fn node_at(self, ip: IpAddr) -> Option<NodeId> {
        match ip {
            _ if ip.is_loopback() => Some(self.node),
            IpAddr::V4(ip) => {
                let [first, second, third, fourth] = ip.octets();
                let second = if second >= MOVED_BYTE_MIN { 0 } else { second };
                let original = u32::from_be_bytes([first, second, third, fourth]);
                let index = original.checked_sub(address_of(NodeId(0)).to_bits())?;
                (index < self.nodes).then_some(NodeId(index))
            }
            IpAddr::V6(_) => None,
        }
    }

    /// The route from a socket that is bound to `local`.
    ///
    /// # Errors
    /// `NetworkUnreachable` if no node has the address, `HostUnreachable` for an old one of this
    /// node, and `InvalidInput` for a route from a loopback address to another node.
    pub fn route(self, local: SocketAddr, to: SocketAddr) -> Result<Route, ErrorKind> {
        let route = self.complete(local, to);
        let node = self.node_at(route.to.ip()).ok_or(ErrorKind::NetworkUnreachable)?;
        if route.from.is_ipv4() != route.to.is_ipv4() {
            return Err(ErrorKind::NetworkUnreachable);
        }
        if node == self.node && !self.owns(route.to.ip()) {
            return Err(ErrorKind::HostUnreachable);
        }
        if node != self.node && route.from.ip().is_loopback() {
            return Err(ErrorKind::InvalidInput);
        }
        Ok(route)
    }

    /// Replaces the unspecified addresses of a route. The destination becomes the loopback address.
    /// The source becomes the address from which the destination can be reached.
    #[must_use]
    pub fn complete(self, mut from: SocketAddr, mut to: SocketAddr) -> Route {
        let loopback: IpAddr =
            if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };

        if to.ip().is_unspecified() {
            to.set_ip(loopback);
        }
        if from.ip().is_unspecified() {
            let is_local = to.is_ipv6() || to.ip().is_loopback();
            from.set_ip(if is_local { loopback } else { self.address().into() });
        }
        Route { from, to }
    }
}
