//! Explains why two versions have no possible order: each order closes a cycle. If a cycle relies
//! on an earlier decision about two other versions, the cycle that the opposite decision closes is
//! shown too.

use std::collections::VecDeque;

use super::{Decision, Polygraph};
use crate::transactions::cycles::{Step, common_name};
use crate::transactions::explain_step;
use crate::transactions::findings::Findings;
use crate::transactions::graph::DependencyKind;
use crate::transactions::rw_register::RwRegister;
use crate::transactions::table::TransactionTable;

/// A cycle that an order of two versions closes.
#[derive(Debug)]
struct ClosedCycle {
    older: u32,
    newer: u32,
    /// Whether the cycle proves an earlier decision: this order is impossible, so the opposite one
    /// holds.
    proves_decision: bool,
    steps: Vec<Step>,
    /// The decisions that the cycle relies on.
    relies_on: Vec<(u32, u32)>,
}

/// Two versions without a possible order, and the cycles that prove it.
#[derive(Debug)]
pub(in crate::transactions) struct Proof {
    /// The versions.
    pair: (u32, u32),
    /// First the cycles of both orders, then those of the decisions that they rely on.
    cycles: Vec<ClosedCycle>,
    /// The decisions that the search chose.
    guesses: Vec<(u32, u32)>,
    /// The number of failed attempts; 0 if no search was needed.
    failed_attempts: u64,
}

impl Proof {
    pub(super) fn new(
        part: &Polygraph<'_>,
        decided: &[Decision],
        (one, other): (u32, u32),
        failed_attempts: u64,
    ) -> Self {
        let version = |write: u32| part.writes[write as usize].version;
        let mut cycles = Vec::new();
        let mut guesses = Vec::new();
        let mut is_explained = vec![false; decided.len()];
        // (older, newer, the number of earlier decisions, whether the cycle proves a decision)
        let mut orders = VecDeque::from([
            (one, other, decided.len(), false),
            (other, one, decided.len(), false),
        ]);
        while let Some((older, newer, count, proves_decision)) = orders.pop_front() {
            let (steps, used) = part.cycle(&decided[..count], older, newer);
            let relies_on = used
                .iter()
                .map(|&index| {
                    let Decision { older, newer, .. } = decided[index];
                    (version(older), version(newer))
                })
                .collect();
            let (older, newer) = (version(older), version(newer));
            cycles.push(ClosedCycle { older, newer, proves_decision, steps, relies_on });
            for index in used {
                if std::mem::replace(&mut is_explained[index], true) {
                    continue;
                }
                let Decision { older, newer, is_guess } = decided[index];
                if is_guess {
                    guesses.push((version(older), version(newer)));
                } else {
                    orders.push_back((newer, older, index, true));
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
        let steps = || self.cycles.iter().flat_map(|cycle| &cycle.steps);
        let mut transactions: Vec<u32> = steps().map(|step| step.from).collect();
        transactions.sort_unstable();
        transactions.dedup();
        let kind = common_name(self.cycles.iter().map(|cycle| &cycle.steps[..]));
        findings.add_with_evidence(kind, table, &transactions, || {
            let value = |version: u32| table.versions.value(version);
            let key = |version: u32| table.key(table.versions.scope(version));
            let (one, other) = self.pair;
            let mut evidence = Vec::new();
            for &(older, newer) in &self.guesses {
                evidence.push(format!(
                    "suppose that {} = {} is older than {}",
                    key(older),
                    value(older),
                    value(newer)
                ));
            }
            for ClosedCycle { older, newer, proves_decision, steps, relies_on } in &self.cycles {
                let names: Vec<String> = steps.iter().map(|step| table.name(step.from)).collect();
                let cycle_text = format!("{} -> {}", names.join(" -> "), names[0]);
                let (key, one, other) = (key(*older), value(*older), value(*newer));
                evidence.push(if *proves_decision {
                    format!("{key} = {one} cannot be older than {other}: {cycle_text}")
                } else {
                    format!("if {key} = {one} is older than {other}: {cycle_text}")
                });
                let assumed = [(*older, *newer)];
                let orders = relies_on.iter().chain(&assumed).chain(&registers.version_order);
                let registers = RwRegister {
                    write_order: registers.write_order,
                    version_order: orders.copied().collect(),
                    reads: registers.reads.clone(),
                };
                evidence.extend(steps.iter().map(|step| {
                    explain_step(step, table, |from, to, kind| {
                        registers.explain(table, from, to, kind)
                    })
                }));
            }
            let first = key(one);
            let (one, other) = (value(one), value(other));
            let message = if self.failed_attempts == 0 {
                format!("neither {first} = {one} nor {first} = {other} can be the older version")
            } else {
                format!(
                    "no order of the versions is possible: {} attempts failed, the first one at \
                     {first} = {one} and {other}",
                    self.failed_attempts
                )
            };
            (message, evidence)
        });
    }
}

/// Each node with the kind of the edge out of it, and the indices of the decisions on the path.
type Path = (Vec<(u32, DependencyKind)>, Vec<usize>);

impl Polygraph<'_> {
    /// A shortest cycle that an order of two versions closes, and the indices of the decisions in
    /// it.
    fn cycle(&self, decided: &[Decision], older: u32, newer: u32) -> (Vec<Step>, Vec<usize>) {
        let mut extra: Vec<(u32, u32, DependencyKind, usize)> = Vec::new();
        for (index, decision) in decided.iter().enumerate() {
            let edges = self.edges(decision.older, decision.newer);
            extra.extend(edges.map(|(from, to, kind)| (from, to, kind, index)));
        }
        extra.sort_unstable();
        let cycles = self.edges(older, newer).filter_map(|(from, to, kind)| {
            let mut path = self.path(&extra, to, from)?;
            path.0.insert(0, (from, kind));
            Some(path)
        });
        let (path, used) =
            cycles.min_by_key(|(path, _)| path.len()).expect("an impossible order closes a cycle");
        // A path through gates is one dependency, with the kind of its first edge.
        let path: Vec<(u32, DependencyKind)> = path
            .into_iter()
            .map(|(at, kind)| (at / self.states, kind))
            .filter(|(node, _)| !self.graph.is_gate(*node))
            .collect();
        let original = |node: u32| self.members[node as usize];
        let next = path.iter().cycle().skip(1);
        let steps = path.iter().zip(next);
        let steps = steps.map(|(&(from, kind), &(to, _))| Step {
            from: original(from),
            to: original(to),
            kind,
        });
        (steps.collect(), used)
    }

    /// The shortest path from one node to another one.
    fn path(
        &self,
        extra: &[(u32, u32, DependencyKind, usize)],
        from: u32,
        to: u32,
    ) -> Option<Path> {
        let mut before: Vec<Option<(u32, DependencyKind, Option<usize>)>> =
            vec![None; self.node_count()];
        let mut queue = VecDeque::from([from]);
        while let Some(at) = queue.pop_front() {
            if at == to {
                let (mut path, mut used, mut at) = (Vec::new(), Vec::new(), at);
                while at != from {
                    let (previous, kind, decision) = before[at as usize]?;
                    path.push((previous, kind));
                    used.extend(decision);
                    at = previous;
                }
                path.reverse();
                return Some((path, used));
            }
            let first = extra.partition_point(|edge| edge.0 < at);
            let decided = extra[first..].iter().take_while(|edge| edge.0 == at);
            let decided = decided.map(|&(_, next, kind, index)| (next, kind, Some(index)));
            for (next, kind, decision) in
                self.successors(at).map(|(next, kind)| (next, kind, None)).chain(decided)
            {
                if next != from && before[next as usize].is_none() {
                    before[next as usize] = Some((at, kind, decision));
                    queue.push_back(next);
                }
            }
        }
        None
    }
}
