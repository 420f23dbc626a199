//! Converts recorded entries to transactions, and their verdict to a report.

use elara_base::history::{Phase, Value, functions};
use elara_transactions::{
    Anomalies, DataType, Malformed, MicroFunction, MicroOperation, TransactionEvent,
    TransactionsVerdict, check, txn,
};
use elara_workloads::level::Method;

use crate::recorded::HistoryEntry;
use crate::{AnomalyReport, CheckReport, Level};

/// The function of an entry. A list of micro-operations is a transaction, whatever its `f` says:
/// Jepsen gives read-only transactions the function `read`.
pub(super) fn function_of(entry: &HistoryEntry) -> &str {
    let argument = entry.invoked.as_ref().map_or(&entry.value, |invoked| &invoked.value);
    let has_steps = || txn::parse_operations(argument).is_some_and(|steps| !steps.is_empty());
    if *entry.function == *functions::TRANSACTION || has_steps() {
        functions::TRANSACTION
    } else {
        &entry.function
    }
}

/// Converts an entry to the invocation or the completion of a transaction. Fails if a commit
/// differs from its invocation in more than the results of its reads.
pub(super) fn parse_event(entry: &HistoryEntry) -> Result<TransactionEvent, String> {
    let HistoryEntry { index, process, phase, ref value, .. } = *entry;
    let function = function_of(entry);
    if !function.is_empty() && function != functions::TRANSACTION {
        return Err(format!(
            "`{function}` is not a transaction; expected `{}`, or name another model",
            functions::TRANSACTION
        ));
    }

    // Only a committed transaction has results. The others keep the operations of their invocation.
    let operations = match phase {
        Phase::Invoke | Phase::Ok => parse_operations(value)?,
        Phase::Fail | Phase::Info => Vec::new(),
    };

    if phase == Phase::Ok
        && let Some(invoked) = &entry.invoked
    {
        let requested = parse_operations(&invoked.value)?;
        let matches_invocation = requested.len() == operations.len()
            && requested
                .iter()
                .zip(&operations)
                .all(|(request, result)| is_result_of(result, request));
        if !matches_invocation {
            return Err(format!(
                "the transaction ends as {value}, but was invoked as {} on line {}; only the \
                 results of reads may differ",
                invoked.value, invoked.line
            ));
        }
    }

    Ok(TransactionEvent { index, process, client: None, phase, operations })
}

/// Whether both are the same micro-operation, apart from the value that a read returns.
fn is_result_of(result: &MicroOperation, request: &MicroOperation) -> bool {
    request.function == result.function
        && request.key == result.key
        && (request.function == MicroFunction::Read || request.value == result.value)
}

fn parse_operations(value: &Value) -> Result<Vec<MicroOperation>, String> {
    txn::parse_operations(value).ok_or_else(|| {
        format!(
            "the value is {value}; expected a list of [\"r\", key, value], [\"append\", key, \
             element] or [\"w\", key, value]"
        )
    })
}

/// The data type of these transactions: registers if one of them writes, otherwise lists.
pub(super) fn guess_data_type<'a>(values: impl Iterator<Item = &'a Value>) -> DataType {
    let mut operations = values.filter_map(txn::parse_operations).flatten();
    let has_writes = operations.any(|operation| operation.function == MicroFunction::Write);
    if has_writes { DataType::RwRegister } else { DataType::ListAppend }
}

/// Checks transactions at an isolation level. Adds the anomalies to `report`, or the reason why the
/// verdict is unknown.
pub(super) fn check_history(
    report: &mut CheckReport,
    data_type: DataType,
    history: &[TransactionEvent],
    level: &Level,
) -> Result<(), Malformed> {
    let Method::Isolation(_, consistency) = level.method else {
        unreachable!("the levels of a model have one method");
    };

    match check(history, data_type, consistency)? {
        TransactionsVerdict::Ok => {}
        TransactionsVerdict::Vacuous(reason) | TransactionsVerdict::Unknown(reason) => {
            report.unknown_because.push(reason);
        }
        TransactionsVerdict::Violation(Anomalies { examples, counts }) => {
            for anomaly in examples {
                let name = anomaly.name.to_owned();
                let count = counts.get(anomaly.name).copied().unwrap_or(1);
                let is_first_of_kind = !report.anomalies.iter().any(|known| known.name == name);

                let mut evidence = anomaly.evidence;
                if count > 1 && is_first_of_kind {
                    evidence.push(format!("{count} of this kind were found in all"));
                }
                report.anomalies.push(AnomalyReport {
                    name,
                    message: anomaly.message,
                    operations: anomaly.operations,
                    evidence,
                });
            }
        }
    }
    Ok(())
}

/// A transaction as text, such as `r 1: 5, w 1 6`.
pub(super) fn label(operations: &[MicroOperation]) -> String {
    let describe = |operation: &MicroOperation| {
        let MicroOperation { function, key, value } = operation;
        match (function, value) {
            (MicroFunction::Read, Value::Nil) => format!("r {key}"),
            (MicroFunction::Read, value) => format!("r {key}: {value}"),
            (MicroFunction::Append, value) => format!("append {key} {value}"),
            (MicroFunction::Write, value) => format!("w {key} {value}"),
        }
    };
    operations.iter().map(describe).collect::<Vec<_>>().join(", ")
}
