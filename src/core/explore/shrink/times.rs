//! Shortens a run: ends it after the violation, removes idle time, and rounds times.
//!
//! A *slow run* is one of real programs, which may take seconds. A scenario's `watch` is the time
//! window of the checkers `quiet-minority` and `stability`.

use std::cmp::Reverse;
use std::time::Duration;

use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::{Instant, nanos};
use elara_scenario::Scenario;

use crate::shrink::{ScenarioEdit, Shrinker, edit, script_length};

/// Shorter gaps are not worth removing.
const GAP_MIN: Duration = Duration::from_millis(20);
/// The beginning is only removed from longer runs.
const LONG_RUN: Duration = Duration::from_secs(4);
/// The time to elect a leader, left at the start of a run whose beginning was removed.
const ELECTION_TIME: Duration = Duration::from_secs(1);
/// The time for which clients go on after faults are cut short. See [`healed_at`].
const LOAD_AFTER_HEALING: Duration = Duration::from_secs(1);
/// If a scenario has more times than this, only long gaps are removed, and operations are rounded
/// together.
const TIMES_MAX: usize = 80;
/// A gap is long if this many of them would fill the run.
const LONG_GAPS_PER_RUN: u32 = 50;
/// The time that a slow run keeps after its violation, and of each gap. Operations will come later
/// or take longer when others are gone, and the end of the faults must not overtake them.
const SLACK: Duration = Duration::from_millis(500);
/// A slow run is not repeated to make it shorter by less than this.
const SAVING_MIN: Duration = Duration::from_secs(1);
/// The number of gaps that a slow run is repeated for.
const GAPS_MAX: usize = 4;
/// The units for rounding times, the coarsest first.
const UNITS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_millis(100),
    Duration::from_millis(10),
    Duration::from_millis(1),
];

/// Ends the run immediately after the violation, or as early as possible if it is only found at the
/// end. Returns whether the run has become shorter.
pub(super) fn drop_end(shrinker: &mut Shrinker<'_>) -> bool {
    let duration = shrinker.best().duration;
    let end = shrinker.violation_time().since(Instant::ZERO) + Duration::from_millis(1);
    let end = round_up(end, Duration::from_millis(10));
    let mut ends = vec![end];
    ends.extend([1, 2, 4, 6, 7].map(|eighths| duration * eighths / 8));

    let mut edits: Vec<ScenarioEdit> = Vec::new();
    for end in ends {
        edits.push(Box::new(move |scenario| ending_at(scenario, end)));
        edits.push(Box::new(move |scenario| healed_at(scenario, end)));
    }
    shrinker.apply_first(&edits)
}

/// The edit that ends a slow run soon after this time. Only the recovery phase follows.
pub(super) fn end_soon_after(violation: Instant) -> ScenarioEdit {
    let end = round_up(violation.since(Instant::ZERO) + SLACK, Duration::from_millis(100));
    Box::new(move |scenario| {
        if scenario.duration < end + SAVING_MIN {
            return None;
        }
        ending_at(scenario, end)
    })
}

/// Shortens the longest gaps of a slow run by whole seconds, so that periodic work, such as a sync
/// once a second, keeps its phase. Nothing moves before the end of the set-up.
pub(super) fn close_long_gaps(shrinker: &mut Shrinker<'_>, setup_end: Instant) {
    let times: Vec<Instant> = event_times(shrinker.best()).into_iter().collect();
    let gaps = times.windows(2).filter(|pair| pair[1] > setup_end).map(|pair| {
        let idle = pair[1].since(pair[0].max(setup_end)).saturating_sub(SLACK);
        (Duration::from_secs(idle.as_secs()), pair[1])
    });
    let mut gaps: Vec<(Duration, Instant)> = gaps.filter(|(by, _)| *by >= SAVING_MIN).collect();
    gaps.sort_unstable_by_key(|&gap| Reverse(gap));
    gaps.truncate(GAPS_MAX);

    // Gaps are removed from the end, so that earlier times stay valid.
    gaps.sort_unstable_by_key(|&(_, at)| Reverse(at));
    let to_edit =
        |(by, at)| -> ScenarioEdit { Box::new(move |scenario| move_earlier(scenario, at, by)) };
    shrinker.apply_all(gaps.into_iter().map(to_edit).collect());
}

/// The scenario with an earlier end, without later events.
fn ending_at(scenario: &Scenario, duration: Duration) -> Option<Scenario> {
    let end = Instant::ZERO + duration;
    if duration >= scenario.duration || duration.is_zero() {
        return None;
    }

    let mut shorter = scenario.clone();
    end_at(&mut shorter, duration);
    if let Some(watch) = &mut shorter.watch {
        watch.to = watch.to.min(end);
        if watch.from >= watch.to {
            return None;
        }
    }
    Some(shorter)
}

/// The scenario whose faults with a length end by the time `healing`, and whose clients then go on
/// for a moment. Some harm shows only then. `None` unless that cuts a fault short.
fn healed_at(scenario: &Scenario, healing: Duration) -> Option<Scenario> {
    let mut shorter = ending_at(scenario, healing + LOAD_AFTER_HEALING)?;
    let healing = Instant::ZERO + healing;
    shorter.faults.retain(|fault| fault.at < healing);

    let mut is_cut_short = false;
    for fault in &mut shorter.faults {
        let time_left = Some(healing.since(fault.at));
        if fault.lasts > time_left {
            fault.lasts = time_left;
            is_cut_short = true;
        }
    }
    is_cut_short.then_some(shorter)
}

/// Sets the length of a scenario, and removes the faults and the operations that come later.
pub fn end_at(scenario: &mut Scenario, duration: Duration) {
    let end = Instant::ZERO + duration;
    scenario.duration = duration;
    scenario.faults.retain(|fault| fault.at <= end);
    if let Some(script) = &mut scenario.workload.script {
        script.retain(|entry| entry.at < end);
    }
    scenario.cluster.roles.retain(|role| role.at <= end);
}

/// Removes the beginning of a long run, because the last events before the violation often suffice.
/// Tries the largest cut first, and returns whether one was kept.
pub(super) fn drop_beginning(shrinker: &mut Shrinker<'_>) -> bool {
    let elapsed = shrinker.violation_time().since(Instant::ZERO);
    let edits = [15, 14, 12, 8, 4].map(|sixteenths| -> ScenarioEdit {
        let by = whole_millis(elapsed * sixteenths / 16);
        Box::new(move |scenario| starting_at(scenario, Instant::ZERO + by))
    });
    elapsed >= LONG_RUN && shrinker.apply_first(&edits)
}

/// The scenario without the events before this time. The rest starts after [`ELECTION_TIME`].
fn starting_at(scenario: &Scenario, begin: Instant) -> Option<Scenario> {
    let mut shorter = scenario.clone();
    shorter.faults.retain(|fault| fault.at >= begin);
    shorter.workload.script.as_mut()?.retain(|entry| entry.at >= begin);

    let first = event_times(&shorter).into_iter().find(|at| *at > Instant::ZERO)?;
    let by = first.since(Instant::ZERO).checked_sub(ELECTION_TIME)?;
    move_earlier(&shorter, first, by)
}

/// Removes time in which no operation and no fault starts: whole gaps, or parts of them. Returns
/// whether it removed any.
pub(super) fn remove_idle_time(shrinker: &mut Shrinker<'_>) -> bool {
    let scenario = shrinker.best();
    let event_times: Vec<Instant> = event_times(scenario).into_iter().collect();
    let gap_min = if event_times.len() <= TIMES_MAX {
        GAP_MIN
    } else {
        scenario.duration / LONG_GAPS_PER_RUN
    };
    let gaps = event_times.windows(2).map(|pair| (pair[1], pair[1].since(pair[0])));
    let gaps = gaps.filter(|(_, gap)| *gap >= gap_min.max(GAP_MIN));

    let parts = |(at, gap): (Instant, Duration)| {
        [8, 6, 4, 2, 1].map(|eighths| -> ScenarioEdit {
            let by = whole_millis(gap * eighths / 8);
            Box::new(move |scenario| move_earlier(scenario, at, by))
        })
    };

    // Gaps are removed from the end, so that earlier times stay valid.
    shrinker.apply_all(gaps.rev().flat_map(parts).collect())
}

/// All times that a scenario refers to.
pub(crate) fn event_times(scenario: &Scenario) -> SortedSet<Instant> {
    let end = Instant::ZERO + scenario.duration;
    let mut event_times = SortedSet::from([Instant::ZERO, end]);
    event_times.extend(scenario.faults.iter().map(|fault| fault.at));
    event_times.extend(scenario.workload.script.iter().flatten().map(|entry| entry.at));
    event_times.extend(scenario.watch.iter().flat_map(|watch| [watch.from, watch.to]));
    event_times
}

/// Shortens the gap that ends at `from`, so that everything after it moves earlier; `None` if the
/// gap is shorter than `by`.
fn move_earlier(scenario: &Scenario, from: Instant, by: Duration) -> Option<Scenario> {
    let event_times = event_times(scenario);
    let before = event_times.range(..from).next_back()?;
    if by.is_zero() || !event_times.contains(&from) || from.since(*before) < by {
        return None;
    }

    let shifted = |at: Instant| {
        if at < from { at } else { Instant::from_nanos(at.as_nanos() - nanos(by)) }
    };
    let mut shorter = scenario.clone();
    map_times(&mut shorter, shifted);
    (!shorter.duration.is_zero()).then_some(shorter)
}

/// Replaces each of the [`event_times`].
pub(crate) fn map_times(scenario: &mut Scenario, shifted: impl Fn(Instant) -> Instant) {
    let duration = shifted(Instant::ZERO + scenario.duration);
    scenario.duration = duration.since(Instant::ZERO);
    for fault in &mut scenario.faults {
        fault.at = shifted(fault.at);
    }
    for entry in scenario.workload.script.iter_mut().flatten() {
        entry.at = shifted(entry.at);
    }
    if let Some(watch) = &mut scenario.watch {
        watch.from = shifted(watch.from);
        watch.to = shifted(watch.to);
    }
}

/// Rounds times to whole seconds, or as coarsely as possible.
pub(super) fn round(shrinker: &mut Shrinker<'_>) {
    let faults = shrinker.best().faults.len();
    let operations = script_length(shrinker.best());

    // All times are tried at once, and then one by one.
    let mut edits: Vec<ScenarioEdit> = Vec::new();
    for unit in UNITS {
        edits.push(edit(move |scenario| round_all(scenario, unit)));
    }
    for unit in UNITS {
        edits.push(edit(move |scenario| round_end(scenario, unit)));
        edits.extend(
            (0..faults).map(|index| edit(move |scenario| round_fault(scenario, index, unit))),
        );
        edits.push(edit(move |scenario| {
            (0..operations).for_each(|index| round_operation(scenario, index, unit));
        }));
        if operations <= TIMES_MAX {
            let single = |index| edit(move |scenario| round_operation(scenario, index, unit));
            edits.extend((0..operations).map(single));
        }
    }
    shrinker.apply_all(edits);
}

/// Rounds all times of a scenario.
pub(super) fn round_all(scenario: &mut Scenario, unit: Duration) {
    round_end(scenario, unit);
    (0..scenario.faults.len()).for_each(|index| round_fault(scenario, index, unit));
    (0..script_length(scenario)).for_each(|index| round_operation(scenario, index, unit));
}

fn round_end(scenario: &mut Scenario, unit: Duration) {
    scenario.duration = round_up(scenario.duration, unit);
}

fn round_fault(scenario: &mut Scenario, index: usize, unit: Duration) {
    let Some(fault) = scenario.faults.get_mut(index) else { return };
    fault.at = round_instant(fault.at, unit);
    fault.lasts = fault.lasts.map(|lasts| round_up(lasts, unit));
}

fn round_operation(scenario: &mut Scenario, index: usize, unit: Duration) {
    let entry = scenario.workload.script.as_mut().and_then(|script| script.get_mut(index));
    if let Some(entry) = entry {
        entry.at = round_instant(entry.at, unit);
    }
}

fn round_instant(at: Instant, unit: Duration) -> Instant {
    let unit = nanos(unit);
    Instant::from_nanos((at.as_nanos() + unit / 2) / unit * unit)
}

/// Rounds down to milliseconds.
pub(super) const fn whole_millis(span: Duration) -> Duration {
    Duration::from_millis(span.as_millis() as u64)
}

fn round_up(span: Duration, unit: Duration) -> Duration {
    Duration::from_nanos(nanos(span).next_multiple_of(nanos(unit)))
}

#[cfg(test)]
mod tests {
    use elara_scenario::systems::SystemChoice;
    use elara_simulation::world::cluster::Topology;
    use elara_simulation::world::fault::{MachineFault, ScheduledFault, Target};

    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    /// Pauses at these milliseconds, in a run of ten seconds.
    fn pauses(millis: &[u64]) -> Scenario {
        let pause =
            |&millis: &u64| ScheduledFault::new(at(millis), MachineFault::Pause.on(Target::Any));
        Scenario {
            faults: millis.iter().map(pause).collect(),
            duration: Duration::from_secs(10),
            ..Scenario::new(
                "pauses",
                SystemChoice::of(elara_systems::SYSTEMS[0].description.clone()),
                Topology::of_size(3),
            )
        }
    }

    fn times(scenario: &Scenario) -> Vec<Instant> {
        scenario.faults.iter().map(|fault| fault.at).collect()
    }

    #[test]
    fn events_after_a_gap_move_earlier_by_at_most_the_gap() {
        let scenario = pauses(&[1_000, 4_000]);
        let moved =
            move_earlier(&scenario, at(4_000), Duration::from_secs(2)).expect("nothing between");
        assert_eq!(times(&moved), [at(1_000), at(2_000)]);
        assert_eq!(moved.duration.as_secs(), 8);
        assert_eq!(move_earlier(&scenario, at(4_000), Duration::from_secs(4)), None);
        assert_eq!(move_earlier(&scenario, at(3_000), Duration::from_secs(1)), None);
    }

    #[test]
    fn an_earlier_healing_leaves_a_second_of_load() {
        let mut scenario = pauses(&[1_000, 3_500]);
        assert_eq!(healed_at(&scenario, Duration::from_secs(3)), None);

        scenario.faults[0].lasts = Some(Duration::from_secs(8));
        let healed = healed_at(&scenario, Duration::from_secs(3)).expect("the pause is longer");
        assert_eq!(times(&healed), [at(1_000)]);
        assert_eq!(healed.faults[0].lasts, Some(Duration::from_secs(2)));
        assert_eq!(healed.duration, Duration::from_secs(4));
    }

    #[test]
    fn an_earlier_end_removes_later_events() {
        let ended = ending_at(&pauses(&[1_000, 4_000]), Duration::from_secs(3));
        assert_eq!(times(&ended.expect("it is earlier")), [at(1_000)]);
        assert_eq!(ending_at(&pauses(&[]), Duration::from_secs(10)), None);
    }
}
