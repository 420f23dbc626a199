//! The kinds of faults that can happen in one scenario, with their weights and their traits.

use elara_base::system::SwarmKind;
use elara_base::system::{Assumption, Description};
use elara_base::trace::FaultKind;

use crate::world::assumptions::exclusion_reason;
use crate::world::fault::{
    ConcreteFault, Intervention, MachineFault, ProcessEffect, ScheduledFault, Target,
};
use crate::world::nemesis::swarm::kinds::{KINDS, VictimCount};
use crate::world::nemesis::swarm::sampler::{FaultSampler, instantaneous, millis};
use crate::world::nemesis::swarm::{
    DEFAULT_KINDS, IN_FLIGHT, MAELSTROM_KINDS, SwarmScope, socket_faults,
};

/// The weight of each fault point of a system, and of each stated fault.
const CUSTOM_WEIGHT: u64 = 10;

/// The weight that a kind gets when a scenario names it, unless all other kinds together weigh
/// less.
const NAMED_WEIGHT: u64 = 12;

/// A kind of fault that can happen in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultChoice {
    pub kind: SwarmKind,
    /// Its name in scenarios and reports.
    pub name: &'static str,
    /// The [name](ConcreteFault::kind) of its faults in a schedule.
    pub family: FaultKind,
    pub weight: u64,
    pub count: VictimCount,
    pub is_partition: bool,
    /// Whether messages in flight survive a partition, if the scenario allows only one of the two.
    keeps_in_flight: Option<bool>,
}

/// The kinds from which a seed picks its random faults: those in `named`, and the faults that the
/// scenario spells out. It leaves out any that cannot happen or would break an assumption.
///
/// This is the only filter of random faults, for sweeps and property tests alike.
pub fn choices(scope: &SwarmScope, named: &[&str]) -> Vec<FaultChoice> {
    let Description { relies_on, survives, .. } = &*scope.system;
    let has_defaults = named.contains(&DEFAULT_KINDS);
    // For each allowed name of `IN_FLIGHT`, whether its partitions keep the messages in flight.
    let in_flight = IN_FLIGHT.iter().filter(|(name, _)| named.contains(name));
    let in_flight: Vec<bool> = in_flight.map(|(_, keeps)| *keeps).collect();

    let mut choices = Vec::new();
    for (mut choice, example) in FaultChoice::all(scope) {
        let is_default = survives.contains(&choice.kind);
        let is_named = named.iter().any(|name| choice.matches_name(name));
        let is_listed = is_named || (has_defaults && is_default);
        if !is_listed && choice.stated().is_none() {
            // The names in `IN_FLIGHT` allow partitions of every shape. Any other kind that is not
            // listed is left out.
            choice.keeps_in_flight = match in_flight[..] {
                [keeps] if choice.is_partition => Some(keeps),
                [_, _] if choice.is_partition => None,
                _ => continue,
            };
        }
        if exclusion_reason(relies_on, &example).is_none() {
            choices.push(choice);
        }
    }

    // The weights of this list are balanced already.
    if named != MAELSTROM_KINDS {
        boost_named_kinds(&mut choices, named);
    }
    choices
}

/// The reason why a swarm never draws a kind of fault that a scenario names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwarmObstacle {
    /// Each fault of the kind would break an assumption of the system, such as this one.
    Assumption(Assumption),
    /// The cluster has too few nodes or regions.
    SmallCluster,
}

/// Why the kind with this name is never drawn; `None` if it can be.
///
/// The reader of scenarios has already rejected the kinds that the host cannot have.
#[must_use]
pub fn obstacle(scope: &SwarmScope, name: &str) -> Option<SwarmObstacle> {
    if name == DEFAULT_KINDS {
        return None;
    }
    let means_partitions = IN_FLIGHT.iter().any(|(known, _)| *known == name);

    let mut obstacle = SwarmObstacle::SmallCluster;
    for (choice, example) in FaultChoice::all(scope) {
        if choice.matches_name(name) || (means_partitions && choice.is_partition) {
            let is_broken =
                |assumption: &Assumption| exclusion_reason(&[*assumption], &example).is_some();
            // If one matching kind breaks no assumption, there is no obstacle.
            let broken = scope.system.relies_on.iter().copied().find(is_broken)?;
            obstacle = SwarmObstacle::Assumption(broken);
        }
    }
    Some(obstacle)
}

/// Raises the weight of each kind that the scenario asks for by name, so that it is not crowded
/// out. For example, `bit-rot` goes from 2 to `NAMED_WEIGHT`, unless all others together weigh
/// less.
fn boost_named_kinds(choices: &mut [FaultChoice], named: &[&str]) {
    for name in named {
        let (own, others): (Vec<_>, Vec<_>) =
            choices.iter_mut().partition(|choice| choice.matches_name(name));
        let own_weight: u64 = own.iter().map(|choice| choice.weight).sum();
        let other_weight: u64 = others.iter().map(|choice| choice.weight).sum();

        for choice in own {
            choice.weight *= (other_weight.min(NAMED_WEIGHT) / own_weight).max(1);
        }
    }
}

impl FaultChoice {
    /// All kinds that are possible in this cluster, each with an example fault: the built-in kinds,
    /// the system's *fault points* (places in its code that can be made to misbehave), and the
    /// faults that the scenario states in full.
    fn all(scope: &SwarmScope) -> impl Iterator<Item = (Self, ConcreteFault)> {
        let builtin =
            KINDS.iter().map(|&(kind, name, weight, count, _)| (kind, name, weight, count));
        let points = scope
            .system
            .fault_points
            .iter()
            .map(|&name| (SwarmKind::Point, name, CUSTOM_WEIGHT, VictimCount::Any));
        let stated = scope.stated.iter().enumerate().map(|(index, fault)| {
            let kind = match fault {
                ConcreteFault::Administer { .. } => SwarmKind::Administer,
                ConcreteFault::Machine {
                    effect: MachineFault::Kernel(Intervention::Execute(_)),
                    ..
                } => SwarmKind::Execute,
                _ => SwarmKind::Stated,
            };
            // If the fault's only target is `any`, the swarm picks its one victim.
            let count = if fault.targets() == [&Target::Any] {
                VictimCount::One
            } else {
                VictimCount::SelfSelected
            };
            (kind(index), fault.kind().name(), CUSTOM_WEIGHT, count)
        });

        let nodes = scope.cluster.exposed();
        builtin.chain(points).chain(stated).filter_map(move |(kind, name, weight, count)| {
            let choice = Self {
                kind,
                name,
                weight,
                count,
                keeps_in_flight: None,
                // These two are placeholders, until the example sets them.
                family: FaultKind::Heal,
                is_partition: false,
            };

            // Any example will do, so its seed (0), its victim and its length are arbitrary.
            let mut sampler = FaultSampler::new(scope, 0, nodes.get(..1)?, millis(1));
            let example = choice.draw(&mut sampler).into_iter().next()?.fault;
            let is_partition = matches!(example, ConcreteFault::Partition(_));
            Some((Self { family: example.kind(), is_partition, ..choice }, example))
        })
    }

    /// Whether `name` means this kind, either exactly (`bit-rot`) or by its family (`disk`).
    fn matches_name(&self, name: &str) -> bool {
        // These are special uses of their family, and have their own names.
        let is_special = matches!(self.kind, SwarmKind::ResetBeforeWrite | SwarmKind::LateWake);
        self.name == name || (self.family.name() == name && !is_special)
    }

    /// The index of the fault among those that the scenario spells out in full, such as commands;
    /// `None` for a kind whose parameters are random.
    pub const fn stated(&self) -> Option<usize> {
        match self.kind {
            SwarmKind::Administer(index) | SwarmKind::Execute(index) | SwarmKind::Stated(index) => {
                Some(index)
            }
            _ => None,
        }
    }

    /// Builds concrete faults of this kind, with the sampler's victims, length and random numbers.
    /// The list is empty if the kind is impossible in this scenario.
    pub fn draw(&self, sampler: &mut FaultSampler<'_>) -> Vec<ScheduledFault> {
        let mut faults = if let Some(index) = self.stated() {
            let mut fault = sampler.scope.stated[index].clone();
            if self.count == VictimCount::One {
                *fault.targets_mut()[0] = sampler.target();
            }
            let is_pause = fault.traits().process == ProcessEffect::PartlyHalted;
            if is_pause { sampler.lasting(fault) } else { instantaneous(fault) }
        } else if let Some((.., draw)) = KINDS.iter().find(|(kind, ..)| *kind == self.kind) {
            draw(sampler)
        } else {
            // Only fault points remain: places in a node's code where it can be made to misbehave.
            sampler.lasting(MachineFault::Point(self.name).on(sampler.target()))
        };

        self.restrict_in_flight(&mut faults);
        faults
    }

    /// Makes partitions keep or lose in-flight messages, if the scenario allows only one of the
    /// two.
    pub fn restrict_in_flight(&self, faults: &mut [ScheduledFault]) {
        let Some(keeps) = self.keeps_in_flight else { return };
        for ScheduledFault { fault, .. } in faults {
            if let ConcreteFault::Partition(partition) = fault {
                partition.keeps_in_flight = keeps;
            }
        }
    }

    /// Whether the victims come from the whole cluster, even if the seed targets one kind of
    /// server.
    pub const fn targets_whole_cluster(&self) -> bool {
        matches!(self.count, VictimCount::All | VictimCount::Majority | VictimCount::SelfSelected)
    }

    /// Whether some faults of this kind must be scheduled before the run. The initial schedule
    /// decides the checkers' bounds, and how many extra clients exist to run an operator's commands
    /// and membership changes.
    pub const fn must_be_prescheduled(&self) -> bool {
        matches!(
            self.kind,
            SwarmKind::Reconfigure | SwarmKind::ClockBound | SwarmKind::Administer(_)
        )
    }

    /// The possible numbers of faults that a run gets besides its rounds, if a fault of this kind
    /// hits a single call or handler. One such fault seldom matters.
    pub const fn scattered_counts(&self) -> Option<&'static [u64]> {
        match self.kind {
            SwarmKind::LostCall | SwarmKind::SlowCall | SwarmKind::PutError => Some(&[0, 2, 8, 24]),
            // A leak, such as that of a pool's permits, shows only after many cancellations.
            SwarmKind::Cancel => Some(&[0, 2, 8, 24, 200]),
            _ => None,
        }
    }

    /// Whether it is one of the [`socket_faults`], which are scattered in place of rounds.
    pub const fn is_socket_fault(&self) -> bool {
        socket_faults::counts(self.kind).is_some()
    }

    pub const fn is_command(&self) -> bool {
        matches!(self.kind, SwarmKind::Administer(_) | SwarmKind::Execute(_))
    }

    pub const fn cuts_power(&self) -> bool {
        matches!(
            self.kind,
            SwarmKind::PowerFailureOfOne
                | SwarmKind::PowerFailureOfMajority
                | SwarmKind::PowerFailureOfAll
        )
    }

    /// Whether the fault restarts its victims.
    pub const fn restarts(&self) -> bool {
        self.cuts_power()
            || matches!(
                self.kind,
                SwarmKind::Crash | SwarmKind::Stop | SwarmKind::Wipe | SwarmKind::Damage
            )
    }

    /// Whether the other nodes stop receiving messages from the victims.
    pub const fn silences(&self) -> bool {
        self.restarts()
            || matches!(
                self.kind,
                SwarmKind::Pause | SwarmKind::Freeze | SwarmKind::Sides | SwarmKind::Isolate
            )
    }

    /// Whether the fault delays its victims' messages.
    pub const fn delays(&self) -> bool {
        matches!(self.kind, SwarmKind::Clog | SwarmKind::SlowLink)
    }

    /// The relative chance that this kind opens a sequence of faults, to leave its victims running
    /// but lagging or vulnerable when the main fault comes; 0 if it is unsuitable.
    pub const fn weight_as_opening_fault(&self) -> u64 {
        match self.kind {
            SwarmKind::Sides | SwarmKind::Slower | SwarmKind::PauseThread | SwarmKind::Point => 3,
            SwarmKind::Link | SwarmKind::ClockStep => 2,
            SwarmKind::Bridge
            | SwarmKind::Pairs
            | SwarmKind::Clog
            | SwarmKind::SlowLink
            | SwarmKind::Stalled
            | SwarmKind::SyncFailure => 1,
            _ => 0,
        }
    }
}
