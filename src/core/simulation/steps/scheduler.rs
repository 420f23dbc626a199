//! The scheduler of stepped runs, with its three searches. The *budget* is the number of steps that
//! it may still take.
//!
//! - [`leader_churn`] runs one short term after another. It finds the bugs that need several
//!   leaders in a row.
//! - [`walk`] takes random steps, with weights that each seed draws. It finds the bugs that need
//!   several features at once, such as a snapshot during a change of the members.
//! - [`episodes`] follows one chain of messages, and then cuts off its last node. It finds the bugs
//!   whose damage a cluster repairs at once.
//!
//! All make the same moves: `traffic` delivers messages, `time` fires timers, `inputs` sends
//! requests, `restarts` stops nodes, and `stalls` delays their background work. The
//! [`StepStrategy`] of the seed says how much of each a run has.
//!
//! The scheduler knows no protocol. It sees the kinds of messages, the roles and the replies. If
//! nodes claim no roles, it takes a node that broadcasts for the leader.

mod episodes;
mod inputs;
mod leader_churn;
mod restarts;
mod stalls;
mod time;
mod traffic;
mod walk;

use elara_base::claim::Role;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::sort_by_key;
use elara_base::system::AtMost;

use crate::steps::messages::MessageId;
use crate::steps::plan::Step;
use crate::steps::scheduler::restarts::HandlerCounts;
use crate::steps::scheduler::time::FREE_TICKS;
use crate::steps::scheduler::traffic::Traffic;
use crate::steps::stepper::Stepper;
use crate::steps::strategy::{Percent, StepSearch, StepStrategy};
use crate::steps::timers::SILENT_TICKS_MAX;
use crate::world::nemesis::swarm::{actions_of_small_run, stream_of};

/// While the first update is awaited: the chance of a request although a client still waits, and
/// the chance that a request goes to the leader.
const CONCURRENT_REQUEST: Percent = 10;
const TO_LEADER: Percent = 50;

/// The further steps that a system gets for its first update, if the search has not let it succeed.
const CALM_STEPS_MAX: u64 = 12_000;

/// The budget of a short run is log-uniform, and below 2 to this power.
const SHORT_RUN_BITS: u64 = 7;

/// Chooses and plays all steps of a run. After the first third, the cluster may work undisturbed
/// until an update succeeds.
pub(super) fn play(stepper: &mut Stepper<'_>, strategy: &StepStrategy) {
    let mut scheduler = Scheduler::new(stepper, strategy);
    scheduler.collect_sent();

    // A node may lead from the start, and its first messages may decide everything.
    if scheduler.chance(strategy.cut_at_election) {
        scheduler.partition_around(scheduler.leader);
    }

    if let Some(steps) = scheduler.short_budget() {
        scheduler.search(steps);
    } else {
        scheduler.search(strategy.steps / 3);
        scheduler.await_first_update();
        scheduler.search(strategy.steps * 2 / 3);
    }

    // The nodes must recover without the messages that have been held back.
    if !stepper.simulation.options.network.ordered {
        stepper.begin(Step::Lose(None));
    }
}

struct Scheduler<'a, 'b> {
    stepper: &'a mut Stepper<'b>,
    strategy: StepStrategy,
    random: Stream,
    /// The budget of the current part of the run.
    steps_left: u64,
    /// The number of actions that a small run may still have.
    actions_left: Option<u64>,
    /// The number of steps after which the run ends, whatever its budget is.
    last_step: usize,
    /// The most timers that a node has needed before it reacted visibly.
    longest_silence: u32,
    /// The number of further timers without a visible reaction that cost no step.
    free_ticks: u32,
    /// The nodes that take part.
    participants: Vec<NodeId>,
    /// Those of them that have actions.
    actors: Vec<NodeId>,
    /// The nodes that can reach each other now.
    side: Vec<NodeId>,
    leader: NodeId,
    former_leader: NodeId,
    /// A node whose restart has ended the term. It is the next candidate.
    restarted: Option<NodeId>,
    elections_won: u64,
    /// Whether any node has claimed a role.
    sees_roles: bool,
    /// The scheduler's notes on each node.
    views: Vec<NodeView>,
    traffic: Traffic,
    handlers: HandlerCounts,
}

/// The scheduler's notes on a node. Its times are logical: the ids of messages.
#[derive(Clone)]
struct NodeView {
    /// When it last led, or heard the leader.
    heard_leader: MessageId,
    /// When it last changed its role or its generation, or restarted.
    changed_role: MessageId,
    /// The members of the last change that it has begun.
    members: Vec<NodeId>,
    /// The silent ticks in a row after which the scheduler stops waiting for it.
    ticks_max: u32,
}

/// The result of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reaction {
    /// The step could not happen.
    Impossible,
    /// A timer has fired, but the node has sent nothing, kept its role and served no client.
    Silent,
    Visible,
}

impl<'a, 'b> Scheduler<'a, 'b> {
    fn new(stepper: &'a mut Stepper<'b>, strategy: &StepStrategy) -> Self {
        let options = &stepper.simulation.options;
        let mut participants: Vec<NodeId> = options.cluster.nodes().collect();
        // Only with an even number of members can two changes of one node have disjoint majorities.
        let is_odd = participants.len() > 3 && participants.len() % 2 == 1;
        if strategy.has_even_members && is_odd && options.cluster.is_uniform() {
            participants.pop();
        }

        let view = NodeView {
            heard_leader: 0,
            changed_role: 0,
            members: participants.clone(),
            ticks_max: SILENT_TICKS_MAX,
        };
        let mut actors = participants.clone();
        actors.retain(|node| stepper.simulation.has_action(*node, None));

        let leader = stepper.simulation.leader().unwrap_or(participants[0]);
        Self {
            strategy: *strategy,
            random: stream_of(options.seed, "the reigns"),
            steps_left: 0,
            actions_left: if actors.is_empty() { None } else { actions_of_small_run(options.seed) },
            last_step: usize::MAX,
            longest_silence: 0,
            free_ticks: FREE_TICKS,
            actors,
            side: participants.clone(),
            leader,
            former_leader: leader,
            restarted: None,
            elections_won: 0,
            sees_roles: participants.iter().any(|&node| stepper.role(node).is_some()),
            participants,
            views: vec![view; options.cluster.size()],
            traffic: Traffic::new(options.cluster.size()),
            handlers: HandlerCounts::new(),
            stepper,
        }
    }

    /// The budget of a run that ends early, if this is one. Without clients, a protocol may finish
    /// its work in the first steps, so only a short run can lose a node in the middle of it.
    /// Actions may bring new work all the time, so half of their runs stay long.
    fn short_budget(&self) -> Option<u64> {
        let simulation = &self.stepper.simulation;
        let (_, lost) = simulation.plan_losses()?;
        if lost.is_empty() || !simulation.clients.of_workload().is_empty() {
            return None;
        }

        let random = &mut stream_of(simulation.options.seed, "the length");
        let least = 1 << random.below(SHORT_RUN_BITS);
        let budget = least + random.below(least);
        (self.actors.is_empty() || random.one_in(2)).then_some(budget)
    }

    /// Whether the run has few actions, and no other work.
    fn is_short_and_small(&self) -> bool {
        self.actions_left.is_some() && self.stepper.simulation.clients.of_workload().is_empty()
    }

    /// Spends this many steps on the search of the seed.
    fn search(&mut self, steps: u64) {
        self.steps_left = steps;
        match self.strategy.search {
            StepSearch::LeaderChurn => self.churn_leaders(),
            StepSearch::Walk(weights) if self.is_short_and_small() => {
                let random = &mut stream_of(self.stepper.simulation.options.seed, "the density");
                self.walk(&weights.denser(random));
            }
            StepSearch::Walk(weights) => self.walk(&weights),
            StepSearch::Episodes(chances) => self.play_episodes(&chances),
        }
    }

    /// For each kind of node, how many of `nodes` make a quorum: those that remain after the losses
    /// that the kind tolerates, or a majority if it states none. A *twin*, a second node with the
    /// identity of another, does not count.
    fn quorum_sizes(&self, nodes: &[NodeId]) -> Vec<usize> {
        let options = &self.stepper.simulation.options;
        let mut sizes = vec![0; options.cluster.kinds.len().max(1)];
        for &node in nodes.iter().filter(|node| options.cluster.identity(**node) == **node) {
            sizes[options.cluster.kind_of(node)] += 1;
        }

        for (kind, size) in sizes.iter_mut().enumerate() {
            let stated = options.tolerance.get(kind).map_or(0, |kind| kind.may_lose.of(*size));
            let tolerated_losses = if stated > 0 { stated } else { AtMost::Minority.of(*size) };
            *size = (*size - tolerated_losses).max(1);
        }
        sizes
    }

    /// Keeps the first `sizes[kind]` nodes of each kind. Of two nodes with the same identity, only
    /// the first counts.
    fn first_quorum(&self, nodes: Vec<NodeId>, mut sizes: Vec<usize>) -> Vec<NodeId> {
        let cluster = &self.stepper.simulation.options.cluster;
        let mut quorum: Vec<NodeId> = Vec::new();
        for node in nodes {
            let vacancies = &mut sizes[cluster.kind_of(node)];
            let is_new =
                quorum.iter().all(|other| cluster.identity(*other) != cluster.identity(node));
            if *vacancies > 0 && is_new {
                *vacancies -= 1;
                quorum.push(node);
            }
        }
        quorum
    }

    /// Plays a step at this node, if the budget has one left.
    fn step(&mut self, node: NodeId, step: Step) {
        if self.spend_step() {
            self.play_step(node, step);
        }
    }

    /// Plays a step that calls a handler of this node. Then it may partition the network or restart
    /// the node, above all if the node has just won an election.
    fn play_step(&mut self, node: NodeId, step: Step) -> Reaction {
        let role_before = self.stepper.role(node);
        let sent_before = self.messages_sent();
        let successes_before = self.successes();
        let kind = if let Step::Deliver(delivery) = &step { Some(delivery.kind) } else { None };
        let is_timer = matches!(step, Step::Timer { .. });

        if !self.stepper.begin(step) {
            return Reaction::Impossible;
        }
        // The node may crash in the middle of the handler that this step has started.
        let was_interrupted = self.maybe_interrupt(node, kind);
        self.collect_sent();
        if was_interrupted {
            return Reaction::Visible;
        }

        let has_new_role = self.stepper.role(node) != role_before;
        let has_sent = self.messages_sent() > sent_before;
        let has_served = self.successes() > successes_before;
        if is_timer && !has_new_role && !has_sent && !has_served {
            return Reaction::Silent;
        }

        self.sees_roles |= has_new_role;
        let has_broadcast = self.messages_sent() - sent_before >= self.participants.len() - 1;
        if has_new_role || (has_broadcast && !self.sees_roles) {
            self.views[node.index()].changed_role = sent_before;
        }

        // Without roles, a broadcast in response to a message is the sign of a won election.
        let has_won = if self.sees_roles {
            has_new_role && self.leads(node)
        } else {
            has_broadcast && kind.is_some()
        };
        let chance_of_cut = if has_won {
            self.elections_won += 1;
            self.set_leader(node);
            // Without roles, several phases of a protocol look like a victory.
            if self.sees_roles {
                self.strategy.cut_at_election
            } else {
                self.strategy.cut_at_election / 2
            }
        } else {
            self.strategy.cut_at_any_step
        };

        if self.chance(chance_of_cut) {
            self.partition_around(node);
        }
        self.maybe_restart(node, has_new_role);
        self.maybe_stall(node, has_new_role);
        Reaction::Visible
    }

    /// Takes this node for the leader from now on.
    fn set_leader(&mut self, node: NodeId) {
        if node != self.leader {
            self.former_leader = std::mem::replace(&mut self.leader, node);
        }
        self.views[node.index()].heard_leader = self.messages_sent();
    }

    /// Partitions the network anew: only this node and some random others, often a minority, still
    /// reach each other.
    fn partition_around(&mut self, node: NodeId) {
        let quorum = self.quorum_sizes(&self.participants);
        let quorum_size = quorum.iter().sum::<usize>().max(2);
        // `None` stands for a bare quorum.
        let size = if self.chance(self.strategy.minority) {
            Some(1 + self.random.below(quorum_size as u64 - 1) as usize)
        } else if self.chance(self.strategy.everybody) {
            Some(self.participants.len())
        } else {
            None
        };

        let mut side = self.participants.clone();
        self.random.shuffle(&mut side);
        sort_by_key(&mut side, |&other| other != node);
        match size {
            Some(size) => side.truncate(size),
            None => side = self.first_quorum(side, quorum),
        }
        self.set_partition(side);
    }

    /// Lets the whole cluster work until an update succeeds. Faults on empty logs test little.
    fn await_first_update(&mut self) {
        let undisturbed = self.strategy.undisturbed();
        let strategy = std::mem::replace(&mut self.strategy, undisturbed);
        self.steps_left = CALM_STEPS_MAX;

        while self.lacks_update() && self.spend_step() {
            self.resume_all_work();
            self.set_partition(self.stepper.simulation.options.cluster.nodes().collect());

            // Each new request makes a client give up, unless it has had its answer.
            let clients = &self.stepper.simulation.clients;
            if clients.iter().all(|slot| !slot.client.awaits_reply())
                || self.chance(CONCURRENT_REQUEST)
            {
                let node = if self.chance(TO_LEADER) { self.leader } else { self.any_of_side() };
                self.request(node);
            }

            self.deliver_within_side();
            for _ in 0..self.side.len() {
                self.fire_earliest_timer();
                self.deliver_within_side();
            }
        }
        self.strategy = strategy;
    }

    /// Whether the workload has updates, and none has succeeded yet. Only a workload with updates
    /// has *probes*: the updates that test progress after the faults.
    fn lacks_update(&self) -> bool {
        let simulation = &self.stepper.simulation;
        simulation.observer.outcome.first_update.is_none() && !simulation.plan_probes().is_empty()
    }

    fn has_budget(&self) -> bool {
        self.steps_left > 0
            && self.stepper.steps_played() < self.last_step
            && !self.stepper.is_over()
            && !self.stepper.simulation.is_memory_half_used()
    }

    /// Takes a step from the budget. Returns false if there is none left.
    fn spend_step(&mut self) -> bool {
        if !self.has_budget() {
            return false;
        }
        self.steps_left -= 1;
        true
    }

    fn leads(&self, node: NodeId) -> bool {
        matches!(self.stepper.role(node), Some((_, Role::Leader)))
    }

    const fn successes(&self) -> u64 {
        self.stepper.simulation.observer.outcome.operations.ok
    }

    fn chance(&mut self, percent: Percent) -> bool {
        percent > 0 && self.random.below(100) < percent
    }

    /// A random one of the nodes that take part in the run, reachable or not.
    fn any_participant(&mut self) -> NodeId {
        *self.random.pick(&self.participants).expect("a cluster has nodes")
    }

    /// A random one of the nodes that can reach each other now.
    fn any_of_side(&mut self) -> NodeId {
        *self.random.pick(&self.side).expect("a group has a node")
    }
}
