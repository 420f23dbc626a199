//! The effects of network faults, after their targets were resolved to links.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_base::trace::LinkSet;

use crate::world::fault::{LinkChange, Partition, PartitionMode};
use crate::world::network::Envelope;

/// An active network fault: its links, and its effect on each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkEffect {
    pub links: LinkSet,
    pub impairment: Impairment,
}

/// The effect of one fault on one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// Messages are lost.
    Cut(InFlight),
    /// Messages are held until the link is released.
    Stalled(InFlight),
    /// Messages take this much longer.
    Slowed(Distribution),
    /// The link's properties change. [`LinkChange::merge`] combines the changes by several faults.
    Changed(LinkChange),
}

impl Impairment {
    /// Whether it cuts or stalls its links, whatever else affects them.
    pub const fn blocks(self) -> bool {
        matches!(self, Self::Cut(_) | Self::Stalled(_))
    }

    /// Whether no message passes, unless a connection retransmits it.
    pub fn severs(self) -> bool {
        match self {
            Self::Cut(_) | Self::Stalled(_) => true,
            Self::Slowed(_) => false,
            Self::Changed(change) => {
                change.loss.max(change.corruption) == Some(Probability::ALWAYS)
            }
        }
    }
}

/// Whether a cut or a stall also affects messages that are in flight when it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InFlight {
    Affected,
    Kept,
}

impl From<&Partition> for Impairment {
    fn from(partition: &Partition) -> Self {
        let in_flight = if partition.keeps_in_flight { InFlight::Kept } else { InFlight::Affected };
        match partition.mode {
            PartitionMode::Cut => Self::Cut(in_flight),
            PartitionMode::Stalled => Self::Stalled(in_flight),
            PartitionMode::Slowed(extra) => Self::Slowed(extra),
        }
    }
}

/// A fault that waits for its message, to drop or delay it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AimedFault {
    /// The links whose messages are counted, all together.
    pub links: LinkSet,
    /// The type of the message; `None`: any.
    pub kind: Option<String>,
    /// Which matching message to hit, from 1. All sent messages count, even those that are lost.
    pub nth: u64,
    /// The additional delay of that message; `None`: it is dropped.
    pub delay: Option<Duration>,
}

impl AimedFault {
    /// Counts a message if it matches. Returns whether it is the one to hit.
    pub(super) fn count_down(&mut self, envelope: &Envelope) -> bool {
        let matches = self.links.contains(envelope.from, envelope.to)
            && self.kind.as_deref().is_none_or(|kind| kind == envelope.kind);
        if matches {
            self.nth -= 1;
        }
        self.nth == 0
    }
}
