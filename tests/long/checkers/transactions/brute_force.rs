//! The verdicts against brute force: every order of a few transactions, executed on a real store.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use elara_base::history::{Phase, Value};
use elara_transactions::{
    Consistency, DataType, MicroFunction, MicroOperation, TransactionEvent, TransactionsVerdict,
    check,
};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use support::transaction_store::{Bug, Load, run};

/// A transaction, with the indexes of its invocation and its end in the history.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub operations: Vec<MicroOperation>,
    pub committed: bool,
    pub process: u64,
    pub from: usize,
    pub to: usize,
}

/// The written values of each key, for both workloads.
type State = BTreeMap<Value, Vec<Value>>;

/// All transactions that may have taken effect.
pub(super) fn transactions_of(history: &[TransactionEvent]) -> Vec<Transaction> {
    let mut transactions: Vec<Transaction> = Vec::new();
    for (index, event) in history.iter().enumerate() {
        let open = transactions.iter_mut().rfind(|open| open.process == event.process);
        match (event.phase, open) {
            (Phase::Invoke, _) => transactions.push(Transaction {
                operations: event.operations.clone(),
                committed: false,
                process: event.process,
                from: index,
                to: usize::MAX,
            }),
            (Phase::Ok, Some(open)) => {
                open.operations.clone_from(&event.operations);
                open.committed = true;
                open.to = index;
            }
            (Phase::Fail, Some(open)) => {
                open.operations.clear();
                open.to = index;
            }
            _ => {}
        }
    }

    transactions.retain(|transaction| !transaction.operations.is_empty());
    transactions
}

/// The state after a transaction, if it can have read what it read.
fn execute(transaction: &Transaction, snapshot: &State, workload: DataType) -> Option<State> {
    let mut state = snapshot.clone();
    for operation in &transaction.operations {
        let written = state.entry(operation.key.clone()).or_default();
        if operation.function != MicroFunction::Read {
            written.push(operation.value.clone());
            continue;
        }

        let returned = match workload {
            DataType::ListAppend if written.is_empty() => Value::Nil,
            DataType::ListAppend => Value::list(written.iter().cloned()),
            DataType::RwRegister => written.last().cloned().unwrap_or_default(),
        };
        if transaction.committed && operation.value != returned {
            return None;
        }
    }
    Some(state)
}

/// The order that a serial execution must respect, besides giving the same results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredOrder {
    Nothing,
    Sessions,
    RealTime,
}

impl RequiredOrder {
    /// Whether one must come before another.
    fn precedes(self, one: &Transaction, other: &Transaction) -> bool {
        let earlier = one.committed && one.to < other.from;
        match self {
            Self::Nothing => false,
            Self::Sessions => earlier && one.process == other.process,
            Self::RealTime => earlier,
        }
    }
}

/// Whether the rest can be executed one after the other from this state.
fn serializable(
    rest: &[Transaction],
    state: &State,
    workload: DataType,
    order: RequiredOrder,
) -> bool {
    if rest.iter().all(|transaction| !transaction.committed) {
        return true;
    }

    (0..rest.len()).any(|next| {
        if rest.iter().any(|other| order.precedes(other, &rest[next])) {
            return false;
        }
        let Some(state) = execute(&rest[next], state, workload) else { return false };
        let mut others = rest.to_vec();
        others.remove(next);
        serializable(&others, &state, workload, order)
    })
}

/// The keys that a transaction writes.
fn writes(transaction: &Transaction) -> impl Iterator<Item = &Value> {
    transaction
        .operations
        .iter()
        .filter(|step| step.function != MicroFunction::Read)
        .map(|step| &step.key)
}

/// Whether there is an execution under snapshot isolation: each transaction begins, with the state
/// of that moment, and commits, unless another has committed a write to one of its keys meanwhile.
fn snapshot_isolated(
    waiting: &[Transaction],
    begun: &[(Transaction, Vec<Value>)],
    state: &State,
    workload: DataType,
) -> bool {
    if waiting.iter().all(|other| !other.committed)
        && begun.iter().all(|(other, _)| !other.committed)
    {
        return true;
    }

    let one_begins = (0..waiting.len()).any(|next| {
        if execute(&waiting[next], state, workload).is_none() {
            return false;
        }
        let mut waiting = waiting.to_vec();
        let mut begun = begun.to_vec();
        begun.push((waiting.remove(next), Vec::new()));
        snapshot_isolated(&waiting, &begun, state, workload)
    });

    one_begins
        || (0..begun.len()).any(|next| {
            let mut begun = begun.to_vec();
            let (transaction, overwritten) = begun.remove(next);
            if writes(&transaction).any(|key| overwritten.contains(key)) {
                return false;
            }

            let mut state = state.clone();
            for operation in
                transaction.operations.iter().filter(|step| step.function != MicroFunction::Read)
            {
                state.entry(operation.key.clone()).or_default().push(operation.value.clone());
            }
            for (_, overwritten) in &mut begun {
                overwritten.extend(writes(&transaction).cloned());
            }
            snapshot_isolated(waiting, &begun, &state, workload)
        })
}

pub(super) const BUGS: [Bug; 11] = [
    Bug::None,
    Bug::DirtyWrite,
    Bug::AbortedRead,
    Bug::IntermediateRead,
    Bug::CircularFlow,
    Bug::LostUpdate,
    Bug::ReadSkew,
    Bug::WriteSkew,
    Bug::StaleRead,
    Bug::StaleButMonotonic,
    Bug::LongFork,
];

/// Small histories of stores with one of `bugs`. In half of them, one result is replaced.
pub(super) fn histories(
    workload: DataType,
    transactions: u64,
    bugs: &'static [Bug],
) -> impl Strategy<Value = Vec<TransactionEvent>> {
    let index = any::<prop::sample::Index>;
    let replacement = proptest::option::weighted(0.5, (index(), index()));
    let count = prop_oneof![1 => 1..transactions, 3 => Just(transactions)];
    let shape = (count, 1..=2u64, 2..=4u64, 2..=12u64, 2..=5u64, any::<(bool, bool)>());

    (0..bugs.len(), any::<u64>(), shape, replacement).prop_map(
        move |(bug, seed, shape, replacement)| {
            let (transactions, keys, operations_max, info_one_in, processes, more) = shape;
            let (updates_only, initial) = more;
            let load = Load {
                processes,
                keys,
                writes_per_key: 100,
                operations_max,
                info_one_in,
                updates_only,
                initial,
                ..Load::new(workload, transactions)
            };
            let mut history = run(bugs[bug], load, seed);
            if let Some((target, source)) = replacement {
                replace_read_result(&mut history, target, source, workload);
            }
            history
        },
    )
}

/// Replaces what one read returned.
fn replace_read_result(
    history: &mut [TransactionEvent],
    target: prop::sample::Index,
    source: prop::sample::Index,
    workload: DataType,
) {
    let committed = history.iter_mut().filter(|event| event.phase == Phase::Ok);
    let mut reads: Vec<&mut MicroOperation> = committed
        .flat_map(|event| &mut event.operations)
        .filter(|operation| operation.function == MicroFunction::Read)
        .collect();
    if reads.is_empty() {
        return;
    }

    let value = match workload {
        // The result of any read, possibly reversed.
        DataType::ListAppend => {
            let mut list = match &reads[source.index(reads.len())].value {
                Value::List(list) => list.to_vec(),
                _ => Vec::new(),
            };
            if source.index(4) == 0 {
                list.reverse();
            }
            if list.is_empty() { Value::Nil } else { Value::list(list) }
        }
        DataType::RwRegister => reads[source.index(reads.len())].value.clone(),
    };

    let count = reads.len();
    reads[target.index(count)].value = value;
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new_with_rng(
        Config { cases, failure_persistence: None, ..Config::default() },
        TestRng::deterministic_rng(RngAlgorithm::ChaCha),
    )
}

/// Whether the checker finds nothing wrong.
fn accepted(history: &[TransactionEvent], workload: DataType, level: &str) -> bool {
    let level = Consistency::named(level).expect("the level is known");
    let verdict = check(history, workload, level).expect("the history is well formed");
    !matches!(verdict, TransactionsVerdict::Violation(_))
}

const SERIALIZABLE: [(&str, RequiredOrder); 3] = [
    ("serializable", RequiredOrder::Nothing),
    ("strong-session-serializable", RequiredOrder::Sessions),
    ("strict-serializable", RequiredOrder::RealTime),
];

fn cases() -> u32 {
    effort::sample_size(1_500, 5_000)
}

/// How often the checker accepted and rejected valid and invalid histories.
#[derive(Clone, Copy, Default)]
struct Counts {
    valid_accepted: u32,
    valid_rejected: u32,
    invalid_accepted: u32,
    invalid_rejected: u32,
}

/// Runs the checker on many small histories, and compares it with `truth`. `is_tolerated` gets each
/// history, whether it is valid, and whether the checker accepted it.
fn compare(
    workload: DataType,
    transactions: u64,
    level: &str,
    truth: impl Fn(&[TransactionEvent]) -> bool,
    is_tolerated: impl Fn(&[TransactionEvent], bool, bool) -> bool,
) -> Counts {
    let counts = Cell::new(Counts::default());
    let run = runner(cases()).run(&histories(workload, transactions, &BUGS), |history| {
        let expected = truth(&history);
        let found = accepted(&history, workload, level);
        let mut sum = counts.get();
        match (expected, found) {
            (true, true) => sum.valid_accepted += 1,
            (true, false) => sum.valid_rejected += 1,
            (false, true) => sum.invalid_accepted += 1,
            (false, false) => sum.invalid_rejected += 1,
        }
        counts.set(sum);
        prop_assert!(
            is_tolerated(&history, expected, found),
            "{level}: {expected} {found} {history:#?}"
        );
        Ok(())
    });

    run.expect("the verdicts agree");
    counts.get()
}

#[test]
fn list_append_agrees_with_brute_force_on_serializability() {
    for (level, order) in SERIALIZABLE {
        let truth = |history: &[TransactionEvent]| {
            serializable(&transactions_of(history), &State::new(), DataType::ListAppend, order)
        };
        let Counts { valid_accepted: right, invalid_rejected: wrong, .. } =
            compare(DataType::ListAppend, 5, level, truth, |_, expected, found| expected == found);
        assert!(right.min(wrong) > cases() / 10, "{level}: {right} and {wrong}");
    }
}

/// Whether two transactions may have appended values to one key that nobody read. Their order, and
/// whether they were concurrent, is then unknown.
pub(super) fn has_unread_writes(history: &[TransactionEvent]) -> bool {
    let read = |key: &Value, value: &Value| {
        history.iter().filter(|event| event.phase == Phase::Ok).any(|event| {
            event.operations.iter().any(|step| {
                step.key == *key && matches!(&step.value, Value::List(list) if list.contains(value))
            })
        })
    };

    let mut unread: BTreeMap<Value, usize> = BTreeMap::new();
    for transaction in transactions_of(history) {
        let appends =
            transaction.operations.iter().filter(|step| step.function != MicroFunction::Read);
        let keys: BTreeSet<&Value> =
            appends.filter(|step| !read(&step.key, &step.value)).map(|step| &step.key).collect();
        for key in keys {
            *unread.entry(key.clone()).or_default() += 1;
        }
    }
    unread.values().any(|count| *count > 1)
}

#[test]
fn list_append_agrees_with_brute_force_on_snapshot_isolation() {
    let truth = |history: &[TransactionEvent]| {
        snapshot_isolated(&transactions_of(history), &[], &State::new(), DataType::ListAppend)
    };
    let is_tolerated = |history: &[TransactionEvent], expected, found| {
        expected == found || (found && has_unread_writes(history))
    };
    let Counts {
        valid_accepted: right,
        valid_rejected: refused,
        invalid_accepted: missed,
        invalid_rejected: wrong,
    } = compare(DataType::ListAppend, 4, "snapshot-isolation", truth, is_tolerated);

    assert_eq!(refused, 0);
    assert!(right.min(wrong) > cases() / 8 && missed < wrong / 20, "{right}, {missed} and {wrong}");
}

#[test]
fn rw_register_agrees_with_brute_force_on_serializability() {
    for (level, order) in SERIALIZABLE {
        let truth = |history: &[TransactionEvent]| {
            serializable(&transactions_of(history), &State::new(), DataType::RwRegister, order)
        };
        let Counts { valid_accepted: right, invalid_rejected: wrong, .. } =
            compare(DataType::RwRegister, 5, level, truth, |_, expected, found| expected == found);
        assert!(right.min(wrong) > cases() / 10, "{level}: {right} and {wrong}");
    }
}

#[test]
fn rw_register_agrees_with_brute_force_on_snapshot_isolation() {
    let truth = |history: &[TransactionEvent]| {
        snapshot_isolated(&transactions_of(history), &[], &State::new(), DataType::RwRegister)
    };
    let Counts { valid_accepted: right, invalid_rejected: wrong, .. } =
        compare(DataType::RwRegister, 4, "snapshot-isolation", truth, |_, expected, found| {
            expected == found
        });
    assert!(right.min(wrong) > cases() / 8, "{right} and {wrong}");
}
