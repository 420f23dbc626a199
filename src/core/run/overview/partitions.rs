//! The sides of the partitions of a run, as nodes and in words.

use elara_base::primitives::ids::NodeId;
use elara_scenario::Scenario;
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, LinkFault, Partition, PartitionShape, Target};

use crate::report::Overview;

impl Overview {
    /// The nodes on each side of a partition; empty if the fault does not divide the cluster into
    /// sides.
    #[must_use]
    pub fn nodes_by_side(&self, span: &FaultSpan) -> Vec<Vec<NodeId>> {
        if !span.fault.traits().severs_links() {
            return Vec::new();
        }

        let nodes_of = |target: &Target| target.nodes(&self.cluster).unwrap_or_default();
        match &span.fault {
            ConcreteFault::Partition(Partition { shape: PartitionShape::Sides(sides), .. }) => {
                sides.iter().map(nodes_of).collect()
            }
            ConcreteFault::Partition(Partition {
                shape: PartitionShape::Isolate(target), ..
            }) => {
                let isolated = nodes_of(target);
                let others = self.cluster.nodes().filter(|node| !isolated.contains(node)).collect();
                vec![isolated, others]
            }
            ConcreteFault::Link(LinkFault { from, to, both_ways: true, .. }) => {
                let one = nodes_of(from);
                let other = nodes_of(to);
                let overlap = one.iter().any(|node| other.contains(node));
                if overlap { Vec::new() } else { vec![one, other] }
            }
            _ => Vec::new(),
        }
    }
}

/// The sides of a partition as text: as the scenario names them, or else the nodes that were chosen
/// during the run.
pub(super) fn sides(scenario: &Scenario, span: &FaultSpan) -> Option<String> {
    let describe = |fault| describe_sides(&scenario.cluster, fault);
    let stated = scenario.faults.get(span.index as usize);
    stated.and_then(|stated| describe(&stated.fault)).or_else(|| describe(&span.fault))
}

/// For example `n1 n2 | n3`, or `n1 to n2` for a one-way cut. `None` if the fault lists no sides.
fn describe_sides(cluster: &Topology, fault: &ConcreteFault) -> Option<String> {
    let name = |target: &Target| name_of(cluster, target);
    match fault {
        ConcreteFault::Partition(Partition { shape: PartitionShape::Sides(sides), .. }) => {
            Some(sides.iter().map(name).collect::<Vec<_>>().join(" | "))
        }
        ConcreteFault::Partition(Partition { shape: PartitionShape::OneWay(from, to), .. }) => {
            Some(format!("{} to {}", name(from), name(to)))
        }
        ConcreteFault::Link(LinkFault { from, to, both_ways, .. })
            if fault.traits().severs_links() =>
        {
            let separator = if *both_ways { "|" } else { "to" };
            Some(format!("{} {separator} {}", name(from), name(to)))
        }
        _ => None,
    }
}

/// A target as text: the names of its nodes and regions, or a word such as `leader`.
fn name_of(cluster: &Topology, target: &Target) -> String {
    let names = |targets: &[Target]| -> Vec<String> {
        targets.iter().map(|target| name_of(cluster, target)).collect()
    };
    match target {
        Target::Node(node) => cluster.name(*node).to_owned(),
        Target::Region(region) => cluster.regions[*region].name.clone(),
        Target::List(targets) => names(targets).join(" "),
        role => format!("{role:?}").to_lowercase(),
    }
}
