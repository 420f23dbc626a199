//! Chooses the background work that stalls, and when it goes on. *Work* is a background sync, or a
//! task that a node has deferred. While a kind of work is stalled on a node, none of it ends there.

use std::sync::Arc;

use elara_base::primitives::ids::NodeId;

use crate::steps::plan::Step;
use crate::steps::scheduler::Scheduler;
use crate::steps::strategy::Percent;
use crate::steps::work::WorkKind;

/// The chance that only the oldest piece of stalled work ends.
const ONCE: Percent = 30;

/// A change of role is this many times as likely to begin a stall as another step.
const NEW_ROLE_FACTOR: u64 = 4;

impl Scheduler<'_, '_> {
    /// Perhaps stalls some work of a node after its handler, or resumes that of any node.
    pub(super) fn maybe_stall(&mut self, node: NodeId, has_new_role: bool) {
        // Nodes without background work use no random numbers.
        if self.stepper.work.kinds.is_empty() {
            return;
        }

        let factor = if has_new_role { NEW_ROLE_FACTOR } else { 1 };
        if self.chance(self.strategy.stall * factor) {
            self.stall_work_of(node);
        } else if self.chance(self.strategy.stall) {
            self.resume_any_work();
        }
    }

    /// Stalls one of the kinds of work that this node has had, unless it is exempt from faults.
    pub(super) fn stall_work_of(&mut self, node: NodeId) {
        if self.stepper.simulation.options.cluster.spared.contains(&node) {
            return;
        }

        let node_kinds = self.stepper.work.kinds.iter().filter(|kind| kind.node == node);
        let node_kinds: Vec<&WorkKind> = node_kinds.collect();
        if let Some(kind) = self.random.pick(&node_kinds) {
            let work = Arc::clone(&kind.name);
            self.stepper.begin(Step::Stall { node, work });
        }
    }

    /// Lets some stalled work go on: all of it, or only its oldest piece.
    pub(super) fn resume_any_work(&mut self) {
        let stalls: Vec<&WorkKind> = self.stepper.stalls().collect();
        if let Some(&kind) = self.random.pick(&stalls) {
            let WorkKind { node, name: work } = kind.clone();
            let is_once = self.chance(ONCE);
            self.step(node, Step::Resume { node, work, is_once });
        }
    }

    pub(super) fn resume_all_work(&mut self) {
        let stalls: Vec<WorkKind> = self.stepper.stalls().cloned().collect();
        for WorkKind { node, name: work } in stalls {
            self.step(node, Step::Resume { node, work, is_once: false });
        }
    }
}
