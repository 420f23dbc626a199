//! A protocol of the benchmark, with the bugs that can be planted in it.

use std::fmt::Debug;
use std::hash::Hash;

use elara::prelude::*;

/// A published bug. It is planted if the safeguard with its name is off.
pub struct Bug {
    pub name: &'static str,
    /// The mistake, and its source.
    pub about: &'static str,
    /// The checkers whose violations count as finding it.
    pub violates: &'static [&'static str],
}

pub struct Subject {
    pub system: Box<dyn System>,
    /// The default scenario. It contains no hint about any bug.
    pub swarm: Scenario,
    pub bugs: &'static [Bug],
}

impl Subject {
    pub fn new<N: Node>(mut cluster: Cluster<N>, bugs: &'static [Bug]) -> Self {
        for bug in bugs {
            cluster = cluster.safeguard(bug.name, bug.about);
        }
        Self { swarm: cluster.scenario(), system: Box::new(cluster), bugs }
    }

    pub fn name(&self) -> &str {
        &self.swarm.name
    }
}

/// The names of the bugs that are planted in a run.
pub fn planted(bugs: &[Bug], config: &NodeConfig) -> impl Iterator<Item = &'static str> {
    bugs.iter().map(|bug| bug.name).filter(|name| !config.is_on(name))
}

/// Three to five nodes, of which any majority is enough.
pub fn replicas<N: Node>(factory: impl Fn(&NodeConfig) -> N + Send + Sync + 'static) -> Nodes<N> {
    Nodes::new("replica", 3..=5, factory).may_lose(AtMost::Minority)
}

/// A linearizable store that survives crashes and power failures.
pub fn durable_store<N>(name: &'static str, nodes: Nodes<N>) -> Cluster<N>
where
    N: Node<Message: Hash> + Debug,
{
    Cluster::new(name, nodes)
        .clients(&workload::CAS_REGISTER)
        .survives([Fault::Crash, Fault::PowerFailure])
}
