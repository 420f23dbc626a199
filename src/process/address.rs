//! Addresses of the simulated network.
//!
//! Each node has one IPv4 address. A program can also use it through IPv6 sockets, which see IPv4 addresses in their mapped form
//! (`::ffff:10.0.0.1`). So all addresses are kept as IPv6 ones. Source: RFC 4291, section 2.5.5.2.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use nix::libc;

use crate::memory::Memory;

/// The address of the first node. The other nodes have the next ones.
const FIRST_NODE: u32 = u32::from_be_bytes([10, 0, 0, 1]);

/// The ports that elara chooses for sockets.
const EPHEMERAL: Range<u16> = 49_152..65_535;

/// Gives out the ephemeral ports in turn.
#[derive(Debug, Default)]
pub struct EphemeralPorts(u16);

impl EphemeralPorts {
    /// The next port.
    pub fn take(&mut self) -> u16 {
        let index = self.0;
        self.0 = (index + 1) % EPHEMERAL.len() as u16;
        EPHEMERAL.start + index
    }
}

/// The address family of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// `AF_INET`
    Ipv4,
    /// `AF_INET6`
    Ipv6,
}

impl Family {
    /// The family with this number (`AF_INET` or `AF_INET6`).
    #[must_use]
    pub const fn of(number: u64) -> Option<Self> {
        match number as i32 {
            libc::AF_INET => Some(Self::Ipv4),
            libc::AF_INET6 => Some(Self::Ipv6),
            _ => None,
        }
    }

    /// The number of this family.
    #[must_use]
    pub const fn number(self) -> i32 {
        match self {
            Self::Ipv4 => libc::AF_INET,
            Self::Ipv6 => libc::AF_INET6,
        }
    }
}

/// The address of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// The address of its node.
    pub ip: Ipv6Addr,
    /// Its port.
    pub port: u16,
}

impl Address {
    /// The unspecified address, and any port.
    pub const ANY: Self = Self { ip: Ipv6Addr::UNSPECIFIED, port: 0 };

    /// A port of a node.
    #[must_use]
    pub const fn of(node: NodeId, port: u16) -> Self {
        Self { ip: Ipv4Addr::from_bits(FIRST_NODE + node.0).to_ipv6_mapped(), port }
    }

    /// The node with this address, if it has the form of a node's address.
    #[must_use]
    pub fn node(self) -> Option<NodeId> {
        self.ip.to_ipv4_mapped()?.to_bits().checked_sub(FIRST_NODE).map(NodeId)
    }

    /// Whether `node` reaches itself at this address: it is its own, a loopback address, or the unspecified address.
    #[must_use]
    pub fn is_local(self, node: NodeId) -> bool {
        let ip = self.ip.to_canonical();
        self.node() == Some(node) || ip.is_unspecified() || ip.is_loopback()
    }

    /// Decodes the address at `at` in a program's memory; `None` for other address families.
    pub fn read(memory: &impl Memory, at: u64) -> Option<Self> {
        let [family_low, family_high, port_high, port_low, ip @ ..] = memory.bytes::<8>(at);
        let ip = match Family::of(u64::from(u16::from_le_bytes([family_low, family_high])))? {
            Family::Ipv4 => Ipv4Addr::from(ip).to_ipv6_mapped(),
            Family::Ipv6 => memory.bytes::<16>(at + 8).into(),
        };
        Some(Self { ip, port: u16::from_be_bytes([port_high, port_low]) })
    }

    /// Encodes the address for a socket of this family.
    #[must_use]
    pub fn bytes(self, family: Family) -> Vec<u8> {
        let mut bytes = (family.number() as u16).to_le_bytes().to_vec();
        bytes.extend(self.port.to_be_bytes());
        match family {
            Family::Ipv4 => {
                bytes.extend(self.ipv4().octets());
                bytes.extend([0; 8]);
            }
            Family::Ipv6 => {
                bytes.extend([0; 4]);
                bytes.extend(self.ip.octets());
                bytes.extend([0; 4]);
            }
        }
        bytes
    }

    /// The address as an IPv4 socket sees it.
    pub(crate) fn ipv4(self) -> Ipv4Addr {
        match self.ip.to_canonical() {
            IpAddr::V4(ip) => ip,
            IpAddr::V6(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST,
            IpAddr::V6(_) => Ipv4Addr::UNSPECIFIED,
        }
    }
}

/// Writes an encoded address to a program's buffer, as far as it fits, and its length.
pub fn write_address(memory: &impl Memory, address: &[u8], at: u64, length_at: u64) {
    let room = (memory.word(length_at) as usize).min(address.len());
    memory.write(at, &address[..room]);
    memory.write(length_at, &(address.len() as u32).to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(ip: &str) -> Address {
        let ip = match ip.parse().expect("an address") {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        Address { ip, port: 80 }
    }

    #[test]
    fn each_family_sees_the_same_node() {
        let node = NodeId(1);
        for local in ["10.0.0.2", "::ffff:10.0.0.2", "127.0.0.1", "::1", "0.0.0.0", "::"] {
            assert!(address(local).is_local(node), "{local}");
        }
        for other in ["10.0.0.1", "10.0.0.3", "8.8.8.8", "::ffff:10.0.0.3", "2001:db8::1"] {
            assert!(!address(other).is_local(node), "{other}");
        }
        assert_eq!(address("10.0.0.3").node(), Some(NodeId(2)));
        assert_eq!([address("9.0.0.1").node(), address("2001:db8::1").node()], [None, None]);
    }

    #[test]
    fn a_socket_gets_addresses_of_its_family() {
        let ipv4 = address("10.0.0.2").bytes(Family::Ipv4);
        assert_eq!(ipv4, [2, 0, 0, 80, 10, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(address("::1").bytes(Family::Ipv4)[4..8], [127, 0, 0, 1]);
        let mapped = address("10.0.0.2").bytes(Family::Ipv6);
        assert_eq!((mapped.len(), &mapped[..4]), (28, &[10, 0, 0, 80][..]));
        assert_eq!(mapped[18..24], [0xff, 0xff, 10, 0, 0, 2]);
    }
}
