//! The notable events that only a trace has.

use elara_base::claim::membership::Membership;
use elara_base::claim::ownership::Ownership;
use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, LinkSet, LossReason};
use elara_base::words::{Words, join_list};
use elara_run::report::{Overview, RunReport};

use crate::narrative::requests::UserRequest;
use crate::narrative::{NotableEvent, Topic};

/// Describes only the events that `is_wanted` accepts, because a trace may have millions.
pub(super) fn of(
    run: &RunReport,
    words: &Words<'_>,
    is_wanted: impl Fn(Instant, Topic) -> bool,
) -> Vec<NotableEvent> {
    let requests = UserRequest::all(&run.overview, words.index());

    let mut events = Vec::new();
    for event in &run.recording.trace {
        let Some(topic) = topic(event, words) else { continue };
        if !is_wanted(event.at, topic) || requests.iter().any(|request| request.has_event(event)) {
            continue;
        }
        let Some(text) = text(&run.overview, event, words) else { continue };

        // The replay of its log follows the start of a node in the same instant.
        let is_start = matches!(event.fact, Fact::Started { .. });
        let cut_after = is_start.then_some(event.number);
        events.push(NotableEvent { at: event.at, topic, text, cut_after });
    }

    let attempts = requests.iter().flat_map(|request| request.events(words));
    let others = recoveries(run, words).chain(attempts);
    events.extend(others.filter(|event| is_wanted(event.at, event.topic)));
    events
}

/// The replay of the log after each restart, and the moment at which the node has caught up, if
/// others have committed entries that its log lacked.
fn recoveries<'a>(
    run: &'a RunReport,
    words: &'a Words<'_>,
) -> impl Iterator<Item = NotableEvent> + 'a {
    // The latest entry that each replica has appended at each index: its generation and digest.
    let mut logs = SortedMap::<_, SortedMap<LogIndex, _>>::new();
    // The last committed entry of each group, and the one that each late replica must get.
    let mut committed = SortedMap::<_, (LogIndex, _)>::new();
    let mut behind = SortedMap::new();

    run.recording.trace.iter().filter_map(move |event| {
        let (node, claim) = event.claim()?;
        let (topic, clause) = match *claim {
            Claim::Append { index, generation, digest } => {
                logs.entry((node, event.group)).or_default().insert(index, (generation, digest));
                return None;
            }
            Claim::Recovered { last, .. } if words.index().follows_restart(event) => {
                behind.remove(&(node, event.group));
                if let Some(&goal) = committed.get(&event.group).filter(|(goal, _)| *goal > last) {
                    behind.insert((node, event.group), goal);
                }
                // Nodes without a log recover at index 0 too.
                if last == LogIndex(0) {
                    return None;
                }
                (
                    Topic::Replays,
                    format!("has replayed its log from disk, through index {}", last.0),
                )
            }
            Claim::Commit { index } => {
                let entry_at = |index| logs.get(&(node, event.group))?.get(&index).copied();
                if committed.get(&event.group).is_none_or(|(highest, _)| *highest <= index) {
                    committed.insert(event.group, (index, entry_at(index)));
                }

                let (goal, wanted) = *behind.get(&(node, event.group))?;
                if index < goal {
                    return None;
                }
                behind.remove(&(node, event.group));
                // If the committed entry was lost, a new leader has put another one at its index.
                // A node that has got a snapshot has appended neither.
                if entry_at(goal).zip(wanted).is_some_and(|(own, wanted)| own != wanted) {
                    return None;
                }
                (Topic::CatchUps, format!("has caught up with the log, through index {}", goal.0))
            }
            _ => return None,
        };
        let text = format!("{} {clause}", words.replica(node, event.group));
        Some(NotableEvent::new(event.at, topic, text))
    })
}

/// The topic of an event; `None` if it is not notable.
fn topic(event: &Event, words: &Words<'_>) -> Option<Topic> {
    Some(match &event.fact {
        Fact::Severed(_) | Fact::Started { incarnation: 2.. } | Fact::Resumed => {
            Topic::FaultResults
        }
        // A random loss happens when a message is sent. Only a later loss is notable.
        Fact::Lost { reason: LossReason::Loss, .. }
            if words.index().event(event.cause)?.at < event.at =>
        {
            Topic::FaultResults
        }
        Fact::Claimed(Claim::Membership(Membership::Viewed { .. })) => Topic::Views,
        Fact::Claimed(Claim::Ownership(Ownership::Owns { .. })) => Topic::Owners,
        Fact::Claimed(
            Claim::Role { role: Role::Candidate, .. }
            | Claim::Role { reason: Some(RoleEvent::QuorumLost), .. },
        ) => Topic::Elections,
        Fact::Claimed(Claim::Membership(Membership::Thinks { .. } | Membership::Left { .. })) => {
            Topic::Members
        }
        Fact::History(_) => Topic::Clients,
        _ => return None,
    })
}

fn text(overview: &Overview, event: &Event, words: &Words<'_>) -> Option<String> {
    if matches!(event.fact, Fact::Severed(_)) {
        return changed_links(overview, event.at);
    }

    let mut sentence = words.sentence(event);
    if let Some((node, Claim::Role { .. })) = event.claim() {
        sentence.subject = words.replica(node, event.group);
    }
    Some(sentence.to_string())
}

/// The links between nodes that are cut or healed at a time. Several faults may begin and end then.
fn changed_links(overview: &Overview, at: Instant) -> Option<String> {
    let severed_at = |at: Instant| -> SortedSet<[NodeId; 2]> {
        let links = overview.health.severed(at).into_iter().flat_map(LinkSet::iter);
        let pairs = links.map(|(from, to)| [from.min(to), from.max(to)].map(|end| NodeId(end.0)));
        pairs.filter(|[_, last]| last.index() < overview.cluster.size()).collect()
    };
    let before = at.as_nanos().checked_sub(1).map(Instant::from_nanos);
    let before = before.map(severed_at).unwrap_or_default();
    let after = severed_at(at);

    let mut clauses = Vec::new();
    for (more, fewer, change) in [(&before, &after, "healed"), (&after, &before, "cut")] {
        let links = more.iter().filter(|link| !fewer.contains(*link));
        let names: Vec<String> =
            links.map(|link| link.map(|node| overview.name(node)).join("\u{2013}")).collect();
        match names.len() {
            0 => {}
            1 => clauses.push(format!("the link {} is {change}", names[0])),
            2..=6 => clauses.push(format!("the links {} are {change}", join_list(names))),
            count => clauses.push(format!("{count} links are {change}")),
        }
    }
    (!clauses.is_empty()).then(|| clauses.join("; "))
}
