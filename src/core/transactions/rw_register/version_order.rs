//! Infers which of two versions of a register is older. `rw_register.rs` states the rules.
//!
//! Along an order of transactions, only the newest versions matter, since the versions that they
//! replaced are older anyway. These are Elle's frontiers; they grow with the concurrency of the
//! key's transactions.

use elara_base::primitives::sorted::SortedMap;

use super::{KeyAccess, VersionPair, reads_are_monotonic, writes_follow_reads};
use crate::consistency::{Isolation, Order};
use crate::findings::Findings;
use crate::table::{NONE, Status, TransactionTable};
use elara_checkers::components::{View, ViewEdge, components};

/// An older version and a newer one. The order of the fields is the sort order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct InferredPair {
    older: u32,
    newer: u32,
    /// Whether only a later read shows their order.
    is_from_read: bool,
}

impl InferredPair {
    const fn from_write(older: u32, written: u32) -> Self {
        Self { older, newer: written, is_from_read: false }
    }

    const fn from_read(older: u32, read: u32) -> Self {
        Self { older, newer: read, is_from_read: true }
    }
}

/// The inferred pairs of an older and a newer version, sorted and without duplicates. `initial` has
/// the nil version of each key. Versions are assumed to follow the `write_order` of transactions.
pub(super) fn infer(
    mut accesses: Vec<KeyAccess>,
    initial: &[u32],
    write_order: Order,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) -> Vec<VersionPair> {
    let consistency = findings.consistency;
    let is_installed = |version: u32| {
        let is_committed = |writer| table.status(writer) == Status::Committed;
        table.writer(version).is_some_and(is_committed) && table.is_final[version as usize]
    };

    // A write is newer than nil, and than the version that its transaction read. Under read
    // uncommitted, that version must be installed: the final write of a committed transaction.
    let mut pairs: Vec<InferredPair> = Vec::new();
    for access in &accesses {
        let Some(write) = access.write else { continue };
        pairs.push(InferredPair::from_write(initial[access.key as usize], write));
        if let Some(read) = access.read
            && (writes_follow_reads(consistency.isolation) || is_installed(read))
        {
            pairs.push(InferredPair::from_write(read, write));
        }
    }

    if write_order > Order::Free {
        // Real time orders all transactions, as if they were of one process.
        let process = |access: &KeyAccess| match write_order {
            Order::RealTime => 0,
            _ => table.transactions[access.transaction as usize].process,
        };
        accesses.sort_unstable_by_key(|access| (access.key, process(access), access.transaction));
        let is_same_group = |one: &KeyAccess, next: &KeyAccess| {
            one.key == next.key && process(one) == process(next)
        };
        for group in accesses.chunk_by(is_same_group) {
            infer_in_order(group, table, findings, &mut pairs);
        }
    }

    // An order other than the level's is only a guess about writes. Reads may still be stale, so
    // drop the pairs that only a read shows.
    let is_guess = write_order != consistency.order;
    pairs.retain(|pair| pair.older != pair.newer && !(is_guess && pair.is_from_read));
    pairs.sort_unstable();
    pairs.dedup_by_key(|pair| (pair.older, pair.newer));
    remove_cycles(pairs, table, findings)
}

/// The known versions of a key at a moment.
#[derive(Clone, Default)]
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
    pairs: &mut Vec<InferredPair>,
) {
    let isolation = findings.consistency.isolation;

    // The invocations and completions: their positions in the history, and their accesses.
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
        // The first event of an access is its invocation, and the second is its completion.
        if let Some(before) = at_invocation.remove(&index) {
            frontier.complete(access, &before, isolation);
            continue;
        }

        assert_eq!(event, table.transactions[access.transaction as usize].invoked);
        if let Some(write) = access.write {
            pairs.extend(
                frontier.newest.iter().map(|&older| InferredPair::from_write(older, write)),
            );
        }
        if let Some(read) = access.read
            && reads_are_monotonic(isolation)
        {
            pairs.extend(frontier.seen.iter().map(|&older| InferredPair::from_read(older, read)));
        }
        at_invocation.insert(index, frontier.clone());
    }
}

impl Frontier {
    /// Adds an access when it completes. `before` is the frontier at its invocation.
    fn complete(&mut self, access: &KeyAccess, before: &Self, isolation: Isolation) {
        let last = match (access.write, access.read) {
            (Some(write), _) => write,
            (None, Some(read)) if writes_follow_reads(isolation) => read,
            (None, _) => return,
        };

        // The access replaces only the versions that were known at its invocation. Those that were
        // added since then are concurrent with it, and stay.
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
    pairs: &'p [InferredPair],
    /// For each version, the index of its first pair as the older version.
    starts: Vec<usize>,
}

impl<'p> VersionGraph<'p> {
    fn new(pairs: &'p [InferredPair], versions: usize) -> Self {
        let mut starts = vec![0; versions + 1];
        for pair in pairs {
            starts[pair.older as usize + 1] += 1;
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
            ViewEdge::To(self.pairs[at].newer)
        } else {
            ViewEdge::End
        }
    }
}

/// Reports the keys whose pairs form a cycle, and drops pairs of these keys: first those that are
/// known only from reads, and then, if there is still a cycle, all.
fn remove_cycles(
    mut pairs: Vec<InferredPair>,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) -> Vec<VersionPair> {
    for drop_all in [false, true] {
        let cycles = components(&VersionGraph::new(&pairs, table.versions.len()));
        if !drop_all {
            for versions in &cycles {
                report_cycle(versions, table, findings);
            }
        }

        let mut cyclic_keys: Vec<u32> =
            cycles.iter().map(|versions| table.versions.scope(versions[0])).collect();
        cyclic_keys.sort_unstable();
        let is_of_cyclic_key = |pair: &InferredPair| {
            cyclic_keys.binary_search(&table.versions.scope(pair.older)).is_ok()
        };
        pairs.retain(|pair| {
            let may_drop = drop_all || pair.is_from_read;
            !(may_drop && is_of_cyclic_key(pair))
        });
    }
    pairs
        .into_iter()
        .map(|InferredPair { older, newer, .. }| VersionPair { older, newer })
        .collect()
}

fn report_cycle(versions: &[u32], table: &TransactionTable<'_>, findings: &mut Findings) {
    // Version ids are in the order of their writers.
    let mut writers: Vec<u32> =
        versions.iter().filter_map(|&version| table.writer(version)).collect();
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
    use crate::graph::GraphBuilder;
    use crate::rw_register::RwRegister;
    use crate::tests::history;
    use crate::{Consistency, DataType};

    /// Checks the order inferred for a level. Versions are sorted as they were written; nil is the
    /// last.
    #[track_caller]
    fn assert_infers(lines: &str, level: &str, expected: &[&str]) {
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
            pairs.map(|pair| format!("{} < {}", value(pair.older), value(pair.newer))).collect();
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
        assert_infers(lines, "strong-read-uncommitted", &[&expected[..], &initial[..]].concat());
        assert_infers(lines, "strong-session-serializable", &initial);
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
        assert_infers(lines, "strong-session-snapshot-isolation", &expected);
        assert_infers(lines, "strong-read-committed", &initial);
    }

    #[test]
    fn a_write_after_a_read_is_newer_from_read_committed_on() {
        let lines = "0 invoke w x 1
                     1 invoke r x 1
                     1 ok r x 1
                     2 invoke w x 2
                     2 ok w x 2";
        assert_infers(lines, "strong-read-committed", &["1 < 2", "nil < 1", "nil < 2"]);
        assert_infers(lines, "strong-read-uncommitted", &["nil < 1", "nil < 2"]);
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
        assert_infers(lines, "strong-session-serializable", &session);
        let real_time = [&["1 < 2", "10 < 30", "2 < 3"][..], &initial[..]].concat();
        assert_infers(lines, "strict-serializable", &real_time);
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
        assert_infers(lines, "serializable", &["nil < 5"]);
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
        assert_infers(lines, "strict-serializable", &expected);
    }
}
