//! Gives the meter of a run those facts that are no events.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::system::SERVICE_CALLED;
use elara_checkers::metrics::leadership::{LeaderSpan, LeaderTerm, NodeAbsence};
use elara_checkers::metrics::{MeasuredClients, Meter, RunTotals};

use crate::Simulation;
use crate::options::SimulationOptions;
use crate::outcome::{Downtime, Outcome};
use crate::world::cluster::Cluster;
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

/// Whether only a `heal` or the quiet phase ends it.
fn is_endless(scheduled: &ScheduledFault) -> bool {
    scheduled.lasts.is_none() && scheduled.fault.traits().ends == FaultEnd::WhenUndone
}

/// The nodes among which this leader needs a majority.
fn members(span: LeaderSpan, outcome: &Outcome, cluster: &Cluster) -> Vec<NodeId> {
    if let Some(kind) = cluster.kinds.iter().find(|kind| kind.nodes.contains(&span.node)) {
        return kind.nodes.clone();
    }
    let followers = outcome.followers.get(&span.group);
    let is_member =
        |node: &NodeId| *node == span.node || followers.is_none_or(|all| all.contains(node));
    cluster.members().filter(is_member).collect()
}

fn term(span: LeaderSpan, outcome: &Outcome, cluster: &Cluster) -> LeaderTerm {
    let (leader, members) = (span.node, members(span, outcome, cluster));
    let down =
        outcome.downtimes.iter().filter(|down| span.from < down.to && members.contains(&down.node));
    let mut absences: Vec<_> =
        down.map(|&Downtime { node, from, to, .. }| NodeAbsence { from, to, node }).collect();
    let next =
        outcome.leaders.iter().find(|next| next.group == span.group && span.from < next.from);
    for fault in outcome.faults.iter().filter(|fault| fault.from < span.to && span.from < fault.to)
    {
        let is_replaced = next.is_some_and(|next| (fault.from..fault.to).contains(&next.from));
        let is_absent = |node: NodeId| match &fault.severed {
            Some(links) => {
                node != leader
                    && (links.contains(leader.into(), node.into())
                        || links.contains(node.into(), leader.into()))
            }
            None => {
                node == leader
                    && is_replaced
                    && fault.fault.traits().process == ProcessEffect::PartlyHalted
                    && fault.nodes.contains(&leader)
            }
        };
        for &node in members.iter().filter(|node| is_absent(**node)) {
            absences.extend(fault.active_periods().map(|(from, to)| NodeAbsence {
                from,
                to,
                node,
            }));
        }
    }
    // Two nodes are a primary and its backup.
    LeaderTerm { span, tolerance: (members.len().saturating_sub(1) / 2).max(1), absences }
}

pub(super) fn totals(outcome: &Outcome, options: &SimulationOptions) -> RunTotals {
    let service_calls = outcome.coverage.get(SERVICE_CALLED).copied().unwrap_or(0);
    let quiet = Instant::ZERO + options.duration;
    let mut healed = outcome.faults.iter().filter(|fault| fault.to == quiet);
    RunTotals {
        terms: outcome.leaders.iter().map(|span| term(*span, outcome, &options.cluster)).collect(),
        forced_healing: healed
            .any(|fault| is_endless(&options.faults[fault.index as usize]))
            .then_some(quiet),
        messages: outcome.node_messages + 2 * service_calls,
        fsyncs: outcome.disk.syncs,
    }
}

impl Simulation {
    /// Ends the fixed rate, and counts the operations with which clients are still behind.
    pub(super) fn end_schedules(&mut self) {
        let meter = &mut self.observer.checkers.meter().service;
        for slot in &mut self.clients {
            slot.client
                .end_schedule(self.now, |client, due| meter.on_missed(client, due, self.now));
        }
    }
}
