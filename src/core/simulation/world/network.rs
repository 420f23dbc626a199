//! The network: decides whether and when each message arrives.
//!
//! It stores no payloads and schedules nothing. The event loop calls it once when a message is
//! sent, and again when the message is due, because the link may have been cut or stalled
//! meanwhile.
//!
//! Each pair of endpoints (nodes first, then clients) has one link in each direction, created when
//! first used. A link caches its current properties, computed from the region's options and the
//! active faults. They are recomputed only when a fault begins or ends. So faults may overlap and
//! end in any order, and after the last one the network is as before.

pub(crate) mod effect;
pub mod fates;
mod link;
pub(crate) mod endpoints;
pub(crate) mod shape;

#[cfg(test)]
mod tests;

use std::time::Duration;

use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, LinkSet, LossReason};
pub use link::{HELD_MAX, RETRANSMISSION};

use crate::world::cluster::Topology;
use crate::world::network::effect::{AimedFault, Impairment, InFlight, LinkEffect};
use crate::world::network::endpoints::{ClientLocation, Endpoints};
use crate::world::network::fates::LinkFates;
use crate::world::network::link::{Link, LinkCondition};
use crate::world::options::{LinkOptions, NetworkOptions};

/// A message, as the network sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub from: Endpoint,
    pub to: Endpoint,
    /// The type of the message, for the faults that are aimed at one.
    pub kind: &'static str,
    /// Its size on the wire, in bytes.
    pub size: usize,
}

/// The network's decision about a sent message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SendResult {
    /// The message's sequence number on its link, from 0.
    pub number: u64,
    /// The link's epoch at the send, for [`Network::arrives`]. The module `link` explains epochs.
    pub epoch: u32,
    pub outcome: SendOutcome,
    /// When an intact second copy arrives, if there is one. Its delivery is checked like that of
    /// the first.
    pub duplicate: Option<Instant>,
}

/// The outcome of a message, as far as it is known at the send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendOutcome {
    /// The message arrives, unless a fault affects the link first.
    Deliver {
        at: Instant,
        frame: Frame,
    },
    Lost(LossReason),
    /// The link holds it. When the link is released, all held messages arrive immediately, in the
    /// order of their numbers.
    Held {
        frame: Frame,
    },
}

/// Whether a message is corrupted in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Intact,
    /// The receiver drops the message, as it would after a checksum did not match.
    Damaged,
    /// The message never reaches the receiver: its delay is the time until it is lost.
    Lost,
}

/// The outcome of a message when it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArrivalOutcome {
    Received,
    Lost(LossReason),
    /// A stalled link holds the message.
    Held,
}

/// Counters. Each copy of a message counts in `lost` or `cut`, or is delivered, held or in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkStatistics {
    /// Messages that nodes and clients sent.
    pub sent: u64,
    /// Copies lost for other reasons than a cut.
    pub lost: u64,
    /// Second copies.
    pub duplicated: u64,
    /// Copies lost to a cut, at the send or in flight.
    pub cut: u64,
}

/// The links between all endpoints, and the faults on them.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    seed: u64,
    options: NetworkOptions,
    endpoints: Endpoints,
    /// For each endpoint, the key from which its links derive their random streams.
    stream_names: Vec<u64>,
    /// For each pair of endpoints: the index of its link plus 1, or 0 if it has none yet.
    table: Vec<u32>,
    links: Vec<Link>,
    /// The losses and delays that the scenario prescribes, for links that were not used yet.
    fates: SortedMap<(Endpoint, Endpoint), LinkFates>,
    /// The active faults, in the order in which they began.
    faults: Vec<(u32, LinkEffect)>,
    /// The links that these faults cut or stall.
    blocked: LinkSet,
    aimed_faults: Vec<(u32, AimedFault)>,
    /// The aimed faults that have hit their message, until the event loop takes them.
    hits: Vec<u32>,
    statistics: NetworkStatistics,
}

impl Network {
    /// The network of a cluster and its clients. Client `c` is the endpoint `nodes + c`.
    pub fn new(
        seed: u64,
        cluster: &Topology,
        options: &NetworkOptions,
        clients: &[ClientLocation],
    ) -> Self {
        let endpoints = Endpoints::new(cluster, clients);
        let nodes = cluster.nodes().map(|node| cluster.stream_name(node));
        Self {
            seed,
            options: options.clone(),
            stream_names: nodes.chain(clients.iter().map(|client| client.stream_name)).collect(),
            table: vec![0; endpoints.len() * endpoints.len()],
            blocked: LinkSet::empty(endpoints.len()),
            endpoints,
            links: Vec::new(),
            fates: fates::by_link(&options.fates, cluster.size()),
            faults: Vec::new(),
            aimed_faults: Vec::new(),
            hits: Vec::new(),
            statistics: NetworkStatistics::default(),
        }
    }

    pub const fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    pub const fn statistics(&self) -> NetworkStatistics {
        self.statistics
    }

    /// Decides whether and when a message arrives; the caller schedules the delivery. A message to
    /// the sender itself does not use the network: it arrives immediately.
    #[inline]
    pub fn send(&mut self, now: Instant, envelope: Envelope) -> SendResult {
        let mut sent = if self.has_aimed_faults() {
            self.send_past_aimed_faults(now, &envelope)
        } else {
            self.link(envelope.from, envelope.to).send(now, envelope.size)
        };
        // Clients use connections, which suppress duplicates.
        if sent.duplicate.is_some() && !self.endpoints.are_nodes(envelope.from, envelope.to) {
            sent.duplicate = None;
        }

        self.statistics.sent += 1;
        self.statistics.duplicated += u64::from(sent.duplicate.is_some());
        if let SendOutcome::Lost(reason) = sent.outcome {
            self.count_loss(reason);
        }
        sent
    }

    /// Whether a message arrives, now that it is due. `epoch` is from its send, and counts how
    /// often the link had lost all messages in flight. If that has happened again, the message is
    /// lost, even if the cut has ended. A stalled link holds it until the stall ends.
    #[inline]
    pub fn arrives(&mut self, from: Endpoint, to: Endpoint, epoch: u32) -> ArrivalOutcome {
        let arrival = self.link(from, to).arrives(epoch);
        if let ArrivalOutcome::Lost(reason) = arrival {
            self.count_loss(reason);
        }
        arrival
    }

    /// Starts a fault on some links.
    ///
    /// # Panics
    /// If the fault is already active, or its links belong to another network.
    pub fn begin_fault(&mut self, id: u32, effect: LinkEffect) {
        assert!(!self.has_fault(id), "a fault begins once");
        assert_eq!(effect.links.endpoints(), self.endpoints.len(), "the links are of this network");

        let loses_in_flight = effect.impairment == Impairment::Cut(InFlight::Affected);
        let links = effect.links.clone();
        if effect.impairment.blocks() {
            self.blocked.insert_set(&links);
        }
        self.faults.push((id, effect));

        for (from, to) in links.iter() {
            let Some(link) = self.refresh_link(from, to) else { continue };
            if loses_in_flight {
                link.lose_in_flight();
            }
        }
    }

    /// The aimed faults that have hit their message since the last call.
    pub fn take_hits(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.hits)
    }

    /// All links that pass no message now, because of faults or of their own options.
    pub fn severed(&self) -> LinkSet {
        let mut severed = self.blocked.clone();
        let mut lossy = self.lossy_links();
        for (_, LinkEffect { links, impairment }) in &self.faults {
            if impairment.severs() && !impairment.blocks() {
                lossy.insert_set(links);
            }
        }

        // These links are only candidates: a connection retransmits lost messages, and a fault may
        // lower the loss of a link.
        for (from, to) in lossy.iter() {
            if self.condition(from, to).is_severed(self.is_ordered(from, to)) {
                severed.insert(from, to);
            }
        }
        severed
    }

    /// The links whose own options lose every message.
    fn lossy_links(&self) -> LinkSet {
        let mut links = LinkSet::empty(self.endpoints.len());
        let severs = |change| Impairment::Changed(change).severs();
        let has_any = link::loses_everything(&self.options.link)
            || self.options.regions.iter().any(|region| severs(region.change));
        if !has_any {
            return links;
        }

        for from in self.endpoints.all() {
            for to in self.endpoints.all() {
                if link::loses_everything(&self.base_options(from, to)) {
                    links.insert(from, to);
                }
            }
        }
        links
    }

    /// Whether a link is one direction of a connection. Only nodes have connections.
    pub const fn is_ordered(&self, from: Endpoint, to: Endpoint) -> bool {
        self.options.ordered && self.endpoints.are_nodes(from, to)
    }

    /// Whether a fault is active on some links.
    pub fn has_fault(&self, id: u32) -> bool {
        self.faults.iter().any(|&(other, _)| other == id)
    }

    /// Ends a fault, if it is active. Returns the links that release their held messages now, by
    /// sender and then by receiver.
    pub fn end_fault(&mut self, id: u32) -> Vec<(Endpoint, Endpoint)> {
        self.aimed_faults.retain(|&(other, _)| other != id);
        let Some(index) = self.faults.iter().position(|&(other, _)| other == id) else {
            return Vec::new();
        };

        let (_, effect) = self.faults.remove(index);
        assert!(!self.has_fault(id), "active faults have distinct ids");
        if effect.impairment.blocks() {
            let others = self.faults.iter().filter(|(_, other)| other.impairment.blocks());
            let others: Vec<&LinkSet> = others.map(|(_, other)| &other.links).collect();
            self.blocked.remove_unless_in(&effect.links, &others);
        }

        let mut released = Vec::new();
        for (from, to) in effect.links.iter() {
            let Some(link) = self.refresh_link(from, to) else { continue };
            if link.release() {
                released.push((from, to));
            }
        }
        released
    }

    /// Ends the random loss, duplication and corruption of the links' own options.
    pub fn make_reliable(&mut self) {
        self.options.make_reliable();
        for from in self.endpoints.all() {
            for to in self.endpoints.all() {
                self.refresh_link(from, to);
            }
        }
    }

    /// Whether the link is not cut.
    pub fn is_open(&mut self, from: Endpoint, to: Endpoint) -> bool {
        !self.link(from, to).is_cut()
    }

    /// Drops all messages that are in flight on the link.
    pub fn lose_in_flight(&mut self, from: Endpoint, to: Endpoint) {
        self.link(from, to).lose_in_flight();
    }

    /// Drops or delays one future message. The fault ends at that message, or at
    /// [`end_fault`](Self::end_fault).
    ///
    /// # Panics
    /// If its `nth` is 0.
    pub fn aim(&mut self, id: u32, pending: AimedFault) {
        assert!(pending.nth > 0, "messages are counted from 1");
        self.aimed_faults.push((id, pending));
    }

    pub const fn has_aimed_faults(&self) -> bool {
        !self.aimed_faults.is_empty()
    }

    /// Counts a message against all aimed faults, and sends it. If several hit it, a drop wins,
    /// and delays add up.
    #[cold]
    fn send_past_aimed_faults(&mut self, now: Instant, envelope: &Envelope) -> SendResult {
        let mut delay = Some(Duration::ZERO);
        for (id, fault) in self.aimed_faults.extract_if(.., |(_, fault)| fault.count_down(envelope))
        {
            self.hits.push(id);
            delay = delay.zip(fault.delay).map(|(sum, more)| sum + more);
        }

        let link = self.link(envelope.from, envelope.to);
        match delay {
            Some(delay) => link.send_delayed(now, envelope.size, delay),
            None => link.send_dropped(now, envelope.size),
        }
    }

    /// Counts a duplicate that the network did not make: a scheduler has delivered a message again.
    pub const fn count_duplicate(&mut self) {
        self.statistics.duplicated += 1;
    }

    const fn count_loss(&mut self, reason: LossReason) {
        match reason {
            LossReason::Cut | LossReason::CutInFlight => self.statistics.cut += 1,
            _ => self.statistics.lost += 1,
        }
    }

    /// Recomputes the condition of a link and returns the link, if it was used before.
    fn refresh_link(&mut self, from: Endpoint, to: Endpoint) -> Option<&mut Link> {
        let index = self.find_link(from, to)?;
        let condition = self.condition(from, to);
        let link = &mut self.links[index];
        link.set_condition(condition);
        Some(link)
    }

    /// The link between two endpoints, which is created at its first use.
    #[inline]
    fn link(&mut self, from: Endpoint, to: Endpoint) -> &mut Link {
        let index = match self.find_link(from, to) {
            Some(index) => index,
            None => self.create_link(from, to),
        };
        &mut self.links[index]
    }

    /// The index of a link, if it was used before.
    #[inline]
    fn find_link(&self, from: Endpoint, to: Endpoint) -> Option<usize> {
        let index = self.table[self.table_index(from, to)] as usize;
        index.checked_sub(1)
    }

    #[inline]
    fn table_index(&self, from: Endpoint, to: Endpoint) -> usize {
        let size = self.endpoints.len();
        assert!((to.0 as usize) < size, "a link joins two endpoints");
        from.0 as usize * size + to.0 as usize
    }

    #[cold]
    fn create_link(&mut self, from: Endpoint, to: Endpoint) -> usize {
        let name = |endpoint: Endpoint| self.stream_names[endpoint.0 as usize];
        let stream = Stream::new(self.seed, Purpose::Link, name(from), name(to));
        let fates = self.fates.remove(&(from, to)).unwrap_or_default();
        let ordered = self.is_ordered(from, to);
        let link = Link::new(stream, self.condition(from, to), fates, ordered);

        let table_index = self.table_index(from, to);
        assert_eq!(self.table[table_index], 0, "a link is created once");

        self.links.push(link);
        self.table[table_index] = u32::try_from(self.links.len()).expect("fewer than 2^32 links");
        self.links.len() - 1
    }

    /// The condition of a link under the active faults.
    fn condition(&self, from: Endpoint, to: Endpoint) -> LinkCondition {
        let mut condition = LinkCondition::healthy(self.base_options(from, to));
        for (_, effect) in &self.faults {
            if effect.links.contains(from, to) {
                condition.impair(&effect.impairment);
            }
        }
        condition
    }

    /// The properties of a link without faults.
    fn base_options(&self, from: Endpoint, to: Endpoint) -> LinkOptions {
        if from == to {
            return LinkOptions::default();
        }

        let mut options = self.options.link;
        let ends = (self.endpoints.region(from), self.endpoints.region(to));
        for region in &self.options.regions {
            if (Some(region.from), Some(region.to)) == ends {
                link::apply(&mut options, &region.change);
            }
        }
        if !self.endpoints.are_nodes(from, to) {
            options.delay = self.options.client_delay.unwrap_or(options.delay);
        }
        options
    }
}
