//! The operations of a node on its sockets: it binds, connects, reads, writes and closes them.
//!
//! Two ends on the same node write to each other's buffer. An end whose peer is on another node writes to a [`Connection`], as
//! that of a traced program does. Errors are the numbers of `errno`; `EAGAIN` means that a blocking call must wait.

mod segments;

use elara::primitives::ids::NodeId;
use elara::primitives::random::Stream;
use elara::primitives::sorted::SortedMap;
use elara::primitives::time::LocalTime;
use elara::process::address::{Address, EphemeralPorts};
use elara::process::connection::{Connection, ConnectionId, Segment};
use elara::process::datagrams::{DATAGRAM_MAX, DNS_PORT, Datagram, answer_query};
use elara::process::names::NodeNames;
use elara::process::program::ProgramMessage;
use libc::EAGAIN;
use slab::Slab;

use super::descriptors::{Descriptors, Object, OpenKey};
use super::sockets::{
    BoundPort, CAPACITY, OtherEnd, SocketState, StreamEnd, VirtualSocket, deliver, end,
};

/// A connection to another node. It outlives its socket until both directions are closed.
#[derive(Debug)]
struct RemoteLink {
    id: ConnectionId,
    connection: Connection,
    peer: NodeId,
    socket: Option<OpenKey>,
    /// The port of the listener that gets the connection when the handshake is complete.
    requested_port: Option<u16>,
}

/// The ports and the connections of a node.
#[derive(Debug)]
pub struct Network {
    node: NodeId,
    nodes: u32,
    bound: SortedMap<BoundPort, OpenKey>,
    ephemeral: EphemeralPorts,
    links: Slab<RemoteLink>,
    /// The links that may have something to send.
    changed: Vec<usize>,
    /// No link must retransmit before this time.
    pub retransmit_at: Option<LocalTime>,
    /// The datagrams and resets to send.
    out: Vec<(NodeId, ProgramMessage)>,
}

impl Network {
    pub fn new(node: NodeId, nodes: u32) -> Self {
        Self {
            node,
            nodes,
            bound: SortedMap::new(),
            ephemeral: EphemeralPorts::default(),
            links: Slab::new(),
            changed: Vec::new(),
            retransmit_at: None,
            out: Vec::new(),
        }
    }

    /// Binds a socket to an address. Port 0 means any port.
    pub fn bind(
        &mut self,
        open: &mut Descriptors,
        key: OpenKey,
        address: Address,
    ) -> Result<(), i32> {
        let socket = open.socket(key);
        let (0, is_udp, only_ipv6) = socket.port() else { return Err(libc::EINVAL) };
        let is_free = |port: &u16| !self.bound.contains_key(&(*port, is_udp, only_ipv6));
        let port = match address.port {
            0 => (0..u16::MAX).map(|_| self.ephemeral.take()).find(is_free),
            port => Some(port).filter(is_free),
        };
        socket.local = Address { port: port.ok_or(libc::EADDRINUSE)?, ..address };
        self.bound.insert(socket.port(), key);
        Ok(())
    }

    /// The socket that receives at an address of this node.
    fn bound_to(&self, address: Address, is_udp: bool) -> Option<OpenKey> {
        let find = |only_ipv6| self.bound.get(&(address.port, is_udp, only_ipv6)).copied();
        let is_ipv6 = address.ip.to_ipv4_mapped().is_none();
        is_ipv6.then(|| find(true)).flatten().or_else(|| find(false))
    }

    /// Starts to connect a TCP socket. On this node, it connects at once.
    pub fn connect(
        &mut self,
        open: &mut Descriptors,
        key: OpenKey,
        to: Address,
        random: &mut Stream,
    ) -> Result<(), i32> {
        let is_here = to.is_local(self.node);
        let port = match open.socket(key).local.port {
            0 => self.ephemeral.take(),
            port => port,
        };
        let local = if is_here { Address { port, ..to } } else { Address::of(self.node, port) };
        let other = if is_here {
            let accepted = self.enqueue(open, (to, local), OtherEnd::Local(key));
            OtherEnd::Local(accepted.ok_or(libc::ECONNREFUSED)?)
        } else {
            let peer = to.node().filter(|node| node.0 < self.nodes).ok_or(libc::ENETUNREACH)?;
            let id = ConnectionId::new(self.node, port, random);
            let connection = Connection::open(id, to.port);
            let link = self.links.insert(RemoteLink {
                id,
                connection,
                peer,
                socket: Some(key),
                requested_port: None,
            });
            self.changed.push(link);
            OtherEnd::Remote(link)
        };
        let socket = open.socket(key);
        (socket.local, socket.peer) = (local, Some(to));
        socket.state = SocketState::stream(other, is_here);
        Ok(())
    }

    fn listener(&self, open: &mut Descriptors, address: Address) -> Option<OpenKey> {
        let listens = |&key: &OpenKey| matches!(open.socket(key).state, SocketState::Listening(_));
        self.bound_to(address, false).filter(listens)
    }

    /// Gives a new connection to the listener at `local`; `None` if there is none.
    fn enqueue(
        &self,
        open: &mut Descriptors,
        (local, peer): (Address, Address),
        other: OtherEnd,
    ) -> Option<OpenKey> {
        let listener = self.listener(open, local)?;
        let family = open.socket(listener).family;
        let socket = VirtualSocket::new(family, SocketState::stream(other, true));
        let socket = Object::Socket(VirtualSocket { local, peer: Some(peer), ..socket });
        let key = open.open(socket, libc::O_RDWR);
        if let SocketState::Listening(backlog) = &mut open.socket(listener).state {
            backlog.push_back(key);
        }
        open.notify(listener);
        Some(key)
    }

    /// Whether a socket waits for the response to its connection request.
    pub fn is_connecting(&self, stream: &StreamEnd) -> bool {
        matches!(stream.other, OtherEnd::Remote(link) if self.links[link].connection.is_opening())
    }

    /// The connection of a link, to change it.
    fn connection(&mut self, link: usize) -> &mut Connection {
        if self.changed.last() != Some(&link) {
            self.changed.push(link);
        }
        &mut self.links[link].connection
    }

    /// Reads at most `count` bytes into an empty buffer. Returns the sender of a datagram.
    pub fn read(
        &mut self,
        open: &mut Descriptors,
        key: OpenKey,
        (count, is_peek): (usize, bool),
        buffer: &mut Vec<u8>,
    ) -> Result<Option<Address>, i32> {
        let socket = open.socket(key);
        let stream = match &mut socket.state {
            SocketState::Stream(stream) => stream,
            SocketState::Datagrams(unread) => {
                let datagram = if is_peek { unread.front().cloned() } else { unread.pop_front() };
                let (from, bytes) = datagram.ok_or(EAGAIN)?;
                buffer.extend_from_slice(&bytes[..count.min(bytes.len())]);
                return Ok(Some(from));
            }
            _ => return Err(libc::ENOTCONN),
        };
        if stream.received.is_empty() {
            let result = if stream.has_ended || count == 0 { Ok(None) } else { Err(EAGAIN) };
            return socket.take_error().and(result);
        }
        let (before, (front, back)) = (stream.received.len(), stream.received.as_slices());
        for part in [front, back] {
            buffer.extend_from_slice(&part[..part.len().min(count - buffer.len())]);
        }
        if !is_peek {
            stream.received.drain(..buffer.len());
            match stream.other {
                OtherEnd::Remote(link) => self.connection(link).on_read(buffer.len()),
                OtherEnd::Local(other)
                    if (stream.received.len()..before).contains(&(CAPACITY - 1)) =>
                {
                    open.socket(other).stream().is_writable = true;
                    open.notify(other);
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Writes all bytes or none. `to` is the destination of a datagram.
    pub fn write(
        &mut self,
        open: &mut Descriptors,
        key: OpenKey,
        to: Option<Address>,
        bytes: &[u8],
    ) -> Result<(), i32> {
        let socket = open.socket(key);
        socket.take_error()?;
        let stream = match &mut socket.state {
            SocketState::Stream(stream) if !stream.is_shut_down => stream,
            SocketState::Datagrams(_) => {
                let to = to.or(socket.peer).ok_or(libc::EDESTADDRREQ)?;
                return self.send_datagram(open, key, to, bytes);
            }
            _ => return Err(libc::EPIPE),
        };
        match stream.other {
            // TCP learns only from the response to this write that nobody reads.
            OtherEnd::Closed if socket.family.is_some() => stream.is_shut_down = true,
            OtherEnd::Closed => return Err(libc::EPIPE),
            _ if !stream.is_writable => return Err(EAGAIN),
            OtherEnd::Remote(link) => {
                let connection = self.connection(link);
                connection.write(bytes);
                stream.is_writable = connection.room() > 0;
            }
            OtherEnd::Local(other) => {
                let received = &mut open.socket(other).stream().received;
                received.extend(bytes);
                open.socket(key).stream().is_writable = received.len() < CAPACITY;
                open.notify(other);
            }
        }
        Ok(())
    }

    fn send_datagram(
        &mut self,
        open: &mut Descriptors,
        key: OpenKey,
        to: Address,
        bytes: &[u8],
    ) -> Result<(), i32> {
        if bytes.len() > DATAGRAM_MAX {
            return Err(libc::EMSGSIZE);
        }
        if open.socket(key).local.port == 0 {
            self.bind(open, key, Address::ANY)?;
        }
        let from = open.socket(key).local.port;
        if to.port == DNS_PORT {
            deliver(
                open,
                answer_query(bytes, &NodeNames::Numbered, self.nodes).map(|answer| (key, answer)),
                to,
            );
        } else if to.is_local(self.node) {
            let receiver = self.bound_to(to, true).map(|receiver| (receiver, bytes.to_vec()));
            deliver(open, receiver, Address { port: from, ..to });
        } else if let Some(node) = to.node().filter(|node| node.0 < self.nodes) {
            let datagram = Datagram { from, to: to.port, bytes: bytes.to_vec() };
            self.out.push((node, ProgramMessage::Datagram(datagram)));
        }
        Ok(())
    }

    /// Closes one direction or both. `how` is `SHUT_RD`, `SHUT_WR` or `SHUT_RDWR`.
    pub fn shut_down(&mut self, open: &mut Descriptors, key: OpenKey, how: i32) -> Result<(), i32> {
        // Another thread may be blocked on the socket.
        open.notify(key);
        let SocketState::Stream(stream) = &mut open.socket(key).state else {
            return Err(libc::ENOTCONN);
        };
        stream.has_ended |= how != libc::SHUT_WR;
        if how == libc::SHUT_RD {
            return Ok(());
        }
        stream.is_shut_down = true;
        match stream.other {
            OtherEnd::Remote(link) => self.connection(link).close(),
            OtherEnd::Local(other) => {
                open.socket(other).stream().has_ended = true;
                open.notify(other);
            }
            OtherEnd::Closed => {}
        }
        Ok(())
    }

    /// Closes a socket that has been removed from the descriptors. Unread data resets its connection.
    pub fn close(&mut self, open: &mut Descriptors, key: OpenKey, socket: VirtualSocket) {
        if self.bound.get(&socket.port()) == Some(&key) {
            self.bound.remove(&socket.port());
        }
        match socket.state {
            SocketState::Listening(backlog) => {
                for key in backlog {
                    let other = open.socket(key).stream().other;
                    open.remove(key);
                    self.disconnect(open, other, true);
                }
            }
            SocketState::Stream(stream) => {
                let is_reset = !stream.received.is_empty() || self.is_connecting(&stream);
                self.disconnect(open, stream.other, is_reset && socket.family.is_some());
            }
            _ => {}
        }
    }

    fn disconnect(&mut self, open: &mut Descriptors, other: OtherEnd, is_reset: bool) {
        match other {
            OtherEnd::Local(other) => end(open, other, if is_reset { libc::ECONNRESET } else { 0 }),
            OtherEnd::Remote(link) if is_reset => {
                let RemoteLink { id, peer, mut connection, .. } = self.links.remove(link);
                // The program may have written a last response. The time only sets a timeout, which is dropped.
                while let Some(segment) = connection.next(LocalTime::ZERO) {
                    self.out.push((peer, ProgramMessage::Segment(segment)));
                }
                self.out.push((peer, reset(id)));
            }
            OtherEnd::Remote(link) => {
                self.links[link].socket = None;
                self.connection(link).close();
            }
            OtherEnd::Closed => {}
        }
    }
}

const fn reset(id: ConnectionId) -> ProgramMessage {
    ProgramMessage::Segment(Segment::reset(id))
}
