//! A sweep in code: runs the node of `own_node.rs` with random faults, then shrinks, saves and
//! replays the first failure.
//!
//! ```text
//! scenario --sweep--> first failing seed --shrink--> shortest run
//!          --save--> scenario file --replay--> the same run
//! ```

use std::num::NonZeroU64;

use elara::explore::{Seeds, ShrinkOptions, SweepOptions, failure_scenario, shrink, sweep};
use elara::run::{RunOptions, run_on};
use elara::scenario::{Scenario, parse};
use own_node::counters;

#[allow(dead_code, reason = "its `main` makes one run; this example makes many")]
mod own_node;

/// Two clients use three nodes. About every three seconds a node loses power, and about as often a
/// node is paused.
fn scenario() -> Scenario {
    let json = r#"{
      "elara": 1, "name": "counters",
      "workload": {
        "clients": [{ "count": 2 }], "operations": { "increment": 1 }, "routing": "roaming"
      },
      "nemesis": [
        { "every": { "exponential": "3s" }, "power-failure": "any", "restart": "500ms" },
        { "every": { "exponential": "3s" }, "pause": "any", "for": "200ms" }
      ],
      "duration": "10s"
    }"#;
    parse(&counters(), json).expect("it is valid")
}

/// Runs seeds until one shows the bug, then shrinks, saves and replays this run.
fn main() {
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
    let shrunk = shrink(&system, failure, &ShrinkOptions::default()).expect("it fails");
    println!("{} runs later: {:?} instead of {:?}", shrunk.runs, shrunk.after, shrunk.before);
    assert!(shrunk.after.faults <= 1, "one loss of power shows it");

    let text = shrunk.record.to_json();
    let kept = parse(&system, &text).expect("a scenario");
    let replayed = run_on(&system, &kept, &RunOptions::default()).expect("it can be run");
    assert_eq!(replayed.digest, shrunk.report.digest, "the same run again");
    println!("written down and run again: the same digest {}\n{text}", replayed.digest);
}

#[test]
fn a_sweep_finds_the_planted_bug_and_its_record_reproduces_it() {
    main();
}
