//! The sockets and pipes of a node in elara's process.
//!
//! Two ends on the same node write to each other's buffer. An end whose peer is on another node writes to a [`Connection`], as
//! that of a traced program does. Errors are the numbers of `errno`; `EAGAIN` means that a blocking call must wait.

use std::collections::VecDeque;

use elara::kernel::ids::NodeId;
use elara::kernel::random::Stream;
use elara::kernel::sorted::SortedMap;
use elara::kernel::time::LocalTime;
use elara::process::address::{Address, EphemeralPorts, Family};
use elara::process::connection::{Connection, ConnectionId, Segment, SegmentContent, WINDOW};
use elara::process::datagrams::{DATAGRAM_MAX, DNS_PORT, Datagram, answer_query};
use elara::process::program::ProgramMessage;
use libc::{EAGAIN, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP};
use slab::Slab;

use super::descriptors::{Descriptors, Object, OpenKey};

/// A stream is not writable while it has this many bytes in flight. One call writes at most as many.
pub const CAPACITY: usize = WINDOW as usize;

/// A UDP socket drops datagrams while it has this many unread ones.
const DATAGRAMS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherEnd {
    Local(OpenKey),
    /// The key of a link.
    Remote(usize),
    Closed,
}

/// One end of a TCP connection, a socket pair or a pipe.
#[derive(Debug)]
pub struct StreamEnd {
    pub other: OtherEnd,
    pub received: VecDeque<u8>,
    /// Whether nothing will follow the received bytes.
    has_ended: bool,
    is_writable: bool,
    /// Whether the program has closed its direction.
    is_shut_down: bool,
}

#[derive(Debug)]
pub enum SocketState {
    Unconnected,
    /// A listener, with the connections that the program has not accepted yet.
    Listening(VecDeque<OpenKey>),
    Stream(StreamEnd),
    /// A UDP socket, with the unread datagrams and their senders.
    Datagrams(VecDeque<(Address, Vec<u8>)>),
}

impl SocketState {
    const fn stream(other: OtherEnd, is_writable: bool) -> Self {
        let received = VecDeque::new();
        Self::Stream(StreamEnd {
            other,
            received,
            has_ended: false,
            is_writable,
            is_shut_down: false,
        })
    }
}

#[derive(Debug)]
pub struct VirtualSocket {
    /// `None` for a pipe or a Unix socket.
    pub family: Option<Family>,
    /// Whether an IPv6 socket is not reachable through IPv4 (`IPV6_V6ONLY`).
    pub only_ipv6: bool,
    pub local: Address,
    pub peer: Option<Address>,
    /// The pending error (`SO_ERROR`).
    pub error: i32,
    /// The read timeout, in nanoseconds.
    pub timeout: Option<u64>,
    pub state: SocketState,
}

impl VirtualSocket {
    pub const fn new(family: Option<Family>, state: SocketState) -> Self {
        let local = Address::ANY;
        Self { family, only_ipv6: false, local, peer: None, error: 0, timeout: None, state }
    }

    pub const fn pipe(other: OtherEnd) -> Self {
        Self::new(None, SocketState::stream(other, true))
    }

    /// The stream of a connected socket.
    pub fn stream(&mut self) -> &mut StreamEnd {
        let SocketState::Stream(stream) = &mut self.state else { panic!("it is not connected") };
        stream
    }

    /// The events that are true now, with the bits of `epoll` and `poll`.
    pub fn events(&self) -> i32 {
        let bits = |is_true: bool, bits: i32| if is_true { bits } else { 0 };
        let events = match &self.state {
            SocketState::Unconnected => EPOLLOUT | EPOLLHUP,
            SocketState::Listening(backlog) => bits(!backlog.is_empty(), EPOLLIN),
            SocketState::Datagrams(unread) => bits(!unread.is_empty(), EPOLLIN) | EPOLLOUT,
            SocketState::Stream(stream) => {
                let is_closed = stream.is_shut_down || stream.other == OtherEnd::Closed;
                bits(!stream.received.is_empty(), EPOLLIN)
                    | bits(stream.has_ended, EPOLLIN | EPOLLRDHUP | bits(is_closed, EPOLLHUP))
                    | bits(stream.is_writable || is_closed, EPOLLOUT)
            }
        };
        events | bits(self.error != 0, EPOLLERR)
    }

    /// Fails with the pending error, once.
    pub const fn take_error(&mut self) -> Result<(), i32> {
        match std::mem::replace(&mut self.error, 0) {
            0 => Ok(()),
            error => Err(error),
        }
    }

    const fn port(&self) -> BoundPort {
        (self.local.port, matches!(self.state, SocketState::Datagrams(_)), self.only_ipv6)
    }
}

/// A port, whether it is one of UDP, and whether it is IPv6-only. If it is, an IPv4 socket can use the same port.
type BoundPort = (u16, bool, bool);

/// A connection to another node. It outlives its socket until both directions are closed.
#[derive(Debug)]
struct RemoteLink {
    id: ConnectionId,
    connection: Connection,
    peer: NodeId,
    socket: Option<OpenKey>,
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
            let id = ConnectionId { opener: self.node, number: random.word() };
            let connection = Connection::open(id, to.port);
            let link = self.links.insert(RemoteLink { id, connection, peer, socket: Some(key) });
            self.changed.push(link);
            OtherEnd::Remote(link)
        };
        let socket = open.socket(key);
        (socket.local, socket.peer) = (local, Some(to));
        socket.state = SocketState::stream(other, is_here);
        Ok(())
    }

    /// Gives a new connection to the listener at `local`; `None` if there is none.
    fn enqueue(
        &self,
        open: &mut Descriptors,
        (local, peer): (Address, Address),
        other: OtherEnd,
    ) -> Option<OpenKey> {
        let listener = self.bound_to(local, false)?;
        let &mut VirtualSocket { family, state: SocketState::Listening(_), .. } =
            open.socket(listener)
        else {
            return None;
        };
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
            deliver(open, answer_query(bytes, self.nodes).map(|answer| (key, answer)), to);
        } else if to.is_local(self.node) {
            let receiver = self.bound_to(to, true).map(|receiver| (receiver, bytes.to_vec()));
            deliver(open, receiver, Address { port: from, ..to });
        } else if let Some(node) = to.node().filter(|node| node.0 < self.nodes) {
            let datagram = Datagram { from, to: to.port, bytes: bytes.to_vec() };
            self.out.push((node, ProgramMessage::Datagram(datagram)));
        }
        Ok(())
    }

    /// Closes the direction in which the program writes.
    pub fn shut_down(&mut self, open: &mut Descriptors, key: OpenKey) -> Result<(), i32> {
        let SocketState::Stream(stream) = &mut open.socket(key).state else {
            return Err(libc::ENOTCONN);
        };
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
                let RemoteLink { id, peer, .. } = self.links.remove(link);
                self.out.push((peer, reset(id)));
            }
            OtherEnd::Remote(link) => {
                self.links[link].socket = None;
                self.connection(link).close();
            }
            OtherEnd::Closed => {}
        }
    }

    /// Handles a segment or a datagram from another node.
    pub fn receive(
        &mut self,
        open: &mut Descriptors,
        from: NodeId,
        message: ProgramMessage,
        now: LocalTime,
    ) {
        match message {
            ProgramMessage::Datagram(Datagram { from: port, to, bytes }) => {
                let receiver = self.bound_to(Address::of(self.node, to), true);
                deliver(open, receiver.map(|receiver| (receiver, bytes)), Address::of(from, port));
            }
            ProgramMessage::Segment(segment) => self.receive_segment(open, from, segment, now),
            ProgramMessage::Line(_) => {}
        }
    }

    fn receive_segment(
        &mut self,
        open: &mut Descriptors,
        from: NodeId,
        segment: Segment,
        now: LocalTime,
    ) {
        let id = segment.id;
        let Some((link, &RemoteLink { socket, .. })) = self.links.iter().find(|it| it.1.id == id)
        else {
            return self.receive_first(open, from, &segment);
        };
        if segment.content == SegmentContent::Reset {
            let connection = self.links.remove(link).connection;
            let error = if connection.is_opening() { libc::ECONNREFUSED } else { libc::ECONNRESET };
            if let Some(key) = socket {
                end(open, key, if connection.has_received_all() { 0 } else { error });
            }
            return;
        }
        let connection = self.connection(link);
        let bytes = connection.receive(segment, now);
        let Some(key) = socket else {
            if !bytes.is_empty() {
                self.disconnect(open, OtherEnd::Remote(link), true);
            }
            return;
        };
        let stream = open.socket(key).stream();
        let state = (connection.has_received_all(), connection.room() > 0);
        if !bytes.is_empty() || state != (stream.has_ended, stream.is_writable) {
            (stream.has_ended, stream.is_writable) = state;
            if stream.received.is_empty() {
                stream.received = bytes.into();
            } else {
                stream.received.extend(bytes);
            }
            open.notify(key);
        }
    }

    /// Handles a segment of an unknown connection.
    fn receive_first(&mut self, open: &mut Descriptors, peer: NodeId, segment: &Segment) {
        let (id, link) = (segment.id, self.links.vacant_key());
        let socket = match segment.content {
            SegmentContent::Open(port) => {
                let addresses = (Address::of(self.node, port), Address::of(peer, id.port()));
                self.enqueue(open, addresses, OtherEnd::Remote(link))
            }
            SegmentContent::Data { .. } => None,
            SegmentContent::Reset => return,
        };
        if socket.is_none() {
            return self.out.push((peer, reset(id)));
        }
        self.links.insert(RemoteLink { id, connection: Connection::accepted(id), peer, socket });
        self.changed.push(link);
    }

    /// Sends all that can be sent now.
    pub fn send(&mut self, now: LocalTime, send: &mut dyn FnMut(NodeId, ProgramMessage)) {
        for (to, message) in self.out.drain(..) {
            send(to, message);
        }
        if self.retransmit_at.take_if(|at| *at <= now).is_some() {
            for (key, link) in &mut self.links {
                link.connection.retransmit(now);
                self.changed.push(key);
            }
        }
        for key in self.changed.drain(..) {
            let Some(link) = self.links.get_mut(key) else { continue };
            while let Some(segment) = link.connection.next(now) {
                send(link.peer, ProgramMessage::Segment(segment));
            }
            if let Some(at) = link.connection.retransmit_at() {
                self.retransmit_at = Some(self.retransmit_at.map_or(at, |other| other.min(at)));
            }
            if link.socket.is_none() && link.connection.is_finished() {
                self.links.remove(key);
            }
        }
    }
}

const fn reset(id: ConnectionId) -> ProgramMessage {
    ProgramMessage::Segment(Segment::reset(id))
}

/// Tells a socket that its other end is gone, with this error or 0.
fn end(open: &mut Descriptors, key: OpenKey, error: i32) {
    let socket = open.socket(key);
    socket.error = error;
    let stream = socket.stream();
    (stream.other, stream.has_ended) = (OtherEnd::Closed, true);
    open.notify(key);
}

/// Delivers a datagram to its socket, if it has one.
fn deliver(open: &mut Descriptors, datagram: Option<(OpenKey, Vec<u8>)>, from: Address) {
    let Some((key, bytes)) = datagram else { return };
    let socket = open.socket(key);
    // A connected socket drops datagrams from other addresses, and a full one drops all.
    if let SocketState::Datagrams(unread) = &mut socket.state
        && socket.peer.is_none_or(|peer| peer == from)
        && unread.len() < DATAGRAMS_MAX
    {
        unread.push_back((from, bytes));
        open.notify(key);
    }
}
