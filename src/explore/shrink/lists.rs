//! Removes items from a scenario's lists, except operations: patterns that are off, faults, fates
//! of messages, clients and nodes.

use std::time::Duration;

use elara_base::primitives::ids::ClientId;
use elara_scenario::Scenario;
use elara_simulation::client::workload::Routing;
use elara_simulation::world::network::fates::LinkEnd;

use crate::shrink::node_removal::{map_link_ends, without_node};
use crate::shrink::{ScenarioEdit, Shrinker, edit};

/// Removes the faults that the failure does not need.
pub(super) fn remove_faults(shrinker: &mut Shrinker<'_>) -> bool {
    let all = shrinker.best().faults.clone();
    shrinker.minimize(all.len(), |scenario, kept| {
        scenario.faults = kept.iter().map(|&index| all[index].clone()).collect();
    })
}

/// The same for the faults of the nemesis alone.
pub(super) fn remove_random_faults(shrinker: &mut Shrinker<'_>) -> bool {
    let faults = shrinker.best().faults.iter().cloned();
    let (random, stated): (Vec<_>, Vec<_>) = faults.partition(|fault| fault.can_be_held_back);
    shrinker.minimize(random.len(), |scenario, kept| {
        let kept = kept.iter().map(|&index| &random[index]);
        scenario.faults = stated.iter().chain(kept).cloned().collect();
    })
}

/// Switches patterns on again if the failure does not need them off.
pub(super) fn restore_patterns(shrinker: &mut Shrinker<'_>) -> bool {
    let all = shrinker.best().without.clone();
    shrinker.minimize(all.len(), |scenario, kept| {
        scenario.without = kept.iter().map(|&index| all[index].clone()).collect();
    })
}

/// Removes the explicit fates that the failure does not need.
pub(super) fn remove_fates(shrinker: &mut Shrinker<'_>) -> bool {
    let all = shrinker.best().network.fates.clone();
    shrinker.minimize(all.len(), |scenario, kept| {
        scenario.network.fates = kept.iter().map(|&index| all[index]).collect();
    })
}

/// Removes clients without operations, and merges pairs of clients.
pub(super) fn remove_clients(shrinker: &mut Shrinker<'_>) -> bool {
    let count = client_count(shrinker.best());
    let idle = (0..count).rev().map(|client| fallible_edit(move |it| without_client(it, client)));
    let merged = (1..count).rev().flat_map(|from| {
        (0..from).map(move |to| {
            fallible_edit(move |it| with_client_merged(it, from, to).map(with_extra_time))
        })
    });
    let changed = remove_idle_clients(shrinker) | shrinker.apply_all(idle.collect());
    // Merging tries each pair, which takes too long with many clients.
    let is_few = client_count(shrinker.best()) <= CLIENTS_MERGED_MAX;
    (is_few && shrinker.apply_all(merged.collect())) || changed
}

/// Removes all clients without operations at once.
pub(super) fn remove_idle_clients(shrinker: &mut Shrinker<'_>) -> bool {
    shrinker.apply_all(vec![edit(|scenario| {
        for client in (0..client_count(scenario)).rev() {
            if let Some(smaller) = without_client(scenario, client) {
                *scenario = smaller;
            }
        }
    })])
}

/// The maximal number of clients to merge.
const CLIENTS_MERGED_MAX: u32 = 8;
/// Added to the run after a node or a client is removed: clients may need redirects, or have more
/// to do. Later passes remove it again.
const EXTRA_TIME: Duration = Duration::from_secs(2);

fn fallible_edit(change: impl Fn(&Scenario) -> Option<Scenario> + Sync + 'static) -> ScenarioEdit {
    Box::new(change)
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
    // A client with a fixed node must not take what it has learned to another one, such as the
    // offset of its next poll.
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

/// Removes the nodes that the failure does not need. A system that elects leaders never shrinks to
/// two nodes, because both would have to be up.
pub(super) fn remove_nodes(shrinker: &mut Shrinker<'_>) -> bool {
    let elects_leaders = !shrinker.report().overview.leaders.is_empty();
    let nodes = |shrinker: &Shrinker<'_>| shrinker.best().cluster.nodes().collect::<Vec<_>>();
    let all = nodes(shrinker);
    // Pairs first, so that an odd number of voters stays odd.
    let pairs = all.iter().rev().filter(|_| !elects_leaders || all.len() != 4).flat_map(|&one| {
        let others = all.iter().rev().filter(move |&&other| other < one);
        others.flat_map(move |&other| {
            also_with_extra_time(move |it| without_node(&without_node(it, one)?, other))
        })
    });
    let changed = shrinker.apply_first(&pairs.collect::<Vec<_>>());
    let all = nodes(shrinker);
    let single = all.iter().rev().filter(|_| !elects_leaders || all.len() != 3);
    let single = single.flat_map(|&node| also_with_extra_time(move |it| without_node(it, node)));
    shrinker.apply_first(&single.collect::<Vec<_>>()) || changed
}

/// The edit, and the same edit with extra time.
fn also_with_extra_time(
    change: impl Fn(&Scenario) -> Option<Scenario> + Copy + Sync + 'static,
) -> [ScenarioEdit; 2] {
    [fallible_edit(change), fallible_edit(move |it| change(it).map(with_extra_time))]
}

fn with_extra_time(mut scenario: Scenario) -> Scenario {
    scenario.duration += EXTRA_TIME;
    scenario
}
