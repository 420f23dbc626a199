//! The kinds of search that a scenario's settings rule out.
//!
//! Some bugs show in only one kind of search. A sweep or a test that lacks it passes like any
//! other, so it must say what it has left out.

use elara_base::trace::FaultKind;
use elara_base::words::join_list;
use elara_scenario::Scenario;
use elara_simulation::world::nemesis::Nemesis;
use elara_simulation::world::nemesis::swarm::Swarm;

use crate::nemesis::size::key_that_needs_full_size;
use crate::nemesis::{LINK_KEYS, TIMED_KEYS, swarm_of};

/// A sentence for each setting that keeps the swarm from a kind of search, such as `stepped runs
/// are off, because the cluster has more than 9 nodes`. Empty if the scenario has no swarm.
#[must_use]
pub fn searches_off(scenario: &Scenario) -> Vec<String> {
    let Nemesis::Swarm(entries) = &scenario.nemesis else { return Vec::new() };
    // The seed decides only which of the allowed searches a run gets.
    let Ok(swarm) = swarm_of(scenario, entries, 0) else { return Vec::new() };

    let mut by_reason: Vec<(String, Vec<String>)> = Vec::new();
    for (search, reason) in obstacles(scenario, &swarm) {
        let Some(reason) = reason else { continue };
        match by_reason.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, searches)) => searches.push(search.to_owned()),
            None => by_reason.push((reason, vec![search.to_owned()])),
        }
    }

    let sentence =
        |(reason, searches)| format!("{} are off, because {reason}", join_list(searches));
    by_reason.into_iter().map(sentence).collect()
}

/// The searches that suit these nodes, each with the reason why it is off, if it is.
fn obstacles(scenario: &Scenario, swarm: &Swarm) -> Vec<(&'static str, Option<String>)> {
    let own_timing =
        key_that_needs_full_size(scenario).map(|key| format!("the scenario has `{key}`"));
    let own_network = own_timing.clone().or_else(|| fixed(scenario, &LINK_KEYS));

    let mut searches = Vec::new();
    if swarm.could_step() {
        let obstacle =
            swarm.obstacle_to_steps().or(own_network.clone()).or(fixed(scenario, &TIMED_KEYS));
        let is_restart = |kind| matches!(kind, FaultKind::Crash | FaultKind::PowerFailure);
        if obstacle.is_none() && swarm.possible_kinds().any(is_restart) {
            let disk = &scenario.disk;
            if disk.access.upper_bound().is_zero() {
                searches.push(("restarts between two writes", fixed(scenario, &["disk.access"])));
            }
            if disk.sync.upper_bound().is_zero() {
                searches.push(("restarts during an fsync", fixed(scenario, &["disk.sync"])));
            }
        }
        searches.push(("stepped runs", obstacle));
    }
    if swarm.allows_partitions_at_elections() {
        searches.push(("partitions at each election", own_timing));
    }
    if swarm.allows_bad_network() {
        searches.push(("runs on a bad network", own_network));
    }
    searches
}

/// Names the first of these keys that seeds may not change, and says how to let them.
fn fixed(scenario: &Scenario, keys: &[&str]) -> Option<String> {
    let key = keys.iter().find(|key| scenario.is_fixed(key))?;
    Some(format!(
        "`{key}` is fixed for all seeds; state its value only in the scenario file, and not with \
         `set`, `--vary` or `fixed`"
    ))
}

/// A sentence for each common kind of fault that the swarm of a user's cluster lacks because the
/// cluster does not claim to survive it, with the call that adds it.
#[must_use]
pub fn faults_off(scenario: &Scenario) -> Vec<String> {
    const COMMON: [(&str, &str, &str); 7] = [
        ("partition", "partitions", "Partition"),
        ("link", "bad links", "Link"),
        ("pause", "pauses", "Pause"),
        ("crash", "crashes", "Crash"),
        ("power-failure", "power failures", "PowerFailure"),
        ("clock-step", "clock skew", "ClockSkew"),
        ("sync-failure", "disk errors", "DiskError"),
    ];

    let system = scenario.system.description;
    if !system.is_built_by_user() || scenario.nemesis != Nemesis::Swarm(Vec::new()) {
        return Vec::new();
    }

    let mut sentences = Vec::new();
    let missing = COMMON.iter().filter(|(kind, ..)| !system.survives.contains(kind));
    let (nouns, variants): (Vec<_>, Vec<_>) =
        missing.map(|(_, noun, variant)| ((*noun).to_owned(), format!("Fault::{variant}"))).unzip();
    if !nouns.is_empty() {
        sentences.push(format!("{}: add `.survives([{}])`", join_list(nouns), variants.join(", ")));
    }
    if !system.tolerates_losses() && scenario.cluster.members().len() > 1 {
        sentences.push("nodes that are lost for good: add `.may_lose(..)`".to_owned());
    }
    sentences
}
