//! Swarm testing: each seed enables a random subset of all kinds of faults, and draws their frequency, duration, strength,
//! targets and triggers.
//!
//! A single mix of all faults finds fewer bugs than many different mixes: one kind masks another (a node that is down cannot lose
//! its disk), and some bugs need a kind to be *absent*. So a seed has few or many kinds, rare or frequent ones, and sometimes
//! none of a whole family. Source: Groce et al. 2012 (Swarm Testing).
//!
//! Each kind draws from its own stream, so adding a new kind changes only the frequency of the others.

mod kinds;

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::nanos;
use elara_base::system::Description;

use crate::world::assumptions::exclusion_reason;
use crate::world::cluster::Cluster;
use crate::world::fault::{Fault, MachineFault, Target};
use crate::world::nemesis::swarm::kinds::{DrawGenerator, KINDS, fault_point};
use crate::world::nemesis::{Generator, HealScope};

/// The first key of the swarm's random streams. It cannot collide with the index of a generator.
const SWARM_STREAMS: u64 = 1 << 40;
// The second key is the index of a built-in kind, or one of these.
const OVERALL_STREAM: u64 = u64::MAX;
const RESTARTER_STREAM: u64 = u64::MAX - 1;
const SINGLE_FAULT_STREAM: u64 = u64::MAX - 2;
/// Fixed, so that adding a built-in kind does not change the draws of fault points.
const FIRST_FAULT_POINT_STREAM: u64 = 1 << 20;

/// The period in which a swarm draws `FAULTS_MIN` to `FAULTS_MAX` faults, on average.
const PERIOD: Duration = Duration::from_secs(30);
const FAULTS_MIN: u64 = 5;
const FAULTS_MAX: u64 = 25;

/// Partitions of any shape, as two kinds: messages that are in flight when the partition begins still arrive, or are lost.
const IN_FLIGHT: [(&str, bool); 2] =
    [("partition-in-flight-kept", true), ("partition-in-flight-lost", false)];

/// The random faults of one seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Swarm {
    /// The random faults.
    pub generators: Vec<Generator>,
    /// The nodes that the quiet phase heals.
    pub tail: HealScope,
}

enum Kind {
    Builtin(DrawGenerator),
    /// Declared by the system under test.
    FaultPoint,
}

/// A kind of fault that the swarm may enable.
struct Candidate {
    is_enabled: bool,
    weight: u64,
    /// `None` if the cluster is too small for this kind.
    generator: Option<Generator>,
}

/// The names of all kinds of faults in a swarm, one for each effect.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(name, _)| *name).chain(IN_FLIGHT.map(|(name, _)| name))
}

/// Whether a fault of kind `name` is allowed by `only`. If `only` allows one of the `IN_FLIGHT` kinds, a partition is changed to
/// that kind.
fn fit_to_kinds(only: &[&str], name: &str, fault: &mut Fault) -> bool {
    if [name, fault.kind()].iter().any(|kind| only.contains(kind)) {
        return true;
    }
    let Fault::Partition(partition) = fault else { return false };
    let allowed = IN_FLIGHT.iter().filter(|(name, _)| only.contains(name));
    let allowed: Vec<bool> = allowed.map(|(_, keeps)| *keeps).collect();
    if let [keeps] = allowed[..] {
        partition.keeps_in_flight = keeps;
    }
    !allowed.is_empty()
}

/// Draws one fault of these kinds, or of all kinds if the list is empty. `None` if the cluster is too small for them.
#[must_use]
pub fn draw_one_fault(seed: u64, cluster: &Cluster, only: &[&str]) -> Option<Generator> {
    let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, SINGLE_FAULT_STREAM);
    let mut all = Vec::new();
    for (name, draw) in KINDS {
        let Some(mut generator) = draw(&mut stream, cluster) else { continue };
        if only.is_empty() || fit_to_kinds(only, name, &mut generator.fault) {
            all.push(generator);
        }
    }
    let index = stream.below(all.len().max(1) as u64) as usize;
    all.into_iter().nth(index)
}

/// Draws a swarm of these kinds of faults; if the list is empty, of all kinds that the system must survive.
#[must_use]
pub fn swarm(seed: u64, cluster: &Cluster, system: &Description, only: &[&str]) -> Swarm {
    let only = if only.is_empty() { system.survives } else { only };
    let mut overall = Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, OVERALL_STREAM);
    let faults_per_period = FAULTS_MIN + overall.below(FAULTS_MAX - FAULTS_MIN + 1);
    // Each kind is enabled with probability 1/2, 1/4 or 1/8.
    let enable_probability = Probability::per_million(1_000_000 >> (1 + overall.below(3)));
    let half = Probability::per_million(500_000);
    let tail = if overall.chance(half) { HealScope::Core } else { HealScope::All };
    let mut candidates = Vec::new();
    let points = (FIRST_FAULT_POINT_STREAM..)
        .zip(system.fault_points.iter().map(|name| (name, Kind::FaultPoint)));
    let builtin = KINDS.iter().map(|(name, draw)| (name, Kind::Builtin(*draw)));
    for (stream_id, (name, kind)) in (0..).zip(builtin).chain(points) {
        let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, stream_id);
        let (is_enabled, weight) = (stream.chance(enable_probability), 1 + stream.below(4));
        let mut generator = match kind {
            Kind::Builtin(draw) => draw(&mut stream, cluster),
            Kind::FaultPoint => Some(fault_point(name, &mut stream)),
        };
        // If only some kinds are allowed, the fault must be one of them.
        let is_candidate = only.is_empty()
            || generator.as_mut().is_some_and(|Generator { fault, .. }| {
                fit_to_kinds(only, name, fault)
                    && exclusion_reason(system.relies_on, fault).is_none()
            });
        if is_candidate {
            candidates.push(Candidate { is_enabled, weight, generator });
        }
    }
    // One kind is always enabled, so that no seed is without faults.
    let guaranteed = overall.below(candidates.len().max(1) as u64);
    let (mut enabled, mut disabled) = (Vec::new(), Vec::new());
    for (index, Candidate { is_enabled, weight, generator }) in (0..).zip(candidates) {
        let possible = generator
            .filter(|generator| exclusion_reason(system.relies_on, &generator.fault).is_none());
        let list = if is_enabled || index == guaranteed { &mut enabled } else { &mut disabled };
        list.extend(possible.map(|generator| (weight, generator)));
    }
    // The system or its cluster may rule out every enabled kind.
    if enabled.is_empty() && !disabled.is_empty() {
        enabled.push(disabled.swap_remove(overall.below(disabled.len() as u64) as usize));
    }
    let total_weight: u64 = enabled.iter().map(|(weight, _)| weight).sum();
    let every = |weight: u64| {
        let mean = nanos(PERIOD) / faults_per_period * total_weight / weight;
        Distribution::Exponential(Duration::from_millis(mean / 1_000_000))
    };
    let mut generators: Vec<Generator> = enabled
        .into_iter()
        .map(|(weight, generator)| Generator { every: every(weight), ..generator })
        .collect();
    if generators.iter().any(|generator| reports_errors(&generator.fault)) {
        generators.push(restarter(seed));
    }
    Swarm { generators, tail }
}

fn reports_errors(fault: &Fault) -> bool {
    match fault {
        Fault::Machine { effect: MachineFault::Disk(effect), .. } => effect.reports_errors(),
        _ => false,
    }
}

/// Restarts nodes that stopped because of a disk error, as operators do.
fn restarter(seed: u64) -> Generator {
    let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM_STREAMS, RESTARTER_STREAM);
    Generator {
        every: Distribution::Exponential(Duration::from_secs(1 + stream.below(5))),
        in_turn: false,
        lasts: None,
        fault: Fault::Restart { target: Target::All },
        trigger: None,
    }
}
