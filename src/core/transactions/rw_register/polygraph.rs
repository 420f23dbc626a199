//! Decides whether any order of the versions explains the history, with a polygraph as in Cobra and
//! `PolySI`.
//!
//! If two transactions write a key without reading it (*blind writes*), `version_order` cannot
//! infer which version is older. Such a pair is a *constraint*: each of its two orders adds
//! dependencies. If those of one order close a cycle that the level forbids, the opposite order
//! holds, which may decide other constraints. This is *pruning*:
//!
//! ```text
//!     T1: w a 1; w b 1     T2: w a 2; w b 2     T3: r a 1; r b 2
//!     if a = 1 is older than 2:     T3 -rw-> T2 -wr-> T3
//!     if it is newer, so is b = 1:  T3 -rw-> T1 -wr-> T3
//! ```
//!
//! If neither order is possible, the history violates the level. If some constraints remain, a
//! search with a budget tries both orders of each. Before all that, `serial` tries to execute the
//! transactions one after the other, which is fast and usually succeeds. To keep the problem small,
//! the history is divided into the strongly connected components of the graph with all dependencies
//! that any order could add: no cycle leaves such a *part*, so each is checked alone. Sources: Tan
//! and others, *Cobra*, OSDI 2020; Huang and others, *`PolySI`*, VLDB 2023.

mod backtracking;
mod closure;
mod proof;
mod serial;

use self::backtracking::Backtracking;
use self::closure::TransitiveClosure;
use self::proof::Proof;
use super::RwRegister;
use crate::consistency::{Consistency, Isolation, Order};
use crate::graph::{DependencyKind, Graph};
use crate::table::{NONE, Status, Transaction, TransactionTable};
use elara_checkers::components::{View, ViewEdge, components};

/// The memory limit for the dependencies of one part, in words: 256 MB.
const WORDS_MAX: usize = 1 << 25;
/// The maximum number of undecided pairs of versions in one part.
const PAIRS_MAX: usize = 1 << 24;
/// The budget of the backtracking search in one part.
const STEPS_MAX: usize = 1 << 28;

pub(crate) enum OrderError {
    /// No order is possible.
    Impossible(Proof),
    /// The search would take too long.
    Unknown(String),
}

/// A write whose position in the version order of its key must be found.
#[derive(Clone, Debug)]
struct Write {
    version: u32,
    key: u32,
    writer: u32,
    /// The position of its writer's completion in the history.
    completed: u32,
    readers: Vec<u32>,
}

/// One version is older than another one of the same key. Both are indices of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Decision {
    older: u32,
    newer: u32,
    /// Whether the search chose this order. Otherwise pruning forced it.
    is_guess: bool,
}

/// Searches for an order of versions, in a history without known forbidden cycles.
pub(crate) fn find_version_order(
    registers: &RwRegister,
    table: &TransactionTable<'_>,
    graph: &Graph,
    consistency: Consistency,
) -> Result<(), OrderError> {
    if consistency.isolation < Isolation::Snapshot {
        // These levels ignore anti-dependencies, so the versions can have the order of their
        // writers.
        return Ok(());
    }

    // Divide the history into parts, and keep only the writes in them.
    let mut writes = writes(registers, table);
    let possible = PossibleEdges::new(graph, &writes, |one, next| {
        let [one, next] = [one, next].map(|writer| &table.transactions[writer as usize]);
        registers.write_order == Order::RealTime && one.completed < next.invoked
    });
    let parts = components(&possible);

    let mut part_of = vec![NONE; graph.len()];
    for (part, members) in (0..).zip(&parts) {
        for &node in members {
            part_of[node as usize] = part;
        }
    }
    let part_of_write = |write: &Write| part_of[write.writer as usize];
    writes.retain(|write| part_of_write(write) != NONE);
    writes.sort_by_key(part_of_write);

    // Solve each part, with its nodes numbered from 0. `Polygraph` explains the states.
    let state_count = if consistency.isolation == Isolation::Snapshot { 2 } else { 1 };
    let mut scratch = vec![0; graph.len()];
    for writes in writes.chunk_by(|one, next| part_of_write(one) == part_of_write(next)) {
        let members = &parts[part_of_write(&writes[0]) as usize];
        let local_id = |node: &u32| members.binary_search(node).ok().map(|index| index as u32);
        let writes = writes.iter().map(|write| Write {
            writer: local_id(&write.writer).expect("a part contains the writers of its writes"),
            readers: write.readers.iter().filter_map(local_id).collect(),
            ..write.clone()
        });
        let transactions = members.iter().filter(|&&node| !graph.is_gate(node));
        let times = transactions.map(|&node| {
            let Transaction { invoked, completed, .. } = table.transactions[node as usize];
            TransactionTimes { invoked, completed }
        });

        let mut part = Polygraph {
            members,
            graph: graph.induced(members, &mut scratch),
            state_count,
            writes: writes.collect(),
            times: times.collect(),
        };
        part.infer_completions();
        part.solve()?;
    }
    Ok(())
}

/// The last write to each key of each transaction that took effect, sorted by key and then by
/// writer.
fn writes(registers: &RwRegister, table: &TransactionTable<'_>) -> Vec<Write> {
    let mut took_effect: Vec<bool> = table
        .transactions
        .iter()
        .map(|transaction| transaction.status == Status::Committed)
        .collect();
    // A transaction of unknown outcome took effect if another one read its write.
    for read in &registers.reads {
        if let Some(writer) = table.unaborted_writer(read.version) {
            took_effect[writer as usize] = true;
        }
    }

    let versions = (0..table.is_final.len() as u32).filter(|&version| {
        let writer = table.writer(version);
        table.is_final[version as usize]
            && writer.is_some_and(|writer| took_effect[writer as usize])
    });
    let mut writes: Vec<Write> = versions
        .map(|version| {
            let writer = table.writers[version as usize];
            Write {
                version,
                key: table.versions.scope(version),
                writer,
                completed: table.transactions[writer as usize].completed,
                readers: registers.readers(version),
            }
        })
        .collect();
    writes.sort_by_key(|write| write.key);
    writes
}

/// The graph with the dependencies that any order of versions could add. Only neighbouring writes
/// of a key are connected, in both directions: the components are the same as with all pairs of
/// writes.
struct PossibleEdges<'g> {
    graph: &'g Graph,
    /// For each node, the index of its first edge in `extra`.
    starts: Vec<u32>,
    /// The edges that an order could add, sorted. `graph` may have some of them already.
    extra: Vec<(u32, u32)>,
}

impl<'g> PossibleEdges<'g> {
    /// `comes_first` returns whether the first of two writers of a key precedes the second in real
    /// time.
    fn new(graph: &'g Graph, writes: &[Write], comes_first: impl Fn(u32, u32) -> bool) -> Self {
        let mut extra: Vec<(u32, u32)> = Vec::new();
        for versions in writes.chunk_by(|one, next| one.key == next.key) {
            // The earlier write whose transaction completes last.
            let mut last = &versions[0];
            for pair in versions.windows(2) {
                let [one, next] = pair else { unreachable!("windows of two") };
                if one.completed > last.completed {
                    last = one;
                }
                // All earlier writes precede `next` in real time, so there is no order to choose.
                if comes_first(last.writer, next.writer) {
                    continue;
                }
                for (write, other) in [(one, next), (next, one)] {
                    extra.push((write.writer, other.writer));
                    extra.extend(write.readers.iter().map(|&reader| (reader, other.writer)));
                }
            }
        }
        extra.sort_unstable();
        extra.dedup();

        // Count the edges of each node. The prefix sums of the counts are the start indices.
        let mut starts = vec![0; graph.len() + 1];
        for (from, _) in &extra {
            starts[*from as usize + 1] += 1;
        }
        for node in 0..graph.len() {
            starts[node + 1] += starts[node];
        }
        Self { graph, starts, extra }
    }
}

impl View for PossibleEdges<'_> {
    fn nodes(&self) -> usize {
        self.graph.len()
    }

    fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
        if let Some((target, _)) = self.graph.edge(node, index) {
            return ViewEdge::To(target);
        }

        // A node's extra edges are numbered after its edges in `graph`.
        let index = index - self.graph.degree(node);
        let extra = &self.extra[self.starts[node as usize] as usize..];
        match extra.get(index as usize) {
            Some(&(from, to)) if from == node => ViewEdge::To(to),
            _ => ViewEdge::End,
        }
    }
}

/// A part of a history whose versions are ordered independently of the other parts.
///
/// Under snapshot isolation, a cycle is forbidden unless it has two adjacent anti-dependencies. So
/// each node has two states: 1 if it was reached by an anti-dependency, so that no other may
/// follow, and 0 otherwise. Under the other levels, each node has one state. A *vertex* is a node
/// in one state, and has the number `node * state_count + state`.
struct Polygraph<'m> {
    /// The part's nodes in the whole history.
    members: &'m [u32],
    graph: Graph,
    state_count: u32,
    /// Sorted by key.
    writes: Vec<Write>,
    times: Vec<TransactionTimes>,
}

/// The positions of a transaction's invocation and completion in the history.
#[derive(Clone, Copy)]
struct TransactionTimes {
    invoked: u32,
    completed: u32,
}

/// A partial solution of the constraints.
#[derive(Clone, Debug, Default)]
struct Assignment {
    decided: Vec<Decision>,
    /// The edges between vertices that follow from the decisions. Implied ones may be left out.
    edges: Vec<(u32, u32)>,
    /// Pairs of writes whose order is not decided.
    constraints: Vec<(u32, u32)>,
}

impl Polygraph<'_> {
    /// A transaction without an answer took effect, at the latest, when the first reader of one of
    /// its writes completed.
    fn infer_completions(&mut self) {
        for write in &self.writes {
            if write.completed != NONE {
                continue;
            }
            let completions =
                write.readers.iter().map(|&reader| self.times[reader as usize].completed);
            if let Some(first_read) = completions.min() {
                let completed = &mut self.times[write.writer as usize].completed;
                *completed = first_read.min(*completed);
            }
        }
    }

    fn vertex_count(&self) -> usize {
        self.graph.len() * self.state_count as usize
    }

    /// The state after an edge of this kind; `None` if no forbidden cycle continues with this edge.
    fn next_state(&self, kind: DependencyKind, state: u32) -> Option<u32> {
        match kind {
            DependencyKind::Pass => Some(state),
            DependencyKind::ReadWrite => (state == 0).then_some(self.state_count - 1),
            _ => Some(0),
        }
    }

    /// The edges out of a vertex.
    fn successors(&self, vertex: u32) -> impl Iterator<Item = (u32, DependencyKind)> {
        let node = vertex / self.state_count;
        let state = vertex % self.state_count;
        self.graph.edges(node).filter_map(move |(target, kind)| {
            Some((target * self.state_count + self.next_state(kind, state)?, kind))
        })
    }

    /// The dependencies that follow from an order of two versions: from the writer and the readers
    /// of the older version to the writer of the newer one.
    fn edges(&self, older: u32, newer: u32) -> impl Iterator<Item = (u32, u32, DependencyKind)> {
        let older = &self.writes[older as usize];
        let newer = &self.writes[newer as usize];
        let from = older.writer * self.state_count;
        let to = newer.writer * self.state_count;
        let write_write =
            (0..self.state_count).map(move |state| (from + state, to, DependencyKind::WriteWrite));

        // An anti-dependency leads from a node's first state to a node's last state.
        let to_last_state = to + self.state_count - 1;
        let readers = older.readers.iter().filter(|&&reader| reader != newer.writer);
        let read_write = readers.map(move |reader| {
            (reader * self.state_count, to_last_state, DependencyKind::ReadWrite)
        });
        write_write.chain(read_write)
    }

    /// The transitive closure of the known dependencies and the `extra` edges; `None` if they have
    /// a cycle. Sorts `extra`, and removes its duplicates.
    fn closure(&self, extra: &mut Vec<(u32, u32)>) -> Option<TransitiveClosure> {
        extra.sort_unstable();
        extra.dedup();
        TransitiveClosure::new(self.vertex_count(), |vertex, visit| {
            for (next, _) in self.successors(vertex) {
                visit(next);
            }
            for next in targets(extra, vertex) {
                visit(next);
            }
        })
    }

    /// Searches for an order of the versions: by a serial execution, by pruning, and by
    /// backtracking.
    fn solve(&self) -> Result<(), OrderError> {
        let pairs = self.constraint_count();
        // No order is decided yet, so there are no extra edges.
        if pairs == 0 || self.is_serial(&[], serial::RETREATS_MAX) {
            return Ok(());
        }

        if pairs > PAIRS_MAX || TransitiveClosure::size(self.vertex_count()) > WORDS_MAX {
            return Err(OrderError::Unknown(format!(
                "the order of {pairs} pairs of writes is unknown, and there are too many to try; \
                 read each key before writing it, or check shorter histories"
            )));
        }

        let mut assignment =
            Assignment { constraints: self.constraints(), ..Assignment::default() };

        if let Err(pair) = self.prune(&mut assignment) {
            let failed_attempts = 0;
            let proof = Proof::new(self, &assignment.decided, pair, failed_attempts);
            return Err(OrderError::Impossible(proof));
        }

        let mut search = Backtracking {
            part: self,
            steps_left: STEPS_MAX,
            failed_attempts: 0,
            first_failure: None,
        };
        match search.run(&assignment) {
            Some(true) => Ok(()),
            Some(false) => {
                let (decided, pair) =
                    search.first_failure.expect("a search fails only after an attempt");
                let proof = Proof::new(self, &decided, pair, search.failed_attempts);
                Err(OrderError::Impossible(proof))
            }
            None => Err(OrderError::Unknown(format!(
                "no order was found for {pairs} pairs of writes, but not all orders were tried; \
                 read each key before writing it, or check shorter histories"
            ))),
        }
    }

    /// All pairs of writes of the same key, as indices.
    fn constraints(&self) -> Vec<(u32, u32)> {
        let mut constraints = Vec::new();
        let mut first = 0;
        for versions in self.writes.chunk_by(|one, next| one.key == next.key) {
            let end = first + versions.len() as u32;
            for one in first..end {
                constraints.extend((one + 1..end).map(|other| (one, other)));
            }
            first = end;
        }
        constraints
    }

    /// The number of pairs of versions of the same key.
    fn constraint_count(&self) -> usize {
        let keys = self.writes.chunk_by(|one, next| one.key == next.key);
        keys.map(|versions| versions.len() * (versions.len() - 1) / 2).sum()
    }

    /// Whether no dependency that follows from this order closes a cycle.
    fn is_possible(&self, closure: &TransitiveClosure, older: u32, newer: u32) -> bool {
        self.edges(older, newer).all(|(from, to, _)| !closure.reaches(to, from))
    }

    /// Decides each pair with only one possible order, until nothing more follows. The decisions so
    /// far must not have a cycle.
    ///
    /// Fails with a pair without a possible order.
    fn prune(&self, assignment: &mut Assignment) -> Result<(), (u32, u32)> {
        let mut closure =
            self.closure(&mut assignment.edges).expect("the decisions so far have no cycle");
        loop {
            let mut new_decisions = Vec::new();
            let mut impossible = None;
            // Keep the pairs that are still open. Those with one possible order become decisions.
            assignment.constraints.retain(|&(one, other)| {
                let is_possible = |older, newer| self.is_possible(&closure, older, newer);
                let (older, newer) = match (is_possible(one, other), is_possible(other, one)) {
                    (true, true) => return true,
                    (true, false) => (one, other),
                    (false, true) => (other, one),
                    (false, false) => {
                        impossible = impossible.or(Some((one, other)));
                        return true;
                    }
                };
                new_decisions.push(Decision { older, newer, is_guess: false });
                false
            });
            if let Some(pair) = impossible {
                return Err(pair);
            }
            if new_decisions.is_empty() {
                return Ok(());
            }

            let first_new = assignment.decided.len();
            for decision in &new_decisions {
                let edges =
                    self.edges(decision.older, decision.newer).map(|(from, to, _)| (from, to));
                assignment.edges.extend(edges.filter(|&(from, to)| !closure.reaches(from, to)));
            }
            assignment.decided.extend(new_decisions);

            match self.closure(&mut assignment.edges) {
                Some(next) => closure = next,
                // Each new decision is possible alone, but together they close a cycle.
                None => {
                    return Err(self.find_conflict(closure, first_new, &mut assignment.decided));
                }
            }
        }
    }

    /// Returns the first new decision that contradicts those before it. Drops it and all later
    /// ones. The new decisions begin at the index `first_new`, and `closure` includes none of them.
    fn find_conflict(
        &self,
        mut closure: TransitiveClosure,
        first_new: usize,
        decided: &mut Vec<Decision>,
    ) -> (u32, u32) {
        for index in first_new..decided.len() {
            let Decision { older, newer, .. } = decided[index];
            if !self.is_possible(&closure, older, newer) {
                decided.truncate(index);
                return (older, newer);
            }
            for (from, to, _) in self.edges(older, newer) {
                closure.add(from, to);
            }
        }
        unreachable!("together they close a cycle")
    }
}

/// The second elements of the sorted pairs that begin with `source`.
fn targets(pairs: &[(u32, u32)], source: u32) -> impl Iterator<Item = u32> + Clone + use<'_> {
    let first = pairs.partition_point(|&(from, _)| from < source);
    pairs[first..].iter().take_while(move |&&(from, _)| from == source).map(|&(_, to)| to)
}
