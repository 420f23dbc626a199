//! Actions: typed inputs that the seed draws for a node, such as a leader transfer.
//!
//! Scenarios name an action by its `Debug` text, as they name a timer. Its type needs no parser for
//! that: the user's generator is only ever called with one of [`DRAWS`] numbered random streams,
//! and a text is found by trying the first [`SEARCHED_DRAWS`] in order. The name of an action that
//! none of those yields ends with the number of its stream, as in `Put(7777) #88123`. An action
//! that the generator no longer yields, for example because the shrinker has removed the node that
//! it names, cannot happen.

use std::fmt::Debug;

use crate::node::Node;
use crate::node::context::Context;
use crate::node::mistake::Mistake;
use crate::primitives::ids::NodeId;
use crate::primitives::names::interned;
use crate::primitives::random::{Purpose, Stream};
use crate::primitives::sorted::SortedMap;

/// The number of random streams with which a generator is called. Names are interned, so this
/// bounds the memory of a long search whose actions are all different.
const DRAWS: u64 = 1 << 20;

/// The streams among which a text is searched. More would slow down each run of such actions.
const SEARCHED_DRAWS: u64 = 4_096;

/// Separates the text of an action from the number of its stream.
const DRAW_MARK: &str = " #";

/// Draws an action for a node.
type DrawAction<N> = dyn Fn(NodeId, &mut Stream) -> Box<dyn DrawnAction<N>>;

/// An action, with its handler.
pub trait DrawnAction<N: Node>: Debug {
    /// Which of its node's generators has drawn it.
    fn generator(&self) -> usize;

    /// Whether it may hinder progress, so that it must end with the faults.
    fn is_disruptive(&self) -> bool;

    /// Calls the handler.
    fn perform(self: Box<Self>, node: &mut N, ctx: &mut Context<'_, N>);
}

/// The actions of the nodes of one kind.
pub struct Actions<N> {
    draw: Box<DrawAction<N>>,
    tables: SortedMap<NodeId, ActionTable>,
}

/// The actions that have been generated for one node so far.
#[derive(Default)]
struct ActionTable {
    /// For each text, the number of the first draw that yields it.
    draws: SortedMap<String, u64>,
    next_draw: u64,
}

impl<N: Node> Actions<N> {
    /// The actions that this generator yields.
    #[must_use]
    pub fn new(draw: impl Fn(NodeId, &mut Stream) -> Box<dyn DrawnAction<N>> + 'static) -> Self {
        Self { draw: Box::new(draw), tables: SortedMap::new() }
    }

    /// The name of a random action. `word` is a random number.
    pub(super) fn choose(&mut self, node: NodeId, word: u64) -> &'static str {
        let draw = word % DRAWS;
        let action = self.generate(node, draw);
        let text = format!("{action:?}");
        let Some(first) = self.search(node, &text) else {
            return interned(&format!("{text}{DRAW_MARK}{draw}"));
        };

        // If two actions had the same text, one of their handlers would never run.
        if first.generator() != action.generator() {
            Mistake::raise(format!(
                "two calls of `action` yield the text `{text}`; give each action a type of its own"
            ));
        }
        interned(&text)
    }

    /// Whether [`choose`](Self::choose) gives a disruptive action for this number.
    pub(super) fn is_disruptive(&self, node: NodeId, word: u64) -> bool {
        self.generate(node, word % DRAWS).is_disruptive()
    }

    /// The action with this name, if the generator yields one.
    pub(super) fn find(&mut self, node: NodeId, name: &str) -> Option<Box<dyn DrawnAction<N>>> {
        let numbered = name.rsplit_once(DRAW_MARK).and_then(|(text, draw)| {
            let action = self.generate(node, draw.parse().ok()?);
            (format!("{action:?}") == text).then_some(action)
        });
        numbered.or_else(|| self.search(node, name))
    }

    /// The first action with this text. It tries the draws in order, and remembers their texts, so
    /// that the next search continues where this one has stopped.
    fn search(&mut self, node: NodeId, text: &str) -> Option<Box<dyn DrawnAction<N>>> {
        // The table is taken out and put back, because `generate` borrows all of `self`.
        let mut table = self.tables.remove(&node).unwrap_or_default();
        while !table.draws.contains_key(text) && table.next_draw < SEARCHED_DRAWS {
            let action = self.generate(node, table.next_draw);
            table.draws.entry(format!("{action:?}")).or_insert(table.next_draw);
            table.next_draw += 1;
        }

        let draw = table.draws.get(text).copied();
        self.tables.insert(node, table);
        Some(self.generate(node, draw?))
    }

    /// Calls the generator with the random stream of this number. The stream's seed is always 0,
    /// and not that of the run, so that a draw yields the same action in every run.
    fn generate(&self, node: NodeId, draw: u64) -> Box<dyn DrawnAction<N>> {
        (self.draw)(node, &mut Stream::new(0, Purpose::Fault, draw, 0))
    }
}
