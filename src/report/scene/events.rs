//! Decides which events are worth showing, for pictures and pages alike.

use serde_json::{Map, Value, json};

use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::report::scene::Scene;
use crate::report::scene::fields::EventFields;
use crate::report::scene::selection::Selection;

/// A message is late if it took more than this many times the median delay of its link.
const LATE_FACTOR: u64 = 4;
/// A link with fewer messages is compared with the median delay of all links.
const LINK_SAMPLES_MIN: usize = 5;
/// A kind of message or claim is rare if it has at most this many events.
const RARE_MAX: usize = 12;
/// The same limit for the events of operations.
const RARE_OPERATIONS_MAX: usize = 60;

/// Adds the violation as an event, right after its causes.
pub(super) fn add_violation(scene: &mut Scene) {
    if scene.violation.is_empty() {
        return;
    }
    let at = scene.focus_ns;
    let last = direct_causes(scene).max();
    let cause = scene.events.iter().position(|event| Some(EventFields(event).event()) == last);
    let cause = cause.filter(|&index| EventFields(&scene.events[index]).at() >= at);
    let index = cause.map_or_else(
        || scene.events.partition_point(|event| EventFields(event).at() <= at),
        |index| index + 1,
    );
    let fields = [
        ("event", json!(0)),
        ("at-ns", json!(at)),
        ("kind", json!("violation")),
        ("text", json!(scene.violation)),
    ];
    let event = fields.map(|(name, value)| (name.to_owned(), value)).into_iter().collect();
    scene.events.insert(index, event);
}

/// The events of the root cause and of the evidence.
fn direct_causes(scene: &Scene) -> impl Iterator<Item = u64> {
    let evidence = scene.evidence.iter().filter_map(|(_, event)| *event);
    scene.causes.iter().copied().chain(evidence)
}

/// Marks the messages that took much longer than others on the same link.
pub(super) fn mark_late(events: &mut [Map<String, Value>]) {
    let mut sent = SortedMap::new();
    let mut links: SortedMap<(&str, &str), Vec<(u64, usize)>> = SortedMap::new();
    for (index, event) in events.iter().enumerate() {
        let fact = EventFields(event);
        if fact.kind() == "sent" {
            sent.insert(fact.event(), fact.at());
        } else if let ("delivered", Some(sent)) = (fact.kind(), sent.get(&fact.cause())) {
            let link = links.entry((fact.text("from"), fact.text("on"))).or_default();
            link.push((fact.at() - sent, index));
        }
    }
    let usual_delay = median(links.values().flatten());
    let late = links.values().flat_map(|link| {
        let usual_delay = if link.len() < LINK_SAMPLES_MIN { usual_delay } else { median(link) };
        link.iter()
            .filter(move |(delay, _)| *delay > LATE_FACTOR * usual_delay)
            .map(|(_, index)| *index)
    });
    for index in late.collect::<Vec<usize>>() {
        events[index].insert("late".into(), json!(true));
    }
}

fn median<'a>(delays: impl IntoIterator<Item = &'a (u64, usize)>) -> u64 {
    let mut delays: Vec<u64> = delays.into_iter().map(|(took, _)| *took).collect();
    delays.sort_unstable();
    delays.get(delays.len() / 2).copied().unwrap_or(0)
}

/// Ranks the events: 0 is a detail, 1 is routine, 2 is notable, and 3 helps to explain the violation.
pub(super) fn rank(scene: &mut Scene) {
    let steps = scene.story.iter().flat_map(|step| step.events.iter().copied());
    let mut key: SortedSet<u64> = direct_causes(scene).chain(steps).collect();
    key.extend(Selection::of(scene).events(scene));
    let group = |fact: EventFields<'_>| {
        [fact.kind(), fact.text("message"), fact.text("claim")].map(str::to_owned)
    };
    let mut counts: SortedMap<[String; 3], usize> = SortedMap::new();
    for event in &scene.events {
        *counts.entry(group(EventFields(event))).or_default() += 1;
    }
    for event in &mut scene.events {
        let fact = EventFields(event);
        let is_key = key.contains(&fact.event()) || fact.kind() == "violation";
        let rank = if is_key { 3 } else { usual_rank(fact, counts[&group(fact)]) };
        if rank > 0 {
            event.insert("rank".into(), json!(rank));
        }
    }
}

/// The rank of an event that does not help to explain the violation. `count` is the number of events of its kind.
fn usual_rank(fact: EventFields<'_>, count: usize) -> u8 {
    let if_rare = |most| if count <= most { 2 } else { 1 };
    match (fact.kind(), fact.text("claim")) {
        ("operation", _) => if_rare(RARE_OPERATIONS_MAX),
        ("delivered" | "fault-ended" | "phase", _) | ("claim", "recovering") => 1,
        ("claim", "role" | "vote") => 2,
        ("sent" | "claim", _) => if_rare(RARE_MAX),
        ("disk", _)
            if fact.text("action").starts_with("sync") && !fact.text("error").is_empty() =>
        {
            2
        }
        ("disk" | "lost" | "held" | "timer" | "requested" | "replied" | "mark", _) => 0,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_late_if_others_on_the_same_link_are_faster() {
        let message = |number: u64, from: &str, took: u64| {
            let fields = |event, kind: &str, at| {
                let fields = json!({
                    "event": event, "at-ns": at, "cause": event - 1, "on": "n1", "kind": kind, "from": from
                });
                fields.as_object().expect("it is one").clone()
            };
            let sent = number * 1_000;
            [fields(2 * number, "sent", sent), fields(2 * number + 1, "delivered", sent + took)]
        };
        // All messages from afar take long, and one from nearby.
        let near =
            (1..=6).flat_map(|number| message(number, "near", if number == 4 { 50 } else { 10 }));
        let far = (7..=12).flat_map(|number| message(number, "far", 90));
        let mut events: Vec<_> = near.chain(far).collect();
        mark_late(&mut events);
        let late =
            events.iter().map(EventFields).filter(|fact| fact.is_late()).map(EventFields::event);
        assert_eq!(late.collect::<Vec<u64>>(), [9]);
    }
}
