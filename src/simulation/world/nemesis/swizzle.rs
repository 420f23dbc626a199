//! Swizzle: a random half of the nodes fail one after the other, and return one after the other in
//! another order.
//!
//! A system that survives single failures may not survive every combination of them. Staggered
//! failures produce many combinations. Before the run, a swizzle is expanded into one fault for
//! each node. Source: `FoundationDB`'s documentation, "Simulation and Testing" (swizzle-clogging).

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;

use crate::world::cluster::Cluster;
use crate::world::fault::{
    Fault, MachineFault, Partition, PartitionMode, PartitionShape, ScheduledFault, Swizzle, Target,
};

/// Replaces each swizzle in a schedule by its faults. A swizzle without a duration lasts until
/// `end`. A schedule without swizzles does not change.
pub fn expand(schedule: &mut Vec<ScheduledFault>, seed: u64, cluster: &Cluster, end: Instant) {
    let is_swizzle = |scheduled: &ScheduledFault| matches!(scheduled.fault, Fault::Swizzle { .. });
    if !schedule.iter().any(is_swizzle) {
        return;
    }
    assign_stream_ids(schedule);
    for scheduled in std::mem::take(schedule) {
        if let Fault::Swizzle { mode } = scheduled.fault {
            let id = scheduled.stream_id.expect("every entry has a stream id");
            let mut stream = Stream::new(seed, Purpose::Fault, id, 0);
            let mut nodes = cluster.exposed();
            stream.shuffle(&mut nodes);
            nodes.truncate(nodes.len().div_ceil(2));
            let faults = node_faults(&scheduled, mode, &nodes, end, &mut stream);
            // No fault begins after the end.
            schedule.extend(faults.into_iter().filter(|fault| fault.at <= end));
        } else {
            schedule.push(scheduled);
        }
    }
}

/// The faults of one swizzle, one for each of these nodes. They begin in this order in the first
/// half of the time, and end in random order in the second.
fn node_faults(
    swizzle: &ScheduledFault,
    mode: Swizzle,
    nodes: &[NodeId],
    end: Instant,
    stream: &mut Stream,
) -> Vec<ScheduledFault> {
    assert!(!nodes.is_empty(), "a swizzle has a victim");
    let span = swizzle.lasts.unwrap_or_else(|| end.since(swizzle.at));
    let step = span / (2 * nodes.len() as u32);
    let mut returns: Vec<u32> = (1..=nodes.len() as u32).collect();
    stream.shuffle(&mut returns);

    let mut faults = Vec::new();
    for (index, &node) in nodes.iter().enumerate() {
        let fails_after = step * index as u32;
        let returns_after = span / 2 + step * returns[index];
        let lasts = returns_after.saturating_sub(fails_after).max(Duration::from_nanos(1));
        let (fault, lasts) = fault_of_node(node, mode, lasts);
        faults.push(ScheduledFault {
            at: swizzle.at + fails_after,
            lasts,
            fault,
            ..swizzle.clone()
        });
    }
    faults
}

fn fault_of_node(node: NodeId, mode: Swizzle, lasts: Duration) -> (Fault, Option<Duration>) {
    let target = Target::Node(node);
    match mode {
        Swizzle::Cut => {
            let shape = PartitionShape::Isolate(target);
            let cut = Partition {
                shape,
                mode: PartitionMode::Cut,
                flapping: None,
                keeps_in_flight: false,
            };
            (Fault::Partition(cut), Some(lasts))
        }
        Swizzle::Pause => (MachineFault::Pause.on(target), Some(lasts)),
        Swizzle::Crash => {
            let restart = Some(Distribution::Constant(lasts));
            (Fault::Crash { target, restart }, None)
        }
    }
}

/// Gives each entry its current index as `stream_id`, so that entries can move.
pub fn assign_stream_ids(schedule: &mut [ScheduledFault]) {
    for (index, scheduled) in schedule.iter_mut().enumerate() {
        scheduled.stream_id.get_or_insert(index as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Instant = Instant::from_nanos(10_000_000_000);

    fn swizzle(mode: Swizzle) -> ScheduledFault {
        ScheduledFault::new(AT, Fault::Swizzle { mode }).lasting(Some(Duration::from_secs(6)))
    }

    fn expanded(mut schedule: Vec<ScheduledFault>, seed: u64) -> Vec<ScheduledFault> {
        let end = AT + Duration::from_secs(60);
        expand(&mut schedule, seed, &Cluster::of_size(5), end);
        schedule
    }

    #[test]
    fn no_node_fails_after_the_end() {
        let mut schedule = vec![swizzle(Swizzle::Cut)];
        let end = AT + Duration::from_millis(500);
        expand(&mut schedule, 1, &Cluster::of_size(5), end);
        assert_eq!(schedule.len(), 1, "the second node would fail a second after the first");
    }

    #[test]
    fn half_of_the_nodes_fail_in_turn_and_return_in_another_order() {
        let mut orders = elara_base::primitives::sorted::SortedSet::new();
        for seed in 0..100 {
            let node_faults = expanded(vec![swizzle(Swizzle::Pause)], seed);
            // Three of five nodes fail after 0 s, 1 s and 2 s, and return after 4 s, 5 s and 6 s.
            let gone: Vec<Duration> =
                node_faults.iter().map(|node_fault| node_fault.at.since(AT)).collect();
            assert_eq!(gone, [0, 1, 2].map(Duration::from_secs));
            let back = |node_fault: &ScheduledFault| {
                node_fault.at.since(AT) + node_fault.lasts.expect("it ends")
            };
            let mut returns: Vec<Duration> = node_faults.iter().map(back).collect();
            orders.insert(returns.clone());
            returns.sort();
            assert_eq!(returns, [4, 5, 6].map(Duration::from_secs));
        }
        assert_eq!(orders.len(), 6, "all orders of three");
    }

    #[test]
    fn other_faults_keep_their_stream_ids() {
        let pause = ScheduledFault::new(AT, MachineFault::Pause.on(Target::Any));
        let schedule = expanded(vec![swizzle(Swizzle::Crash), pause.clone()], 1);
        assert_eq!(schedule.len(), 4);
        assert_eq!(schedule[3], ScheduledFault { stream_id: Some(1), ..pause.clone() });
        assert_eq!(expanded(vec![pause.clone()], 1), [pause], "without a swizzle nothing changes");
    }
}
