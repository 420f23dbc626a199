//! The faults that a system was exposed to in some runs. An *ok* is worth only as much as they are.

use std::collections::BTreeMap;

use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::FaultKind;
use elara_simulation::outcome::{FaultOrigin, Outcome};
use serde::{Deserialize, Serialize};

use crate::report::Overview;

/// The faults of a run or a sweep, and how much they mattered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Exposure {
    /// The number of faults of each kind; 0 for a kind that the nemesis could have drawn.
    pub faults: BTreeMap<String, u64>,
    /// The number of steps in stepped runs.
    pub steps: u64,
    /// How often another node became the leader of a group; `None` if no node ever led, or if the
    /// cluster has only one node.
    pub leader_changes: Option<u64>,
    /// The number of operations that overlapped a fault.
    pub operations_in_faults: u64,
    /// How often a disk lost something unsynced in a power failure.
    pub lossy_power_failures: u64,
    /// How often each command of a fault has succeeded.
    #[serde(default, skip_serializing_if = "SortedMap::is_empty")]
    pub command_successes: SortedMap<String, u64>,
}

impl Exposure {
    /// Summarizes the faults of one run. `possible` has the kinds that could have been injected at
    /// random. They are listed even if none occurred, so that a report can show what was not
    /// tested.
    pub(crate) fn of(overview: &Overview, possible: &[FaultKind], outcome: &Outcome) -> Self {
        let mut faults = BTreeMap::new();
        let begun = overview.faults.iter().filter(|span| span.origin != FaultOrigin::RecoveryPhase);
        let begun = begun.map(|span| (span.fault.kind(), 1));
        for (kind, count) in possible.iter().map(|kind| (*kind, 0)).chain(begun) {
            // These two only undo faults.
            if !matches!(kind, FaultKind::Restart | FaultKind::Heal) {
                *faults.entry(kind.to_string()).or_default() += count;
            }
        }

        let mut leaders = SortedMap::new();
        let mut leader_changes = 0;
        for span in &overview.leaders {
            let former = leaders.insert(span.group, span.node);
            if former.is_some_and(|former| former != span.node) {
                leader_changes += 1;
            }
        }
        let can_fail_over = !overview.leaders.is_empty() && overview.cluster.size() > 1;

        Self {
            faults,
            leader_changes: can_fail_over.then_some(leader_changes),
            operations_in_faults: outcome.operations_in_faults,
            command_successes: outcome.command_successes.clone(),
            lossy_power_failures: outcome.lossy_power_failures,
            steps: overview.played.steps.as_ref().map_or(0, Vec::len) as u64,
        }
    }

    /// Whether there were faults and a leader, but never another one.
    #[must_use]
    #[doc(hidden)]
    pub fn lacks_failover(&self) -> bool {
        self.leader_changes == Some(0) && !self.faults.is_empty()
    }

    /// Whether power failed, but no disk ever lost anything.
    #[must_use]
    #[doc(hidden)]
    pub fn lacks_losses(&self) -> bool {
        self.faults.get(FaultKind::PowerFailure.name()) > Some(&0) && self.lossy_power_failures == 0
    }

    /// The commands that have run, but never succeeded.
    #[doc(hidden)]
    pub fn failing_commands(&self) -> impl Iterator<Item = &String> {
        self.command_successes.iter().filter(|(_, count)| **count == 0).map(|(command, _)| command)
    }

    /// Adds the exposure of other runs.
    pub fn add(&mut self, other: &Self) {
        for (kind, count) in &other.faults {
            *self.faults.entry(kind.clone()).or_default() += count;
        }
        for (command, count) in &other.command_successes {
            *self.command_successes.entry(command.clone()).or_default() += count;
        }

        if let Some(changes) = other.leader_changes {
            *self.leader_changes.get_or_insert(0) += changes;
        }
        self.steps += other.steps;
        self.operations_in_faults += other.operations_in_faults;
        self.lossy_power_failures += other.lossy_power_failures;
    }
}
