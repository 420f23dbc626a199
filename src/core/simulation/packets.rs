//! The packets that have been sent, and have neither arrived nor been lost.

use std::collections::VecDeque;
use std::ops::Index;

use elara_base::node::host::{Host, MessageKey};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, sort_by_key};
use elara_base::trace::Endpoint;
use slab::Slab;

use crate::links::ConnectionId;
use crate::panics::run_node_code;
use crate::world::network::Frame;

/// A message in flight, or held by a stalled link.
pub(super) struct Packet {
    pub from: Endpoint,
    pub to: Endpoint,
    pub number: u64,
    /// The link's epoch at the send: see
    /// [`SendResult::epoch`](crate::world::network::SendResult::epoch).
    pub epoch: u32,
    /// The name of the content's type; empty if it was not needed yet.
    pub kind: &'static str,
    /// The trace event of the send.
    pub cause: u64,
    pub frame: Frame,
    pub content: PacketContent,
}

/// The payload of a packet. Large variants are boxed, because each packet is moved several times.
pub(super) enum PacketContent {
    Message(MessageKey),
    Request(Box<Request>),
    Reply(ReplyToken, Box<Reply>),
    /// The first message of this new connection.
    Hello(ConnectionId),
}

impl PacketContent {
    /// The name of the payload's type. It is looked up only if `cached` is empty.
    pub(super) fn kind(
        &self,
        cached: &'static str,
        from: Endpoint,
        host: &dyn Host,
    ) -> &'static str {
        match self {
            &Self::Message(message) if cached.is_empty() => {
                run_node_code(NodeId(from.0), || host.kind(message))
            }
            _ => cached,
        }
    }

    /// Drops an undelivered message. Its `Drop` code belongs to the sender.
    pub(super) fn discard(self, from: Endpoint, host: &mut dyn Host) {
        if let Self::Message(message) = self {
            run_node_code(NodeId(from.0), || host.discard(message));
        }
    }
}

/// All packets in flight. Queued events refer to them by key, and so stay small.
#[derive(Default)]
pub(super) struct Packets {
    by_key: Slab<Packet>,
    /// The keys of the packets that each stalled link holds, by sender and receiver.
    held: SortedMap<(Endpoint, Endpoint), Vec<usize>>,
    /// The order of the packets on each ordered link, by sender and receiver.
    streams: SortedMap<(Endpoint, Endpoint), OrderedStream>,
}

#[derive(Default)]
struct OrderedStream {
    /// The numbers of the packets in flight, in the order in which they were sent. Each has the
    /// connection that its sender knew.
    in_flight: VecDeque<(u64, Option<ConnectionId>)>,
    /// The keys of the packets that arrived out of order, by number.
    out_of_order: SortedMap<u64, usize>,
}

impl Index<usize> for Packets {
    type Output = Packet;

    #[inline]
    fn index(&self, key: usize) -> &Packet {
        &self.by_key[key]
    }
}

impl Packets {
    /// Stores a packet, and returns its key.
    #[inline]
    pub fn insert(&mut self, packet: Packet) -> usize {
        self.by_key.insert(packet)
    }

    #[inline]
    pub fn remove(&mut self, key: usize) -> Packet {
        self.by_key.remove(key)
    }

    pub fn remove_all(&mut self) -> Vec<Packet> {
        self.by_key.drain().collect()
    }

    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    pub fn is_any_on_link(&self, from: Endpoint, to: Endpoint) -> bool {
        self.by_key.iter().any(|(_, packet)| packet.from == from && packet.to == to)
    }

    /// Keeps a packet until its stalled link is released.
    pub fn hold(&mut self, key: usize) {
        let Packet { from, to, .. } = self[key];
        assert_ne!(from, to, "a node's messages to itself use no link");
        self.held.entry((from, to)).or_default().push(key);
    }

    /// Takes the keys of the packets that a link holds, in the order in which they were sent.
    pub fn release(&mut self, from: Endpoint, to: Endpoint) -> Vec<usize> {
        let mut held = self.held.remove(&(from, to)).unwrap_or_default();
        sort_by_key(&mut held, |&key| self[key].number);
        held
    }

    /// Notes that the packet with this number is the newest on its ordered link.
    pub fn push_to_stream(
        &mut self,
        [from, to]: [Endpoint; 2],
        number: u64,
        connection: Option<ConnectionId>,
    ) {
        self.streams.entry((from, to)).or_default().in_flight.push_back((number, connection));
    }

    /// The connection of the oldest packet in flight on an ordered link, if its sender knew one.
    pub fn connection_of_oldest(&self, from: Endpoint, to: Endpoint) -> Option<ConnectionId> {
        self.streams[&(from, to)].in_flight.front()?.1
    }

    /// Whether an ordered link has ever carried a packet.
    #[inline]
    pub fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Whether a packet is the oldest one in flight on its ordered link.
    pub fn is_next_on_link(&self, packet: &Packet) -> bool {
        let oldest = self.streams[&(packet.from, packet.to)].in_flight.front();
        oldest.is_some_and(|&(number, _)| number == packet.number)
    }

    /// Buffers a packet that has overtaken an earlier one on an ordered link. Returns whether it
    /// did.
    pub fn buffer_if_out_of_order(&mut self, key: usize) -> bool {
        let Packet { from, to, number, .. } = self[key];
        let Some(stream) = self.streams.get_mut(&(from, to)) else { return false };

        let is_early = stream.in_flight.front().is_some_and(|&(first, _)| first < number);
        if is_early {
            stream.out_of_order.insert(number, key);
        }
        is_early
    }

    /// Notes that a packet has arrived or was lost. Returns the key of the next packet on its
    /// ordered link, if that has been waiting in the buffer.
    pub fn advance_stream(&mut self, from: Endpoint, to: Endpoint, number: u64) -> Option<usize> {
        let stream = self.streams.get_mut(&(from, to))?;
        if let Some(index) = stream.in_flight.iter().position(|&(other, _)| other == number) {
            stream.in_flight.remove(index);
        }
        stream.out_of_order.remove(&stream.in_flight.front()?.0)
    }
}
