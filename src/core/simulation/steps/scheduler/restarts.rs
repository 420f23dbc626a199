//! Chooses the restarts.
//!
//! Most bugs of durability are in rare handlers with several disk operations, such as the one that
//! installs a new leader's log. So a handler is interrupted less often, the more often it has run.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;

use crate::steps::plan::Step;
use crate::steps::scheduler::Scheduler;
use crate::steps::strategy::Percent;
use crate::world::nemesis::swarm::StepFaults;

/// How often each handler has run, by the kind of its message and its number of waits for the disk.
pub(super) type HandlerCounts = SortedMap<(Option<&'static str>, u32), u64>;

/// The waits of a write and its fsync. A handler with no more than these is atomic.
const WAITS_OF_ONE_WRITE: u32 = 2;

/// A handler with several writes counts as rare until it has run this often.
const RARE_RUNS: u64 = 8;

/// The share of power failures, if crashes are allowed too. They can lose more.
const POWER_FAILURE: Percent = 75;

impl Scheduler<'_, '_> {
    /// Perhaps restarts a node in the middle of its current handler. Returns whether it did. `kind`
    /// is the type of the message being handled, if any. Rare handlers are interrupted more often.
    pub(super) fn maybe_interrupt(&mut self, node: NodeId, kind: Option<&'static str>) -> bool {
        if self.strategy.interrupt == 0 {
            return false;
        }
        let waits = self.stepper.disk_waits_left(node);
        if waits == 0 {
            return false;
        }

        let runs = self.handlers.entry((kind, waits)).or_default();
        *runs += 1;
        // The first `rare_runs` runs have the full chance, and later ones `rare_runs / runs` of it.
        let rare_runs = if waits > WAITS_OF_ONE_WRITE { RARE_RUNS } else { 1 };
        if self.random.below(*runs) >= rare_runs || !self.chance(self.strategy.interrupt) {
            return false;
        }

        let completed_waits = self.random.below(waits.into()) as u32;
        self.restart(node, Some(completed_waits))
    }

    /// Perhaps restarts a node after a handler. A change of its role or term has its own
    /// probability, because the node has then just promised something, such as a vote, that it must
    /// not forget.
    pub(super) fn maybe_restart(&mut self, node: NodeId, has_new_role: bool) {
        let strategy = &self.strategy;
        if self.chance(if has_new_role { strategy.restart_at_new_role } else { strategy.restart }) {
            self.restart(node, None);
        }
    }

    /// Crashes a node or cuts its power. Returns false if the node is exempt from random faults, if
    /// too many nodes would be down, or if the run has no steps left. With `after_disk_waits`, the
    /// node stops inside its handler, after this many disk waits.
    pub(super) fn restart(&mut self, node: NodeId, after_disk_waits: Option<u32>) -> bool {
        let simulation = &self.stepper.simulation;
        let is_spared = simulation.options.cluster.spared.contains(&node);
        if is_spared || !simulation.may_stop(&[node]) || !self.spend_step() {
            return false;
        }

        let StepFaults { crashes, power_failures, .. } = self.strategy.allowed;
        assert!(crashes || power_failures, "the strategy has restarts only if they are allowed");
        let loses_power = power_failures && (!crashes || self.chance(POWER_FAILURE));
        self.views[node.index()].changed_role = self.messages_sent();
        self.stepper.begin(Step::Restart { node, loses_power, after_disk_waits });
        self.collect_sent();

        // The leader would repair what the node has lost. So the leader still gets the node's last
        // messages, but is then isolated.
        if self.chance(self.strategy.restart_ends_term) {
            self.restarted = Some(node);
            self.set_partition(vec![node, self.leader]);
            self.side = vec![self.leader];
        }
        true
    }
}
