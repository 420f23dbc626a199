//! The endpoints of the network: nodes first, then clients, each in a region or in none.

use elara_base::trace::Endpoint;

use crate::world::cluster::Topology;
use crate::world::fault::Target;

/// A client, as the network sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientLocation {
    /// The index of the nearby region. The client's links have the region's properties, and network
    /// faults on the region affect the client too. `None`: its links have the default properties.
    pub region: Option<usize>,
    /// Selects the random streams of its links.
    pub stream_name: u64,
}

/// The endpoints of a network, for resolving targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    nodes: usize,
    /// The region of each endpoint.
    regions: Vec<Option<usize>>,
}

impl Endpoints {
    pub fn new(cluster: &Topology, clients: &[ClientLocation]) -> Self {
        let regions = cluster
            .nodes()
            .map(|node| cluster.region_of(node))
            .chain(clients.iter().map(|client| client.region))
            .collect();
        Self { nodes: cluster.size(), regions }
    }

    pub const fn len(&self) -> usize {
        self.regions.len()
    }

    pub fn all(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.regions.len() as u32).map(Endpoint)
    }

    pub fn nodes(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.nodes as u32).map(Endpoint)
    }

    pub const fn are_nodes(&self, one: Endpoint, other: Endpoint) -> bool {
        (one.0 as usize) < self.nodes && (other.0 as usize) < self.nodes
    }

    pub fn region(&self, endpoint: Endpoint) -> Option<usize> {
        self.regions[endpoint.0 as usize]
    }

    /// The endpoints of a target, in order: its nodes, and for a region also the clients near it.
    ///
    /// # Panics
    /// If the target is only known during the run: the simulation must resolve it first.
    pub fn resolve(&self, target: &Target) -> Vec<Endpoint> {
        let mut endpoints: Vec<Endpoint> = match target {
            Target::Node(node) => vec![Endpoint(node.0)],
            Target::Region(region) => {
                self.all().filter(|&endpoint| self.region(endpoint) == Some(*region)).collect()
            }
            Target::All => self.nodes().collect(),
            Target::List(targets) => {
                targets.iter().flat_map(|target| self.resolve(target)).collect()
            }
            role => unreachable!("{role:?} is replaced by nodes when a fault begins"),
        };
        endpoints.sort_unstable();
        endpoints.dedup();
        endpoints
    }
}
