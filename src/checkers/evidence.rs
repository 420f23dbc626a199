//! A violation, and the facts that prove it. Facts refer to their events and violations to their requests, so reports find both
//! without parsing sentences.

use std::fmt;

use crate::kernel::ids::{ClientId, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::trace::{Event, Moment};

/// A violated property, found by a checker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violation {
    /// When it became visible.
    pub at: Instant,
    /// The problem, in a sentence that names nodes, indices and values.
    pub message: String,
    /// The facts that prove it, in order.
    pub evidence: Vec<Evidence>,
    /// The client requests involved, the most important one first.
    pub requests: Vec<RequestId>,
    /// The events of two facts that contradict each other, if that is the violation.
    pub contradiction: Option<(u64, u64)>,
}

impl Violation {
    /// A violation that became visible at `at`.
    #[must_use]
    pub fn new(at: impl Into<Instant>, message: impl Into<String>) -> Self {
        Self { at: at.into(), message: message.into(), ..Self::default() }
    }

    /// Adds a fact. Pass the event itself, or [`Evidence::new`] with the [`Moment`] of an earlier event, so that reports can show
    /// the event.
    #[must_use]
    pub fn because(mut self, fact: impl Into<Evidence>) -> Self {
        self.evidence.push(fact.into());
        self
    }

    /// Adds several facts, in order.
    #[must_use]
    pub(crate) fn because_all(mut self, facts: impl IntoIterator<Item: Into<Evidence>>) -> Self {
        self.evidence.extend(facts.into_iter().map(Into::into));
        self
    }

    /// Adds two facts that contradict each other.
    #[must_use]
    pub fn because_both(mut self, one: impl Into<Evidence>, other: impl Into<Evidence>) -> Self {
        let (one, other) = (one.into(), other.into());
        self.contradiction = one.event.zip(other.event);
        self.because(one).because(other)
    }

    /// The facts as lines of text.
    #[must_use]
    pub fn facts(&self) -> Vec<String> {
        self.evidence.iter().map(ToString::to_string).collect()
    }

    /// Adds a client request that is involved.
    #[must_use]
    pub fn about(mut self, request: RequestId) -> Self {
        self.requests.push(request);
        self
    }
}

/// A node or a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    /// A node.
    Node(NodeId),
    /// A client.
    Client(ClientId),
}

impl From<NodeId> for Actor {
    fn from(node: NodeId) -> Self {
        Self::Node(node)
    }
}

impl From<ClientId> for Actor {
    fn from(client: ClientId) -> Self {
        Self::Client(client)
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            Self::Client(client) => client.fmt(f),
        }
    }
}

/// A fact that proves a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// When it happened, if at a single moment.
    pub at: Option<Instant>,
    /// The number of its event, if there is one.
    pub event: Option<u64>,
    /// The node or client that acted, if there is one.
    pub actor: Option<Actor>,
    /// The request of the operation involved, if there is one.
    pub request: Option<RequestId>,
    /// The fact: a clause such as `leads generation 3` if `actor` is known, otherwise a sentence.
    pub text: String,
}

impl Evidence {
    /// An action of a node or client at the moment of an event.
    #[must_use]
    pub fn new(moment: Moment, actor: impl Into<Actor>, text: impl fmt::Display) -> Self {
        Self { event: Some(moment.event), ..Self::at(moment.at, actor, text) }
    }

    /// The fact without its time.
    #[must_use]
    pub fn clause(&self) -> String {
        self.actor.map_or_else(|| self.text.clone(), |actor| format!("{actor} {}", self.text))
    }

    /// An action of a node or client that has no event.
    #[must_use]
    pub fn at(at: Instant, actor: impl Into<Actor>, text: impl fmt::Display) -> Self {
        let (actor, text) = (Some(actor.into()), text.to_string());
        Self { at: Some(at), actor, text, ..Self::default() }
    }

    /// Adds the request of the operation involved.
    #[must_use]
    pub const fn about(mut self, request: RequestId) -> Self {
        self.request = Some(request);
        self
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(at) = self.at {
            write!(f, "{at} ")?;
        }
        f.write_str(&self.clause())
    }
}

impl From<String> for Evidence {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}

impl From<&Event> for Evidence {
    fn from(event: &Event) -> Self {
        Self {
            at: Some(event.at),
            event: Some(event.number),
            actor: event.node.map(Actor::Node),
            text: event.sentence(),
            request: None,
        }
    }
}
