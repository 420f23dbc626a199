//! The workload `list-append`: reads show the whole order of the writes before them.
//!
//! A list to which unique elements are appended carries its history: a reader of `[1, 2, 5]` knows
//! that 1, 2 and 5 were written in this order, and nothing else before 5. So the longest list that
//! was read is the order of versions of its key, and each other read must return a prefix of it.
//! Appends that were never read come later, in an order that does not matter: no read depends on
//! it.
//!
//! All of Adya's dependencies follow from that. If every read returns a prefix, the graph is
//! complete: any order of transactions that agrees with it is a serial execution. (Kingsbury and
//! Alvaro 2020, section 4.)
//!
//! A *version* is one element of one key's list. `table.versions` gives it an id, and its `scope`
//! there is the id of its key. An *access* is the operations of one transaction on one key.

mod messages;

use elara_base::history::Value;
use elara_base::primitives::sorted::SortedSet;

use crate::findings::{Findings, format_list};
use crate::graph::{DependencyKind, GraphBuilder};
use crate::table::{Access, NONE, Status, TransactionTable};
use crate::{MicroFunction, MicroOperation};

/// The known versions of one key.
#[derive(Clone, Debug, Default)]
struct VersionOrder<'a> {
    /// The longest list that was read.
    longest: &'a [Value],
    /// A transaction that read it.
    witness: u32,
    /// The elements of the longest list, as version ids.
    order: Vec<u32>,
    /// The index in `order` of the first element that nobody appended, or that an aborted
    /// transaction appended.
    first_invalid: usize,
    /// Whether all reads are prefixes of the longest list, which has no duplicates: then the order
    /// is reliable.
    is_reliable: bool,
    /// The transactions whose appends were never read.
    unread: Vec<u32>,
}

/// The versions of all keys.
#[derive(Debug)]
pub(super) struct ListAppend<'a> {
    keys: Vec<VersionOrder<'a>>,
    /// The position of each version in its key's order.
    positions: Vec<u32>,
}

/// One read of a committed transaction.
#[derive(Clone, Copy)]
struct Read<'a> {
    transaction: u32,
    key: u32,
    list: &'a [Value],
}

/// A read of a key that an append of the same transaction follows. The order of the fields is the
/// sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListUpdate {
    key: u32,
    /// The length of the list that was read.
    read_length: u32,
    transaction: u32,
}

/// The list that a read returned; nil stands for the empty list.
fn list(operation: &MicroOperation) -> &[Value] {
    match &operation.value {
        Value::List(elements) => elements,
        _ => &[],
    }
}

/// All reads of committed transactions.
fn reads<'t, 'a>(table: &'t TransactionTable<'a>) -> impl Iterator<Item = Read<'a>> + use<'t, 'a> {
    let committed = (0..)
        .zip(&table.transactions)
        .filter(|(_, transaction)| transaction.status == Status::Committed);
    committed.flat_map(|(id, transaction)| {
        let operations: &'a [MicroOperation] = transaction.operations;
        let keys = &table.key_ids[transaction.first_operation..];
        operations
            .iter()
            .zip(keys)
            .filter(|(operation, _)| operation.function == MicroFunction::Read)
            .map(move |(operation, &key)| Read { transaction: id, key, list: list(operation) })
    })
}

impl<'a> ListAppend<'a> {
    /// Finds the orders of versions, the anomalies without cycles, and the dependencies.
    pub fn analyse(
        table: &mut TransactionTable<'a>,
        findings: &mut Findings,
        graph: &mut GraphBuilder,
    ) -> Self {
        let mut keys =
            vec![VersionOrder { is_reliable: true, ..VersionOrder::default() }; table.keys.len()];
        for read in reads(table) {
            let versions = &mut keys[read.key as usize];
            if read.list.len() > versions.longest.len() {
                versions.longest = read.list;
                versions.witness = read.transaction;
            }
        }

        for (key, versions) in (0..).zip(&mut keys) {
            versions.order =
                versions.longest.iter().map(|element| table.intern_version(key, element)).collect();
        }

        let mut lists = Self { keys, positions: vec![NONE; table.versions.len()] };
        lists.set_positions(table, findings);
        lists.check_prefixes(table, findings);
        lists.check_append_orders(table, findings);
        lists.find_unread(table);
        lists.add_write_dependencies(table, graph);
        lists.add_read_dependencies(table, findings, graph);
        lists.check_accesses(table, findings);
        lists.find_dirty_updates(table, findings);
        lists
    }

    /// Finds the position of each version in its key's order, and reports duplicate elements.
    fn set_positions(&mut self, table: &TransactionTable<'a>, findings: &mut Findings) {
        for versions in &mut self.keys {
            for (position, &version) in versions.order.iter().enumerate() {
                if self.positions[version as usize] == NONE {
                    self.positions[version as usize] = position as u32;
                } else {
                    versions.is_reliable = false;
                }
            }

            let is_invalid = |version: &u32| table.unaborted_writer(*version).is_none();
            versions.first_invalid =
                versions.order.iter().position(is_invalid).unwrap_or(versions.order.len());
            if !versions.is_reliable {
                let key = table.versions.scope(versions.order[0]);
                let read = Read { transaction: versions.witness, key, list: versions.longest };
                messages::duplicate_elements(read, table, findings);
            }
        }
    }

    /// Compares each read with the order of its key.
    fn check_prefixes(&mut self, table: &TransactionTable<'a>, findings: &mut Findings) {
        for read in reads(table) {
            let versions = &mut self.keys[read.key as usize];
            if versions.longest.starts_with(read.list) {
                continue;
            }

            versions.is_reliable = false;
            let VersionOrder { longest, witness, .. } = *versions;
            findings.add("incompatible-order", table, &[read.transaction, witness], || {
                let reader = table.name(read.transaction);
                let other = table.name(witness);
                let list = format_list(read.list);
                let other_list = format_list(longest);
                let key = table.key(read.key);
                format!(
                    "{reader} read {key} = {list} and {other} read {key} = {other_list}: neither \
                     is a prefix of the other"
                )
            });
            messages::duplicate_elements(read, table, findings);
        }
    }

    /// If a transaction appends two elements to a key, lists contain them in this order, and never
    /// the second one alone.
    fn check_append_orders(&self, table: &TransactionTable<'a>, findings: &mut Findings) {
        // The versions of a writer have consecutive ids, so one writer is tracked at a time.
        let mut current_writer = NONE;
        // Each key of the current writer, with the last version that it has appended there so far.
        let mut latest_by_key: Vec<(u32, u32)> = Vec::new();
        for version in 0..table.writers.len() as u32 {
            let Some(writer) = table.unaborted_writer(version) else { continue };
            if writer != current_writer {
                latest_by_key.clear();
                current_writer = writer;
            }

            let key = table.versions.scope(version);
            let Some((_, latest)) = latest_by_key.iter_mut().find(|(other, _)| *other == key)
            else {
                latest_by_key.push((key, version));
                continue;
            };
            let before = std::mem::replace(latest, version);

            let versions = &self.keys[key as usize];
            let position = self.positions[version as usize];
            // `NONE` means unread. It is the greatest `u32`, so an unread `before` is out of order.
            let is_in_order = position == NONE || self.positions[before as usize] < position;
            if is_in_order || !versions.is_reliable {
                continue;
            }

            findings.add("cyclic-versions", table, &[writer, versions.witness], || {
                let name = table.name(writer);
                let reader = table.name(versions.witness);
                let [first, second] = [before, version].map(|id| table.versions.value(id));
                let list = format_list(versions.longest);
                let key = table.key(key);
                format!(
                    "{name} appended {first} to {key} and then {second}, but {reader} read {key} = \
                     {list}"
                )
            });
        }
    }

    /// Collects the transactions whose appends no read has returned.
    fn find_unread(&mut self, table: &TransactionTable<'a>) {
        for (version, &position) in (0..).zip(&self.positions) {
            if position != NONE {
                continue;
            }
            let Some(writer) = table.unaborted_writer(version) else { continue };

            let unread = &mut self.keys[table.versions.scope(version) as usize].unread;
            if unread.last() != Some(&writer) {
                unread.push(writer);
            }
        }
    }

    /// The first version in `order[position..]` whose writer may have taken effect.
    fn next_version(&self, table: &TransactionTable<'a>, key: u32, position: usize) -> Option<u32> {
        let order = &self.keys[key as usize].order;
        order[position..].iter().copied().find(|&version| table.unaborted_writer(version).is_some())
    }

    /// The last version in `order[..position]` whose writer may have taken effect.
    fn previous_version(
        &self,
        table: &TransactionTable<'a>,
        key: u32,
        position: usize,
    ) -> Option<u32> {
        let order = &self.keys[key as usize].order;
        order[..position]
            .iter()
            .copied()
            .rfind(|&version| table.unaborted_writer(version).is_some())
    }

    /// Adds write-write dependencies between the writers of consecutive versions of reliable keys.
    fn add_write_dependencies(&self, table: &TransactionTable<'a>, graph: &mut GraphBuilder) {
        for versions in self.keys.iter().filter(|versions| versions.is_reliable) {
            let mut last = None;
            for writer in
                versions.order.iter().filter_map(|&version| table.unaborted_writer(version))
            {
                if let Some(last) = last {
                    graph.edge(last, writer, DependencyKind::WriteWrite);
                }
                last = Some(writer);
            }

            // Appends that were never read come after all others.
            if let Some(last) = last {
                for &writer in &versions.unread {
                    graph.edge(last, writer, DependencyKind::WriteWrite);
                }
            }
        }
    }

    /// Adds the write-read and read-write dependencies, and reports reads of invalid elements.
    fn add_read_dependencies(
        &self,
        table: &TransactionTable<'a>,
        findings: &mut Findings,
        graph: &mut GraphBuilder,
    ) {
        // For each key, the transactions that saw all appends that were ever read.
        let mut newest_readers: Vec<Vec<u32>> = vec![Vec::new(); self.keys.len()];
        let mut reported = SortedSet::new();

        for read in reads(table) {
            let Read { transaction, key, list } = read;
            let versions = &self.keys[key as usize];
            let is_prefix = versions.is_reliable || versions.longest.starts_with(list);
            if !is_prefix || list.len() > versions.first_invalid {
                messages::bad_elements(read, table, findings, &mut reported);
            }

            // The reader follows the writer of the list's last element.
            if let Some(element) = list.last()
                && let Some(last) = table.versions.find(key, element)
                && let Some(writer) = table.unaborted_writer(last)
            {
                graph.edge(writer, transaction, DependencyKind::WriteRead);
                if writer != transaction && !table.is_final[last as usize] {
                    messages::intermediate_read(read, writer, table, findings);
                }
            }

            // The reader precedes the writer of the next element.
            if !versions.is_reliable {
                continue;
            }
            match self.next_version(table, key, list.len()) {
                Some(next) => {
                    let writer = table.writers[next as usize];
                    graph.edge(transaction, writer, DependencyKind::ReadWrite);
                }
                None if newest_readers[key as usize].last() == Some(&transaction) => {}
                None => newest_readers[key as usize].push(transaction),
            }
        }

        // These readers missed the appends that were never read, so they precede their writers.
        for (readers, versions) in newest_readers.iter().zip(&self.keys) {
            graph.all_to_all(readers, &versions.unread, DependencyKind::ReadWrite);
        }
    }

    /// Checks the reads of a transaction against its own writes, and finds lost updates.
    fn check_accesses(&self, table: &TransactionTable<'a>, findings: &mut Findings) {
        let mut updates: Vec<ListUpdate> = Vec::new();
        table.for_each_access(Status::Committed, |access| {
            check_access(access, table, findings);

            // Of the transactions that read the same list and then append to it, only one may
            // commit.
            let Access { transaction, key, positions } = access;
            let is_append = |&position: &u32| {
                table.operation(transaction, position).function == MicroFunction::Append
            };
            let first = table.operation(transaction, positions[0]);
            if first.function == MicroFunction::Read && positions.iter().any(is_append) {
                let read = list(first);
                let versions = &self.keys[key as usize];
                if versions.is_reliable || versions.longest.starts_with(read) {
                    updates.push(ListUpdate { key, read_length: read.len() as u32, transaction });
                }
            }
        });

        // Prefixes of the same length are the same list.
        updates.sort_unstable();
        let groups = updates
            .chunk_by(|one, next| one.key == next.key && one.read_length == next.read_length);
        for group in groups.filter(|group| group.len() > 1) {
            let transactions: Vec<u32> = group.iter().map(|update| update.transaction).collect();
            findings.add("lost-update", table, &transactions, || {
                let ListUpdate { key, read_length, .. } = group[0];
                let names: Vec<String> = transactions.iter().map(|&id| table.name(id)).collect();
                let names = names.join(" and ");
                let list = format_list(&self.keys[key as usize].longest[..read_length as usize]);
                let key = table.key(key);
                format!("{names} all read {key} = {list} and then appended to it")
            });
        }
    }

    /// Finds committed appends after aborted ones: they build on a value that was rolled back.
    /// (Kingsbury and Alvaro 2020, 4.1.5.)
    fn find_dirty_updates(&self, table: &TransactionTable<'a>, findings: &mut Findings) {
        for versions in &self.keys {
            // The first aborted version since the last committed one, and its writer.
            let mut aborted = None;
            for &version in &versions.order {
                let Some(writer) = table.writer(version) else { continue };
                match (table.status(writer), aborted) {
                    (Status::Aborted, None) => aborted = Some((version, writer)),
                    (Status::Committed, Some((aborted_version, aborted_writer))) => {
                        findings.add("dirty-update", table, &[aborted_writer, writer], || {
                            let key = table.key(table.versions.scope(version));
                            let first = table.name(aborted_writer);
                            let second = table.name(writer);
                            let dirty = table.versions.value(aborted_version);
                            let element = table.versions.value(version);
                            format!(
                                "{first} aborted, but its {dirty} stayed in {key}, and {second} \
                                 committed {element} after it"
                            )
                        });
                        aborted = None;
                    }
                    _ => {}
                }
            }
        }
    }
}

/// Compares the reads of a key with the earlier operations of the transaction.
fn check_access(access: Access<'_>, table: &TransactionTable<'_>, findings: &mut Findings) {
    let mut last_read: Option<&[Value]> = None;
    let mut appended: Vec<&Value> = Vec::new();
    for &position in access.positions {
        let operation = table.operation(access.transaction, position);
        if operation.function == MicroFunction::Append {
            let read = last_read.unwrap_or_default();
            if read.contains(&operation.value) {
                messages::future_read(access, read, &operation.value, table, findings);
            }
            appended.push(&operation.value);
            continue;
        }

        // The read must return the previous read, followed by the appends since then.
        let found = list(operation);
        let (prefix, suffix) = found.split_at(found.len().saturating_sub(appended.len()));
        let has_prefix = last_read.is_none_or(|earlier| prefix == earlier);
        if !has_prefix || !suffix.iter().eq(appended.iter().copied()) {
            messages::internal(access, last_read, &appended, found, table, findings);
            break;
        }
        last_read = Some(found);
        appended.clear();
    }
}
