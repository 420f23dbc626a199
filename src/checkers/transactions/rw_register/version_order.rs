//! Infers which of two versions of a register is older. `rw_register.rs` states the rules.
//!
//! Along an order of transactions, only the newest versions matter, since the versions that they
//! replaced are older anyway. These are Elle's frontiers; they grow with the concurrency of the
//! key's transactions.

use elara_base::primitives::sorted::SortedMap;

use super::{KeyAccess, reads_are_monotonic, writes_follow_reads};
use crate::transactions::components::{View, ViewEdge, components};
use crate::transactions::consistency::Order;
use crate::transactions::findings::Findings;
use crate::transactions::table::{NONE, Status, TransactionTable};

/// An older version, a newer one, and whether only a later read shows their order.
type Pair = (u32, u32, bool);

/// The inferred pairs of an older and a newer version, sorted and without duplicates.
pub(super) fn infer(
    mut accesses: Vec<KeyAccess>,
    initial: &[u32],
    write_order: Order,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) -> Vec<(u32, u32)> {
    let consistency = findings.consistency;
    let is_installed = |version: u32| {
        let is_committed = |writer| table.status(writer) == Status::Committed;
        table.writer(version).is_some_and(is_committed) && table.is_final[version as usize]
    };
    let mut pairs: Vec<Pair> = Vec::new();
    for access in &accesses {
        let Some(write) = access.write else { continue };
        pairs.push((initial[access.key as usize], write, false));
        let is_replaced =
            |read: &u32| writes_follow_reads(consistency.isolation) || is_installed(*read);
        if let Some(read) = access.read.filter(is_replaced) {
            pairs.push((read, write, false));
        }
    }
    if write_order > Order::Free {
        let process = |access: &KeyAccess| match write_order {
            Order::RealTime => 0,
            _ => table.transactions[access.transaction as usize].process,
        };
        accesses.sort_unstable_by_key(|access| (access.key, process(access), access.transaction));
        for group in accesses.chunk_by(|a, b| (a.key, process(a)) == (b.key, process(b))) {
            infer_in_order(group, table, findings, &mut pairs);
        }
    }
    // A guess about the order of writes says nothing about reads.
    pairs.retain(|(older, newer, from_read)| {
        older != newer && (!from_read || write_order == consistency.order)
    });
    pairs.sort_unstable();
    pairs.dedup_by_key(|(older, newer, _)| (*older, *newer));
    remove_cycles(pairs, table, findings)
}

/// The known versions of a key at a moment.
#[derive(Default)]
struct Frontier {
    /// The versions that were written or read, and are not known to be replaced.
    newest: Vec<u32>,
    /// The versions that were accessed last.
    seen: Vec<u32>,
}

/// Infers pairs from accesses to one key that real time or a process orders: if one access
/// completed before another was invoked, its version is older.
fn infer_in_order(
    accesses: &[KeyAccess],
    table: &TransactionTable<'_>,
    findings: &Findings,
    pairs: &mut Vec<Pair>,
) {
    let isolation = findings.consistency.isolation;
    let mut events: Vec<(u32, usize)> = Vec::new();
    for (index, access) in accesses.iter().enumerate() {
        let transaction = &table.transactions[access.transaction as usize];
        events.push((transaction.invoked, index));
        if transaction.status == Status::Committed {
            assert!(transaction.completed != NONE, "a committed transaction has completed");
            events.push((transaction.completed, index));
        }
    }
    events.sort_unstable();
    let mut frontier = Frontier::default();
    let mut at_invocation: SortedMap<usize, Frontier> = SortedMap::new();
    for (event, index) in events {
        let access = &accesses[index];
        if let Some(before) = at_invocation.remove(&index) {
            frontier.complete(access, &before, writes_follow_reads(isolation));
            continue;
        }
        assert_eq!(event, table.transactions[access.transaction as usize].invoked);
        if let Some(write) = access.write {
            pairs.extend(frontier.newest.iter().map(|&older| (older, write, false)));
        }
        if let Some(read) = access.read.filter(|_| reads_are_monotonic(isolation)) {
            pairs.extend(frontier.seen.iter().map(|&older| (older, read, true)));
        }
        let now = Frontier { newest: frontier.newest.clone(), seen: frontier.seen.clone() };
        at_invocation.insert(index, now);
    }
}

impl Frontier {
    /// Adds an access when it completes. `before` is the frontier at its invocation.
    fn complete(&mut self, access: &KeyAccess, before: &Self, writes_follow_reads: bool) {
        let last = access.write.or(access.read.filter(|_| writes_follow_reads));
        let Some(last) = last else { return };
        if access.write.is_some() {
            self.newest.retain(|version| !before.newest.contains(version));
        }
        self.seen.retain(|version| !before.seen.contains(version));
        for versions in [&mut self.newest, &mut self.seen] {
            if !versions.contains(&last) {
                versions.push(last);
            }
        }
    }
}

/// A graph from older to newer versions.
struct VersionGraph<'p> {
    pairs: &'p [Pair],
    starts: Vec<usize>,
}

impl<'p> VersionGraph<'p> {
    fn new(pairs: &'p [Pair], versions: usize) -> Self {
        let mut starts = vec![0; versions + 1];
        for (older, _, _) in pairs {
            starts[*older as usize + 1] += 1;
        }
        for version in 0..versions {
            starts[version + 1] += starts[version];
        }
        Self { pairs, starts }
    }
}

impl View for VersionGraph<'_> {
    fn nodes(&self) -> usize {
        self.starts.len() - 1
    }

    fn edge_at(&self, node: u32, index: u32) -> ViewEdge {
        let at = self.starts[node as usize] + index as usize;
        if at < self.starts[node as usize + 1] {
            ViewEdge::To(self.pairs[at].1)
        } else {
            ViewEdge::End
        }
    }
}

/// Reports the keys whose pairs form a cycle, and drops pairs of these keys: first those that are
/// known only from reads, and then, if there is still a cycle, all.
fn remove_cycles(
    mut pairs: Vec<Pair>,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) -> Vec<(u32, u32)> {
    for drop_all in [false, true] {
        let cycles = components(&VersionGraph::new(&pairs, table.versions.len()));
        let mut keys: Vec<u32> = cycles.iter().map(|v| table.versions.scope(v[0])).collect();
        keys.sort_unstable();
        if !drop_all {
            for versions in &cycles {
                report(versions, table, findings);
            }
        }
        pairs.retain(|(older, _, from_read)| {
            !(drop_all || *from_read) || keys.binary_search(&table.versions.scope(*older)).is_err()
        });
    }
    pairs.into_iter().map(|(older, newer, _)| (older, newer)).collect()
}

fn report(versions: &[u32], table: &TransactionTable<'_>, findings: &mut Findings) {
    // Version ids are in the order of their writers.
    let mut writers: Vec<u32> = versions.iter().filter_map(|&v| table.writer(v)).collect();
    writers.dedup();
    findings.add("cyclic-versions", table, &writers, || {
        let key = table.key(table.versions.scope(versions[0]));
        let values: Vec<String> =
            versions.iter().map(|&version| table.versions.value(version).to_string()).collect();
        let values = values.join(", ");
        format!("the versions {values} of {key} come before each other")
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transactions::graph::GraphBuilder;
    use crate::transactions::rw_register::RwRegister;
    use crate::transactions::tests::history;
    use crate::transactions::{Consistency, DataType};

    /// Checks the order that a level infers. Versions are sorted as they were written; nil is the
    /// last.
    #[track_caller]
    fn infers(lines: &str, level: &str, expected: &[&str]) {
        let level = Consistency::named(level).expect("the level is known");
        let history = history(lines);
        let mut table =
            TransactionTable::new(&history, DataType::RwRegister).expect("it is well formed");
        let mut graph = GraphBuilder::new(table.transactions.len());
        let mut findings = Findings::new(*level);
        let registers = RwRegister::analyse(&mut table, &mut findings, &mut graph, level.order);
        let value = |version| table.versions.value(version);
        let pairs = registers.version_order.iter();
        let pairs: Vec<String> =
            pairs.map(|&(older, newer)| format!("{} < {}", value(older), value(newer))).collect();
        assert_eq!(pairs, expected);
    }

    #[test]
    fn a_write_replaces_only_the_newest_earlier_writes() {
        let lines = "0 invoke w x 1
                     0 ok w x 1
                     1 invoke w x 2
                     1 ok w x 2
                     2 invoke w x 3
                     3 invoke w x 4
                     2 ok w x 3
                     3 ok w x 4
                     4 invoke w x 5
                     4 ok w x 5";
        let initial = ["nil < 1", "nil < 2", "nil < 3", "nil < 4", "nil < 5"];
        let expected = ["1 < 2", "2 < 3", "2 < 4", "3 < 5", "4 < 5"];
        infers(lines, "strong-read-uncommitted", &[&expected[..], &initial[..]].concat());
        infers(lines, "strong-session-serializable", &initial);
    }

    #[test]
    fn a_read_version_is_newer_than_those_accessed_last() {
        let lines = "0 invoke w x 1
                     1 invoke w x 2
                     2 invoke w x 3
                     3 invoke r x 1
                     3 ok r x 1
                     3 invoke r x 2
                     3 ok r x 2
                     3 invoke r x 3
                     3 ok r x 3";
        let initial = ["nil < 1", "nil < 2", "nil < 3"];
        let expected = [&["1 < 2", "2 < 3"][..], &initial[..]].concat();
        infers(lines, "strong-session-snapshot-isolation", &expected);
        infers(lines, "strong-read-committed", &initial);
    }

    #[test]
    fn a_write_after_a_read_is_newer_from_read_committed_on() {
        let lines = "0 invoke w x 1
                     1 invoke r x 1
                     1 ok r x 1
                     2 invoke w x 2
                     2 ok w x 2";
        infers(lines, "strong-read-committed", &["1 < 2", "nil < 1", "nil < 2"]);
        infers(lines, "strong-read-uncommitted", &["nil < 1", "nil < 2"]);
    }

    #[test]
    fn keys_and_processes_are_separate() {
        let lines = "0 invoke w x 1; w y 10
                     0 ok w x 1; w y 10
                     1 invoke w x 2
                     1 ok w x 2
                     0 invoke w x 3; w y 30
                     0 ok w x 3; w y 30";
        let initial = ["nil < 1", "nil < 2", "nil < 3", "nil < 10", "nil < 30"];
        let session = [&["1 < 3", "10 < 30"][..], &initial[..]].concat();
        infers(lines, "strong-session-serializable", &session);
        let real_time = [&["1 < 2", "10 < 30", "2 < 3"][..], &initial[..]].concat();
        infers(lines, "strict-serializable", &real_time);
    }

    #[test]
    fn nothing_is_inferred_for_keys_with_cyclic_updates() {
        let lines = "0 invoke r x 12; r y 2; w y 1
                     1 invoke r y 1; w y 2
                     2 invoke r x 12; w x 11
                     3 invoke r x 11; w x 12
                     4 invoke w z 5
                     0 ok r x 12; r y 2; w y 1
                     1 ok r y 1; w y 2
                     2 ok r x 12; w x 11
                     3 ok r x 11; w x 12
                     4 ok w z 5";
        infers(lines, "serializable", &["nil < 5"]);
    }

    #[test]
    fn updates_still_count_if_only_later_reads_contradict_each_other() {
        let lines = "0 invoke w x 1
                     1 invoke w x 2
                     3 invoke r x 1; w x 3
                     2 invoke r x 1
                     2 ok r x 1
                     2 invoke r x 2
                     2 ok r x 2
                     2 invoke r x 1
                     2 ok r x 1
                     3 ok r x 1; w x 3";
        let expected = ["1 < 3", "nil < 1", "nil < 2", "nil < 3"];
        infers(lines, "strict-serializable", &expected);
    }
}
