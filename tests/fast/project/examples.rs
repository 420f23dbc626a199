//! The examples of the documentation, run. `tests/long/simulation/own_nodes.rs` runs the sweep.

#[path = "../../../docs/examples/own_node.rs"]
mod own_node;

#[path = "../../../docs/examples/two_phase_commit.rs"]
mod two_phase_commit;

#[test]
fn the_smallest_test_finds_a_broken_promise() {
    use two_phase_commit::protocol::{Peer, agree};

    let cluster = elara::Cluster::of(3, |config| {
        let mut peer = Peer::new(config.id().0);
        peer.breaks_promise = true;
        peer
    });
    let cluster = cluster.always("agree", |peers| agree(peers.iter()));
    let message = crate::common::failure_of(|| cluster.expect_ok(1..=256));

    let guide = include_str!("../../../docs/guides/rust-nodes.md");
    let (_, sample) = guide.split_once("```text\n").expect("it shows a failure");
    let (sample, _) = sample.split_once("```").expect("the block ends");
    assert!(sample.split("...\n").all(|quote| message.contains(quote)), "{message}");
}

#[test]
fn the_planted_bug_in_ones_own_node_is_found() {
    own_node::main();
}

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "../../../docs/examples/crash_test.rs"]
mod crash_test;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[test]
fn the_counter_survives_every_power_failure() {
    crash_test::main();
}
