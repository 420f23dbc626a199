//! The kinds of faults in a swarm. Each has a function that draws everything but the frequency.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Probability, Stream};

use crate::world::cluster::Cluster;
use crate::world::fault::{
    ClockFault, DiskFault, DropMessage, Fault, LinkChange, LinkFault, MachineFault, Partition,
    PartitionMode, PartitionShape, PowerFailure, Swizzle, Target, Trigger,
};
use crate::world::nemesis::Generator;

/// Draws a generator of one kind of fault; `None` if the cluster is too small for it.
pub type DrawGenerator = fn(&mut Stream, &Cluster) -> Option<Generator>;

/// All kinds, by name. Add new ones at the end: a kind's index selects its random stream.
pub const KINDS: &[(&str, DrawGenerator)] = &[
    ("random-sides", |stream, _| Some(partition(PartitionShape::RandomSides, stream))),
    ("isolate", |stream, _| {
        let target = random_target(stream);
        Some(maybe_triggered(partition(PartitionShape::Isolate(target), stream), stream))
    }),
    ("bridge", |stream, _| Some(partition(PartitionShape::Bridge(Target::Any), stream))),
    ("ring-majority", |stream, _| Some(partition(PartitionShape::RingMajority, stream))),
    ("one-way", |stream, _| {
        let (one, other) = (random_target(stream), Target::All);
        let shape = if coin_flip(stream) {
            PartitionShape::OneWay(one, other)
        } else {
            PartitionShape::OneWay(other, one)
        };
        Some(partition(shape, stream))
    }),
    ("pairs", pairs),
    ("regions", regions),
    ("link", |stream, _| Some(link(stream))),
    ("drop-message", |stream, _| {
        let (from, nth) = (random_target(stream), up_to(50, stream));
        let drop = DropMessage { from, to: Target::All, kind: None, nth };
        Some(instantaneous(Fault::DropMessage(drop)))
    }),
    ("swizzle", |stream, _| {
        let modes = [Swizzle::Cut, Swizzle::Pause, Swizzle::Crash];
        let mode = *stream.pick(&modes).expect("there are three modes");
        Some(lasting(Fault::Swizzle { mode }, stream))
    }),
    ("crash", |stream, _| {
        let fault =
            Fault::Crash { target: random_target(stream), restart: Some(restart_delay(stream)) };
        Some(maybe_triggered(instantaneous(fault), stream))
    }),
    ("power-failure", |stream, _| {
        let fault = Fault::PowerFailure(power_failure(stream));
        Some(maybe_triggered(instantaneous(fault), stream))
    }),
    ("wipe", |stream, _| {
        let fault =
            Fault::Wipe { target: single_target(stream), restart: Some(restart_delay(stream)) };
        Some(maybe_triggered(instantaneous(fault), stream))
    }),
    ("pause", |stream, _| {
        let pause = MachineFault::Pause.on(random_target(stream));
        Some(maybe_triggered(lasting(pause, stream), stream))
    }),
    ("slow-cpu", |stream, _| {
        let handler = millis(up_to(20, stream));
        Some(lasting(MachineFault::SlowCpu(handler).on(random_target(stream)), stream))
    }),
    ("sync-failure", |stream, _| {
        let effect =
            DiskFault { sync_failure: Some(random_probability(stream)), ..DiskFault::default() };
        Some(disk(effect, stream))
    }),
    ("reconfigure", |_, _| Some(instantaneous(Fault::Reconfigure { members: Target::Most }))),
    ("read-error", |stream, _| {
        let effect =
            DiskFault { read_error: Some(random_probability(stream)), ..DiskFault::default() };
        Some(disk(effect, stream))
    }),
    ("write-error", |stream, _| {
        let effect =
            DiskFault { write_error: Some(random_probability(stream)), ..DiskFault::default() };
        Some(disk(effect, stream))
    }),
    ("full", |stream, _| {
        Some(disk(DiskFault { full: Some(true), ..DiskFault::default() }, stream))
    }),
    ("slower", |stream, _| {
        let slower = 1 << up_to(6, stream);
        Some(disk(DiskFault { slower: Some(slower), ..DiskFault::default() }, stream))
    }),
    ("stalled", |stream, _| {
        Some(disk(DiskFault { stalled: Some(true), ..DiskFault::default() }, stream))
    }),
    ("bit-rot", |stream, _| {
        let bit_rot = Some(up_to(20, stream) as u32);
        Some(disk(DiskFault { bit_rot, ..DiskFault::default() }, stream))
    }),
    ("misdirected-write", |stream, _| {
        let effect = DiskFault {
            misdirected_write: Some(random_probability(stream)),
            ..DiskFault::default()
        };
        Some(disk(effect, stream))
    }),
    ("latent-sectors", |stream, _| {
        let latent_sectors = Some(up_to(10, stream) as u32);
        Some(disk(DiskFault { latent_sectors, ..DiskFault::default() }, stream))
    }),
    ("clock-step", |stream, _| {
        let step = random_sign(1 << up_to(12, stream), stream) * 1_000_000;
        Some(clock(ClockFault { step: Some(step), ..ClockFault::default() }, stream))
    }),
    ("clock-drift", |stream, _| {
        let drift = random_sign(10_i64.pow(1 + up_to(4, stream) as u32), stream);
        Some(clock(ClockFault { drift_ppm: Some(drift), ..ClockFault::default() }, stream))
    }),
    ("clock-bound", |stream, _| {
        let bound = Some(millis(stream.below(10)));
        let step = Some(random_sign(1 << up_to(9, stream), stream) * 1_000_000);
        Some(clock(ClockFault { step, bound, ..ClockFault::default() }, stream))
    }),
];

/// Enables a fault point of the system for a random time.
pub fn fault_point(name: &'static str, stream: &mut Stream) -> Generator {
    lasting(MachineFault::Point(name).on(random_target(stream)), stream)
}

/// A placeholder: the swarm sets the frequency.
const UNSET_INTERVAL: Distribution = Distribution::Constant(Duration::ZERO);

fn coin_flip(stream: &mut Stream) -> bool {
    stream.below(2) == 0
}

/// A number from 1 to `max`.
fn up_to(max: u64, stream: &mut Stream) -> u64 {
    1 + stream.below(max)
}

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn random_sign(magnitude: i64, stream: &mut Stream) -> i64 {
    if coin_flip(stream) { magnitude } else { -magnitude }
}

/// 1, 1/2, 1/4 ... or 1/64.
fn random_probability(stream: &mut Stream) -> Probability {
    Probability::per_million(1_000_000 >> stream.below(7))
}

/// One node, or a minority.
fn random_target(stream: &mut Stream) -> Target {
    match stream.below(6) {
        0 | 1 => Target::Leader,
        2 => Target::Follower,
        3 => Target::Minority,
        _ => Target::Any,
    }
}

fn single_target(stream: &mut Stream) -> Target {
    match stream.below(3) {
        0 => Target::Leader,
        1 => Target::Follower,
        _ => Target::Any,
    }
}

/// The delay until a restart: always `max`, or uniform up to `max`, which is 0.2 s, 0.4 s ... or 6.4 s.
fn restart_delay(stream: &mut Stream) -> Distribution {
    let max = millis(200 << stream.below(6));
    if coin_flip(stream) {
        Distribution::Uniform(Duration::ZERO, max)
    } else {
        Distribution::Constant(max)
    }
}

/// A fault that lasts for at most `max`, which is 0.2 s, 0.4 s ... or 6.4 s.
fn lasting(fault: Fault, stream: &mut Stream) -> Generator {
    let max = millis(200 << stream.below(6));
    let lasts = Some(Distribution::Uniform(max / 10, max));
    Generator { every: UNSET_INTERVAL, in_turn: false, lasts, fault, trigger: None }
}

const fn instantaneous(fault: Fault) -> Generator {
    Generator { every: UNSET_INTERVAL, in_turn: false, lasts: None, fault, trigger: None }
}

/// Half of the faults wait for a trigger, and half of those target the trigger node.
fn maybe_triggered(mut generator: Generator, stream: &mut Stream) -> Generator {
    if coin_flip(stream) {
        return generator;
    }
    let trigger = match stream.below(6) {
        0 => Trigger::Commit,
        1 => Trigger::Election,
        2 => Trigger::Leadership,
        3 => Trigger::Recovery,
        _ => Trigger::DiskOperation(up_to(64, stream)),
    };
    generator.trigger = Some(trigger);
    if coin_flip(stream) {
        match &mut generator.fault {
            Fault::Crash { target, .. }
            | Fault::Wipe { target, .. }
            | Fault::Machine { target, .. } => {
                *target = Target::TriggerNode;
            }
            Fault::PowerFailure(failure) => failure.target = Target::TriggerNode,
            Fault::Partition(partition) => {
                partition.shape = PartitionShape::Isolate(Target::TriggerNode);
            }
            _ => {}
        }
    }
    generator
}

fn partition(shape: PartitionShape, stream: &mut Stream) -> Generator {
    let mode = match stream.below(5) {
        0 => PartitionMode::Stalled,
        1 => PartitionMode::Slowed(Distribution::Uniform(
            Duration::ZERO,
            millis(8 << stream.below(7)),
        )),
        _ => PartitionMode::Cut,
    };
    let flapping = (stream.below(4) == 0).then(|| millis(25 << stream.below(6)));
    let keeps_in_flight = coin_flip(stream);
    lasting(Fault::Partition(Partition { shape, mode, flapping, keeps_in_flight }), stream)
}

/// A partition between random pairs of nodes. Each pair is equally likely.
fn pairs(stream: &mut Stream, cluster: &Cluster) -> Option<Generator> {
    let nodes: Vec<NodeId> = cluster.nodes().collect();
    let mut pairs = Vec::new();
    for (index, &one) in nodes.iter().enumerate() {
        pairs.extend(nodes[..index].iter().map(|&other| (other, one)));
    }
    if pairs.is_empty() {
        return None;
    }
    stream.shuffle(&mut pairs);
    pairs.truncate(up_to(pairs.len() as u64, stream) as usize);
    pairs.sort_unstable();
    Some(partition(PartitionShape::Pairs(pairs), stream))
}

/// A partition between two random regions.
fn regions(stream: &mut Stream, cluster: &Cluster) -> Option<Generator> {
    let mut regions: Vec<Target> = (0..cluster.regions.len()).map(Target::Region).collect();
    if regions.len() < 2 {
        return None;
    }
    stream.shuffle(&mut regions);
    regions.truncate(2);
    Some(partition(PartitionShape::Sides(regions), stream))
}

fn link(stream: &mut Stream) -> Generator {
    let mut change = LinkChange::default();
    match stream.below(5) {
        0 => change.loss = Some(random_probability(stream)),
        1 => change.duplication = Some(random_probability(stream)),
        2 => change.corruption = Some(random_probability(stream)),
        3 => change.bandwidth = Some(1_000 << stream.below(10)),
        _ => {
            let minimum = millis(1 << stream.below(5));
            change.delay = Some(Distribution::Pareto { minimum, alpha: 1_500 });
        }
    }
    let (from, to, both_ways) = (random_target(stream), Target::All, coin_flip(stream));
    lasting(Fault::Link(LinkFault { from, to, both_ways, change }), stream)
}

fn power_failure(stream: &mut Stream) -> PowerFailure {
    let target = match stream.below(4) {
        0 => Target::All,
        1 => Target::Majority,
        _ => random_target(stream),
    };
    let again = if coin_flip(stream) { Probability::NEVER } else { random_probability(stream) };
    PowerFailure {
        target,
        within: millis(stream.below(3) * up_to(20, stream)),
        restart: Some(restart_delay(stream)),
        again,
        again_within: millis(1 << stream.below(10)),
        again_after_operations: coin_flip(stream).then(|| up_to(60, stream)),
        loses: Vec::new(),
        aim: Duration::ZERO,
    }
}

fn disk(effect: DiskFault, stream: &mut Stream) -> Generator {
    let target = random_target(stream);
    lasting(MachineFault::Disk(effect).on(target), stream)
}

fn clock(effect: ClockFault, stream: &mut Stream) -> Generator {
    let target = if stream.below(4) == 0 { Target::All } else { random_target(stream) };
    lasting(MachineFault::Clock(effect).on(target), stream)
}
