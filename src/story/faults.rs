//! Faults as sentences.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::Stop;
use elara_base::words::join_list;
use elara_base::words::losses::{lost_amount, lost_parts, shown_path};
use elara_run::report::{Downtime, Event, Fact, FaultSpan, Overview, ViolationReport};
use elara_simulation::world::fault::{Fault, MachineFault};

use crate::inquiry::{Draft, Inquiry, is_sync, loses_synced, loses_unsynced};
use crate::{StepSeverity, StoryStep, lost_writes, words};

/// A step names the losses of no more than this many disks.
const DISKS_MAX: usize = 2;

/// The faults before the violation that had an effect, with the data that disks lost.
pub(super) fn steps<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let overview = &inquiry.run.overview;
    let [mut losses, mut repeated] = disk_losses(inquiry);
    let mut results: SortedMap<u64, Vec<&Event>> = SortedMap::new();
    for &event in inquiry.lifecycle.iter().filter(|it| is_result_of_fault(it)) {
        results.entry(event.cause).or_default().push(event);
    }
    let is_excused = inquiry.violation.is_some_and(ViolationReport::is_excused);
    let mut drafts = Vec::new();
    let mut downtimes: SortedMap<NodeId, Vec<&Downtime>> = SortedMap::new();
    for downtime in overview.downtimes.iter().filter(|it| it.reason != "pause") {
        downtimes.entry(downtime.node).or_default().push(downtime);
    }
    for &(event, span) in &inquiry.faults {
        assert_eq!(span.from, event.at, "each fault begins with an event");
        // The downtimes of a node are in order, and only the last one that began before the fault can include it.
        let last_downtime = |node| {
            let own = downtimes.get(&node)?;
            own[..own.partition_point(|it| it.from < span.from)].last().copied()
        };
        if why_no_effect(overview, span, &last_downtime).is_some() {
            continue;
        }
        let losses = losses.remove(&event.number).unwrap_or_default();
        let has_lied = losses.iter().any(|loss| loses_synced(loss))
            || matches!(span.fault, Fault::Wipe { .. } | Fault::Restore { .. } | Fault::Damage(_));
        let numbers: Vec<u64> = losses.iter().map(|loss| loss.number).collect();
        let results = results.remove(&event.number).unwrap_or_default();
        let repeats = repeated.remove(&event.number).unwrap_or_default();
        drafts.extend(repeats.into_iter().filter_map(|loss| repeated_failure(inquiry, loss)));
        let mut draft = Draft::new(event, move |step| {
            step.text = describe(overview, span, inquiry.end);
            describe_losses(inquiry, &losses, step);
            if losses.is_empty() {
                describe_interruptions(inquiry, event, step);
            }
            for result in &results {
                step.text += &format!("; {}", inquiry.words.sentence(result));
                step.grounds.push(result.number);
            }
            describe_trigger(inquiry, event, step);
        });
        draft.step.events.extend(numbers);
        // A system that promises to survive a lying or a new disk cannot blame it.
        drafts.push(draft.with_severity(if has_lied && is_excused {
            StepSeverity::Major
        } else {
            StepSeverity::None
        }));
    }
    drafts
}

/// The step of a power failure that strikes a node again during its recovery.
fn repeated_failure<'a>(inquiry: &'a Inquiry<'a>, loss: &'a Event) -> Option<Draft<'a>> {
    let node = inquiry.words.node(loss.node?);
    Some(Draft::new(loss, move |step| {
        let stops = inquiry.words.predicate(&Fact::Stopped(Stop::PowerFailure));
        step.text = format!("{node} {stops} again");
        describe_losses(inquiry, &[loss], step);
    }))
}

/// Adds the mark, the line of a log, the message or the operation on a file for which a fault has waited.
fn describe_trigger(inquiry: &Inquiry<'_>, fault: &Event, step: &mut StoryStep) {
    let Some(trigger) = inquiry.index.event(fault.cause) else { return };
    let file = match &trigger.fact {
        Fact::Disk { file, .. } => file.get().map(|file| match &file.new_path {
            Some(new) => format!(" (`{}` to `{}`)", shown_path(&file.path), shown_path(new)),
            None => format!(" (`{}`)", shown_path(&file.path)),
        }),
        _ => None,
    };
    let sentence = inquiry.words.sentence(trigger);
    step.text += &format!("; this is right after {sentence}{}", file.unwrap_or_default());
    step.grounds.push(trigger.number);
}

/// Whether an event shows something about its fault that the schedule does not.
const fn is_result_of_fault(event: &Event) -> bool {
    matches!(
        event.fact,
        Fact::Damaged(_)
            | Fact::CommandEnded(_)
            | Fact::Intervened(_)
            | Fact::ClockCorrected(_)
            | Fact::Stopped(Stop::Killed)
    )
}

/// The events in which disks lost data, by the event of the fault; and apart from them, those in which a fault has struck a node
/// again. The lie of a disk stays with its fault, which may be the root cause.
fn disk_losses<'a>(inquiry: &Inquiry<'a>) -> [SortedMap<u64, Vec<&'a Event>>; 2] {
    let [mut losses, mut repeated] = [SortedMap::<u64, Vec<&Event>>::new(), SortedMap::new()];
    let mut struck = SortedSet::new();
    for &event in inquiry.disk_failures.iter().filter(|it| matches!(it.fact, Fact::DiskLost { .. }))
    {
        let Some(cause) = inquiry.index.event(event.cause) else { continue };
        // A node that was down already does not stop again.
        let fault = if matches!(cause.fact, Fact::Stopped(_)) { cause.cause } else { cause.number };
        let is_first = struck.insert((fault, event.node));
        if loses_synced(event) || (is_first && loses_unsynced(event)) {
            losses.entry(fault).or_default().push(event);
        } else if loses_unsynced(event) {
            repeated.entry(fault).or_default().push(event);
        }
    }
    [losses, repeated]
}

/// Adds the data that disks lost because of a fault.
fn describe_losses(inquiry: &Inquiry<'_>, losses: &[&Event], step: &mut StoryStep) {
    let words = inquiry.words;
    let (lies, honest): (Vec<&Event>, Vec<&Event>) =
        losses.iter().partition(|loss| loses_synced(loss));
    let mut plain = Vec::new();
    for loss in honest {
        let Some((vote, candidate, generation)) = unsynced_vote(inquiry, loss) else {
            plain.push(loss);
            continue;
        };
        let amount = lost_amount(&loss.fact).unwrap_or_default();
        let (sentence, candidate) =
            (format!("{} {amount}", words.sentence(loss).subject), words.node(candidate));
        let generation = words.generation(generation);
        let vote_for = if inquiry.index.has_promises() { "promise to" } else { "vote for" };
        step.text +=
            &format!("; {sentence}, and had not synced its {vote_for} {candidate} in {generation}");
        step.grounds.push(vote);
    }
    let unsynced = lost_writes::describe(inquiry, &plain)
        .or_else(|| summary(inquiry, &plain, "they had not synced"));
    for clause in [summary(inquiry, &lies, "their disks had reported as synced"), unsynced]
        .into_iter()
        .flatten()
    {
        step.text += &format!("; {clause}");
    }
}

/// A clause about the losses of any number of disks, which have lost the kind of `data` that this relative clause describes.
fn summary(inquiry: &Inquiry<'_>, losses: &[&Event], data: &str) -> Option<String> {
    let mut seen = SortedSet::new();
    let losses: Vec<&Event> = losses.iter().copied().filter(|it| seen.insert(it.node)).collect();
    let names = losses.iter().filter_map(|loss| Some(inquiry.words.node(loss.node?))).collect();
    match losses[..] {
        [] => None,
        [loss] => Some(inquiry.words.sentence(loss).to_string()),
        _ => Some(format!(
            "{} lose data that {data}{}",
            join_list(names),
            worst_losses(inquiry, &losses)
        )),
    }
}

/// The worst loss of each of the first few disks.
fn worst_losses(inquiry: &Inquiry<'_>, losses: &[&Event]) -> String {
    let worst = |loss: &&Event| {
        Some(format!(
            "; on {}, {}",
            inquiry.words.node(loss.node?),
            lost_parts(&loss.fact).first()?
        ))
    };
    losses.iter().filter_map(worst).take(DISKS_MAX).collect()
}

/// Adds the notes of nodes that a fault interrupted during a disk update.
fn describe_interruptions(inquiry: &Inquiry<'_>, fault: &Event, step: &mut StoryStep) {
    let is_stop = |it: &&&Event| matches!(it.fact, Fact::Stopped(_)) && it.cause == fault.number;
    // A fault may strike a node again during its recovery, long after this step.
    let mut struck = SortedSet::new();
    for stop in inquiry.lifecycle.iter().filter(is_stop).filter(|it| struck.insert(it.node)) {
        if let Some(note) = inquiry.index.event(stop.number + 1)
            && note.cause == stop.number
            && matches!(&note.fact, Fact::Note(it) if it.state.is_none())
        {
            step.text += &format!("; {}", inquiry.words.sentence(note));
            step.grounds.push(note.number);
        }
    }
}

/// The last vote that a node had written, and claimed without a sync, when its disk lost data.
fn unsynced_vote(inquiry: &Inquiry<'_>, loss: &Event) -> Option<(u64, NodeId, Generation)> {
    let earlier = inquiry.index.before(loss.number).iter().rev().filter(|it| it.node == loss.node);
    let is_start = |event: &Event| matches!(event.fact, Fact::Started { .. });
    let mut unsynced = earlier.take_while(|event| !is_sync(event) && !is_start(event));
    unsynced.find_map(|event| match event.fact {
        Fact::Claimed(Claim::Vote { generation, candidate })
            if inquiry.follows_unsynced_write(event) =>
        {
            Some((event.number, candidate, generation))
        }
        _ => None,
    })
}

/// Describes a fault as a clause, with its duration if it ended before `end`.
#[must_use]
pub fn describe(overview: &Overview, span: &FaultSpan, end: Instant) -> String {
    let describe_fault =
        |nodes, duration| words::describe_fault(&span.fault, nodes, &overview.cluster, duration);
    let last_downtime = |node| {
        overview
            .downtimes
            .iter()
            .rfind(|it| it.node == node && it.reason != "pause" && it.from < span.from)
    };
    if let Some(reason) = why_no_effect(overview, span, &last_downtime) {
        return format!(
            "{} (without effect: {reason})",
            describe_fault(&span.nodes, Duration::ZERO)
        );
    }
    let mut struck = span.clone();
    struck.nodes.retain(|&node| {
        let alone = FaultSpan { nodes: vec![node], ..span.clone() };
        why_no_effect(overview, &alone, &last_downtime).is_none()
    });
    // The run may end before a delayed power failure reaches all of its nodes.
    let outages = || overview.power_losses.iter().filter(|it| it.index == span.index);
    if matches!(span.fault, Fault::PowerFailure(_)) && outages().next().is_some() {
        struck.nodes.retain(|node| outages().any(|it| it.node == *node));
    }
    let has_ended = span.to < end && is_one_outage(overview, &struck);
    describe_fault(&struck.nodes, if has_ended { span.to.since(span.from) } else { Duration::ZERO })
}

/// Whether the span of a fault is the time for which its nodes are down, if it takes any down. It may
/// also include repeated failures, or end because another fault keeps them down.
fn is_one_outage(overview: &Overview, span: &FaultSpan) -> bool {
    let stops = span.stops_nodes() || matches!(span.fault, Fault::Stop { .. } | Fault::Damage(_));
    let is_down_once = |node: &NodeId| {
        let own = overview.downtimes.iter().filter(|it| it.node == *node);
        let mut own = own.filter(|it| it.from < span.to && span.from < it.to);
        own.next().is_none_or(|it| it.to <= span.to) && own.next().is_none()
    };
    !stops || span.nodes.iter().all(is_down_once)
}

/// The reason why a fault had no effect: a node that is down cannot crash or be paused, a machine without power cannot lose it,
/// and a running node cannot start.
fn why_no_effect<'a>(
    overview: &Overview,
    span: &FaultSpan,
    last_downtime: &dyn Fn(NodeId) -> Option<&'a Downtime>,
) -> Option<&'static str> {
    let (at, starts) = (span.from, matches!(span.fault, Fault::Restart { .. }));
    // A restart ends a downtime at the same instant, so for a restart the end of the downtime counts as down.
    let is_down =
        |node: &NodeId| last_downtime(*node).is_some_and(|it| at < it.to || starts && at == it.to);
    match span.fault {
        Fault::Crash { .. }
        | Fault::Stop { .. }
        | Fault::Machine { effect: MachineFault::Pause | MachineFault::Freeze, .. } => {
            span.nodes.iter().all(is_down).then_some("down already")
        }
        // It has an effect if it takes the cache of a node that has crashed, or makes an outage longer.
        Fault::PowerFailure(_) => {
            let has_struck = || overview.power_losses.iter().any(|it| it.index == span.index);
            (span.nodes.iter().all(is_down) && !has_struck()).then_some("down already")
        }
        Fault::Restart { .. } => (!span.nodes.iter().any(is_down)).then_some("running already"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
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
        let outage =
            |millis| at(millis, Fault::PowerFailure(PowerFailure::of(Target::All, Duration::ZERO)));
        assert!(outage(1_500).ends_with("(without effect: down already)"), "{}", outage(1_500));
        assert!(!outage(2_000).contains("without effect"), "{}", outage(2_000));
        assert!(start(2_001).ends_with("(without effect: running already)"), "{}", start(2_001));
    }
}
