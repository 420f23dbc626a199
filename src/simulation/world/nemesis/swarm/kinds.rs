//! The kinds of faults in a swarm. A round decides whom one strikes, when, and for how long; its
//! function here draws the rest.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::DamageKind;

use crate::world::fault::{
    ClockFault, DEFAULT_GRACE, DiskFault, DropMessage, Fault, FileDamage, Intervention, LinkChange,
    LinkFault, MachineFault, Partition, PartitionMode, PartitionShape, PowerFailure,
    ScheduledFault, Swizzle, Target, Upgrade,
};
use crate::world::nemesis::swarm::dice::{Dice, instantaneous, millis};
use crate::world::nemesis::swarm::kinds::VictimCount::{All, Any, Drawn, Few, Majority, One};
use crate::world::nemesis::swarm::lag::{clog, lag, slow_link};

/// A pattern for all command lines.
pub const ANY_PROCESS: &str = ".";

/// A row of [`KINDS`], or a fault that a system or a scenario brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwarmKind {
    Sides,
    Isolate,
    OneWay,
    RandomSides,
    Bridge,
    RingMajority,
    Pairs,
    Regions,
    Clog,
    SlowLink,
    Link,
    DropMessage,
    ResetConnections,
    Swizzle,
    Crash,
    PowerFailureOfOne,
    PowerFailureOfMajority,
    PowerFailureOfAll,
    Wipe,
    Stop,
    Upgrade,
    Restore,
    Damage,
    Pause,
    Freeze,
    KillProcess,
    PauseProcess,
    PauseThread,
    SlowCpu,
    Reconfigure,
    SyncFailure,
    ReadError,
    WriteError,
    Full,
    Slower,
    Stalled,
    BitRot,
    MisdirectedWrite,
    LatentSectors,
    ClockStep,
    ClockDrift,
    ClockBound,
    Point,
    /// A stated fault with this index: `administer`, `execute`, or another.
    Administer(usize),
    Execute(usize),
    Stated(usize),
}

/// The number of victims that a kind of fault takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VictimCount {
    One,
    /// One, or a minority.
    Few,
    Any,
    Majority,
    All,
    /// The fault draws its nodes itself.
    Drawn,
}

/// The faults of one strike; there are none if it cannot happen in this scenario.
type Faults = Vec<ScheduledFault>;
type Draw = fn(&mut Dice<'_>) -> Faults;

/// All kinds, each with its weight. Partitions and disks have many kinds, which must not crowd out
/// the faults that have only one.
pub const KINDS: &[(SwarmKind, &str, u64, VictimCount, Draw)] = &[
    (SwarmKind::Sides, "sides", 6, Few, |dice| {
        let shape = match dice.target() {
            Target::TriggerNode => PartitionShape::Isolate(Target::TriggerNode),
            target => PartitionShape::Sides(vec![target, Target::of(&dice.others())]),
        };
        partition(dice, 2, shape)
    }),
    // A single server is cut off from its clients.
    (SwarmKind::Isolate, "isolate", 2, Few, |dice| {
        let nodes = if dice.has_servers() { 1 } else { 2 };
        partition(dice, nodes, PartitionShape::Isolate(dice.target()))
    }),
    (SwarmKind::OneWay, "one-way", 2, Few, |dice| {
        let (own, others) = (dice.target(), Target::of(&dice.others()));
        let (from, to) = if dice.one_in(2) { (own, others) } else { (others, own) };
        partition(dice, 2, PartitionShape::OneWay(from, to))
    }),
    (SwarmKind::RandomSides, "random-sides", 1, Drawn, |dice| {
        partition(dice, 2, PartitionShape::RandomSides)
    }),
    (SwarmKind::Bridge, "bridge", 1, One, |dice| {
        partition(dice, 3, PartitionShape::Bridge(dice.target()))
    }),
    (SwarmKind::RingMajority, "ring-majority", 1, Drawn, |dice| {
        partition(dice, 4, PartitionShape::RingMajority)
    }),
    (SwarmKind::Pairs, "pairs", 1, Drawn, pairs),
    (SwarmKind::Regions, "regions", 3, Drawn, regions),
    (SwarmKind::Clog, "clog", 1, Few, |dice| lag(dice, clog)),
    (SwarmKind::SlowLink, "slow-link", 1, Few, |dice| lag(dice, slow_link)),
    (SwarmKind::Link, "link", 4, Any, link),
    (SwarmKind::DropMessage, "drop-message", 1, Any, |dice| {
        let (from, nth) = (dice.target(), dice.up_to(16));
        let drop = DropMessage { from, to: Target::All, kind: None, nth };
        only_if(dice.has_nodes(2), instantaneous(Fault::DropMessage(drop)))
    }),
    (SwarmKind::ResetConnections, "reset-connections", 4, Any, |dice| {
        let reset = MachineFault::Kernel(Intervention::ResetConnections(None));
        only_if(dice.has_servers(), instantaneous(reset.on(dice.target())))
    }),
    (SwarmKind::Swizzle, "swizzle", 2, Drawn, |dice| {
        let modes = [Swizzle::Cut, Swizzle::Pause, Swizzle::Crash];
        let mode = *dice.stream.pick(&modes).expect("there are three modes");
        only_if(dice.has_nodes(2), dice.lasting(Fault::Swizzle { mode }))
    }),
    (SwarmKind::Crash, "crash", 12, Any, |dice| {
        instantaneous(Fault::Crash { target: dice.target(), restart: Some(dice.restart()) })
    }),
    (SwarmKind::PowerFailureOfOne, "power-failure-of-one", 6, One, power_failure),
    (SwarmKind::PowerFailureOfMajority, "power-failure-of-majority", 3, Majority, |dice| {
        only_if(dice.has_nodes(3), power_failure(dice))
    }),
    (SwarmKind::PowerFailureOfAll, "power-failure-of-all", 9, All, power_failure),
    (SwarmKind::Wipe, "wipe", 2, One, |dice| {
        instantaneous(Fault::Wipe { target: dice.target(), restart: Some(dice.restart()) })
    }),
    (SwarmKind::Stop, "stop", 2, Any, |dice| {
        let (target, restart) = (dice.target(), Some(dice.restart()));
        instantaneous(Fault::Stop { target, restart, grace: DEFAULT_GRACE })
    }),
    (SwarmKind::Upgrade, "upgrade", 2, Drawn, upgrade),
    // The copy is made when the step begins.
    (SwarmKind::Restore, "restore", 2, One, |dice| {
        let age = millis(dice.doubled(250, 4)).min(dice.scope.span() / 4);
        let restore = Fault::Restore { target: dice.target(), age, restart: Some(dice.restart()) };
        vec![ScheduledFault::new(Instant::ZERO + age, restore)]
    }),
    // Only flipped bits: a node can notice those. It cannot tell a file that was cut off from one
    // that was never longer.
    (SwarmKind::Damage, "damage", 2, One, |dice| {
        let damage = FileDamage::of(dice.target(), "*", DamageKind::Flip);
        let restart = Some(dice.restart());
        // Damage to the last records of a log looks like a torn append to any design.
        let offset = (!dice.has_servers()).then(|| dice.below(8));
        instantaneous(Fault::Damage(FileDamage { offset, restart, ..damage }))
    }),
    (SwarmKind::Pause, "pause", 16, Few, |dice| machine(dice, MachineFault::Pause)),
    (SwarmKind::Freeze, "freeze", 2, Few, |dice| {
        only_if(dice.has_servers(), machine(dice, MachineFault::Freeze))
    }),
    (SwarmKind::KillProcess, "kill-process", 4, One, |dice| {
        let kill = MachineFault::Kernel(Intervention::KillProcess(ANY_PROCESS));
        only_if(dice.has_servers(), instantaneous(kill.on(dice.target())))
    }),
    (SwarmKind::PauseProcess, "pause-process", 4, One, |dice| {
        let pause = MachineFault::Kernel(Intervention::PauseProcess(ANY_PROCESS));
        only_if(dice.has_servers(), machine(dice, pause))
    }),
    (SwarmKind::PauseThread, "pause-thread", 4, One, |dice| {
        let pause = MachineFault::Kernel(Intervention::PauseThread(ANY_PROCESS));
        only_if(dice.has_servers(), machine(dice, pause))
    }),
    (SwarmKind::SlowCpu, "slow-cpu", 2, Few, |dice| {
        let handler = millis(dice.up_to(20));
        machine(dice, MachineFault::SlowCpu(handler))
    }),
    // Half of the administrators give up after a while, so that their requests overlap.
    (SwarmKind::Reconfigure, "reconfigure", 8, Drawn, |dice| {
        let fault = Fault::Reconfigure { members: Target::Most };
        let faults = if dice.one_in(2) { dice.lasting(fault) } else { instantaneous(fault) };
        only_if(dice.has_nodes(2), faults)
    }),
    (SwarmKind::SyncFailure, "sync-failure", 2, Few, |dice| {
        disk(dice, |it, dice| it.sync_failure = Some(dice.probability()))
    }),
    (SwarmKind::ReadError, "read-error", 1, Few, |dice| {
        disk(dice, |it, dice| it.read_error = Some(dice.probability()))
    }),
    (SwarmKind::WriteError, "write-error", 1, Few, |dice| {
        disk(dice, |it, dice| it.write_error = Some(dice.probability()))
    }),
    (SwarmKind::Full, "full", 1, Few, |dice| disk(dice, |it, _| it.full = Some(true))),
    // If many disks were far slower, the cluster would only stand still.
    (SwarmKind::Slower, "slower", 1, Any, |dice| {
        let factor = if dice.victims.len() > 1 { dice.doubled(16, 1) } else { dice.doubled(8, 5) };
        let effect = DiskFault { slower: Some(factor as u32), ..DiskFault::default() };
        machine(dice, MachineFault::Disk(effect))
    }),
    (SwarmKind::Stalled, "stalled", 2, Few, |dice| disk(dice, |it, _| it.stalled = Some(true))),
    (SwarmKind::BitRot, "bit-rot", 2, Few, |dice| {
        disk(dice, |it, dice| it.bit_rot = Some(dice.up_to(20) as u32))
    }),
    (SwarmKind::MisdirectedWrite, "misdirected-write", 1, Few, |dice| {
        disk(dice, |it, dice| it.misdirected_write = Some(dice.probability()))
    }),
    (SwarmKind::LatentSectors, "latent-sectors", 1, Few, |dice| {
        disk(dice, |it, dice| it.latent_sectors = Some(dice.up_to(10) as u32))
    }),
    (SwarmKind::ClockStep, "clock-step", 3, Any, clock_step),
    (SwarmKind::ClockDrift, "clock-drift", 1, Any, |dice| {
        let drift = 10_u64.pow(1 + dice.up_to(4) as u32);
        let effect = ClockFault { drift_ppm: Some(dice.signed(drift)), ..ClockFault::default() };
        machine(dice, MachineFault::Clock(effect))
    }),
    (SwarmKind::ClockBound, "clock-bound", 1, Any, |dice| {
        let (bound, step) = (Some(millis(dice.below(10))), dice.doubled(2_000_000, 8));
        let effect = ClockFault { step: Some(dice.signed(step)), bound, ..ClockFault::default() };
        machine(dice, MachineFault::Clock(effect))
    }),
];

fn only_if(can_happen: bool, faults: Faults) -> Faults {
    if can_happen { faults } else { Vec::new() }
}

fn machine(dice: &Dice<'_>, effect: MachineFault) -> Faults {
    dice.lasting(effect.on(dice.target()))
}

/// It needs this many nodes. The partitions of servers are plain cuts: TCP hides the other modes.
fn partition(dice: &mut Dice<'_>, nodes: usize, shape: PartitionShape) -> Faults {
    let keeps_in_flight = dice.one_in(2);
    let mut partition =
        Partition { shape, mode: PartitionMode::Cut, flapping: None, keeps_in_flight };
    if !dice.has_servers() {
        partition.mode = match dice.below(8) {
            0 | 1 => PartitionMode::Stalled,
            2 => PartitionMode::Slowed(Distribution::Uniform(
                Duration::ZERO,
                millis(dice.doubled(8, 6)),
            )),
            _ => PartitionMode::Cut,
        };
        let flapping = dice.one_in(4).then(|| millis(dice.doubled(25, 5)));
        partition.flapping = flapping.filter(|it| *it < dice.length);
    }
    only_if(dice.has_nodes(nodes), dice.lasting(Fault::Partition(partition)))
}

/// A partition between random pairs of nodes. Each pair is equally likely.
fn pairs(dice: &mut Dice<'_>) -> Faults {
    let nodes: Vec<NodeId> = dice.scope.cluster.exposed();
    let mut pairs = Vec::new();
    for (index, &one) in nodes.iter().enumerate() {
        pairs.extend(nodes[..index].iter().map(|&other| (other, one)));
    }
    dice.varying().shuffle(&mut pairs);
    pairs.truncate(dice.up_to(pairs.len().max(1) as u64) as usize);
    pairs.sort_unstable();
    partition(dice, 2, PartitionShape::Pairs(pairs))
}

/// A partition between two random regions.
fn regions(dice: &mut Dice<'_>) -> Faults {
    let mut regions: Vec<Target> =
        (0..dice.scope.cluster.regions.len()).map(Target::Region).collect();
    dice.varying().shuffle(&mut regions);
    regions.truncate(2);
    only_if(regions.len() == 2, partition(dice, 2, PartitionShape::Sides(regions)))
}

fn link(dice: &mut Dice<'_>) -> Faults {
    let mut change = LinkChange::default();
    match dice.below(5) {
        0 => change.loss = Some(dice.probability()),
        1 => change.duplication = Some(dice.probability()),
        2 => change.corruption = Some(dice.probability()),
        3 => change.bandwidth = Some(dice.doubled(1_000, 9)),
        _ => {
            let minimum = millis(dice.doubled(1, 4));
            change.delay = Some(Distribution::Pareto { minimum, alpha: 1_500 });
        }
    }
    let (from, to, both_ways) = (dice.target(), Target::All, dice.one_in(2));
    only_if(dice.has_nodes(2), dice.lasting(Fault::Link(LinkFault { from, to, both_ways, change })))
}

/// Real servers need a second version. Other nodes may ask for theirs, or else it is a rolling
/// restart.
fn upgrade(dice: &mut Dice<'_>) -> Faults {
    let mut upgrade = Upgrade::of(if dice.one_in(2) { Target::All } else { Target::Any });
    match &dice.scope.servers {
        Some(it) if it.servers.iter().all(|kind| kind.versions.is_empty()) => return Vec::new(),
        Some(_) => {}
        None => upgrade.gap = millis(dice.doubled(50, 5)),
    }
    instantaneous(Fault::Upgrade(upgrade))
}

fn power_failure(dice: &mut Dice<'_>) -> Faults {
    let mut failure = PowerFailure::of(dice.target(), Duration::ZERO);
    failure.restart = Some(dice.restart());
    failure.within = millis(dice.below(2) << dice.varying().below(6));
    if !dice.one_in(4) {
        failure.aim = dice.scope.reaction() / 2;
    }
    // The start of a server costs much, and its run has time for few of them.
    if dice.one_in(if dice.has_servers() { 4 } else { 2 }) {
        failure.again = if dice.one_in(2) { Probability::NEVER } else { dice.probability() };
        failure.again_within = millis(dice.doubled(1, 9));
        failure.again_after_operations = dice.one_in(2).then(|| 1 + dice.varying().below(60));
    }
    instantaneous(Fault::PowerFailure(failure))
}

fn disk(dice: &mut Dice<'_>, set: fn(&mut DiskFault, &mut Dice<'_>)) -> Faults {
    let mut effect = DiskFault::default();
    set(&mut effect, dice);
    machine(dice, MachineFault::Disk(effect))
}

/// A step from 1 s to 3 days, forward or back. Half of those of simulated nodes are shorter, from
/// 2 ms on.
fn clock_step(dice: &mut Dice<'_>) -> Faults {
    let is_short = !dice.has_servers() && dice.one_in(2);
    let step = if is_short { dice.doubled(2_000_000, 8) } else { dice.doubled(1_000_000_000, 18) };
    let mut step = dice.signed(step);
    // The quiet phase sets a server's clock right. After a long step forward, that prolongs its
    // leases and may leave no verdict. A step back tests both directions too, and leaves one.
    if dice.has_servers() && step > 4_000_000_000 && !dice.one_in(4) {
        step = -step;
    }
    machine(dice, MachineFault::Clock(ClockFault { step: Some(step), ..ClockFault::default() }))
}
