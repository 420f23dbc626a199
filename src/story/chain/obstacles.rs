//! The faults that kept a node from hearing from another one.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_run::report::{Endpoint, Event, Fact, FaultSpan, LossReason};
use elara_simulation::world::cluster::Cluster;
use elara_simulation::world::fault::{Fault, MachineFault, PartitionShape, Target};

use crate::chain::Chain;
use crate::inquiry::SILENCE_MIN;

/// A sender and a receiver. If they are the same node, it waits for itself.
pub(super) type Route = (Endpoint, Endpoint);

/// A fault explains a delay only if it accounts for at least one in this many parts of it.
const DELAY_PARTS: u32 = 4;

/// Whether a fault of the network applies to the messages of a route.
pub(super) fn affects(span: &FaultSpan, (from, to): Route, cluster: &Cluster) -> bool {
    let has = |target: &Target, end: Endpoint| {
        *target == Target::All
            || target.nodes(cluster).is_some_and(|it| it.contains(&NodeId(end.0)))
    };
    let is_hit = |end: Endpoint| span.nodes.contains(&NodeId(end.0));
    let has_client = from.max(to).0 as usize >= cluster.size();
    match &span.fault {
        _ if from == to => false,
        Fault::Partition(partition) => match &partition.shape {
            // A client is on the side of its region.
            _ if has_client => is_hit(from.min(to)),
            PartitionShape::Sides(sides) => {
                let side = |end| sides.iter().position(|side| has(side, end));
                side(from).zip(side(to)).is_some_and(|(one, other)| one != other)
            }
            PartitionShape::OneWay(senders, receivers) => has(senders, from) && has(receivers, to),
            PartitionShape::Pairs(pairs) => {
                pairs.iter().any(|(a, b)| [(a.0, b.0), (b.0, a.0)].contains(&(from.0, to.0)))
            }
            _ => is_hit(from) || is_hit(to),
        },
        Fault::Link(link) => {
            has(&link.from, from) && has(&link.to, to)
                || link.both_ways && has(&link.from, to) && has(&link.to, from)
        }
        Fault::DropMessage(drop) => has(&drop.from, from) && has(&drop.to, to),
        Fault::Swizzle { .. } => is_hit(from) || is_hit(to),
        _ => false,
    }
}

/// Whether a fault makes a node slow without stopping it.
fn slows(span: &FaultSpan, node: Endpoint) -> bool {
    let Fault::Machine { effect, .. } = &span.fault else { return false };
    span.nodes.contains(&NodeId(node.0))
        && match effect {
            MachineFault::Disk(disk) => disk.slower.is_some() || disk.stalled == Some(true),
            MachineFault::SlowCpu(_) | MachineFault::Kernel(_) => true,
            _ => false,
        }
}

impl<'a> Chain<'a> {
    /// The event of the latest fault that has begun by this event, and satisfies a condition.
    pub(super) fn last_fault(
        &self,
        now: &Event,
        is_it: impl Fn(&FaultSpan) -> bool,
    ) -> Option<&'a Event> {
        let mut faults = self.inquiry.faults.iter();
        faults.rfind(|(event, span)| event.number <= now.number && is_it(span)).map(|it| it.0)
    }

    /// The stops and pauses of a node, each with its end.
    pub(super) fn outages(&self, node: NodeId) -> Vec<(&'a Event, Instant)> {
        let mut outages: Vec<(&Event, Instant)> = Vec::new();
        for &event in self.inquiry.lifecycle.iter().filter(|it| it.node == Some(node)) {
            if matches!(event.fact, Fact::Stopped(_) | Fact::Started { .. } | Fact::Resumed)
                && let Some((_, end)) = outages.last_mut()
            {
                *end = event.at.min(*end);
            }
            if matches!(event.fact, Fact::Stopped(_) | Fact::Paused) {
                outages.push((event, Instant::MAX));
            }
        }
        outages
    }

    /// The stops of a node between two events.
    pub(super) fn stops(&self, node: NodeId, from: &Event, to: &Event) -> Vec<&'a Event> {
        let outages = self.outages(node).into_iter().map(|(event, _)| event);
        let between = from.number..to.number;
        outages.filter(|it| it.fact != Fact::Paused && between.contains(&it.number)).collect()
    }

    /// The reason for the loss of a message: a fault, the stop of its receiver, or `None` for chance.
    pub(super) fn reason_of_loss(&self, lost: &Event) -> Option<&'a Event> {
        let (Fact::Lost { to, reason, .. }, sent) =
            (&lost.fact, self.inquiry.index.event(lost.cause)?)
        else {
            return None;
        };
        let route = (self.inquiry.words.endpoint_of(sent)?, *to);
        if matches!(reason, LossReason::ReceiverDown | LossReason::MailboxFull) {
            let mut outages = self.outages(NodeId(to.0)).into_iter();
            let outage = outages.rfind(|(it, end)| it.number < lost.number && sent.at <= *end);
            return outage.map(|(event, _)| event);
        }
        self.last_fault(lost, |span| {
            let can_do_it = match (&span.fault, reason) {
                (Fault::DropMessage(_), _) => *reason == LossReason::Aimed,
                _ if span.to < sent.at => false,
                (Fault::Link(link), LossReason::Loss) => link.change.loss.is_some(),
                (Fault::Link(link), LossReason::Damaged) => link.change.corruption.is_some(),
                (Fault::Link(link), LossReason::QueueFull) => link.change.bandwidth.is_some(),
                (Fault::Link(_), _) => false,
                _ => matches!(reason, LossReason::Cut | LossReason::CutInFlight),
            };
            can_do_it && affects(span, route, &self.inquiry.run.overview.cluster)
        })
    }

    /// Explains why nothing that was sent on a route since `since` had arrived before `until`: by the
    /// few faults that cover most of this time, or else by the first lost message. Returns
    /// whether there is such a fault.
    pub(super) fn follow_delay(&mut self, route: Route, since: &Event, until: &Event) -> bool {
        let inquiry = self.inquiry;
        let mut events = inquiry.between(since.number, until.number).iter();
        let is_sent =
            |it: &Event| matches!(it.fact, Fact::Sent { from, to, .. } if (from, to) == route);
        let first_sent = events.find(|it| is_sent(it));
        // If `since` is the last message that has arrived, the next one is overdue.
        let overdue = if first_sent == Some(since) {
            events.clone().find(|it| is_sent(it))
        } else {
            first_sent
        };
        let faults = inquiry.faults.iter().filter_map(|(event, span)| {
            // A fault of the network does nothing until somebody sends.
            let delays = match &span.fault {
                Fault::Link(it) => it.change.delay.is_some() || it.change.bandwidth.is_some(),
                _ => true,
            };
            let is_on_route = delays
                && first_sent.is_some_and(|sent| sent.at <= span.to)
                && affects(span, route, &inquiry.run.overview.cluster);
            // A slow sender explains only the time until it sends.
            let until_sent = overdue.map_or(span.to, |sent| span.to.min(sent.at));
            let end = is_on_route.then_some(span.to).or(slows(span, route.0).then_some(until_sent));
            end.map(|end| (*event, end))
        });
        let outages = [route.0, route.1].into_iter().flat_map(|it| self.outages(NodeId(it.0)));
        let obstacles: Vec<(&Event, Instant)> = faults.chain(outages).collect();
        let part = (until.at.since(since.at) / DELAY_PARTS).max(Duration::from_nanos(1));
        let (mut gaps, mut found) = (vec![(since.at, until.at)], Vec::new());
        while let Some((from, to)) = gaps.pop() {
            let overlap = |(event, end): &&(&Event, Instant)| {
                let (from, to) = (from.max(event.at), to.min(*end));
                to.max(from).since(from)
            };
            let longest = obstacles.iter().max_by_key(overlap).filter(|it| overlap(it) >= part);
            if let Some(&(event, end)) = longest {
                found.push(event);
                gaps.extend([(from, event.at), (end, to)]);
            }
        }
        let has_fault = !found.is_empty();
        if !has_fault {
            let is_lost = |it: &&Event| {
                matches!(it.fact, Fact::Lost { .. })
                    && inquiry.index.event(it.cause).is_some_and(is_sent)
            };
            found.extend(events.find(is_lost));
        }
        self.explain(found);
        has_fault
    }

    /// Explains why the node of `now` has had no recent news from `sender`, if it has had none.
    pub(super) fn follow_silence(&mut self, sender: NodeId, now: &Event) -> Option<()> {
        let (index, node) = (self.inquiry.index, now.node.filter(|it| *it != sender)?);
        let (heard, _) = index.last_heard(now, node, sender);
        let since = heard.map_or(index.events().first(), |heard| index.event(heard.cause))?;
        (now.at.since(since.at) >= SILENCE_MIN).then(|| {
            self.follow_delay((sender.into(), node.into()), since, now);
        })
    }

    /// Explains why the first news of a sender after `fact` reached the receiver late, or not before
    /// `now`.
    pub(super) fn follow_news(
        &mut self,
        (sender, receiver): (NodeId, NodeId),
        fact: &Event,
        now: &Event,
    ) {
        let arrival = self.inquiry.between(fact.number, now.number).iter().find(|it| {
            it.node == Some(receiver)
                && it.cause > fact.number
                && matches!(it.fact, Fact::Delivered { from, .. } if from == sender.into())
        });
        let is_late = arrival.is_none_or(|it| it.at.since(fact.at) >= SILENCE_MIN);
        if sender != receiver && fact.number < now.number && is_late {
            self.follow_delay((sender.into(), receiver.into()), fact, arrival.unwrap_or(now));
        }
    }
}
