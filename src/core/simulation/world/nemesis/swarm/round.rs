//! Generates rounds: short sequences of faults that belong together. Each round fault has a kind of
//! fault, its victims, a start and a length. Most rounds are generated one fault after the other;
//! [`templates`] covers situations that random round faults rarely reach.
//!
//! The *reaction time* is how long the cluster needs to recover from the loss of a node. A host
//! `has_slow_events` if it runs real programs, whose runs have time for only a few rounds.

mod templates;

use std::fmt;
use std::time::Duration;

use elara_base::node::disk::DiskAction;
use elara_base::primitives::random::Stream;
use elara_base::primitives::role::Role;
use elara_base::system::SwarmKind;
use elara_base::system::deployment::TCP_DATA;

use crate::world::fault::{EventFilter, Trigger};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::VictimCount;
use crate::world::nemesis::swarm::sampler::choose;
use crate::world::nemesis::swarm::{Pace, SwarmScope};

/// Of the seeds that may play it, one in this many plays [`partitions_at_elections`].
const AT_ELECTIONS_ONE_IN: u64 = 4;
/// The cluster may recover after this many terms.
const TERMS_PER_ROUND: usize = 16;

/// One seed in this many adds rounds around a failover.
const FAILOVER_ONE_IN: u64 = 3;
/// One round in this many begins with a fault that weakens a node.
const WEAKNESS_ONE_IN: u64 = 3;

/// Restarts weigh this many times as much where they matter most: on a single node, and during an
/// operator's command.
const RESTART_BOOST: u64 = 3;

/// A rolling fault visits at most this many nodes.
const ROLLING_NODES_MAX: usize = 5;
/// A round fault that waits for an election or a commit runs at most this many times in a row.
const REPETITIONS_MAX: u64 = 4;

/// Fires at one of the next few replies.
const UPON_REPLY: Trigger =
    Trigger::Event { filter: EventFilter::Message("reply"), node: None, nth: 3 };

/// The round faults of a round, in order. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundPlan {
    pub round_faults: Vec<RoundFault>,
}

/// One fault of a round. The scheduler picks concrete nodes and times whenever the round fault
/// runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundFault {
    pub fault: FaultChoice,
    /// The kind of message delay that [surrounds](super::lag::surround) the fault, if any.
    pub lag: Option<FaultChoice>,
    /// Seeds the intensity and the mode of the fault and of its lag.
    pub variant: u64,
    pub victims: Victims,
    pub start: FaultStart,
    /// The event that the fault waits for once the round fault is due. A count in the trigger is an
    /// upper bound: each execution of the round fault picks its own.
    pub trigger: Option<Trigger>,
    pub length: FaultLength,
}

/// The nodes that a round fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victims {
    Leader,
    Follower,
    FormerLeader,
    Any,
    /// The victims of the previous round fault.
    Same,
    /// The node after the previous victims, in round-robin order.
    Next,
    /// The node on which the trigger fires.
    TriggerNode,
    Minority,
    /// A minority that takes the place of the previous victims: see [`partitions_at_elections`].
    NextMinority,
    Majority,
    All,
    /// All, each at its own trigger: replicas often take the same action at about the same time.
    Each,
}

/// When a round fault starts, relative to the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultStart {
    /// Right after the previous fault begins.
    AtOnce,
    /// While the previous fault is active.
    Meanwhile,
    /// Soon after the previous fault ends, while its victims recover or catch up.
    Afterwards,
}

/// The length of a fault, relative to the time that the cluster needs to react.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultLength {
    /// A small fraction of the reaction time.
    Moment,
    /// Usually too short for a failover.
    Short,
    /// Just long enough for a failover.
    Medium,
    /// Several reaction times.
    Long,
    /// So long that retries run out.
    Outage,
    /// An explicit length, for measuring the reaction time.
    Probe(Duration),
}

/// The position of a round fault in its round.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RoundPosition {
    First,
    /// After another round fault, to whose victims it can refer.
    FollowUp,
}

impl RoundFault {
    /// One planned fault, which follows the previous one at once, waits for no event, and has no
    /// message delays around it. `variant` seeds its random parameters.
    fn plain(fault: FaultChoice, victims: Victims, length: FaultLength, variant: u64) -> Self {
        Self {
            fault,
            lag: None,
            variant,
            victims,
            start: FaultStart::AtOnce,
            trigger: None,
            length,
        }
    }
}

/// Picks a fault kind by weight. Returns `None` if all weights are 0.
pub fn pick(
    choices: &[FaultChoice],
    weight: impl Fn(&FaultChoice) -> u64,
    stream: &mut Stream,
) -> Option<FaultChoice> {
    let weighted: Vec<_> = choices.iter().map(|choice| (*choice, weight(choice))).collect();
    weighted.iter().any(|(_, weight)| *weight > 0).then(|| choose(stream, &weighted))
}

/// Plans one long fault, mostly a crash, that takes down all servers of one kind while the servers
/// that use them keep running. `None` if `choices` has no suitable kind of fault.
pub fn outage(choices: &[FaultChoice], stream: &mut Stream) -> Option<RoundPlan> {
    let weight = |choice: &FaultChoice| match choice.kind {
        SwarmKind::Crash => 8,
        SwarmKind::Stop | SwarmKind::Isolate | SwarmKind::Freeze | SwarmKind::Pause => 1,
        _ => 0,
    };
    let fault = pick(choices, weight, stream)?;
    let planned = RoundFault::plain(fault, Victims::All, FaultLength::Outage, stream.word());
    Some(RoundPlan { round_faults: vec![planned] })
}

/// The weight of a fault kind as a way to force a failover; 0 if it is unsuitable.
pub const fn weight_as_probe(choice: &FaultChoice) -> u64 {
    match choice.kind {
        SwarmKind::Sides => 4,
        SwarmKind::Crash | SwarmKind::Pause => 2,
        SwarmKind::Isolate | SwarmKind::Freeze | SwarmKind::PowerFailureOfOne | SwarmKind::Stop => {
            1
        }
        _ => 0,
    }
}

/// Plans one fault that silences the leader for `length`, to find out whether and how fast the
/// cluster fails over. `None` if `choices` has no suitable kind of fault.
pub fn probe(choices: &[FaultChoice], length: Duration, stream: &mut Stream) -> Option<RoundPlan> {
    let fault = pick(choices, weight_as_probe, stream)?;
    let planned =
        RoundFault::plain(fault, Victims::Leader, FaultLength::Probe(length), stream.word());
    Some(RoundPlan { round_faults: vec![planned] })
}

/// Plans one short term after another: whenever a node becomes the leader, the partition changes,
/// and mostly leaves that node in the minority. This replaces the seed's other sequences of faults.
/// `None` for most seeds, and if the scenario rules it out.
///
/// Runs in which a scheduler orders all messages have the same idea, but need nodes in Rust.
pub fn partitions_at_elections(
    scope: &SwarmScope,
    choices: &[FaultChoice],
    stream: &mut Stream,
) -> Option<RoundPlan> {
    let cut = choices.iter().find(|choice| choice.kind == SwarmKind::Sides)?;
    if !scope.can_isolate_leaders() || !stream.one_in(AT_ELECTIONS_ONE_IN) {
        return None;
    }

    let planned = RoundFault::plain(*cut, Victims::NextMinority, FaultLength::Long, stream.word());
    let planned = RoundFault { trigger: Some(Trigger::Leadership), ..planned };
    Some(RoundPlan { round_faults: vec![planned; TERMS_PER_ROUND] })
}

/// Plans one fault that waits for no event, for a run whose random faults have had no effect so
/// far. Cubing the weights favours the common kinds, such as pauses and crashes.
pub fn fallback(choices: &[FaultChoice], stream: &mut Stream) -> Option<RoundPlan> {
    let weight =
        |choice: &FaultChoice| if choice.must_be_prescheduled() { 0 } else { choice.weight.pow(3) };
    let fault = pick(choices, weight, stream)?;
    Some(RoundPlan {
        round_faults: vec![RoundFault::plain(
            fault,
            Victims::Any,
            FaultLength::Medium,
            stream.word(),
        )],
    })
}

/// Generates the *rounds* that a seed repeats: short sequences of faults, such as "crash the
/// leader, then cut off its successor". Most are random, from a few kinds of `choices`. Some seeds
/// add hand-written ones that interrupt a failover, a stalled thread or a command.
pub fn draw_all(
    scope: &SwarmScope,
    choices: &[FaultChoice],
    pace: Pace,
    stream: &mut Stream,
) -> Vec<RoundPlan> {
    // A run of programs has time for only a few rounds, and repeats would waste them. Independent
    // faults need several kinds, so that these meet.
    // Each pair is a number of kinds and its weight.
    let weighted_counts = if scope.system.host.has_slow_events() || pace == Pace::Independent {
        [(1, 1), (2, 1), (4, 3), (8, 5)]
    } else {
        [(1, 2), (2, 3), (3, 2), (5, 1)]
    };
    let kind_count = choose(stream, &weighted_counts);

    let is_alone = scope.cluster.size() == 1;
    let weight = |choice: &FaultChoice| {
        if is_alone && choice.restarts() { RESTART_BOOST * choice.weight } else { choice.weight }
    };
    let enabled = (0..kind_count).filter_map(|_| pick(choices, weight, stream)).collect();

    let round_count = kind_count + stream.below(2) as usize;
    let mut generator = RoundGenerator { scope, choices, enabled, stream };
    let generate = if pace == Pace::Independent {
        RoundGenerator::single_fault
    } else {
        RoundGenerator::round
    };
    // Each enabled kind is the main fault of at least one round.
    let mut rounds: Vec<_> =
        (0..round_count).map(|index| generate(&mut generator, index % kind_count)).collect();

    if pace != Pace::Independent
        && scope.reports_role(Role::Leader)
        && generator.one_in(FAILOVER_ONE_IN)
    {
        // A run of programs has too few rounds to spend half of them on this.
        let times = if scope.system.host.has_slow_events() { 1 } else { rounds.len() };
        rounds.extend((0..times).filter_map(|_| generator.failover()));
    }

    // Half of the seeds that can stall a thread get rounds that kill a server during the stall.
    if let Some(round) = generator.interrupted_stall() {
        let times = generator.stream.one_of(&[0, 0, 1, rounds.len()]);
        for _ in 0..times {
            let position = generator.stream.below(rounds.len() as u64 + 1) as usize;
            rounds.insert(position, round.clone());
        }
    }

    for command in choices.iter().filter(|choice| choice.is_command()) {
        // Insert some rounds that interrupt this command, at random positions.
        let few = 1 + kind_count / 3;
        let many = 1 + kind_count;
        for _ in 0..generator.stream.one_of(&[0, few, few, many]) {
            let position = generator.stream.below(rounds.len() as u64 + 1) as usize;
            rounds.insert(position, generator.interrupted_command(*command));
        }
    }
    rounds
}

/// Generates the rounds of one seed.
struct RoundGenerator<'a> {
    scope: &'a SwarmScope,
    choices: &'a [FaultChoice],
    /// The subset of `choices` that this seed uses for its main faults.
    enabled: Vec<FaultChoice>,
    stream: &'a mut Stream,
}

impl RoundGenerator<'_> {
    fn one_in(&mut self, count: u64) -> bool {
        self.stream.one_in(count)
    }

    /// Plans one fault of this kind, with random parameters; `None` if the scenario rules it out.
    fn of_kind(
        &mut self,
        kind: SwarmKind,
        victims: Victims,
        length: FaultLength,
    ) -> Option<RoundFault> {
        let choice = self.choices.iter().find(|choice| choice.kind == kind)?;
        Some(RoundFault::plain(*choice, victims, length, self.stream.word()))
    }

    /// Plans a lone fault of the kind `enabled[index]`, with random victims and a random length.
    fn single_fault(&mut self, index: usize) -> RoundPlan {
        let fault = self.enabled[index];
        let victims =
            if self.one_in(2) { Victims::Any } else { self.victims(fault, RoundPosition::First) };
        let length = self.length(fault, victims);
        RoundPlan {
            round_faults: vec![RoundFault::plain(fault, victims, length, self.stream.word())],
        }
    }

    /// Generates a *round*, a short sequence of faults: perhaps one that weakens a node, then the
    /// main fault `enabled[index]`, and up to two kinds of follow-up faults.
    fn round(&mut self, index: usize) -> RoundPlan {
        let mut round_faults = Vec::new();
        if self.one_in(WEAKNESS_ONE_IN)
            && let Some(weakness) =
                pick(self.choices, FaultChoice::weight_as_opening_fault, self.stream)
        {
            let victims = self.victims(weakness, RoundPosition::First);
            let variant = self.stream.word();
            let length = if self.one_in(3) { FaultLength::Long } else { FaultLength::Medium };
            round_faults.push(RoundFault::plain(weakness, victims, length, variant));
        }

        round_faults.push(self.round_fault(self.enabled[index], round_faults.last()));

        let weight_of_two = if self.scope.system.host.has_slow_events() { 1 } else { 3 };
        // Each pair is a number of follow-ups and its weight.
        let follow_ups = choose(self.stream, &[(0, 4), (1, 3), (2, weight_of_two)]);
        for _ in 0..follow_ups {
            let fault = self.stream.one_of(&self.enabled);
            let planned = self.round_fault(fault, round_faults.last());

            // A rolling fault visits all nodes, and one that waits for a leader meets several.
            let times = match (planned.victims, planned.trigger) {
                (Victims::Next, _) if planned.start == FaultStart::Afterwards => {
                    self.scope.cluster.exposed().len().clamp(2, ROLLING_NODES_MAX) - 1
                }
                (_, Some(Trigger::Leadership | Trigger::Election | Trigger::Commit)) => {
                    1 + self.stream.below(REPETITIONS_MAX) as usize
                }
                _ => 1,
            };
            round_faults.extend(std::iter::repeat_n(planned, times));
        }
        RoundPlan { round_faults }
    }

    /// Plans one fault of a sequence, after `previous`. Its start, its victims and its trigger (the
    /// event that it waits for) are picked at random, and then adjusted to fit together.
    fn round_fault(&mut self, fault: FaultChoice, previous: Option<&RoundFault>) -> RoundFault {
        let position =
            if previous.is_some() { RoundPosition::FollowUp } else { RoundPosition::First };
        let victims = self.victims(fault, position);
        let length = self.length(fault, victims);
        let mut planned = RoundFault::plain(fault, victims, length, self.stream.word());
        if previous.is_some() {
            planned.start = choose(
                self.stream,
                &[(FaultStart::AtOnce, 1), (FaultStart::Meanwhile, 4), (FaultStart::Afterwards, 4)],
            );
        }

        // The restore of an older disk begins later than its round fault, so it cannot wait for a
        // trigger.
        if fault.kind != SwarmKind::Restore {
            planned.trigger = self.trigger(fault, previous);
        }

        // A fault that waits for the cluster's reaction to the previous fault must be armed at
        // once.
        let awaits_reaction = matches!(
            planned.trigger,
            Some(Trigger::Leadership | Trigger::Election | Trigger::Recovery)
        );
        if awaits_reaction {
            planned.start = FaultStart::AtOnce;
            // A round fault that targets the leader first waits until there is one, and would then
            // miss the election. So it targets the next node instead.
            if victims == Victims::Leader {
                planned.victims = Victims::Next;
            }
        }

        // If any node can fire the trigger, the fault mostly hits the node that does.
        let fires_on_any_node = awaits_reaction
            || matches!(
                planned.trigger,
                Some(
                    Trigger::Commit | Trigger::Event { filter: EventFilter::CoveragePoint(_), .. }
                )
            );
        let has_few_victims = !matches!(victims, Victims::Majority | Victims::All)
            && fault.count != VictimCount::SelfSelected;
        if fires_on_any_node && has_few_victims && !self.one_in(3) {
            planned.victims = Victims::TriggerNode;
        }

        let has_file_trigger =
            matches!(planned.trigger, Some(Trigger::Event { filter: EventFilter::File(..), .. }));
        if has_file_trigger && fault.count == VictimCount::Any && self.one_in(2) {
            return RoundFault { victims: Victims::Each, ..planned };
        }

        // Add a lag, which delays the victims' messages, mostly to faults that leave memory intact.
        // The node then returns to messages from before it went away.
        let keeps_memory = [SwarmKind::Pause, SwarmKind::Freeze].contains(&fault.kind);
        let lag_chance_eighths = if keeps_memory { 6 } else { 1 };
        if has_few_victims && self.stream.below(8) < lag_chance_eighths {
            planned.lag = pick(self.choices, |choice| weight_if(choice.delays(), 1), self.stream);
            // The lag already puts messages in flight, so the fault need not wait for activity.
            if planned.lag.is_some() && !fires_on_any_node {
                planned.trigger = None;
            }
        }
        planned
    }

    /// Picks by weight which nodes a fault will hit, such as "the leader".
    fn victims(&mut self, fault: FaultChoice, position: RoundPosition) -> Victims {
        let minority_weight = match fault.count {
            VictimCount::All | VictimCount::SelfSelected => return Victims::All,
            VictimCount::Majority => return Victims::Majority,
            VictimCount::One => 0,
            VictimCount::Few if fault.kind == SwarmKind::Sides => 8,
            VictimCount::Few | VictimCount::Any => 1,
        };
        // Only a kill of all shows whether anything is on disk, and not just in other replicas.
        let all_weight = if fault.kind == SwarmKind::Crash { 10 } else { 4 };
        let allows_many = fault.count == VictimCount::Any;
        let has_roles = self.scope.reports_role(Role::Leader);
        let is_follow_up = position == RoundPosition::FollowUp;

        let weights = [
            (Victims::Leader, weight_if(has_roles, 10)),
            (Victims::Follower, weight_if(has_roles, 2)),
            (Victims::FormerLeader, weight_if(has_roles && is_follow_up, 1)),
            (Victims::Any, if has_roles { 2 } else { 12 }),
            (Victims::Same, weight_if(is_follow_up, 8)),
            (Victims::Next, weight_if(is_follow_up, 4)),
            (Victims::Minority, minority_weight),
            (Victims::Majority, weight_if(allows_many, 1)),
            (Victims::All, weight_if(allows_many, all_weight)),
        ];
        choose(self.stream, &weights)
    }

    /// Picks by weight how long a fault lasts, relative to the time that a failover takes.
    fn length(&mut self, fault: FaultChoice, victims: Victims) -> FaultLength {
        use FaultLength::{Long, Medium, Moment, Short};

        let hits_most_nodes =
            matches!(victims, Victims::All | Victims::Majority) || self.scope.cluster.size() == 1;
        let weights: &[_] = if !fault.restarts() {
            // Such a fault matters mostly if it outlasts the timeouts.
            &[(Short, 1), (Medium, 6), (Long, 2)]
        } else if hits_most_nodes {
            // While most nodes are down, nothing happens.
            &[(Moment, 4), (Short, 3), (Medium, 1)]
        } else {
            // A restart matters at any length.
            &[(Moment, 3), (Short, 2), (Medium, 3), (Long, 1)]
        };
        choose(self.stream, weights)
    }

    /// Picks by weight the event that a fault waits for, such as an election; `None` if it does not
    /// wait. A count in the trigger is an upper bound: `DiskOperation(32)` stands for a random one
    /// of the next 32 disk operations.
    fn trigger(&mut self, fault: FaultChoice, previous: Option<&RoundFault>) -> Option<Trigger> {
        let scope = self.scope;
        let is_black_box = scope.system.host.is_black_box();
        let has_claims = scope.system.host.has_claims();
        let restarts = fault.restarts();

        // A round fault waits for an election or a recovery only if the one before it may
        // cause one.
        let may_depose = previous.is_some_and(|previous| {
            (previous.fault.silences() || previous.fault.is_partition)
                && previous.victims != Victims::Follower
        });
        let expects_leader = may_depose && scope.reports_role(Role::Leader);
        let expects_candidate = may_depose && scope.reports_role(Role::Candidate);
        let expects_recovery = previous.is_some_and(|previous| previous.fault.restarts());

        let upon = |filter, nth| Some(Trigger::Event { filter, node: None, nth });
        let file = |action| upon(EventFilter::File("*", Some(action)), 2);
        let points = scope.system.coverage_points.concat();
        let point = self.stream.pick(&points);
        let coverage_point = point.and_then(|point| upon(EventFilter::CoveragePoint(point), 2));

        let weights = [
            (None, if is_black_box { 3 } else { 10 }),
            (Some(Trigger::Leadership), weight_if(expects_leader, 12)),
            (Some(Trigger::Election), weight_if(expects_candidate, 4)),
            (Some(Trigger::Recovery), weight_if(has_claims && expects_recovery, 6)),
            (Some(Trigger::Commit), weight_if(has_claims, if expects_leader { 9 } else { 3 })),
            (coverage_point, weight_if(has_claims, 3)),
            (Some(UPON_REPLY), 3),
            (upon(EventFilter::Message(TCP_DATA), 12), weight_if(is_black_box, 12)),
            (Some(Trigger::DiskOperation(32)), if restarts { 6 } else { 1 }),
            // File triggers are rarer for simulated nodes, where matching every path is expensive.
            (file(DiskAction::Sync), weight_if(restarts, 1)),
            (file(DiskAction::Rename), weight_if(restarts, if is_black_box { 6 } else { 1 })),
            (file(DiskAction::Remove), weight_if(restarts, if is_black_box { 4 } else { 1 })),
        ];
        choose(self.stream, &weights)
    }
}

/// The weight of an alternative that is possible only under a condition.
const fn weight_if(is_possible: bool, weight: u64) -> u64 {
    if is_possible { weight } else { 0 }
}

impl fmt::Display for RoundPlan {
    /// For example: `crash (the leader, short); afterwards 2 times pause (the next node, long)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, same) in self.round_faults.chunk_by(PartialEq::eq).enumerate() {
            f.write_str(match same[0].start {
                _ if index == 0 => "",
                FaultStart::AtOnce => "; then ",
                FaultStart::Meanwhile => "; meanwhile ",
                FaultStart::Afterwards => "; afterwards ",
            })?;
            if same.len() > 1 {
                write!(f, "{} times ", same.len())?;
            }
            write!(f, "{}", same[0])?;
        }
        Ok(())
    }
}

impl fmt::Display for RoundFault {
    /// For example: `pause and slow-link (the leader, medium, upon a commit)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let victims = match self.victims {
            _ if self.fault.count == VictimCount::SelfSelected && self.fault.stated().is_some() => {
                "as stated"
            }
            _ if self.fault.count == VictimCount::SelfSelected => "random nodes",
            Victims::Leader => "the leader",
            Victims::Follower => "a follower",
            Victims::FormerLeader => "the former leader",
            Victims::Any => "any node",
            Victims::Same => "the last victim",
            Victims::Next => "the next node",
            Victims::TriggerNode => "the node of the trigger",
            Victims::Minority => "a minority",
            Victims::NextMinority => "another minority",
            Victims::Majority => "a majority",
            Victims::All => "all",
            Victims::Each => "each node",
        };
        let length = match self.length {
            FaultLength::Moment => "for a moment",
            FaultLength::Short => "short",
            FaultLength::Medium => "medium",
            FaultLength::Long => "long",
            FaultLength::Outage | FaultLength::Probe(_) => "very long",
        };
        let lag = self.lag.map(|lag| format!(" and {}", lag.name)).unwrap_or_default();
        write!(f, "{}{lag} ({victims}, {length}", self.fault.name)?;

        let upon = match self.trigger {
            None => return f.write_str(")"),
            Some(Trigger::Commit) => "a commit",
            Some(Trigger::Election) => "an election",
            Some(Trigger::Leadership) => "a new leader",
            Some(Trigger::Recovery) => "a recovery",
            Some(Trigger::Event { filter, .. }) => match filter {
                EventFilter::CoveragePoint(text)
                | EventFilter::Message(text)
                | EventFilter::Log(text) => text,
                EventFilter::File(_, Some(DiskAction::Sync)) => "a sync",
                EventFilter::File(_, Some(DiskAction::Rename)) => "a rename",
                EventFilter::File(..) => "the removal of a file",
            },
            Some(Trigger::DiskOperation(_) | Trigger::Action { .. }) => "a disk operation",
        };
        write!(f, ", upon {upon})")
    }
}
