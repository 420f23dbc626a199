//! The passes for runs of real programs, each of which may take seconds. There is time for dozens
//! of candidates, not thousands.
//!
//! ```text
//!   cut the end, make explicit -> fix the moments and losses of faults -> fewer faults
//!     -> guess the operations -> close gaps
//! ```
//!
//! So edits that will probably all succeed share one run, and likely results are tried before any
//! list is halved.
//!
//! Real programs are chaotic: one packet less changes the delays of all later ones, and with them
//! who wins an election. So these passes keep the seed and the devices as they are. A candidate is
//! then the same run up to its first difference, with the same set-up and the same first leader.

use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_scenario::Scenario;

use crate::losses::power_failure;
use crate::shrink::{
    Shrinker, edit, explicit, guesses, lists, operations, recreate, script_length, simplify, times,
};

/// The number of the latest faults that are tried alone, before the list is halved.
const SINGLE_FAULTS: usize = 3;
/// A script this short needs no guesses: removing its operations one by one is as quick.
const FEW_OPERATIONS: usize = 3;
/// A fault that waits for its moment is first tried this much later, so that it no longer depends
/// on the delay of a packet.
const MARGIN: Duration = Duration::from_millis(20);
/// The least delay after which a fault follows all that has happened at its moment.
const MARGIN_MIN: Duration = Duration::from_micros(1);

/// The first shrinking passes for real programs, whose runs are slow. In few runs, they remove the
/// time after the violation, most faults and operations, and long idle gaps.
pub(super) fn cut(shrinker: &mut Shrinker<'_>) {
    // The set-up of the servers is over when the first client operation begins.
    let history = &shrinker.report().recording.history;
    let setup_end = history.first().map_or(Instant::ZERO, |first| first.at);
    let setup_end = shrinker.report().overview.scenario_time(setup_end);

    let mut edits = explicit::faults_and_operations(shrinker);
    edits.push(times::end_soon_after(shrinker.violation_time()));
    shrinker.apply_together(edits);

    let host = shrinker.best().host();
    if host.has_servers && !host.has_client_programs && recreate::with_few_operations(shrinker) {
        return;
    }

    detach_faults(shrinker);
    let mut has_fewer_faults = guess_faults(shrinker);
    if shrinker.best().faults.len() > 1 {
        has_fewer_faults |= lists::remove_faults(shrinker);
    }
    if has_fewer_faults {
        shrinker.apply_all(vec![times::end_soon_after(shrinker.violation_time())]);
    }

    while script_length(shrinker.best()) > FEW_OPERATIONS && guesses::keep_suspects(shrinker) {}
    times::close_long_gaps(shrinker, setup_end);
}

/// The last shrinking passes for real servers. No server is removed, because their commands and
/// their set-up depend on how many there are.
pub(super) fn finish(shrinker: &mut Shrinker<'_>) {
    if script_length(shrinker.best()) > FEW_OPERATIONS {
        operations::remove_pieces(shrinker);
    }

    let edits = vec![
        explicit::all_fault_targets(shrinker),
        edit(simplify::plain_faults),
        edit(|scenario| times::round_all(scenario, Duration::from_millis(1))),
    ];
    shrinker.apply_together(edits);

    lists::remove_idle_clients(shrinker);
    while lists::remove_faults(shrinker) | operations::remove_pieces(shrinker) {}
    explicit::fix_losses(shrinker);
}

/// Makes faults independent of the operations that will be removed. A fault that waits for a node's
/// actions gets a fixed time. A partial loss of data depends on the offsets in a file, so power
/// failures lose all that is unsynced.
fn detach_faults(shrinker: &mut Shrinker<'_>) {
    let losing_all = |mut scenario: Scenario| {
        for index in 0..scenario.faults.len() {
            if let Some(failure) = power_failure(&mut scenario, index) {
                failure.loses.clear();
                scenario.disk.survival = Probability::NEVER;
                scenario.disk.tearing = Probability::NEVER;
            }
        }
        scenario
    };

    // The candidates that depend least on the operations come first.
    let later = explicit::with_fault_times(shrinker, MARGIN);
    let at_once = explicit::with_fault_times(shrinker, MARGIN_MIN);
    let unchanged = shrinker.best().clone();
    shrinker.keep_first([
        losing_all(later),
        losing_all(at_once.clone()),
        losing_all(unchanged),
        at_once,
    ]);
}

/// Tries no fault, each of the latest alone, and the last two, which is all that most failures
/// need. Returns whether it removed any.
fn guess_faults(shrinker: &mut Shrinker<'_>) -> bool {
    let best = shrinker.best().clone();
    let mut all = best.faults.clone();
    all.sort_by_key(|fault| fault.at);

    let single = all.iter().rev().take(SINGLE_FAULTS).map(|fault| vec![fault.clone()]);
    let last_two = all[all.len().saturating_sub(2)..].to_vec();
    let lists = [Vec::new()].into_iter().chain(single).chain([last_two]);
    let fewer = lists.filter(|faults| faults.len() < all.len());
    shrinker.keep_first(fewer.map(|faults| Scenario { faults, ..best.clone() }))
}
