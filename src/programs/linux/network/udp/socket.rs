//! The operations of a UDP socket.

use std::cell::{RefCell, RefMut};
use std::collections::VecDeque;
use std::rc::Rc;

use nix::libc;

use super::{Datagram, Endpoint, Udp, ancillary};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::{Events, READABLE, WRITABLE};
use crate::errno::{EDESTADDRREQ, EINVAL, EMSGSIZE, ENOTCONN, EPIPE, Result, ensure};
use crate::network::address;
use crate::network::common::{SocketCommon, events_if};
use crate::network::message::{Outgoing, Received, receive_datagram};
use crate::network::ports::SocketId;
use crate::network::socket::Protocol;

/// The greatest length of a datagram with IPv4, and with IPv6.
const IPV4_LENGTH_MAX: usize = 65_507;
const IPV6_LENGTH_MAX: usize = 65_527;

#[derive(Debug)]
pub(in crate::network) struct UdpSocket {
    udp: Rc<RefCell<Udp>>,
    id: SocketId,
    common: Rc<SocketCommon>,
}

impl UdpSocket {
    pub fn new(udp: &Rc<RefCell<Udp>>, common: Rc<SocketCommon>) -> Self {
        let local = address::unspecified(common.kind.domain);
        let endpoint = Endpoint {
            common: Rc::clone(&common),
            local,
            requested: local,
            peer: None,
            queue: VecDeque::new(),
        };

        let mut table = udp.borrow_mut();
        table.next_id += 1;
        let id = table.next_id;
        table.endpoints.insert(id, endpoint);

        Self { udp: Rc::clone(udp), id, common }
    }

    fn endpoint(&self) -> RefMut<'_, Endpoint> {
        RefMut::map(self.udp.borrow_mut(), |udp| udp.endpoint(self.id))
    }

    /// Forgets the peer. The socket keeps its port only if the program has chosen it with `bind`.
    fn disconnect(&self) {
        let mut udp = self.udp.borrow_mut();
        let endpoint = udp.endpoint(self.id);
        endpoint.peer = None;

        let before = std::mem::replace(&mut endpoint.local, endpoint.requested);
        if endpoint.local.port() == 0 {
            udp.ports.release(before.port(), self.id);
        }
    }
}

impl Protocol for UdpSocket {
    fn common(&self) -> &SocketCommon {
        &self.common
    }

    fn bind(&self, _call: &mut Call<'_>, address: &[u8]) -> Result {
        let mut udp = self.udp.borrow_mut();
        let address = address::decode_local(udp.host, &self.common, address)?;
        ensure(udp.endpoint(self.id).local.port() == 0, EINVAL)?;

        udp.bind(self.id, address)?;
        udp.endpoint(self.id).requested = address;
        Ok(())
    }

    fn connect(&self, _call: &mut Call<'_>, address: &[u8]) -> Result {
        // Connecting to `AF_UNSPEC` dissolves the association. See connect(2).
        if address::family(address)? == libc::AF_UNSPEC {
            self.disconnect();
            return Ok(());
        }

        let to = address::decode_peer(&self.common, address)?;
        let route = self.udp.borrow_mut().route(self.id, to)?;
        let mut endpoint = self.endpoint();
        endpoint.local = route.from;
        endpoint.peer = Some(route.to);
        Ok(())
    }

    fn shut_down(&self, reading: bool, writing: bool) -> Result {
        // Even without a peer, the shutdown takes effect in spite of `ENOTCONN`. Programs use that
        // to wake a reader.
        self.common.shut(reading, writing);
        ensure(self.endpoint().peer.is_some(), ENOTCONN)
    }

    fn local_address(&self) -> Vec<u8> {
        address::encode(self.common.kind.domain, self.endpoint().local)
    }

    fn peer_address(&self) -> Result<Vec<u8>> {
        Ok(address::encode(self.common.kind.domain, self.endpoint().peer.ok_or(ENOTCONN)?))
    }

    fn send(&self, call: &mut Call<'_>, message: &Outgoing<'_>, _start: usize) -> Result<usize> {
        let to = match &message.to {
            Some(address) => address::decode_peer(&self.common, address)?,
            None => self.endpoint().peer.ok_or(EDESTADDRREQ)?,
        };
        ensure(to.port() != 0, EINVAL)?;

        let header = ancillary::header(&self.common, to.is_ipv4(), &message.control)?;
        let route = self.udp.borrow_mut().route(self.id, to)?;

        let length = message.buffers.len();
        let length_max = if to.is_ipv4() { IPV4_LENGTH_MAX } else { IPV6_LENGTH_MAX };
        ensure(length <= length_max, EMSGSIZE)?;
        self.common.take_error()?;
        ensure(!self.common.is_write_shut.get(), EPIPE)?;

        let bytes = message.buffers.gather(0, length)?;
        self.udp.borrow_mut().send(Datagram { route, bytes, header }, &mut call.machine);
        Ok(length)
    }

    fn receive(&self, buffers: &Buffers, _start: usize, flags: i32) -> Result<Received> {
        receive_datagram(&self.common, &mut self.endpoint().queue, buffers, flags)
    }

    fn events(&self) -> Events {
        WRITABLE | libc::POLLWRBAND | events_if(!self.endpoint().queue.is_empty(), READABLE)
    }

    fn unread(&self) -> Result<usize> {
        Ok(self.endpoint().queue.front().map_or(0, |first| first.bytes.len()))
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        let mut udp = self.udp.borrow_mut();
        let endpoint = udp.endpoints.remove(&self.id).expect("a socket is closed once");
        udp.ports.release(endpoint.local.port(), self.id);
    }
}
