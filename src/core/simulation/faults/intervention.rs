//! Passes faults to the kernels of nodes, and takes their results.
//!
//! An *intervention* is a fault that only the simulated kernel of a node can carry out, such as
//! killing one process, resetting connections or running a command.

use elara_base::node::host::Input;
use elara_base::node::intervention::{Intervention, InterventionOrder, InterventionResult};
use elara_base::primitives::ids::NodeId;
use elara_base::trace::{CommandEnd, Fact};

use crate::faults::FaultId;
use crate::machine::QueuedInput;
use crate::world::fault::{ConcreteFault, MachineFault};
use crate::{QueuedEvent, Simulation};

impl Simulation {
    /// Orders the simulated kernel of a running node to begin or end a fault, such as the pause of
    /// one process. The order overtakes the queued inputs, but not the current handler, whose
    /// effects may be only half done.
    pub(super) fn send_intervention(
        &mut self,
        node: NodeId,
        fault_id: FaultId,
        order: InterventionOrder,
    ) {
        let machine = &mut self.machines[node.index()];
        if machine.is_up {
            let is_urgent = |queued: &&QueuedInput| {
                matches!(queued.input, Input::Start | Input::Intervention(..))
            };
            let position = machine.mailbox.iter().take_while(is_urgent).count();
            let input = Input::Intervention(fault_id, Box::new(order));
            machine.mailbox.insert(position, QueuedInput { cause: self.cause, input });
            self.queue.push(self.now, QueuedEvent::Mailbox(node));
        }
    }

    /// Notes that a kernel has begun to carry out an order. A command counts as effective from its
    /// start, unless it fails: its machine may stop before it can report a result.
    pub(crate) fn on_intervention_started(&mut self, fault_id: FaultId, order: &InterventionOrder) {
        if matches!(order, InterventionOrder::Begin(Intervention::Execute(_), _))
            && self.faults.injected[fault_id as usize].handled_nodes.is_empty()
        {
            self.faults.mark_effective(fault_id);
        }
    }

    /// Records the result that the kernel of a node reports for a fault.
    pub(crate) fn on_intervened(
        &mut self,
        node: NodeId,
        fault_id: FaultId,
        result: InterventionResult,
    ) {
        if result == InterventionResult::Executed(CommandEnd::Succeeded) {
            self.add_command_successes(fault_id, 1);
        }

        let fault = &self.faults.injected[fault_id as usize];
        let cause = fault.start_event;
        match result {
            InterventionResult::Executed(CommandEnd::Failed(_)) => {
                self.faults.took_effect.insert(fault.index, false);
            }
            InterventionResult::Killed(_)
            | InterventionResult::Paused(_)
            | InterventionResult::ThreadPaused { .. }
            | InterventionResult::Reset(1..) => {
                self.faults.took_effect.insert(fault.index, true);
            }
            InterventionResult::Cancelled { .. }
            | InterventionResult::PutFailed(_)
            | InterventionResult::ResetBeforeWrite(_)
            | InterventionResult::NetworkError { .. } => {
                self.faults.took_effect.insert(fault.index, true);
                self.faults.spans[fault_id as usize].unaffected.retain(|other| *other != node);
            }
            _ => {}
        }

        self.record(cause, Some(node), Fact::Intervened(result));
        // A pause and a network error last until the fault ends. Any other result means that the
        // fault is over here.
        if !result.is_pause() && !matches!(result, InterventionResult::NetworkError { .. }) {
            self.end_intervention_on(node, fault_id);
        }
    }

    /// Ends the faults within the processes of a node, which has stopped. Its kernel can no longer
    /// report that they are over.
    pub(super) fn end_interventions_on(&mut self, node: NodeId) {
        for fault_id in 0..self.faults.spans.len() {
            let span = &self.faults.spans[fault_id];
            if matches!(span.fault, ConcreteFault::Machine { effect: MachineFault::Kernel(_), .. })
                && span.nodes.contains(&node)
            {
                self.end_intervention_on(node, fault_id as FaultId);
            }
        }
    }

    /// Notes that a fault is over on one node. It ends with the last of its nodes.
    fn end_intervention_on(&mut self, node: NodeId, fault_id: FaultId) {
        let fault = &mut self.faults.injected[fault_id as usize];
        if fault.handled_nodes.contains(&node) {
            return;
        }

        fault.handled_nodes.push(node);
        if fault.handled_nodes.len() == fault.nodes.len() {
            self.end_span(fault_id);
        }
    }
}
