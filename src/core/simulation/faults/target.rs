//! Resolves targets to nodes when a fault begins.
//!
//! A random target prefers the nodes that its fault can hit: a crash chooses among the running
//! nodes. Only if there are none does it choose another node, and the fault misses.
//!
//! Random targets leave out the *spared* nodes; the others are *exposed*. A *role* is a target that
//! depends on the moment, such as `leader`. `Target::Role` is a name from the scenario's `roles`.

use elara_base::claim::Role;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::{SortedSet, sort_by_key};
use elara_base::system::HostRole;
use elara_base::system::deployment::ServerKind;

use crate::Simulation;
use crate::faults::{EFFECT_STREAM, ScheduleIndex, TARGET_STREAM};
use crate::panics::run_node_code;
use crate::world::fault::{ConcreteFault, MachineFault, Target};
use crate::world::network::shape::draw_shape;

/// The limits on a random choice of nodes.
#[derive(Clone, Copy)]
pub(super) struct NodeChoice<'a> {
    /// The nodes that it never chooses.
    pub taken: &'a [NodeId],
    /// Whether it chooses this node before the others.
    pub prefers: &'a dyn Fn(NodeId) -> bool,
}

impl NodeChoice<'_> {
    /// Picks one of `nodes`. It draws again only if the first draw is not preferred, so a fault of
    /// another node does not change the choice.
    fn pick(self, mut nodes: Vec<NodeId>, stream: &mut Stream) -> Option<NodeId> {
        nodes.retain(|node| !self.taken.contains(node));
        let first = *stream.pick(&nodes)?;
        if (self.prefers)(first) {
            return Some(first);
        }

        nodes.retain(|node| (self.prefers)(*node));
        Some(stream.pick(&nodes).copied().unwrap_or(first))
    }
}

impl Simulation {
    /// The fault with its targets resolved to nodes, and the affected nodes; `None` if a target
    /// does not exist now, or if the fault can affect none of its nodes.
    pub(crate) fn resolve_targets(
        &self,
        index: ScheduleIndex,
    ) -> Option<(ConcreteFault, Vec<NodeId>)> {
        let mut fault = self.options.fault(index).fault.clone();
        let mut stream = self.fault_stream(index, TARGET_STREAM);
        let cluster = &self.options.cluster;
        // The target `all` leaves out the spared hosts, such as that of a test script: a script
        // that restarted could repair what the fault has broken.
        if !cluster.other_hosts.is_empty() {
            fault.spare(cluster);
        }

        let mut nodes = Vec::new();
        for position in 0..fault.targets().len() {
            let prefers = |node| self.can_hit(index, &fault, node);
            let choice = NodeChoice { taken: &[], prefers: &prefers };
            let (resolved, found) =
                self.resolve_target(fault.targets()[position], choice, &mut stream)?;
            *fault.targets_mut()[position] = resolved;
            nodes.extend(found);
        }
        if nodes.is_empty() {
            nodes = cluster.exposed(); // a fault without a target affects all nodes
        }
        nodes.sort_unstable();
        nodes.dedup();
        // Real servers and the nodes beside them do not have the same faults.
        if self.options.deployment.is_some() {
            nodes.retain(|node| self.options.host_of(*node).can_have(fault.kind()));
        }
        // The reader of scenarios rejects the name of a store here, but a role may stand for one.
        if fault.traits().halts_nodes() {
            nodes.retain(|node| cluster.host_role(*node) != Some(HostRole::Store));
        }

        match &mut fault {
            ConcreteFault::Partition(partition) => {
                let mut stream = self.fault_stream(index, EFFECT_STREAM);
                partition.shape = draw_shape(&partition.shape, cluster, &mut stream);
            }
            ConcreteFault::Restore { age, .. } => *age = self.backup_age(index)?,
            ConcreteFault::Upgrade(_)
            | ConcreteFault::Damage(_)
            | ConcreteFault::Machine { effect: MachineFault::Kernel(_), .. } => {
                nodes.retain(|&node| self.can_hit(index, &fault, node));
            }
            ConcreteFault::Action { .. } => {
                nodes.retain(|&node| self.can_hit(index, &fault, node));
                (fault, nodes) = self.draw_action(&fault, &nodes, &mut stream)?;
            }
            // Only the nodes of the first kind can be members. They come first in the cluster.
            ConcreteFault::Reconfigure { members }
                if cluster.first_kind().count() < cluster.size() =>
            {
                nodes.retain(|node| node.index() < cluster.first_kind().count());
                *members = Target::List(nodes.iter().copied().map(Target::Node).collect());
            }
            ConcreteFault::Administer { server, .. } => {
                nodes = self.pick_running(nodes, &mut stream).into_iter().collect();
                *server = Target::of(&nodes);
            }
            _ => {}
        }
        (!nodes.is_empty()).then_some((fault, nodes))
    }

    /// Whether `fault`, the entry `index` of the schedule, would have an effect on this node now.
    fn can_hit(&self, index: ScheduleIndex, fault: &ConcreteFault, node: NodeId) -> bool {
        // A power failure that has waited for the unsynced data of some nodes hits those.
        if let Some(nodes) = self.faults.aimed.get(&index) {
            return nodes.contains(&node);
        }

        if self.options.deployment.is_some() && !self.options.host_of(node).can_have(fault.kind()) {
            return false;
        }

        let machine = &self.machines[node.index()];
        let stays_up = machine.is_up && machine.stopping.is_none();
        match fault {
            ConcreteFault::Crash { .. }
            | ConcreteFault::Administer { .. }
            | ConcreteFault::Machine { effect: MachineFault::Kernel(_), .. } => machine.is_up,
            ConcreteFault::Machine {
                effect: MachineFault::Pause | MachineFault::Freeze, ..
            } => machine.is_up && machine.paused_by.is_empty(),
            ConcreteFault::Action { action, .. } => machine.is_up && self.has_action(node, *action),
            ConcreteFault::Stop { .. } => stays_up,
            ConcreteFault::Restart { .. } => !stays_up,
            ConcreteFault::PowerFailure(_) => machine.outage.is_none(),
            ConcreteFault::Upgrade(upgrade) => self.new_version(node, upgrade).is_some(),
            ConcreteFault::Damage(damage) => machine.disk.has_file_to_damage(damage),
            ConcreteFault::Partition(_) | ConcreteFault::Link(_) => {
                !self.is_sole_link_end(fault, node)
            }
            ConcreteFault::Message(_) => machine.is_up && !self.is_sole_link_end(fault, node),
            ConcreteFault::Machine { .. }
            | ConcreteFault::Wipe { .. }
            | ConcreteFault::Restore { .. }
            | ConcreteFault::Reconfigure { .. }
            | ConcreteFault::Heal { .. } => true,
        }
    }

    /// Whether a node has this action, or with `None` any. An *action* is an input that the node
    /// defines itself, and that a fault can give it.
    pub(crate) fn has_action(&self, node: NodeId, action: Option<&str>) -> bool {
        run_node_code(node, || match action {
            Some(text) => self.host.has_action(node, text),
            None => self.host.choose_action(node, 0).is_some(),
        })
    }

    /// Picks the node of an action among these, and then the action unless `fault` states it. Many
    /// actions do something only at a leader, so leaders get half of them.
    fn draw_action(
        &self,
        fault: &ConcreteFault,
        nodes: &[NodeId],
        stream: &mut Stream,
    ) -> Option<(ConcreteFault, Vec<NodeId>)> {
        let ConcreteFault::Action { action, .. } = *fault else {
            unreachable!("the caller has matched it")
        };
        let prefers_leader = stream.one_in(2);
        let prefers = |node| !prefers_leader || self.leads(node);
        let node = NodeChoice { taken: &[], prefers: &prefers }.pick(nodes.to_vec(), stream)?;

        let word = stream.word();
        let action = action.or_else(|| run_node_code(node, || self.host.choose_action(node, word)));
        Some((ConcreteFault::Action { target: Target::Node(node), action }, vec![node]))
    }

    /// Whether this node alone is one end of a network fault. It has no link to itself, so it
    /// cannot be the other end too.
    fn is_sole_link_end(&self, fault: &ConcreteFault, node: NodeId) -> bool {
        fault.targets().into_iter().any(|end| match end {
            Target::Leader => self.leader() == Some(node),
            Target::TriggerNode => self.faults.trigger_node == Some(node),
            _ => end.nodes(&self.options.cluster).is_some_and(|nodes| nodes == [node]),
        })
    }

    /// Picks one of these nodes: a running one, if there is any.
    fn pick_running(&self, nodes: Vec<NodeId>, stream: &mut Stream) -> Option<NodeId> {
        let is_up = |node: NodeId| self.machines[node.index()].is_up;
        NodeChoice { taken: &[], prefers: &is_up }.pick(nodes, stream)
    }

    /// Replaces the parts of a target that depend on the moment, such as `leader` or `any`, by
    /// nodes. Returns the new target and its nodes; `None` if it has none now.
    pub(super) fn resolve_target(
        &self,
        target: &Target,
        choice: NodeChoice<'_>,
        stream: &mut Stream,
    ) -> Option<(Target, Vec<NodeId>)> {
        // A named role that is still in the target has not been bound yet.
        if target.contains(&|part| matches!(part, Target::Role(_))) {
            return None;
        }

        let resolved = target.resolve_roles(&mut |role| self.resolve_role(role, choice, stream));
        let nodes = resolved.nodes(&self.options.cluster).expect("roles were replaced by nodes");
        (!nodes.is_empty()).then_some((resolved, nodes))
    }

    /// The nodes that a target such as `leader` or `minority` stands for now; empty if none fit.
    fn resolve_role(
        &self,
        role: &Target,
        choice: NodeChoice<'_>,
        stream: &mut Stream,
    ) -> Vec<NodeId> {
        let spared = &self.options.cluster.spared;
        let members = self.exposed_members();
        let size = members.len();
        let is_exposed = |node: &NodeId| !spared.contains(node);

        // Picks one node of the target `among` that `fits`; the list is empty if there is none.
        let mut one_of = |among: &Target, fits: &dyn Fn(NodeId) -> bool| {
            let Some((_, mut nodes)) = self.resolve_target(among, choice, stream) else {
                return Vec::new();
            };
            nodes.retain(|node| fits(*node));
            choice.pick(nodes, stream).into_iter().collect()
        };
        let is_up = |node: NodeId| self.machines[node.index()].is_up;

        match role {
            Target::Any => one_of(&Target::All, &|node| is_exposed(&node)),
            Target::Leader => self.leader().into_iter().filter(is_exposed).collect(),
            Target::Follower => one_of(&Target::All, &|node| {
                members.contains(&node) && is_up(node) && self.may_follow(node)
            }),
            Target::LeaderOf(among) => one_of(among, &|node| self.leads(node)),
            Target::FollowerOf(among) => one_of(among, &|node| is_up(node) && !self.leads(node)),
            Target::Majority => self.random_nodes(size / 2 + 1, choice, stream),
            Target::Minority => self.random_nodes((size - 1) / 2, choice, stream),
            // A majority, and a random number of the other members.
            Target::Most => {
                let majority = size / 2 + 1;
                let spare = size.saturating_sub(majority + choice.taken.len());
                let extra = stream.below(spare as u64 + 1);
                self.random_nodes(majority + extra as usize, choice, stream)
            }
            Target::TriggerNode => {
                self.faults.trigger_node.into_iter().filter(is_exposed).collect()
            }
            Target::Node(_)
            | Target::Region(_)
            | Target::List(_)
            | Target::All
            | Target::Role(_) => {
                unreachable!("the caller resolves {role:?}")
            }
        }
    }

    /// The members of the cluster that faults may hit.
    fn exposed_members(&self) -> Vec<NodeId> {
        let cluster = &self.options.cluster;
        cluster.members().filter(|node| !cluster.spared.contains(node)).collect()
    }

    /// Picks `count` random members that faults may hit and that are not taken, or none if too
    /// few are left.
    fn random_nodes(
        &self,
        count: usize,
        choice: NodeChoice<'_>,
        stream: &mut Stream,
    ) -> Vec<NodeId> {
        let mut nodes = self.exposed_members();
        nodes.retain(|node| !choice.taken.contains(node));
        stream.shuffle(&mut nodes);
        if nodes.len() < count {
            return Vec::new();
        }

        sort_by_key(&mut nodes, |node| !(choice.prefers)(*node));
        nodes.truncate(count);
        nodes.sort_unstable();
        nodes
    }

    /// The running node that last claimed to lead the highest generation (term in Raft) of a group.
    fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        let leaders = self.machines.iter().filter_map(|machine| match machine.roles.get(&group) {
            Some(&(generation, Role::Leader)) => Some((generation, machine.id)),
            _ => None,
        });
        leaders.max().map(|(_, node)| node)
    }

    /// Whether a node is the leader of any group.
    pub(super) fn leads(&self, node: NodeId) -> bool {
        self.machines[node.index()].roles.keys().any(|&group| self.leader_of(group) == Some(node))
    }

    /// The leader of the first group that has one. The groups of servers have no order, so there
    /// it is the leader that was elected last.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        if self.options.host.is_black_box() {
            let mut leaders = self.observer.outcome.leaders.iter();
            let last = leaders.rfind(|span| !self.options.cluster.spared.contains(&span.node))?;
            return self.leader_of(last.group);
        }

        let groups = self.machines.iter().flat_map(|machine| machine.roles.keys().copied());
        groups.collect::<SortedSet<_>>().iter().find_map(|&group| self.leader_of(group))
    }

    /// Whether the target `follower` can mean this node. If some kinds of servers elect leaders, a
    /// server of another kind, such as an application, is not a follower.
    pub(super) fn may_follow(&self, node: NodeId) -> bool {
        let servers = self.options.deployment.as_ref().filter(|servers| !servers.has_other_nodes());
        let Some(deployment) = servers else { return self.leader() != Some(node) };
        let elects = |kind: &ServerKind| kind.logs_role(Role::Leader);
        !self.leads(node)
            && (deployment.kind_of(node).is_some_and(elects)
                || !deployment.servers.iter().any(elects))
    }
}
