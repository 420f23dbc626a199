//! The proof of an anomaly among transactions, in plain words.

use elara_base::history::{Operation, Value, functions};
use elara_base::trace::index::TracedOperation;

use crate::level::{Level, Method};
use crate::proof::reduction::Reduction;
use crate::proof::sentences::time_after;
use crate::proof::{HistoryProof, TracedHistory, distinct, is_update_before, transaction_number};

/// The proof of the earliest anomaly among these operations.
pub(super) fn of<'a>(
    history: &TracedHistory<'a>,
    all: impl Iterator<Item = &'a TracedOperation<'a>>,
    level: &Level,
) -> Option<HistoryProof<'a>> {
    // Reduce the history to the answers that the anomaly needs. `lines` has no other answers.
    let reduction = Reduction::of(all, None, &|part| level.is_violated_by(part))?;
    let needed = reduction.operations();
    let lines = reduction.history(0);
    let at_line = |line: usize| {
        history.words.index().operation(lines[line].request).expect("the history is from the trace")
    };

    // A transaction whose writes were read is part of the anomaly even without its answer.
    let involved = level.anomaly(&lines, &|line| line as u64)?.operations.into_iter();
    let proof = distinct(needed.into_iter().chain(involved.map(|line| at_line(line as usize))));

    // Prefer the simplest explanation: the wrong answer lacks one acknowledged append.
    let wrong = proof[0];
    for &update in &proof[1..] {
        if let Some(headline) = missed_append(history, wrong, update, level) {
            return Some(HistoryProof {
                operations: vec![wrong, update],
                missed: Some(update),
                headline: Some(headline),
                dependencies: None,
            });
        }
    }

    // Find the anomaly again, now with the names `T1`, `T2` and so on. Its evidence lists the
    // transactions first, and then the reason for each dependency.
    let anomaly = level.anomaly(&lines, &|line| transaction_number(&proof, at_line(line)))?;
    let reasons = &anomaly.evidence[anomaly.operations.len()..];
    let sentences = [std::slice::from_ref(&anomaly.message), reasons].concat().join("; ");
    let headline = Some(anomaly.summary());
    let dependencies = Some(format!("Among these transactions, {sentences}"));
    Some(HistoryProof { operations: proof, missed: None, headline, dependencies })
}

/// The headline, if the transaction `read` lacks an append of `update` that it had to see under
/// `level`. No anomaly is simpler.
fn missed_append(
    history: &TracedHistory<'_>,
    read: &TracedOperation<'_>,
    update: &TracedOperation<'_>,
    level: &Level,
) -> Option<String> {
    let is_own = read.invoked.process == update.invoked.process;
    // Elle's names for this anomaly, within one process and across processes.
    let name = if is_own { "G-single-process" } else { "G-single-realtime" };
    let is_forbidden =
        matches!(level.method, Method::Isolation(_, consistency) if consistency.forbids(name));
    if !is_forbidden || !is_update_before(update, read) {
        return None;
    }

    // `None` if the transaction has not read the key.
    let shows = |reader: &TracedOperation<'_>, key: &Value, element: &Value| {
        let mut reads = steps(&reader.succeeded()?.operation, "r");
        let (_, list) = reads.find(|(read_key, _)| *read_key == key)?;
        Some(list.elements().contains(element))
    };
    let (key, value) = steps(&update.invoked.operation, functions::APPEND)
        .find(|(key, value)| shows(read, key, value) == Some(false))?;

    let all = history.words.index().operations();
    let mut later = all.iter().filter(|other| other.begin.number > read.begin.number);
    let is_read_later = later.any(|other| shows(other, key, value) == Some(true));
    let harm = if is_read_later { "a read is stale" } else { "a committed append is lost" };

    let reader = history.words.client(read.invoked.client);
    let writer = history.words.client(update.invoked.client);
    let after = time_after(update.ended()?.at, read.invoked.at);
    Some(format!(
        "{harm} ({name}): {reader} reads key {key} without {value}, {after} {writer}'s append of \
         it was acknowledged"
    ))
}

/// The key and the value of each step of a transaction that has this function.
pub(super) fn steps<'a>(
    transaction: &'a Operation,
    function: &str,
) -> impl Iterator<Item = (&'a Value, &'a Value)> {
    transaction.value.elements().iter().filter_map(move |step| match step.elements() {
        [Value::Text(name), key, value] if **name == *function => Some((key, value)),
        _ => None,
    })
}
