//! Healing: ends the active faults, and restarts the nodes that they stopped.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::sort_by_key;

use crate::Simulation;
use crate::faults::FaultId;
use crate::outcome::FaultOrigin;
use crate::world::fault::ProcessEffect;

impl Simulation {
    /// Ends all faults and starts all nodes that are down.
    pub(crate) fn heal_everything(&mut self) {
        self.heal_all_but(&[]);
    }

    /// The faults that the `heal` or `restart` with the id `repair_id` leaves in place. A test
    /// script relies on the faults that it has injected, so a repair from the schedule does not end
    /// them.
    pub(super) fn spared_by(&self, repair_id: FaultId) -> Vec<FaultId> {
        if self.faults.spans[repair_id as usize].origin != FaultOrigin::Schedule {
            return Vec::new();
        }
        self.faults.of_scripts.values().copied().collect()
    }

    pub(super) fn heal_all_but(&mut self, spared: &[FaultId]) {
        for fault_id in self.healing_order() {
            if !spared.contains(&fault_id) {
                self.end_fault(fault_id);
            }
        }
        let nodes: Vec<NodeId> = self.options.cluster.nodes().collect();
        self.start_nodes_unless_held(&nodes, spared);
    }

    /// Starts the nodes that are down, unless one of the `spared` faults has stopped them.
    pub(super) fn start_nodes_unless_held(&mut self, nodes: &[NodeId], spared: &[FaultId]) {
        let mut nodes = nodes.to_vec();
        nodes.retain(|node| {
            self.machines[node.index()].stopped_by.is_none_or(|fault| !spared.contains(&fault))
        });
        self.start_nodes(&nodes);
    }

    /// All faults, those that stop or pause nodes last: a node that resumes must find its disk and
    /// network healed.
    pub(super) fn healing_order(&self) -> Vec<FaultId> {
        self.in_healing_order((0..self.faults.injected.len() as FaultId).collect())
    }

    /// Sorts these faults as [`healing_order`](Self::healing_order) does.
    pub(super) fn in_healing_order(&self, mut order: Vec<FaultId>) -> Vec<FaultId> {
        sort_by_key(&mut order, |&fault_id| {
            self.scheduled_fault(fault_id).fault.traits().halts_nodes()
        });
        order
    }

    /// Ends all faults that affect these nodes, and starts the nodes. A fault that also stopped
    /// other nodes continues for those.
    pub(super) fn heal_nodes(&mut self, nodes: &[NodeId]) {
        for fault_id in self.healing_order() {
            let fault = &mut self.faults.injected[fault_id as usize];
            if !fault.nodes.iter().any(|node| nodes.contains(node)) {
                continue;
            }

            if self.options.fault(fault.index).fault.traits().process == ProcessEffect::Stopped {
                fault.nodes.retain(|node| !nodes.contains(node));
                if !fault.nodes.is_empty() {
                    continue;
                }
            }
            self.end_fault(fault_id);
        }

        self.start_nodes(nodes);
    }

    /// Starts the nodes that are down. A node that is shutting down is killed and restarted, or it
    /// would go down after the healing.
    pub(super) fn start_nodes(&mut self, nodes: &[NodeId]) {
        for &node in nodes {
            self.kill_if_stopping(node, self.machines[node.index()].incarnation);
            if !self.machines[node.index()].is_up {
                self.start_node(node);
            }
        }
    }
}
