//! Crashes, restarts, power failures and pauses of nodes.
//!
//! These faults may overlap. So a machine records which fault stopped it, and only the end of that
//! fault (or a heal) starts it again. Stops are counted, so that a restart or a repeated failure
//! that was scheduled before the last stop is ignored. A machine without power cannot lose it
//! again, so of several overlapping outages the longest one applies. A paused process continues
//! when its last pause has ended.
//!
//! The *span* of a fault records when it was active. An *incarnation* is one process of a node,
//! from its start to its stop. *Orphans* are the TCP connections of processes that have ended.

use std::time::Duration;

use elara_base::node::intervention::InterventionOrder;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::unsynced::{DiskLosses, LostPart};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::primitives::traced::Traced;
use elara_base::system::RECOVERY_INTERRUPTED;
use elara_base::trace::{Fact, Stop};

use crate::client::pace::WakeReason;
use crate::faults::{FaultId, FaultState};
use crate::machine::{Outage, Pause, PowerCountdown, SimulatedMachine, Stopping};
use crate::outcome::{FaultOrigin, NodePowerLoss};
use crate::panics::run_node_code;
use crate::world::assumptions::SilentLoss;
use crate::world::disk::PowerLoss;
use crate::world::fault::{ConcreteFault, PowerFailure};
use crate::{QueuedEvent, Simulation};

/// The maximum number of consecutive power failures during recovery.
const REPEATED_OUTAGES_MAX: u32 = 3;

impl Simulation {
    /// Stops a running node, for the active fault `fault_id` if there is one. Returns whether the
    /// node was running.
    pub(crate) fn stop_node(
        &mut self,
        node: NodeId,
        stop: Stop,
        fault_id: Option<FaultId>,
    ) -> bool {
        let machine = &mut self.machines[node.index()];
        if !machine.is_up {
            return false;
        }

        let was_recovering = !machine.recovering.is_empty();
        machine.end_pause(self.now);
        let loss = if stop == Stop::PowerFailure {
            Some(self.drop_cache(node, fault_id))
        } else {
            machine.disk.crash(machine.interruption(self.now));
            None
        };

        let machine = &mut self.machines[node.index()];
        let crash_point = if self.observer.trace.is_kept() { machine.crash_point() } else { None };
        let interrupted_stop = machine.stopping.take();
        run_node_code(node, || self.host.kill(node));
        // The machine keeps serving the connections of the process, unless it has lost power.
        self.adopt_orphans(node);
        if loss.is_some() {
            self.forget_orphans(node);
        }
        self.resume_orphans(node);

        let machine = &mut self.machines[node.index()];
        let pauses = std::mem::take(&mut machine.paused_by);
        machine.drop_process(&mut *self.host);
        self.keep_down(node, fault_id);
        if fault_id.is_some() {
            self.check_stopped_nodes();
        }

        // The faults that acted on the process end with it.
        for pause in pauses {
            self.end_span_if_all_up(Some(pause.fault));
        }
        self.end_interventions_on(node);
        if let Some(Stopping { fault, .. }) = interrupted_stop {
            self.end_span_if_all_up(Some(fault));
            self.plan_next_upgrade(fault, Duration::ZERO);
            self.on_shutdown_over();
        }

        let cause = self.record(self.cause, Some(node), Fact::Stopped(stop));
        if let Some((last, next)) = crash_point {
            let note =
                Note::from(Text::quotation(format!("is interrupted between {last} and {next}")));
            self.record(cause, Some(node), Fact::Note(Box::new(note.kind(NoteKind::Routine))));
        }
        self.machines[node.index()].last_stop_event = cause;

        self.start_timeouts_for_peer(node);
        self.reset_client_connections(node);

        if was_recovering {
            self.observer.count_coverage_point(RECOVERY_INTERRUPTED);
        }
        if let Some(loss) = loss {
            self.record_loss(cause, node, fault_id, loss);
        }
        true
    }

    /// Cuts the power of a machine. If its process had crashed before, the page cache is lost now.
    pub(crate) fn lose_power(&mut self, node: NodeId, fault_id: FaultId) {
        if self.stop_node(node, Stop::PowerFailure, Some(fault_id)) {
            return;
        }

        let awaits_first_start = self.machines[node.index()].awaits_first_start();
        self.keep_down(node, Some(fault_id));
        // A node that has never started has no earlier stop in the trace, so record one now.
        if awaits_first_start {
            let stopped = self.record(self.cause, Some(node), Fact::Stopped(Stop::PowerFailure));
            self.machines[node.index()].last_stop_event = stopped;
        }

        self.forget_orphans(node);
        let loss = self.drop_cache(node, Some(fault_id));
        self.record_loss(self.cause, node, Some(fault_id), loss);
    }

    /// Loses the page cache of a machine. The first time that a fault hits a node, the disk loses
    /// the data that the fault lists for it, if there is such a list. Otherwise the seed decides.
    fn drop_cache(&mut self, node: NodeId, fault_id: Option<FaultId>) -> PowerLoss {
        let listed = fault_id.and_then(|fault_id| {
            let injected = &mut self.faults.injected[fault_id as usize];
            let ConcreteFault::PowerFailure(failure) = &self.options.fault(injected.index).fault
            else {
                return None;
            };
            if injected.handled_nodes.contains(&node) {
                return None;
            }
            injected.handled_nodes.push(node);
            failure.loses.iter().find(|(listed, _)| *listed == node)
        });

        let machine = &mut self.machines[node.index()];
        machine.needs_boot = true;
        let interruption = machine.interruption(self.now);
        match listed {
            Some((_, losses)) => machine.disk.power_failure_with(interruption, losses),
            None => machine.disk.power_failure(interruption),
        }
    }

    /// Adds the data that a disk has lost in a power failure to the trace and to the outcome.
    fn record_loss(
        &mut self,
        cause: u64,
        node: NodeId,
        fault_id: Option<FaultId>,
        loss: PowerLoss,
    ) {
        let PowerLoss { unsynced, losses, .. } = &loss;
        // A scenario can list the losses only of the faults that it lists.
        let span = fault_id.map(|fault_id| &self.faults.spans[fault_id as usize]);
        let fault = span.filter(|span| span.origin == FaultOrigin::Schedule).map(|span| span.index);

        let changes = losses.iter().filter(|lost| matches!(lost.part, LostPart::Change(_)));
        let fact = Fact::DiskLost {
            lost: loss.lost_sectors,
            survived: loss.survived_sectors,
            torn: loss.torn_sectors,
            changes: changes.count() as u64,
            was_reported_durable: loss.was_reported_durable,
            details: Traced::when(self.observer.trace.is_kept(), || DiskLosses {
                unsynced: unsynced.clone(),
                losses: losses.clone(),
                fault,
            }),
        };

        if !losses.is_empty() && span.is_some_and(|span| span.origin != FaultOrigin::RecoveryPhase)
        {
            self.observer.outcome.lossy_power_failures += 1;
        }
        if loss.was_reported_durable {
            self.faults.silent_losses.push(SilentLoss { at: self.now, node });
        }
        self.record(cause, Some(node), fact);

        if let Some(index) = fault {
            let power_losses = &mut self.faults.power_losses;
            let is_repeat =
                power_losses.iter().any(|earlier| earlier.index == index && earlier.node == node);
            power_losses.push(NodePowerLoss { index, node, at: self.now, is_repeat, loss });
        }
    }

    /// Records that this fault keeps the node down. Restarts and power failures that earlier stops
    /// scheduled become stale.
    pub(super) fn keep_down(&mut self, node: NodeId, fault_id: Option<FaultId>) {
        let machine = &mut self.machines[node.index()];
        machine.stop_count += 1;
        machine.outage = None;

        let previous = std::mem::replace(&mut machine.stopped_by, fault_id);
        if let Some(fault_id) = fault_id {
            self.reopen_span(fault_id);
        }
        if previous != fault_id {
            self.end_span_if_all_up(previous);
        }
    }

    /// Records the end of a fault that stops or pauses nodes, once no node is down, stopping or
    /// paused because of it. Does nothing for `None`.
    pub(crate) fn end_span_if_all_up(&mut self, fault_id: Option<FaultId>) {
        let Some(fault_id) = fault_id else { return };
        if self.machines.iter().all(|machine| !machine.is_held_by(fault_id)) {
            self.end_span(fault_id);
        }
    }

    /// Schedules the restart of a stopped node after a random delay. With `None`, it schedules
    /// nothing.
    pub(crate) fn restart_after(
        &mut self,
        node: NodeId,
        after: Option<Distribution>,
        stream: &mut Stream,
    ) {
        if let Some(after) = after {
            self.restart_at(node, self.now + after.draw(stream));
        }
    }

    /// Schedules the restart of a stopped node. It is ignored if another fault stops the node
    /// first.
    pub(crate) fn restart_at(&mut self, node: NodeId, at: Instant) {
        let stop_count = self.machines[node.index()].stop_count;
        self.queue.push(at, QueuedEvent::Start { node, stop_count });
    }

    /// Restarts a node, unless it was started or stopped since the restart was planned.
    pub(crate) fn restart(&mut self, node: NodeId, stop_count: u32) {
        let is_stale =
            |machine: &SimulatedMachine| machine.is_up || machine.stop_count != stop_count;
        if is_stale(&self.machines[node.index()]) {
            return;
        }

        // Ending a pause runs node code, which may trigger a fault that stops this node again.
        self.end_due_faults();
        let machine = &mut self.machines[node.index()];
        if is_stale(machine) {
            return;
        }

        if let Some(outage) = machine.outage.take() {
            self.maybe_fail_again(node, outage.fault);
        }
        self.wake_eager_clients(WakeReason::Restart);
        self.start_node(node);
    }

    /// Ends the faults that end now, so that a node which restarts at this moment finds a healthy
    /// disk.
    pub(super) fn end_due_faults(&mut self) {
        let is_due = |&fault_id: &FaultId| {
            let from = self.faults.spans[fault_id as usize].from;
            self.scheduled_fault(fault_id).lasts.is_some_and(|lasts| from + lasts == self.now)
        };
        let due = (0..self.faults.injected.len() as FaultId).filter(is_due).collect();
        for fault_id in self.in_healing_order(due) {
            self.end_fault(fault_id);
        }
    }

    /// Cuts the power of each node at a random time within the fault's window. If the fault has
    /// waited for unsynced data (it is *aimed*), the node that has such data loses power at once.
    pub(crate) fn begin_power_failure(
        &mut self,
        nodes: &[NodeId],
        failure: &PowerFailure,
        fault_id: FaultId,
        stream: &mut Stream,
    ) {
        let is_aimed = self.faults.aimed.contains_key(&self.faults.schedule_index(fault_id));
        for &node in nodes {
            self.machines[node.index()].repeated_outages = 0;
            let after = stream.duration(Duration::ZERO, failure.within);
            let is_at_once =
                after.is_zero() || (is_aimed && self.faults.trigger_node == Some(node));
            if is_at_once && self.faults.trigger_node.is_some() {
                // Power fails between the trigger and the node's next action.
                self.power_off(node, fault_id, None);
            } else {
                self.queue.push(
                    self.now + after,
                    QueuedEvent::PowerOff { node, fault: fault_id, stop_count: None },
                );
            }
        }
    }

    /// Cuts a node's power, and schedules its return. With `stop_count`, only if the node has not
    /// stopped since.
    pub(crate) fn power_off(&mut self, node: NodeId, fault_id: FaultId, stop_count: Option<u32>) {
        let fault = &self.faults.injected[fault_id as usize];
        let is_stale = stop_count
            .is_some_and(|stop_count| stop_count != self.machines[node.index()].stop_count);
        if fault.state == FaultState::Ended || !fault.nodes.contains(&node) || is_stale {
            return;
        }

        // The outage lasts until the node restarts or the fault ends, whichever is first.
        let machine = &self.machines[node.index()];
        let mut stream = self.recovery_stream(node, machine.incarnation);
        let restart = self.power_failure(fault_id).restart;
        let restart = restart.map(|after| self.now + after.draw(&mut stream));
        let lasts = self.scheduled_fault(fault_id).lasts;
        let fault_end = lasts.map(|lasts| self.faults.spans[fault_id as usize].from + lasts);
        let until = restart.unwrap_or(Instant::MAX).min(fault_end.unwrap_or(Instant::MAX));
        let has_longer_outage = machine.outage.is_some_and(|outage| outage.until >= until);

        self.faults.mark_effective(fault_id);
        if has_longer_outage {
            // There is no power to lose.
            self.faults.mark_unaffected(fault_id, node);
            self.end_span_if_all_up(Some(fault_id));
            return;
        }

        let cause = self.faults.start_event(fault_id);
        self.with_cause(cause, |simulation| simulation.lose_power(node, fault_id));
        self.machines[node.index()].outage = Some(Outage { fault: fault_id, until });
        if let Some(at) = restart {
            self.restart_at(node, at);
        }
    }

    fn power_failure(&self, fault_id: FaultId) -> &PowerFailure {
        match &self.scheduled_fault(fault_id).fault {
            ConcreteFault::PowerFailure(failure) => failure,
            other => unreachable!("a {} does not cut the power", other.kind()),
        }
    }

    /// Decides whether power fails again while this node recovers. Call it before the node starts:
    /// without disk latency, the whole recovery happens at the instant of the start.
    fn maybe_fail_again(&mut self, node: NodeId, fault_id: FaultId) {
        let machine = &self.machines[node.index()];
        let has_ended = self.faults.injected[fault_id as usize].state == FaultState::Ended;
        if has_ended || machine.repeated_outages >= REPEATED_OUTAGES_MAX {
            return;
        }

        let is_first = machine.repeated_outages == 0;
        let stop_count = machine.stop_count;
        let mut stream = self.recovery_stream(node, machine.incarnation + 1);
        stream.word(); // skip the word that `power_off` uses for the restart delay

        let failure = self.power_failure(fault_id);
        if is_first && let Some(operations_left) = failure.again_after_operations {
            let machine = &mut self.machines[node.index()];
            machine.repeated_outages += 1;
            machine.power_countdown = Some(PowerCountdown { operations_left, fault: fault_id });
        } else if stream.chance(failure.again) {
            let at = self.now + stream.duration(Duration::ZERO, failure.again_within);
            self.machines[node.index()].repeated_outages += 1;
            self.queue.push(
                at,
                QueuedEvent::PowerOff { node, fault: fault_id, stop_count: Some(stop_count) },
            );
        }
    }

    /// Counts a completed disk operation. Power may fail immediately after it.
    #[inline]
    pub(crate) fn count_down_to_power_failure(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        if let Some(PowerCountdown { operations_left, fault }) = &mut machine.power_countdown {
            *operations_left = operations_left.saturating_sub(1);
            if *operations_left == 0 {
                let fault = *fault;
                machine.power_countdown = None;
                self.power_off(node, fault, None);
            }
        }
    }

    /// The random stream for the power failure that ends this incarnation of the node.
    fn recovery_stream(&self, node: NodeId, incarnation: u32) -> Stream {
        let name = self.options.cluster.stream_name(node);
        Stream::new(self.options.seed, Purpose::Power, name, 1 + u64::from(incarnation))
    }

    /// Pauses a process for this fault. Returns whether there is a running process. With
    /// `keeps_kernel_running`, the node's kernel still serves TCP, as after `SIGSTOP`. Otherwise
    /// the whole machine freezes.
    pub(crate) fn pause(
        &mut self,
        node: NodeId,
        fault_id: FaultId,
        keeps_kernel_running: bool,
    ) -> bool {
        let machine = &mut self.machines[node.index()];
        if !machine.is_up {
            return false;
        }

        let is_first = machine.paused_by.is_empty();
        machine.paused_by.push(Pause { fault: fault_id, keeps_kernel_running });
        if keeps_kernel_running {
            self.send_intervention(node, fault_id, InterventionOrder::PauseAll);
        } else {
            machine.paused_since.get_or_insert(self.now);
        }

        if is_first {
            self.record(self.cause, Some(node), Fact::Paused);
        }
        true
    }

    /// Ends one pause of a process. The process continues, unless another fault still pauses it.
    pub(crate) fn resume(&mut self, node: NodeId, fault_id: FaultId) {
        let pauses = &mut self.machines[node.index()].paused_by;
        let Some(position) = pauses.iter().position(|pause| pause.fault == fault_id) else {
            return;
        };
        let ended = pauses.remove(position);
        if pauses.is_empty() {
            self.record(self.cause, Some(node), Fact::Resumed);
        }

        let machine = &mut self.machines[node.index()];
        if ended.keeps_kernel_running {
            self.send_intervention(node, fault_id, InterventionOrder::End);
        } else if machine.paused_by.iter().all(|pause| pause.keeps_kernel_running) {
            machine.wake_at = None;
            machine.end_pause(self.now);
            self.resume_orphans(node);
            self.drain_mailbox(node);
        }
    }
}
