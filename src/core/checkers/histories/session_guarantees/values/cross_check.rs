//! Compares the search for cycles with the definition: some order of the values agrees with every
//! session.

use super::{Effect, Guarantee, check};
use crate::recorded::HistoryVerdict;
use crate::testing::random::{Access, any_order, for_random_accesses, recorded};

/// Whether some order of the key's values, the oldest first, satisfies these guarantees.
fn holds(accesses: &[Access], guarantees: &[Guarantee]) -> bool {
    let effect = |access: &Access| if access.writes { Effect::Update } else { Effect::ReadOnly };
    let values: Vec<usize> = accesses
        .iter()
        .filter(|access| access.writes)
        .map(|access| access.value as usize)
        .collect();

    let fits = |order: &[usize]| {
        // A value that nobody wrote is the initial one. It is the oldest, with rank 0.
        let rank = |value: i64| {
            order.iter().position(|other| *other == value as usize).map_or(0, |rank| rank + 1)
        };
        (0..accesses.len()).all(|later| {
            (0..later).all(|earlier| {
                let earlier = &accesses[earlier];
                let later = &accesses[later];
                let guarantee = Guarantee::between(effect(earlier), effect(later));
                earlier.process != later.process
                    || !guarantees.contains(&guarantee)
                    || rank(earlier.value) <= rank(later.value)
            })
        })
    };

    any_order(&mut Vec::new(), &values, &|_, _| true, &fits)
}

#[test]
fn the_session_guarantees_agree_with_their_definition() {
    for_random_accesses(1, |accesses| {
        let (each, together) = check(&recorded(accesses));
        let is_kept = |verdict: &HistoryVerdict| !matches!(verdict, HistoryVerdict::Violation(_));

        for (guarantee, verdict) in &each {
            assert_eq!(
                is_kept(verdict),
                holds(accesses, &[*guarantee]),
                "{guarantee:?} {accesses:#?}"
            );
        }
        assert_eq!(is_kept(&together), holds(accesses, &Guarantee::ALL), "{accesses:#?}");
        is_kept(&together)
    });
}
