//! The segments and datagrams that a node receives from other nodes, and sends to them.

use elara::primitives::ids::NodeId;
use elara::primitives::time::LocalTime;
use elara::process::address::Address;
use elara::process::connection::{Connection, Segment, SegmentContent};
use elara::process::datagrams::Datagram;
use elara::process::program::ProgramMessage;

use super::{Network, RemoteLink, reset};
use crate::in_process::descriptors::Descriptors;
use crate::in_process::sockets::{OtherEnd, deliver, end};

impl Network {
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
        let Some((link, &RemoteLink { mut socket, requested_port, .. })) =
            self.links.iter().find(|it| it.1.id == id)
        else {
            return self.receive_first(open, from, &segment, now);
        };
        if self.links[link].connection.is_reset_by(&segment) {
            let connection = self.links.remove(link).connection;
            let error = if connection.is_opening() { libc::ECONNREFUSED } else { libc::ECONNRESET };
            if let Some(key) = socket {
                end(open, key, if connection.has_received_all() { 0 } else { error });
            }
            return;
        }
        if let (Some(port), SegmentContent::Data { .. }) = (requested_port, &segment.content) {
            let addresses = (Address::of(self.node, port), Address::of(from, id.port()));
            socket = self.enqueue(open, addresses, OtherEnd::Remote(link));
            (self.links[link].socket, self.links[link].requested_port) = (socket, None);
            if socket.is_none() {
                return self.disconnect(open, OtherEnd::Remote(link), true);
            }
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
        let state = (stream.has_ended || connection.has_received_all(), connection.room() > 0);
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
    fn receive_first(
        &mut self,
        open: &mut Descriptors,
        peer: NodeId,
        segment: &Segment,
        now: LocalTime,
    ) {
        let id = segment.id;
        match segment.content {
            SegmentContent::Open(port)
                if self.listener(open, Address::of(self.node, port)).is_some() =>
            {
                let (connection, requested_port) = (Connection::half_open(id, now), Some(port));
                let link = RemoteLink { id, connection, peer, socket: None, requested_port };
                self.changed.push(self.links.insert(link));
            }
            SegmentContent::Reset => {}
            _ => self.out.push((peer, reset(id))),
        }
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
