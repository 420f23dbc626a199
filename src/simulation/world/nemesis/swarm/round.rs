//! A round: a few faults that belong together. Each step says who is struck, when, by what, and for
//! how long. Most rounds are drawn step by step; the modules below set a scene first.

mod command;
mod failover;
mod stall;

use std::fmt;
use std::time::Duration;

use elara_base::node::disk::DiskAction;
use elara_base::primitives::random::Stream;
use elara_base::primitives::role::Role;
use elara_base::system::deployment::TCP_DATA;

use crate::world::fault::{Trigger, TriggerSign};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::dice::choose;
use crate::world::nemesis::swarm::kinds::{SwarmKind, VictimCount};
use crate::world::nemesis::swarm::{Pace, SwarmScope};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundPlan {
    pub steps: Vec<RoundStep>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundStep {
    pub strike: FaultChoice,
    /// The kind of delay with which the strike is [surrounded](super::lag::surround).
    pub lag: Option<FaultChoice>,
    /// Selects the strengths and modes of both.
    pub variant: u64,
    pub victims: Victims,
    pub cue: Cue,
    /// From its cue on, it waits for this. A count in it is the maximum of what each play draws.
    pub trigger: Option<Trigger>,
    pub length: StepLength,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victims {
    Leader,
    Follower,
    FormerLeader,
    Any,
    /// Those of the step before.
    Same,
    /// The node after those, in a circle.
    Next,
    /// The node of the trigger.
    There,
    Minority,
    Majority,
    All,
    /// All, each at its own trigger: replicas often take the same step at about the same time.
    Each,
}

/// The beginning of a step, relative to the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cue {
    AtOnce,
    Meanwhile,
    /// Soon after its end, while its victims recover or catch up.
    Afterwards,
}

/// The length of a fault, relative to the time that the cluster needs to react.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepLength {
    Moment,
    Below,
    Near,
    Above,
    /// So long that retries run out.
    Outage,
    /// This long, to measure that time.
    Probe(Duration),
}

impl RoundStep {
    fn plain(strike: FaultChoice, victims: Victims, length: StepLength, variant: u64) -> Self {
        Self { strike, lag: None, variant, victims, cue: Cue::AtOnce, trigger: None, length }
    }
}

fn pick(
    choices: &[FaultChoice],
    weight: impl Fn(&FaultChoice) -> u64,
    stream: &mut Stream,
) -> Option<FaultChoice> {
    let weighted: Vec<_> = choices.iter().map(|it| (*it, weight(it))).collect();
    weighted.iter().any(|(_, weight)| *weight > 0).then(|| choose(stream, &weighted))
}

/// A round that takes all servers of a kind away, while their users live on.
pub fn outage(choices: &[FaultChoice], stream: &mut Stream) -> Option<RoundPlan> {
    let weight = |it: &FaultChoice| match it.kind {
        SwarmKind::Crash => 8,
        SwarmKind::Stop | SwarmKind::Isolate | SwarmKind::Freeze | SwarmKind::Pause => 1,
        _ => 0,
    };
    let strike = pick(choices, weight, stream)?;
    let step = RoundStep::plain(strike, Victims::All, StepLength::Outage, stream.word());
    Some(RoundPlan { steps: vec![step] })
}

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

/// A round that silences the leader for this long.
pub fn probe(choices: &[FaultChoice], length: Duration, stream: &mut Stream) -> Option<RoundPlan> {
    let strike = pick(choices, weight_as_probe, stream)?;
    let step = RoundStep::plain(strike, Victims::Leader, StepLength::Probe(length), stream.word());
    Some(RoundPlan { steps: vec![step] })
}

/// A round for a run whose own rounds have had no effect: a common fault that waits for nothing.
pub fn fallback(choices: &[FaultChoice], stream: &mut Stream) -> Option<RoundPlan> {
    let weight = |it: &FaultChoice| if it.must_be_announced() { 0 } else { it.weight.pow(3) };
    let strike = pick(choices, weight, stream)?;
    Some(RoundPlan {
        steps: vec![RoundStep::plain(strike, Victims::Any, StepLength::Near, stream.word())],
    })
}

/// The kinds of rounds of a seed.
pub fn draw_all(
    scope: &SwarmScope,
    choices: &[FaultChoice],
    pace: Pace,
    stream: &mut Stream,
) -> Vec<RoundPlan> {
    // A run of programs has time for only a few rounds, and repeats would waste them. Independent
    // faults need several kinds, so that these meet.
    let counts = if scope.has_programs() || pace == Pace::Independent {
        [(1, 1), (2, 1), (4, 3), (8, 5)]
    } else {
        [(1, 2), (2, 3), (3, 2), (5, 1)]
    };
    let count = choose(stream, &counts);
    // A node without peers has little to fear but restarts.
    let is_alone = scope.cluster.size() == 1;
    let weight = |it: &FaultChoice| it.weight * if is_alone && it.restarts() { 3 } else { 1 };
    let strikes = (0..count).filter_map(|_| pick(choices, weight, stream)).collect();
    let rounds = count + stream.below(2) as usize;
    let mut composer = Composer { scope, choices, strikes, stream };
    let compose = if pace == Pace::Independent { Composer::single_fault } else { Composer::round };
    let mut rounds: Vec<_> =
        (0..rounds).map(|index| compose(&mut composer, index % count)).collect();
    if pace != Pace::Independent && scope.shows(Role::Leader) && composer.one_in(3) {
        // A run of programs has too few rounds to spend half of them on this.
        let times = if scope.has_programs() { 1 } else { rounds.len() };
        rounds.extend((0..times).filter_map(|_| composer.failover()));
    }
    if let Some(round) = composer.interrupted_stall() {
        let times = choose(composer.stream, &[(0, 2), (1, 1), (rounds.len(), 1)]);
        for _ in 0..times {
            let position = composer.stream.below(rounds.len() as u64 + 1) as usize;
            rounds.insert(position, round.clone());
        }
    }
    for command in choices.iter().filter(|choice| choice.is_command()) {
        for _ in 0..choose(composer.stream, &[(0, 1), (1 + count / 3, 2), (1 + count, 1)]) {
            let position = composer.stream.below(rounds.len() as u64 + 1) as usize;
            rounds.insert(position, composer.interrupted_command(*command));
        }
    }
    rounds
}

struct Composer<'a> {
    scope: &'a SwarmScope,
    choices: &'a [FaultChoice],
    /// The kinds with which this seed strikes.
    strikes: Vec<FaultChoice>,
    stream: &'a mut Stream,
}

impl Composer<'_> {
    fn one_in(&mut self, count: u64) -> bool {
        self.stream.below(count) == 0
    }

    /// A step of this kind of fault, if the scenario allows it.
    fn of_kind(
        &mut self,
        kind: SwarmKind,
        victims: Victims,
        length: StepLength,
    ) -> Option<RoundStep> {
        let choice = self.choices.iter().find(|choice| choice.kind == kind)?;
        Some(RoundStep::plain(*choice, victims, length, self.stream.word()))
    }

    fn single_fault(&mut self, index: usize) -> RoundPlan {
        let strike = self.strikes[index];
        let victims = if self.one_in(2) { Victims::Any } else { self.victims(strike, false) };
        let length = self.length(strike, victims);
        RoundPlan { steps: vec![RoundStep::plain(strike, victims, length, self.stream.word())] }
    }

    fn round(&mut self, index: usize) -> RoundPlan {
        let mut steps = Vec::new();
        if self.one_in(3)
            && let Some(weakness) = pick(self.choices, FaultChoice::weight_as_weakness, self.stream)
        {
            let (victims, variant) = (self.victims(weakness, false), self.stream.word());
            let length = if self.one_in(3) { StepLength::Above } else { StepLength::Near };
            steps.push(RoundStep::plain(weakness, victims, length, variant));
        }
        steps.push(self.step(self.strikes[index], steps.last()));
        for _ in 0..choose(
            self.stream,
            &[(0, 4), (1, 3), (2, if self.scope.has_programs() { 1 } else { 3 })],
        ) {
            let strike = *self.stream.pick(&self.strikes).expect("a seed has a kind");
            let step = self.step(strike, steps.last());
            // A rolling fault visits all nodes, and one that waits for a leader meets several.
            let times = match (step.victims, step.trigger) {
                (Victims::Next, _) if step.cue == Cue::Afterwards => {
                    self.scope.cluster.exposed().len().clamp(2, 5) - 1
                }
                (_, Some(Trigger::Leadership | Trigger::Election | Trigger::Commit)) => {
                    1 + self.stream.below(4) as usize
                }
                _ => 1,
            };
            steps.extend(std::iter::repeat_n(step, times));
        }
        RoundPlan { steps }
    }

    fn step(&mut self, strike: FaultChoice, before: Option<&RoundStep>) -> RoundStep {
        let victims = self.victims(strike, before.is_some());
        let length = self.length(strike, victims);
        let mut step = RoundStep::plain(strike, victims, length, self.stream.word());
        if before.is_some() {
            step.cue =
                choose(self.stream, &[(Cue::AtOnce, 1), (Cue::Meanwhile, 4), (Cue::Afterwards, 4)]);
        }
        // These are not due at the beginning of their step.
        if ![SwarmKind::Swizzle, SwarmKind::Restore].contains(&strike.kind) {
            step.trigger = self.trigger(strike, before);
        }
        let is_reaction = matches!(
            step.trigger,
            Some(Trigger::Leadership | Trigger::Election | Trigger::Recovery)
        );
        if is_reaction {
            step.cue = Cue::AtOnce;
            // The wait for a leader would outlast the election.
            if victims == Victims::Leader {
                step.victims = Victims::Next;
            }
        }
        let is_anywhere = is_reaction
            || matches!(
                step.trigger,
                Some(Trigger::Commit | Trigger::Sign { sign: TriggerSign::CoveragePoint(_), .. })
            );
        let is_few = !matches!(victims, Victims::Majority | Victims::All)
            && strike.count != VictimCount::Drawn;
        if is_anywhere && is_few && !self.one_in(3) {
            step.victims = Victims::There;
        }
        let is_at_file =
            matches!(step.trigger, Some(Trigger::Sign { sign: TriggerSign::File(..), .. }));
        if is_at_file && strike.count == VictimCount::Any && self.one_in(2) {
            return RoundStep { victims: Victims::Each, ..step };
        }
        // A node that returns with its memory then gets messages from before it went away.
        let keeps_memory = [SwarmKind::Pause, SwarmKind::Freeze].contains(&strike.kind);
        let eighths = if keeps_memory { 6 } else { 1 };
        if is_few && self.stream.below(8) < eighths {
            step.lag = pick(self.choices, |it| it.delays().into(), self.stream);
            // The lag makes its own moment.
            step.trigger = step.trigger.filter(|_| is_anywhere || step.lag.is_none());
        }
        step
    }

    fn victims(&mut self, strike: FaultChoice, is_sequel: bool) -> Victims {
        let (few, many) = match strike.count {
            VictimCount::All | VictimCount::Drawn => return Victims::All,
            VictimCount::Majority => return Victims::Majority,
            VictimCount::One => (0, 0),
            VictimCount::Few if strike.kind == SwarmKind::Sides => (8, 0),
            VictimCount::Few => (1, 0),
            VictimCount::Any => (1, 1),
        };
        let (roles, sequel) = (u64::from(self.scope.shows(Role::Leader)), u64::from(is_sequel));
        let weights = [
            (Victims::Leader, 10 * roles),
            (Victims::Follower, 2 * roles),
            (Victims::FormerLeader, roles * sequel),
            (Victims::Any, 12 - 10 * roles),
            (Victims::Same, 8 * sequel),
            (Victims::Next, 4 * sequel),
            (Victims::Minority, few),
            (Victims::Majority, many),
            // Only a kill of all shows whether anything is on disk, and not just in other replicas.
            (Victims::All, many * if strike.kind == SwarmKind::Crash { 10 } else { 4 }),
        ];
        choose(self.stream, &weights)
    }

    /// A restart matters at any length, and other faults mostly if they outlast the timeouts. While
    /// most nodes are down, nothing happens.
    fn length(&mut self, strike: FaultChoice, victims: Victims) -> StepLength {
        let is_total =
            matches!(victims, Victims::All | Victims::Majority) || self.scope.cluster.size() == 1;
        let [moment, below, near, above] = match (strike.restarts(), is_total) {
            (true, true) => [4, 3, 1, 0],
            (true, false) => [3, 2, 3, 1],
            (false, _) => [0, 1, 6, 2],
        };
        let weights = [
            (StepLength::Moment, moment),
            (StepLength::Below, below),
            (StepLength::Near, near),
            (StepLength::Above, above),
        ];
        choose(self.stream, &weights)
    }

    /// A step waits for an election or a recovery only if the step before it may cause one.
    fn trigger(&mut self, strike: FaultChoice, before: Option<&RoundStep>) -> Option<Trigger> {
        let scope = self.scope;
        let deposes = before.is_some_and(|it| {
            (it.strike.silences() || it.strike.is_partition) && it.victims != Victims::Follower
        });
        let after_loss_of = |role| u64::from(deposes && scope.shows(role));
        let (servers, claims) =
            (u64::from(scope.servers.is_some()), u64::from(!scope.system.has_setup));
        let (restarts, restarted) = (
            u64::from(strike.restarts()),
            u64::from(before.is_some_and(|it| it.strike.restarts())),
        );
        let sign = |sign, nth| Some(Trigger::Sign { sign, node: None, nth });
        let file = |action| sign(TriggerSign::File("*", Some(action)), 2);
        let coverage_points: Vec<_> =
            scope.system.coverage_points.iter().copied().flatten().copied().collect();
        let point = self
            .stream
            .pick(&coverage_points)
            .and_then(|point| sign(TriggerSign::CoveragePoint(point), 2));
        let weights = [
            (None, 10 - 7 * servers),
            (Some(Trigger::Leadership), 12 * after_loss_of(Role::Leader)),
            (Some(Trigger::Election), 4 * after_loss_of(Role::Candidate)),
            (Some(Trigger::Recovery), 6 * claims * restarted),
            (Some(Trigger::Commit), claims * (3 + 6 * after_loss_of(Role::Leader))),
            (point, 3 * claims),
            (sign(TriggerSign::Message("reply"), 3), 3),
            (sign(TriggerSign::Message(TCP_DATA), 12), 12 * servers),
            (Some(Trigger::DiskOperation(32)), 1 + 5 * restarts),
            // For simulated nodes, the look at the path of each operation is a large cost.
            (file(DiskAction::Sync), restarts),
            (file(DiskAction::Rename), restarts * (1 + 5 * servers)),
            (file(DiskAction::Remove), restarts * (1 + 3 * servers)),
        ];
        choose(self.stream, &weights)
    }
}

impl fmt::Display for RoundPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, same) in self.steps.chunk_by(PartialEq::eq).enumerate() {
            f.write_str(match same[0].cue {
                _ if index == 0 => "",
                Cue::AtOnce => "; then ",
                Cue::Meanwhile => "; meanwhile ",
                Cue::Afterwards => "; afterwards ",
            })?;
            if same.len() > 1 {
                write!(f, "{} times ", same.len())?;
            }
            write!(f, "{}", same[0])?;
        }
        Ok(())
    }
}

impl fmt::Display for RoundStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let victims = match self.victims {
            _ if self.strike.count == VictimCount::Drawn && self.strike.stated().is_some() => {
                "as stated"
            }
            _ if self.strike.count == VictimCount::Drawn => "random nodes",
            Victims::Leader => "the leader",
            Victims::Follower => "a follower",
            Victims::FormerLeader => "the former leader",
            Victims::Any => "any node",
            Victims::Same => "the last victim",
            Victims::Next => "the next node",
            Victims::There => "the node of the trigger",
            Victims::Minority => "a minority",
            Victims::Majority => "a majority",
            Victims::All => "all",
            Victims::Each => "each node",
        };
        let length = match self.length {
            StepLength::Moment => "for a moment",
            StepLength::Below => "short",
            StepLength::Near => "medium",
            StepLength::Above => "long",
            StepLength::Outage | StepLength::Probe(_) => "very long",
        };
        let lag = self.lag.map(|lag| format!(" and {}", lag.name)).unwrap_or_default();
        write!(f, "{}{lag} ({victims}, {length}", self.strike.name)?;
        let upon = match self.trigger {
            None => return f.write_str(")"),
            Some(Trigger::Commit) => "a commit",
            Some(Trigger::Election) => "an election",
            Some(Trigger::Leadership) => "a new leader",
            Some(Trigger::Recovery) => "a recovery",
            Some(Trigger::Sign { sign, .. }) => match sign {
                TriggerSign::CoveragePoint(it)
                | TriggerSign::Message(it)
                | TriggerSign::Log(it) => it,
                TriggerSign::File(_, Some(DiskAction::Sync)) => "a sync",
                TriggerSign::File(_, Some(DiskAction::Rename)) => "a rename",
                TriggerSign::File(..) => "the removal of a file",
            },
            Some(Trigger::DiskOperation(_) | Trigger::Action { .. }) => "a disk operation",
        };
        write!(f, ", upon {upon})")
    }
}
