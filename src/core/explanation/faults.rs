//! Faults as sentences.
//!
//! A `FaultSpan` is one injected fault, with its nodes and its period. To `describe_fault`, a
//! duration of zero means that the sentence has no duration.

mod words;

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Absence, Fact, FaultKind, Stop};
use elara_base::words::format_duration;
use elara_run::report::Overview;
use elara_simulation::outcome::{FaultOrigin, FaultSpan};
use elara_simulation::world::fault::ConcreteFault;

/// Describes a fault as a clause, such as "n1 crashes for 2 s". The duration is left out unless the
/// fault ended before `end`.
#[must_use]
pub fn describe(overview: &Overview, span: &FaultSpan, end: Instant) -> String {
    let describe_fault =
        |nodes, duration| words::describe_fault(&span.fault, nodes, &overview.cluster, duration);
    if let Some(reason) = why_no_effect(overview, span) {
        let fault = describe_fault(&span.nodes, Duration::ZERO);
        return format!("{fault} (without effect: {reason})");
    }

    let mut affected = span.clone();
    affected.nodes.retain(|node| !span.unaffected.contains(node));
    if span.origin == FaultOrigin::RecoveryPhase {
        let outage = describe_fault(&affected.nodes, Duration::ZERO);
        return format!("{outage} for good, to test that the other nodes are enough");
    }

    // The run may end before a delayed power failure reaches all of its nodes.
    let outages = || overview.power_losses.iter().filter(|outage| outage.index == span.index);
    if matches!(span.fault, ConcreteFault::PowerFailure(_)) && outages().next().is_some() {
        affected.nodes.retain(|node| outages().any(|outage| outage.node == *node));
    }

    let has_ended = span.to < end && is_one_outage(overview, &affected);
    let duration = if has_ended { span.to.since(span.from) } else { Duration::ZERO };
    describe_fault(&affected.nodes, duration)
}

/// Describes a power failure that repeats, with the time that the node stayed down if that ended
/// before `end`. `None` unless the node lost power in this way at this time.
#[must_use]
pub fn describe_repeated_outage(
    overview: &Overview,
    node: NodeId,
    at: Instant,
    end: Instant,
) -> Option<String> {
    if !is_repeat(overview, node, at) {
        return None;
    }

    let stops = overview.words().predicate(&Fact::Stopped(Stop::PowerFailure));
    let text = format!("{} {stops} again", overview.name(node));
    match overview.health.downtime_at(node, at) {
        Some(downtime) if downtime.to < end => {
            Some(format!("{text} for {}", format_duration(downtime.to.since(at))))
        }
        _ => Some(text),
    }
}

/// Whether a power failure that has hit this node before hits it again at this time.
#[must_use]
pub fn is_repeat(overview: &Overview, node: NodeId, at: Instant) -> bool {
    let mut outages = overview.power_losses.iter();
    outages.any(|outage| outage.is_repeat && (outage.node, outage.at) == (node, at))
}

/// Whether the length of a fault can be reported as the downtime of its nodes. It cannot if a node
/// goes down twice during the fault, or stays down after it. True if the fault halts no node.
fn is_one_outage(overview: &Overview, span: &FaultSpan) -> bool {
    if !span.fault.traits().halts_nodes() {
        return true;
    }

    span.nodes.iter().all(|node| {
        let downtimes = overview.health.downtimes_of(*node);
        let mut overlapping =
            downtimes.filter(|downtime| downtime.from < span.to && span.from < downtime.to);
        overlapping.next().is_none_or(|first| first.to <= span.to) && overlapping.next().is_none()
    })
}

/// The reason why a fault had no effect: a node that is down cannot crash or be paused, a machine
/// without power cannot lose it, a running node cannot start, and a message may never come.
#[must_use]
pub fn why_no_effect(overview: &Overview, span: &FaultSpan) -> Option<&'static str> {
    if span.unaffected.is_empty() || span.nodes.iter().any(|node| !span.unaffected.contains(node)) {
        return None;
    }

    let is_down =
        |node: &NodeId| matches!(overview.health.absence(*node, span.from), Some(Absence::Down(_)));
    Some(match span.fault {
        ConcreteFault::Message(_) => "no such message was sent",
        _ if span.has_missed() && span.fault.kind() == FaultKind::Cancel => {
            "no handler waited often enough"
        }
        _ if span.has_missed() => "no such call was made",
        ConcreteFault::Restart { .. } => "running already",
        ConcreteFault::Stop { .. } if !span.nodes.iter().all(is_down) => "stopping already",
        _ => "down already",
    })
}
