//! Graceful stops, and rolling upgrades, which are a series of them.
//!
//! ```text
//!   is asked to stop -- runs on --> shuts down, or is killed after the grace -- restart --> starts
//! ```
//!
//! A process that is stopping still runs, so other faults may hit it. One that stops the node
//! takes over from this one.
//!
//! The shutdown of an async service is *judged*: it must succeed within its grace period, unless
//! another fault explains why it does not. The recovery phase waits for such a shutdown, because it
//! would kill the process early.

use std::time::Duration;

use elara_base::node::INITIAL_VERSION;
use elara_base::node::host::Input;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::script::STOP_EXCUSED;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::{NEXT_VERSION, interned};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stop};

use crate::faults::{FIRST_UPGRADE_STREAM, FaultId, FaultState};
use crate::machine::{SimulatedMachine, Stopping};
use crate::world::fault::{ConcreteFault, FaultClass, FaultRole, Upgrade};
use crate::{QueuedEvent, Simulation};

impl Simulation {
    /// Asks a process to shut down, and kills it if it still runs after `grace`. `restart` is the
    /// delay from its end to its next start. Returns false if it is down, or has been asked before.
    pub(super) fn request_stop(
        &mut self,
        node: NodeId,
        fault: FaultId,
        grace: Duration,
        restart: Option<Duration>,
    ) -> bool {
        let machine = &mut self.machines[node.index()];
        if !machine.is_up || machine.stopping.is_some() {
            return false;
        }

        let deadline = self.now + grace;
        machine.stopping = Some(Stopping { fault, restart, deadline });
        let incarnation = machine.incarnation;
        self.faults.mark_effective(fault);
        self.reopen_span(fault);

        // The request is queued, because a trigger may have interrupted the effects of this very
        // process.
        self.queue.push(self.now, QueuedEvent::StopRequest { node, incarnation });
        self.queue.push(deadline, QueuedEvent::GraceEnds { node, incarnation });
        true
    }

    pub(crate) fn deliver_stop_request(&mut self, node: NodeId, incarnation: u32) {
        if let Some(cause) = self.cause_of_stop(node, incarnation) {
            let cause = self.record(cause, Some(node), Fact::StopRequested);
            self.deliver_input(node, cause, Input::Stop);
        }
    }

    /// Kills a process whose grace period is over. For a real server or a judged shutdown, that is
    /// recorded as an incident. A heal that cuts the grace period short records none.
    pub(crate) fn on_grace_over(&mut self, node: NodeId, incarnation: u32) {
        let Some(cause) = self.cause_of_stop(node, incarnation) else { return };
        if self.is_shutdown_excused(node) {
            self.reach_coverage_point(Some(node), cause, STOP_EXCUSED);
        } else if self.options.host.has_servers || self.options.host.has_tasks {
            let text = "it still runs at the end of its grace".to_owned();
            let incident = Incident::new(IncidentKind::Overdue, text.clone(), text);
            self.record(cause, Some(node), Fact::Incident(Box::new(incident)));
        }
        self.kill_if_stopping(node, incarnation);
    }

    /// Notes that a message leaves or reaches this machine, unless it is a client's.
    #[inline]
    pub(crate) fn note_communication(&mut self, node: NodeId) {
        if let Some(machine) = self.machines.get_mut(node.index()) {
            machine.has_communicated = true;
        }
    }

    /// Whether an async service is shutting down, and no other fault can explain a failure or a
    /// delay. Any since the start of its process can: it may have left a connection half-open. But
    /// a process that has not communicated knows only the faults of its own machine.
    fn is_shutdown_judged(&self, node: NodeId) -> bool {
        let machine = &self.machines[node.index()];
        let Some(Stopping { fault, .. }) = machine.stopping else { return false };

        let has_other_fault = (0..).zip(&self.faults.spans).any(|(other, span)| {
            let traits = span.fault.traits();
            let is_own = traits.class != FaultClass::Network && span.nodes.contains(&node);
            other != fault
                && span.to > machine.started_at
                && traits.role != FaultRole::Repair
                && (is_own || machine.has_communicated)
        });
        // A node may have exited because of a fault that is long over.
        let is_missing = |other: &SimulatedMachine| !other.is_up && other.stopped_by != Some(fault);
        let lacks_peer = machine.has_communicated && self.machines.iter().any(is_missing);
        self.options.host_of(node).has_tasks && !has_other_fault && !lacks_peer
    }

    /// Whether this is the failed shutdown of an async service, and a fault explains it. None
    /// explains a crash, such as a panic.
    pub(crate) fn is_excused_exit(&self, node: NodeId, incident: &Incident) -> bool {
        incident.kind == IncidentKind::Exit && self.is_shutdown_excused(node)
    }

    fn is_shutdown_excused(&self, node: NodeId) -> bool {
        self.options.host_of(node).has_tasks
            && self.machines[node.index()].stopping.is_some()
            && !self.is_shutdown_judged(node)
    }

    /// The first time at which all judged shutdowns are over, if there is one.
    pub(crate) fn end_of_judged_shutdowns(&self) -> Option<Instant> {
        let judged = self.machines.iter().filter(|machine| self.is_shutdown_judged(machine.id));
        let last = judged.filter_map(|machine| Some(machine.stopping?.deadline)).max()?;
        Some(last + Duration::from_nanos(1))
    }

    /// Lets the recovery phase begin, if it has only waited for a shutdown that has now ended.
    pub(super) fn on_shutdown_over(&mut self) {
        let is_late = self.options.recovery_start() <= self.now && !self.lifecycle.is_in_recovery();
        if self.options.host.has_tasks && is_late {
            self.plan_recovery();
        }
    }

    /// Kills a process that has been asked to stop, if it still runs.
    pub(crate) fn kill_if_stopping(&mut self, node: NodeId, incarnation: u32) {
        if let Some(cause) = self.cause_of_stop(node, incarnation) {
            self.finish_stop(node, cause, Stop::Killed);
        }
    }

    /// The event of the fault that has asked this process to stop; `None` unless the process is
    /// stopping.
    fn cause_of_stop(&self, node: NodeId, incarnation: u32) -> Option<u64> {
        let machine = &self.machines[node.index()];
        if !machine.is_running(incarnation) {
            return None;
        }
        Some(self.faults.start_event(machine.stopping?.fault))
    }

    /// Ends a process that has been asked to stop. Only the fault starts it again, not a
    /// supervisor.
    pub(crate) fn finish_stop(&mut self, node: NodeId, cause: u64, stop: Stop) {
        let stopping = self.machines[node.index()].stopping.take();
        let Stopping { fault, restart, .. } = stopping.expect("the process has been asked to stop");
        self.with_cause(cause, |simulation| simulation.stop_node(node, stop, Some(fault)));

        if let Some(delay) = restart {
            self.restart_at(node, self.now + delay);
        }
        self.plan_next_upgrade(fault, restart.unwrap_or_default());
        self.on_shutdown_over();
    }

    /// Schedules the next node of a rolling upgrade: after `delay`, in which the current node
    /// restarts, plus the upgrade's gap between nodes. Does nothing for another fault.
    pub(super) fn plan_next_upgrade(&mut self, fault: FaultId, delay: Duration) {
        if let ConcreteFault::Upgrade(upgrade) = &self.scheduled_fault(fault).fault {
            self.queue.push(self.now + delay + upgrade.gap, QueuedEvent::UpgradeContinues(fault));
        }
    }

    /// Restarts the next node of a rolling upgrade with its new version. A node that is down or
    /// stopping only gets the version, for its next start.
    pub(crate) fn upgrade_next_node(&mut self, fault_id: FaultId) {
        let ConcreteFault::Upgrade(upgrade) = self.scheduled_fault(fault_id).fault.clone() else {
            unreachable!("only an upgrade has a next node");
        };

        let fault = &mut self.faults.injected[fault_id as usize];
        if fault.state == FaultState::Ended || self.lifecycle.is_in_recovery() {
            return;
        }
        let next = fault.nodes.iter().copied().find(|node| !fault.handled_nodes.contains(node));
        let Some(node) = next else { return };
        fault.handled_nodes.push(node);

        let version = self.new_version(node, &upgrade).expect("other nodes were left out");
        self.machines[node.index()].installed_version = version;

        let index = self.faults.schedule_index(fault_id);
        let mut stream = self.fault_stream(index, FIRST_UPGRADE_STREAM + u64::from(node.0));
        let restart = upgrade.restart.draw(&mut stream);
        if !self.request_stop(node, fault_id, upgrade.grace, Some(restart)) {
            self.end_span_if_all_up(Some(fault_id));
            self.plan_next_upgrade(fault_id, Duration::ZERO);
        }
    }

    /// The version that an upgrade would give this node: the one that it names, or else the next of
    /// the node's versions, in a cycle. `None` for a server that lacks the named version, or has
    /// only one.
    pub(super) fn new_version(&self, node: NodeId, upgrade: &Upgrade) -> Option<&'static str> {
        let versions = match self.options.server_kind(node) {
            Some(kind) => kind.version_names().map(interned).collect(),
            None if upgrade.version.is_some() => return upgrade.version,
            None => vec![INITIAL_VERSION, NEXT_VERSION],
        };

        let installed = self.machines[node.index()].installed_version;
        let installed_index = versions.iter().position(|name| *name == installed);
        let next = installed_index.map_or(0, |index| index + 1);
        let version = upgrade.version.unwrap_or(versions[next % versions.len()]);
        (versions.len() > 1 && versions.contains(&version)).then_some(version)
    }
}
