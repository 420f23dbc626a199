//! The definition of a correct watch, over the whole history at once.

use std::collections::BTreeSet;

use elara_base::history::Value;

use super::{Call, all_pairs, matching, number};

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

    // The changes that the result of a call reveals, each with its revision.
    let shown = |call: &Call| -> Vec<(i64, Vec<Value>)> {
        let events =
            call.result.elements().iter().map(Value::elements).filter(|event| event.len() > 2);
        let mut changes: Vec<_> =
            events.map(|event| (number(&event[1]), event[2..].to_vec())).collect();
        if is_update(call)
            && let Some(revision) = call.result.as_int()
        {
            changes.push((revision, change(call)));
        }
        changes
    };

    let ok = matching(calls, Call::is_ok);
    let known_by = |line| -> BTreeSet<_> {
        ok.iter().filter(|call| call.to <= line).flat_map(|call| shown(call)).collect()
    };
    let changes = Vec::from_iter(known_by(usize::MAX));

    let updates =
        matching(calls, |call| is_update(call) && !(call.is_ok() && call.result == Value::Nil));
    // An update that was answered has made its own revision, and no other.
    let answered = matching(&updates, Call::is_ok);
    let open = matching(&updates, |call| !call.is_ok());
    let has_sources = |line| {
        let mut known = known_by(line);
        known.retain(|entry| !answered.iter().any(|call| shown(call).contains(entry)));
        known.iter().all(|(_, wanted)| {
            let sources = matching(&open, |call| call.from < line && change(call) == *wanted);
            known.iter().filter(|(_, other)| other == wanted).count() <= sources.len()
        })
    };

    let is_consistent = |call: &&Call| match call.result.as_int() {
        Some(own) => matching(&ok, |earlier| earlier.precedes(call)).iter().all(|earlier| {
            let watched =
                earlier.result.elements().iter().map(|entry| number(&entry.elements()[1]));
            let mut seen = watched
                .filter(|revision| *revision >= number(earlier.argument()))
                .chain(earlier.result.as_int());
            seen.all(|revision| revision + i64::from(is_update(call)) <= own)
        }),
        None => call.result.elements().last().is_none_or(|last| {
            let from = number(call.argument());
            let to = number(&last.elements()[1]);
            from <= to + 1
                && changes
                    .iter()
                    .filter(|(revision, _)| (from..=to).contains(revision))
                    .eq(&shown(call))
        }),
    };

    all_pairs(&changes, |(revision, _), (other_revision, _)| revision != other_revision)
        && all_pairs(&answered, |one, other| one.result != other.result)
        && ok.iter().all(|call| has_sources(call.to) && is_consistent(call))
}
