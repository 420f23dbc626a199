//! Turns notes, the log messages that nodes write to the trace, into steps of a story.

use std::cmp::Reverse;

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::Interest;
use elara_run::report::{Endpoint, Event, Fact, Note, NoteKind};

use crate::inquiry::{Draft, Inquiry};
use crate::{SAME_TIME, StepSeverity, StoryStep};

/// The missed updates for which a lost message is searched.
const UPDATES_MAX: usize = 5;

/// The notes until the end of the story, each with its event.
fn notes<'a>(inquiry: &Inquiry<'a>) -> impl DoubleEndedIterator<Item = (&'a Event, &'a Note)> {
    let all = inquiry.index.notes();
    let all = &all[..all.partition_point(|event| event.number <= inquiry.last)];
    all.iter().filter_map(|&event| match &event.fact {
        Fact::Note(note) if !note.text.is_empty() => Some((event, &**note)),
        _ => None,
    })
}

fn draft<'a>(inquiry: &'a Inquiry<'a>, event: &'a Event, note: &'a Note) -> Draft<'a> {
    // In a run that passed, nothing was a mistake.
    let is_wrong = !note.contradicted_by.is_empty() && inquiry.violation.is_some();
    let draft = Draft::new(event, move |step| {
        step.subject = inquiry.words.sentence(event).subject;
        step.text = inquiry.words.resolve(&note.text);
        if is_wrong {
            step.contradict(inquiry.words.resolve(&note.contradicted_by), []);
        }
    });
    draft.with_severity(if is_wrong { StepSeverity::Major } else { StepSeverity::None })
}

/// Whether a note explains a decision.
fn is_decision(event: &Event) -> bool {
    matches!(&event.fact, Fact::Note(note) if !note.text.is_empty()
        && matches!(note.kind, NoteKind::Decision | NoteKind::Files | NoteKind::Replicated))
}

/// A step for each note about a decision.
pub(super) fn steps<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    notes(inquiry)
        .filter(|it| is_decision(it.0))
        .map(|(event, note)| draft(inquiry, event, note))
        .collect()
}

/// The notes about decisions that the handler of an event has written for it: since its previous
/// claim of that kind, or else right after it.
pub(super) fn of_handler<'a>(inquiry: &Inquiry<'a>, event: &Event) -> Vec<&'a Event> {
    // A node may judge several others at once, and claim its opinions later.
    if let Fact::Claimed(Claim::Membership(Membership::Thinks { of, .. })) = event.fact {
        let mut own = notes(inquiry).filter(|(it, _)| it.node == event.node && it.at <= event.at);
        let last = own.rfind(|(it, note)| is_decision(it) && note.text.mentions(of));
        return Vec::from_iter(last.map(|(it, _)| it));
    }
    let handler = inquiry.index.handler_of(event);
    let (before, after) = handler.split_at(handler.partition_point(|it| it.number < event.number));
    let kind = |it: &Event| it.claim().map(|(_, claim)| std::mem::discriminant(claim));
    let is_near =
        |it: &&Event| it.number == event.number || kind(it).is_none() || kind(it) != kind(event);
    let notes = |events: &mut dyn Iterator<Item = &'a Event>| -> Vec<&Event> {
        events.take_while(is_near).filter(|it| is_decision(it)).collect()
    };
    let after = &after[..after.partition_point(|it| it.number <= event.number + 1)];
    let mut found = notes(&mut before.iter().copied().rev());
    found.reverse();
    if found.is_empty() { notes(&mut after.iter().copied()) } else { found }
}

/// The last note about a decision in the handler of an event.
pub(super) fn last_of_handler<'a>(inquiry: &Inquiry<'a>, event: &Event) -> Option<&'a Event> {
    inquiry.index.handler_of(event).into_iter().rfind(|it| is_decision(it))
}

/// Whether an event is the note of a wrong decision that names a node.
pub(super) fn is_mistake_about(event: &Event, node: NodeId) -> bool {
    let Fact::Note(note) = &event.fact else { return false };
    !note.contradicted_by.is_empty() && note.text.mentions(node)
}

/// The event itself; but for a note that each replica writes, that of the first one.
pub(super) fn original<'a>(inquiry: &Inquiry<'a>, event: &'a Event) -> &'a Event {
    if !matches!(&event.fact, Fact::Note(note) if note.kind == NoteKind::Replicated) {
        return event;
    }
    let earlier = notes(inquiry).rev().map(|it| it.0).filter(|it| it.number <= event.number);
    let mut replicas = SortedSet::new();
    let same = earlier
        .take_while(|it| event.at.since(it.at) < SAME_TIME)
        .filter(|it| it.fact == event.fact);
    same.take_while(|it| replicas.insert(it.node)).last().unwrap_or(event)
}

/// The last note of an event's node before it, about the keys of the story or about no key.
pub(super) fn last_before<'a>(inquiry: &Inquiry<'a>, now: &Event) -> Option<&'a Event> {
    let is_it = |(event, note): &(&Event, &Note)| {
        event.node == now.node
            && event.number < now.number
            && is_decision(event)
            && note.key.as_ref().is_none_or(|key| inquiry.keys.contains(key))
    };
    notes(inquiry).rfind(is_it).map(|(event, _)| event)
}

/// If a note names files: the latest earlier note that names them all. It shows how they were
/// created or removed.
pub(super) fn origin<'a>(inquiry: &Inquiry<'a>, now: &Event, decision: &Note) -> Option<&'a Event> {
    decision.files.first()?;
    let is_it = |(event, note): &(&Event, &Note)| {
        (note.kind, event.node) == (NoteKind::Files, now.node)
            && event.number < now.number
            && decision.files.iter().all(|file| note.files.contains(file))
    };
    notes(inquiry).rfind(is_it).map(|(event, _)| event)
}

/// If replicas differ at the end of a run, the last update that one of them missed: its announcement, the lost message, and the
/// node that still does not know it.
pub(super) fn missed_update<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    if !inquiry.is_of("convergence") {
        return Vec::new();
    }
    let stops = inquiry.index.select(Interest::FAULTS, inquiry.last).into_iter();
    let stops = stops.filter(|event| matches!(event.fact, Fact::Stopped(_)));
    let last_stops: SortedMap<_, _> = stops.map(|event| (event.node, event.number)).collect();
    let mut beliefs: SortedMap<(NodeId, NodeId), (_, &Event)> = SortedMap::new();
    for (event, note) in notes(inquiry) {
        if let (NoteKind::Knows(source), Some(node)) = (note.kind, event.node)
            && last_stops.get(&event.node).is_none_or(|stop| *stop < event.number)
        {
            beliefs.insert((node, source), (&note.text, event));
        }
    }
    let missed = beliefs.iter().filter_map(|(&(node, source), &(belief, learned))| {
        let (truth, announcement) =
            *beliefs.get(&(source, source)).filter(|(it, _)| *it != belief)?;
        Some((announcement, truth, learned, source, node))
    });
    let mut missed: Vec<_> = missed.collect();
    missed.sort_by_key(|(announcement, ..)| announcement.number);
    let stories = missed.into_iter().rev().take(UPDATES_MAX).map(
        |(announcement, truth, learned, source, node)| {
            let lost = lost_update(inquiry, announcement, node);
            let (source, truth) = (inquiry.words.node(source), inquiry.words.resolve(truth));
            let still = StoryStep {
                at: inquiry.end,
                subject: inquiry.words.node(node),
                text: format!("still does not know what {source} announced ({truth})"),
                grounds: vec![announcement.number, learned.number, inquiry.last],
                ..StoryStep::default()
            };
            let first = Draft::new(announcement, move |step| {
                step.text = format!("{source} announces that {truth}");
            });
            [first].into_iter().chain(lost).chain([still.into()]).collect::<Vec<_>>()
        },
    );
    stories.min_by_key(|steps| Reverse(steps.len())).unwrap_or_default()
}

/// The loss of the message that contained the update for another node.
fn lost_update<'a>(
    inquiry: &'a Inquiry<'a>,
    announcement: &Event,
    to: NodeId,
) -> Option<Draft<'a>> {
    let after = inquiry.index.after(announcement.number);
    let ends = (Endpoint::from(announcement.node?), to.into());
    let is_sent =
        |it: &&Event| matches!(it.fact, Fact::Sent { from, to, .. } if (from, to) == ends);
    let sent = after.iter().find(is_sent).filter(|sent| sent.cause == announcement.cause)?;
    let lost = after
        .iter()
        .find(|it| it.cause == sent.number)
        .filter(|it| matches!(it.fact, Fact::Lost { .. }))?;
    let mut draft = Draft::new(lost, move |step| {
        inquiry.retell(lost, step);
        step.text += ", and with it the announcement";
        step.grounds.push(inquiry.last);
    });
    draft.step.events.insert(0, sent.number);
    Some(draft.with_severity(StepSeverity::Major))
}
