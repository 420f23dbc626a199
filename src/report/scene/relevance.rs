//! Weighs how relevant each event is for the violation.
//!
//! The evidence, the steps of the story, leaders and client operations have a weight. Each passes it on to its cause, reduced at
//! every step, so that an election is explained by its votes and not by everything before it.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::report::scene::Scene;
use crate::report::scene::fields::EventFields;
use crate::report::scene::wording::{content, label};

/// The maximal number of events that are marked as causes.
const CAUSES_MAX: usize = 6;
/// The weight that is lost with each step back: within a node, over the network, and to the handler that set a timer.
const LOCAL_COST: u32 = 2;
const MESSAGE_COST: u32 = 10;
const TIMER_COST: u32 = 12;
/// The weight of steps of the story, and of events about the same entry or the same node as the violation.
const STORY_WEIGHT: u32 = 80;
const SAME_SUBJECT_WEIGHT: u32 = 38;
/// The weight of the requests and log entries of operations that are drawn.
const ENTRY_WEIGHT: u32 = 23;
/// The earlier operations of a client, and its retries, are not causes, so they lose all weight.
const RETRY_COST: u32 = 100;

/// The weights of events, and the events that led to the violation.
pub(in crate::report) struct Relevance {
    weights: SortedMap<u64, u32>,
    is_causal: SortedSet<u64>,
}

impl Relevance {
    pub fn of(scene: &Scene, facts: &[EventFields<'_>], operations: &[usize]) -> Self {
        let facts_by_event: SortedMap<u64, EventFields<'_>> =
            facts.iter().map(|it| (it.event(), *it)).collect();
        let causes = causes(scene, facts);
        // The first and the last event of a step are enough.
        let story_events =
            scene.story.iter().flat_map(|step| [step.events.first(), step.events.last()]);
        let story_events: SortedSet<u64> = story_events.flatten().copied().collect();
        let cause_facts: Vec<EventFields<'_>> =
            causes.iter().filter_map(|cause| facts_by_event.get(cause).copied()).collect();
        let ends: SortedSet<(u64, u64)> = operations
            .iter()
            .map(|&index| &scene.operations[index])
            .flat_map(|it| [(it.process, it.from_ns), (it.process, it.to_ns)])
            .collect();
        let requests = requests(facts, &ends);
        let of_requests = || facts.iter().filter(|fact| requests.contains(fact.text("request")));
        let entries: SortedSet<_> = of_requests()
            .filter(|fact| fact.claims("apply"))
            .filter_map(|fact| content(*fact))
            .collect();
        let mut last_arrivals = SortedMap::new();
        for fact in of_requests().filter(|fact| fact.kind() == "requested") {
            last_arrivals.insert(fact.text("request"), fact.event());
        }
        let start = scene.story.first().map_or(0, |step| step.at_ns);
        let start = ends.iter().map(|(_, at)| *at).fold(start, u64::min);
        let mut seen = SortedSet::new();
        let mut relevance = Self { weights: SortedMap::new(), is_causal: SortedSet::new() };
        let clients: SortedSet<&str> = scene
            .lanes
            .iter()
            .filter(|lane| !lane.group.is_empty())
            .map(|lane| &*lane.name)
            .collect();
        for fact in facts {
            let event = fact.event();
            let is_cause = causes.contains(&event);
            let is_related =
                cause_facts.iter().any(|it| are_related(*it, *fact)) && label(*fact).is_some();
            let own_weight = match () {
                () if is_cause => 100,
                () if fact.at() < start => 0,
                () if is_related => SAME_SUBJECT_WEIGHT,
                () if content(*fact).is_some_and(|it| entries.contains(it)) => ENTRY_WEIGHT,
                () if last_arrivals.get(fact.text("request")) == Some(&event) => ENTRY_WEIGHT,
                // Every replica of a participant claims its vote and its decision.
                () if fact.claims("agreement")
                    && content(*fact).is_none()
                    && seen.insert(fact.text("text")) =>
                {
                    ENTRY_WEIGHT
                }
                () => weight(*fact, &ends),
            };
            relevance.propagate(event, (own_weight, is_cause), &facts_by_event, &clients);
            // The steps of the story are drawn. Their causes are drawn only if they have their own weight.
            if story_events.contains(&event) {
                let weight = relevance.weights.entry(event).or_default();
                *weight = STORY_WEIGHT.max(*weight);
                // A note shows little without the message that led to it.
                if fact.kind() == "note" {
                    relevance.propagate(
                        fact.cause(),
                        (ENTRY_WEIGHT, false),
                        &facts_by_event,
                        &clients,
                    );
                }
            }
        }
        relevance
    }

    /// Passes the weight of an event on to its causes.
    fn propagate(
        &mut self,
        mut event: u64,
        (mut weight, mut is_causal): (u32, bool),
        facts_by_event: &SortedMap<u64, EventFields<'_>>,
        clients: &SortedSet<&str>,
    ) {
        while weight > 0 {
            let Some(fact) = facts_by_event.get(&event) else { return };
            let current = self.weights.entry(event).or_default();
            let is_new = is_causal && self.is_causal.insert(event);
            if *current >= weight && !is_new {
                return;
            }
            *current = weight.max(*current);
            let cost = match fact.kind() {
                "timer" => TIMER_COST,
                "delivered" => MESSAGE_COST,
                "sent" if clients.contains(fact.text("on")) => RETRY_COST,
                "operation" if fact.text("phase") == "invoke" => RETRY_COST,
                _ => LOCAL_COST,
            };
            // Neither setting a timer nor the earlier attempt of a client leads to a violation.
            is_causal &= cost < TIMER_COST;
            weight = weight.saturating_sub(cost);
            event = fact.cause();
        }
    }

    pub fn weight(&self, event: u64) -> u32 {
        self.weights.get(&event).copied().unwrap_or(0)
    }

    /// Whether an event led to the violation.
    pub fn is_causal(&self, event: u64) -> bool {
        self.is_causal.contains(&event)
    }
}

/// The requests of the operations with these ends.
fn requests<'a>(facts: &[EventFields<'a>], ends: &SortedSet<(u64, u64)>) -> SortedSet<&'a str> {
    let ends = facts.iter().filter(|fact| {
        fact.kind() == "operation" && ends.contains(&(fact.number("process"), fact.at()))
    });
    ends.map(|fact| fact.text("request")).collect()
}

/// Whether two claims are about the same log entry, or come from one node and are about the same other node.
fn are_related(one: EventFields<'_>, other: EventFields<'_>) -> bool {
    let index = one.number("index");
    let of_members = one.claims("membership") && other.claims("membership");
    // Matches "suspects n1" and "trusts n1", but not "names n1 leader of a view".
    let subject = |fact: EventFields<'_>| {
        fact.text("text").split_once(' ').map(|(_, subject)| subject.to_owned())
    };
    index > 0 && index == other.number("index") && one.number("group") == other.number("group")
        || of_members && one.text("on") == other.text("on") && subject(one) == subject(other)
}

/// The direct causes of the violation; without any, the last event before it.
fn causes(scene: &Scene, facts: &[EventFields<'_>]) -> SortedSet<u64> {
    if !scene.causes.is_empty() {
        return scene.causes.iter().copied().take(CAUSES_MAX).collect();
    }
    let is_visible =
        |fact: &&EventFields<'_>| fact.kind() == "operation" || label(**fact).is_some();
    let last = facts.iter().rev().find(is_visible);
    last.filter(|_| !scene.violation.is_empty()).map(|fact| fact.event()).into_iter().collect()
}

/// The weight that an event has by itself.
fn weight(fact: EventFields<'_>, ends: &SortedSet<(u64, u64)>) -> u32 {
    match (fact.kind(), fact.text("claim"), fact.text("role")) {
        ("operation", ..) if ends.contains(&(fact.number("process"), fact.at())) => 60,
        ("claim", "role", "leader") => 42,
        ("claim", "role", "candidate") | ("claim", "vote", _) => 21,
        ("claim", "lease", _) if !fact.text("text").starts_with("accepts") => 21,
        ("claim", "recovered", _) if fact.number("index") > 0 => 21,
        ("delivered", ..) if fact.is_late() => 20,
        (
            "stopped" | "started" | "paused" | "resumed" | "wiped" | "disk-lost" | "disk-suspect"
            | "disk",
            ..,
        ) if label(fact).is_some() => 50,
        _ => 0,
    }
}
