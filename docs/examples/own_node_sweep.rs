//! A sweep in code: runs the node of `own_node.rs` with random faults, then shrinks, saves and replays the first failure.
//!
//! ```text
//! scenario --sweep--> first failing seed --shrink--> shortest run --save--> scenario file --replay--> the same run
//! ```

use std::num::NonZeroU64;

use elara::explore::failure::failure_scenario;
use elara::explore::seeds::Seeds;
use elara::explore::shrink::{ShrinkOptions, shrink};
use elara::explore::sweep::{SweepOptions, sweep};
use elara::prelude::*;
use elara::run::options::RunOptions;
use elara::run::run_on;
use own_node::Counter;
pub use own_node::never_twice;

#[allow(dead_code, reason = "its `main` makes one run; this example makes many")]
#[path = "own_node.rs"]
mod own_node;

/// Each node has its own count, so the system promises only answers, not linearizable numbers.
pub static COUNTERS: Description = Description {
    about: "Gives out numbers, none of them twice on one node.",
    promises: Some(&["progress"]),
    ..Description::new("counters")
};

/// The system, with its own checker.
pub fn counters() -> impl System {
    OwnSystem::described(&COUNTERS, |_, _| Counter::default()).checker(never_twice)
}

/// Two clients use three nodes. About every three seconds a node loses power, and about as often a node is paused.
#[must_use]
pub fn scenario() -> Scenario {
    let often = Distribution::Exponential(Duration::from_secs(3));
    let power = Fault::PowerFailure(PowerFailure::of(Target::Any, Duration::from_millis(500)));
    let pause = MachineFault::Pause.on(Target::Any);
    let lasting = Some(Distribution::Constant(Duration::from_millis(200)));
    Scenario {
        workload: Workload { routing: Routing::Roaming, ..Workload::of(2, &[("increment", 1)]) },
        nemesis: Nemesis::Generators(vec![
            Generator { every: often, in_turn: false, lasts: None, fault: power, trigger: None },
            Generator { every: often, in_turn: false, lasts: lasting, fault: pause, trigger: None },
        ]),
        ..Scenario::new("counters", SystemChoice::of(&COUNTERS), Cluster::of_size(3))
    }
}

/// Runs seeds until one shows the bug, then shrinks, saves and replays this run.
pub fn main() {
    let (system, scenario) = (counters(), scenario());
    let options = SweepOptions {
        seeds: Seeds { from: 1, to: 100 },
        failures_max: NonZeroU64::new(1),
        ..SweepOptions::default()
    };
    let found = sweep(&system, &scenario, &options).expect("the scenario can be run");
    let run = found.first_failure.expect("elara finds the planted bug");
    println!("after {} runs: {run}", found.runs);

    let failure = failure_scenario(&scenario, &run).expect("a failing run");
    let shrunk = shrink(&system, &failure, &ShrinkOptions::default()).expect("it fails");
    println!("{} runs later: {:?} instead of {:?}", shrunk.runs, shrunk.after, shrunk.before);
    assert!(shrunk.after.faults <= 1, "one loss of power shows it");

    let text = shrunk.scenario.to_json();
    let kept = Scenario::parse_with(&[&COUNTERS], "failure.json", text.as_bytes(), &[]);
    let kept = kept.expect("a scenario");
    let replayed = run_on(&system, &kept, &RunOptions::default()).expect("it can be run");
    assert_eq!(replayed.digest, shrunk.report.digest, "the same run again");
    println!("written down and run again: the same digest {}\n{text}", replayed.digest);
}
