//! Chooses the requests of clients, the actions, and the changes of the members.
//!
//! An *action* is an input that a node defines for itself, and an *actor* is a node that has some.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::sort_by_key;

use crate::panics::run_node_code;
use crate::steps::plan::Step;
use crate::steps::scheduler::Scheduler;
use crate::steps::scheduler::time::Advance;
use crate::steps::strategy::Percent;

/// The chance that a term ends with the return of all members.
const RESTORE_MEMBERS: Percent = 25;

/// The chance that an action goes to any node that has some, and not to the chosen one.
const OTHER_ACTOR: Percent = 25;

/// After its last action, a small run without clients takes as many steps as before, and these.
const SMALL_RUN_TAIL: usize = 32;

/// The chance that a client repeats its request, if it can.
const RETRY: Percent = 30;

/// The chance that a change of the members leaves out some nodes.
const REMOVE_MEMBERS: Percent = 90;

/// The chance that the nodes outside the side are the first to be left out.
const REMOVE_UNREACHABLE: Percent = 80;

impl Scheduler<'_, '_> {
    /// Sends this node a membership change, an action, a client's new operation or a retry, and
    /// follows one redirection. A client that is bound to a node sends to that one instead.
    pub(super) fn request(&mut self, node: NodeId) {
        if self.chance(self.strategy.reconfigure) {
            return self.reconfigure(node);
        }

        let count = self.stepper.simulation.clients.of_workload().len() as u32;
        let can_act = !self.actors.is_empty() && self.actions_left != Some(0);
        if can_act && (count == 0 || self.chance(self.strategy.action)) {
            return self.act(node);
        }
        if count == 0 {
            return;
        }
        let drawn = self.random.below(count.into()) as u32;
        let is_retry = self.stepper.client(drawn).can_resend() && self.chance(RETRY);

        // Prefer an idle client. A busy one would give up, and the checkers learn little from an
        // unknown outcome.
        let mut clients = (drawn..count).chain(0..drawn);
        let idle = clients.find(|&client| !self.stepper.client(client).awaits_reply());
        let client = if is_retry { drawn } else { idle.unwrap_or(drawn) };

        let to = self.stepper.client(client).fixed_node().unwrap_or_else(|| self.server_for(node));
        if is_retry {
            self.step(to, Step::Retry { client, to });
        } else {
            self.step(to, Step::Request { client, to, operation: None });
        }
        if let Some(to) = self.stepper.client(client).redirected_to() {
            self.step(to, Step::Retry { client, to });
        }
    }

    /// The node itself if it serves clients, or else one that does.
    fn server_for(&mut self, node: NodeId) -> NodeId {
        let mut servers = self.stepper.simulation.options.cluster.served();
        servers.retain(|node| self.participants.contains(node));
        if servers.contains(&node) { node } else { self.random.one_of(&servers) }
    }

    /// The nodes that can be members.
    fn possible_members(&self) -> Vec<NodeId> {
        let nodes = self.stepper.simulation.options.cluster.first_kind();
        nodes.filter(|node| self.participants.contains(node)).collect()
    }

    /// Lets a node take a random action: mostly this one, if it has any.
    fn act(&mut self, mut node: NodeId) {
        if !self.actors.contains(&node) || self.chance(OTHER_ACTOR) {
            node = self.random.one_of(&self.actors);
        }

        let word = self.random.word();
        let action = run_node_code(node, || self.stepper.simulation.host.choose_action(node, word));
        self.step(node, Step::Action { node, action: action.expect("it is an actor") });

        self.actions_left = self.actions_left.map(|left| left - 1);
        if self.actions_left == Some(0) && self.is_short_and_small() {
            self.last_step = 2 * self.stepper.steps_played() + SMALL_RUN_TAIL;
        }
    }

    /// Now and then takes all nodes back as members, so that the next leaders have a choice. Faults
    /// are suspended for that change. Then the leader works on under a new partition.
    pub(super) fn maybe_restore_members(&mut self) {
        if self.strategy.reconfigure == 0 || !self.chance(RESTORE_MEMBERS) {
            return;
        }

        let undisturbed = self.strategy.undisturbed();
        let strategy = std::mem::replace(&mut self.strategy, undisturbed);
        self.set_partition(self.participants.clone());
        let to = self.server_for(self.leader);
        self.step(to, Step::Reconfigure { to, members: self.possible_members() });
        // Fire the leader's timers until it sends something, such as a heartbeat.
        self.advance(self.leader, Advance::ToNextTimer);
        self.deliver_within_side();
        self.strategy = strategy;

        for view in &mut self.views {
            view.members.clone_from(&self.participants);
        }
        self.partition_around(self.leader);
        self.run_term();
    }

    /// Sends the node `to` a membership change. Like an operator, it mostly removes the nodes that
    /// cannot be reached, and mostly keeps a majority.
    fn reconfigure(&mut self, to: NodeId) {
        let to = self.server_for(to);
        let mut members = self.possible_members();
        self.random.shuffle(&mut members);
        if self.chance(REMOVE_UNREACHABLE) {
            sort_by_key(&mut members, |node| !self.side.contains(node));
        }

        let may_be_few = self.chance(self.strategy.few_members);
        // There is a quorum size for each kind of node, and members are of the first kind.
        let fewest = if may_be_few { 1 } else { self.quorum_sizes(&members)[0] };
        if members.len() > fewest && self.chance(REMOVE_MEMBERS) {
            let spare = (members.len() - fewest) as u64;
            members.truncate(fewest + self.random.below(spare) as usize);
        }
        members.sort_unstable();

        let sent_before = self.messages_sent();
        self.step(to, Step::Reconfigure { to, members: members.clone() });
        if self.messages_sent() > sent_before {
            // The node has sent something, so we assume that it has begun the change. The change
            // does not affect the nodes of other kinds, so they stay members.
            let possible = self.possible_members();
            members.extend(self.participants.iter().filter(|node| !possible.contains(node)));
            self.views[to.index()].members = members;
        }
    }
}
