//! The course of a run: its start, the set-up of its nodes, the times of its phases, and its end.
//!
//! The phases are `Calm` (before the first fault), `Chaos` (the faults) and `Recovery`.
//!
//! With real servers, the times of a scenario count from the end of the set-up, which is not known
//! in advance. When the set-up ends, all times in the options are shifted by its length, so that
//! other code can use the run's clock.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stage};

use crate::faults::ScheduleIndex;
use crate::observe::{early_stop_until, timeline_step};
use crate::options::SimulationOptions;
use crate::outcome::Outcome;
use crate::packets::Packet;
use crate::panics::{catch_node_panic, run_node_code};
use crate::world::fault::{ScheduledFault, Trigger};
use crate::{NO_CAUSE, QueuedEvent, Simulation, metrics};

/// The progress of a run through its phases. It only moves forward.
pub(super) struct Lifecycle {
    phase: Stage,
    /// The random faults that wait for the end of the set-up; `None` once the nodes are set up.
    deferred_faults: Option<Vec<ScheduleIndex>>,
    /// The machine that runs the final check, while it does.
    pub checking: Option<NodeId>,
    has_ended: bool,
}

impl Lifecycle {
    pub fn new(options: &SimulationOptions) -> Self {
        Self {
            phase: Stage::Calm,
            deferred_faults: options.host.has_setup.then(Vec::new),
            checking: None,
            has_ended: false,
        }
    }

    pub const fn is_setting_up(&self) -> bool {
        self.deferred_faults.is_some()
    }

    /// Makes a fault that is due wait for the end of the set-up.
    pub fn defer_fault(&mut self, index: ScheduleIndex) {
        self.deferred_faults.as_mut().expect("the set-up is under way").push(index);
    }

    pub fn enter(&mut self, phase: Stage) {
        assert!(self.phase <= phase, "a run never returns to an earlier phase");
        self.phase = phase;
    }

    pub const fn phase(&self) -> Stage {
        self.phase
    }

    pub fn is_in_recovery(&self) -> bool {
        self.phase == Stage::Recovery
    }

    /// Ends the last phase. The command `check` may still be running.
    pub fn end(&mut self) {
        assert!(self.is_in_recovery(), "the recovery phase is the last");
        self.has_ended = true;
    }

    /// Ends the run in any phase, without waiting for the command `check`.
    pub const fn abort(&mut self) {
        self.has_ended = true;
        self.checking = None;
    }

    pub const fn has_ended(&self) -> bool {
        self.has_ended
    }
}

/// Whether a fault is triggered by a node's nth action since time 0. It must begin to count before
/// the nodes start, which is earlier than any queued event.
const fn is_armed_at_start(fault: &ScheduledFault) -> bool {
    matches!(fault, ScheduledFault { at: Instant::ZERO, trigger: Some(Trigger::Action { .. }), .. })
}

impl Simulation {
    /// Starts the nodes, and all else that need not wait for their set-up.
    pub(super) fn begin(&mut self) {
        self.record(NO_CAUSE, None, Fact::PhaseBegan(Stage::Calm));
        // The options of a link may lose every message, without any fault.
        self.record_severed_links();

        for index in 0..self.options.faults.len() {
            if is_armed_at_start(&self.options.faults[index]) {
                self.on_fault_due(index as ScheduleIndex);
            }
        }

        // With real servers, `end_setup` plans the schedule.
        match &self.options.deployment {
            Some(deployment) => {
                self.queue.push(self.now + deployment.setup_timeout, QueuedEvent::SetupTimeout);
            }
            // Steps take the place of the schedule.
            None if self.options.steps.is_some() => {}
            None => self.plan_schedule(),
        }

        self.start_client_machines();
        self.start_new_nodes();
        if !self.options.host.has_setup {
            self.start_clients();
        }
    }

    /// Starts the nodes for the first time. Those beside real servers wait for their set-up.
    fn start_new_nodes(&mut self) {
        let first = match &self.options.deployment {
            Some(servers) if self.lifecycle.is_setting_up() => servers.first_server(),
            _ => NodeId(0),
        };
        for node in self.options.cluster.nodes().skip(first.index()) {
            // The first action of an earlier node may have triggered a fault that has cut the power
            // of this one, or has started it.
            if self.machines[node.index()].awaits_first_start() {
                self.start_node(node);
            }
        }
    }

    /// Queues the events that the scenario schedules: the choice of nodes for its `roles`, its
    /// faults, and the starts of the fault phase and of the recovery phase.
    fn plan_schedule(&mut self) {
        self.plan_roles();
        for index in 0..self.options.faults.len() {
            self.plan_fault(index as ScheduleIndex);
        }
        self.start_swarm();

        if let Some(first) = self.options.faults.iter().map(|fault| fault.at).min() {
            self.queue.push(first.max(self.now), QueuedEvent::Phase(Stage::Chaos));
        }
        self.plan_recovery();
    }

    /// Whether this phase may begin now. Since its event was queued, the phase may have begun, or a
    /// swarm, a script or a shutdown may have postponed it.
    pub(super) fn is_phase_due(&self, phase: Stage) -> bool {
        let is_postponed = phase == Stage::Recovery && self.now < self.recovery_due();
        self.lifecycle.phase < phase && !is_postponed
    }

    /// When the recovery phase begins. It would heal the faults of a test script, so it waits for a
    /// running script, but no longer than the limit `recovery`. It also waits for a shutdown that
    /// is judged.
    pub(super) fn recovery_due(&self) -> Instant {
        let start = self.options.recovery_start();
        let has_script = !self.faults.running_scripts.is_empty();
        let due = if has_script { start + self.options.recovery } else { start };
        self.end_of_judged_shutdowns().map_or(due, |end| end.max(due))
    }

    pub(super) fn plan_recovery(&mut self) {
        let at = self.recovery_due().max(self.now);
        self.queue.push(at, QueuedEvent::Phase(Stage::Recovery));
    }

    /// Queues the events of one scheduled fault: the time at which it is due and, for a `restore`,
    /// the earlier backup.
    pub(super) fn plan_fault(&mut self, index: ScheduleIndex) {
        self.plan_backup(index);
        let fault = self.options.fault(index);
        if !is_armed_at_start(fault) {
            self.queue.push(fault.at, QueuedEvent::FaultDue(index));
        }
    }

    /// Starts the clients and the faults that have waited for the set-up, unless that has happened.
    pub(super) fn end_setup(&mut self) {
        let Some(faults) = self.lifecycle.deferred_faults.take() else { return };

        if let Some(deployment) = &self.options.deployment {
            if deployment.is_setup_synced {
                self.machines.iter_mut().for_each(|machine| machine.disk.sync_all_at_once());
            }
            self.observer.outcome.setup_end = Some(self.now);
            self.postpone_schedule(self.now.since(Instant::ZERO));
            self.plan_schedule();
            self.start_new_nodes();
        }

        for index in faults {
            self.queue.push(self.now, QueuedEvent::FaultDue(index));
        }
        if !self.lifecycle.is_in_recovery() {
            self.start_clients();
        }
    }

    /// Moves all times that the scenario states into the future.
    fn postpone_schedule(&mut self, by: Duration) {
        let options = &mut self.options;
        options.duration += by;

        for fault in options.faults.iter_mut().filter(|fault| !is_armed_at_start(fault)) {
            fault.at = fault.at + by;
        }
        for role in &mut options.cluster.roles {
            role.at = role.at + by;
        }
        for operation in self.clients.iter_mut().flat_map(|slot| slot.client.script_mut()) {
            operation.at = operation.at + by;
        }

        self.observer.checkers.postpone_watch(by);
        self.observer.outcome.step = timeline_step(options);
        self.observer.early_stop_until = early_stop_until(options);
    }

    /// The current time as a scenario states it. With real servers it counts from the end of their
    /// set-up, and is 0 until then.
    pub(super) fn scenario_time(&self) -> Instant {
        if self.options.deployment.is_none() {
            return self.now;
        }
        Instant::ZERO + self.now.since(self.observer.outcome.setup_end.unwrap_or(self.now))
    }

    /// Whether the run is over. After its last phase, it waits for the command `check`.
    #[inline]
    pub(super) const fn is_over(&self) -> bool {
        self.observer.outcome.ended_by.is_some()
            || (self.lifecycle.has_ended && self.lifecycle.checking.is_none())
    }

    /// Ends the run, and collects its results.
    pub(super) fn finish(mut self) -> Outcome {
        // After a panic in node code, a packet may be unaccounted for.
        if !self.observer.has_panicked() {
            self.assert_packets_accounted_for();
        }

        // Ask each running node what it is waiting for, so that a report can explain a hang.
        let mut waiting = Vec::new();
        let running = self.machines.iter().filter(|machine| machine.is_up);
        for node in running.map(|machine| machine.id).collect::<Vec<_>>() {
            let waits_for = catch_node_panic(|| {
                self.record_symptoms(node);
                run_node_code(node, || self.host.waits_for(node))
            });
            match waits_for {
                Ok(text) => waiting.push((node, text)),
                Err(panic) => self.observer.record_panic(self.now, &panic, None),
            }
        }

        let missed = self.missed_faults();
        let nemesis_took_effect = self.nemesis_took_effect();
        let unfinished_reads =
            self.clients.iter().map(|slot| slot.client.unfinished_reads() as u64).sum();
        let message_counts = self.host.message_counts();
        let timer_counts = self.host.timer_counts();
        // A `Debug` that panics here would have panicked in a run with a trace too.
        let pending_timers =
            catch_node_panic(|| self.pending_timers(&timer_counts)).unwrap_or_default();
        self.drop_nodes();
        // Clients with a fixed rate report the operations that were due but never invoked.
        self.end_schedules();

        let (observed, meter) = self.observer.into_outcome(self.now, self.network.statistics());
        let mut outcome = Outcome {
            events: self.budget.events(),
            faults: self.faults.take_spans(self.now),
            missed,
            nemesis_took_effect,
            unfinished_reads,
            held_back: self.faults.held_back,
            silent_losses: self.faults.silent_losses,
            power_losses: self.faults.power_losses,
            waiting,
            message_counts,
            timer_counts,
            pending_timers,
            ..observed
        };
        self.recovery.suggest_repair(&mut outcome);
        for machine in &self.machines[..self.options.cluster.size()] {
            outcome.disk.add(machine.disk.statistics());
        }

        // The latencies and the outages of a stepped run would only describe its steps.
        if outcome.played.steps.is_none() {
            let totals = metrics::totals(&outcome, &self.options);
            outcome.metrics = meter.finish(self.now, &totals, &outcome.health);
        }
        outcome
    }

    /// Drops everything that contains node code. The loop ends because a `drop` that panics still
    /// consumes its value.
    pub(super) fn drop_nodes(&mut self) {
        let mut packets = self.packets.remove_all();
        while let Err(panic) = catch_node_panic(|| {
            self.machines.iter_mut().for_each(|machine| machine.drop_process(&mut *self.host));
            while let Some(Packet { from, content, .. }) = packets.pop() {
                content.discard(from, &mut *self.host);
            }
            // Messages remain only after a panic, which has been reported already.
            run_node_code(NodeId(0), || self.host.clear());
        }) {
            self.observer.record_panic(self.now, &panic, None);
        }
    }
}
