//! The operations that prove a violation.
//!
//! Most checkers name them. One that searches for an order of the operations, or for a cycle among
//! them, knows only that the history fails. That history is reduced here, so only a run that is
//! explained pays for it.
//!
//! An *answer* is the result of a successful operation. The *sources* of a read are the updates
//! that stored the values that it found.

mod reduction;
mod sentences;
mod staleness;
mod transactions;

use std::time::Duration;

use elara_base::history::{HistoryEvent, Operation, Value, functions};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TracedOperation;
use elara_base::words::Words;
use elara_checkers::{Property, Severity, Violation};

use crate::STANDARD;
use crate::level::{Level, Method};
use crate::proof::reduction::Reduction;
pub use crate::proof::sentences::is_still_read;
use crate::proof::sentences::{impossible_sum, stale_read, unexplained_answer};
use crate::proof::staleness::{StaleRead, ends_before, replaced};
use crate::proof::transactions::steps;

/// A longer proof is cut to its latest answers.
const OPERATIONS_MAX: usize = 10;

/// The history of a run, and the consistency levels that it was checked against.
pub struct TracedHistory<'a> {
    /// The words of the run, with its trace.
    pub words: &'a Words<'a>,
    /// The invocations and the results.
    pub lines: &'a [HistoryEvent],
    /// The time at which the final reads begin.
    pub final_reads: Instant,
    /// The number of the last event until the violation.
    pub last: u64,
    /// The levels of its workload.
    pub levels: Vec<Level>,
    /// The maximal staleness of a bounded read.
    pub staleness: Duration,
}

/// The operations that prove a violation, and the conclusions from them.
#[derive(Default)]
pub struct HistoryProof<'a> {
    /// The operations, the wrong answer first.
    pub operations: Vec<&'a TracedOperation<'a>>,
    /// The acknowledged update among them that the wrong answer has missed, if there is one. If a
    /// session goes back to an older version, it may also be a read.
    pub missed: Option<&'a TracedOperation<'a>>,
    /// The violation in their terms, unless the checker's message says it as well.
    pub headline: Option<String>,
    /// The dependencies between transactions, in sentences that use [`transaction_number`].
    pub dependencies: Option<String>,
}

/// The number in the name of a transaction, such as `T1`: its rank in the proof, by invocation.
#[must_use]
pub fn transaction_number(proof: &[&TracedOperation<'_>], of: &TracedOperation<'_>) -> u64 {
    proof.iter().filter(|operation| operation.begin.number <= of.begin.number).count() as u64
}

/// The proof of a violation. It has no operations if the violation is not about any.
#[must_use]
pub fn prove<'a>(
    history: &TracedHistory<'a>,
    property: Property,
    violation: &Violation,
) -> HistoryProof<'a> {
    let checker = property.name;

    // The requests of these checkers are independent examples, so the first one is enough.
    let has_examples = ["durability", "progress"].contains(&checker);
    let count = if has_examples { 1 } else { OPERATIONS_MAX };
    let index = history.words.index();
    let traced = violation.requests.iter().filter_map(|request| index.operation(*request));
    let named: Vec<_> = traced.take(count).collect();
    let Some(&first) = named.first() else { return HistoryProof::default() };

    // The last leader's log lacks the write, but a final read still returns it. So the headline
    // must not call it lost.
    if checker == "durability" && is_still_read(history.lines, history.final_reads, violation) {
        let write = history.words.request(first.invoked.request);
        let headline = Some(format!("the last leader lacks {write}, which was acknowledged"));
        return HistoryProof { operations: named, headline, ..HistoryProof::default() };
    }

    // `chosen` is the level of the workload that this checker belongs to, if there is one. Where a
    // read must be fresh, a stale read is the simplest proof.
    let chosen = history.levels.iter().copied().find(|level| level.property.name == checker);
    let must_be_fresh = match (checker, &*first.invoked.operation.function) {
        ("linearizability", _) => true,
        ("bounded-staleness", functions::READ_BOUNDED)
        | ("session-guarantees", functions::READ_SESSION) => chosen.is_none(),
        _ => false,
    };

    if must_be_fresh && let Some(stale) = StaleRead::of(history, first) {
        let missed = Some(stale.missed);
        let headline = stale_read(history, first, &stale);
        let operations = distinct(named.into_iter().chain(missed).chain(stale.sources));
        return HistoryProof { operations, missed, headline, dependencies: None };
    }

    // Without a level, the checker of sessions compares versions instead of values.
    if checker == "session-guarantees" && chosen.is_none() {
        let missed = named.get(1).copied();
        return HistoryProof { operations: named, missed, ..HistoryProof::default() };
    }

    if let Some(level) = chosen.or_else(|| standard_level(checker, history.staleness))
        && let Some(proof) = by_reduction(history, level, first)
    {
        return proof;
    }

    // The operations that the checker has named are the proof. The second one was missed if the
    // first contradicts it, and it is an update that ended before the first began.
    let contradicted = violation.contradiction.map(|(earlier, _)| earlier);
    let missed = named.get(1).copied().filter(|second| {
        let is_contradicted = second.end.map(|(end, _)| end.number) == contradicted;
        is_contradicted && is_update_before(second, first)
    });

    // An operation that is only late has a right answer, so its sources would prove nothing.
    let is_late = property.severity == Severity::NoAnswer;
    let operations = if is_late { named } else { with_sources(history, &named) };
    HistoryProof { operations, missed, ..HistoryProof::default() }
}

/// The level of a standard workload that has this checker. If it has a bound, that is `staleness`.
fn standard_level(checker: &str, staleness: Duration) -> Option<Level> {
    let mut levels = STANDARD.iter().flat_map(|workload| (workload.levels)());
    let mut level = levels.find(|level| level.property.name == checker)?;
    if level.bound.is_some() {
        level.bound = Some(staleness);
    }
    Some(level)
}

/// Reduces the history to the answers that violate `level`. `first` is the first operation that the
/// checker has named. `None` if the checker names the whole proof, or no violation is found.
fn by_reduction<'a>(
    history: &TracedHistory<'a>,
    level: Level,
    first: &'a TracedOperation<'a>,
) -> Option<HistoryProof<'a>> {
    let traced = history.words.index().operations().iter();
    let all = traced.take_while(|operation| operation.begin.number <= history.last);

    // Where real time counts, each key is checked alone, and the checker finds the wrong answer.
    let (wrong, order) = match level.method {
        Method::Observer(_) | Method::Offsets => return None,
        Method::Isolation(..) => return transactions::of(history, all, &level),
        Method::Linearizable => (Some(first), "order of the operations"),
        Method::Bounded => (Some(first), "order of the operations within the staleness bound"),
        Method::Sequential => (None, "interleaving of the clients' operations until then"),
        Method::Session(_) => (None, "order of the writes"),
        Method::Causal(_) => (None, "causal order of the operations"),
    };

    let key = wrong.map(|wrong| &wrong.invoked.operation.key);
    let all = all.filter(|other| key.is_none_or(|key| *key == other.invoked.operation.key));
    let reduction = Reduction::of(all.clone(), wrong, &|part| level.is_violated_by(part))?;
    let mut needed = reduction.operations();

    let wrong = needed[0];
    let missed = match needed[..] {
        [read, update] if read.invoked.operation.is_read() && is_update_before(update, read) => {
            Some(update)
        }
        _ => None,
    };

    // An answer that is wrong in any order is shown after the last update, for comparison.
    if needed.len() == 1 {
        let same_key =
            all.filter(|other| other.invoked.operation.key == wrong.invoked.operation.key);
        needed.extend(same_key.filter(|other| is_update_before(other, wrong)).last());
    }

    let sum = match level.method {
        Method::Linearizable => impossible_sum(history, wrong),
        _ => None,
    };
    let headline = sum.or_else(|| unexplained_answer(history, wrong, order));
    let operations = with_sources(history, &needed);
    Some(HistoryProof { operations, missed, headline, dependencies: None })
}

/// Whether an operation is an update that was acknowledged before another one began.
fn is_update_before(update: &TracedOperation<'_>, other: &TracedOperation<'_>) -> bool {
    ends_before(update, other) && !update.invoked.operation.is_read()
}

/// These operations, and for each value that they found, the last update that stored it. An update
/// that has succeeded is preferred.
fn with_sources<'a>(
    history: &TracedHistory<'a>,
    operations: &[&'a TracedOperation<'a>],
) -> Vec<&'a TracedOperation<'a>> {
    let mut sources = Vec::new();
    for reader in operations {
        let Some((end, _)) = reader.end else { continue };
        for found in found_values(reader) {
            let earlier =
                history.words.index().operations_on(&reader.invoked.operation.key, end.number);
            let writers =
                earlier.into_iter().filter(|update| stores(&update.invoked.operation, found));
            sources.extend(writers.max_by_key(|writer| writer.succeeded().is_some()));
        }
    }
    distinct(operations.iter().copied().chain(sources))
}

/// The values that a successful operation has found, as pairs of a key and a value.
fn found_values<'a>(reader: &TracedOperation<'a>) -> Vec<(&'a Value, &'a Value)> {
    let Some(ended) = reader.succeeded() else { return Vec::new() };
    let call = &reader.invoked.operation;
    let result = &ended.operation;

    if call.function == functions::TRANSACTION {
        steps(result, "r").collect()
    } else if let Some(expected) = replaced(reader) {
        // A CAS that succeeds has found the value that it expected.
        vec![(&call.key, expected)]
    } else if call.is_read() || call.value == Value::Nil {
        // A read, or a call without an argument, such as a dequeue, returns what it has found.
        vec![(&call.key, &result.value)]
    } else {
        Vec::new()
    }
}

/// Whether an update stores `value` at `key`. The caller has compared the update's own key, so
/// `key` is checked only in a transaction.
fn stores(update: &Operation, (key, value): (&Value, &Value)) -> bool {
    match &*update.function {
        functions::WRITE | "put" | "enqueue" => update.value == *value,
        functions::CAS => update.value.elements().last() == Some(value),
        functions::TRANSACTION => steps(update, "w").any(|written| written == (key, value)),
        _ => false,
    }
}

/// The operations in the same order, without duplicates.
fn distinct<'a>(
    operations: impl Iterator<Item = &'a TracedOperation<'a>>,
) -> Vec<&'a TracedOperation<'a>> {
    let mut seen = SortedSet::new();
    operations.filter(|operation| seen.insert(operation.begin.number)).collect()
}
