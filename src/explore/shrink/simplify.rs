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
    ClockFault, DiskFault, Fault, LinkChange, MachineFault, PartitionMode, PartitionShape,
    ScheduledFault, Target,
};
use elara_simulation::world::options::{ClockOptions, CpuOptions, DiskOptions};

use crate::shrink::{ScenarioEdit, Shrinker, edit, harsher};

/// Removes all randomness from the network and the machines at once.
pub(super) fn remove_randomness(shrinker: &mut Shrinker<'_>) -> bool {
    shrinker.apply_all(vec![
        edit(|it| {
            remove_loss(it);
            constant_network_delay(it);
            it.disk = constant_disk_times(it.disk);
            it.clock = ClockOptions::default();
        }),
        edit(remove_loss),
        edit(constant_network_delay),
    ]) | raise_loss(shrinker)
}

/// Raises the loss, duplication and corruption rates that the failure needs: a rare loss would need
/// a long run.
fn raise_loss(shrinker: &mut Shrinker<'_>) -> bool {
    let edits = [500_000, 300_000, 100_000, 30_000].map(Probability::per_million).map(|raised| {
        edit(move |it| {
            let link = &mut it.network.link;
            for chance in [&mut link.loss, &mut link.duplication, &mut link.corruption] {
                if !chance.is_never() {
                    *chance = raised.max(*chance);
                }
            }
        })
    });
    shrinker.apply_first(&edits)
}

/// Simplifies network, disks, clocks, processors and workload.
pub(super) fn environment(shrinker: &mut Shrinker<'_>) -> bool {
    let regions = shrinker.best().network.regions.len();
    let changed = remove_randomness(shrinker);
    let mut edits: Vec<ScenarioEdit> = vec![
        edit(|it| it.network.regions.clear()),
        edit(|it| it.network.link.bandwidth = None),
        edit(|it| it.network.link.queue_bytes = None),
        edit(|it| {
            let DiskOptions { survival, tearing, file_system, .. } = it.disk;
            it.disk = DiskOptions { survival, tearing, ..DiskOptions::of(file_system) };
        }),
        edit(|it| it.disk = constant_disk_times(it.disk)),
        edit(|it| it.disk.tearing = Probability::NEVER),
        edit(|it| it.disk.survival = Probability::NEVER),
        edit(|it| it.clock = ClockOptions::default()),
        edit(|it| it.clock.drift_ppm = (0, 0)),
        edit(|it| it.clock.offset = (0, 0)),
        edit(|it| it.cpu.handler = CpuOptions::default().handler),
        edit(|it| it.tail = None),
    ];
    edits.extend((0..regions).rev().map(|index| {
        edit(move |it| {
            if index < it.network.regions.len() {
                it.network.regions.remove(index);
            }
        })
    }));
    edits.extend(workload_edits());
    if !has_fixed_clients(shrinker.best()) {
        edits.extend(client_edits());
    }
    shrinker.apply_all(edits) || changed
}

/// Lowers the system's limits, so that two operations may be enough to reach one, instead of a
/// thousand.
pub(super) fn lower_all_limits(shrinker: &mut Shrinker<'_>) -> bool {
    lower_limits(shrinker, true)
}

/// Lowers only the limits that differ from their default, because fewer operations may reach an
/// even lower one.
pub(super) fn lower_custom_limits(shrinker: &mut Shrinker<'_>) -> bool {
    lower_limits(shrinker, false)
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

fn lower_limits(shrinker: &mut Shrinker<'_>, include_defaults: bool) -> bool {
    let mut changed = false;
    for option in shrinker.best().system.description.options {
        let (OptionKind::Limit(default) | OptionKind::Size(default)) = option.kind else {
            continue;
        };
        let config =
            shrinker.best().system.config(&[]).expect("only an unknown pattern is an error");
        let current = config.number(option.name);
        if current == default && !include_defaults {
            continue;
        }
        let counts = (0..u64::BITS).map(|power| 1 << power).take_while(|&count| count < current);
        let edits: Vec<ScenarioEdit> = counts
            .map(|count| {
                edit(move |it| {
                    it.system.options.retain(|(name, _)| name != option.name);
                    let value = match option.kind {
                        OptionKind::Size(_) => OptionValue::Size(count),
                        _ => OptionValue::Count(count),
                    };
                    it.system.options.push((option.name.to_owned(), value));
                })
            })
            .collect();
        changed |= shrinker.apply_first(&edits);
    }
    changed
}

fn remove_loss(scenario: &mut Scenario) {
    let changes = scenario.network.regions.iter_mut().map(|region| &mut region.change);
    for change in changes {
        (change.loss, change.duplication, change.corruption) = (None, None, None);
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

fn constant_disk_times(disk: DiskOptions) -> DiskOptions {
    DiskOptions { access: constant(disk.access), sync: constant(disk.sync), ..disk }
}

/// Removes properties that a script does not use.
fn workload_edits() -> Vec<ScenarioEdit> {
    vec![edit(|it| {
        if it.workload.script.is_none() {
            return;
        }
        let defaults = it.workload.kind.map(WorkloadOptions::of_kind).unwrap_or_default();
        // The file must not name functions that the system does not have.
        let is_about_a_key = |(function, _): &(String, u32)| functions::is_about_a_key(function);
        if it.workload.kind.is_none() && it.workload.operations.iter().all(is_about_a_key) {
            it.workload.operations = defaults.operations;
        }
        it.workload.keys = defaults.keys;
        it.workload.writes_per_key = defaults.writes_per_key;
        it.workload.transaction_length = defaults.transaction_length;
        it.workload.think = defaults.think;
        it.workload.rate = defaults.rate;
        it.workload.limit = defaults.limit;
        it.workload.clients.iter_mut().for_each(|group| group.operations.clear());
    })]
}

/// Clients with a fixed node make one attempt and always reach their node. If they had less time,
/// or were cut off, requests would fail for a new reason.
fn has_fixed_clients(scenario: &Scenario) -> bool {
    scenario.workload.routing == Routing::Fixed
}

/// Removes the regions, the targets and the time limits of clients.
fn client_edits() -> Vec<ScenarioEdit> {
    vec![
        edit(|it| it.workload.routing = WorkloadOptions::default().routing),
        edit(|it| it.workload.clients.iter_mut().for_each(|group| group.routing = None)),
        edit(|it| it.workload.clients.iter_mut().for_each(|group| group.near = None)),
        edit(|it| it.workload.timeout = WorkloadOptions::default().timeout),
        edit(|it| it.workload.retry = WorkloadOptions::default().retry),
        edit(|it| it.workload.backoff = WorkloadOptions::default().backoff),
    ]
}

/// Simplifies each fault.
pub(super) fn faults(shrinker: &mut Shrinker<'_>) -> bool {
    let indices = 0..shrinker.best().faults.len();
    let nodes: Vec<Target> = shrinker.best().cluster.nodes().map(Target::Node).collect();
    let edits = indices.flat_map(|index| {
        let fault = &shrinker.best().faults[index];
        let mut edits = duration_edits(index, fault);
        edits.extend(property_edits(index));
        if let Fault::Partition(partition) = &fault.fault
            && !has_fixed_clients(shrinker.best())
            && !matches!(
                partition.shape,
                PartitionShape::Isolate(_) | PartitionShape::Sides(_) | PartitionShape::OneWay(..)
            )
        {
            edits.extend(nodes.iter().cloned().map(|node| {
                edit_fault(index, move |it| {
                    if let Fault::Partition(partition) = &mut it.fault {
                        partition.shape = PartitionShape::Isolate(node.clone());
                    }
                })
            }));
        }
        edits
    });
    let edits: Vec<ScenarioEdit> = edits.collect();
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

fn duration_edits(index: usize, scheduled: &ScheduledFault) -> Vec<ScenarioEdit> {
    let Some(lasts) = scheduled.lasts else { return Vec::new() };
    let parts = [1, 2, 4, 6].map(|eighths| lasts * eighths / 8);
    let shorter = |part: Duration| {
        let part = Duration::from_millis(part.as_millis() as u64);
        edit_fault(index, move |it| {
            if !part.is_zero() && it.lasts == Some(lasts) {
                it.lasts = Some(part);
            }
        })
    };
    parts.into_iter().map(shorter).collect()
}

/// Edits that remove a fault's properties one by one, or make them constant.
fn property_edits(index: usize) -> Vec<ScenarioEdit> {
    let changes: [fn(&mut Fault); 6] = [
        never_restart,
        restart_after_constant_time,
        single_power_failure,
        without_aim,
        keep_main_effect,
        plain_partition,
    ];
    let mut edits: Vec<ScenarioEdit> = Vec::new();
    for change in changes {
        edits.push(edit_fault(index, move |it| change(&mut it.fault)));
    }
    for keep_one in DISK_EDITS {
        edits.push(edit_fault(index, move |it| {
            if let Fault::Machine { effect: MachineFault::Disk(effect), .. } = &mut it.fault {
                keep_one(effect);
            }
        }));
    }
    edits
}

fn never_restart(fault: &mut Fault) {
    if let Some(restart) = fault.restart_mut() {
        *restart = None;
    }
}

fn restart_after_constant_time(fault: &mut Fault) {
    if let Some(restart) = fault.restart_mut() {
        *restart = restart.map(constant);
    }
}

fn single_power_failure(fault: &mut Fault) {
    if let Fault::PowerFailure(failure) = fault {
        failure.again = Probability::NEVER;
        failure.again_within = Duration::from_secs(1);
        failure.again_after_operations = None;
        failure.within = Duration::ZERO;
    }
}

fn without_aim(fault: &mut Fault) {
    if let Fault::PowerFailure(failure) = fault {
        failure.aim = Duration::ZERO;
    }
}

/// Keeps one effect: a lossy link loses every message, and a clock that steps does not drift.
fn keep_main_effect(fault: &mut Fault) {
    match fault {
        Fault::Link(link) if link.change.loss.is_some() => {
            link.change = LinkChange { loss: Some(Probability::ALWAYS), ..LinkChange::default() };
        }
        Fault::Machine { effect: MachineFault::Clock(effect), .. } if effect.step.is_some() => {
            *effect = ClockFault { step: effect.step, ..ClockFault::default() };
        }
        _ => {}
    }
}

fn plain_partition(fault: &mut Fault) {
    if let Fault::Partition(partition) = fault {
        partition.mode = PartitionMode::Cut;
        partition.flapping = None;
        partition.keeps_in_flight = false;
    }
}

/// Each edit makes one kind of disk fault certain and removes the others, or limits the damage to
/// one bit and one sector.
const DISK_EDITS: [fn(&mut DiskFault); 6] = [
    |it| make_certain(it.sync_failure, it, |sync_failure, none| DiskFault { sync_failure, ..none }),
    |it| make_certain(it.lying_sync, it, |lying_sync, none| DiskFault { lying_sync, ..none }),
    |it| make_certain(it.read_error, it, |read_error, none| DiskFault { read_error, ..none }),
    |it| make_certain(it.write_error, it, |write_error, none| DiskFault { write_error, ..none }),
    |it| {
        make_certain(it.misdirected_write, it, |misdirected_write, none| DiskFault {
            misdirected_write,
            ..none
        });
    },
    |it| {
        it.bit_rot = it.bit_rot.map(|bits| bits.min(1));
        it.latent_sectors = it.latent_sectors.map(|sectors| sectors.min(1));
    },
];

fn make_certain(
    chance: Option<Probability>,
    effect: &mut DiskFault,
    only: fn(Option<Probability>, DiskFault) -> DiskFault,
) {
    if chance.is_some() {
        *effect = only(Some(Probability::ALWAYS), DiskFault::default());
    }
}

/// A constant near the middle of a distribution, with one significant digit.
pub(super) fn constant(distribution: Distribution) -> Distribution {
    let middle = match distribution {
        Distribution::Constant(_) => return distribution,
        Distribution::Uniform(low, high) => (low + high) / 2,
        Distribution::Exponential(mean) => mean,
        Distribution::LogNormal { median, .. } => median,
        Distribution::Pareto { minimum, .. } => minimum,
    };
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
        edit(|it| {
            let script = it.workload.script.iter_mut().flatten();
            let mut seen = Vec::new();
            let mut rename = |key: &Value| Value::Int(intern(&mut seen, key));
            for Operation { function, key, value } in script.map(|entry| &mut entry.operation) {
                // Transactions have their keys in their steps.
                if *key != Value::Nil {
                    *key = rename(key);
                } else if function == functions::LIST_COMMITTED_OFFSETS {
                    *value = Value::list(value.elements().iter().map(&mut rename));
                }
            }
        }),
        edit(|it| {
            let script = it.workload.script.iter_mut().flatten();
            let mut seen = Vec::new();
            for Operation { function, value, .. } in script.map(|entry| &mut entry.operation) {
                if [functions::WRITE, functions::APPEND, functions::SEND].contains(&&**function) {
                    *value = (10 * (intern(&mut seen, value) + 1)).into();
                }
            }
        }),
        edit(|it| {
            if let Some(script) = &mut it.workload.script {
                script.sort_by_key(|entry| (entry.at, entry.client));
            }
        }),
        edit(|it| it.workload.script.iter_mut().flatten().for_each(|entry| entry.to = None)),
        edit(|it| it.faults.sort_by_key(|fault| fault.at)),
        edit(|it| it.faults.iter_mut().for_each(|fault| fault.stream_id = None)),
        edit(|it| it.seed = 1),
        // Listed losses need no odds.
        edit(|it| {
            let DiskOptions { survival, tearing, .. } = DiskOptions::of(it.disk.file_system);
            it.disk = DiskOptions { survival, tearing, ..it.disk };
        }),
    ]);
}
