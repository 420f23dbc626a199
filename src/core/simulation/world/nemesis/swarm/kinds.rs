//! The table of fault kinds. A *round*, a short sequence of faults, decides a fault's start, its
//! length and, for most kinds, its victims. The kind's function in [`KINDS`] samples the rest.
//!
//! `sampler.doubled(x, n)` is `x`, doubled 0 to `n` times. A *black box* is a host that elara knows
//! only by its packets, its files and its log.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::NEXT_VERSION;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::survived::Fault;
use elara_base::system::versions::Upgrades;
use elara_base::system::{HostRole, SwarmKind};
use elara_base::trace::DamageKind;

use crate::world::fault::NetworkError::{
    AcceptFails, HostUnreachable, LookupFails, LookupSlow, LookupStale,
};
use crate::world::fault::{
    ClockFault, ConcreteFault, DEFAULT_GRACE, DiskFault, FileDamage, Intervention, LinkChange,
    LinkFault, MachineFault, MessageFault, Partition, PartitionMode, PartitionShape, PowerFailure,
    PutError, ScheduledFault, Target, Upgrade,
};
use crate::world::nemesis::UNAIMED_ONE_IN;
use crate::world::nemesis::swarm::kinds::VictimCount::{
    All, Any, Few, Majority, One, SelfSelected,
};
use crate::world::nemesis::swarm::lag::{clog, lag, slow_link};
use crate::world::nemesis::swarm::sampler::{FaultSampler, instantaneous, millis};
use crate::world::nemesis::swarm::socket_faults::{late_wake, network_error, reset_before_write};

/// A pattern for all command lines.
pub const ANY_PROCESS: &str = ".";

const NANOS_PER_MILLI: u64 = 1_000_000;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A real server's clock rarely steps forward by more than this. [`clock_step`] explains why.
const LONG_CLOCK_STEP_NANOS: i64 = 4_000_000_000;

/// One partition in this many comes and goes, if it lasts long enough for that.
const FLAPPING_ONE_IN: u64 = 4;

/// An aimed fault hits one of this many next events, so that it reaches each one of a sequence.
const AIMED_NTH_MAX: u64 = 8;

/// A cancellation may skip up to `AIMED_NTH_MAX` chances, doubled this many times: half a million.
const CANCELLATION_DOUBLINGS: u32 = 16;

/// The number of victims that a kind of fault takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VictimCount {
    One,
    /// One, or a minority.
    Few,
    Any,
    Majority,
    All,
    /// The fault selects its own nodes.
    SelfSelected,
}

/// The fewest nodes with which a shape of partition is possible.
#[derive(Clone, Copy)]
struct MinNodes(usize);

/// The concrete faults of one round fault. The list is empty if the kind is impossible in this
/// scenario.
type Faults = Vec<ScheduledFault>;
type Draw = fn(&mut FaultSampler<'_>) -> Faults;

/// Each row has a kind, its name, its weight, its number of victims, and the function that builds
/// its faults. Partitions and disk faults come in many kinds, so they have low weights.
pub const KINDS: &[(SwarmKind, &str, u64, VictimCount, Draw)] = &[
    (SwarmKind::Sides, "sides", 6, Few, |sampler| {
        let shape = match sampler.target() {
            Target::TriggerNode => PartitionShape::Isolate(Target::TriggerNode),
            target => PartitionShape::Sides(vec![target, Target::of(&sampler.others())]),
        };
        partition(sampler, MinNodes(2), shape)
    }),
    // A single server is cut off from its clients.
    (SwarmKind::Isolate, "isolate", 2, Few, |sampler| {
        let min_nodes = MinNodes(if sampler.host().has_client_programs { 1 } else { 2 });
        partition(sampler, min_nodes, PartitionShape::Isolate(sampler.target()))
    }),
    (SwarmKind::OneWay, "one-way", 2, Few, |sampler| {
        let victims = sampler.target();
        let others = Target::of(&sampler.others());
        let shape = if sampler.one_in(2) {
            PartitionShape::OneWay(victims, others)
        } else {
            PartitionShape::OneWay(others, victims)
        };
        partition(sampler, MinNodes(2), shape)
    }),
    (SwarmKind::RandomSides, "random-sides", 1, SelfSelected, |sampler| {
        partition(sampler, MinNodes(2), PartitionShape::RandomSides)
    }),
    (SwarmKind::Bridge, "bridge", 1, One, |sampler| {
        partition(sampler, MinNodes(3), PartitionShape::Bridge(sampler.target()))
    }),
    (SwarmKind::RingMajority, "ring-majority", 1, SelfSelected, |sampler| {
        partition(sampler, MinNodes(4), PartitionShape::RingMajority)
    }),
    (SwarmKind::Pairs, "pairs", 1, SelfSelected, pairs),
    (SwarmKind::Regions, "regions", 3, SelfSelected, regions),
    (SwarmKind::Clog, "clog", 1, Few, |sampler| lag(sampler, clog)),
    (SwarmKind::SlowLink, "slow-link", 1, Few, |sampler| lag(sampler, slow_link)),
    (SwarmKind::Link, "link", 4, Any, link),
    (SwarmKind::DropMessage, "drop-message", 1, Any, |sampler| message(sampler, None)),
    (SwarmKind::DelayMessage, "delay-message", 1, Any, |sampler| {
        message(sampler, Some(sampler.length))
    }),
    (SwarmKind::LostCall, "lost-call", 4, Any, |sampler| call(sampler, None)),
    (SwarmKind::SlowCall, "slow-call", 4, Any, |sampler| call(sampler, Some(sampler.length))),
    (SwarmKind::ResetConnections, "reset-connections", 4, Any, |sampler| {
        // Connections within a machine are spared.
        let has_peer = sampler.scope.cluster.size() > 1 || sampler.host().has_client_programs;
        only_if(has_peer, intervention(sampler, Intervention::ResetConnections))
    }),
    (SwarmKind::Cancel, "cancel", 4, One, |sampler| {
        let nth = cancellation_chance(sampler);
        let has_handlers = sampler.scope.system.is_exposed_to(Fault::Cancellation);
        only_if(has_handlers, intervention(sampler, Intervention::Cancel(nth)))
    }),
    // S3 responds with a conflict only during another write of the object, so that is never drawn.
    (SwarmKind::PutError, "put-error", 1, One, |sampler| {
        let error = if sampler.one_in(4) { PutError::Timeout } else { PutError::ServerError };
        let has_store = sampler.scope.system.is_exposed_to(Fault::Call);
        only_if(has_store, intervention(sampler, Intervention::FailPut(error)))
    }),
    (SwarmKind::Crash, "crash", 12, Any, |sampler| {
        instantaneous(ConcreteFault::Crash {
            target: sampler.target(),
            restart: Some(sampler.restart()),
        })
    }),
    (SwarmKind::PowerFailureOfOne, "power-failure-of-one", 6, One, power_failure),
    (SwarmKind::PowerFailureOfMajority, "power-failure-of-majority", 3, Majority, |sampler| {
        only_if(sampler.has_nodes(3), power_failure(sampler))
    }),
    (SwarmKind::PowerFailureOfAll, "power-failure-of-all", 9, All, power_failure),
    (SwarmKind::Wipe, "wipe", 2, One, |sampler| {
        instantaneous(ConcreteFault::Wipe {
            target: sampler.target(),
            restart: Some(sampler.restart()),
        })
    }),
    (SwarmKind::Stop, "stop", 2, Any, |sampler| {
        let restart = Some(sampler.restart());
        instantaneous(ConcreteFault::Stop {
            target: sampler.target(),
            restart,
            grace: DEFAULT_GRACE,
        })
    }),
    (SwarmKind::Upgrade, "upgrade", 2, SelfSelected, upgrade),
    // The copy is made when the round fault begins.
    (SwarmKind::Restore, "restore", 2, One, |sampler| {
        let age = millis(sampler.doubled(250, 4)).min(sampler.scope.span() / 4);
        let restore = ConcreteFault::Restore {
            target: sampler.target(),
            age,
            restart: Some(sampler.restart()),
        };
        vec![ScheduledFault::new(Instant::ZERO + age, restore)]
    }),
    // Only flipped bits: a node can notice those. It cannot tell a file that was cut off from one
    // that was never longer.
    (SwarmKind::Damage, "damage", 2, One, |sampler| {
        let damage = FileDamage::of(sampler.target(), "*", DamageKind::Flip);
        let restart = Some(sampler.restart());
        // Damage to the last records of a log looks like a torn append to any design. So except in
        // a black box, the flipped bit is in the first 8 bytes.
        let offset = (!sampler.host().is_black_box()).then(|| sampler.below(8));
        instantaneous(ConcreteFault::Damage(FileDamage { offset, restart, ..damage }))
    }),
    (SwarmKind::Pause, "pause", 16, Few, |sampler| machine(sampler, MachineFault::Pause)),
    (SwarmKind::Freeze, "freeze", 2, Few, |sampler| machine(sampler, MachineFault::Freeze)),
    (SwarmKind::KillProcess, "kill-process", 4, One, |sampler| {
        intervention(sampler, Intervention::KillProcess(ANY_PROCESS))
    }),
    (SwarmKind::PauseProcess, "pause-process", 4, One, |sampler| {
        intervention(sampler, Intervention::PauseProcess(ANY_PROCESS))
    }),
    (SwarmKind::PauseThread, "pause-thread", 4, One, |sampler| {
        intervention(sampler, Intervention::PauseThread(ANY_PROCESS))
    }),
    (SwarmKind::SlowCpu, "slow-cpu", 2, Few, |sampler| {
        let handler = millis(sampler.up_to(20));
        machine(sampler, MachineFault::SlowCpu(handler))
    }),
    // Half of the administrators give up after a while, so that their requests overlap.
    (SwarmKind::Reconfigure, "reconfigure", 8, SelfSelected, |sampler| {
        let fault = ConcreteFault::Reconfigure { members: Target::Most };
        let faults = if sampler.one_in(2) { sampler.lasting(fault) } else { instantaneous(fault) };
        only_if(sampler.has_nodes(2), faults)
    }),
    (SwarmKind::SyncFailure, "sync-failure", 2, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.sync_failure = Some(sampler.probability()))
    }),
    (SwarmKind::ReadError, "read-error", 1, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.read_error = Some(sampler.probability()))
    }),
    (SwarmKind::WriteError, "write-error", 1, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.write_error = Some(sampler.probability()))
    }),
    (SwarmKind::Full, "full", 1, Few, |sampler| {
        disk(sampler, |effect, _| effect.full = Some(true))
    }),
    // If many disks were far slower, the cluster would only stand still.
    (SwarmKind::Slower, "slower", 1, Any, |sampler| {
        let factor =
            if sampler.victims.len() > 1 { sampler.doubled(16, 1) } else { sampler.doubled(8, 5) };
        let effect = DiskFault { slower: Some(factor as u32), ..DiskFault::default() };
        machine(sampler, MachineFault::Disk(effect))
    }),
    (SwarmKind::Stalled, "stalled", 2, Few, |sampler| {
        disk(sampler, |effect, _| effect.stalled = Some(true))
    }),
    (SwarmKind::BitRot, "bit-rot", 2, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.bit_rot = Some(sampler.up_to(20) as u32))
    }),
    (SwarmKind::MisdirectedWrite, "misdirected-write", 1, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.misdirected_write = Some(sampler.probability()))
    }),
    (SwarmKind::LatentSectors, "latent-sectors", 1, Few, |sampler| {
        disk(sampler, |effect, sampler| effect.latent_sectors = Some(sampler.up_to(10) as u32))
    }),
    (SwarmKind::ClockStep, "clock-step", 3, Any, clock_step),
    (SwarmKind::ClockDrift, "clock-drift", 1, Any, |sampler| {
        let drift = sampler.stream.one_of(&[100, 1_000, 10_000, 100_000]);
        let effect = ClockFault { drift_ppm: Some(sampler.signed(drift)), ..ClockFault::default() };
        machine(sampler, MachineFault::Clock(effect))
    }),
    (SwarmKind::ClockBound, "clock-bound", 1, Any, |sampler| {
        let bound = Some(millis(sampler.below(10)));
        let step = sampler.doubled(2 * NANOS_PER_MILLI, 8);
        let effect =
            ClockFault { step: Some(sampler.signed(step)), bound, ..ClockFault::default() };
        machine(sampler, MachineFault::Clock(effect))
    }),
    (SwarmKind::NetworkError(LookupFails), LookupFails.name(), 1, Any, |sampler| {
        network_error(sampler, LookupFails)
    }),
    (SwarmKind::NetworkError(LookupSlow), LookupSlow.name(), 1, Any, |sampler| {
        network_error(sampler, LookupSlow)
    }),
    (SwarmKind::NetworkError(LookupStale), LookupStale.name(), 1, Any, |sampler| {
        network_error(sampler, LookupStale)
    }),
    (SwarmKind::NetworkError(HostUnreachable), HostUnreachable.name(), 1, Any, |sampler| {
        network_error(sampler, HostUnreachable)
    }),
    (SwarmKind::NetworkError(AcceptFails), AcceptFails.name(), 1, Any, |sampler| {
        network_error(sampler, AcceptFails)
    }),
    (SwarmKind::ResetBeforeWrite, "reset-before-write", 1, Any, reset_before_write),
    (SwarmKind::LateWake, "late-wake", 1, One, late_wake),
];

fn only_if(can_happen: bool, faults: Faults) -> Faults {
    if can_happen { faults } else { Vec::new() }
}

/// A fault of the victims' machines, which lasts for `sampler.length`.
fn machine(sampler: &FaultSampler<'_>, effect: MachineFault) -> Faults {
    sampler.lasting(effect.on(sampler.target()))
}

/// A fault that the victims' kernels carry out, if this kind of host can.
fn intervention(sampler: &FaultSampler<'_>, intervention: Intervention) -> Faults {
    let fault = MachineFault::Kernel(intervention).on(sampler.target());
    let faults =
        if intervention.is_pause() { sampler.lasting(fault) } else { instantaneous(fault) };
    only_if(sampler.host().can_have(intervention.kind()), faults)
}

/// A partition, if the cluster has enough nodes. Real servers get only plain cuts, because TCP
/// hides the other modes.
fn partition(
    sampler: &mut FaultSampler<'_>,
    MinNodes(min_nodes): MinNodes,
    shape: PartitionShape,
) -> Faults {
    let keeps_in_flight = sampler.one_in(2);
    let mut partition =
        Partition { shape, mode: PartitionMode::Cut, flapping: None, keeps_in_flight };

    if !sampler.host().is_black_box() {
        // Of eight partitions, two hold messages back, one delays them, and five lose them.
        partition.mode = match sampler.below(8) {
            0 | 1 => PartitionMode::Stalled,
            2 => PartitionMode::Slowed(Distribution::Uniform(
                Duration::ZERO,
                millis(sampler.doubled(8, 6)),
            )),
            _ => PartitionMode::Cut,
        };
        // A flapping partition switches on and off, every 25 to 800 ms.
        let flapping = sampler.one_in(FLAPPING_ONE_IN).then(|| millis(sampler.doubled(25, 5)));
        partition.flapping = flapping.filter(|period| *period < sampler.length);
    }

    only_if(sampler.has_link_ends(min_nodes), sampler.lasting(ConcreteFault::Partition(partition)))
}

/// A partition that cuts a random number of random pairs of nodes. Each pair is equally likely.
fn pairs(sampler: &mut FaultSampler<'_>) -> Faults {
    let nodes: Vec<NodeId> = sampler.scope.cluster.link_ends();
    let mut pairs = Vec::new();
    for (index, &one) in nodes.iter().enumerate() {
        pairs.extend(nodes[..index].iter().map(|&other| (other, one)));
    }

    sampler.varying_stream().shuffle(&mut pairs);
    pairs.truncate(sampler.up_to(pairs.len().max(1) as u64) as usize);
    pairs.sort_unstable();
    partition(sampler, MinNodes(2), PartitionShape::Pairs(pairs))
}

/// A partition between two random regions; no fault unless there are two regions and two nodes.
fn regions(sampler: &mut FaultSampler<'_>) -> Faults {
    let mut regions: Vec<Target> =
        (0..sampler.scope.cluster.regions.len()).map(Target::Region).collect();
    sampler.varying_stream().shuffle(&mut regions);
    regions.truncate(2);
    only_if(regions.len() == 2, partition(sampler, MinNodes(2), PartitionShape::Sides(regions)))
}

/// Degrades the victims' links in one random respect: loss, duplication, corruption, a bandwidth of
/// 1 to 512 kB/s, or heavy-tailed delays with a minimum of 1 to 16 ms.
fn link(sampler: &mut FaultSampler<'_>) -> Faults {
    let mut change = LinkChange::default();
    match sampler.below(5) {
        0 => change.loss = Some(sampler.probability()),
        1 => change.duplication = Some(sampler.probability()),
        2 => change.corruption = Some(sampler.probability()),
        3 => change.bandwidth = Some(sampler.doubled(1_000, 9)),
        _ => {
            let minimum = millis(sampler.doubled(1, 4));
            change.delay = Some(Distribution::Pareto(minimum));
        }
    }

    let both_ways = sampler.one_in(2);
    let link = LinkFault { from: sampler.target(), to: Target::All, both_ways, change };
    only_if(sampler.has_link_ends(2), sampler.lasting(ConcreteFault::Link(link)))
}

/// Drops or delays one of the victims' next messages.
fn message(sampler: &mut FaultSampler<'_>, delay: Option<Duration>) -> Faults {
    let nth = sampler.up_to(16);
    let fault = MessageFault { from: sampler.target(), to: Target::All, kind: None, nth, delay };
    only_if(sampler.has_link_ends(2), instantaneous(ConcreteFault::Message(fault)))
}

/// Drops or delays the request or the reply of one of the victims' next calls to a store.
fn call(sampler: &mut FaultSampler<'_>, delay: Option<Duration>) -> Faults {
    let stores = sampler.scope.cluster.stores();
    let Some(&store) = sampler.stream.pick(&stores) else { return Vec::new() };

    // A spared host is never a victim. Its calls are disturbed whenever those of all nodes are.
    let cluster = &sampler.scope.cluster;
    let mut callers = sampler.victims.to_vec();
    if callers == cluster.exposed() {
        let is_spared = |node: &NodeId| cluster.host_role(*node) == Some(HostRole::Spared);
        callers.extend(cluster.nodes().filter(is_spared));
        callers.sort_unstable();
    }

    let mut ends = [Target::of(&callers), Target::Node(store)];
    let mut stream = sampler.varying_stream();
    stream.shuffle(&mut ends);
    let [from, to] = ends;

    let nth = 1 + stream.below(AIMED_NTH_MAX);
    instantaneous(ConcreteFault::Message(MessageFault { from, to, kind: None, nth, delay }))
}

/// The chance at which a handler is dropped. Most handlers wait only a few times, so small numbers
/// are the likeliest, but a late wait of a long handler must be hit too.
fn cancellation_chance(sampler: &mut FaultSampler<'_>) -> u64 {
    let mut stream = sampler.varying_stream();
    let doublings = (0..CANCELLATION_DOUBLINGS).take_while(|_| !stream.one_in(3)).count();
    1 + stream.below(AIMED_NTH_MAX << doublings)
}

/// A rolling upgrade. Real servers need a second version for it. For a simulated node that never
/// reads its version, the upgrade is a rolling restart.
fn upgrade(sampler: &mut FaultSampler<'_>) -> Faults {
    let mut upgrade = Upgrade::of(if sampler.one_in(2) { Target::All } else { Target::Any });
    match sampler.scope.servers.as_ref().filter(|servers| !servers.has_other_nodes()) {
        Some(deployment) if deployment.servers.iter().all(|kind| kind.versions.is_empty()) => {
            return Vec::new();
        }
        Some(_) => {}
        // From one node's start to the next one's stop, 50 ms to 1.6 s pass.
        None => upgrade.gap = millis(sampler.doubled(50, 5)),
    }
    if sampler.scope.system.upgrades == Some(Upgrades::OneWay) {
        upgrade.version = Some(NEXT_VERSION);
    }
    instantaneous(ConcreteFault::Upgrade(upgrade))
}

/// A power failure of the victims, at the same instant or spread over up to 32 ms. Most are
/// *aimed*: they wait a while for a moment at which a victim has unsynced data to lose.
fn power_failure(sampler: &mut FaultSampler<'_>) -> Faults {
    let mut failure = PowerFailure::of(sampler.target(), Duration::ZERO);
    failure.restart = Some(sampler.restart());
    let spread = millis(sampler.varying_stream().one_of(&[1, 2, 4, 8, 16, 32]));
    failure.within = sampler.stream.one_of(&[Duration::ZERO, spread]);
    if !sampler.one_in(UNAIMED_ONE_IN) {
        failure.aim = sampler.scope.reaction() / 2;
    }

    // Power may fail again during recovery. That is rarer for real servers, which start slowly.
    if sampler.one_in(if sampler.host().has_slow_start() { 4 } else { 2 }) {
        failure.again = if sampler.one_in(2) { Probability::NEVER } else { sampler.probability() };
        failure.again_within = millis(sampler.doubled(1, 9));
        failure.again_after_operations =
            sampler.one_in(2).then(|| 1 + sampler.varying_stream().below(60));
    }
    instantaneous(ConcreteFault::PowerFailure(failure))
}

/// A disk fault with the one effect that `set` fills in.
fn disk(sampler: &mut FaultSampler<'_>, set: fn(&mut DiskFault, &mut FaultSampler<'_>)) -> Faults {
    let mut effect = DiskFault::default();
    set(&mut effect, sampler);
    machine(sampler, MachineFault::Disk(effect))
}

/// A clock step of 1 s to 3 days, forward or back. For simulated nodes, half of the steps are
/// shorter: 2 to 512 ms.
fn clock_step(sampler: &mut FaultSampler<'_>) -> Faults {
    let is_short = !sampler.host().is_black_box() && sampler.one_in(2);
    let step = if is_short {
        sampler.doubled(2 * NANOS_PER_MILLI, 8)
    } else {
        sampler.doubled(NANOS_PER_SECOND, 18)
    };
    let mut step = sampler.signed(step);

    // The recovery phase corrects a server's clock. After a long step forward, the correction
    // prolongs leases, which may make the verdict unknown. A step back and its correction also test
    // both directions, without that risk.
    if sampler.host().is_supervised && step > LONG_CLOCK_STEP_NANOS && !sampler.one_in(4) {
        step = -step;
    }
    machine(sampler, MachineFault::Clock(ClockFault { step: Some(step), ..ClockFault::default() }))
}
