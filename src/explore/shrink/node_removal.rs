//! Removes a node from a scenario.

use elara_base::primitives::ids::NodeId;
use elara_base::system::OptionValue;
use elara_scenario::Scenario;
use elara_scenario::expectations::WatchedMinority;
use elara_simulation::world::cluster::{Cluster, NodeName};
use elara_simulation::world::fault::{
    Fault, Partition, PartitionShape, ScheduledFault, Target, Trigger,
};
use elara_simulation::world::network::fates::LinkEnd;

use crate::shrink::steps;

/// The scenario without a node; `None` if another part needs the node.
pub(super) fn without_node(scenario: &Scenario, removed: NodeId) -> Option<Scenario> {
    let members = scenario.cluster.members().len();
    if members == 1 || removed.index() >= members || !scenario.cluster.roles.is_empty() {
        return None;
    }

    let mut smaller = scenario.clone();
    let Cluster { names, kinds, spared, twinned, .. } = without_member(scenario, removed)?;
    smaller.cluster = Cluster { names, kinds, spared, twinned, ..smaller.cluster };
    for region in &mut smaller.cluster.regions {
        region.nodes = renumber(&region.nodes, removed);
        if region.nodes.is_empty() {
            return None;
        }
    }

    for (_, value) in &mut smaller.system.options {
        match value {
            OptionValue::Node(node) => *node = new_id(*node, removed)?,
            OptionValue::Nodes(nodes) => {
                *nodes = renumber(nodes, removed);
                if nodes.is_empty() {
                    return None;
                }
            }
            _ => {}
        }
    }

    for entry in smaller.workload.script.iter_mut().flatten() {
        // Clients of the removed node choose another one.
        entry.to = entry.to.and_then(|node| new_id(node.fixed()?, removed)).map(NodeName::Fixed);
    }
    if let Some(steps) = &mut smaller.steps {
        *steps = steps::renamed(steps, |node| new_id(node, removed));
    }
    for scheduled in &mut smaller.faults {
        *scheduled = fault_without(scheduled, removed)?;
    }
    if let Some(WatchedMinority { minority, .. }) = &mut smaller.watch {
        *minority = target_without(minority, removed)?;
    }
    map_link_ends(&mut smaller, |link_end| match link_end {
        LinkEnd::Node(node) => new_id(node, removed).map(LinkEnd::Node),
        client @ LinkEnd::Client(_) => Some(client),
    });
    Some(smaller)
}

/// The names and the kinds of the remaining nodes; `None` if the system needs this one.
fn without_member(scenario: &Scenario, removed: NodeId) -> Option<Cluster> {
    let cluster = &scenario.cluster;
    let system = scenario.system.description;
    let kind = cluster.kind_of(removed);
    let mut sizes = cluster.kind_sizes();
    sizes[kind] -= 1;

    if system.is_built_by_user() {
        let stated = system.kinds[kind];
        let is_too_small = system.host.can_be_stepped() && sizes[kind] < stated.count_min;
        if is_too_small || stated.check_count(sizes[kind]).is_err() || cluster.is_byzantine(removed)
        {
            return None;
        }
        if !cluster.is_uniform() {
            return Some(cluster.resized(system.kinds, &sizes));
        }
    }

    let mut smaller = cluster.clone();
    // Nodes that may compute with the numbers in their names must find no gap in them.
    if system.host.first_node_number.is_some() {
        smaller.names.remove(cluster.members().len() - 1);
    } else {
        smaller.names.remove(removed.index());
    }
    smaller.spared = renumber(&cluster.spared, removed);
    let has_victim = smaller.members().any(|node| !smaller.spared.contains(&node));
    has_victim.then_some(smaller)
}

/// Renames the sender and the receiver of each message with an explicit fate. Drops the fate if
/// `rename` returns `None`.
pub(super) fn map_link_ends(scenario: &mut Scenario, rename: impl Fn(LinkEnd) -> Option<LinkEnd>) {
    scenario.network.fates.retain_mut(|fate| match (rename(fate.from), rename(fate.to)) {
        (Some(from), Some(to)) => {
            fate.from = from;
            fate.to = to;
            true
        }
        _ => false,
    });
}

/// The fault in a cluster without this node; `None` if it needs the node.
fn fault_without(scheduled: &ScheduledFault, removed: NodeId) -> Option<ScheduledFault> {
    let mut fault = scheduled.fault.clone();
    for target in fault.targets_mut() {
        *target = target_without(target, removed)?;
    }

    if let Fault::Partition(Partition { shape: PartitionShape::Pairs(pairs), .. }) = &mut fault {
        let kept =
            pairs.iter().filter_map(|&(a, b)| Some((new_id(a, removed)?, new_id(b, removed)?)));
        *pairs = kept.collect();
        if pairs.is_empty() {
            return None;
        }
    }

    if let Fault::PowerFailure(failure) = &mut fault {
        let renamed = |(node, losses)| Some((new_id(node, removed)?, losses));
        failure.loses = failure.loses.drain(..).filter_map(renamed).collect();
    }

    let mut trigger = scheduled.trigger;
    if let Some(
        Trigger::Action { node, .. } | Trigger::Event { node: Some(NodeName::Fixed(node)), .. },
    ) = &mut trigger
    {
        *node = new_id(*node, removed)?;
    }
    Some(ScheduledFault { fault, trigger, ..scheduled.clone() })
}

/// The target in a cluster without this node; `None` if nothing is left of it.
fn target_without(target: &Target, removed: NodeId) -> Option<Target> {
    let remaining = |targets: &[Target]| {
        let kept = targets.iter().filter_map(|target| target_without(target, removed));
        Some(kept.collect::<Vec<Target>>()).filter(|kept| !kept.is_empty())
    };
    match target {
        Target::Node(node) => new_id(*node, removed).map(Target::Node),
        Target::List(targets) => remaining(targets).map(Target::List),
        Target::LeaderOf(among) => Some(Target::LeaderOf(target_without(among, removed)?.into())),
        Target::FollowerOf(among) => {
            Some(Target::FollowerOf(target_without(among, removed)?.into()))
        }
        other => Some(other.clone()),
    }
}

fn renumber(nodes: &[NodeId], removed: NodeId) -> Vec<NodeId> {
    nodes.iter().filter_map(|&node| new_id(node, removed)).collect()
}

/// The id of a node after another one was removed; `None` for the removed node.
fn new_id(node: NodeId, removed: NodeId) -> Option<NodeId> {
    (node != removed).then(|| if node > removed { NodeId(node.0 - 1) } else { node })
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::Instant;
    use elara_scenario::systems::SystemChoice;
    use elara_simulation::world::fault::MachineFault;

    use super::*;

    fn scenario_with(fault: Fault) -> Scenario {
        let cluster = Cluster::of_size(4);
        Scenario {
            faults: vec![ScheduledFault::new(Instant::ZERO, fault)],
            ..Scenario::new("four", SystemChoice::named("raft-kv"), cluster)
        }
    }

    fn pause(nodes: &[u32]) -> Fault {
        let nodes: Vec<NodeId> = nodes.iter().map(|&node| NodeId(node)).collect();
        MachineFault::Pause.on(Target::of(&nodes))
    }

    #[test]
    fn removing_a_node_shortens_lists_and_renumbers_later_nodes() {
        let smaller =
            without_node(&scenario_with(pause(&[0, 1, 3])), NodeId(1)).expect("two are left");
        assert_eq!(smaller.cluster.names, ["n1", "n3", "n4"]);
        assert_eq!(smaller.faults[0].fault, pause(&[0, 2]));
    }

    #[test]
    fn a_node_that_a_fault_needs_cannot_be_removed() {
        assert_eq!(without_node(&scenario_with(pause(&[1])), NodeId(1)), None);
        let pairs = PartitionShape::Pairs(vec![(NodeId(1), NodeId(2))]);
        let cut = Partition {
            shape: pairs,
            mode: elara_simulation::world::fault::PartitionMode::Cut,
            flapping: None,
            keeps_in_flight: false,
        };
        assert_eq!(without_node(&scenario_with(Fault::Partition(cut)), NodeId(2)), None);
    }
}
