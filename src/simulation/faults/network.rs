//! Applies network faults to links, and undoes them.

use elara_base::primitives::ids::NodeId;

use crate::faults::{FaultId, FaultState};
use crate::world::fault::Fault;
use crate::world::network::effect::{Impairment, LinkEffect, PendingDrop};
use crate::world::network::shape::{drop_links, fault_links, partition_links};
use crate::{QueuedEvent, Simulation};

impl Simulation {
    pub(crate) fn begin_network_fault(&mut self, fault_id: FaultId, fault: &Fault) {
        let endpoints = self.network.endpoints();
        let (links, impairment) = match fault {
            Fault::Partition(partition) => {
                (partition_links(endpoints, &partition.shape), Impairment::from(partition))
            }
            Fault::Link(link) => (fault_links(endpoints, link), Impairment::Changed(link.change)),
            Fault::DropMessage(drop) => {
                let pending = PendingDrop {
                    links: drop_links(endpoints, drop),
                    kind: drop.kind.clone(),
                    nth: drop.nth,
                };
                self.network.drop_nth(fault_id, pending);
                return;
            }
            other => unreachable!("{} is not a network fault", other.kind()),
        };
        if !links.is_empty() {
            self.faults.mark_effective(fault_id);
        }
        let effect = self.connection_effect(LinkEffect { links, impairment });
        self.faults.spans[fault_id as usize].cut_off = self.nodes_cut_off(&effect);
        self.faults.spans[fault_id as usize].severed =
            effect.impairment.severs().then(|| effect.links.clone());
        self.network.begin_fault(fault_id, effect.clone());
        self.start_timeouts_for_cut(&effect);
        self.faults.injected[fault_id as usize].effect = Some(effect);
        self.schedule_flap(fault_id);
    }

    /// The nodes that cannot exchange messages with a majority (including themselves) during this
    /// fault.
    fn nodes_cut_off(&self, effect: &LinkEffect) -> Vec<NodeId> {
        if !matches!(effect.impairment, Impairment::Cut(_) | Impairment::Stalled(_)) {
            return Vec::new();
        }
        let is_blocked = |a: NodeId, b: NodeId| effect.links.contains(a.into(), b.into());
        let nodes: Vec<NodeId> = self.options.cluster.members().collect();
        let reachable_count = |node: NodeId| {
            let reaches = |&&other: &&NodeId| !is_blocked(node, other) && !is_blocked(other, node);
            nodes.iter().filter(reaches).count()
        };
        let majority = nodes.len() / 2 + 1;
        nodes.iter().copied().filter(|&node| reachable_count(node) < majority).collect()
    }

    fn schedule_flap(&mut self, fault_id: FaultId) {
        if let Fault::Partition(partition) = &self.scheduled_fault(fault_id).fault
            && let Some(period) = partition.flapping
        {
            self.queue.push(self.now + period, QueuedEvent::FaultFlaps(fault_id));
        }
    }

    /// Switches a flapping partition on or off.
    pub(crate) fn toggle_flapping_fault(&mut self, fault_id: FaultId) {
        let fault = &mut self.faults.injected[fault_id as usize];
        match fault.state {
            FaultState::Ended => return,
            FaultState::On => {
                fault.state = FaultState::Off;
                self.end_network_fault(fault_id);
            }
            FaultState::Off => {
                fault.state = FaultState::On;
                let effect = fault.effect.clone().expect("a flapping partition disturbs links");
                self.start_timeouts_for_cut(&effect);
                self.network.begin_fault(fault_id, effect);
            }
        }
        self.schedule_flap(fault_id);
    }

    pub(crate) fn end_network_fault(&mut self, fault_id: FaultId) {
        // A flapping partition may end while it is off.
        let was_on = self.network.has_fault(fault_id);
        for (from, to) in self.network.end_fault(fault_id) {
            self.release(from, to);
        }
        if was_on && let Some(effect) = self.faults.injected[fault_id as usize].effect.clone() {
            self.reconnect(&effect);
        }
    }
}
