//! `Machine::current` in a service that runs as a real process.
//!
//! Each call reads the state of the machine from the kernel, so it is exact on any thread. The
//! caller gets a copy, whose effects then go to elara as lines of output.

use std::hash::BuildHasher;
use std::str::FromStr;

use elara_base::node::context::{Machine, MachineParts};
use elara_base::node::effects::{Effect, Effects};
use elara_base::node::hosted::delegate_process_to;
use elara_base::node::intervention::InterventionResult;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::{LinearClock, LocalTime, WallTime};
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::options::DiskOptions;

use crate::operations::{REPORT, ServiceReport};

/// The kernel's file with the state of the machine.
const STATE: &str = "/proc/elara";

/// Makes `Machine::current` work in this process, which is a node on elara's kernel.
pub fn connect() {
    delegate_process_to(enter_copy);
}

#[allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "elara's kernel decides the file and the entropy"
)]
fn enter_copy(run: &mut dyn FnMut()) {
    let state = std::fs::read_to_string(STATE).expect("elara's kernel has this file");
    let lines = &mut state.lines();
    let node = NodeId(next(lines));
    let nodes = next(lines);
    let first_start = next(lines);
    let clock = LinearClock {
        local: LocalTime::from_nanos(next(lines)),
        wall: WallTime::from_nanos(next(lines)),
        bound: next(lines),
        ..LinearClock::default()
    };
    let version = interned(&next::<String>(lines));
    let fault_points: Vec<_> = (0..).zip(lines.map(interned)).collect();

    let seed = std::hash::RandomState::new().hash_one(());
    let stream = |purpose| Stream::new(seed, purpose, 0, 0);
    let mut effects = Effects { watches_logs: true, ..Effects::default() };
    let parts = MachineParts {
        node,
        nodes,
        clock: &clock,
        random: &mut stream(Purpose::Entropy),
        // Any use of it is an effect that is refused.
        disk: &mut SimulatedDisk::new(
            DiskOptions::default(),
            stream(Purpose::Disk),
            stream(Purpose::Power),
        ),
        effects: &mut effects,
        first_start,
        fault_points: &fault_points,
    };
    Machine::new(parts).with_version(version).enter(run);

    effects.list.into_iter().for_each(|(_, effect)| pass_on(effect));
}

fn next<'a, T: FromStr>(lines: &mut impl Iterator<Item = &'a str>) -> T {
    lines.next().and_then(|line| line.parse().ok()).expect("elara's kernel has written it")
}

fn pass_on(effect: Effect) {
    let report = match effect {
        Effect::Log(line) => return eprintln!("{line}"),
        Effect::CoveragePoint(name) => ServiceReport::Covered(name.to_owned()),
        Effect::Intervened(fault, InterventionResult::Cancelled { request, nth }) => {
            ServiceReport::Cancelled { fault, request, nth }
        }
        _ => ServiceReport::Unsupported,
    };
    println!("\n{REPORT}{}", serde_json::to_string(&report).expect("it is plain data"));
}
