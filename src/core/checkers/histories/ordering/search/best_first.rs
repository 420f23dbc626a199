//! The order in which a search continues once it has stalled.
//!
//! A depth-first search revises its latest choices first. If many operations overlap, these have so
//! many combinations that it never gets back to an earlier mistake, such as an operation of unknown
//! outcome that it has used too soon. So a stalled search keeps all configurations with untried
//! steps, by *level*: the number of answered operations that have taken effect. A *pass* expands
//! the best configuration of each level, from some level upwards (cyclic best-first search).
//! Most passes are short, and some begin far back.
//!
//! ```text
//! level    ... 96  97  98  99 100
//! pass 1               |-------->
//! pass 2       |---------------->
//! pass 3               |-------->
//! ```
//!
//! Only the order changes. The search still tries every step once, so its verdict stays exact.

use elara_base::primitives::sorted::SortedSet;

use crate::histories::ordering::frontier::Frontier;
use crate::histories::ordering::search::{Change, Frame, Move, Search};
use crate::models::SequentialSpecification;

/// The number of levels of the shortest pass.
const PASS_LEVELS_MIN: u64 = 4;
/// To get to a configuration, the search repeats known steps. This many count as one new step.
const REPEATS_PER_STEP: u64 = 16;

/// The order of the fields is the sort order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    level: u32,
    /// The number of updates that have taken effect, with or without an answer. With fewer of them,
    /// more reads are explained, and more choices are left.
    updates: u32,
    /// The sum of the deadlines of the operations that have taken effect. If it is low, the
    /// remaining operations have more time.
    deadlines: u64,
}

/// A visited configuration, in the tree of the steps that led to each.
#[derive(Clone, Copy, Debug)]
struct Node {
    /// The previous node, and the step from it; `None` at the start.
    origin: Option<(u32, Move)>,
    depth: u32,
    /// The number of its steps that were tried depth-first.
    tried: u32,
}

/// The configurations of a stalled search.
#[derive(Debug, Default)]
pub(super) struct BestFirst {
    nodes: Vec<Node>,
    /// The nodes with untried steps.
    open: SortedSet<(Rank, u32)>,
    /// The nodes from the start to the current one, each with the length of the trail in it.
    path: Vec<(u32, usize)>,
    /// The rank of the current node.
    rank: Rank,
    passes: u64,
    repeats: u64,
}

impl BestFirst {
    fn add(&mut self, origin: Option<(u32, Move)>, tried: usize) -> u32 {
        let depth = origin.map_or(0, |(parent, _)| self.nodes[parent as usize].depth + 1);
        self.nodes.push(Node { origin, depth, tried: tried as u32 });
        self.nodes.len() as u32 - 1
    }

    /// Removes the best node of the next level from the open ones, and returns it.
    fn take_next(&mut self) -> Option<u32> {
        let (highest, _) = self.open.last()?;
        let mut level = self.rank.level + 1;
        if level > highest.level {
            // A pass of twice the length is half as frequent, so each length gets the same work.
            self.passes += 1;
            let length = PASS_LEVELS_MIN << self.passes.trailing_zeros();
            level = u64::from(highest.level).saturating_sub(length) as u32;
        }

        let (rank, node) = *self.open.range((Rank { level, ..Rank::default() }, 0)..).next()?;
        self.open.remove(&(rank, node));
        self.rank = rank;
        Some(node)
    }

    /// Cuts the path back to the last ancestor of `node` on it. Returns the nodes and the steps
    /// that lead from there to `node`, the last one first.
    fn route_to(&mut self, mut node: u32) -> Vec<(u32, Move)> {
        let mut route = Vec::new();
        loop {
            let Node { origin, depth, .. } = self.nodes[node as usize];
            if self.path.get(depth as usize).is_some_and(|&(on_path, _)| on_path == node) {
                self.path.truncate(depth as usize + 1);
                return route;
            }
            let (parent, step) = origin.expect("the start is on every path");
            route.push((node, step));
            node = parent;
        }
    }

    /// The last node of the path, and the length of the trail in it.
    fn current(&self) -> (u32, usize) {
        *self.path.last().expect("the start is on every path")
    }
}

impl<S: SequentialSpecification + ?Sized, F: Frontier> Search<'_, S, F> {
    /// Turns the stack of the depth-first search into the first nodes.
    pub(super) fn switch_to_best_first(&mut self) {
        let mut tree = BestFirst::default();
        let mut origin = None;
        for (index, frame) in self.stack.iter().enumerate() {
            let (trail_end, moves_end) = match self.stack.get(index + 1) {
                Some(next) => (next.trail, next.moves),
                None => (self.trail.len(), self.moves.len()),
            };
            tree.rank = self.rank_after(tree.rank, &self.trail[frame.trail..trail_end]);

            let node = tree.add(origin, frame.next - frame.moves);
            tree.path.push((node, trail_end));
            if frame.next < moves_end {
                tree.open.insert((tree.rank, node));
            }
            origin = self.moves[frame.moves..frame.next].last().map(|step| (node, *step));
        }

        self.stack.clear();
        self.moves.clear();
        self.best_first = Some(tree);
    }

    /// Keeps the configuration that the last step has reached, to expand it later.
    pub(super) fn postpone(&mut self) {
        let mut tree = self.best_first.take().expect("the search has stalled");
        let (parent, trail) = tree.current();
        let node = tree.add(Some((parent, self.moves[self.stack[0].next - 1])), 0);
        tree.open.insert((self.rank_after(tree.rank, &self.trail[trail..]), node));
        self.best_first = Some(tree);
    }

    /// Goes to the next open configuration, and pushes a frame with its untried steps. If there is
    /// none, undoes all changes, so that the next start is searched depth-first.
    pub(super) fn expand_next(&mut self) {
        let mut tree = self.best_first.take().expect("the search has stalled");
        let Some(node) = tree.take_next() else {
            self.undo(0);
            return;
        };

        let route = tree.route_to(node);
        tree.repeats += route.len() as u64;
        self.steps += tree.repeats / REPEATS_PER_STEP;
        tree.repeats %= REPEATS_PER_STEP;

        let (_, trail) = tree.current();
        self.undo(trail);
        for (node, step) in route.into_iter().rev() {
            assert!(self.apply(step), "the step was possible before");
            self.apply_reads();
            tree.path.push((node, self.trail.len()));
        }

        self.frontier.next(&mut self.next);
        self.collect_moves();
        let next = tree.nodes[node as usize].tried as usize;
        self.stack.push(Frame { trail: self.trail.len(), moves: 0, next });
        self.best_first = Some(tree);
    }

    /// The rank after one step with these changes.
    fn rank_after(&self, mut rank: Rank, changes: &[Change]) -> Rank {
        for change in changes {
            match *change {
                Change::Placed(call) => {
                    let class = self.classes.class(self.required[call as usize]);
                    rank.level += 1;
                    rank.updates += u32::from(!class.is_read_only);
                    rank.deadlines += self.frontier.deadline(call) as u64;
                }
                Change::TookOptional(_) => rank.updates += 1,
                Change::ObjectState(..) => {}
            }
        }
        rank
    }
}
