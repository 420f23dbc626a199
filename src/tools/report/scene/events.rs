//! The events of a scene: their words, and which of them are worth showing, for pictures and pages
//! alike.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::node::disk::DiskAction;
use elara_base::node::note::NoteKind;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::{Event, Fact};
use elara_base::words::{Sentence, Words, pictures};
use elara_run::report::RunReport;

use crate::scene::Scene;
use crate::trace::kind;

/// A message is late if it took more than this many times the median delay of its link.
const LATE_FACTOR: u64 = 4;
/// A link with fewer messages is compared with the median delay of all links.
const LINK_SAMPLES_MIN: usize = 5;
/// A kind of message or claim is rare if it has at most this many events.
const RARE_MAX: usize = 12;
/// The same limit for the events of operations.
const RARE_OPERATIONS_MAX: usize = 60;
/// The maximal number of characters in a detail.
const DETAIL_MAX: usize = 400;

/// An event of the trace, and how it is shown.
#[derive(Clone, Debug)]
pub struct SceneEvent {
    /// The event.
    pub event: Event,
    /// The lane of its node or client; `None` for faults, phases and the administrator.
    pub lane: Option<usize>,
    /// The event in words. The detail of a sent message is the node's own description of it.
    pub sentence: Sentence,
    /// How important it is.
    pub rank: Rank,
    /// Whether it is the arrival of a message that took much longer than others.
    pub is_late: bool,
}

/// The importance of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    /// A detail, such as a timer.
    Detail,
    /// One of many similar events.
    Routine,
    /// A rare event, or a decision.
    Notable,
    /// It helps to explain the violation.
    Key,
}

impl SceneEvent {
    pub(crate) const fn number(&self) -> u64 {
        self.event.number
    }

    pub(crate) const fn at_ns(&self) -> u64 {
        self.event.at.as_nanos()
    }
}

/// The position of the event with this number.
pub(crate) fn position(events: &[SceneEvent], number: u64) -> Option<usize> {
    let position = events.partition_point(|event| event.event.number < number);
    (events.get(position)?.number() == number).then_some(position)
}

/// Describes these events in words. [`rank`] ranks them later.
pub(super) fn in_words(
    run: &RunReport,
    words: &Words<'_>,
    events: &[&Event],
    scene: &Scene,
) -> Vec<SceneEvent> {
    let faults: SortedMap<u32, &String> =
        scene.faults.iter().map(|fault| (fault.index, &fault.text)).collect();
    let in_words = |&event: &&Event| {
        let mut sentence = words.sentence(event);
        if let Some((node, Claim::Role { .. })) = event.claim() {
            sentence.subject = words.replica(node, event.group);
        }

        let detail = match &event.fact {
            Fact::Sent { .. } => {
                run.recording.texts.get(&event.number).map(|text| words.plain(text))
            }
            Fact::FaultBegan { index, .. }
            | Fact::FaultEnded { index, .. }
            | Fact::FaultResumed { index, .. } => faults.get(index).copied().cloned(),
            other => pictures::file(other),
        };
        sentence.detail = detail.unwrap_or(sentence.detail);
        if sentence.detail.len() > DETAIL_MAX {
            sentence.detail = sentence.detail.chars().take(DETAIL_MAX).chain(['…']).collect();
        }

        let lane = words.endpoint_of(event).map(|endpoint| endpoint.0 as usize);
        SceneEvent {
            event: event.clone(),
            lane: lane.filter(|lane| *lane < scene.lanes.len()),
            sentence,
            rank: Rank::Detail,
            is_late: false,
        }
    };

    let mut events: Vec<SceneEvent> = events.iter().map(in_words).collect();
    follow_messages(&mut events);
    events
}

/// A delivered message.
struct Transit {
    delay_ns: u64,
    /// The positions of the events in which it was sent, and in which it arrived.
    sent: usize,
    arrival: usize,
}

/// Marks the messages that took much longer than others on the same link. It also adds to the
/// sentence of each sent message whether it was lost, late or duplicated.
fn follow_messages(events: &mut [SceneEvent]) {
    let mut losses = vec![None; events.len()];
    let mut arrivals = vec![0; events.len()];
    let mut links: SortedMap<_, Vec<Transit>> = SortedMap::new();
    for (index, end) in events.iter().enumerate() {
        let sent = || position(events, end.event.cause);
        if let Fact::Lost { reason, .. } = end.event.fact
            && let Some(sent) = sent()
        {
            losses[sent] = Some(reason);
        } else if let Fact::Delivered { from, .. } = end.event.fact
            && let Some(sent) = sent()
        {
            arrivals[sent] += 1;
            let delay_ns = end.at_ns() - events[sent].at_ns();
            links.entry((from, end.lane)).or_default().push(Transit {
                delay_ns,
                sent,
                arrival: index,
            });
        }
    }

    let mut late_by = vec![None; events.len()];
    let overall_delay = median_delay(links.values().flatten());
    for link in links.values() {
        let usual_delay =
            if link.len() < LINK_SAMPLES_MIN { overall_delay } else { median_delay(link) };
        for &Transit { delay_ns, sent, arrival } in link {
            if delay_ns > LATE_FACTOR * usual_delay {
                let delay = Duration::from_nanos(delay_ns);
                late_by[sent] = Some(delay);
                events[arrival].is_late = true;
                events[arrival].sentence.clause += &pictures::lateness(delay);
            }
        }
    }

    for (index, SceneEvent { event, sentence, .. }) in events.iter_mut().enumerate() {
        if matches!(event.fact, Fact::Sent { .. }) {
            let is_duplicated = arrivals[index] > 1;
            sentence.clause +=
                &pictures::delivery_remark(losses[index], late_by[index], is_duplicated);
        }
    }
}

fn median_delay<'a>(transits: impl IntoIterator<Item = &'a Transit>) -> u64 {
    let mut delays: Vec<u64> = transits.into_iter().map(|transit| transit.delay_ns).collect();
    delays.sort_unstable();
    delays.get(delays.len() / 2).copied().unwrap_or(0)
}

/// The events of one category are frequent or rare together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EventCategory {
    Message(&'static str),
    Other(&'static str),
}

fn category(event: &Event) -> Option<EventCategory> {
    match event.fact {
        Fact::Sent { kind, .. } => Some(EventCategory::Message(kind)),
        Fact::Claimed(claim) => Some(EventCategory::Other(crate::trace::claims::topic(claim))),
        Fact::History(_) => Some(EventCategory::Other(kind(&event.fact))),
        _ => None,
    }
}

/// Ranks the events. The key ones are those of the explanation and of the evidence.
pub(super) fn rank(scene: &mut Scene) {
    let steps = scene.explanation.iter().flat_map(|step| step.events.iter().copied());
    let mut key: SortedSet<u64> = scene.evidence_events().chain(steps).collect();
    // The arrow of a message needs its sending too.
    let events = key.iter().filter_map(|number| Some(&scene.event(*number)?.event));
    let arrivals = events.filter(|event| matches!(event.fact, Fact::Delivered { .. }));
    key.extend(arrivals.map(|arrival| arrival.cause).collect::<Vec<_>>());

    // A fault shows in the lane of a node by the stop that it causes.
    for SceneEvent { event, .. } in &scene.events {
        if matches!(event.fact, Fact::Stopped(_)) && key.contains(&event.cause) {
            key.insert(event.number);
        }
    }

    let mut counts: SortedMap<EventCategory, usize> = SortedMap::new();
    for category in scene.events.iter().filter_map(|shown| category(&shown.event)) {
        *counts.entry(category).or_default() += 1;
    }

    for SceneEvent { event, rank, .. } in &mut scene.events {
        let count = category(event).map_or(0, |category| counts[&category]);
        let is_key = key.contains(&event.number);
        *rank = if is_key { Rank::Key } else { usual_rank(&event.fact, count) };
    }
}

/// The rank of an event that does not help to explain the violation. `count` is the number of
/// events of its kind.
fn usual_rank(fact: &Fact, count: usize) -> Rank {
    let if_rare = |most| if count <= most { Rank::Notable } else { Rank::Routine };
    match fact {
        Fact::History(_) => if_rare(RARE_OPERATIONS_MAX),
        Fact::Delivered { .. }
        | Fact::FaultEnded { .. }
        | Fact::Severed(_)
        | Fact::PhaseBegan(_)
        | Fact::Claimed(Claim::Recovering) => Rank::Routine,
        Fact::Claimed(Claim::Role { .. } | Claim::Vote { .. })
        | Fact::Disk {
            action: DiskAction::Sync | DiskAction::SyncDirectory, error: Some(_), ..
        } => Rank::Notable,
        Fact::Sent { .. } | Fact::Claimed(_) => if_rare(RARE_MAX),
        Fact::Disk { .. }
        | Fact::Lost { .. }
        | Fact::Held { .. }
        | Fact::TimerFired { .. }
        | Fact::Requested(_)
        | Fact::Addressed { .. }
        | Fact::Replied { .. }
        | Fact::Covered(_) => Rank::Detail,
        // The stop that follows says the same.
        Fact::Incident(incident) if incident.precedes_stop() => Rank::Detail,
        Fact::Note(note) if note.kind == NoteKind::Log => Rank::Routine,
        // The messages show it.
        Fact::Note(note) if note.kind.is_traffic() => Rank::Detail,
        _ => Rank::Notable,
    }
}

#[cfg(test)]
mod tests {
    use elara_base::trace::Endpoint;

    use super::*;
    use crate::sample;

    #[test]
    fn a_message_is_late_if_others_on_the_same_link_are_faster() {
        let message = |number: u64, from, took: u64| {
            let from = Endpoint(from);
            let to = Endpoint(0);
            let kind = "ping";
            let at = number * 1_000_000_000;
            let sent = Fact::Sent { from, to, number, kind, digest: 0 };
            [
                (at, 0, sent),
                (at + took * 1_000_000, 2 * number - 1, Fact::Delivered { from, number, kind }),
            ]
        };

        // All messages from afar take long, and one from nearby.
        let near = (1..=6).flat_map(|number| message(number, 1, if number == 4 { 50 } else { 10 }));
        let far = (7..=12).flat_map(|number| message(number, 2, 90));

        let Scene { events, .. } = Scene::of(&sample::with_trace(near.chain(far)), None);
        let late = events.iter().filter(|event| event.is_late).map(SceneEvent::number);
        assert_eq!(late.collect::<Vec<u64>>(), [8]);
        assert_eq!(events[6].sentence.clause, "sends message ping to e1 (arrives 50 ms later)");
    }
}
