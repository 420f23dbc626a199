//! The effects of faults: what they meant for the clients, when they were detected, and who
//! recovered from disk.

use elara_base::primitives::ids::GroupId;
use elara_checkers::metrics::{ServiceMetrics, TimeSpan};
use elara_run::report::{Overview, RunReport};

use crate::metrics::{stands_out, time_text};
use crate::narrative::{NotableEvent, Topic};
use crate::text::with_thousands_separators;

/// An outage is worth a sentence if it is more than this many times as long as the usual latency.
const OUTAGE_LATENCIES_MIN: u64 = 20;
/// An outage that begins just before its fault is listed at the fault. The gap must be less than
/// the outage's length divided by this.
const JUST_BEFORE_DIVISOR: u32 = 50;
/// The maximal number of nodes that a sentence names.
const NAMED_MAX: usize = 5;

pub(super) fn of(run: &RunReport) -> Vec<NotableEvent> {
    let RunReport { metrics, overview, .. } = run;

    let mut effects = Vec::new();
    if metrics.groups.is_empty() {
        effects.extend(outage("the clients", &metrics.service, overview));
    }
    for (name, service) in &metrics.groups {
        let clients = if overview.cluster.regions.iter().any(|region| region.name == *name) {
            format!("the clients in {name}")
        } else {
            format!("the clients of the group \"{name}\"")
        };
        effects.extend(outage(&clients, service, overview));
    }

    if metrics.leaderless_ns.is_none() {
        effects.extend(detection(metrics.first_detection, "the first node suspects", overview));
        effects.extend(detection(metrics.full_detection, "the last node stops trusting", overview));
    }
    effects.extend(replays(overview));
    effects
}

/// The longest outage of some clients, if it is long and overlaps a fault.
fn outage(clients: &str, service: &ServiceMetrics, overview: &Overview) -> Option<NotableEvent> {
    let total = service.longest_outage?;
    let of_writes =
        service.longest_write_outage.filter(|writes| stands_out(writes.length_ns, total.length_ns));
    let shown = of_writes.unwrap_or(total);

    let medians = [service.latency_ns.p50, service.latency_before_faults_ns.p50];
    let usual = medians.into_iter().filter(|median| *median > 0).min().unwrap_or(0);
    if shown.length_ns <= OUTAGE_LATENCIES_MIN * usual {
        return None;
    }

    let at_least = if shown.is_unfinished { "at least " } else { "" };
    let length = format!("{at_least}{}", time_text(shown.length_ns));
    let text = match (of_writes, service.refused_writes) {
        (None, _) => format!("no operation of {clients} succeeds for {length}"),
        (Some(_), 0) => format!("{clients} get no write acknowledged for {length}"),
        (Some(_), refused) => format!(
            "{clients} get no write acknowledged for {length}; in all, the nodes refuse {} of \
             their writes",
            with_thousands_separators(refused)
        ),
    };

    // An outage counts from the last success, but must not seem to come before its cause.
    let mut faults = overview.faults.iter();
    let cause = faults.find(|fault| fault.from < shown.end() && shown.start() <= fault.to)?;
    let is_just_before = cause.from.since(shown.start()) < shown.length() / JUST_BEFORE_DIVISOR;
    let at = if is_just_before { shown.start().max(cause.from) } else { shown.start() };
    Some(NotableEvent::new(at, Topic::Effects, text))
}

/// A sentence at the moment when a stopped node is detected: `who`, and then the node's name.
/// `None` unless exactly one node stopped at the start of `span`.
fn detection(span: Option<TimeSpan>, who: &str, overview: &Overview) -> Option<NotableEvent> {
    let span = span.filter(|span| !span.is_unfinished)?;
    let mut stops =
        overview.health.downtimes().iter().filter(|downtime| downtime.from == span.start());
    let (Some(stop), None) = (stops.next(), stops.next()) else { return None };

    let text = format!("{who} {}", overview.name(stop.node));
    Some(NotableEvent::new(span.end(), Topic::Effects, text))
}

/// The nodes that have replayed a log from their disk, at the time of the last one.
fn replays(overview: &Overview) -> Option<NotableEvent> {
    let last = overview.replayed.values().map(|(at, _)| *at).max()?;
    let names: Vec<String> = overview.replayed.keys().map(|node| overview.name(*node)).collect();
    let text = match &names[..] {
        [one] => format!("{one} has restarted and replayed its log"),
        all if all.len() == overview.cluster.size() => {
            "by now every node has restarted and replayed its log".to_owned()
        }
        [first @ .., last] if first.len() < NAMED_MAX => {
            format!("by now {} and {last} have restarted and replayed their logs", first.join(", "))
        }
        many => format!("by now {} nodes have restarted and replayed their logs", many.len()),
    };

    // With several logs on each node, one index would say nothing.
    if overview.leaders.iter().any(|leader| leader.group != GroupId(0)) {
        return Some(NotableEvent::new(last, Topic::Effects, text));
    }

    let ends = overview.replayed.values().map(|(_, end)| end.0);
    let [least, most] = [ends.clone().min()?, ends.max()?].map(with_thousands_separators);
    let range = if least == most { most } else { format!("{least} to {most}") };
    Some(NotableEvent::new(last, Topic::Effects, format!("{text}, through index {range}")))
}
