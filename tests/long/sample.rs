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

#[allow(clippy::disallowed_methods, reason = "the nightly build asks for a larger sample")]
pub fn sample_size(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |size| size.parse().unwrap())
}

/// The shipped swarm of a system, with these values of `--set`.
pub fn swarm(system: &str, set: &[String]) -> Result<Scenario, ScenarioError> {
    let file = format!("{}/scenarios/{system}/swarm.json", env!("CARGO_MANIFEST_DIR"));
    Scenario::parse(&file, &std::fs::read(&file).unwrap(), set)
}

/// The arguments that name a run of that scenario.
pub fn command(system: &str, set: &[String], seed: u64) -> String {
    format!("{system}/swarm --seed {seed} --set '{}'", set.join("' --set '"))
}
