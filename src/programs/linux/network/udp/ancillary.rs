//! The fields of the IP header that a program can set and read with ancillary data.
//!
//! Sources: ip(7), and RFC 3542, section 6.

use std::net::IpAddr;

use elara_tcp::packet::{Datagram, Header};
use nix::libc::{self, IPPROTO_IP, IPPROTO_IPV6};

use crate::errno::{EINVAL, Result, ensure};
use crate::memory::Integer;
use crate::network::address::mapped;
use crate::network::common::SocketCommon;
use crate::network::interfaces::index_of;
use crate::network::message::Control;

/// The header of an outgoing datagram. Its ancillary data overrides the options of its socket.
pub(super) fn header(common: &SocketCommon, is_ipv4: bool, control: &[Control]) -> Result<Header> {
    // The value of one field: from the last item of type `kind`, or else the socket's `option`.
    let field = |level, option, kind| {
        let default = common.int_option(level, option) as u8;
        let Some(item) = control.iter().rfind(|item| item.level == level && item.kind == kind)
        else {
            return Ok(default);
        };

        // The value is an `int`, but `IP_TOS` may also be a single byte.
        if kind == libc::IP_TOS
            && let [byte] = item.data[..]
        {
            return Ok(byte);
        }

        ensure(item.data.len() == 4, EINVAL)?;
        match i32::decode(&item.data) {
            -1 => Ok(default),
            value => u8::try_from(value).or(Err(EINVAL)),
        }
    };

    Ok(if is_ipv4 {
        Header {
            hop_limit: field(IPPROTO_IP, libc::IP_TTL, libc::IP_TTL)?,
            traffic_class: field(IPPROTO_IP, libc::IP_TOS, libc::IP_TOS)?,
        }
    } else {
        Header {
            hop_limit: field(IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS, libc::IPV6_HOPLIMIT)?,
            traffic_class: field(IPPROTO_IPV6, libc::IPV6_TCLASS, libc::IPV6_TCLASS)?,
        }
    })
}

/// The ancillary data for which the receiver has asked, in the order of Linux.
pub(super) fn control(datagram: &Datagram, receiver: &SocketCommon) -> Vec<Control> {
    let mut control = Vec::new();
    // Adds an item of type `kind` with these bytes, if the socket's `option` is on.
    let mut add_if_enabled = |level, option, kind, parts: &[&[u8]]| {
        if receiver.is_on(level, option) {
            control.push(Control { level, kind, data: parts.concat() });
        }
    };

    let to = datagram.route.to.ip();
    let interface = index_of(to).to_le_bytes();
    let hop_limit = i32::from(datagram.header.hop_limit).to_le_bytes();
    let class = i32::from(datagram.header.traffic_class).to_le_bytes();

    add_if_enabled(
        IPPROTO_IPV6,
        libc::IPV6_RECVPKTINFO,
        libc::IPV6_PKTINFO,
        &[&mapped(to).octets(), &interface],
    );
    if let IpAddr::V4(to) = to {
        // A `struct in_pktinfo`: the interface, the local address, and the header's destination.
        add_if_enabled(
            IPPROTO_IP,
            libc::IP_PKTINFO,
            libc::IP_PKTINFO,
            &[&interface, &to.octets(), &to.octets()],
        );
        add_if_enabled(IPPROTO_IP, libc::IP_RECVTTL, libc::IP_TTL, &[&hop_limit]);
        add_if_enabled(IPPROTO_IP, libc::IP_RECVTOS, libc::IP_TOS, &[&class[..1]]);
    } else {
        add_if_enabled(IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT, libc::IPV6_HOPLIMIT, &[&hop_limit]);
        add_if_enabled(IPPROTO_IPV6, libc::IPV6_RECVTCLASS, libc::IPV6_TCLASS, &[&class]);
    }
    control
}
