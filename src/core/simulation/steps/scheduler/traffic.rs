//! Chooses the messages that arrive: those within the side, and old ones that come back.
//! A *walk* is the search that takes
//! random steps. Message ids count up in the order of sending, so they also serve as logical times.

use std::collections::VecDeque;

use elara_base::primitives::ids::NodeId;

use crate::steps::messages::{HeldMessage, MessageId};
use crate::steps::plan::Step;
use crate::steps::scheduler::Scheduler;
use crate::steps::strategy::Percent;

/// The deliveries for each node after which the scheduler moves on, if a side keeps talking.
const EXCHANGE_MAX: usize = 40;

/// A message can come back while it is among this many latest ones to its receiver.
const REDELIVERY_WINDOW: usize = 64;

/// An old message is drawn from a window of one of this many sizes: [`REDELIVERY_WINDOW`], its
/// half, and so on.
const WINDOW_SIZES: u64 = 5;

/// A delayed message is lost when this many later ones wait too.
const DELAYED_MAX: usize = 8;

/// The chance that a delayed message arrives right before the next one of its kind.
const BEFORE_SUCCESSOR: Percent = 40;

/// In a walk, an old message is one of this many latest ones of its kind.
const KIND_WINDOWS: [usize; 6] = [1, 2, 4, 16, 64, 256];

/// The chance that an old message must be one that has never arrived.
const UNDELIVERED_ONLY: Percent = 50;

/// On an unordered link, a message waits until each node has sent about this many more.
const WAIT_MESSAGES_MAX: usize = 12;

#[derive(Default)]
pub(super) struct Traffic {
    /// The number of messages that have been sorted into the lists below.
    collected: usize,
    /// The messages within the side, oldest first.
    ready: VecDeque<MessageId>,
    /// The messages that wait for a side with both their ends, oldest first.
    stalled: Vec<MessageId>,
    /// All messages to each node, oldest first.
    inboxes: Vec<Vec<MessageId>>,
    /// All messages of each kind, oldest first.
    by_kind: Vec<(&'static str, Vec<MessageId>)>,
    /// The messages that a walk has delayed, oldest first.
    delayed: Vec<MessageId>,
}

impl Traffic {
    pub fn new(nodes: usize) -> Self {
        Self { inboxes: vec![Vec::new(); nodes], ..Self::default() }
    }
}

impl Scheduler<'_, '_> {
    pub(super) const fn messages_sent(&self) -> usize {
        self.traffic.collected
    }

    /// Lets the current step end, and takes note of the messages that it has sent.
    pub(super) fn collect_sent(&mut self) {
        self.stepper.settle();

        let sent = self.stepper.messages.all.len();
        for id in std::mem::replace(&mut self.traffic.collected, sent)..sent {
            let &HeldMessage { to, kind, .. } = self.message(id);
            self.traffic.inboxes[to.index()].push(id);
            match self.traffic.by_kind.iter_mut().find(|(known, _)| *known == kind) {
                Some((_, ids)) => ids.push(id),
                None => self.traffic.by_kind.push((kind, vec![id])),
            }
            self.route(id);
        }
    }

    /// Changes the partition, so that only these nodes reach each other. The messages between them
    /// that the old partition has held up become deliverable, or are lost.
    pub(super) fn set_partition(&mut self, side: Vec<NodeId>) {
        self.set_partition_resuming(side, self.strategy.resume);
    }

    /// Like [`set_partition`](Self::set_partition). `resume` is the chance that a message which the
    /// old partition has held up still arrives.
    pub(super) fn set_partition_resuming(&mut self, side: Vec<NodeId>, resume: Percent) {
        self.side = side;

        let mut waiting = std::mem::take(&mut self.traffic.stalled);
        if !self.is_ordered() {
            waiting.retain(|&id| !self.is_within_side(id) || self.chance(resume));
        } else if !self.chance(resume) {
            // A connection loses messages only when it breaks.
            for &id in &waiting {
                let &HeldMessage { from, to, .. } = self.message(id);
                if self.message(id).can_arrive() && self.is_within_side(id) {
                    self.stepper.begin(Step::Reconnect([from, to]));
                }
            }
        }

        waiting.extend(self.traffic.ready.drain(..));
        waiting.sort_unstable();
        for id in waiting {
            self.route(id);
        }
        self.collect_sent();
    }

    /// Delivers the messages between the nodes that reach each other, and their answers, until
    /// there are no more or a limit is reached. At random, it adds duplicates and stale messages.
    pub(super) fn deliver_within_side(&mut self) {
        for _ in 0..EXCHANGE_MAX * self.participants.len() {
            let Some(id) = self.take_ready() else { return };
            self.deliver(id);

            if self.chance(self.strategy.duplicate) {
                self.deliver(id);
            }
            if self.chance(self.strategy.stale_messages) {
                self.deliver_stale_like(id);
            }
            self.maybe_deliver_old(self.message(id).to);
        }
    }

    /// The messages from `first` on that the partition holds up, oldest first.
    pub(super) fn stalled_since(&self, first: MessageId) -> Vec<MessageId> {
        let still_waits = |id: &MessageId| *id >= first && !self.message(*id).has_arrived;
        self.traffic.stalled.iter().copied().filter(still_waits).collect()
    }

    /// How much rarer the kind of this message is than the average kind, in percent: 100 for an
    /// average kind, and 200 for a kind with half as many messages.
    pub(super) fn rarity(&self, id: MessageId) -> Percent {
        let by_kind = &self.traffic.by_kind;
        let same_kind = by_kind.iter().find(|(kind, _)| *kind == self.message(id).kind);
        let (_, ids) = same_kind.expect("it has been collected");
        (100 * self.messages_sent() / (ids.len() * by_kind.len())) as Percent
    }

    /// Keeps a message from arriving now. On an ordered link, its connection breaks.
    pub(super) fn delay(&mut self, id: MessageId) {
        if !self.is_ordered() {
            self.traffic.delayed.push(id);
            if self.traffic.delayed.len() > DELAYED_MAX {
                self.traffic.delayed.remove(0);
            }
        } else if self.message(id).can_arrive() {
            let &HeldMessage { from, to, .. } = self.message(id);
            self.stepper.begin(Step::Reconnect([from, to]));
            self.collect_sent();
        }
    }

    /// Takes one of the messages that are delayed.
    pub(super) fn take_delayed(&mut self) -> Option<MessageId> {
        let count = self.traffic.delayed.len() as u64;
        if count == 0 {
            return None;
        }
        let position = self.random.below(count) as usize;
        Some(self.traffic.delayed.remove(position))
    }

    /// Perhaps takes a delayed message of the same kind and for the same node as this one.
    pub(super) fn take_delayed_like(&mut self, id: MessageId) -> Option<MessageId> {
        let &HeldMessage { to, kind, .. } = self.message(id);
        let is_alike =
            |old: &MessageId| (self.message(*old).to, self.message(*old).kind) == (to, kind);
        let position = self.traffic.delayed.iter().rposition(is_alike)?;
        self.chance(BEFORE_SUCCESSOR).then(|| self.traffic.delayed.remove(position))
    }

    /// An earlier message, whether it has arrived or not. Each kind is equally likely, so that rare
    /// messages such as snapshots come back as often as heartbeats.
    pub(super) fn pick_old_of_any_kind(&mut self) -> Option<MessageId> {
        let (_, ids) = self.random.pick(&self.traffic.by_kind)?;
        let window = self.random.one_of(&KIND_WINDOWS).min(ids.len());
        Some(self.random.one_of(&ids[ids.len() - window..]))
    }

    /// Perhaps delivers one of the latest messages to this node late or again, even across the
    /// partition. Ordered links allow neither.
    pub(super) fn maybe_deliver_old(&mut self, to: NodeId) {
        if self.is_ordered() || !self.chance(self.strategy.old_message) {
            return;
        }

        let window = REDELIVERY_WINDOW >> self.random.below(WINDOW_SIZES);
        let mut latest: Vec<MessageId> = self.latest_to(to).take(window).collect();
        if self.chance(UNDELIVERED_ONLY) {
            latest.retain(|&id| !self.message(id).has_arrived);
        }
        if let Some(&id) = self.random.pick(&latest) {
            self.deliver(id);
        }
    }

    /// Follows a message with a stale one of the same kind from each unreachable node, sent before
    /// the receiver last changed its role or term. A node that counts votes or acknowledgements
    /// must ignore these.
    fn deliver_stale_like(&mut self, id: MessageId) {
        if self.is_ordered() {
            return;
        }

        let &HeldMessage { to, kind, .. } = self.message(id);
        let changed_role = self.views[to.index()].changed_role;
        // Skip the reachable nodes, and each node from which a stale message has come already.
        let mut skipped_senders = self.side.clone();
        for old in self.latest_to(to).collect::<Vec<_>>() {
            let stale = self.message(old);
            if old < changed_role && stale.kind == kind && !skipped_senders.contains(&stale.from) {
                skipped_senders.push(stale.from);
                self.deliver(old);
            }
        }
    }

    /// Takes the next message within the side: the oldest, or at times any that its link allows.
    pub(super) fn take_ready(&mut self) -> Option<MessageId> {
        // A message that is taken must arrive, or it would block its connection.
        if self.traffic.ready.is_empty() || !self.has_budget() {
            return None;
        }
        if !self.chance(self.strategy.reorder) {
            return self.traffic.ready.pop_front();
        }

        let ready = &self.traffic.ready;
        let mut position = self.random.below(ready.len() as u64) as usize;
        if self.is_ordered() {
            // No message may overtake another, so take the oldest one on the same link.
            let link = |id| (self.message(id).from, self.message(id).to);
            position = ready.iter().position(|&id| link(id) == link(ready[position]))?;
        }
        self.traffic.ready.remove(position)
    }

    /// Delivers a message, unless it is lost or would be a forbidden duplicate. It notes which
    /// nodes hear from the leader, so that an election can prefer the others.
    pub(super) fn deliver(&mut self, id: MessageId) {
        let message = self.message(id);
        if !message.can_arrive() || (message.has_arrived && !self.strategy.allowed.duplicates) {
            return;
        }

        let delivery = self.stepper.messages.delivery_of(id);
        if delivery.from == self.leader && (self.leads(self.leader) || !self.sees_roles) {
            self.views[delivery.to.index()].heard_leader = id;
            self.views[delivery.from.index()].heard_leader = self.messages_sent();
        }
        self.step(delivery.to, Step::Deliver(delivery));
    }

    /// Queues an undelivered message: as ready if its ends reach each other, and otherwise until
    /// the partition changes. On an unordered link, one that has waited for too long is left out.
    fn route(&mut self, id: MessageId) {
        let message = self.message(id);
        if !message.can_arrive() || message.has_arrived {
            return;
        }

        if self.is_within_side(id) {
            self.traffic.ready.push_back(id);
        } else if self.is_ordered()
            || id + WAIT_MESSAGES_MAX * self.participants.len() > self.messages_sent()
        {
            self.traffic.stalled.push(id);
        }
    }

    /// The messages to a node that can come back, the latest first.
    pub(super) fn latest_to(&self, node: NodeId) -> impl Iterator<Item = MessageId> {
        self.traffic.inboxes[node.index()].iter().rev().take(REDELIVERY_WINDOW).copied()
    }

    /// Whether a message can arrive now. In a walk, the nodes outside the side reach each other
    /// too. A *spared* node is exempt from faults, so it is on both sides of the partition.
    fn is_within_side(&self, id: MessageId) -> bool {
        let &HeldMessage { from, to, .. } = self.message(id);
        let spared = &self.stepper.simulation.options.cluster.spared;
        let is_inside = |node| self.side.contains(&node) || spared.contains(&node);
        let is_outside = |node| !self.side.contains(&node) || spared.contains(&node);
        (is_inside(from) && is_inside(to))
            || (self.strategy.is_walk() && is_outside(from) && is_outside(to))
    }

    pub(super) fn message(&self, id: MessageId) -> &HeldMessage {
        &self.stepper.messages.all[id]
    }

    const fn is_ordered(&self) -> bool {
        self.stepper.simulation.options.network.ordered
    }
}
