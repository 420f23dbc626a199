//! Tells the real servers of a run from its other nodes, and says which nodes have a supervisor.
//!
//! A supervisor starts a program again that has exited. Real servers always have one, and a service
//! has one if its test says so.

use std::time::Duration;

use crate::primitives::ids::NodeId;
use crate::system::{HostRole, SystemConfig};

impl SystemConfig {
    /// Whether this node is a real server.
    #[must_use]
    #[doc(hidden)]
    pub fn is_server(&self, node: NodeId) -> bool {
        self.deployment().is_some_and(|(servers, _)| servers.kind_of(node).is_some())
    }

    /// The delay after which this node is started again; `None` if it has no supervisor.
    #[must_use]
    #[doc(hidden)]
    pub fn restart_delay(&self, node: NodeId) -> Option<Duration> {
        if let Some(kind) = self.deployment().and_then(|(servers, _)| servers.kind_of(node)) {
            return Some(kind.restart);
        }

        // A spared host may keep its data in memory, so its exit stays a violation.
        let others = &self.system.other_hosts;
        let position = (node.index() + others.len()).checked_sub(self.node_names().len());
        let role = position.and_then(|position| others.get(position)).map(|host| host.role);
        let is_exposed = role.is_none_or(|role| role == HostRole::Exposed);
        if is_exposed { self.system.restart } else { None }
    }

    /// The nodes that a host name stands for: one node, or the servers of a kind.
    #[must_use]
    #[doc(hidden)]
    pub fn nodes_named(&self, name: &str) -> Vec<NodeId> {
        let names = self.node_names();
        if let Some(index) = names.iter().position(|other| other == name) {
            return vec![NodeId(index as u32)];
        }
        let aliases = self.deployment().map(|(servers, _)| servers.aliases()).unwrap_or_default();
        aliases.into_iter().filter(|(_, kind)| kind == name).map(|(node, _)| node).collect()
    }
}
