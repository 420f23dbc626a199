//! The state of a TCP socket, and how its connection shows in events and wake-ups.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use elara_tcp::connection::{
    Connection, Keepalive, PACKET_BYTES, Phase, RECEIVE_BUFFER, SEND_BUFFER, Settings,
};
use nix::libc::{self, IPPROTO_TCP, SOL_SOCKET};

use crate::descriptors::{Events, READABLE, WRITABLE};
use crate::memory::Structure;
use crate::network::address;
use crate::network::common::{Common, events_if};
use crate::network::listing::{ListedSocket, SocketState};
use crate::network::ports::{Binding, SocketId};

/// The bytes that an endpoint with a connection takes of the node's budget, beyond its data.
const OVERHEAD: usize = 1_024;

/// The holder of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    /// It goes to this listener when its handshake is complete.
    Handshake(SocketId),
    /// The queue of a listener.
    Listener,
    Socket,
    /// Its socket is closed.
    Nobody,
}

#[derive(Debug)]
pub(super) struct Backlog {
    pub limit: usize,
    pub queue: VecDeque<SocketId>,
}

impl Backlog {
    /// Linux takes one more than the limit.
    pub fn is_full(&self) -> bool {
        self.queue.len() > self.limit
    }
}

/// The state of a connection at the last wake-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Notified {
    is_open: bool,
    has_ended: bool,
    received: u64,
    has_room: bool,
}

#[derive(Debug)]
pub(super) struct Endpoint {
    pub common: Rc<Common>,
    pub owner: Owner,
    pub local: SocketAddr,
    /// The address that the program has asked of `bind`. A socket returns to it when it is
    /// disconnected.
    pub requested: SocketAddr,
    /// It has at most one of these two. A connection stays after its end, because the program can
    /// still read its data.
    pub backlog: Option<Backlog>,
    pub connection: Option<Box<Connection>>,
    /// Whether `connect` has begun, and has not returned the outcome yet.
    pub is_connecting: bool,
    /// Its entry in the timers of the table.
    pub timer: Option<LocalTime>,
    notified: Notified,
}

impl Endpoint {
    pub fn new(common: Rc<Common>) -> Self {
        let local = address::unspecified(common.kind.domain);
        Self {
            common,
            owner: Owner::Socket,
            local,
            requested: local,
            backlog: None,
            connection: None,
            is_connecting: false,
            timer: None,
            notified: Notified::default(),
        }
    }

    pub fn binding(&self) -> Binding<'_> {
        Binding { common: &self.common, ip: self.local.ip() }
    }

    pub fn connected(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("the caller has found the endpoint by its connection")
    }

    /// The phase of its connection. Without one, it is closed.
    pub fn phase(&self) -> Phase {
        self.connection.as_ref().map_or(Phase::Closed, |connection| connection.phase)
    }

    /// Makes it ready for another connection.
    pub fn reset(&mut self) {
        assert!(self.phase() == Phase::Closed, "the caller has ended the connection");
        (self.connection, self.is_connecting, self.local) = (None, false, self.requested);
        self.notified = Notified::default();
        self.common.is_read_shut.set(false);
        self.common.is_write_shut.set(false);
        self.common.set_held(0);
    }

    /// `is_remote` is whether the peer is on another node.
    pub fn settings(&self, is_remote: bool) -> Settings {
        let number = |name| self.common.number(IPPROTO_TCP, name) as u32;
        let seconds = |name| Duration::from_secs(number(name).into());
        let keepalive = || Keepalive {
            idle: seconds(libc::TCP_KEEPIDLE),
            interval: seconds(libc::TCP_KEEPINTVL),
            probes: number(libc::TCP_KEEPCNT),
        };
        // Linux doubles the wait for each request, up to two minutes.
        let waits = (0..=number(libc::TCP_SYNCNT)).map(|index| 120.min(1 << index.min(7)));
        let user_timeout = Duration::from_millis(number(libc::TCP_USER_TIMEOUT).into());
        let buffer = self.common.chosen(SOL_SOCKET, libc::SO_RCVBUF);
        Settings {
            window: buffer.map_or(RECEIVE_BUFFER, |bytes| bytes as usize),
            connect_timeout: Duration::from_secs(waits.sum()),
            user_timeout: Some(user_timeout).filter(|timeout| !timeout.is_zero()),
            keepalive: self.common.is_on(SOL_SOCKET, libc::SO_KEEPALIVE).then(keepalive),
            is_remote,
        }
    }

    pub fn unsent(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.sender.buffered())
    }

    pub fn unread(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.receiver.unread())
    }

    /// Whether its connection ends in order if the program closes it now. Otherwise the peer must
    /// learn that data was lost (RFC 2525, section 2.17), or that nobody has accepted it.
    pub fn closes_in_order(&self) -> bool {
        self.phase() == Phase::Open
            && self.unread() == 0
            && self.owner != Owner::Listener
            && self.common.options.borrow().linger != Some(0)
    }

    /// The free space in the send buffer, in bytes.
    pub fn room(&self) -> usize {
        let buffer = self.common.chosen(SOL_SOCKET, libc::SO_SNDBUF);
        buffer.map_or(SEND_BUFFER, |bytes| bytes as usize).saturating_sub(self.unsent())
    }

    /// Whether it counts as writable: a third of the buffer is free.
    fn has_room(&self) -> bool {
        2 * self.room() >= self.unsent()
    }

    /// Passes the changes of the connection on to the socket. An edge-triggered `epoll` reports
    /// each wake-up.
    pub fn notify(&mut self) {
        let (has_room, held) = (self.has_room(), OVERHEAD + self.unsent() + self.unread());
        let (common, Some(connection)) = (&self.common, &mut self.connection) else { return };
        let (is_open, has_ended) = (connection.phase == Phase::Open, connection.has_ended());
        let now = Notified { is_open, has_ended, received: connection.receiver.next, has_room };
        let before = std::mem::replace(&mut self.notified, now);
        common.set_held(held);
        if let Some(error) = connection.error.take() {
            common.fail(error.into());
        }
        if has_ended && !before.has_ended {
            common.shut(true, true);
        } else if now.received > before.received && connection.receiver.is_finished() {
            common.shut(true, false);
        } else if now.received > before.received {
            common.queues.readable.wake();
        }
        if is_open && has_room && !(before.is_open && before.has_room) {
            common.queues.writable.wake();
        }
    }

    pub fn events(&self) -> Events {
        if let Some(backlog) = &self.backlog {
            return events_if(!backlog.queue.is_empty(), READABLE);
        }
        let Some(connection) = &self.connection else { return WRITABLE | libc::POLLHUP };
        let enough = self.common.number(SOL_SOCKET, libc::SO_RCVLOWAT) as usize;
        let is_readable = self.unread() >= enough.clamp(1, connection.settings.window / 2);
        let is_writable = self.common.is_write_shut.get() || self.has_room();
        events_if(is_readable, READABLE)
            | events_if(is_writable && connection.phase != Phase::Opening, WRITABLE)
    }

    /// Its entry in the list of sockets, if it listens or has a connection.
    pub fn listed(&self) -> Option<ListedSocket> {
        let state = match self.phase() {
            Phase::HalfOpen => SocketState::SynReceived,
            Phase::TimeWait => SocketState::TimeWait,
            _ => self.state(),
        };
        let has_socket = self.owner == Owner::Socket && state != SocketState::TimeWait;
        (state != SocketState::Closed).then(|| ListedSocket {
            domain: self.common.kind.domain,
            state,
            local: self.local,
            peer: self.connection.as_ref().map(|connection| connection.route.to),
            unread: self.backlog.as_ref().map_or(self.unread(), |backlog| backlog.queue.len()),
            unsent: self.backlog.as_ref().map_or(self.unsent(), |backlog| backlog.limit),
            inode: if has_socket { self.common.inode.get() } else { 0 },
            is_ipv6_only: self.common.is_ipv6_only(),
        })
    }

    fn state(&self) -> SocketState {
        let Some(connection) = self.connection.as_ref().filter(|it| !it.has_ended()) else {
            return if self.backlog.is_some() { SocketState::Listen } else { SocketState::Closed };
        };
        match (connection.sender.is_closed(), connection.receiver.is_finished()) {
            _ if connection.phase == Phase::Opening => SocketState::SynSent,
            (false, false) => SocketState::Established,
            (false, true) => SocketState::CloseWait,
            (true, false) if connection.sender.is_finished() => SocketState::FinWait2,
            (true, false) => SocketState::FinWait1,
            (true, true) if connection.has_closed_first() => SocketState::Closing,
            (true, true) => SocketState::LastAck,
        }
    }

    /// The value of `TCP_INFO`: the state, the timeout, the sizes of packets, the backlog and the
    /// round-trip time.
    pub fn information(&self) -> Vec<u8> {
        let mut information = Structure::zeroed(232);
        information.set(0, self.state() as u8);
        if let Some(backlog) = &self.backlog {
            information.set(24, backlog.queue.len() as u32).set(28, backlog.limit as u32);
        }
        if let Some(connection) = &self.connection {
            information.set(8, connection.timeout().as_micros() as u32);
            information.set(16, PACKET_BYTES as u32).set(20, PACKET_BYTES as u32);
            information.set(68, connection.round_trip.as_micros() as u32);
        }
        information.0
    }
}
