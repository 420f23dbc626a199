//! Steps for the evidence of a violation, and for what happened to single nodes and messages.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::claim::Claim;
use crate::claim::membership::{Membership, Opinion};
use crate::kernel::ids::{Generation, LogIndex, NodeId};
use crate::kernel::time::Instant;
use crate::run::report::{
    Actor, DiskError, Endpoint, Event, Evidence, Fact, LossReason, RunReport, Severity, Stop,
    ViolationReport,
};
use crate::story::StoryStep;
use crate::story::causes::{ReplicaId, causing_message, silence};
use crate::story::names::Names;
use crate::world::options::DiskOptions;

/// At most this many pieces of evidence are shown.
const PROOF_MAX: usize = 6;
/// The evidence of `progress` begins like this if a node waits.
const WAITS_PREFIX: &str = "waits for ";
/// The distance from an important step within which a lost message counts as near.
const NEAR_NS: u64 = 1_000_000;
/// If more messages than this were lost by chance, only those near important steps are shown.
const LOST_MAX: usize = 6;

/// The evidence that is about nodes. Evidence about clients is described with their operations.
pub(super) fn proof(
    run: &RunReport,
    violation: &ViolationReport,
    names: &Names<'_>,
) -> Vec<StoryStep> {
    let end = Instant::from_nanos(violation.at_ns);
    let overview = &run.overview;
    let leads = |node: NodeId| {
        let mut last = overview.leaders.iter().filter(|span| span.to >= end);
        last.any(|span| span.node == node)
    };
    let facts = violation.found.evidence.iter();
    // The application of a write and the versions that a read returned are described with the client's operation.
    let is_answer = |fact: &Evidence| {
        let event = fact.event.and_then(|event| run.recording.event(event));
        let claim = event.and_then(Event::claim).map(|(_, claim)| claim);
        matches!(claim, Some(Claim::Apply { .. } | Claim::Versioning(_)))
    };
    let is_visible_to_clients = violation.severity() <= Severity::WrongAnswer;
    let facts = facts.filter_map(|fact| match fact.actor {
        Some(Actor::Node(node)) if !(is_visible_to_clients && is_answer(fact)) => {
            Some((fact, node))
        }
        _ => None,
    });
    let waiting: Vec<NodeId> = facts
        .clone()
        .filter(|(fact, _)| fact.clause(&names.words).starts_with(WAITS_PREFIX))
        .map(|(_, node)| node)
        .collect();
    let step = |(fact, node): (&Evidence, NodeId)| {
        let text = names.substitute(&format!("{node} {}", fact.clause(&names.words)));
        let step = StoryStep::new(fact.at.unwrap_or(end), text, fact.event);
        // Waiting for a node that is itself waiting is a deadlock, unless that node leads.
        match waits_for(fact).filter(|other| waiting.contains(other) && !leads(*other)) {
            Some(other) => step
                .contradicted_by(format!("{} does not lead, and waits too", overview.name(other))),
            None => step,
        }
    };
    facts.take(PROOF_MAX).map(step).collect()
}

/// The node that another one waits for, if the evidence names it.
fn waits_for(fact: &Evidence) -> Option<NodeId> {
    let text = fact.clause(&crate::words::Words::default());
    let name = text.strip_prefix(WAITS_PREFIX)?.strip_prefix("node#")?;
    let digits = name.split(|c: char| !c.is_ascii_digit()).next()?;
    digits.parse().ok().map(NodeId)
}

/// Steps for nodes that recovered, stopped themselves or removed entries from their log, and for disks that failed.
pub(super) fn node_steps(run: &RunReport, disk: &DiskOptions, end: Instant) -> Vec<StoryStep> {
    let mut steps: Vec<StoryStep> = Vec::new();
    let mut last_indices: SortedMap<ReplicaId, LogIndex> = SortedMap::new();
    let mut recovering: SortedSet<ReplicaId> = SortedSet::new();
    let mut failed_disks: SortedSet<NodeId> = SortedSet::new();
    let mut generations: SortedMap<ReplicaId, Generation> = SortedMap::new();
    let mut restart_steps: SortedMap<NodeId, usize> = SortedMap::new();
    for event in run.recording.events_until(end) {
        let Some(node) = event.node else { continue };
        let replica = (node, event.group);
        let name = run.overview.name(node);
        let text = match &event.fact {
            Fact::Stopped(Stop::Exit(reason)) => format!("{name} stops itself: {reason}"),
            Fact::Claimed(Claim::Truncate { from }) => {
                let Some(last) = last_indices.get(&replica).copied().filter(|last| from <= last)
                else {
                    continue;
                };
                last_indices.insert(replica, from.previous());
                steps.push(truncation(run, event, (*from, last), &generations));
                continue;
            }
            Fact::Claimed(Claim::Role { generation, .. } | Claim::Vote { generation, .. }) => {
                generations.insert(replica, *generation);
                continue;
            }
            Fact::Started { .. } => {
                restart_steps.remove(&node);
                continue;
            }
            Fact::Claimed(Claim::Recovering) => {
                recovering.insert(replica);
                continue;
            }
            Fact::Claimed(Claim::Append { index, .. } | Claim::Snapshot { index, .. }) => {
                if !recovering.contains(&replica) {
                    last_indices.insert(replica, *index);
                }
                continue;
            }
            Fact::Claimed(Claim::Recovered { last, .. }) => {
                recovering.remove(&replica);
                match last_indices.insert(replica, *last) {
                    Some(previous) if *last < previous => {
                        format!(
                            "{name} is back, and its log ends at {last}; it had ended at {previous}"
                        )
                    }
                    Some(_) => {
                        // A node of several groups has a log in each, and comes back once.
                        if let Some(step) = restart_steps.get(&node) {
                            let step: &mut StoryStep = &mut steps[*step];
                            step.text = format!("{name} is back with all its logs");
                            step.events.push(event.number);
                            continue;
                        }
                        restart_steps.insert(node, steps.len());
                        match last {
                            LogIndex(0) => format!("{name} is back"),
                            _ => format!("{name} is back with its whole log, through {last}"),
                        }
                    }
                    None => continue,
                }
            }
            Fact::Disk { error: Some(error), .. } if *error > DiskError::WrongKind => {
                if !failed_disks.insert(node) {
                    continue;
                }
                let size = disk.capacity.filter(|_| *error == DiskError::Full);
                let size =
                    size.map(|bytes| format!(" of {} kB", bytes / 1_000)).unwrap_or_default();
                format!("{name} cannot {} its disk{size}: {error}", verb(*error))
            }
            _ => continue,
        };
        steps.push(StoryStep::new(event.at, text, [event.number]));
    }
    steps
}

/// A step for a node that removes the entries from `first` to `last` from its log.
fn truncation(
    run: &RunReport,
    event: &Event,
    (first, last): (LogIndex, LogIndex),
    generations: &SortedMap<ReplicaId, Generation>,
) -> StoryStep {
    let name = event.node.map(|node| run.overview.name(node)).unwrap_or_default();
    let step = |text: String| StoryStep::new(event.at, text, [event.number]);
    let removed = if first == last {
        format!("the entry at {last}")
    } else {
        format!("the entries from {first} to {last}")
    };
    let Some((from, kind)) = causing_message(run, event) else {
        return step(format!("{name} removes {removed} from its log"));
    };
    let other = run.overview.endpoint_name(from);
    if kind.contains("snapshot") {
        return step(format!("{name} replaces its log with a snapshot from {other}"));
    }
    let generation_of = |node| generations.get(&(node, event.group));
    let old = generation_of(NodeId(from.0))
        .zip(event.node.and_then(generation_of))
        .filter(|(old, new)| old < new);
    let reason = format!("because of a conflicting {kind} from {other}");
    step(format!("{name} removes {removed} from its log, {reason}")).contradicted_by(
        old.map(|(old, _)| format!("{other} is the deposed leader of {old}")).unwrap_or_default(),
    )
}

const fn verb(error: DiskError) -> &'static str {
    match error {
        DiskError::Sync => "sync",
        DiskError::Read => "read",
        _ => "write to",
    }
}

/// Explains the suspicions of nodes that are among these facts.
pub(super) fn suspicions(run: &RunReport, facts: &[StoryStep]) -> Vec<StoryStep> {
    let events = facts.iter().flat_map(|fact| &fact.events);
    let steps = events.filter_map(|event| {
        let event = run.recording.event(*event)?;
        let (node, &Claim::Membership(Membership::Thinks { of, opinion: Opinion::Suspects })) =
            event.claim()?
        else {
            return None;
        };
        let sender = causing_message(run, event).map(|(from, _)| from);
        let reason = match sender.filter(|from| *from != Endpoint(of.0)) {
            Some(from) => format!("heard this from {}", run.overview.endpoint_name(from)),
            None => silence(run, event, node, of)?,
        };
        let text = run.with_names(&format!("{node} suspects {of}: it {reason}"));
        Some(StoryStep::new(event.at, text, [event.number]))
    });
    steps.collect()
}

/// The messages that were lost by chance. If there are many, only those that were lost near one of these times.
pub(super) fn lost_messages(run: &RunReport, end: Instant, near: &[Instant]) -> Vec<StoryStep> {
    let events = run.recording.events_until(end);
    let mut lost: Vec<StoryStep> = events.filter_map(|event| lost_message(run, event)).collect();
    if lost.len() > LOST_MAX {
        let is_near =
            |at: Instant| near.iter().any(|it| it.as_nanos().abs_diff(at.as_nanos()) < NEAR_NS);
        lost.retain(|step| is_near(step.at));
    }
    lost
}

/// Whether a step may be related to the root cause. Two kinds of steps are not: elections in other groups, and, if a message led
/// to the root cause, lost messages of other types.
pub(super) fn may_matter(run: &RunReport, step: &StoryStep, root_cause: &StoryStep) -> bool {
    let event = |step: &StoryStep| run.recording.event(*step.events.last()?);
    let is_election = |event: &&Event| matches!(event.fact, Fact::Claimed(Claim::Role { .. }));
    // Other events have no group.
    let has_group = |event: &&Event| matches!(event.fact, Fact::Claimed(_) | Fact::Note(_));
    let (election, cause) = (event(step).filter(is_election), event(root_cause).filter(has_group));
    if election.zip(cause).is_some_and(|(one, other)| one.group != other.group) {
        return false;
    }
    let lost = event(step).and_then(|event| match event.fact {
        Fact::Lost { kind, .. } => Some(kind),
        _ => None,
    });
    let cause = event(root_cause).filter(|event| event.node.is_some());
    let cause = cause.and_then(|event| causing_message(run, event));
    lost.zip(cause).is_none_or(|(lost, (_, kind))| lost == kind)
}

fn lost_message(run: &RunReport, event: &Event) -> Option<StoryStep> {
    let Fact::Lost { to, kind, reason, .. } = event.fact else { return None };
    let by_chance =
        matches!(reason, LossReason::Loss | LossReason::Damaged | LossReason::QueueFull);
    if !by_chance {
        return None;
    }
    let from: Endpoint = run.endpoint_of(event)?;
    let (from, to) = (run.overview.endpoint_name(from), run.overview.endpoint_name(to));
    let text = format!("message {kind} from {from} to {to} is lost");
    Some(StoryStep::new(event.at, text, [event.cause, event.number]))
}
