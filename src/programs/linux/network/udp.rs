//! UDP: the table of a node's sockets, and the delivery of datagrams. Within a node, a datagram
//! arrives during its `send`.
//!
//! Source: udp(7).

mod ancillary;
mod socket;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;

use elara_base::node::context::Machine;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::network_error::NetworkError;
use elara_base::primitives::random::Stream;
use elara_tcp::packet::{Datagram, IpPayload, Packet};
use nix::libc;

pub(super) use self::socket::UdpSocket;
use super::address::{self, IpHost, Route};
use super::common::SocketCommon;
use super::dns;
use super::listing::{ListedSocket, SocketState};
use super::message::{Envelope, QueuedMessage};
use super::ports::{Binding, Ports, SocketId, choose};
use crate::errno::{EADDRINUSE, ECONNREFUSED, Result, ensure};

/// The number of datagrams that a node sends to others in one turn. More are lost, as in the queue
/// of an interface.
const OUTPUT_MAX: usize = 1_000;

#[derive(Debug)]
struct Endpoint {
    common: Rc<SocketCommon>,
    local: SocketAddr,
    /// The address that the program has asked of `bind`. A socket returns to it when it is
    /// disconnected.
    requested: SocketAddr,
    peer: Option<SocketAddr>,
    queue: VecDeque<QueuedMessage>,
}

impl Endpoint {
    fn binding(&self) -> Binding<'_> {
        Binding { common: &self.common, ip: self.local.ip() }
    }
}

#[derive(Debug)]
pub(super) struct Udp {
    host: IpHost,
    names: Vec<(NodeId, String)>,
    endpoints: BTreeMap<SocketId, Endpoint>,
    next_id: SocketId,
    ports: Ports,
    output: Vec<(NodeId, Packet)>,
    /// During a capture: copies of the packets within the node.
    pub captured: Option<Vec<IpPayload>>,
}

impl Udp {
    pub fn new(host: IpHost, names: Vec<(NodeId, String)>, random: &mut Stream) -> Self {
        let ports = Ports::new(random);
        Self {
            host,
            names,
            endpoints: BTreeMap::new(),
            next_id: 0,
            ports,
            output: Vec::new(),
            captured: None,
        }
    }

    /// The sockets that have a port.
    pub fn list(&self) -> Vec<ListedSocket> {
        let listed = |endpoint: &Endpoint| ListedSocket {
            domain: endpoint.common.kind.domain,
            state: if endpoint.peer.is_some() {
                SocketState::Established
            } else {
                SocketState::Closed
            },
            local: endpoint.local,
            peer: endpoint.peer,
            unread: endpoint.common.charged_bytes(),
            unsent: 0,
            inode: endpoint.common.inode.get(),
            is_ipv6_only: endpoint.common.is_ipv6_only(),
        };
        self.endpoints.values().filter(|endpoint| endpoint.local.port() != 0).map(listed).collect()
    }

    fn endpoint(&mut self, id: SocketId) -> &mut Endpoint {
        self.endpoints.get_mut(&id).expect("a socket has its endpoint until it is closed")
    }

    /// Gives a socket an address. Port 0 means any.
    fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> Result {
        assert!(self.endpoints[&id].local.port() == 0, "a socket has one port");
        if address.port() == 0 {
            address.set_port(self.ports.unused().ok_or(EADDRINUSE)?);
        }

        let own = Binding { common: &self.endpoints[&id].common, ip: address.ip() };
        let excludes = |other| own.excludes(self.endpoints[&other].binding());
        ensure(!self.ports.holders(address.port()).any(excludes), EADDRINUSE)?;

        self.ports.hold(address.port(), id);
        self.endpoint(id).local = address;
        Ok(())
    }

    /// The route of a socket's datagrams to an address. The socket gets a port if it has none.
    fn route(&mut self, id: SocketId, to: SocketAddr) -> Result<Route> {
        let local = self.endpoint(id).local;
        if local.port() == 0 {
            self.bind(id, local)?;
        }

        // The name server answers at every address, so a query needs no route to a node.
        let local = self.endpoint(id).local;
        let route = self.host.complete(local, to);
        let is_dns_query = to.port() == dns::PORT && route.from.is_ipv4() == to.is_ipv4();
        if is_dns_query { Ok(route) } else { Ok(self.host.route(local, to)?) }
    }

    /// Passes a datagram to the built-in name server, to a socket of this node, or to the network.
    fn send(&mut self, datagram: Datagram, machine: &mut Machine<'_>) {
        let Datagram { route, header, .. } = datagram;
        if route.to.port() == dns::PORT {
            self.capture(|| IpPayload::Datagram(Box::new(datagram.clone())));
            let query = &datagram.bytes;
            let peer = dns::subject(query, &self.names).filter(|peer| *peer != self.host.node);
            let fails = peer
                .is_some_and(|peer| machine.meets_network_error(NetworkError::LookupFails, peer));
            let answer = if fails { dns::failure(query) } else { dns::answer(query, &self.names) };
            if let Some(bytes) = answer {
                let answer = Datagram { route: route.reversed(), bytes, header };
                self.capture(|| IpPayload::Datagram(Box::new(answer.clone())));
                self.deliver(answer);
            }
        } else if self.host.owns(route.to.ip()) {
            self.capture(|| IpPayload::Datagram(Box::new(datagram.clone())));
            self.receive(datagram);
        } else {
            self.transmit(route.to, IpPayload::Datagram(Box::new(datagram)));
        }
    }

    fn capture(&mut self, payload: impl FnOnce() -> IpPayload) {
        if let Some(captured) = &mut self.captured {
            captured.push(payload());
        }
    }

    fn transmit(&mut self, to: SocketAddr, payload: IpPayload) {
        let node = self.host.node_at(to.ip()).expect("a route leads to a node");
        if self.output.len() < OUTPUT_MAX {
            self.output.push((node, Packet(payload)));
        }
    }

    /// Delivers a datagram. If no socket takes it, the sender gets "port unreachable".
    pub fn receive(&mut self, datagram: Datagram) {
        let route = datagram.route;
        if self.deliver(datagram) {
            return;
        }

        if self.host.owns(route.from.ip()) {
            self.capture(|| IpPayload::Unreachable(Box::new(route)));
            self.on_unreachable(route);
        } else {
            self.transmit(route.from, IpPayload::Unreachable(Box::new(route)));
        }
    }

    /// Queues a datagram at its socket, and returns whether there is such a socket. If the socket
    /// is full, or the node's sockets hold too many bytes, the datagram is lost without notice.
    fn deliver(&mut self, datagram: Datagram) -> bool {
        let Some(id) = self.receiver(datagram.route) else { return false };
        let Endpoint { common, queue, .. } = self.endpoint(id);
        if common.has_room(libc::SO_RCVBUF) && common.check_budget().is_ok() {
            let from = address::encode(common.kind.domain, datagram.route.from);
            let envelope = Envelope {
                from,
                control: ancillary::control(&datagram, common),
                rights: Vec::new(),
            };
            queue.push_back(QueuedMessage::new(datagram.bytes, envelope, common));
            common.queues.readable.wake();
        }
        true
    }

    /// The socket that gets the datagrams of a route. A connected socket comes first.
    fn receiver(&self, Route { from, to }: Route) -> Option<SocketId> {
        let candidate = |id| {
            let endpoint = &self.endpoints[&id];
            let is_match =
                endpoint.binding().covers(to.ip()) && endpoint.peer.is_none_or(|peer| peer == from);
            let rank = (endpoint.peer.is_some(), endpoint.binding().rank());
            is_match.then_some((rank, id))
        };
        choose(self.ports.holders(to.port()).filter_map(candidate), from.port())
    }

    /// Handles "port unreachable" for a datagram that this node has sent. As in Linux, only a
    /// connected sender gets the error.
    pub fn on_unreachable(&self, route: Route) {
        let Some(id) = self.receiver(route.reversed()) else { return };
        let sender = &self.endpoints[&id];
        if sender.peer.is_some() {
            sender.common.fail(ECONNREFUSED);
        }
    }

    pub fn take_output(&mut self) -> Vec<(NodeId, Packet)> {
        std::mem::take(&mut self.output)
    }
}
