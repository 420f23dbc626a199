//! Plays the rounds of a swarm at the pace of the cluster.
//!
//! The player looks at the cluster several times in each *reaction time*: the time that the cluster
//! needs to get over the loss of a node. It measures that as it goes, because a fault that is too
//! short tests no failover, and one that is too long wastes the run.
//!
//! All its times have random nanoseconds. So a fault does not tie with another event, and it does
//! not matter whether it was queued during the run or, in a replay, before it.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::Instant;

use crate::world::cluster::NodeName;
use crate::world::fault::{Fault, MachineFault, ScheduledFault, Target, Trigger, TriggerSign};
use crate::world::nemesis::swarm::dice::Dice;
use crate::world::nemesis::swarm::kinds::VictimCount;
use crate::world::nemesis::swarm::overtime::{FailoverSearch, Overtime};
use crate::world::nemesis::swarm::round::{self, Cue, RoundStep, StepLength, Victims};
use crate::world::nemesis::swarm::{Pace, Swarm, lag, stream_of};
use crate::world::nemesis::{STREAM_IDS_PER_GENERATOR, swizzle};

/// The most rounds of a run. More would make its failures slow to shrink.
const ROUNDS_MAX: u32 = 200;

/// The longest waits, in reaction times: for the clients, and for a leader or a trigger.
const RECOVERY_PATIENCE: u32 = 8;
const STRIKE_PATIENCE: u32 = 2;

/// All that the player sees of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterView<'a> {
    /// The time, as the scenario counts it, like all times here.
    pub now: Instant,
    pub leader: Option<NodeId>,
    pub former_leader: Option<NodeId>,
    /// When the last leader was elected, if there ever was one.
    pub elected: Option<Instant>,
    /// When the leader of a group last became another node.
    pub failed_over: Option<Instant>,
    /// The latest invocation of an update that has succeeded.
    pub updated: Option<Instant>,
    /// Each client that is at work has had an answer to an operation from this time or later.
    /// `None` if no such client has ever had one.
    pub served: Option<Instant>,
    /// When the latest strike began, and its nodes; `None` while it waits.
    pub strike: Option<(Instant, &'a [NodeId])>,
    /// Whether any fault waits for its trigger.
    pub is_armed: bool,
    /// Whether any random fault has taken effect.
    pub has_struck: bool,
}

#[derive(Clone, Copy, Debug)]
enum Wait {
    /// For the clients, after faults that end at this time.
    Recovery(Instant),
    /// For the time of the next step.
    Step(Instant),
    /// For the beginning of a strike that is due at this time.
    Strike(Instant, RoundStep),
}

pub struct RoundPlayer {
    swarm: Swarm,
    stream: Stream,
    wait: Wait,
    reaction: Duration,
    /// The reaction time stays near this.
    guess: Duration,
    /// `None` when the end of the window is final.
    overtime: Option<Overtime>,
    rounds_played: u32,
    /// The rest of the current round.
    steps: VecDeque<RoundStep>,
    /// Those of the latest step.
    victims: Vec<NodeId>,
    /// The lengths of its strike, and of its longest fault.
    lengths: (Duration, Duration),
    /// The end of the last fault so far.
    busy_until: Instant,
    /// Whether a node may have stopped itself for a disk error in this round.
    needs_repair: bool,
    /// The span of a fault by which the reaction time is being measured.
    measuring: Option<(Instant, Instant)>,
    has_seen_leader: bool,
    /// The triggers that have not come in time, and for which a fault may still wait.
    overdue: Vec<Trigger>,
    next_stream_id: u64,
}

impl RoundPlayer {
    pub fn new(swarm: Swarm) -> Self {
        Self {
            stream: stream_of(swarm.seed, "the player"),
            wait: Wait::Recovery(swarm.scope.window.from),
            reaction: swarm.scope.reaction(),
            guess: swarm.scope.reaction(),
            overtime: swarm.may_probe().then(|| Overtime::new(swarm.scope.window.from)),
            rounds_played: 0,
            steps: VecDeque::new(),
            victims: Vec::new(),
            lengths: Default::default(),
            busy_until: Instant::ZERO,
            needs_repair: false,
            measuring: None,
            has_seen_leader: false,
            overdue: Vec::new(),
            next_stream_id: 2 * STREAM_IDS_PER_GENERATOR,
            swarm,
        }
    }

    /// Looks at the cluster. Returns the faults to append to the schedule, a strike first, and the
    /// time until the next look. The faults are due later, and within the window.
    pub fn look(&mut self, view: &ClusterView<'_>) -> (Vec<ScheduledFault>, Duration) {
        self.measure_reaction(view);
        if let Some(overtime) = &self.overtime
            && let FailoverSearch::Over(took) = overtime.review(view, &mut self.swarm.scope.window)
        {
            self.overtime = None;
            if let Some(took) = took.filter(|took| *took > self.guess) {
                (self.guess, self.reaction) = (took, took);
            }
        }
        let mut faults = match self.wait {
            Wait::Recovery(due) | Wait::Step(due) | Wait::Strike(due, _) if view.now < due => {
                Vec::new()
            }
            Wait::Recovery(since) => self.await_recovery(since, view),
            Wait::Step(due) => self.play_step(due, view),
            Wait::Strike(due, step) => {
                self.await_strike(due, step, view);
                Vec::new()
            }
        };
        let scope = &self.swarm.scope;
        for scheduled in &mut faults {
            scheduled.at = view.now + scheduled.at.since(Instant::ZERO) + Duration::from_nanos(1);
            (scheduled.stream_id, scheduled.can_be_held_back) = (Some(self.next_stream_id), true);
            scheduled.fault.spare(&scope.cluster);
            self.next_stream_id += 1;
        }
        swizzle::expand(&mut faults, self.swarm.seed, &scope.cluster, scope.window.to);

        let (Wait::Recovery(due) | Wait::Step(due) | Wait::Strike(due, _)) = self.wait;
        let pause = match due.since(view.now) {
            _ if due < view.now => self.reaction / 16,
            left if self.measuring.is_some() => left.min(self.reaction / 16),
            left => left,
        };
        let pause = pause + Duration::from_nanos(2 + self.stream.below(10_000));
        if let Some(overtime) = &mut self.overtime {
            overtime.keep_open(&mut self.swarm.scope.window, &faults, view.now + pause);
        }
        faults.retain(|fault| fault.at < self.end());
        (faults, pause)
    }

    /// The start of the quiet phase. A look may postpone it.
    pub const fn end(&self) -> Instant {
        self.swarm.scope.window.to
    }

    /// A cluster has reacted when it has a new leader or, if it shows none, takes updates again.
    fn measure_reaction(&mut self, view: &ClusterView<'_>) {
        // Faults that overlap leave nothing to measure. The first election takes about as long.
        if let Some(elected) = view.elected
            && !std::mem::replace(&mut self.has_seen_leader, true)
            && self.swarm.pace == Pace::Independent
        {
            self.reaction = elected.since(Instant::ZERO).clamp(self.guess, self.guess * 8);
        }
        let Some((from, to)) = self.measuring else { return };
        let took = if view.elected.or(view.updated) > Some(from) {
            view.now.since(from)
        } else if to <= view.now {
            to.since(from).max(self.reaction)
        } else {
            return;
        };
        self.reaction = ((self.reaction + took) / 2).clamp(self.guess / 2, self.guess * 8);
        self.measuring = None;
    }

    /// Begins the next round when the clients are served again, or have had their time.
    fn await_recovery(&mut self, since: Instant, view: &ClusterView<'_>) -> Vec<ScheduledFault> {
        if std::mem::take(&mut self.needs_repair) {
            return vec![ScheduledFault::new(
                Instant::ZERO,
                Fault::Restart { target: Target::All },
            )];
        }
        let (span, waited) = (self.swarm.scope.span(), view.now.since(since));
        let patience = match view.served {
            _ if self.rounds_played > 0 && self.swarm.pace != Pace::Patient => Duration::ZERO,
            Some(served) if since <= served => Duration::ZERO,
            Some(_) => self.reaction * RECOVERY_PATIENCE,
            None => self.reaction / 2,
        };
        if waited >= patience.min(span / 4) {
            let longest = (self.reaction * self.swarm.rest / 4).min(span / 8);
            let rest = self.stream.duration(Duration::ZERO, longest);
            let earliest = self.swarm.scope.window.from + span / ROUNDS_MAX * self.rounds_played;
            self.wait = Wait::Step(earliest.max(view.now + rest));
            self.begin_round(view);
        }
        Vec::new()
    }

    fn begin_round(&mut self, view: &ClusterView<'_>) {
        let Swarm { rounds, outage, choices, .. } = &self.swarm;
        let probe = self.overtime.as_mut().and_then(Overtime::next_probe);
        let special = match (probe, self.rounds_played) {
            (Some(length), _) => round::probe(choices, length, &mut self.stream),
            (_, 0) => outage.clone().map(|(round, _)| round),
            _ if view.has_struck => None,
            _ => round::fallback(choices, &mut self.stream),
        };
        let turn = match self.swarm.pace {
            Pace::Independent => self.stream.below(rounds.len() as u64) as usize,
            Pace::Patient | Pace::Hasty => self.rounds_played as usize % rounds.len(),
        };
        self.steps = special.unwrap_or_else(|| rounds[turn].clone()).steps.into();
        self.rounds_played += 1;
    }

    fn strike_patience(&self) -> Duration {
        (self.reaction * STRIKE_PATIENCE).min(self.swarm.scope.span() / 6)
    }

    fn play_step(&mut self, due: Instant, view: &ClusterView<'_>) -> Vec<ScheduledFault> {
        let mut step = self.steps[0];
        let lacks_leader =
            step.victims == Victims::Leader && view.leader.is_none() && view.elected.is_some();
        if lacks_leader && view.now < due + self.strike_patience() {
            return Vec::new();
        }
        self.steps.pop_front();
        if !view.is_armed {
            self.overdue.clear();
        }
        // Faults that pile up behind one trigger would all strike together.
        step.trigger = step.trigger.filter(|it| !self.overdue.contains(it));
        self.victims = self.find_victims(&step, view);
        let length = self.draw_length(step.length, view.now);
        let victims = self.victims.clone();
        let faults: Vec<_> = match step.victims {
            Victims::Each => {
                victims.chunks(1).flat_map(|one| self.strike(&step, one, length)).collect()
            }
            _ => self.strike(&step, &victims, length),
        };
        self.lengths =
            (length, faults.iter().filter_map(|it| it.lasts).fold(length, Duration::max));
        self.wait = Wait::Strike(view.now + faults[0].at.since(Instant::ZERO), step);
        self.measuring = None;
        faults
    }

    fn strike(
        &mut self,
        step: &RoundStep,
        victims: &[NodeId],
        length: Duration,
    ) -> Vec<ScheduledFault> {
        let trigger = step.trigger.map(|trigger| self.aim(trigger, victims));
        let mut dice = Dice::new(&self.swarm.scope, step.variant, victims, length);
        let mut faults = step.strike.draw(&mut dice);
        if let Some(kind) = step.lag {
            lag::surround(&mut faults, kind, &dice, trigger.is_some());
        }
        for scheduled in &mut faults {
            scheduled.trigger = trigger;
            match &mut scheduled.fault {
                Fault::PowerFailure(failure) if trigger.is_some() => failure.aim = Duration::ZERO,
                Fault::Machine { effect: MachineFault::Disk(disk), .. } => {
                    self.needs_repair |= disk.reports_errors();
                }
                _ => {}
            }
        }
        faults
    }

    /// Plans the next step as soon as this one has begun. If its trigger does not come, it stays
    /// armed, and is also played without one.
    fn await_strike(&mut self, due: Instant, step: RoundStep, view: &ClusterView<'_>) {
        let (length, longest) = self.lengths;
        let Some((began, nodes)) = view.strike else {
            let may_wait = step.trigger.is_some() || step.strike.cuts_power();
            if !may_wait || due + self.strike_patience() <= view.now {
                self.wait = match step.trigger {
                    Some(trigger) if view.is_armed => {
                        self.overdue.push(trigger);
                        // Without their trigger, its repeats would all strike together.
                        self.steps.retain(|it| *it != step);
                        self.steps.push_front(step);
                        Wait::Step(view.now)
                    }
                    _ => Wait::Recovery(self.next_round_from(step, due)),
                };
            }
            return;
        };
        if self.victims.is_empty() {
            self.victims = nodes.to_vec();
        }
        if let (Some(overtime), StepLength::Probe(_)) = (&mut self.overtime, step.length) {
            overtime.on_probe(began, length);
        }
        let needs_failover = self.swarm.pool.len() >= 3
            && self.victims.len() == 1
            && (step.victims == Victims::Leader
                || view.elected.is_none() && view.updated.is_some());
        if needs_failover && step.strike.silences() && self.busy_until <= began {
            self.measuring = Some((began, began + length));
        }
        self.busy_until = self.busy_until.max(began + longest);
        let soon = self.reaction / (1 << self.stream.below(8));
        let (least, most) = match self.steps.front().map(|next| next.cue) {
            None => return self.wait = Wait::Recovery(self.next_round_from(step, began)),
            Some(Cue::AtOnce) => (Duration::ZERO, soon / 16),
            Some(Cue::Meanwhile) => (Duration::ZERO, length),
            Some(Cue::Afterwards) => (length, length + soon),
        };
        self.wait = Wait::Step(view.now.max(began + self.stream.duration(least, most)));
    }

    /// The earliest time of the next round, if the last step of this one was due at `began`.
    fn next_round_from(&self, step: RoundStep, began: Instant) -> Instant {
        // The cluster needs time to react to these, and a repair must follow the last disk error.
        let is_long = matches!(step.length, StepLength::Probe(_) | StepLength::Outage);
        if self.swarm.pace == Pace::Independent && !is_long && !self.needs_repair {
            began
        } else {
            self.busy_until.max(began)
        }
    }

    /// None stands for the node of the trigger. Any node takes a role that nobody has.
    fn find_victims(&mut self, step: &RoundStep, view: &ClusterView<'_>) -> Vec<NodeId> {
        let exposed = || self.swarm.scope.cluster.exposed();
        let (mut nodes, victims) = match step.strike.count {
            VictimCount::All | VictimCount::Drawn => return exposed(),
            VictimCount::Majority => (exposed(), Victims::Majority),
            _ if matches!(step.length, StepLength::Probe(_)) => (exposed(), step.victims),
            _ => (self.swarm.pool.clone(), step.victims),
        };
        let last = self.victims.last();
        let next = *nodes.iter().find(|node| Some(*node) > last).unwrap_or(&nodes[0]);
        let has_leader = self.stream.below(3) > 0;
        self.stream.shuffle(&mut nodes);
        nodes.sort_by_key(|&node| match victims {
            Victims::Leader => view.leader != Some(node),
            Victims::Follower => view.leader == Some(node),
            Victims::FormerLeader => view.former_leader != Some(node),
            Victims::Same => !self.victims.contains(&node),
            Victims::Next => node != next,
            Victims::Minority => has_leader && view.leader != Some(node),
            _ => false,
        });
        nodes.truncate(match victims {
            Victims::There if step.trigger.is_some() => 0,
            Victims::Minority => ((nodes.len() - 1) / 2).max(1),
            Victims::Majority => nodes.len() / 2 + 1,
            Victims::All | Victims::Each => nodes.len(),
            _ => 1,
        });
        nodes.sort_unstable();
        nodes
    }

    fn draw_length(&mut self, length: StepLength, now: Instant) -> Duration {
        let (reaction, scope) = (self.reaction, &self.swarm.scope);
        let (least, most) = match length {
            StepLength::Moment => (reaction / 1_000, reaction / (16 << self.stream.below(4))),
            StepLength::Below => (reaction / 8, reaction),
            StepLength::Near => (reaction, reaction * 5 / 2),
            StepLength::Above => (reaction * 5 / 2, reaction * 8),
            StepLength::Probe(length) => return self.stream.duration(length, length * 9 / 8),
            StepLength::Outage => {
                let (_, whole) = self.swarm.outage.as_ref().expect("the round is its outage");
                let left = scope.window.to.since(now);
                let length = if *whole < left { *whole } else { scope.span() / 2 };
                return self.stream.duration(length * 7 / 8, length).max(reaction);
            }
        };
        let most = most.min(scope.span() / 2).max(Duration::from_nanos(2));
        self.stream.duration(least.min(most / 2), most).max(Duration::from_nanos(1))
    }

    /// The trigger of one play. Only the messages and files of a single victim count.
    fn aim(&mut self, mut trigger: Trigger, victims: &[NodeId]) -> Trigger {
        if let Trigger::DiskOperation(nth) | Trigger::Sign { nth, .. } = &mut trigger {
            *nth = 1 + self.stream.below(*nth);
        }
        if let (Trigger::Sign { sign, node, .. }, [victim]) = (&mut trigger, victims)
            && !matches!(sign, TriggerSign::CoveragePoint(_))
        {
            *node = Some(NodeName::Fixed(*victim));
        }
        trigger
    }
}
