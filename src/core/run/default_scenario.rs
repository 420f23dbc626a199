//! The scenario of a cluster whose test names none: the full swarm, scaled to its timers.
//!
//! A fixed scenario suits only one order of magnitude. A run of 5 s is too short for an election
//! with timeouts of 10 s, and a delay of 5 ms stalls a protocol with timeouts of 2 ms. So the nodes
//! run briefly without faults, and all times are derived from the timers that they set. A further
//! run tests that guess, because nodes that count ticks may need far longer than their timers.

use std::slice;
use std::time::Duration;

use elara_base::system::SwarmKind;
use elara_checkers::{CheckerOptions, Checkers};
use elara_scenario::{ErrorLocation, Scenario, ScenarioError, ScenarioFile, duration_text};
use elara_simulation::Simulation;
use elara_simulation::inspection::NodeTimes;
use serde_json::{Value, json};

use crate::experiment::unused::undamaged_messages;
use crate::options::RunOptions;
use crate::setup::{simulation_options, system_config};
use crate::systems::{PlannedRun, System};

/// The times that are assumed for nodes that set no timer.
const USUAL_TIMES: NodeTimes = NodeTimes {
    shortest_timer: Duration::from_millis(50),
    longest_timer: Duration::from_millis(400),
    longest_timeout: Duration::from_millis(400),
    longest_wait: Duration::from_millis(400),
    first_reaction: Duration::ZERO,
};

/// The timeout is based on the longest timer, clamped to these multiples of the shortest. A longer
/// one is probably for background work, and a run that waited for it would consist of heartbeats.
const TIMEOUT_TICKS_MIN: u32 = 8;
const TIMEOUT_TICKS_MAX: u32 = 20;

/// The timeout is at most this long, unless the faults would then end before the shortest timer has
/// fired a few times. Beyond [`PERIOD_MAX`], the clients would pause longer than a scenario allows.
const USUAL_TIMEOUT_MAX: Duration = Duration::from_secs(200);
const PERIOD_MAX: Duration = Duration::from_secs(2 * 3_600);

/// The faults last for at most this many timeouts, however long the nodes' other timers are.
const DURATION_TIMEOUTS_MAX: u32 = 125;

/// The number of actions in the run that measures the timers under load.
const MEASURED_ACTIONS: usize = 16;

/// The share of messages that are lost, if the cluster survives bad links.
const LOSS: f64 = 0.01;

/// `recovery` lasts this many timeouts, and at least as long as [`RECOVERY_MIN`].
const RECOVERY_TIMEOUTS: u32 = 300;
const RECOVERY_MIN: Duration = Duration::from_secs(10);
/// It also lasts about this many times as long as the longest timer that a run waits for.
const RECOVERY_WAITS: u32 = 3;

/// If the first update succeeds after more timeouts than this, the timeout was guessed too short.
const FIRST_UPDATE_TIMEOUTS_MAX: u32 = 4;
/// The run that tests the guess waits at least this long for that update.
const FIRST_UPDATE_WAIT: Duration = Duration::from_secs(600);

/// The default scenario of a user's Rust nodes, with the changes that their builder states.
///
/// # Errors
/// If a change is invalid, or asks for messages to be corrupted.
pub fn default_scenario(system: &dyn System) -> Result<Scenario, ScenarioError> {
    let changes = &system.description().default_changes;

    // An idle cluster shows its timeouts best, but some timers are set only for a request.
    let idle = measure(system, changes, Load::None)?;
    let loaded = measure(system, changes, Load::Usual)?;
    let mut times = match (idle, loaded) {
        (Some(idle), Some(loaded)) if loaded.shortest_timer * 2 < idle.shortest_timer => {
            NodeTimes { shortest_timer: loaded.shortest_timer, ..idle }
        }
        (idle, loaded) => idle.or(loaded).unwrap_or(USUAL_TIMES),
    };
    for measured in idle.iter().chain(&loaded) {
        times.longest_timeout = times.longest_timeout.max(measured.longest_timeout);
        times.longest_wait = times.longest_wait.max(measured.longest_wait);
    }

    let mut calm = keys_for(system, times);
    calm["nemesis"] = json!([]);
    calm["network"]["loss"] = 0.into();
    calm["duration"] = duration_text(FIRST_UPDATE_WAIT.max(timeout_of(times) * 2)).into();
    let calm = parse(system, calm, &changes_of_nodes(changes))?;
    if let Some(first_update) = measuring_run(system, &calm, Simulation::measure_first_update)
        && first_update > timeout_of(times) * FIRST_UPDATE_TIMEOUTS_MAX
    {
        times.first_reaction = first_update;
    }

    let scenario = parse(system, keys_for(system, times), changes)?;
    match undamaged_messages(&scenario) {
        Some(omission) => {
            Err(ScenarioError::new(ErrorLocation::Code(scenario.name), &omission.to_string(), ""))
        }
        None => Ok(scenario),
    }
}

/// The keys of the scenario for nodes with these times.
fn keys_for(system: &dyn System, times: NodeTimes) -> Value {
    let survives_loss = system.description().survives.contains(&SwarmKind::Link);
    let loss = if survives_loss { LOSS } else { 0.0 };

    // The network and the disks are much faster than any timer. The clients' times and the phases
    // of the run are multiples of the timeout.
    let timeout = timeout_of(times);
    let delay = (rounded(times.shortest_timer) / 8).min(timeout / 80).max(Duration::from_micros(1));
    let between = |low, high| json!({ "uniform": [duration_text(low), duration_text(high)] });
    let recovery = (timeout * RECOVERY_TIMEOUTS).max(rounded(times.longest_wait * RECOVERY_WAITS));
    json!({
        "network": { "delay": between(delay / 10, delay), "loss": loss },
        "disk": { "sync": between(delay / 10, delay / 2) },
        "workload": {
            "think": { "exponential": duration_text(timeout / 2) },
            "timeout": duration_text(timeout),
            "retry": duration_text(timeout * 3 / 4),
            "backoff": duration_text(timeout / 16),
        },
        "nemesis": "swarm",
        "calm": duration_text(timeout * 5 / 4),
        "duration": duration_text((timeout * 25 / 2).max(time_for_timeouts(times))),
        "recovery": duration_text(recovery.max(RECOVERY_MIN)),
    })
}

/// The inputs of the run that is measured.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    None,
    /// The clients and the actions.
    Usual,
}

/// Runs the nodes briefly, on a network and disks that are faster than any timer. Returns the times
/// of the timers that they set, if they set any.
fn measure(
    system: &dyn System,
    changes: &[String],
    load: Load,
) -> Result<Option<NodeTimes>, ScenarioError> {
    let mut keys = json!({ "network": { "delay": "1us" }, "duration": "10m" });
    if load == Load::Usual && system.description().has_actions() {
        keys["faults"] = vec![json!({ "at": "0s", "action": "any" }); MEASURED_ACTIONS].into();
    }

    let mut scenario = parse(system, keys, &changes_of_nodes(changes))?;
    if load == Load::None {
        scenario.workload.clients.clear();
    }
    Ok(measuring_run(system, &scenario, Simulation::measure_times))
}

/// Passes a simulation without checkers to `measure`, in the surroundings of any other run. If this
/// machine cannot make the run, the result is `None`, and the real runs will report why.
fn measuring_run<T: Send>(
    system: &dyn System,
    scenario: &Scenario,
    measure: fn(Simulation) -> Option<T>,
) -> Option<T> {
    let config = &system_config(scenario, &[]).expect("no pattern is off");
    let options = &RunOptions::default();
    let seed = scenario.seed;
    let planned = PlannedRun {
        system,
        scenario,
        options,
        seed,
        config,
        fault_kinds: &[],
        is_measuring: true,
    };

    let mut result = None;
    let mut run = || {
        let options = simulation_options(system, scenario, config, options);
        let checkers = Checkers::new(CheckerOptions::new(scenario.cluster.size()));
        result = measure(Simulation::with_host(options, system.host(config.clone()), checkers));
        Ok(())
    };
    system.around_run(&planned, &mut run).ok()?;
    result
}

/// The changes that can alter the timers, and those that a promise of the cluster may need.
fn changes_of_nodes(changes: &[String]) -> Vec<String> {
    const PATHS: [&str; 4] = ["system.", "cluster.", "workload.kind", "workload.consistency"];

    let mut changes = changes.to_vec();
    changes.retain(|change| PATHS.iter().any(|path| change.starts_with(path)));
    changes
}

/// Completes the keys of a default scenario, and reads it with these changes. Its name is that of
/// the system, unless `keys` has one.
///
/// # Errors
/// If a change is invalid, or the statements of the system's builder do not fit together.
pub fn parse(
    system: &dyn System,
    mut keys: Value,
    changes: &[String],
) -> Result<Scenario, ScenarioError> {
    let description = system.description();
    let name = keys["name"].as_str().unwrap_or(description.name).to_owned();
    keys["elara"] = 1.into();
    keys["name"] = name.clone().into();

    let text = keys.to_string();
    let file = ScenarioFile::parse(slice::from_ref(description), &name, text.as_bytes(), changes);
    file.map(|file| file.scenario).map_err(|mut error| {
        // The user has never seen this text, so its lines mean nothing.
        if matches!(error.location, ErrorLocation::Line { .. }) {
            error.location = ErrorLocation::Code(name);
            error.excerpt = None;
        }
        error
    })
}

/// The time that the nodes need to react to a failure.
fn timeout_of(times: NodeTimes) -> Duration {
    let NodeTimes { shortest_timer, longest_timer, first_reaction, .. } = times;
    let bounded =
        longest_timer.clamp(shortest_timer * TIMEOUT_TICKS_MIN, shortest_timer * TIMEOUT_TICKS_MAX);
    let longest = USUAL_TIMEOUT_MAX.max(rounded(shortest_timer.min(PERIOD_MAX) / 2));
    let shortest = time_for_timeouts(times) / DURATION_TIMEOUTS_MAX;
    rounded(bounded.max(first_reaction).max(shortest)).clamp(Duration::from_micros(100), longest)
}

/// The time in which each timeout of the nodes can fire twice.
fn time_for_timeouts(times: NodeTimes) -> Duration {
    let timeout = times.longest_timeout.min(PERIOD_MAX);
    // Rounding may take off a third.
    rounded(timeout) * 3
}

/// The nearest of 1, 2 and 4 times a power of ten. A small edit of a timeout then rarely changes
/// the scenario, and with it the run of every seed.
fn rounded(time: Duration) -> Duration {
    let mut unit = Duration::from_nanos(1);
    loop {
        for (factor, limit) in [(1, unit * 3 / 2), (2, unit * 3), (4, unit * 7)] {
            if time < limit {
                return unit * factor;
            }
        }
        unit *= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_ignores_ticks_and_background_timers() {
        let millis = Duration::from_millis;
        for (shortest, longest, reaction, expected) in [
            (50, 300, 0, 400),
            // Only the first election shows how many ticks a timeout has.
            (1, 1, 230, 200),
            (100, 3_600_000, 0, 2_000),
            (2_000, 15_000, 11_000, 20_000),
            (3_600_000, 3_600_000, 3_600_000, 2_000_000),
        ] {
            let times = NodeTimes {
                shortest_timer: millis(shortest),
                longest_timer: millis(longest),
                longest_timeout: millis(shortest),
                longest_wait: millis(longest),
                first_reaction: millis(reaction),
            };
            assert_eq!(timeout_of(times), millis(expected), "{times:?}");
        }
    }
}
