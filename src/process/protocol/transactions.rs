//! The schema of `txn_ok`: the transaction of the request, with the results of its reads.
//!
//! Maelstrom checks only the form of each micro-operation, and then believes the reply. So it never learns of a write that a
//! reply leaves out or changes. Its protocol demands that writes come back unchanged, and so does elara.

use elara_base::history::{Operation, Value};
use serde_json::{Value as Json, json};

use crate::protocol::replies::value_of;
use crate::protocol::{Protocol, excerpt};

/// Converts the field `txn` of the reply to `request`, or returns the reason why it is malformed.
pub(super) fn completed_transaction(
    request: &Operation,
    protocol: Protocol,
    txn: &Json,
) -> Result<Value, String> {
    let requested = json!(request.value);
    let requested = requested.as_array().map_or(&[][..], Vec::as_slice);
    let Some(returned) = txn.as_array() else {
        let txn = excerpt(&txn.to_string());
        return Err(format!("`txn` is {txn}, not the list of the request's micro-operations"));
    };
    if returned.len() != requested.len() {
        let (returned, requested) = (returned.len(), requested.len());
        return Err(format!(
            "the length of `txn` is {returned} in the reply and {requested} in the request; return all reads and writes"
        ));
    }
    for (requested, returned) in requested.iter().zip(returned) {
        if let Some(problem) = problem_of(requested, returned, protocol) {
            let returned = excerpt(&returned.to_string());
            return Err(format!(
                "`txn` has {returned} where the request has {requested}; {problem}"
            ));
        }
    }
    Ok(value_of(txn))
}

/// The rule that a micro-operation of a reply breaks.
fn problem_of(requested: &Json, returned: &Json, protocol: Protocol) -> Option<&'static str> {
    let Some([function, key, value]) = returned.as_array().map(Vec::as_slice) else {
        return Some("a micro-operation is a list of a function, a key and a value");
    };
    if *function != requested[0] || *key != requested[1] {
        return Some("return the same functions and keys, in the same order");
    }
    if function != "r" {
        return (*value != requested[2]).then_some("return writes unchanged");
    }
    let is_list = value.is_array() || value.is_null();
    (protocol == Protocol::ListAppend && !is_list).then_some("a read returns a list or null")
}

#[cfg(test)]
mod tests {
    use elara_base::history::functions::TRANSACTION;

    use super::*;

    fn completed(txn: &Json, protocol: Protocol) -> Result<Value, String> {
        let write = if protocol == Protocol::ListAppend { "append" } else { "w" };
        let requested = value_of(&json!([["r", 1, null], [write, 2, 5]]));
        completed_transaction(&Operation::new(TRANSACTION, Value::Nil, requested), protocol, txn)
    }

    #[test]
    fn a_reply_fills_in_the_reads() {
        for (txn, protocol) in [
            (json!([["r", 1, 7], ["w", 2, 5]]), Protocol::Plain),
            (json!([["r", 1, null], ["w", 2, 5]]), Protocol::Plain),
            (json!([["r", 1, [7, 8]], ["append", 2, 5]]), Protocol::ListAppend),
            (json!([["r", 1, []], ["append", 2, 5]]), Protocol::ListAppend),
            (json!([["r", 1, null], ["append", 2, 5]]), Protocol::ListAppend),
        ] {
            assert_eq!(completed(&txn, protocol), Ok(value_of(&txn)));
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
            let result = completed(&txn, Protocol::ListAppend);
            assert!(result.as_ref().is_err_and(|it| it.contains(expected)), "{txn}: {result:?}");
        }
    }
}
