//! The definition of each level in `docs/reference/workloads.md`, decided by trying every order,
//! every choice or every pair.

mod watch;

use std::collections::BTreeSet;

use elara_base::history::{Phase, Value};

use super::BOUND;
use super::objects::{execute, initial, number};
use super::play::{Call, RandomHistory};

/// Whether a history satisfies a level.
pub fn holds(workload: &str, level: &str, history: &RandomHistory) -> bool {
    let calls: Vec<&Call> = history.calls.iter().filter(|call| call.end != Phase::Fail).collect();
    let ok = matching(&calls, Call::is_ok);
    match (workload, level) {
        (_, "linearizable" | "sequential" | "bounded-staleness") => {
            is_legal(workload, level, &calls)
        }
        ("register" | "cas-register" | "key-value", _) => is_weak_register(level, &calls),
        ("set" | "g-set" | "broadcast", "every-read") => is_growing_set(&calls, 0),
        ("set" | "g-set" | "broadcast", "eventual") => is_growing_set(&calls, history.recovery),
        ("counter" | "pn-counter" | "g-counter", "eventual") => {
            let calls = matching(&calls, |call| call.is("add") || call.from >= history.recovery);
            is_legal(workload, "linearizable", &calls)
        }
        ("bank", "constant-total" | "no-overdraft") => {
            let balances =
                |read: &Call| [0, 1].map(|account| pair(&read.result.elements()[account]).1);
            let reads: Vec<_> =
                matching(&ok, |call| call.is("balances")).into_iter().map(balances).collect();
            all_pairs(&reads, |one, other| one[0] + one[1] == other[0] + other[1])
                && (level == "constant-total"
                    || reads.iter().flatten().all(|balance| *balance >= 0))
        }
        ("queue" | "job-queue", _) => is_correct_queue(level, &calls, history.recovery),
        ("lock", _) => is_correct_lock(level, &calls, history) && !is_stuck(history),
        ("kafka", "consistent-offsets") => is_correct_log(&calls, history),
        ("watch", "gapless") => watch::is_gapless(&calls),
        ("unique-ids", "unique") => all_pairs(&ok, |one, other| one.result != other.result),
        ("echo", "same-value") => ok.iter().all(|call| call.result == *call.argument()),
        _ => no_oracle(level),
    }
}

fn no_oracle(level: &str) -> ! {
    panic!("the level {level} has no oracle; add its definition")
}

fn matching<'a>(calls: &[&'a Call], is_wanted: impl Fn(&Call) -> bool) -> Vec<&'a Call> {
    calls.iter().copied().filter(|call| is_wanted(call)).collect()
}

fn pair(value: &Value) -> (i64, i64) {
    (number(&value.elements()[0]), number(&value.elements()[1]))
}

/// Whether each item agrees with each later one.
fn all_pairs<T>(items: &[T], agree: impl Fn(&T, &T) -> bool) -> bool {
    (0..items.len()).all(|later| items[..later].iter().all(|earlier| agree(earlier, &items[later])))
}

/// Whether there is a legal order of all ok calls and any subset of the others. The order must
/// respect `precedes`, and `step`, which returns the possible next states, must accept each call.
fn has_order<S: Clone + Ord, Next: IntoIterator<Item = S>>(
    calls: &[&Call],
    initial: S,
    precedes: impl Fn(&Call, &Call) -> bool,
    step: impl Fn(&S, &Call) -> Next,
) -> bool {
    // A set of calls is a bit mask, with bit `i` for `calls[i]`.
    let mask = |has: &dyn Fn(&Call) -> bool| {
        calls.iter().rev().fold(0_u64, |mask, call| mask << 1 | u64::from(has(call)))
    };
    let required = mask(&Call::is_ok);
    let earlier: Vec<u64> = calls.iter().map(|call| mask(&|other| precedes(other, call))).collect();

    let mut stack = vec![(mask(&|_| true), initial)];
    let mut visited = BTreeSet::new();
    while let Some((remaining, state)) = stack.pop() {
        if remaining & required == 0 {
            return true;
        }

        for (index, call) in calls.iter().enumerate() {
            let is_remaining = remaining >> index & 1 == 1;
            if !is_remaining || remaining & earlier[index] != 0 {
                continue;
            }
            for next_state in step(&state, call) {
                let next = (remaining ^ (1 << index), next_state);
                if visited.insert(next.clone()) {
                    stack.push(next);
                }
            }
        }
    }
    false
}

/// Whether a correct object could have given these results.
fn is_legal(workload: &str, level: &str, calls: &[&Call]) -> bool {
    let is_bounded = level == "bounded-staleness";
    let calls = matching(calls, |call| {
        !call.is("ack") && !call.is("read-session") && (is_bounded || !call.is("read-bounded"))
    });
    let has_bounded_reads = calls.iter().any(|call| call.is("read-bounded") && call.is_ok());

    let precedes = |one: &Call, other: &Call| {
        let is_stale =
            if has_bounded_reads { other.is("read-bounded") } else { other.operation.is_read() };
        one.precedes(other)
            && (level != "sequential" || one.process == other.process)
            && !(is_bounded && is_stale && other.from <= one.to + BOUND)
    };

    let next_states = |mut state: Value, call: &Call| match workload {
        // The first read shows the balances.
        "bank" if state == Value::Nil => {
            vec![if call.is("balances") { call.result.clone() } else { state }]
        }
        // Tokens may skip numbers.
        "fenced-lock" if call.is("acquire") && state.elements()[0] == Value::Nil => {
            let tokens = (pair(&state).1 + 1..12).map(Value::Int);
            let tokens = tokens.filter(|token| !call.is_ok() || *token == call.result);
            tokens.map(|token| Value::list([token.clone(), token])).collect()
        }
        _ => {
            let result = execute(workload, &mut state, &call.operation);
            let fits = result.is_some_and(|result| !call.is_ok() || result == call.result);
            if fits { vec![state] } else { Vec::new() }
        }
    };

    let first = if workload == "bank" { Value::Nil } else { initial(workload) };
    has_order(&calls, [first.clone(), first], precedes, |states, call| {
        let mut states = states.clone();
        let key = number(&call.operation.key) as usize;
        next_states(states[key].clone(), call).into_iter().map(move |state| {
            states[key] = state;
            states.clone()
        })
    })
}

fn reads_from(read: &Call, write: &Call) -> bool {
    read.is("read")
        && write.is("write")
        && has_same_key(read, write)
        && read.result == *write.argument()
}

fn has_same_key(one: &Call, other: &Call) -> bool {
    one.operation.key == other.operation.key
}

/// The causal levels and the session guarantees. No value is written twice.
fn is_weak_register(level: &str, calls: &[&Call]) -> bool {
    // A write of unknown outcome counts only if it is read. Otherwise it would only add
    // constraints.
    let counted =
        matching(calls, |call| call.is_ok() || calls.iter().any(|read| reads_from(read, call)));
    let completed = |call: &Call| {
        let result = if call.is("write") { call.argument() } else { &call.result }.clone();
        Call { end: Phase::Ok, result, ..call.clone() }
    };
    let completed: Vec<Call> = counted.into_iter().map(completed).collect();
    let calls: Vec<&Call> = completed.iter().collect();

    let (reads, writes): (Vec<&Call>, Vec<&Call>) = calls.iter().partition(|call| call.is("read"));
    let is_written = |read: &&Call| writes.iter().any(|write| reads_from(read, write));
    if !reads.iter().all(|read| read.result == Value::Nil || is_written(read)) {
        return false;
    }

    let in_session =
        |one: &Call, other: &Call| one.process == other.process && one.from < other.from;

    // Whether the writes can be ordered so that, in each pair of calls that `is_pair` selects, the
    // first call does not have the newer value.
    let is_ordered = |is_pair: &dyn Fn(&Call, &Call) -> bool| {
        let mut older = Vec::new();
        for one in &calls {
            let others =
                matching(&calls, |other| one.result != other.result && is_pair(one, other));
            older.extend(others.into_iter().map(|other| (&one.result, &other.result)));
        }
        let precedes = |one: &Call, other: &Call| older.contains(&(&one.result, &other.result));
        older.iter().all(|(_, newer)| **newer != Value::Nil)
            && has_order(&writes, (), precedes, |(), _| Some(()))
    };

    let guarantees = |functions: Option<(&str, &str)>| {
        is_ordered(&|one, other| {
            in_session(one, other)
                && has_same_key(one, other)
                && functions.is_none_or(|(first, second)| one.is(first) && other.is(second))
        })
    };

    let is_causal = |groups: Vec<&[&Call]>| {
        let causes = transitive_closure(&calls, |one, other| {
            in_session(one, other) || reads_from(other, one)
        });
        let causes = |one: &Call, other: &Call| causes.contains(&(one.from, other.from));
        let is_explained = |reads: &[&Call]| {
            is_ordered(&|write, other| {
                let is_read = reads.iter().any(|read| read.from == other.from);
                write.is("write")
                    && causes(write, other)
                    && (other.is("write") || is_read && has_same_key(write, other))
            })
        };
        calls.iter().all(|call| !causes(call, call)) && groups.into_iter().all(is_explained)
    };

    match level {
        "causal" => is_causal(reads.chunks(1).collect()),
        "causal-convergence" => is_causal(vec![&reads]),
        "session" => guarantees(None),
        "read-your-writes" => guarantees(Some(("write", "read"))),
        "monotonic-reads" => guarantees(Some(("read", "read"))),
        "monotonic-writes" => guarantees(Some(("write", "write"))),
        "writes-follow-reads" => guarantees(Some(("read", "write"))),
        _ => no_oracle(level),
    }
}

/// The transitive closure of a relation. A call is identified by the line of its invocation.
fn transitive_closure(
    calls: &[&Call],
    is_edge: impl Fn(&Call, &Call) -> bool,
) -> BTreeSet<(usize, usize)> {
    let mut paths = BTreeSet::new();
    for &first in calls {
        let mut open = vec![first];
        while let Some(last) = open.pop() {
            for &next in calls {
                if is_edge(last, next) && paths.insert((first.from, next.from)) {
                    open.push(next);
                }
            }
        }
    }
    paths
}

/// Reads must be complete from the line `due` on.
fn is_growing_set(calls: &[&Call], due: usize) -> bool {
    matching(calls, |call| call.is("read") && call.is_ok()).into_iter().all(|read| {
        let has = |element| read.result.elements().contains(element);
        let is_added =
            |element| calls.iter().any(|add| add.argument() == element && add.from < read.to);
        let mut earlier = calls.iter().filter(|call| call.precedes(read) && read.from >= due);
        read.result.elements().iter().all(is_added)
            && earlier.all(|call| {
                if call.is("read") {
                    call.result.elements().iter().all(has)
                } else {
                    has(call.argument())
                }
            })
    })
}

/// A message in a result, the call that returned it, and the one that removed it for good.
type Delivery<'a> = (&'a Value, &'a Call, Option<&'a Call>);

fn is_correct_queue(level: &str, calls: &[&Call], recovery: usize) -> bool {
    let mut deliveries: Vec<Delivery<'_>> = Vec::new();
    for &call in calls {
        if call.is("done") {
            deliveries.extend(call.result.elements().iter().map(|job| (job, call, Some(call))));
        } else if call.is("dequeue") && call.result != Value::Nil {
            let next =
                calls.iter().find(|next| next.process == call.process && call.precedes(next));
            let ack = next.filter(|next| next.is("ack") && next.is_ok());
            deliveries.push((&call.result, call, ack.copied()));
        }
    }

    let enqueues = matching(calls, |call| call.is("enqueue"));
    let is_drained = calls.iter().any(|call| {
        call.from >= recovery
            && (call.is("done") || call.is("dequeue") && call.result == Value::Nil)
    });
    let is_delivered =
        |call: &Call| deliveries.iter().any(|(message, ..)| *message == call.argument());
    let loses_nothing =
        !is_drained || enqueues.iter().all(|call| !call.is_ok() || is_delivered(call));

    // Whether each delivery can be matched with an enqueue. Two deliveries may have the same
    // enqueue only if `may_share` allows it.
    let has_sources = |may_share: &dyn Fn(&Delivery<'_>, &Delivery<'_>) -> bool| {
        let mut choices: Vec<Vec<usize>> = vec![Vec::new()];
        for delivery @ (message, call, _) in &deliveries {
            let sources = matching(&enqueues, |source| {
                source.argument() == *message && source.from < call.to
            });
            for chosen in std::mem::take(&mut choices) {
                let free = sources.iter().filter(|source| {
                    chosen.iter().zip(&deliveries).all(|(taken, other)| {
                        *taken != source.from
                            || may_share(delivery, other) && may_share(other, delivery)
                    })
                });
                choices.extend(free.map(|source| [&chosen[..], &[source.from]].concat()));
            }
        }
        !choices.is_empty()
    };

    match level {
        "at-least-once" => loses_nothing && has_sources(&|_, _| true),
        "at-most-once" => has_sources(&|_, _| false),
        "exactly-once" => {
            loses_nothing
                && has_sources(&|(.., ack), (_, again, second_ack)| {
                    ack.is_none_or(|ack| second_ack.is_none() && !ack.precedes(again))
                })
        }
        "fifo" => {
            let calls = matching(calls, |call| {
                call.is("dequeue") || call.is("enqueue") && is_delivered(call)
            });
            // The state has all messages, and the number of those that were handed out.
            loses_nothing
                && has_order(&calls, (Vec::new(), 0), Call::precedes, |state, call| {
                    let (mut messages, mut delivered) = state.clone();
                    if call.is("enqueue") {
                        messages.push(call.argument().clone());
                    } else if messages
                        .get(delivered)
                        .is_some_and(|next| !call.is_ok() || *next == call.result)
                    {
                        delivered += 1;
                    } else if call.result != Value::Nil
                        && !messages[..delivered].contains(&call.result)
                    {
                        return None;
                    }
                    Some((messages, delivered))
                })
        }
        _ => no_oracle(level),
    }
}

/// Reads of the resource may be stale, but a write must replace what its owner has read.
fn is_correct_lock(level: &str, calls: &[&Call], history: &RandomHistory) -> bool {
    let uses = matching(calls, |call| call.is("write") || call.is("read") && call.is_ok());
    let is_exclusive = has_order(&uses, vec![Value::Nil], Call::precedes, |values, call| {
        if call.is("read") {
            return values.contains(&call.result).then(|| values.clone());
        }
        let read = uses.iter().find(|read| read.argument() == call.argument()).unwrap();
        let may_write = level == "lease" || values.last() == Some(&read.result);
        may_write.then(|| [values, &call.argument().elements()[..1]].concat())
    });

    let grants = grants(history);
    let next_free = |&free: &usize, grant: &Call| {
        let released = release_of(grant, history).map_or(usize::MAX, |release| release.from);
        (free <= grant.to).then(|| free.max(released.min(grant.from + BOUND)))
    };
    let greater = |last: &i64, grant: &Call| grant.result.as_int().filter(|token| token > last);

    match level {
        "exclusive" => is_exclusive,
        "lease" => is_exclusive && has_order(&grants, 0, Call::precedes, next_free),
        "fenced" => is_exclusive && has_order(&grants, 0, Call::precedes, greater),
        _ => no_oracle(level),
    }
}

fn grants(history: &RandomHistory) -> Vec<&Call> {
    history.calls.iter().filter(|call| call.is("acquire") && call.is_ok()).collect()
}

/// A holder gives the lock up when it invokes its release, even if that fails.
fn release_of<'a>(grant: &Call, history: &'a RandomHistory) -> Option<&'a Call> {
    history.calls.iter().find(|call| call.is("release") && call.argument() == grant.argument())
}

/// Whether the last acquisition did not succeed, though every holder has invoked its release.
fn is_stuck(history: &RandomHistory) -> bool {
    let last = history.calls.last().unwrap();
    let grants = grants(history);
    last.is("acquire")
        && !last.is_ok()
        && !grants.is_empty()
        && grants.iter().all(|grant| release_of(grant, history).is_some())
}

/// The rules in the documentation of `consistent_offsets`, each over the whole history.
fn is_correct_log(calls: &[&Call], history: &RandomHistory) -> bool {
    let answered = |function| matching(calls, |call| call.is(function) && call.is_ok());
    let sends = answered("send");
    let polls = answered("poll");
    let events = |poll: &Call| poll.result.elements().iter().map(pair).collect::<Vec<_>>();

    // Each offset with its event, and the call that has shown them.
    let mut shown: Vec<(i64, i64, &Call)> =
        sends.iter().map(|&send| (number(&send.result), number(send.argument()), send)).collect();
    for &poll in &polls {
        shown.extend(events(poll).into_iter().map(|(offset, event)| (offset, event, poll)));
    }

    let is_sent = |&(_, event, witness): &(i64, i64, &Call)| {
        let copies =
            shown.iter().filter(|(_, other, call)| *other == event && call.to <= witness.to);
        let copies: BTreeSet<i64> = copies.map(|(offset, ..)| *offset).collect();
        let is_source = |call: &Call| {
            call.is("send") && number(call.argument()) == event && call.from < witness.to
        };
        copies.len() <= matching(calls, is_source).len()
    };

    let is_complete = |poll: &Call| {
        let from = number(poll.argument());
        let offsets: Vec<i64> = events(poll).iter().map(|(offset, _)| *offset).collect();
        let may_be_omitted = |&(offset, _, witness): &(i64, i64, &Call)| {
            let is_consumed = history.has_consumers
                && shown.iter().any(|(other, _, call)| {
                    *other == offset && call.is("poll") && call.to < poll.to
                });
            match offsets.first().zip(offsets.last()) {
                None => poll.from < history.recovery || is_consumed,
                Some((first, _)) if offset < *first && from == 0 => {
                    !witness.precedes(poll) || is_consumed
                }
                Some((_, last)) => offset > *last,
            }
        };
        all_pairs(&[&[from - 1], &offsets[..]].concat(), |one, next| one < next)
            && shown.iter().all(|event @ (offset, ..)| {
                *offset < from || offsets.contains(offset) || may_be_omitted(event)
            })
    };

    // A commit that fails may still have moved the offsets of some logs.
    let is_committed = |listing: &Call| {
        let commits =
            history.calls.iter().filter(|call| call.is("commit-offsets") && call.from < listing.to);
        let last = commits.map(|commit| number(commit.argument())).max().unwrap_or(-1);
        let skipped = last + 1..number(&listing.result);
        shown.iter().all(|(offset, _, call)| call.to > listing.to || !skipped.contains(offset))
    };

    let agree = |(offset, event, _): &(i64, i64, &Call),
                 (other_offset, other_event, _): &(i64, i64, &Call)| {
        offset != other_offset || event == other_event
    };
    all_pairs(&shown, agree)
        && all_pairs(&sends, |one, next| one.process != next.process || one.result < next.result)
        && shown.iter().all(is_sent)
        && polls.into_iter().all(is_complete)
        && answered("list-committed-offsets").into_iter().all(is_committed)
}
