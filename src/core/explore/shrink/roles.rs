//! Replaces the fixed targets of faults by roles, such as the leader, where the role matters.
//!
//! One more random draw in a node elects another leader, and "crash n2" then tests nothing. Another
//! seed has the same effect, so a role replaces a name if more seeds fail with it.

use elara_scenario::Scenario;
use elara_simulation::world::fault::{ConcreteFault, PartitionShape, Target};

use crate::shrink::Shrinker;

/// The seeds with which a name and a role are compared.
const SEEDS: u64 = 8;

/// The fault with a role in place of the node that it hits: "crash n2" becomes "crash the leader".
/// `None` unless it names exactly one node, or cuts one off from another side.
pub(crate) fn with_role(fault: &ConcreteFault, role: &Target) -> Option<ConcreteFault> {
    let mut changed = fault.clone();
    if let ConcreteFault::Partition(partition) = &mut changed
        && let PartitionShape::Sides(sides) = &partition.shape
        && let [lone @ Target::Node(_), _] | [_, lone @ Target::Node(_)] = &sides[..]
    {
        partition.shape = PartitionShape::Isolate(lone.clone());
    }

    let mut targets = Vec::from_iter(changed.targets_mut());
    let [target @ Target::Node(_)] = &mut targets[..] else { return None };
    target.clone_from(role);
    Some(changed)
}

/// Aims each fault at the node that triggers it, or at the leader, instead of at a fixed node, if
/// more seeds fail that way. The failure then depends less on who wins an election.
pub(super) fn target_by_role(shrinker: &mut Shrinker<'_>) {
    if shrinker.report().overview.leaders.is_empty() || shrinker.best().host().has_slow_events() {
        return;
    }

    for position in 0..shrinker.best().faults.len() {
        for role in [Target::TriggerNode, Target::Leader] {
            let mut candidate = shrinker.best().clone();
            let Some(fault) = with_role(&candidate.faults[position].fault, &role) else { break };
            candidate.faults[position].fault = fault;

            let failures =
                |scenario: &Scenario| shrinker.runner.count_failing_seeds(scenario, SEEDS);
            if candidate.validate().is_ok() && failures(&candidate) > failures(shrinker.best()) {
                shrinker.keep_first([candidate]);
            }
        }
    }
}
