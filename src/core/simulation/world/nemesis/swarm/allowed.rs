//! The faults that a swarm may inject into a scenario, whatever the seed is. A *swarm* lets each
//! seed pick its own few kinds of faults.

use elara_base::system::SwarmKind;
use elara_base::trace::FaultKind;

use crate::world::nemesis::HealScope;
use crate::world::nemesis::swarm::bad_network::BadNetwork;
use crate::world::nemesis::swarm::choice::{FaultChoice, choices};
use crate::world::nemesis::swarm::{DEFAULT_KINDS, SwarmScope};

/// The kinds of faults that a scenario asks for, and that can happen in it. There is at least one.
#[derive(Clone, Debug)]
pub struct AllowedFaults {
    pub(super) scope: SwarmScope,
    pub(super) choices: Vec<FaultChoice>,
    /// Whether the scenario asks for all kinds that the system must survive.
    has_default_kinds: bool,
}

/// The faults that a stepped run may have, besides partitions and pauses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct StepFaults {
    /// Whether messages may overtake each other, which they do not on connections.
    pub(crate) reordering: bool,
    pub(crate) duplicates: bool,
    pub(crate) crashes: bool,
    pub(crate) power_failures: bool,
    pub(crate) reconfigurations: bool,
}

impl StepFaults {
    pub(crate) const fn has_restarts(self) -> bool {
        self.crashes || self.power_failures
    }
}

impl AllowedFaults {
    /// The kinds in `named`, such as `crash`, and the faults that the scenario states in full.
    /// `None` if none of them can happen.
    #[must_use]
    pub fn of(scope: SwarmScope, named: &[&str]) -> Option<Self> {
        let choices = choices(&scope, named);
        if choices.is_empty() {
            return None;
        }
        Some(Self { scope, choices, has_default_kinds: named.contains(&DEFAULT_KINDS) })
    }

    /// Whether some seed may have a fault of this kind.
    #[must_use]
    pub fn has(&self, kind: SwarmKind) -> bool {
        self.choices.iter().any(|choice| choice.kind == kind)
    }

    /// The kinds that some seed may have in its schedule.
    pub fn kinds(&self) -> impl Iterator<Item = FaultKind> {
        self.choices.iter().map(|choice| choice.family)
    }

    /// The faults of a stepped run, in which a scheduler orders all messages and timers. `None`
    /// unless partitions and pauses are allowed, because such a run loses messages as a partition
    /// does, and makes timers late as a pause does.
    #[must_use]
    pub fn in_steps(&self) -> Option<StepFaults> {
        if !self.has(SwarmKind::Sides) || !self.has(SwarmKind::Pause) {
            return None;
        }

        Some(StepFaults {
            reordering: !self.scope.has_ordered_links,
            duplicates: self.has(SwarmKind::Link),
            crashes: self.has(SwarmKind::Crash),
            power_failures: self.has(SwarmKind::PowerFailureOfOne),
            reconfigurations: self.has(SwarmKind::Reconfigure),
        })
    }

    /// Whether the nodes and the kinds of faults allow a new partition for each new leader.
    #[must_use]
    pub fn allows_partitions_at_elections(&self) -> bool {
        self.has(SwarmKind::Sides) && self.scope.can_isolate_leaders()
    }

    /// Whether the kinds of faults allow loss, duplication and delay on all links.
    #[must_use]
    pub fn allows_bad_network(&self) -> bool {
        BadNetwork::is_allowed(&self.choices)
    }

    /// The fewest nodes that the recovery phase may heal; the others may stay down for good. It
    /// must heal all if the system tolerates no lost node, or if the scenario lists its own kinds
    /// of faults and none of them stops nodes.
    pub(super) fn partial_heal(&self) -> HealScope {
        let system = &self.scope.system;
        let stops_nodes =
            self.has(SwarmKind::Crash) || self.choices.iter().any(FaultChoice::cuts_power);

        if !system.tolerates_losses() || !(stops_nodes || self.has_default_kinds) {
            HealScope::All
        } else if system.survives_lasting_cuts {
            HealScope::Core
        } else {
            HealScope::Majority
        }
    }
}
