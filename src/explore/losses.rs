//! The losses of power failures as lists in a scenario.

use elara_base::primitives::ids::NodeId;
use elara_crash_test::reduction::ListedLoss;
use elara_run::report::{NodePowerLoss, RunReport};
use elara_scenario::Scenario;
use elara_simulation::world::fault::{Fault, PowerFailure};

/// The power failure with this index among the faults; `None` if that is another fault.
pub(crate) fn power_failure(scenario: &mut Scenario, index: usize) -> Option<&mut PowerFailure> {
    match &mut scenario.faults[index].fault {
        Fault::PowerFailure(failure) => Some(failure),
        _ => None,
    }
}

/// The position in `all` of the outage to which the list of a fault applies: the node's first one.
pub(crate) fn listed_outage(all: &[NodePowerLoss], fault: usize, node: NodeId) -> Option<usize> {
    all.iter().position(|it| (it.index as usize, it.node) == (fault, node))
}

/// The losses of a run that its scenario could list, in order.
pub(crate) fn of_run(scenario: &Scenario, run: &RunReport) -> Vec<ListedLoss> {
    let all = &run.overview.power_losses;
    let mut losses = Vec::new();
    for (position, NodePowerLoss { index, node, loss, .. }) in all.iter().enumerate() {
        let (fault, node) = (*index as usize, *node);
        let is_power_failure = matches!(scenario.faults[fault].fault, Fault::PowerFailure(_));
        if is_power_failure && listed_outage(all, fault, node) == Some(position) {
            losses.extend(loss.losses.iter().cloned().map(|loss| ListedLoss { fault, node, loss }));
        }
    }
    losses
}

/// The scenario in which power failures have these losses, and no others.
pub(crate) fn with_only(scenario: &Scenario, losses: &[ListedLoss]) -> Scenario {
    let mut listed = scenario.clone();
    for index in 0..listed.faults.len() {
        let Some(failure) = power_failure(&mut listed, index) else { continue };
        let cluster = &scenario.cluster;
        let nodes = failure.target.nodes(cluster).unwrap_or_else(|| cluster.nodes().collect());
        let list = |node| {
            let own = losses.iter().filter(|it| (it.fault, it.node) == (index, node));
            (node, own.map(|it| it.loss.clone()).collect())
        };
        failure.loses = nodes.into_iter().map(list).collect();
    }
    listed
}
