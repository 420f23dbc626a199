//! Selects what a diagram shows: the events that led to the violation, the steps of the story, and the operations of clients.
//!
//! Each of these has a weight, and passes a smaller one on to its cause. Events without weight are routine, such as heartbeats
//! and their answers, and are only counted.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::report::scene::fields::EventFields;
use crate::report::scene::relevance::Relevance;
use crate::report::scene::wording::{DIGITS, content, label};
use crate::report::scene::{Scene, SceneOperation};

/// The maximal numbers of messages, events of nodes and operations in a picture.
const MESSAGES_MAX: usize = 34;
const NODE_EVENTS_MAX: usize = 30;
const OPERATIONS_MAX: usize = 6;
/// The length up to which the content of a log entry stays on one line.
const UNBROKEN_MAX: usize = 8;
/// Events with less weight are routine.
const WEIGHT_MIN: u32 = 20;

/// The fate of a message. It did not arrive if its fate is `Lost` or a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::report) enum Fate {
    Arrived,
    Late,
    Duplicate,
    Lost,
    Cut,
    ReceiverDown,
}

/// A message to draw.
#[derive(Clone, Debug)]
pub(in crate::report) struct Message {
    pub from: usize,
    pub to: usize,
    pub sent: u64,
    pub ended: u64,
    pub fate: Fate,
    pub kind: String,
    pub text: String,
    /// The number of messages of this type that were lost in a row. Only the first one is drawn.
    pub times: usize,
    /// Whether it led to the violation.
    pub is_causal: bool,
    /// The events of its sending and of its end.
    events: [u64; 2],
    weight: u32,
}

/// An event of a node to draw.
#[derive(Clone, Debug)]
pub(in crate::report) struct NodeEvent {
    pub lane: usize,
    pub at: u64,
    pub label: String,
    pub text: String,
    /// Whether it led to the violation, and whether it did so directly.
    pub is_causal: bool,
    pub is_cause: bool,
    pub event: u64,
    weight: u32,
}

/// The selected parts of a scene.
#[derive(Debug)]
pub(in crate::report) struct Selection {
    pub messages: Vec<Message>,
    pub node_events: Vec<NodeEvent>,
    /// Indices into the operations of the scene.
    pub operations: Vec<usize>,
    /// The number of messages in the same time that are not drawn.
    pub routine: usize,
}

impl Selection {
    pub fn of(scene: &Scene) -> Self {
        let end = scene.end_ns();
        let facts: Vec<EventFields<'_>> =
            scene.events.iter().map(EventFields).filter(|fact| fact.at() <= end).collect();
        let operations = operations(scene, &facts);
        let relevance = Relevance::of(scene, &facts, &operations);
        let (sent_times, messages) = messages(scene, &facts, (&relevance, &operations));
        let node_events = node_events(scene, &facts, &relevance);
        let times = messages.iter().map(|it| it.sent).chain(node_events.iter().map(|it| it.at));
        let from = times.min().unwrap_or(0);
        let meanwhile = sent_times.iter().filter(|&&sent| sent >= from).count();
        let drawn: usize = messages.iter().map(|message| message.times).sum();
        Self { routine: meanwhile.saturating_sub(drawn), messages, node_events, operations }
    }

    /// Adds the selected events of another run, up to the time at which the two runs diverge. Both pictures then begin alike.
    pub fn add_before(&mut self, divergence: u64, other: &Self) {
        for message in other.messages.iter().filter(|it| it.ended < divergence) {
            if self.messages.iter().all(|it| it.events != message.events) {
                self.messages.push(Message { is_causal: false, times: 1, ..message.clone() });
                self.routine = self.routine.saturating_sub(1);
            }
        }
        for event in other.node_events.iter().filter(|it| it.at < divergence) {
            if self.node_events.iter().all(|it| it.event != event.event) {
                self.node_events.push(NodeEvent {
                    is_causal: false,
                    is_cause: false,
                    ..event.clone()
                });
            }
        }
        self.node_events.sort_by_key(|it| (it.at, it.lane, it.event));
    }

    /// The events that explain the violation, without messages that only accompany it.
    pub fn events(&self, scene: &Scene) -> SortedSet<u64> {
        let operations = self.operations.iter().map(|index| &scene.operations[*index]);
        let ends: SortedSet<(u64, u64)> =
            operations.flat_map(|it| [(it.process, it.from_ns), (it.process, it.to_ns)]).collect();
        let is_end = |fact: &EventFields<'_>| {
            fact.kind() == "operation" && ends.contains(&(fact.number("process"), fact.at()))
        };
        let ends = scene.events.iter().map(EventFields).filter(is_end).map(EventFields::event);
        let messages = self.messages.iter().filter(|it| it.is_causal || it.fate >= Fate::Lost);
        let messages = messages.flat_map(|message| message.events);
        ends.chain(messages).chain(self.node_events.iter().map(|it| it.event)).collect()
    }
}

/// The operations to draw, the most important first: those that show the violation, those of the story, or else others on the
/// same object. Without a story, the latest ones fill the remaining space.
fn operations(scene: &Scene, facts: &[EventFields<'_>]) -> Vec<usize> {
    let is_cause =
        |it: &&EventFields<'_>| it.kind() == "operation" && scene.causes.contains(&it.event());
    let causes: SortedSet<(u64, u64)> =
        facts.iter().filter(is_cause).map(|it| (it.number("process"), it.at())).collect();
    let is_step = |it: &&EventFields<'_>| {
        it.text("phase") == "invoke"
            && scene.story.iter().any(|step| step.events.contains(&it.event()))
    };
    let steps: SortedSet<(u64, u64)> =
        facts.iter().filter(is_step).map(|it| (it.number("process"), it.at())).collect();
    let shows_violation = |it: &SceneOperation| {
        let ends = [(it.process, it.from_ns), (it.process, it.to_ns)];
        steps.is_empty() && it.to_ns == scene.focus_ns
            || ends.iter().any(|end| causes.contains(end))
    };
    let object = |it: &SceneOperation| it.asked.split(' ').nth(1).map(str::to_owned);
    // The administrator has no lane.
    let has_lane = |it: &SceneOperation| {
        it.from_ns <= scene.focus_ns && (it.lane as usize) < scene.lanes.len()
    };
    let all: Vec<(usize, &SceneOperation)> =
        scene.operations.iter().enumerate().filter(|(_, it)| has_lane(it)).collect();
    let objects: SortedSet<Option<String>> =
        all.iter().filter(|(_, it)| shows_violation(it)).map(|(_, it)| object(it)).collect();
    let weight = |it: &SceneOperation| match () {
        () if shows_violation(it) => 3,
        () if steps.contains(&(it.process, it.from_ns)) => 2,
        () if steps.is_empty() && objects.contains(&object(it)) => 1,
        () => 0,
    };
    let mut chosen: Vec<(u32, usize)> =
        all.iter().map(|(index, it)| (weight(it), *index)).collect();
    chosen.sort_unstable();
    let weight_min = u32::from(!scene.story.is_empty());
    let mut chosen: Vec<usize> = chosen
        .into_iter()
        .rev()
        .filter(|(weight, _)| *weight >= weight_min)
        .map(|(_, index)| index)
        .take(OPERATIONS_MAX)
        .collect();
    chosen.sort_unstable();
    chosen
}

fn lane(scene: &Scene, name: &str) -> Option<usize> {
    scene.lanes.iter().position(|lane| lane.name == name)
}

/// The times at which messages were sent, and the messages to draw.
fn messages(
    scene: &Scene,
    facts: &[EventFields<'_>],
    (relevance, operations): (&Relevance, &[usize]),
) -> (Vec<u64>, Vec<Message>) {
    let mut sent: SortedMap<u64, (EventFields<'_>, bool)> = SortedMap::new();
    let mut sent_times = Vec::new();
    let mut messages: Vec<Message> = Vec::new();
    let mut first_lost: SortedMap<(&str, &str, &str), usize> = SortedMap::new();
    for fact in facts {
        if fact.kind() == "sent" {
            sent.insert(fact.event(), (*fact, false));
            sent_times.push(fact.at());
            continue;
        }
        let Some((origin, arrived)) = sent.get_mut(&fact.cause()) else { continue };
        let (from, to, kind) = (origin.text("from"), origin.text("to"), origin.text("message"));
        let ends = (lane(scene, from), lane(scene, to));
        let (Some(from_lane), Some(to_lane)) = ends else { continue };
        let mut weight = relevance.weight(fact.event());
        let fate = match (fact.kind(), fact.text("reason")) {
            ("delivered", _) if *arrived => Fate::Duplicate,
            ("delivered", _) if fact.is_late() => Fate::Late,
            ("delivered", _) => Fate::Arrived,
            ("lost", "cut" | "cut-in-flight") => Fate::Cut,
            ("lost", "receiver-down") => Fate::ReceiverDown,
            ("lost", _) => Fate::Lost,
            _ => continue,
        };
        let is_lost = fate >= Fate::Lost;
        if is_lost {
            if let Some(&first) = first_lost.get(&(from, to, kind)) {
                messages[first].times += 1;
                continue;
            }
            first_lost.insert((from, to, kind), messages.len());
            weight = weight.max(relevance.weight(origin.cause()));
        } else {
            *arrived = true;
            first_lost.retain(|(a, b, _), _| (*a, *b) != (from, to));
        }
        messages.push(Message {
            from: from_lane,
            to: to_lane,
            sent: origin.at(),
            ended: fact.at(),
            fate,
            kind: kind.to_owned(),
            text: origin.text("text").to_owned(),
            times: 1,
            is_causal: relevance.is_causal(fact.event()),
            events: [origin.event(), fact.event()],
            weight,
        });
    }
    // A message from or to a client is only drawn together with its operation.
    let is_client = |lane: usize| !scene.lanes[lane].group.is_empty();
    messages.retain(|message| {
        let ends = [message.from, message.to];
        let Some(client) = ends.into_iter().find(|lane| is_client(*lane)) else { return true };
        let mut drawn = operations.iter().map(|index| &scene.operations[*index]);
        drawn.any(|it| {
            it.lane as usize == client && it.from_ns <= message.sent && message.ended <= it.to_ns
        })
    });
    let mut chosen = heaviest(messages, MESSAGES_MAX, |it| (it.weight, it.sent));
    chosen.sort_by_key(|message| (message.sent, message.ended));
    (sent_times, chosen)
}

/// The items with the greatest weight; among equals, the latest ones.
fn heaviest<T>(mut all: Vec<T>, count: usize, key: impl Fn(&T) -> (u32, u64)) -> Vec<T> {
    all.retain(|one| key(one).0 >= WEIGHT_MIN);
    all.sort_by_key(|one| std::cmp::Reverse(key(one)));
    all.truncate(count);
    all
}

/// The votes and log entries without a sync, of nodes that later lost unsynced data.
fn unsynced(facts: &[EventFields<'_>]) -> SortedSet<u64> {
    let mut lost: SortedMap<&str, u64> = SortedMap::new();
    let mut synced = SortedSet::new();
    for fact in facts {
        match fact.kind() {
            "disk-lost" if fact.number("lost") > 0 => drop(lost.insert(fact.text("on"), fact.at())),
            "disk" if fact.text("action") == "sync" => drop(synced.insert(fact.cause())),
            _ => {}
        }
    }
    let claims = facts.iter().filter(|fact| fact.claims("append") || fact.claims("vote"));
    let is_lost =
        |fact: &&EventFields<'_>| lost.get(fact.text("on")).is_some_and(|at| fact.at() < *at);
    let claims = claims.filter(is_lost).filter(|fact| !synced.contains(&fact.cause()));
    claims.map(|fact| fact.event()).collect()
}

/// The events of nodes to draw, in order of time.
fn node_events(scene: &Scene, facts: &[EventFields<'_>], relevance: &Relevance) -> Vec<NodeEvent> {
    let unsynced = unsynced(facts);
    let weighty = facts.iter().filter(|fact| relevance.weight(fact.event()) >= WEIGHT_MIN);
    let node_events = weighty.filter_map(|fact| {
        let mut label = label(*fact)?;
        if let Some(digest) = content(*fact) {
            let meaning = scene.short_contents.get(digest).map_or(&digest[..DIGITS], |it| it);
            let space = if meaning.len() <= UNBROKEN_MAX { "\u{a0}" } else { " " };
            label = format!("{label} ({})", meaning.replace(' ', space));
        }
        if unsynced.contains(&fact.event()) {
            label.push_str(", no\u{a0}sync");
        }
        Some(NodeEvent {
            lane: lane(scene, fact.text("on"))?,
            at: fact.at(),
            label,
            text: fact.text("text").to_owned(),
            is_causal: relevance.is_causal(fact.event()),
            is_cause: scene.causes.contains(&fact.event()),
            event: fact.event(),
            weight: relevance.weight(fact.event()),
        })
    });
    let mut chosen = heaviest(node_events.collect(), NODE_EVENTS_MAX, |it| (it.weight, it.event));
    chosen.sort_by_key(|it| (it.at, it.lane, it.event));
    chosen
}
