//! Netlink sockets, as far as programs need them to list interfaces, addresses and sockets.
//!
//! A request for such a list is a *dump*. The address of a netlink socket is a number, its *port*;
//! the kernel has port 0.
//!
//! Sources: netlink(7), rtnetlink(7), `sock_diag`(7).

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::Ipv6Addr;
use std::rc::Rc;

use nix::libc;

use super::common::{SocketCommon, events_if};
use super::interfaces::{Interface, interfaces};
use super::message::{Envelope, Outgoing, QueuedMessage, Received, receive_datagram};
use super::socket::Protocol;
use super::{Network, address, listing};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::{Events, READABLE, WRITABLE};
use crate::errno::{EINVAL, ENOBUFS, ENOTTY, EOPNOTSUPP, Result, ensure};
use crate::memory::{Integer, Structure};

/// The sizes of `struct nlmsghdr` and of `struct sockaddr_nl`.
const HEADER_SIZE: usize = 16;
const ADDRESS_SIZE: usize = 12;

/// The offsets of the fields of `struct nlmsghdr`.
const NLMSG_LEN: usize = 0;
const NLMSG_TYPE: usize = 4;
const NLMSG_FLAGS: usize = 6;
const NLMSG_SEQ: usize = 8;
const NLMSG_PID: usize = 12;

const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// A datagram must fit into a buffer of one page.
const MESSAGES_PER_DATAGRAM: usize = 32;

#[derive(Debug)]
pub(super) struct NetlinkSocket {
    common: Rc<SocketCommon>,
    /// Its address; 0 until it is bound. Only the kernel sends to it, so it need not be unique.
    port: Cell<u32>,
    queue: RefCell<VecDeque<QueuedMessage>>,
}

impl NetlinkSocket {
    pub fn new(common: Rc<SocketCommon>) -> Self {
        Self { common, port: Cell::new(0), queue: RefCell::default() }
    }

    /// Binds it, unless it is bound. Port 0 stands for the id of the process.
    fn bind_once(&self, call: &Call<'_>, port: u32) {
        if self.port.get() == 0 {
            self.port.set(if port == 0 { call.pid as u32 } else { port });
        }
    }

    /// The datagrams that answer a request.
    fn answer(&self, network: &Network, request: &[u8]) -> Vec<Vec<u8>> {
        let message = |kind: u16, flags: i32, body: &[u8]| {
            let mut header = Structure::zeroed(HEADER_SIZE);
            header
                .set(NLMSG_LEN, (HEADER_SIZE + body.len()) as u32)
                .set(NLMSG_TYPE, kind)
                .set(NLMSG_FLAGS, flags as u16)
                .set(NLMSG_SEQ, u32::decode(&request[NLMSG_SEQ..]))
                .set(NLMSG_PID, self.port.get());
            [&header.0, body].concat()
        };

        let Some((kind, bodies)) = self.dump(network, request) else {
            // A `struct nlmsgerr`: the negative error, and the header of the request.
            let body = [&(-EOPNOTSUPP.number()).to_le_bytes(), &request[..HEADER_SIZE]].concat();
            return vec![message(libc::NLMSG_ERROR as u16, 0, &body)];
        };

        let mut datagrams = Vec::new();
        for chunk in bodies.chunks(MESSAGES_PER_DATAGRAM) {
            let messages = chunk.iter().flat_map(|body| message(kind, libc::NLM_F_MULTI, body));
            datagrams.push(messages.collect());
        }
        // The last message has an error code, which is 0.
        datagrams.push(message(libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, &[0; 4]));
        datagrams
    }

    /// The type and the bodies of the messages of a dump. `None` for any other request, and for a
    /// dump that is not supported.
    fn dump(&self, network: &Network, request: &[u8]) -> Option<(u16, Vec<Vec<u8>>)> {
        let flags = i32::from(u16::decode(&request[NLMSG_FLAGS..]));
        if flags & libc::NLM_F_DUMP == 0 {
            return None;
        }

        let body = &request[HEADER_SIZE..];
        let interfaces = interfaces(network.host);
        match (self.common.kind.protocol, u16::decode(&request[NLMSG_TYPE..])) {
            (libc::NETLINK_ROUTE, libc::RTM_GETLINK) => {
                Some((libc::RTM_NEWLINK, interfaces.iter().map(link_message).collect()))
            }
            (libc::NETLINK_ROUTE, libc::RTM_GETADDR) => {
                let family = body.first().map_or(libc::AF_UNSPEC, |&family| family.into());
                Some((libc::RTM_NEWADDR, address_messages(&interfaces, family)))
            }
            (libc::NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY) => {
                Some((SOCK_DIAG_BY_FAMILY, network.dump_sockets(body)?))
            }
            _ => None,
        }
    }
}

/// Appends a `struct rtattr`: the length, the type, and the value, padded to 4 bytes.
pub(super) fn push_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend((4 + value.len() as u16).to_le_bytes());
    body.extend(kind.to_le_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// A `struct ifinfomsg` with its attributes.
fn link_message(interface: &Interface) -> Vec<u8> {
    const SIZE: usize = 16;
    const IFI_TYPE: usize = 2;
    const IFI_INDEX: usize = 4;
    const IFI_FLAGS: usize = 8;

    let mut fields = Structure::zeroed(SIZE);
    fields
        .set(IFI_TYPE, interface.hardware_type)
        .set(IFI_INDEX, interface.index)
        .set(IFI_FLAGS, interface.flags);

    let mut body = fields.0;
    push_attribute(&mut body, libc::IFLA_IFNAME, &[interface.name.as_bytes(), &[0]].concat());
    push_attribute(&mut body, libc::IFLA_MTU, &interface.mtu.to_le_bytes());
    push_attribute(&mut body, libc::IFLA_ADDRESS, &interface.hardware_address);
    let broadcast = if interface.is_loopback() { [0; 6] } else { [0xff; 6] };
    push_attribute(&mut body, libc::IFLA_BROADCAST, &broadcast);
    body
}

/// A `struct ifaddrmsg` with its attributes for each address of a family, or of all.
fn address_messages(interfaces: &[Interface], family: i32) -> Vec<Vec<u8>> {
    let new_body = |interface: &Interface, family: i32, prefix_length: u8, address: &[u8]| {
        let scope =
            if interface.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        let mut body = vec![family as u8, prefix_length, libc::IFA_F_PERMANENT as u8, scope];
        body.extend(interface.index.to_le_bytes());
        push_attribute(&mut body, libc::IFA_ADDRESS, address);
        body
    };

    let mut bodies = Vec::new();
    if family != libc::AF_INET6 {
        for interface in interfaces {
            let octets = interface.address.octets();
            let mut body = new_body(interface, libc::AF_INET, interface.prefix_length, &octets);
            push_attribute(&mut body, libc::IFA_LOCAL, &octets);
            if !interface.is_loopback() {
                push_attribute(&mut body, libc::IFA_BROADCAST, &interface.broadcast().octets());
            }
            push_attribute(&mut body, libc::IFA_LABEL, &[interface.name.as_bytes(), &[0]].concat());
            bodies.push(body);
        }
    }

    // Only the loopback interface has an IPv6 address.
    if family != libc::AF_INET {
        for loopback in interfaces.iter().filter(|interface| interface.is_loopback()) {
            bodies.push(new_body(loopback, libc::AF_INET6, 128, &Ipv6Addr::LOCALHOST.octets()));
        }
    }
    bodies
}

/// The `struct sockaddr_nl` of a port.
fn encode(port: u32) -> Vec<u8> {
    Structure::zeroed(ADDRESS_SIZE).set(0, libc::AF_NETLINK as u16).set(4, port).0.clone()
}

/// The port in a `struct sockaddr_nl`.
fn decode(address: &[u8]) -> Result<u32> {
    ensure(address.len() >= ADDRESS_SIZE, EINVAL)?;
    ensure(address::family(address)? == libc::AF_NETLINK, EINVAL)?;
    Ok(u32::decode(&address[4..]))
}

impl Protocol for NetlinkSocket {
    fn common(&self) -> &SocketCommon {
        &self.common
    }

    fn bind(&self, call: &mut Call<'_>, address: &[u8]) -> Result {
        self.bind_once(call, decode(address)?);
        Ok(())
    }

    fn connect(&self, call: &mut Call<'_>, address: &[u8]) -> Result {
        decode(address)?;
        self.bind_once(call, 0);
        Ok(())
    }

    fn local_address(&self) -> Vec<u8> {
        encode(self.port.get())
    }

    fn peer_address(&self) -> Result<Vec<u8>> {
        Ok(encode(0))
    }

    fn send(&self, call: &mut Call<'_>, message: &Outgoing<'_>, _start: usize) -> Result<usize> {
        self.bind_once(call, 0);
        // The answer goes into this socket's own queue at once, so that needs room.
        ensure(self.common.has_room(libc::SO_RCVBUF), ENOBUFS)?;

        // The longest request, and a byte that shows whether a filter follows it.
        let request = message.buffers.gather(0, HEADER_SIZE + listing::REQUEST_SIZE + 1)?;
        if request.len() >= HEADER_SIZE {
            for bytes in self.answer(&call.kernel.network, &request) {
                let envelope = Envelope { from: encode(0), ..Envelope::default() };
                self.queue.borrow_mut().push_back(QueuedMessage::new(
                    bytes,
                    envelope,
                    &self.common,
                ));
            }
            self.common.queues.readable.wake();
        }
        Ok(message.buffers.len())
    }

    fn receive(&self, buffers: &Buffers, _start: usize, flags: i32) -> Result<Received> {
        receive_datagram(&self.common, &mut self.queue.borrow_mut(), buffers, flags)
    }

    fn events(&self) -> Events {
        WRITABLE | events_if(!self.queue.borrow().is_empty(), READABLE)
    }

    fn unread(&self) -> Result<usize> {
        Err(ENOTTY)
    }
}
