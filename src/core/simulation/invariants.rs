//! Shows the memory of the nodes to the invariants.
//!
//! This follows each handler, so it must not visit all machines unless an invariant reads them.

use elara_base::node::mistake::Mistake;
use elara_base::node::turn;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::{Instant, LinearClock};
use elara_base::system::HostRole;
use elara_base::trace::Moment;
use elara_base::words::join_list;
use elara_checkers::Novelty;
use elara_checkers::invariant::{ClusterMemories, Inspection, Memories, World};

use crate::Simulation;
use crate::machine::SimulatedMachine;
use crate::panics::run_node_code;
use crate::world::clock::Clocks;
use crate::world::cluster::Topology;
use crate::world::network::Network;

/// The few machines that may hold up an `always`.
pub(super) struct PendingMachines {
    /// The nodes and stores that had never started at the last check.
    unstarted: Vec<NodeId>,
    /// Includes each machine that has an `unfinished_input`. Others leave it lazily.
    unfinished: SortedSet<NodeId>,
}

impl PendingMachines {
    pub fn new(cluster: &Topology) -> Self {
        // Invariants see no other hosts than stores.
        let is_watched =
            |node: &NodeId| cluster.host_role(*node).is_none_or(|role| role == HostRole::Store);
        Self {
            unstarted: cluster.nodes().filter(is_watched).collect(),
            unfinished: SortedSet::new(),
        }
    }

    /// Whether a node has not had its first start yet.
    fn has_unstarted(&mut self, machines: &[SimulatedMachine]) -> bool {
        if self.unstarted.is_empty() {
            return false;
        }
        self.unstarted.retain(|node| machines[node.index()].incarnation == 0);
        self.unstarted.iter().any(|node| machines[node.index()].awaits_first_start())
    }

    /// Whether a node that invariants see waits for its disk inside a handler.
    fn has_unfinished(&mut self, machines: &[SimulatedMachine], cluster: &Topology) -> bool {
        let is_unfinished = |node: NodeId| machines[node.index()].unfinished_input.is_some();
        while let Some(&last) = self.unfinished.last()
            && !is_unfinished(last)
        {
            self.unfinished.remove(&last);
        }

        let counts =
            |&node: &NodeId| is_unfinished(node) && is_visible(&machines[node.index()], cluster);
        !self.unfinished.is_empty() && self.unfinished.iter().rev().any(counts)
    }
}

/// The machines and the network at one moment.
struct WorldView<'a> {
    machines: &'a [SimulatedMachine],
    clocks: &'a Clocks,
    network: &'a Network,
    packets_in_flight: u64,
    now: Instant,
}

impl World for WorldView<'_> {
    fn is_at_rest(&self) -> bool {
        self.packets_in_flight == 0
            && self.machines.iter().all(SimulatedMachine::is_at_rest)
            && self.network.severed().is_empty()
    }

    fn clock_of(&self, node: NodeId) -> (LinearClock, Instant) {
        assert!(node.index() < self.machines.len(), "the cluster has no `NodeId({})`", node.0);
        // A clock fault on a busy node takes effect when the handler ends, which may be after now.
        let clock = *self.clocks.line(node);
        (clock, self.now.max(clock.origin))
    }
}

/// Ends the run, because an invariant has judged all nodes by the clock of one.
#[cold]
fn reject_clock(invariant: &str) -> ! {
    Mistake::raise(format!(
        "the invariant `{invariant}` reads a clock, but each node has its own; say whose, as in \
         `nodes.with_clock_of(id, || node.has_lease())`"
    ))
}

/// Whether invariants may look at this machine: it is honest, and its memory is valid.
#[inline]
fn is_visible(machine: &SimulatedMachine, cluster: &Topology) -> bool {
    machine.has_valid_memory() && !cluster.is_byzantine(machine.id)
}

/// The end of a violation's message: the nodes that the invariant has not `seen`, and why. Empty if
/// it has seen all.
#[cold]
fn unseen_nodes(machines: &[SimulatedMachine], cluster: &Topology, seen: &dyn Memories) -> String {
    let mut unseen = Vec::new();
    for machine in &machines[..cluster.size() - cluster.other_hosts.len()] {
        let why = if cluster.is_byzantine(machine.id) {
            "Byzantine"
        } else if machine.has_valid_memory() {
            "starting"
        } else {
            "down"
        };
        if seen.get(machine.id).is_none() {
            unseen.push(format!("{} ({why})", machine.id));
        }
    }

    if unseen.is_empty() {
        String::new()
    } else {
        format!("; it did not see {}", join_list(unseen))
    }
}

impl Simulation {
    /// Checks the invariants after a handler: now, or when it has stopped waiting for the disk.
    pub(super) fn check_invariants_when_finished(&mut self, node: NodeId, cause: u64) {
        let machine = &mut self.machines[node.index()];
        // A real process publishes its state itself, when it has reached it.
        let waits_for_disk = machine.busy_until > self.now + machine.handler_time
            && !self.options.host.has_processes;

        let input = Moment { at: self.now, event: cause };
        machine.unfinished_input = waits_for_disk.then_some(input);
        if waits_for_disk {
            self.pending_machines.unfinished.insert(node);
        } else {
            self.check_invariants(Some(node), input);
        }
    }

    /// Shows the memory of the honest nodes to the invariants, after the node `handled_by` has
    /// handled `input`. `handled_by` is `None` for a check that follows no handler.
    pub(super) fn check_invariants(&mut self, handled_by: Option<NodeId>, input: Moment) {
        let packets_in_flight = self.packets_in_flight();
        let Self { machines, host, options, states, observer, pending_machines, .. } = self;
        let (clocks, network, now) = (&self.clocks, &self.network, self.now);
        let (machines, host, cluster) = (&machines[..], &**host, &options.cluster);
        let memory_of = |node: NodeId| {
            if is_visible(&machines[node.index()], cluster) { host.memory(node) } else { None }
        };

        // Stores come last. With only them, a statement about the nodes would have no subject.
        let count = machines.len() as u32;
        let has_only_stores = !cluster.other_hosts.is_empty() && {
            let first = (0..count).map(NodeId).find(|&node| memory_of(node).is_some());
            first.is_some_and(|node| cluster.host_role(node).is_some())
        };
        let nodes = &ClusterMemories::new(if has_only_stores { 0 } else { count }, memory_of);

        let moment = Moment { at: self.now, ..input };
        let dump = |handled_by| states.dump(moment.at, nodes, handled_by);
        let is_finished = |node: NodeId| machines[node.index()].unfinished_input.is_none();
        let has_unfinished = pending_machines.has_unfinished(machines, cluster);
        let inspection = Inspection {
            moment,
            input_at: input.at,
            handled_by,
            changed: handled_by.and_then(|node| Some((node, nodes.get(node)?))),
            nodes,
            world: &WorldView { machines, clocks, network, packets_in_flight, now },
            is_finished: has_unfinished.then_some(&is_finished),
            is_starting: pending_machines.has_unstarted(machines),
            dump: &|| if states.prepares_dump(moment.at) { dump(None) } else { None },
        };

        // An invariant catches its own panics. As node code, it does not print them.
        let node = handled_by.unwrap_or(NodeId(0));
        let violations = run_node_code(node, || {
            let violations = observer.checkers.inspect(&inspection);
            if let Some(invariant) = turn::clock_reader() {
                reject_clock(invariant);
            }
            violations
        });
        if violations.is_empty() {
            return;
        }

        let unseen = unseen_nodes(machines, cluster, nodes);
        for (property, mut violation, novelty) in violations {
            if novelty != Novelty::Repeated {
                violation.dump = dump(handled_by);
                violation.message = violation.message.then(unseen.clone());
            }
            observer.add_violation(property, violation, novelty);
        }
    }
}
