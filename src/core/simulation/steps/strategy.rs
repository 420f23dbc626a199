//! The strategy of a stepped run: the probabilities with which its scheduler makes each choice.
//!
//! A run uses one of three searches. *Leader churn* runs one short term after another: only the
//! nodes on one side of a partition hear each other, and a *cut* draws a new side. A *walk* makes
//! random moves. An *episode* follows one chain of messages, and then cuts off its last node.
//!
//! A run with few kinds of faults finds more than a run with a little of everything: a restart
//! removes the stale state that one bug needs, and an old message repairs the log that another
//! needs. So each seed adds few kinds, and draws its own chances (Groce et al. 2012, *Swarm
//! Testing*). The values for leader churn were chosen with the benchmark in
//! `tests/benchmarks/consensus`, those for walks with the one in `tests/benchmarks/production`, and
//! those for episodes with both.

use std::fmt;

use elara_base::primitives::random::Stream;

use crate::world::nemesis::swarm::{StepFaults, choose, stream_of};

/// Of the runs that allow an extra, such as old messages or restarts, one in this many has it.
const EXTRA_ONE_IN: u64 = 3;

/// The steps of a run with leader churn. They suffice for some dozens of terms.
const CHURN_STEPS: u64 = 1_200;

/// The steps of a run with episodes. They suffice for some dozens of them.
const EPISODE_STEPS: u64 = 2_000;

/// The share of actions among the requests of a run with leader churn or episodes.
const ACTION: Percent = 30;

/// A chance, from 0 to 100.
pub(crate) type Percent = u64;

/// One move of a random walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// A message arrives. If none can, a leader gets a request or a timer fires.
    Deliver,
    /// Several timers of one node fire.
    Burst,
    /// The timers of one node fire until it reacts.
    TimeOut,
    /// A leader gets a request, an action or a change of the members.
    AskLeader,
    /// Any node gets one.
    AskAny,
    /// A message arrives that was [delayed](Disturbance::Delay).
    DelayedMessage,
    /// A message arrives again, or across the partition.
    OldMessage,
    Partition,
    Heal,
    Restart,
    Stall,
    Resume,
}

/// A fault that a walk aims at one message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// It arrives much later, or never.
    #[default]
    Delay,
    /// Some background work of its receiver stalls just before it arrives.
    Stall,
    /// Its receiver restarts right after it.
    Restart,
    /// A new partition begins right after it.
    Cut,
}

/// How often a walk makes each move, relative to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MoveWeights([(Move, u64); 12]);

impl MoveWeights {
    /// Draws the weights of one walk. Each walk has the moves that keep a cluster going. Each other
    /// move is missing from a third of the walks that allow it.
    fn of_seed(allowed: StepFaults, random: &mut Stream) -> Self {
        let mut required = |weight: u64| weight * random.one_of(&[1, 2, 4]);
        let burst = required(4);
        let ask_leader = required(16);
        let resume = required(4);
        let heal = required(6);

        let mut optional = |weight: u64, is_allowed: bool| {
            let factor = random.one_of(&[0, 1, 4]);
            if is_allowed { weight * factor } else { 0 }
        };
        Self([
            (Move::Deliver, 800),
            (Move::Burst, burst),
            (Move::TimeOut, optional(2, true)),
            (Move::AskLeader, ask_leader),
            (Move::AskAny, optional(8, true)),
            (Move::DelayedMessage, optional(8, allowed.reordering)),
            (Move::OldMessage, optional(6, allowed.reordering)),
            (Move::Partition, optional(3, true)),
            (Move::Heal, heal),
            (Move::Restart, optional(1, allowed.has_restarts())),
            (Move::Stall, optional(4, true)),
            (Move::Resume, resume),
        ])
    }

    /// The weights for a short run. It has fewer deliveries between its other moves, so that its
    /// few actions still overlap each other and its faults.
    pub(crate) fn denser(mut self, random: &mut Stream) -> Self {
        let (_, deliveries) = &mut self.0[0];
        *deliveries /= random.one_of(&[1, 4, 16]);
        self
    }

    pub(crate) fn draw(&self, random: &mut Stream) -> Move {
        choose(random, &self.0)
    }

    fn has(&self, wanted: Move) -> bool {
        self.0.iter().any(|&(listed, weight)| listed == wanted && weight > 0)
    }
}

/// The chances that only a run with episodes has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpisodeChances {
    /// The mean number of moves after which the chain ends at the latest.
    pub moves: u64,
    /// The next message is one of the newest.
    pub follow: Percent,
    /// An input is a request, and not a timeout.
    pub request: Percent,
    /// A node that has changed its role restarts, and recovers before its messages arrive.
    pub restart: Percent,
    /// The node that was cut off stands for election.
    pub reelect: Percent,
}

/// The search of a stepped run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StepSearch {
    #[default]
    LeaderChurn,
    Walk(MoveWeights),
    Episodes(EpisodeChances),
}

/// The chances with which the scheduler makes its choices. Each percentage is the chance of the
/// event that its comment describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StepStrategy {
    pub(crate) allowed: StepFaults,
    /// The budget of the run.
    pub(crate) steps: u64,
    pub(crate) search: StepSearch,
    /// When a walk has no message to deliver, a leader gets a request.
    pub(crate) load: Percent,
    /// Otherwise, the next timer is that of any node, and not the earliest.
    pub(crate) uneven_time: Percent,
    /// The next message of a walk is any that can arrive, and not the oldest.
    pub(crate) reorder: Percent,
    /// How many messages in a thousand get a fault, and the faults from which each is chosen.
    pub(crate) disturb: u64,
    pub(crate) disturbances: [Disturbance; 3],

    /// The candidate is the last leader but one.
    pub(crate) reelect_former: Percent,
    /// The candidate's voters are the nodes that have not heard a leader for the longest time.
    pub(crate) stale_voters: Percent,
    /// Whether a node that is to time out jumps to any of its timers, as after a pause.
    pub(crate) skips_time: bool,
    /// A new side is drawn when a node begins to lead.
    pub(crate) cut_at_election: Percent,
    /// Such a side is a minority.
    pub(crate) minority: Percent,
    /// Such a side, if it is no minority, has all nodes; so do the voters of an election.
    pub(crate) everybody: Percent,

    /// The mean number of requests and heartbeats in a term.
    pub(crate) term_inputs: u64,
    /// A message that had to wait for its side still arrives.
    pub(crate) resume: Percent,

    /// A message arrives twice in a row.
    pub(crate) duplicate: Percent,
    /// A message is followed by stale ones of its kind.
    pub(crate) stale_messages: Percent,
    /// A step is followed by any old message to its node.
    pub(crate) old_message: Percent,

    /// A new side is drawn after any other step.
    pub(crate) cut_at_any_step: Percent,
    /// A request or a heartbeat is for another node than the leader.
    pub(crate) bypass_leader: Percent,
    /// A second node times out before the messages of the first candidate have arrived.
    pub(crate) rival: Percent,

    /// A node restarts inside a rare handler.
    pub(crate) interrupt: Percent,
    /// A node restarts after a handler that has changed its role.
    pub(crate) restart_at_new_role: Percent,
    /// A node restarts after any other handler.
    pub(crate) restart: Percent,
    /// A restarted node stands for election at once.
    pub(crate) restart_ends_term: Percent,

    /// A step is followed by a stall of background work; or by the end of one.
    pub(crate) stall: Percent,

    /// A request is an action, if there are clients too.
    pub(crate) action: Percent,
    /// A request is a change of the members.
    pub(crate) reconfigure: Percent,
    /// It may leave any number of members, down to one.
    pub(crate) few_members: Percent,
    /// Whether one node stays out, if the nodes are all alike and their number is odd and above 3.
    pub(crate) has_even_members: bool,
}

impl StepStrategy {
    /// Picks this seed's strategy for *leader churn*: the chances with which the scheduler elects
    /// leaders, partitions the nodes and orders their messages. A value that is listed twice is
    /// twice as likely. Only some seeds get old messages, cuts at any moment, or restarts.
    #[must_use]
    pub fn leader_churn(seed: u64, allowed: StepFaults) -> Self {
        let random = &mut stream_of(seed, "the theme");
        let mut strategy = Self {
            allowed,
            steps: CHURN_STEPS,
            action: ACTION,
            stall: stream_of(seed, "the stalls").one_of(&[0, 1, 3]),
            reelect_former: random.one_of(&[30, 90, 90]),
            stale_voters: random.one_of(&[50, 100, 100]),
            skips_time: random.one_in(2),
            cut_at_election: random.one_of(&[50, 100, 100]),
            minority: random.one_of(&[50, 80, 90]),
            everybody: random.one_of(&[5, 5, 20, 20, 50]),
            term_inputs: random.one_of(&[1, 2, 2, 4, 4, 12]),
            resume: random.one_of(&[0, 0, 25, 50]),
            ..Self::default()
        };

        if allowed.reconfigurations && !random.one_in(3) {
            strategy.reconfigure = random.one_of(&[50, 90]);
            strategy.has_even_members = !random.one_in(4);

            // Changes compete only while they are uncommitted.
            strategy.reelect_former = 90;
            strategy.stale_voters = 100;
            strategy.cut_at_election = 100;
            strategy.minority = 90;
            strategy.everybody = 5;
            strategy.term_inputs = 4;

            let allows_extras = random.one_in(3);
            if !allows_extras {
                return strategy;
            }
        }

        if random.one_in(EXTRA_ONE_IN) {
            strategy.duplicate = random.one_of(&[0, 30]);
            strategy.stale_messages = random.one_of(&[0, 50, 100]);
            strategy.old_message = random.one_of(&[3, 10, 30]);
        }
        if random.one_in(EXTRA_ONE_IN) {
            strategy.cut_at_any_step = random.one_of(&[2, 5, 15]);
            strategy.bypass_leader = random.one_of(&[5, 20, 50]);
            strategy.rival = random.one_of(&[0, 40]);
        }
        if allowed.has_restarts() && random.one_in(EXTRA_ONE_IN) {
            strategy.interrupt = random.one_of(&[0, 30, 60, 90]);
            strategy.restart_at_new_role = random.one_of(&[0, 10, 30]);
            strategy.restart = random.one_of(&[0, 1, 3]);
            strategy.restart_ends_term = random.one_of(&[0, 50, 100]);
            // Followers must get far enough to write something.
            strategy.cut_at_election = random.one_of(&[0, 50, 100]);
        }
        strategy
    }

    /// Picks the weights and the chances of this seed's random walk.
    #[must_use]
    pub fn walk(seed: u64, allowed: StepFaults) -> Self {
        let random = &mut stream_of(seed, "the walk");
        let mut strategy = Self {
            allowed,
            steps: random.one_of(&[400, 1_200, 3_000]),
            search: StepSearch::Walk(MoveWeights::of_seed(allowed, random)),
            load: random.one_of(&[10, 30, 60]),
            uneven_time: random.one_of(&[0, 30, 100]),
            reorder: random.one_of(&[0, 30, 100]),
            resume: random.one_of(&[0, 50, 100]),
            action: random.one_of(&[10, 30, 60]),
            cut_at_election: random.one_of(&[0, 0, 50]),
            disturb: random.one_of(&[0, 10, 20, 40]),
            minority: 50,
            everybody: 30,
            ..Self::default()
        };

        if allowed.reconfigurations {
            strategy.reconfigure = random.one_of(&[0, 15, 40]);
            strategy.few_members = random.one_of(&[0, 0, 60]);
        }

        // Delays and stalls are listed twice, which makes them twice as likely as the others.
        let mut disturbances = [Disturbance::Delay, Disturbance::Stall].repeat(2);
        disturbances.push(Disturbance::Cut);
        if allowed.has_restarts() {
            disturbances.push(Disturbance::Restart);
            strategy.restart_at_new_role = random.one_of(&[0, 0, 10]);
            strategy.interrupt = random.one_of(&[0, 0, 30]);
        }
        strategy.disturbances = std::array::from_fn(|_| random.one_of(&disturbances));
        strategy
    }

    /// Picks the chances of this seed's episodes. They are either about elections and restarts, or
    /// about requests. `None` if messages cannot overtake each other.
    #[must_use]
    pub fn episodes(seed: u64, allowed: StepFaults) -> Option<Self> {
        if !allowed.reordering {
            return None;
        }

        let random = &mut stream_of(seed, "the episodes");
        let mut strategy = Self {
            allowed,
            steps: EPISODE_STEPS,
            action: ACTION,
            skips_time: random.one_in(2),
            ..Self::default()
        };
        let mut chances = EpisodeChances {
            moves: random.one_of(&[12, 24, 48]),
            follow: random.one_of(&[60, 75, 90]),
            request: random.one_of(&[50, 90]),
            restart: 0,
            reelect: random.one_of(&[0, 30, 70]),
        };

        if random.one_in(EXTRA_ONE_IN) {
            chances.request = random.one_of(&[0, 30]);
            if allowed.has_restarts() {
                chances.restart = 90;
                strategy.interrupt = random.one_of(&[0, 60]);
            }
        } else if allowed.reconfigurations {
            strategy.reconfigure = random.one_of(&[0, 10]);
            strategy.few_members = 60;
        }
        Some(Self { search: StepSearch::Episodes(chances), ..strategy })
    }

    /// Whether the run is a random walk.
    #[must_use]
    pub const fn is_walk(&self) -> bool {
        matches!(self.search, StepSearch::Walk(_))
    }

    /// Whether the run consists of episodes.
    #[must_use]
    pub const fn has_episodes(&self) -> bool {
        matches!(self.search, StepSearch::Episodes(_))
    }

    /// The scheduler's settings for a healthy cluster: all chances of a disturbance are 0, so each
    /// new message arrives, once and in order.
    pub(crate) fn undisturbed(&self) -> Self {
        Self { allowed: self.allowed, action: ACTION, ..Self::default() }
    }

    /// The same settings, but the voters of a candidate are those that know least of the last
    /// leader, and each new leader is left with a minority.
    pub(crate) const fn isolating_new_leaders(&self) -> Self {
        Self { stale_voters: 100, cut_at_election: 100, minority: 100, ..*self }
    }

    /// Whether the members change.
    #[must_use]
    pub const fn reconfigures(&self) -> bool {
        self.reconfigure > 0
    }

    /// Whether nodes restart between the disk operations of a handler.
    #[must_use]
    pub const fn interrupts_handlers(&self) -> bool {
        self.interrupt > 0
    }
}

impl fmt::Display for StepStrategy {
    /// For example: `a stepped run: leader churn, with old messages, restarts`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_move = |wanted| matches!(self.search, StepSearch::Walk(moves) if moves.has(wanted));
        let has_restarts = self.interrupt + self.restart_at_new_role + self.restart > 0
            || matches!(self.search, StepSearch::Episodes(chances) if chances.restart > 0);
        let extras = [
            ("changes of members", self.reconfigures()),
            ("old messages", self.old_message > 0 || has_move(Move::OldMessage)),
            ("cuts at any moment", self.cut_at_any_step > 0 || has_move(Move::Partition)),
            ("restarts", has_restarts || has_move(Move::Restart)),
        ];
        let drawn: Vec<&str> =
            extras.iter().filter(|(_, is_drawn)| *is_drawn).map(|(name, _)| *name).collect();

        let search = match self.search {
            StepSearch::LeaderChurn => "leader churn",
            StepSearch::Walk(_) => "a random walk",
            StepSearch::Episodes(_) => "episodes",
        };
        write!(f, "a stepped run: {search}")?;
        if drawn.is_empty() { Ok(()) } else { write!(f, ", with {}", drawn.join(", ")) }
    }
}
