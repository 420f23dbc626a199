//! The inputs from which a fault kind builds its faults: victims, length and random numbers.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Probability, Stream};
use elara_base::primitives::time::{Instant, nanos};
use elara_base::system::HostProfile;

use crate::world::fault::{ConcreteFault, ScheduledFault, Target};
use crate::world::nemesis::swarm::{SwarmScope, stream_of};

/// Samples the parameters of one round fault's faults.
pub struct FaultSampler<'a> {
    /// Yields the same numbers whenever the round fault runs, so a seed keeps its intensities and
    /// modes.
    pub stream: Stream,
    pub scope: &'a SwarmScope,
    /// An empty list stands for the node on which the trigger fires.
    pub victims: &'a [NodeId],
    pub length: Duration,
}

pub const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Picks from pairs of an item and its weight, with a probability proportional to the weight.
pub fn choose<T: Clone>(stream: &mut Stream, items: &[(T, u64)]) -> T {
    let total = items.iter().map(|(_, weight)| weight).sum();
    assert!(total > 0, "at least one item has a weight");

    let ticket = stream.below(total);
    let mut sum = 0;
    let chosen = items.iter().find(|(_, weight)| {
        sum += weight;
        ticket < sum
    });
    let (item, _) = chosen.expect("the ticket is below the sum");
    item.clone()
}

/// A fault without a duration. Its time of zero is relative: the real start is filled in later.
pub fn instantaneous(fault: ConcreteFault) -> Vec<ScheduledFault> {
    vec![ScheduledFault::new(Instant::ZERO, fault)]
}

impl<'a> FaultSampler<'a> {
    /// A sampler for faults that hit `victims` for `length`. `variant` is the seed of their other
    /// parameters, such as a loss rate, and "a step" is only the name of the random stream.
    pub fn new(
        scope: &'a SwarmScope,
        variant: u64,
        victims: &'a [NodeId],
        length: Duration,
    ) -> Self {
        Self { stream: stream_of(variant, "a step"), scope, victims, length }
    }

    /// Random numbers for the details that should differ each time a planned fault is repeated,
    /// which those of `self.stream` do not. The seed is the fault's length, which is random each
    /// time.
    pub fn varying_stream(&self) -> Stream {
        stream_of(nanos(self.length), "a play")
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.stream.below(bound)
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.stream.one_in(count)
    }

    /// A number from 1 to `max`.
    pub fn up_to(&mut self, max: u64) -> u64 {
        1 + self.below(max)
    }

    /// `least`, doubled a random number of times: `doubled(50, 2)` is 50, 100 or 200.
    pub fn doubled(&mut self, least: u64, doublings: u64) -> u64 {
        least << self.below(doublings + 1)
    }

    /// `magnitude` with a random sign.
    pub fn signed(&mut self, magnitude: u64) -> i64 {
        if self.one_in(2) { magnitude as i64 } else { -(magnitude as i64) }
    }

    /// A random one of the probabilities 1, 1/2, 1/4 ... 1/64.
    pub fn probability(&mut self) -> Probability {
        Probability::per_million(1_000_000 >> self.below(7))
    }

    pub fn host(&self) -> HostProfile {
        self.scope.system.host
    }

    /// Whether the cluster has at least this many nodes that random faults may hit.
    pub fn has_nodes(&self, count: usize) -> bool {
        self.scope.cluster.exposed().len() >= count
    }

    /// Whether the cluster has at least this many nodes whose links random faults may hit.
    pub fn has_link_ends(&self, count: usize) -> bool {
        self.scope.cluster.link_ends().len() >= count
    }

    /// The victims, as the target of a fault. No victims means the node on which the fault's
    /// trigger will fire.
    pub fn target(&self) -> Target {
        match self.victims.len() {
            0 => Target::TriggerNode,
            count if count > 1 && count == self.scope.cluster.size() => Target::All,
            _ => Target::of(self.victims),
        }
    }

    /// The nodes from which a fault of the network may separate the victims.
    pub fn others(&self) -> Vec<NodeId> {
        let mut nodes = self.scope.cluster.link_ends();
        nodes.retain(|node| !self.victims.contains(node));
        nodes
    }

    /// The delay until a victim restarts. Several of them may return one by one.
    pub fn restart(&mut self) -> Distribution {
        if self.one_in(2) && self.victims.len() > 1 {
            return Distribution::Uniform(Duration::ZERO, self.length);
        }
        Distribution::Constant(self.length)
    }

    /// A fault that lasts for `self.length`. Its time of zero is relative: the real start is filled
    /// in later.
    pub fn lasting(&self, fault: ConcreteFault) -> Vec<ScheduledFault> {
        vec![ScheduledFault::new(Instant::ZERO, fault).lasting(Some(self.length))]
    }
}
