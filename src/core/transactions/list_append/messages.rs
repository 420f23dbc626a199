//! The messages for the anomalies of `list-append`.

use elara_base::history::Value;
use elara_base::primitives::sorted::SortedSet;

use super::{ListAppend, Read, list};
use crate::MicroFunction;
use crate::findings::{Findings, format_list};
use crate::graph::DependencyKind;
use crate::table::{Access, NONE, Status, TransactionTable};

/// Reports an element that is in a list more than once, if there is one.
pub(super) fn duplicate_elements(
    read: Read<'_>,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    let mut sorted: Vec<&Value> = read.list.iter().collect();
    sorted.sort_unstable();
    let Some(twice) = sorted.windows(2).find(|pair| pair[0] == pair[1]) else { return };

    findings.add("duplicate-elements", table, &[read.transaction], || {
        let reader = table.name(read.transaction);
        let key = table.key(read.key);
        let list = format_list(read.list);
        format!(
            "{reader} read {key} = {list}, which contains {} twice, though it was appended once",
            twice[0]
        )
    });
}

/// Reports the elements of a list that were rolled back or never appended, each only once.
pub(super) fn bad_elements(
    read: Read<'_>,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
    reported: &mut SortedSet<(u32, Value)>,
) {
    for element in read.list {
        let writer =
            table.versions.find(read.key, element).and_then(|version| table.writer(version));
        let is_valid = writer.is_some_and(|writer| table.status(writer) != Status::Aborted);
        if is_valid || !reported.insert((read.key, element.clone())) {
            continue;
        }

        let reader = table.name(read.transaction);
        let key = table.key(read.key);
        let list = format_list(read.list);
        if let Some(writer) = writer {
            findings.add("G1a", table, &[writer, read.transaction], || {
                let writer = table.name(writer);
                format!(
                    "{reader} read {key} = {list}, but {writer}, which appended {element}, aborted"
                )
            });
        } else {
            findings.add("garbage-read", table, &[read.transaction], || {
                format!("{reader} read {key} = {list}, but nobody had appended {element}")
            });
        }
    }
}

/// Reports that a transaction read an intermediate version of another one.
pub(super) fn intermediate_read(
    read: Read<'_>,
    writer: u32,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    findings.add("G1b", table, &[writer, read.transaction], || {
        let reader = table.name(read.transaction);
        let writer = table.name(writer);
        let key = table.key(read.key);
        let list = format_list(read.list);
        format!(
            "{reader} read {key} = {list}, in the middle of {writer}, which appended more to it"
        )
    });
}

/// Reports that a transaction read an element that it appended only later.
pub(super) fn future_read(
    access: Access<'_>,
    read: &[Value],
    element: &Value,
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    findings.add("future-read", table, &[access.transaction], || {
        let reader = table.name(access.transaction);
        let key = table.key(access.key);
        let list = format_list(read);
        format!("{reader} read {key} = {list} before it appended {element} itself")
    });
}

/// Reports that a transaction read the list `found`, which contradicts its last read and its
/// appends since then.
pub(super) fn internal(
    access: Access<'_>,
    last_read: Option<&[Value]>,
    appended: &[&Value],
    found: &[Value],
    table: &TransactionTable<'_>,
    findings: &mut Findings,
) {
    findings.add("internal", table, &[access.transaction], || {
        let reader = table.name(access.transaction);
        let key = table.key(access.key);
        let elements: Vec<String> = appended.iter().map(ToString::to_string).collect();
        let elements = elements.join(", ");
        let expected = match last_read {
            Some(last_read) if appended.is_empty() => {
                format!("had read {} before", format_list(last_read))
            }
            Some(last_read) => {
                format!("had read {} and appended {elements}", format_list(last_read))
            }
            None => format!("had appended {elements}"),
        };
        format!("{reader} read {key} = {}, though it {expected}", format_list(found))
    });
}

impl ListAppend<'_> {
    /// Explains why the transaction `from` precedes `to`. The graph stores only the `kind` of a
    /// dependency, so this searches for the operation that caused it.
    pub fn explain(
        &self,
        table: &TransactionTable<'_>,
        from: u32,
        to: u32,
        kind: DependencyKind,
    ) -> Option<String> {
        // That operation is a read of `from` for an anti-dependency, and otherwise one of `to`.
        let searched = if kind == DependencyKind::ReadWrite { from } else { to };
        let transaction = &table.transactions[searched as usize];
        let keys = &table.key_ids[transaction.first_operation..];

        transaction.operations.iter().zip(keys).find_map(|(operation, &key)| {
            match (kind, operation.function) {
                (DependencyKind::WriteWrite, MicroFunction::Append) => {
                    self.explain_write_write(table, from, to, key, &operation.value)
                }
                (DependencyKind::WriteRead, MicroFunction::Read) => {
                    explain_write_read(table, from, to, key, list(operation))
                }
                (DependencyKind::ReadWrite, MicroFunction::Read) => {
                    self.explain_read_write(table, from, to, key, list(operation))
                }
                _ => None,
            }
        })
    }

    /// `to` appended `element`. Explains the dependency, if `from` wrote the previous version.
    fn explain_write_write(
        &self,
        table: &TransactionTable<'_>,
        from: u32,
        to: u32,
        key: u32,
        element: &Value,
    ) -> Option<String> {
        let versions = &self.keys[key as usize];
        if !versions.is_reliable {
            return None;
        }

        let version = table.versions.find(key, element)?;
        let position = self.positions[version as usize];
        // An element that no read has returned comes after all those in the known order.
        let is_unread = position == NONE;
        let before = if is_unread { versions.order.len() } else { position as usize };
        let previous = self.previous_version(table, key, before)?;
        if table.writer(previous) != Some(from) {
            return None;
        }

        let first = table.name(from);
        let second = table.name(to);
        let witness = table.name(versions.witness);
        let earlier = table.versions.value(previous);
        let key = table.key(key);
        let longest = format_list(versions.longest);
        Some(if is_unread {
            format!(
                "{witness} read {key} = {longest}, with the {earlier} of {first} and without the \
                 {element} of {second}: unless that append is lost, it came later"
            )
        } else {
            format!(
                "{first} appended {earlier} to {key} before {second} appended {element}: \
                 {witness} read {longest}"
            )
        })
    }

    /// `from` read `list`. Explains the dependency, if `to` wrote the next version.
    fn explain_read_write(
        &self,
        table: &TransactionTable<'_>,
        from: u32,
        to: u32,
        key: u32,
        list: &[Value],
    ) -> Option<String> {
        let versions = &self.keys[key as usize];
        if !versions.is_reliable {
            return None;
        }

        let reader = table.name(from);
        let writer = table.name(to);
        let name = table.key(key);
        let list_text = format_list(list);
        let Some(next) = self.next_version(table, key, list.len()) else {
            let is_unread = versions.unread.binary_search(&to).is_ok();
            return is_unread.then(|| {
                format!("{reader} read {name} = {list_text}, without the append of {writer}")
            });
        };
        if table.writer(next) != Some(to) {
            return None;
        }

        let element = table.versions.value(next);
        let witness = table.name(versions.witness);
        let longest = format_list(versions.longest);
        Some(format!(
            "{reader} read {name} = {list_text}, without the {element} that {writer} appended \
             next: {witness} read {longest}"
        ))
    }
}

/// `to` read `list`. Explains the dependency, if `from` appended the last element.
fn explain_write_read(
    table: &TransactionTable<'_>,
    from: u32,
    to: u32,
    key: u32,
    list: &[Value],
) -> Option<String> {
    let last = list.last()?;
    let version = table.versions.find(key, last)?;
    if table.writer(version) != Some(from) {
        return None;
    }

    let reader = table.name(to);
    let writer = table.name(from);
    let key = table.key(key);
    let list_text = format_list(list);
    Some(format!(
        "{reader} read {key} = {list_text}, whose last element, {last}, was appended by {writer}"
    ))
}
