//! The faults of the network that a host asks its [`Machine`] about, at each call.
//!
//! They belong to the machine, not to its process, so they also meet a process that starts during
//! the fault. A fault that no call has met has had no effect.

use crate::node::context::Machine;
use crate::node::intervention::InterventionResult;
use crate::primitives::ids::NodeId;
use crate::primitives::network_error::NetworkError;

/// The state of the network that a machine sees beside its packets.
#[derive(Clone, Copy, Default)]
pub struct NetworkConditions<'a> {
    /// The active errors of this machine, each with the number of its fault.
    pub errors: &'a [(u32, NetworkError)],
    /// How often each node has got a new address. It is empty until one has.
    pub moves: &'a [u32],
}

impl<'a> Machine<'a> {
    /// The same machine with these conditions.
    #[must_use]
    #[doc(hidden)]
    pub const fn with_network(self, network: NetworkConditions<'a>) -> Self {
        Self { network, ..self }
    }

    /// Whether a fault gives this error to the calls that it can hit.
    #[must_use]
    #[doc(hidden)]
    pub fn has_network_error(&self, error: NetworkError) -> bool {
        self.network.errors.iter().any(|(_, active)| *active == error)
    }

    /// Whether a fault gives this error to the running call, which is about the host `peer`. If so,
    /// that is recorded.
    #[doc(hidden)]
    pub fn meets_network_error(&mut self, error: NetworkError, peer: NodeId) -> bool {
        let active = self.network.errors.iter().find(|(_, active)| *active == error);
        let Some(&(fault, _)) = active else { return false };
        self.report_intervention(fault, InterventionResult::NetworkError { error, peer });
        true
    }

    /// How often this node has got a new address.
    #[must_use]
    #[doc(hidden)]
    pub fn moves_of(&self, node: NodeId) -> u32 {
        self.network.moves.get(node.index()).copied().unwrap_or(0)
    }
}
