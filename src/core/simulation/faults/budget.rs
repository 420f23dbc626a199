//! Holds back random faults that would violate the assumptions of the system.
//!
//! `options.budget` has these assumptions. `options.tolerance` says for each kind of node how many
//! may be down or recovering at once (`may_stop`).

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::Simulation;
use crate::faults::ScheduleIndex;
use crate::outcome::{FaultSpan, HeldBackFault};
use crate::world::assumptions::{Assumptions, PastFault, TOO_MANY_DOWN, exclusion_reason};
use crate::world::fault::{ConcreteFault, ProcessEffect, ScheduledFault};

impl Simulation {
    /// Drops a random fault on these nodes if the system does not claim to survive it, and notes
    /// that for the report. Returns whether it was dropped.
    pub(super) fn try_hold_back(&mut self, index: ScheduleIndex, nodes: &[NodeId]) -> bool {
        let ScheduledFault { fault, can_be_held_back, .. } = self.options.fault(index);
        let Some(assumptions) = &self.options.budget else { return false };
        if !can_be_held_back {
            return false;
        }

        let reason = match exclusion_reason(&assumptions.relies_on, fault) {
            Some(reason) => Some(reason.to_owned()),
            None if fault.traits().process == ProcessEffect::Stopped && !self.may_stop(nodes) => {
                Some(TOO_MANY_DOWN.to_owned())
            }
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

    /// Whether these nodes may stop now, within the limit `may_stop` of their kinds.
    pub(crate) fn may_stop(&self, nodes: &[NodeId]) -> bool {
        // A fault that has begun may not have reached its nodes yet.
        let will_stop = |node| {
            let mut active = self.faults.spans.iter().filter(|span| span.to == Instant::MAX);
            active.any(|span| {
                span.fault.traits().process == ProcessEffect::Stopped && span.nodes.contains(&node)
            })
        };
        self.tolerates_stop_of(|node| nodes.contains(&node) || will_stop(node))
    }

    /// Notes if a fault has just stopped more nodes than the system tolerates.
    pub(super) fn check_stopped_nodes(&mut self) {
        if !self.tolerates_stop_of(|_| false) {
            self.observer.outcome.too_many_down.get_or_insert(self.now);
        }
    }

    /// Whether each kind of node stays within its limit `may_stop` if the nodes that `is_stopped`
    /// selects are down, besides those that are down or recovering now.
    pub(super) fn tolerates_stop_of(&self, is_stopped: impl Fn(NodeId) -> bool) -> bool {
        let is_unavailable = |node: &&NodeId| {
            self.machines[node.index()].is_down_or_recovering() || is_stopped(**node)
        };
        self.options.tolerance.iter().all(|kind| {
            kind.nodes.iter().filter(is_unavailable).count() <= kind.may_stop.of(kind.nodes.len())
        })
    }

    /// The assumption that this fault would violate now, together with the faults before it.
    fn broken_assumption(
        &self,
        assumptions: &Assumptions,
        fault: &ConcreteFault,
        nodes: &[NodeId],
    ) -> Option<String> {
        let mut past_faults =
            FaultSpan::past_faults(&self.faults.spans, &self.observer.outcome.health);
        past_faults.push(PastFault { fault, nodes, from: self.now, to: Instant::MAX });
        assumptions.broken_by(&past_faults).map(|broken| broken.reason)
    }
}
