//! Captions for the parts of a run that nobody has written any for: its faults, its elections, and
//! after an action in the playground the other consequences too.

use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::words::join_list;
use elara_run::report::{
    Claim, Event, Fact, FaultKind, LossReason, Membership, Ownership, Role, RoleEvent, StateView,
};

use crate::animation::Script;
use crate::animation::pace::{TimedCaption, moment};

/// The number of captions on one topic, at most.
const TOPIC_CAPTIONS_MAX: usize = 6;

/// Each topic has its own limit, so that busy clients do not crowd out an election.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Faults,
    Leaders,
    Elections,
    Members,
    Clients,
}

impl Topic {
    pub const ALL: [Self; 5] =
        [Self::Faults, Self::Leaders, Self::Elections, Self::Members, Self::Clients];
}

/// The first captions on each of these topics in a span of the run, in nanoseconds.
pub(super) fn captions(
    script: &Script<'_>,
    span: Range<u64>,
    topics: &[Topic],
) -> Vec<TimedCaption> {
    let mut captions: Vec<TimedCaption> = Vec::new();
    let mut counts = [0; Topic::ALL.len()];
    for event in script.trace().iter().filter(|event| span.contains(&event.at.as_nanos())) {
        let has_room = |topic: &Topic| counts[*topic as usize] < TOPIC_CAPTIONS_MAX;
        let topic = topic(script, event).filter(|topic| topics.contains(topic)).filter(has_room);
        let Some((topic, text)) = topic.and_then(|topic| Some((topic, text(script, event)?)))
        else {
            continue;
        };
        let moment = match (&event.fact, event.at.as_nanos()) {
            // The replay of its log follows in the same instant.
            (Fact::Started { .. }, ns) => (script.words.index().before(event.number).len() + 1, ns),
            (_, ns) => moment(script.trace(), ns),
        };
        if !captions.iter().any(|other| other.moment == moment && other.text == text) {
            counts[topic as usize] += 1;
            captions.push(TimedCaption { moment, text, is_wrong: false });
        }
    }
    captions.sort_by_key(|caption| caption.moment);
    captions
}

fn topic(script: &Script<'_>, event: &Event) -> Option<Topic> {
    let cause = || script.words.index().event(event.cause);
    let views = script.lesson().map_or(&script.scene.views, |lesson| &lesson.views);
    let shows_owners = views.contains(&StateView::Owners);
    Some(match &event.fact {
        Fact::FaultBegan { .. }
        | Fact::FaultEnded { kind: FaultKind::Partition, .. }
        | Fact::Started { incarnation: 2.. }
        | Fact::Resumed => Topic::Faults,
        // Only a scenario loses a message in the middle of its flight.
        Fact::Lost { reason: LossReason::Loss, .. } if cause()?.at < event.at => Topic::Faults,
        Fact::Claimed(
            Claim::Role { role: Role::Leader, .. } | Claim::Membership(Membership::Viewed { .. }),
        ) => Topic::Leaders,
        Fact::Claimed(
            Claim::Role { role: Role::Candidate, .. }
            | Claim::Role { reason: Some(RoleEvent::QuorumLost), .. },
        ) => Topic::Elections,
        Fact::Claimed(Claim::Membership(Membership::Thinks { .. } | Membership::Left { .. })) => {
            Topic::Members
        }
        Fact::Claimed(Claim::Ownership(Ownership::Owns { .. })) if shows_owners => Topic::Leaders,
        Fact::History(_) => Topic::Clients,
        _ => return None,
    })
}

fn text(script: &Script<'_>, event: &Event) -> Option<String> {
    let overview = &script.run.overview;
    match event.fact {
        // The events of nodes and links say what these did.
        Fact::FaultBegan { kind: FaultKind::Restart | FaultKind::Heal, .. } => None,
        Fact::FaultBegan { index, .. } => {
            let span = overview.faults.iter().find(|span| span.index == index)?;
            let nodes: Vec<NodeId> = overview.cluster.nodes().collect();
            if overview.cut_pairs(span, &nodes).is_empty() {
                Some(elara_explanation::faults::describe(overview, span, event.at))
            } else {
                changed_links(script, event)
            }
        }
        Fact::FaultEnded { .. } => changed_links(script, event),
        _ => {
            let mut sentence = script.words.sentence(event);
            if let Some((node, Claim::Role { .. })) = event.claim() {
                sentence.subject = script.words.replica(node, event.group);
            }
            Some(sentence.to_string())
        }
    }
}

/// The links that are cut or healed at the time of an event. Partitions may overlap, or replace
/// each other, so no single one tells that.
fn changed_links(script: &Script<'_>, event: &Event) -> Option<String> {
    let overview = &script.run.overview;
    let nodes: Vec<NodeId> = overview.cluster.nodes().collect();
    let (mut before, mut after) = (SortedSet::new(), SortedSet::new());
    for span in overview.faults.iter().filter(|span| (span.from..=span.to).contains(&event.at)) {
        for (from, to) in overview.cut_pairs(span, &nodes) {
            let link = [from.min(to), from.max(to)];
            before.extend((span.from < event.at).then_some(link));
            after.extend((event.at < span.to).then_some(link));
        }
    }
    let (more, fewer, change) = match event.fact {
        Fact::FaultBegan { .. } => (after, before, "cut"),
        _ => (before, after, "healed"),
    };
    let links = more.iter().filter(|link| !fewer.contains(*link));
    let names: Vec<String> =
        links.map(|link| link.map(|node| overview.name(node)).join("\u{2013}")).collect();
    match names.len() {
        0 => None,
        1 => Some(format!("the link {} is {change}", names[0])),
        2..=6 => Some(format!("the links {} are {change}", join_list(names))),
        count => Some(format!("{count} links are {change}")),
    }
}
