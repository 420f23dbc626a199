//! Explains why two versions have no possible order: each order closes a cycle. If a cycle relies
//! on an earlier decision about two other versions, the cycle that the opposite decision closes is
//! shown too.
//!
//! A *decision* fixes which of two writes is older. A *vertex* is a node of the dependency graph in
//! one of `state_count` states. A *gate* is a node that is no transaction, and only connects some.

use std::collections::VecDeque;

use super::{Decision, Polygraph};
use crate::cycles::{Step, common_name};
use crate::explain_step;
use crate::findings::Findings;
use crate::graph::DependencyKind;
use crate::rw_register::{RwRegister, VersionPair};
use crate::table::TransactionTable;

/// A cycle that an order of two versions closes.
#[derive(Debug)]
struct ClosedCycle {
    order: VersionPair,
    /// Whether the cycle proves an earlier decision: this order is impossible, so the opposite one
    /// holds.
    proves_decision: bool,
    steps: Vec<Step>,
    /// The decisions that the cycle relies on.
    relies_on: Vec<VersionPair>,
}

/// Two versions without a possible order, and the cycles that prove it.
#[derive(Debug)]
pub(crate) struct Proof {
    /// The versions.
    pair: (u32, u32),
    /// First the cycles of both orders, then those of the decisions that they rely on.
    cycles: Vec<ClosedCycle>,
    /// The decisions that the search chose.
    guesses: Vec<VersionPair>,
    /// The number of failed attempts; 0 if no search was needed.
    failed_attempts: u64,
}

/// An order of two writes whose cycle the proof must still show.
struct ImpossibleOrder {
    older: u32,
    newer: u32,
    /// The number of earlier decisions, on which the cycle may rely.
    decision_count: usize,
    /// See [`ClosedCycle::proves_decision`].
    proves_decision: bool,
}

impl Proof {
    /// The proof that the writes `one` and `other` have no possible order after these decisions.
    /// Both are indices in `part.writes`.
    pub(super) fn new(
        part: &Polygraph<'_>,
        decided: &[Decision],
        (one, other): (u32, u32),
        failed_attempts: u64,
    ) -> Self {
        let version = |write: u32| part.writes[write as usize].version;
        let version_pair =
            |older, newer| VersionPair { older: version(older), newer: version(newer) };

        let both_orders = [(one, other), (other, one)].map(|(older, newer)| ImpossibleOrder {
            older,
            newer,
            decision_count: decided.len(),
            proves_decision: false,
        });
        let mut queue = VecDeque::from(both_orders);
        let mut cycles = Vec::new();
        let mut guesses = Vec::new();
        let mut is_explained = vec![false; decided.len()];
        while let Some(order) = queue.pop_front() {
            let ImpossibleOrder { older, newer, decision_count, proves_decision } = order;
            let (steps, used) = part.cycle(&decided[..decision_count], older, newer);
            let relies_on = used
                .iter()
                .map(|&index| version_pair(decided[index].older, decided[index].newer))
                .collect();
            let order = version_pair(older, newer);
            cycles.push(ClosedCycle { order, proves_decision, steps, relies_on });

            // Each decision in the cycle is a guess, or its opposite closes a cycle too.
            for index in used {
                if std::mem::replace(&mut is_explained[index], true) {
                    continue;
                }
                let Decision { older, newer, is_guess } = decided[index];
                if is_guess {
                    guesses.push(version_pair(older, newer));
                } else {
                    queue.push_back(ImpossibleOrder {
                        older: newer,
                        newer: older,
                        decision_count: index,
                        proves_decision: true,
                    });
                }
            }
        }
        Self { pair: (version(one), version(other)), cycles, guesses, failed_attempts }
    }

    /// Adds the anomaly to the findings.
    pub fn report(
        &self,
        registers: &RwRegister,
        table: &TransactionTable<'_>,
        findings: &mut Findings,
    ) {
        let steps = self.cycles.iter().flat_map(|cycle| &cycle.steps);
        let mut transactions: Vec<u32> = steps.map(|step| step.from).collect();
        transactions.sort_unstable();
        transactions.dedup();

        let kind = common_name(self.cycles.iter().map(|cycle| &cycle.steps[..]));
        findings.add_with_evidence(kind, table, &transactions, || {
            (self.message(table), self.evidence(registers, table))
        });
    }

    fn message(&self, table: &TransactionTable<'_>) -> String {
        let (one, other) = self.pair;
        let key = table.key(table.versions.scope(one));
        let one = table.versions.value(one);
        let other = table.versions.value(other);

        if self.failed_attempts == 0 {
            return format!("neither {key} = {one} nor {key} = {other} can be the older version");
        }
        format!(
            "no order of the versions is possible: {} attempts failed, the first one at {key} = \
             {one} and {other}",
            self.failed_attempts
        )
    }

    /// The guesses, and then each cycle with the reasons for its dependencies.
    fn evidence(&self, registers: &RwRegister, table: &TransactionTable<'_>) -> Vec<String> {
        let value = |version: u32| table.versions.value(version);
        let key = |version: u32| table.key(table.versions.scope(version));

        let mut evidence = Vec::new();
        for &VersionPair { older, newer } in &self.guesses {
            evidence.push(format!(
                "suppose that {} = {} is older than {}",
                key(older),
                value(older),
                value(newer)
            ));
        }

        for ClosedCycle { order, proves_decision, steps, relies_on } in &self.cycles {
            let names: Vec<String> = steps.iter().map(|step| table.name(step.from)).collect();
            let cycle_text = format!("{} -> {}", names.join(" -> "), names[0]);
            let key = key(order.older);
            let one = value(order.older);
            let other = value(order.newer);
            evidence.push(if *proves_decision {
                format!("{key} = {one} cannot be older than {other}: {cycle_text}")
            } else {
                format!("if {key} = {one} is older than {other}: {cycle_text}")
            });

            // Explain the steps as if the orders that the cycle assumes were known.
            let orders = relies_on.iter().chain([order]).chain(&registers.version_order);
            let registers = RwRegister {
                write_order: registers.write_order,
                version_order: orders.copied().collect(),
                reads: registers.reads.clone(),
            };
            evidence.extend(steps.iter().map(|step| {
                explain_step(step, table, |from, to, kind| registers.explain(table, from, to, kind))
            }));
        }
        evidence
    }
}

/// An edge between vertices that follows from a decision. The order of the fields is the sort
/// order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DecisionEdge {
    from: u32,
    to: u32,
    kind: DependencyKind,
    /// The index of the decision.
    decision: usize,
}

/// A path between two vertices.
#[derive(Default)]
struct VertexPath {
    /// Each vertex but the last, with the kind of the edge out of it.
    edges: Vec<(u32, DependencyKind)>,
    /// The indices of the decisions that the path relies on.
    decisions: Vec<usize>,
}

impl Polygraph<'_> {
    /// A shortest cycle that an order of two versions closes, and the indices of the decisions in
    /// it.
    fn cycle(&self, decided: &[Decision], older: u32, newer: u32) -> (Vec<Step>, Vec<usize>) {
        let mut extra: Vec<DecisionEdge> = Vec::new();
        for (index, decision) in decided.iter().enumerate() {
            for (from, to, kind) in self.edges(decision.older, decision.newer) {
                extra.push(DecisionEdge { from, to, kind, decision: index });
            }
        }
        extra.sort_unstable();

        // A cycle is an edge of this order, and a path back.
        let cycles = self.edges(older, newer).filter_map(|(from, to, kind)| {
            let mut path = self.path(&extra, to, from)?;
            path.edges.insert(0, (from, kind));
            Some(path)
        });
        let shortest =
            cycles.min_by_key(|path| path.edges.len()).expect("an impossible order closes a cycle");

        // A path through gates is one dependency, with the kind of its first edge.
        let edges: Vec<(u32, DependencyKind)> = shortest
            .edges
            .into_iter()
            .map(|(vertex, kind)| (vertex / self.state_count, kind))
            .filter(|(node, _)| !self.graph.is_gate(*node))
            .collect();
        let next_edges = edges.iter().cycle().skip(1);
        let steps = edges.iter().zip(next_edges).map(|(&(from, kind), &(to, _))| Step {
            from: self.members[from as usize],
            to: self.members[to as usize],
            kind,
        });
        (steps.collect(), shortest.decisions)
    }

    /// The shortest path from one vertex to another one, by breadth-first search. It may use the
    /// known dependencies and the `extra` edges, which must be sorted.
    fn path(&self, extra: &[DecisionEdge], from: u32, to: u32) -> Option<VertexPath> {
        // For each vertex that was reached: its predecessor, and the kind and decision of the edge.
        let mut before: Vec<Option<(u32, DependencyKind, Option<usize>)>> =
            vec![None; self.vertex_count()];
        let mut queue = VecDeque::from([from]);
        loop {
            let vertex = queue.pop_front()?;
            if vertex == to {
                break;
            }

            let known = self.successors(vertex).map(|(next, kind)| (next, kind, None));
            let first = extra.partition_point(|edge| edge.from < vertex);
            let decided = extra[first..]
                .iter()
                .take_while(|edge| edge.from == vertex)
                .map(|edge| (edge.to, edge.kind, Some(edge.decision)));
            for (next, kind, decision) in known.chain(decided) {
                if next != from && before[next as usize].is_none() {
                    before[next as usize] = Some((vertex, kind, decision));
                    queue.push_back(next);
                }
            }
        }

        let mut path = VertexPath::default();
        let mut vertex = to;
        while vertex != from {
            let (previous, kind, decision) = before[vertex as usize]?;
            path.edges.push((previous, kind));
            path.decisions.extend(decision);
            vertex = previous;
        }
        path.edges.reverse();
        Some(path)
    }
}
