//! The examples of the documentation, run. `tests/long/simulation/own_nodes.rs` runs the sweep.

#[path = "../../../docs/examples/own_node.rs"]
mod own_node;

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
