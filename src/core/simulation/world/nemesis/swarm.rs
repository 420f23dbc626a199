//! Swarm testing: each seed picks its own few kinds of faults, and injects them again and again.
//!
//! # Why each seed has its own mix
//!
//! A single mix of all faults finds fewer bugs than many different mixes. One kind masks another (a
//! node that is down cannot lose its disk), and some bugs need a kind to be *absent*. Source: Groce
//! et al. 2012 (Swarm Testing).
//!
//! # Why faults come in rounds
//!
//! Many bugs need several faults in a certain order: let a follower fall behind, crash the leader,
//! then partition its successor as soon as it is elected. Independent faults rarely line up like
//! that. So a seed generates a few such sequences, called *rounds*. Each *round fault* has a
//! kind, its victims ("the leader"), a length, and perhaps a trigger.
//!
//! # Why the schedule grows during the run
//!
//! Before the run, nobody knows which node will lead or how long a failover takes. So the scheduler
//! polls the cluster, and turns each round fault into concrete faults only when it is due.
//!
//! ```text
//!   before the run:   all fault kinds --> those that are allowed --> this seed's rounds
//!                     kinds.rs            choice.rs                  round.rs
//!
//!   during the run:   fault --> fault --> wait for recovery --> rest --> next round
//!                     scheduler.rs appends the concrete faults to the schedule
//! ```
//!
//! Some seeds also make the whole network bad (`bad_network.rs`). Whether a seed gets rounds at
//! all, or a stepped run, is decided in `src/core/run/experiment.rs`.
//!
//! **Invariant:** the scheduler affects a run only through the fault schedule and the lengths of
//! the phases. A scenario that lists those, and has no nemesis, gives the same run and shrinks like
//! any other.
//!
//! The weights in these modules are heuristics. Changing a weight, the name of a random stream or
//! the order of two draws changes what each seed does, and with it the pinned digests.

mod allowed;
mod choice;
mod commits;
mod sampler;
mod kinds;
mod lag;
mod bad_network;
mod overtime;
mod scheduler;
mod round;
mod socket_faults;

use std::sync::Arc;
use std::time::Duration;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::role::Role;
use elara_base::primitives::time::Instant;
use elara_base::system::Description;
use elara_base::system::SwarmKind;
use elara_base::system::deployment::Deployment;

use crate::world::cluster::{Region, Topology};
use crate::world::fault::{ConcreteFault, MachineFault, ScheduledFault, Target, Trigger};
pub use crate::world::nemesis::swarm::allowed::{AllowedFaults, StepFaults};
use crate::world::nemesis::swarm::bad_network::BadNetwork;
use crate::world::nemesis::swarm::choice::FaultChoice;
pub use crate::world::nemesis::swarm::choice::{SwarmObstacle, obstacle};
pub use crate::world::nemesis::swarm::kinds::ANY_PROCESS;
use crate::world::nemesis::swarm::kinds::{KINDS, VictimCount};
use crate::world::nemesis::swarm::round::{RoundFault, RoundPlan};
pub(crate) use crate::world::nemesis::swarm::sampler::choose;
use crate::world::nemesis::swarm::sampler::{FaultSampler, millis};
pub(crate) use crate::world::nemesis::swarm::scheduler::{ClusterView, RoundScheduler};
use crate::world::nemesis::{FaultWindow, HealScope, STREAM_IDS_PER_GENERATOR};

/// The kinds that `--nemesis swarm` names for a Maelstrom program: those of real servers, except
/// the ones that matter only to TCP.
pub const MAELSTROM_KINDS: &[&str] =
    &["crash", "power-failure", "pause", "partition", "slow-link", "slower", "clock-step"];

/// The name for all kinds that the system must survive.
pub const DEFAULT_KINDS: &str = "default";

/// If there are kinds of servers, one seed in this many takes its victims from all of them. The
/// other seeds target a single kind.
const ALL_SERVER_KINDS_ONE_IN: u64 = 3;

/// Of the seeds that target one kind of server, one in this many has a long outage of that kind.
const OUTAGE_ONE_IN: u64 = 2;
/// Replaces [`OUTAGE_ONE_IN`] if there is no other kind, so that the whole cluster is down.
const TOTAL_OUTAGE_ONE_IN: u64 = 6;
/// The possible lengths of a long outage.
const OUTAGE_SECONDS: [u64; 5] = [8, 16, 32, 64, 128];

/// A kind of server that elects a leader is chosen this many times as often as another.
const REPLICAS_WEIGHT: usize = 6;

/// The initial estimate of the reaction time of simulated nodes.
const NODE_REACTION: Duration = millis(400);
/// The initial estimate of the reaction time of real programs, whose timeouts are seconds.
const PROGRAM_REACTION: Duration = millis(1_500);

/// The longest time without faults that a scenario gets by default.
const USUAL_CALM_MAX: Duration = millis(1_000);

/// The possible numbers of actions in a timed run.
const ACTION_COUNTS: [u64; 3] = [8, 32, 96];
/// The possible numbers of actions in a small run, and the share of such runs in percent.
const SMALL_ACTION_COUNTS: [u64; 5] = [4, 8, 12, 16, 20];
const SMALL_RUNS_PERCENT: u64 = 36;
/// The seeds up to this one are small, so that a test begins with them.
const SMALL_SEED_MAX: u64 = 8;
/// The shortest delay of a slow call. It is doubled up to `CALL_DELAY_DOUBLINGS` times, and then
/// up to once more, so that some calls outlast their timeouts.
const CALL_DELAY_MIN: Duration = millis(8);
const CALL_DELAY_DOUBLINGS: u64 = 8;

/// One seed in this many has a link or a disk that is slow throughout the fault window.
const PERMANENT_SLOWDOWN_ONE_IN: u64 = 6;
/// The largest factor by which a disk is slower throughout the fault window.
const PERMANENT_SLOWDOWN_MAX: u32 = 16;

/// The first key of the swarm's random streams. It cannot collide with the index of a generator.
const SWARM_STREAMS: u64 = 1 << 40;

/// Partitions of any shape, as two kinds: messages that are in flight when the partition begins
/// still arrive, or are lost.
const IN_FLIGHT: [(&str, bool); 2] =
    [("partition-in-flight-kept", true), ("partition-in-flight-lost", false)];

/// The number of faults that are scheduled before the run for a kind that needs it (see
/// `FaultChoice::must_be_prescheduled`). It is enough to create all administrator clients.
pub(crate) const PRESCHEDULED_FAULTS: usize = 8;

/// The parts of a scenario that decide which faults can happen, and how long they last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwarmScope {
    /// The nodes.
    pub cluster: Topology,
    /// The system, with its assumptions.
    pub system: Arc<Description>,
    /// The deployment, if some or all of the nodes are real servers.
    pub servers: Option<Deployment>,
    /// The time in which random faults may begin.
    pub window: FaultWindow,
    /// Whether the messages of each link arrive once and in order.
    pub has_ordered_links: bool,
    /// The faults that the scenario states in full, such as commands.
    pub stated: Vec<ConcreteFault>,
}

/// The limits that the experiment of one seed sets to its swarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct SwarmOptions {
    /// The nodes that the recovery phase heals; `None`: the swarm draws them.
    pub heal_scope: Option<HealScope>,
    /// Whether the fault window grows by the length of a long outage. Otherwise an outage that does
    /// not fit is cut to half of the window.
    pub extends_window: bool,
    /// Whether the run may outlast its window, to wait for a failover.
    pub allows_overtime: bool,
    /// Whether the seed may have a new partition for each new leader, in place of its rounds.
    pub allows_partitions_at_elections: bool,
    /// Whether the seed may add loss, duplication and delay to all links between nodes.
    pub allows_bad_network: bool,
}

impl SwarmScope {
    /// Whether the simulator can tell which node has this role, such as leader, and has more than
    /// one node to aim faults at. Simulated nodes report their roles and servers may log them, but
    /// other programs rarely do.
    fn reports_role(&self, role: Role) -> bool {
        let is_shown = match &self.servers {
            Some(deployment) if !deployment.has_other_nodes() => {
                deployment.servers.iter().any(|kind| !kind.is_spared && kind.logs_role(role))
            }
            _ => self.system.host.has_claims(),
        };
        is_shown && self.cluster.exposed().len() > 1
    }

    /// Whether a fault can find the leader, and leave a majority without it.
    fn can_isolate_leaders(&self) -> bool {
        self.reports_role(Role::Leader) && self.cluster.exposed().len() >= 3
    }

    /// The name of the replica group in which this server may become the leader; `None` unless it
    /// is a real server whose log shows when it leads.
    fn group_of(&self, node: NodeId) -> Option<&str> {
        let kind =
            self.servers.as_ref()?.kind_of(node).filter(|kind| kind.logs_role(Role::Leader))?;
        Some(kind.group.as_ref().unwrap_or(&kind.name))
    }

    /// The kinds of servers that faults may target, each repeated according to its weight. So a
    /// uniform pick from the list favours the kinds that elect a leader.
    fn weighted_server_kinds(&self) -> Vec<Region> {
        let exposed = self.cluster.exposed();
        let mut kinds = self.cluster.kinds.clone();
        kinds.retain(|kind| exposed.contains(&kind.nodes[0]));

        if self.cluster.kinds.len() > 1 {
            let mut replicas = kinds.clone();
            replicas.retain(|kind| self.group_of(kind.nodes[0]).is_some());
            kinds.extend(std::iter::repeat_n(replicas, REPLICAS_WEIGHT - 1).flatten());
        }
        kinds
    }

    /// The nodes that faults may hit, of this kind or with `None` of all.
    fn pool_of(&self, kind: Option<&Region>) -> Vec<NodeId> {
        let mut nodes = self.cluster.exposed();
        if let Some(kind) = kind {
            nodes.retain(|node| kind.nodes.contains(&self.cluster.identity(*node)));
        }
        nodes
    }

    /// The initial estimate of the *reaction time*: how long the cluster needs to recover from the
    /// loss of a node. It is capped so that even a short window has room for several failovers.
    fn reaction(&self) -> Duration {
        // A scenario's calm start leaves time for the first election. So a long calm start is a
        // sign of long timeouts.
        let calm = self.window.from.since(Instant::ZERO);
        let usual = if self.system.host.has_processes {
            PROGRAM_REACTION
        } else if calm > USUAL_CALM_MAX {
            calm * 4 / 5
        } else {
            NODE_REACTION
        };
        usual.min(self.span() / 4).max(Duration::from_micros(1))
    }

    /// The length of the fault window.
    fn span(&self) -> Duration {
        self.window.to.since(self.window.from)
    }
}

/// The event for which the next round waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The clients are served again.
    AfterRecovery,
    /// The faults of the last round have ended.
    AfterFaults,
    /// Nothing: most rounds are single faults at random times. So faults overlap, and logs drift
    /// further apart than any one round would let them.
    Independent,
}

impl Pace {
    /// Picks by weight how long a run waits between its rounds (short sequences of faults). Systems
    /// that are slow to simulate nearly always get to recover first.
    fn draw(scope: &SwarmScope, stream: &mut Stream) -> Self {
        let weights = if scope.system.host.has_slow_events() {
            [(Self::AfterRecovery, 14), (Self::AfterFaults, 1), (Self::Independent, 1)]
        } else {
            [(Self::AfterRecovery, 5), (Self::AfterFaults, 7), (Self::Independent, 4)]
        };
        choose(stream, &weights)
    }

    /// Picks the longest pause between two sequences of faults, in quarters of the time that the
    /// cluster needs to recover from the loss of a node. Repeated values are more likely.
    fn draw_rest(self, stream: &mut Stream) -> u32 {
        stream.one_of(match self {
            Self::Independent => &[2, 4, 8, 16],
            Self::AfterRecovery | Self::AfterFaults => &[1, 1, 2, 2, 4, 4, 12],
        })
    }
}

/// The random faults of one seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Swarm {
    seed: u64,
    scope: SwarmScope,
    /// The kinds of faults that any seed may draw.
    choices: Vec<FaultChoice>,
    /// The kinds that are scattered over the window instead.
    socket_faults: Vec<FaultChoice>,
    rounds: Vec<RoundPlan>,
    bad_network: Option<BadNetwork>,
    /// A long outage of one kind of server, and its length. This round runs only once.
    outage: Option<(RoundPlan, Duration)>,
    /// The candidates for victims: all nodes that are not spared, or all servers of one kind.
    pool: Vec<NodeId>,
    pace: Pace,
    /// The longest rest after a round, in quarters of the cluster's reaction time.
    rest_quarters_max: u32,
    heal_scope: HealScope,
    /// The time by which the fault window has grown, to make room for the outage.
    extension: Duration,
    allows_overtime: bool,
}

/// The random stream for one of a swarm's choices. `name` is hashed into the stream's key, so
/// rewording a name changes the runs.
#[must_use]
pub fn stream_of(seed: u64, name: &str) -> Stream {
    Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, Digest::of(name))
}

/// The most actions before the recovery phase, if this seed has a *small run*. An action often
/// costs more than the one before it, and most bugs need only a few.
pub(crate) fn actions_of_small_run(seed: u64) -> Option<u64> {
    let stream = &mut stream_of(seed, "the small run");
    let is_small = stream.below(100) < SMALL_RUNS_PERCENT || seed <= SMALL_SEED_MAX;
    is_small.then(|| stream.one_of(&SMALL_ACTION_COUNTS))
}

/// The names of all kinds of faults in a swarm, one for each effect.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(_, name, ..)| *name).chain(IN_FLIGHT.map(|(name, _)| name))
}

impl Swarm {
    /// Plans the random faults of one seed, mainly as *rounds*: short sequences of faults that the
    /// run repeats.
    #[must_use]
    pub fn draw(seed: u64, allowed: AllowedFaults, options: SwarmOptions) -> Self {
        let stream = &mut stream_of(seed, "the pace");
        let drawn_scope = if stream.one_in(2) { allowed.partial_heal() } else { HealScope::All };
        let AllowedFaults { mut scope, choices, .. } = allowed;

        // Choose the kind of server that provides the victims; `None` stands for all kinds.
        let server_kinds = scope.weighted_server_kinds();
        let mut server_kind = stream.pick(&server_kinds);
        if server_kind.is_some() && stream.one_in(ALL_SERVER_KINDS_ONE_IN) {
            server_kind = None;
        }

        let has_several_kinds = scope.cluster.kinds.len() > 1;
        let outage_one_in = if has_several_kinds { OUTAGE_ONE_IN } else { TOTAL_OUTAGE_ONE_IN };
        let has_outage = server_kind.is_some() && stream.one_in(outage_one_in);
        let outage = match round::outage(&choices, stream) {
            Some(round) if has_outage => {
                Some((round, Duration::from_secs(stream.one_of(&OUTAGE_SECONDS))))
            }
            _ => None,
        };

        let (socket_faults, mut choices): (Vec<_>, Vec<_>) =
            choices.into_iter().partition(FaultChoice::is_socket_fault);
        // A swarm needs a kind for its rounds.
        if choices.is_empty() {
            choices.clone_from(&socket_faults);
        }

        // The other kinds of servers must keep running: a restart would hide that one hangs.
        let mut usable = choices.clone();
        if has_several_kinds
            && server_kind.is_some()
            && !choices.iter().all(FaultChoice::targets_whole_cluster)
        {
            usable.retain(|choice| !choice.targets_whole_cluster() || choice.stated().is_some());
        }

        let pace = Pace::draw(&scope, stream);
        let mut rounds = round::draw_all(&scope, &usable, pace, &mut stream_of(seed, "the rounds"));

        let mut bad_network = None;
        if options.allows_partitions_at_elections
            && let Some(round) = round::partitions_at_elections(
                &scope,
                &usable,
                &mut stream_of(seed, "timed reigns"),
            )
        {
            // This round heals all faults at each new leader, which would end a bad network too.
            rounds = vec![round];
        } else if options.allows_bad_network {
            bad_network = BadNetwork::draw(&usable, &mut stream_of(seed, "the network"));
        }
        assert!(!rounds.is_empty(), "a swarm has a round to run");

        let extension = match &outage {
            Some((_, length)) if options.extends_window => *length,
            _ => Duration::ZERO,
        };
        scope.window.to = scope.window.to + extension;

        Self {
            seed,
            rounds,
            bad_network,
            outage,
            pool: scope.pool_of(server_kind),
            pace,
            rest_quarters_max: pace.draw_rest(stream),
            heal_scope: options.heal_scope.unwrap_or(drawn_scope),
            extension,
            allows_overtime: options.allows_overtime,
            scope,
            choices,
            socket_faults,
        }
    }

    /// The nodes that the recovery phase heals.
    #[must_use]
    pub const fn heal_scope(&self) -> HealScope {
        self.heal_scope
    }

    /// The time by which the fault window has grown, to make room for a long outage.
    #[must_use]
    pub const fn extension(&self) -> Duration {
        self.extension
    }

    /// Whether this seed adds loss, duplication and delay to all links between nodes.
    #[must_use]
    pub const fn has_bad_network(&self) -> bool {
        self.bad_network.is_some()
    }

    /// The faults that are scheduled before the run: the kinds that require it, and the *actions*,
    /// which are inputs that nodes define. Some seeds add one link or disk that is always slow, a
    /// cut that begins just before the recovery phase, or faults of single calls, handlers and
    /// commits.
    #[must_use]
    pub fn fixed_faults(&self) -> Vec<ScheduledFault> {
        let scope = &self.scope;
        let stream = &mut stream_of(self.seed, "the fixed faults");
        let victim = [stream.one_of(&self.pool)];

        // The kinds of which the initial schedule must have some faults. Rounds may add more.
        let mut faults = Vec::new();
        let prescheduled =
            || self.round_faults().filter(|planned| planned.fault.must_be_prescheduled());
        // Each command starts a process, so the commands divide `PRESCHEDULED_FAULTS` among them.
        let commands = prescheduled().filter(|planned| planned.fault.is_command()).count();
        for planned in prescheduled() {
            let sharers = if planned.fault.is_command() { commands } else { 1 };
            for _ in 0..PRESCHEDULED_FAULTS.div_ceil(sharers) {
                let at = scope.window.from + stream.duration(Duration::ZERO, scope.span());
                let mut sampler =
                    FaultSampler::new(scope, planned.variant, &victim, scope.reaction());
                let drawn = planned.fault.draw(&mut sampler).into_iter();
                faults.extend(drawn.map(|fault| ScheduledFault { at, ..fault }));
            }
        }

        // A link or a disk that is always slow.
        let mut slowdowns = self.choices.clone();
        slowdowns.retain(|choice| matches!(choice.kind, SwarmKind::SlowLink | SwarmKind::Slower));
        if let Some(slow) = stream.pick(&slowdowns)
            && stream.one_in(PERMANENT_SLOWDOWN_ONE_IN)
        {
            let mut sampler =
                FaultSampler::new(scope, stream.word(), &victim, scope.reaction() / 16);
            let mut fault = slow.draw(&mut sampler).swap_remove(0).fault;
            if let ConcreteFault::Machine { effect: MachineFault::Disk(disk), .. } = &mut fault {
                disk.slower = disk.slower.min(Some(PERMANENT_SLOWDOWN_MAX));
            }

            // A disk fault must know its end when it begins. If the run may be prolonged, the start
            // of the recovery phase is not known yet, so the fault gets an explicit length.
            let lasts =
                if self.may_force_failover() { scope.span().checked_sub(millis(1)) } else { None };
            faults.push(ScheduledFault::new(scope.window.from, fault).lasting(lasts));
        }

        // With `HealScope::Core`, one-way and partial cuts outside the healed majority stay. Few
        // rounds happen to leave such a cut, so one begins just before the end.
        let mut cuts = self.choices.clone();
        cuts.retain(|choice| matches!(choice.kind, SwarmKind::OneWay | SwarmKind::Bridge));
        if self.heal_scope == HealScope::Core
            && let Some(cut) = round::pick(&cuts, |choice| choice.weight, stream)
        {
            let mut sampler = FaultSampler::new(scope, stream.word(), &victim, millis(1));
            let at = scope.window.from + scope.span().saturating_sub(millis(1));
            faults.push(ScheduledFault::new(at, cut.draw(&mut sampler).swap_remove(0).fault));
        }

        if scope.system.has_actions() {
            let usual = stream.one_of(&ACTION_COUNTS);
            for _ in 0..actions_of_small_run(self.seed).unwrap_or(usual) {
                let at = scope.window.from + stream.duration(Duration::ZERO, scope.span());
                let action = ConcreteFault::Action { target: Target::All, action: None };
                faults.push(ScheduledFault::new(at, action));
            }
        }

        faults.extend(self.scattered_faults());
        faults.extend(self.faults_at_commits());
        let stream = &mut stream_of(self.seed, "the faults of sockets");
        faults.extend(socket_faults::scatter(scope, &self.socket_faults, &self.pool, stream));

        for (id, fault) in (STREAM_IDS_PER_GENERATOR..).zip(&mut faults) {
            fault.stream_id = Some(id);
            fault.can_be_held_back = true;
        }
        faults
    }

    /// The faults of single calls and handlers, at random times. Most seeds have some. That of a
    /// call hits whichever node calls next, so the busiest node gets the most.
    fn scattered_faults(&self) -> Vec<ScheduledFault> {
        let scope = &self.scope;
        let stream = &mut stream_of(self.seed, "the scattered faults");

        let mut faults = Vec::new();
        for choice in &self.choices {
            let Some(counts) = choice.scattered_counts() else { continue };
            for _ in 0..stream.one_of(counts) {
                let at = scope.window.from + stream.duration(Duration::ZERO, scope.span());
                let shortest = CALL_DELAY_MIN * (1 << stream.below(CALL_DELAY_DOUBLINGS + 1));
                let delay = stream.duration(shortest, 2 * shortest);

                let one = [stream.one_of(&self.pool)];
                let victims = if choice.count == VictimCount::One { &one } else { &self.pool[..] };
                let mut sampler = FaultSampler::new(scope, stream.word(), victims, delay);
                let drawn = choice.draw(&mut sampler).into_iter();
                faults.extend(drawn.map(|fault| ScheduledFault { at, ..fault }));
            }
        }
        faults
    }

    /// Whether the run may be prolonged with *probes*: ever longer faults of the leader, until a
    /// failover happens. That takes a server whose log shows when it leads, another that could take
    /// over, and a kind of fault that silences a node.
    fn may_force_failover(&self) -> bool {
        let scope = &self.scope;
        let has_rival = |&node: &NodeId| {
            let group = scope.group_of(node);
            let mut others = scope.cluster.nodes().filter(|other| *other != node);
            group.is_some() && others.any(|other| scope.group_of(other) == group)
        };

        self.allows_overtime
            && self.pool.iter().any(has_rival)
            && self.choices.iter().any(|choice| round::weight_as_probe(choice) > 0)
    }

    fn round_faults(&self) -> impl Iterator<Item = &RoundFault> {
        self.rounds.iter().flat_map(|round| &round.round_faults)
    }

    /// The events, such as an election or a commit, for which this seed's planned faults wait.
    pub fn triggers(&self) -> impl Iterator<Item = Trigger> {
        self.round_faults().filter_map(|planned| planned.trigger)
    }

    /// Describes this seed's plan for the user. Each round (a sequence of faults) gets a line such
    /// as `a round: crash (the leader, short); meanwhile pause (a follower, long)`.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let mut lines: Vec<_> =
            self.rounds.iter().map(|round| format!("a round: {round}")).collect();
        if self.pace == Pace::Independent {
            lines.push("the rounds come in any order, and overlap".to_owned());
        }
        if let Some(network) = self.bad_network {
            lines.push(format!("all links: {network}"));
        }
        if let Some((round, _)) = &self.outage {
            lines.push(format!("once: {round}"));
        }

        if self.pool != self.scope.cluster.exposed() {
            let names: Vec<_> =
                self.pool.iter().map(|node| self.scope.cluster.name(*node)).collect();
            lines.push(format!("victims are drawn from {}", names.join(", ")));
        }
        lines
    }
}
