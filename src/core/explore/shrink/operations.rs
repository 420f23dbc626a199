//! Removes operations: they are a scenario's longest list, and the hardest to shrink.

use std::time::Duration;

use elara_base::history::{Value, functions};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::sorted::SortedSet;
use elara_simulation::client::script::ScriptedOperation;

use crate::shrink::{ScenarioEdit, Shrinker, edit, explicit, script_length};

/// A script with at most this many operations is short enough to read.
const SHORT_SCRIPT_MAX: usize = 12;
/// The number of seeds for each attempt with a much shorter script.
const SHORT_SCRIPT_SEEDS: u64 = 64;
/// The access times of the slow disks in [`try_substitutes`].
const SLOW_DISKS: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(10)];

/// Removes the operations that the failure does not need: whole clients and whole keys, then pieces
/// of the script. Returns whether it removed anything.
pub(super) fn remove_unneeded(shrinker: &mut Shrinker<'_>) -> bool {
    let Some(script) = &shrinker.best().workload.script else { return false };
    let clients: SortedSet<u32> = script.iter().map(|entry| entry.client).collect();
    let keys: SortedSet<Value> = script.iter().map(|entry| entry.operation.key.clone()).collect();

    let by_client = clients
        .into_iter()
        .rev()
        .map(|client| remove_operations(move |entry| entry.client == client));
    let by_key = keys
        .into_iter()
        .rev()
        .map(|key| remove_operations(move |entry| entry.operation.key == key));
    let changed = shrinker.apply_all(by_client.chain(by_key).collect());

    let shorter =
        keep_last_operations(shrinker) | remove_pieces(shrinker) | try_substitutes(shrinker);
    remove_assigned_logs(shrinker) || shorter || changed
}

/// In a Kafka-like workload, removes single logs from those that consumers are assigned to. Each
/// assignment keeps at least one. Returns whether it removed any.
fn remove_assigned_logs(shrinker: &mut Shrinker<'_>) -> bool {
    let is_assignment =
        |entry: &ScriptedOperation| entry.operation.function == functions::LIST_COMMITTED_OFFSETS;
    let script = shrinker.best().workload.script.iter().flatten();
    let assignments = script.filter(|entry| is_assignment(entry));
    let logs: SortedSet<Value> =
        assignments.flat_map(|entry| entry.operation.value.elements()).cloned().collect();

    let without = |log: Value| {
        edit(move |scenario| {
            let script = scenario.workload.script.iter_mut().flatten();
            for entry in script.filter(|entry| is_assignment(entry)) {
                let mut assigned = entry.operation.value.elements().to_vec();
                assigned.retain(|other| *other != log);
                if !assigned.is_empty() {
                    entry.operation.value = Value::list(assigned);
                }
            }
        })
    };
    shrinker.apply_all(logs.into_iter().map(without).collect())
}

/// Keeps only the last operations, and tries many seeds. A failure that needs a late message is
/// rarer with fewer messages, and each removed operation changes which message is late. Returns
/// whether the script has become shorter.
fn keep_last_operations(shrinker: &mut Shrinker<'_>) -> bool {
    let seeds = std::mem::replace(&mut shrinker.seeds, SHORT_SCRIPT_SEEDS);
    let mut changed = false;
    while !is_short(shrinker) {
        let edits = [1, 2, 4, 8, 12, 14].map(|sixteenths| {
            edit(move |scenario| {
                if let Some(script) = &mut scenario.workload.script {
                    script.sort_by_key(|entry| entry.at);
                    script.drain(..script.len() - script.len() * sixteenths / 16);
                }
            })
        });
        if !shrinker.apply_first(&edits) {
            break;
        }
        changed = true;
    }

    shrinker.seeds = seeds;
    changed
}

fn is_short(shrinker: &Shrinker<'_>) -> bool {
    script_length(shrinker.best()) <= SHORT_SCRIPT_MAX
}

/// Removes ever smaller pieces of the script, until no single operation can be left out. Returns
/// whether it removed any.
pub(super) fn remove_pieces(shrinker: &mut Shrinker<'_>) -> bool {
    let script = shrinker.best().workload.script.clone().unwrap_or_default();
    shrinker.minimize(&script, |scenario, kept| scenario.workload.script = Some(kept))
}

/// Tries substitutes for the operations of a long script that only pass the time or fill the log,
/// and so cannot be removed alone. A substitute is kept only if operations can then be removed.
/// Returns whether any were.
///
/// - The actual invocation times: a client runs one operation after the other, so an early one
///   delays the next.
/// - A slow disk: reading a short log then takes as long as reading a long one.
fn try_substitutes(shrinker: &mut Shrinker<'_>) -> bool {
    let script = explicit::script(shrinker);
    let actual_times = edit(move |scenario| scenario.workload.script = Some(script.clone()));
    let slow_disks = SLOW_DISKS
        .map(|access| edit(move |scenario| scenario.disk.access = Distribution::Constant(access)));

    let mut shorter = false;
    for substitute in std::iter::once(actual_times).chain(slow_disks) {
        if is_short(shrinker) {
            break;
        }

        let best = shrinker.best.clone();
        if shrinker.apply_all(vec![substitute]) && remove_pieces(shrinker) {
            shorter = true;
        } else {
            shrinker.best = best;
        }
    }
    shorter
}

/// An edit that removes these operations from the script.
fn remove_operations(
    is_removed: impl Fn(&ScriptedOperation) -> bool + Sync + 'static,
) -> ScenarioEdit {
    Box::new(move |scenario| {
        let mut smaller = scenario.clone();
        let script = smaller.workload.script.as_mut()?;
        let len = script.len();
        script.retain(|entry| !is_removed(entry));
        (script.len() < len).then_some(smaller)
    })
}
