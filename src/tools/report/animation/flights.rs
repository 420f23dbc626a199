//! The messages that an animation shows, as dots that fly from place to place.
//!
//! They are a sample: a link has a few dots per second of the animation. A dot leaves when its
//! message does. If the message is too quick for the eye, the dot arrives after it. A lesson has
//! all messages that it has labels for, in their true positions.

use elara_base::book::StateView;
use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::{Endpoint, Event, Fact, LossReason};
use elara_run::state::message_fields;
use serde::Serialize;

use crate::animation::cluster::Place;
use crate::animation::pace::{AnimationFrame, to_animation_ms};
use crate::animation::{Script, messages};

/// The shortest flight, and the shortest time between two dots on one link, in milliseconds of the
/// animation.
const FLIGHT_MIN_MS: u32 = 280;
const INTERVAL_MIN_MS: u32 = 330;
/// In a run with at most this many operations, each hop of a request has a frame.
const OPERATIONS_MAX: usize = 12;

/// A dot.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Flight {
    /// The places of its sender and its receiver.
    from: usize,
    to: usize,
    /// The times of the animation at which it appears and disappears.
    ms: [u32; 2],
    /// The times of the run, if the dot follows these, and so pauses with the animation.
    ns: Option<[u64; 2]>,
    is_lost: bool,
    label: String,
    /// The event in which it is sent, and its number on its link.
    event: u64,
    number: u64,
    /// The times of the run between which it can be dropped.
    in_flight_ns: [u64; 2],
    /// Its type, and the names and values of its fields.
    name: String,
    fields: Vec<(String, String)>,
}

/// The messages that are worth showing.
pub(super) struct Traffic {
    /// The types of messages that elect leaders and copy logs, if the animation is about something
    /// else.
    hidden: SortedSet<&'static str>,
    /// The numbers of the events that follow from requests of clients, without a timer in between.
    of_requests: SortedSet<u64>,
}

impl Traffic {
    /// Finds the message types to hide, and the effects of requests in a short run with no lesson.
    pub fn new(script: &Script<'_>, views: &[StateView]) -> Self {
        let index = script.words.index();
        let nodes = script.run.overview.cluster.names.len() as u32;
        let mut hidden = SortedSet::new();
        let mut of_requests = SortedSet::new();
        let mut is_replicated = SortedMap::new();
        let is_about_logs =
            views.iter().any(|view| matches!(view, StateView::Logs | StateView::Latency));

        for event in script.trace() {
            // A message between replicas that causes a role change, a vote or a commit is part of
            // the consensus protocol.
            if !is_about_logs
                && let Fact::Claimed(claim) = &event.fact
                && matches!(claim, Claim::Role { .. } | Claim::Vote { .. } | Claim::Commit { .. })
                && let Some(Fact::Delivered { kind, from, .. }) =
                    index.event(event.cause).map(|cause| &cause.fact)
                && from.0 < nodes
                && *is_replicated
                    .entry(event.group)
                    .or_insert_with(|| index.replicas(event.group).len() > 1)
            {
                hidden.insert(*kind);
            }

            let follows_request = match &event.fact {
                Fact::History(history) => history.phase == Phase::Invoke,
                // The sender is a client: their endpoints follow those of the nodes.
                Fact::Sent { from, .. } if from.0 >= nodes => true,
                Fact::TimerFired { .. } => false,
                _ => of_requests.contains(&event.cause),
            };
            if follows_request
                && script.lesson().is_none()
                && index.operations().len() <= OPERATIONS_MAX
            {
                of_requests.insert(event.number);
            }
        }
        Self { hidden, of_requests }
    }

    pub fn hides(&self, kind: &str) -> bool {
        self.hidden.contains(kind)
    }

    /// Whether the event ends the flight of a message that the animation follows hop by hop.
    pub fn is_hop(&self, event: &Event) -> bool {
        matches!(
            event.fact,
            Fact::Delivered { kind, .. } | Fact::Lost { kind, .. } if !self.hidden.contains(kind)
        ) && self.of_requests.contains(&event.number)
    }

    /// The dots, in the order of their departures. Each comes from an event that delivers or loses
    /// a message; the cause of that event is the sending.
    pub fn flights(
        &self,
        script: &Script<'_>,
        places: &[Place],
        frames: &[AnimationFrame],
    ) -> Vec<Flight> {
        let place =
            |endpoint: Endpoint| places.iter().position(|place| place.lane == endpoint.0 as usize);
        let times = frames[0].ns..frames[frames.len() - 1].ns;
        let mut flights = Vec::new();
        let mut departures = SortedMap::new();
        let mut first_ends = SortedMap::new();

        for end in script.trace() {
            if !matches!(end.fact, Fact::Delivered { .. } | Fact::Lost { .. } | Fact::Held { .. }) {
                continue;
            }

            // A message may be held before it arrives, or arrive twice.
            let first_end: &Event = first_ends.entry(end.cause).or_insert(end);
            // Sampling never drops a loss that a fault aimed at this message, or that explains a
            // violation.
            let (is_lost, is_essential) = match end.fact {
                Fact::Delivered { .. } => (false, false),
                Fact::Lost { reason, .. } => {
                    let mut steps = script.scene.explanation.iter();
                    let explains_violation = !script.scene.violation.is_empty()
                        && steps.any(|step| step.events.contains(&end.number));
                    (true, reason == LossReason::Aimed || explains_violation)
                }
                _ => continue,
            };

            let Some(sent) = script.words.index().event(end.cause) else { continue };
            let Fact::Sent { from, to, kind, number, .. } = sent.fact else { continue };
            let Some(from) = place(from) else { continue };
            let Some(to) = place(to) else { continue };

            let flight = |ms, ns, label: &str| Flight {
                from,
                to,
                ms,
                ns,
                is_lost,
                label: label.to_owned(),
                event: sent.number,
                number,
                in_flight_ns: [sent, first_end].map(|event| event.at.as_nanos()),
                name: messages::name(script, sent),
                fields: fields(script, sent),
            };

            if script.lesson().is_some() {
                if let Some(label) = script.labels.get(&sent.number) {
                    let (ms, ns) = true_times(script, frames, [sent, end]);
                    flights.push(flight(ms, ns, label));
                }
                continue;
            }

            let departure = to_animation_ms(frames, sent.at.as_nanos());
            let is_due =
                departures.get(&(from, to)).is_none_or(|last| departure >= last + INTERVAL_MIN_MS);
            let is_shown = is_due
                && from != to
                && !self.hidden.contains(kind)
                && times.contains(&sent.at.as_nanos());
            if is_shown || is_essential {
                departures.insert((from, to), departure);
                // The animation may pause at the moment of the departure. The dot leaves when the
                // pause ends.
                let arrival = to_animation_ms(frames, end.at.as_nanos());
                let after_pause = to_animation_ms(frames, sent.at.as_nanos() + 1);
                let departure = after_pause.min(arrival.max(departure));
                let ms = [departure, arrival.max(departure + FLIGHT_MIN_MS)];
                flights.push(flight(ms, None, &messages::name(script, sent)));
            }
        }

        flights.sort_by_key(|flight| flight.ms[0]);
        flights
    }
}

/// The names and values of the fields of a sent message.
fn fields(script: &Script<'_>, sent: &Event) -> Vec<(String, String)> {
    let content = script.run.recording.texts.get(&sent.number).map_or("", String::as_str);
    let protocol = script
        .run
        .overview
        .system
        .as_ref()
        .map_or(&[][..], |system| system.presentation.message_fields);
    message_fields(content, protocol, &script.words)
}

/// The `ms` and `ns` of a [`Flight`] that lasts exactly from the first event to the second. A
/// message that a cut link drops at once gets the shortest flight instead.
fn true_times(
    script: &Script<'_>,
    frames: &[AnimationFrame],
    events: [&Event; 2],
) -> ([u32; 2], Option<[u64; 2]>) {
    let ms = events.map(|event| {
        let before = script.run.recording.events_before(event.number).len();
        frames
            .get(frames.partition_point(|frame| frame.events <= before))
            .map_or(u32::MAX, |frame| frame.ms)
    });
    let ns = events.map(|event| event.at.as_nanos());
    if ns[0] < ns[1] {
        (ms, Some(ns))
    } else {
        ([ms[0], ms[0].saturating_add(FLIGHT_MIN_MS)], None)
    }
}
