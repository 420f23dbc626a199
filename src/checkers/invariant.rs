//! Invariants over the memory of all nodes: closures that hold *always*, *eventually* or
//! *sometimes*.
//!
//! The event loop shows the nodes to each invariant after every handler. A handler runs in one
//! call, so an invariant sees its result even if a crash later cuts it short. That state is one
//! which the node would have reached with a faster disk, so it must be safe too.
//!
//! Looking changes no event: a run has the same digest with and without invariants.

use std::any::Any;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};

use elara_base::node::hosted::panic_text;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Moment};
use elara_base::words::format_duration;

use crate::checker_set::BuiltInChecker;
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

/// A running node, and its memory.
pub type NodeMemory<'a> = (NodeId, &'a dyn Any);

/// The memory of the running nodes, in the order of their ids. A node that is down has no memory,
/// so it is missing; so is one that has not started yet.
pub struct NodeStates<'a, N> {
    nodes: &'a [NodeMemory<'a>],
    node_type: PhantomData<&'a N>,
}

impl<'a, N: 'static> NodeStates<'a, N> {
    /// Each node.
    pub fn iter(&self) -> impl Iterator<Item = &'a N> + use<'a, N> {
        self.with_ids().map(|(_, node)| node)
    }

    /// Each node, with its id. In the text of an error, an id becomes the node's name.
    pub fn with_ids(&self) -> impl Iterator<Item = (NodeId, &'a N)> + use<'a, N> {
        let typed = |node: &'a dyn Any| node.downcast_ref().expect("all nodes have one type");
        self.nodes.iter().map(move |&(id, node)| (id, typed(node)))
    }

    /// Each ordered pair of two different nodes: both `(a, b)` and `(b, a)`.
    pub fn pairs(&self) -> impl Iterator<Item = (&'a N, &'a N)> {
        self.with_ids().flat_map(|(id, one)| {
            let others = self.with_ids().filter(move |(other, _)| *other != id);
            others.map(move |(_, other)| (one, other))
        })
    }

    /// The node with this id, if it runs.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&'a N> {
        self.with_ids().find_map(|(other, node)| (other == id).then_some(node))
    }
}

/// The result of an invariant's closure: a `bool`, a `Result` whose error describes the problem,
/// or `()` if the closure uses `assert!`.
pub trait InvariantResult {
    /// The problem if the invariant is false. The text may be empty.
    fn problem(self) -> Option<String>;
}

impl InvariantResult for bool {
    fn problem(self) -> Option<String> {
        (!self).then(String::new)
    }
}

impl InvariantResult for Result<(), String> {
    fn problem(self) -> Option<String> {
        self.err()
    }
}

impl InvariantResult for () {
    fn problem(self) -> Option<String> {
        None
    }
}

/// Returns the problem if the invariant is false.
type Condition = Box<dyn FnMut(&[NodeMemory<'_>]) -> Option<String>>;

/// A named closure over the memory of all nodes.
pub struct Invariant {
    /// Its name, and when it must hold.
    pub property: Property,
    /// Each run gets its own copy of the closure, which may remember earlier states.
    new_condition: Box<dyn Fn() -> Condition + Send + Sync>,
}

impl Invariant {
    /// An invariant of nodes of the type `N`. If `holds` panics, the invariant is false.
    pub fn new<N: 'static, R: InvariantResult>(
        name: &'static str,
        when: When,
        holds: impl FnMut(&NodeStates<'_, N>) -> R + Clone + Send + Sync + 'static,
    ) -> Self {
        let new_condition = move || -> Condition {
            let mut holds = holds.clone();
            Box::new(move |nodes| holds(&NodeStates { nodes, node_type: PhantomData }).problem())
        };
        Self { property: Property::new(name, when), new_condition: Box::new(new_condition) }
    }

    /// The checker for one run.
    pub(super) fn checker(&self) -> InvariantChecker {
        let (Property { name, when, .. }, condition) = (self.property, (self.new_condition)());
        InvariantChecker { name, when, condition, has_held: false, false_since: None }
    }
}

/// The nodes at one moment of a run.
#[derive(Clone, Copy)]
pub struct Inspection<'a> {
    /// The time, and the event that the last handler has handled.
    pub moment: Moment,
    /// The node of that handler; `None` if the simulation itself has acted.
    pub handled_by: Option<NodeId>,
    /// The running nodes.
    pub nodes: &'a [NodeMemory<'a>],
}

pub(super) struct InvariantChecker {
    name: &'static str,
    when: When,
    condition: Condition,
    has_held: bool,
    /// If it is false now: since when, and the latest problem.
    false_since: Option<(Instant, String)>,
}

impl InvariantChecker {
    fn evaluate(&mut self, at: Instant, nodes: &[NodeMemory<'_>]) {
        // Almost any statement about all of no nodes is true.
        if nodes.is_empty() {
            return;
        }
        let result = catch_unwind(AssertUnwindSafe(|| (self.condition)(nodes)));
        let problem = result.unwrap_or_else(|panic| {
            Some(panic_text(&*panic).lines().map(str::trim).collect::<Vec<_>>().join("; "))
        });
        self.has_held |= problem.is_none();
        let since = self.false_since.as_ref().map_or(at, |(since, _)| *since);
        self.false_since = problem.map(|problem| (since, problem));
    }

    /// It must have held in the quiet phase, and must not have become false for good afterwards.
    /// It need not hold at the very end, because clients are still at work then.
    fn finish_eventually(&self, end: Instant, run: &RunState) -> Verdict {
        let Some((since, problem)) = &self.false_since else {
            return Verdict::ok_if(self.has_held, "no node ran in the quiet phase");
        };
        let (name, time) = (self.name, format_duration(end.since(*since)));
        let state = format!("`{name}` has been false for {time} after the faults");
        let recovery = run.options.progress_within;
        if run.quiet.overdue(run.quiet.last_node_back().max(*since), recovery, end) {
            Verdict::Violation(Violation::new(end, with_problem(state, problem)))
        } else if self.has_held {
            Verdict::Ok
        } else {
            let recovery = format_duration(recovery);
            Verdict::Unknown(format!(
                "it has not held yet, but the system has {recovery} to recover; raise `quiet`"
            ))
        }
    }
}

impl BuiltInChecker for InvariantChecker {
    fn observe(&mut self, _: &Event, _: &RunState) -> Result<(), Violation> {
        Ok(())
    }

    fn inspect(&mut self, inspection: Inspection<'_>, run: &RunState) -> Result<(), Violation> {
        let Inspection { moment, handled_by, nodes } = inspection;
        match (self.when, handled_by) {
            (When::Always, Some(node)) => {
                self.evaluate(moment.at, nodes);
                if let Some((_, problem)) = &self.false_since {
                    let message = format!("`{}` is false after a step of {node}", self.name);
                    let violation = Violation::new(moment, with_problem(message, problem));
                    return Err(violation.because(Evidence::breaks(moment, node, self.name)));
                }
            }
            (When::Eventually, _) if run.quiet.has_begun() => {
                let healed = nodes.iter().filter(|(node, _)| run.quiet.live_since(*node).is_some());
                self.evaluate(moment.at, &healed.copied().collect::<Vec<_>>());
            }
            (When::Sometimes, Some(_)) if !self.has_held => {
                self.evaluate(moment.at, nodes);
            }
            _ => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        match self.when {
            When::Always => Verdict::ok_if(self.has_held, "no node ran"),
            When::Eventually => self.finish_eventually(end, run),
            When::Sometimes => Verdict::ok_if(self.has_held, "it was never true"),
        }
    }
}

fn with_problem(message: String, problem: &str) -> String {
    if problem.is_empty() { message } else { format!("{message}: {problem}") }
}
