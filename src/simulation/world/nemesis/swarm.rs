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

use crate::kernel::distribution::Distribution;
use crate::kernel::random::{Probability, Purpose, Stream};
use crate::kernel::time::nanos;
use crate::system::Description;
use crate::world::assumptions::ruled_out;
use crate::world::cluster::Cluster;
use crate::world::fault::{Fault, MachineFault, Target};
use crate::world::nemesis::swarm::kinds::{DrawGenerator, KINDS, fault_point};
use crate::world::nemesis::{Generator, HealScope};

/// The name of the swarm's streams; no generator has such an index.
const SWARM: u64 = 1 << 40;
/// The name of the stream for choices that concern all kinds.
const OVERALL: u64 = u64::MAX;
const RESTARTER: u64 = u64::MAX - 1;
/// The name of the stream for a single fault.
const SINGLE: u64 = u64::MAX - 2;
/// The number of a system's first fault point. It is fixed, so that the draws do not depend on the number of kinds.
const POINTS: u64 = 1 << 20;

/// The period in which a swarm draws `FAULTS_MIN` to `FAULTS_MAX` faults, on average.
const PER: Duration = Duration::from_secs(30);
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

/// The source of a kind of fault.
enum Kind {
    /// It can happen to any system.
    Known(DrawGenerator),
    /// It is a fault point of this system.
    Point,
}

/// The names of all kinds of faults in a swarm, one for each effect.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(name, _)| *name).chain(IN_FLIGHT.map(|(name, _)| name))
}

/// Whether a fault, drawn as kind `name`, is one of these kinds. A partition is changed to fit, if possible.
fn is_among(only: &[&str], name: &str, fault: &mut Fault) -> bool {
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
pub fn one_fault(seed: u64, cluster: &Cluster, only: &[&str]) -> Option<Generator> {
    let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM, SINGLE);
    let mut all = Vec::new();
    for (name, make) in KINDS {
        let Some(mut one) = make(&mut stream, cluster) else { continue };
        if only.is_empty() || is_among(only, name, &mut one.fault) {
            all.push(one);
        }
    }
    let index = stream.below(all.len().max(1) as u64) as usize;
    all.into_iter().nth(index)
}

/// Draws a swarm of these kinds of faults; if the list is empty, of all kinds that the system must survive.
#[must_use]
pub fn swarm(seed: u64, cluster: &Cluster, system: &Description, only: &[&str]) -> Swarm {
    let only = if only.is_empty() { system.survives } else { only };
    let mut overall = Stream::new(seed, Purpose::Nemesis, SWARM, OVERALL);
    let faults = FAULTS_MIN + overall.below(FAULTS_MAX - FAULTS_MIN + 1);
    // One in eight, one in four or one in two of all kinds.
    let share = Probability::per_million(1_000_000 >> (1 + overall.below(3)));
    let half = Probability::per_million(500_000);
    let tail = if overall.chance(half) { HealScope::Core } else { HealScope::All };
    let mut candidates = Vec::new();
    let points = (POINTS..).zip(system.fault_points.iter().map(|name| (name, Kind::Point)));
    let known = KINDS.iter().map(|(name, make)| (name, Kind::Known(*make)));
    for (number, (name, kind)) in (0..).zip(known).chain(points) {
        let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM, number);
        let (is_drawn, weight) = (stream.chance(share), 1 + stream.below(4));
        let mut one = match kind {
            Kind::Known(make) => make(&mut stream, cluster),
            Kind::Point => Some(fault_point(name, &mut stream)),
        };
        // If only some kinds are allowed, the fault must be one of them.
        let is_candidate = only.is_empty()
            || one.as_mut().is_some_and(|Generator { fault, .. }| {
                is_among(only, name, fault) && ruled_out(system.relies_on, fault).is_none()
            });
        if is_candidate {
            candidates.push((is_drawn, weight, one));
        }
    }
    let guaranteed = overall.below(candidates.len().max(1) as u64);
    let (mut drawn, mut others) = (Vec::new(), Vec::new());
    for (number, (is_drawn, weight, one)) in (0..).zip(candidates) {
        let possible = one.filter(|one| ruled_out(system.relies_on, &one.fault).is_none());
        let list = if is_drawn || number == guaranteed { &mut drawn } else { &mut others };
        list.extend(possible.map(|one| (weight, one)));
    }
    // The system or its cluster may rule out every kind that was drawn.
    if drawn.is_empty() && !others.is_empty() {
        drawn.push(others.swap_remove(overall.below(others.len() as u64) as usize));
    }
    let weights: u64 = drawn.iter().map(|(weight, _)| weight).sum();
    let every = |weight: u64| {
        let mean = nanos(PER) / faults * weights / weight;
        Distribution::Exponential(Duration::from_millis(mean / 1_000_000))
    };
    let mut generators: Vec<Generator> =
        drawn.into_iter().map(|(weight, one)| Generator { every: every(weight), ..one }).collect();
    if generators.iter().any(|one| reports_errors(&one.fault)) {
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
    let mut stream = Stream::new(seed, Purpose::Nemesis, SWARM, RESTARTER);
    Generator {
        every: Distribution::Exponential(Duration::from_secs(1 + stream.below(5))),
        lasts: None,
        fault: Fault::Restart { target: Target::All },
        trigger: None,
    }
}
