//! All consistency levels against brute force: every order in which the writes of each key may have
//! come, and the cycles that Adya's definitions forbid.

use std::cell::Cell;
use std::collections::BTreeMap;

use elara_base::history::{Phase, Value};
use elara_transactions::{
    Consistency, DataType, MicroFunction, MicroOperation, TransactionEvent, TransactionsVerdict,
    check,
};
use proptest::prelude::*;
use support::transaction_store::Bug;

use super::brute_force::{BUGS, Transaction, has_unread_writes, histories, transactions_of};
use crate::checkers::cross_check::sample;

/// The order of transactions: `edges[one][other]`.
type Edges = Vec<Vec<bool>>;

/// The reads and writes of a transaction that involve other transactions.
struct Footprint {
    /// The last value that it wrote to each key.
    writes: BTreeMap<Value, Value>,
    /// The values that it read before writing their keys.
    reads: Vec<(Value, Value)>,
}

/// The footprint of a transaction, or `None` if it is internally inconsistent. The levels differ
/// about such transactions in ways that this brute force does not model.
fn footprint(transaction: &Transaction) -> Option<Footprint> {
    let mut footprint = Footprint { writes: BTreeMap::new(), reads: Vec::new() };
    for (position, mut step) in transaction.operations.iter().cloned().enumerate() {
        let is_written_later = |later: &MicroOperation| {
            later.function != MicroFunction::Read
                && later.key == step.key
                && (later.value == step.value || step.value.elements().contains(&later.value))
        };
        if transaction.operations[position + 1..].iter().any(is_written_later) {
            return None;
        }

        // The last element of a list names its version.
        if let Value::List(list) = &step.value {
            step.value = list.last().cloned().unwrap_or_default();
        }
        if step.function != MicroFunction::Read {
            footprint.writes.insert(step.key.clone(), step.value.clone());
        } else if let Some(own) = footprint.writes.get(&step.key) {
            if transaction.committed && *own != step.value {
                return None;
            }
        } else if transaction.committed {
            let read = (step.key.clone(), step.value.clone());
            if footprint.reads.iter().any(|(key, value)| *key == step.key && *value != step.value) {
                return None;
            }
            footprint.reads.push(read);
        }
    }
    Some(footprint)
}

/// All orders of `items`.
fn permutations(items: &[usize]) -> Vec<Vec<usize>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let rest =
        |first: usize| items.iter().copied().filter(|item| *item != first).collect::<Vec<_>>();
    let from = |first: usize| {
        permutations(&rest(first)).into_iter().map(move |order| [vec![first], order].concat())
    };
    items.iter().flat_map(|first| from(*first)).collect()
}

fn has_cycle(mut edges: Edges) -> bool {
    for by in 0..edges.len() {
        for one in 0..edges.len() {
            for other in 0..edges.len() {
                edges[one][other] |= edges[one][by] && edges[by][other];
            }
        }
    }
    (0..edges.len()).any(|one| edges[one][one])
}

/// The transactions that count, with their footprints. One whose outcome is unknown counts if
/// somebody read from it.
fn relevant_transactions(history: &[TransactionEvent]) -> Option<Vec<(Transaction, Footprint)>> {
    let all = transactions_of(history);
    let reads = |value: &Value| {
        let committed = all
            .iter()
            .filter(|transaction| transaction.committed)
            .flat_map(|transaction| &transaction.operations);
        let mut reads = committed.filter(|step| step.function == MicroFunction::Read);
        reads.any(|read| read.value == *value || read.value.elements().contains(value))
    };
    let is_relevant = |transaction: &Transaction| {
        let mut writes =
            transaction.operations.iter().filter(|step| step.function != MicroFunction::Read);
        transaction.committed || writes.any(|write| reads(&write.value))
    };

    all.iter()
        .filter(|transaction| is_relevant(transaction))
        .map(|transaction| Some((transaction.clone(), footprint(transaction)?)))
        .collect()
}

/// Whether each list that was read is a prefix of the appends of these transactions, in this order.
fn explains_lists(all: &[(Transaction, Footprint)], key: &Value, order: &[usize]) -> bool {
    let steps = |number: usize| all[number].0.operations.iter().filter(|step| step.key == *key);
    let appends = order.iter().flat_map(|number| steps(*number));
    let appends = appends.filter(|step| step.function == MicroFunction::Append);
    let list: Vec<Value> = appends.map(|append| append.value.clone()).collect();
    (0..all.len()).flat_map(steps).all(|step| list.starts_with(step.value.elements()))
}

/// Whether a list has an element of a transaction that failed, or two lists of a key diverge. As in
/// Elle, read uncommitted allows both.
fn shows_rollback(history: &[TransactionEvent]) -> bool {
    let steps = |phase| {
        history.iter().filter(move |event| event.phase == phase).flat_map(|event| &event.operations)
    };
    let diverge = |one: &MicroOperation, other: &MicroOperation| {
        let mut pairs = one.value.elements().iter().zip(other.value.elements());
        one.key == other.key && pairs.any(|(first, second)| first != second)
    };

    steps(Phase::Ok).any(|one| steps(Phase::Ok).any(|other| diverge(one, other)))
        || steps(Phase::Fail).any(|append| {
            steps(Phase::Ok).any(|read| read.value.elements().contains(&append.value))
        })
}

/// All combinations of one version order for each key that agree with the lists that were read. A
/// version order lists the writers of its key, by their indexes in `all`.
fn version_orders(all: &[(Transaction, Footprint)]) -> Vec<Vec<(Value, Vec<usize>)>> {
    let mut writers_by_key: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
    for (number, (_, footprint)) in all.iter().enumerate() {
        footprint.writes.keys().for_each(|key| writers_by_key.entry(key).or_default().push(number));
    }

    let mut orders = vec![Vec::new()];
    for (key, writers) in &writers_by_key {
        let mut possible = permutations(writers);
        possible.retain(|order| explains_lists(all, key, order));
        let longer = |order: &Vec<(Value, Vec<usize>)>| {
            let with = |next: &Vec<usize>| [&order[..], &[((*key).clone(), next.clone())]].concat();
            possible.iter().map(with).collect::<Vec<_>>()
        };
        orders = orders.iter().flat_map(longer).collect();
    }
    orders
}

/// Whether the history satisfies the level; `None` if this brute force does not decide it.
fn satisfies(history: &[TransactionEvent], level: &str) -> Option<bool> {
    let all = relevant_transactions(history)?;
    let size = all.len();
    let reads_matter = !level.ends_with("read-uncommitted");
    let must_precede = |one: &Transaction, other: &Transaction| {
        let earlier = one.committed && one.to < other.from;
        let is_same = one.process == other.process;
        earlier && (if level.contains("session") { is_same } else { level.starts_with("str") })
    };

    let writer = |key: &Value, value: &Value| {
        all.iter().position(|(_, footprint)| footprint.writes.get(key) == Some(value))
    };
    for (key, value) in all.iter().flat_map(|(_, footprint)| &footprint.reads) {
        if *value == Value::Nil || writer(key, value).is_some() {
            continue;
        }
        let wrote = |event: &TransactionEvent| {
            event.operations.iter().any(|step| {
                step.function != MicroFunction::Read && step.key == *key && step.value == *value
            })
        };
        // The value is from a transaction that failed, or that overwrote it, or from nobody.
        if reads_matter || !history.iter().any(wrote) {
            return Some(false);
        }
    }

    // Each read of a key that the transaction then writes, and the transaction.
    let mut updates = Vec::new();
    for (number, (_, footprint)) in all.iter().enumerate() {
        let reads = footprint.reads.iter().filter(|(key, _)| footprint.writes.contains_key(key));
        updates.extend(reads.map(|read| (read, number)));
    }
    let is_lost = |(read, one): &(_, usize)| {
        updates.iter().any(|(other_read, other)| other_read == read && other != one)
    };
    if level == "cursor-stability" && updates.iter().any(is_lost) {
        return Some(false);
    }

    // The level holds if some combination has no forbidden cycle.
    Some(version_orders(&all).iter().any(|orders| {
        let mut before = vec![vec![false; size]; size];
        let mut anti = vec![vec![false; size]; size];
        for one in 0..size {
            for other in 0..size {
                before[one][other] = one != other && must_precede(&all[one].0, &all[other].0);
            }
        }
        for (_, order) in orders {
            order.windows(2).for_each(|two| before[two[0]][two[1]] = true);
        }

        // Even where reads do not matter, a write is newer than the committed version that its
        // transaction read.
        for ((key, value), updater) in &updates {
            if let Some(from) = writer(key, value).filter(|from| all[*from].0.committed) {
                before[from][*updater] = true;
            }
        }

        let readers = if reads_matter { &all[..] } else { &[] };
        for (reader, (_, footprint)) in readers.iter().enumerate() {
            for (key, value) in &footprint.reads {
                let order =
                    orders.iter().find(|(of, _)| of == key).map_or(&[][..], |(_, order)| order);
                let position = writer(key, value)
                    .and_then(|from| order.iter().position(|other| *other == from));
                if let Some(position) = position {
                    before[order[position]][reader] |= order[position] != reader;
                }
                let next = order[position.map_or(0, |position| position + 1)..]
                    .iter()
                    .find(|other| **other != reader);
                if let Some(next) = next {
                    anti[reader][*next] = true;
                }
            }
        }

        let mut edges = before.clone();
        if level.ends_with("snapshot-isolation") {
            // No cycle but those in which two anti-dependencies stand side by side.
            for one in 0..size {
                for by in (0..size).filter(|by| before[one][*by]) {
                    (0..size).filter(|to| anti[by][*to]).for_each(|to| edges[one][to] = true);
                }
            }
        } else if level.ends_with("serializable") || level == "repeatable-read" {
            (0..size).for_each(|one| (0..size).for_each(|to| edges[one][to] |= anti[one][to]));
        }
        !has_cycle(edges)
    }))
}

/// Compares the checker of a level with its definition.
pub fn compare(cases: u32, data_type: DataType, level: &'static Consistency) -> Result<(), String> {
    let defined = [
        "read-uncommitted",
        "read-committed",
        "cursor-stability",
        "snapshot-isolation",
        "repeatable-read",
        "serializable",
    ];
    assert!(defined.iter().any(|name| level.name.ends_with(name)), "{} has no oracle", level.name);

    let unknown = Cell::new(0);
    let missed = Cell::new(0);
    // Read uncommitted allows most of the bugs, so half of its stores have one that it forbids.
    // Only lists show that bug, because a register does not reveal the order of its writes.
    let is_weakest = level.name.ends_with("read-uncommitted");
    let has_lists = data_type == DataType::ListAppend;
    let likely: &[Bug] = if is_weakest && has_lists { &[Bug::DirtyWrite] } else { &BUGS };
    let revealing = histories(data_type, 4, likely).prop_filter("no write is read", |history| {
        let mut steps = history.iter().flat_map(|event| &event.operations);
        steps.any(|step| step.function == MicroFunction::Read && step.value != Value::Nil)
    });
    let inputs = prop_oneof![histories(data_type, 4, &BUGS), revealing];

    sample(cases, &inputs, |history| {
        if is_weakest && shows_rollback(&history) {
            return Ok(None);
        }
        let Some(expected) = satisfies(&history, level.name) else { return Ok(None) };

        let verdict = check(&history, data_type, level).expect("it is well formed");
        if matches!(verdict, TransactionsVerdict::Vacuous(_) | TransactionsVerdict::Unknown(_)) {
            // Without a committed read there is nothing to check.
            let is_read = |event: &TransactionEvent| {
                let mut steps = event.operations.iter();
                event.phase == Phase::Ok && steps.any(|step| step.function == MicroFunction::Read)
            };
            let is_known = history.iter().all(|event| event.phase != Phase::Info)
                && history.iter().any(is_read);
            unknown.update(|count| count + u32::from(is_known));
            return Ok(None);
        }

        let found = verdict == TransactionsVerdict::Ok;
        // Like Elle, the checker tries no orders of the appends that nobody has read.
        let may_miss =
            has_lists && level.name.ends_with("snapshot-isolation") && has_unread_writes(&history);
        prop_assert!(found == expected || found && may_miss, "wrong: {verdict:?}");
        missed.update(|count| count + u32::from(found != expected));
        Ok(Some(found))
    })?;

    match (unknown.get(), missed.get()) {
        (unknown, missed) if unknown <= cases / 100 && missed <= cases / 20 => Ok(()),
        (unknown, missed) => Err(format!("{unknown} unknown and {missed} missed in {cases}")),
    }
}
