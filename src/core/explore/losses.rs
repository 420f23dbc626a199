//! Converts between the data that the power failures of a run have lost, and the explicit lists of
//! losses in a scenario.

use elara_base::node::unsynced::Loss;
use elara_base::primitives::ids::NodeId;
use elara_diagnosis::reduction::ListedLoss;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use elara_simulation::outcome::NodePowerLoss;
use elara_simulation::world::fault::{ConcreteFault, PowerFailure};

/// The power failure with this index among the faults; `None` if that is another fault.
pub(crate) fn power_failure(scenario: &mut Scenario, index: usize) -> Option<&mut PowerFailure> {
    match &mut scenario.faults[index].fault {
        ConcreteFault::PowerFailure(failure) => Some(failure),
        _ => None,
    }
}

/// The position in `all` of the first outage that this fault has caused at this node. A fault may
/// hit a node again, but its list of losses applies only to the first time.
pub(crate) fn listed_outage(all: &[NodePowerLoss], fault: usize, node: NodeId) -> Option<usize> {
    all.iter().position(|outage| outage.index as usize == fault && outage.node == node)
}

/// The pieces of unsynced data that the power failures of a run have lost, in order. Only a fault's
/// first outage at each node counts, because a scenario cannot list the losses of later ones.
#[must_use]
pub fn of_run(scenario: &Scenario, run: &RunReport) -> Vec<ListedLoss> {
    let all = &run.overview.power_losses;
    let mut losses = Vec::new();
    for (position, &NodePowerLoss { index, node, ref loss, .. }) in all.iter().enumerate() {
        let fault = index as usize;
        let is_power_failure =
            matches!(scenario.faults[fault].fault, ConcreteFault::PowerFailure(_));
        if is_power_failure && listed_outage(all, fault, node) == Some(position) {
            losses.extend(loss.losses.iter().cloned().map(|loss| ListedLoss { fault, node, loss }));
        }
    }
    losses
}

/// The losses of one node in one power failure.
pub(crate) fn of_node(losses: &[ListedLoss], fault: usize, node: NodeId) -> Vec<Loss> {
    let matching = losses.iter().filter(|listed| listed.fault == fault && listed.node == node);
    matching.map(|listed| listed.loss.clone()).collect()
}

/// The scenario in which power failures have these losses, and no others.
#[must_use]
pub fn with_only(scenario: &Scenario, losses: &[ListedLoss]) -> Scenario {
    let mut listed = scenario.clone();
    for index in 0..listed.faults.len() {
        let Some(failure) = power_failure(&mut listed, index) else { continue };
        let cluster = &scenario.cluster;
        let nodes = failure.target.nodes(cluster).unwrap_or_else(|| cluster.nodes().collect());
        failure.loses =
            nodes.into_iter().map(|node| (node, of_node(losses, index, node))).collect();
    }
    listed
}
