//! Spends the time of a test on its crash points.
//!
//! Every crash point gets its first states. Then they share a budget, of which the first few of
//! each kind get the most. It counts states and not seconds, so every machine gives the same
//! verdict.

use std::ops::ControlFlow;
use std::sync::Mutex;

use elara_base::primitives::sorted::{SortedMap, SortedSet};

use crate::report::{ChosenCrash, Covered, CrashCase};
use crate::search::{CrashOptions, Explain, Tally, Trial};
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::states::{FurtherStates, StateSequence, take_turns};
use elara_diagnosis::subject::{StateVerdict, Subject};

/// The number of crash points of each kind that are visited before all others.
pub(super) const FIRST_OF_KIND: usize = 3;

/// The greatest share of one crash point in the budget.
const SHARE_MAX: usize = 512;

/// The greatest share of a crash point that has failed already, unless mistakes are known. Most of
/// its further states would fail for the same reason, and the user is waiting for the diagnosis.
const SHARE_AFTER_FAILURE: usize = 16;

/// A crash point that may have untried states.
pub(super) struct OpenPoint {
    at: usize,
    /// The number of further states that were tried.
    tried: usize,
    /// The number of further states that will have been tried after the next round.
    wanted: usize,
}

/// A crash point with its priority. Points sort in the order in which they are visited.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RankedPoint {
    /// The number of earlier crash points of its kind, up to [`FIRST_OF_KIND`].
    pub rank: usize,
    /// The number of operations before it.
    pub at: usize,
}

impl Tally<'_> {
    /// Tests the first states of each crash point, and gives it its share of the budget.
    pub(super) fn visit_points(&mut self, subject: &dyn Subject) {
        let options = self.options;
        let all = ranked_points(subject.operations());
        let in_shard = options.share(&all);

        let failed_points = Mutex::new(SortedSet::new());
        let tested = self.test_in_parallel(&in_shard, |point| {
            let case = |crash| CrashCase { crash, ..CrashCase::default() };
            let trials = test_point(subject, point.at, options, &case)?;
            if trials.iter().any(|trial| matches!(trial.tested.verdict, StateVerdict::Failed(_))) {
                failed_points.lock().expect("no holder panics").insert(point.at);
            }
            Some((1, trials))
        });
        let failed_points = failed_points.into_inner().expect("no holder panics");
        self.report.points = Covered { tested, of: all.len() as u64 };

        // All points share one half of the budget, and the first few of each kind the other half.
        let half = options.budget / 2;
        let firsts = all.partition_point(|point| point.rank < FIRST_OF_KIND);
        for &RankedPoint { rank, at } in in_shard {
            let bonus = if rank < FIRST_OF_KIND { half / firsts } else { 0 };
            let has_failed = failed_points.contains(&at) && options.known.is_empty();
            let share_max = if has_failed { SHARE_AFTER_FAILURE } else { SHARE_MAX };
            let wanted = (half / all.len() + bonus).min(share_max);
            self.open_points.push(OpenPoint { at, tried: 0, wanted });
        }
    }

    /// Tests ever more states, until one fails, none is left, or the time is over.
    pub(super) fn continue_until_stopped(&mut self, subject: &dyn Subject, explain: Explain<'_>) {
        let CrashOptions { runs_until_stopped, stop, known, .. } = *self.options;
        // Whether a pattern matches is only settled at the end, with the places in the source.
        while runs_until_stopped
            && !self.was_stopped
            && !stop()
            && (!known.is_empty() || self.groups.iter().all(|group| group.known.is_some()))
        {
            let tested = self.visit_further(subject);
            // A stop is the planned end here, unless it leaves a failure unexplained.
            self.was_stopped = false;
            self.explain(explain);
            if tested == 0 {
                return;
            }
        }
    }

    /// Tests one round of further states, and returns their number.
    pub(super) fn visit_further(&mut self, subject: &dyn Subject) -> u64 {
        let options = self.options;
        let open = std::mem::take(&mut self.open_points);
        let plan = |index: u64| {
            if (options.stop)() {
                return ControlFlow::Break(());
            }
            let OpenPoint { at, wanted, .. } = open[index as usize];
            let unsynced = subject.unsynced(&options.point(at));
            let states =
                StateSequence::new(&unsynced, &subject.operations()[..at], options.sector_writes());
            ControlFlow::Continue(states.further(wanted))
        };

        let mut plans = Vec::new();
        let mut left = 0_u64;
        let end = options.pool.in_order(open.len() as u64, plan, |index, states| {
            let OpenPoint { at, tried, wanted } = open[index as usize];
            let FurtherStates { lists, untried } = states;

            left = left.saturating_add(untried);
            if untried > 0 {
                self.open_points.push(OpenPoint { at, tried: lists.len(), wanted: 2 * wanted + 1 });
            }
            plans.push(lists.into_iter().skip(tried).map(move |loses| ChosenCrash { at, loses }));
            ControlFlow::Continue(())
        });
        if end.is_break() {
            self.was_stopped = true;
            return 0;
        }

        let crashes: Vec<ChosenCrash> = take_turns(plans.into_iter()).collect();
        let tested = self.test_in_parallel(&crashes, |crash| {
            let case = CrashCase { crash: crash.clone(), ..CrashCase::default() };
            Some((1, vec![try_case(subject, case, options)?]))
        });
        self.report.untried_states = Some(left.saturating_add(crashes.len() as u64 - tested));
        tested
    }
}

/// Tests a state. `None` if the test is stopped before it has a verdict.
fn try_case(subject: &dyn Subject, case: CrashCase, options: &CrashOptions<'_>) -> Option<Trial> {
    if (options.stop)() {
        return None;
    }

    let trial = Trial::of(subject, case, options);
    let is_cut_short = matches!(trial.tested.verdict, StateVerdict::Unknown(_)) && (options.stop)();
    (!is_cut_short).then_some(trial)
}

/// Tests the first states after this number of operations. `None` if it is stopped.
pub(super) fn test_point(
    subject: &dyn Subject,
    at: usize,
    options: &CrashOptions<'_>,
    case: &dyn Fn(ChosenCrash) -> CrashCase,
) -> Option<Vec<Trial>> {
    let unsynced = subject.unsynced(&options.point(at));
    let states =
        StateSequence::new(&unsynced, &subject.operations()[..at], options.sector_writes());
    let test = |loses| try_case(subject, case(ChosenCrash { at, loses }), options);
    states.first().into_iter().map(test).collect()
}

/// The crash points after each operation, sorted by rank. The last two operations decide the kind
/// of a point.
pub(super) fn ranked_points(operations: &[DiskOperation]) -> Vec<RankedPoint> {
    let mut counts: SortedMap<(&str, &str), usize> = SortedMap::new();
    let signatures: Vec<String> = operations.iter().map(DiskOperation::signature).collect();
    let mut ranked = Vec::new();

    for (index, signature) in signatures.iter().enumerate() {
        let previous = signatures[..index].last().map_or("", String::as_str);
        let count = counts.entry((previous, signature)).or_default();
        ranked.push(RankedPoint { rank: (*count).min(FIRST_OF_KIND), at: index + 1 });
        *count += 1;
    }

    ranked.sort_unstable();
    ranked
}
