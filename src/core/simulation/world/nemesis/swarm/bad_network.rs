//! The conditions of the whole network in one run.
//!
//! Rounds harm a few links for a while. Some bugs need a lost, a repeated and a very late message
//! on different links at once, so some seeds make all links between nodes bad until the recovery
//! phase. Source: `TigerBeetle`'s VOPR, which draws up to 30 % loss and 50 % duplication.

use std::fmt;
use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Probability, Stream};
use elara_base::system::SwarmKind;

use crate::world::fault::{ConcreteFault, LinkChange, LinkFault, Target};
use crate::world::nemesis::swarm::SwarmScope;
use crate::world::nemesis::swarm::choice::FaultChoice;

/// Of the seeds that may have a bad network, one in this many has it.
const BAD_ONE_IN: u64 = 4;

/// The spread of delays, in thousandths: one in sixteen is over ten times the median.
const DELAY_SIGMA: u32 = 1_500;

/// The loss, duplication and delay on all links between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadNetwork {
    loss_percent: u64,
    duplication_percent: u64,
    /// The median delay is the nodes' timeout, divided by this.
    delay_divisor: u32,
}

impl BadNetwork {
    /// Picks a random loss, duplication and delay for all links between nodes. `None` if this seed
    /// leaves the network as the scenario states it, as most do.
    pub fn draw(choices: &[FaultChoice], stream: &mut Stream) -> Option<Self> {
        if !Self::is_allowed(choices) || !stream.one_in(BAD_ONE_IN) {
            return None;
        }

        Some(Self {
            loss_percent: stream.one_of(&[0, 3, 10, 30]),
            duplication_percent: stream.one_of(&[0, 10, 50]),
            delay_divisor: stream.one_of(&[16, 64, 256]),
        })
    }

    /// Whether the system must survive a bad network.
    pub fn is_allowed(choices: &[FaultChoice]) -> bool {
        choices.iter().any(|choice| choice.kind == SwarmKind::Link)
    }

    /// The fault that puts this loss, duplication and delay on the links between nodes. The median
    /// delay is a fraction of `timeout`, the nodes' own timeout, so that it suits any system.
    pub fn fault(self, scope: &SwarmScope, timeout: Duration) -> ConcreteFault {
        let chance = |percent| (percent > 0).then(|| Probability::per_million(percent * 10_000));
        let micros = (timeout / self.delay_divisor).as_micros().max(1);
        let median = Duration::from_micros(micros as u64);
        let change = LinkChange {
            loss: chance(self.loss_percent),
            duplication: chance(self.duplication_percent),
            delay: Some(Distribution::LogNormal { median, sigma: DELAY_SIGMA }),
            ..LinkChange::default()
        };

        let nodes = Target::of(&scope.cluster.link_ends());
        ConcreteFault::Link(LinkFault { from: nodes.clone(), to: nodes, both_ways: false, change })
    }
}

impl fmt::Display for BadNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { loss_percent, duplication_percent, delay_divisor } = self;
        write!(
            f,
            "{loss_percent}% loss, {duplication_percent}% duplication, and delays of about \
             1/{delay_divisor} of a timeout with a long tail"
        )
    }
}
