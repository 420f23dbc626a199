//! Checks the four session guarantees by the values alone, for histories without versions.
//!
//! ```text
//! p1   |- write 1 -|   |- write 2 -|          monotonic writes: 1 is older than 2
//! p2      |- read: 2 -|   |- read: 1 -|       monotonic reads:  2 is older than 1,
//!                                                               so both cannot hold
//! ```
//!
//! Each session orders the values of a key: a value may not be newer than the value of a later
//! operation in the session. The guarantee depends on the two operations: a read after a read
//! (*monotonic reads*), a read after a write (*read your writes*), a write after a write
//! (*monotonic writes*), a write after a read (*writes follow reads*). *nil* is the oldest value. A
//! guarantee holds if one order of the values of each key agrees with all sessions, and is broken
//! if there is a cycle of two or more values. This is decided for each guarantee alone, and for all
//! four together.
//!
//! The history must be one of registers, in which no value is written to a key twice. Each key is
//! checked alone; [causal consistency](crate::histories::causal_consistency) covers the guarantees
//! across keys. A session is a process.

#[cfg(test)]
mod cross_check;

use std::collections::VecDeque;

use elara_base::history::{HistoryEvent, Value};
use elara_base::primitives::sorted::{SortedMap, SortedSet};

use crate::components::{View, ViewEdge, components};
use crate::histories::ordering::{Call, Recording, describe};
use crate::models::{Effect, KeyValue};
use crate::recorded::{Counterexample, HistoryVerdict};
use crate::{Evidence, Violation};

/// One of the four guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    /// A read shows the earlier writes of the session, or something newer.
    ReadYourWrites,
    /// A read shows the earlier reads of the session, or something newer.
    MonotonicReads,
    /// A write is newer than the earlier writes of the session.
    MonotonicWrites,
    /// A write is newer than the values that the session read before.
    WritesFollowReads,
}

impl Guarantee {
    /// All four.
    pub const ALL: [Self; 4] = [
        Self::ReadYourWrites,
        Self::MonotonicReads,
        Self::MonotonicWrites,
        Self::WritesFollowReads,
    ];

    /// Its usual name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadYourWrites => "read your writes",
            Self::MonotonicReads => "monotonic reads",
            Self::MonotonicWrites => "monotonic writes",
            Self::WritesFollowReads => "writes follow reads",
        }
    }

    /// The guarantee that orders two operations of one session.
    pub(super) const fn between(earlier: Effect, later: Effect) -> Self {
        match (earlier, later) {
            (Effect::Update, Effect::ReadOnly) => Self::ReadYourWrites,
            (Effect::ReadOnly, Effect::ReadOnly) => Self::MonotonicReads,
            (Effect::Update, Effect::Update) => Self::MonotonicWrites,
            (Effect::ReadOnly, Effect::Update) => Self::WritesFollowReads,
        }
    }
}

/// Checks a history of registers (functions `read` and `write`). Returns one verdict for each
/// guarantee, in the order of [`Guarantee::ALL`], and one for all of them together.
#[must_use]
pub fn check(history: &[HistoryEvent]) -> ([(Guarantee, HistoryVerdict); 4], HistoryVerdict) {
    let calls = Recording::from_history(history, &KeyValue::REGISTER).calls;
    let each = Guarantee::ALL.map(|guarantee| (guarantee, check_together(&calls, &[guarantee])));
    (each, check_together(&calls, &Guarantee::ALL))
}

/// Checks that these guarantees hold together.
fn check_together(calls: &[Call], guarantees: &[Guarantee]) -> HistoryVerdict {
    let mut keys: SortedMap<&Value, VersionGraph<'_>> = SortedMap::new();
    for call in calls {
        let graph = keys.entry(&call.operation.key).or_default();
        if let Err(ambiguity) = graph.add(call, guarantees) {
            return HistoryVerdict::Unknown(ambiguity);
        }
    }

    if keys.values().all(|graph| graph.compared == 0) {
        let names: Vec<&str> = guarantees.iter().map(|guarantee| guarantee.name()).collect();
        return HistoryVerdict::Vacuous(format!(
            "no session has two operations to compare for {}",
            names.join(" or ")
        ));
    }

    for graph in keys.values_mut() {
        graph.make_nil_oldest();
        if let Some(cycle) = graph.cycle() {
            return HistoryVerdict::Violation(counterexample(&cycle));
        }
    }
    HistoryVerdict::Ok
}

/// The operation behind an edge from or to a value; `None` for other edges.
type EdgeLabel<'a> = Option<&'a Call>;
/// The two operations of one session that order two values.
type Pair<'a> = (&'a Call, &'a Call);

/// The order of the values of one key, as the sessions saw it: edges lead from older to newer
/// values.
///
/// A *summary* node stands for all earlier reads, or all earlier writes, of a session. So each
/// operation adds only a few edges.
#[derive(Default)]
struct VersionGraph<'a> {
    nodes: SortedMap<&'a Value, usize>,
    edges: Vec<Vec<(usize, EdgeLabel<'a>)>>,
    /// The latest summary nodes, by session and by whether they stand for writes.
    summaries: SortedMap<(u64, bool), usize>,
    written: SortedSet<&'a Value>,
    /// The number of times that a guarantee ordered two operations. If it is 0, the check is
    /// vacuous.
    compared: u64,
}

impl<'a> VersionGraph<'a> {
    fn add_node(&mut self) -> usize {
        self.edges.push(Vec::new());
        self.edges.len() - 1
    }

    fn node_of(&mut self, value: &'a Value) -> usize {
        if let Some(node) = self.nodes.get(value) {
            return *node;
        }
        let node = self.add_node();
        self.nodes.insert(value, node);
        node
    }

    /// Adds an operation. The error explains why the history cannot be checked.
    fn add(&mut self, call: &'a Call, guarantees: &[Guarantee]) -> Result<(), String> {
        let is_write = call.effect == Effect::Update;
        let value = match &call.answer {
            Some(answer) if !is_write => &answer.value,
            _ => &call.operation.value,
        };
        if is_write && (*value == Value::Nil || !self.written.insert(value)) {
            let key = &call.operation.key;
            return Err(format!(
                "{value} is written to key {key}, which had this value before, so a read of it is \
                 ambiguous"
            ));
        }

        let node = self.node_of(value);
        // Order the value after the session's earlier reads and writes, where a guarantee says so.
        for earlier in [Effect::ReadOnly, Effect::Update] {
            let is_earlier_write = earlier == Effect::Update;
            let Some(&before) = self.summaries.get(&(call.process, is_earlier_write)) else {
                continue;
            };
            if guarantees.contains(&Guarantee::between(earlier, call.effect)) {
                self.edges[before].push((node, Some(call)));
                self.compared += 1;
            }
        }

        // The new summary stands for this operation and for the previous summary of its kind.
        let summary = self.add_node();
        self.edges[node].push((summary, Some(call)));
        if let Some(&before) = self.summaries.get(&(call.process, is_write)) {
            self.edges[before].push((summary, None));
        }
        self.summaries.insert((call.process, is_write), summary);
        Ok(())
    }

    /// Adds an edge from nil to each other value, because every key begins as nil.
    fn make_nil_oldest(&mut self) {
        let Some(nil) = self.nodes.get(&Value::Nil).copied() else { return };
        let others: Vec<usize> = self.nodes.values().copied().filter(|node| *node != nil).collect();
        self.edges[nil].extend(others.into_iter().map(|node| (node, None)));
    }

    /// A cycle of at least two values, as the pairs of operations along it.
    fn cycle(&self) -> Option<Vec<Pair<'a>>> {
        let mut component_of = vec![None; self.edges.len()];
        for (component, members) in components(self).iter().enumerate() {
            for &node in members {
                component_of[node as usize] = Some(component);
            }
        }

        // Two values in one strongly connected component lie on a cycle.
        let mut first_value = SortedMap::new();
        for &node in self.nodes.values() {
            let Some(component) = component_of[node] else { continue };
            if let Some(other) = first_value.insert(component, node) {
                return Some([self.path(other, node), self.path(node, other)].concat());
            }
        }
        None
    }

    /// The pairs of operations along a shortest path between two values of one component.
    fn path(&self, from: usize, to: usize) -> Vec<Pair<'a>> {
        let mut came_from: SortedMap<usize, (usize, EdgeLabel<'a>)> = SortedMap::new();
        let mut queue = VecDeque::from([from]);
        while let Some(node) = queue.pop_front() {
            for &(next, label) in &self.edges[node] {
                if next != from && !came_from.contains_key(&next) {
                    came_from.insert(next, (node, label));
                    queue.push_back(next);
                }
            }
        }

        // From one value to the next, the path passes through summary nodes. Only the edges from
        // and to a value have labels, so the labels come in pairs: the earlier and the later
        // operation.
        let mut calls = Vec::new();
        let mut node = to;
        while let Some(&(before, label)) = came_from.get(&node) {
            calls.extend(label);
            node = before;
        }
        calls.reverse();
        calls.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect()
    }
}

impl View for VersionGraph<'_> {
    fn nodes(&self) -> usize {
        self.edges.len()
    }

    fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
        let edge = self.edges[node as usize].get(index as usize);
        edge.map_or(ViewEdge::End, |&(target, _)| ViewEdge::To(target as u32))
    }
}

/// The violation that a cycle of values proves. It names the guarantee behind each pair of
/// operations, since these cannot all hold.
fn counterexample(cycle: &[Pair<'_>]) -> Counterexample {
    let guarantee = |(earlier, later): &Pair<'_>| Guarantee::between(earlier.effect, later.effect);
    let broken: SortedSet<Guarantee> = cycle.iter().map(guarantee).collect();
    let names: Vec<&str> = broken.iter().map(|guarantee| guarantee.name()).collect();
    let (first_call, _) = cycle[0];
    let key = &first_call.operation.key;
    let on_key = if *key == Value::Nil { String::new() } else { format!(" on key {key}") };
    let message = format!(
        "{} is broken{on_key}: no order of its values fits what the sessions saw",
        names.join(" or ")
    );

    let at = cycle.iter().map(|(_, later)| later.last_event_at()).max();
    let mut violation = Violation::new(at.expect("a cycle has edges"), message);
    let mut operations = SortedSet::new();
    for edge @ (earlier, later) in cycle {
        let name = guarantee(edge).name();
        let first = Evidence::from(format!("{name}: {}", describe(earlier)));
        let second = Evidence::from(format!("{name}: then {}", describe(later)));
        violation =
            violation.because(first.about(earlier.request)).because(second.about(later.request));
        operations.extend([earlier.line, later.line]);
    }
    Counterexample::new(violation, operations.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use Guarantee::{MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
    use elara_base::history::Operation;

    use super::*;
    use crate::testing::{
        Script, assert_ok, assert_unknown, assert_violation, assert_violation_at,
    };

    /// Sessions that write or read values; 0 stands for nil.
    fn history(operations: &[(u64, &str, i64)]) -> Script {
        operations.iter().fold(Script::new(), |script, &(session, function, value)| {
            let value = if value == 0 { Value::Nil } else { Value::Int(value) };
            match function {
                "write" => script
                    .invoke(session, Operation::new("write", 1, value.clone()))
                    .ok(session, value),
                _ => {
                    script.invoke(session, Operation::new("read", 1, Value::Nil)).ok(session, value)
                }
            }
        })
    }

    fn broken_in(operations: &[(u64, &str, i64)]) -> Vec<Guarantee> {
        let (each, _) = check(&history(operations).recorded());
        let broken =
            each.into_iter().filter(|(_, verdict)| matches!(verdict, HistoryVerdict::Violation(_)));
        broken.map(|(guarantee, _)| guarantee).collect()
    }

    /// The verdict on all four guarantees together.
    fn overall_verdict(script: &Script) -> HistoryVerdict {
        let (_, overall) = check(&script.recorded());
        overall
    }

    fn together(operations: &[(u64, &str, i64)]) -> crate::Verdict {
        overall_verdict(&history(operations)).into()
    }

    #[test]
    fn sessions_that_agree_on_an_order_keep_all_guarantees() {
        let operations = [
            (1, "write", 1),
            (1, "read", 1),
            (2, "read", 0),
            (2, "read", 1),
            (2, "read", 1),
            (2, "write", 2),
            (1, "read", 2),
            (1, "write", 3),
            (3, "read", 2),
            (3, "read", 3),
        ];
        assert_eq!(broken_in(&operations), []);
        assert_ok(&together(&operations));
    }

    #[test]
    fn each_guarantee_is_named_when_it_alone_is_broken() {
        assert_eq!(broken_in(&[(1, "write", 1), (1, "read", 0)]), [ReadYourWrites]);
        assert_eq!(broken_in(&[(1, "write", 1), (2, "read", 1), (2, "read", 0)]), [MonotonicReads]);
        let turned = [(1, "write", 1), (1, "read", 2), (2, "write", 2), (2, "read", 1)];
        assert_eq!(broken_in(&turned), [ReadYourWrites]);
        let opposite = [(1, "read", 1), (1, "read", 2), (2, "read", 2), (2, "read", 1)];
        assert_eq!(broken_in(&opposite), [MonotonicReads]);
        let follows = [(1, "read", 2), (1, "write", 1), (2, "read", 1), (2, "write", 2)];
        assert_eq!(broken_in(&follows), [WritesFollowReads]);
    }

    #[test]
    fn guarantees_may_be_broken_only_together() {
        let operations = [(1, "write", 1), (1, "write", 2), (2, "read", 2), (2, "read", 1)];
        assert_eq!(broken_in(&operations), []);
        let verdict = together(&operations);
        assert_violation(&verdict, "monotonic reads or monotonic writes is broken on key 1");
        assert_violation(&verdict, "monotonic reads: then");

        let found = overall_verdict(&history(&operations));
        let HistoryVerdict::Violation(found) = found else { panic!("not {found:?}") };
        assert_eq!(found.operations, [0, 2, 4, 6]);

        let through_all =
            [(1, "write", 1), (1, "write", 2), (1, "write", 3), (2, "read", 3), (2, "read", 1)];
        assert_violation(&together(&through_all), "p1's write of 3 to key 1 is acknowledged");
    }

    #[test]
    fn older_writes_of_a_session_count_too() {
        // The last write fits the order; the one before it does not.
        let operations =
            [(1, "write", 1), (1, "write", 2), (1, "read", 3), (2, "write", 3), (2, "read", 1)];
        assert_eq!(broken_in(&operations), [ReadYourWrites]);
        assert!(!broken_in(&operations).contains(&MonotonicWrites));
    }

    #[test]
    fn empty_histories_and_repeated_values_are_unknown() {
        let alone = [(1, "write", 1), (2, "read", 1)];
        assert_unknown(&together(&alone), "no session has two operations");
        let twice = [(1, "write", 1), (2, "write", 1), (1, "read", 1)];
        assert_unknown(&together(&twice), "1 is written to key 1, which had this value before");
    }

    #[test]
    fn the_evidence_follows_the_cycle() {
        let operations = [(1, "write", 1), (1, "read", 2), (1, "read", 1)];
        let found = overall_verdict(&history(&operations));
        let HistoryVerdict::Violation(found) = found else { panic!("not {found:?}") };
        assert_eq!(
            found.violation.facts(),
            [
                "read your writes: 0.000000s to 0.001000s p1's write of 1 to key 1 is acknowledged",
                "read your writes: then 0.002000s to 0.003000s p1's read of key 1 is answered with \
                 2",
                "monotonic reads: 0.002000s to 0.003000s p1's read of key 1 is answered with 2",
                "monotonic reads: then 0.004000s to 0.005000s p1's read of key 1 is answered with \
                 1",
            ]
        );
        assert_eq!(found.operations, [0, 2, 4]);
    }

    #[test]
    fn one_key_with_ordered_operations_is_enough() {
        let write = |key: i64| Operation::new("write", key, 1);
        let script = Script::new().invoke(1, write(1)).ok(1, Value::Nil);
        let script = script.invoke(1, write(2)).ok(1, Value::Nil);
        let read = Operation::new("read", 2, Value::Nil);
        assert_ok(&overall_verdict(&script.invoke(1, read).ok(1, 1)).into());
    }

    #[test]
    fn a_cycle_is_dated_at_its_last_answer() {
        let read = || Operation::new("read", 1, Value::Nil);
        let both = history(&[(1, "read", 1), (2, "read", 2)]).invoke(1, read()).invoke(2, read());
        assert_violation_at(&overall_verdict(&both.ok(2, 1).at(50).ok(1, 2)).into(), 50);
    }
}
