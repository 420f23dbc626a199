//! The end of an action in the playground: what it means for the clients, and why.
//!
//! An *action* is a click of the user, such as a fault or a request. `Overview::branches` has the
//! period of each action, and only the last one is described.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::Endpoint;
use elara_base::trace::index::TracedOperation;
use elara_base::words::join_list;
use elara_run::report::Overview;

use crate::animation::Script;

/// The pattern with which a write needs a majority.
const MAJORITY_QUORUM: &str = "majority-quorum";

/// The sentences, without full stops; none if the run has no action.
pub(super) fn sentences(script: &Script<'_>) -> Vec<String> {
    let overview = &script.run.overview;
    let Some(action) = overview.branches.last() else { return Vec::new() };
    // The last moment before the faults are healed.
    let at = Instant::from_nanos(action.end.as_nanos().saturating_sub(1));
    let cluster = Connectivity { overview, at };

    let request = script.words.index().operations().iter().find(|operation| {
        let is_of_client = operation.invoked.client.index() < overview.clients.len();
        is_of_client && (action.start..at).contains(&operation.begin.at)
    });
    let mut sentences = Vec::from_iter(request.map(|request| outcome(script, request, at)));
    if needs_majority(script) {
        sentences.push(cluster.majority(script));
    } else {
        sentences.extend(cluster.absent_nodes());
    }

    if request.is_none() && !needs_majority(script) {
        sentences.push("Send a read or a write to see what a client gets".to_owned());
    }
    sentences
}

/// A sentence that says whether the request has succeeded by `at`.
fn outcome(script: &Script<'_>, request: &TracedOperation<'_>, at: Instant) -> String {
    let has_succeeded = request.succeeded().is_some_and(|end| end.at <= at);
    let client = script.words.client(request.invoked.client);
    let outcome = if has_succeeded { "succeeds" } else { "does not succeed" };
    format!("The {} of {client} {outcome}", request.invoked.operation.function)
}

/// Whether all nodes are replicas of one log, which commits with a majority of them.
fn needs_majority(script: &Script<'_>) -> bool {
    let run = script.run;
    let mut replicas = SortedSet::new();
    for event in script.trace() {
        if let Some((node, Claim::Role { .. })) = event.claim() {
            replicas.insert(node);
        }
    }

    run.without.is_empty()
        && run
            .overview
            .system
            .as_ref()
            .is_some_and(|system| system.presentation.patterns.contains(&MAJORITY_QUORUM))
        && !script.words.index().has_groups()
        && replicas.len() == run.overview.cluster.size()
}

/// The running nodes and their links, at one moment.
struct Connectivity<'a> {
    overview: &'a Overview,
    at: Instant,
}

impl Connectivity<'_> {
    fn runs(&self, node: NodeId) -> bool {
        self.overview.health.absence(node, self.at).is_none()
    }

    /// The running nodes that a node or a client reaches.
    fn reached_by(&self, end: Endpoint) -> impl Iterator<Item = NodeId> {
        let severed = self.overview.health.severed(self.at);
        self.overview.cluster.nodes().filter(move |&node| {
            self.runs(node) && severed.is_none_or(|links| !links.separates(end, node.into()))
        })
    }

    /// The most running nodes that any of `candidates` reaches, itself included: the best quorum
    /// that a leader among them could have.
    fn replicas(&self, candidates: impl Iterator<Item = NodeId>) -> usize {
        candidates.map(|leader| self.reached_by(leader.into()).count()).max().unwrap_or(0)
    }

    /// A sentence that says whether writes can commit: nowhere, not on some client's side, or
    /// everywhere.
    fn majority(&self, script: &Script<'_>) -> String {
        let cluster = &self.overview.cluster;
        let size = cluster.size();
        let most = self.replicas(cluster.nodes().filter(|&node| self.runs(node)));
        if most <= size / 2 {
            return format!(
                "With {most} of {size} nodes there is no majority, so no write commits"
            );
        }

        for client in 0..self.overview.clients.len() as u32 {
            // Among the endpoints, the clients follow the nodes.
            let own = self.replicas(self.reached_by(Endpoint(size as u32 + client)));
            if own <= size / 2 {
                let client = script.words.client(ClientId(client));
                return format!(
                    "The side of {client} has {own} of {size} nodes: no majority, so no write \
                     commits there"
                );
            }
        }
        format!("With {most} of {size} nodes there is a majority, which is enough to commit")
    }

    fn absent_nodes(&self) -> Option<String> {
        let absent = self.overview.cluster.nodes().filter(|&node| !self.runs(node));
        let names: Vec<String> = absent.map(|node| self.overview.name(node)).collect();
        (!names.is_empty()).then(|| format!("The cluster has to do without {}", join_list(names)))
    }
}
