//! TCP: the table of a node's sockets and connections, and the routing of their segments.
//!
//! A connection within the node is like any other, but its segments arrive after the system call
//! that caused them. Those for other nodes are made at the end of the turn, so that the writes of a
//! turn and the acknowledgement share one segment.
//!
//! An [`Endpoint`] outlives its socket until its connection is closed, and exists before it while
//! it waits for `accept`. A *route* is the pair of addresses and ports that identifies a
//! connection.
//!
//! Sources: tcp(7), and RFC 9293.

mod endpoint;
mod opening;
mod socket;
pub(super) mod wire;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::rc::Rc;

use elara_base::node::note::SocketUse;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;
use elara_tcp::connection::Phase;
use elara_tcp::notes::SocketNotes;
use elara_tcp::orphan::{Closing, OrphanedConnection};
use elara_tcp::packet::{IpPayload, Packet};
use elara_tcp::segment::{Content, TcpSegment};

use self::endpoint::{Endpoint, Owner};
pub(super) use self::socket::TcpSocket;
use super::address::{IpHost, Route};
use super::common::SocketCommon;
use super::listing::ListedSocket;
use super::ports::{Ports, SocketId};

#[derive(Debug)]
pub(super) struct Tcp {
    host: IpHost,
    random: Stream,
    /// The time of the last event, for the sockets that are closed.
    now: LocalTime,
    endpoints: BTreeMap<SocketId, Endpoint>,
    next_id: SocketId,
    ports: Ports,
    /// The listeners by port.
    listeners: BTreeSet<(u16, SocketId)>,
    /// The connections that are not closed, by their route from this node.
    routes: BTreeMap<Route, SocketId>,
    timers: BTreeSet<(LocalTime, SocketId)>,
    /// The connections that may have something to send: within the node, and to other nodes.
    changed_local: BTreeSet<SocketId>,
    changed_remote: BTreeSet<SocketId>,
    loopback: VecDeque<TcpSegment>,
    output: Vec<(NodeId, Packet)>,
    /// During a capture: copies of the packets within the node.
    pub captured: Option<Vec<IpPayload>>,
    /// The program's uses of its sockets, if they are recorded.
    pub notes: Option<SocketNotes>,
    /// Whether the retransmission timeout doubles up to two minutes.
    pub has_linux_backoff: bool,
}

impl Tcp {
    pub fn new(host: IpHost, mut random: Stream) -> Self {
        Self {
            host,
            ports: Ports::new(&mut random),
            random,
            now: LocalTime::ZERO,
            endpoints: BTreeMap::new(),
            next_id: 0,
            listeners: BTreeSet::new(),
            routes: BTreeMap::new(),
            timers: BTreeSet::new(),
            changed_local: BTreeSet::new(),
            changed_remote: BTreeSet::new(),
            loopback: VecDeque::new(),
            output: Vec::new(),
            captured: None,
            notes: None,
            has_linux_backoff: false,
        }
    }

    pub fn listens_on(&self, port: u16) -> bool {
        self.listeners.iter().any(|&(other, _)| other == port)
    }

    pub fn list(&self) -> Vec<ListedSocket> {
        self.endpoints.values().filter_map(Endpoint::listed).collect()
    }

    fn add(&mut self, common: Rc<SocketCommon>) -> SocketId {
        self.next_id += 1;
        self.endpoints.insert(self.next_id, Endpoint::new(common));
        self.next_id
    }

    fn endpoint(&mut self, id: SocketId) -> &mut Endpoint {
        self.endpoints.get_mut(&id).expect("an endpoint is removed with all references to it")
    }

    /// Records a use of a connected socket. `bytes` is empty unless that is a write.
    fn note(&mut self, id: SocketId, usage: SocketUse, bytes: &[u8]) {
        if let Some(notes) = &mut self.notes
            && let Some(connection) = &self.endpoints[&id].connection
        {
            notes.record(connection, usage, bytes);
        }
    }

    /// Must follow each change of an endpoint. It wakes the socket. Then it schedules a live
    /// connection for sending, or releases the route, the port and the timer of a closed one.
    fn after_change(&mut self, id: SocketId) {
        let endpoint = self.endpoints.get_mut(&id).expect("only this function removes it");
        endpoint.notify();

        match &endpoint.connection {
            Some(connection) if connection.phase != Phase::Closed => {
                if self.host.owns(connection.route.to.ip()) {
                    self.changed_local.insert(id);
                } else {
                    self.changed_remote.insert(id);
                }
                return;
            }
            Some(connection) => {
                // A new connection may have the route by now.
                if self.routes.get(&connection.route) == Some(&id) {
                    self.routes.remove(&connection.route);
                }
                // A port that the program has chosen with `bind` stays with the socket.
                if endpoint.requested.port() == 0 {
                    self.ports.release(endpoint.local.port(), id);
                }
            }
            None => {}
        }

        if let Some(at) = endpoint.timer.take() {
            self.timers.remove(&(at, id));
        }
        self.changed_local.remove(&id);
        self.changed_remote.remove(&id);

        // Without a socket or a place in an accept queue, nothing can reach the endpoint any more.
        if matches!(endpoint.owner, Owner::Nobody | Owner::Handshake(_)) {
            self.ports.release(endpoint.local.port(), id);
            self.endpoints.remove(&id);
        }
    }

    /// Sends all that a connection can send now, and sets its timer.
    fn flush(&mut self, id: SocketId) {
        let now = self.now;
        while let Some(segment) = self.endpoint(id).connected().next(now) {
            self.transmit(segment);
        }

        let endpoint = self.endpoint(id);
        let next = endpoint.connected().next_timeout();
        let before = std::mem::replace(&mut endpoint.timer, next);
        if before != next {
            if let Some(at) = before {
                self.timers.remove(&(at, id));
            }
            if let Some(at) = next {
                self.timers.insert((at, id));
            }
        }
    }

    /// Queues a segment: for this node's loopback, or for the simulated network.
    fn transmit(&mut self, segment: TcpSegment) {
        let node = self.host.node_at(segment.route.to.ip()).expect("a route leads to a node");
        if node == self.host.node {
            if let Some(captured) = &mut self.captured {
                captured.push(IpPayload::Segment(Box::new(segment.clone())));
            }
            self.loopback.push_back(segment);
        } else {
            self.output.push((node, Packet(IpPayload::Segment(Box::new(segment)))));
        }
    }

    /// Closes all connections, as the end of their processes does. Returns those to other nodes.
    pub fn close_all(&mut self) -> Vec<OrphanedConnection> {
        let now = self.now;
        let mut orphans = Vec::new();
        for (route, id) in std::mem::take(&mut self.routes) {
            let peer = self.host.node_at(route.to.ip()).expect("a route leads to a node");
            if peer != self.host.node {
                let endpoint = self.endpoint(id);
                let closing =
                    if endpoint.closes_in_order() { Closing::InOrder } else { Closing::Reset };
                orphans.push(OrphanedConnection::new(endpoint.connected(), peer, closing, now));
            }
        }
        orphans
    }

    /// Resets both ends of the open connections to other nodes. Returns their number.
    pub fn reset_connections(&mut self) -> u64 {
        let mut count = 0;
        for (Route { to, .. }, id) in self.routes.clone() {
            let endpoint = &self.endpoints[&id];
            let is_open = endpoint.phase() == Phase::Open && endpoint.owner != Owner::Nobody;
            if is_open && !self.host.owns(to.ip()) {
                self.abort(id);
                self.endpoint(id).connected().error = Some(ErrorKind::ConnectionReset);
                self.after_change(id);
                count += 1;
            }
        }
        count
    }

    /// Ends a connection with a reset. The caller must then call `after_change`.
    fn abort(&mut self, id: SocketId) {
        let now = self.now;
        for segment in self.endpoint(id).connected().abort(now) {
            self.transmit(segment);
        }
    }

    /// Handles the close of a socket. Its connection lives on as an orphan until it has ended.
    fn close(&mut self, id: SocketId) {
        self.note(id, SocketUse::Closed, &[]);
        self.stop_listening(id);
        let endpoint = self.endpoint(id);
        endpoint.owner = Owner::Nobody;

        let is_in_order = endpoint.closes_in_order();
        if let Some(connection) = &mut endpoint.connection
            && !connection.has_ended()
        {
            connection.is_orphan = true;
            if is_in_order {
                connection.close();
            } else {
                self.abort(id);
            }
        }
        self.after_change(id);
    }

    /// Passes a segment to the connection with its route, or else to a listener. `Content::Open` is
    /// a SYN.
    pub fn receive(&mut self, segment: TcpSegment, now: LocalTime) {
        self.now = self.now.max(now);
        let Some(&id) = self.routes.get(&segment.route.reversed()) else {
            return self.receive_unknown(&segment);
        };

        let connection = self.endpoint(id).connected();
        match (connection.phase, &segment.content) {
            _ if connection.owns(&segment) => self.receive_known(id, segment),
            // As in Linux, a new SYN may reuse the route of a connection in TIME-WAIT.
            (Phase::TimeWait, Content::Open) => {
                self.endpoint(id).connected().forget();
                self.after_change(id);
                return self.receive_unknown(&segment);
            }
            // The peer may have restarted. `challenge` sends it a probe. A restarted peer answers
            // with a reset, which frees the route for its next SYN.
            (Phase::HalfOpen | Phase::Open, Content::Open) => connection.challenge(),
            _ => self.refuse(&segment),
        }
        self.after_change(id);
    }

    fn receive_known(&mut self, id: SocketId, segment: TcpSegment) {
        // The third segment of the handshake is an acknowledgement, which is `Data` without bytes.
        // If the listener cannot queue the connection, the segment is dropped.
        let completes_handshake = matches!(segment.content, Content::Data { .. });
        if let Owner::Handshake(listener) = self.endpoint(id).owner
            && completes_handshake
            && !self.enqueue(id, listener)
        {
            return;
        }

        let now = self.now;
        let endpoint = self.endpoint(id);
        let is_read_shut = endpoint.common.is_read_shut.get();
        let connection = endpoint.connected();

        // As in Linux, data that nobody will read resets the connection.
        let has_no_reader = connection.is_orphan || (is_read_shut && connection.sender.is_closed());
        if has_no_reader && connection.has_new_bytes(&segment) {
            self.abort(id);
            self.endpoint(id).connected().error = Some(ErrorKind::ConnectionReset);
        } else {
            connection.receive(segment, now);
        }
    }

    /// Answers a segment of an unknown connection with a reset, if it calls for one.
    fn refuse(&mut self, segment: &TcpSegment) {
        if segment.is_refused() {
            self.transmit(segment.refusal());
        }
    }

    /// Handles the timeouts that have passed, and the segments within the node.
    pub fn advance(&mut self, now: LocalTime) {
        self.now = self.now.max(now);

        while let Some(&(at, id)) = self.timers.first()
            && at <= now
        {
            self.timers.remove(&(at, id));
            let endpoint = self.endpoint(id);
            endpoint.timer = None;
            endpoint.connected().on_timeout(now);
            self.after_change(id);
        }

        // A local segment may cause another one, so go on until all local connections are quiet.
        loop {
            if let Some(segment) = self.loopback.pop_front() {
                self.receive(segment, now);
            } else if let Some(id) = self.changed_local.pop_first() {
                self.flush(id);
            } else {
                break;
            }
        }
    }

    /// Makes and returns the segments for other nodes, at the end of a turn.
    pub fn take_output(&mut self, now: LocalTime) -> Vec<(NodeId, Packet)> {
        self.now = self.now.max(now);
        while let Some(id) = self.changed_remote.pop_first() {
            self.flush(id);
        }
        std::mem::take(&mut self.output)
    }

    /// When `advance` next has work: at once if local segments are waiting, or at the first timer.
    pub fn next_timeout(&self) -> Option<LocalTime> {
        assert!(self.changed_remote.is_empty(), "taking the output sets the timers");
        let is_busy = !self.changed_local.is_empty() || !self.loopback.is_empty();
        if is_busy { Some(self.now) } else { self.timers.first().map(|&(at, _)| at) }
    }
}

#[cfg(test)]
mod tests;
