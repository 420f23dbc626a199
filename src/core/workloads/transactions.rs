//! Transactions on lists and on registers: each is a list of `[function, key, value]`.
//!
//! Source: Kingsbury and Alvaro 2020 (Elle), and Maelstrom's workloads `txn-*`.

use elara_base::history::{
    Fails, Function, FunctionName, Operation, Phrases, Value, ValueShape, functions,
};
use elara_base::primitives::printable::excerpt;
use elara_base::words::join_list;
use elara_checkers::models::MultiRegister;
use elara_transactions::txn::parse_operations;
use elara_transactions::{CONSISTENCIES, DataType, MicroFunction, MicroOperation};
use serde_json::{Value as Json, json};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator, RunPlan};
use crate::level::{Level, Method};
use crate::messages::value_of;

/// Transactions that append to lists and read them, as in Elle.
pub static LIST_APPEND: Workload = Workload {
    alias: Some("txn-list-append"),
    functions: &[(&ON_LISTS, 1)],
    keys: 10,
    writes_per_key: Some(16),
    generators: |plan| plan.each(&TransactionClient { write: "append" }),
    levels: || levels(DataType::ListAppend),
    has_many_objects: false,
    ..Workload::new(
        "list-append",
        "Transactions that read lists and append unique elements to them.",
    )
};

/// Transactions that read registers and write unique values to them.
pub static RW_REGISTER: Workload = Workload {
    name: "rw-register",
    alias: Some("txn-rw-register"),
    about: "Transactions that read registers and write unique values to them.",
    functions: &[(&ON_REGISTERS, 1)],
    generators: |plan| plan.each(&TransactionClient { write: "w" }),
    levels: || levels(DataType::RwRegister),
    ..LIST_APPEND
};

/// Transactions on a few registers, whose values need not be unique.
pub static MULTI_REGISTER: Workload = Workload {
    name: "multi-register",
    alias: None,
    about: "Transactions on a few registers. Unlike in rw-register, values need not be unique.",
    functions: &[(&Function { result: ValueShape::List, ..ON_REGISTERS }, 1)],
    keys: 3,
    writes_per_key: None,
    levels: || Level::searches(&MultiRegister).into(),
    ..RW_REGISTER
};

static ON_LISTS: Function = Function {
    argument: ValueShape::List,
    request: &["txn"],
    reply: Some("txn"),
    example: [
        r#"{"type": "txn", "txn": [["append", 1, 5], ["r", 2, null]]}"#,
        r#"{"txn": [["append", 1, 5], ["r", 2, [1, 2]]]}"#,
    ],
    is_read: |call| call.value.elements().iter().all(is_read),
    words: |call| phrases(call).unwrap_or_else(|| Phrases::of_call(call)),
    result_words: |call| Some((reads_in_words(&call.value)?, call.value.to_string())),
    fails: Fails::OnConflict,
    observes: |call| call.value.elements().iter().any(is_read),
    final_reads: |call| {
        let keys = call.value.elements().iter().filter_map(|step| step.elements().get(1));
        keys.map(|key| read_of(call.function, key.clone())).collect()
    },
    decode: Some(|call, txn| completed_transaction(call, DataType::ListAppend, txn)),
    ..Function::new(
        functions::TRANSACTION,
        "Executes the steps in one transaction, and returns them with the values that were read.",
    )
};

static ON_REGISTERS: Function = Function {
    aliases: &[functions::REGISTER_TRANSACTION],
    example: [
        r#"{"type": "txn", "txn": [["w", 1, 5], ["r", 2, null]]}"#,
        r#"{"txn": [["w", 1, 5], ["r", 2, 3]]}"#,
    ],
    decode: Some(|call, txn| completed_transaction(call, DataType::RwRegister, txn)),
    ..ON_LISTS
};

fn levels(data_type: DataType) -> Vec<Level> {
    let mut levels = Vec::new();
    for consistency in CONSISTENCIES.iter().rev() {
        let method = Method::Isolation(data_type, consistency);
        levels.push(Level::of(consistency.name, consistency.name, consistency.about, method));
    }
    levels
}

/// The data type of a workload whose levels are those of Elle.
#[must_use]
pub fn data_type(workload: &Workload) -> Option<DataType> {
    let Method::Isolation(data_type, _) = workload.default_level()?.method else { return None };
    Some(data_type)
}

fn is_read(step: &Value) -> bool {
    let [Value::Text(name), ..] = step.elements() else { return false };
    matches!(&**name, "r" | "read")
}

/// The words for a transaction; `None` unless it has steps, and each has the usual form.
fn phrases(transaction: &Operation) -> Option<Phrases> {
    let steps = parse_operations(&transaction.value)?;
    if steps.is_empty() {
        return None;
    }

    let clauses = steps.iter().map(|MicroOperation { function, key, value }| match function {
        MicroFunction::Read => format!("reads key {key}"),
        MicroFunction::Append => format!("appends {value} to key {key}"),
        MicroFunction::Write => format!("writes {value} to key {key}"),
    });
    let all = join_list(clauses.collect());
    Some(Phrases {
        noun: format!("transaction ({all})"),
        clause: format!("{all} in a transaction"),
        short: transaction.to_string(),
    })
}

/// The values that a transaction has read; `None` unless the result has the usual form.
fn reads_in_words(result: &Value) -> Option<String> {
    let mut reads = parse_operations(result)?;
    reads.retain(|step| step.function == MicroFunction::Read);
    reads.dedup();
    if reads.is_empty() {
        return Some("done".into());
    }

    let values = reads.iter().map(|read| format!("{} for key {}", read.value, read.key));
    Some(join_list(values.collect()))
}

/// A transaction that reads one key.
fn read_of(function: FunctionName, key: Value) -> Operation {
    let read = Value::list(["r".into(), key, Value::Nil]);
    Operation::new(function, Value::Nil, Value::list([read]))
}

/// Draws transactions of reads and writes.
#[derive(Clone)]
struct TransactionClient {
    /// The function of its writes: `append` or `w`.
    write: &'static str,
}

impl OperationGenerator for TransactionClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        let RunPlan { chooser, transaction_length, .. } = choices.plan;
        // A probe of the recovery phase is a single write to the key that it is given.
        if choices.is_probe() {
            let key = chooser.probe(choices.key_number());
            let write = Value::list([self.write.into(), key, choices.unique().into()]);
            return Operation::new(function, Value::Nil, Value::list([write]));
        }

        let length = 1 + choices.stream.below(*transaction_length);
        let steps = (0..length).map(|_| {
            let slot = chooser.draw(choices.stream);
            let is_read = choices.stream.below(2) == 0;
            if is_read {
                return Value::list(["r".into(), chooser.read(slot), Value::Nil]);
            }

            let (key, value) = chooser.write(slot);
            let value = value.unwrap_or_else(|| choices.unique().into());
            Value::list([self.write.into(), key, value])
        });
        Operation::new(function, Value::Nil, Value::list(steps))
    }

    /// The same transaction, with a fresh value in each write.
    fn renew(&mut self, example: &Operation, choices: &mut Choices<'_>) -> Operation {
        let steps = example.value.elements().iter().map(|step| match step.elements() {
            [function, key, _] if !is_read(step) => {
                Value::list([function.clone(), key.clone(), choices.unique().into()])
            }
            _ => step.clone(),
        });
        Operation::new(example.function, Value::Nil, Value::list(steps))
    }

    fn probed_keys(&self, _: FunctionName, plan: &RunPlan) -> u64 {
        plan.chooser.count()
    }

    fn final_reads(&self, function: FunctionName, plan: &RunPlan) -> Vec<Operation> {
        plan.chooser.used().into_iter().map(|key| read_of(function, key)).collect()
    }
}

/// Converts the field `txn` of the reply to `request`, or returns the reason why it is malformed.
///
/// Maelstrom checks only the form of each micro-operation, and then believes the reply. So it never
/// learns of a write that a reply leaves out or changes. Its protocol demands that writes come back
/// unchanged, and so does elara.
fn completed_transaction(
    request: &Operation,
    data_type: DataType,
    txn: &Json,
) -> Result<Value, String> {
    let requested = json!(request.value);
    let requested = requested.as_array().map_or(&[][..], Vec::as_slice);
    let Some(returned) = txn.as_array() else {
        let txn = excerpt(&txn.to_string());
        return Err(format!("`txn` is {txn}, not the list of the request's micro-operations"));
    };

    if returned.len() != requested.len() {
        let returned = returned.len();
        let requested = requested.len();
        return Err(format!(
            "the length of `txn` is {returned} in the reply and {requested} in the request; return \
             all reads and writes"
        ));
    }

    for (requested, returned) in requested.iter().zip(returned) {
        if let Some(problem) = problem_of(requested, returned, data_type) {
            let returned = excerpt(&returned.to_string());
            return Err(format!(
                "`txn` has {returned} where the request has {requested}; {problem}"
            ));
        }
    }
    Ok(value_of(txn))
}

/// The rule that a micro-operation of a reply breaks.
fn problem_of(requested: &Json, returned: &Json, data_type: DataType) -> Option<&'static str> {
    let Some([function, key, value]) = returned.as_array().map(Vec::as_slice) else {
        return Some("a micro-operation is a list of a function, a key and a value");
    };
    if *function != requested[0] || *key != requested[1] {
        return Some("return the same functions and keys, in the same order");
    }

    let is_read = function == "r";
    if !is_read && *value != requested[2] {
        return Some("return writes unchanged");
    }
    let is_list = value.is_array() || value.is_null();
    if is_read && data_type == DataType::ListAppend && !is_list {
        return Some("a read returns a list or null");
    }
    None
}

#[cfg(test)]
mod tests {
    use elara_base::history::functions::TRANSACTION;

    use super::*;

    fn completed(txn: &Json, data_type: DataType) -> Result<Value, String> {
        let write = if data_type == DataType::ListAppend { "append" } else { "w" };
        let requested = value_of(&json!([["r", 1, null], [write, 2, 5]]));
        completed_transaction(&Operation::new(TRANSACTION, Value::Nil, requested), data_type, txn)
    }

    #[test]
    fn a_reply_fills_in_the_reads() {
        for (txn, data_type) in [
            (json!([["r", 1, 7], ["w", 2, 5]]), DataType::RwRegister),
            (json!([["r", 1, null], ["w", 2, 5]]), DataType::RwRegister),
            (json!([["r", 1, [7, 8]], ["append", 2, 5]]), DataType::ListAppend),
            (json!([["r", 1, []], ["append", 2, 5]]), DataType::ListAppend),
            (json!([["r", 1, null], ["append", 2, 5]]), DataType::ListAppend),
        ] {
            assert_eq!(completed(&txn, data_type), Ok(value_of(&txn)));
        }
    }

    #[test]
    fn any_other_change_is_malformed() {
        for (txn, expected) in [
            (json!(null), "not the list"),
            (json!([["r", 1, null]]), "is 1 in the reply and 2 in the request"),
            (json!([["append", 2, 5], ["r", 1, null]]), "in the same order"),
            (json!([["r", "1", null], ["append", 2, 5]]), "the same functions and keys"),
            (json!([["r", 1], ["append", 2, 5]]), "a function, a key and a value"),
            (json!([["r", 1, null], ["append", 2, [5]]]), "return writes unchanged"),
            (json!([["r", 1, 7], ["append", 2, 5]]), "a list or null"),
        ] {
            let result = completed(&txn, DataType::ListAppend);
            assert!(
                result.as_ref().is_err_and(|error| error.contains(expected)),
                "{txn}: {result:?}"
            );
        }
    }
}
