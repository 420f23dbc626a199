//! Begins and ends the faults of single machines.

use crate::Simulation;
use crate::kernel::ids::NodeId;
use crate::kernel::time::Instant;
use crate::trace::Fact;
use crate::world::clock::Clocks;
use crate::world::fault::{Fault, MachineFault, ScheduledFault};

impl Simulation {
    pub(super) fn begin_machine_fault(
        &mut self,
        active: u32,
        effect: &MachineFault,
        nodes: &[NodeId],
    ) {
        let stalls_until = self.end_of_stalls(active, nodes);
        let fault = (active, self.stream_id(self.faults.active[active as usize].entry));
        for &node in nodes {
            let machine = &mut self.machines[node.index()];
            match effect {
                MachineFault::Pause => {
                    if self.pause(node, active) {
                        self.faults.mark_effective(active);
                    }
                }
                MachineFault::SlowCpu(handler) => machine.slow_down(active, *handler),
                MachineFault::Point(name) => machine.fault_points.push((active, name)),
                MachineFault::Disk(effect) => {
                    machine.disk.begin_fault(fault, *effect, Some(stalls_until));
                    if effect.breaks_promises() {
                        self.record(self.cause, Some(node), Fact::DiskSuspect);
                    }
                }
                MachineFault::Clock(effect) => {
                    self.change_clock(node, |clocks, at| {
                        clocks.begin_fault(active, node, effect, at);
                    });
                }
            }
        }
    }

    pub(super) fn end_machine_fault(
        &mut self,
        active: u32,
        effect: &MachineFault,
        nodes: &[NodeId],
    ) {
        for &node in nodes {
            let machine = &mut self.machines[node.index()];
            match effect {
                MachineFault::Pause => self.resume(node, active),
                MachineFault::SlowCpu(_) => machine.speed_up(active, self.options.cpu.handler),
                MachineFault::Point(_) => {
                    machine.fault_points.retain(|&(fault, _)| fault != active);
                }
                MachineFault::Disk(_) => machine.disk.end_fault(active),
                MachineFault::Clock(_) => {
                    self.change_clock(node, |clocks, at| clocks.end_fault(active, node, at));
                }
            }
        }
    }

    /// When a disk fault on these nodes ends. The disk needs this time when the fault begins, because an operation on a stalled
    /// disk immediately returns the time at which it ends. The quiet phase heals all remaining faults.
    fn end_of_stalls(&self, active: u32, nodes: &[NodeId]) -> Instant {
        let quiet = Instant::ZERO + self.options.duration;
        let entry = self.faults.active[active as usize].entry;
        let lasts = self.options.faults[entry as usize].lasts;
        let ends = lasts.map_or(quiet, |lasts| quiet.min(self.now + lasts));
        self.next_heal(nodes).map_or(ends, |heal| ends.min(heal)) // a heal ends the fault on all nodes
    }

    /// Changes a clock at the end of the running handler. Timers keep their remaining time by this clock.
    fn change_clock(&mut self, node: NodeId, change: impl FnOnce(&mut Clocks, Instant)) {
        let machine = &mut self.machines[node.index()];
        let at = machine.busy_until.max(self.now);
        let before = *self.clocks.line(node);
        change(&mut self.clocks, at);
        let after = *self.clocks.line(node);
        if before.rate == after.rate {
            return;
        }
        machine.timers.reschedule_all(|deadline| {
            if deadline <= at {
                return deadline;
            }
            let left = before.local(deadline).since(before.local(at));
            at + after.true_span(left)
        });
        self.queue_timers(node);
    }

    /// The next time at which the schedule heals one of these nodes. Heals aimed at a role are left out: their nodes are not
    /// known yet.
    fn next_heal(&self, nodes: &[NodeId]) -> Option<Instant> {
        let heals = |fault: &&ScheduledFault| match &fault.fault {
            Fault::Heal { target } if fault.trigger.is_none() => target
                .nodes(&self.options.cluster)
                .is_some_and(|healed| healed.iter().any(|node| nodes.contains(node))),
            _ => false,
        };
        let later = self.options.faults.iter().filter(|fault| fault.at > self.now).filter(heals);
        later.map(|fault| fault.at).min()
    }
}
