//! Packets as the bytes that a real network would carry, for a capture.
//!
//! The Ethernet address of a machine ends with its IP address. That tells apart the loopback
//! traffic of different machines.

use std::net::IpAddr;

use elara_base::primitives::ids::NodeId;
use elara_tcp::packet::{IpPayload, Packet};
use etherparse::{
    Icmpv4Type, Icmpv6Type, IpHeaders, PacketBuilder, PacketBuilderStep, icmpv4, icmpv6,
};

use super::address::{Route, address_of, mapped};
use super::tcp::wire;

const HOP_LIMIT: u8 = 64;
const FITS: &str = "a payload fits into a packet of IP";

/// The frames of a packet between these two machines.
#[must_use]
pub fn frames_of(packet: &Packet, ends: [NodeId; 2]) -> Vec<Vec<u8>> {
    match &packet.0 {
        IpPayload::Segment(segment) => {
            let frames = wire::pieces(segment).map(|(header, bytes)| {
                let mut frame = Vec::new();
                let builder = ip_headers(ends, segment.route).tcp_header(header);
                builder.write_to_vec(&mut frame, bytes).expect(FITS);
                frame
            });
            frames.collect()
        }
        IpPayload::Datagram(datagram) => vec![udp_frame(ends, datagram.route, &datagram.bytes)],
        IpPayload::Unreachable(route) => vec![port_unreachable(ends, **route)],
    }
}

/// Begins a frame with its Ethernet and IP headers.
fn ip_headers(ends: [NodeId; 2], route: Route) -> PacketBuilderStep<IpHeaders> {
    let [source, destination] = ends.map(|node| {
        let ip = address_of(node).octets();
        // The first byte marks an address that no manufacturer has assigned.
        [2, 0, ip[0], ip[1], ip[2], ip[3]]
    });
    let link = PacketBuilder::ethernet2(source, destination);

    match (route.from.ip(), route.to.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => link.ipv4(from.octets(), to.octets(), HOP_LIMIT),
        (from, to) => link.ipv6(mapped(from).octets(), mapped(to).octets(), HOP_LIMIT),
    }
}

fn udp_frame(ends: [NodeId; 2], route: Route, bytes: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let builder = ip_headers(ends, route).udp(route.from.port(), route.to.port());
    builder.write_to_vec(&mut frame, bytes).expect(FITS);
    frame
}

/// The ICMP error for a datagram with this route. It quotes the datagram's headers.
fn port_unreachable(ends: [NodeId; 2], route: Route) -> Vec<u8> {
    let quoted = &udp_frame(ends, route, &[])[etherparse::Ethernet2Header::LEN..];
    let builder = ip_headers(ends, route.reversed());

    let mut frame = Vec::new();
    if route.from.is_ipv4() && route.to.is_ipv4() {
        let kind = Icmpv4Type::DestinationUnreachable(icmpv4::DestUnreachableHeader::Port);
        builder.icmpv4(kind).write_to_vec(&mut frame, quoted).expect(FITS);
    } else {
        let kind = Icmpv6Type::DestinationUnreachable(icmpv6::DestUnreachableCode::Port);
        builder.icmpv6(kind).write_to_vec(&mut frame, quoted).expect(FITS);
    }
    frame
}
