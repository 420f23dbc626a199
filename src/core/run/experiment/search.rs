//! The kind of search that a seed gets, and the kinds that a scenario's settings rule out.
//!
//! Some bugs show in only one kind of search. A sweep or a test that lacks it passes like any
//! other, so it must say what it has left out.
//!
//! A run is *timed* if its faults come at random times, and *stepped* if a scheduler picks each
//! next message or timer. That scheduler aims at frequent changes of leader (*leader churn*), takes
//! a random *walk*, or plays short *episodes*.
//!
//! Each of the three has a quarter of the seeds that may be stepped, and timed runs have the rest.
//! On ordered links, leader churn also gets the share of episodes. If the nodes have actions, three
//! quarters walk. A seed that keeps the full size of its scenario is never stepped.

use elara_base::trace::FaultKind;
use elara_scenario::Scenario;
use elara_simulation::steps::strategy::StepStrategy;
use elara_simulation::world::nemesis::Nemesis;
use elara_simulation::world::nemesis::swarm::{AllowedFaults, StepFaults, stream_of};

use crate::experiment::allowed_faults;
use crate::experiment::size::{keeps_full_size, key_that_needs_full_size};
use crate::exposure::Search;
use crate::untested::{Omission, Part, Reason};

/// The scenario keys that a bad network and stepped runs override.
const LINK_KEYS: [&str; 5] =
    ["network.delay", "network.loss", "network.duplication", "network.corruption", "network.links"];
/// The other keys that have no effect in a stepped run.
const TIMED_KEYS: [&str; 4] =
    ["workload.think", "workload.eager", "workload.timeout", "network.client-delay"];

/// In a larger cluster, a few elections would use up all steps of a run.
const STEPPED_NODES_MAX: usize = 9;

/// Usually leader churn, episodes, a random walk and timed faults each get a quarter of the seeds.
/// If the nodes have actions, only one seed in this many is split like that. The others get a walk.
const USUAL_SHARES_ONE_IN: u64 = 3;

/// Why a scenario has no stepped runs.
pub(super) enum StepObstacle {
    /// Its host cannot be stepped, or it has only one node.
    Nodes,
    /// A setting.
    Setting(Reason),
}

/// Decides whether this seed's run is *stepped*: a scheduler picks each next message or timer.
/// Returns the strategy of that scheduler, or `None` for a run with timed faults.
pub(super) fn draw(
    scenario: &Scenario,
    allowed: &AllowedFaults,
    seed: u64,
) -> Option<StepStrategy> {
    let has_fixed_times = TIMED_KEYS.iter().any(|key| scenario.is_fixed(key));
    if has_fixed_links(scenario) || has_fixed_times || keeps_full_size(scenario, seed) {
        return None;
    }
    let faults = step_faults(scenario, allowed).ok()?;

    // Only a random walk combines actions with each other, so it then gets most of the seeds.
    if scenario.system.description.has_actions()
        && !stream_of(seed, "more walks").one_in(USUAL_SHARES_ONE_IN)
    {
        return Some(StepStrategy::walk(seed, faults));
    }

    let stream = &mut stream_of(seed, "steps or times");
    if stream.one_in(2) {
        // Where episodes are impossible, leader churn gets their share.
        if stream.one_in(2)
            && let Some(episodes) = StepStrategy::episodes(seed, faults)
        {
            return Some(episodes);
        }
        return Some(StepStrategy::leader_churn(seed, faults));
    }
    let is_timed = stream.one_in(2);
    if is_timed { None } else { Some(StepStrategy::walk(seed, faults)) }
}

/// The faults of a stepped run, if the system must survive any order of messages and timers.
pub(super) fn step_faults(
    scenario: &Scenario,
    allowed: &AllowedFaults,
) -> Result<StepFaults, StepObstacle> {
    let nodes = scenario.cluster.size();
    if !scenario.host().can_be_stepped() || nodes <= 1 {
        return Err(StepObstacle::Nodes);
    }
    if nodes > STEPPED_NODES_MAX {
        return Err(StepObstacle::Setting(Reason::TooManyNodes(STEPPED_NODES_MAX)));
    }

    allowed.in_steps().ok_or(StepObstacle::Setting(Reason::NoPartitionAndPause))
}

/// Whether seeds must keep a setting of the links, such as their delay or their loss.
pub(super) fn has_fixed_links(scenario: &Scenario) -> bool {
    LINK_KEYS.iter().any(|key| scenario.is_fixed(key))
}

/// The kinds of search that the settings keep the swarm from, such as stepped runs of more than 9
/// nodes. Empty if the scenario has no swarm.
#[must_use]
pub fn searches_off(scenario: &Scenario) -> Vec<Omission> {
    let Nemesis::Swarm(entries) = &scenario.nemesis else { return Vec::new() };
    let Ok(allowed) = allowed_faults(scenario, entries) else { return Vec::new() };

    let mut omissions: Vec<Omission> = Vec::new();
    for (search, reason) in obstacles(scenario, &allowed) {
        let Some(reason) = reason else { continue };
        match omissions.iter_mut().find(|known| known.reason == reason) {
            Some(known) => known.parts.push(search),
            None => omissions.push(Omission { parts: vec![search], reason }),
        }
    }
    omissions
}

/// The searches that suit these nodes, each with the reason why it is off, if it is.
fn obstacles(scenario: &Scenario, allowed: &AllowedFaults) -> Vec<(Part, Option<Reason>)> {
    let timing_reason = key_that_needs_full_size(scenario).map(Reason::NeedsTiming);
    let network_reason = timing_reason.clone().or_else(|| fixed_key_reason(scenario, &LINK_KEYS));

    let mut searches = Vec::new();
    match step_faults(scenario, allowed) {
        Err(StepObstacle::Nodes) => {}
        Err(StepObstacle::Setting(reason)) => searches.push((Part::SteppedRuns, Some(reason))),
        Ok(_) => {
            let obstacle = network_reason.clone().or(fixed_key_reason(scenario, &TIMED_KEYS));
            let is_restart = |kind| matches!(kind, FaultKind::Crash | FaultKind::PowerFailure);
            let has_restarts = obstacle.is_none() && allowed.kinds().any(is_restart);

            // A restart can interrupt only a disk operation that takes time. A stepped run gives it
            // some, unless the key is fixed.
            if has_restarts && scenario.disk.access.upper_bound().is_zero() {
                let reason = fixed_key_reason(scenario, &["disk.access"]);
                searches.push((Part::RestartsBetweenWrites, reason));
            }
            if has_restarts && scenario.disk.sync.upper_bound().is_zero() {
                let reason = fixed_key_reason(scenario, &["disk.sync"]);
                searches.push((Part::RestartsDuringFsync, reason));
            }
            searches.push((Part::SteppedRuns, obstacle));
        }
    }

    if allowed.allows_partitions_at_elections() {
        searches.push((Part::PartitionsAtElections, timing_reason));
    }
    if allowed.allows_bad_network() {
        searches.push((Part::Search(Search::BadNetwork), network_reason));
    }
    searches
}

/// The first of these keys that seeds may not change.
fn fixed_key_reason(scenario: &Scenario, keys: &[&'static str]) -> Option<Reason> {
    keys.iter().copied().find(|key| scenario.is_fixed(key)).map(Reason::Fixed)
}
