//! Runs the rounds of a swarm at the pace of the cluster. A *swarm* is one seed's plan of random
//! faults, and a *round* is a short sequence of faults in it.
//!
//! The scheduler polls the cluster several times per *reaction time*: the time that the cluster
//! needs to recover from the loss of a node. It keeps measuring that time, because a fault that is
//! too short tests no failover, and a fault that is too long wastes the run.
//!
//! Every poll is offset by random nanoseconds, so that faults do not tie with other events. Then it
//! does not matter whether a fault was queued during the run or, in a replay, before it.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::sort_by_key;
use elara_base::primitives::time::Instant;

use crate::world::cluster::NodeName;
use crate::world::fault::{
    ConcreteFault, EventFilter, MachineFault, ScheduledFault, Target, Trigger,
};
use crate::world::nemesis::STREAM_IDS_PER_GENERATOR;
use crate::world::nemesis::swarm::kinds::VictimCount;
use crate::world::nemesis::swarm::lag;
use crate::world::nemesis::swarm::overtime::{FailoverSearch, Overtime};
use crate::world::nemesis::swarm::round::{self, FaultLength, FaultStart, RoundFault, Victims};
use crate::world::nemesis::swarm::sampler::FaultSampler;
use crate::world::nemesis::swarm::{Pace, Swarm, stream_of};

/// The maximum number of rounds in a run. More would make failures slow to shrink.
const ROUNDS_MAX: u32 = 200;

/// The longest wait for clients to be served again, in reaction times.
const RECOVERY_TIMEOUT_REACTIONS: u32 = 8;
/// The longest wait for a leader or a trigger, in reaction times.
const FAULT_TIMEOUT_REACTIONS: u32 = 2;

/// The polling rate while the scheduler waits for the cluster.
const POLLS_PER_REACTION: u32 = 16;
/// The range of the random offset of each poll.
const POLL_JITTER_NANOS: u64 = 10_000;

/// The measured reaction time exceeds its prior estimate by at most this factor.
const REACTION_GROWTH_MAX: u32 = 8;

/// One minority in this many consists of random nodes. The others include the leader.
const RANDOM_MINORITY_ONE_IN: u64 = 3;

/// The state of the run that the scheduler can observe.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterView<'a> {
    /// The current time. All times in this view count from the end of the set-up.
    pub now: Instant,
    pub leader: Option<NodeId>,
    pub former_leader: Option<NodeId>,
    /// When the last leader was elected, if there ever was one.
    pub elected: Option<Instant>,
    /// When the leader of a group last became another node.
    pub failed_over: Option<Instant>,
    /// The latest invocation of an update that has succeeded.
    pub updated: Option<Instant>,
    /// The oldest among the active clients' latest answered invocations. Clients that have never
    /// had an answer are ignored.
    pub served: Option<Instant>,
    /// The start and the nodes of the latest round fault's main fault; `None` until that fault
    /// begins.
    pub last_fault: Option<(Instant, &'a [NodeId])>,
    /// The time until the last timer of any node fires, if the timers are those of the protocol.
    pub longest_timer: Option<Duration>,
    /// Whether any fault waits for its trigger.
    pub is_armed: bool,
    /// Whether any random fault has taken effect.
    pub has_taken_effect: bool,
}

/// The event that the scheduler is waiting for.
#[derive(Clone, Copy, Debug)]
enum Wait {
    /// Clients are served again, after faults that end at this time.
    Recovery(Instant),
    /// The next round fault becomes due at this time.
    NextFault(Instant),
    /// The main fault of this round fault begins. It is due at this time, but may wait for a
    /// trigger.
    MainFault(Instant, RoundFault),
}

impl Wait {
    /// The time before which there is nothing to do.
    const fn due(self) -> Instant {
        let (Self::Recovery(due) | Self::NextFault(due) | Self::MainFault(due, _)) = self;
        due
    }
}

/// Turns a swarm's rounds into scheduled faults, one round fault at a time.
pub struct RoundScheduler {
    swarm: Swarm,
    stream: Stream,
    wait: Wait,
    /// The current estimate of the reaction time.
    reaction: Duration,
    /// The prior estimate, which bounds `reaction` from below and above.
    reaction_prior: Duration,
    /// `None` when the end of the window is final.
    overtime: Option<Overtime>,
    rounds_begun: u32,
    /// The rest of the current round.
    round_faults: VecDeque<RoundFault>,
    /// The victims of the latest round fault.
    victims: Vec<NodeId>,
    /// The length of the latest round fault's main fault.
    fault_length: Duration,
    /// The length of the latest round fault's longest fault, which may be a message delay.
    longest_length: Duration,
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

impl RoundScheduler {
    pub fn new(swarm: Swarm) -> Self {
        Self {
            stream: stream_of(swarm.seed, "the player"),
            wait: Wait::Recovery(swarm.scope.window.from),
            reaction: swarm.scope.reaction(),
            reaction_prior: swarm.scope.reaction(),
            overtime: swarm.may_force_failover().then(|| Overtime::new(swarm.scope.window.from)),
            rounds_begun: 0,
            round_faults: VecDeque::new(),
            victims: Vec::new(),
            fault_length: Duration::ZERO,
            longest_length: Duration::ZERO,
            busy_until: Instant::ZERO,
            needs_repair: false,
            measuring: None,
            has_seen_leader: false,
            overdue: Vec::new(),
            // Lower ids belong to the scenario's own faults and to `Swarm::fixed_faults`.
            next_stream_id: 2 * STREAM_IDS_PER_GENERATOR,
            swarm,
        }
    }

    /// Advances the current *round*, a short sequence of faults. Returns the faults to append to
    /// the schedule, main fault first, and the delay until the next poll. All faults are due in the
    /// future, and before the recovery phase.
    pub fn poll(&mut self, view: &ClusterView<'_>) -> (Vec<ScheduledFault>, Duration) {
        self.measure_reaction(view);
        // The run is prolonged until it has seen a failover. A slow one becomes the new estimate.
        if let Some(overtime) = &self.overtime
            && let FailoverSearch::Over(took) =
                overtime.check_for_failover(view, &mut self.swarm.scope.window)
        {
            self.overtime = None;
            if let Some(took) = took.filter(|took| *took > self.reaction_prior) {
                self.reaction_prior = took;
                self.reaction = took;
            }
        }

        let mut faults = match self.wait {
            _ if self.swarm.bad_network.is_some() => self.begin_bad_network(view),
            wait if view.now < wait.due() => Vec::new(),
            Wait::Recovery(since) => self.await_recovery(since, view),
            Wait::NextFault(due) => self.run_next_fault(due, view),
            Wait::MainFault(due, planned) => {
                self.await_fault_start(due, planned, view);
                Vec::new()
            }
        };

        // So far, the times of the faults count from this poll. Make them absolute.
        let scope = &self.swarm.scope;
        for scheduled in &mut faults {
            scheduled.at = view.now + scheduled.at.since(Instant::ZERO) + Duration::from_nanos(1);
            scheduled.stream_id = Some(self.next_stream_id);
            scheduled.can_be_held_back = true;
            scheduled.fault.spare(&scope.cluster);
            self.next_stream_id += 1;
        }

        let delay = self.poll_delay(view.now);
        if let Some(overtime) = &mut self.overtime {
            overtime.keep_window_open(&mut self.swarm.scope.window, &faults, view.now + delay);
        }
        faults.retain(|fault| fault.at < self.end());
        (faults, delay)
    }

    /// The time until the next poll. The scheduler sleeps until its next deadline, unless it is
    /// watching the cluster.
    fn poll_delay(&mut self, now: Instant) -> Duration {
        let due = self.wait.due();
        let interval = self.reaction / POLLS_PER_REACTION;
        let delay = if due < now {
            interval
        } else if self.measuring.is_some() {
            due.since(now).min(interval)
        } else {
            due.since(now)
        };
        // Faults are due 1 ns after a poll at the earliest, so the next poll waits at least 2 ns.
        // The jitter keeps faults from tying with other events.
        delay + Duration::from_nanos(2 + self.stream.below(POLL_JITTER_NANOS))
    }

    /// The start of the recovery phase. A poll may postpone it.
    pub const fn end(&self) -> Instant {
        self.swarm.scope.window.to
    }

    /// Schedules this seed's bad network, at the first poll: loss, duplication and delay on all
    /// links between nodes. The delays scale with the nodes' timeout, as guessed from their timers.
    fn begin_bad_network(&mut self, view: &ClusterView<'_>) -> Vec<ScheduledFault> {
        let bad_network = self.swarm.bad_network.take().expect("the seed has drawn it");
        // The longest timer may be for housekeeping, so the guess stays near the reaction time.
        let timeout = view.longest_timer.unwrap_or(self.reaction);
        let timeout = timeout.clamp(self.reaction / 4, self.reaction * 4);

        let scope = &self.swarm.scope;
        let start = Instant::ZERO + scope.window.from.since(view.now);
        vec![ScheduledFault::new(start, bad_network.fault(scope, timeout))]
    }

    /// Updates the estimated reaction time. A cluster has reacted when it has a new leader or, if
    /// it reports no leaders, when it accepts updates again.
    fn measure_reaction(&mut self, view: &ClusterView<'_>) {
        let reaction_max = self.reaction_prior * REACTION_GROWTH_MAX;
        if let Some(elected) = view.elected
            && !self.has_seen_leader
        {
            self.has_seen_leader = true;
            // Faults that overlap leave nothing to measure. The first election takes about as long.
            if self.swarm.pace == Pace::Independent {
                self.reaction =
                    elected.since(Instant::ZERO).clamp(self.reaction_prior, reaction_max);
            }
        }

        // The estimate moves halfway to each new measurement.
        let Some((from, to)) = self.measuring else { return };
        let has_reacted = view.elected.or(view.updated) > Some(from);
        let took = if has_reacted {
            view.now.since(from)
        } else if to <= view.now {
            // The fault has ended without a reaction, so its length is only a lower bound.
            to.since(from).max(self.reaction)
        } else {
            return;
        };

        self.reaction = ((self.reaction + took) / 2).clamp(self.reaction_prior / 2, reaction_max);
        self.measuring = None;
    }

    /// Queues the next round of faults when clients are served again after `since`, or when that
    /// wait times out. After the first round, only `AfterRecovery` waits for them. It returns no
    /// fault, except a restart of the nodes that a disk error may have stopped.
    fn await_recovery(&mut self, since: Instant, view: &ClusterView<'_>) -> Vec<ScheduledFault> {
        if std::mem::take(&mut self.needs_repair) {
            return vec![ScheduledFault::new(
                Instant::ZERO,
                ConcreteFault::Restart { target: Target::All },
            )];
        }

        // A timeout of zero means that there is nothing to wait for.
        let span = self.swarm.scope.span();
        let waited = view.now.since(since);
        let timeout = match view.served {
            _ if self.rounds_begun > 0 && self.swarm.pace != Pace::AfterRecovery => Duration::ZERO,
            Some(served) if since <= served => Duration::ZERO,
            Some(_) => self.reaction * RECOVERY_TIMEOUT_REACTIONS,
            None => self.reaction / 2,
        };

        if waited >= timeout.min(span / 4) {
            let longest = (self.reaction * self.swarm.rest_quarters_max / 4).min(span / 8);
            let rest = self.stream.duration(Duration::ZERO, longest);
            // This spacing keeps the number of rounds within `ROUNDS_MAX`.
            let earliest = self.swarm.scope.window.from + span / ROUNDS_MAX * self.rounds_begun;
            self.wait = Wait::NextFault(earliest.max(view.now + rest));
            self.begin_round(view);
        }
        Vec::new()
    }

    /// Queues the next *round*, a short sequence of faults. Three special ones take precedence over
    /// the seed's own: a probe, which silences the leader to force a failover; the seed's long
    /// outage, as the first round; and a common fault as a fallback, if none has had an effect yet.
    fn begin_round(&mut self, view: &ClusterView<'_>) {
        let Swarm { rounds, outage, choices, .. } = &self.swarm;
        let probe = self.overtime.as_mut().and_then(Overtime::next_probe);
        let special = match (probe, self.rounds_begun) {
            (Some(length), _) => round::probe(choices, length, &mut self.stream),
            (_, 0) => outage.clone().map(|(round, _)| round),
            _ if view.has_taken_effect => None,
            _ => round::fallback(choices, &mut self.stream),
        };

        let turn = match self.swarm.pace {
            Pace::Independent => self.stream.below(rounds.len() as u64) as usize,
            Pace::AfterRecovery | Pace::AfterFaults => self.rounds_begun as usize % rounds.len(),
        };
        self.round_faults = special.unwrap_or_else(|| rounds[turn].clone()).round_faults.into();
        assert!(!self.round_faults.is_empty(), "a round has a fault");
        self.rounds_begun += 1;
    }

    /// The longest time that a planned fault waits for a leader to hit, or for its trigger.
    fn fault_timeout(&self) -> Duration {
        (self.reaction * FAULT_TIMEOUT_REACTIONS).min(self.swarm.scope.span() / 6)
    }

    /// Turns the next round fault, such as "crash the leader", into faults with
    /// concrete nodes and lengths. Returns none while the round fault waits for a leader to target.
    fn run_next_fault(&mut self, due: Instant, view: &ClusterView<'_>) -> Vec<ScheduledFault> {
        let mut planned = self.round_faults[0];
        let lacks_leader =
            planned.victims == Victims::Leader && view.leader.is_none() && view.elected.is_some();
        if lacks_leader && view.now < due + self.fault_timeout() {
            return Vec::new();
        }
        self.round_faults.pop_front();

        if !view.is_armed {
            self.overdue.clear();
        }
        // If an earlier fault still waits for the same trigger, this one does not wait. Otherwise
        // both would begin together.
        planned.trigger = planned.trigger.filter(|trigger| !self.overdue.contains(trigger));

        // Nobody replaces a leader that has a majority, so it is cut off without a wait.
        let is_cut_off = |leader| self.victims.contains(&leader) && view.now < self.busy_until;
        if planned.victims == Victims::NextMinority
            && view.leader.is_some_and(|leader| !is_cut_off(leader))
        {
            planned.trigger = None;
        }

        self.victims = self.find_victims(&planned, view);
        let length = self.draw_length(planned.length, view.now);
        let victims = self.victims.clone();
        let faults: Vec<_> = match planned.victims {
            Victims::Each => {
                victims.chunks(1).flat_map(|one| self.build_faults(&planned, one, length)).collect()
            }
            _ => self.build_faults(&planned, &victims, length),
        };
        assert!(!faults.is_empty(), "rounds use only fault kinds that are possible");

        self.fault_length = length;
        self.longest_length =
            faults.iter().filter_map(|fault| fault.lasts).fold(length, Duration::max);
        self.wait = Wait::MainFault(view.now + faults[0].at.since(Instant::ZERO), planned);
        self.measuring = None;
        faults
    }

    /// Checks whether the fault of `planned` has begun, and if so, sets the time of the next one.
    /// If the fault should cause a failover, it also starts to measure how long the cluster takes.
    fn await_fault_start(&mut self, due: Instant, planned: RoundFault, view: &ClusterView<'_>) {
        assert!(due <= view.now, "a fault is awaited only once it is due");
        let length = self.fault_length;
        let Some((began, nodes)) = view.last_fault else {
            // Even without a trigger, a power failure may wait for unsynced data.
            let may_wait = planned.trigger.is_some() || planned.fault.cuts_power();
            if !may_wait || due + self.fault_timeout() <= view.now {
                self.stop_waiting(due, planned, view);
            }
            return;
        };

        // An empty list stood for the node on which the trigger fires, which is known now.
        if self.victims.is_empty() {
            self.victims = nodes.to_vec();
        }
        if matches!(planned.length, FaultLength::Probe(_))
            && let Some(overtime) = &mut self.overtime
        {
            overtime.on_probe(began, length);
        }

        // Measure the reaction to the loss of one node of three or more, if no other fault is
        // active. It must be the leader, unless the cluster accepts updates without reporting one.
        let needs_failover = self.swarm.pool.len() >= 3
            && self.victims.len() == 1
            && (planned.victims == Victims::Leader
                || view.elected.is_none() && view.updated.is_some());
        if needs_failover && planned.fault.silences() && self.busy_until <= began {
            self.measuring = Some((began, began + length));
        }
        self.busy_until = self.busy_until.max(began + self.longest_length);

        // Anything from a whole reaction time down to 1/128 of it.
        let soon = self.reaction / (1 << self.stream.below(8));
        let (least, most) = match self.round_faults.front().map(|next| next.start) {
            None => {
                self.wait = Wait::Recovery(self.next_round_from(planned, began));
                return;
            }
            Some(FaultStart::AtOnce) => (Duration::ZERO, soon / 16),
            Some(FaultStart::Meanwhile) => (Duration::ZERO, length),
            Some(FaultStart::Afterwards) => (length, length + soon),
        };
        self.wait = Wait::NextFault(view.now.max(began + self.stream.duration(least, most)));
    }

    /// Handles a fault that has not begun in time. If it still waits for its trigger, it stays
    /// armed, and the round fault runs again without a trigger. Otherwise the round ends.
    fn stop_waiting(&mut self, due: Instant, planned: RoundFault, view: &ClusterView<'_>) {
        self.wait = match planned.trigger {
            Some(trigger) if view.is_armed => {
                self.overdue.push(trigger);
                // Without the trigger, the round fault's repetitions would all begin together.
                self.round_faults.retain(|later| *later != planned);
                self.round_faults.push_front(planned);
                Wait::NextFault(view.now)
            }
            _ => Wait::Recovery(self.next_round_from(planned, due)),
        };
    }

    /// The earliest start of the next *round* (sequence of faults), if `planned`, the last of this
    /// one, was due at `began`. Only at the `Independent` pace may rounds overlap.
    fn next_round_from(&self, planned: RoundFault, began: Instant) -> Instant {
        // Even independent rounds wait for the end of a probe or an outage, and for the last disk
        // error, after which stopped nodes are restarted.
        let is_long = matches!(planned.length, FaultLength::Probe(_) | FaultLength::Outage);
        if self.swarm.pace == Pace::Independent && !is_long && !self.needs_repair {
            began
        } else {
            self.busy_until.max(began)
        }
    }

    /// Builds the concrete faults for a planned one: the main fault first, then any message delays
    /// or heal that go with it. Their times count from the start of `planned`.
    fn build_faults(
        &mut self,
        planned: &RoundFault,
        victims: &[NodeId],
        length: Duration,
    ) -> Vec<ScheduledFault> {
        let trigger = planned.trigger.map(|trigger| self.resolve_trigger(trigger, victims));
        let mut sampler = FaultSampler::new(&self.swarm.scope, planned.variant, victims, length);
        let mut faults = planned.fault.draw(&mut sampler);
        if let Some(kind) = planned.lag {
            lag::surround(&mut faults, kind, &sampler, trigger.is_some());
        }

        if planned.victims == Victims::NextMinority {
            // The old partition ends first.
            faults[0].at = faults[0].at + Duration::from_nanos(1);
            faults.push(ScheduledFault::new(
                Instant::ZERO,
                ConcreteFault::Heal { target: Target::All },
            ));
        }

        for scheduled in &mut faults {
            scheduled.trigger = trigger;
            match &mut scheduled.fault {
                // The trigger chooses the moment, so the failure must not wait for unsynced data.
                ConcreteFault::PowerFailure(failure) if trigger.is_some() => {
                    failure.aim = Duration::ZERO;
                }
                ConcreteFault::Machine { effect: MachineFault::Disk(disk), .. } => {
                    self.needs_repair |= disk.reports_errors();
                }
                _ => {}
            }
        }
        faults
    }

    /// Selects the victims of a round fault. An empty list stands for the node on which the trigger
    /// fires. If no node has the requested role, a random node is selected.
    fn find_victims(&mut self, planned: &RoundFault, view: &ClusterView<'_>) -> Vec<NodeId> {
        // Most victims come from the seed's pool, which may hold only one kind of server. `exposed`
        // has all nodes that random faults may hit.
        let exposed = || self.swarm.scope.cluster.exposed();
        let (mut nodes, victims) = match planned.fault.count {
            VictimCount::All | VictimCount::SelfSelected => return exposed(),
            VictimCount::Majority => (exposed(), Victims::Majority),
            _ if matches!(planned.length, FaultLength::Probe(_)) => (exposed(), planned.victims),
            _ => (self.swarm.pool.clone(), planned.victims),
        };
        let last = self.victims.last();
        let next = *nodes.iter().find(|node| Some(*node) > last).unwrap_or(&nodes[0]);
        let includes_leader = !self.stream.one_in(RANDOM_MINORITY_ONE_IN);

        // The stable sort moves the preferred nodes to the front, and keeps the others shuffled.
        self.stream.shuffle(&mut nodes);
        let is_leader = |node| view.leader == Some(node);
        let is_preferred = |node| match victims {
            Victims::Follower => !is_leader(node),
            Victims::FormerLeader => view.former_leader == Some(node),
            Victims::Same => self.victims.contains(&node),
            Victims::Next => node == next,
            Victims::Minority if includes_leader => is_leader(node),
            // The next leader comes from the other side of the current partition.
            Victims::NextMinority if planned.trigger.is_some() => !self.victims.contains(&node),
            Victims::Leader | Victims::NextMinority => is_leader(node),
            _ => true,
        };
        sort_by_key(&mut nodes, |&node| !is_preferred(node));

        nodes.truncate(match victims {
            Victims::TriggerNode if planned.trigger.is_some() => 0,
            Victims::Minority | Victims::NextMinority => ((nodes.len() - 1) / 2).max(1),
            Victims::Majority => nodes.len() / 2 + 1,
            Victims::All | Victims::Each => nodes.len(),
            _ => 1,
        });
        nodes.sort_unstable();
        nodes
    }

    /// Picks a random duration for a relative length such as `Short`. Most lengths scale with the
    /// *reaction time*: how long the cluster needs to recover from the loss of a node.
    fn draw_length(&mut self, length: FaultLength, now: Instant) -> Duration {
        let reaction = self.reaction;
        let scope = &self.swarm.scope;
        let (least, most) = match length {
            FaultLength::Moment => (reaction / 1_000, reaction / (16 << self.stream.below(4))),
            FaultLength::Short => (reaction / 8, reaction),
            FaultLength::Medium => (reaction, reaction * 5 / 2),
            FaultLength::Long => (reaction * 5 / 2, reaction * 8),
            FaultLength::Probe(length) => return self.stream.duration(length, length * 9 / 8),
            FaultLength::Outage => {
                let (_, whole) = self.swarm.outage.as_ref().expect("the round is its outage");
                let left = scope.window.to.since(now);
                let length = if *whole < left { *whole } else { scope.span() / 2 };
                return self.stream.duration(length * 7 / 8, length).max(reaction);
            }
        };

        let most = most.min(scope.span() / 2).max(Duration::from_nanos(2));
        self.stream.duration(least.min(most / 2), most).max(Duration::from_nanos(1))
    }

    /// Replaces the trigger's count, an upper bound, by a random one: "within 32 disk operations"
    /// may become "at the 7th". If there is a single victim, only that node's messages and files
    /// fire the trigger.
    fn resolve_trigger(&mut self, mut trigger: Trigger, victims: &[NodeId]) -> Trigger {
        if let Trigger::DiskOperation(nth) | Trigger::Event { nth, .. } = &mut trigger {
            assert!(*nth > 0, "triggers count from 1");
            *nth = 1 + self.stream.below(*nth);
        }
        if let [victim] = victims
            && let Trigger::Event { filter, node, .. } = &mut trigger
            && !matches!(filter, EventFilter::CoveragePoint(_))
        {
            *node = Some(NodeName::Fixed(*victim));
        }
        trigger
    }
}
