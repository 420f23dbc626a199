//! The addresses of the simulated network, as system calls encode them.
//!
//! A node has the loopback addresses and one IPv4 address. An IPv6 socket sees IPv4 addresses in
//! their mapped form (`::ffff:10.0.0.1`); here they are always IPv4 addresses. Sources: ip(7),
//! ipv6(7), and RFC 4291, section 2.5.5.2.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub use elara_tcp::address::{IpHost, Route, address_of};
use nix::libc::{self, AF_INET, AF_INET6};

use super::common::SocketCommon;
use crate::errno::{EADDRNOTAVAIL, EAFNOSUPPORT, EINVAL, ENETUNREACH, Result, ensure};
use crate::memory::{Integer, Structure};

/// Decodes the argument of `bind`.
pub(super) fn decode_local(
    host: IpHost,
    common: &SocketCommon,
    bytes: &[u8],
) -> Result<SocketAddr> {
    let address = decode(common.kind.domain, bytes)?;
    ensure(address.is_ipv6() || !common.is_ipv6_only(), EINVAL)?;
    ensure(address.ip().is_unspecified() || host.owns(address.ip()), EADDRNOTAVAIL)?;
    Ok(address)
}

/// The address of a socket that is not bound.
pub(super) fn unspecified(domain: i32) -> SocketAddr {
    if domain == AF_INET {
        (Ipv4Addr::UNSPECIFIED, 0).into()
    } else {
        (Ipv6Addr::UNSPECIFIED, 0).into()
    }
}

/// The family of an address of any kind.
pub(super) fn family(bytes: &[u8]) -> Result<i32> {
    ensure(bytes.len() >= 2, EINVAL)?;
    Ok(u16::decode(bytes).into())
}

/// Decodes a destination.
pub(super) fn decode_peer(common: &SocketCommon, bytes: &[u8]) -> Result<SocketAddr> {
    // A UDP socket of IPv6 also takes a `sockaddr_in`.
    let is_ipv4_on_udp = common.kind.socket_type == libc::SOCK_DGRAM && family(bytes)? == AF_INET;
    let domain = if is_ipv4_on_udp { AF_INET } else { common.kind.domain };

    let address = decode(domain, bytes)?;
    ensure(address.is_ipv6() || !common.is_ipv6_only(), ENETUNREACH)?;
    Ok(address)
}

/// Decodes a `sockaddr_in` or a `sockaddr_in6`.
pub(super) fn decode(domain: i32, bytes: &[u8]) -> Result<SocketAddr> {
    // Both have the family at offset 0, and the port at 2. The address is at 4 in a `sockaddr_in`,
    // and at 8 in a `sockaddr_in6`, whose last field is optional.
    let size_min = if domain == AF_INET { 16 } else { 24 };
    ensure(bytes.len() >= size_min, EINVAL)?;
    ensure(family(bytes)? == domain, EAFNOSUPPORT)?;

    let ip = if domain == AF_INET {
        IpAddr::from(*bytes[4..].first_chunk::<4>().expect("the length is checked"))
    } else {
        IpAddr::from(*bytes[8..].first_chunk::<16>().expect("the length is checked"))
    };
    let port = u16::from_be_bytes([bytes[2], bytes[3]]);
    Ok(SocketAddr::new(ip.to_canonical(), port))
}

/// Encodes an address for a socket of this domain.
pub(super) fn encode(domain: i32, address: SocketAddr) -> Vec<u8> {
    // A `sockaddr_in6` has 28 bytes, and a `sockaddr_in` 16. `decode` explains the offsets.
    let mut bytes = Structure::zeroed(if domain == AF_INET6 { 28 } else { 16 });
    bytes.set(0, domain as u16).set_bytes(2, &address.port().to_be_bytes());

    if domain == AF_INET
        && let IpAddr::V4(ip) = address.ip()
    {
        bytes.set_bytes(4, &ip.octets());
    } else {
        assert!(domain == AF_INET6, "an IPv4 socket has only IPv4 addresses");
        bytes.set_bytes(8, &mapped(address.ip()).octets());
    }
    bytes.0
}

pub(super) const fn mapped(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::NodeId;

    use super::*;

    const SECOND_OF_THREE: IpHost = IpHost { node: NodeId(1), nodes: 3, moves: 0 };

    fn source(local: &str, to: &str) -> Result<String> {
        let route = SECOND_OF_THREE.route(local.parse().unwrap(), to.parse().unwrap())?;
        Ok(route.from.to_string())
    }

    #[test]
    fn the_source_is_the_nearest_address() {
        assert_eq!(source("0.0.0.0:1", "127.0.0.9:2").unwrap(), "127.0.0.1:1");
        assert_eq!(source("[::]:1", "10.0.0.3:2").unwrap(), "10.0.0.2:1");
        assert_eq!(source("[::]:1", "[::]:2").unwrap(), "[::1]:1");
    }

    #[test]
    fn only_nodes_are_reachable_and_not_from_a_loopback_address() {
        assert_eq!(source("0.0.0.0:1", "10.0.0.4:2"), Err(ENETUNREACH));
        assert_eq!(source("[::]:1", "[2001:db8::1]:2"), Err(ENETUNREACH));
        assert_eq!(source("127.0.0.1:1", "10.0.0.1:2"), Err(EINVAL));
    }

    #[test]
    fn a_socket_gets_addresses_of_its_family() {
        let address = "10.0.0.2:80".parse().unwrap();
        assert_eq!(encode(AF_INET, address), [2, 0, 0, 80, 10, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0]);

        let mapped = encode(AF_INET6, address);
        assert_eq!(mapped[18..24], [0xff, 0xff, 10, 0, 0, 2]);
        assert_eq!(decode(AF_INET6, &mapped), Ok(address));
        assert_eq!(decode(AF_INET, &mapped), Err(EAFNOSUPPORT));
    }
}
