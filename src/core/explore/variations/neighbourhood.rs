//! The scenarios near a recorded failure.
//!
//! Some keep the seed, and move one fault across the events around it, one after the other. The
//! run is then the same up to that fault, so they find even a window between two disk operations.
//! The others combine random edits, which undo what the shrinker has pinned: the seed, constant
//! delays, tight gaps between operations, and lists of lost data and lost messages. Some
//! are new seeds of the *origin*: the unshrunk scenario that has found the failure.
//!
//! A scenario with a `watch` checks a fixed minority of nodes during a fixed time window.

use std::sync::OnceLock;
use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_run::options::RunOptions;
use elara_scenario::checkers::checks_performance;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::steps::plan::{Firings, Step};
use elara_simulation::world::fault::{ConcreteFault, Target, Trigger};
use elara_simulation::world::options::DiskOptions;

use crate::shrink::explicit::fix_stream_ids;
use crate::shrink::roles::with_role;
use crate::shrink::times::{event_times, map_times};
use crate::shrink::{for_edits, remove_performance_goals};
use crate::trials::{Ended, Trial, Trials, has_script};

/// A shrunk run ends at its violation, which may now come this much later.
const SLACK: Duration = Duration::from_secs(2);
/// One in this many variations only moves a fault.
const SCAN_EVERY: u64 = 3;
/// One in this many variations is a new seed of the origin. After an edit that renames a timer or
/// adds a round trip, nothing near the record may fail.
const SEARCH_EVERY: u64 = 4;
/// A random move crosses at most 2 to this power of events.
const DISTANCE_POWER_MAX: u64 = 6;
/// The number of draws for a variation that is valid and new. After them, only its seed is new.
const DRAWS_MAX: usize = 8;
/// New seeds are drawn below this limit.
const SEED_LIMIT: u64 = 1 << 32;

/// Makes the variations of one record.
pub(super) struct Neighbourhood<'a> {
    trials: &'a Trials<'a>,
    /// The recorded scenario, which the variations edit.
    recorded: Scenario,
    /// The scenario that has found the failure.
    origin: Option<Scenario>,
    /// Whether a correct system may fail with other delays, or if a stated fault moves.
    has_fixed_timing: bool,
    /// For each fault: the times of all events, if it and all later faults did not happen. The last
    /// entry is for the run with all faults.
    trace_times: Vec<OnceLock<Vec<Instant>>>,
}

impl<'a> Neighbourhood<'a> {
    /// Prepares the variations of a recorded failure that `checker` has found.
    pub fn new(trials: &'a Trials<'a>, record: &ScenarioFile, checker: &str) -> Self {
        let mut recorded = for_edits(&record.scenario);
        fix_stream_ids(&mut recorded);

        let has_fixed_timing = has_script(trials.system) || checks_performance(checker);
        if !has_fixed_timing {
            remove_performance_goals(&mut recorded);
        }

        // The summary of a shrunk record is about that run alone.
        recorded.about.clear();
        let trace_times = vec![OnceLock::new(); recorded.faults.len() + 1];
        let origin = record.origin().map(|origin| Scenario {
            about: String::new(),
            coverage: Vec::new(),
            ..origin
        });
        Self { trials, recorded, origin, has_fixed_timing, trace_times }
    }

    /// The unshrunk scenario that has found the failure, if the variation with this number runs it
    /// with a new seed instead of editing the record. One in `SEARCH_EVERY` does.
    pub const fn origin_of(&self, number: u64) -> Option<&Scenario> {
        if number % SEARCH_EVERY == SEARCH_EVERY - 1 { self.origin.as_ref() } else { None }
    }

    /// The variation with this number: the unshrunk scenario with a new seed, or the recorded one
    /// with a moved fault or with random edits. It is valid, and depends only on the record, the
    /// code and `number`.
    pub fn variation(&self, number: u64) -> Scenario {
        let random = &mut Stream::new(self.recorded.seed, Purpose::Variation, number, 0);
        if let Some(origin) = self.origin_of(number) {
            return Scenario { seed: random.below(SEED_LIMIT), ..origin.clone() };
        }

        // A scan must leave out no event, so count only the variations that do not run the origin.
        let turn = if self.origin.is_some() { number - number / SEARCH_EVERY } else { number };
        let scanned =
            if turn.is_multiple_of(SCAN_EVERY) { self.scan(turn / SCAN_EVERY) } else { None };
        let drawn = (0..DRAWS_MAX).map(|_| self.draw(random));
        let mut all = scanned.into_iter().chain(drawn);
        let found = all.find(|scenario| *scenario != self.recorded && scenario.validate().is_ok());

        // If no edit is valid and new, change only the seed. A `watch` needs the recorded seed.
        let seed = if self.recorded.watch.is_some() { self.recorded.seed } else { number };
        found.unwrap_or_else(|| Scenario { seed, ..self.recorded.clone() })
    }

    /// Moves one fault across some events. The faults take turns, the last one first. Most edits of
    /// the code add work, so most moves go forward: by 1, 2, -1, 3, 4, -2 ... events. `turn` is the
    /// number of this move, from 0. `None` if the move is impossible.
    fn scan(&self, turn: u64) -> Option<Scenario> {
        let faults = self.recorded.faults.len() as u64;
        if faults == 0 || self.has_fixed_timing {
            return None;
        }

        let round = (turn / faults) as isize;
        let fault = (faults - 1 - turn % faults) as usize;
        let distance = if round % 3 == 2 { -(round / 3) - 1 } else { round - round / 3 + 1 };

        let mut scenario = self.recorded.clone();
        let from = scenario.faults[fault].at;
        if let Some(count) = trigger_count(&mut scenario.faults[fault].trigger) {
            *count = count.checked_add_signed(distance as i64)?;
        } else {
            let to = time_after_crossing(self.trace_times(fault), from, distance)?;
            move_faults_from(&mut scenario, from, to);
        }
        Some(scenario)
    }

    /// Applies a random combination of edits. The result may be invalid or unchanged.
    fn draw(&self, random: &mut Stream) -> Scenario {
        let mut scenario = self.recorded.clone();
        // With another seed, the watched minority could have the leader.
        if scenario.watch.is_some() {
            vary_delays(&mut scenario, random);
        } else if self.has_fixed_timing || random.one_in(2) {
            scenario.seed = random.below(SEED_LIMIT);
        }
        if self.has_fixed_timing {
            return scenario;
        }

        if random.one_in(2) {
            aim_at_triggers(&mut scenario);
        }
        vary_ticks(&mut scenario, random);
        // Not always, because a stale final read must come early.
        if random.one_in(2) {
            heal_later(&mut scenario, random);
        }

        for _ in 0..random.below(3) {
            self.move_any(&mut scenario, random);
        }
        for edit in
            [widen_gaps, heal_later, vary_delays, vary_faults, redraw_losses, renumber_fates]
        {
            if random.one_in(3) {
                edit(&mut scenario, random);
            }
        }
        scenario
    }

    /// Moves a fault or an operation: alone, or with all that follows.
    fn move_any(&self, scenario: &mut Scenario, random: &mut Stream) {
        let mut times: Vec<_> = scenario.faults.iter_mut().map(|fault| &mut fault.at).collect();
        if times.is_empty() || random.one_in(2) {
            times.extend(scenario.workload.script.iter_mut().flatten().map(|entry| &mut entry.at));
        }
        random.shuffle(&mut times);
        let Some(at) = times.pop() else { return };

        let from = *at;
        let trace_times = self.trace_times(self.recorded.faults.len());
        match time_after_crossing(trace_times, from, random_distance(random)) {
            Some(to) if random.one_in(2) => *at = to,
            Some(to) => move_all_from(scenario, from, to),
            None => {}
        }
    }

    /// The times of all events in a run without this fault and the later ones. The first call makes
    /// that run.
    fn trace_times(&self, fault: usize) -> &[Instant] {
        self.trace_times[fault].get_or_init(|| {
            let mut scenario = self.recorded.clone();
            scenario.duration += SLACK;
            if let Some(first_removed) = self.recorded.faults.get(fault) {
                scenario.faults.retain(|other| other.at < first_removed.at);
            }

            let options = RunOptions { keep_events: true, ..RunOptions::default() };
            let run = match self.trials.run(&scenario, &options) {
                Ok(Trial { run, .. }) => run,
                // Then no further variation is run either.
                Err(Ended) => return Vec::new(),
            };

            let times =
                run.recording.trace.iter().map(|event| run.overview.scenario_time(event.at));
            let mut times: Vec<_> = times.collect();
            times.dedup();
            times
        })
    }
}

/// A number of events: mostly few, and mostly forward.
fn random_distance(random: &mut Stream) -> isize {
    let limit = 2 << random.below(DISTANCE_POWER_MAX);
    let events = 1 + random.below(limit) as isize;
    if random.one_in(3) { -events } else { events }
}

/// The time that `from` reaches by moving across `distance` of the sorted `trace_times`, backwards
/// if that is negative. It lies just after an event. `None` beyond the first or last one.
fn time_after_crossing(trace_times: &[Instant], from: Instant, distance: isize) -> Option<Instant> {
    // The number of events that come before the new time.
    let passed =
        trace_times.partition_point(|moment| *moment < from).checked_add_signed(distance)?;
    let last = *trace_times.get(passed.checked_sub(1)?)?;
    let next = *trace_times.get(passed)?;
    Some(last + (next.since(last) / 2).min(Duration::from_millis(1)))
}

/// Shifts everything at or after `from`, so that `from` lands on `to`.
fn move_all_from(scenario: &mut Scenario, from: Instant, to: Instant) {
    map_times(scenario, |at| if at < from { at } else { to + at.since(from) });
}

/// Like [`move_all_from`], but the operations on the way stay, so that a fault can land inside one.
fn move_faults_from(scenario: &mut Scenario, from: Instant, to: Instant) {
    let original = scenario.workload.script.clone().unwrap_or_default();
    move_all_from(scenario, from, to);
    for (entry, original) in scenario.workload.script.iter_mut().flatten().zip(original) {
        if original.at < to {
            entry.at = original.at;
        }
    }
}

/// The number of events that a trigger waits for, if it counts any.
fn trigger_count(trigger: &mut Option<Trigger>) -> Option<&mut u64> {
    match trigger.as_mut()? {
        Trigger::DiskOperation(nth) | Trigger::Action { nth, .. } | Trigger::Event { nth, .. } => {
            Some(nth)
        }
        _ => None,
    }
}

/// Lets each fault that waits for an election or a commit hit whichever node gets there.
fn aim_at_triggers(scenario: &mut Scenario) {
    for scheduled in &mut scenario.faults {
        if matches!(scheduled.trigger, Some(Trigger::Leadership | Trigger::Commit))
            && let Some(aimed) = with_role(&scheduled.fault, &Target::TriggerNode)
        {
            scheduled.fault = aimed;
        }
    }
}

/// Prolongs the waits among the steps: mostly by up to half, and sometimes up to 16 times. A node
/// may now need longer for a timeout, and a higher timeout is a common false fix.
fn vary_ticks(scenario: &mut Scenario, random: &mut Stream) {
    let Some(steps) = &mut scenario.steps else { return };
    let mut percent = 100 + 10 * random.below(6) as u32;
    if random.one_in(4) {
        percent <<= 1 + random.below(4);
    }
    for step in steps {
        match step {
            Step::Timer { times: Firings::Count(count @ 2..), .. } => {
                *count = (*count * percent).div_ceil(100);
            }
            Step::Wait(length) => *length = *length * percent / 100,
            _ => {}
        }
    }
}

/// Widens all gaps between the scenario's faults and operations by one random amount of at most 256
/// ms, for code that has become slower.
fn widen_gaps(scenario: &mut Scenario, random: &mut Stream) {
    let times = Vec::from_iter(event_times(scenario));
    let more = Duration::from_micros(500) * (1 << random.below(10));
    // Cap the amount, so that the scenario at most doubles its length.
    let more = random.duration(more / 2, more).min(scenario.duration / times.len() as u32);
    // Each time moves by that amount once for every gap before it.
    map_times(scenario, |at| at + more * times.partition_point(|earlier| *earlier < at) as u32);
}

/// Prolongs the run, and so delays the final healing of its faults, by a random time of up to
/// [`SLACK`], or up to 1/4, 1/16 or 1/64 of it.
fn heal_later(scenario: &mut Scenario, random: &mut Stream) {
    let limit = SLACK / (1 << (2 * random.below(4)));
    scenario.duration += random.duration(limit / 4, limit);
}

/// Scales the delays of messages, and makes constant ones random again. Shorter delays make up for
/// an added round trip.
fn vary_delays(scenario: &mut Scenario, random: &mut Stream) {
    let percent = 25 + random.below(100) as u32;
    // In quarters of the delay, to each side.
    let jitter = random.below(3) as u32;
    let may_grow = scenario.watch.is_none();

    let network = &mut scenario.network;
    let of_regions = network.regions.iter_mut().filter_map(|region| region.change.delay.as_mut());
    for delay in of_regions.chain([&mut network.link.delay]).chain(&mut network.client_delay) {
        let (low, high) = match *delay {
            Distribution::Constant(Duration::ZERO) => (Duration::ZERO, Duration::from_micros(200)),
            Distribution::Constant(delay) => (delay * (4 - jitter) / 4, delay * (4 + jitter) / 4),
            Distribution::Uniform(low, high) => (low, high),
            _ => continue,
        };

        let limit = if may_grow { Duration::MAX } else { delay.upper_bound() };
        let [low, high] = [low, high].map(|end| limit.min(end * percent / 100));
        *delay = Distribution::Uniform(low, high);
    }
}

/// Changes the length of some faults, and the number of events that they wait for.
fn vary_faults(scenario: &mut Scenario, random: &mut Stream) {
    for fault in &mut scenario.faults {
        if random.one_in(2) {
            continue;
        }

        if let Some(count) = trigger_count(&mut fault.trigger) {
            *count = count.saturating_add_signed(random_distance(random) as i64).max(1);
        }

        let downtime = match fault.fault.restart_mut() {
            Some(Some(Distribution::Constant(delay))) => Some(delay),
            _ => None,
        };
        for length in fault.lasts.iter_mut().chain(downtime) {
            *length = random.duration(*length / 2, *length * 3 / 2);
        }
    }
}

/// Lets power failures lose random unsynced data, or all of it, instead of what the record lists.
/// Those lists name files and offsets, which the new code may not have.
fn redraw_losses(scenario: &mut Scenario, random: &mut Stream) {
    let survival =
        if random.one_in(2) { Probability::NEVER } else { DiskOptions::default().survival };
    for scheduled in &mut scenario.faults {
        if let ConcreteFault::PowerFailure(failure) = &mut scheduled.fault
            && std::mem::take(&mut failure.loses).iter().any(|(_, losses)| !losses.is_empty())
        {
            scenario.disk.survival = survival;
        }
    }
}

/// Moves some fates, the listed losses or delays of single messages, to nearby messages. A fate
/// names its message by a number, which grows with each message that new code sends before it.
fn renumber_fates(scenario: &mut Scenario, random: &mut Stream) {
    for fate in &mut scenario.network.fates {
        if random.one_in(2) {
            fate.number = fate.number.saturating_add_signed(random_distance(random) as i64);
        }
    }
}

#[cfg(test)]
mod tests {
    use elara_systems::SYSTEMS;

    use super::*;
    use crate::trials::TrialBudget;

    #[test]
    fn a_fault_before_an_operation_is_moved_into_it() {
        let json = br#"{ "elara": 1, "name": "a", "system": { "kind": "lsm-store" },
            "cluster": { "nodes": 1 },
            "network": { "delay": "1ms" }, "faults": [{ "at": "10ms", "pause": "n1" }],
            "duration": "1s",
            "workload": { "clients": [{ "count": 1 }],
                "script": [{ "client": 0, "at": "20ms", "do": "read", "key": 0 }] } }"#;
        let system = SYSTEMS.iter().find(|system| system.description.name == "lsm-store").unwrap();
        let systems = std::slice::from_ref(&system.description);
        let record = ScenarioFile::parse(systems, "a", json, &[]).unwrap();

        let delays = Trials::scope(system, None, TrialBudget::until(&|| false), |trials| {
            let around = Neighbourhood::new(trials, &record, "linearizability");
            let delays = (0..5).filter_map(|turn| around.scan(turn)).map(|moved| {
                moved.faults[0].at.since(moved.workload.script.unwrap()[0].at).as_micros()
            });
            delays.collect::<Vec<_>>()
        });

        let delays = delays.unwrap();
        assert!(delays.contains(&500) && delays.contains(&1_500), "{delays:?}");
    }
}
