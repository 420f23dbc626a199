//! Moves messages between endpoints, as the network decides.
//!
//! An *endpoint* is a node or a client. The *kind* of a message is the name of its type. A `cause`
//! is the number of the trace event that led to something. `run_node_code` blames a node for any
//! panic in the closure that it runs.

use std::fmt::{self, Write};

use elara_base::node::host::{Host, Input, MessageHandle};
use elara_base::node::mistake::Mistake;
use elara_base::node::tap::Tapped;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::traced::Traced;
use elara_base::system::deployment::TCP_DATA;
use elara_base::trace::excerpt::TraceText;
use elara_base::trace::{Endpoint, Fact, LossReason};

use crate::faults::NodeEvent;
use crate::observe::Observer;
use crate::options::RecordingLevel;
use crate::packets::{Packet, PacketContent};
use crate::panics::run_node_code;
use crate::world::network::{ArrivalOutcome, Envelope, Frame, NetworkStatistics, SendOutcome};
use crate::{QueuedEvent, Simulation};

/// The size of a client's request or reply on the wire, in bytes.
const REQUEST_BYTES: usize = 128;

impl Simulation {
    /// Sends a message of a running process, and begins the faults that the message triggers.
    pub(super) fn send_message(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: MessageHandle,
        cause: u64,
    ) {
        let MessageHandle { message, size, digest } = message;
        let receiver_exists = to.index() < self.machines.len();
        self.note_communication(from);

        // Looking up the type name costs a fifth of a delivery, so skip it unless it is used.
        let needs_kind = !receiver_exists
            || self.network.has_aimed_faults()
            || self.observer.sees_messages()
            || !self.faults.armed.is_empty();
        let kind = if needs_kind { run_node_code(from, || self.host.kind(message)) } else { "" };

        if !receiver_exists {
            run_node_code(from, || self.host.discard(message));
            self.record(cause, Some(from), Fact::Misaddressed { to, kind, digest });
            self.reject_receiver(from, to, kind);
        }

        let envelope = Envelope { from: from.into(), to: to.into(), kind, size: size as usize };
        // The number of the `Sent` event that `transmit` is about to record.
        let sent_event = self.observer.trace.last_number() + 1;
        if self.node_of(from.into()).is_some() && self.node_of(to.into()).is_some() {
            self.observer.outcome.node_messages += 1;
        }
        self.transmit(envelope, digest, PacketContent::Message(message), cause);

        self.check_send_triggers(from, sent_event, kind);
        // elara does not know the protocols of servers, so all their data for a client is a reply.
        if kind == TCP_DATA
            && let Some(client) = to.index().checked_sub(self.options.cluster.size())
            && self.clients.of_workload().contains(&client)
        {
            self.check_event_triggers(from, sent_event, NodeEvent::Message("reply"));
        }
    }

    /// Ends the run, because a node has sent a message to a node that does not exist.
    #[cold]
    fn reject_receiver(&self, from: NodeId, to: NodeId, kind: &str) -> ! {
        let cluster = &self.options.cluster;
        let last = cluster.size() - cluster.twinned.len() - 1;
        let text = format!(
            "{from} sends `{kind}` to `NodeId({})`, but the ids of this run go from 0 to {last}; \
             take the receivers from `ctx.peers()`, `ctx.nodes()` or `config.nodes_of(..)`",
            to.0
        );
        run_node_code(from, || Mistake::raise(text))
    }

    /// Sends a message of a machine on behalf of a process that has ended. It is no action of the
    /// node, so it triggers no fault.
    pub(super) fn send_for_stopped(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: MessageHandle,
        cause: u64,
    ) {
        assert!(!self.machines[from.index()].needs_boot, "a machine without power sends nothing");

        let MessageHandle { message, size, digest } = message;
        let kind = run_node_code(from, || self.host.kind(message));
        let envelope = Envelope { from: from.into(), to: to.into(), kind, size: size as usize };
        self.transmit(envelope, digest, PacketContent::Message(message), cause);
    }

    /// Sends a node's reply to the client that `token` names, and begins the faults that the reply
    /// triggers.
    pub(super) fn send_reply(&mut self, from: NodeId, token: ReplyToken, reply: Reply, cause: u64) {
        let to = Endpoint(token.client);
        let nodes = self.options.cluster.size();
        let clients = nodes..nodes + self.clients.len();
        let is_client = clients.contains(&(to.0 as usize));
        // The assertion runs as node code, so that the node is blamed for it.
        run_node_code(from, || {
            assert!(is_client, "it replies to a client that does not exist in this run");
        });

        let digest = Digest::of(&reply);
        // Checkers must know in every run which nodes refer clients elsewhere.
        let is_kept = self.observer.trace.is_kept() || matches!(reply, Reply::NotLeader(_));
        let traced = Traced::when(is_kept, || reply.clone());
        let replied = self.record(cause, Some(from), Fact::Replied { to, digest, reply: traced });

        let envelope = Envelope { from: from.into(), to, kind: "reply", size: REQUEST_BYTES };
        self.transmit(envelope, digest, PacketContent::Reply(token, Box::new(reply)), cause);
        self.check_send_triggers(from, replied, "reply");
    }

    pub(super) fn send_request(
        &mut self,
        from: Endpoint,
        to: NodeId,
        request: Request,
        cause: u64,
    ) {
        let digest = Digest::of(&request.id);
        let envelope = Envelope { from, to: to.into(), kind: "request", size: REQUEST_BYTES };
        self.transmit(envelope, digest, PacketContent::Request(Box::new(request)), cause);
    }

    /// Hands a packet to the network, which delays, duplicates, holds or loses it. A packet of a
    /// node to itself bypasses the network, and arrives at once.
    pub(super) fn transmit(
        &mut self,
        envelope: Envelope,
        digest: u64,
        content: PacketContent,
        cause: u64,
    ) {
        let Envelope { from, to, kind, .. } = envelope;
        if self.effects.tap_interest.frames {
            self.tap_frames([from, to], &content);
        }

        let sender = self.node_of(from);
        if from == to {
            self.observer.loopback += 1;
            let fact = Fact::Sent { from, to, number: 0, kind, digest };
            let cause = self.record(cause, sender, fact);
            self.describe_content(from, &content);
            let frame = Frame::Intact;
            let packet = Packet { from, to, number: 0, epoch: 0, kind, cause, frame, content };
            self.queue.push(self.now, QueuedEvent::Arrive(self.packets.insert(packet)));
            return;
        }

        // A fault may be aimed at this packet, and ends when it has hit it.
        let may_be_hit = self.network.has_aimed_faults();
        let sent = self.network.send(self.now, envelope);
        let number = sent.number;
        let epoch = sent.epoch;
        let cause = self.record(cause, sender, Fact::Sent { from, to, number, kind, digest });
        self.describe_content(from, &content);
        if may_be_hit {
            self.end_hits();
        }

        let (at, frame) = match sent.outcome {
            SendOutcome::Lost(reason) => {
                let kind = content.kind(kind, from, &*self.host);
                content.discard(from, &mut *self.host);
                self.record(cause, sender, Fact::Lost { to, number, kind, reason });
                return;
            }
            SendOutcome::Deliver { at, frame } => (Some(at), frame),
            SendOutcome::Held { frame } => (None, frame),
        };

        if let Some(at) = sent.duplicate
            && let PacketContent::Message(message) = content
        {
            let copy = run_node_code(NodeId(from.0), || self.host.duplicate(message));
            let content = PacketContent::Message(copy);
            let frame = Frame::Intact;
            let packet = Packet { from, to, number, epoch, kind, cause, frame, content };
            self.queue.push(at, QueuedEvent::Arrive(self.packets.insert(packet)));
        }

        if self.network.is_ordered(from, to) {
            let connection = self.connection_of_sender(NodeId(from.0), NodeId(to.0));
            self.packets.push_to_stream([from, to], number, connection);
        }
        let packet = Packet { from, to, number, epoch, kind, cause, frame, content };
        let key = self.packets.insert(packet);
        match at {
            Some(at) => self.queue.push(at, QueuedEvent::Arrive(key)),
            None => self.hold_packet(key),
        }
    }

    /// Passes the network frames of a message to the tap, the observer that captures the packets of
    /// real programs. `ends` has the sender and the receiver.
    #[cold]
    fn tap_frames(&self, ends: [Endpoint; 2], content: &PacketContent) {
        let &PacketContent::Message(message) = content else { return };
        let [sender, _] = ends;
        for frame in self.host.frames(message, ends.map(|end| NodeId(end.0))) {
            self.tap(sender, &Tapped::Frame(frame));
        }
    }

    fn hold_packet(&mut self, key: usize) {
        let Packet { from, to, number, cause, .. } = self.packets[key];
        self.record(cause, self.node_of(from), Fact::Held { to, number });
        self.packets.hold(key);
    }

    /// Releases a stalled link: its held messages arrive now, in the order in which they were sent.
    pub(super) fn release(&mut self, from: Endpoint, to: Endpoint) {
        for key in self.packets.release(from, to) {
            self.queue.push(self.now, QueuedEvent::Arrive(key));
        }
    }

    /// Handles a packet that reaches the end of its link. It is delivered unless it must wait for
    /// an earlier packet, a fault holds or loses it, or its receiver cannot take it.
    pub(super) fn on_arrival(&mut self, key: usize) {
        let Packet { from, to, epoch, .. } = self.packets[key];
        if from != to {
            if self.packets.has_streams() && self.packets.buffer_if_out_of_order(key) {
                return;
            }
            match self.network.arrives(from, to, epoch) {
                ArrivalOutcome::Received => {}
                ArrivalOutcome::Held => return self.hold_packet(key),
                ArrivalOutcome::Lost(reason) => return self.drop_packet(key, reason),
            }
        }

        match self.packets[key].frame {
            Frame::Intact => {}
            Frame::Damaged => return self.drop_at_receiver(key, LossReason::Damaged),
            Frame::Lost => return self.drop_at_receiver(key, LossReason::Loss),
        }

        // An orphan is a TCP connection whose process has ended. The machine still serves it, even
        // while the node is down.
        let is_for_orphan = match self.packets[key].content {
            PacketContent::Message(message) => self.deliver_to_orphan(NodeId(to.0), message),
            _ => false,
        };

        let receiver = self.node_of(to);
        if let Some(node) = receiver
            && !is_for_orphan
        {
            let machine = &self.machines[node.index()];
            if !machine.is_up {
                return self.drop_at_receiver(key, LossReason::ReceiverDown);
            }
            // On a connection, the sender buffers what the receiver cannot take.
            if machine.is_mailbox_full() && !self.network.is_ordered(from, to) {
                return self.drop_at_receiver(key, LossReason::MailboxFull);
            }
            if self.packets.has_streams() && self.is_on_closed_connection(key) {
                return self.drop_at_receiver(key, LossReason::CutInFlight);
            }
        }

        let Packet { number, kind, cause, content, .. } = self.packets.remove(key);
        self.remove_from_stream(from, to, number);
        let cause = self.record(cause, receiver, Fact::Delivered { from, number, kind });
        self.observer.delivered += 1;

        match (content, receiver) {
            (PacketContent::Message(_), _) if is_for_orphan => {}
            (PacketContent::Message(message), _) => {
                self.note_communication(NodeId(to.0));
                self.deliver_input(NodeId(to.0), cause, Input::Message(NodeId(from.0), message));
            }
            (PacketContent::Hello(connection), Some(node)) => {
                self.on_hello(node, NodeId(from.0), connection, cause);
            }
            (PacketContent::Request(request), Some(node)) => {
                self.record(cause, Some(node), Fact::Requested(request.id));
                self.deliver_input(node, cause, Input::Request(request));
            }
            (PacketContent::Reply(token, reply), None) => {
                self.on_client_reply(to, token, *reply, cause);
            }
            _ => unreachable!("requests go to nodes and replies to clients"),
        }
    }

    /// Lets the next packet on an ordered link arrive, if it has only waited for this one.
    #[inline]
    fn remove_from_stream(&mut self, from: Endpoint, to: Endpoint, number: u64) {
        if self.packets.has_streams()
            && let Some(next) = self.packets.advance_stream(from, to, number)
        {
            self.queue.push(self.now, QueuedEvent::Arrive(next));
        }
    }

    /// The number of packets that have neither arrived nor been lost, also if steps hold them.
    pub(super) fn packets_in_flight(&self) -> u64 {
        let NetworkStatistics { sent, lost, duplicated, cut } = self.network.statistics();
        let Observer { loopback, delivered, dropped_at_receiver, .. } = self.observer;
        (sent + duplicated + loopback) - (delivered + dropped_at_receiver + lost + cut)
    }

    /// Asserts that each sent packet was delivered once, was lost, or is still in flight.
    pub(super) fn assert_packets_accounted_for(&self) {
        assert_eq!(
            self.packets_in_flight(),
            self.packets.len() as u64,
            "a packet got lost, or left the network twice"
        );
    }

    /// Drops a message that the network delivered, but that its receiver cannot take.
    pub(super) fn drop_at_receiver(&mut self, key: usize, reason: LossReason) {
        self.observer.dropped_at_receiver += 1;
        self.drop_packet(key, reason);
    }

    /// Loses a packet. If its receiver is down, the sender may get a refusal.
    fn drop_packet(&mut self, key: usize, reason: LossReason) {
        let Packet { from, to, number, kind, cause, content, .. } = self.packets.remove(key);
        let kind = content.kind(kind, from, &*self.host);
        let token =
            if let PacketContent::Request(request) = &content { Some(request.token) } else { None };

        // The kernel of a machine that has power still answers for its stopped process.
        let receiver = NodeId(to.0);
        let refusal = match content {
            PacketContent::Message(message)
                if reason == LossReason::ReceiverDown
                    && !self.machines[receiver.index()].needs_boot =>
            {
                run_node_code(receiver, || self.host.refusal(message))
            }
            _ => None,
        };

        content.discard(from, &mut *self.host);
        self.remove_from_stream(from, to, number);
        let lost = self.record(cause, self.node_of(from), Fact::Lost { to, number, kind, reason });

        if reason == LossReason::ReceiverDown
            && let Some(token) = token
        {
            self.refuse_connection(receiver, token, lost);
        }
        if let Some(refusal) = refusal {
            self.send_for_stopped(receiver, NodeId(from.0), refusal, lost);
        }
    }

    /// The node at an endpoint; `None` for a client.
    pub(super) fn node_of(&self, endpoint: Endpoint) -> Option<NodeId> {
        ((endpoint.0 as usize) < self.options.cluster.size()).then_some(NodeId(endpoint.0))
    }

    /// Attaches the text of a message to the last trace event.
    #[inline]
    fn describe_content(&mut self, from: Endpoint, content: &PacketContent) {
        self.describe(NodeId(from.0), |host, text| match content {
            &PacketContent::Message(message) => host.describe_message(message, text),
            PacketContent::Request(request) => {
                let Request { id, operation, .. } = &**request;
                write!(text, "{operation} ({id})")
            }
            PacketContent::Reply(_, reply) => write!(text, "{reply:?}"),
            PacketContent::Hello(_) => Ok(()),
        });
    }

    /// Attaches a text from node code to the last trace event, if such texts are kept.
    #[inline]
    pub(super) fn describe(
        &mut self,
        node: NodeId,
        write: impl FnOnce(&dyn Host, &mut TraceText) -> fmt::Result,
    ) {
        if self.observer.recording >= RecordingLevel::Trace {
            let mut text = TraceText::default();
            // The write fails when the excerpt is full.
            let _ = run_node_code(node, || write(&*self.host, &mut text));
            self.observer.trace.describe(text);
        }
    }
}
