//! Weighs how relevant each event is for the violation.
//!
//! The evidence, the steps of the explanation, leaders and client operations have a weight. Each
//! passes it on to its cause, reduced at every step, so that an election is explained by its votes
//! and not by everything before it.

use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_run::report::{Agreement, Claim, Fact, Membership, Phase, Role};

use crate::scene::events::position;
use crate::scene::{Scene, SceneEvent};

/// The maximal number of events that are marked as causes.
const CAUSES_MAX: usize = 6;
/// The weight that is lost with each step back: within a node, over the network, and to the handler
/// that set a timer.
const LOCAL_COST: u32 = 2;
const MESSAGE_COST: u32 = 10;
const TIMER_COST: u32 = 12;
/// The weight of steps of the explanation, and of events about the same entry or the same node as
/// the violation.
const EXPLANATION_WEIGHT: u32 = 80;
const SAME_SUBJECT_WEIGHT: u32 = 38;
/// The weight of the requests and log entries of operations that are drawn.
const ENTRY_WEIGHT: u32 = 23;
/// The earlier operations of a client, and its retries, are not causes, so they lose all weight.
const RETRY_COST: u32 = 100;

/// The weights of events, and the events that led to the violation, both by position in the scene.
pub(crate) struct Relevance<'a> {
    events: &'a [SceneEvent],
    pub weights: Vec<u32>,
    pub is_causal: Vec<bool>,
}

impl<'a> Relevance<'a> {
    /// `events` are the first events of the scene, and `operations` the indices of the operations
    /// that are drawn.
    pub fn of(scene: &Scene, events: &'a [SceneEvent], operations: &[usize]) -> Self {
        // Without a mistake, the chains of causes end at the evidence.
        let causes: Vec<u64> = match &scene.causes[..] {
            [] => scene.evidence_events().rev().take(CAUSES_MAX).collect(),
            causes => causes.iter().copied().take(CAUSES_MAX).collect(),
        };
        let cause_events: Vec<&SceneEvent> =
            causes.iter().filter_map(|it| scene.event(*it)).collect();
        // The first and the last event of a step are enough.
        let explanation_events =
            scene.explanation.iter().flat_map(|step| [step.events.first(), step.events.last()]);
        let explanation_events: SortedSet<u64> = explanation_events.flatten().copied().collect();
        let operations = operations.iter().map(|&index| &scene.operations[index]);
        let requests: Vec<RequestId> = operations.clone().map(|it| it.request).collect();
        let (mut entries, mut last_arrivals) = (SortedSet::new(), SortedMap::new());
        for it in events {
            match it.event.fact {
                Fact::Claimed(Claim::Apply { digest, request: Some(request), .. })
                    if requests.contains(&request) =>
                {
                    entries.insert(digest);
                }
                Fact::Requested(request) if requests.contains(&request) => {
                    last_arrivals.insert(request, it.number());
                }
                _ => {}
            }
        }
        let start = scene.explanation.first().map_or(0, |step| step.at_ns);
        let start = operations.map(|it| it.from_ns).fold(start, u64::min);
        let mut seen = SortedSet::new();
        let (weights, is_causal) = (vec![0; events.len()], vec![false; events.len()]);
        let mut relevance = Self { events, weights, is_causal };
        for (index, it) in events.iter().enumerate() {
            let is_cause = causes.contains(&it.number());
            let is_related =
                it.is_step_of_node() && cause_events.iter().any(|of| are_related(of, it));
            let own_weight = match &it.event.fact {
                _ if is_cause => 100,
                _ if it.at_ns() < start => 0,
                _ if is_related => SAME_SUBJECT_WEIGHT,
                _ if it.entry().is_some_and(|it| entries.contains(&it)) => ENTRY_WEIGHT,
                Fact::Requested(of) if last_arrivals.get(of) == Some(&it.number()) => ENTRY_WEIGHT,
                // Every replica of a participant claims its vote and its decision.
                _ if commit_step(it).is_some_and(|step| seen.insert(step)) => ENTRY_WEIGHT,
                Fact::History(history) if requests.contains(&history.request) => 60,
                _ => weight(it),
            };
            relevance.propagate(it.number(), own_weight, is_cause);
            // The steps of the explanation are drawn. Their causes are drawn only if they have
            // their own weight.
            if explanation_events.contains(&it.number()) {
                relevance.weights[index] = EXPLANATION_WEIGHT.max(relevance.weights[index]);
                // A note shows little without the message that led to it.
                if let Fact::Note(_) = it.event.fact {
                    relevance.propagate(it.event.cause, ENTRY_WEIGHT, false);
                }
            }
        }
        relevance
    }

    /// Passes the weight of an event on to its causes.
    fn propagate(&mut self, mut number: u64, mut weight: u32, mut is_causal: bool) {
        while weight > 0 {
            let Some(index) = position(self.events, number) else { return };
            if self.weights[index] >= weight && (self.is_causal[index] || !is_causal) {
                return;
            }
            self.is_causal[index] |= is_causal;
            self.weights[index] = weight.max(self.weights[index]);
            let event = &self.events[index].event;
            let cost = match &event.fact {
                Fact::TimerFired { .. } => TIMER_COST,
                Fact::Delivered { .. } => MESSAGE_COST,
                Fact::Sent { .. } if event.node.is_none() => RETRY_COST,
                Fact::History(history) if history.phase == Phase::Invoke => RETRY_COST,
                _ => LOCAL_COST,
            };
            // Neither setting a timer nor the earlier attempt of a client leads to a violation.
            is_causal &= cost < TIMER_COST;
            weight = weight.saturating_sub(cost);
            number = event.cause;
        }
    }
}

/// Identifies a step of an atomic commitment, whichever replica claims it: its transaction, its
/// phase and its participant.
fn commit_step(event: &SceneEvent) -> Option<(u64, u8, u64)> {
    let Claim::Agreement(claim) = event.claim()? else { return None };
    match claim {
        Agreement::Began { transaction, .. } => Some((transaction, 0, 0)),
        Agreement::Voted { transaction, participant, .. } => Some((transaction, 1, participant)),
        Agreement::Decided { transaction, participant, .. } => Some((transaction, 2, participant)),
        _ => None,
    }
}

/// Whether two claims are about the same log entry, or are opinions of one node about the same
/// other node.
fn are_related(one: &SceneEvent, other: &SceneEvent) -> bool {
    let index = |it: &SceneEvent| match it.claim()? {
        Claim::Append { index, .. }
        | Claim::Apply { index, .. }
        | Claim::Commit { index }
        | Claim::Durable { index }
        | Claim::Shown { index, .. }
        | Claim::Snapshot { index, .. }
        | Claim::Truncate { from: index }
        | Claim::Recovered { last: index, .. } => (index.0 > 0).then_some((it.event.group, index)),
        _ => None,
    };
    let watched = |it: &SceneEvent| match it.claim()? {
        Claim::Membership(Membership::Thinks { of, .. }) => Some((it.lane, of)),
        _ => None,
    };
    index(one).is_some_and(|it| index(other) == Some(it))
        || watched(one).is_some_and(|it| watched(other) == Some(it))
}

/// The weight that an event has by itself.
fn weight(it: &SceneEvent) -> u32 {
    match it.event.fact {
        Fact::Claimed(Claim::Role { role: Role::Leader, .. }) => 42,
        Fact::Claimed(
            Claim::Role { role: Role::Candidate, .. }
            | Claim::Vote { .. }
            | Claim::LeaseHeld { .. }
            | Claim::LeaseEnded { .. },
        ) => 21,
        Fact::Claimed(Claim::Recovered { last, .. }) if last.0 > 0 => 21,
        Fact::Delivered { .. } if it.is_late => 20,
        Fact::Claimed(_) | Fact::Note(_) => 0,
        // Stops, restarts and the faults of disks.
        _ if it.is_step_of_node() => 50,
        _ => 0,
    }
}
