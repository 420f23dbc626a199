//! The messages between the nodes of a stepped run.
//!
//! All of them are kept until the last step, because any may still arrive, or arrive again. On an
//! ordered link, only the oldest can arrive, and only once.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::LossReason;

use crate::packets::{Packet, PacketContent};
use crate::panics::run_node_code;
use crate::steps::plan::{MessageClass, MessageName, Step};
use crate::steps::stepper::Stepper;
use crate::{NO_CAUSE, QueuedEvent};

/// An index into [`HeldMessages::all`].
pub(super) type MessageId = usize;

pub(super) struct HeldMessage {
    pub from: NodeId,
    pub to: NodeId,
    pub kind: &'static str,
    pub has_arrived: bool,
    /// The number of the step that sent it.
    pub sent_in: u32,
    /// When the network would have delivered it.
    due: Instant,
    /// `None` if it can no longer arrive.
    packet: Option<Packet>,
}

#[derive(Default)]
pub(super) struct HeldMessages {
    /// In the order in which they were sent.
    pub all: Vec<HeldMessage>,
    /// The first packets of new connections. They need no step, but cannot overtake a message.
    hellos: Vec<Packet>,
}

impl HeldMessage {
    pub const fn can_arrive(&self) -> bool {
        self.packet.is_some()
    }

    /// Whether it is in flight, and among the messages of a `lose` step.
    fn is_lost_with(&self, class: Option<MessageClass>) -> bool {
        let Self { from, to, kind, has_arrived, .. } = *self;
        let is_named = class.is_none_or(|class| {
            (class.from, class.to) == (from, to)
                && [kind, MessageClass::ALL_KINDS].contains(&class.kind)
        });
        is_named && self.can_arrive() && !has_arrived
    }

    /// Whether a step that asks for `delivery` may deliver this message. One that has arrived
    /// before fits only if the step asks for a duplicate.
    fn fits(&self, delivery: &MessageName) -> bool {
        (self.from, self.to, self.kind) == (delivery.from, delivery.to, delivery.kind)
            && self.can_arrive()
            && (delivery.is_copy || !self.has_arrived)
    }
}

impl HeldMessages {
    /// Describes a message so that a replay can find it: by its sender, its receiver, its kind, the
    /// step that sent it, and its position (`skip`) among such messages of that step.
    pub fn delivery_of(&self, id: MessageId) -> MessageName {
        let HeldMessage { from, to, kind, sent_in, has_arrived, .. } = self.all[id];
        let first =
            MessageName { from, to, kind, sent_in: Some(sent_in), skip: 0, is_copy: has_arrived };
        let siblings = self.all[..id].iter().rev().take_while(|other| other.sent_in == sent_in);
        MessageName { skip: siblings.filter(|other| other.fits(&first)).count() as u32, ..first }
    }

    /// The message that fits a name best: one of the named step, or else of the nearest earlier
    /// step, or else the first later one. An inexact match keeps a list of steps playable after
    /// some of its steps were removed.
    fn find(&self, delivery: &MessageName) -> Option<MessageId> {
        let fits = |id: &MessageId| self.all[*id].fits(delivery);
        let latest_step = delivery.sent_in.unwrap_or(u32::MAX);
        let end = self.all.partition_point(|message| message.sent_in <= latest_step);
        let Some(last) = (0..end).rfind(fits) else { return (end..self.all.len()).find(fits) };

        // Among the fitting messages of the step that sent `last`, pass over the first `skip`.
        let start = self.all.partition_point(|message| message.sent_in < self.all[last].sent_in);
        (start..last).filter(fits).nth(delivery.skip as usize).or(Some(last))
    }
}

impl Stepper<'_> {
    /// Takes the packet with this `key` out of the network, until a step delivers it. `due` is when
    /// the network would have delivered it. A hello, which opens a connection, needs no step.
    pub fn hold_message(&mut self, key: usize, due: Instant) {
        let mut packet = self.simulation.packets.remove(key);
        if matches!(packet.content, PacketContent::Hello(_)) {
            return self.messages.hellos.push(packet);
        }

        if let Some(step) = self.played().last_mut() {
            step.has_sent = true;
        }

        packet.kind = packet.content.kind(packet.kind, packet.from, &*self.simulation.host);
        let message = HeldMessage {
            from: NodeId(packet.from.0),
            to: NodeId(packet.to.0),
            kind: packet.kind,
            has_arrived: false,
            sent_in: self.played().len() as u32,
            due,
            packet: Some(packet),
        };
        self.messages.all.push(message);
    }

    /// Delivers a message, and keeps a copy if it may arrive again. Returns false if the step
    /// cannot happen.
    pub fn deliver(&mut self, delivery: MessageName) -> bool {
        let is_ordered = self.simulation.options.network.ordered;
        let found = if is_ordered {
            let is_next = |packet| self.simulation.packets.is_next_on_link(packet);
            self.messages.all.iter().rposition(|message| {
                message.fits(&delivery) && message.packet.as_ref().is_some_and(is_next)
            })
        } else {
            self.messages.find(&delivery)
        };
        let Some(id) = found else { return false };

        self.advance_to(self.messages.all[id].due);
        // `record` lists the step as played, and fails only if the run must stop.
        if !self.record(Step::Deliver(self.messages.delivery_of(id))) {
            return false;
        }

        let message = &mut self.messages.all[id];
        let packet = message.packet.take().expect("it can arrive");
        if !is_ordered && let PacketContent::Message(original) = packet.content {
            let copy = run_node_code(message.from, || self.simulation.host.duplicate(original));
            message.packet = Some(Packet { content: PacketContent::Message(copy), ..packet });
        }
        let is_duplicate = std::mem::replace(&mut message.has_arrived, true);
        if is_duplicate {
            self.simulation.network.count_duplicate();
        }

        let key = self.simulation.packets.insert(packet);
        self.simulation.on_arrival(key);
        true
    }

    /// Delivers the first packet of a new connection, if no older message is ahead of it on its
    /// link. Returns whether it has delivered one.
    pub fn release_hello(&mut self) -> bool {
        let is_next = |hello| self.simulation.packets.is_next_on_link(hello);
        let Some(position) = self.messages.hellos.iter().position(is_next) else { return false };
        if !self.count_event() {
            return false;
        }

        let key = self.simulation.packets.insert(self.messages.hellos.remove(position));
        self.simulation.on_arrival(key);
        self.hold_step_events();
        true
    }

    /// Loses the messages in flight that have the sender, receiver and kind of `class`, or all of
    /// them for `None`. Returns false if the step cannot happen.
    pub fn lose(&mut self, class: Option<MessageClass>) -> bool {
        let has_any = self.messages.all.iter().any(|message| message.is_lost_with(class));
        if (class.is_some() && !has_any) || !self.record(Step::Lose(class)) {
            return false;
        }

        for message in self.messages.all.iter_mut().filter(|message| message.is_lost_with(class)) {
            let packet = message.packet.take().expect("it is in flight");
            let key = self.simulation.packets.insert(packet);
            self.simulation.drop_at_receiver(key, LossReason::Loss);
        }
        true
    }

    /// Breaks a connection, and opens a new one. Returns false if the step cannot happen.
    pub fn reconnect(&mut self, ends: [NodeId; 2]) -> bool {
        let [one, other] = ends;
        if !self.simulation.is_connected(one, other) || !self.record(Step::Reconnect(ends)) {
            return false;
        }

        self.lose_messages(|from, to| ends.contains(&from) && ends.contains(&to));
        self.simulation.open_connection(one, other, NO_CAUSE);
        true
    }

    /// Loses the messages of broken connections, which are given by sender and receiver.
    pub fn lose_messages(&mut self, is_broken: impl Fn(NodeId, NodeId) -> bool) {
        for message in &mut self.messages.all {
            if is_broken(message.from, message.to)
                && let Some(packet) = message.packet.take()
            {
                let key = self.simulation.packets.insert(packet);
                self.simulation.drop_at_receiver(key, LossReason::CutInFlight);
            }
        }
    }

    /// After the last step: the messages that are still in flight arrive.
    pub fn release_messages(&mut self) {
        let simulation = &mut *self.simulation;

        for HeldMessage { packet, has_arrived, due, .. } in self.messages.all.drain(..) {
            let Some(packet) = packet else { continue };
            if has_arrived {
                packet.content.discard(packet.from, &mut *simulation.host);
                continue;
            }

            let key = simulation.packets.insert(packet);
            simulation.queue.push(due.max(simulation.now), QueuedEvent::Arrive(key));
        }
        for hello in self.messages.hellos.drain(..) {
            let key = simulation.packets.insert(hello);
            simulation.queue.push(simulation.now, QueuedEvent::Arrive(key));
        }
    }
}
