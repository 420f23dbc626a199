//! Faults as sentences.

mod words;

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_run::report::{Event, Fact, FaultSpan, Overview, Stop};
use elara_simulation::world::fault::{Fault, MachineFault};

/// Describes a fault as a clause, with its duration if it ended before `end`.
#[must_use]
pub fn describe(overview: &Overview, span: &FaultSpan, end: Instant) -> String {
    let describe_fault =
        |nodes, duration| words::describe_fault(&span.fault, nodes, &overview.cluster, duration);
    if let Some(reason) = why_no_effect(overview, span) {
        return format!(
            "{} (without effect: {reason})",
            describe_fault(&span.nodes, Duration::ZERO)
        );
    }
    let mut affected = span.clone();
    affected.nodes.retain(|&node| {
        let alone = FaultSpan { nodes: vec![node], ..span.clone() };
        why_no_effect(overview, &alone).is_none()
    });
    // The run may end before a delayed power failure reaches all of its nodes.
    let outages = || overview.power_losses.iter().filter(|outage| outage.index == span.index);
    if matches!(span.fault, Fault::PowerFailure(_)) && outages().next().is_some() {
        affected.nodes.retain(|node| outages().any(|outage| outage.node == *node));
    }
    let has_ended = span.to < end && is_one_outage(overview, &affected);
    describe_fault(
        &affected.nodes,
        if has_ended { span.to.since(span.from) } else { Duration::ZERO },
    )
}

/// Whether this event is the quiet phase switching off a node outside its core.
pub(crate) fn is_switch_off(overview: &Overview, event: &Event) -> bool {
    event.fact == Fact::Stopped(Stop::PowerFailure)
        && overview
            .switched_off()
            .any(|down| (Some(down.node), down.from) == (event.node, event.at))
}

/// Whether the span of a fault is the time for which its nodes are down, if it takes any down. It
/// may also include repeated failures, or end because another fault keeps them down.
fn is_one_outage(overview: &Overview, span: &FaultSpan) -> bool {
    let stops = span.fault.traits().halts_nodes();
    let is_down_once = |node: &NodeId| {
        let own = overview.downtimes.iter().filter(|downtime| downtime.node == *node);
        let mut own = own.filter(|downtime| downtime.from < span.to && span.from < downtime.to);
        own.next().is_none_or(|downtime| downtime.to <= span.to) && own.next().is_none()
    };
    !stops || span.nodes.iter().all(is_down_once)
}

/// The reason why a fault had no effect: a node that is down cannot crash or be paused, a machine
/// without power cannot lose it, and a running node cannot start.
#[must_use]
pub fn why_no_effect(overview: &Overview, span: &FaultSpan) -> Option<&'static str> {
    // Downtimes are in the order of their ends.
    let open =
        &overview.downtimes[overview.downtimes.partition_point(|down| down.to < span.from)..];
    let last_downtime = |node| {
        let next = open.iter().find(|down| down.node == node && down.reason != "pause");
        next.filter(|down| down.from < span.from)
    };
    let (at, starts) = (span.from, matches!(span.fault, Fault::Restart { .. }));
    // A restart ends a downtime at the same instant, so for a restart the end of the downtime
    // counts as down.
    let is_down = |node: &NodeId| {
        last_downtime(*node).is_some_and(|downtime| at < downtime.to || starts && at == downtime.to)
    };
    match span.fault {
        Fault::Crash { .. }
        | Fault::Stop { .. }
        | Fault::Machine { effect: MachineFault::Pause | MachineFault::Freeze, .. } => {
            span.nodes.iter().all(is_down).then_some("down already")
        }
        // It has an effect if it takes the cache of a node that has crashed, or makes an outage
        // longer.
        Fault::PowerFailure(_) => {
            let has_struck =
                || overview.power_losses.iter().any(|outage| outage.index == span.index);
            (span.nodes.iter().all(is_down) && !has_struck()).then_some("down already")
        }
        Fault::Restart { .. } => (!span.nodes.iter().any(is_down)).then_some("running already"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use elara_run::report::Downtime;
    use elara_simulation::world::cluster::Cluster;
    use elara_simulation::world::fault::{PowerFailure, Target};

    use super::*;

    /// Describes a fault of a node that is down from 1 s to 2 s.
    fn at(millis: u64, fault: Fault) -> String {
        let instant = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        let (node, reason) = (NodeId(0), "crash");
        let downtime =
            Downtime { node, reason, exit_reason: "", from: instant(1_000), to: instant(2_000) };
        let cluster = Cluster::of_size(1);
        let overview = Overview { cluster, downtimes: vec![downtime], ..Overview::default() };
        let (from, to) = (instant(millis), Instant::MAX);
        let span = FaultSpan {
            index: 0,
            fault,
            nodes: vec![node],
            cut_off: Vec::new(),
            severed: None,
            from,
            to,
        };
        describe(&overview, &span, instant(9_000))
    }

    #[test]
    fn faults_without_effect_are_marked() {
        let crash = |millis| at(millis, Fault::Crash { target: Target::All, restart: None });
        let start = |millis| at(millis, Fault::Restart { target: Target::All });
        for text in [crash(1_000), crash(2_000), start(1_500), start(2_000)] {
            assert!(!text.contains("without effect"), "{text}");
        }
        assert!(crash(1_500).ends_with("(without effect: down already)"), "{}", crash(1_500));
        let outage =
            |millis| at(millis, Fault::PowerFailure(PowerFailure::of(Target::All, Duration::ZERO)));
        assert!(outage(1_500).ends_with("(without effect: down already)"), "{}", outage(1_500));
        assert!(!outage(2_000).contains("without effect"), "{}", outage(2_000));
        assert!(start(2_001).ends_with("(without effect: running already)"), "{}", start(2_001));
    }
}
