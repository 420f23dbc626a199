//! The writes of clients, with their acknowledgements and the entries that applied them.

use elara_base::history::{HistoryEvent, Operation, functions};
use elara_base::primitives::ids::{ClientId, GroupId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;

use crate::log::durability::final_log::AppliedEntry;

/// The maximum number of acknowledged writes to keep if nodes do not claim the requests that they
/// apply.
pub(super) const UNAPPLIED_MAX: usize = 4096;

/// A write that is pending, or acknowledged but not *settled*: some node does not have it in a
/// snapshot.
#[derive(Clone, Debug)]
pub(super) struct WriteRecord {
    pub client: ClientId,
    pub operation: Operation,
    invoked: Instant,
    pub acknowledged: Option<Instant>,
    /// The entries that applied it: more than one only if the nodes disagree or the write was
    /// executed twice.
    pub entries: Vec<AppliedEntry>,
}

impl WriteRecord {
    /// Whether the write may need no log entry, like a delete of a missing key.
    pub fn may_change_nothing(&self) -> bool {
        self.operation.function == functions::DELETE
    }
}

/// The writes of all clients.
#[derive(Debug, Default)]
pub(super) struct WriteRecords {
    writes: SortedMap<RequestId, WriteRecord>,
    acknowledged_count: u64,
    applied_count: u64,
    /// The latest invocation of a write that was applied.
    pub newest_applied: Instant,
    /// The number of writes that were acknowledged before any node claimed to apply them.
    unapplied_count: usize,
    /// The settled write with the highest index in each group.
    last_settled: SortedMap<GroupId, (RequestId, AppliedEntry)>,
}

/// Whether the operation is a write, which must not be lost once it is acknowledged.
fn is_write(operation: &Operation) -> bool {
    matches!(
        &*operation.function,
        functions::WRITE
            | functions::CAS
            | functions::DELETE
            | functions::INCREMENT
            | functions::APPEND
            | functions::SEND
    )
}

impl WriteRecords {
    pub fn on_invoke(&mut self, history: &HistoryEvent) {
        if is_write(&history.operation) {
            let record = WriteRecord {
                client: history.client,
                operation: history.operation.clone(),
                invoked: history.at,
                acknowledged: None,
                entries: Vec::new(),
            };
            self.writes.insert(history.request, record);
        }
    }

    /// Records that a write has succeeded, so that it must not be lost from now on.
    pub fn on_acknowledge(&mut self, history: &HistoryEvent) {
        let Some(record) = self.writes.get_mut(&history.request) else { return };
        record.acknowledged = Some(history.at);
        self.acknowledged_count += 1;

        if record.entries.is_empty() {
            self.unapplied_count += 1;
            // If nodes never claim their requests, no write ever settles. So stop keeping writes,
            // to bound the memory.
            if self.unapplied_count > UNAPPLIED_MAX && self.applied_count == 0 {
                self.writes.remove(&history.request);
            }
        }
    }

    pub fn remove(&mut self, request: RequestId) {
        self.writes.remove(&request);
    }

    /// Adds an entry that has executed this request to its write, unless the write has it already.
    pub fn on_apply(&mut self, request: RequestId, entry: AppliedEntry) {
        self.applied_count += 1;
        let Some(record) = self.writes.get_mut(&request) else { return };
        self.newest_applied = self.newest_applied.max(record.invoked);

        let is_same = |other: &AppliedEntry| {
            (other.group, other.index, other.digest) == (entry.group, entry.index, entry.digest)
        };
        if !record.entries.iter().any(is_same) {
            record.entries.push(entry);
        }
    }

    /// Forgets acknowledged writes whose entries are all settled. The one with the highest index in
    /// each group goes to `last_settled`, to check that the final log reaches that far.
    pub fn settle(&mut self, is_settled: impl Fn(&AppliedEntry) -> bool) {
        let last_settled = &mut self.last_settled;
        self.writes.retain(|&request, record| {
            let Some(&entry) = record.entries.last() else { return true };
            if record.acknowledged.is_none() || !record.entries.iter().all(&is_settled) {
                return true;
            }

            let last = last_settled.get(&entry.group);
            if last.is_none_or(|(_, last_entry)| last_entry.index < entry.index) {
                last_settled.insert(entry.group, (request, entry));
            }
            false
        });
    }

    pub fn unsettled(&self) -> impl Iterator<Item = (RequestId, &WriteRecord)> {
        self.writes.iter().map(|(&request, record)| (request, record))
    }

    pub fn last_settled(&self) -> impl Iterator<Item = (RequestId, &AppliedEntry)> {
        self.last_settled.values().map(|(request, entry)| (*request, entry))
    }

    /// Why there is nothing to check; `None` if there is something.
    pub fn vacuous_reason(&self) -> Option<&'static str> {
        if self.acknowledged_count == 0 {
            Some("no write was acknowledged")
        } else if self.applied_count == 0 {
            Some("no node claimed the requests that it applied")
        } else {
            None
        }
    }

    pub fn len(&self) -> usize {
        self.writes.len()
    }
}
