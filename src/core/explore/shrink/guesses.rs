//! Guesses from a violation which operations it needs. A good guess replaces dozens of halvings,
//! and a bad one costs one run.
//!
//! The *suspects* are the operations that the violation is about, and the last update of their keys
//! before them: the write that was lost, or that a stale read has missed. The guesses begin with
//! the suspects alone, and keep more and more around them.

use std::time::Duration;

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_checkers::Violation;
use elara_simulation::client::script::ScriptedOperation;

use crate::shrink::Shrinker;

/// The time before the first suspect in which operations may have prepared the failure. Many
/// servers sync once a second.
const LOOKBACK: Duration = Duration::from_secs(1);

type Script = Vec<ScriptedOperation>;

/// Guesses from the violation which client operations it needs, and keeps the shortest such script
/// with which the scenario still fails. Returns whether there is one.
pub(super) fn keep_suspects(shrinker: &mut Shrinker<'_>) -> bool {
    let best = shrinker.best().clone();
    let script = best.workload.script.as_deref().unwrap_or_default();
    let mut history = shrinker.report().recording.history.clone();
    for event in &mut history {
        event.at = shrinker.report().overview.scenario_time(event.at);
    }

    let calls = Call::all(&history, script);
    let mut scripts = guesses(&calls, &shrinker.violation().found, best.faults.len());
    scripts.retain(|guess| guess.len() < script.len());

    shrinker.keep_first(scripts.into_iter().map(|guess| {
        let mut candidate = best.clone();
        candidate.workload.script = Some(guess);
        candidate
    }))
}

/// An operation of the failing run.
struct Call<'a> {
    invocation: &'a HistoryEvent,
    /// `None` for an operation that the client has added, such as a final read.
    entry: Option<&'a ScriptedOperation>,
    /// [`Phase::Invoke`] if the operation has not ended.
    outcome: Phase,
    ended: Instant,
}

impl<'a> Call<'a> {
    /// The operations of a history, in the order of their invocations. Each is matched with its
    /// completion, and with its entry in the script.
    fn all(history: &'a [HistoryEvent], script: &'a [ScriptedOperation]) -> Vec<Self> {
        // The entries that each client has yet to invoke, the next one last.
        let mut scripts: SortedMap<u32, Vec<&ScriptedOperation>> = SortedMap::new();
        for entry in script.iter().rev() {
            scripts.entry(entry.client).or_default().push(entry);
        }

        let mut calls: Vec<Self> = Vec::new();
        let mut pending = SortedMap::new();
        for event in history {
            if event.phase == Phase::Invoke {
                let invoked = &event.operation;
                let is_invoked = |entry: &mut &ScriptedOperation| {
                    let listed = &entry.operation;
                    entry.at <= event.at
                        && listed.function == invoked.function
                        && listed.key == invoked.key
                        && (listed.value == invoked.value || listed.value == Value::Nil)
                };
                let entry =
                    scripts.get_mut(&event.client.0).and_then(|rest| rest.pop_if(is_invoked));

                pending.insert(event.client, calls.len());
                calls.push(Self {
                    invocation: event,
                    entry,
                    outcome: Phase::Invoke,
                    ended: Instant::MAX,
                });
            } else if let Some(index) = pending.remove(&event.client) {
                calls[index].outcome = event.phase;
                calls[index].ended = event.at;
            }
        }
        calls
    }

    fn may_update(&self) -> bool {
        self.outcome != Phase::Fail && !self.invocation.operation.is_read()
    }

    /// The keys that it touches, to compare with those of other calls. Each is represented by the
    /// operation that reads it, because a transaction has its keys in its value, not in `key`.
    fn keys(&self) -> Vec<Operation> {
        self.invocation.operation.final_reads()
    }

    /// Its entry, at the time of its invocation: the operations that have delayed it may be gone.
    fn scripted(&self) -> Option<ScriptedOperation> {
        Some(ScriptedOperation { at: self.invocation.at, ..self.entry?.clone() })
    }

    /// Like [`scripted`](Self::scripted), but replaces a compare-and-set, which depends on earlier
    /// updates. It becomes a read if its answer `is_wrong`, or else a write if it has succeeded.
    fn unconditional(&self, is_wrong: bool) -> Option<ScriptedOperation> {
        let mut entry = self.scripted()?;
        let Operation { function, key, value } = entry.operation.clone();
        match value.elements() {
            _ if function != functions::CAS => {}
            _ if is_wrong => entry.operation = Operation::new(functions::READ, key, Value::Nil),
            [_, new] if self.outcome == Phase::Ok => {
                entry.operation = Operation::new(functions::WRITE, key, new.clone());
            }
            _ => {}
        }
        Some(entry)
    }
}

/// A set of indexes into the list of calls.
type CallIndexes = SortedSet<usize>;

/// Shorter scripts that may still cause the violation, the shortest first. Each keeps the
/// operations that the violation is about, and more or less around them. Empty if it names none.
fn guesses(calls: &[Call<'_>], violation: &Violation, fault_count: usize) -> Vec<Script> {
    let position =
        |request: &RequestId| calls.iter().position(|call| call.invocation.request == *request);
    let in_evidence = violation.evidence.iter().filter_map(|evidence| evidence.request.as_ref());
    let mut named = violation.requests.iter().chain(in_evidence).filter_map(position).peekable();
    // The first operation that the violation names is taken to be the one with the wrong result.
    let Some(&wrong) = named.peek() else { return Vec::new() };

    let mut suspects: CallIndexes = violation.requests.iter().filter_map(position).collect();
    suspects.extend(last_updates(calls, wrong).chain([wrong]));
    let named: CallIndexes = named.chain(suspects.iter().copied()).collect();

    let keys: SortedSet<Operation> = named.iter().flat_map(|&index| calls[index].keys()).collect();
    let first = suspects.first().map_or(Instant::ZERO, |&index| calls[index].invocation.at);
    let is_recent = |call: &Call<'_>| call.invocation.at + LOOKBACK >= first;
    // Adds to `kept` all calls for which `is_kept` holds.
    let with = |kept: &CallIndexes, is_kept: &dyn Fn(&Call<'_>) -> bool| -> CallIndexes {
        (0..calls.len()).filter(|index| kept.contains(index) || is_kept(&calls[*index])).collect()
    };

    // The first guesses replace each compare-and-set. The others keep all operations as they are.
    let simplified = [
        suspects.clone(),
        with_earlier(calls, &suspects, |earlier| earlier.next()),
        with_earlier(calls, &suspects, |earlier| earlier.next_back()),
        with(&suspects, &|call| is_recent(call) && call.invocation.at < first && call.may_update()),
    ];
    let literal = [
        named.clone(),
        with_earlier(calls, &named, |earlier| earlier.next()),
        with(&named, &|call| call.keys().iter().any(|key| keys.contains(key))),
        with(&named, &is_recent),
        with(&named, &|call| call.may_update()),
    ];

    let simplified = simplified.iter().map(|kept| {
        kept.iter().filter_map(|&index| calls[index].unconditional(index == wrong)).collect()
    });
    let script =
        |kept: &CallIndexes| kept.iter().filter_map(|&index| calls[index].scripted()).collect();
    let mut scripts: Vec<Script> = simplified.chain(literal.iter().map(script)).collect();

    // Without a fault, the failure is probably a race.
    if fault_count == 0 {
        scripts.push(with_simultaneous_start(script(&named)));
    }
    scripts.sort_by_key(Vec::len);
    scripts
}

/// For each key of a call, the last update that was acknowledged before it.
fn last_updates<'a>(calls: &'a [Call<'_>], position: usize) -> impl Iterator<Item = usize> + 'a {
    let call = &calls[position];
    call.keys().into_iter().filter_map(move |key| {
        calls[..position].iter().rposition(|earlier| {
            let is_acknowledged =
                earlier.outcome == Phase::Ok && earlier.ended <= call.invocation.at;
            is_acknowledged && earlier.may_update() && earlier.keys().contains(&key)
        })
    })
}

/// Adds to `kept` one earlier operation of each of its clients; `choose` says which. A client's
/// first operation also starts its program and connects it, which takes time, and may end at
/// another server during a fault.
fn with_earlier(
    calls: &[Call<'_>],
    kept: &CallIndexes,
    choose: fn(&mut dyn DoubleEndedIterator<Item = usize>) -> Option<usize>,
) -> CallIndexes {
    let mut clients = SortedSet::new();
    let mut extended = kept.clone();
    for &position in kept {
        let client = calls[position].invocation.client;
        if calls[position].entry.is_some() && clients.insert(client) {
            let mut earlier =
                (0..position).filter(|&index| calls[index].invocation.client == client);
            extended.extend(choose(&mut earlier));
        }
    }
    extended
}

/// The script in which all clients begin at the same time.
fn with_simultaneous_start(mut script: Script) -> Script {
    let first = script.first().map_or(Instant::ZERO, |entry| entry.at);
    for entry in &mut script {
        entry.at = first;
    }
    script
}

#[cfg(test)]
mod tests {
    use elara_base::history::{EndedBy, Lateness};
    use elara_base::primitives::ids::ClientId;

    use super::*;

    /// The guesses for operations that follow each other every two seconds, of which the last has a
    /// wrong answer.
    fn guessed(operations: &[(u32, Operation, Phase)]) -> Vec<Vec<String>> {
        let mut history = Vec::new();
        let mut script = Vec::new();
        for (sequence, (client, mut operation, outcome)) in (1..).zip(operations.iter().cloned()) {
            operation.function = elara_workloads::resolve(None, &operation.function).1;
            let at = Instant::ZERO + Duration::from_secs(2 * sequence);
            script.push(ScriptedOperation { client, at, to: None, operation: operation.clone() });
            history.extend([Phase::Invoke, outcome].map(|phase| HistoryEvent {
                at,
                process: client.into(),
                client: ClientId(client),
                request: RequestId { session: 0, sequence },
                phase,
                operation: operation.clone(),
                version: 0,
                reason: "",
                ended_by: EndedBy::Answer,
                lateness: Lateness::default(),
            }));
        }

        let last = history.last().unwrap();
        let violation = Violation::new(last.at, "it is wrong").about(last.request);
        let scripts = guesses(&Call::all(&history, &script), &violation, 1);
        let format =
            |script: &Script| script.iter().map(|entry| entry.operation.to_string()).collect();
        scripts.iter().map(format).collect()
    }

    #[test]
    fn the_last_update_and_the_wrong_answer_are_tried_before_longer_scripts() {
        let cas = |from: i64, to: i64| {
            Operation::new(functions::CAS, 0, Value::list([from.into(), to.into()]))
        };
        let guesses = guessed(&[
            (1, Operation::new(functions::READ, 1, Value::Nil), Phase::Ok),
            (0, Operation::new(functions::WRITE, 0, 1), Phase::Ok),
            (0, cas(1, 2), Phase::Ok),
            (0, cas(7, 3), Phase::Fail),
            (0, Operation::new(functions::WRITE, 1, 4), Phase::Ok),
            (1, cas(1, 5), Phase::Ok),
        ]);

        let position = |script: &[&str]| guesses.iter().position(|guess| guess == script).unwrap();
        let with_connections = ["read k1", "write k0 1", "write k0 2", "read k0"];
        assert!(position(&["write k0 2", "read k0"]) < position(&with_connections));
    }
}
