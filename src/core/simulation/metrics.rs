//! Passes the facts that are not trace events to the meter, which computes the metrics of a run.

use elara_base::primitives::ids::NodeId;
use elara_base::system::SERVICE_CALLED;
use elara_checkers::metrics::leadership::{LeaderSpan, LeaderTerm};
use elara_checkers::metrics::{MeasuredClients, Meter, RunTotals};

use crate::Simulation;
use crate::options::SimulationOptions;
use crate::outcome::{FaultSpan, Outcome};
use crate::world::cluster::Topology;
use crate::world::fault::{FaultEnd, ProcessEffect, ScheduledFault};

pub(super) fn new_meter(SimulationOptions { workload, cluster, .. }: &SimulationOptions) -> Meter {
    let sizes = workload.clients.iter().map(|group| group.count);
    let groups = workload.group_names(cluster).into_iter().zip(sizes).collect();
    Meter::new(MeasuredClients {
        groups,
        timeout: workload.timeout,
        has_rate: workload.interval().is_some(),
    })
}

/// Whether only a `heal` or the recovery phase ends the fault.
fn is_endless(scheduled: &ScheduledFault) -> bool {
    scheduled.lasts.is_none() && scheduled.fault.traits().ends == FaultEnd::WhenUndone
}

/// The nodes among which this leader needs a majority: those of its kind, if the cluster lists
/// kinds. Otherwise they are the leader and the followers of its group, or all members if no node
/// has claimed to follow.
fn group_members(span: LeaderSpan, outcome: &Outcome, cluster: &Topology) -> Vec<NodeId> {
    if let Some(kind) = cluster.kinds.iter().find(|kind| kind.nodes.contains(&span.node)) {
        return kind.nodes.clone();
    }

    let followers = outcome.followers.get(&span.group);
    let is_member =
        |node: &NodeId| *node == span.node || followers.is_none_or(|all| all.contains(node));
    cluster.members().filter(is_member).collect()
}

/// A leader's time in office, with its members and the faults that stalled it.
fn leader_term(span: LeaderSpan, outcome: &Outcome, cluster: &Topology) -> LeaderTerm {
    let next =
        outcome.leaders.iter().find(|next| next.group == span.group && span.from < next.from);

    // Only a successor proves that a leader with a stalled disk or process could not work.
    let has_stalled_leader = |fault: &&FaultSpan| {
        fault.fault.traits().process == ProcessEffect::PartlyHalted
            && fault.nodes.contains(&span.node)
            && next.is_some_and(|next| (fault.from..fault.to).contains(&next.from))
    };
    let stalling_faults = outcome.faults.iter().filter(has_stalled_leader);
    let stalls = stalling_faults.map(|fault| fault.from..fault.to).collect();

    LeaderTerm { span, members: group_members(span, outcome, cluster), stalls }
}

/// The inputs of the metrics that are known only at the end of a run. Healing is *forced* if the
/// recovery phase has ended a fault that would have lasted for ever. A call to one of Maelstrom's
/// services counts as two messages.
pub(super) fn totals(outcome: &Outcome, options: &SimulationOptions) -> RunTotals {
    let service_calls = outcome.coverage.get(SERVICE_CALLED).copied().unwrap_or(0);
    let recovery = outcome.health.recovery_since().unwrap_or(options.recovery_start());
    let mut healed = outcome.faults.iter().filter(|fault| fault.to == recovery);
    let is_healing_forced = healed.any(|fault| is_endless(options.fault(fault.index)));

    RunTotals {
        terms: outcome
            .leaders
            .iter()
            .map(|span| leader_term(*span, outcome, &options.cluster))
            .collect(),
        forced_healing: is_healing_forced.then_some(recovery),
        messages: outcome.node_messages + 2 * service_calls,
        fsyncs: outcome.disk.syncs,
    }
}

impl Simulation {
    /// Ends the fixed rate of each client that has one, and tells the meter which operations were
    /// due but have not been invoked.
    pub(super) fn end_schedules(&mut self) {
        let meter = &mut self.observer.checkers.meter().service;
        for slot in self.clients.iter_mut() {
            slot.client
                .end_schedule(self.now, |client, due| meter.on_missed(client, due, self.now));
        }
    }
}
