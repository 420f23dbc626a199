//! A run numbers its nodes and counts time from its start; readers know the scenario's terms.

use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::system::{DEFAULT_DESCRIPTION, HostProfile};

use super::{BoundRole, Endpoint, Overview, Words};

impl Overview {
    /// The kind of host that has run the nodes.
    #[must_use]
    pub fn host(&self) -> HostProfile {
        self.system.unwrap_or(&DEFAULT_DESCRIPTION).host
    }

    /// A time of this run, as its scenario would state it. All of the set-up is at 0.
    #[must_use]
    pub fn scenario_time(&self, at: Instant) -> Instant {
        Instant::ZERO + at.since(self.setup_end.unwrap_or(Instant::ZERO))
    }

    /// The name of a role, and those of its nodes.
    #[must_use]
    pub fn role_names(&self, role: &BoundRole) -> (String, Vec<String>) {
        let nodes = role.nodes.iter().map(|&node| self.name(node)).collect();
        (self.cluster.roles[role.index as usize].name.clone(), nodes)
    }

    /// The words for the nodes and clients of this run, without its trace.
    #[must_use]
    pub fn words(&self) -> Words<'_> {
        let system = self.system.unwrap_or(&DEFAULT_DESCRIPTION);
        Words::of_cluster(&self.cluster.names, self.clients.len())
            .with_protocol(system.generation_name, system.presentation.message_names)
    }

    /// Replaces each `node#0` in a text by the node's name. Unknown numbers stay.
    #[must_use]
    pub fn with_names(&self, text: &str) -> String {
        self.words().resolve(&text.into())
    }

    /// The endpoint of a client: clients are numbered after the nodes.
    #[must_use]
    pub fn client(&self, client: ClientId) -> Endpoint {
        Endpoint(self.cluster.size() as u32 + client.0)
    }

    /// The name of an endpoint: a node's name, `c0`, `c1` ..., or `administrator`,
    /// `administrator-2` ...
    #[must_use]
    pub fn endpoint_name(&self, endpoint: Endpoint) -> String {
        self.words().endpoint(endpoint)
    }

    /// The name of a node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> String {
        self.words().node(node)
    }
}
