//! The start of a run: the first processes, the set-up, and the events of the schedule.
//!
//! With real servers, the times of a scenario count from the end of the set-up. That is known only
//! when it comes. The options are then moved to the time of the run, which all other code uses.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stage};

use crate::faults::ScheduleIndex;
use crate::observe::{early_stop_until, timeline_step};
use crate::world::fault::{ScheduledFault, Trigger};
use crate::{QueuedEvent, Simulation, SimulationPhase};

/// Whether a fault counts all actions of a node, which begin before any queued event.
const fn is_armed_at_start(fault: &ScheduledFault) -> bool {
    matches!(fault, ScheduledFault { at: Instant::ZERO, trigger: Some(Trigger::Action { .. }), .. })
}

impl Simulation {
    pub(super) fn begin(&mut self) {
        self.record(0, None, Fact::PhaseBegan(Stage::Calm));
        // The options of a link may lose every message, without any fault.
        self.record_severed_links();

        for index in 0..self.options.faults.len() {
            if is_armed_at_start(&self.options.faults[index]) {
                self.on_fault_due(index as ScheduleIndex);
            }
        }
        match &self.options.deployment {
            Some(it) => self.queue.push(self.now + it.setup_timeout, QueuedEvent::SetupTimeout),
            None if self.options.steps.is_some() => {}
            None => self.plan(),
        }
        self.start_client_machines();
        for node in self.options.cluster.nodes() {
            // The first action of an earlier node may have triggered a fault that has cut the power
            // of this one, or has started it.
            let machine = &self.machines[node.index()];
            if machine.incarnation == 0 && machine.stopped_by.is_none() {
                self.start_node(node);
            }
        }
        if !self.options.host.has_setup {
            self.start_clients();
        }
    }

    /// Queues the roles, the faults and the phases.
    fn plan(&mut self) {
        self.plan_roles();
        for index in 0..self.options.faults.len() {
            self.plan_fault(index as ScheduleIndex);
        }
        self.plan_rounds();
        if let Some(first) = self.options.faults.iter().map(|fault| fault.at).min() {
            self.queue.push(first.max(self.now), QueuedEvent::Phase(SimulationPhase::Chaos));
        }
        self.plan_recovery();
    }

    /// Whether a swarm has postponed this phase since it was queued.
    pub(super) fn is_postponed(&self, phase: SimulationPhase) -> bool {
        phase == SimulationPhase::Recovery && self.now < Instant::ZERO + self.options.duration
    }

    pub(super) fn plan_recovery(&mut self) {
        let at = Instant::ZERO + self.options.duration;
        self.queue.push(at, QueuedEvent::Phase(SimulationPhase::Recovery));
    }

    pub(super) fn plan_fault(&mut self, index: ScheduleIndex) {
        self.plan_backup(index);
        let fault = self.options.fault(index);
        if !is_armed_at_start(fault) {
            self.queue.push(fault.at, QueuedEvent::FaultDue(index));
        }
    }

    /// Starts the clients and the faults that have waited for the set-up, unless that has happened.
    pub(super) fn end_setup(&mut self) {
        let Some(faults) = self.waiting_for_setup.take() else { return };
        if let Some(deployment) = &self.options.deployment {
            if deployment.is_setup_synced {
                self.machines.iter_mut().for_each(|machine| machine.disk.sync_all_at_once());
            }
            self.observer.outcome.setup_end = Some(self.now);
            self.postpone_schedule(self.now.since(Instant::ZERO));
            self.plan();
        }
        for index in faults {
            self.queue.push(self.now, QueuedEvent::FaultDue(index));
        }
        if self.phase < SimulationPhase::Recovery {
            self.start_clients();
        }
    }

    fn postpone_schedule(&mut self, by: Duration) {
        let options = &mut self.options;
        options.duration += by;
        let faults = options.faults.iter_mut().filter(|it| !is_armed_at_start(it));
        let roles = options.cluster.roles.iter_mut().map(|it| &mut it.at);
        let scripts = self.clients.iter_mut().flat_map(|slot| slot.client.script_mut());
        for at in faults.map(|it| &mut it.at).chain(roles).chain(scripts.map(|it| &mut it.at)) {
            *at = *at + by;
        }
        self.observer.checkers.postpone_watch(by);
        self.observer.outcome.step = timeline_step(options);
        self.observer.early_stop_until = early_stop_until(options);
    }

    /// The current time as a scenario states it.
    pub(super) fn scenario_time(&self) -> Instant {
        if self.options.deployment.is_none() {
            return self.now;
        }
        Instant::ZERO + self.now.since(self.observer.outcome.setup_end.unwrap_or(self.now))
    }
}
