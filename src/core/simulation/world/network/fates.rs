//! Explicit fates for single messages, instead of random ones.
//!
//! A message is identified by its link and its sequence number on that link. An explicit fate
//! replaces the random draws of the link's stream. Everything else still applies: a cut loses the
//! message, a stalled link holds it, and a stopped node does not get it. [`fates_from_trace`] reads
//! the random fates from a trace, so that the run can be repeated without randomness.

use std::time::Duration;

use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::sorted::{SortedMap, sort_by_key};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact, LossReason};

/// One end of a link, independent of the number of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkEnd {
    /// A node.
    Node(NodeId),
    /// A client; the administrators come after all clients of the workload.
    Client(ClientId),
}

/// The fate of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageFate {
    /// The sender.
    pub from: LinkEnd,
    /// The receiver.
    pub to: LinkEnd,
    /// Its number on this link, from 0.
    pub number: u64,
    /// Its fate.
    pub fate: ExplicitFate,
}

/// The explicit fate of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplicitFate {
    /// It is lost.
    Lost,
    /// It is lost after this time in flight.
    LostAfter(Duration),
    /// It arrives.
    Delivered(DeliveryPlan),
}

/// How a message arrives. The default: intact, once, after a random delay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliveryPlan {
    /// Its delay, which no fault slows; `None`: the link draws one.
    pub delay: Option<Duration>,
    /// The delay of an intact second copy. Only messages between nodes can arrive twice.
    pub duplicate: Option<Duration>,
    /// Whether it is damaged, so that its checksum does not match.
    pub damaged: bool,
}

impl LinkEnd {
    /// The node or client at an endpoint, in a cluster of `nodes` nodes.
    #[must_use]
    pub const fn from_endpoint(end: Endpoint, nodes: usize) -> Self {
        match end.0.checked_sub(nodes as u32) {
            None => Self::Node(NodeId(end.0)),
            Some(client) => Self::Client(ClientId(client)),
        }
    }

    const fn endpoint(self, nodes: usize) -> Endpoint {
        match self {
            Self::Node(node) => Endpoint(node.0),
            Self::Client(client) => Endpoint(nodes as u32 + client.0),
        }
    }
}

/// The explicit fates on one link, by message number, the next one last.
pub(super) type LinkFates = Vec<(u64, ExplicitFate)>;

/// Groups *fates*, the prescribed losses and delays of single messages, by link, in a cluster of
/// `nodes` nodes. Each list has its earliest message last, so that the link can pop it.
pub(super) fn by_link(
    fates: &[MessageFate],
    nodes: usize,
) -> SortedMap<(Endpoint, Endpoint), LinkFates> {
    let mut links: SortedMap<_, LinkFates> = SortedMap::new();
    for &MessageFate { from, to, number, fate } in fates {
        links.entry((from.endpoint(nodes), to.endpoint(nodes))).or_default().push((number, fate));
    }

    for fates in links.values_mut() {
        sort_by_key(fates, |&(number, _)| std::cmp::Reverse(number));
    }
    links
}

/// The *fate* of each message in a run of `nodes` nodes: how chance has lost, delayed, duplicated
/// or damaged it. They are in the order of sending. `events` is the whole trace.
///
/// With these fates,
/// [`without_randomness`](crate::world::options::NetworkOptions::without_randomness)
/// gives the same run. Messages that were lost for a reason other than chance (a cut, a full queue,
/// a `drop-message` fault) have no fate here, nor do messages that a stalled link held from the
/// start and delivered later. If a message arrived twice, `delay` is that of the first arrival and
/// `duplicate` that of the second, no matter which copy was sent first. `end` is the end of the
/// run.
#[must_use]
pub fn fates_from_trace(events: &[Event], nodes: usize, end: Instant) -> Vec<MessageFate> {
    let mut sent: SortedMap<u64, TracedMessage> = SortedMap::new();
    for event in events {
        if let Fact::Sent { from, to, number, .. } = event.fact {
            if from != to {
                sent.insert(event.number, TracedMessage::new(from, to, number, event.at));
            }
        } else if let Some(message) = sent.get_mut(&event.cause) {
            message.add(event);
        }
    }

    let fates = sent.into_values().filter_map(|message| {
        Some(MessageFate {
            from: LinkEnd::from_endpoint(message.from, nodes),
            to: LinkEnd::from_endpoint(message.to, nodes),
            number: message.number,
            fate: message.fate(end)?,
        })
    });
    fates.collect()
}

/// The fate of one message, as the trace shows it.
struct TracedMessage {
    from: Endpoint,
    to: Endpoint,
    number: u64,
    sent_at: Instant,
    /// The delay of each copy that reached the end of its link, in the order of arrival.
    delays: Vec<Duration>,
    /// The index of the damaged copy.
    damaged: Option<usize>,
    /// The number of copies that the link holds.
    held: u32,
    lost: bool,
    /// Whether a fault or a full queue decided its fate, instead of a random draw.
    is_forced: bool,
}

impl TracedMessage {
    const fn new(from: Endpoint, to: Endpoint, number: u64, sent_at: Instant) -> Self {
        Self {
            from,
            to,
            number,
            sent_at,
            delays: Vec::new(),
            damaged: None,
            held: 0,
            lost: false,
            is_forced: false,
        }
    }

    /// Notes that a copy of this message was held, lost or delivered. The outcome is *forced* if a
    /// fault or a full queue decided it at the send: a replay repeats that by itself.
    fn add(&mut self, event: &Event) {
        let delay = event.at.since(self.sent_at);
        match event.fact {
            // An event without delay happened at the send; any other, when the copy was due.
            Fact::Held { .. } if delay.is_zero() => {
                self.held += 1;
                self.is_forced = true;
            }
            Fact::Held { .. } => {
                self.held += 1;
                self.delays.push(delay);
            }
            Fact::Lost { reason: LossReason::Loss, .. } => self.lost = true,
            Fact::Lost { reason: LossReason::Cut | LossReason::Aimed, .. } => self.is_forced = true,
            Fact::Lost { reason: LossReason::QueueFull, .. } if delay.is_zero() => {
                self.is_forced = true;
            }
            Fact::Lost { reason, .. } => {
                if reason == LossReason::Damaged {
                    // A copy that was held has its delay in the list already.
                    self.damaged = Some(self.delays.len().saturating_sub(self.held as usize));
                }
                self.arrive(delay);
            }
            Fact::Delivered { .. } => self.arrive(delay),
            _ => {}
        }
    }

    /// Notes that a copy has reached the end of its link. If a stall had held it, `delay` includes
    /// that wait, and so is not recorded.
    fn arrive(&mut self, delay: Duration) {
        if self.held > 0 {
            self.held -= 1;
        } else {
            self.delays.push(delay);
        }
    }

    /// The loss or the delays that a replay must prescribe for this message, in a run that ended at
    /// `end`. `None` if chance had no part in its outcome, as when a partition dropped it.
    fn fate(mut self, end: Instant) -> Option<ExplicitFate> {
        if self.lost {
            return Some(ExplicitFate::Lost);
        }

        if self.delays.is_empty() && !self.is_forced {
            // It was in flight at the end: it arrives later.
            self.delays.push(end.since(self.sent_at) + Duration::from_nanos(1));
        }
        // A plan can damage only the original, not its duplicate. So if the damaged copy arrived
        // second, it takes the first place.
        if self.damaged == Some(1) && self.delays.len() > 1 {
            self.delays.swap(0, 1);
        }

        let plan = DeliveryPlan {
            delay: self.delays.first().copied(),
            duplicate: self.delays.get(1).copied(),
            damaged: self.damaged.is_some(),
        };
        (plan != DeliveryPlan::default()).then_some(ExplicitFate::Delivered(plan))
    }
}
