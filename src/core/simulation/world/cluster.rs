//! The declared nodes and regions.
//!
//! Node ids are in this order: the members, their twins, and the other hosts, such as a proxy. A
//! *twin* is a second node with the identity of a member; together they act as one Byzantine node.

use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::Deployment;
use elara_base::system::{AtMost, Description, HostRole, NodeKind, OtherHost};

use crate::world::fault::Target;

/// A name for the nodes that a target means at one moment: "the leader at 2 s is A".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedRole {
    /// Its name in the scenario.
    pub name: String,
    /// When it is bound. It keeps its nodes from then on.
    pub at: Instant,
    /// Its nodes. Only earlier roles may occur in it.
    pub target: Target,
}

/// One node, as a schedule names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeName {
    /// By its own name.
    Fixed(NodeId),
    /// By the index of a [`NamedRole`] that stands for a single node.
    Role(u32),
}

impl NodeName {
    /// The node; `None` for a role, such as "the leader at 2 s", whose node is not known yet.
    #[must_use]
    pub const fn fixed(self) -> Option<NodeId> {
        match self {
            Self::Fixed(node) => Some(node),
            Self::Role(_) => None,
        }
    }

    /// Fills in the node, if this name refers to the role with index `role`. A role is a scenario's
    /// name for `nodes` that are known only during the run, such as "the leader at 2 s".
    pub fn bind(&mut self, role: u32, nodes: &[NodeId]) {
        if *self == Self::Role(role) {
            *self = Self::Fixed(nodes[0]);
        }
    }
}

/// A named group of nodes, and of the clients near them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    /// Its name in the scenario.
    pub name: String,
    /// Its nodes, in order.
    pub nodes: Vec<NodeId>,
}

/// The nodes of one kind in a run, and how many of them may fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KindTolerance {
    /// The nodes that count, without twins. Of the first kind, these are the initial voters.
    pub nodes: Vec<NodeId>,
    /// How many may be lost for good.
    pub may_lose: AtMost,
    /// How many may be down or recovering at once.
    pub may_stop: AtMost,
}

/// The declared nodes and regions.
///
/// Invariant: names are unique; a node is in at most one region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The nodes' names, by node id.
    pub names: Vec<String>,
    /// The regions.
    pub regions: Vec<Region>,
    /// The kinds of nodes, if there are several or the nodes are real servers.
    pub kinds: Vec<Region>,
    /// The nodes of the kinds that state that they serve clients.
    pub serving: Vec<NodeId>,
    /// The names that get their nodes during the run, in the order of their times.
    pub roles: Vec<NamedRole>,
    /// The nodes that the nemesis and random targets leave out.
    pub spared: Vec<NodeId>,
    /// The roles of the last nodes, which are the system's [other hosts](OtherHost).
    pub other_hosts: Vec<HostRole>,
    /// The kinds of the real servers among the other hosts.
    pub server_kinds: Vec<Region>,
    /// The nodes that have a twin. The twins follow the members, in this order.
    pub twinned: Vec<NodeId>,
}

impl Topology {
    /// A cluster of `size` nodes `n1`, `n2` ... without regions.
    #[must_use]
    pub fn of_size(size: usize) -> Self {
        Self::numbered_from(1, size)
    }

    /// A cluster of `size` nodes without regions, whose names have the numbers from `first` on.
    #[must_use]
    pub fn numbered_from(first: usize, size: usize) -> Self {
        let names = (first..first + size).map(|number| format!("n{number}")).collect();
        Self { names, ..Self::default() }
    }

    /// The cluster of these servers, without regions. It has a node for each server, and groups the
    /// nodes by kind of server. Random faults leave the `spared` ones alone.
    #[must_use]
    pub fn of_servers(deployment: &Deployment) -> Self {
        let kinds = deployment.servers.iter().map(|kind| {
            let nodes = deployment.nodes().filter(|(_, other, _)| other.name == kind.name);
            Region { name: kind.name.clone(), nodes: nodes.map(|(node, ..)| node).collect() }
        });

        let names =
            (0..deployment.size() as u32).map(|id| deployment.host_name(NodeId(id))).collect();
        let spared = deployment.nodes().filter(|(_, kind, _)| kind.is_spared);
        let spared = spared.map(|(node, ..)| node).collect();
        Self { names, spared, kinds: kinds.collect(), ..Self::default() }
    }

    /// The names of this many nodes of each kind, such as `broker1`.
    #[must_use]
    pub fn names_of_kinds(kinds: &[NodeKind], sizes: &[usize]) -> Vec<String> {
        let mut names = Vec::new();
        for (kind, &size) in kinds.iter().zip(sizes) {
            names.extend((1..=size).map(|number| format!("{}{number}", kind.name)));
        }
        names
    }

    /// Sorts the nodes into a system's kinds by their names, and appends their twins. For example,
    /// `broker2` is of the kind `broker`. If there is only one kind, it has all nodes.
    pub fn add_kinds(&mut self, kinds: &[NodeKind]) {
        let members: Vec<NodeId> = self.nodes().collect();
        for kind in kinds {
            let mut nodes = members.clone();
            if kinds.len() > 1 {
                let is_digit = |letter: char| letter.is_ascii_digit();
                nodes.retain(|node| self.name(*node).trim_end_matches(is_digit) == kind.name);
                self.kinds.push(Region { name: kind.name.to_owned(), nodes: nodes.clone() });
            }

            if kind.serves_clients {
                self.serving.extend(&nodes);
            }
            if kind.is_spared {
                self.spared.extend(&nodes);
            }
            for &original in nodes.iter().take(kind.twins) {
                self.names.push(format!("{}-twin", self.name(original)));
                self.twinned.push(original);
            }
        }
    }

    /// A smaller cluster without regions, which has `sizes[i]` nodes of the system's kind `i`, and
    /// its other hosts. If there is only one kind, the nodes keep their names.
    #[must_use]
    pub fn resized(&self, system: &Description, sizes: &[usize]) -> Self {
        let names = match sizes {
            [size] => self.names[..*size].to_vec(),
            _ => Self::names_of_kinds(&system.kinds, sizes),
        };
        let mut cluster = Self { names, ..Self::default() };
        cluster.add_kinds(&system.kinds);
        cluster.add_other_hosts(&system.other_hosts);
        cluster
    }

    /// The number of nodes of each kind, without twins and other hosts.
    #[must_use]
    pub fn kind_sizes(&self) -> Vec<usize> {
        if self.kinds.is_empty() {
            return vec![self.members().len()];
        }
        self.kinds.iter().map(|kind| kind.nodes.len()).collect()
    }

    /// The index of a node's kind.
    #[must_use]
    pub fn kind_of(&self, node: NodeId) -> usize {
        let identity = self.identity(node);
        self.kinds.iter().position(|kind| kind.nodes.contains(&identity)).unwrap_or(0)
    }

    /// Whether all members are alike, so that any can take the place of another.
    #[must_use]
    pub const fn is_uniform(&self) -> bool {
        self.kinds.len() <= 1 && self.twinned.is_empty()
    }

    /// The node of which this one is the twin, or else the node itself.
    #[must_use]
    pub fn identity(&self, node: NodeId) -> NodeId {
        let twin = node.index().checked_sub(self.members().len());
        twin.and_then(|twin| self.twinned.get(twin)).copied().unwrap_or(node)
    }

    /// Whether a node shares its identity with another. Invariants and checkers ignore both.
    #[must_use]
    #[inline]
    pub fn is_byzantine(&self, node: NodeId) -> bool {
        !self.twinned.is_empty() && self.twinned.contains(&self.identity(node))
    }

    /// Appends the hosts that are not members of the cluster, such as a proxy.
    pub fn add_other_hosts(&mut self, hosts: &[OtherHost]) {
        for host in hosts {
            let node = NodeId(self.size() as u32);
            if host.role != HostRole::Exposed {
                self.spared.push(node);
            }
            if let Some(name) = host.server_kind {
                match self.server_kinds.last_mut() {
                    Some(kind) if kind.name == name => kind.nodes.push(node),
                    _ => self.server_kinds.push(Region { name: name.into(), nodes: vec![node] }),
                }
            }
            self.names.push(host.name.to_owned());
            self.other_hosts.push(host.role);
        }
    }

    /// The role of one of the other hosts; `None` for a member or a twin.
    #[must_use]
    #[inline]
    pub fn host_role(&self, node: NodeId) -> Option<HostRole> {
        let position = node.index().checked_sub(self.size() - self.other_hosts.len())?;
        self.other_hosts.get(position).copied()
    }

    /// The kinds that a target can name.
    pub fn named_kinds(&self) -> impl Iterator<Item = &Region> + Clone {
        self.kinds.iter().chain(&self.server_kinds)
    }

    /// The host that runs the final check of a Rust test.
    #[must_use]
    pub fn check_host(&self) -> Option<NodeId> {
        self.nodes().find(|node| self.host_role(*node) == Some(HostRole::Check))
    }

    /// The hosts that are stores, in order.
    #[must_use]
    pub fn stores(&self) -> Vec<NodeId> {
        self.nodes().filter(|node| self.host_role(*node) == Some(HostRole::Store)).collect()
    }

    /// The nodes that count for a quorum: all but twins, and auxiliary hosts such as a proxy.
    pub fn members(&self) -> impl ExactSizeIterator<Item = NodeId> + use<> {
        (0..(self.size() - self.other_hosts.len() - self.twinned.len()) as u32).map(NodeId)
    }

    /// The members of the first kind. Only they vote, and only they can be reconfigured.
    pub fn first_kind(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.members().take(self.kinds.first().map_or(usize::MAX, |kind| kind.nodes.len()))
    }

    /// The nodes to which clients send their operations, in order: those of the kinds that serve
    /// clients, or else those of the first kind.
    #[must_use]
    pub fn served(&self) -> Vec<NodeId> {
        if self.serving.is_empty() { self.first_kind().collect() } else { self.serving.clone() }
    }

    /// The number of nodes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.names.len()
    }

    /// All nodes, in order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.names.len() as u32).map(NodeId)
    }

    /// The nodes that random faults may hit, in order.
    #[must_use]
    pub fn exposed(&self) -> Vec<NodeId> {
        self.nodes().filter(|node| !self.spared.contains(node)).collect()
    }

    /// The nodes whose links random faults may hit, in order: the exposed ones, and the spared
    /// hosts that they depend on, such as a store.
    #[must_use]
    pub fn link_ends(&self) -> Vec<NodeId> {
        let has_exposed_links = |node: &NodeId| match self.host_role(*node) {
            Some(role) => !matches!(role, HostRole::Script | HostRole::Check),
            None => !self.spared.contains(node),
        };
        self.nodes().filter(has_exposed_links).collect()
    }

    /// The node of this name.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<NodeId> {
        self.names.iter().position(|other| other == name).map(|index| NodeId(index as u32))
    }

    /// The index of the region of this name.
    #[must_use]
    pub fn region(&self, name: &str) -> Option<usize> {
        self.regions.iter().position(|region| region.name == name)
    }

    /// The region that a node is in.
    pub(crate) fn region_of(&self, node: NodeId) -> Option<usize> {
        self.regions.iter().position(|region| region.nodes.contains(&node))
    }

    /// The name of a node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> &str {
        &self.names[node.index()]
    }

    /// Selects a node's random streams. It depends on the node's name, not its number, so removing
    /// another node from a scenario does not change what this one draws. The machines of clients
    /// follow the nodes.
    pub(crate) fn stream_name(&self, node: NodeId) -> u64 {
        match self.names.get(node.index()) {
            Some(name) => Digest::of(name.as_str()),
            None => (node.index() - self.size()) as u64,
        }
    }
}
