//! The options of a member, and the rules that it follows.

use std::time::Duration;

use elara_base::node::note::Note;
use elara_base::primitives::ids::NodeId;
use elara_patterns::gossip_dissemination::rounds;

use crate::components::membership::detector::DetectorOptions;

/// The minimum time for which the same nodes must be missing before the minority goes down. The
/// majority waits twice as long before it removes them.
const SPLIT_TIME_MIN: Duration = Duration::from_secs(1);

/// The options of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The interval between rounds, with a jitter of 10 %.
    pub period: Duration,
    /// The failure detector.
    pub detector: DetectorOptions,
    /// The rules that an ablation may replace.
    pub rules: Rules,
}

impl Settings {
    /// The time in which a change reaches all members, with high probability.
    #[must_use]
    pub fn spreading_time(&self, nodes: usize) -> Duration {
        rounds(nodes) * self.period * 11 / 10
    }

    /// The time for which the same nodes must be missing before the minority goes down. By then,
    /// all nodes on the same side of the partition agree on which nodes are missing.
    #[must_use]
    pub fn split_time(&self, nodes: usize) -> Duration {
        SPLIT_TIME_MIN.max(self.spreading_time(nodes))
    }

    /// The time to refute a suspicion: the suspicion must reach the suspected node, and its
    /// refutation all others.
    #[must_use]
    pub fn refutation_time(&self, nodes: usize) -> Duration {
        2 * self.spreading_time(nodes)
    }
}

/// How changes spread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spreading {
    /// By gossip, in rounds.
    #[default]
    Rounds,
    /// The node sends each change to all others, once.
    Once,
}

/// The rule that chooses the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderRule {
    /// The oldest member of the view.
    #[default]
    OldestMember,
    /// The reachable node with the lowest address.
    LowestAddress,
}

/// Whether members check that the others are alive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Monitoring {
    /// With the heartbeats or the pings of the configured failure detector.
    #[default]
    Periodic,
    /// Not at all: a member counts as alive until it announces that it leaves.
    Never,
}

/// The timeout for the heartbeats of other members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimeoutRule {
    /// It adapts to the usual intervals of each node.
    #[default]
    Adaptive,
    /// It is fixed, and fits a quiet network.
    Fixed,
}

/// The reaction to a pinged node that does not answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPingTimeout {
    /// Other nodes ping it indirectly.
    #[default]
    PingIndirectly,
    /// It is suspected at once.
    Suspect,
}

/// The effect of a suspicion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnSuspicion {
    /// The suspected node has time to refute it.
    #[default]
    AwaitRefutation,
    /// The node counts as failed at once.
    CountAsFailed,
}

/// How a suspected node refutes the suspicion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Refutation {
    /// With a higher incarnation.
    #[default]
    HigherIncarnation,
    /// It announces the same incarnation again.
    SameIncarnation,
}

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// How changes spread.
    pub spreading: Spreading,
    /// The rule that chooses the leader.
    pub leadership: LeaderRule,
    /// Whether members check that the others are alive.
    pub monitoring: Monitoring,
    /// The timeout for the heartbeats of other members.
    pub timeout: TimeoutRule,
    /// The reaction to a pinged node that does not answer.
    pub on_ping_timeout: OnPingTimeout,
    /// The effect of a suspicion.
    pub on_suspicion: OnSuspicion,
    /// How a suspected node refutes the suspicion.
    pub refutation: Refutation,
}

impl Rules {
    /// A note for the trace: why `node` is suspected, and the effect.
    pub(super) fn suspicion_note(self, node: NodeId) -> Note {
        let (text, contradicted_by) = match (self.on_ping_timeout, self.on_suspicion) {
            (OnPingTimeout::PingIndirectly, OnSuspicion::AwaitRefutation) => {
                let text = format!("suspects {node}, which answered no direct or indirect ping");
                (text, String::new())
            }
            (OnPingTimeout::Suspect, OnSuspicion::AwaitRefutation) => {
                let text = format!("suspects {node} after one ping without an answer");
                (text, "no other node was asked to ping it".into())
            }
            (OnPingTimeout::PingIndirectly, OnSuspicion::CountAsFailed) => {
                let contradicted_by = "it was suspected just now and had no time to refute this";
                (format!("counts {node} as failed"), contradicted_by.into())
            }
            (OnPingTimeout::Suspect, OnSuspicion::CountAsFailed) => (
                format!("counts {node} as failed after one ping without an answer"),
                "no other node was asked to ping it, and it had no time to refute this".into(),
            ),
        };
        Note::from(text).contradicted_by(contradicted_by)
    }
}
