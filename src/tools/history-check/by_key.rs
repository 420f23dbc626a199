//! Checks the keys of a history one by one, and counts those that fail.

use elara_base::history::{HistoryEvent, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::count_of;
use elara_checkers::recorded::{Counterexample, HistoryVerdict};

use crate::{CheckReport, KeyCounts};

/// The verdicts of a level, each with the name of its property.
pub(super) type Verdicts = Vec<(&'static str, HistoryVerdict)>;

/// The minimum number of search steps for checking a single key again.
const KEY_STEPS_MIN: u64 = 1 << 12;

/// Gives each key alone to a checker that knows only one object and has one verdict. Returns the
/// violation that comes first, or else the first unknown verdict. If some key is ok, those with
/// nothing to check are only listed in `report`.
pub(super) fn check_each_key(
    report: &mut CheckReport,
    history: &[HistoryEvent],
    check: impl Fn(&[HistoryEvent]) -> Verdicts,
) -> Verdicts {
    if history.iter().all(|event| event.operation.key == history[0].operation.key) {
        return check(history);
    }

    let mut failing = Vec::new();
    let mut undecided = Vec::new();
    let mut passing = Vec::new();
    let mut vacuous = Vec::new();
    let keys = positions_by_key(history);
    for (key, positions) in &keys {
        let mut verdicts = renumber(check(&part(history, positions)), positions);
        match &mut verdicts[0].1 {
            HistoryVerdict::Violation(found) => {
                found.violation.message =
                    format!("on key {key}, {}", found.violation.message).into();
                failing.push(verdicts);
            }
            HistoryVerdict::Unknown(reason) => {
                *reason = format!("on key {key}, {reason}");
                undecided.push(verdicts);
            }
            HistoryVerdict::Ok => passing.push(verdicts),
            HistoryVerdict::Vacuous(_) => vacuous.push(verdicts),
        }
    }

    if !failing.is_empty() {
        report.keys = Some(KeyCounts {
            all: keys.len() as u64,
            failing: failing.len() as u64,
            undecided: undecided.len() as u64,
        });
    }
    if !vacuous.is_empty() {
        let keys = count_of(vacuous.len() as u64, "key");
        report.not_checked.push(format!("{keys} on which no answer could be wrong"));
    }

    failing.sort_by_key(violation_position);
    [failing, undecided, passing, vacuous].into_iter().flatten().next().expect("there are keys")
}

/// The positions of the events of each key.
pub(super) fn positions_by_key(history: &[HistoryEvent]) -> SortedMap<&Value, Vec<usize>> {
    let mut positions: SortedMap<&Value, Vec<usize>> = SortedMap::new();
    for (position, event) in history.iter().enumerate() {
        positions.entry(&event.operation.key).or_default().push(position);
    }
    positions
}

fn part(history: &[HistoryEvent], positions: &[usize]) -> Vec<HistoryEvent> {
    positions.iter().map(|&position| history[position].clone()).collect()
}

/// If a history of several keys fails, checks each key alone, and counts those that fail. Returns
/// the verdicts on the key that fails first.
pub(super) fn first_failing_key(
    report: &mut CheckReport,
    history: &[HistoryEvent],
    verdicts: Verdicts,
    steps: u64,
    check: impl Fn(&[HistoryEvent], u64) -> Verdicts,
) -> Verdicts {
    let Some(mut first_position) = violation_position(&verdicts) else { return verdicts };

    // One key is already known to fail, so only the others need a check.
    let mut positions_by_key = positions_by_key(history);
    positions_by_key.remove(&history[first_position].operation.key);
    if positions_by_key.is_empty() {
        return verdicts;
    }

    let mut counts = KeyCounts { all: positions_by_key.len() as u64 + 1, failing: 1, undecided: 0 };
    let steps_per_key = (steps / counts.all).max(KEY_STEPS_MIN);
    let mut first_verdicts = verdicts;
    for positions in positions_by_key.values() {
        let verdicts = renumber(check(&part(history, positions), steps_per_key), positions);

        if let Some(position) = violation_position(&verdicts) {
            counts.failing += 1;
            if position < first_position {
                first_position = position;
                first_verdicts = verdicts;
            }
        } else if verdicts.iter().any(|(_, verdict)| matches!(verdict, HistoryVerdict::Unknown(_)))
        {
            counts.undecided += 1;
        }
    }

    report.keys = Some(counts);
    first_verdicts
}

/// The position of an operation that proves a violation, if there is one.
fn violation_position(verdicts: &Verdicts) -> Option<usize> {
    verdicts.iter().find_map(|(_, verdict)| match verdict {
        HistoryVerdict::Violation(found) => found.prefix.or(found.operations.iter().max().copied()),
        _ => None,
    })
}

/// Turns positions in a part of a history into positions in the whole.
fn renumber(mut verdicts: Verdicts, positions: &[usize]) -> Verdicts {
    for (_, verdict) in &mut verdicts {
        if let HistoryVerdict::Violation(Counterexample { operations, prefix, order, .. }) = verdict
        {
            for position in operations.iter_mut().chain(prefix).chain(order) {
                *position = positions[*position];
            }
            operations.dedup();
        }
    }
    verdicts
}
