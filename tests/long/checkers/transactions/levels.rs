//! All consistency levels against brute force: every order in which the writes of each key may have come, and the cycles
//! that Adya's definitions forbid.

use std::cell::Cell;
use std::collections::BTreeMap;

use elara_base::history::{Phase, Value};
use elara_checkers::transactions::{
    CONSISTENCIES, DataType, MicroFunction, TransactionEvent, TransactionsVerdict, check,
};
use proptest::prelude::*;

use super::brute_force::{Placed, histories, placed, runner};

/// Histories that are judged at each level.
const CASES: u32 = 1_500;

/// The order of transactions: `edges[one][other]`.
type Edges = Vec<Vec<bool>>;

/// A transaction as others see it.
struct Seen {
    /// The last value that it wrote to each key.
    writes: BTreeMap<Value, Value>,
    /// The values that it read of others.
    reads: Vec<(Value, Value)>,
}

/// The writes and reads of a transaction, unless it disagrees with itself: the levels differ about that in other ways.
fn seen(transaction: &Placed) -> Option<Seen> {
    let mut seen = Seen { writes: BTreeMap::new(), reads: Vec::new() };
    for it in &transaction.operations {
        if it.function != MicroFunction::Read {
            seen.writes.insert(it.key.clone(), it.value.clone());
        } else if let Some(own) = seen.writes.get(&it.key) {
            if transaction.committed && *own != it.value {
                return None;
            }
        } else if transaction.committed {
            let read = (it.key.clone(), it.value.clone());
            if seen.reads.iter().any(|(key, value)| *key == it.key && *value != it.value) {
                return None;
            }
            seen.reads.push(read);
        }
    }
    let is_own = |(key, value): &(Value, Value)| {
        transaction
            .operations
            .iter()
            .any(|it| it.function != MicroFunction::Read && (&it.key, &it.value) == (key, value))
    };
    (!seen.reads.iter().any(is_own)).then_some(seen)
}

/// All orders of these.
fn permutations(items: &[usize]) -> Vec<Vec<usize>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let rest = |first: usize| items.iter().copied().filter(|it| *it != first).collect::<Vec<_>>();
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

/// The transactions that count, with what they saw. One whose outcome is unknown counts if somebody read from it.
fn counted(history: &[TransactionEvent]) -> Option<Vec<(Placed, Seen)>> {
    let all = placed(history);
    let reads = |value: &Value| {
        let committed = all.iter().filter(|it| it.committed).flat_map(|it| &it.operations);
        committed.into_iter().any(|it| it.function == MicroFunction::Read && it.value == *value)
    };
    let is_seen = |it: &Placed| {
        let mut writes = it.operations.iter().filter(|it| it.function != MicroFunction::Read);
        it.committed || writes.any(|it| reads(&it.value))
    };
    all.iter().filter(|it| is_seen(it)).map(|it| Some((it.clone(), seen(it)?))).collect()
}

/// Whether the history satisfies the level; `None` if this brute force does not decide it.
fn satisfies(history: &[TransactionEvent], level: &str) -> Option<bool> {
    let all = counted(history)?;
    let size = all.len();
    let (reads_matter, order) =
        (!level.ends_with("read-uncommitted"), |one: &Placed, other: &Placed| {
            let earlier = one.committed && one.to < other.from;
            let is_same = one.process == other.process;
            earlier && (if level.contains("session") { is_same } else { level.starts_with("str") })
        });
    let mut keys: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
    for (number, (_, seen)) in all.iter().enumerate() {
        seen.writes.keys().for_each(|key| keys.entry(key).or_default().push(number));
    }
    let writer = |key: &Value, value: &Value| {
        all.iter().position(|(_, seen)| seen.writes.get(key) == Some(value))
    };
    for (key, value) in all.iter().flat_map(|(_, seen)| &seen.reads) {
        if *value == Value::Nil || writer(key, value).is_some() {
            continue;
        }
        let wrote = |it: &TransactionEvent| {
            it.operations.iter().any(|it| {
                it.function != MicroFunction::Read && (&it.key, &it.value) == (key, value)
            })
        };
        // Of a transaction that failed, or that wrote the key once more; or of nobody.
        if reads_matter || !history.iter().any(wrote) {
            return Some(false);
        }
    }
    // Each read of a key that the transaction then writes, and the transaction.
    let mut updates = Vec::new();
    for (number, (_, seen)) in all.iter().enumerate() {
        let reads = seen.reads.iter().filter(|(key, _)| seen.writes.contains_key(key));
        updates.extend(reads.map(|read| (read, number)));
    }
    let is_lost = |(read, one): &(_, usize)| updates.iter().any(|it| it.0 == *read && it.1 != *one);
    if level == "cursor-stability" && updates.iter().any(is_lost) {
        return Some(false);
    }
    let mut orders = vec![Vec::new()];
    for (key, writers) in &keys {
        let all = permutations(writers);
        let longer = |order: &Vec<(Value, Vec<usize>)>| {
            let with = |next: &Vec<usize>| [&order[..], &[((*key).clone(), next.clone())]].concat();
            all.iter().map(with).collect::<Vec<_>>()
        };
        orders = orders.iter().flat_map(longer).collect();
    }
    Some(orders.iter().any(|orders| {
        let (mut before, mut anti) = (vec![vec![false; size]; size], vec![vec![false; size]; size]);
        for one in 0..size {
            for other in 0..size {
                before[one][other] = one != other && order(&all[one].0, &all[other].0);
            }
        }
        for (_, order) in orders {
            order.windows(2).for_each(|two| before[two[0]][two[1]] = true);
        }
        // Even where reads do not matter, a write is newer than the committed version that its transaction read.
        for ((key, value), updater) in &updates {
            if let Some(from) = writer(key, value).filter(|from| all[*from].0.committed) {
                before[from][*updater] = true;
            }
        }
        for (reader, (_, seen)) in all.iter().enumerate().filter(|_| reads_matter) {
            for (key, value) in &seen.reads {
                let order =
                    orders.iter().find(|(of, _)| of == key).map_or(&[][..], |(_, order)| order);
                let place =
                    writer(key, value).and_then(|from| order.iter().position(|it| *it == from));
                if let Some(place) = place {
                    before[order[place]][reader] |= order[place] != reader;
                }
                let next =
                    order[place.map_or(0, |place| place + 1)..].iter().find(|it| **it != reader);
                if let Some(next) = next {
                    anti[reader][*next] = true;
                }
            }
        }
        let mut edges = before.clone();
        let is_snapshot = level.ends_with("snapshot-isolation");
        if is_snapshot {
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

#[test]
fn rw_register_agrees_with_the_definition_of_every_level() {
    let (known, unknown) = (Cell::new(0), Cell::new(0));
    for level in CONSISTENCIES {
        let verdicts = [Cell::new(0), Cell::new(0)];
        let run = runner(CASES).run(&histories(DataType::RwRegister, 4), |history| {
            let Some(expected) = satisfies(&history, level.name) else { return Ok(()) };
            let verdict = check(&history, DataType::RwRegister, level).expect("it is well formed");
            // Without a committed read there is nothing to check, which is *unknown* as well.
            let is_read = |event: &TransactionEvent| {
                let mut functions = event.operations.iter().map(|it| it.function);
                event.phase == Phase::Ok && functions.any(|it| it == MicroFunction::Read)
            };
            let is_known = history.iter().all(|event| event.phase != Phase::Info)
                && history.iter().any(is_read);
            known.set(known.get() + u32::from(is_known));
            if matches!(verdict, TransactionsVerdict::Vacuous(_) | TransactionsVerdict::Unknown(_))
            {
                unknown.set(unknown.get() + u32::from(is_known));
                return Ok(());
            }
            let found = !matches!(verdict, TransactionsVerdict::Violation(_));
            verdicts[usize::from(found)].set(verdicts[usize::from(found)].get() + 1);
            prop_assert!(found == expected, "{}: {} {:#?}", level.name, expected, history);
            Ok(())
        });
        run.unwrap_or_else(|error| panic!("{error}"));
        let [wrong, right] = verdicts.map(|count| count.get());
        assert!(wrong > CASES / 100 && right > CASES / 20, "{}: {wrong} and {right}", level.name);
    }
    assert!(unknown.get() * 100 < known.get(), "{} of {}", unknown.get(), known.get());
}
