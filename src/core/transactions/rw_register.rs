//! The workload `rw-register`: reads show one value, so the order of versions must be inferred.
//!
//! Values are unique, so the writer of each version is known. The rules below infer which of two
//! versions is older. Some of them hold only from a certain consistency level on. An unknown order
//! never counts as a violation.
//!
//! - nil, the initial version, is the oldest;
//! - a transaction that reads a version and then writes the key replaces that version. From read
//!   committed on, any other order has a forbidden cycle. Read uncommitted would allow any order,
//!   and so every history of registers: there the rule is an assumption, as in Maelstrom (Elle's
//!   `wfr-keys?`), and only about the final versions of committed transactions;
//! - `strong-session` levels order the transactions of each process, and `strong` levels order all
//!   transactions by real time. In this order, a write is newer than all earlier writes, and newer
//!   than all versions read earlier (from read committed on);
//! - in the same order, a version that is read is not older than any version written or read
//!   earlier (from snapshot isolation on).
//!
//! If these rules contradict each other, the key is reported as `cyclic-versions`. Then the last
//! rule is ignored for this key, or all rules if there is still a contradiction. The rules may
//! leave the order of two blind writes open: `polygraph.rs` decides whether any order is possible.
//!
//! A *version* is one value of one key. `table.versions` gives it an id, and its `scope` there is
//! the id of its key. A version is *final* unless its own transaction overwrote it. An *access* is
//! the operations of one transaction on one key.

pub(super) mod polygraph;
mod version_order;

use elara_base::history::Value;

use crate::MicroFunction;
use crate::consistency::{Isolation, Order};
use crate::findings::Findings;
use crate::graph::{DependencyKind, GraphBuilder};
use crate::table::{Access, Status, TransactionTable};

/// The version of a key that a transaction read before it wrote the key, and the last version that
/// it wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct KeyAccess {
    key: u32,
    transaction: u32,
    read: Option<u32>,
    write: Option<u32>,
}

/// Two versions of a key, in their order.
#[derive(Clone, Copy, Debug)]
struct VersionPair {
    older: u32,
    newer: u32,
}

/// A read of a version by a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VersionRead {
    version: u32,
    reader: u32,
}

/// The known order of versions, and their readers.
#[derive(Debug)]
pub(super) struct RwRegister {
    /// The order of transactions with which the order of their writes agrees.
    write_order: Order,
    /// Sorted by the older version, and then by the newer one.
    version_order: Vec<VersionPair>,
    /// The reads of other transactions' versions, sorted.
    reads: Vec<VersionRead>,
}

static NIL: Value = Value::Nil;

impl RwRegister {
    /// Infers the order of versions. Finds the dependencies between transactions, and the anomalies
    /// that are not cycles.
    ///
    /// The versions are assumed to follow `write_order`. That is the level's order, or a stronger
    /// one as a guess. With a guess, an anomaly shows only that the guess is wrong.
    pub fn analyse(
        table: &mut TransactionTable<'_>,
        findings: &mut Findings,
        graph: &mut GraphBuilder,
        write_order: Order,
    ) -> Self {
        let initial: Vec<u32> =
            (0..table.keys.len() as u32).map(|key| table.intern_version(key, &NIL)).collect();
        intern_reads(table);

        let mut key_accesses = Vec::new();
        let mut reads = Vec::new();
        table.for_each_access(Status::Committed, |access| {
            check_access(access, table, findings, &mut reads);
            key_accesses.push(key_access(access, table));
        });
        find_lost_updates(&key_accesses, table, findings);

        table.for_each_access(Status::Unknown, |access| {
            key_accesses.push(key_access(access, table));
        });

        reads.sort_unstable();
        reads.dedup();
        let version_order =
            version_order::infer(key_accesses, &initial, write_order, table, findings);
        let registers = Self { write_order, version_order, reads };
        registers.add_dependencies(table, findings.consistency.isolation, graph);
        registers
    }

    /// The readers of a version, in ascending order.
    fn readers(&self, version: u32) -> Vec<u32> {
        let first = self.reads.partition_point(|read| read.version < version);
        let rest = &self.reads[first..];
        let count = rest.partition_point(|read| read.version == version);
        rest[..count].iter().map(|read| read.reader).collect()
    }

    fn has_read(&self, version: u32, reader: u32) -> bool {
        self.reads.binary_search(&VersionRead { version, reader }).is_ok()
    }

    /// Adds the dependencies that follow from the reads and from the known order of versions.
    fn add_dependencies(
        &self,
        table: &TransactionTable<'_>,
        isolation: Isolation,
        graph: &mut GraphBuilder,
    ) {
        for &VersionRead { version, reader } in &self.reads {
            if let Some(writer) = table.unaborted_writer(version) {
                graph.edge(writer, reader, DependencyKind::WriteRead);
            }
        }

        // The writer and the readers of a version precede the writers of newer versions.
        for group in self.version_order.chunk_by(|one, next| one.older == next.older) {
            let version = group[0].older;
            // Version ids are in the order of their writers.
            let mut writers: Vec<u32> =
                group.iter().filter_map(|pair| table.unaborted_writer(pair.newer)).collect();
            writers.dedup();

            if let Some(before) = table.unaborted_writer(version) {
                // A writer that has read the version already has a write-read dependency on
                // `before`. Only read uncommitted ignores that one, and needs this edge too.
                let is_needed = |writer: &&u32| {
                    isolation == Isolation::ReadUncommitted || !self.has_read(version, **writer)
                };
                for &writer in writers.iter().filter(is_needed) {
                    graph.edge(before, writer, DependencyKind::WriteWrite);
                }
            }

            graph.all_to_all(&self.readers(version), &writers, DependencyKind::ReadWrite);
        }
    }

    /// Explains why one transaction precedes another.
    pub fn explain(
        &self,
        table: &TransactionTable<'_>,
        from: u32,
        to: u32,
        kind: DependencyKind,
    ) -> Option<String> {
        let first = table.name(from);
        let second = table.name(to);
        let key_and_value =
            |version| (table.key(table.versions.scope(version)), table.versions.value(version));

        if kind == DependencyKind::WriteRead {
            let read = self
                .reads
                .iter()
                .find(|read| read.reader == to && table.writer(read.version) == Some(from))?;
            let (key, value) = key_and_value(read.version);
            return Some(format!("{second} read {key} = {value}, which {first} wrote"));
        }

        let is_accessed_by_first = |version: u32| match kind {
            DependencyKind::WriteWrite => table.writer(version) == Some(from),
            _ => self.has_read(version, from),
        };
        let pair = self.version_order.iter().find(|pair| {
            table.writer(pair.newer) == Some(to) && is_accessed_by_first(pair.older)
        })?;

        let (key, older) = key_and_value(pair.older);
        let newer = table.versions.value(pair.newer);
        if kind == DependencyKind::WriteWrite && self.has_read(pair.older, to) {
            return Some(format!(
                "{first} wrote {key} = {older}, and {second} read that and wrote {newer}"
            ));
        }
        let verb = if kind == DependencyKind::WriteWrite { "wrote" } else { "read" };
        Some(format!("{first} {verb} {key} = {older}, and {second} wrote {newer}, which is newer"))
    }
}

/// Gives an id to each version that a committed transaction read.
fn intern_reads(table: &mut TransactionTable<'_>) {
    for id in 0..table.transactions.len() {
        let transaction = &table.transactions[id];
        if transaction.status != Status::Committed {
            continue;
        }

        let first = transaction.first_operation;
        let operations = transaction.operations;
        for (index, operation) in operations.iter().enumerate() {
            if operation.function == MicroFunction::Read {
                table.intern_version(table.key_ids[first + index], &operation.value);
            }
        }
    }
}

/// Reduces an access to the version that it read before any write, and the last that it wrote.
fn key_access(access: Access<'_>, table: &TransactionTable<'_>) -> KeyAccess {
    let is_read = |position: u32| {
        table.operation(access.transaction, position).function == MicroFunction::Read
    };
    // Only the reads of a committed transaction are known.
    let is_committed = table.status(access.transaction) == Status::Committed;
    let first = access.positions[0];
    let last_write = access.positions.iter().rfind(|&&position| !is_read(position));

    KeyAccess {
        key: access.key,
        transaction: access.transaction,
        read: (is_committed && is_read(first)).then(|| table.version(access, first)),
        write: last_write.map(|&position| table.version(access, position)),
    }
}

/// Compares the reads of a key with the earlier operations of the transaction, and with the writers
/// of the values. Adds the reads of other transactions' versions to `reads`.
fn check_access(
    access: Access<'_>,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
    reads: &mut Vec<VersionRead>,
) {
    let Access { transaction, key, positions } = access;
    let reader = || table.name(transaction);
    let name = table.key(key);

    let mut last_version = None;
    for &position in positions {
        let operation = table.operation(transaction, position);
        let version = table.version(access, position);
        let previous = last_version.replace(version);
        if operation.function != MicroFunction::Read {
            continue;
        }

        let value = &operation.value;
        if let Some(previous) = previous
            && previous != version
        {
            findings.add("internal", table, &[transaction], || {
                let expected = table.versions.value(previous);
                format!(
                    "{} read {name} = {value} after it had seen or written {expected}",
                    reader()
                )
            });
        }

        if table.writer(version) != Some(transaction) {
            reads.push(VersionRead { version, reader: transaction });
            check_writer(access, version, table, findings);
        } else if previous.is_none() {
            findings.add("future-read", table, &[transaction], || {
                format!("{} read {name} = {value} before it wrote that itself", reader())
            });
        }
    }
}

/// Checks the writer of a value that was read. Nil needs no writer.
fn check_writer(
    access: Access<'_>,
    version: u32,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    let Access { transaction, key, .. } = access;
    let value = table.versions.value(version);
    let key = table.key(key);
    let reader = || format!("{} read {key} = {value}", table.name(transaction));

    match table.writer(version) {
        None if *value == Value::Nil => {}
        None => findings.add("garbage-read", table, &[transaction], || {
            format!("{}, which nobody had written", reader())
        }),
        Some(writer) if table.status(writer) == Status::Aborted => {
            findings.add("G1a", table, &[writer, transaction], || {
                format!("{}, but {}, which wrote it, aborted", reader(), table.name(writer))
            });
        }
        Some(writer) if !table.is_final[version as usize] => {
            findings.add("G1b", table, &[writer, transaction], || {
                format!("{}, which {} overwrote itself", reader(), table.name(writer))
            });
        }
        Some(_) => {}
    }
}

/// Finds transactions that read the same version of a key and then wrote the key.
fn find_lost_updates(
    key_accesses: &[KeyAccess],
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    let mut updates: Vec<VersionRead> = Vec::new();
    for access in key_accesses {
        if access.write.is_some()
            && let Some(version) = access.read
        {
            updates.push(VersionRead { version, reader: access.transaction });
        }
    }
    updates.sort_unstable();

    let groups = updates.chunk_by(|one, next| one.version == next.version);
    for group in groups.filter(|group| group.len() > 1) {
        let transactions: Vec<u32> = group.iter().map(|update| update.reader).collect();
        findings.add("lost-update", table, &transactions, || {
            let names: Vec<String> = transactions.iter().map(|&id| table.name(id)).collect();
            let key = table.key(table.versions.scope(group[0].version));
            let value = table.versions.value(group[0].version);
            format!("{} all read {key} = {value} and then wrote it", names.join(" and "))
        });
    }
}

/// Whether the level implies that a write is newer than a version that was read before.
const fn writes_follow_reads(isolation: Isolation) -> bool {
    !matches!(isolation, Isolation::ReadUncommitted)
}

/// Whether the level implies that a read returns no version older than those that were accessed
/// before.
const fn reads_are_monotonic(isolation: Isolation) -> bool {
    matches!(isolation, Isolation::Snapshot | Isolation::RepeatableRead | Isolation::Serializable)
}
