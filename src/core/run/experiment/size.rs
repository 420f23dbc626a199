//! The size of a swarm's run. The scenario states the maximum, and most seeds draw less.
//!
//! Most bugs need a few operations and the right faults. Operations dominate a run's cost, so a
//! small run tries the same faults in much less time. It also reaches more edge cases: with
//! few nodes a majority depends on a single node, with few keys operations conflict, and with low
//! limits snapshots and merges happen all the time.
//!
//! A *swarm* is the random mix of faults that each seed chooses. A run is *stepped* if a scheduler
//! picks each message and timer; a random *walk* is one strategy of that scheduler.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Probability, Stream};
use elara_base::system::{OptionKind, OptionSchema, OptionValue};
use elara_scenario::{Scenario, duration_text};
use elara_simulation::client::workload::Routing;
use elara_simulation::steps::strategy::StepStrategy;
use elara_simulation::world::nemesis::swarm::stream_of;

use crate::experiment::environment::{draw_eager_clients, draw_operation_mix};

/// One seed in this many keeps the full size, for the bugs and the coverage points that need it.
/// These seeds take about a quarter of a sweep's time.
const FULL_SIZE_ONE_IN: u64 = 16;

/// One seed in this many has [`minimal_delays`].
const MINIMAL_DELAYS_ONE_IN: u64 = 4;

/// A limit of the system is halved at most this often, and a small one twice as often. Far below
/// its usual value, the extra work may outlast the system's timeouts.
const LIMIT_HALVINGS_MAX: u64 = 4;

/// A limit up to this value, such as a batch size, is often lowered to 1, so that a fault can come
/// between any two items.
const SMALL_LIMIT_MAX: u64 = 64;

/// A smaller run has time for about this many operations at least, so that its checkers have
/// something to check.
const OPERATIONS_MIN: u64 = 200;

/// A size limit is not lowered below this number of bytes.
const SIZE_LIMIT_MIN: u64 = 256;

/// The shortest time for faults: of simulated nodes, and of programs, whose timeouts are seconds.
const WINDOW_MIN: Duration = Duration::from_secs(5);
const PROGRAM_WINDOW_MIN: Duration = Duration::from_secs(30);

/// A change of the scenario. It returns a phrase if it has something to report.
pub(super) type Change = fn(&mut Scenario, &mut Stream) -> Option<String>;

/// A way to reduce a run: the name of its random stream, the keys that it changes, and the change.
type Reduction = (&'static str, &'static [&'static str], Change);

const NODES: Reduction = ("nodes", &["cluster.nodes"], fewer_nodes);
const CLIENTS: Reduction = ("clients", &["workload.clients"], fewer_clients);
const KEYS: Reduction = ("keys", &["workload.keys"], fewer_keys);
const MIX: Reduction = ("mix", &["workload.operations"], draw_operation_mix);
/// This reduction lists no keys, because it checks for each option whether that is fixed.
const LIMITS: Reduction = ("limits", &[], lower_limits);

const REDUCTIONS: [Reduction; 9] = [
    NODES,
    ("think", &["workload.think"], slower_clients),
    CLIENTS,
    ("duration", &["duration"], shorten_fault_window),
    KEYS,
    MIX,
    ("eager", &["workload.think", "workload.eager"], draw_eager_clients),
    LIMITS,
    ("delays", &["network.delay", "disk.sync"], minimal_delays),
];

/// The reductions of a stepped run, whose scheduler decides about times and rates.
const STEPPED_REDUCTIONS: [Reduction; 5] =
    [("nodes", &["cluster.nodes"], fewer_nodes_for_steps), CLIENTS, KEYS, MIX, LIMITS];

/// The reductions of a random walk, and of a run with episodes.
const WALK_REDUCTIONS: [Reduction; 6] =
    [NODES, CLIENTS, KEYS, MIX, LIMITS, ("losses", &["disk.survival"], lose_all_unsynced)];

/// Reduces the scenario at random, to fewer nodes, clients, keys and so on. Returns a phrase for
/// each change, such as `3 of 5 nodes`. `strategy` is set if a scheduler will pick each step of the
/// run.
pub(super) fn draw(
    scenario: &mut Scenario,
    seed: u64,
    strategy: Option<&StepStrategy>,
) -> Vec<String> {
    if keeps_full_size(scenario, seed) {
        return Vec::new();
    }

    let reductions: &[_] = match strategy {
        Some(strategy) if strategy.is_walk() || strategy.has_episodes() => &WALK_REDUCTIONS,
        // Membership changes make the cluster smaller by themselves, so all nodes are kept.
        Some(strategy) if strategy.reconfigures() => &STEPPED_REDUCTIONS[1..],
        Some(_) => &STEPPED_REDUCTIONS,
        None => &REDUCTIONS,
    };
    let mut changes = Vec::new();
    for (name, keys, reduce) in reductions {
        if !keys.iter().any(|key| scenario.is_fixed(key)) {
            changes.extend(reduce(scenario, &mut stream_of(seed, name)));
        }
    }

    // The scenario's required coverage points may be out of reach for a changed run.
    let is_changed = strategy.is_some() || !changes.is_empty();
    if is_changed && !scenario.coverage.is_empty() {
        scenario.coverage.clear();
        changes.push("no required coverage".to_owned());
    }
    changes
}

/// Whether this seed runs the scenario as large as it is stated.
pub(super) fn keeps_full_size(scenario: &Scenario, seed: u64) -> bool {
    depends_on_its_size(scenario) || stream_of(seed, "the size").one_in(FULL_SIZE_ONE_IN)
}

/// Whether the scenario names times, clients or rates that a smaller run may not have.
pub(super) fn depends_on_its_size(scenario: &Scenario) -> bool {
    key_that_needs_full_size(scenario).is_some()
}

/// The first key of the scenario that names times, clients or rates which a smaller run may lack.
pub(super) fn key_that_needs_full_size(scenario: &Scenario) -> Option<&'static str> {
    let keys = [
        ("faults", !scenario.faults.is_empty()),
        ("network.messages", !scenario.network.fates.is_empty()),
        ("workload.script", scenario.workload.script.is_some()),
        ("roles", !scenario.cluster.roles.is_empty()),
        ("workload.rate", scenario.workload.rate.is_some()),
        ("watch", scenario.watch.is_some()),
        ("service-level", scenario.service_level.is_some()),
        ("availability", scenario.availability.is_some()),
    ];
    keys.into_iter().find(|&(_, is_stated)| is_stated).map(|(key, _)| key)
}

/// Halves `value` a random number of times, from 0 to `halvings_max`, but not below `min`. `None`
/// if the result is not less than `value`.
fn halve_randomly(value: u64, halvings_max: u64, min: u64, stream: &mut Stream) -> Option<u64> {
    let halved = (value >> stream.below(halvings_max + 1)).max(min);
    (halved < value).then_some(halved)
}

/// The factor by which the run's expected number of operations exceeds `OPERATIONS_MIN`, and so may
/// still be reduced; at least 1.
fn surplus_factor(scenario: &Scenario) -> u64 {
    let workload = &scenario.workload;
    let think = workload.think.typical().max(Duration::from_millis(1));
    let per_client = (scenario.duration.as_nanos() / think.as_nanos()) as u64;
    // `groups` has one item for each client.
    let total = per_client.saturating_mul(workload.groups().count() as u64);
    (total / OPERATIONS_MIN).max(1)
}

/// Shrinks the cluster: to the system's minimum in half of the seeds, and otherwise to a random
/// size.
fn fewer_nodes(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    keep_nodes(scenario, |spare| {
        let is_smallest = stream.one_in(2);
        let extra = stream.below(spare + 1);
        if is_smallest { 0 } else { extra }
    })
}

/// Keeps the system's minimum of nodes plus a random even number, up to the stated size. Most bugs
/// show soonest on three nodes, and several need five. Four nodes find fewer bugs than either.
fn fewer_nodes_for_steps(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    keep_nodes(scenario, |spare| (2 * stream.below(spare.div_ceil(2) + 1)).min(spare))
}

/// Whether regions or options name nodes, so that the cluster must keep its size.
pub(super) fn has_named_nodes(scenario: &Scenario) -> bool {
    let names_nodes =
        |(_, value): &(_, _)| matches!(value, OptionValue::Node(_) | OptionValue::Nodes(_));
    !scenario.cluster.regions.is_empty() || scenario.system.options.iter().any(names_nodes)
}

/// Keeps the minimum number of nodes of each kind, plus `choose(spare)` of the `spare` others.
fn keep_nodes(scenario: &mut Scenario, mut choose: impl FnMut(u64) -> u64) -> Option<String> {
    if has_named_nodes(scenario) {
        return None;
    }

    let kinds = &scenario.system.description.kinds;
    let mut sizes = scenario.cluster.kind_sizes();
    let stated: usize = sizes.iter().sum();
    for (kind, size) in kinds.iter().zip(&mut sizes) {
        if kind.count_min < kind.count_max.min(*size) {
            let spare = (*size - kind.count_min) as u64;
            *size = kind.count_min + choose(spare) as usize;
        }
    }

    let size: usize = sizes.iter().sum();
    if size == stated {
        return None;
    }
    scenario.cluster = scenario.cluster.resized(&scenario.system.description, &sizes);
    Some(format!("{size} of {stated} nodes"))
}

/// Multiplies the clients' pause between operations by up to 16, as far as enough operations
/// remain. Returns a phrase for the report, or `None` if nothing has changed.
fn slower_clients(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let think = scenario.workload.think;
    if think.typical().is_zero() {
        return None;
    }

    let factor = stream.one_of(&[4, 8, 16]).min(surplus_factor(scenario)) as u32;
    if factor == 1 {
        return None;
    }

    scenario.workload.think = match think {
        Distribution::Constant(duration) => Distribution::Constant(duration * factor),
        Distribution::Uniform(low, high) => Distribution::Uniform(low * factor, high * factor),
        Distribution::Exponential(mean) => Distribution::Exponential(mean * factor),
        Distribution::LogNormal { .. } | Distribution::Pareto(_) => return None,
    };
    Some(format!("clients that think {factor} times as long"))
}

/// May halve each group of clients. A group keeps two, so that operations can overlap, or one per
/// node if each client talks only to its own node.
fn fewer_clients(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    let stated = scenario.workload.groups().count();
    let divisor = stream.one_of(&[1, 2]).min(surplus_factor(scenario)) as u32;
    for group in &mut scenario.workload.clients {
        let has_fixed_routing =
            group.routing.unwrap_or(scenario.workload.routing) == Routing::Fixed;
        let min = if has_fixed_routing { scenario.cluster.size().max(2) as u32 } else { 2 };
        group.count = group.count.div_ceil(divisor).max(min).min(group.count);
    }

    let count = scenario.workload.groups().count();
    (count < stated).then(|| format!("{count} of {stated} clients"))
}

/// May shorten the time in which faults happen to a half or a quarter. Returns a phrase for the
/// report, or `None` if this seed keeps the stated duration.
fn shorten_fault_window(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    const HALVINGS_MAX: u64 = 2;

    let stated = scenario.duration;
    let window_secs = stated.saturating_sub(scenario.calm).as_secs();

    // The window must stay long enough for the host, and for `OPERATIONS_MIN` operations.
    let host_min = if scenario.host().has_processes { PROGRAM_WINDOW_MIN } else { WINDOW_MIN };
    let min_secs = host_min.as_secs().max(window_secs / surplus_factor(scenario));

    let drawn_secs = halve_randomly(window_secs, HALVINGS_MAX, min_secs, stream)?;
    scenario.duration = scenario.calm + Duration::from_secs(drawn_secs);
    Some(format!("{} of {}", duration_text(scenario.duration), duration_text(stated)))
}

/// Halves the number of keys up to twice. Two remain, because a transaction or a transfer needs
/// them.
fn fewer_keys(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    const HALVINGS_MAX: u64 = 2;
    const KEYS_MIN: u64 = 2;

    let stated = scenario.workload.keys.min(scenario.system.description.keys_max);
    scenario.workload.keys = halve_randomly(stated, HALVINGS_MAX, KEYS_MIN, stream)?;
    Some(format!("{} of {stated} keys", scenario.workload.keys))
}

/// Lowers the options of the system that are limits or sizes.
fn lower_limits(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    lower_limits_where(scenario, stream, |_| true)
}

/// As [`lower_limits`], but only the options for which `may_lower` holds.
pub(super) fn lower_limits_where(
    scenario: &mut Scenario,
    stream: &mut Stream,
    may_lower: impl Fn(&OptionSchema) -> bool,
) -> Option<String> {
    let config = scenario.system.config(&[]).expect("only an unknown pattern is an error");
    let mut changes = Vec::new();
    for option in &scenario.system.description.options {
        let (to_value, min): (fn(u64) -> OptionValue, u64) = match option.kind {
            OptionKind::Limit(_) => (OptionValue::Count, 1),
            OptionKind::Size(_) => (OptionValue::Size, SIZE_LIMIT_MIN),
            _ => continue,
        };

        let stated = config.number(option.name);
        let halvings = LIMIT_HALVINGS_MAX * if stated <= SMALL_LIMIT_MAX { 2 } else { 1 };
        let Some(lower) = halve_randomly(stated, halvings, min, stream) else { continue };
        if !may_lower(option) || scenario.is_fixed(&format!("system.options.{}", option.name)) {
            continue;
        }

        scenario.system.options.retain(|(name, _)| name != option.name);
        scenario.system.options.push((option.name.to_owned(), to_value(lower)));
        changes.push(format!("{} {lower} of {stated}", option.name));
    }
    (!changes.is_empty()).then(|| changes.join(", "))
}

/// In some seeds, fixes uniform network and fsync delays at their minimum. Without jitter, nodes
/// run in lockstep, and a race that needs a fast answer gets one every time.
fn minimal_delays(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    if !stream.one_in(MINIMAL_DELAYS_ONE_IN) {
        return None;
    }

    let mut has_changed = false;
    for delay in [&mut scenario.network.link.delay, &mut scenario.disk.sync] {
        if let Distribution::Uniform(low, _) = *delay
            && !low.is_zero()
        {
            *delay = Distribution::Constant(low);
            has_changed = true;
        }
    }
    has_changed.then(|| "the shortest delays".to_owned())
}

/// In half of the seeds, a power failure loses all that is unsynced. A forgotten fsync then shows
/// at the first opportunity.
fn lose_all_unsynced(scenario: &mut Scenario, stream: &mut Stream) -> Option<String> {
    if stream.one_in(2) {
        return None;
    }

    scenario.disk.survival = Probability::default();
    Some("no unsynced data survives".to_owned())
}
