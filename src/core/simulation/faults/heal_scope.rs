//! The start of the recovery phase: which nodes are healed, and which stay unavailable
//! (`recovery-heals` in a scenario).
//!
//! A system states how many nodes of each kind it may lose, so the rest is enough to check
//! liveness. A random *core* of that size is healed. Each other node that is not spared is switched
//! off with probability 1/2. Otherwise it stays as it is: running, down, paused or isolated. Faults
//! that only degrade a node (a slow disk, a drifting clock) end everywhere, because a correct
//! design may wait for such a node. Source: the liveness phase of `TigerBeetle`'s simulator.
//!
//! With `"recovery-heals": "core"`, the faults that remain outlast the probes, and include each cut
//! that spares the links within the core. That finds the leader that can send but not receive
//! (Howard and Abraham, *Raft does not guarantee liveness in the face of network faults*, 2020).
//!
//! If disks were damaged or members changed, all nodes are healed, because the simulator cannot
//! tell which are needed.

use std::time::Duration;

use elara_base::node::effects::Effect;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::sorted::sort_by_key;
use elara_base::trace::{Endpoint, Fact, LinkSet};
use elara_checkers::STEADY;

use crate::faults::{FaultState, ScheduleIndex};
use crate::outcome::{FaultOrigin, FaultSpan, LingeringEffect};
use crate::world::cluster::KindTolerance;
use crate::world::fault::{
    ConcreteFault, FaultEnd, LinkHarm, PowerFailure, ProcessEffect, ScheduledFault, Target,
};
use crate::world::nemesis::HealScope;
use crate::world::network::effect::Impairment;
use crate::world::network::shape::counted_links;
use crate::{QueuedEvent, Simulation};

/// The id of the random stream that picks the core. It cannot collide with the index of a
/// generator.
const CORE_STREAM: u64 = u64::MAX;

/// The probability that a node outside the core is switched off.
const SWITCH_OFF: Probability = Probability::per_million(500_000);

impl Simulation {
    /// Heals the cluster for the recovery phase. Depending on the scenario's `recovery-heals`, it
    /// heals only the core, which must then make progress alone, and switches some other nodes off.
    pub(crate) fn end_faults(&mut self) {
        self.faults.armed.clear();

        // A disk error that is still pending comes from a fault before the recovery phase.
        for machine in &mut self.machines {
            let fails = |effect: &Effect| {
                matches!(effect, Effect::Disk { error: Some(_), .. } | Effect::Stop(_))
            };
            machine.disk_has_failed |= machine.pending.iter().any(|pending| fails(&pending.effect));
        }

        // Real servers run under an operator, whose NTP corrects their clocks.
        if self.options.host.is_supervised {
            self.correct_clocks();
        }

        let Some((core, mut outside)) = self.plan_losses() else { return self.heal_everything() };
        self.heal_core(&core);
        self.record(self.cause, None, Fact::CoreHealed(core.as_slice().into()));

        if self.options.heal_scope == HealScope::Core {
            // A node behind a cut disturbs the others only while it runs.
            outside.retain(|node| !self.observer.outcome.health.is_cut_off_from_core(*node));
        }
        self.switch_off(&outside);
    }

    /// The core and the nodes to switch off, if the recovery phase began now. `None`: all nodes
    /// must be healed.
    pub(crate) fn plan_losses(&self) -> Option<(Vec<NodeId>, Vec<NodeId>)> {
        let mut stream = Stream::new(self.options.seed, Purpose::Nemesis, CORE_STREAM, 0);
        let core = self.pick_core(&mut stream)?;
        let mut lost = self.options.cluster.exposed();
        lost.retain(|node| !core.contains(node) && stream.chance(SWITCH_OFF));
        Some((core, lost))
    }

    /// Ends the cuts around the core. Nodes that are down or paused stay so.
    pub(crate) fn heal_cuts(&mut self) {
        for fault_id in self.healing_order() {
            if self.faults.injected[fault_id as usize].effect.is_some() {
                self.end_fault(fault_id);
            }
        }
    }

    /// Tells the metrics which faults the recovery phase has just ended earlier than the scenario
    /// had planned. An outage that ends with such a fault would have gone on. Random faults are
    /// left out.
    pub(crate) fn note_shortened_faults(&mut self) {
        for span in self.faults.spans.iter().filter(|span| span.to == self.now) {
            let scheduled = self.options.fault(span.index);
            let mut fault = span.fault.clone();
            let planned_length = if let Some(lasts) = scheduled.lasts {
                lasts
            } else if let Some(&mut Some(Distribution::Constant(restart))) = fault.restart_mut() {
                restart
            } else if span.fault.traits().ends == FaultEnd::WhenUndone {
                Duration::MAX
            } else {
                continue;
            };
            if !scheduled.can_be_held_back && self.now.since(span.from) < planned_length {
                self.observer.checkers.meter().service.on_shortened_fault(span.from);
            }
        }
    }

    /// Delivers the messages that faults have delayed for long, as a stalled link does when it is
    /// released. Work that has begun cannot be hurried, so the outcome only notes it.
    pub(crate) fn handle_fault_backlog(&mut self) {
        self.deliver_delayed_messages();
        self.note_slowed_work();
    }

    /// Delivers at once each message that a fault may have delayed by more than [`STEADY`] from
    /// now. Otherwise a checker could mistake the work that waits for such a message for stuck
    /// work.
    fn deliver_delayed_messages(&mut self) {
        let effects = self.faults.injected.iter().filter_map(|fault| fault.effect.as_ref());
        let link_delays = effects.filter(|effect| {
            matches!(effect.impairment, Impairment::Slowed(_) | Impairment::Changed(_))
        });

        let mut delayed_links: Vec<_> = link_delays.map(|effect| effect.links.clone()).collect();
        for span in &self.faults.spans {
            if let ConcreteFault::Message(fault) = &span.fault
                && fault.delay.is_some()
            {
                delayed_links.push(counted_links(self.network.endpoints(), fault));
            }
        }

        self.queue.make_due(|at, event| {
            let QueuedEvent::Arrive(key) = event else { return false };
            let packet = &self.packets[key];
            // Fates are losses and delays that the scenario prescribes for single messages.
            let may_be_delayed = !self.options.network.fates.is_empty()
                || delayed_links.iter().any(|links| links.contains(packet.from, packet.to));
            may_be_delayed && self.now + STEADY < at
        });
    }

    /// Notes in the outcome how long each node that a fault has slowed, or its disk, stays busy.
    fn note_slowed_work(&mut self) {
        let slowdowns = self.faults.spans.iter().filter(|span| span.fault.traits().leaves_backlog);
        for &node in slowdowns.flat_map(|span| &span.nodes) {
            let machine = &self.machines[node.index()];
            if machine.is_up {
                let lasts = machine.busy_until.max(machine.disk.free_at()).since(self.now);
                let cause = "the work that a fault has slowed down";
                self.observer.outcome.add_lingering_effect(LingeringEffect { node, cause, lasts });
            }
        }
    }

    /// Whether the faults that are still active stay so, whatever their schedule says. That holds
    /// in the recovery phase with `"recovery-heals": "core"`, which tests that a majority works in
    /// spite of them.
    pub(crate) fn are_faults_permanent(&self) -> bool {
        self.lifecycle.is_in_recovery() && self.options.heal_scope == HealScope::Core
    }

    /// Chooses the nodes that the recovery phase heals: as few of each kind as the system needs, a
    /// node in each region that has clients, and the nodes of clients that can ask no other.
    /// `None`: all nodes must be healed.
    fn pick_core(&self, stream: &mut Stream) -> Option<Vec<NodeId>> {
        let spans = &self.faults.spans;
        let needs_all_nodes = |span: &FaultSpan| {
            let traits = span.fault.traits();
            traits.threatens_majority() || traits.has_lying_sync
        };
        if self.options.heal_scope == HealScope::All || spans.iter().any(needs_all_nodes) {
            return None;
        }

        let mut core = Vec::new();
        for kind in &self.options.tolerance {
            core.extend(self.pick_needed(kind, stream));
        }
        if core.is_empty() {
            return None;
        }

        // Clients need a server, even if its kind may lose all its nodes.
        let served = self.options.cluster.served();
        if !self.options.workload.clients.is_empty()
            && !served.iter().any(|node| core.contains(node))
        {
            core.extend(stream.pick(&served));
        }

        for clients in &self.options.workload.clients {
            let Some(region) = clients.near else { continue };
            let region = &self.options.cluster.regions[region].nodes;
            if !core.iter().any(|node| region.contains(node)) {
                core.extend(stream.pick(region));
            }
        }

        // The program of a client decides for itself whether it asks other servers.
        if !self.options.host.has_client_programs {
            let cluster = &self.options.cluster;
            core.extend(self.options.workload.fixed_nodes(&served));
            // No other node can take over the work of a proxy, say.
            core.extend(cluster.nodes().skip(cluster.size() - cluster.other_hosts.len()));
        }
        core.sort_unstable();
        core.dedup();

        // A node that has lost its memory needs enough others to get it back.
        self.tolerates_stop_of(|node| !core.contains(&node)).then_some(core)
    }

    /// Chooses as few nodes of one kind as the system needs to make progress. A Byzantine node (one
    /// that shares its identity with a twin) is chosen only if the honest nodes are too few. If
    /// cuts will outlast the healing, it prefers nodes that reach each other.
    fn pick_needed(&self, kind: &KindTolerance, stream: &mut Stream) -> Vec<NodeId> {
        let needed = kind.nodes.len() - kind.may_lose.of(kind.nodes.len());
        let mut nodes = kind.nodes.clone();
        stream.shuffle(&mut nodes);

        let is_byzantine = |node: &NodeId| self.options.cluster.is_byzantine(*node);
        sort_by_key(&mut nodes, is_byzantine);
        nodes.truncate(nodes.partition_point(|node| !is_byzantine(node)).max(needed));

        if self.options.heal_scope == HealScope::Core
            && let Some(connected) = find_connected(&nodes, needed, &self.network.severed())
        {
            return connected;
        }
        nodes.truncate(needed);
        nodes
    }

    /// Heals and starts the nodes of `core`, which must make progress. Faults that only
    /// keep other nodes unavailable stay active.
    fn heal_core(&mut self, core: &[NodeId]) {
        // The endpoints after the nodes are clients, which must reach the core.
        let size = self.options.cluster.size();
        let is_inside = |end: Endpoint| end.0 as usize >= size || core.contains(&NodeId(end.0));

        for fault_id in self.healing_order() {
            let fault = &mut self.faults.injected[fault_id as usize];
            if fault.state == FaultState::Ended {
                continue;
            }

            let traits = self.options.fault(fault.index).fault.traits();
            // The core's nodes are started below, so the fault goes on only for its other nodes.
            if traits.process == ProcessEffect::Stopped {
                fault.nodes.retain(|node| !core.contains(node));
            }
            let affects_core = fault.nodes.iter().any(|node| core.contains(node));
            let makes_unavailable = traits.halts_nodes() || traits.links == LinkHarm::Isolated;
            let is_outside = !affects_core && !fault.nodes.is_empty() && makes_unavailable;

            // With `"recovery-heals": "core"`, a cut stays if the core and the clients can still
            // reach each other.
            let is_lasting_cut = self.options.heal_scope == HealScope::Core
                && fault.state == FaultState::On
                && fault.effect.as_ref().is_some_and(|effect| {
                    effect.impairment.severs()
                        && !effect.links.iter().any(|(from, to)| is_inside(from) && is_inside(to))
                });
            if !is_outside && !is_lasting_cut {
                self.end_fault(fault_id);
            }
        }
        self.start_nodes(core);
    }

    /// Cuts the power of these nodes for the rest of the run.
    fn switch_off(&mut self, nodes: &[NodeId]) {
        if nodes.is_empty() {
            return;
        }

        let failure = PowerFailure::of(Target::of(nodes), Duration::ZERO);
        let fault = ConcreteFault::PowerFailure(PowerFailure { restart: None, ..failure });
        let index = self.options.faults.len() as ScheduleIndex;
        self.options.faults.push(ScheduledFault::new(self.now, fault.clone()));

        let span = FaultSpan::new(index, fault, nodes.to_vec(), self.now);
        let span = FaultSpan { origin: FaultOrigin::RecoveryPhase, ..span };
        let fault_id = self.begin_span(span, self.cause);
        for &node in nodes {
            self.power_off(node, fault_id, None);
        }
    }
}

/// Searches greedily for `count` of these nodes that all reach each other. It prefers the nodes
/// with the fewest severed links.
fn find_connected(nodes: &[NodeId], count: usize, severed: &LinkSet) -> Option<Vec<NodeId>> {
    let is_cut = |one: NodeId, other: NodeId| severed.separates(one.into(), other.into());
    let mut candidates = nodes.to_vec();
    sort_by_key(&mut candidates, |&node| nodes.iter().filter(|&&peer| is_cut(node, peer)).count());

    let mut chosen = Vec::new();
    for node in candidates {
        if chosen.len() < count && chosen.iter().all(|&peer| !is_cut(node, peer)) {
            chosen.push(node);
        }
    }
    (chosen.len() == count).then_some(chosen)
}
