//! The end of an action in the playground: what it means for the clients, and why.
//!
//! An *action* is a click of the user, such as a fault or a request. `Overview::branches` has the
//! period of each action, and only the last one is described.
//!
//! The cluster changes while the animation goes on. So a sentence about a request has the facts of
//! the time of that request, and any other sentence has those of the last frame.

use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::Endpoint;
use elara_base::trace::index::TracedOperation;
use elara_base::words::{join_list, operations};
use elara_run::report::Overview;

use crate::animation::Script;
use crate::narrative::requests::UserRequest;

/// The pattern with which a write needs a majority.
const MAJORITY_QUORUM: &str = "majority-quorum";

/// The sentences of the last frame, without full stops; none if the run has no action.
pub(super) fn sentences(script: &Script<'_>) -> Vec<String> {
    let overview = &script.run.overview;
    if overview.branches.is_empty() {
        return Vec::new();
    }

    if let Some(request) = request(script) {
        let mut sentences = vec![outcome(script, &request)];
        sentences.extend(request.describe_other_nodes(script.end, &script.words));
        sentences.extend(circumstances(script, &request.operation));
        return sentences;
    }

    let cluster = Connectivity { overview, at: script.end };
    if needs_majority(script) {
        return vec![cluster.majority(script)];
    }
    let absent =
        cluster.absent_nodes().map(|names| format!("The cluster has to do without {names}"));
    absent.into_iter().chain(["Send a read or a write to see what a client gets".into()]).collect()
}

/// The user's latest request, unless it was over before the last action. The scenario's own
/// operations are not the user's.
pub(super) fn request<'a>(script: &Script<'a>) -> Option<UserRequest<'a>> {
    let overview = &script.run.overview;
    let action = overview.branches.last()?;
    let request = UserRequest::all(overview, script.words.index()).pop()?;
    request.operation.ended().is_none_or(|end| end.at >= action.start).then_some(request)
}

/// A sentence that says what the client knows about a request in the last frame.
fn outcome(script: &Script<'_>, request: &UserRequest<'_>) -> String {
    let by_node = |preposition| match request.answered_by {
        Some(node) => format!(" {preposition} {}", script.words.node(node)),
        None => String::new(),
    };

    let request = &request.operation;
    let invoked = &request.invoked.operation;
    let outcome = match request.ended().filter(|end| end.at <= script.end) {
        Some(end) if end.phase == Phase::Ok => match operations::answer(invoked, &end.operation) {
            Some(answer) => format!("was answered{}: {answer}", by_node("by")),
            None => format!("succeeded{}", by_node("at")),
        },
        Some(end) if end.phase == Phase::Fail => format!("failed ({})", end.reason),
        Some(_) if invoked.is_read() => "got no result".to_owned(),
        Some(_) => {
            "has an unknown outcome: it may have taken effect, or may do so later".to_owned()
        }
        None => "has no answer yet, so its outcome is unknown".to_owned(),
    };

    let client = script.words.client(request.invoked.client);
    format!("Your request, {client}'s {}, {outcome}", operations::noun(invoked))
}

/// A sentence about the cluster at the time of a request, if that explains its outcome.
fn circumstances(script: &Script<'_>, request: &TracedOperation<'_>) -> Option<String> {
    let overview = &script.run.overview;
    let success = request.succeeded().filter(|end| end.at <= script.end);
    let (when, at) = match success {
        Some(end) => ("At the answer", end.at),
        None => ("When it was sent", request.begin.at),
    };
    let cluster = Connectivity { overview, at };
    if !needs_majority(script) {
        return Some(format!("{when}, the cluster had to do without {}", cluster.absent_nodes()?));
    }

    // A request can fail in spite of a majority, as during an election. Some reads need none.
    let size = overview.cluster.size();
    let own = cluster.side_of(request.invoked.client);
    let has_majority = own > size / 2;
    let majority = if has_majority { "a majority" } else { "no majority" };
    let client = script.words.client(request.invoked.client);
    (has_majority == success.is_some())
        .then(|| format!("{when}, the side of {client} had {own} of {size} nodes: {majority}"))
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

    /// The best quorum of the nodes that a client reaches.
    fn side_of(&self, client: ClientId) -> usize {
        // Among the endpoints, the clients follow the nodes.
        self.replicas(self.reached_by(Endpoint(self.overview.cluster.size() as u32 + client.0)))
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

        for client in (0..self.overview.clients.len() as u32).map(ClientId) {
            let own = self.side_of(client);
            if own <= size / 2 {
                let client = script.words.client(client);
                return format!(
                    "The side of {client} has {own} of {size} nodes: no majority, so no write \
                     commits there"
                );
            }
        }
        format!("With {most} of {size} nodes there is a majority, which is enough to commit")
    }

    /// The names of the nodes that are down or paused, if there are any.
    fn absent_nodes(&self) -> Option<String> {
        let absent = self.overview.cluster.nodes().filter(|&node| !self.runs(node));
        let names: Vec<String> = absent.map(|node| self.overview.name(node)).collect();
        (!names.is_empty()).then(|| join_list(names))
    }
}
