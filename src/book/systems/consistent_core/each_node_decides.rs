//! Data nodes without the pattern *consistent core*: each decides for itself which node owns which
//! partition.
//!
//! They send each other heartbeats, and a fixed rule assigns the partitions to the live nodes. As
//! long as all nodes see the same live nodes, they agree.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::LocalTime;
use elara_patterns::emergent_leader::Member;
use elara_patterns::heartbeat::HeartbeatMonitor;
use elara_patterns::lease::Grant;

use crate::components::core_state::Owners;
use crate::consistent_core::Roles;

/// A node's view of the live nodes.
pub(super) struct LocalView {
    monitor: HeartbeatMonitor,
    /// The live data nodes at the last assignment of partitions.
    live: Vec<NodeId>,
}

impl LocalView {
    /// A view in which another node counts as alive until it has been silent for `timeout`.
    pub(super) fn new(nodes: usize, timeout: Duration) -> Self {
        Self { monitor: HeartbeatMonitor::new(nodes, timeout), live: Vec::new() }
    }

    /// The reason why this node serves its partitions, for the trace.
    pub(super) fn reason(&self) -> String {
        let live: Vec<String> = self.live.iter().map(ToString::to_string).collect();
        format!("answers from memory, as it counts only {} as alive", live.join(" and "))
    }

    pub(super) fn on_heartbeat(&mut self, from: NodeId) {
        self.monitor.stop(from);
    }

    /// The owners of all partitions in this node's view. Partitions are spread evenly over the live
    /// nodes.
    pub(super) fn owners(
        &mut self,
        me: Member,
        roles: &Roles,
        partitions: u64,
        now: LocalTime,
    ) -> Owners {
        // A heartbeat stops its sender's timer. Restart the stopped timers, to await the next one.
        for &node in &roles.data {
            if node != me.node {
                self.monitor.expect(node, now);
            }
        }

        let is_alive = |node: &NodeId| *node == me.node || !self.monitor.suspects(*node, now);
        self.live = roles.data.iter().copied().filter(is_alive).collect();

        // Without a core there are no fencing tokens, and other nodes' incarnations are unknown.
        let owner = |partition: u64| {
            let node = self.live[partition as usize % self.live.len()];
            let holder = if node == me.node { me } else { Member { node, generation: 0 } };
            (partition, Grant { holder, token: 0 })
        };
        (0..partitions).map(owner).collect()
    }
}
