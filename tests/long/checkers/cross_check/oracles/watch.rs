//! The definition of a right watch, over the whole history at once.

use std::collections::BTreeSet;

use elara_base::history::Value;

use super::{Call, all_pairs, number, only};

/// Whether all answers fit one list of changes, of which each watch has returned a slice.
pub fn is_gapless(calls: &[&Call]) -> bool {
    let is_update = |call: &Call| call.is("put") || call.is("delete");
    let change = |call: &Call| {
        if call.is("put") {
            call.argument().elements().to_vec()
        } else {
            vec![call.argument().clone()]
        }
    };
    let shown = |call: &Call| -> Vec<(i64, Vec<Value>)> {
        let events =
            call.result.elements().iter().map(Value::elements).filter(|event| event.len() > 2);
        let own = call
            .result
            .as_int()
            .filter(|_| is_update(call))
            .map(|revision| (revision, change(call)));
        events.map(|event| (number(&event[1]), event[2..].to_vec())).chain(own).collect()
    };
    let ok = only(calls, Call::is_ok);
    let known_by = |line| -> BTreeSet<_> {
        ok.iter().filter(|call| call.to <= line).flat_map(|call| shown(call)).collect()
    };
    let changes = Vec::from_iter(known_by(usize::MAX));
    let updates =
        only(calls, |call| is_update(call) && !(call.is_ok() && call.result == Value::Nil));
    // An update that was answered has made its own revision, and no other.
    let (answered, open) = (only(&updates, Call::is_ok), only(&updates, |call| !call.is_ok()));
    let is_made = |line| {
        let mut known = known_by(line);
        known.retain(|entry| !answered.iter().any(|call| shown(call).contains(entry)));
        known.iter().all(|(_, wanted)| {
            let makers = only(&open, |call| call.from < line && change(call) == *wanted);
            known.iter().filter(|(_, other)| other == wanted).count() <= makers.len()
        })
    };
    let is_right = |call: &&Call| match call.result.as_int() {
        Some(own) => only(&ok, |earlier| earlier.precedes(call)).iter().all(|earlier| {
            let watched =
                earlier.result.elements().iter().map(|entry| number(&entry.elements()[1]));
            let mut seen = watched
                .filter(|revision| *revision >= number(earlier.argument()))
                .chain(earlier.result.as_int());
            seen.all(|revision| revision + i64::from(is_update(call)) <= own)
        }),
        None => call.result.elements().last().is_none_or(|last| {
            let (from, to) = (number(call.argument()), number(&last.elements()[1]));
            from <= to + 1
                && changes
                    .iter()
                    .filter(|(revision, _)| (from..=to).contains(revision))
                    .eq(&shown(call))
        }),
    };
    all_pairs(&changes, |one, other| one.0 != other.0)
        && all_pairs(&answered, |one, other| one.result != other.result)
        && ok.iter().all(|call| is_made(call.to) && is_right(call))
}
