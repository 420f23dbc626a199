//! Systems for the tests that write their own scenarios.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use elara::node::{Node, NodeConfig};
use elara::system::{AtMost, Fault, System};
use elara::{Cluster, Nodes};
use elara_base::node::Message;
use elara_base::node::host::{Host, NodeHost};
use elara_base::primitives::ids::NodeId;
use elara_base::system::{Description, SystemConfig};
use elara_checkers::Checker;

/// With the default ones, these are all faults but changes of the members.
pub const OTHER_FAULTS: [Fault; 9] = [
    Fault::Crash,
    Fault::PowerFailure,
    Fault::Shutdown,
    Fault::ClockSkew,
    Fault::SlowDisk,
    Fault::DiskError,
    Fault::DiskCorruption,
    Fault::DiskLoss,
    Fault::DiskRollback,
];

/// A cluster to which a scenario may do anything, at any size. Any majority is enough.
pub fn with_state<N>(
    name: &'static str,
    factory: impl Fn(&NodeConfig) -> N + Send + Sync + 'static,
) -> Cluster<N>
where
    N: Node<Message: Hash> + Debug,
{
    let nodes = Nodes::new("node", 1, factory).may_lose(AtMost::Minority);
    Cluster::new(name, nodes).survives(OTHER_FAULTS)
}

/// Like [`with_state`], but the nodes show no state.
pub fn opaque<N: Node<Message: Hash>>(
    name: &'static str,
    factory: impl Fn(&NodeConfig) -> N + Send + Sync + 'static,
) -> Cluster<N> {
    let nodes = Nodes::new("node", 1, factory).may_lose(AtMost::Minority).show(|_| Box::new(()));
    Cluster::new(name, nodes).survives(OTHER_FAULTS)
}

/// Nodes with a handwritten description, as the shipped systems have one. It is for their mutants,
/// and for the tests of those fields that the builder does not set.
pub struct Described<N> {
    description: Arc<Description>,
    factory: Arc<NodeFactory<N>>,
    checker: Option<fn() -> Box<dyn Checker>>,
}

type NodeFactory<N> = dyn Fn(NodeId, &SystemConfig) -> N + Send + Sync;

impl<N> Described<N> {
    pub fn new(
        description: impl Into<Arc<Description>>,
        factory: impl Fn(NodeId, &SystemConfig) -> N + Send + Sync + 'static,
    ) -> Self {
        Self { description: description.into(), factory: Arc::new(factory), checker: None }
    }

    #[must_use]
    pub fn checker(self, build: fn() -> Box<dyn Checker>) -> Self {
        Self { checker: Some(build), ..self }
    }
}

impl<N: Node<Message: Message>> System for Described<N> {
    fn description(&self) -> &Arc<Description> {
        &self.description
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        let factory = Arc::clone(&self.factory);
        Box::new(NodeHost::new(move |node| factory(node, &config)))
    }

    fn checkers(&self, _: &SystemConfig) -> Vec<Box<dyn Checker>> {
        self.checker.map(|build| build()).into_iter().collect()
    }
}
