//! Plays a scenario on fewer nodes.
//!
//! A candidate is a [`Renaming`]: each node gets a new id, or none. In a list of steps, deleting a
//! node seldom works, because each term may have had another quorum. But most of its steps are
//! those of any follower, so there several nodes may get the same id.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::system::OptionValue;
use elara_scenario::Scenario;
use elara_scenario::expectations::WatchedMinority;
use elara_simulation::steps::plan::Step;
use elara_simulation::world::cluster::{NodeName, Topology};
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionShape, ScheduledFault, Target, Trigger,
};
use elara_simulation::world::network::fates::LinkEnd;

use crate::shrink::lists::with_extra_time;
use crate::shrink::{Shrinker, steps};

/// The smallest cluster in which a majority is not all nodes.
const MAJORITY_NODES_MIN: usize = 3;

/// Five nodes map onto three in 390 ways. This many draws find most of them.
const DRAWS: usize = 800;

/// For each node, its id in a smaller cluster; `None` if it is removed.
struct Renaming(Vec<Option<NodeId>>);

impl Renaming {
    /// Removes these nodes of a cluster, and keeps the order of the others.
    fn removing(removed: &[NodeId], cluster: &Topology) -> Self {
        let mut ids = (0..).map(NodeId);
        let new_id = |node| if removed.contains(&node) { None } else { ids.next() };
        Self(cluster.nodes().map(new_id).collect())
    }

    /// Maps `size` nodes onto `remaining` ones at random. `draw` serves as the seed.
    fn random(size: usize, remaining: usize, draw: u64) -> Self {
        let mut random = Stream::new(0, Purpose::Variation, draw, 0);

        // Each new id is used at least once. Each further node shares one of them, or is removed.
        let mut ids: Vec<_> = (0..remaining as u32).map(|id| Some(NodeId(id))).collect();
        while ids.len() < size {
            let id = random.below(remaining as u64 + 1);
            ids.push((id < remaining as u64).then_some(NodeId(id as u32)));
        }
        random.shuffle(&mut ids);
        Self(ids)
    }

    fn of(&self, node: NodeId) -> Option<NodeId> {
        self.0[node.index()]
    }

    /// The new ids of those nodes that get one, each once.
    fn of_all(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut ids = Vec::new();
        for id in nodes.iter().filter_map(|node| self.of(*node)) {
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        ids
    }
}

/// Removes one or two nodes that the failure does not need. Returns whether it has.
pub(super) fn remove(shrinker: &mut Shrinker<'_>) -> bool {
    let cluster = shrinker.best().cluster.clone();
    let size = cluster.members().len();

    // Pairs first, so that an odd number of voters stays odd.
    let members: Vec<NodeId> = (0..size as u32).rev().map(NodeId).collect();
    let pairs = (0..size).flat_map(|one| (one + 1..size).map(move |other| vec![one, other]));
    let mut removals: Vec<Vec<usize>> = pairs.chain((0..size).map(|one| vec![one])).collect();
    // Do not leave exactly two nodes if the system elects leaders: both would have to be up.
    let elects_leaders = !shrinker.report().overview.leaders.is_empty();
    removals.retain(|set| size > set.len() && !(elects_leaders && size - set.len() == 2));

    // The candidates are the deletions, two per set, and then random merges of nodes.
    let deletions = 2 * removals.len();
    let merges =
        shrinker.best().steps.is_some() && cluster.is_uniform() && size > MAJORITY_NODES_MIN;
    let count = deletions + if merges { 2 * DRAWS } else { 0 };

    let found = shrinker.first_failing(count, &|best, index| {
        let Some(draw) = index.checked_sub(deletions) else {
            let removed: Vec<NodeId> = removals[index / 2].iter().map(|at| members[*at]).collect();
            let smaller = renamed(best, &Renaming::removing(&removed, &cluster))?;
            // Each deletion is tried a second time, with more time for redirects.
            return match index % 2 {
                0 => Some(smaller),
                _ => smaller.steps.is_none().then(|| with_extra_time(smaller)),
            };
        };

        // Each of the first `DRAWS` merges keeps all timers. Each of the others drops one.
        let remaining = (size - 2).max(MAJORITY_NODES_MIN);
        let renaming = Renaming::random(cluster.size(), remaining, draw as u64);
        if draw < DRAWS {
            return renamed(best, &renaming);
        }
        renamed(&without_a_timer(best, draw)?, &renaming)
    });
    found.is_some()
}

/// The scenario without one of the timers among its steps; `choice` selects it, modulo their
/// number. In a smaller cluster, a node's turn to lead comes after fewer timeouts.
fn without_a_timer(scenario: &Scenario, choice: usize) -> Option<Scenario> {
    let all = scenario.steps.as_ref()?;
    let is_timer = |position: &usize| matches!(all[*position], Step::Timer { .. });
    let timers: Vec<usize> = (0..all.len()).filter(is_timer).collect();

    let removed = timers[choice.checked_rem(timers.len())?];
    let steps = Some(steps::without(all, |position| position == removed));
    Some(Scenario { steps, ..scenario.clone() })
}

/// The scenario with the new ids of its nodes; `None` if it needs one that is removed.
fn renamed(scenario: &Scenario, ids: &Renaming) -> Option<Scenario> {
    let mut smaller = Scenario { cluster: smaller_cluster(scenario, ids)?, ..scenario.clone() };

    for (_, value) in &mut smaller.system.options {
        match value {
            OptionValue::Node(node) => *node = ids.of(*node)?,
            OptionValue::Nodes(nodes) => {
                *nodes = ids.of_all(nodes);
                if nodes.is_empty() {
                    return None;
                }
            }
            _ => {}
        }
    }

    for entry in smaller.workload.script.iter_mut().flatten() {
        // Clients of a removed node choose another one.
        entry.to = entry.to.and_then(|node| ids.of(node.fixed()?)).map(NodeName::Fixed);
    }
    if let Some(steps) = &mut smaller.steps {
        *steps = steps::renamed(steps, |node| ids.of(node));
    }
    for scheduled in &mut smaller.faults {
        *scheduled = renamed_fault(scheduled, ids)?;
    }
    if let Some(WatchedMinority { minority, .. }) = &mut smaller.watch {
        *minority = renamed_target(minority, ids)?;
    }
    map_link_ends(&mut smaller, |link_end| match link_end {
        LinkEnd::Node(node) => ids.of(node).map(LinkEnd::Node),
        client @ LinkEnd::Client(_) => Some(client),
    });
    Some(smaller)
}

/// The cluster of the remaining nodes; `None` if the system does not allow it.
fn smaller_cluster(scenario: &Scenario, ids: &Renaming) -> Option<Topology> {
    let cluster = &scenario.cluster;
    let system = &scenario.system.description;
    let members: Vec<NodeId> = cluster.members().collect();
    let is_removed = |node: &NodeId| ids.of(*node).is_none();
    // Named roles cannot be renamed, and a node that has a twin must stay.
    if !cluster.roles.is_empty() || cluster.twinned.iter().any(is_removed) {
        return None;
    }

    // The new number of nodes of each kind.
    let sizes: Vec<usize> = match &cluster.kinds[..] {
        [] | [_] => vec![ids.of_all(&members).len()],
        kinds => kinds.iter().map(|kind| ids.of_all(&kind.nodes).len()).collect(),
    };
    // Only a default scenario makes the smallest counts a statement about the system.
    if system.has_default_scenario {
        for ((kind, &size), old_size) in system.kinds.iter().zip(&sizes).zip(cluster.kind_sizes()) {
            if size != old_size && (size < kind.count_min || kind.check_count(size).is_err()) {
                return None;
            }
        }
    }

    let mut smaller = cluster.clone();
    if scenario.system.deployment.is_none() && !cluster.is_uniform() {
        smaller = Topology { regions: smaller.regions, ..cluster.resized(system, &sizes) };
    } else {
        // Numbered names must match the ids, which appear in messages. Other names stay with their
        // nodes, unless the run is stepped or the nodes know their names.
        let first = system.host.first_node_number.unwrap_or(1);
        let numbered = Topology::numbered_from(first, members.len()).names;
        let keeps_names = !cluster.names.starts_with(&numbered)
            && system.host.first_node_number.is_none()
            && scenario.steps.is_none();

        let kept = members.iter().filter(|node| !keeps_names || !is_removed(node)).take(sizes[0]);
        let names: Vec<String> = kept.map(|node| cluster.name(*node).to_owned()).collect();
        smaller.names.splice(..members.len(), names);

        // Random faults leave spared nodes alone, so at least one other node must remain.
        smaller.spared = ids.of_all(&cluster.spared);
        smaller.serving = ids.of_all(&cluster.serving);
        if smaller.members().all(|node| smaller.spared.contains(&node)) {
            return None;
        }
    }

    for region in &mut smaller.regions {
        region.nodes = ids.of_all(&region.nodes);
        if region.nodes.is_empty() {
            return None;
        }
    }
    Some(smaller)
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

/// The fault with the new ids; `None` if it needs a node that is removed.
fn renamed_fault(scheduled: &ScheduledFault, ids: &Renaming) -> Option<ScheduledFault> {
    let mut fault = scheduled.fault.clone();
    for target in fault.targets_mut() {
        *target = renamed_target(target, ids)?;
    }

    if let ConcreteFault::Partition(Partition { shape: PartitionShape::Pairs(pairs), .. }) =
        &mut fault
    {
        *pairs = pairs.iter().filter_map(|&(one, other)| ids.of(one).zip(ids.of(other))).collect();
        if pairs.is_empty() {
            return None;
        }
    }

    if let ConcreteFault::PowerFailure(failure) = &mut fault {
        let renamed = |(node, losses)| Some((ids.of(node)?, losses));
        failure.loses = failure.loses.drain(..).filter_map(renamed).collect();
    }

    let mut trigger = scheduled.trigger;
    if let Some(
        Trigger::Action { node, .. } | Trigger::Event { node: Some(NodeName::Fixed(node)), .. },
    ) = &mut trigger
    {
        *node = ids.of(*node)?;
    }
    Some(ScheduledFault { fault, trigger, ..scheduled.clone() })
}

/// The target with the new ids; `None` if nothing is left of it.
fn renamed_target(target: &Target, ids: &Renaming) -> Option<Target> {
    match target {
        Target::Node(node) => ids.of(*node).map(Target::Node),
        Target::List(targets) => {
            let kept: Vec<Target> =
                targets.iter().filter_map(|target| renamed_target(target, ids)).collect();
            (!kept.is_empty()).then_some(Target::List(kept))
        }
        Target::LeaderOf(among) => Some(Target::LeaderOf(renamed_target(among, ids)?.into())),
        Target::FollowerOf(among) => Some(Target::FollowerOf(renamed_target(among, ids)?.into())),
        other => Some(other.clone()),
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::Instant;
    use elara_scenario::systems::SystemChoice;
    use elara_simulation::world::fault::MachineFault;

    use super::*;

    fn scenario_with(fault: ConcreteFault) -> Scenario {
        let cluster = Topology::of_size(4);
        Scenario {
            faults: vec![ScheduledFault::new(Instant::ZERO, fault)],
            ..Scenario::new(
                "four",
                SystemChoice::of(elara_systems::SYSTEMS[0].description.clone()),
                cluster,
            )
        }
    }

    fn without_node(scenario: &Scenario, node: NodeId) -> Option<Scenario> {
        renamed(scenario, &Renaming::removing(&[node], &scenario.cluster))
    }

    fn pause(nodes: &[u32]) -> ConcreteFault {
        let nodes: Vec<NodeId> = nodes.iter().map(|&node| NodeId(node)).collect();
        MachineFault::Pause.on(Target::of(&nodes))
    }

    #[test]
    fn removing_a_node_shortens_lists_and_renumbers_later_nodes() {
        let smaller =
            without_node(&scenario_with(pause(&[0, 1, 3])), NodeId(1)).expect("two are left");
        assert_eq!(smaller.cluster.names, ["n1", "n2", "n3"]);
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
        assert_eq!(without_node(&scenario_with(ConcreteFault::Partition(cut)), NodeId(2)), None);
    }
}
