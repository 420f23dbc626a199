//! Captions for the parts of a run that nobody has written any for: its faults, its elections, and
//! after an action in the playground the other consequences too.

use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::words::join_list;
use elara_explanation::faults;
use elara_run::report::{
    Claim, Event, Fact, LinkSet, LossReason, Membership, Overview, Ownership, Role, RoleEvent,
    StateView,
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
        | Fact::Severed(_)
        | Fact::Started { incarnation: 2.. }
        | Fact::Resumed => Topic::Faults,
        Fact::Stopped(_) if faults::is_repeat(&script.run.overview, event.node?, event.at) => {
            Topic::Faults
        }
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
        Fact::FaultBegan { index, .. } => {
            let span = overview.faults.iter().find(|span| span.index == index)?;
            // The events of nodes and links say what a repair or a cut did.
            let cuts_nodes = !span.fault.severed_links(&overview.cluster).is_empty();
            if span.fault.is_repair() || cuts_nodes {
                return None;
            }
            Some(faults::describe(overview, span, event.at))
        }
        Fact::Severed(_) => changed_links(overview, event.at),
        _ => {
            let mut sentence = script.words.sentence(event);
            if let Some((node, Claim::Role { .. })) = event.claim() {
                sentence.subject = script.words.replica(node, event.group);
            }
            Some(sentence.to_string())
        }
    }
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
