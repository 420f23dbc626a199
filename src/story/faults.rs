//! Faults as sentences.

use std::time::Duration;

use crate::claim::Claim;
use crate::kernel::ids::NodeId;
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, FaultSpan, Overview, RunReport};
use crate::story::causes::{earlier, is_sync, uses_promises};
use crate::story::words::{self, join_list};
use crate::story::{StepSeverity, StoryStep};
use crate::world::fault::{Fault, MachineFault};

/// The faults before the violation that had an effect, with the data that disks lost.
pub(super) fn steps(run: &RunReport, end: Instant) -> Vec<StoryStep> {
    let began = run.recording.trace.iter().filter_map(|event| match event.fact {
        Fact::FaultBegan { .. } => Some(event.number),
        _ => None,
    });
    let faults = run.overview.faults.iter().zip(began);
    let matters =
        |span: &FaultSpan| span.from <= end && why_no_effect(&run.overview, span).is_none();
    let steps = faults.filter(|(span, _)| matters(span)).map(|(span, number)| {
        let text = describe(&run.overview, span, end) + &describe_losses(run, number);
        let text = text + &interruptions(run, number);
        let has_lied = disk_losses(run, number).any(|loss| loss.was_reported_durable);
        let severity = if has_lied { StepSeverity::Major } else { StepSeverity::None };
        let events = [number].into_iter().chain(disk_losses(run, number).map(|loss| loss.event));
        StoryStep::new(span.from, text, events).with_severity(severity)
    });
    steps.collect()
}

/// The unsynced data that one disk lost with the power.
struct DiskLoss<'a> {
    event: u64,
    /// The event with which the node stopped; if the node was down already, the event of the loss.
    stopped: &'a Event,
    node: NodeId,
    sectors: u64,
    is_partial: bool,
    was_reported_durable: bool,
}

/// The losses of all disks because of this fault.
fn disk_losses(run: &RunReport, fault: u64) -> impl Iterator<Item = DiskLoss<'_>> {
    run.recording.trace.iter().filter_map(move |event| {
        let Fact::DiskLost { lost, torn, survived, was_reported_durable } = event.fact else {
            return None;
        };
        let (cause, node) = (run.recording.event(event.cause)?, event.node?);
        let stopped = if cause.number == fault { event } else { cause };
        let (sectors, is_partial) = (lost + torn, survived > 0);
        let loss = DiskLoss {
            event: event.number,
            stopped,
            node,
            sectors,
            is_partial,
            was_reported_durable,
        };
        ([cause.number, cause.cause].contains(&fault) && (sectors > 0 || was_reported_durable))
            .then_some(loss)
    })
}

/// The data that disks lost because of this fault.
fn describe_losses(run: &RunReport, fault: u64) -> String {
    let lost = disk_losses(run, fault).map(|loss| {
        let name = run.overview.name(loss.node);
        if loss.was_reported_durable {
            return format!("; {name} loses data that its disk had reported as synced");
        }
        match unsynced(run, loss.stopped, loss.node) {
            data if data.is_empty() => {
                let sectors = if loss.sectors == 1 { "sector" } else { "sectors" };
                format!("; {name} loses {} {sectors} that it had not synced", loss.sectors)
            }
            data => {
                let part = if loss.is_partial { "a part of it" } else { "it" };
                format!("; {name} had not synced {}, and loses {part}", join_list(data))
            }
        }
    });
    lost.collect()
}

/// The notes of nodes that this fault interrupted during a disk update. Left out where [`describe_losses`] names the data.
fn interruptions(run: &RunReport, fault: u64) -> String {
    let notes = run.recording.trace.iter().filter_map(|event| {
        let Fact::Note(note) = &event.fact else { return None };
        let stopped = run.recording.event(event.cause)?;
        let is_here = matches!(stopped.fact, Fact::Stopped(_)) && stopped.cause == fault;
        let node = event.node.filter(|node| is_here && unsynced(run, stopped, *node).is_empty())?;
        Some(format!("; {} {}", run.overview.name(node), note.text))
    });
    notes.collect()
}

/// The votes and log entries that a node had not synced when it stopped.
fn unsynced(run: &RunReport, stopped: &Event, node: NodeId) -> Vec<String> {
    let events = earlier(run, stopped).filter(|event| event.node == Some(node));
    let (mut vote, mut entries) = (None, None);
    for event in events.take_while(|event| !is_sync(event)) {
        match event.fact {
            Fact::Claimed(Claim::Vote { generation, candidate }) => {
                vote.get_or_insert_with(|| {
                    let noun = if uses_promises(run) { "promise to" } else { "vote for" };
                    format!("its {noun} {} in {generation}", run.overview.name(candidate))
                });
            }
            Fact::Claimed(Claim::Append { index, .. }) => {
                let (_, last) = entries.unwrap_or((index, index));
                entries = Some((index, last));
            }
            _ => {}
        }
    }
    let entries = entries.map(|(first, last)| {
        if first == last {
            format!("the entry at {last} of its log")
        } else {
            format!("its log from {first} to {last}")
        }
    });
    vote.into_iter().chain(entries).collect()
}

/// Describes a fault as a clause, with its duration if it ended before `end`.
pub(crate) fn describe(overview: &Overview, span: &FaultSpan, end: Instant) -> String {
    let duration = if span.to < end { span.to.since(span.from) } else { Duration::ZERO };
    let describe_fault =
        |duration| words::describe_fault(&span.fault, &span.nodes, &overview.cluster, duration);
    match why_no_effect(overview, span) {
        Some(reason) => format!("{} (without effect: {reason})", describe_fault(Duration::ZERO)),
        None => describe_fault(duration),
    }
}

/// The reason why a fault had no effect: a node that is down cannot crash or be paused, and a running node cannot start.
fn why_no_effect(overview: &Overview, span: &FaultSpan) -> Option<&'static str> {
    let (at, starts) = (span.from, matches!(span.fault, Fault::Restart { .. }));
    // A restart ends a downtime at the same instant, so for a restart the end of the downtime counts as down.
    let is_down = |node: &NodeId| {
        let mut downtimes =
            overview.downtimes.iter().filter(|it| it.node == *node && it.reason != "pause");
        downtimes.any(|it| it.from < at && (at < it.to || starts && at == it.to))
    };
    match span.fault {
        Fault::Crash { .. } | Fault::Machine { effect: MachineFault::Pause, .. } => {
            span.nodes.iter().all(is_down).then_some("down already")
        }
        Fault::Restart { .. } => (!span.nodes.iter().any(is_down)).then_some("running already"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::report::Downtime;
    use crate::world::cluster::Cluster;
    use crate::world::fault::Target;

    /// Describes a fault of a node that is down from 1 s to 2 s.
    fn at(millis: u64, fault: Fault) -> String {
        let instant = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        let (node, reason) = (NodeId(0), "crash");
        let downtime =
            Downtime { node, reason, exit_reason: "", from: instant(1_000), to: instant(2_000) };
        let cluster = Cluster::of_size(1);
        let overview = Overview { cluster, downtimes: vec![downtime], ..Overview::default() };
        let (from, to) = (instant(millis), Instant::MAX);
        let span = FaultSpan { index: 0, fault, nodes: vec![node], cut_off: Vec::new(), from, to };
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
        assert!(start(2_001).ends_with("(without effect: running already)"), "{}", start(2_001));
    }
}
