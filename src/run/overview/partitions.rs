//! The sides of the partitions of a run, as nodes and in words.

use elara_base::primitives::ids::NodeId;
use elara_scenario::Scenario;
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::cluster::Cluster;
use elara_simulation::world::fault::{Fault, Partition, PartitionMode, PartitionShape, Target};

use crate::report::Overview;

impl Overview {
    /// The nodes on each side of a partition; empty if the fault does not divide the cluster into
    /// sides.
    #[must_use]
    pub fn nodes_by_side(&self, span: &FaultSpan) -> Vec<Vec<NodeId>> {
        let Fault::Partition(partition) = &span.fault else { return Vec::new() };
        match &partition.shape {
            _ if matches!(partition.mode, PartitionMode::Slowed(_)) => Vec::new(),
            PartitionShape::Sides(sides) => sides.iter().map(|side| self.nodes_of(side)).collect(),
            PartitionShape::Isolate(target) => {
                let isolated = self.nodes_of(target);
                let others = self.cluster.nodes().filter(|node| !isolated.contains(node)).collect();
                vec![isolated, others]
            }
            _ => Vec::new(),
        }
    }

    /// The pairs among these nodes between which a partition lets no message through, in at least
    /// one direction.
    #[must_use]
    pub fn cut_pairs(&self, span: &FaultSpan, nodes: &[NodeId]) -> Vec<(NodeId, NodeId)> {
        let between = |one: &[NodeId], other: &[NodeId]| -> Vec<(NodeId, NodeId)> {
            let (one, other) = (
                one.iter().filter(|it| nodes.contains(it)),
                other.iter().filter(|it| nodes.contains(it)),
            );
            one.flat_map(|&from| other.clone().map(move |&to| (from, to))).collect()
        };
        match &span.fault {
            Fault::Partition(Partition { mode: PartitionMode::Slowed(_), .. }) => Vec::new(),
            Fault::Partition(Partition { shape: PartitionShape::Pairs(pairs), .. }) => {
                pairs.clone()
            }
            Fault::Partition(Partition { shape: PartitionShape::OneWay(from, to), .. }) => {
                between(&self.nodes_of(from), &self.nodes_of(to))
            }
            _ => {
                let sides = self.nodes_by_side(span);
                let later = sides
                    .iter()
                    .enumerate()
                    .map(|(index, side)| (side, sides[index + 1..].concat()));
                later.flat_map(|(side, others)| between(side, &others)).collect()
            }
        }
    }

    /// The nodes of a target whose roles and random choices are resolved.
    fn nodes_of(&self, target: &Target) -> Vec<NodeId> {
        match target {
            Target::Node(node) => vec![*node],
            Target::Region(region) => self.cluster.regions[*region].nodes.clone(),
            Target::List(parts) => parts.iter().flat_map(|part| self.nodes_of(part)).collect(),
            _ => Vec::new(),
        }
    }
}

/// The sides of a partition: as the scenario names them, or else as they were drawn.
pub(super) fn sides(scenario: &Scenario, span: &FaultSpan) -> Option<String> {
    let (stated, cluster) = (scenario.faults.get(span.index as usize), &scenario.cluster);
    stated
        .and_then(|it| describe_sides(cluster, &it.fault))
        .or_else(|| describe_sides(cluster, &span.fault))
}

fn describe_sides(cluster: &Cluster, fault: &Fault) -> Option<String> {
    let name = |target: &Target| name_of(cluster, target);
    match fault {
        Fault::Partition(Partition { shape: PartitionShape::Sides(sides), .. }) => {
            Some(sides.iter().map(name).collect::<Vec<_>>().join(" | "))
        }
        Fault::Partition(Partition { shape: PartitionShape::OneWay(from, to), .. }) => {
            Some(format!("{} to {}", name(from), name(to)))
        }
        _ => None,
    }
}

fn name_of(cluster: &Cluster, target: &Target) -> String {
    let names = |targets: &[Target]| -> Vec<String> {
        targets.iter().map(|target| name_of(cluster, target)).collect()
    };
    match target {
        Target::Node(node) => cluster.name(*node).to_owned(),
        Target::Region(region) => cluster.regions[*region].name.clone(),
        Target::List(targets) => names(targets).join(" "),
        Target::OneOf(targets) => names(targets).join(" or "),
        role => format!("{role:?}").to_lowercase(),
    }
}
