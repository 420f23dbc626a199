//! Begins and ends the faults of single machines.

use std::time::Duration;

use elara_base::node::host::Input;
use elara_base::node::intervention::{InterventionOrder, InterventionResult};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;

use crate::faults::FaultId;
use crate::outcome::LingeringEffect;
use crate::world::clock::Clocks;
use crate::world::fault::{ClockEffect, ConcreteFault, MachineFault, ScheduledFault};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

impl Simulation {
    /// Applies a fault of the processes, the processor, the disk or the clock to each of these
    /// nodes.
    pub(super) fn begin_machine_fault(
        &mut self,
        fault_id: FaultId,
        effect: &MachineFault,
        nodes: &[NodeId],
        stream: &mut Stream,
    ) {
        let stalls_until = self.disk_fault_end(fault_id, nodes);
        let stream_id = self.stream_id(self.faults.schedule_index(fault_id));

        for &node in nodes {
            let machine = &mut self.machines[node.index()];
            match effect {
                MachineFault::Kernel(intervention) => {
                    let order = InterventionOrder::Begin(*intervention, stream.word());
                    self.send_intervention(node, fault_id, order);
                }
                MachineFault::Pause | MachineFault::Freeze => {
                    let keeps_kernel_running =
                        self.options.host.may_have_tcp() && *effect == MachineFault::Pause;
                    if self.pause(node, fault_id, keeps_kernel_running) {
                        self.faults.mark_effective(fault_id);
                    } else {
                        self.faults.mark_unaffected(fault_id, node);
                    }
                }
                MachineFault::SlowCpu(handler_time) => {
                    machine.begin_slowdown(fault_id, *handler_time);
                }
                MachineFault::Point(name) => machine.fault_points.push((fault_id, name)),
                MachineFault::Network(error) => machine.network_errors.push((fault_id, *error)),
                MachineFault::Disk(effect) => {
                    machine.disk.begin_fault(fault_id, stream_id, *effect, stalls_until);
                    if effect.breaks_durability() {
                        // Tells the checkers that this disk may not keep what it has synced.
                        self.record(self.cause, Some(node), Fact::DiskSuspect);
                    }
                }
                MachineFault::Clock(effect) => {
                    self.change_clock(node, |clocks, at| {
                        clocks.begin_fault(fault_id, node, effect, at);
                    });
                    if effect.step.is_some() {
                        let incarnation = self.machines[node.index()].incarnation;
                        self.queue.push(self.now, QueuedEvent::ClockStep { node, incarnation });
                    }
                }
            }
        }

        // A pause that has found no running node is over at once.
        if matches!(effect, MachineFault::Pause | MachineFault::Freeze) {
            self.end_span_if_all_up(Some(fault_id));
        }
    }

    /// Undoes this fault on each of these nodes. Other faults of the same kind stay active.
    pub(super) fn end_machine_fault(
        &mut self,
        fault_id: FaultId,
        effect: &MachineFault,
        nodes: &[NodeId],
    ) {
        for &node in nodes {
            let machine = &mut self.machines[node.index()];
            match effect {
                MachineFault::Kernel(intervention) if intervention.is_instantaneous() => {}
                MachineFault::Kernel(_) => {
                    self.send_intervention(node, fault_id, InterventionOrder::End);
                }
                MachineFault::Pause | MachineFault::Freeze => self.resume(node, fault_id),
                MachineFault::SlowCpu(_) => {
                    machine.end_slowdown(fault_id, self.options.cpu.handler);
                }
                MachineFault::Point(_) => {
                    machine.fault_points.retain(|&(fault, _)| fault != fault_id);
                }
                MachineFault::Network(_) => {
                    machine.network_errors.retain(|&(fault, _)| fault != fault_id);
                }
                MachineFault::Disk(_) => machine.disk.end_fault(fault_id),
                MachineFault::Clock(_) => {
                    self.change_clock(node, |clocks, at| clocks.end_fault(fault_id, node, at));
                }
            }
        }
    }

    /// Gives a node that has restarted in the trace event `cause` its next address.
    pub(crate) fn give_new_address(&mut self, node: NodeId, cause: u64) {
        self.faults.moves.resize(self.machines.len(), 0);
        self.faults.moves[node.index()] += 1;
        self.record(cause, Some(node), Fact::Intervened(InterventionResult::NewAddress));
    }

    /// Corrects the wall clocks that faults have moved, as NTP does.
    pub(super) fn correct_clocks(&mut self) {
        for node in self.options.cluster.nodes() {
            let last = self.faults.spans.iter().rposition(|span| {
                span.fault.traits().clock == ClockEffect::Moved && span.nodes.contains(&node)
            });
            let Some(last) = last else { continue };

            let mut step = 0;
            self.change_clock(node, |clocks, at| step = clocks.correct(node, at));
            if step == 0 {
                continue;
            }

            if step < 0 {
                let cause = "the leases of a clock that was set back";
                let lasts = Duration::from_nanos(step.unsigned_abs());
                self.observer.outcome.add_lingering_effect(LingeringEffect { node, cause, lasts });
            }

            let cause = self.faults.start_event(last as FaultId);
            self.record(cause, Some(node), Fact::ClockCorrected(step));
            let incarnation = self.machines[node.index()].incarnation;
            self.queue.push(self.now, QueuedEvent::ClockStep { node, incarnation });
        }
    }

    /// Notifies a process that its wall clock was set, as an event of its own: a fault may begin in
    /// the middle of a handler.
    pub(crate) fn on_clock_step(&mut self, node: NodeId, incarnation: u32) {
        if self.machines[node.index()].is_running(incarnation) {
            self.deliver_input(node, NO_CAUSE, Input::ClockStep);
        }
    }

    /// When a disk fault on these nodes ends. The disk needs this time when the fault begins,
    /// because it computes the end of a stalled operation as soon as the operation is called. The
    /// recovery phase heals all remaining faults.
    fn disk_fault_end(&self, fault_id: FaultId, nodes: &[NodeId]) -> Instant {
        let recovery = self.options.recovery_start().max(self.now);
        let lasts = self.scheduled_fault(fault_id).lasts;
        let ends = lasts.map_or(recovery, |lasts| recovery.min(self.now + lasts));
        // A heal ends the fault on all nodes.
        self.next_heal_time(nodes).map_or(ends, |heal| ends.min(heal))
    }

    /// Changes a clock at the end of the running handler. Timers keep their remaining time, as that
    /// clock measures it. A clock's *line* is the linear function from true time to its readings.
    fn change_clock(&mut self, node: NodeId, change: impl FnOnce(&mut Clocks, Instant)) {
        let machine = &mut self.machines[node.index()];
        let at = machine.busy_until.max(self.now);
        let before = *self.clocks.line(node);
        change(&mut self.clocks, at);
        let after = *self.clocks.line(node);

        // Even at the same rate, the new line of a drifting clock rounds differently.
        machine.timers.reschedule_all(|deadline| {
            if deadline <= at {
                return deadline;
            }
            let remaining = before.local(deadline).since(before.local(at));
            at + after.true_span(remaining)
        });
        self.queue_timers(node);
    }

    /// The next time at which the schedule heals one of these nodes. Heals that target a role are
    /// ignored, because their nodes are not known yet.
    fn next_heal_time(&self, nodes: &[NodeId]) -> Option<Instant> {
        let heals_any = |fault: &&ScheduledFault| match &fault.fault {
            ConcreteFault::Heal { target } if fault.trigger.is_none() => target
                .nodes(&self.options.cluster)
                .is_some_and(|healed| healed.iter().any(|node| nodes.contains(node))),
            _ => false,
        };
        let later =
            self.options.faults.iter().filter(|fault| fault.at > self.now).filter(heals_any);
        later.map(|fault| fault.at).min()
    }
}
