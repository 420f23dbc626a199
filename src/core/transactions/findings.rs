//! The anomalies in a history: all are counted, and a few of each kind are described.

use elara_base::history::Value;
use elara_base::primitives::sorted::SortedMap;

use crate::table::{Status, TransactionTable};
use crate::{Anomaly, Consistency, MicroFunction};

/// The maximum number of anomalies that are described per kind; a broken store has thousands.
const DESCRIBED_MAX: u64 = 8;
/// The maximum number of elements of a list, and of operations of a transaction, in a message.
const SHOWN_MAX: usize = 12;

/// The anomalies found so far that the level forbids.
#[derive(Debug)]
pub(super) struct Findings {
    pub consistency: Consistency,
    pub anomalies: Vec<Anomaly>,
    pub counts: SortedMap<&'static str, u64>,
}

impl Findings {
    pub const fn new(consistency: Consistency) -> Self {
        Self { consistency, anomalies: Vec::new(), counts: SortedMap::new() }
    }

    /// Adds an anomaly of these transactions, if the level forbids it.
    pub fn add(
        &mut self,
        name: &'static str,
        table: &TransactionTable<'_>,
        transactions: &[u32],
        message: impl FnOnce() -> String,
    ) {
        self.add_with_evidence(name, table, transactions, || (message(), Vec::new()));
    }

    /// Like [`Self::add`]; `explain` returns the message and further evidence.
    pub fn add_with_evidence(
        &mut self,
        name: &'static str,
        table: &TransactionTable<'_>,
        transactions: &[u32],
        explain: impl FnOnce() -> (String, Vec<String>),
    ) {
        if !self.consistency.forbids(name) {
            return;
        }

        let count = self.counts.entry(name).or_default();
        *count += 1;
        if *count > DESCRIBED_MAX {
            return;
        }

        let (message, reasons) = explain();
        let descriptions = transactions.iter().map(|&transaction| describe(table, transaction));
        let operations = transactions.iter().map(|&id| table.transactions[id as usize].index);
        self.anomalies.push(Anomaly {
            name,
            message,
            evidence: descriptions.chain(reasons).collect(),
            operations: operations.collect(),
        });
    }
}

/// A transaction in one line.
fn describe(table: &TransactionTable<'_>, id: u32) -> String {
    let transaction = &table.transactions[id as usize];
    let is_committed = transaction.status == Status::Committed;
    let operations = transaction.operations.iter().take(SHOWN_MAX).map(|operation| {
        let value = format_value(&operation.value);
        match operation.function {
            MicroFunction::Read if is_committed => format!("r {} {value}", operation.key),
            MicroFunction::Read => format!("r {} ?", operation.key),
            MicroFunction::Append => format!("append {} {value}", operation.key),
            MicroFunction::Write => format!("w {} {value}", operation.key),
        }
    });

    let mut text = operations.collect::<Vec<_>>().join(", ");
    if transaction.operations.len() > SHOWN_MAX {
        text.push_str(", ...");
    }

    let outcome = match transaction.status {
        Status::Committed => "",
        Status::Unknown => ", outcome unknown",
        Status::Aborted => ", aborted",
    };
    format!("{} of {}{outcome}: {text}", table.name(id), transaction.process_name())
}

/// Formats a value. A long list is cut to its last elements.
pub(super) fn format_value(value: &Value) -> String {
    match value {
        Value::List(elements) => format_list(elements),
        _ => value.to_string(),
    }
}

/// Formats a list. A long list is cut to its last elements.
pub(super) fn format_list(elements: &[Value]) -> String {
    let hidden = elements.len().saturating_sub(SHOWN_MAX);
    let shown: Vec<String> = elements[hidden..].iter().map(Value::to_string).collect();
    let dots = if hidden > 0 { "..., " } else { "" };
    format!("[{dots}{}]", shown.join(", "))
}
