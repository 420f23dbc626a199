//! Removes faults, fates of messages, and clients from a scenario.

use std::time::Duration;

use elara_base::primitives::ids::ClientId;
use elara_scenario::Scenario;
use elara_simulation::client::workload::Routing;
use elara_simulation::world::network::fates::LinkEnd;

use crate::shrink::nodes::map_link_ends;
use crate::shrink::{ScenarioEdit, Shrinker};

/// The maximal number of clients to merge. Merging tries each pair, which takes too long with more.
const CLIENTS_MERGED_MAX: u32 = 8;
/// Added to the run after a node or a client is removed: clients may need redirects, or have more
/// to do. Later passes remove it again.
const EXTRA_TIME: Duration = Duration::from_secs(2);

/// Removes the faults that the failure does not need. Returns whether it removed any.
pub(super) fn remove_faults(shrinker: &mut Shrinker<'_>) -> bool {
    let all = shrinker.best().faults.clone();
    shrinker.minimize(&all, |scenario, kept| scenario.faults = kept)
}

/// Removes the randomly generated faults that the failure does not need, and returns whether it
/// removed any. The faults that the scenario's author wrote stay.
pub(super) fn remove_random_faults(shrinker: &mut Shrinker<'_>) -> bool {
    let faults = shrinker.best().faults.iter().cloned();
    let (random, stated): (Vec<_>, Vec<_>) = faults.partition(|fault| fault.can_be_held_back);
    shrinker.minimize(&random, |scenario, kept| scenario.faults = [stated.clone(), kept].concat())
}

/// Removes the listed losses, delays and other fates of single messages that the failure does not
/// need. Returns whether it removed any.
pub(super) fn remove_fates(shrinker: &mut Shrinker<'_>) -> bool {
    let all = shrinker.best().network.fates.clone();
    shrinker.minimize(&all, |scenario, kept| scenario.network.fates = kept)
}

/// Removes clients without operations, and merges pairs of clients. Returns whether fewer remain.
pub(super) fn remove_clients(shrinker: &mut Shrinker<'_>) -> bool {
    let count = client_count(shrinker.best());
    let idle = (0..count).rev().map(|client| -> ScenarioEdit {
        Box::new(move |scenario| without_client(scenario, client))
    });
    let changed = remove_idle_clients(shrinker) | shrinker.apply_all(idle.collect());
    if client_count(shrinker.best()) > CLIENTS_MERGED_MAX {
        return changed;
    }

    let mut merges: Vec<ScenarioEdit> = Vec::new();
    for from in (1..count).rev() {
        for to in 0..from {
            merges.push(Box::new(move |scenario| {
                with_client_merged(scenario, from, to).map(with_extra_time)
            }));
        }
    }
    shrinker.apply_all(merges) || changed
}

/// Removes all clients without operations at once. Returns whether that change was kept.
pub(super) fn remove_idle_clients(shrinker: &mut Shrinker<'_>) -> bool {
    shrinker.apply(|scenario| {
        for client in (0..client_count(scenario)).rev() {
            if let Some(smaller) = without_client(scenario, client) {
                *scenario = smaller;
            }
        }
    })
}

pub(super) fn client_count(scenario: &Scenario) -> u32 {
    scenario.workload.clients.iter().map(|group| group.count).sum()
}

/// The scenario without this client; `None` if the client has operations, or if operations are
/// random.
fn without_client(scenario: &Scenario, removed: u32) -> Option<Scenario> {
    let mut smaller = scenario.clone();
    let script = smaller.workload.script.as_mut()?;
    if script.iter().any(|entry| entry.client == removed) || removed >= client_count(scenario) {
        return None;
    }

    for entry in script.iter_mut().filter(|entry| entry.client > removed) {
        entry.client -= 1;
    }

    // Clients are numbered through all groups. Find the group that has this one.
    let mut end = 0;
    let groups = &mut smaller.workload.clients;
    let group = groups.iter_mut().find(|group| {
        end += group.count;
        removed < end
    })?;
    group.count -= 1;
    groups.retain(|group| group.count > 0);

    map_link_ends(&mut smaller, |link_end| match link_end {
        LinkEnd::Client(client) if client.0 == removed => None,
        LinkEnd::Client(client) if client.0 > removed => {
            Some(LinkEnd::Client(ClientId(client.0 - 1)))
        }
        other => Some(other),
    });
    Some(smaller)
}

/// Moves the operations of the client `from` to the client `to`, in time order, and removes `from`.
fn with_client_merged(scenario: &Scenario, from: u32, to: u32) -> Option<Scenario> {
    let mut merged = scenario.clone();
    let script = merged.workload.script.as_mut()?;
    if !script.iter().any(|entry| entry.client == from) || from >= client_count(scenario) {
        return None;
    }

    // A client with a fixed node must not carry its state, such as the offset of its next poll, to
    // another node.
    let mut entries = script.iter().filter(|entry| [from, to].contains(&entry.client));
    let node = entries.next()?.to;
    if scenario.workload.routing == Routing::Fixed && entries.any(|entry| entry.to != node) {
        return None;
    }

    for entry in script.iter_mut().filter(|entry| entry.client == from) {
        entry.client = to;
    }
    script.sort_by_key(|entry| entry.at);
    without_client(&merged, from)
}

pub(super) fn with_extra_time(mut scenario: Scenario) -> Scenario {
    scenario.duration += EXTRA_TIME;
    scenario
}
