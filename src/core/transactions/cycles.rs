//! Cycles of dependencies, with Adya's names: the shortest of each kind, in each strongly connected
//! component.
//!
//! | name | its edges |
//! |---|---|
//! | G0 | only write-write dependencies |
//! | G1c | write-write and write-read dependencies, at least one write-read |
//! | G-single | exactly one anti-dependency (read-write) |
//! | G-nonadjacent | several anti-dependencies, none adjacent (a long fork) |
//! | G2-item | several anti-dependencies, two of them adjacent (write skew) |
//!
//! The suffixes `-process` and `-realtime` name the same cycles with at least one edge of that
//! order.
//!
//! The search has two steps. The first decides in linear time whether a component has a forbidden
//! cycle: it keeps only the edges that such a cycle may use, and looks for strongly connected
//! components again. For snapshot isolation, this graph contains each transaction twice (reached by
//! an anti-dependency or not), so that no path has two adjacent anti-dependencies (Cerone and
//! Gotsman 2016, theorem 9). If there is a forbidden cycle, a breadth-first search from each
//! transaction finds the shortest one. When the step budget is spent, the search ends as soon as it
//! has found any cycle.
//!
//! A *gate* is a helper node that connects many transactions with few edges (see `graph.rs`). The
//! edges out of a gate have the kind `Pass`, and do not count as dependencies.

mod names;

use std::collections::VecDeque;

pub(super) use self::names::common_name;
use self::names::{base_name, name};
use crate::consistency::{Consistency, Isolation, Order};
use crate::graph::{DependencyKind, Graph};
use elara_checkers::components::{View, ViewEdge, components};

/// The number of edges that all searches for shortest cycles may follow together.
const STEPS_MAX: u64 = 200_000_000;

/// A dependency in a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub from: u32,
    pub to: u32,
    pub kind: DependencyKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cycle {
    pub name: &'static str,
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CycleClass {
    /// Only write-write dependencies.
    G0,
    /// Write-write and write-read dependencies, at least one write-read.
    G1c,
    /// Exactly one anti-dependency.
    Single,
    /// One or more anti-dependencies, none adjacent.
    Nonadjacent,
    /// Several anti-dependencies, two of them adjacent.
    Adjacent,
    /// Any.
    Any,
}

/// The number of states of the automata that recognise the classes.
const STATES: usize = 3;

impl CycleClass {
    /// The state after an edge of this kind; `None` if no cycle of the class can continue with this
    /// edge. State 0 is before the first edge.
    fn next(self, state: u8, kind: DependencyKind) -> Option<u8> {
        if kind == DependencyKind::Pass {
            return Some(state);
        }

        let is_anti = kind == DependencyKind::ReadWrite;
        let is_write_read = kind == DependencyKind::WriteRead;
        let is_first = state == 0;
        match self {
            Self::Any => Some(1),
            Self::G0 => (!is_anti && !is_write_read).then_some(1),
            // The first edge is a write-read dependency.
            Self::G1c => (!is_anti && (!is_first || is_write_read)).then_some(1),
            // The other classes start with an anti-dependency.
            Self::Single => (is_anti == is_first).then_some(1),
            // State 1: the last edge was an anti-dependency. State 2: it was not.
            Self::Nonadjacent if is_anti => (state != 1).then_some(1),
            Self::Nonadjacent => (!is_first).then_some(2),
            // State 2: two anti-dependencies were adjacent.
            Self::Adjacent => (is_anti || state == 2).then_some((state + 1).min(2)),
        }
    }

    /// Whether a strongly connected component of the usable edges always contains a cycle of this
    /// class, or of a class that is searched for earlier.
    const fn is_guaranteed(self) -> bool {
        !matches!(self, Self::Single | Self::Adjacent)
    }

    /// The state in which a path that is back at its start is a cycle of the class.
    const fn accepting_state(self) -> u8 {
        match self {
            Self::G0 | Self::G1c | Self::Single | Self::Any => 1,
            Self::Nonadjacent | Self::Adjacent => 2,
        }
    }
}

/// The cycles that a level forbids: at most one of each kind in each strongly connected component.
pub(super) fn cycles(graph: &Graph, consistency: Consistency) -> Vec<Cycle> {
    let mut found = Vec::new();
    let mut scratch = Vec::new();
    let mut steps_left = STEPS_MAX;

    for members in components(&Subgraph { graph, usable: |_| true }) {
        scratch.resize(graph.len(), 0);
        let component = graph.induced(&members, &mut scratch);
        let mut search = CycleSearch::new(&component, steps_left);
        search.run(consistency);
        steps_left = search.bfs.steps_left;

        // Translate the component's node numbers back to those of the whole graph.
        for mut cycle in search.found {
            for step in &mut cycle.steps {
                step.from = members[step.from as usize];
                step.to = members[step.to as usize];
            }
            found.push(cycle);
        }
    }
    found
}

/// The subgraph with some kinds of edges.
struct Subgraph<'g, F: Fn(DependencyKind) -> bool> {
    graph: &'g Graph,
    usable: F,
}

impl<F: Fn(DependencyKind) -> bool> View for Subgraph<'_, F> {
    fn nodes(&self) -> usize {
        self.graph.len()
    }

    fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
        match self.graph.edge(node, index) {
            None => ViewEdge::End,
            Some((target, kind)) if (self.usable)(kind) => ViewEdge::To(target),
            Some(_) => ViewEdge::Hidden,
        }
    }
}

/// The graph with two copies of each node. A path reaches the copy `2 * node + 1` by an
/// anti-dependency, so its next edge must be another kind of dependency.
struct ProductGraph<'g, F: Fn(DependencyKind) -> bool> {
    graph: &'g Graph,
    usable: F,
}

impl<F: Fn(DependencyKind) -> bool> View for ProductGraph<'_, F> {
    fn nodes(&self) -> usize {
        2 * self.graph.len()
    }

    fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
        let copy = node % 2;
        match self.graph.edge(node / 2, index) {
            None => ViewEdge::End,
            Some((target, DependencyKind::Pass)) => ViewEdge::To(2 * target + copy),
            Some((_, kind)) if !(self.usable)(kind) => ViewEdge::Hidden,
            Some((_, DependencyKind::ReadWrite)) if copy == 1 => ViewEdge::Hidden,
            Some((target, DependencyKind::ReadWrite)) => ViewEdge::To(2 * target + 1),
            Some((target, _)) => ViewEdge::To(2 * target),
        }
    }
}

/// The search in one component.
struct CycleSearch<'g> {
    component: &'g Graph,
    bfs: Bfs<'g>,
    found: Vec<Cycle>,
}

impl<'g> CycleSearch<'g> {
    fn new(component: &'g Graph, steps_left: u64) -> Self {
        Self { component, bfs: Bfs::new(component, steps_left), found: Vec::new() }
    }

    /// Searches for each class that the level forbids, with the weakest order first.
    fn run(&mut self, consistency: Consistency) {
        for order in [Order::Free, Order::Session, Order::RealTime] {
            if order > consistency.order {
                break;
            }

            // For each class, search only the nodes that lie on a cycle of the edges that it may
            // use. Information flows along all edges but anti-dependencies.
            let is_flow = move |kind| kind != DependencyKind::ReadWrite && is_usable(kind, order);
            let is_write_write = move |kind| kind != DependencyKind::WriteRead && is_flow(kind);
            let members =
                components(&Subgraph { graph: self.component, usable: is_write_write }).concat();
            self.search(CycleClass::G0, &members, order);

            if consistency.isolation >= Isolation::ReadCommitted {
                let members =
                    components(&Subgraph { graph: self.component, usable: is_flow }).concat();
                self.search(CycleClass::G1c, &members, order);
            }

            if consistency.isolation >= Isolation::Snapshot {
                self.search_nonadjacent(order);
            }

            if consistency.isolation >= Isolation::RepeatableRead {
                let usable = move |kind| is_usable(kind, order);
                let members = components(&Subgraph { graph: self.component, usable }).concat();
                self.search(CycleClass::Adjacent, &members, order);
                // The search above may give up when the budget is spent. This one finds a cycle if
                // there is any.
                if self.found.is_empty() {
                    self.search(CycleClass::Any, &members, order);
                }
            }
        }
    }

    /// Searches for the cycles that snapshot isolation forbids, and prefers G-single.
    fn search_nonadjacent(&mut self, order: Order) {
        let usable = move |kind| is_usable(kind, order);
        for product in components(&ProductGraph { graph: self.component, usable }) {
            // Map the two copies of each node back to the node.
            let mut members: Vec<u32> = product.iter().map(|node| node / 2).collect();
            members.dedup();

            let before = self.found.len();
            self.search(CycleClass::Single, &members, order);
            if self.found.len() == before {
                self.search(CycleClass::Nonadjacent, &members, order);
            }
        }
    }

    /// Searches for the shortest cycle of a class among these nodes, and keeps it if it is the
    /// first of its kind.
    fn search(&mut self, class: CycleClass, members: &[u32], order: Order) {
        let Some(steps) = self.shortest(class, members, order) else { return };
        let steps = simplify(steps, class);
        let name = name(&steps);

        // Cycles without edges of an order are searched for first, and take precedence.
        if !self.found.iter().any(|cycle| base_name(cycle.name) == base_name(name)) {
            self.found.push(Cycle { name, steps });
        }
    }

    /// The shortest cycle of a class among `members`, or the best one found within the budget.
    fn shortest(&mut self, class: CycleClass, members: &[u32], order: Order) -> Option<Vec<Step>> {
        self.bfs.restrict(class, order, members);
        let mut best: Option<Vec<Step>> = None;
        for &start in members.iter().filter(|&&node| !self.component.is_gate(node)) {
            // If a cycle is guaranteed, the step budget applies only after the first one was found.
            let may_stop = best.is_some() || !class.is_guaranteed();
            // No cycle is shorter than two edges.
            let is_shortest_possible = best.as_ref().is_some_and(|best| best.len() == 2);
            if is_shortest_possible || (may_stop && self.bfs.steps_left == 0) {
                break;
            }

            let length_max = best.as_ref().map_or(u32::MAX, |best| best.len() as u32 - 1);
            best = self.bfs.shortest_through(start, length_max).or(best);
        }
        best
    }
}

/// Whether cycles of this order may use this kind of edge.
fn is_usable(kind: DependencyKind, order: Order) -> bool {
    match kind {
        DependencyKind::Process => order >= Order::Session,
        DependencyKind::RealTime => order >= Order::RealTime,
        _ => true,
    }
}

/// Breadth-first searches for cycles of a class. Edges out of gates have no length.
struct Bfs<'g> {
    component: &'g Graph,
    class: CycleClass,
    order: Order,
    /// The number of calls of `restrict`. A large component may contain thousands of small ones, so
    /// a call must not touch the whole graph.
    epoch: u32,
    /// For each node, the last epoch that included it.
    inside: Vec<u32>,
    /// For each node and state: the search that reached it, its distance, and its predecessor.
    visits: Vec<Visit>,
    /// The number of the current search.
    search: u32,
    /// The positions to expand, each with its distance from the start.
    queue: VecDeque<(BfsPosition, u32)>,
    /// The number of edges that may still be followed.
    steps_left: u64,
}

/// A node, and the state in which a path to it leaves the automaton of the [`CycleClass`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct BfsPosition {
    node: u32,
    state: u8,
}

impl BfsPosition {
    /// Its index in [`Bfs::visits`].
    const fn index(self) -> usize {
        self.node as usize * STATES + self.state as usize
    }
}

#[derive(Clone, Copy)]
struct Visit {
    search: u32,
    distance: u32,
    from: BfsPosition,
    /// The kind of the edge from the predecessor.
    kind: DependencyKind,
}

impl<'g> Bfs<'g> {
    fn new(component: &'g Graph, steps_left: u64) -> Self {
        let unvisited = Visit {
            search: 0,
            distance: 0,
            from: BfsPosition::default(),
            kind: DependencyKind::Pass,
        };
        Self {
            component,
            class: CycleClass::Any,
            order: Order::Free,
            epoch: 0,
            inside: vec![0; component.len()],
            visits: vec![unvisited; component.len() * STATES],
            search: 0,
            queue: VecDeque::new(),
            steps_left,
        }
    }

    /// Restricts the next searches to a class of cycles among these nodes.
    fn restrict(&mut self, class: CycleClass, order: Order, members: &[u32]) {
        self.class = class;
        self.order = order;
        self.epoch += 1;
        for &member in members {
            self.inside[member as usize] = self.epoch;
        }
    }

    /// The shortest cycle of the class through a transaction, up to a length.
    fn shortest_through(&mut self, start: u32, length_max: u32) -> Option<Vec<Step>> {
        self.search += 1;
        self.queue.clear();
        self.queue.push_back((BfsPosition { node: start, state: 0 }, 0));
        let goal = BfsPosition { node: start, state: self.class.accepting_state() };

        let component = self.component;
        while let Some((position, distance)) = self.queue.pop_front() {
            // Skip paths that are too long, and positions that a shorter path has reached since.
            if distance > length_max || self.visits[position.index()].distance < distance {
                continue;
            }
            if position == goal {
                return Some(self.path(start));
            }

            for (target, kind) in component.edges(position.node) {
                self.steps_left = self.steps_left.saturating_sub(1);
                if self.inside[target as usize] != self.epoch || !is_usable(kind, self.order) {
                    continue;
                }
                let Some(state) = self.class.next(position.state, kind) else { continue };
                let cost = u32::from(kind != DependencyKind::Pass);
                self.reach(BfsPosition { node: target, state }, position, distance + cost, kind);
            }
        }
        None
    }

    /// Records and queues a path to `to`, unless this search knows one that is at most as long.
    fn reach(&mut self, to: BfsPosition, from: BfsPosition, distance: u32, kind: DependencyKind) {
        let visit = &mut self.visits[to.index()];
        if visit.search == self.search && visit.distance <= distance {
            return;
        }
        *visit = Visit { search: self.search, distance, from, kind };

        // An edge without a length goes to the front, so the queue stays sorted by distance.
        if kind == DependencyKind::Pass {
            self.queue.push_front((to, distance));
        } else {
            self.queue.push_back((to, distance));
        }
    }

    /// The path from the start back to it, without gates.
    fn path(&self, start: u32) -> Vec<Step> {
        let origin = BfsPosition { node: start, state: 0 };
        let mut position = BfsPosition { node: start, state: self.class.accepting_state() };
        let mut to = start;
        let mut steps: Vec<Step> = Vec::new();
        loop {
            let visit = self.visits[position.index()];
            position = visit.from;
            // A dependency through gates has the kind of its first edge.
            if !self.component.is_gate(position.node) {
                steps.push(Step { from: position.node, to, kind: visit.kind });
                to = position.node;
                if position == origin {
                    break;
                }
            }
        }

        steps.reverse();
        steps
    }
}

/// Shortens a closed walk that visits a transaction twice to a simple cycle that is also forbidden.
fn simplify(mut steps: Vec<Step>, class: CycleClass) -> Vec<Step> {
    loop {
        let repeated = (0..steps.len()).find_map(|end| {
            let first = (0..end).find(|&first| steps[first].from == steps[end].from)?;
            Some((first, end))
        });
        let Some((first, end)) = repeated else { return steps };

        let inner = steps[first..end].to_vec();
        let mut outer = steps[..first].to_vec();
        outer.extend_from_slice(&steps[end..]);

        // The walk splits into two closed walks. If it has no adjacent anti-dependencies, one of
        // them has none either, and `Nonadjacent` keeps that one. Other classes prefer a part that
        // has adjacent ones.
        let keeps_outer = match class {
            CycleClass::Nonadjacent => has_adjacent(&inner),
            _ => !has_adjacent(&inner) && has_adjacent(&outer),
        };
        steps = if keeps_outer { outer } else { inner };
    }
}

/// Whether a cycle has two adjacent anti-dependencies. A cycle has at least two edges, so none is
/// adjacent to itself.
fn has_adjacent(steps: &[Step]) -> bool {
    let is_anti = |step: &Step| step.kind == DependencyKind::ReadWrite;
    let mut pairs = steps.iter().zip(steps.iter().cycle().skip(1));
    pairs.any(|(one, next)| is_anti(one) && is_anti(next))
}

#[cfg(test)]
mod tests;
