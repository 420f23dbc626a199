//! Consensus invariants as properties of the shipped systems.

use elara::book::system;
use elara::testing::{load, replay_on};
use elara_proptest::cases_of;
use proptest::proptest;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use support::saved_file;

fn config(cases: u32) -> Config {
    Config {
        cases,
        failure_persistence: None,
        // In milliseconds. How far a failure shrinks must not depend on the load of the machine.
        max_shrink_time: 600_000,
        ..Config::default()
    }
}

proptest! {
    #![proptest_config(config(effort::sample_size(25, 500)))]

    #[test]
    fn raft_is_safe(nodes in 3..=5, case in cases_of("scenarios/raft-kv/swarm.json")) {
        case.set(format!("cluster.nodes={nodes}")).check(system("raft-kv"))?;
    }
}

#[test]
fn without_a_majority_quorum_the_property_fails_and_shrinks() {
    // The same cases each time, because some failures need more faults than others. With
    // `proptest!`, PROPTEST_RNG_SEED would choose others.
    let mut runner = TestRunner::new(Config { rng_seed: RngSeed::Fixed(1), ..config(100) });
    let result = runner.run(&cases_of("scenarios/raft-kv/swarm.json"), |case| {
        case.without("majority-quorum").check(system("raft-kv"))?;
        Ok(())
    });
    let message = result.expect_err("a case fails").to_string();

    assert!(message.contains("\nWithout majority-quorum: "), "{message}");
    let file = saved_file(&message);
    assert!(load(file).faults.len() <= 3, "{message}");
    assert!(!replay_on(system("raft-kv"), file).violations.is_empty());
}
