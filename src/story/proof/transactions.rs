//! The proof of an anomaly among transactions, in plain words.

use elara_base::history::{HistoryEvent, Value};
use elara_base::trace::index::TracedOperation;
use elara_checkers::Verdict;
use elara_checkers::transactions::txn::{parse_operations, simplest_anomaly};
use elara_checkers::transactions::{Consistency, MicroFunction, MicroOperation};

use crate::headline::time_after;
use crate::inquiry::Inquiry;
use crate::proof::reduction::Reduction;
use crate::proof::{
    ProofSummary, Proved, distinct, is_update_before, is_violation, transaction_number,
};

/// The proof of the earliest anomaly among these operations.
pub(super) fn of<'a>(
    inquiry: &Inquiry<'a>,
    all: impl Iterator<Item = &'a TracedOperation<'a>>,
    consistency: &'static Consistency,
) -> Option<Proved<'a>> {
    let fails = |it: &[HistoryEvent]| is_violation(&simplest_anomaly(it, consistency, &|_| 0));
    let reduction = Reduction::of(all, None, &fails)?;
    let (needed, history) = (reduction.operations(), reduction.history(0));
    let at_line = |line: usize| {
        inquiry.index.operation(history[line].request).expect("the history is from the trace")
    };
    let find = |name: &dyn Fn(usize) -> u64| match simplest_anomaly(&history, consistency, name) {
        Verdict::Violation(anomaly) => Some(anomaly),
        _ => None,
    };

    // A transaction whose writes were read is part of the anomaly even without its answer.
    let involved = find(&|line| line as u64)?.operations.into_iter();
    let proof = distinct(needed.into_iter().chain(involved.map(|line| at_line(line as usize))));
    for &update in &proof[1..] {
        if let headline @ Some(_) = missed_append(inquiry, proof[0], update, consistency) {
            let summary = ProofSummary { missed: Some(update), headline, dependencies: None };
            return Some((vec![proof[0], update], summary));
        }
    }

    let anomaly = find(&|line| transaction_number(&proof, at_line(line)))?;
    let reasons = &anomaly.evidence[anomaly.operations.len()..];
    let sentences = [std::slice::from_ref(&anomaly.message), reasons].concat().join("; ");
    let headline = Some(anomaly.summary());
    let dependencies = Some(format!("Among these transactions, {sentences}"));
    Some((proof, ProofSummary { missed: None, headline, dependencies }))
}

/// The headline, if a transaction lacks an append that it had to see. No anomaly is simpler.
fn missed_append(
    inquiry: &Inquiry<'_>,
    read: &TracedOperation<'_>,
    update: &TracedOperation<'_>,
    consistency: &Consistency,
) -> Option<String> {
    let is_own = read.invoked.process == update.invoked.process;
    let name = if is_own { "G-single-process" } else { "G-single-realtime" };
    if !consistency.forbids(name) || !is_update_before(update, read) {
        return None;
    }
    let has = |reader: &TracedOperation<'_>, key: &Value, element: &Value| {
        let list = steps(reader, MicroFunction::Read).find(|it| it.key == *key);
        list.map(|it| it.value.elements().contains(element))
    };
    let MicroOperation { key, value, .. } = steps(update, MicroFunction::Append)
        .find(|it| has(read, &it.key, &it.value) == Some(false))?;

    let all = inquiry.index.operations();
    let mut later = all.iter().filter(|it| it.begin.number > read.begin.number);
    let returns = later.any(|it| has(it, &key, &value) == Some(true));
    let harm = if returns { "a read is stale" } else { "a committed append is lost" };
    let [reader, writer] = [read, update].map(|it| inquiry.words.client(it.invoked.client));
    let after = time_after(update.ended()?.at, read.invoked.at);
    Some(format!(
        "{harm} ({name}): {reader} reads key {key} without {value}, {after} {writer}'s append of it was acknowledged"
    ))
}

/// The steps of a committed transaction that have this function.
fn steps(
    transaction: &TracedOperation<'_>,
    function: MicroFunction,
) -> impl Iterator<Item = MicroOperation> {
    let all = transaction.succeeded().and_then(|it| parse_operations(&it.operation.value));
    all.into_iter().flatten().filter(move |it| it.function == function)
}
