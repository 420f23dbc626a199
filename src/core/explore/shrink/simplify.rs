//! Simplifies a scenario's properties. Each edit removes one kind of randomness, or one property
//! that the failure may not need. Large simplifications come first.

use std::time::Duration;

use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::nanos;
use elara_base::system::{OptionKind, OptionValue};
use elara_scenario::Scenario;
use elara_simulation::client::workload::{Routing, WorkloadOptions};
use elara_simulation::world::fault::{
    ClockFault, ConcreteFault, DiskFault, Intervention, LinkChange, MachineFault, PartitionMode,
    PartitionShape, ScheduledFault, Target,
};
use elara_simulation::world::options::{ClockOptions, CpuOptions, DiskOptions};

use crate::shrink::times::whole_millis;
use crate::shrink::{ScenarioEdit, Shrinker, edit, harsher};

/// The rates per million to which rare faults of messages are raised, the highest first.
const RAISED_RATES: [u64; 4] = [500_000, 300_000, 100_000, 30_000];

/// Tries to remove all randomness from the network and the machines at once, or else parts of it.
/// Returns whether the scenario changed.
pub(super) fn remove_randomness(shrinker: &mut Shrinker<'_>) -> bool {
    let changed = shrinker.apply_all(vec![
        edit(|scenario| {
            remove_loss(scenario);
            constant_network_delay(scenario);
            constant_disk_times(scenario);
            scenario.clock = ClockOptions::default();
        }),
        edit(remove_loss),
        edit(constant_network_delay),
    ]);
    // The loss rate of a liveness failure is never raised: on a lossier network, even correct nodes
    // may be stuck.
    let may_raise = !shrinker.violation().property.is_liveness();
    (may_raise && raise_loss(shrinker)) || changed
}

/// Raises the loss, duplication and corruption rates that the failure needs: a rare loss would need
/// a long run. Returns whether it raised any.
fn raise_loss(shrinker: &mut Shrinker<'_>) -> bool {
    let edits = RAISED_RATES.map(Probability::per_million).map(|raised| {
        edit(move |scenario| {
            let link = &mut scenario.network.link;
            for chance in [&mut link.loss, &mut link.duplication, &mut link.corruption] {
                if !chance.is_never() {
                    *chance = raised.max(*chance);
                }
            }
        })
    });
    shrinker.apply_first(&edits)
}

/// Simplifies network, disks, clocks, processors and workload. Returns whether anything changed.
pub(super) fn environment(shrinker: &mut Shrinker<'_>) -> bool {
    let regions = shrinker.best().network.regions.len();
    let changed = remove_randomness(shrinker);

    let mut edits = vec![
        edit(|scenario| scenario.network.regions.clear()),
        edit(|scenario| scenario.network.new_addresses = false),
        edit(|scenario| scenario.network.link.bandwidth = None),
        edit(|scenario| scenario.network.link.queue_bytes = None),
        edit(|scenario| {
            let DiskOptions { survival, tearing, file_system, .. } = scenario.disk;
            scenario.disk = DiskOptions { survival, tearing, ..DiskOptions::of(file_system) };
        }),
        edit(constant_disk_times),
        edit(|scenario| scenario.disk.tearing = Probability::NEVER),
        edit(|scenario| scenario.disk.survival = Probability::NEVER),
        edit(|scenario| scenario.clock = ClockOptions::default()),
        edit(|scenario| scenario.clock.drift_ppm = (0, 0)),
        edit(|scenario| scenario.clock.offset = (0, 0)),
        edit(|scenario| scenario.cpu.handler = CpuOptions::default().handler),
        edit(|scenario| scenario.heal_scope = None),
    ];
    for index in (0..regions).rev() {
        edits.push(edit(move |scenario| {
            if index < scenario.network.regions.len() {
                scenario.network.regions.remove(index);
            }
        }));
    }

    edits.push(edit_workload(reset_unused_settings));
    if !has_fixed_clients(shrinker.best()) {
        edits.extend(client_edits());
    }
    shrinker.apply_all(edits) || changed
}

/// Lowers the system's limits, so that two operations may be enough to reach one, instead of a
/// thousand. Returns whether it lowered any.
pub(super) fn lower_all_limits(shrinker: &mut Shrinker<'_>) -> bool {
    lower_limits(shrinker, Limits::All)
}

/// Lowers only the limits that differ from their default, because fewer operations may reach an
/// even lower one. Returns whether it lowered any.
pub(super) fn lower_custom_limits(shrinker: &mut Shrinker<'_>) -> bool {
    lower_limits(shrinker, Limits::Custom)
}

/// Gives each limit its original value again, unless the failure needs the lower one.
pub(super) fn restore_limits(shrinker: &mut Shrinker<'_>) {
    let limits = harsher::limits(shrinker.original, shrinker.best());
    let edits = limits.into_iter().filter(|(_, old, new)| new < old).map(|(limit, ..)| {
        let stated =
            shrinker.original.system.options.iter().find(|(name, _)| name == limit).cloned();
        edit(move |scenario| {
            scenario.system.options.retain(|(name, _)| name != limit);
            scenario.system.options.extend(stated.clone());
        })
    });
    shrinker.apply_all(edits.collect());
}

/// Some of the limits among a system's options.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Limits {
    All,
    /// Those that differ from their default.
    Custom,
}

/// Sets each of these limits to the lowest power of two with which the scenario still fails.
/// Returns whether it lowered any.
fn lower_limits(shrinker: &mut Shrinker<'_>, limits: Limits) -> bool {
    let mut changed = false;
    for option in shrinker.best().system.description.options.clone() {
        let (OptionKind::Limit(default) | OptionKind::Size(default)) = option.kind else {
            continue;
        };

        let config =
            shrinker.best().system.config(&[]).expect("only an unknown pattern is an error");
        let current = config.number(option.name);
        if current == default && limits == Limits::Custom {
            continue;
        }

        let mut edits = Vec::new();
        for count in (0..u64::BITS).map(|power| 1 << power).take_while(|&count| count < current) {
            edits.push(edit(move |scenario| {
                let value = match option.kind {
                    OptionKind::Size(_) => OptionValue::Size(count),
                    _ => OptionValue::Count(count),
                };
                scenario.system.options.retain(|(name, _)| name != option.name);
                scenario.system.options.push((option.name.to_owned(), value));
            }));
        }
        changed |= shrinker.apply_first(&edits);
    }
    changed
}

fn remove_loss(scenario: &mut Scenario) {
    for region in &mut scenario.network.regions {
        region.change.loss = None;
        region.change.duplication = None;
        region.change.corruption = None;
    }

    let link = &mut scenario.network.link;
    link.loss = Probability::NEVER;
    link.duplication = Probability::NEVER;
    link.corruption = Probability::NEVER;
}

fn constant_network_delay(scenario: &mut Scenario) {
    scenario.network.link.delay = constant(scenario.network.link.delay);
    for region in &mut scenario.network.regions {
        region.change.delay = region.change.delay.map(constant);
    }
}

fn constant_disk_times(scenario: &mut Scenario) {
    scenario.disk.access = constant(scenario.disk.access);
    scenario.disk.sync = constant(scenario.disk.sync);
}

fn edit_workload(change: fn(&mut WorkloadOptions)) -> ScenarioEdit {
    edit(move |scenario| change(&mut scenario.workload))
}

/// Resets the settings for random operations, if a script has replaced those.
fn reset_unused_settings(workload: &mut WorkloadOptions) {
    if workload.script.is_none() {
        return;
    }
    let defaults = workload.kind.map(WorkloadOptions::of_kind).unwrap_or_default();

    // Reset the mix of operations only if all of them are about keys. Otherwise the default mix
    // could name functions that the system does not have.
    let is_about_a_key = |(function, _): &(String, u32)| functions::is_about_a_key(function);
    if workload.kind.is_none() && workload.operations.iter().all(is_about_a_key) {
        workload.operations = defaults.operations;
    }

    workload.keys = defaults.keys;
    workload.writes_per_key = defaults.writes_per_key;
    workload.transaction_length = defaults.transaction_length;
    workload.think = defaults.think;
    workload.rate = defaults.rate;
    workload.limit = defaults.limit;
    workload.clients.iter_mut().for_each(|group| group.operations.clear());
}

/// Whether each client has a fixed node. Such clients make one attempt and always reach their node.
/// If they had less time, or were cut off, requests would fail for a new reason.
fn has_fixed_clients(scenario: &Scenario) -> bool {
    scenario.workload.routing == Routing::Fixed
}

/// Removes the regions, the targets and the time limits of clients.
fn client_edits() -> Vec<ScenarioEdit> {
    vec![
        edit_workload(|workload| workload.routing = WorkloadOptions::default().routing),
        edit_workload(|workload| {
            workload.clients.iter_mut().for_each(|group| group.routing = None);
        }),
        edit_workload(|workload| workload.clients.iter_mut().for_each(|group| group.near = None)),
        edit_workload(|workload| workload.timeout = WorkloadOptions::default().timeout),
        edit_workload(|workload| workload.retry = WorkloadOptions::default().retry),
        edit_workload(|workload| workload.backoff = WorkloadOptions::default().backoff),
    ]
}

/// Tries to make each fault shorter and plainer. Returns whether any has changed.
pub(super) fn faults(shrinker: &mut Shrinker<'_>) -> bool {
    let best = shrinker.best();
    let mut edits = Vec::new();
    for (index, scheduled) in best.faults.iter().enumerate() {
        edits.extend(duration_edits(index, scheduled));
        edits.extend(property_edits(index));

        // A partition with a complex shape may only need to isolate one node.
        if let ConcreteFault::Partition(partition) = &scheduled.fault
            && !has_fixed_clients(best)
            && !matches!(
                partition.shape,
                PartitionShape::Isolate(_) | PartitionShape::Sides(_) | PartitionShape::OneWay(..)
            )
        {
            for node in best.cluster.nodes() {
                edits.push(edit_fault(index, move |scheduled| {
                    if let ConcreteFault::Partition(partition) = &mut scheduled.fault {
                        partition.shape = PartitionShape::Isolate(Target::Node(node));
                    }
                }));
            }
        }
    }
    shrinker.apply_all(edits)
}

/// Makes all faults plain: constant delays, no second power failure, no flapping.
pub(super) fn plain_faults(scenario: &mut Scenario) {
    for ScheduledFault { fault, .. } in &mut scenario.faults {
        restart_after_constant_time(fault);
        single_power_failure(fault);
        plain_partition(fault);
    }
}

fn edit_fault(index: usize, change: impl Fn(&mut ScheduledFault) + Sync + 'static) -> ScenarioEdit {
    edit(move |scenario| {
        if let Some(fault) = scenario.faults.get_mut(index) {
            change(fault);
        }
    })
}

/// Edits that shorten a fault, the shortest first. Once one is kept, the others change nothing.
fn duration_edits(index: usize, scheduled: &ScheduledFault) -> Vec<ScenarioEdit> {
    let Some(lasts) = *length_of(&mut scheduled.clone()) else { return Vec::new() };
    let edits = [1, 2, 4, 6].map(|eighths| {
        let part = whole_millis(lasts * eighths / 8);
        edit_fault(index, move |scheduled| {
            let length = length_of(scheduled);
            if !part.is_zero() && *length == Some(lasts) {
                *length = Some(part);
            }
        })
    });
    edits.into()
}

/// How long a fault lasts, or by how much it delays its message.
const fn length_of(scheduled: &mut ScheduledFault) -> &mut Option<Duration> {
    match &mut scheduled.fault {
        ConcreteFault::Message(fault) => &mut fault.delay,
        _ => &mut scheduled.lasts,
    }
}

/// Edits that remove a fault's properties one by one, or make them constant.
fn property_edits(index: usize) -> Vec<ScenarioEdit> {
    let changes: [fn(&mut ConcreteFault); 7] = [
        never_restart,
        restart_after_constant_time,
        single_power_failure,
        remove_wait_for_unsynced_data,
        keep_main_effect,
        plain_partition,
        plain_reset,
    ];

    let mut edits: Vec<ScenarioEdit> = Vec::new();
    for change in changes {
        edits.push(edit_fault(index, move |scheduled| change(&mut scheduled.fault)));
    }
    for keep_one in DISK_EDITS {
        edits.push(edit_fault(index, move |scheduled| {
            if let ConcreteFault::Machine { effect: MachineFault::Disk(effect), .. } =
                &mut scheduled.fault
            {
                keep_one(effect);
            }
        }));
    }
    edits
}

fn never_restart(fault: &mut ConcreteFault) {
    if let Some(restart) = fault.restart_mut() {
        *restart = None;
    }
}

fn restart_after_constant_time(fault: &mut ConcreteFault) {
    if let Some(restart) = fault.restart_mut() {
        *restart = restart.map(constant);
    }
}

/// Makes a power failure hit all of its nodes at the same moment, and never repeat.
fn single_power_failure(fault: &mut ConcreteFault) {
    if let ConcreteFault::PowerFailure(failure) = fault {
        failure.again = Probability::NEVER;
        // This span no longer matters, so it gets the default of scenario files.
        failure.again_within = Duration::from_secs(1);
        failure.again_after_operations = None;
        failure.within = Duration::ZERO;
    }
}

/// Makes a power failure happen when it is due, without waiting for a node to have unsynced data.
fn remove_wait_for_unsynced_data(fault: &mut ConcreteFault) {
    if let ConcreteFault::PowerFailure(failure) = fault {
        failure.aim = Duration::ZERO;
    }
}

/// Keeps one effect: a lossy link loses every message, and a clock that steps does not drift.
fn keep_main_effect(fault: &mut ConcreteFault) {
    match fault {
        ConcreteFault::Link(link) if link.change.loss.is_some() => {
            link.change = LinkChange { loss: Some(Probability::ALWAYS), ..LinkChange::default() };
        }
        ConcreteFault::Machine { effect: MachineFault::Clock(effect), .. }
            if effect.step.is_some() =>
        {
            *effect = ClockFault { step: effect.step, ..ClockFault::default() };
        }
        _ => {}
    }
}

fn plain_partition(fault: &mut ConcreteFault) {
    if let ConcreteFault::Partition(partition) = fault {
        partition.mode = PartitionMode::Cut;
        partition.flapping = None;
        partition.keeps_in_flight = false;
    }
}

/// Makes a reset happen when it is due, without waiting for a write.
const fn plain_reset(fault: &mut ConcreteFault) {
    if let ConcreteFault::Machine {
        effect: MachineFault::Kernel(reset @ Intervention::ResetBeforeWrite(_)),
        ..
    } = fault
    {
        *reset = Intervention::ResetConnections;
    }
}

/// Each edit makes one kind of disk fault certain and removes the others, or limits the damage to
/// one bit and one sector.
const DISK_EDITS: [fn(&mut DiskFault); 6] = [
    |disk| make_certain(disk, |disk| &mut disk.sync_failure),
    |disk| make_certain(disk, |disk| &mut disk.lying_sync),
    |disk| make_certain(disk, |disk| &mut disk.read_error),
    |disk| make_certain(disk, |disk| &mut disk.write_error),
    |disk| make_certain(disk, |disk| &mut disk.misdirected_write),
    |disk| {
        disk.bit_rot = disk.bit_rot.map(|bits| bits.min(1));
        disk.latent_sectors = disk.latent_sectors.map(|sectors| sectors.min(1));
    },
];

/// If the fault has the effect that `chance` selects, makes it certain and removes all others.
fn make_certain(disk: &mut DiskFault, chance: fn(&mut DiskFault) -> &mut Option<Probability>) {
    if chance(disk).is_some() {
        *disk = DiskFault::default();
        *chance(disk) = Some(Probability::ALWAYS);
    }
}

/// A constant near the middle of a distribution, with one significant digit.
pub(super) fn constant(distribution: Distribution) -> Distribution {
    if let Distribution::Constant(_) = distribution {
        return distribution;
    }

    let middle = distribution.typical();
    // The largest power of ten that is at most `middle`. Round to a multiple of it.
    let digit = 10_u64.pow(nanos(middle).max(1).ilog10());
    Distribution::Constant(Duration::from_nanos((nanos(middle) + digit / 2) / digit * digit))
}

/// The index of a value in `seen`, to which it is added if it is new.
fn intern(seen: &mut Vec<Value>, value: &Value) -> i64 {
    let index = seen.iter().position(|other| other == value).unwrap_or(seen.len());
    if index == seen.len() {
        seen.push(value.clone());
    }
    index as i64
}

/// Renames keys and written values to small numbers, sorts faults and operations by time, and
/// resets targets, stream ids and the seed.
pub(super) fn normalize(shrinker: &mut Shrinker<'_>) {
    shrinker.apply_all(vec![
        edit_workload(renumber_keys),
        edit_workload(renumber_values),
        edit_workload(|workload| {
            if let Some(script) = &mut workload.script {
                script.sort_by_key(|entry| (entry.at, entry.client));
            }
        }),
        edit_workload(|workload| {
            workload.script.iter_mut().flatten().for_each(|entry| entry.to = None);
        }),
        edit(|scenario| scenario.faults.sort_by_key(|fault| fault.at)),
        edit(|scenario| scenario.faults.iter_mut().for_each(|fault| fault.stream_id = None)),
        edit(|scenario| scenario.seed = 1),
        edit(default_loss_rates),
    ]);
}

/// Resets the chances that unsynced data survives or is torn. They do not matter if a scenario
/// lists its losses, or has none.
pub(super) fn default_loss_rates(scenario: &mut Scenario) {
    let DiskOptions { survival, tearing, .. } = DiskOptions::of(scenario.disk.file_system);
    scenario.disk = DiskOptions { survival, tearing, ..scenario.disk };
}

/// Renames the keys of the script to 0, 1, 2 and so on.
fn renumber_keys(workload: &mut WorkloadOptions) {
    let mut seen = Vec::new();
    let mut rename = |key: &Value| Value::Int(intern(&mut seen, key));

    for entry in workload.script.iter_mut().flatten() {
        let Operation { function, key, value } = &mut entry.operation;
        // Transactions have their keys in their steps.
        if *key != Value::Nil {
            *key = rename(key);
        } else if function == functions::LIST_COMMITTED_OFFSETS {
            *value = Value::list(value.elements().iter().map(&mut rename));
        }
    }
}

/// Renames the written values of the script to 10, 20, 30 and so on.
fn renumber_values(workload: &mut WorkloadOptions) {
    let mut seen = Vec::new();
    for entry in workload.script.iter_mut().flatten() {
        let Operation { function, value, .. } = &mut entry.operation;
        if [functions::WRITE, functions::APPEND, functions::SEND].contains(&&**function) {
            *value = (10 * (intern(&mut seen, value) + 1)).into();
        }
    }
}
