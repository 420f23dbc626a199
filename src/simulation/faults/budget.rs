//! Holds back random faults that would violate the assumptions of the system.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::Simulation;
use crate::faults::ScheduleIndex;
use crate::outcome::{FaultSpan, HeldBackFault};
use crate::world::assumptions::{Assumptions, PastFault, exclusion_reason};
use crate::world::fault::{Fault, ScheduledFault};

impl Simulation {
    /// Holds back a fault on these nodes if it would violate an assumption. Returns whether it did.
    pub(super) fn try_hold_back(&mut self, index: ScheduleIndex, nodes: &[NodeId]) -> bool {
        let ScheduledFault { fault, can_be_held_back, .. } = &self.options.faults[index as usize];
        let Some(assumptions) = &self.options.budget else { return false };
        if !can_be_held_back {
            return false;
        }
        let reason = match exclusion_reason(assumptions.relies_on, fault) {
            Some(reason) => Some(reason.to_owned()),
            None if fault.traits().threatens_majority() => {
                self.broken_assumption(assumptions, fault, nodes)
            }
            None => None,
        };
        let Some(reason) = reason else { return false };
        let held = HeldBackFault { index, kind: fault.kind(), at: self.now, reason };
        self.faults.held_back.push(held);
        true
    }

    /// The assumption that this fault would violate now, together with the faults before it.
    fn broken_assumption(
        &self,
        assumptions: &Assumptions,
        fault: &Fault,
        nodes: &[NodeId],
    ) -> Option<String> {
        let mut all = FaultSpan::past_faults(&self.faults.spans, &self.observer.outcome.health);
        all.push(PastFault { fault, nodes, from: self.now, to: Instant::MAX });
        assumptions.broken_by(&all).map(|broken| broken.reason)
    }
}
