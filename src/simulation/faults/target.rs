//! Resolves targets to nodes when a fault begins.

use elara_base::claim::Role;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::deployment::ServerKind;

use crate::Simulation;
use crate::faults::{EFFECT_STREAM, ScheduleIndex, TARGET_STREAM};
use crate::world::fault::{Fault, MachineFault, Target};
use crate::world::network::shape::draw_shape;

impl Simulation {
    /// The fault with its targets resolved to nodes, and the affected nodes; `None` if a target
    /// does not exist now, or if the fault can affect none of its nodes.
    pub(crate) fn resolve_targets(&self, index: ScheduleIndex) -> Option<(Fault, Vec<NodeId>)> {
        let mut fault = self.options.fault(index).fault.clone();
        let mut stream = self.fault_stream(index, TARGET_STREAM);
        let cluster = &self.options.cluster;
        // A script that began again could repair what the fault has broken.
        if cluster.other_hosts > 0 {
            fault.spare(cluster);
        }

        let mut nodes = Vec::new();
        for target in fault.targets_mut() {
            let (resolved, found) = self.resolve_target(target, &[], &mut stream)?;
            *target = resolved;
            nodes.extend(found);
        }
        if nodes.is_empty() {
            nodes = cluster.exposed(); // a fault without a target affects all nodes
        }
        nodes.sort_unstable();
        nodes.dedup();

        match &mut fault {
            Fault::Partition(partition) => {
                let mut stream = self.fault_stream(index, EFFECT_STREAM);
                partition.shape = draw_shape(&partition.shape, cluster, &mut stream);
            }
            Fault::Restore { age, .. } => *age = self.backup_age(index)?,
            Fault::Upgrade(upgrade) => {
                nodes.retain(|&node| self.new_version(node, upgrade).is_some());
            }
            Fault::Damage(damage) => {
                nodes.retain(|node| self.machines[node.index()].disk.has_file_to_damage(damage));
            }
            Fault::Machine { effect: MachineFault::Kernel(_), .. } => {
                nodes.retain(|node| self.machines[node.index()].is_up);
            }
            Fault::Reconfigure { members } if cluster.other_hosts > 0 => {
                nodes.retain(|node| node.index() < cluster.members().len());
                *members = Target::List(nodes.iter().copied().map(Target::Node).collect());
            }
            Fault::Administer { server, .. } => {
                nodes = stream.pick(&nodes).copied().into_iter().collect();
                *server = Target::of(&nodes);
            }
            _ => {}
        }
        (!nodes.is_empty()).then_some((fault, nodes))
    }

    /// Replaces the parts of a target that depend on the moment, such as `leader` or `any`, by
    /// nodes. Returns the new target and its nodes; `None` if it has none now. Random choices avoid
    /// `taken`.
    pub(super) fn resolve_target(
        &self,
        target: &Target,
        taken: &[NodeId],
        stream: &mut Stream,
    ) -> Option<(Target, Vec<NodeId>)> {
        // A named role that is still in the target has not been bound yet.
        if target.contains(&|part| matches!(part, Target::Role(_))) {
            return None;
        }

        let resolved = target.resolve_roles(&mut |role| self.resolve_role(role, taken, stream));
        let nodes = resolved.nodes(&self.options.cluster).expect("roles were replaced by nodes");
        (!nodes.is_empty()).then_some((resolved, nodes))
    }

    /// The nodes that a target such as `leader` or `minority` stands for now; empty if none fit.
    /// Random choices avoid the nodes in `taken`.
    fn resolve_role(&self, role: &Target, taken: &[NodeId], stream: &mut Stream) -> Vec<NodeId> {
        let spared = &self.options.cluster.spared;
        let members = self.exposed_members();
        let size = members.len();
        let is_exposed = |node: &NodeId| !spared.contains(node);

        let mut one_of = |among: &Target, fits: &dyn Fn(NodeId) -> bool| {
            let Some((_, mut nodes)) = self.resolve_target(among, taken, stream) else {
                return Vec::new();
            };
            nodes.retain(|node| fits(*node) && !taken.contains(node));
            stream.pick(&nodes).copied().into_iter().collect()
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
            Target::Majority => self.random_nodes(size / 2 + 1, taken, stream),
            Target::Minority => self.random_nodes((size - 1) / 2, taken, stream),
            Target::Most => {
                let majority = size / 2 + 1;
                let extra = stream.below((size.saturating_sub(majority + taken.len()) + 1) as u64);
                self.random_nodes(majority + extra as usize, taken, stream)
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

    /// The members of the cluster that faults may strike.
    fn exposed_members(&self) -> Vec<NodeId> {
        let cluster = &self.options.cluster;
        cluster.members().filter(|node| !cluster.spared.contains(node)).collect()
    }

    /// Picks `count` random members that faults may strike and that are not `taken`, or none if too
    /// few are left.
    fn random_nodes(&self, count: usize, taken: &[NodeId], stream: &mut Stream) -> Vec<NodeId> {
        let mut nodes = self.exposed_members();
        nodes.retain(|node| !taken.contains(node));
        stream.shuffle(&mut nodes);
        if nodes.len() < count {
            return Vec::new();
        }

        nodes.truncate(count);
        nodes.sort_unstable();
        nodes
    }

    /// The running node that last claimed to lead the highest generation of a group.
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

    /// Whether the target `follower` can mean this node. Beside servers that elect leaders, one
    /// that does not, such as an application, is no follower.
    pub(super) fn may_follow(&self, node: NodeId) -> bool {
        let Some(deployment) = &self.options.deployment else { return self.leader() != Some(node) };
        let elects = |kind: &ServerKind| kind.logs_role(Role::Leader);
        !self.leads(node)
            && (deployment.kind_of(node).is_some_and(elects)
                || !deployment.servers.iter().any(elects))
    }
}
