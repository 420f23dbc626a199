//! The conditions of nodes that last over several steps: cuts, stalls, pauses and downtimes.

use std::sync::Arc;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Endpoint, Event, Fact, LinkSet, Stage};
use elara_base::words::{Words, join_list};
use elara_run::report::RunReport;
use elara_simulation::steps::plan::{PlayedStep, SYNC_WORK, Step};
use serde::Serialize;

/// A condition of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Condition {
    lane: usize,
    /// `down`, `paused`, `cut` or `stall`.
    kind: &'static str,
    /// The predicate of a sentence about the node, such as `cannot reach n2`.
    text: String,
}

/// Follows the conditions through a run.
pub(super) struct Conditions<'a> {
    run: &'a RunReport,
    words: &'a Words<'a>,
    /// The events and the steps that are still to come.
    events: &'a [Event],
    steps: &'a [PlayedStep],
    /// The nodes that are `down` or `paused`.
    absent: SortedMap<NodeId, &'static str>,
    severed: Option<&'a Arc<LinkSet>>,
    stalls: Vec<(NodeId, &'a str)>,
}

impl<'a> Conditions<'a> {
    pub fn of(run: &'a RunReport, words: &'a Words<'a>) -> Self {
        Self {
            run,
            words,
            events: &run.recording.trace,
            steps: run.overview.played.steps.as_deref().unwrap_or_default(),
            absent: SortedMap::new(),
            severed: None,
            stalls: Vec::new(),
        }
    }

    /// The conditions after the event with this number, and after this many listed steps. Neither
    /// may be less than in the previous call.
    pub fn after(&mut self, last_event: u64, steps: usize) -> Vec<Condition> {
        let all_steps = self.run.overview.played.steps.as_ref().map_or(0, Vec::len);
        while all_steps - self.steps.len() < steps
            && let Some(played) = self.steps.split_off_first()
        {
            self.take_step(&played.step);
        }
        while let [event, later @ ..] = self.events
            && event.number <= last_event
        {
            self.observe(event);
            self.events = later;
        }

        self.run.overview.cluster.nodes().flat_map(|node| self.of_node(node)).collect()
    }

    fn take_step(&mut self, step: &'a Step) {
        match step {
            Step::Stall { node, work } => self.stalls.push((*node, work)),
            Step::Resume { node, work, is_once: false } => {
                self.stalls.retain(|stall| *stall != (*node, &**work));
            }
            Step::Restart { node, .. } => self.stalls.retain(|(stalled, _)| stalled != node),
            _ => {}
        }
    }

    fn observe(&mut self, event: &'a Event) {
        match (&event.fact, event.node) {
            (Fact::Severed(links), _) => self.severed = Some(links),
            (Fact::PhaseBegan(Stage::Recovery), _) => self.stalls.clear(),
            (Fact::Stopped(_), Some(node)) => _ = self.absent.insert(node, "down"),
            (Fact::Paused, Some(node)) => _ = self.absent.insert(node, "paused"),
            (Fact::Started { .. } | Fact::Resumed, Some(node)) => _ = self.absent.remove(&node),
            _ => {}
        }
    }

    fn of_node(&self, node: NodeId) -> Vec<Condition> {
        let condition = |kind, text| Condition { lane: node.index(), kind, text };
        if let Some(&kind) = self.absent.get(&node) {
            return vec![condition(kind, format!("is {kind}"))];
        }

        let mut conditions = Vec::new();
        for (_, work) in self.stalls.iter().filter(|(stalled, _)| *stalled == node) {
            let work = if *work == SYNC_WORK { "fsyncs" } else { work };
            conditions.push(condition("stall", format!("has stalled {work}")));
        }

        let mut peers = self.run.overview.cluster.nodes().collect::<Vec<_>>();
        let is_cut = |peer: &NodeId| {
            self.severed.is_some_and(|links| links.contains(Endpoint(node.0), Endpoint(peer.0)))
        };
        peers.retain(|peer| *peer != node && is_cut(peer));
        if !peers.is_empty() {
            let names = join_list(peers.into_iter().map(|peer| self.words.node(peer)).collect());
            conditions.push(condition("cut", format!("cannot reach {names}")));
        }
        conditions
    }
}
