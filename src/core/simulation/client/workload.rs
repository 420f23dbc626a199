//! The workload of the clients, as plain data.

use std::time::Duration;

use elara_base::history::Operation;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_workloads::generator::{Mix, MixOptions};
use elara_workloads::level::Level;
use elara_workloads::{Workload, resolve};

use crate::client::script::ScriptedOperation;
use crate::world::cluster::Topology;

/// How a system repairs replicas that differ. Each variant allows more traffic than the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Repair {
    /// By itself, as with anti-entropy or heartbeats.
    #[default]
    Background,
    /// When clients read.
    OnRead,
    /// When clients update.
    OnWrite,
}

/// The default of [`WorkloadOptions::transaction_length`].
const TRANSACTION_LENGTH: u64 = 4;

/// The workload of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadOptions {
    /// The workload. Without one, clients call standard functions and those of the system, and the
    /// system's promises are checked.
    pub kind: Option<Workload>,
    /// The level of `kind` that the scenario names.
    pub consistency: Option<Level>,
    /// The clients, in groups.
    pub clients: Vec<ClientGroup>,
    /// The function names from which operations are drawn, with their weights.
    pub operations: Vec<(String, u32)>,
    /// The minimum and the maximum argument of functions that the system defines; each operation
    /// draws one. Functions that are not listed have no argument.
    pub arguments: Vec<(String, (i64, i64))>,
    /// The number of keys. They are numbered from 0, and each operation draws one. With 0, the key
    /// of each is nil.
    pub keys: u64,
    /// The number of writes after which a new key replaces a key of transactions or logs. Then
    /// `keys` keys are active at a time, each twice as likely as the one before. `None`: the keys
    /// never change.
    pub writes_per_key: Option<u64>,
    /// The maximum number of reads and writes in a transaction; `None`: 4.
    pub transaction_length: Option<u64>,
    /// The think time: the pause between a reply and the client's next operation.
    pub think: Distribution,
    /// The operations per second of all clients together, at least 1. With it, random operations
    /// are due at fixed times, and neither `think` nor `eager` applies to them.
    pub rate: Option<u32>,
    /// Whether clients stop thinking when a fault is due, when one ends, and when a leader is
    /// elected. So even slow clients are busy at the moments that matter.
    pub eager: bool,
    /// The time after which a client gives up an operation. From the recovery phase on, it applies
    /// only to updates that cannot be retried.
    pub timeout: Duration,
    /// The time after which an unanswered request is retried at another node, with the same request
    /// id. Some updates are never retried: see
    /// [`SessionSupport`](elara_base::system::SessionSupport).
    pub retry: Duration,
    /// The pause of a client between a refusal and its next attempt.
    pub backoff: Duration,
    /// Whether an update with an unknown outcome is never invoked again. Otherwise clients invoke
    /// it again in the recovery phase, until it is answered. A run sets it if its checkers need
    /// unique values.
    pub once: bool,
    /// The maximum number of operations of each client; `None`: no limit.
    pub limit: Option<u64>,
    /// The nodes to which clients send their operations.
    pub routing: Routing,
    /// An explicit list of all operations, sorted by time for each client. With it, `operations`,
    /// `keys`, `limit` and `think` are ignored.
    pub script: Option<Vec<ScriptedOperation>>,
}

impl WorkloadOptions {
    /// The index of each client's group, in the order of the clients.
    pub fn groups(&self) -> impl Iterator<Item = usize> + '_ {
        let groups = self.clients.iter().enumerate();
        groups.flat_map(|(index, group)| std::iter::repeat_n(index, group.count as usize))
    }

    /// The name of each group of clients: its region or `clients`, with the range of ids if several
    /// groups share that name.
    #[must_use]
    pub fn group_names(&self, cluster: &Topology) -> Vec<String> {
        let groups = &self.clients;
        let regions = &cluster.regions;
        let name_of = |group: &ClientGroup| {
            group.near.map_or("clients", |region| regions[region].name.as_str())
        };

        let mut names = Vec::new();
        let mut next_id = 0;
        for group in groups {
            let first_id = ClientId(next_id);
            let last_id = ClientId(next_id + group.count.saturating_sub(1));
            next_id += group.count;

            let name = name_of(group);
            let is_unique = groups.iter().filter(|other| name_of(other) == name).count() == 1;
            names.push(if is_unique {
                name.to_owned()
            } else if first_id == last_id {
                format!("{name} {first_id}")
            } else {
                format!("{name} {first_id}-{last_id}")
            });
        }
        names
    }

    /// The time between two operations of one client, if they are sent at a fixed rate.
    #[must_use]
    pub fn interval(&self) -> Option<Duration> {
        if self.script.is_some() {
            return None;
        }

        let rate = self.rate?;
        let clients: u32 = self.clients.iter().map(|group| group.count).sum();
        Some(Duration::from_secs(clients.into()) / rate)
    }

    /// The usual time that a client lets pass for each random operation.
    #[must_use]
    pub fn pause(&self) -> Distribution {
        self.interval().map_or(self.think, Distribution::Constant)
    }

    /// The nodes to which clients with the routing `fixed` are bound, in a cluster of this size,
    /// and the nodes that their scripts name. A node may be listed twice.
    #[must_use]
    pub fn fixed_nodes(&self, served: &[NodeId]) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for (client, group) in (0..).zip(self.groups()) {
            if self.clients[group].routing.unwrap_or(self.routing) == Routing::Fixed {
                nodes.push(served[client as usize % served.len()]);
                let entries = self.script.iter().flatten().filter(|entry| entry.client == client);
                nodes.extend(entries.filter_map(|entry| entry.to?.fixed()));
            }
        }
        nodes
    }

    /// The operations of one group of clients, with weights.
    pub(crate) fn operations_of<'a>(&'a self, group: &'a ClientGroup) -> &'a [(String, u32)] {
        if group.operations.is_empty() { &self.operations } else { &group.operations }
    }

    /// The names of the functions that clients may draw, or that their script calls.
    #[must_use]
    pub fn called_functions(&self) -> Vec<&str> {
        if let Some(script) = &self.script {
            return script.iter().map(|entry| &*entry.operation.function).collect();
        }
        let weights = self.clients.iter().flat_map(|group| self.operations_of(group));
        weights.filter(|(_, weight)| *weight > 0).map(|(name, _)| name.as_str()).collect()
    }

    /// The generator of each client.
    pub(crate) fn generators(&self) -> Vec<Mix> {
        Mix::of_clients(MixOptions {
            kind: self.kind.as_ref(),
            weights: self.groups().map(|group| self.operations_of(&self.clients[group])).collect(),
            scripted: self.script.iter().flatten().map(|entry| entry.operation.function).collect(),
            arguments: self.arguments.clone(),
            keys: self.keys,
            writes_per_key: self.writes_per_key,
            transaction_length: self.transaction_length.unwrap_or(TRANSACTION_LENGTH),
        })
    }

    /// An entry of the script, with the definition of its function.
    #[must_use]
    pub fn resolved(&self, entry: &ScriptedOperation) -> ScriptedOperation {
        ScriptedOperation { operation: self.define(entry.operation.clone()), ..*entry }
    }

    /// An operation that a scenario states, with the definition of its function.
    pub(crate) fn define(&self, operation: Operation) -> Operation {
        let (_, function) = resolve(self.kind.as_ref(), &operation.function);
        Operation { function, ..operation }
    }

    /// The defaults for a workload, with three clients.
    #[must_use]
    pub fn of_kind(kind: Workload) -> Self {
        let drawn = kind.functions.iter().filter(|(_, weight)| *weight > 0);
        let weights: Vec<_> = drawn.map(|(function, weight)| (function.name, *weight)).collect();
        Self {
            kind: Some(kind),
            keys: kind.keys.max(1),
            writes_per_key: kind.writes_per_key,
            ..Self::of(3, &weights)
        }
    }

    /// The default workload, with this many clients that choose among these weighted operations.
    #[must_use]
    pub fn of(clients: u32, operations: &[(&str, u32)]) -> Self {
        let named = |&(name, weight): &(&str, u32)| (name.to_owned(), weight);
        Self {
            clients: vec![ClientGroup::of(clients)],
            operations: operations.iter().map(named).collect(),
            ..Self::default()
        }
    }
}

impl Default for WorkloadOptions {
    fn default() -> Self {
        Self {
            kind: None,
            consistency: None,
            clients: Vec::new(),
            operations: vec![("write".into(), 1), ("read".into(), 1)],
            arguments: Vec::new(),
            keys: 8,
            writes_per_key: None,
            transaction_length: None,
            think: Distribution::Exponential(Duration::from_millis(20)),
            timeout: Duration::from_secs(1),
            retry: Duration::from_millis(300),
            backoff: Duration::from_millis(25),
            once: false,
            eager: false,
            rate: None,
            limit: None,
            routing: Routing::Leader,
            script: None,
        }
    }
}

/// A group of clients with the same settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientGroup {
    /// The number of clients.
    pub count: u32,
    /// The region of the clients, by its index in the cluster. They send to its nodes first, their
    /// links have its properties, and a partition of the region includes them. `None`: no region.
    pub near: Option<usize>,
    /// Operations that replace the workload's, if not empty.
    pub operations: Vec<(String, u32)>,
    /// A routing that replaces the workload's.
    pub routing: Option<Routing>,
}

impl ClientGroup {
    /// A group of `count` clients without a region, with the operations and the routing of the
    /// workload.
    #[must_use]
    pub const fn of(count: u32) -> Self {
        Self { count, near: None, operations: Vec::new(), routing: None }
    }
}

/// The nodes to which a client sends its operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// To the presumed leader. Clients follow the hints of other nodes.
    #[default]
    Leader,
    /// Each read to a random near node, everything else to the leader.
    ReadsNear,
    /// Each operation to a random near node.
    Roaming,
    /// Each operation once, to the client's own node, as in Jepsen: client `i` has node `i`, modulo
    /// the number of nodes. The client notices at once if that node is down.
    Fixed,
}
