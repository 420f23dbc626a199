//! Randomizes the environment of real servers: the network, disk and workload settings that a
//! scenario leaves unset.
//!
//! No single setting shows all bugs. With even latencies no replica lags, and a distant client is
//! too late to notice one that does. With few keys the next write hides a lost one, and with many
//! nothing conflicts.
//!
//! Each `draw_` function returns a phrase for the report if it has one. A value that it lists twice
//! is twice as likely. A client's *think time* is its pause between two operations.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Stream;
use elara_scenario::{Scenario, duration_text};
use elara_simulation::world::nemesis::swarm::stream_of;
use elara_workloads::bank::BANK;
use elara_workloads::commands::COMMANDS;

use crate::experiment::size::{Change, depends_on_its_size};

/// Clients are fast enough for about this many operations within `duration`.
const OPERATIONS_MIN: u32 = 40;

/// Only a client group of at most this size is multiplied.
const SMALL_GROUP_MAX: u32 = 5;

/// The request rate is low if operations, of all clients together, are at least this far apart.
const LOW_RATE_GAP: Duration = Duration::from_millis(50);

/// The spread of a log-normal delay with a long tail, in thousandths.
const LONG_TAIL_SIGMA: u32 = 1_500;

/// One seed in this many leaves the files of the set-up unsynced.
const UNSYNCED_SETUP_ONE_IN: u64 = 8;
/// One seed in this many has no [`draw_eager_clients`].
const STEADY_CLIENTS_ONE_IN: u64 = 8;
/// One seed in this many has no [`draw_longer_timeout`].
const SHORT_TIMEOUT_ONE_IN: u64 = 4;

/// The changes to the machines, each with the scenario key that it sets.
const MACHINE_CHANGES: [(&str, Change); 4] = [
    ("setup-synced", draw_setup_sync),
    ("network.delay", draw_link_delay),
    ("network.client-delay", draw_client_delay),
    ("disk.sync", draw_sync_latency),
];
/// The changes to the workload. Their order matters: later changes read earlier results.
const WORKLOAD_CHANGES: [(&str, Change); 7] = [
    ("clients.count", draw_client_count),
    ("workload.think", draw_request_rate),
    ("workload.eager", draw_eager_clients),
    ("duration", draw_longer_duration),
    ("workload.keys", draw_key_count),
    ("workload.operations", draw_operation_mix),
    ("workload.timeout", draw_longer_timeout),
];

/// Whether each seed may choose its own value for this scenario key, such as `disk.sync`. That
/// needs a scenario of real servers that leaves the key unset and does not depend on its value.
pub(super) fn may_randomize(scenario: &Scenario, key: &str) -> bool {
    let is_unset =
        scenario.system.deployment.as_ref().is_some_and(|servers| servers.drawn.contains(&key));
    let depends_on_timing = scenario.service_level.is_some() || !scenario.network.fates.is_empty();
    if !is_unset || depends_on_timing || scenario.is_fixed(key) {
        return false;
    }

    let is_machine_key = MACHINE_CHANGES.iter().any(|(other, _)| *other == key);
    let may_change_workload = scenario.workload.kind != Some(COMMANDS)
        && scenario.workload.limit.is_none()
        && !depends_on_its_size(scenario);
    is_machine_key || may_change_workload
}

/// Randomizes the unset keys. Returns a description of each change, for the report.
pub(super) fn draw(scenario: &mut Scenario, seed: u64) -> Vec<String> {
    let mut changes = Vec::new();
    for (key, change) in MACHINE_CHANGES.iter().chain(&WORKLOAD_CHANGES) {
        if may_randomize(scenario, key) {
            changes.extend(change(scenario, &mut stream_of(seed, key)));
        }
    }
    changes
}

/// In most seeds, makes all files durable at the end of the set-up. Many servers do not sync the
/// files of their first start. That is worth one report, but would end most runs at their first
/// power failure.
fn draw_setup_sync(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let is_synced = !stream.one_in(UNSYNCED_SETUP_ONE_IN);
    scenario.system.deployment.as_mut()?.is_setup_synced = is_synced;
    (!is_synced).then(|| "no sync after the set-up".to_owned())
}

fn has_replicas(scenario: &Scenario) -> bool {
    scenario.cluster.first_kind().count() > 1
}

/// Picks the delay of the links: the default, long and even, or short with a long tail.
fn draw_link_delay(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    // Replicas may be in different cities, but an application is near its database.
    let may_be_far = has_replicas(scenario) && scenario.cluster.kinds.len() == 1;
    // The median and the spread of a log-normal delay. `sigma` is in thousandths.
    let (micros, sigma) = match stream.below(5) {
        0 => return None,
        1 | 2 if may_be_far => (stream.one_of(&[10_000, 20_000, 40_000]), 200),
        _ => (stream.one_of(&[200, 500]), LONG_TAIL_SIGMA),
    };

    let median = Duration::from_micros(micros);
    scenario.network.link.delay = Distribution::LogNormal { median, sigma };
    let tail = if sigma == LONG_TAIL_SIGMA { " with a long tail" } else { "" };
    Some(format!("delays of about {}{tail}", duration_text(median)))
}

/// Puts the clients next to the servers in most seeds, and whenever the servers are far apart. It
/// does nothing if the seed may not choose `network.delay`.
fn draw_client_delay(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let is_far = scenario.network.link.delay.typical() >= Duration::from_millis(10);
    if !may_randomize(scenario, "network.delay") || (stream.one_in(3) && !is_far) {
        return None;
    }

    scenario.network.client_delay = Some(Distribution::Constant(Duration::from_micros(50)));
    Some("clients next to the servers".to_owned())
}

/// Picks the duration of an fsync: unchanged (`None`), or log-normal with a median of 1 or 5 ms.
/// `sigma` is the spread, in thousandths.
fn draw_sync_latency(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let (millis, sigma) = stream.one_of(&[None, Some((1, LONG_TAIL_SIGMA)), Some((5, 700))])?;
    scenario.disk.sync = Distribution::LogNormal { median: Duration::from_millis(millis), sigma };
    Some(format!("syncs of about {millis}ms with a long tail"))
}

/// May double or triple a small first group of clients, so that each replica handles concurrent
/// requests.
fn draw_client_count(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let factor = stream.one_of(&[1, 2, 3]);
    // If the command uses the client's number, the set-up may support only the stated clients.
    let is_numbered = scenario.system.deployment.as_ref()?.client.run.contains("{number}");
    let can_grow = has_replicas(scenario) && factor > 1 && !is_numbered;
    let group = scenario.workload.clients.first_mut()?;
    if !can_grow || group.count > SMALL_GROUP_MAX {
        return None;
    }

    group.count *= factor;
    Some(format!("{} clients", group.count))
}

/// Picks the request rate. Operations dominate the cost of a run, and most bugs need few. The
/// highest rates are left out under eventual consistency, where a backlog could outlast `recovery`,
/// or if clients read a whole set, which keeps growing.
fn draw_request_rate(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let is_eventual = scenario.has_eventual_level();
    let reads_all = scenario.workload.kind.is_some_and(|kind| kind.reads_every_node);

    // The time between two operations of all clients together, in milliseconds.
    let gaps: &[u64] = if is_eventual || reads_all {
        &[32, 125, 125, 250]
    } else if has_replicas(scenario) {
        &[16, 32, 125, 125, 125, 125, 250, 250]
    } else {
        &[8, 32, 64, 125]
    };
    let gap = Duration::from_millis(stream.one_of(gaps)).min(scenario.duration / OPERATIONS_MIN);
    // `groups` has one item for each client.
    let think = gap * scenario.workload.groups().count() as u32;
    if think.is_zero() {
        return None;
    }

    scenario.workload.think = Distribution::Exponential(think);
    Some(format!("clients that think for {}", duration_text(think)))
}

/// In most seeds, lets clients skip their think time around faults and elections.
pub(super) fn draw_eager_clients(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    // A stated rate is kept.
    let may_change_rate =
        scenario.system.deployment.is_none() || may_randomize(scenario, "workload.think");
    if !may_change_rate || stream.one_in(STEADY_CLIENTS_ONE_IN) {
        return None;
    }

    scenario.workload.eager = true;
    Some("eager clients".to_owned())
}

/// Picks the number of keys. It does not grow if there is a set-up, which may create a row per key.
/// It stays small enough for clients to revisit keys, or no compare-and-set would succeed.
fn draw_key_count(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let servers = scenario.system.deployment.as_ref()?;
    let has_setup =
        servers.setup.is_some() || servers.servers.iter().any(|kind| kind.setup.is_some());
    let workload = &mut scenario.workload;
    if workload.kind.is_none_or(|kind| kind.keys == 0 || kind == BANK) {
        return None;
    }

    let operations_per_client =
        scenario.duration.as_micros() / workload.think.typical().as_micros().max(1);
    let keys_max = if has_setup { 0 } else { (operations_per_client / 8).min(16) as u64 };
    let keys_min = if workload.writes_per_key.is_some() { 2 } else { 1 };
    workload.keys =
        stream.one_of(&[keys_min, keys_min, workload.keys, workload.keys.max(keys_max)]);
    Some(elara_base::words::count_of(workload.keys, "key"))
}

/// In half of the seeds, triples the weight of one kind of operation, such as `read`. All others
/// still occur. Returns a phrase for the report, or `None` if nothing has changed.
pub(super) fn draw_operation_mix(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let operations = &mut scenario.workload.operations;
    if operations.len() < 2 || stream.one_in(2) {
        return None;
    }

    let index = stream.below(operations.len() as u64) as usize;
    let (function, weight) = &mut operations[index];
    if !(1..=1_000).contains(weight) {
        return None;
    }

    *weight *= 3;
    Some(format!("three times the weight for {function}"))
}

/// Lengthens the client timeout in most seeds. A client that times out must be restarted, and its
/// late answer is never checked.
fn draw_longer_timeout(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    if stream.one_in(SHORT_TIMEOUT_ONE_IN) {
        return None;
    }

    scenario.workload.timeout *= 4;
    Some(format!("a timeout of {}", duration_text(scenario.workload.timeout)))
}

/// Lengthens a run with a low request rate, to get more faults out of one start of the servers. It
/// returns no phrase for the report, because `draw_swarm` reports the final duration.
fn draw_longer_duration(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    // `groups` has one item for each client.
    let clients = scenario.workload.groups().count() as u32;
    let has_low_rate = scenario.workload.think.typical() >= clients * LOW_RATE_GAP;
    if has_low_rate {
        scenario.duration *= stream.one_of(&[2, 4]);
    }
    None
}
