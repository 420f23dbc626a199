//! Swarm testing: each seed draws a few kinds of *rounds*, and plays them again and again.
//!
//! ```text
//!   seed --> kinds of faults --> kinds of rounds --> the player --> schedule
//!               kinds.rs            round.rs          player.rs
//!
//!   a round:   let a node lag --> strike --> strike again --> wait for the recovery --> rest
//! ```
//!
//! A single mix of all faults finds fewer bugs than many different mixes: one kind masks another (a
//! node that is down cannot lose its disk), and some bugs need a kind to be *absent*. Source: Groce
//! et al. 2012 (Swarm Testing).
//!
//! The player watches the cluster, and appends plain faults to the schedule during the run. So a
//! scenario with that schedule and without a nemesis is the same run, and shrinks like any other.

mod choice;
mod dice;
mod kinds;
mod lag;
mod overtime;
mod player;
mod round;

use std::time::Duration;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::role::Role;
use elara_base::system::deployment::Deployment;
use elara_base::system::{Description, OptionKind};

use crate::world::cluster::Cluster;
use crate::world::fault::{Fault, MachineFault, ScheduledFault, Trigger};
use crate::world::nemesis::swarm::choice::{FaultChoice, choices};
use crate::world::nemesis::swarm::dice::{Dice, choose, millis};
pub use crate::world::nemesis::swarm::kinds::ANY_PROCESS;
use crate::world::nemesis::swarm::kinds::{KINDS, SwarmKind};
pub(crate) use crate::world::nemesis::swarm::player::{ClusterView, RoundPlayer};
use crate::world::nemesis::swarm::round::{RoundPlan, RoundStep};
use crate::world::nemesis::{FaultWindow, HealScope, STREAM_IDS_PER_GENERATOR};

/// The kinds of faults of programs, unless the scenario names others: those that any server meets
/// in production, and that most claim to survive.
pub const USUAL_KINDS: &[&str] = &[
    "crash",
    "power-failure",
    "pause",
    "freeze",
    "partition",
    "reset-connections",
    "slow-link",
    "slower",
    "clock-step",
];

/// The name for all kinds that the system must survive, or for real servers the [`USUAL_KINDS`].
pub const DEFAULT_KINDS: &str = "default";

/// A kind of server that elects a leader is chosen this many times as often as another.
const REPLICAS_WEIGHT: usize = 6;

/// The first key of the swarm's random streams. It cannot collide with the index of a generator.
const SWARM_STREAMS: u64 = 1 << 40;

/// Partitions of any shape, as two kinds: messages that are in flight when the partition begins
/// still arrive, or are lost.
const IN_FLIGHT: [(&str, bool); 2] =
    [("partition-in-flight-kept", true), ("partition-in-flight-lost", false)];

/// The number of faults at fixed times of a kind that must be announced. It is enough for all
/// administrators.
pub(crate) const ANNOUNCED_FAULTS: usize = 8;

/// The parts of a scenario that decide which faults can happen, and how long they last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwarmScope {
    /// The nodes.
    pub cluster: Cluster,
    /// The system, with its assumptions.
    pub system: &'static Description,
    /// The real servers, if the nodes are such.
    pub servers: Option<Deployment>,
    /// The time in which random faults may begin.
    pub window: FaultWindow,
    /// Whether the run may outlast its window, to wait for a failover.
    pub allows_overtime: bool,
    /// The faults that the scenario states in full, such as commands.
    pub stated: Vec<Fault>,
}

impl SwarmScope {
    /// Whether nodes show this role. Servers do in their logs, and programs hardly ever.
    fn shows(&self, role: Role) -> bool {
        let is_shown = match &self.servers {
            Some(it) => it.servers.iter().any(|kind| !kind.is_spared && kind.logs_role(role)),
            None => !self.system.has_setup,
        };
        is_shown && self.cluster.exposed().len() > 1
    }

    /// The group that a server can lead, if its log would show that.
    fn group_of(&self, node: NodeId) -> Option<&str> {
        let kind =
            self.servers.as_ref()?.kind_of(node).filter(|kind| kind.logs_role(Role::Leader))?;
        Some(kind.group.as_ref().unwrap_or(&kind.name))
    }

    /// Whether the nodes are real processes, whose timeouts are seconds.
    #[must_use]
    pub fn has_programs(&self) -> bool {
        self.servers.is_some()
            || self.system.options.iter().any(|it| it.kind == OptionKind::Command)
    }

    /// A first guess of the time that the cluster needs to get over the loss of a node. A short
    /// window has room for several of them.
    fn reaction(&self) -> Duration {
        let usual = millis(if self.has_programs() { 1_500 } else { 400 });
        usual.min(self.span() / 4).max(Duration::from_micros(1))
    }

    fn span(&self) -> Duration {
        self.window.to.since(self.window.from)
    }
}

/// The event for which the next round waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The clients are served again.
    Patient,
    /// The faults of the last round have ended.
    Hasty,
    /// Nothing: most rounds are single faults at random times. So faults overlap, and logs drift
    /// further apart than any one round would let them.
    Independent,
}

/// The random faults of one seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Swarm {
    seed: u64,
    scope: SwarmScope,
    /// The kinds of faults that any seed may draw.
    choices: Vec<FaultChoice>,
    rounds: Vec<RoundPlan>,
    /// A round that is played only once, and its length.
    outage: Option<(RoundPlan, Duration)>,
    /// The nodes of which rounds take their victims: all that are exposed, or one kind of server.
    pool: Vec<NodeId>,
    pace: Pace,
    /// The longest rest after a round, in quarters of the cluster's reaction time.
    rest: u32,
    /// Whether the quiet phase ends as soon as the cluster has shown that it has recovered.
    pub ends_on_evidence: bool,
    /// The nodes that the quiet phase heals.
    pub tail: HealScope,
}

/// The random stream of one of a swarm's choices, by its name.
#[must_use]
pub fn stream_of(seed: u64, name: &str) -> Stream {
    Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, Digest::of(name))
}

/// The names of all kinds of faults in a swarm, one for each effect.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(_, name, ..)| *name).chain(IN_FLIGHT.map(|(name, _)| name))
}

impl Swarm {
    /// Draws a swarm of these kinds, and of the stated faults. `None` if none of them can happen.
    #[must_use]
    pub fn draw(seed: u64, scope: SwarmScope, named: &[&str]) -> Option<Self> {
        let choices = choices(&scope, named);
        if choices.is_empty() {
            return None;
        }
        let stream = &mut stream_of(seed, "the pace");
        // Nodes outside the core may be switched off for good.
        let may_lose_nodes =
            choices.iter().any(|it| it.kind == SwarmKind::Crash || it.cuts_power());
        let heals_core = stream.below(2) == 0 && may_lose_nodes;

        let exposed = scope.cluster.exposed();
        let mut kinds = scope.cluster.kinds.clone();
        kinds.retain(|kind| exposed.contains(&kind.nodes[0]));
        let has_users = scope.cluster.kinds.len() > 1;
        if has_users {
            let replicas: Vec<_> = kinds
                .iter()
                .filter(|kind| scope.group_of(kind.nodes[0]).is_some())
                .cloned()
                .collect();
            kinds.extend(std::iter::repeat_n(replicas, REPLICAS_WEIGHT - 1).flatten());
        }
        let kind = stream.pick(&kinds).filter(|_| stream.below(3) > 0);
        let has_outage = kind.is_some() && stream.below(if has_users { 2 } else { 6 }) == 0;
        let outage = round::outage(&choices, stream).filter(|_| has_outage);
        // The other kinds of servers must live on: a restart would cure one that hangs.
        let mut usable = choices.clone();
        if has_users && kind.is_some() && !choices.iter().all(FaultChoice::strikes_any_kind) {
            usable.retain(|choice| !choice.strikes_any_kind() || choice.stated().is_some());
        }
        let outage = outage.map(|round| (round, Duration::from_secs(8 << stream.below(5))));
        let [patient, hasty, independent] =
            if scope.has_programs() { [14, 1, 1] } else { [5, 7, 4] };
        let pace = choose(
            stream,
            &[(Pace::Patient, patient), (Pace::Hasty, hasty), (Pace::Independent, independent)],
        );
        let rests: &[_] = match pace {
            Pace::Independent => &[(2, 1), (4, 1), (8, 1), (16, 1)],
            Pace::Patient | Pace::Hasty => &[(1, 2), (2, 2), (4, 2), (12, 1)],
        };
        Some(Self {
            seed,
            rounds: round::draw_all(&scope, &usable, pace, &mut stream_of(seed, "the rounds")),
            outage,
            pool: kind.map_or(exposed, |kind| kind.nodes.clone()),
            pace,
            rest: choose(stream, rests),
            ends_on_evidence: stream.below(8) > 0,
            tail: if heals_core { HealScope::Core } else { HealScope::All },
            scope,
            choices,
        })
    }

    /// Lengthens the window by the long outage, if there is one, and returns its length. Otherwise
    /// the outage takes at most half of the window.
    pub fn make_room_for_outage(&mut self) -> Duration {
        let length = self.outage.as_ref().map_or(Duration::ZERO, |(_, length)| *length);
        self.scope.window.to = self.scope.window.to + length;
        length
    }

    /// The faults whose times do not depend on the cluster: those that must be announced, and in
    /// some seeds one link or disk that is slow all the time.
    #[must_use]
    pub fn fixed_faults(&self) -> Vec<ScheduledFault> {
        let (scope, stream) = (&self.scope, &mut stream_of(self.seed, "the fixed faults"));
        let victim = [*stream.pick(&self.pool).expect("a fault can happen")];
        let mut faults = Vec::new();
        let announced = || self.steps().filter(|step| step.strike.must_be_announced());
        // Each command starts a process, so the commands divide `ANNOUNCED_FAULTS` among them.
        let commands = announced().filter(|step| step.strike.is_command()).count();
        for step in announced() {
            let sharers = if step.strike.is_command() { commands } else { 1 };
            for _ in 0..ANNOUNCED_FAULTS.div_ceil(sharers) {
                let at = scope.window.from + stream.duration(Duration::ZERO, scope.span());
                let mut dice = Dice::new(scope, step.variant, &victim, scope.reaction());
                let drawn = step.strike.draw(&mut dice).into_iter();
                faults.extend(drawn.map(|fault| ScheduledFault { at, ..fault }));
            }
        }
        let slow = self
            .choices
            .iter()
            .filter(|it| [SwarmKind::SlowLink, SwarmKind::Slower].contains(&it.kind));
        if let Some(slow) = stream.pick(&slow.collect::<Vec<_>>()).filter(|_| stream.below(6) == 0)
        {
            let mut dice = Dice::new(scope, stream.word(), &victim, scope.reaction() / 16);
            let mut fault = slow.draw(&mut dice).swap_remove(0).fault;
            if let Fault::Machine { effect: MachineFault::Disk(disk), .. } = &mut fault {
                disk.slower = disk.slower.min(Some(16));
            }
            // A disk needs the end of a fault at its start, and overtime may move the quiet phase.
            let lasts = scope.span().checked_sub(millis(1)).filter(|_| self.may_probe());
            faults.push(ScheduledFault::new(scope.window.from, fault).lasting(lasts));
        }
        for (id, fault) in (STREAM_IDS_PER_GENERATOR..).zip(&mut faults) {
            (fault.stream_id, fault.can_be_held_back) = (Some(id), true);
        }
        faults
    }

    /// Whether it can prolong the run until it has seen a failover.
    fn may_probe(&self) -> bool {
        let has_rival = |&node: &NodeId| {
            let group = self.scope.group_of(node);
            group.is_some()
                && self
                    .scope
                    .cluster
                    .nodes()
                    .any(|other| other != node && self.scope.group_of(other) == group)
        };
        self.scope.allows_overtime
            && self.pool.iter().any(has_rival)
            && self.choices.iter().any(|choice| round::weight_as_probe(choice) > 0)
    }

    fn steps(&self) -> impl Iterator<Item = &RoundStep> {
        self.rounds.iter().flat_map(|round| &round.steps)
    }

    /// The triggers for which its faults wait.
    pub fn triggers(&self) -> impl Iterator<Item = Trigger> {
        self.steps().filter_map(|step| step.trigger)
    }

    /// The [kinds](Fault::kind) that this or another seed may have in its schedule.
    pub fn possible_kinds(&self) -> impl Iterator<Item = &'static str> {
        self.choices.iter().map(|it| it.family)
    }

    /// A line for each kind of round.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let mut lines: Vec<_> = self.rounds.iter().map(|it| format!("a round: {it}")).collect();
        if self.pace == Pace::Independent {
            lines.push("the rounds come in any order, and overlap".to_owned());
        }
        lines.extend(self.outage.iter().map(|(round, _)| format!("once: {round}")));
        if self.pool != self.scope.cluster.exposed() {
            let names: Vec<_> = self.pool.iter().map(|it| self.scope.cluster.name(*it)).collect();
            lines.push(format!("victims are drawn from {}", names.join(", ")));
        }
        lines
    }
}
