//! The connection of a process that has ended, which Linux calls an *orphan*.
//!
//! The kernel closes it as `close` would, and retransmits its data and its FIN until the peer has
//! acknowledged them. Servers, clients and async services all hand their connections to their
//! machine in this form.
//!
//! A process may end in the middle of a turn, after it has written bytes whose first segment was
//! not sent yet. They may depend on disk operations that the crash has undone. So those writes are
//! undone too, as if the process had ended before them.

use elara_base::node::kernel::Orphan;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::{Instant, LocalTime};

use crate::connection::Connection;
use crate::packet::{IpPayload, Packet};
use crate::segment::TcpSegment;

/// A type of message that may be a packet.
pub trait CarriesPacket: From<Packet> {
    /// The packet, if it is one.
    fn packet(&self) -> Option<&Packet>;
}

impl CarriesPacket for Packet {
    fn packet(&self) -> Option<&Packet> {
        Some(self)
    }
}

/// How the end of a process closes one of its connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// With the rest of the data, and a FIN.
    InOrder,
    /// With a reset, which is sent once.
    Reset,
}

/// A connection to another machine, without a process.
#[derive(Debug)]
pub struct OrphanedConnection {
    connection: Connection,
    peer: NodeId,
    closing: Closing,
    /// The last reading of the process's clock, from which the connection's deadlines count.
    ended_at: LocalTime,
    /// The true time at which the machine first handled it.
    adopted_at: Option<Instant>,
}

impl OrphanedConnection {
    /// Takes over a connection to `peer`, and leaves a closed one in its place.
    #[must_use]
    pub fn new(original: &mut Connection, peer: NodeId, closing: Closing, now: LocalTime) -> Self {
        let mut connection = original.take();
        connection.is_orphan = true;
        if closing == Closing::InOrder {
            connection.close();
        }
        Self { connection, peer, closing, ended_at: now, adopted_at: None }
    }

    /// The form in which a machine keeps it.
    #[must_use]
    pub fn boxed<M: CarriesPacket>(self) -> Box<dyn Orphan<M>> {
        Box::new(self)
    }

    /// Converts true time to the clock of the ended process, which continues from `ended_at`.
    fn local_time(&mut self, now: Instant) -> LocalTime {
        let adopted_at = *self.adopted_at.get_or_insert(now);
        self.ended_at + now.since(adopted_at)
    }
}

fn segment_of(message: &impl CarriesPacket) -> Option<&TcpSegment> {
    match message.packet()? {
        Packet(IpPayload::Segment(segment)) => Some(segment),
        Packet(IpPayload::Datagram(_) | IpPayload::Unreachable(_)) => None,
    }
}

impl<M: CarriesPacket> Orphan<M> for OrphanedConnection {
    /// Handles a message for the machine. Returns whether it belongs to this connection.
    fn receive(&mut self, message: &M, now: Instant) -> bool {
        let Some(segment) = segment_of(message) else { return false };
        let now = self.local_time(now);
        let connection = &mut self.connection;

        if segment.route.reversed() != connection.route
            || connection.has_ended()
            || !connection.owns(segment)
        {
            return false;
        }

        // Nobody can read new data, and a reset tells the peer.
        if connection.has_new_bytes(segment) {
            self.closing = Closing::Reset;
        }
        if self.closing == Closing::InOrder {
            connection.receive(segment.clone(), now);
        }
        true
    }

    /// Takes back a segment that the process created but never sent, if it is of this connection.
    fn withdraw(&mut self, message: &M) {
        if let Some(segment) = segment_of(message)
            && segment.route == self.connection.route
            && self.connection.owns(segment)
            && !self.connection.has_ended()
        {
            self.connection.sender.withdraw(segment);
        }
    }

    /// Handles the timeouts that have passed, and returns the packets to send now.
    fn poll(&mut self, now: Instant) -> Vec<(NodeId, M)> {
        let now = self.local_time(now);
        let segments = match self.closing {
            Closing::InOrder => {
                self.connection.on_timeout(now);
                std::iter::from_fn(|| self.connection.next(now)).collect()
            }
            Closing::Reset => self.connection.abort(now),
        };

        let packet = |segment| Packet(IpPayload::Segment(Box::new(segment)));
        segments.into_iter().map(|segment| (self.peer, packet(segment).into())).collect()
    }

    fn next_poll(&self) -> Option<Instant> {
        if self.connection.has_ended() {
            return None;
        }
        let timeout = self.connection.next_timeout().expect("an orphan does not wait for ever");
        // Convert the deadline back to true time: see `local_time`.
        Some(self.adopted_at.expect("it has been polled") + timeout.since(self.ended_at))
    }
}
