//! The state of the sockets and pipes of a node in elara's process.

use std::collections::VecDeque;

use elara::process::address::{Address, Family};
use elara::process::connection::WINDOW;
use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP};

use super::descriptors::{Descriptors, OpenKey};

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
    /// Whether a read does not wait for more bytes: the other end has closed its direction, or the program has shut it down.
    pub has_ended: bool,
    pub is_writable: bool,
    /// Whether the program has closed its direction.
    pub is_shut_down: bool,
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
    pub const fn stream(other: OtherEnd, is_writable: bool) -> Self {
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
    /// The timeouts of blocking calls, in nanoseconds.
    pub read_timeout: Option<u64>,
    pub write_timeout: Option<u64>,
    pub state: SocketState,
}

impl VirtualSocket {
    pub const fn new(family: Option<Family>, state: SocketState) -> Self {
        let local = Address::ANY;
        Self {
            family,
            only_ipv6: false,
            local,
            peer: None,
            error: 0,
            read_timeout: None,
            write_timeout: None,
            state,
        }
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

    pub const fn port(&self) -> BoundPort {
        (self.local.port, matches!(self.state, SocketState::Datagrams(_)), self.only_ipv6)
    }
}

/// A port, whether it is one of UDP, and whether it is IPv6-only. If it is, an IPv4 socket can use the same port.
pub type BoundPort = (u16, bool, bool);

/// Tells a socket that its other end is gone, with this error or 0.
pub fn end(open: &mut Descriptors, key: OpenKey, error: i32) {
    let socket = open.socket(key);
    socket.error = error;
    let stream = socket.stream();
    (stream.other, stream.has_ended) = (OtherEnd::Closed, true);
    stream.is_shut_down |= error != 0;
    open.notify(key);
}

/// Delivers a datagram to its socket, if it has one.
pub fn deliver(open: &mut Descriptors, datagram: Option<(OpenKey, Vec<u8>)>, from: Address) {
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
