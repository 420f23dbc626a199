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
use crate::network::common::{SocketCommon, events_if};
use crate::network::listing::{ListedSocket, SocketState};
use crate::network::ports::{Binding, SocketId};

/// The bytes that a connection counts towards the node's limit on socket memory, beyond its data.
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
struct WakeUpState {
    is_open: bool,
    has_ended: bool,
    received: u64,
    has_room: bool,
}

#[derive(Debug)]
pub(super) struct Endpoint {
    pub common: Rc<SocketCommon>,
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
    notified: WakeUpState,
}

impl Endpoint {
    pub fn new(common: Rc<SocketCommon>) -> Self {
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
            notified: WakeUpState::default(),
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

        self.connection = None;
        self.is_connecting = false;
        self.local = self.requested;
        self.notified = WakeUpState::default();
        self.common.is_read_shut.set(false);
        self.common.is_write_shut.set(false);
        self.common.set_charged_bytes(0);
    }

    /// The settings of a connection, from the socket's options. `is_remote` is whether the peer is
    /// on another node.
    pub fn settings(&self, is_remote: bool, has_linux_backoff: bool) -> Settings {
        let option = |name| self.common.int_option(IPPROTO_TCP, name) as u32;
        let seconds = |name| Duration::from_secs(option(name).into());
        let keepalive = || Keepalive {
            idle: seconds(libc::TCP_KEEPIDLE),
            interval: seconds(libc::TCP_KEEPINTVL),
            probes: option(libc::TCP_KEEPCNT),
        };

        // Linux doubles the wait after each SYN, from one second up to two minutes.
        let syn_waits = (0..=option(libc::TCP_SYNCNT)).map(|retry| 120.min(1 << retry.min(7)));
        let user_timeout = Duration::from_millis(option(libc::TCP_USER_TIMEOUT).into());
        let buffer = self.common.explicit_option(SOL_SOCKET, libc::SO_RCVBUF);

        Settings {
            window: buffer.map_or(RECEIVE_BUFFER, |bytes| bytes as usize),
            connect_timeout: Duration::from_secs(syn_waits.sum()),
            user_timeout: (!user_timeout.is_zero()).then_some(user_timeout),
            keepalive: self.common.is_on(SOL_SOCKET, libc::SO_KEEPALIVE).then(keepalive),
            is_remote,
            is_warm: false,
            has_linux_backoff,
        }
    }

    pub fn unsent(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.sender.buffered())
    }

    pub fn unread(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.receiver.unread())
    }

    /// Whether closing the socket now sends a FIN, and not a reset. A reset tells the peer that
    /// data was not read (RFC 2525, section 2.17), or that nobody has accepted the connection. A
    /// `SO_LINGER` of 0 also asks for a reset. It is false unless the connection is open.
    pub fn closes_in_order(&self) -> bool {
        self.phase() == Phase::Open
            && self.unread() == 0
            && self.owner != Owner::Listener
            && self.common.options.borrow().linger != Some(0)
    }

    /// The free space in the send buffer, in bytes.
    pub fn room(&self) -> usize {
        let buffer = self.common.explicit_option(SOL_SOCKET, libc::SO_SNDBUF);
        buffer.map_or(SEND_BUFFER, |bytes| bytes as usize).saturating_sub(self.unsent())
    }

    /// Whether it counts as writable: a third of the buffer is free.
    fn has_room(&self) -> bool {
        2 * self.room() >= self.unsent()
    }

    /// Passes the changes of the connection on to the socket. It wakes a queue only for a change
    /// since the last call, because an edge-triggered `epoll` reports each wake-up.
    pub fn notify(&mut self) {
        let has_room = self.has_room();
        let charged_bytes = OVERHEAD + self.unsent() + self.unread();
        let common = &self.common;
        let Some(connection) = &mut self.connection else { return };

        let now = WakeUpState {
            is_open: connection.phase == Phase::Open,
            has_ended: connection.has_ended(),
            received: connection.receiver.next,
            has_room,
        };
        let before = std::mem::replace(&mut self.notified, now);

        common.set_charged_bytes(charged_bytes);
        if let Some(error) = connection.error.take() {
            common.fail(error.into());
        }

        let has_received = now.received > before.received;
        if now.has_ended && !before.has_ended {
            common.shut_both();
        } else if has_received && connection.receiver.is_finished() {
            common.shut_reading();
        } else if has_received {
            common.queues.readable.wake();
        }

        let is_writable = now.is_open && now.has_room;
        let was_writable = before.is_open && before.has_room;
        if is_writable && !was_writable {
            common.queues.writable.wake();
        }
    }

    /// The events of `poll` that follow from the connection or the accept queue.
    pub fn events(&self) -> Events {
        if let Some(backlog) = &self.backlog {
            return events_if(!backlog.queue.is_empty(), READABLE);
        }

        // As in Linux, a socket that is not connected is writable and hung up.
        let Some(connection) = &self.connection else { return WRITABLE | libc::POLLHUP };

        // As in Linux, the mark is at most half the buffer, so that the data can reach it.
        let low_water_mark = self.common.int_option(SOL_SOCKET, libc::SO_RCVLOWAT) as usize;
        let is_readable = self.unread() >= low_water_mark.clamp(1, connection.settings.window / 2);
        // After a shutdown, a write fails at once, so it does not block either.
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

        if state == SocketState::Closed {
            return None;
        }

        let has_socket = self.owner == Owner::Socket && state != SocketState::TimeWait;
        Some(ListedSocket {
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

    /// The state of RFC 9293, as the program's socket shows it.
    fn state(&self) -> SocketState {
        let connection = match &self.connection {
            Some(connection) if !connection.has_ended() => connection,
            _ if self.backlog.is_some() => return SocketState::Listen,
            _ => return SocketState::Closed,
        };

        // The pair is: whether this end has closed, and whether the peer's FIN has arrived. The
        // sender is finished once the peer has acknowledged this end's FIN.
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
    pub fn tcp_info(&self) -> Vec<u8> {
        const SIZE: usize = 232;
        const TCPI_STATE: usize = 0;
        const TCPI_RTO: usize = 8;
        const TCPI_SND_MSS: usize = 16;
        const TCPI_RCV_MSS: usize = 20;
        const TCPI_UNACKED: usize = 24;
        const TCPI_SACKED: usize = 28;
        const TCPI_RTT: usize = 68;

        let mut fields = Structure::zeroed(SIZE);
        fields.set(TCPI_STATE, self.state() as u8);
        // For a listener, Linux reuses these two fields.
        if let Some(backlog) = &self.backlog {
            fields.set(TCPI_UNACKED, backlog.queue.len() as u32);
            fields.set(TCPI_SACKED, backlog.limit as u32);
        }
        if let Some(connection) = &self.connection {
            fields.set(TCPI_RTO, connection.timeout().as_micros() as u32);
            fields.set(TCPI_SND_MSS, PACKET_BYTES as u32).set(TCPI_RCV_MSS, PACKET_BYTES as u32);
            fields.set(TCPI_RTT, connection.round_trip.as_micros() as u32);
        }
        fields.0
    }
}
