//! The swarm of simulated nodes and of programs: a few kinds of faults, each of which comes again and again.
//!
//! The hard bugs need several faults in a row, such as one for each of three new leaders. So the next fault comes about when the
//! nodes have got over the last one: short faults come often, and long ones seldom.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Stream;

use crate::world::fault::{Fault, MachineFault, Target, Trigger};
use crate::world::nemesis::Generator;
use crate::world::nemesis::swarm::SwarmScope;
use crate::world::nemesis::swarm::dice::{instantaneous, millis};

/// The number of kinds in a run, each as likely as the others.
const COUNTS: [usize; 8] = [1, 2, 2, 2, 3, 3, 4, 8];

/// The most faults of a run, on average. More would make its failures slow to shrink.
const FAULTS_MAX: u32 = 200;

/// The least time that simulated nodes and programs get between two faults, on average.
const REST_MIN: Duration = millis(100);
const PROGRAM_REST_MIN: Duration = millis(800);

/// Selects some of the candidates, and sets their frequencies.
pub(super) fn select(
    mut candidates: Vec<(&str, Generator)>,
    scope: &SwarmScope<'_>,
    stream: &mut Stream,
) -> Vec<Generator> {
    let count = *stream.pick(&COUNTS).expect("there are counts");
    let may_crash = candidates.iter().any(|(_, it)| matches!(it.fault, Fault::Crash { .. }));
    let mut generators = Vec::new();
    for _ in 0..count.min(candidates.len()) {
        let tickets = candidates.iter().enumerate();
        let tickets = tickets.flat_map(|(index, (_, it))| std::iter::repeat_n(index, weight(it)));
        let index = *stream.pick(&tickets.collect::<Vec<_>>()).expect("a candidate is left");
        let (_, mut generator) = candidates.swap_remove(index);
        if needs_crash(&generator) && !may_crash {
            generator = untriggered(&generator, &Target::Any);
        }
        generators.extend(provocation(&generator));
        generators.push(generator);
    }
    set_frequencies(&mut generators, scope, stream);
    if generators.iter().any(|generator| reports_errors(&generator.fault)) {
        // It restarts nodes that stopped because of a disk error, as operators do.
        let every = Distribution::Exponential(millis(250 << stream.below(4)));
        generators
            .push(Generator { every, ..instantaneous(Fault::Restart { target: Target::All }) });
    }
    generators
}

/// How often a kind is selected. Disks and clocks have many kinds, which must not crowd out the faults that have only one.
fn weight(generator: &Generator) -> usize {
    match generator.fault.kind() {
        "pause" | "reconfigure" | "fault-point" => 5,
        "power-failure" | "crash" => 4,
        "partition" | "link" => 2,
        _ => 1,
    }
}

/// For a fault that waits for an election or a recovery: a fault that causes one.
fn provocation(generator: &Generator) -> Option<Generator> {
    match generator.trigger? {
        Trigger::Election | Trigger::Leadership => Some(untriggered(generator, &Target::Leader)),
        Trigger::Recovery if needs_crash(generator) => {
            let restart = Some(Distribution::Uniform(Duration::ZERO, millis(200)));
            Some(instantaneous(Fault::Crash { target: Target::Any, restart }))
        }
        Trigger::Recovery => Some(untriggered(generator, &Target::Any)),
        _ => None,
    }
}

/// Whether a fault waits for a recovery, but stops no node itself, as a pause or a partition.
fn needs_crash(generator: &Generator) -> bool {
    generator.trigger == Some(Trigger::Recovery) && generator.lasts.is_some()
}

/// The same fault without its trigger. It hits `node`, unless it is about many nodes.
fn untriggered(generator: &Generator, node: &Target) -> Generator {
    let mut plain = Generator { trigger: None, ..generator.clone() };
    for target in plain.fault.targets_mut() {
        if ![Target::All, Target::Majority].contains(target) {
            *target = node.clone();
        }
    }
    plain
}

/// Each kind gets the same share of the time. Its first fault begins within the window.
fn set_frequencies(generators: &mut [Generator], scope: &SwarmScope<'_>, stream: &mut Stream) {
    let (count, window) = (generators.len() as u32, scope.window);
    let rest = if scope.has_programs() { PROGRAM_REST_MIN } else { REST_MIN };
    let rest = rest * (1 << stream.below(3));
    // On average, one or two faults are under way.
    let shares = count.div_ceil(1 + stream.below(2) as u32);
    let least = window * count / FAULTS_MAX;
    for generator in generators {
        let mean = ((mean_duration(generator) + rest) * shares).max(least);
        let longest = (2 * mean).min(window * 3 / 4).as_millis().max(1);
        generator.every = Distribution::Uniform(Duration::ZERO, millis(longest as u64));
    }
}

fn mean_duration(generator: &Generator) -> Duration {
    let restart = match &generator.fault {
        Fault::Crash { restart, .. }
        | Fault::Stop { restart, .. }
        | Fault::Wipe { restart, .. }
        | Fault::Restore { restart, .. } => *restart,
        Fault::Damage(damage) => damage.restart,
        Fault::Upgrade(upgrade) => Some(Distribution::Constant(3 * upgrade.gap)),
        Fault::PowerFailure(failure) => failure.restart,
        _ => None,
    };
    generator.lasts.or(restart).map_or(Duration::ZERO, |it| it.sample(u64::MAX / 2))
}

fn reports_errors(fault: &Fault) -> bool {
    match fault {
        Fault::Machine { effect: MachineFault::Disk(effect), .. } => effect.reports_errors(),
        _ => false,
    }
}
