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
use crate::states::{FurtherStates, StateSequence, take_turns};
use crate::step::DiskStep;
use crate::subject::{StateVerdict, Subject};

/// The number of crash points of each kind that are visited before all others.
pub(super) const FIRST_OF_KIND: usize = 3;

/// The greatest share of one crash point in the budget.
const SHARE_MAX: usize = 512;

/// That of a crash point which has failed already. Most of its further states would fail for the
/// same reason, and the user waits for that reason.
const SHARE_AFTER_FAILURE: usize = 16;

/// A crash point that may have untried states.
pub(super) struct OpenPoint {
    at: usize,
    /// The number of further states that were tried, and that the next round is to reach.
    tried: usize,
    wanted: usize,
}

impl Tally<'_> {
    /// Tests the first states of each crash point, and gives it its share of the budget.
    pub(super) fn visit_points(&mut self, subject: &dyn Subject) {
        let (options, all) = (self.options, ranked_points(subject.steps()));
        let (own, failed) = (options.share(&all), Mutex::new(SortedSet::new()));
        let tested = self.work(&own, |&&(_, at)| {
            let case = |crash| CrashCase { crash, ..CrashCase::default() };
            let trials = test_point(subject, at, options, &case)?;
            if trials.iter().any(|it| matches!(it.tested.verdict, StateVerdict::Failed(_))) {
                failed.lock().expect("no holder panics").insert(at);
            }
            Some((1, trials))
        });
        let failed = failed.into_inner().expect("no holder panics");
        self.report.points = Covered { tested, of: all.len() as u64 };
        let firsts = all.partition_point(|&(rank, _)| rank < FIRST_OF_KIND);
        let half = options.budget / 2;
        self.open.extend(own.into_iter().map(|&(rank, at)| {
            let share = half / all.len() + if rank < FIRST_OF_KIND { half / firsts } else { 0 };
            let has_failed = failed.contains(&at) && options.known.is_empty();
            let wanted = share.min(if has_failed { SHARE_AFTER_FAILURE } else { SHARE_MAX });
            OpenPoint { at, tried: 0, wanted }
        }));
    }

    /// Tests ever more states, until one fails, none is left, or the time is over.
    pub(super) fn go_on(&mut self, subject: &dyn Subject, explain: Explain<'_>) {
        let CrashOptions { runs_until_stopped, stop, known, .. } = *self.options;
        // Whether a pattern matches is only settled at the end, with the places in the source.
        while runs_until_stopped
            && !self.was_stopped
            && !stop()
            && (!known.is_empty() || self.groups.iter().all(|it| it.known.is_some()))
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
        let (options, open) = (self.options, std::mem::take(&mut self.open));
        let plan = |index: u64| {
            if (options.stop)() {
                return ControlFlow::Break(());
            }
            let OpenPoint { at, wanted, .. } = open[index as usize];
            let unsynced = subject.unsynced(&options.point(at));
            let states =
                StateSequence::new(&unsynced, &subject.steps()[..at], options.tears_sectors);
            ControlFlow::Continue(states.further(wanted))
        };
        let (mut plans, mut left) = (Vec::new(), 0_u64);
        let end = options.pool.in_order(open.len() as u64, plan, |index, states| {
            let (OpenPoint { at, tried, wanted }, FurtherStates { lists, untried }) =
                (&open[index as usize], states);
            left = left.saturating_add(untried);
            if untried > 0 {
                self.open.push(OpenPoint { at: *at, tried: lists.len(), wanted: 2 * wanted + 1 });
            }
            plans.push(lists.into_iter().skip(*tried).map(|loses| ChosenCrash { at: *at, loses }));
            ControlFlow::Continue(())
        });
        if end.is_break() {
            self.was_stopped = true;
            return 0;
        }
        let crashes: Vec<ChosenCrash> = take_turns(plans.into_iter()).collect();
        let tested = self.work(&crashes, |crash| {
            let case = CrashCase { crash: crash.clone(), ..CrashCase::default() };
            Some((1, vec![try_case(subject, case, options)?]))
        });
        self.report.untried_states = Some(left.saturating_add(crashes.len() as u64 - tested));
        tested
    }
}

/// Tests a state. `None` if the test is stopped before it has a verdict.
fn try_case(subject: &dyn Subject, case: CrashCase, options: &CrashOptions<'_>) -> Option<Trial> {
    let trial = (!(options.stop)()).then(|| Trial::of(subject, case, options))?;
    let is_cut_short = matches!(trial.tested.verdict, StateVerdict::Unknown(_)) && (options.stop)();
    (!is_cut_short).then_some(trial)
}

/// Tests the first states after this number of steps. `None` if it is stopped.
pub(super) fn test_point(
    subject: &dyn Subject,
    at: usize,
    options: &CrashOptions<'_>,
    case: &dyn Fn(ChosenCrash) -> CrashCase,
) -> Option<Vec<Trial>> {
    let unsynced = subject.unsynced(&options.point(at));
    let states = StateSequence::new(&unsynced, &subject.steps()[..at], options.tears_sectors);
    let test = |loses| try_case(subject, case(ChosenCrash { at, loses }), options);
    states.first().into_iter().map(test).collect()
}

/// The crash points after each step, each after the number of earlier ones of its kind, up to
/// [`FIRST_OF_KIND`], and sorted by that. The last two steps decide the kind.
pub(super) fn ranked_points(steps: &[DiskStep]) -> Vec<(usize, usize)> {
    let mut counts: SortedMap<(&str, &str), usize> = SortedMap::new();
    let signatures: Vec<String> = steps.iter().map(DiskStep::signature).collect();
    let mut ranked = Vec::new();
    for (index, signature) in signatures.iter().enumerate() {
        let previous = signatures[..index].last().map_or("", String::as_str);
        let count = counts.entry((previous, signature)).or_default();
        ranked.push(((*count).min(FIRST_OF_KIND), index + 1));
        *count += 1;
    }
    ranked.sort_unstable();
    ranked
}
