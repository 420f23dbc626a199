//! Samples of random scenarios, for tests that judge a whole sample. `PROPTEST_RNG_SEED` repeats
//! one.

use elara_scenario::{Scenario, ScenarioError};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

pub const SYSTEMS: [&str; 8] = [
    "consistent-core",
    "gossip-membership",
    "lsm-store",
    "partition-log",
    "paxos-kv",
    "quorum-kv",
    "raft-kv",
    "txn-kv",
];

/// Values of a strategy, without end.
pub fn sample<S: Strategy>(strategy: S) -> impl Iterator<Item = S::Value> {
    let mut runner = TestRunner::default();
    std::iter::repeat_with(move || strategy.new_tree(&mut runner).unwrap().current())
}

/// The seeds from 1 to `last`, beginning with one that has found the bug before. If that one no
/// longer does, the search only takes longer. `--nocapture` then shows the seed to save instead.
pub fn saved_seed_first(saved: u64, last: u64) -> impl Iterator<Item = u64> {
    std::iter::once(saved).chain((1..=last).filter(move |&seed| seed != saved))
}

/// The shipped swarm of a system, with these values of `--set`.
pub fn swarm(system: &str, set: &[String]) -> Result<Scenario, ScenarioError> {
    let file = format!("{}/scenarios/{system}/swarm.json", env!("CARGO_MANIFEST_DIR"));
    support::parse(&file, &std::fs::read(&file).unwrap(), set)
}

/// The arguments that name a run of that scenario.
pub fn command(system: &str, set: &[String], seed: u64) -> String {
    format!("{system}/swarm --seed {seed} --set '{}'", set.join("' --set '"))
}
