//! A search of stepped runs: short episodes, each of which does some damage and then exposes it.
//!
//! # The problem
//!
//! Some bugs need a few particular messages to be late while others between the same nodes arrive.
//! The other searches reach such a faulty state often enough, but the cluster repairs it before a
//! checker can see it.
//!
//! # The idea
//!
//! **The node that has acted last is cut off** before that repair. An episode has these parts:
//!
//! 1. The scheduler follows one *chain* of messages from node to node, while all others wait. Now
//!    and then it turns to an older message or a new input. So each phase of a protocol gets its
//!    own quorum.
//! 2. The node at the end of the chain is cut off. A bare quorum of the others must serve a client
//!    without it.
//! 3. The node gets requests, and then the latest messages from before the cut: late, or again.
//! 4. It is elected again and cut off at once, and then gets those requests and messages.
//!
//! Only some episodes have the last two parts. Ordered links would allow none of this, so they have
//! no episodes.

use elara_base::claim::Role;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::sort_by_key;

use crate::steps::messages::{HeldMessage, MessageId};
use crate::steps::scheduler::Scheduler;
use crate::steps::strategy::{EpisodeChances, Percent};

/// The chance that a chain, if it leaves its newest messages, turns to an older one and not to an
/// input.
const OLDER_MESSAGE: Percent = 30;

/// The chance that an input of a chain goes to the leader, and not to any node.
const CHAIN_INPUT_TO_LEADER: Percent = 25;

/// The chance that a chain ends when a client is served or a node begins to lead.
const END_AT_SUCCESS: Percent = 85;

/// The chance that the leader is cut off, in place of the node that has acted last.
const CUT_OFF_LEADER: Percent = 50;

/// The chances that a message which had to wait still reaches the quorum. Each cut draws one.
const RESUME: [Percent; 4] = [0, 50, 100, 100];

/// The inputs after which a quorum that has served no client is given up.
const QUORUM_INPUTS_MAX: u32 = 8;

/// The chance that a request to the quorum goes to any of its nodes, and not to its leader.
const BYPASS_LEADER: Percent = 25;

/// The chance that a node gets its old messages while it is still cut off.
const REPLAY: Percent = 50;

/// The number of requests that it gets first, and the number of those messages.
const REPLAY_REQUESTS: usize = 2;
const REPLAY_MESSAGES: usize = 12;

impl Scheduler<'_, '_> {
    /// Plays one episode after another, until the budget of steps is spent.
    pub(super) fn play_episodes(&mut self, chances: &EpisodeChances) {
        // An episode counts as a step, because nodes may have nothing left to do.
        while self.spend_step() {
            let last_actor = self.follow_chain(chances);
            let victim = self.leader_or(last_actor, CUT_OFF_LEADER);
            let mut old: Vec<MessageId> = self.latest_to(victim).take(REPLAY_MESSAGES).collect();
            old.reverse();

            self.cut_off(victim);
            self.serve_client();

            if self.chance(REPLAY) {
                self.replay(victim, &old);
            }
            if self.chance(chances.reelect) {
                self.reelect(victim);
                self.replay(victim, &old);
                self.deliver_within_side();
            }
        }
    }

    /// Follows one chain of messages, while all others wait. Returns the node that has acted last.
    fn follow_chain(&mut self, chances: &EpisodeChances) -> NodeId {
        self.set_partition(Vec::new());
        let first = self.messages_sent();
        let mut actor = self.leader;

        for _ in 0..chances.moves / 2 + self.random.below(chances.moves) {
            let sent_before = self.messages_sent();
            let successes_before = self.successes();
            let elections_before = self.elections_won;
            actor = self.extend_chain(first, chances);

            // A request may have been redirected to another node.
            let has_sent = self.messages_sent() > sent_before;
            if has_sent {
                actor = self.message(self.messages_sent() - 1).from;
            }

            let has_won = self.sees_roles && self.elections_won > elections_before;
            let has_new_role = self.views[actor.index()].changed_role >= sent_before;
            if has_won || self.successes() > successes_before {
                if self.chance(END_AT_SUCCESS) {
                    break;
                }
            } else if has_sent && has_new_role && self.chance(chances.restart) {
                self.restart_and_recover(actor);
            }
        }
        actor
    }

    /// Makes one move of the chain that began with the message `first`: mostly, it delivers what
    /// was sent last. Returns the node that has got the message or the input.
    fn extend_chain(&mut self, first: MessageId, chances: &EpisodeChances) -> NodeId {
        let mut waiting = self.stalled_since(first);
        let Some(&newest) = waiting.last() else { return self.give_input(chances) };

        if self.chance(chances.follow) {
            waiting.retain(|&id| self.message(id).sent_in == self.message(newest).sent_in);
        } else if !self.chance(OLDER_MESSAGE) {
            return self.give_input(chances);
        }

        // One of the messages arrives, with the others on its link.
        let chosen = self.random.one_of(&waiting);
        let &HeldMessage { from, to, .. } = self.message(chosen);
        waiting.retain(|&id| (self.message(id).from, self.message(id).to) == (from, to));
        for id in waiting {
            self.deliver(id);
        }
        to
    }

    /// Sends a request to a node, or lets it time out. Returns that node.
    fn give_input(&mut self, chances: &EpisodeChances) -> NodeId {
        let any = self.any_participant();
        let node = self.leader_or(any, CHAIN_INPUT_TO_LEADER);

        if self.can_request_from(&self.participants) && self.chance(chances.request) {
            self.request(node);
        } else {
            self.time_out(node);
        }
        node
    }

    /// Restarts a node, and lets it recover with the help of all others. Meanwhile, the messages
    /// that it has sent before still wait.
    fn restart_and_recover(&mut self, node: NodeId) {
        // `set_partition` would release or lose those messages.
        self.side.clone_from(&self.participants);
        self.restart(node, None);
        self.deliver_within_side();
        self.set_partition(Vec::new());
    }

    /// Lets only a bare quorum reach each other. It has the victim only if it needs all nodes of
    /// that kind.
    fn cut_off(&mut self, victim: NodeId) {
        let mut nodes = self.participants.clone();
        let sizes = self.quorum_sizes(&nodes);
        self.random.shuffle(&mut nodes);
        sort_by_key(&mut nodes, |&node| node == victim);

        let resume = self.random.one_of(&RESUME);
        self.set_partition_resuming(self.first_quorum(nodes, sizes), resume);
        self.deliver_within_side();
    }

    /// Gives the side requests and timeouts in turn, until the operation of a client succeeds.
    fn serve_client(&mut self) {
        let successes_before = self.successes();
        for input in 0..QUORUM_INPUTS_MAX {
            if self.successes() > successes_before {
                return;
            }

            let any = self.any_of_side();
            let leader = self.leader_among(&self.side).unwrap_or(any);
            if input % 2 == 0 && self.can_request_from(&self.side) {
                let node = if self.chance(BYPASS_LEADER) { any } else { leader };
                self.request(node);
            } else {
                // A heartbeat may be all that is missing. Later, a new election may help.
                self.time_out(if input == 1 { leader } else { any });
            }
            self.deliver_within_side();
        }
    }

    /// Gives a node a quorum, and takes it away as soon as one of them is elected.
    fn reelect(&mut self, node: NodeId) {
        let isolating = self.strategy.isolating_new_leaders();
        let strategy = std::mem::replace(&mut self.strategy, isolating);
        self.elect(node);
        self.strategy = strategy;
    }

    /// Sends a node requests, and then these old messages. It must not take an old answer for one
    /// to the new requests.
    fn replay(&mut self, node: NodeId, old: &[MessageId]) {
        for _ in 0..REPLAY_REQUESTS {
            self.request(node);
        }
        for &id in old {
            self.deliver(id);
        }
    }

    /// With this chance, the leader if there is one. Otherwise the `other` node.
    fn leader_or(&mut self, other: NodeId, chance: Percent) -> NodeId {
        match self.leader_among(&self.participants) {
            Some(leader) if self.chance(chance) => leader,
            _ => other,
        }
    }

    /// The one of these nodes that leads the latest generation which they know.
    fn leader_among(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let roles = nodes.iter().filter_map(|&node| self.stepper.role(node));
        let latest = roles.map(|(generation, _)| generation).max()?;
        nodes.iter().copied().find(|&node| self.stepper.role(node) == Some((latest, Role::Leader)))
    }

    /// Whether there are requests or actions, and these nodes do not need an election first.
    fn can_request_from(&self, nodes: &[NodeId]) -> bool {
        let has_clients = !self.stepper.simulation.clients.of_workload().is_empty();
        let needs_election = self.sees_roles && self.leader_among(nodes).is_none();
        (has_clients || !self.actors.is_empty()) && !needs_election
    }
}
